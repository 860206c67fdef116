/* Tests the signatures and permissions of SMQ requests. */
#include "tests/unit/protocol/smq/rig.h"

#define GET "GET /queues/q"

START_TEST(a_request_is_signed_with_one_of_the_secrets)
{
    struct rig r;
    rig_init(&r);
    rpc_free(&rig_request(&r, GET, "", "")->rpc);
    rig_fini(&r);
    rig_init(&r);
    r.secret = "secret2";
    ck_assert_str_eq(rig_error(&r, GET, "", ""), "403 SignatureDoesNotMatch");
    r.key = "reader";
    rpc_free(&rig_request(&r, GET, "", "")->rpc);
    rig_fini(&r);
    rig_init(&r);
    r.key = "reader";
    r.secret = "secret2";
    r.io.wall_ms += 1000;
    ck_assert_str_eq(rig_error(&r, GET, "", ""), "403 SignatureDoesNotMatch");
    r.secret = "other";
    rpc_free(&rig_request(&r, GET, "", "")->rpc);
    rig_fini(&r);
    rig_init(&r);
    r.key = "id";
    ck_assert_str_eq(rig_error(&r, GET, "", ""), "403 InvalidAccessKeyId");
    rig_fini(&r);
}
END_TEST

START_TEST(the_signature_covers_headers_and_target)
{
    struct rig r;
    rig_init(&r);
    rpc_free(
        &rig_request(&r, "GET /queues", "x-mns-marker: a\r\nx-mns-prefix: b\r\n", "")
             ->rpc);
    rig_fini(&r);
    rig_init(&r);
    /* The signature fails if the signer does not sort the x-mns- headers, or omits an
     * upper-case header. */
    ck_assert_str_eq(
        rig_error(&r, "GET /queues", "x-mns-prefix: b\r\nx-mns-marker: a\r\n", ""),
        "403 SignatureDoesNotMatch");
    ck_assert_str_eq(rig_error(&r, GET, "X-MNS-Other: a\r\n", ""),
                     "403 SignatureDoesNotMatch");
    rig_fini(&r);
}
END_TEST

#define HOST "Host: h\r\n"
#define DATE "Date: " RIG_DATE "\r\n"

START_TEST(authentication_errors_are_reported_in_order)
{
    static const struct {
        const char *headers;
        const char *code;
    } cases[] = {
        {"", "MissingAuthorizationHeader"},
        {DATE, "MissingAuthorizationHeader"},
        {"Authorization: Basic abc\r\n", "MissingDateHeader"},
        {"Authorization: Basic abc\r\nDate: x\r\n", "InvalidAuthorizationHeader"},
        {"Authorization: MNS abc\r\n" DATE, "InvalidAuthorizationHeader"},
        {"Authorization: MNS :abc\r\n" DATE, "InvalidAuthorizationHeader"},
        {"Authorization: MNS id1:\r\n" DATE, "InvalidAuthorizationHeader"},
        {"Authorization: MNS id1:abc\r\nDate: today\r\n", "InvalidDateHeader"},
        {"Authorization: MNS x:abc\r\nDate: Thu, 17 Dec 2026 12:10:42 GMT\r\n",
         "TimeExpired"},
        {"Authorization: MNS x:abc\r\nx-mns-date: Thu, 17 Dec 2026 12:40:44 GMT\r\n",
         "TimeExpired"},
        {"Authorization: MNS x:abc\r\nDate: Thu, 17 Dec 2026 12:10:43 GMT\r\n",
         "InvalidAccessKeyId"},
        {"Authorization: MNS id1:abc\r\n" DATE, "SignatureDoesNotMatch"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct rig r;
        char text[500];
        rig_init(&r);
        snprintf(text, sizeof text, "GET /queues/q HTTP/1.1\r\n" HOST "%s\r\n",
                 cases[i].headers);
        rig_send(&r, text);
        const char *code = strstr(rig_body(&r), "<Code>");
        ck_assert_ptr_nonnull(code);
        ck_assert_msg(strncmp(code + 6, cases[i].code, strlen(cases[i].code)) == 0,
                      "%s instead of %s", code, cases[i].code);
        rig_fini(&r);
    }
}
END_TEST

START_TEST(a_digest_of_the_body_is_compared)
{
    struct rig r;
    rig_init(&r);
    /* rig_request() does not sign Content-MD5, so the signature check fails before the
     * digest check. */
    ck_assert_str_eq(rig_error(&r, GET, "Content-MD5: x\r\n", ""),
                     "403 SignatureDoesNotMatch");
    rig_send(&r, "PUT /queues/q HTTP/1.1\r\n" HOST DATE
                 "Authorization: MNS id1:T2QkxYEFqfxEIpSFGbg5+eCKw2I=\r\n"
                 "Content-MD5: wJ8JFTdpSCEE8SXup5sRwA==\r\nContent-Length: 8\r\n\r\n"
                 "<Queue/>");
    ck_assert_ptr_nonnull(strstr(rig_body(&r), "<Code>InvalidDegist</Code>"));
    rig_fini(&r);
}
END_TEST

START_TEST(access_key_permissions_are_enforced)
{
    static const struct {
        const char *request;
        bool is_allowed;
    } cases[] = {
        {"GET /queues/q", true},
        {"GET /queues/q/messages?peekonly=true", true},
        {"GET /queues/q/messages", false},
        {"GET /queues/mine-1/messages", true},
        {"DELETE /queues/q/messages?ReceiptHandle=x", false},
        {"POST /queues/mine-1/messages", false},
        {"PUT /queues/mine-1", false},
        {"PUT /queues/mine-1?metaoverride=true", false},
        {"DELETE /queues/mine-1", false},
        {"GET /queues", true},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct rig r;
        rig_init(&r);
        r.key = "reader";
        r.secret = "other";
        struct api_request *api_request = rig_request(&r, cases[i].request, "", "");
        ck_assert_msg((api_request != NULL) == cases[i].is_allowed, "%s",
                      cases[i].request);
        if (api_request == NULL) {
            ck_assert_ptr_nonnull(strstr(rig_body(&r), "<Code>AccessDenied</Code>"));
        } else if (api_request->operation == API_QUEUE_LIST) {
            ck_assert_uint_eq(access_permissions(api_request->viewer, slice_of("q", 1)),
                              ACCESS_INSPECT);
            ck_assert_uint_eq(api_request->viewer->secret_size[0], 0);
        }
        if (api_request != NULL)
            rpc_free(&api_request->rpc);
        rig_fini(&r);
    }
}
END_TEST

Suite *
suite_signature(void)
{
    const TTest *const tests[] = {
        a_request_is_signed_with_one_of_the_secrets,
        the_signature_covers_headers_and_target,
        authentication_errors_are_reported_in_order,
        a_digest_of_the_body_is_compared,
        access_key_permissions_are_enforced,
    };
    return suite_of("signature", tests, COUNT_OF(tests));
}
