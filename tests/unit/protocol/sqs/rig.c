/* Implements the SQS fixture. It signs with OpenSSL's one-shot functions, so the tests
 * check the handler against an independent implementation. */
#include "tests/unit/protocol/sqs/rig.h"

#include "protocol/http/date.h"
#include "tests/unit/gateway/round_trip.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>

#define SHA256 32

static const struct http_handler *const handlers[] = {&http_handler_sqs};

static void
set_key(struct access_key *key, const char *id, const char *secret, const char *rules)
{
    const char *error;
    key->id_size = (uint8_t)strlen(id);
    memcpy(key->id, id, key->id_size);
    key->secret_size[0] = (uint8_t)strlen(secret);
    memcpy(key->secret[0], secret, key->secret_size[0]);
    ck_assert_int_eq(access_rules_parse(slice_from_text(rules), key, &error), ST_OK);
}

void
rig_init(struct rig *r)
{
    memset(r, 0, sizeof *r);
    http_context_init(&r->context, handlers, 1, NULL, 7);
    r->keys = access_keys_new(2);
    set_key(&r->keys->keys[0], "id1", "secret1", "*:publish,consume,inspect,manage,admin");
    set_key(&r->keys->keys[1], "few", "secret2", "jobs:publish j*:inspect");
    access_keys_sort(r->keys);
    r->io =
        (struct http_io){.now_ms = 1000, .keys = r->keys, .out = &r->out, .to_core = &r->to_core};
    ck_assert_int_eq(http_timestamp_parse(slice_from_text(RIG_TIMESTAMP), &r->io.wall_ms), ST_OK);
    r->core.now_ms = r->io.wall_ms;
    r->conn = http_conn_new(&r->context, 42, false, r->io.now_ms);
    r->id = "id1";
    r->secret = "secret1";
    r->region = "us-east-1";
}

void
rig_fini(struct rig *r)
{
    http_conn_close(r->conn, &r->io);
    rpc_list_free(&r->to_core);
    rpc_free(r->waiting == NULL ? NULL : &r->waiting->rpc);
    http_context_fini(&r->context);
    access_keys_put(r->keys);
    core_fini(&r->core);
    bytes_fini(&r->out);
    bytes_fini(&r->text);
}

void
rig_wait(struct rig *r, uint64_t ms)
{
    r->io.now_ms += ms;
    r->io.wall_ms += ms;
    r->core.now_ms += ms;
}

/* Passes the handler's API request to the fake core and delivers the reply. */
static void
run_core(struct rig *r)
{
    struct mail *mail = r->to_core.first;
    if (mail == NULL)
        return;
    ck_assert_ptr_null(mail->next); /* A connection has at most one pending request. */
    r->to_core = (struct mail_list){0};
    struct api_request *api_request = (struct api_request *)(void *)mail;
    ck_assert_int_eq(api_request->rpc.kind, RPC_API_REQUEST);
    ck_assert_uint_eq(api_request->rpc.conn, 42);
    ck_assert(r->injects_failures || request_round_trips(&api_request->rpc));
    if (core_reply(&r->core, api_request))
        http_conn_deliver(r->conn, &api_request->rpc, &r->io);
    else
        r->waiting = api_request;
}

const char *
rig_send(struct rig *r, struct slice request)
{
    /* An exact-size copy lets AddressSanitizer detect an overread. */
    uint8_t *copy = mem_alloc(request.size);
    memcpy(copy, request.data, request.size);
    bytes_clear(&r->out);
    http_conn_parse(r->conn, slice_of(copy, request.size), &r->io);
    mem_free(copy);
    run_core(r);
    char *text = (char *)(uintptr_t)text_of(&r->out);
    char *date = strstr(text, "Date: ");
    if (date != NULL) {
        const char *behind = strstr(date, "\r\n") + 2;
        memmove(date, behind, strlen(behind) + 1);
    }
    return text;
}

static void
hex(const uint8_t *digest, char out[2 * SHA256 + 1])
{
    for (int i = 0; i < SHA256; i++)
        snprintf(out + (ptrdiff_t)2 * i, 3, "%02x", digest[i]);
}

static void
sha(struct slice data, char out[2 * SHA256 + 1])
{
    uint8_t digest[SHA256];
    ck_assert_int_eq(EVP_Digest(data.data, data.size, digest, NULL, EVP_sha256(), NULL), 1);
    hex(digest, out);
}

static void
hmac(uint8_t key[SHA256], const char *text)
{
    uint8_t out[SHA256];
    HMAC(EVP_sha256(), key, SHA256, (const uint8_t *)text, strlen(text), out, NULL);
    memcpy(key, out, SHA256);
}

/* Computes the SigV4 signature of a canonical request. */
static void
sign(const struct rig *r, struct bytes *canonical, char out[2 * SHA256 + 1])
{
    char first[128], scope[128], digest[2 * SHA256 + 1], text[512];
    uint8_t key[SHA256];
    sha(slice_of(canonical->data, canonical->size), digest);
    snprintf(scope, sizeof(scope), "%.8s/%s/sqs/aws4_request", RIG_TIMESTAMP, r->region);
    snprintf(text, sizeof(text), "AWS4-HMAC-SHA256\n%s\n%s\n%s", RIG_TIMESTAMP, scope, digest);
    snprintf(first, sizeof(first), "AWS4%s", r->secret);
    HMAC(EVP_sha256(), first, (int)strlen(first), (const uint8_t *)RIG_TIMESTAMP, 8, key, NULL);
    hmac(key, r->region);
    hmac(key, "sqs");
    hmac(key, "aws4_request");
    hmac(key, text);
    hex(key, out);
}

struct bytes
rig_sign(const struct rig *r, const char *path, const char *headers, struct slice body)
{
    struct bytes canonical = {0}, names = {0}, out = {0};
    char digest[2 * SHA256 + 1];
    bytes_printf(&out,
                 "POST %s HTTP/1.1\r\nHost: localhost:8100\r\nX-Amz-Date: " RIG_TIMESTAMP
                 "\r\nContent-Length: %zu\r\n%s",
                 path, body.size, headers);
    bytes_printf(&canonical, "POST\n%s\n\nhost:localhost:8100\nx-amz-date:" RIG_TIMESTAMP "\n",
                 path);
    bytes_put_text(&names, "host;x-amz-date");
    while (*headers != '\0') {
        const char *colon = strchr(headers, ':'), *end = strchr(headers, '\r');
        bytes_printf(&names, ";%.*s", (int)(colon - headers), headers);
        bytes_printf(&canonical, "%.*s:%.*s\n", (int)(colon - headers), headers,
                     (int)(end - colon - 2), colon + 2);
        headers = end + 2;
    }
    sha(body, digest);
    bytes_printf(&canonical, "\n%s\n%s", text_of(&names), digest);
    sign(r, &canonical, digest);
    bytes_printf(&out,
                 "Authorization: AWS4-HMAC-SHA256 Credential=%s/%.8s/%s/sqs/aws4_request, "
                 "SignedHeaders=%s, Signature=%s\r\n\r\n",
                 r->id, RIG_TIMESTAMP, r->region, text_of(&names), digest);
    bytes_put_slice(&out, body);
    bytes_fini(&canonical);
    bytes_fini(&names);
    return out;
}

static const char *
send_signed(struct rig *r, const char *headers, const char *body)
{
    struct bytes request = rig_sign(r, "/", headers, slice_from_text(body));
    const char *text = rig_send(r, slice_of(request.data, request.size));
    bytes_fini(&request);
    if (text[0] == '\0')
        return text;
    bytes_clear(&r->text);
    bytes_put(&r->text, text + 9, 4);
    bytes_put_text(&r->text, strstr(text, "\r\n\r\n") + 4);
    char *all = (char *)(uintptr_t)text_of(&r->text);
    char *id = strstr(all, "<RequestId>");
    if (id != NULL)
        memmove(id + 11, id + 11 + UUID_TEXT_SIZE, strlen(id + 11 + UUID_TEXT_SIZE) + 1);
    return all;
}

const char *
rig_json(struct rig *r, const char *action, const char *body)
{
    char headers[256];
    snprintf(headers, sizeof(headers),
             "content-type: application/x-amz-json-1.0\r\nx-amz-target: AmazonSQS.%s\r\n", action);
    return send_signed(r, headers, body);
}

const char *
rig_form(struct rig *r, const char *form)
{
    return send_signed(r, "content-type: application/x-www-form-urlencoded\r\n", form);
}

const char *
rig_between(struct rig *r, const char *text, const char *from, const char *to)
{
    const char *begin = strstr(text, from);
    ck_assert_msg(begin != NULL, "no %s in %s", from, text);
    begin += strlen(from);
    const char *end = strstr(begin, to);
    ck_assert_msg(end != NULL, "no %s in %s", to, begin);
    size_t size = (size_t)(end - begin);
    char *copy = mem_alloc(size + 1);
    memcpy(copy, begin, size);
    copy[size] = '\0';
    bytes_clear(&r->text);
    bytes_put_text(&r->text, copy);
    mem_free(copy);
    return text_of(&r->text);
}
