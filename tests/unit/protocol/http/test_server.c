/* Tests the HTTP server with a fake handler: response order, keep-alive, CORS and
 * timeouts. */
#include "tests/unit/protocol/http/rig.h"

#define HOST                  "Host: localhost:9493\r\n"
#define OK(length, body)      "HTTP/1.1 200 OK\r\nX-Fake: yes\r\nContent-Length: " length "\r\n\r\n" body
#define REPLIED(length, body) "HTTP/1.1 200 OK\r\nContent-Length: " length "\r\n\r\n" body

static const char mixed[] =
    "GET /a?b HTTP/1.1\r\n" HOST "\r\n"
    "\r\nPOST /c HTTP/1.1\r\n" HOST "Content-Length: 3\r\n\r\nxyz"
    "PUT /d HTTP/1.1\r\n" HOST "Transfer-Encoding: chunked\r\n\r\n"
    "2\r\nxy\r\n1;e\r\nz\r\n0\r\nA: b\r\n\r\n"
    "POST http://localhost/e?f HTTP/1.1\r\n" HOST "content-length:0\r\n\r\n";
#define MIXED_REPLIES                                                                              \
    OK("9", "GET /a?b ")                                                                           \
    OK("11", "POST /c xyz")                                                                        \
    OK("10", "PUT /d xyz") OK("26", "POST http://localhost/e?f ")

START_TEST(responses_are_in_order_for_any_input_split)
{
    for (size_t chunk = 1; chunk <= sizeof mixed; chunk++) {
        struct rig r;
        rig_init(&r);
        for (size_t at = 0; at < sizeof mixed - 1; at += chunk) {
            size_t left = sizeof mixed - 1 - at;
            rig_send(&r, slice_of(mixed + at, left < chunk ? left : chunk));
        }
        ck_assert_str_eq(rig_written(&r), MIXED_REPLIES);
        ck_assert(!http_conn_has_ended(r.conn));
        rig_fini(&r);
    }
}
END_TEST

START_TEST(an_invalid_byte_in_a_slow_header_is_rejected_at_once)
{
    struct rig r;
    rig_init(&r);
    for (const char *at = "GET / HTTP/1.1\r\n" HOST "A: b"; *at != '\0'; at++)
        rig_send(&r, slice_of(at, 1));
    ck_assert(!http_conn_has_ended(r.conn));
    rig_send(&r, LITERAL("\n"));
    ck_assert(http_conn_has_ended(r.conn));
    rig_fini(&r);
}
END_TEST

START_TEST(pipelined_request_waits_for_the_previous_request)
{
    struct rig r;
    rig_init(&r);
    rig_send_text(&r, "POST /call HTTP/1.1\r\n" HOST "Content-Length: 2\r\n\r\nhi"
                      "GET /next HTTP/1.1\r\n" HOST "\r\n");
    ck_assert_str_eq(rig_written(&r), "");
    struct api_request *api_request = rig_pop_request(&r);
    ck_assert_ptr_nonnull(api_request);
    ck_assert_ptr_null(rig_pop_request(&r));
    ck_assert(http_conn_is_waiting(r.conn));
    ck_assert_uint_eq(http_conn_deadline(r.conn), UINT64_MAX);
    rig_reply(&r, api_request, 301);
    ck_assert_str_eq(rig_written(&r), REPLIED("6", "hi 301") OK("10", "GET /next "));
    rig_fini(&r);
}
END_TEST

START_TEST(no_request_starts_while_too_much_output_is_unsent)
{
    struct rig r;
    rig_init(&r);
    r.io.unsent = LIMIT_HTTP_UNSENT_BYTES + 1;
    rig_send_text(&r, "GET /a HTTP/1.1\r\n" HOST "\r\n");
    ck_assert_str_eq(rig_written(&r), "");
    r.io.unsent = 0;
    rig_wait(&r, 0);
    ck_assert_str_eq(rig_written(&r), OK("7", "GET /a "));
    rig_fini(&r);
}
END_TEST

START_TEST(client_disconnect_cancels_the_api_request)
{
    struct rig r;
    rig_init(&r);
    rig_send_text(&r, "GET /call HTTP/1.1\r\n" HOST "\r\nGET /");
    struct api_request *api_request = rig_pop_request(&r);
    http_conn_close(r.conn, &r.io);
    r.conn = NULL;
    struct rpc_msg *closed = (struct rpc_msg *)(void *)r.to_core.first;
    ck_assert_ptr_nonnull(closed);
    ck_assert_int_eq(closed->kind, RPC_CLOSED);
    ck_assert_uint_eq(closed->conn, 42);
    ck_assert_ptr_null(closed->mail.next);
    rpc_free(&api_request->rpc);
    rig_fini(&r);
}
END_TEST

/* The server closes connections when the node stops. A long poll that is not cancelled
 * would lease messages to a closed connection. */
START_TEST(server_side_close_cancels_the_api_request)
{
    struct rig r;
    rig_init(&r);
    rig_send_text(&r, "GET /call HTTP/1.1\r\n" HOST "\r\n");
    struct api_request *api_request = rig_pop_request(&r);
    http_conn_end(r.conn, 503, &r.io);
    http_conn_close(r.conn, &r.io);
    r.conn = NULL;
    struct rpc_msg *closed = (struct rpc_msg *)(void *)r.to_core.first;
    ck_assert_ptr_nonnull(closed);
    ck_assert_int_eq(closed->kind, RPC_CLOSED);
    rpc_free(&api_request->rpc);
    rig_fini(&r);
}
END_TEST

START_TEST(close_from_the_core_ends_a_waiting_request_with_503)
{
    struct rig r;
    rig_init(&r);
    rig_send_text(&r, "GET /call HTTP/1.1\r\n" HOST "\r\n");
    rpc_free(&rig_pop_request(&r)->rpc);
    struct rpc_msg *close = mem_calloc(1, sizeof *close);
    close->kind = RPC_CLOSE;
    http_conn_deliver(r.conn, close, &r.io);
    ck_assert_str_eq(rig_written(&r), "HTTP/1.1 503 Service Unavailable\r\n"
                                      "Connection: close\r\nContent-Length: 6\r\n\r\n"
                                      "no 503");
    ck_assert(http_conn_has_ended(r.conn));
    rig_fini(&r);
}
END_TEST

START_TEST(expect_100_continue_is_supported)
{
    struct rig r;
    rig_init(&r);
    rig_send_text(&r,
                  "PUT /a HTTP/1.1\r\n" HOST "Expect: 100-Continue\r\nContent-Length: 2\r\n\r\n");
    ck_assert_str_eq(rig_written(&r), "HTTP/1.1 100 Continue\r\n\r\n");
    rig_send_text(&r, "xy");
    ck_assert_str_eq(rig_written(&r), OK("9", "PUT /a xy"));
    rig_send_text(&r,
                  "PUT /a HTTP/1.1\r\n" HOST "Expect: 100-continue\r\nContent-Length: 2\r\n\r\nxy");
    ck_assert_str_eq(rig_written(&r), OK("9", "PUT /a xy"));
    rig_fini(&r);
}
END_TEST

START_TEST(keep_alive_follows_the_client_request)
{
    static const struct {
        const char *request;
        const char *header;
        bool is_over;
    } cases[] = {
        {"GET / HTTP/1.1\r\n" HOST "\r\n", "", false},
        {"GET / HTTP/1.1\r\n" HOST "Connection: x, Close\r\n\r\n", "Connection: close\r\n", true},
        {"GET / HTTP/1.0\r\n\r\n", "Connection: close\r\n", true},
        {"GET / HTTP/1.0\r\nConnection: Keep-Alive\r\n\r\n", "Connection: keep-alive\r\n", false},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct rig r;
        rig_init(&r);
        rig_send_text(&r, cases[i].request);
        char wanted[200];
        snprintf(wanted, sizeof wanted,
                 "HTTP/1.1 200 OK\r\nX-Fake: yes\r\n%sContent-Length: 6\r\n\r\nGET / ",
                 cases[i].header);
        ck_assert_str_eq(rig_written(&r), wanted);
        ck_assert(http_conn_has_ended(r.conn) == cases[i].is_over);
        rig_fini(&r);
    }
}
END_TEST

START_TEST(head_and_options_never_reach_a_handler)
{
    struct rig r;
    rig_init(&r);
    rig_send_text(&r, "HEAD / HTTP/1.1\r\n" HOST "\r\n");
    ck_assert_str_eq(rig_written(&r), "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\n"
                                      "Content-Length: 3\r\n\r\n");
    rig_send_text(&r, "HEAD /call HTTP/1.1\r\n" HOST "\r\n");
    ck_assert_str_eq(rig_written(&r),
                     "HTTP/1.1 405 Method Not Allowed\r\nContent-Type: text/plain\r\n"
                     "Allow: GET, HEAD, POST, PUT, DELETE, OPTIONS\r\n"
                     "Content-Length: 19\r\n\r\n");
    rig_send_text(&r, "OPTIONS * HTTP/1.1\r\n" HOST "Origin: https://a\r\n"
                      "Access-Control-Request-Headers: authorization\r\n\r\n");
    ck_assert_str_eq(rig_written(&r), "HTTP/1.1 204 No Content\r\n"
                                      "Allow: GET, HEAD, POST, PUT, DELETE, OPTIONS\r\n\r\n");
    ck_assert_ptr_null(rig_pop_request(&r));
    rig_fini(&r);
}
END_TEST

START_TEST(configured_cors_origin_is_allowed)
{
    struct rig r;
    rig_init(&r);
    r.context.cors_origin = "https://a";
    rig_send_text(&r, "OPTIONS /call HTTP/1.1\r\n" HOST "Origin: https://a\r\n"
                      "Access-Control-Request-Headers: authorization, x-amz-date\r\n"
                      "\r\n");
    ck_assert_str_eq(rig_written(&r),
                     "HTTP/1.1 204 No Content\r\n"
                     "Allow: GET, HEAD, POST, PUT, DELETE, OPTIONS\r\n"
                     "Access-Control-Allow-Methods: GET, HEAD, POST, PUT, DELETE, OPTIONS\r\n"
                     "Access-Control-Max-Age: 600\r\n"
                     "Access-Control-Allow-Headers: authorization, x-amz-date\r\n"
                     "Access-Control-Allow-Origin: https://a\r\n"
                     "Access-Control-Expose-Headers: *\r\n\r\n");
    rig_send_text(&r, "GET / HTTP/1.1\r\n" HOST "\r\n");
    ck_assert_ptr_nonnull(strstr(rig_written(&r), "Access-Control-Allow-Origin: https://a\r\n"));
    rig_fini(&r);
}
END_TEST

START_TEST(deadlines_are_reported_and_enforced)
{
    struct rig r;
    rig_init(&r);
    uint64_t begin = r.io.now_ms;
    ck_assert_uint_eq(http_conn_deadline(r.conn), begin + LIMIT_HTTP_IDLE_MS);
    rig_wait(&r, 5);
    rig_send_text(&r, "POST /a HTTP/1.1\r\n");
    ck_assert_uint_eq(http_conn_deadline(r.conn), begin + 5 + LIMIT_HTTP_HEADER_MS);
    rig_wait(&r, 5);
    rig_send_text(&r, HOST "Content-Length: 9\r\n\r\nabc");
    ck_assert_uint_eq(http_conn_deadline(r.conn), begin + 5 + LIMIT_HTTP_REQUEST_MS);
    rig_wait(&r, LIMIT_HTTP_REQUEST_MS - 6);
    ck_assert_str_eq(rig_written(&r), "");
    rig_wait(&r, 1);
    ck_assert_str_eq(rig_written(&r), "HTTP/1.1 408 Request Timeout\r\n"
                                      "Connection: close\r\nContent-Length: 6\r\n\r\n"
                                      "no 408");
    ck_assert(http_conn_has_ended(r.conn));
    rig_send_text(&r, "defghi"); /* Input after the timeout is ignored. */
    ck_assert_str_eq(rig_written(&r), "");
    rig_fini(&r);
    rig_init(&r);
    rig_wait(&r, LIMIT_HTTP_IDLE_MS);
    ck_assert(http_conn_has_ended(r.conn));
    ck_assert_str_eq(rig_written(&r), "");
    rig_fini(&r);
}
END_TEST

Suite *
suite_server(void)
{
    const TTest *const tests[] = {
        responses_are_in_order_for_any_input_split,
        an_invalid_byte_in_a_slow_header_is_rejected_at_once,
        pipelined_request_waits_for_the_previous_request,
        no_request_starts_while_too_much_output_is_unsent,
        client_disconnect_cancels_the_api_request,
        server_side_close_cancels_the_api_request,
        close_from_the_core_ends_a_waiting_request_with_503,
        expect_100_continue_is_supported,
        keep_alive_follows_the_client_request,
        head_and_options_never_reach_a_handler,
        configured_cors_origin_is_allowed,
        deadlines_are_reported_and_enforced,
    };
    return suite_of("server", tests, COUNT_OF(tests));
}
