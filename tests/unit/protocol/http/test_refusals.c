/* Tests which requests the HTTP server refuses, and the status and body of each
 * refusal. */
#include "protocol/http/request.h"

#include "tests/unit/protocol/http/rig.h"

#define HOST "Host: localhost\r\n"

/* Sends a request and returns the status with which the server closes the connection,
 * or 0 if the connection stays open. ret_is_from_handler is set to true if the HTTP
 * handler wrote the error body. */
static int
status_of(struct slice request, bool *ret_is_from_handler)
{
    struct rig r;
    rig_init(&r);
    rig_send(&r, request);
    const char *text = rig_written(&r);
    int status = 0;
    if (strstr(text, "\r\nConnection: close\r\n") != NULL)
        status = (int)strtol(text + strlen("HTTP/1.1 "), NULL, 10);
    *ret_is_from_handler = strstr(text, "\r\n\r\nno ") != NULL;
    ck_assert_ptr_null(rig_pop_request(&r));
    rig_fini(&r);
    return status;
}

static const struct {
    int status;
    bool is_from_handler;
    const char *request;
} refused[] = {
    /* Invalid request lines. */
    {400, false, "\x16\x03\x01\x02"},
    {400, false, "GET / HTTP/1.1\n"},
    {400, false, "GET  / HTTP/1.1\r\n" HOST "\r\n"},
    {400, false, "GET / HTTP/1.1 \r\n" HOST "\r\n"},
    {400, false, "GET /a\rb HTTP/1.1\r\n" HOST "\r\n"},
    {400, false, "GET /\xc5\xbe HTTP/1.1\r\n" HOST "\r\n"},
    {400, false, "GET /#a HTTP/1.1\r\n" HOST "\r\n"},
    {400, false, "GET a HTTP/1.1\r\n" HOST "\r\n"},
    {400, false, "GET http://a HTTP/1.1\r\n" HOST "\r\n"},
    {400, false, "GET /\r\n" HOST "\r\n"},
    {400, false, "GET / http/1.1\r\n" HOST "\r\n"},
    {505, false, "GET / HTTP/2.0\r\n" HOST "\r\n"},
    {505, false, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"},
    /* Invalid headers. */
    {400, false, "GET / HTTP/1.1\r\n\r\n"},
    {400, false, "GET / HTTP/1.1\r\n" HOST HOST "\r\n"},
    {400, false, "GET / HTTP/1.1\r\nHost: a b\r\n\r\n"},
    {400, false, "GET / HTTP/1.1\r\nHost: a<b>\r\n\r\n"},
    {400, false, "GET / HTTP/1.1\r\nHost : a\r\n\r\n"},
    {400, false, "GET / HTTP/1.1\r\n" HOST " folded: a\r\n\r\n"},
    {400, false, "GET / HTTP/1.1\r\n" HOST "A: b\rC: d\r\n\r\n"},
    {400, false, "GET / HTTP/1.1\r\n" HOST "A\r\n\r\n"},
    /* Body lengths that two parsers could interpret differently. */
    {400, false, "POST / HTTP/1.1\r\n" HOST "Content-Length: 1\r\nContent-Length: 1\r\n\r\nx"},
    {400, false, "POST / HTTP/1.1\r\n" HOST "Content-Length: 1, 1\r\n\r\nx"},
    {400, false, "POST / HTTP/1.1\r\n" HOST "Content-Length: +1\r\n\r\nx"},
    {400, false, "POST / HTTP/1.1\r\n" HOST "Content-Length: -1\r\n\r\nx"},
    {400, false, "POST / HTTP/1.1\r\n" HOST "Content-Length: 0x1\r\n\r\nx"},
    {400, false, "POST / HTTP/1.1\r\n" HOST "Content-Length:\r\n\r\nx"},
    {400, false, "POST / HTTP/1.1\r\n" HOST "Content-Length: 18446744073709551617\r\n\r\nx"},
    {400, false,
     "POST / HTTP/1.1\r\n" HOST "Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n"},
    {400, false,
     "POST / HTTP/1.1\r\n" HOST
     "Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n"},
    {400, false, "POST / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n"},
    {501, true, "POST / HTTP/1.1\r\n" HOST "Transfer-Encoding: gzip, chunked\r\n\r\n"},
    {501, true, "POST / HTTP/1.1\r\n" HOST "Transfer-Encoding: identity\r\n\r\n"},
    {400, false, "POST / HTTP/1.1\r\n" HOST "Transfer-Encoding: \vchunked\r\n\r\n"},
    {400, true, "POST / HTTP/1.1\r\n" HOST "Transfer-Encoding: chunked\r\n\r\n1 \r\nx"},
    /* Well-formed but unsupported requests. */
    {501, true, "PATCH / HTTP/1.1\r\n" HOST "\r\n"},
    {501, true, "get / HTTP/1.1\r\n" HOST "\r\n"},
    {501, false, "PATCH /none HTTP/1.1\r\n" HOST "\r\n"},
    {411, true, "POST / HTTP/1.0\r\n\r\n"},
    {417, true, "POST / HTTP/1.1\r\n" HOST "Expect: money\r\n\r\n"},
    {413, true, "POST / HTTP/1.1\r\n" HOST "Content-Length: 7340033\r\n\r\n"},
    {413, true,
     "POST / HTTP/1.1\r\n" HOST "Expect: 100-continue\r\nContent-Length: 999999999\r\n\r\n"},
};

START_TEST(a_refused_request_ends_the_connection_with_its_reason)
{
    for (size_t i = 0; i < COUNT_OF(refused); i++) {
        bool is_from_handler;
        int status = status_of(slice_from_text(refused[i].request), &is_from_handler);
        ck_assert_msg(status == refused[i].status && is_from_handler == refused[i].is_from_handler,
                      "%d%s for \"%s\"", status, is_from_handler ? " from the handler" : "",
                      refused[i].request);
    }
    bool is_from_handler;
    ck_assert_int_eq(
        status_of(LITERAL("GET / HTTP/1.1\r\n" HOST "A: \0\r\n\r\n"), &is_from_handler), 400);
}
END_TEST

START_TEST(header_count_includes_only_parsed_headers)
{
    static struct http_request request;
    struct http_framing framing;
    memset(&request, 0xff, sizeof request);
    ck_assert_uint_eq(
        http_request_read(LITERAL("GET / HTTP/1.1\r\n" HOST "A\r\n"), &request, &framing), 400);
    ck_assert_uint_eq(request.header_count, 1);
}
END_TEST

START_TEST(input_after_a_refused_request_is_ignored)
{
    struct rig r;
    rig_init(&r);
    rig_send_text(&r, "POST / HTTP/1.1\r\n" HOST "Content-Length: 5\r\n"
                      "Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n"
                      "GET /call HTTP/1.1\r\n" HOST "\r\n");
    ck_assert_str_eq(rig_written(&r),
                     "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\n"
                     "Connection: close\r\nContent-Length: 12\r\n\r\nBad Request\n");
    rig_send_text(&r, "GET /call HTTP/1.1\r\n" HOST "\r\n");
    ck_assert_str_eq(rig_written(&r), "");
    ck_assert_ptr_null(rig_pop_request(&r));
    rig_fini(&r);
}
END_TEST

START_TEST(request_without_a_handler_gets_404)
{
    struct rig r;
    rig_init(&r);
    rig_send_text(&r, "GET /none HTTP/1.1\r\n" HOST "\r\n");
    ck_assert_str_eq(rig_written(&r), "HTTP/1.1 404 Not Found\r\nContent-Type: text/plain\r\n"
                                      "Content-Length: 10\r\n\r\nNot Found\n");
    rig_fini(&r);
}
END_TEST

/* Builds a request from the text `begin`, `count` copies of `more` and the text `end`,
 * and returns status_of() for it. */
static int
status_of_long(const char *begin, const char *more, size_t count, const char *end)
{
    struct bytes text = {0};
    char *middle = repeat(more, count);
    bytes_put_text(&text, begin);
    bytes_put_text(&text, middle);
    bytes_put_text(&text, end);
    bool is_from_handler;
    int status = status_of(slice_of(text.data, text.size), &is_from_handler);
    mem_free(middle);
    bytes_fini(&text);
    return status;
}

START_TEST(request_line_and_headers_are_limited)
{
    ck_assert_int_eq(status_of_long("GET /", "a", 8000, " HTTP/1.1\r\n" HOST "\r\n"), 0);
    ck_assert_int_eq(status_of_long("GET /", "a", 9000, " HTTP/1.1\r\n" HOST "\r\n"), 414);
    ck_assert_int_eq(status_of_long("GET / HTTP/1.1\r\n" HOST "A: ", "a", 9000, "\r\n\r\n"), 431);
    ck_assert_int_eq(status_of_long("GET / HTTP/1.1\r\n" HOST, "A: b\r\n", 63, "\r\n"), 0);
    ck_assert_int_eq(status_of_long("GET / HTTP/1.1\r\n" HOST, "A: b\r\n", 64, "\r\n"), 431);
}
END_TEST

START_TEST(chunked_body_has_the_same_size_limit)
{
    struct rig r;
    rig_init(&r);
    char *mib = repeat("x", 1 << 20);
    rig_send_text(&r, "PUT /a HTTP/1.1\r\n" HOST "Transfer-Encoding: chunked\r\n\r\n");
    for (unsigned i = 0; i < LIMIT_HTTP_BODY_BYTES >> 20; i++) {
        rig_send_text(&r, "100000\r\n");
        rig_send_text(&r, mib);
        rig_send_text(&r, "\r\n");
    }
    ck_assert_str_eq(rig_written(&r), "");
    rig_send_text(&r, "1\r\nx\r\n");
    ck_assert_ptr_nonnull(strstr(rig_written(&r), "\r\n\r\nno 413"));
    mem_free(mib);
    rig_fini(&r);
}
END_TEST

START_TEST(small_bodies_are_accepted_when_the_body_budget_is_full)
{
    struct rig r;
    rig_init(&r);
    /* Simulate that other connections have used up the memory budget for request
     * bodies. */
    r.context.pending_bytes = LIMIT_HTTP_PENDING_BYTES;
    char *max = repeat("x", 99999);
    rig_send_text(&r, "PUT /a HTTP/1.1\r\n" HOST "Content-Length: 5\r\n\r\n12");
    rig_send_text(&r, "345");
    ck_assert_ptr_nonnull(strstr(rig_written(&r), "PUT /a 12345"));
    rig_send_text(&r, "PUT /a HTTP/1.1\r\n" HOST "Content-Length: 99999\r\n\r\n");
    rig_send_text(&r, max);
    ck_assert_ptr_nonnull(strstr(rig_written(&r), "\r\n\r\nno 503"));
    ck_assert_uint_eq(r.context.pending_bytes, LIMIT_HTTP_PENDING_BYTES);
    r.context.pending_bytes = 0;
    mem_free(max);
    rig_fini(&r);
}
END_TEST

Suite *
suite_refusals(void)
{
    const TTest *const tests[] = {
        a_refused_request_ends_the_connection_with_its_reason,
        header_count_includes_only_parsed_headers,
        input_after_a_refused_request_is_ignored,
        request_without_a_handler_gets_404,
        request_line_and_headers_are_limited,
        chunked_body_has_the_same_size_limit,
        small_bodies_are_accepted_when_the_body_budget_is_full,
    };
    return suite_of("refusals", tests, COUNT_OF(tests));
}
