/* Decodes delivered messages, and implements the public functions that work on a
 * message without its consumer, such as holdfast_retry(). */
#include "client/delivery.h"

#include "base/json/json_walk.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/now.h"
#include "base/text/text.h"
#include "client/batch.h"
#include "client/fields.h"
#include "client/message.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#define RETRY_MAX_SECS (365 * 24 * 3600)

struct client_delivery *
client_delivery_new(struct holdfast *client, const char *queue, struct unacked *x)
{
    struct client_delivery *d = mem_calloc(1, sizeof *d);
    d->client = client;
    (void)snprintf(d->queue, sizeof d->queue, "%s", queue != NULL ? queue : "");
    memcpy(d->id, x->id, sizeof d->id);
    d->verdict = HOLDFAST_KEEP;
    d->encoded = x->encoded;
    d->unacked = x;
    x->encoded = (struct bytes){0};
    x->delivery = d;
    return d;
}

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

/* Copies a string into d->texts and returns the copy. */
static const char *
store_slice(struct client_delivery *d, struct slice text)
{
    size_t begin = d->texts.size;
    bytes_put_slice(&d->texts, text);
    bytes_put_u8(&d->texts, 0);
    return (const char *)d->texts.data + begin;
}

/* Decodes the body of a JSON frame into d->texts, which must still be empty. */
static bool
store_body(struct client_delivery *d, struct slice raw)
{
    struct bytes encoded = {0};
    json_unescape_loosely(raw, d->message.is_binary ? &encoded : &d->texts);
    bool is_valid = !d->message.is_binary ||
                    base64_decode(slice_of(encoded.data, encoded.size), &d->texts) == ST_OK;
    bytes_fini(&encoded);
    d->message.size = d->texts.size;
    bytes_put_u8(&d->texts, 0);
    d->message.body = (const char *)d->texts.data;
    return is_valid;
}

/* Returns true for the media type of JSON, with or without parameters. */
static bool
is_json_type(const char *type)
{
    return type != NULL && strcspn(type, "; ") == strlen(MESSAGE_JSON) &&
           strncasecmp(type, MESSAGE_JSON, strlen(MESSAGE_JSON)) == 0;
}

static void
store_attributes(struct client_delivery *d, struct slice object)
{
    struct holdfast_message *m = &d->message;
    struct json_walk walk;
    struct json_item item;
    json_walk_begin(&walk, object);
    (void)json_walk_next(&walk, &item);    /* Skip the object's opening brace. */
    while (json_walk_next(&walk, &item)) { /* Bounded by the number of members. */
        if (item.type == JSON_OBJECT || item.type == JSON_ARRAY)
            json_walk_skip(&walk);
        if (item.type != JSON_STRING)
            continue;
        struct holdfast_attribute a = {store_text(d, &item.key), store_text(d, &item.raw)};
        bytes_put(&d->attributes, &a, sizeof a);
        m->attribute_count++;
    }
    m->attributes = (const void *)d->attributes.data;
    m->traceparent = holdfast_get_attribute(m, MESSAGE_TRACEPARENT);
    m->tracestate = holdfast_get_attribute(m, MESSAGE_TRACESTATE);
    m->is_json = is_json_type(holdfast_get_attribute(m, MESSAGE_CONTENT_TYPE));
}

/* Decodes the body of a JSON frame, which is the form of a delivery in copy mode.
 * Returns the members of the frame in ret_fields. */
static bool
decode_frame(struct client_delivery *d, struct fields *ret_fields)
{
    struct holdfast_message *m = &d->message;
    struct slice text = slice_of(d->encoded.data, d->encoded.size);
    bytes_put_slice(&d->frame, text);
    if (!fields_parse(ret_fields, text))
        return false;
    const struct slice *body = fields_find(ret_fields, "body", JSON_STRING);
    m->is_binary = fields_number(ret_fields, "type") == MESSAGE_TYPE_BINARY;
    m->deliveries = 1;
    m->received_at_secs = fields_number(ret_fields, "recdat");
    return body != NULL && store_body(d, *body);
}

/* Writes the JSON frame that is equivalent to an entry of a batch into d->frame. */
static void
write_frame(struct client_delivery *d,
            const struct client_batch_delivery *entry,
            const struct fields *other)
{
    const struct holdfast_message *m = &d->message;
    struct json_writer w;
    json_write_begin(&w, &d->frame);
    json_object_begin(&w, NULL);
    json_put_string(&w, "id", m->id);
    if (m->key != NULL)
        json_put_string(&w, "publisherkey", m->key);
    bool is_base64 =
        m->is_binary || (m->size > LIMIT_TEXT_MESSAGE_BYTES &&
                         json_escaped_size(entry->body) > base64_encoded_size(m->size));
    if (!is_base64)
        json_put_u64(&w, "type", MESSAGE_TYPE_TEXT);
    message_put_body(&w, entry->body, is_base64);
    json_put_u64(&w, "recdat", m->received_at_secs);
    json_put_u64(&w, "deliveries", m->deliveries);
    if (other->count == 0) {
        json_object_end(&w);
        return;
    }
    /* Add the members of the JSON object `other` to the object in d->frame. The opening
     * brace of `other` is skipped, and its closing brace ends the combined object. */
    bytes_put_u8(&d->frame, ',');
    bytes_put(&d->frame, other->text.data + 1, other->text.size - 1);
}

/* Decodes d->encoded, an entry of a delivery batch, into d->message. Returns the
 * members of the entry's optional JSON object, such as the attributes, in ret_fields.
 * Returns false if the entry is invalid. */
static bool
decode_entry(struct client_delivery *d, struct fields *ret_fields)
{
    struct holdfast_message *m = &d->message;
    struct reader r = reader_of(slice_of(d->encoded.data, d->encoded.size));
    struct client_batch_delivery entry;
    ret_fields->count = 0;
    if (!client_batch_read_delivery(&r, &entry) || !utf8_is_valid(entry.key) ||
        (entry.other_fields.size > 0 && !fields_parse(ret_fields, entry.other_fields)))
        return false;
    m->is_binary = entry.is_binary || !utf8_is_valid(entry.body);
    m->body = store_slice(d, entry.body);
    m->size = entry.body.size;
    m->key = entry.key.size > 0 ? store_slice(d, entry.key) : NULL;
    m->deliveries = entry.deliveries;
    m->received_at_secs = entry.received_ms / 1000;
    write_frame(d, &entry, ret_fields);
    return true;
}

static bool
decode(struct client_delivery *d)
{
    struct holdfast_message *m = &d->message;
    struct fields f;
    m->queue = d->queue[0] != '\0' ? d->queue : NULL;
    m->id = d->id[0] != '\0' ? d->id : NULL;
    /* Reserve enough that the buffer never moves. The decoded strings with their NULs
     * are shorter than the encoded message. */
    bytes_reserve(&d->texts, d->encoded.size);
    if (d->client->options.is_copy ? !decode_frame(d, &f) : !decode_entry(d, &f))
        return false;
    bytes_put_u8(&d->frame, 0);
    m->frame = (const char *)d->frame.data;
    const struct slice *attributes = fields_find(&f, "attributes", JSON_OBJECT);
    if (attributes != NULL)
        store_attributes(d, *attributes);
    m->kind = store_text(d, fields_find(&f, "kind", JSON_STRING));
    m->subject = store_text(d, fields_find(&f, "topic", JSON_STRING));
    m->sequence_number = fields_number(&f, "sequence_number");
    m->accepted_at_ms = fields_number(&f, "accepted_at");
    m->is_replayed = fields_find(&f, "replayed", JSON_TRUE) != NULL;
    return true;
}

bool
client_delivery_begin(struct client_delivery *d)
{
    const struct holdfast_options *o = &d->client->options;
    struct holdfast_message *m = &d->message;
    bool is_valid = decode(d);
    d->span = (struct holdfast_span){.operation = HOLDFAST_PROCESS,
                                     .queue = m->queue,
                                     .message_id = m->id,
                                     .body_size = m->size,
                                     .traceparent = m->traceparent,
                                     .tracestate = m->tracestate};
    if (o->begin_span != NULL)
        o->begin_span(&d->span, o->context);
    m->span_data = d->span.data;
    return is_valid;
}

/* Returns the reason why processing the message failed, or NULL if the message was
 * acknowledged. */
static const char *
describe_failure(const struct client_delivery *d)
{
    static const char *const cancellations[] = {
        [HOLDFAST_CANCEL_TIMEOUT] = "the handler timed out",
        [HOLDFAST_CANCEL_REVOKED] = "the queue revoked the message",
        [HOLDFAST_CANCEL_SESSION_LOST] = "the consumer lost its session",
        [HOLDFAST_CANCEL_SHUTDOWN] = "the consumer shut down",
    };
    if (d->is_verdict_late || d->verdict == HOLDFAST_KEEP)
        return cancellations[d->cancellation];
    if (d->verdict == HOLDFAST_ACK)
        return NULL;
    return d->details.reason[0] != '\0' ? d->details.reason : "no reason was given";
}

void
client_delivery_finish(struct client_delivery *d)
{
    const struct holdfast_options *o = &d->client->options;
    const char *failure = describe_failure(d);
    /* Two outcomes are not logged here. consumer.c has already logged a cancellation,
     * and holdfast_retry_after() is a deliberate delay instead of a failure. */
    if (d->verdict == HOLDFAST_RETRY && !d->is_verdict_late && !d->details.has_delay)
        client_log(d->client, HOLDFAST_ERROR,
                   "%s: the handler failed on delivery %u of message %s: %s", d->queue,
                   d->message.deliveries, d->id, failure);
    if (d->verdict == HOLDFAST_REJECT && !d->is_verdict_late)
        client_log(d->client, HOLDFAST_WARNING, "%s: the handler rejected message %s: %s", d->queue,
                   d->id, failure);
    if (o->end_span != NULL)
        o->end_span(&d->span, failure, o->context);
    bytes_fini(&d->texts);
    bytes_fini(&d->attributes);
    bytes_fini(&d->outputs);
    bytes_fini(&d->encoded);
    bytes_fini(&d->frame);
    mem_free(d);
}

const char *
holdfast_get_attribute(const struct holdfast_message *message, const char *name)
{
    for (size_t i = 0; i < message->attribute_count; i++)
        if (strcmp(message->attributes[i].name, name) == 0)
            return message->attributes[i].value;
    return NULL;
}

/* Stores the longest valid UTF-8 prefix of reason that fits, and replaces control
 * characters with spaces. */
static void
store_details(struct holdfast_message *message, const char *reason)
{
    struct nack_details *details = &delivery_of_message(message)->details;
    size_t size = reason != NULL ? strnlen(reason, LIMIT_REASON_BYTES) : 0;
    size = utf8_prefix(slice_of(reason, size), size).size;
    *details = (struct nack_details){.has_delay = false};
    for (size_t i = 0; i < size; i++)
        details->reason[i] = (unsigned char)reason[i] < ' ' ? ' ' : reason[i];
}

enum holdfast_verdict
holdfast_retry(struct holdfast_message *message, const char *reason)
{
    store_details(message, reason);
    return HOLDFAST_RETRY;
}

enum holdfast_verdict
holdfast_retry_after(struct holdfast_message *message, uint32_t delay_secs, const char *reason)
{
    struct nack_details *details = &delivery_of_message(message)->details;
    store_details(message, reason);
    details->has_delay = true;
    details->delay_secs = MIN(delay_secs, RETRY_MAX_SECS);
    return HOLDFAST_RETRY;
}

enum holdfast_verdict
holdfast_snooze(struct holdfast_message *message, uint32_t delay_secs, const char *reason)
{
    enum holdfast_verdict verdict = holdfast_retry_after(message, delay_secs, reason);
    delivery_of_message(message)->details.is_snooze = true;
    return verdict;
}

enum holdfast_verdict
holdfast_snooze_queue(struct holdfast_message *message, uint32_t delay_secs, const char *reason)
{
    enum holdfast_verdict verdict = holdfast_snooze(message, delay_secs, reason);
    delivery_of_message(message)->details.holds_queue = true;
    return verdict;
}

enum holdfast_verdict
holdfast_reject(struct holdfast_message *message, const char *reason)
{
    store_details(message, reason);
    return HOLDFAST_REJECT;
}

enum holdfast_cancellation
holdfast_cancelled(const struct holdfast_message *message)
{
    return delivery_of_message(message)->cancellation;
}

enum holdfast_cancellation
holdfast_sleep(const struct holdfast_message *message, uint32_t duration_ms)
{
    const struct client_delivery *d = delivery_of_message(message);
    uint64_t deadline_ms = now_monotonic_ms() + duration_ms;
    client_lock(d->client);
    while (d->cancellation == HOLDFAST_NOT_CANCELLED &&
           client_wait(d->client, &d->client->cancelled, deadline_ms))
        ; /* Any cancellation wakes this thread. deadline_ms bounds the loop. */
    client_unlock(d->client);
    return d->cancellation;
}
