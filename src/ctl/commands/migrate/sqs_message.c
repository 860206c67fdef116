/* Reads the members of a received message into two buffers, and writes those of a message to send. */
#include "ctl/commands/migrate/sqs_message.h"

#include "base/text/text.h"
#include "encoding/sqs_block.h"

#include <string.h>

void
sqs_received_init(struct sqs_received *r, struct slice response)
{
    struct json_item item;
    *r = (struct sqs_received){};
    json_walk_begin(&r->walk, response);
    struct json_walk whole = r->walk;
    r->is_malformed = !json_walk_next(&whole, &item) || item.type != JSON_OBJECT;
    json_walk_skip(&whole);
    r->is_malformed |= !json_walk_is_done(&whole) || !json_walk_next(&r->walk, &item);
    /* No text is longer than its JSON, so the slices into this buffer stay valid. */
    bytes_reserve(&r->texts, 2 * response.size);
    while (!r->is_malformed && !r->has_list && json_walk_next(&r->walk, &item)) {
        r->has_list = item.type == JSON_ARRAY && slice_equal_text(item.key, "Messages");
        if (!r->has_list && (item.type == JSON_ARRAY || item.type == JSON_OBJECT))
            json_walk_skip(&r->walk);
    }
}

void
sqs_received_fini(struct sqs_received *r)
{
    bytes_fini(&r->texts);
    bytes_fini(&r->attributes);
}

/* Returns the text of a string. Any other value is empty, and its contents are skipped. */
static struct slice
text_of(struct sqs_received *r, const struct json_item *item)
{
    if (item->type == JSON_ARRAY || item->type == JSON_OBJECT)
        json_walk_skip(&r->walk);
    return item->type == JSON_STRING ? json_unescape_loosely(item->raw, &r->texts)
                                     : slice_of(NULL, 0);
}

static void
put_sized(struct bytes *out, struct slice text)
{
    bytes_put_u32be(out, (uint32_t)text.size);
    bytes_put_slice(out, text);
}

/* Reads the object of one message attribute. */
static void
read_attribute(struct sqs_received *r, struct slice name)
{
    struct slice type = {}, text = {}, base64 = {};
    struct bytes binary = {};
    for (struct json_item item; json_walk_next(&r->walk, &item);) {
        const struct slice value = text_of(r, &item);
        if (slice_equal_text(item.key, "DataType"))
            type = value;
        else if (slice_equal_text(item.key, "StringValue"))
            text = value;
        else if (slice_equal_text(item.key, "BinaryValue"))
            base64 = value;
    }
    const bool is_binary = slice_begins_with(type, "Binary");
    r->is_malformed |= (is_binary && base64_decode(base64, &binary) != ST_OK) ||
                       r->message.attribute_count++ == UINT8_MAX;
    put_sized(&r->attributes, name);
    put_sized(&r->attributes, type);
    bytes_put_u8(&r->attributes, is_binary ? SQS_BLOCK_BINARY : SQS_BLOCK_TEXT);
    put_sized(&r->attributes, is_binary ? slice_of(binary.data, binary.size) : text);
    bytes_fini(&binary);
}

static void
read_attributes(struct sqs_received *r)
{
    for (struct json_item item; json_walk_next(&r->walk, &item);) {
        r->is_malformed |= item.type != JSON_OBJECT;
        if (item.type == JSON_OBJECT)
            read_attribute(r, json_unescape_loosely(item.key, &r->texts));
    }
    r->message.attributes = slice_of(r->attributes.data, r->attributes.size);
}

static void
read_system_attributes(struct sqs_received *r)
{
    struct moved_message *m = &r->message;
    for (struct json_item item; json_walk_next(&r->walk, &item);) {
        const struct slice value = text_of(r, &item);
        const uint8_t *colon = value.size > 0 ? memrchr(value.data, ':', value.size) : NULL;
        if (slice_equal_text(item.key, "MessageGroupId"))
            m->group = value;
        else if (slice_equal_text(item.key, "MessageDeduplicationId"))
            m->dedup = value;
        else if (slice_equal_text(item.key, "AWSTraceHeader"))
            m->trace = value;
        else if (slice_equal_text(item.key, "SenderId"))
            m->sender = value;
        else if (slice_equal_text(item.key, "ApproximateReceiveCount"))
            r->is_redelivered = !slice_equal_text(value, "1");
        else if (slice_equal_text(item.key, "DeadLetterQueueSourceArn") && colon != NULL)
            m->dead_source = slice_after(value, (size_t)(colon + 1 - value.data));
    }
}

bool
sqs_received_next(struct sqs_received *r)
{
    struct json_item item;
    bool has_body = false;
    if (r->is_malformed || !r->has_list || !json_walk_next(&r->walk, &item))
        return false;
    r->message = (struct moved_message){.kind = MOVED_SQS};
    r->handle = slice_of(NULL, 0);
    r->is_redelivered = false;
    bytes_clear(&r->texts);
    bytes_clear(&r->attributes);
    for (const bool is_object = item.type == JSON_OBJECT;
         is_object && json_walk_next(&r->walk, &item);) {
        if (item.type == JSON_OBJECT && slice_equal_text(item.key, "MessageAttributes")) {
            read_attributes(r);
        } else if (item.type == JSON_OBJECT && slice_equal_text(item.key, "Attributes")) {
            read_system_attributes(r);
        } else if (slice_equal_text(item.key, "Body")) {
            has_body = item.type == JSON_STRING;
            r->message.body = text_of(r, &item);
        } else if (slice_equal_text(item.key, "MessageId")) {
            r->message.publisher_id = text_of(r, &item);
        } else if (slice_equal_text(item.key, "ReceiptHandle")) {
            r->handle = text_of(r, &item);
        } else {
            (void)text_of(r, &item);
        }
    }
    r->is_malformed |= !has_body || r->handle.size == 0 || !utf8_is_valid(r->handle);
    return !r->is_malformed;
}

/* --- Sending --- */

bool
sqs_message_is_text(const struct moved_message *m)
{
    struct slice rest = m->attributes;
    for (struct sqs_block_attribute a; sqs_block_next(&rest, &a);)
        if (!utf8_is_valid(a.name) || !utf8_is_valid(a.type) ||
            (!a.is_binary && !utf8_is_valid(a.value)))
            return false;
    return utf8_is_valid(m->body) && utf8_is_valid(m->group) && utf8_is_valid(m->trace) &&
           utf8_is_valid(m->publisher_id);
}

static void
put_attribute(struct json_writer *w, const struct sqs_block_attribute *a)
{
    struct bytes text = {};
    bytes_put_slice(&text, a->name);
    bytes_put_u8(&text, 0);
    json_object_begin(w, (const char *)text.data);
    json_put_text(w, "DataType", a->type);
    bytes_clear(&text);
    if (a->is_binary)
        base64_put(&text, a->value);
    json_put_text(w, a->is_binary ? "BinaryValue" : "StringValue",
                  a->is_binary ? slice_of(text.data, text.size) : a->value);
    json_object_end(w);
    bytes_fini(&text);
}

void
sqs_message_put(struct json_writer *w, const struct moved_message *m, bool is_fifo)
{
    struct slice rest = m->attributes;
    json_put_text(w, "MessageBody", m->body);
    /* The original deduplication id could match a message that the target still remembers. */
    if (is_fifo)
        json_put_text(w, "MessageDeduplicationId", m->publisher_id);
    else
        json_put_u64(w, "DelaySeconds", 0);
    if (is_fifo || m->group.size > 0)
        json_put_text(w, "MessageGroupId", m->group.size > 0 ? m->group : m->publisher_id);
    if (rest.size > 0) {
        json_object_begin(w, "MessageAttributes");
        for (struct sqs_block_attribute a; sqs_block_next(&rest, &a);)
            put_attribute(w, &a);
        json_object_end(w);
    }
    if (m->trace.size > 0) {
        json_object_begin(w, "MessageSystemAttributes");
        put_attribute(w, &(struct sqs_block_attribute){.name = slice_from_text("AWSTraceHeader"),
                                                       .type = slice_from_text("String"),
                                                       .value = m->trace});
        json_object_end(w);
    }
}
