/* Implements the SMQ fixture, which signs requests with OpenSSL's one-shot HMAC
 * function. */
#include "tests/unit/protocol/smq/rig.h"

#include "base/text/text.h"
#include "tests/unit/gateway/round_trip.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>

#define XML_LINE  "<?xml version=\"1.0\" encoding=\"utf-8\"?>\n"
#define NAMESPACE " xmlns=\"http://mns.aliyuncs.com/doc/v1\""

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
    static const struct http_handler *const handlers[] = {&http_handler_smq};
    *r = (struct rig){.key = "id1", .secret = "secret1"};
    r->keys = access_keys_new(2);
    set_key(&r->keys->keys[0], "reader", "other", "*:inspect mine*:consume");
    set_key(&r->keys->keys[1], "id1", "secret1", "*:publish,consume,inspect,manage,admin");
    r->keys->keys[0].secret_size[1] = 7;
    memcpy(r->keys->keys[0].secret[1], "secret2", 7);
    r->keys->keys[0].until_ms = RIG_MS + 1000;
    access_keys_sort(r->keys);
    http_context_init(&r->context, handlers, 1, NULL, 1);
    r->io = (struct http_io){
        .now_ms = 1, .wall_ms = RIG_MS, .keys = r->keys, .out = &r->out, .to_core = &r->to_core};
    r->conn = http_conn_new(&r->context, 42, false, r->io.now_ms);
    ck_assert_ptr_nonnull(r->conn);
}

void
rig_fini(struct rig *r)
{
    http_conn_close(r->conn, &r->io);
    rpc_list_free(&r->to_core);
    http_context_fini(&r->context);
    access_keys_put(r->keys);
    bytes_fini(&r->out);
}

void
rig_send(struct rig *r, const char *request)
{
    bytes_clear(&r->out);
    ck_assert_uint_eq(http_conn_parse(r->conn, slice_from_text(request), &r->io), strlen(request));
}

struct api_request *
rig_pop_request(struct rig *r)
{
    struct rpc_msg *rpc = (struct rpc_msg *)(void *)r->to_core.first;
    if (rpc == NULL)
        return NULL;
    ck_assert_int_eq(rpc->kind, RPC_API_REQUEST);
    ck_assert_uint_eq(rpc->conn, 42);
    ck_assert_ptr_null(rpc->mail.next);
    ck_assert(r->injects_failures || request_round_trips(rpc));
    r->to_core = (struct mail_list){NULL, NULL};
    return (struct api_request *)(void *)rpc;
}

struct api_request *
rig_request(struct rig *r, const char *first, const char *headers, const char *body)
{
    char method[16];
    char target[2000];
    char text[3000];
    uint8_t hash[EVP_MAX_MD_SIZE];
    uint8_t signature[64] = {0};
    unsigned size = 0;
    ck_assert_int_eq(sscanf(first, "%15s %1999s", method, target), 2);
    /* The caller must pass the x-mns- headers in their canonical order. */
    int length = snprintf(text, sizeof text, "%s\n\n\n%s\n", method, RIG_DATE);
    for (const char *at = headers; *at != 0; at = strchr(at, '\n') + 1)
        if (strncmp(at, "x-mns-", 6) == 0)
            length += snprintf(
                text + length, sizeof text - (size_t)length, "%.*s:%.*s\n", (int)strcspn(at, ":"),
                at, (int)strcspn(at, "\r") - (int)strcspn(at, ":") - 2, strchr(at, ':') + 2);
    snprintf(text + length, sizeof text - (size_t)length, "%s", target);
    HMAC(EVP_sha1(), r->secret, (int)strlen(r->secret), (const uint8_t *)text, strlen(text), hash,
         &size);
    base64_encode(slice_of(hash, size), signature);
    struct bytes request = {0};
    bytes_printf(&request,
                 "%s HTTP/1.1\r\nHost: localhost:8100\r\nDate: %s\r\n"
                 "Authorization: MNS %s:%s\r\n%sContent-Length: %zu\r\n\r\n",
                 first, RIG_DATE, r->key, (const char *)signature, headers, strlen(body));
    bytes_put_text(&request, body);
    rig_send(r, text_of(&request));
    bytes_fini(&request);
    return rig_pop_request(r);
}

void
rig_reply(struct rig *r, struct api_request *api_request)
{
    bytes_clear(&r->out);
    http_conn_deliver(r->conn, &api_request->rpc, &r->io);
}

unsigned
rig_status(struct rig *r)
{
    return (unsigned)strtoul(text_of(&r->out) + strlen("HTTP/1.1 "), NULL, 10);
}

const char *
rig_header(struct rig *r)
{
    return text_of(&r->out);
}

const char *
rig_body(struct rig *r)
{
    char *body = strstr((char *)(uintptr_t)text_of(&r->out), "\r\n\r\n");
    ck_assert_ptr_nonnull(body);
    body += 4;
    if (strncmp(body, XML_LINE, strlen(XML_LINE)) == 0) {
        body += strlen(XML_LINE);
        char *space = strstr(body, NAMESPACE);
        if (space != NULL) /* An earlier call may have removed the namespace. */
            memmove(space, space + strlen(NAMESPACE), strlen(space + strlen(NAMESPACE)) + 1);
    }
    return body;
}

const char *
rig_error(struct rig *r, const char *first, const char *headers, const char *body)
{
    static char text[100];
    struct api_request *api_request = rig_request(r, first, headers, body);
    /* For an invalid argument, the handler first checks that the queue exists. */
    if (api_request != NULL) {
        ck_assert_int_eq(api_request->operation, API_QUEUE_GET);
        rig_reply(r, api_request);
    }
    const char *code = strstr(rig_body(r), "<Code>");
    ck_assert_ptr_nonnull(code);
    snprintf(text, sizeof text, "%u %.*s", rig_status(r), (int)strcspn(code + 6, "<"), code + 6);
    return text;
}

static void
describe_entries(const struct api_request *api_request, struct bytes *out)
{
    for (unsigned i = 0; i < api_request->entries; i++) {
        if (api_request->operation == API_SEND) {
            const struct api_send *s = &api_request->send[i];
            bytes_printf(out, " \"%.*s\"", (int)s->publish.body->size,
                         (const char *)s->publish.body->data);
            if (!s->publish.uses_default_delay)
                bytes_printf(out, " delay %u", s->publish.fields.delay_secs);
            if (s->publish.fields.priority != message_fields_default().priority)
                bytes_printf(out, " priority %u", s->publish.fields.priority);
        }
        if (api_request->operation == API_DELETE || api_request->operation == API_EXTEND)
            bytes_printf(out, " %02x-%u", api_request->handles[i].id.b[15],
                         api_request->handles[i].lease);
        if (api_request->operation == API_EXTEND)
            bytes_printf(out, " for %u", api_request->handle_secs[i]);
    }
}

const char *
rig_describe(const struct api_request *api_request)
{
    static const char *const operations[] = {"send",    "receive", "peek",   "delete",
                                             "extend",  "create",  "set",    "get",
                                             "discard", "list",    "sources"};
    static char text[500];
    struct bytes out = {0};
    bytes_printf(&out, "%s %.*s", operations[api_request->operation], api_request->queue_size,
                 api_request->queue);
    describe_entries(api_request, &out);
    if (api_request->operation == API_RECEIVE || api_request->operation == API_PEEK)
        bytes_printf(&out, " %u", api_request->entries);
    if (api_request->has_wait)
        bytes_printf(&out, " wait %u", api_request->wait_secs);
    for (unsigned i = 0; i < api_request->setting_count; i++)
        bytes_printf(&out, " %u", (unsigned)api_request->settings[i].value);
    if (api_request->operation == API_QUEUE_LIST)
        bytes_printf(&out, "%u of %.*s* after %.*s", api_request->count, api_request->prefix_size,
                     api_request->prefix, api_request->after_size, api_request->after);
    snprintf(text, sizeof text, "%s", text_of(&out));
    bytes_fini(&out);
    return text;
}
