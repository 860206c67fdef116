/* Decodes the properties and the header fields of a message. Each of the two is decoded once
 * for a view, when a selector first reads it. */
#include "filter/properties.h"

#include "base/json/json.h"
#include "base/json/json_walk.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "base/text/text.h"
#include "encoding/amqp091_block.h"
#include "encoding/amqp_sections.h"
#include "encoding/json_attributes.h"
#include "encoding/smq_block.h"
#include "encoding/sqs_block.h"
#include "filter/fields.h"
#include "filter/scalar.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define DECODE_STEPS     4  /* The cost of decoding one AMQP value. */
#define HEADERS_STEPS    64 /* The cost of decoding all header fields. */
#define JMS_PRIORITY_MAX 9

struct property {
    struct slice name;
    struct operand value;
};

struct properties {
    struct amqp_sections sections; /* Without the body. */
    bool has_entries;
    bool has_headers;
    struct bytes entries; /* An array of struct property. */
    /* The unescaped JSON strings. The buffer is allocated once, with enough space for all
     * strings, so that slices of it stay valid. */
    struct bytes strings;
    struct bytes message_id;
    struct bytes correlation_id;
    struct operand headers[JMS_HEADER_COUNT];
};

/* Finds the sections that precede the body of an AMQP message. Unlike amqp_sections_read(), this
 * function takes constant time for each section, because it does not validate them. The message was
 * validated when it was published. */
static void
find_sections(struct filter_view *view, struct amqp_sections *sections)
{
    struct slice rest = view->source.body;
    struct amqp_value section;
    while (view_spend(view, DECODE_STEPS) && amqp_read(&rest, &section) &&
           section.descriptor < AMQP_DATA) {
        if (section.descriptor == AMQP_HEADER)
            sections->header = section;
        else if (section.descriptor == AMQP_PROPERTIES)
            sections->properties = section;
        else if (section.descriptor == AMQP_APPLICATION_PROPERTIES)
            sections->application_properties = section;
    }
}

static struct properties *
properties_of(struct filter_view *view)
{
    if (view->properties == NULL) {
        view->properties = mem_calloc(1, sizeof *view->properties);
        if (view->source.body_type == BODY_AMQP)
            find_sections(view, &view->properties->sections);
    }
    return view->properties;
}

void
properties_free(struct properties *p)
{
    if (p == NULL)
        return;
    bytes_fini(&p->entries);
    bytes_fini(&p->strings);
    bytes_fini(&p->message_id);
    bytes_fini(&p->correlation_id);
    mem_free(p);
}

static struct operand
operand_of_amqp(const struct amqp_value *v)
{
    uint32_t bits = (uint32_t)v->number;
    float single;
    double number;
    switch (v->type) {
    case AMQP_NULL:
        return (struct operand){.type = OPERAND_NULL};
    case AMQP_BOOLEAN:
        return operand_boolean(v->number != 0);
    case AMQP_UNSIGNED:
        return v->number > INT64_MAX ? operand_approximate((double)v->number)
                                     : operand_exact((int64_t)v->number);
    case AMQP_SIGNED:
        return operand_exact((int64_t)v->number);
    case AMQP_FLOAT:
        memcpy(&single, &bits, sizeof single);
        memcpy(&number, &v->number, sizeof number);
        return operand_approximate(v->data.size == sizeof single ? (double)single : number);
    case AMQP_STRING:
    case AMQP_SYMBOL:
        return operand_string(v->data);
    case AMQP_UUID:
    case AMQP_BINARY:
    case AMQP_LIST:
    case AMQP_MAP:
    case AMQP_OTHER:
        break;
    }
    return (struct operand){.type = OPERAND_OTHER};
}

/* Returns the label or message key as a string, or NULL if it is empty. */
static struct operand
string_or_null(struct slice text)
{
    return text.size > 0 ? operand_string(text) : (struct operand){.type = OPERAND_NULL};
}

/* --- Properties --- */

static void
add(struct properties *p, struct slice name, struct operand value)
{
    struct property entry = {name, value};
    if (value.type != OPERAND_NULL)
        bytes_put(&p->entries, &entry, sizeof entry);
}

static void
add_amqp(struct filter_view *view, struct properties *p)
{
    struct amqp_fields map = amqp_fields_of(&p->sections.application_properties);
    for (size_t i = 0; i < AMQP_PROPERTIES_MAX && map.left > 0; i++) {
        struct amqp_value name = amqp_next(&map);
        struct amqp_value value = amqp_next(&map);
        (void)view_spend(view, 2 * DECODE_STEPS);
        if (name.type == AMQP_STRING || name.type == AMQP_SYMBOL)
            add(p, name.data, operand_of_amqp(&value));
    }
}

static void
add_json(struct properties *p, struct slice object)
{
    struct json_walk walk;
    struct json_item item;
    bytes_reserve(&p->strings, object.size + UNESCAPE_BYTES);
    json_walk_begin(&walk, object);
    if (!json_walk_next(&walk, &item) || item.type != JSON_OBJECT)
        return;
    while (json_walk_next(&walk, &item) && item.type == JSON_STRING) {
        struct slice name = json_unescape_loosely(item.key, &p->strings);
        add(p, name, operand_string(json_unescape_loosely(item.raw, &p->strings)));
    }
}

/* Returns the number that text denotes, or the text itself if it is not a number. */
static struct operand
number_of(struct slice text)
{
    int64_t exact;
    double approximate;
    if (json_plain_integer(text, &exact) == ST_OK)
        return operand_exact(exact);
    return scalar_parse_double(text, &approximate) ? operand_approximate(approximate)
                                                   : operand_string(text);
}

static void
add_sqs(struct properties *p, struct slice encoded)
{
    struct sqs_block block;
    struct sqs_block_attribute a;
    if (sqs_block_read(encoded, &block) != ST_OK)
        return;
    while (sqs_block_next(&block.attributes, &a))
        add(p, a.name,
            a.is_binary                           ? (struct operand){.type = OPERAND_OTHER}
            : slice_begins_with(a.type, "Number") ? number_of(a.value)
                                                  : operand_string(a.value));
}

static void
add_smq(struct properties *p, struct slice block)
{
    struct smq_property a;
    while (smq_block_next(&block, &a))
        add(p, a.name,
            a.type == SMQ_TYPE_BINARY   ? (struct operand){.type = OPERAND_OTHER}
            : a.type == SMQ_TYPE_NUMBER ? number_of(a.value)
            : a.type == SMQ_TYPE_BOOLEAN
                ? operand_boolean(slice_equal(a.value, slice_from_text("true")))
                : operand_string(a.value));
}

static void
add_amqp091(struct properties *p, struct slice block)
{
    struct amqp091_attributes cursor = amqp091_attributes_of(block);
    struct amqp091_field f;
    for (size_t i = 0; i < AMQP_PROPERTIES_MAX && amqp091_attributes_next(&cursor, &f); i++) {
        struct amqp_value value = amqp091_as_value(&f);
        add(p, f.name, operand_of_amqp(&value));
    }
}

static void
decode_entries(struct filter_view *view, struct properties *p)
{
    const struct message_source *source = &view->source;
    p->has_entries = true;
    if (source->body_type == BODY_AMQP) {
        add_amqp(view, p);
        return;
    }
    (void)view_spend(view, source->attributes.size);
    if (source->attributes_kind == ATTRIBUTES_JSON)
        add_json(p, json_attributes_read(source->attributes).object);
    else if (source->attributes_kind == ATTRIBUTES_SQS)
        add_sqs(p, source->attributes);
    else if (source->attributes_kind == ATTRIBUTES_SMQ)
        add_smq(p, source->attributes);
    else if (source->attributes_kind == ATTRIBUTES_AMQP091)
        add_amqp091(p, source->attributes);
    /* The labels come last, so an attribute with the same name hides a label. */
    add(p, slice_from_text("kind"), string_or_null(source->kind));
    add(p, slice_from_text("topic"), string_or_null(source->subject));
}

/* A message rarely has more than a dozen properties, so a linear search is faster than
 * building a hash table. */
struct operand
properties_find(struct filter_view *view, struct slice name)
{
    struct properties *p = properties_of(view);
    if (!p->has_entries)
        decode_entries(view, p);
    const struct property *entries = (const void *)p->entries.data;
    for (size_t i = 0; i < p->entries.size / sizeof *entries; i++) {
        bool has_same_size = entries[i].name.size == name.size;
        if (!view_spend(view, 1 + (has_same_size ? name.size / STEP_BYTES : 0)))
            break;
        if (slice_equal(entries[i].name, name))
            return entries[i].value;
    }
    return (struct operand){.type = OPERAND_NULL};
}

struct operand
properties_at(struct filter_view *view, size_t index, struct slice *ret_name)
{
    struct properties *p = properties_of(view);
    if (!p->has_entries)
        decode_entries(view, p);
    const struct property *entries = (const void *)p->entries.data;
    const struct property entry =
        index < p->entries.size / sizeof *entries ? entries[index] : (struct property){.name = {0}};
    *ret_name = entry.name;
    return entry.value;
}

/* --- Header fields --- */

/* Returns true if id starts with one of the prefixes with which the AMQP JMS mapping marks the AMQP
 * type of a message-id or correlation-id. */
static bool
has_type_prefix(struct slice id)
{
    return slice_begins_with(id, "ID:AMQP_STRING:") || slice_begins_with(id, "ID:AMQP_UUID:") ||
           slice_begins_with(id, "ID:AMQP_ULONG:") || slice_begins_with(id, "ID:AMQP_BINARY:") ||
           slice_begins_with(id, "ID:AMQP_NO_PREFIX:");
}

static void
put_uuid(struct bytes *out, const uint8_t *bytes)
{
    struct uuid id;
    memcpy(id.b, bytes, UUID_SIZE);
    uuid_format(&id, (char *)bytes_extend(out, UUID_TEXT_SIZE));
}

/* Converts a message-id or correlation-id to the string that JMS shows for it. The result may
 * refer to out, which must be empty. JMS requires the prefix "ID:" only of a message-id. */
static struct operand
convert_id(const struct amqp_value *id, bool is_message_id, struct bytes *out)
{
    char number[sizeof "ID:AMQP_ULONG:18446744073709551615"];
    if (id->type == AMQP_STRING || id->type == AMQP_SYMBOL) {
        bool lacks_prefix = is_message_id && !slice_begins_with(id->data, "ID:");
        if (!lacks_prefix && !has_type_prefix(id->data))
            return operand_string(id->data);
        bytes_put_text(out, lacks_prefix ? "ID:AMQP_NO_PREFIX:" : "ID:AMQP_STRING:");
        bytes_put_slice(out, id->data);
    } else if (id->type == AMQP_UUID) {
        bytes_put_text(out, "ID:AMQP_UUID:");
        put_uuid(out, id->data.data);
    } else if (id->type == AMQP_UNSIGNED) {
        (void)snprintf(number, sizeof number, "ID:AMQP_ULONG:%" PRIu64, id->number);
        bytes_put_text(out, number);
    } else if (id->type == AMQP_BINARY) {
        bytes_put_text(out, "ID:AMQP_BINARY:");
        for (size_t i = 0; i < 2 * id->data.size; i++)
            bytes_put_u8(
                out,
                (uint8_t)"0123456789ABCDEF"[id->data.data[i / 2] >> (i % 2 == 0 ? 4 : 0) & 15]);
    }
    return string_or_null(slice_of(out->data, out->size));
}

static void
set_header_section(struct properties *p, bool is_durable, uint32_t priority)
{
    p->headers[JMS_DELIVERY_MODE] =
        operand_string(slice_from_text(is_durable ? "PERSISTENT" : "NON_PERSISTENT"));
    p->headers[JMS_PRIORITY] = operand_exact((int64_t)min_u64(priority, JMS_PRIORITY_MAX));
}

/* Reads the header and properties sections (AMQP 1.0, sections 3.2.1 and 3.2.4). */
static void
read_amqp_headers(struct properties *p)
{
    struct amqp_fields f = amqp_fields_of(&p->sections.header);
    bool is_durable = amqp_next_bool(&f);
    set_header_section(p, is_durable, amqp_next_uint(&f, AMQP_DEFAULT_PRIORITY));
    f = amqp_fields_of(&p->sections.properties);
    struct amqp_value v = amqp_next(&f);
    p->headers[JMS_MESSAGE_ID] = convert_id(&v, true, &p->message_id);
    p->headers[JMS_USER_ID] = string_or_null(amqp_next_of(&f, AMQP_BINARY).data);
    amqp_skip(&f, 1); /* to */
    v = amqp_next(&f);
    p->headers[JMS_TYPE] = operand_of_amqp(&v);
    amqp_skip(&f, 1); /* reply-to */
    v = amqp_next(&f);
    p->headers[JMS_CORRELATION_ID] = convert_id(&v, false, &p->correlation_id);
    amqp_skip(&f, 2); /* content-type, content-encoding */
    p->headers[JMS_EXPIRATION] = operand_exact((int64_t)amqp_next_of(&f, AMQP_SIGNED).number);
    p->headers[JMS_TIMESTAMP] = operand_exact((int64_t)amqp_next_of(&f, AMQP_SIGNED).number);
    v = amqp_next(&f);
    p->headers[JMS_GROUP_ID] = operand_of_amqp(&v);
    /* JMS has no unsigned type, so the AMQP JMS mapping reads the group-sequence as an int. */
    v = amqp_next_of(&f, AMQP_UNSIGNED);
    if (v.type != AMQP_NULL)
        p->headers[JMS_GROUP_SEQ] = operand_exact((int32_t)(uint32_t)v.number);
}

static void
derive_headers(struct properties *p, const struct message_source *source)
{
    struct amqp091_properties own = {0};
    if (source->attributes_kind == ATTRIBUTES_AMQP091)
        own = amqp091_block_properties(source->attributes);
    const struct slice priority = own.values[AMQP091_PROPERTY_PRIORITY];
    const struct slice type = own.values[AMQP091_PROPERTY_TYPE];
    const struct amqp_value id = {AMQP_STRING, .data = own.values[AMQP091_PROPERTY_MESSAGE_ID]};
    set_header_section(p,
                       source->attributes_kind == ATTRIBUTES_AMQP091 ? amqp091_is_persistent(&own)
                                                                     : source->durability == 2,
                       priority.size > 0 ? priority.data[0] : amqp_priority_of(source->priority));
    if (id.data.size > 0) {
        p->headers[JMS_MESSAGE_ID] = convert_id(&id, true, &p->message_id);
    } else if (source->id != NULL) {
        bytes_put_text(&p->message_id, "ID:AMQP_NO_PREFIX:");
        put_uuid(&p->message_id, source->id->b);
        p->headers[JMS_MESSAGE_ID] =
            operand_string(slice_of(p->message_id.data, p->message_id.size));
    }
    p->headers[JMS_USER_ID] = string_or_null(own.values[AMQP091_PROPERTY_USER_ID]);
    p->headers[JMS_TYPE] = string_or_null(type.size > 0 ? type : source->kind);
    p->headers[JMS_EXPIRATION] = operand_exact(0);
    p->headers[JMS_TIMESTAMP] =
        operand_exact((int64_t)amqp091_created_ms(&own, source->received_ms));
    p->headers[JMS_GROUP_ID] = string_or_null(source->key);
}

struct operand
properties_header(struct filter_view *view, enum jms_header header)
{
    const struct message_source *source = &view->source;
    struct properties *p = properties_of(view);
    if (header == JMS_CORRELATION_ID && source->body_type != BODY_AMQP)
        return properties_find(view, slice_from_text(AMQP_CORRELATION_ID_NAME));
    if (!p->has_headers) {
        p->has_headers = true;
        if (source->body_type == BODY_AMQP)
            read_amqp_headers(p);
        else
            derive_headers(p, source);
        p->headers[JMS_REDELIVERED] = operand_boolean(source->deliveries > 0);
        p->headers[JMS_DELIVERY_COUNT] = operand_exact((int64_t)source->deliveries + 1);
        (void)view_spend(view, HEADERS_STEPS + p->message_id.size + p->correlation_id.size);
    }
    return p->headers[header];
}
