/* Decodes the attributes and the JSON body of a message into tables of fields.
 *
 * Decoding takes time proportional to the size of the message, unless a publisher
 * chooses keys whose hashes collide. Each collision is therefore charged to the work
 * limit. Recursion is bounded by JSON_DEPTH_MAX. */
#include "filter/fields.h"

#include "base/json/json_walk.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/text/text.h"
#include "encoding/amqp091_block.h"
#include "encoding/amqp_sections.h"
#include "encoding/json_attributes.h"
#include "encoding/smq_block.h"
#include "encoding/sqs_block.h"
#include "filter/scalar.h"

#include <stdio.h>
#include <string.h>

#define HASH_SEED         2166136261u
#define FIRST_BUCKET_BITS 4
#define FIRST_VALUES      16
#define COLLISION_STEPS   4  /* A collision often causes a cache miss. */
#define ENTRY_STEPS       2  /* The cost of adding an entry to the table. */
#define FLOAT_STEPS       64 /* The cost of converting an AMQP float. */

struct decoder {
    struct field_table *f;
    struct filter_view *view;
    size_t input_size; /* An upper bound for the total size of all JSON strings. */
};

/* --- The table --- */

/* Extends an FNV-1a hash. */
static uint32_t
hash_more(uint32_t hash, struct slice text)
{
    for (size_t i = 0; i < text.size; i++)
        hash = (hash ^ text.data[i]) * 16777619u;
    return hash;
}

uint32_t
fields_hash(struct slice name)
{
    return hash_more(HASH_SEED, name);
}

static void
link_entry(struct field_table *f, uint32_t index)
{
    uint32_t *bucket = &f->buckets[fields_bucket(f, f->entries[index].hash)];
    f->entries[index].next = *bucket;
    *bucket = index;
}

static void
resize(struct field_table *f, unsigned bucket_bits)
{
    size_t count = (size_t)1 << bucket_bits;
    f->bucket_bits = bucket_bits;
    f->entries = mem_realloc(f->entries, count * sizeof *f->entries);
    f->buckets = mem_realloc(f->buckets, count * sizeof *f->buckets);
    memset(f->buckets, 0xff, count * sizeof *f->buckets); /* FIELDS_NONE */
    for (uint32_t i = 0; i < f->entry_count; i++)
        link_entry(f, i);
}

static struct decoder
decoder_new(struct filter_view *view, size_t input_size)
{
    struct decoder d = {mem_calloc(1, sizeof *d.f), view, input_size};
    resize(d.f, FIRST_BUCKET_BITS);
    return d;
}

void
fields_free(struct field_table *f)
{
    if (f == NULL)
        return;
    mem_free(f->entries);
    mem_free(f->buckets);
    mem_free(f->values);
    bytes_fini(&f->body);
    bytes_fini(&f->strings);
    mem_free(f);
}

/* Returns the index of the entry for key in the object `parent`, which is FIELDS_NONE at
 * the top level. Adds the entry if it is missing. The entry borrows key. */
static uint32_t
entry_for(struct decoder *d, uint32_t parent, struct slice key)
{
    struct field_table *f = d->f;
    uint32_t hash =
        parent == FIELDS_NONE ? HASH_SEED : hash_more(f->entries[parent].hash, slice_of(".", 1));
    hash = hash_more(hash, key);
    for (uint32_t i = f->buckets[fields_bucket(f, hash)]; i != FIELDS_NONE;) {
        const struct field *e = &f->entries[i];
        bool is_candidate = e->hash == hash && e->parent == parent;
        if (is_candidate && slice_equal(slice_of(e->key, e->key_size), key))
            return i;
        if (!view_spend(d->view, COLLISION_STEPS + (is_candidate ? key.size / STEP_BYTES : 0)))
            break;
        i = e->next;
    }
    (void)view_spend(d->view, ENTRY_STEPS);
    if (f->entry_count == 1u << f->bucket_bits)
        resize(f, f->bucket_bits + 1);
    f->entries[f->entry_count] = (struct field){
        .key = key.data,
        .key_size = (uint32_t)key.size,
        .parent = parent,
        .hash = hash,
        .first_value = FIELDS_NONE,
    };
    link_entry(f, f->entry_count);
    return f->entry_count++;
}

static void
add_value(struct field_table *f, uint32_t entry, struct value value)
{
    if (f->value_count == f->value_capacity) {
        f->value_capacity = f->value_capacity == 0 ? FIRST_VALUES : 2 * f->value_capacity;
        f->values = mem_realloc(f->values, f->value_capacity * sizeof *f->values);
    }
    value.next = f->entries[entry].first_value;
    f->entries[entry].first_value = f->value_count;
    f->values[f->value_count++] = value;
}

static struct value
text_value(struct slice text)
{
    return (struct value){.type = VALUE_TEXT, .text = text};
}

/* Returns the number that text denotes, or the text itself if it is not a number. */
static struct value
number_value(struct slice text)
{
    struct value value = {.type = VALUE_NUMBER};
    return scalar_parse_number(text, &value.number) ? value : text_value(text);
}

/* --- JSON --- */

static struct slice
unescape(struct decoder *d, struct slice raw, bool has_escape)
{
    struct bytes *strings = &d->f->strings;
    if (!has_escape)
        return raw;
    if (strings->capacity == 0)
        bytes_reserve(strings, d->input_size + UNESCAPE_BYTES);
    return json_unescape_loosely(raw, strings);
}

static void add_members(struct decoder *d, struct json_walk *w, uint32_t parent);

/* Adds the JSON value that begins with item to an entry. If is_flat is true, objects are
 * skipped. */
static void
add_json(struct decoder *d,
         struct json_walk *w,
         const struct json_item *item,
         uint32_t entry,
         bool is_flat)
{
    struct json_item element;
    struct value value = {.type = VALUE_NULL};
    switch (item->type) {
    case JSON_ARRAY:
        while (json_walk_next(w, &element))
            add_json(d, w, &element, entry, is_flat);
        return;
    case JSON_OBJECT:
        if (is_flat)
            json_walk_skip(w);
        else
            add_members(d, w, entry);
        return;
    case JSON_NULL:
        break;
    case JSON_FALSE:
        value.type = VALUE_FALSE;
        break;
    case JSON_TRUE:
        value.type = VALUE_TRUE;
        break;
    case JSON_NUMBER:
        value = number_value(item->raw);
        break;
    case JSON_STRING:
        value = text_value(unescape(d, item->raw, item->has_escape));
        break;
    }
    add_value(d->f, entry, value);
}

static void
add_members(struct decoder *d, struct json_walk *w, uint32_t parent)
{
    struct json_item item;
    while (!d->view->is_exhausted && json_walk_next(w, &item)) {
        struct slice key = unescape(d, item.key, item.has_escaped_key);
        add_json(d, w, &item, entry_for(d, parent, key), false);
    }
    /* If the work limit ended the loop, the JSON parser is still inside this value. Mark the parser
     * as failed, so that the callers stop too. */
    w->is_bad = w->is_bad || d->view->is_exhausted;
}

/* Adds the members of a JSON object. Returns false if text is not a valid object. */
static bool
add_object(struct decoder *d, struct slice text)
{
    struct json_walk w;
    struct json_item item;
    json_walk_begin(&w, text);
    if (!json_walk_next(&w, &item) || item.type != JSON_OBJECT)
        return false;
    add_members(d, &w, FIELDS_NONE);
    return json_walk_is_done(&w);
}

/* --- Attributes --- */

/* Adds the elements of an attribute of type String.Array. If text is not JSON, the text
 * itself becomes the only value. */
static void
add_array(struct decoder *d, uint32_t entry, struct slice text)
{
    struct json_walk w;
    struct json_item item;
    json_walk_begin(&w, text);
    if (json_walk_next(&w, &item))
        add_json(d, &w, &item, entry, true);
    if (!json_walk_is_done(&w)) {
        d->f->entries[entry].first_value = FIELDS_NONE;
        add_value(d->f, entry, text_value(text));
    }
}

static void
add_sqs_attributes(struct decoder *d, struct slice encoded)
{
    struct sqs_block block;
    struct sqs_block_attribute a;
    if (sqs_block_read(encoded, &block) != ST_OK)
        return;
    while (sqs_block_next(&block.attributes, &a)) {
        uint32_t entry = entry_for(d, FIELDS_NONE, a.name);
        if (a.is_binary)
            continue;
        if (slice_equal(a.type, slice_from_text("String.Array")) ||
            slice_equal(a.type, slice_from_text("Number.Array")))
            add_array(d, entry, a.value);
        else if (slice_begins_with(a.type, "Number"))
            add_value(d->f, entry, number_value(a.value));
        else
            add_value(d->f, entry, text_value(a.value));
    }
}

static void
add_smq_properties(struct decoder *d, struct slice block)
{
    struct smq_property p;
    while (smq_block_next(&block, &p)) {
        size_t known = d->f->entry_count;
        uint32_t entry = entry_for(d, FIELDS_NONE, p.name);
        /* A user property hides a system property with the same name. */
        if (entry < known || p.type == SMQ_TYPE_BINARY)
            continue;
        struct value value =
            p.type == SMQ_TYPE_NUMBER ? number_value(p.value) : text_value(p.value);
        if (p.type == SMQ_TYPE_BOOLEAN)
            value = (struct value){
                .type = slice_equal(p.value, slice_from_text("true")) ? VALUE_TRUE : VALUE_FALSE};
        add_value(d->f, entry, value);
    }
}

/* Converts an AMQP float or double through its decimal notation, so that the float 0.1
 * equals the number 0.1 in a filter. Returns false if the number is not finite. */
static bool
read_amqp_float(const struct amqp_value *v, double *ret_number)
{
    char text[32];
    uint32_t bits = (uint32_t)v->number;
    float single;
    double number;
    memcpy(&single, &bits, sizeof single);
    memcpy(&number, &v->number, sizeof number);
    if (v->data.size == sizeof single)
        (void)snprintf(text, sizeof text, "%.7g", (double)single);
    else
        (void)snprintf(text, sizeof text, "%.15g", number);
    return scalar_parse_number(slice_from_text(text), ret_number);
}

/* Converts an application property. Returns false if filters ignore its type. */
static bool
read_amqp_property(const struct amqp_value *v, struct value *ret_value)
{
    *ret_value = (struct value){.type = VALUE_NUMBER};
    switch (v->type) {
    case AMQP_NULL:
        ret_value->type = VALUE_NULL;
        return true;
    case AMQP_BOOLEAN:
        ret_value->type = v->number != 0 ? VALUE_TRUE : VALUE_FALSE;
        return true;
    case AMQP_UNSIGNED:
        ret_value->number = (double)v->number;
        return true;
    case AMQP_SIGNED:
        ret_value->number = (double)(int64_t)v->number;
        return true;
    case AMQP_FLOAT:
        return read_amqp_float(v, &ret_value->number);
    case AMQP_STRING:
    case AMQP_SYMBOL:
        *ret_value = text_value(v->data);
        return true;
    case AMQP_UUID:
    case AMQP_BINARY:
    case AMQP_LIST:
    case AMQP_MAP:
    case AMQP_OTHER:
        break;
    }
    return false;
}

static void
add_amqp_property(struct decoder *d, struct slice name, const struct amqp_value *property)
{
    struct value value;
    uint32_t entry = entry_for(d, FIELDS_NONE, name);
    (void)view_spend(d->view, name.size + (property->type == AMQP_FLOAT ? FLOAT_STEPS : 0));
    if (read_amqp_property(property, &value))
        add_value(d->f, entry, value);
}

static void
add_amqp_properties(struct decoder *d, struct slice message)
{
    struct amqp_sections sections;
    if (!amqp_sections_read(message, &sections))
        return;
    struct amqp_fields map = amqp_fields_of(&sections.application_properties);
    for (size_t i = 0; i < AMQP_PROPERTIES_MAX && map.left > 0; i++) {
        struct amqp_value name = amqp_next(&map);
        struct amqp_value property = amqp_next(&map);
        if (name.type == AMQP_STRING || name.type == AMQP_SYMBOL)
            add_amqp_property(d, name.data, &property);
    }
}

static void
add_amqp091_attributes(struct decoder *d, struct slice block)
{
    struct amqp091_attributes cursor = amqp091_attributes_of(block);
    struct amqp091_field f;
    for (size_t i = 0; i < AMQP_PROPERTIES_MAX && amqp091_attributes_next(&cursor, &f); i++) {
        struct amqp_value property = amqp091_as_value(&f);
        add_amqp_property(d, f.name, &property);
    }
}

/* Adds a label as an attribute, unless an attribute with that name has a value. SQS
 * consumers receive the labels under the same names. */
static void
add_label(struct decoder *d, const char *name, struct slice label)
{
    if (label.size == 0)
        return;
    uint32_t entry = entry_for(d, FIELDS_NONE, slice_from_text(name));
    if (d->f->entries[entry].first_value == FIELDS_NONE)
        add_value(d->f, entry, text_value(label));
}

struct field_table *
fields_of_attributes(struct filter_view *view)
{
    const struct message_source *source = &view->source;
    struct decoder d = decoder_new(view, source->attributes.size);
    if (source->body_type == BODY_AMQP)
        add_amqp_properties(&d, source->body);
    else if (source->attributes_kind == ATTRIBUTES_JSON)
        (void)add_object(&d, json_attributes_read(source->attributes).object);
    else if (source->attributes_kind == ATTRIBUTES_SQS)
        add_sqs_attributes(&d, source->attributes);
    else if (source->attributes_kind == ATTRIBUTES_SMQ)
        add_smq_properties(&d, source->attributes);
    else if (source->attributes_kind == ATTRIBUTES_AMQP091)
        add_amqp091_attributes(&d, source->attributes);
    add_label(&d, "kind", source->kind);
    add_label(&d, "topic", source->subject);
    (void)view_spend(view, source->attributes.size);
    d.f->is_usable = d.f->entry_count > 0;
    return d.f;
}

/* --- The body --- */

/* Appends the data sections of an AMQP message, or its string or binary value, to out. */
static void
put_amqp_body(struct slice message, struct bytes *out)
{
    struct amqp_value section;
    while (amqp_read(&message, &section))
        if ((section.descriptor == AMQP_DATA || section.descriptor == AMQP_VALUE) &&
            (section.type == AMQP_BINARY || section.type == AMQP_STRING))
            bytes_put_slice(out, section.data);
}

struct field_table *
fields_of_body(struct filter_view *view)
{
    const struct message_source *source = &view->source;
    struct decoder d = decoder_new(view, source->body.size);
    struct bytes *body = &d.f->body;
    /* Parsing a large body would take too long. Encoded bodies are never that large when decoded. */
    if (source->body.size > LIMIT_TEXT_MESSAGE_BYTES &&
        (source->body_type == BODY_AMQP || body_is_raw(source->body_type))) {
        (void)view_spend(view, FILTER_STEPS_MAX + 1);
        return d.f;
    }
    if (source->body_type == BODY_TEXT)
        json_unescape_loosely(source->body, body);
    else if (source->body_type == BODY_AMQP)
        put_amqp_body(source->body, body);
    else if (body_is_raw(source->body_type))
        bytes_put_slice(body, source->body);
    else if (base64_decode(source->body, body) != ST_OK)
        return d.f;
    struct slice text = slice_of(body->data, body->size);
    (void)view_spend(view, text.size);
    d.f->is_usable = utf8_is_valid(text) && add_object(&d, text);
    return d.f;
}
