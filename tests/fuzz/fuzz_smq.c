/* Fuzzes protocol/smq with signed requests and arbitrary replies from the core.
 *
 * The first input byte selects the reply of the core:
 *
 *   bits 0 to 2  The result code of the entire request.
 *   bits 3 to 5  The result code of the request's first entry.
 *   bit 6        If set, the reply contains messages.
 *   bit 7        If set, a listing reports that more entries exist.
 *
 * The remaining input is an HTTP method and target, a line feed and a body, from which
 * this program builds a signed request. If it starts with a line feed, the rest is sent
 * as a raw HTTP request instead.
 *
 * The body also serves as the stored attributes of the message in a reply, and the length of the
 * first line selects their encoding.
 *
 * The properties of a sent message must convert back to XML. An API request to the core must
 * respect its limits, and a response must be XML or empty. */
#include "base/mem.h"
#include "base/text/text.h"
#include "encoding/smq_block.h"
#include "protocol/http/hash.h"
#include "protocol/http/server.h"
#include "protocol/http/xml.h"
#include "protocol/smq/internal.h"
#include "tests/fuzz/fuzz.h"

#include <string.h>

#define DATE "Thu, 01 Jan 1970 00:00:00 GMT"

static const uint16_t codes[] = {0,
                                 FAILURE_NO_QUEUE,
                                 FAILURE_QUEUE_DIFFERS,
                                 FAILURE_NO_LEASE,
                                 FAILURE_BODY_SIZE,
                                 FAILURE_GONE,
                                 210,
                                 0};

static struct access_keys *
make_keys(void)
{
    const char *error;
    struct access_keys *keys = access_keys_new(1);
    struct access_key *key = &keys->keys[0];
    key->id_size = 1;
    key->id[0] = 'k';
    key->secret_size[0] = 1;
    key->secret[0][0] = 's';
    require(access_rules_parse(slice_from_text("*:publish,consume,inspect,manage,admin"), key,
                               &error) == ST_OK);
    return keys;
}

/* Writes a signed request. first is "METHOD target". */
static void
put_request(struct slice first, struct slice body, struct bytes *out)
{
    static struct hasher hasher;
    struct bytes text = {0};
    uint8_t hash[SHA1_BYTES];
    uint8_t signature[28];
    if (hasher.context == NULL)
        require(hasher_init(&hasher));
    const uint8_t *blank = memchr(first.data, ' ', first.size);
    size_t method = blank == NULL ? first.size : (size_t)(blank - first.data);
    bytes_put(&text, first.data, method);
    bytes_put_text(&text, "\n\n\n" DATE "\n");
    if (blank != NULL)
        bytes_put(&text, blank + 1, first.size - method - 1);
    hash_hmac_sha1(&hasher, slice_of("s", 1), slice_of(text.data, text.size), hash);
    base64_encode(slice_of(hash, sizeof hash), signature);
    bytes_put_slice(out, first);
    bytes_printf(out,
                 " HTTP/1.1\r\nHost: h\r\nDate: " DATE "\r\nAuthorization: MNS k:%.28s\r\n"
                 "Content-Length: %zu\r\n\r\n",
                 (const char *)signature, body.size);
    bytes_put_slice(out, body);
    bytes_fini(&text);
}

static void
check_sent(const struct api_send *send)
{
    struct slice all = blob_slice(send->publish.body);
    struct slice text = slice_of(all.data, all.size - send->publish.fields.attributes_size);
    struct content content = {.own =
                                  slice_of(slice_end(text), send->publish.fields.attributes_size)};
    struct slice rest = content.own;
    struct smq_property property;
    struct xml_document d;
    struct bytes xml = {0};
    size_t count = 0;
    require(utf8_is_valid(text) && send->publish.fields.priority <= 16);
    while (smq_block_next(&rest, &property))
        count++;
    require(rest.size == 0);
    bytes_put_text(&xml, "<Message>");
    smq_properties_put(&content, &xml);
    bytes_put_text(&xml, "</Message>");
    require(xml_read(slice_of(xml.data, xml.size), &d) == ST_OK);
    for (size_t i = 0; i < d.count; i++)
        count -= d.elements[i].depth == 2;
    require(count == 0);
    xml_document_fini(&d);
    bytes_fini(&xml);
}

static void
fill_reply(struct api_request *api_request,
           uint8_t how,
           struct slice attributes,
           uint8_t attributes_kind)
{
    require(api_request->entries <= API_ENTRIES && api_request->queue_size <= API_NAME_BYTES);
    require(api_request->setting_count <= SETTING_COUNT);
    for (unsigned i = 0; api_request->operation == API_SEND && i < api_request->entries; i++)
        check_sent(&api_request->send[i]);
    api_request->code = codes[how & 7];
    if (api_request->results != NULL)
        api_request->results[0].code = codes[how >> 3 & 7];
    api_request->info = mem_calloc(1, sizeof *api_request->info);
    api_request->has_more = (how & 128) != 0;
    if ((how & 64) == 0)
        return;
    bytes_put_text(&api_request->names, "\3a-b");
    api_request->messages = mem_calloc(1, sizeof *api_request->messages);
    api_request->message_count = 1;
    api_request->listed_count = api_request->wants_metadata;
    struct message_fields *fields = &api_request->messages->fields;
    struct bytes stored = {0};
    /* The message key is the rest of the text after the body. */
    bytes_put_text(&stored, "a\\u0000\\ud800");
    fields->body_size = (how & 128) != 0 ? 7 : 13;
    fields->key_size = (uint8_t)(stored.size - fields->body_size);
    fields->attributes_size = (uint32_t)attributes.size;
    fields->attributes_kind = attributes.size > 0 ? attributes_kind : ATTRIBUTES_NONE;
    bytes_put_slice(&stored, attributes);
    api_request->messages->body = blob_copy(slice_of(stored.data, stored.size));
    bytes_fini(&stored);
}

static void
check_response(const struct bytes *out)
{
    struct xml_document d;
    const uint8_t *end = memmem(out->data, out->size, "\r\n\r\n", 4);
    require(end != NULL);
    size_t header = (size_t)(end + 4 - out->data);
    if (header == out->size || memmem(out->data, header, "text/xml", 8) == NULL)
        return;
    require(xml_read(slice_of(end + 4, out->size - header), &d) == ST_OK);
    xml_document_fini(&d);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct http_handler *const protocols[] = {&http_handler_smq};
    struct http_context site;
    struct bytes request = {0};
    struct bytes out = {0};
    struct mail_list to_core = {NULL, NULL};
    const uint8_t *line = size < 2 ? NULL : memchr(data + 1, '\n', size - 1);
    if (line == NULL)
        return 0;
    struct slice first = slice_of(data + 1, (size_t)(line - data) - 1);
    struct slice rest = slice_of(line + 1, size - first.size - 2);
    if (first.size == 0)
        bytes_put_slice(&request, rest);
    else
        put_request(first, rest, &request);
    struct access_keys *keys = make_keys();
    struct http_io io = {.now_ms = 1, .wall_ms = 1, .keys = keys, .out = &out, .to_core = &to_core};
    http_context_init(&site, protocols, 1, NULL, 1);
    struct http_conn *c = http_conn_new(&site, 1, false, 1);
    require(c != NULL);
    http_conn_parse(c, slice_of(request.data, request.size), &io);
    struct api_request *api_request = (struct api_request *)(void *)to_core.first;
    if (api_request != NULL) {
        to_core = (struct mail_list){NULL, NULL};
        /* Longer attributes could yield more elements than xml_read() accepts. */
        fill_reply(api_request, data[0], slice_of(rest.data, rest.size % 4096),
                   (uint8_t)(ATTRIBUTES_JSON + first.size % 3));
        http_conn_deliver(c, &api_request->rpc, &io);
    }
    if (first.size > 0) /* A raw request may produce no response or several. */
        check_response(&out);
    http_conn_close(c, &io);
    http_context_fini(&site);
    access_keys_put(keys);
    rpc_list_free(&to_core);
    bytes_fini(&request);
    bytes_fini(&out);
    return 0;
}
