/* Tests the parser for chunked transfer encoding. */
#include "protocol/http/chunks.h"

#include "tests/unit/protocol/http/suites.h"

#define MAX 1000

/* Parses data both in one call and byte by byte, and asserts that the results agree.
 * ret_left receives the number of unconsumed bytes. */
static enum status
parse(struct slice data, struct bytes *out, size_t *ret_left)
{
    struct http_chunks c = {0};
    struct slice rest = data;
    enum status status = http_chunks_parse(&c, &rest, MAX, out);
    *ret_left = rest.size;
    struct http_chunks slow = {0};
    struct bytes again = {0};
    enum status slow_status = ST_AGAIN;
    size_t used = 0;
    while (slow_status == ST_AGAIN && used < data.size) {
        struct slice one = slice_of(data.data + used++, 1);
        slow_status = http_chunks_parse(&slow, &one, MAX - again.size, &again);
    }
    ck_assert_int_eq(slow_status, status);
    if (status == ST_OK) {
        ck_assert_uint_eq(data.size - used, rest.size);
        ck_assert_slice_eq(slice_of(again.data, again.size), slice_of(out->data, out->size));
    }
    bytes_fini(&again);
    return status;
}

START_TEST(chunks_are_reassembled)
{
    static const struct {
        const char *data;
        const char *body;
        size_t left;
    } valid[] = {
        {"0\r\n\r\n", "", 0},
        {"5\r\nhello\r\n0\r\n\r\nGET", "hello", 3},
        {"1;a=b;c=\"d\"\r\nh\r\n00004 ;x\r\nello\r\n0;last\r\n\r\n", "hello", 0},
        {"a\r\n0\r\n\r\n12345\r\nA\r\n1234567890\r\n0\r\nX-A: b\r\nC:\r\n\r\n0",
         "0\r\n\r\n123451234567890", 1},
    };
    for (size_t i = 0; i < COUNT_OF(valid); i++) {
        struct bytes out = {0};
        size_t left = 99;
        ck_assert_int_eq(parse(slice_from_text(valid[i].data), &out, &left), ST_OK);
        ck_assert_str_eq(text_of(&out), valid[i].body);
        ck_assert_uint_eq(left, valid[i].left);
        bytes_fini(&out);
    }
}
END_TEST

START_TEST(ambiguous_encodings_are_refused)
{
    static const char *const bad[] = {
        "\r\n",
        ";\r\n",
        " 5\r\nhello",
        "5 \r\nhello",
        "5\nhello",
        "5\r\r\nhello",
        "+5\r\nhello",
        "0x5\r\nhello",
        "5;a\nb\r\nhello",
        "5\r\nhello\n",
        "5\r\nhello0\r\n",
        "5\r\nhell\r\n0\r\n\r\n",
        "00000005\r\nhello",
        "fffffffff\r\n",
        "0\r\n X: y\r\n\r\n",
        "0\r\nX : y\r\n\r\n",
        "0\r\nX\r\n\r\n",
        "0\r\nX: y\n\r\n",
        "0\r\n\n",
    };
    for (size_t i = 0; i < COUNT_OF(bad); i++) {
        struct bytes out = {0};
        size_t left;
        ck_assert_msg(parse(slice_from_text(bad[i]), &out, &left) == ST_INVALID,
                      "\"%s\" was accepted", bad[i]);
        bytes_fini(&out);
    }
}
END_TEST

START_TEST(bodies_extensions_and_trailers_have_their_limits)
{
    struct bytes out = {0};
    struct bytes data = {0};
    size_t left;
    bytes_put_text(&data, "3e8\r\n");
    memset(bytes_extend(&data, MAX), 'x', MAX);
    bytes_put_text(&data, "\r\n1\r\nx\r\n0\r\n\r\n");
    ck_assert_int_eq(parse(slice_of(data.data, data.size), &out, &left), ST_RANGE);
    bytes_clear(&out);
    bytes_clear(&data);
    for (size_t i = 0; i < LIMIT_HTTP_HEADER_BYTES; i++)
        bytes_put_text(&data, i == 0 ? "1;" : "x");
    ck_assert_int_eq(parse(slice_of(data.data, data.size), &out, &left), ST_AGAIN);
    bytes_put_text(&data, "xxxx");
    ck_assert_int_eq(parse(slice_of(data.data, data.size), &out, &left), ST_RANGE);
    bytes_clear(&data);
    bytes_put_text(&data, "0\r\n");
    for (size_t i = 0; i < LIMIT_HTTP_HEADER_BYTES; i++)
        bytes_put_text(&data, "a:b\r\n");
    ck_assert_int_eq(parse(slice_of(data.data, data.size), &out, &left), ST_RANGE);
    bytes_fini(&data);
    bytes_fini(&out);
}
END_TEST

Suite *
suite_chunks(void)
{
    const TTest *const tests[] = {chunks_are_reassembled, ambiguous_encodings_are_refused,
                                  bodies_extensions_and_trailers_have_their_limits};
    return suite_of("chunks", tests, COUNT_OF(tests));
}
