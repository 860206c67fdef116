/* Encodes publish requests. Fields that the application did not set are omitted, so
 * that the queue's defaults apply. */
#include "client/message.h"

#include "base/text.h"
#include "client/client.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define MESSAGE_MAX_BYTES (1u << 20) /* The highest value of max-message-bytes. */

struct slice
message_body(const struct holdfast_publication *m)
{
    const char *text = m->text != NULL ? m->text : m->json;
    return text != NULL ? slice_from_text(text) : slice_of(m->body, m->size);
}

static bool
is_text(const char *text)
{
    return text != NULL && utf8_is_valid(slice_from_text(text));
}

/* Returns an error message if m cannot be sent, or NULL. Invalid UTF-8 must be caught
 * here, because the server would close the connection. */
static const char *
find_fault(const struct holdfast_publication *m)
{
    const char *labels[] = {m->key,     m->dedupid,     m->kind,
                            m->subject, m->traceparent, m->tracestate};
    if ((m->text != NULL) + (m->json != NULL) + (m->body != NULL) > 1 ||
        (m->body == NULL && m->size > 0))
        return "set only one of text, json and body, and set size only with body";
    if (!m->is_binary && !utf8_is_valid(message_body(m)))
        return "the body is not UTF-8 text: set is_binary";
    for (size_t i = 0; i < sizeof labels / sizeof labels[0]; i++)
        if (labels[i] != NULL && !is_text(labels[i]))
            return "key, dedupid, kind, subject and the trace context must be UTF-8 "
                   "text";
    for (size_t i = 0; i < m->attribute_count; i++)
        if (!is_text(m->attributes[i].name) || !is_text(m->attributes[i].value))
            return "the name and the value of an attribute must be UTF-8 text";
    return NULL;
}

static void
put_number(struct json_writer *w, const char *key, uint32_t value)
{
    if (value != 0)
        json_put_u64(w, key, value);
}

/* Writes a field in which 0 selects the default and HOLDFAST_ZERO means 0. */
static void
put_number_or_zero(struct json_writer *w, const char *key, int value)
{
    if (value != 0)
        json_put_i64(w, key, value == HOLDFAST_ZERO ? 0 : value);
}

static void
put_string(struct json_writer *w, const char *key, const char *value)
{
    if (value != NULL)
        json_put_string(w, key, value);
}

static void
put_body(struct json_writer *w, struct slice body, bool is_binary)
{
    struct bytes encoded = {0};
    if (is_binary)
        json_put_u64(w, "type", MESSAGE_TYPE_BINARY);
    if (is_binary && body.size > 0) {
        base64_encode(body, bytes_extend(&encoded, base64_encoded_size(body.size)));
        body = slice_of(encoded.data, encoded.size);
    }
    json_put_text(w, "body", body);
    bytes_fini(&encoded);
}

/* Writes the attributes. If the library and the application set the same attribute, the
 * library's value is used. */
static void
put_attributes(struct json_writer *w, const struct holdfast_publication *m)
{
    const struct holdfast_attribute own[] = {
        {MESSAGE_TRACEPARENT, m->traceparent},
        {MESSAGE_TRACESTATE, m->tracestate},
        {MESSAGE_CONTENT_TYPE, m->json != NULL ? MESSAGE_JSON : NULL},
    };
    const size_t own_count = sizeof own / sizeof own[0];
    bool has_any = m->attribute_count > 0;
    for (size_t j = 0; j < own_count; j++)
        has_any |= own[j].value != NULL;
    if (!has_any)
        return;
    json_object_begin(w, "attributes");
    for (size_t i = 0; i < m->attribute_count; i++) {
        const struct holdfast_attribute *a = &m->attributes[i];
        bool is_replaced = false;
        for (size_t j = 0; j < own_count; j++)
            is_replaced |= own[j].value != NULL && strcmp(own[j].name, a->name) == 0;
        if (!is_replaced)
            json_put_string(w, a->name, a->value);
    }
    for (size_t j = 0; j < own_count; j++)
        put_string(w, own[j].name, own[j].value);
    json_object_end(w);
}

void
message_put(struct json_writer *w, const struct holdfast_publication *m)
{
    put_body(w, message_body(m), m->is_binary);
    put_number_or_zero(w, "durability", m->durability);
    put_number_or_zero(w, "delay", m->delay_secs);
    put_number(w, "ttl", m->ttl_secs);
    put_number(w, "priority", m->priority);
    put_string(w, "publisherkey", m->key);
    if (m->dedupid != NULL && m->dedupid[0] != '\0')
        json_put_string(w, "dedupid", m->dedupid);
    put_string(w, "kind", m->kind);
    put_string(w, "topic", m->subject);
    put_attributes(w, m);
}

int
message_make_request(const struct holdfast_publication *m,
                     struct bytes *out,
                     struct holdfast_error *error)
{
    struct json_writer w;
    const char *fault = find_fault(m);
    if (fault != NULL)
        return client_fail(error, HOLDFAST_INVALID, "%s", fault);
    size_t size = message_body(m).size;
    for (size_t i = 0; i < m->attribute_count; i++)
        size += strlen(m->attributes[i].name) + strlen(m->attributes[i].value);
    if (size > MESSAGE_MAX_BYTES)
        return client_fail(
            error, HOLDFAST_TOO_LARGE,
            "the message has %zu bytes, but no queue accepts more than %u", size,
            MESSAGE_MAX_BYTES);
    json_write_begin(&w, out);
    json_object_begin(&w, NULL);
    message_put(&w, m);
    json_object_end(&w);
    return 0;
}

void
message_add_destination(struct bytes *request, const char *to)
{
    struct json_writer w = {.out = request, .need_comma = true};
    request->size--; /* Remove the closing brace. */
    json_put_string(&w, "to", to);
    json_object_end(&w);
}

void
message_add_sequence(struct bytes *request, uint64_t seq, uint64_t replied_seq)
{
    char members[80];
    (void)snprintf(members, sizeof members,
                   ",\"producerseq\":%" PRIu64 ",\"producerack\":%" PRIu64 "}", seq,
                   replied_seq);
    request->size--; /* Remove the closing brace. */
    bytes_put_text(request, members);
}
