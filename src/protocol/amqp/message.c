/* Converts between AMQP messages and stored messages. holdfast-amqp(7) has the mapping
 * table. */
#include "protocol/amqp/message.h"

#include "base/json/json.h"
#include "base/minmax.h"
#include "base/text/text.h"
#include "base/text/virtual_host.h"
#include "encoding/amqp091_death.h"
#include "protocol/amqp/delay.h"
#include "protocol/amqp/encode.h"
#include "protocol/content/content.h"
#include "protocol/content/system_attributes.h"
#include "rpc/link_options.h"

#include <openssl/sha.h>
#include <stdlib.h>
#include <string.h>

#define SUBJECT_FIELD  3 /* Field indexes in the properties section. */
#define EXPIRY_FIELD   8
#define GROUP_ID_FIELD 10

/* Parses a header section. Returns false if a field is invalid. */
static bool
read_header(const struct amqp_value *section, struct amqp_header *ret_header)
{
    struct amqp_fields f = amqp_fields_of(section);
    ret_header->is_durable = amqp_next_bool(&f);
    uint32_t priority = amqp_next_uint(&f, AMQP_DEFAULT_PRIORITY);
    ret_header->priority = (uint8_t)priority;
    ret_header->ttl_ms = amqp_next_uint(&f, 0);
    return !f.is_bad && priority <= UINT8_MAX;
}

/* --- Incoming messages --- */

#define SCHEDULE_PROPERTY "_AMQ_SCHED_DELIVERY"
#define DELAY_ERROR                                                                                \
    AMQP_ERROR_OF("invalid-field",                                                                 \
                  "x-opt-delivery-delay, x-opt-delivery-time, "                                    \
                  "x-opt-scheduled-enqueue-time and " SCHEDULE_PROPERTY                            \
                  " must be integers in milliseconds, at most 100 years from now.")

/* Applies the application property in which ActiveMQ Artemis takes a delivery time. Returns false
 * if it is invalid. */
static bool
read_schedule_property(const struct amqp_options *options,
                       const struct amqp_value *section,
                       struct publish_fields *publish)
{
    /* Few messages have the property, and searching is cheaper than decoding. */
    if (section->encoded.size == 0 || memmem(section->encoded.data, section->encoded.size,
                                             SCHEDULE_PROPERTY, strlen(SCHEDULE_PROPERTY)) == NULL)
        return true;
    struct amqp_value value = amqp_find(section, SCHEDULE_PROPERTY);
    return value.type == AMQP_NULL ||
           amqp_delay_apply(&value, options->wall_ms_cb(options->context), publish);
}

static bool
is_dedup_id(const struct amqp_value *v)
{
    return (v->type == AMQP_STRING || v->type == AMQP_SYMBOL || v->type == AMQP_BINARY ||
            v->type == AMQP_UUID) &&
           v->data.size > 0 && v->data.size <= DEDUP_BYTES;
}

static struct amqp_error
read_annotations(const struct amqp_options *options,
                 const struct amqp_value *section,
                 struct publish_fields *publish,
                 struct slice *ret_dedup)
{
    struct amqp_fields f = amqp_fields_of(section);
    while (f.left > 0) {
        struct amqp_value key = amqp_next(&f);
        struct amqp_value value = amqp_next(&f);
        if (value.type == AMQP_NULL)
            continue;
        bool is_time = amqp_is_text(&key, AMQP_DELIVERY_TIME_NAME) ||
                       amqp_is_text(&key, "x-opt-scheduled-enqueue-time") ||
                       amqp_is_text(&key, SCHEDULE_PROPERTY);
        if (is_time || amqp_is_text(&key, "x-opt-delivery-delay")) {
            uint64_t from_ms = is_time ? options->wall_ms_cb(options->context) : 0;
            if (!amqp_delay_apply(&value, from_ms, publish))
                return DELAY_ERROR;
        } else if (amqp_is_text(&key, AMQP_DEDUP_ID_NAME)) {
            if (!is_dedup_id(&value))
                return AMQP_ERROR_OF("invalid-field",
                                     "x-opt-dedup-id must be a string, binary or UUID "
                                     "of 1 to 128 bytes.");
            *ret_dedup = value.data;
        }
    }
    return AMQP_NO_ERROR;
}

/* Returns the group-id as the message key. If the group-id is too long or is not UTF-8,
 * returns its base64 SHA-256 hash in key_buffer instead. */
static struct slice
read_key(const struct amqp_value *properties, uint8_t key_buffer[LIMIT_KEY_BYTES])
{
    uint8_t hash[SHA256_DIGEST_LENGTH] = {0};
    struct amqp_fields f = amqp_fields_of(properties);
    if (f.left <= GROUP_ID_FIELD)
        return slice_of(NULL, 0);
    amqp_skip(&f, GROUP_ID_FIELD);
    struct slice group = amqp_next(&f).data;
    if (group.size <= LIMIT_KEY_BYTES && utf8_is_valid(group))
        return group;
    (void)SHA256(group.data, group.size, hash);
    base64_encode(slice_of(hash, sizeof hash), key_buffer);
    return slice_of(key_buffer, base64_encoded_size(sizeof hash));
}

static void
read_label(const struct amqp_value *v, struct slice *label)
{
    if (v->type != AMQP_NULL)
        *label = v->type == AMQP_STRING || v->type == AMQP_SYMBOL ? v->data : LABEL_BAD;
}

static void
read_labels(const struct amqp_sections *sections, struct labels *labels)
{
    struct amqp_fields f = amqp_fields_of(&sections->properties);
    amqp_skip(&f, SUBJECT_FIELD);
    struct amqp_value subject = amqp_next(&f);
    read_label(&subject, &labels->kind);
    f = amqp_fields_of(&sections->application_properties);
    while (f.left > 0) {
        struct amqp_value name = amqp_next(&f);
        struct amqp_value value = amqp_next(&f);
        if (amqp_is_text(&name, "kind"))
            read_label(&value, &labels->kind);
        else if (amqp_is_text(&name, "topic"))
            read_label(&value, &labels->subject);
    }
}

/* Removes each label that a topic would reject. The message still has the AMQP field or
 * property from which the label came. */
static void
drop_invalid_labels(struct labels *labels)
{
    if (!label_is_valid(labels->kind, LIMIT_KIND_BYTES))
        labels->kind = slice_of(NULL, 0);
    if (!label_is_valid(labels->subject, LIMIT_PATH_BYTES))
        labels->subject = slice_of(NULL, 0);
}

/* Shortens the time to live in *publish so that it ends at the absolute-expiry-time, if the
 * message has one. An expiry time that is too distant for fields->ttl_ms is ignored. */
static void
apply_expiry_time(const struct amqp_options *options,
                  const struct amqp_value *properties,
                  struct publish_fields *publish)
{
    struct message_fields *fields = &publish->fields;
    struct amqp_fields f = amqp_fields_of(properties);
    if (f.left <= EXPIRY_FIELD)
        return;
    amqp_skip(&f, EXPIRY_FIELD);
    struct amqp_value expiry = amqp_next(&f);
    /* Qpid Proton sends 0 for a message without an expiry time. */
    if (expiry.type != AMQP_SIGNED || (int64_t)expiry.number <= 0)
        return;
    uint64_t now_ms = options->wall_ms_cb(options->context);
    if (expiry.number <= now_ms) {
        /* The message has already expired, but a time to live of 0 would mean that it
         * never expires. Give it 1 ms to live and a delay of 1 ms, so that no consumer
         * receives it. */
        fields->ttl_ms = 1;
        fields->delay_secs = 0;
        fields->delay_rest_ms = 1;
        publish->uses_default_delay = false;
        publish->allows_late_delay = true;
    } else if (expiry.number - now_ms <= (fields->ttl_ms > 0 ? fields->ttl_ms : UINT32_MAX)) {
        fields->ttl_ms = (uint32_t)(expiry.number - now_ms);
    }
}

/* Returns the size that max-message-bytes limits. It excludes what precedes the content of the body,
 * up to LIMIT_PROPERTIES_BYTES. */
static uint32_t
counted_bytes_of(struct slice message, const struct amqp_sections *sections)
{
    const uint8_t *body = sections->body.data.data;
    size_t before_bytes = body == NULL ? message.size : (size_t)(body - message.data);
    return (uint32_t)(message.size - min_u64(before_bytes, LIMIT_PROPERTIES_BYTES));
}

/* The flags, two short strings, and the property flags. */
#define ADDRESS_BLOCK_BYTES (1 + 2 * (1 + AMQP091_SHORT_BYTES) + 2)

static struct slice
write_address_block(const struct amqp_destination *to, uint8_t out[ADDRESS_BLOCK_BYTES])
{
    const struct amqp091_block block = {to->exchange, to->routing_key,
                                        .properties = slice_of("\0\0", 2)};
    amqp091_block_write(out, &block);
    return slice_of(out, amqp091_block_size(&block));
}

struct amqp_error
amqp_message_publish(const struct amqp_options *options,
                     struct slice message,
                     const struct amqp_sections *sections,
                     const struct amqp_destination *to,
                     struct publish_fields *ret_publish)
{
    uint8_t key_buffer[LIMIT_KEY_BYTES];
    uint8_t block[ADDRESS_BLOCK_BYTES];
    struct publish_parts parts = {.body = message,
                                  .key = read_key(&sections->properties, key_buffer)};
    struct message_fields *fields = &ret_publish->fields;
    struct amqp_header header;
    if (!read_header(&sections->header, &header))
        return AMQP_ERROR_OF("decode-error", "A field of the header has the wrong type.");
    if (sections->annotations.encoded.size + sections->properties.encoded.size +
            sections->application_properties.encoded.size >
        LIMIT_TEXT_MESSAGE_BYTES)
        return AMQP_ERROR_OF("link:message-size-exceeded",
                             "The annotations and properties of a message must not exceed 1 MiB.");
    *fields = message_fields_default();
    fields->type = BODY_AMQP;
    fields->durability = header.is_durable ? 2 : 1;
    fields->priority = amqp_queue_priority(header.priority);
    fields->ttl_ms = header.ttl_ms;
    ret_publish->uses_default_delay = true;
    ret_publish->counted_bytes = counted_bytes_of(message, sections);
    if (!read_schedule_property(options, &sections->application_properties, ret_publish))
        return DELAY_ERROR;
    if (to->is_topic)
        read_labels(sections, &parts.labels);
    if (to->exchange.size > 0) {
        fields->attributes_kind = ATTRIBUTES_AMQP091;
        parts.attributes = write_address_block(to, block);
    }
    struct amqp_error error =
        read_annotations(options, &sections->annotations, ret_publish, &parts.dedup);
    if (to->options & LINK_STANDARD_MESSAGES) {
        apply_expiry_time(options, &sections->properties, ret_publish);
        if (to->is_topic)
            drop_invalid_labels(&parts.labels);
    }
    if (error.condition == NULL && !publish_set_parts(ret_publish, &parts))
        return amqp_error_of(FAILURE_NO_MEMORY);
    return error;
}

/* --- Outgoing messages --- */

void
amqp_put_header(struct bytes *out, const struct amqp_header *header, const struct delivery *d)
{
    size_t list = amqp_begin_list(out, AMQP_HEADER);
    amqp_put_bool(out, header->is_durable);
    amqp_put_ubyte(out, header->priority);
    if (header->ttl_ms == 0)
        amqp_put_nulls(out, 1);
    else
        amqp_put_uint(out, header->ttl_ms);
    amqp_put_bool(out, d->deliveries == 1 && !d->was_acquired); /* first-acquirer */
    amqp_put_uint(out, d->deliveries - 1);
    amqp_end(out, list, 5);
}

struct slice
amqp_message_split(const struct delivery *d, struct amqp_header *ret_header)
{
    struct slice all = slice_of(d->body->data, d->fields.body_size);
    struct slice rest = all;
    struct amqp_value first;
    if (amqp_read(&rest, &first) && first.descriptor == AMQP_HEADER &&
        read_header(&first, ret_header))
        return rest;
    *ret_header = (struct amqp_header){.priority = AMQP_DEFAULT_PRIORITY};
    return all;
}

/* Writes a null if the id is absent. */
static void
put_id(struct bytes *out, struct slice id, bool is_binary)
{
    if (id.data == NULL)
        amqp_put_nulls(out, 1);
    else if (is_binary || !utf8_is_valid(id))
        amqp_put_binary(out, id);
    else
        amqp_put_string(out, id);
}

static void
put_system_attribute(struct bytes *out, const struct system_attribute *attribute)
{
    amqp_put_symbol(out, system_attribute_info(attribute->id)->amqp);
    switch (system_attribute_info(attribute->id)->type) {
    case SYSTEM_ATTRIBUTE_IS_NUMBER:
        amqp_put_long(out, (int64_t)attribute->number);
        break;
    case SYSTEM_ATTRIBUTE_IS_TIME:
        amqp_put_timestamp(out, attribute->number);
        break;
    case SYSTEM_ATTRIBUTE_IS_TEXT:
        amqp_put_string(out, attribute->text);
        break;
    case SYSTEM_ATTRIBUTE_IS_TRUE:
        amqp_put_bool(out, true);
        break;
    }
}

static bool
is_system_attribute_name(const struct amqp_value *key)
{
    for (enum system_attribute_id id = 0; id < SYSTEM_ATTRIBUTE_COUNT; id++)
        if (amqp_is_text(key, system_attribute_info(id)->amqp))
            return true;
    return false;
}

/* Writes the system attributes as message annotations, followed by the publisher's
 * annotations. Omits any publisher annotation whose name the server uses. */
static void
put_annotations(struct bytes *out, const struct delivery *d, const struct amqp_value *own)
{
    struct system_attribute attributes[SYSTEM_ATTRIBUTE_COUNT];
    size_t count = system_attributes_of(d->body, &d->fields, delivery_dead_letter(d), attributes);
    amqp_put_descriptor(out, AMQP_MESSAGE_ANNOTATIONS);
    size_t map = amqp_begin_map(out);
    for (size_t i = 0; i < count; i++)
        put_system_attribute(out, &attributes[i]);
    bool has_address = attributes_have_exchange(d->fields.attributes_kind);
    if (has_address) {
        /* RabbitMQ uses the same two names. */
        struct amqp091_block block = amqp091_block_read(content_amqp091_block(d->body, &d->fields));
        if (d->is_returned)
            amqp091_restore_address(&block);
        amqp_put_symbol(out, "x-exchange");
        put_id(out, block.exchange, false);
        amqp_put_symbol(out, "x-routing-key");
        put_id(out, block.routing_key, false);
        count += 2;
    }
    for (struct amqp_fields f = amqp_fields_of(own); f.left > 0;) {
        struct amqp_value key = amqp_next(&f);
        struct amqp_value value = amqp_next(&f);
        if (is_system_attribute_name(&key) ||
            (has_address &&
             (amqp_is_text(&key, "x-exchange") || amqp_is_text(&key, "x-routing-key"))))
            continue;
        amqp_put_value(out, &key);
        amqp_put_value(out, &value);
        count++;
    }
    amqp_end(out, map, (uint32_t)(2 * count));
}

/* Copies the sections of a BODY_AMQP message, adding the system attributes to its
 * message annotations. Leaves out and returns the last sections, which need no reordering. */
static struct slice
put_annotated(struct bytes *out, const struct delivery *d)
{
    const struct slice all = slice_of(d->body->data, d->fields.body_size);
    struct slice tail = all;
    struct amqp_value own = {0};
    struct amqp_value section;
    for (struct slice rest = all; amqp_read(&rest, &section);) {
        if (section.descriptor < AMQP_MESSAGE_ANNOTATIONS)
            bytes_put_slice(out, section.encoded);
        else if (section.descriptor == AMQP_MESSAGE_ANNOTATIONS)
            own = section;
        if (section.descriptor <= AMQP_MESSAGE_ANNOTATIONS)
            tail = rest;
    }
    put_annotations(out, d, &own);
    for (struct slice rest = slice_of(all.data, all.size - tail.size); amqp_read(&rest, &section);)
        if (section.descriptor > AMQP_MESSAGE_ANNOTATIONS)
            bytes_put_slice(out, section.encoded);
    return tail;
}

/* Returns the attribute with this name, or one with an empty value. */
static struct attribute
find_attribute(const struct content *c, const char *name)
{
    for (size_t i = 0; i < c->attribute_count; i++)
        if (slice_equal_text(c->attributes[i].name, name))
            return c->attributes[i];
    return (struct attribute){.type = ATTRIBUTE_TEXT};
}

static void
put_string_or_null(struct bytes *out, struct slice text)
{
    if (text.size > 0 && utf8_is_valid(text))
        amqp_put_string(out, text);
    else
        amqp_put_nulls(out, 1);
}

/* Writes a null unless the value can be a symbol, which consists of ASCII characters. */
static void
put_symbol_or_null(struct bytes *out, struct slice value)
{
    char symbol[UINT8_MAX + 1];
    bool is_valid = value.size > 0 && value.size < sizeof symbol;
    for (size_t i = 0; is_valid && i < value.size; i++)
        is_valid = value.data[i] >= ' ' && value.data[i] <= '~';
    if (!is_valid) {
        amqp_put_nulls(out, 1);
        return;
    }
    memcpy(symbol, value.data, value.size);
    symbol[value.size] = '\0';
    amqp_put_symbol(out, symbol);
}

/* The address of a direct reply becomes the name of its temporary queue. */
static void
put_reply_to(struct bytes *out, struct slice address)
{
    char name[STORED_NAME_BYTES + 1];
    if (slice_begins_with(address, DIRECT_REPLY_NAME "."))
        address = virtual_host_store_target(slice_of(NULL, 0), address, name);
    put_string_or_null(out, address);
}

/* `own` has the properties of an AMQP 0-9-1 message, and is empty for any other message. */
static void
put_properties(struct bytes *out,
               const struct delivery *d,
               struct slice kind,
               const struct content *c,
               const struct amqp091_properties *own)
{
    const struct attribute correlation_id = find_attribute(c, AMQP_CORRELATION_ID_NAME);
    const struct slice own_id = own->values[AMQP091_PROPERTY_MESSAGE_ID];
    const struct slice type = own->values[AMQP091_PROPERTY_TYPE];
    char id[UUID_TEXT_SIZE];
    uuid_format(&d->id, id);
    size_t list = amqp_begin_list(out, AMQP_PROPERTIES);
    put_id(out, own_id.size > 0 ? own_id : slice_of(id, sizeof id), false);
    put_id(out, own->values[AMQP091_PROPERTY_USER_ID], true);
    amqp_put_nulls(out, 1); /* to */
    put_string_or_null(out, type.size > 0 ? type : kind);
    put_reply_to(out, own->values[AMQP091_PROPERTY_REPLY_TO]);
    put_id(out, correlation_id.value, correlation_id.type == ATTRIBUTE_BINARY);
    put_symbol_or_null(out, find_attribute(c, AMQP_CONTENT_TYPE_NAME).value);
    put_symbol_or_null(out, own->values[AMQP091_PROPERTY_CONTENT_ENCODING]);
    amqp_put_nulls(out, 1); /* absolute-expiry-time */
    amqp_put_timestamp(out, amqp091_created_ms(own, d->fields.received_ms));
    if (c->key.size > 0)
        amqp_put_string(out, c->key);
    amqp_end(out, list, GROUP_ID_FIELD + (c->key.size > 0));
}

/* Writes the attributes as application properties. A decimal number that is not a 64-bit
 * integer is written as a string, because a double could round it. */
static void
put_attributes(struct bytes *out, const struct content *c)
{
    uint32_t count = 0;
    amqp_put_descriptor(out, AMQP_APPLICATION_PROPERTIES);
    size_t map = amqp_begin_map(out);
    for (size_t i = 0; i < c->attribute_count; i++) {
        const struct attribute *a = &c->attributes[i];
        int64_t number;
        if (a->is_property)
            continue;
        count++;
        amqp_put_string(out, a->name);
        if (a->type == ATTRIBUTE_BINARY)
            amqp_put_binary(out, a->value);
        else if (a->type == ATTRIBUTE_BOOLEAN)
            amqp_put_bool(out, slice_equal_text(a->value, "true"));
        else if (a->is_float)
            amqp_put_double(out, strtod((const char *)a->value.data, NULL));
        else if (a->type != ATTRIBUTE_NUMBER || json_plain_integer(a->value, &number) != ST_OK)
            amqp_put_string(out, a->value);
        else if (a->is_int32)
            amqp_put_int(out, (int32_t)number);
        else
            amqp_put_long(out, number);
    }
    amqp_end(out, map, 2 * count);
}

/* Returns true if the body consists of the encoded body sections of an AMQP 1.0 message, as it does
 * after a dead-letter exchange. Other sections could forge properties. */
static bool
has_encoded_body(const struct content *c)
{
    struct amqp_sections sections;
    struct amqp_value section;
    if (!slice_equal_text(find_attribute(c, CONTENT_BODY_ENCODING).value, "amqp"))
        return false;
    for (struct slice rest = c->body; amqp_read(&rest, &section);)
        if (section.descriptor != AMQP_VALUE && section.descriptor != AMQP_SEQUENCE)
            return false;
    return c->body.size > 0 && amqp_sections_read(c->body, &sections);
}

/* Writes what precedes the bytes of c->body. */
static void
begin_body(struct bytes *out, const struct content *c)
{
    if (has_encoded_body(c))
        return;
    bool is_text = c->type == BODY_TEXT && utf8_is_valid(c->body);
    amqp_put_descriptor(out, is_text ? AMQP_VALUE : AMQP_DATA);
    amqp_begin_bytes(out, is_text, c->body.size);
}

/* Returns the end of the message, which it has left out because it is part of the stored one. */
static struct slice
put_converted(struct bytes *out, const struct delivery *d)
{
    const struct message_fields *f = &d->fields;
    const struct slice block = content_amqp091_block(d->body, f);
    struct amqp091_properties own = {0};
    const bool has_own = block.size > 0 && f->form != FORM_SNS;
    if (has_own)
        own = amqp091_block_properties(block);
    const struct slice priority = own.values[AMQP091_PROPERTY_PRIORITY];
    const struct amqp_header header = {
        .is_durable = has_own ? amqp091_is_persistent(&own) : f->durability == 2,
        .priority = priority.size > 0 ? priority.data[0]
                                      : amqp_priority_of(message_fields_published_priority(f)),
        .ttl_ms = f->ttl_kind == TTL_WAIT_SECS ? 0 : f->ttl_ms - (f->ttl_kind == TTL_WAIT),
    };
    const struct labels labels = envelope_of(d->body, f).labels;
    struct content content;
    content_init_raw(&content, &d->id, d->body, f, ATTRIBUTES_NONE);
    content_add_labels(&content, &labels);
    amqp_put_header(out, &header, d);
    if (f->envelope_size > 0 || block.size > 0)
        put_annotations(out, d, &(struct amqp_value){0});
    put_properties(out, d, labels.kind, &content, &own);
    if (content.attribute_count > 0)
        put_attributes(out, &content);
    begin_body(out, &content);
    struct slice tail = content.body;
    if (!output_body_is_within(d->body, tail)) {
        bytes_put_slice(out, tail);
        tail = slice_of(NULL, 0);
    }
    content_fini(&content);
    return tail;
}

bool
amqp_message_convert(struct delivery *d, struct output_body *ret_tail)
{
    struct bytes out = {0};
    struct slice tail = d->fields.type == BODY_AMQP && d->fields.form != FORM_SNS
                            ? put_annotated(&out, d)
                            : put_converted(&out, d);
    bool shares_tail = ret_tail != NULL && tail.size >= STREAM_LONG_BYTES;
    struct blob *body = blob_try_new(out.size + (shares_tail ? 0 : tail.size));
    if (body != NULL) {
        memcpy(body->data, out.data, out.size);
        if (shares_tail)
            *ret_tail = output_body_new(d->body, tail);
        else if (tail.size > 0)
            memcpy(body->data + out.size, tail.data, tail.size);
        blob_put(d->body);
        d->body = body;
        d->fields = (struct message_fields){.type = BODY_AMQP, .body_size = body->size};
    }
    bytes_fini(&out);
    return body != NULL;
}
