/* Formats the JSON that the server pushes to a client: deliveries, revocations, live
 * statistics and notifications. Also formats a delivery as the entry of a batch. reply.c formats
 * the replies to requests.
 *
 * A message is formatted for each delivery, so the space for its usual fields is
 * reserved in one step and the fields are then copied in. */
#include "base/text/text.h"
#include "protocol/content/content.h"
#include "protocol/content/system_attributes.h"
#include "protocol/websocket/batch.h"
#include "protocol/websocket/put.h"
#include "protocol/websocket/reply.h"

#include <assert.h>
#include <string.h>

#define ID_FIELD         "\"id\":\""
#define KEY_FIELD        "\"publisherkey\":\""
#define TYPE_FIELD       "\"type\":"
#define BODY_FIELD       ",\"body\":\""
#define DATE_FIELD       "\",\"recdat\":"
#define ATTRIBUTES_FIELD ",\"attributes\":"
#define NEXT             "\","

/* The size of a delivery without its id, key, body and the digits of its date. */
#define FIXED_BYTES                                                                                \
    (LITERAL_SIZE("{" TYPE_FIELD) + 1 + LITERAL_SIZE(BODY_FIELD) + LITERAL_SIZE(DATE_FIELD) +      \
     LITERAL_SIZE("}"))
#define ID_BYTES        (LITERAL_SIZE(ID_FIELD NEXT) + UUID_TEXT_SIZE)
#define KEY_BYTES(size) ((size) == 0 ? 0 : LITERAL_SIZE(KEY_FIELD NEXT) + (size))

static void
put_system_attributes(const struct delivery *d, struct bytes *out)
{
    struct system_attribute attributes[SYSTEM_ATTRIBUTE_COUNT];
    size_t count = system_attributes_of(d->body, &d->fields, delivery_dead_letter(d), attributes);
    for (size_t i = 0; i < count; i++) {
        const struct system_attribute_info *info = system_attribute_info(attributes[i].id);
        bytes_put_text(out, ",\"");
        bytes_put_text(out, info->websocket);
        bytes_put_text(out, "\":");
        if (info->type == SYSTEM_ATTRIBUTE_IS_TEXT)
            content_put_string(out, attributes[i].text, false);
        else if (info->type == SYSTEM_ATTRIBUTE_IS_TRUE)
            bytes_put_slice(out, attributes[i].text);
        else
            bytes_put_decimal(out, attributes[i].number);
    }
}

/* Writes the routing key of an AMQP message as its subject. */
static void
put_routing_key(const struct delivery *d, struct bytes *out)
{
    const struct slice key = system_routing_key(d->body, &d->fields);
    if (key.size == 0)
        return;
    bytes_printf(out, ",\"%s\":", system_attribute_info(SYSTEM_ATTRIBUTE_PATH)->websocket);
    content_put_string(out, key, false);
}

static void
put_attributes(const struct content *c, struct bytes *out)
{
    if (c->own.size == 0 && c->attribute_count == 0)
        return;
    bytes_put_text(out, ATTRIBUTES_FIELD);
    bytes_put_slice(out, c->own);
    for (size_t i = 0; i < c->attribute_count; i++) {
        const struct attribute *a = &c->attributes[i];
        bytes_put_u8(out, i == 0 ? '{' : ',');
        content_put_string(out, a->name, false);
        bytes_put_u8(out, ':');
        content_put_string(out, a->value, a->type == ATTRIBUTE_BINARY);
    }
    if (c->attribute_count > 0)
        bytes_put_u8(out, '}');
}

/* Writes the fields that extend the base protocol. */
static void
put_additions(const struct delivery *d, const struct content *c, struct bytes *out)
{
    if (d->fields.envelope_size > 0)
        put_system_attributes(d, out);
    put_routing_key(d, out);
    if (d->deliveries > 0) {
        bytes_put_text(out, ",\"deliveries\":");
        bytes_put_decimal(out, d->deliveries);
    }
    put_attributes(c, out);
}

/* Sets gap->body, and returns the number of bytes of c->body that it replaces. Updates c->type if a
 * large text is sent in base64. */
static size_t
fill_gap(const struct delivery *d, struct content *c, struct body_gap *gap)
{
    assert(c->is_large ? gap->size == 0 : gap->from + gap->size <= c->body.size);
    if (!c->is_large && gap->size == 0)
        return 0;
    gap->body = output_body_new(
        d->body, c->is_large ? c->body : slice_of(c->body.data + gap->from, gap->size));
    if (c->is_large && !gap->wants_raw &&
        !output_body_escape_json(&gap->body, c->type == BODY_TEXT))
        c->type = BODY_BINARY;
    return gap->body.data.size;
}

void
delivery_format_around(const struct delivery *d, struct body_gap *wanted, struct bytes *out)
{
    struct content c;
    struct body_gap own = {0};
    struct body_gap *gap = wanted != NULL ? wanted : &own;
    content_init(&c, &d->id, d->body, &d->fields, ATTRIBUTES_JSON);
    size_t gap_bytes = fill_gap(d, &c, gap);
    uint8_t *at = bytes_extend(out, 1 + (d->has_id ? ID_BYTES : 0));
    at = PUT_LITERAL(at, "{");
    if (d->has_id) {
        at = PUT_LITERAL(at, ID_FIELD);
        at = put_id(at, &d->id);
        (void)PUT_LITERAL(at, NEXT);
    }
    if (c.key.size > 0) {
        bytes_put_text(out, KEY_FIELD);
        /* Escape the message key, because a key that was published in extended mode or
         * with another protocol can contain characters that JSON must escape. */
        json_escape(out, c.key);
        bytes_put_text(out, NEXT);
    }
    size_t rest = gap->from + gap_bytes;
    bytes_reserve(out, FIXED_BYTES + c.body.size - gap_bytes + DECIMAL_MAX);
    at = PUT_LITERAL(out->data + out->size, TYPE_FIELD);
    *at++ = (uint8_t)('0' + c.type);
    at = PUT_LITERAL(at, BODY_FIELD);
    at = put_data(at, c.body.data, gap->from);
    gap->at = (size_t)(at - out->data);
    at = put_data(at, c.body.data + rest, c.body.size - rest);
    at = PUT_LITERAL(at, DATE_FIELD);
    at = put_decimal(at, d->fields.received_ms / 1000);
    out->size = (size_t)(at - out->data);
    put_additions(d, &c, out);
    bytes_put_u8(out, '}');
    content_fini(&c);
    if (own.body.blob != NULL)
        output_body_insert(out, own.body, out->size - own.at);
}

/* The offsets of the fixed fields in the entry of a delivery batch. The id is at offset 0. */
enum {
    ENTRY_RECEIVED_MS = UUID_SIZE,
    ENTRY_DELIVERIES = ENTRY_RECEIVED_MS + 8,
    ENTRY_TYPE = ENTRY_DELIVERIES + 4,
    ENTRY_KEY_SIZE,
    ENTRY_OTHERS_SIZE,
    ENTRY_BODY_SIZE = ENTRY_OTHERS_SIZE + 4,
    ENTRY_FIXED_BYTES = ENTRY_BODY_SIZE + 4,
};

/* Appends a JSON object with the delivery's attributes and system attributes, for which
 * a batch entry has no binary fields. Appends nothing if the delivery has neither.
 * Returns the number of appended bytes. */
static uint32_t
put_other_fields(const struct delivery *d, const struct content *c, struct bytes *out)
{
    size_t begin = out->size;
    if (d->fields.envelope_size > 0)
        put_system_attributes(d, out);
    put_routing_key(d, out);
    put_attributes(c, out);
    if (out->size > begin) {
        out->data[begin] = '{'; /* Replaces the comma before the first field. */
        bytes_put_u8(out, '}');
    }
    return (uint32_t)(out->size - begin);
}

void
ws_batch_put_delivery(const struct delivery *d, struct output_body *ret_body, struct bytes *out)
{
    struct content c;
    content_init_raw(&c, &d->id, d->body, &d->fields, ATTRIBUTES_JSON);
    size_t skipped_bytes = 0;
    if (ret_body != NULL && c.body.size > 1 &&
        (c.is_large || output_body_is_within(d->body, c.body))) {
        skipped_bytes = c.body.size - 1;
        *ret_body = output_body_new(d->body, slice_of(c.body.data, skipped_bytes));
    }
    size_t begin = out->size;
    (void)put_data(bytes_extend(out, ENTRY_FIXED_BYTES + c.key.size) + ENTRY_FIXED_BYTES,
                   c.key.data, c.key.size);
    uint32_t others_bytes = put_other_fields(d, &c, out);
    bytes_put(out, c.body.data + skipped_bytes, c.body.size - skipped_bytes);
    uint8_t *entry = memcpy(out->data + begin, d->id.b, UUID_SIZE);
    put_u64(entry + ENTRY_RECEIVED_MS, d->fields.received_ms);
    put_u32(entry + ENTRY_DELIVERIES, d->deliveries);
    entry[ENTRY_TYPE] = c.type;
    entry[ENTRY_KEY_SIZE] = (uint8_t)c.key.size;
    put_u32(entry + ENTRY_OTHERS_SIZE, others_bytes);
    put_u32(entry + ENTRY_BODY_SIZE, (uint32_t)c.body.size);
    content_fini(&c);
}

uint32_t
message_frame_size(const struct message_view *view)
{
    const struct message_fields *f = &view->fields;
    size_t attributes = f->attributes_kind == ATTRIBUTES_JSON
                            ? LITERAL_SIZE(ATTRIBUTES_FIELD) + f->attributes_size
                            : 0;
    return (uint32_t)(FIXED_BYTES + ID_BYTES + KEY_BYTES((size_t)f->key_size) + f->body_size +
                      decimal_size(f->received_ms / 1000) + attributes);
}

void
revocation_format(const struct revocation *revocation, struct bytes *out)
{
    static const char *const names[] = {
        [REVOKED_DELETED] = "deleted",
        [REVOKED_MOVED] = "movedtodlq",
        [REVOKED_TIMED_OUT] = "timedout",
    };
    char id[UUID_TEXT_SIZE];
    uuid_format(&revocation->id, id);
    bytes_printf(out, "{\"%s\":true,\"id\":\"", names[revocation->cause]);
    bytes_put(out, id, sizeof(id));
    bytes_put_text(out, revocation->awaits_settlement ? "\",\"withdrawn\":true}" : "\"}");
}

void
push_format(const struct push *push, struct bytes *out)
{
    if (push->event.size > 0) {
        bytes_put_text(out, "{\"cmd\":\"notifications\",\"events\":[");
        bytes_put(out, push->event.data, push->event.size);
        bytes_put_text(out, "]}");
        return;
    }
    bytes_put_text(out, "{\"cmd\":\"getlivestats\",\"csv\":\"");
    for (size_t i = 0; i < STATS_COLUMNS; i++) {
        if (i > 0)
            bytes_put_u8(out, ',');
        bytes_put_decimal(out, push->live[i]);
    }
    bytes_put_text(out, "\"}");
}
