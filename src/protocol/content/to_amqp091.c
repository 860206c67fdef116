/* Derives AMQP 0-9-1 properties from a message's fields, then from its attributes, and then from
 * the sections of an AMQP 1.0 message. A later source replaces the value from an earlier one. */
#include "protocol/content/to_amqp091.h"

#include "base/json/json.h"
#include "base/reserved_name.h"
#include "base/text/text.h"
#include "base/text/virtual_host.h"
#include "encoding/amqp091_block.h"
#include "encoding/amqp_sections.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/* The maximum size of converted headers. All properties must fit in one frame of 128 KiB. */
#define HEADERS_BYTES (120u << 10)

/* Properties and the memory to which they refer. */
struct derived {
    struct amqp091_properties properties;
    struct bytes headers;
    struct bytes reply_to;
    char message_id[UUID_TEXT_SIZE];
    char expiration[sizeof "18446744073709551615"];
    uint8_t timestamp[8];
    uint8_t delivery_mode;
    uint8_t priority;
    bool has_omitted;
};

/* Sets a property. Returns false if the text cannot be a short string or is empty. */
static bool
set_text(struct derived *d, enum amqp091_property id, struct slice text)
{
    if (text.size == 0 || text.size > AMQP091_SHORT_BYTES || !utf8_is_valid(text))
        return false;
    d->properties.values[id] = text;
    return true;
}

static void
set_uuid(struct derived *d, const uint8_t *bytes)
{
    struct uuid id;
    memcpy(id.b, bytes, UUID_SIZE);
    uuid_format(&id, d->message_id);
    d->properties.values[AMQP091_PROPERTY_MESSAGE_ID] = slice_of(d->message_id, UUID_TEXT_SIZE);
}

static void
read_fields(struct derived *d, const struct message_fields *f)
{
    struct slice *values = d->properties.values;
    d->delivery_mode = f->durability == 2 ? 2 : 1;
    values[AMQP091_PROPERTY_DELIVERY_MODE] = slice_of(&d->delivery_mode, 1);
    d->priority = amqp_priority_of(message_fields_published_priority(f));
    if (d->priority != AMQP_DEFAULT_PRIORITY)
        values[AMQP091_PROPERTY_PRIORITY] = slice_of(&d->priority, 1);
    amqp091_set_number(d->timestamp, sizeof d->timestamp, f->received_ms / 1000);
    values[AMQP091_PROPERTY_TIMESTAMP] = slice_of(d->timestamp, sizeof d->timestamp);
    if (f->ttl_ms > 0) {
        (void)snprintf(d->expiration, sizeof d->expiration, "%" PRIu64, message_fields_ttl_ms(f));
        values[AMQP091_PROPERTY_EXPIRATION] = slice_from_text(d->expiration);
    }
}

/* A decimal number that is not a 64-bit integer becomes a string, because a double could round
 * it. */
static void
put_header(struct bytes *out, const struct attribute *a)
{
    int64_t number;
    amqp091_put_short(out, a->name);
    if (a->type == ATTRIBUTE_BINARY)
        amqp091_put_bytes(out, NULL, a->value);
    else if (a->type == ATTRIBUTE_BOOLEAN)
        amqp091_put_bool(out, NULL, slice_equal_text(a->value, "true"));
    else if (a->is_float)
        amqp091_put_double(out, NULL, strtod((const char *)a->value.data, NULL));
    else if (a->type != ATTRIBUTE_NUMBER || json_plain_integer(a->value, &number) != ST_OK)
        amqp091_put_string(out, NULL, a->value);
    else if (a->is_int32)
        amqp091_put_int32(out, NULL, (int32_t)number);
    else
        amqp091_put_integer(out, NULL, number);
}

static void
read_attribute(struct derived *d, const struct attribute *a)
{
    for (enum amqp091_property id = 0; id < AMQP091_PROPERTY_COUNT; id++) {
        const char *name = amqp091_attribute_name(id);
        if (name != NULL && slice_equal_text(a->name, name) && set_text(d, id, a->value) &&
            a->is_property)
            return;
    }
    if (a->name.size > AMQP091_SHORT_BYTES ||
        d->headers.size + a->name.size + a->value.size > HEADERS_BYTES)
        d->has_omitted = true;
    else
        put_header(&d->headers, a);
}

/* A client of AMQP 0-9-1 can reach a temporary queue only as the address of a direct reply. */
static void
set_reply_to(struct derived *d, struct slice address)
{
    if (slice_begins_with(address, TEMPORARY_QUEUE_PREFIX)) {
        bytes_put_text(&d->reply_to, DIRECT_REPLY_NAME ".");
        bytes_put_slice(&d->reply_to, slice_after(address, strlen(TEMPORARY_QUEUE_PREFIX)));
        address = slice_of(d->reply_to.data, d->reply_to.size);
    }
    (void)set_text(d, AMQP091_PROPERTY_REPLY_TO, address);
}

/* Reads the properties section (AMQP 1.0, section 3.2.4). The user-id is left out, because 0-9-1
 * consumers rely on the server to have verified it. */
static void
read_sections(struct derived *d, struct slice message)
{
    struct amqp_sections sections;
    if (!amqp_sections_read(message, &sections))
        return;
    struct amqp_fields f = amqp_fields_of(&sections.header);
    /* The durability does not show the mode, because a quorum queue raises it. */
    d->delivery_mode = amqp_next_bool(&f) ? 2 : 1;
    f = amqp_fields_of(&sections.properties);
    struct amqp_value id = amqp_next(&f);
    if (id.type == AMQP_UUID) {
        set_uuid(d, id.data.data);
    } else if (id.type == AMQP_UNSIGNED) {
        (void)snprintf(d->message_id, sizeof d->message_id, "%" PRIu64, id.number);
        (void)set_text(d, AMQP091_PROPERTY_MESSAGE_ID, slice_from_text(d->message_id));
    } else {
        (void)set_text(d, AMQP091_PROPERTY_MESSAGE_ID, id.data);
    }
    amqp_skip(&f, 2); /* user-id, to */
    (void)set_text(d, AMQP091_PROPERTY_TYPE, amqp_next(&f).data);
    set_reply_to(d, amqp_next(&f).data);
    amqp_skip(&f, 2); /* The correlation-id and the content-type are attributes. */
    (void)set_text(d, AMQP091_PROPERTY_CONTENT_ENCODING, amqp_next(&f).data);
    amqp_skip(&f, 1); /* absolute-expiry-time */
    uint64_t created_ms = amqp_next_of(&f, AMQP_SIGNED).number;
    if (created_ms > 0 && created_ms < AMQP091_TIMESTAMP_MAX_SECS * 1000)
        amqp091_set_number(d->timestamp, sizeof d->timestamp, created_ms / 1000);
}

bool
content_to_amqp091(struct content *c,
                   const struct uuid *id,
                   const struct blob *message,
                   const struct message_fields *fields,
                   struct slice new_headers,
                   struct bytes *out)
{
    struct derived d = {.delivery_mode = 0};
    content_init_raw(c, id, message, fields, ATTRIBUTES_AMQP091);
    if (c->own.size > 0) {
        d.properties = amqp091_block_properties(c->own);
    } else {
        const struct labels labels = envelope_of(message, fields).labels;
        content_add_labels(c, &labels);
        set_uuid(&d, id->b);
        read_fields(&d, fields);
        for (size_t i = 0; i < c->attribute_count; i++)
            read_attribute(&d, &c->attributes[i]);
        if (fields->type == BODY_AMQP && !c->is_notification)
            read_sections(&d, slice_of(message->data, fields->body_size));
        d.properties.values[AMQP091_PROPERTY_HEADERS] = slice_of(d.headers.data, d.headers.size);
    }
    amqp091_properties_put(out, &d.properties, new_headers);
    bytes_fini(&d.headers);
    bytes_fini(&d.reply_to);
    return !d.has_omitted && !c->has_omitted;
}
