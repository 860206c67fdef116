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
    rpc_free(&rig_request(&r, "GET /queues", "x-mns-marker: a\r\nx-mns-prefix: b\r\n", "")->rpc);
    rig_fini(&r);
    rig_init(&r);
    /* The signature fails if the signer does not sort the x-mns- headers, or omits an
     * upper-case header. */
    ck_assert_str_eq(rig_error(&r, "GET /queues", "x-mns-prefix: b\r\nx-mns-marker: a\r\n", ""),
                     "403 SignatureDoesNotMatch");
    ck_assert_str_eq(rig_error(&r, GET, "X-MNS-Other: a\r\n", ""), "403 SignatureDoesNotMatch");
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
        {"Authorization: MNS x:abc\r\nDate: Thu, 17 Dec 2026 12:10:42 GMT\r\n", "TimeExpired"},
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
        snprintf(text, sizeof text, "GET /queues/q HTTP/1.1\r\n" HOST "%s\r\n", cases[i].headers);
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
    ck_assert_str_eq(rig_error(&r, GET, "Content-MD5: x\r\n", ""), "403 SignatureDoesNotMatch");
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
        ck_assert_msg((api_request != NULL) == cases[i].is_allowed, "%s", cases[i].request);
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

/* The version 4 signatures below were computed with an independent implementation. They cover
 * V4_TARGET and V4_HEADERS. */
#define V4_TARGET    "/queues/q/messages?waitseconds=5&numOfMessages=2"
#define V4_HEADERS   "X-MNS-Version: 2015-06-06\r\nContent-Type: text/xml\r\n"
#define V4_SCOPE     "/20261217/cn-hangzhou/mns/aliyun_v4_request"
#define V4_SIGNATURE ",Signature=4ec5e0e4c4bfd880cd22f9bda4791880ba80d2afd1c20287e6dfc33e387ba77e"
#define V4_VALID     "MNS4-HMAC-SHA256 Credential=id1" V4_SCOPE V4_SIGNATURE

/* Sends a GET request and checks its error code. A code of NULL expects the request to be
 * accepted. */
static void
check_v4(struct rig *r,
         const char *target,
         const char *headers,
         const char *authorization,
         const char *code)
{
    char text[1000];
    snprintf(text, sizeof text, "GET %s HTTP/1.1\r\n" HOST DATE "%sAuthorization: %s\r\n\r\n",
             target, headers, authorization);
    rig_send(r, text);
    struct api_request *api_request = rig_pop_request(r);
    ck_assert_msg((api_request != NULL) == (code == NULL), "%s", text);
    if (api_request != NULL)
        rig_reply(r, api_request);
    else
        ck_assert_msg(strstr(rig_body(r), code) != NULL, "%s%s", text, rig_body(r));
}

START_TEST(version_4_covers_the_canonical_target_and_the_headers)
{
    static const char wrong[] = "SignatureDoesNotMatch";
    struct rig r;
    rig_init(&r);
    check_v4(&r, V4_TARGET, V4_HEADERS, V4_VALID, NULL);
    check_v4(&r, "/queues/%71/messages?NUMOFMESSAGES=%32&waitSeconds=5",
             V4_HEADERS "Accept: */*\r\n", V4_VALID, NULL);
    check_v4(&r, "/queues/p/messages?waitseconds=5&numOfMessages=2", V4_HEADERS, V4_VALID, wrong);
    check_v4(&r, V4_TARGET "0", V4_HEADERS, V4_VALID, wrong);
    check_v4(&r, V4_TARGET "%", V4_HEADERS, V4_VALID, wrong);
    check_v4(&r, V4_TARGET "&a&b&c&d&e&f&g&h&i&j&k&l&m&n&o&p", V4_HEADERS, V4_VALID, wrong);
    check_v4(&r, V4_TARGET, V4_HEADERS "x-mns-other: 1\r\n", V4_VALID, wrong);
    check_v4(&r, V4_TARGET, V4_HEADERS "Content-MD5: x\r\n", V4_VALID, wrong);
    r.io.wall_ms += 16 * 60 * 1000;
    check_v4(&r, V4_TARGET, V4_HEADERS, V4_VALID, "TimeExpired");
    rig_fini(&r);
}
END_TEST

START_TEST(version_4_checks_the_credential)
{
    static const struct {
        const char *authorization;
        const char *code;
    } cases[] = {
        {"APSARA-MNS4-HMAC-SHA256 "
         "Credential=id1/20261217/r/mns/apsara_v4_request,Signature="
         "94a9f92026c4d8956bfafbb287bb0486ac85b012ee1ea2b794f939443087084e",
         NULL},
        /* The signature is correct for the scope, but the scope is for the day before. */
        {"MNS4-HMAC-SHA256 "
         "Credential=id1/20261216/cn-hangzhou/mns/aliyun_v4_request,Signature="
         "78898fbed47b6eb9b6419597cc76892624175241752a16f382724f55f27bdb0b",
         "SignatureDoesNotMatch"},
        {V4_VALID "0", "SignatureDoesNotMatch"},
        {"MNS4-HMAC-SHA256 Credential=reader" V4_SCOPE V4_SIGNATURE, "SignatureDoesNotMatch"},
        {"MNS4-HMAC-SHA256 Credential=id2" V4_SCOPE V4_SIGNATURE, "InvalidAccessKeyId"},
        /* The previous secret is accepted, but this key may not receive from the queue. */
        {"MNS4-HMAC-SHA256 Credential=reader" V4_SCOPE ",Signature="
         "4733c9622c9422f70087464c55a0046c18ae4b62adcf885f9299f896bc438388",
         "AccessDenied"},
        {"MNS4-HMAC-SHA256", "InvalidAuthorizationHeader"},
        {"MNS4-HMAC-SHA256 Credential=id1" V4_SCOPE, "InvalidAuthorizationHeader"},
        {"MNS4-HMAC-SHA256 Credential=id1" V4_SIGNATURE, "InvalidAuthorizationHeader"},
        {"MNS4-HMAC-SHA256 Credential=id1" V4_SCOPE "/" V4_SIGNATURE, "InvalidAuthorizationHeader"},
        {"MNS4-HMAC-SHA256 "
         "Credential=id1/20261217/r/oss/aliyun_v4_request" V4_SIGNATURE,
         "InvalidAuthorizationHeader"},
    };
    struct rig r;
    rig_init(&r);
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        check_v4(&r, V4_TARGET, V4_HEADERS, cases[i].authorization, cases[i].code);
    rig_fini(&r);
}
END_TEST

START_TEST(version_4_accepts_a_secret_of_the_maximum_length)
{
    struct rig r;
    rig_init(&r);
    struct access_key *key = &r.keys->keys[0];
    ck_assert_mem_eq(key->id, "id1", 3);
    key->secret_size[0] = ACCESS_SECRET_BYTES;
    memset(key->secret[0], 'x', ACCESS_SECRET_BYTES);
    check_v4(&r, V4_TARGET, V4_HEADERS,
             "MNS4-HMAC-SHA256 Credential=id1" V4_SCOPE ",Signature="
             "d5e80559d5e1c1e9405f234e4679d2a8120c17211054105ace9f2b35030765dc",
             NULL);
    rig_fini(&r);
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
        version_4_covers_the_canonical_target_and_the_headers,
        version_4_checks_the_credential,
        version_4_accepts_a_secret_of_the_maximum_length,
    };
    return suite_of("signature", tests, COUNT_OF(tests));
}
