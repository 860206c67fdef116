/* Encodes publish requests and decodes deliveries. Fields that the application did not
 * set are omitted, because copy mode does not accept all of them. */
#include "client/message.h"

#include "base/json_walk.h"
#include "base/list.h"
#include "base/text.h"
#include "client/client.h"
#include "client/fields.h"
#include "client/wsclient.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define FRAME_MAX_BYTES (1u << 20) /* The highest value of max-ws-msg-len. */
#define TYPE_BINARY     2
#define TRACEPARENT     "traceparent"

/* --- Encoding --- */

static struct slice
body_of(const struct holdfast_publication *m)
{
    return m->text != NULL ? slice_from_text(m->text) : slice_of(m->body, m->size);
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
    const char *labels[] = {m->key, m->dedupid, m->kind, m->topic, m->traceparent};
    if (m->body != NULL ? m->text != NULL : m->size > 0)
        return "set either text, or body and size";
    if (!m->is_binary && !utf8_is_valid(body_of(m)))
        return "the body is not UTF-8 text: set is_binary";
    for (size_t i = 0; i < sizeof labels / sizeof labels[0]; i++)
        if (labels[i] != NULL && !is_text(labels[i]))
            return "key, dedupid, kind, topic and traceparent must be UTF-8 text";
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
        json_put_u64(w, "type", TYPE_BINARY);
    if (is_binary && body.size > 0) {
        base64_encode(body, bytes_extend(&encoded, base64_encoded_size(body.size)));
        body = slice_of(encoded.data, encoded.size);
    }
    json_put_text(w, "body", body);
    bytes_fini(&encoded);
}

void
message_put(struct json_writer *w, const struct holdfast_publication *m)
{
    put_body(w, body_of(m), m->is_binary);
    if (m->durability != 0)
        json_put_i64(w, "durability",
                     m->durability == HOLDFAST_ZERO ? 0 : m->durability);
    put_number(w, "delay", m->delay_secs);
    put_number(w, "ttl", m->ttl_secs);
    put_number(w, "priority", m->priority);
    put_string(w, "publisherkey", m->key);
    if (m->dedupid != NULL && m->dedupid[0] != '\0')
        json_put_string(w, "dedupid", m->dedupid);
    put_string(w, "kind", m->kind);
    put_string(w, "topic", m->topic);
    if (m->attribute_count == 0 && m->traceparent == NULL)
        return;
    json_object_begin(w, "attributes");
    for (size_t i = 0; i < m->attribute_count; i++)
        if (m->traceparent == NULL || strcmp(m->attributes[i].name, TRACEPARENT) != 0)
            json_put_string(w, m->attributes[i].name, m->attributes[i].value);
    put_string(w, TRACEPARENT, m->traceparent);
    json_object_end(w);
}

int
message_fail_too_large(struct holdfast_error *error)
{
    return client_fail(error, HOLDFAST_TOO_LARGE, "%s",
                       wsclient_close_text(WSCLIENT_TOO_LONG));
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
    if (body_of(m).size > FRAME_MAX_BYTES)
        return message_fail_too_large(error);
    json_write_begin(&w, out);
    json_object_begin(&w, NULL);
    message_put(&w, m);
    json_object_end(&w);
    return out->size > FRAME_MAX_BYTES ? message_fail_too_large(error) : 0;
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

/* --- Decoding --- */

/* Unescapes a string into d->texts and returns it. Returns NULL if raw is NULL. */
static const char *
store_text(struct client_delivery *d, const struct slice *raw)
{
    size_t begin = d->texts.size;
    if (raw == NULL)
        return NULL;
    json_unescape_loosely(*raw, &d->texts);
    bytes_put_u8(&d->texts, 0);
    return (const char *)d->texts.data + begin;
}

/* Decodes the body into d->texts, which must still be empty. */
static bool
store_body(struct client_delivery *d, struct slice raw)
{
    struct bytes encoded = {0};
    json_unescape_loosely(raw, d->message.is_binary ? &encoded : &d->texts);
    bool is_valid =
        !d->message.is_binary ||
        base64_decode(slice_of(encoded.data, encoded.size), &d->texts) == ST_OK;
    bytes_fini(&encoded);
    d->message.size = d->texts.size;
    bytes_put_u8(&d->texts, 0);
    d->message.body = (const char *)d->texts.data;
    return is_valid;
}

static void
store_attributes(struct client_delivery *d, struct slice object)
{
    struct json_walk walk;
    struct json_item item;
    json_walk_begin(&walk, object);
    (void)json_walk_next(&walk, &item);    /* Skip the object's opening brace. */
    while (json_walk_next(&walk, &item)) { /* Bounded by the number of members. */
        if (item.type == JSON_OBJECT || item.type == JSON_ARRAY)
            json_walk_skip(&walk);
        if (item.type != JSON_STRING)
            continue;
        struct holdfast_attribute a = {store_text(d, &item.key),
                                       store_text(d, &item.raw)};
        bytes_put(&d->attributes, &a, sizeof a);
        d->message.attribute_count++;
        if (strcmp(a.name, TRACEPARENT) == 0)
            d->message.traceparent = a.value;
    }
    d->message.attributes = (const void *)d->attributes.data;
}

bool
delivery_init(struct client_delivery *d, const char *json)
{
    struct holdfast_message *m = &d->message;
    struct fields f;
    *d = (struct client_delivery){.message.json = json};
    if (!fields_parse(&f, slice_from_text(json)))
        return false;
    /* Reserve enough that the buffer never moves. Each decoded string with its NUL is
     * shorter than its quoted form. */
    bytes_reserve(&d->texts, f.text.size);
    const struct slice *body = fields_find(&f, "body", JSON_STRING);
    const struct slice *attributes = fields_find(&f, "attributes", JSON_OBJECT);
    m->is_binary = fields_number(&f, "type") == TYPE_BINARY;
    if (body == NULL || !store_body(d, *body))
        return false;
    if (attributes != NULL)
        store_attributes(d, *attributes);
    m->id = store_text(d, fields_find(&f, "id", JSON_STRING));
    m->key = store_text(d, fields_find(&f, "publisherkey", JSON_STRING));
    m->kind = store_text(d, fields_find(&f, "kind", JSON_STRING));
    m->topic = store_text(d, fields_find(&f, "topic", JSON_STRING));
    m->deliveries = (uint32_t)fields_number(&f, "deliveries");
    if (m->deliveries == 0)
        m->deliveries = 1;
    m->received_at_secs = fields_number(&f, "recdat");
    m->sequence_number = fields_number(&f, "sequence_number");
    m->accepted_at_ms = fields_number(&f, "accepted_at");
    m->is_replayed = fields_find(&f, "replayed", JSON_TRUE) != NULL;
    return true;
}

void
delivery_fini(struct client_delivery *d)
{
    bytes_fini(&d->texts);
    bytes_fini(&d->attributes);
}

/* Stores the longest valid UTF-8 prefix of reason that fits, and replaces control
 * characters with spaces. */
static void
store_reason(struct holdfast_message *message, const char *reason)
{
    struct client_delivery *d = CONTAINER_OF(message, struct client_delivery, message);
    size_t size = reason != NULL ? strnlen(reason, LIMIT_REASON_BYTES) : 0;
    size = utf8_prefix(slice_of(reason, size), size).size;
    for (size_t i = 0; i < size; i++)
        d->reason[i] = (unsigned char)reason[i] < ' ' ? ' ' : reason[i];
    d->reason[size] = '\0';
}

enum holdfast_verdict
holdfast_retry(struct holdfast_message *message, const char *reason)
{
    store_reason(message, reason);
    return HOLDFAST_RETRY;
}

enum holdfast_verdict
holdfast_reject(struct holdfast_message *message, const char *reason)
{
    store_reason(message, reason);
    return HOLDFAST_REJECT;
}
