/* Tests SigV4 verification. Requests recorded from real clients must pass, and modified
 * or expired requests must fail. */
#include "protocol/sqs/signature.h"

#include "protocol/sqs/canonical.h"

#include "tests/unit/protocol/sqs/rig.h"

#include <ctype.h>

static const char *const recorded[] = {
    recorded_sdk_js_send,     recorded_sdk_js_receive, recorded_boto_json_send,
    recorded_boto_form_batch, recorded_aws_get_url,    recorded_celery_receive,
    recorded_celery_delete,   recorded_signed_url,
};

static void
make_queue(struct rig *r)
{
    ck_assert_str_eq(rig_json(r, "CreateQueue", "{\"QueueName\":\"jobs\"}"),
                     "200 {\"QueueUrl\":\"http://localhost:8100/000000000000/jobs\"}");
}

/* Returns the status code of an HTTP response. */
static int
status_of(const char *reply)
{
    return (int)strtol(reply + 9, NULL, 10);
}

START_TEST(requests_of_real_clients_are_accepted)
{
    struct rig r;
    rig_init(&r);
    make_queue(&r);
    const char *reply = rig_send(&r, slice_from_text(recorded[_i]));
    /* The recorded receipt handle is fake. */
    if (recorded[_i] == recorded_celery_delete)
        ck_assert_ptr_nonnull(strstr(reply, "ReceiptHandleIsInvalid"));
    else if (r.waiting == NULL)
        ck_assert_msg(status_of(reply) == 200, "%s", reply);
    rig_fini(&r);
}
END_TEST

/* Returns true if the byte is in the target, the Authorization header or the body.
 * Other headers are skipped because some are unsigned. */
static bool
is_signed(const char *text, const char *at)
{
    const char *auth = strcasestr(text, "\r\nauthorization: ");
    return at < strstr(text, " HTTP/") || at > strstr(text, "\r\n\r\n") ||
           (auth != NULL && at > auth + 17 && at < strstr(auth + 17, "\r\n"));
}

static char
other(char c)
{
    return (char)(c == '1' || c == 'a' || c == 'A' ? c + 1 : c <= '9' ? '1' : (c & ' ') + 'A');
}

START_TEST(one_changed_byte_is_refused)
{
    struct rig r;
    rig_init(&r);
    make_queue(&r);
    size_t size = strlen(recorded[_i]);
    char *text = mem_alloc(size + 1);
    for (size_t at = 0; at < size; at++) {
        memcpy(text, recorded[_i], size + 1);
        if (!isalnum((unsigned char)text[at]) || !is_signed(text, text + at))
            continue;
        text[at] = other(text[at]);
        const char *reply = rig_send(&r, slice_of(text, size));
        ck_assert_msg(r.waiting == NULL && reply[0] != '\0' && status_of(reply) >= 400,
                      "accepted: %s", text);
        if (http_conn_has_ended(r.conn) || strstr(reply, "Connection: close") != NULL) {
            http_conn_close(r.conn, &r.io);
            r.conn = http_conn_new(&r.context, 42, false, r.io.now_ms);
        }
    }
    mem_free(text);
    rig_fini(&r);
}
END_TEST

START_TEST(unknown_key_may_retry_while_the_keys_may_be_old)
{
    struct rig r;
    rig_init(&r);
    r.keys->may_be_old = true;
    ck_assert_mem_eq(rig_json(&r, "ListQueues", "{}"), "200", 3);
    r.id = "new";
    ck_assert_mem_eq(rig_json(&r, "ListQueues", "{}"), "503", 3);
    rig_fini(&r);
}
END_TEST

START_TEST(each_reason_has_its_own_exception)
{
    struct rig r;
    rig_init(&r);
    r.secret = "secret2";
    ck_assert_ptr_nonnull(strstr(rig_json(&r, "ListQueues", "{}"),
                                 "403 {\"__type\":\"com.amazonaws.sqs#SignatureDoesNotMatch\""));
    r.id = "nobody";
    ck_assert_ptr_nonnull(
        strstr(rig_form(&r, "Action=ListQueues"), "<Code>InvalidClientTokenId</Code>"));
    const char *reply =
        rig_send(&r, LITERAL("POST / HTTP/1.1\r\nHost: x\r\nX-Amz-Target: "
                             "AmazonSQS.ListQueues\r\nContent-Length: 2\r\n\r\n{}"));
    ck_assert_int_eq(status_of(reply), 403);
    ck_assert_ptr_nonnull(
        strstr(reply, "x-amzn-query-error: MissingAuthenticationToken;Sender\r\n"));
    reply = rig_send(&r, LITERAL("GET /?Action=ListQueues HTTP/1.1\r\nHost: x\r\n"
                                 "Authorization: AWS4-HMAC-SHA256 Credential=a/b\r\n\r\n"));
    ck_assert_int_eq(status_of(reply), 400);
    ck_assert_ptr_nonnull(strstr(reply, "<Code>IncompleteSignature</Code>"));
    rig_fini(&r);
}
END_TEST

START_TEST(signature_is_valid_for_15_minutes)
{
    static const struct {
        int64_t minutes;
        const char *begin;
    } cases[] = {{-16, "403"}, {-14, "200"}, {14, "200"}, {16, "403"}};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct rig r;
        rig_init(&r);
        r.io.wall_ms += (uint64_t)(cases[i].minutes * 60000);
        const char *reply = rig_json(&r, "ListQueues", "{}");
        ck_assert_msg(strncmp(reply, cases[i].begin, 3) == 0, "%s", reply);
        ck_assert_int_eq(cases[i].begin[0] == '4', strstr(reply, "RequestExpired") != NULL);
        rig_fini(&r);
    }
}
END_TEST

START_TEST(presigned_url_expires_on_time)
{
    struct rig r;
    rig_init(&r);
    make_queue(&r);
    /* The URL was signed at 12:30:32 for 60 seconds. */
    rig_wait(&r, 6 * 60000 + 31000);
    ck_assert_int_eq(status_of(rig_send(&r, slice_from_text(recorded_signed_url))), 200);
    rig_wait(&r, 3000);
    ck_assert_ptr_nonnull(
        strstr(rig_send(&r, slice_from_text(recorded_signed_url)), "RequestExpired"));
    rig_fini(&r);
}
END_TEST

START_TEST(previous_secret_is_valid_until_it_expires)
{
    struct rig r;
    rig_init(&r);
    struct access_key *key = &r.keys->keys[1];
    ck_assert_int_eq(key->id[0], 'i');
    memcpy(key->secret[1], "older", 5);
    key->secret_size[1] = 5;
    key->until_ms = r.io.wall_ms + 1000;
    r.secret = "older";
    ck_assert_int_eq(rig_json(&r, "ListQueues", "{}")[0], '2');
    rig_wait(&r, 1000);
    ck_assert_int_eq(rig_json(&r, "ListQueues", "{}")[0], '4');
    r.secret = "secret1";
    ck_assert_int_eq(rig_json(&r, "ListQueues", "{}")[0], '2');
    /* A cached derived key must become invalid when its secret changes. */
    memcpy(key->secret[0], "secret3", 7);
    ck_assert_int_eq(rig_json(&r, "ListQueues", "{}")[0], '4');
    rig_fini(&r);
}
END_TEST

/* X-Amz-Target selects the operation, so the header must be signed. */
START_TEST(target_header_must_be_signed)
{
    struct rig r;
    rig_init(&r);
    struct bytes request = rig_sign(&r, "/", "", LITERAL("{}"));
    struct bytes with = {0};
    bytes_put_text(&with, "POST / HTTP/1.1\r\nX-Amz-Target: AmazonSQS.ListQueues\r\n");
    bytes_put_text(&with, strstr(text_of(&request), "Host:"));
    const char *reply = rig_send(&r, slice_of(with.data, with.size));
    ck_assert_ptr_nonnull(strstr(reply, "SignatureDoesNotMatch"));
    bytes_fini(&with);
    bytes_fini(&request);
    rig_fini(&r);
}
END_TEST

/* If a header could be signed repeatedly, an attacker who knows an access key id could
 * expand an 8 KiB header into megabytes of data to hash. */
START_TEST(repeated_signed_header_is_refused)
{
    static char value[3000];
    static struct http_request request;
    struct bytes names = {0}, canonical = {0};
    memset(value, 'v', sizeof value);
    request = (struct http_request){.method = LITERAL("POST"), .path = LITERAL("/")};
    request.headers[0] = (struct http_header){LITERAL("host"), LITERAL("h")};
    request.headers[1] = (struct http_header){LITERAL("a"), {(void *)value, 3000}};
    request.headers[2] = (struct http_header){LITERAL("a"), {(void *)value, 3000}};
    request.header_count = 3;
    ck_assert_int_eq(canonical_put(&request, LITERAL("a;host"), &canonical).fault, FAULT_NONE);
    bytes_put_text(&names, "host");
    for (int i = 0; i < 500; i++)
        bytes_put_text(&names, ";a");
    bytes_clear(&canonical);
    struct slice all = slice_of(names.data, names.size);
    ck_assert_int_eq(canonical_put(&request, all, &canonical).fault, FAULT_SIGNATURE);
    ck_assert_uint_lt(canonical.size, 3 * LIMIT_HTTP_HEADER_BYTES);
    bytes_fini(&names);
    bytes_fini(&canonical);
}
END_TEST

START_TEST(an_empty_hmac_key_does_not_reuse_the_previous_key)
{
    struct hasher hasher;
    uint8_t expected[SHA256_BYTES];
    uint8_t actual[SHA256_BYTES];
    struct slice data = slice_from_text("data");
    ck_assert(hasher_init(&hasher));
    hash_hmac(&hasher, slice_of("", 1), data, expected); /* HMAC pads its key with zeros. */
    hash_hmac(&hasher, slice_from_text("secret"), data, actual);
    hash_hmac(&hasher, slice_of(NULL, 0), data, actual);
    ck_assert_mem_eq(actual, expected, sizeof expected);
    hasher_fini(&hasher);
}
END_TEST

START_TEST(derived_keys_are_cached)
{
    struct hasher hasher;
    struct signature_checker checker;
    struct signer signer;
    static struct http_request request;
    struct rig r;
    rig_init(&r);
    ck_assert(hasher_init(&hasher));
    signature_checker_init(&checker, &hasher);
    request = (struct http_request){.method = LITERAL("POST"), .path = LITERAL("/")};
    struct http_exchange x = {.request = &request, .keys = r.keys, .now_ms = r.io.wall_ms};
    char region[16];
    for (int i = 0; i < 4000; i++) {
        snprintf(region, sizeof(region), "r-%d", i < 1000 ? 0 : i);
        r.region = region;
        struct bytes text = rig_sign(&r, "/", "", slice_of(NULL, 0));
        char *auth = strstr(text_of(&text), "Authorization: ") + 15;
        *strstr(auth, "\r\n") = '\0';
        request.headers[0] = (struct http_header){LITERAL("host"), LITERAL("localhost:8100")};
        request.headers[1] = (struct http_header){LITERAL("x-amz-date"), LITERAL(RIG_TIMESTAMP)};
        request.headers[2] = (struct http_header){LITERAL("authorization"), slice_from_text(auth)};
        request.header_count = 3;
        ck_assert_int_eq(signature_check(&checker, &x, "sqs", &signer).fault, FAULT_NONE);
        ck_assert_slice_eq(signer.region, slice_from_text(region));
        if (i == 999)
            ck_assert_uint_eq(checker.derived_count, 1);
        bytes_fini(&text);
    }
    ck_assert_uint_eq(checker.derived_count, 3001);
    signature_checker_fini(&checker);
    hasher_fini(&hasher);
    rig_fini(&r);
}
END_TEST

START_TEST(dot_segments_are_resolved_in_the_signed_path)
{
    static const char *const paths[][2] = {
        {"/a/b/../c", "/a/c"}, {"/a/./b//..", "/a/"}, {"/a/../../b", "/b"}, {"/..", "/"}};
    struct http_request r = {
        .method = LITERAL("GET"), .headers = {{LITERAL("host"), LITERAL("x")}}, .header_count = 1};
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        struct bytes out = {0};
        char expected[64];
        r.path = slice_from_text(paths[i][0]);
        ck_assert_int_eq(canonical_put(&r, LITERAL("host"), &out).fault, FAULT_NONE);
        bytes_put_u8(&out, 0);
        snprintf(expected, sizeof expected, "GET\n%s\n\nhost:x\n\nhost\n", paths[i][1]);
        ck_assert_str_eq((const char *)out.data, expected);
        bytes_fini(&out);
    }
}
END_TEST

Suite *
suite_signature(void)
{
    const TTest *const tests[] = {
        each_reason_has_its_own_exception, signature_is_valid_for_15_minutes,
        presigned_url_expires_on_time,     previous_secret_is_valid_until_it_expires,
        target_header_must_be_signed,      repeated_signed_header_is_refused,
        derived_keys_are_cached,           an_empty_hmac_key_does_not_reuse_the_previous_key};
    Suite *suite = suite_of("signature", tests, COUNT_OF(tests));
    TCase *real = tcase_create("recorded");
    tcase_set_timeout(real, 120);
    tcase_add_loop_test(real, requests_of_real_clients_are_accepted, 0, COUNT_OF(recorded));
    tcase_add_test(real, unknown_key_may_retry_while_the_keys_may_be_old);
    tcase_add_loop_test(real, one_changed_byte_is_refused, 0, COUNT_OF(recorded));
    tcase_add_test(real, dot_segments_are_resolved_in_the_signed_path);
    suite_add_tcase(suite, real);
    return suite;
}
