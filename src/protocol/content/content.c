/* Converts stored messages to the protocol-neutral struct content, with one reader
 * function for each stored encoding. Each reader reserves all the space that it needs
 * in text_buffer before it writes the first text, because a reallocation would
 * invalidate the slices that point into the buffer. */
#include "protocol/content/content.h"

#include "base/json/json_walk.h"
#include "base/mem.h"
#include "base/text/float_text.h"
#include "base/text/text.h"
#include "encoding/amqp091_block.h"
#include "encoding/amqp_sections.h"
#include "encoding/json_attributes.h"
#include "encoding/smq_block.h"
#include "encoding/sqs_block.h"
#include "protocol/content/notification.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define MEDIA_TYPE_BYTES 255
#define NUMBER_BYTES     FLOAT_TEXT_BYTES /* The maximum size of a number or UUID as text. */
#define SMALL_LONG       0x55             /* The AMQP constructor of a long in one byte. */
#define EXAMINED_BYTES   (64u << 10)      /* The start of a large body that decides its type. */
#define UNESCAPE_BYTES   64               /* The extra space that unescaping may reserve. */

/* Returns true if the next attribute fits. Otherwise records its omission. */
static bool
admit_attribute(struct content *c)
{
    c->has_omitted |= c->attribute_count == CONTENT_ATTRIBUTES;
    return c->attribute_count < CONTENT_ATTRIBUTES;
}

static void
add(struct content *c, struct slice name, struct slice value, enum attribute_type type)
{
    if (name.size == 0 || !utf8_is_valid(name))
        return;
    if (!utf8_is_valid(value))
        type = ATTRIBUTE_BINARY;
    if (c->attributes == NULL)
        c->attributes = mem_alloc(CONTENT_ATTRIBUTES * sizeof *c->attributes);
    c->attributes[c->attribute_count++] = (struct attribute){name, value, .type = type};
}

/* --- WebSocket, SQS and SMQ messages --- */

static void
read_json(struct content *c, struct slice object)
{
    struct json_walk walk;
    struct json_item item;
    bytes_reserve(&c->text_buffer, object.size + UNESCAPE_BYTES);
    json_walk_begin(&walk, object);
    if (!json_walk_next(&walk, &item) || item.type != JSON_OBJECT)
        return;
    while (json_walk_next(&walk, &item) && item.type == JSON_STRING && admit_attribute(c))
        add(c, json_unescape_loosely(item.key, &c->text_buffer),
            json_unescape_loosely(item.raw, &c->text_buffer), ATTRIBUTE_TEXT);
}

static void
read_sqs(struct content *c, struct slice block)
{
    struct sqs_block sqs_block;
    struct sqs_block_attribute a;
    if (sqs_block_read(block, &sqs_block) != ST_OK)
        return;
    while (sqs_block_next(&sqs_block.attributes, &a) && admit_attribute(c)) {
        bool is_number = slice_begins_with(a.type, "Number");
        add(c, a.name, a.value,
            a.is_binary ? ATTRIBUTE_BINARY
            : is_number ? ATTRIBUTE_NUMBER
                        : ATTRIBUTE_TEXT);
    }
}

static bool
has_attribute(const struct content *c, struct slice name)
{
    for (size_t i = 0; i < c->attribute_count; i++)
        if (slice_equal(c->attributes[i].name, name))
            return true;
    return false;
}

static void
read_smq(struct content *c, struct slice block)
{
    static const enum attribute_type types[SMQ_TYPE_COUNT] = {
        [SMQ_TYPE_STRING] = ATTRIBUTE_TEXT,     [SMQ_TYPE_NUMBER] = ATTRIBUTE_NUMBER,
        [SMQ_TYPE_BOOLEAN] = ATTRIBUTE_BOOLEAN, [SMQ_TYPE_BINARY] = ATTRIBUTE_BINARY,
        [SMQ_TYPE_SYSTEM] = ATTRIBUTE_TEXT,
    };
    struct smq_property p;
    while (smq_block_next(&block, &p) && admit_attribute(c))
        if (p.type != SMQ_TYPE_SYSTEM || !has_attribute(c, p.name))
            add(c, p.name, p.value, types[p.type]);
}

/* --- AMQP messages --- */

bool
content_may_be_text(struct slice body)
{
    uint32_t state = 0;
    return body.size <= LIMIT_TEXT_MESSAGE_BYTES
               ? utf8_is_valid(body)
               : utf8_check(&state, slice_of(body.data, EXAMINED_BYTES));
}

static void
set_raw(struct content *c, struct slice body, bool is_text)
{
    c->type = is_text ? BODY_RAW_TEXT : BODY_RAW_BINARY;
    c->body = body.size > 0 ? body : slice_from_text("");
}

static bool
ends_with(const char *text, const char *suffix)
{
    size_t size = strlen(text);
    return size >= strlen(suffix) && strcmp(text + size - strlen(suffix), suffix) == 0;
}

/* Returns true if a media type describes text in UTF-8 or ASCII. */
static bool
is_textual(struct slice content_type)
{
    static const char *const suffixes[] = {
        "/json", "+json",   "/xml",      "+xml",        "/yaml",
        "+yaml", "/x-yaml", "/x-ndjson", "/javascript", "/x-www-form-urlencoded"};
    char type[MEDIA_TYPE_BYTES + 1] = "";
    if (content_type.size == 0 || content_type.size > MEDIA_TYPE_BYTES)
        return false;
    for (size_t i = 0, size = 0; i < content_type.size; i++) {
        uint8_t c = content_type.data[i];
        if (c > ' ' && c != '"')
            type[size++] = (char)ascii_to_lower(c);
    }
    if (strstr(type, ";charset=") != NULL)
        return strstr(type, ";charset=utf-8") != NULL || strstr(type, ";charset=utf8") != NULL ||
               strstr(type, ";charset=us-ascii") != NULL;
    type[strcspn(type, ";")] = '\0';
    for (size_t i = 0; i < sizeof suffixes / sizeof suffixes[0]; i++)
        if (ends_with(type, suffixes[i]))
            return true;
    return slice_begins_with(slice_from_text(type), "text/");
}

/* `first` is the content of the first data section. Only several sections need a copy. */
static void
join_data(struct content *c, struct slice message, struct slice first, struct slice content_type)
{
    struct bytes *all = &c->body_buffer;
    struct amqp_value section;
    while (amqp_read(&message, &section)) {
        if (section.descriptor != AMQP_DATA || section.data.data == first.data)
            continue;
        if (all->size == 0)
            bytes_put_slice(all, first);
        bytes_put_slice(all, section.data);
    }
    struct slice data = all->size > 0 ? slice_of(all->data, all->size) : first;
    set_raw(c, data, is_textual(content_type) && content_may_be_text(data));
}

static void
set_encoded(struct content *c, struct slice sections)
{
    set_raw(c, sections, false);
    add(c, slice_from_text(CONTENT_BODY_ENCODING), slice_from_text("amqp"), ATTRIBUTE_TEXT);
}

/* Returns the consecutive AmqpSequence sections of a message, from the section `first` on. */
static struct slice
sequence_sections(struct slice message, const struct amqp_value *first)
{
    const uint8_t *end = slice_end(first->encoded);
    struct slice rest = slice_of(end, (size_t)(slice_end(message) - end));
    struct amqp_value section;
    while (amqp_read(&rest, &section) && section.descriptor == AMQP_SEQUENCE)
        end = rest.data;
    return slice_of(first->encoded.data, (size_t)(end - first->encoded.data));
}

static void
read_amqp_body(struct content *c,
               struct slice message,
               const struct amqp_value *body,
               struct slice content_type)
{
    bool is_text = body->type == AMQP_STRING || body->type == AMQP_SYMBOL;
    if (body->descriptor == AMQP_DATA)
        join_data(c, message, body->data, content_type);
    else if (body->descriptor == AMQP_SEQUENCE)
        set_encoded(c, sequence_sections(message, body));
    else if (body->type == AMQP_BINARY)
        set_raw(c, body->data, false);
    else if (body->type == AMQP_NULL || (is_text && content_may_be_text(body->data)))
        set_raw(c, body->data, true);
    else
        set_encoded(c, body->encoded);
}

/* Formats a float or double as text. Returns false if the number is not finite. */
static bool
format_float(const struct amqp_value *v, char out[NUMBER_BYTES])
{
    uint32_t bits = (uint32_t)v->number;
    float single;
    double number;
    bool is_single = v->data.size == sizeof single;
    memcpy(&single, &bits, sizeof single);
    memcpy(&number, &v->number, sizeof number);
    return float_text_format(is_single ? (double)single : number, is_single, out);
}

static void
add_value(struct content *c, struct slice name, const struct amqp_value *v)
{
    char *text = memset(bytes_extend(&c->text_buffer, NUMBER_BYTES), 0, NUMBER_BYTES);
    enum attribute_type type = ATTRIBUTE_NUMBER;
    struct uuid id;
    switch (v->type) {
    case AMQP_NULL:
        return;
    case AMQP_BOOLEAN:
        add(c, name, slice_from_text(v->number != 0 ? "true" : "false"), ATTRIBUTE_BOOLEAN);
        return;
    case AMQP_STRING:
    case AMQP_SYMBOL:
        add(c, name, v->data, ATTRIBUTE_TEXT);
        return;
    case AMQP_BINARY:
        add(c, name, v->data, ATTRIBUTE_BINARY);
        return;
    case AMQP_LIST:
    case AMQP_MAP:
    case AMQP_OTHER:
        add(c, name, v->encoded, ATTRIBUTE_BINARY);
        return;
    case AMQP_UNSIGNED:
        (void)snprintf(text, NUMBER_BYTES, "%" PRIu64, v->number);
        break;
    case AMQP_SIGNED:
        (void)snprintf(text, NUMBER_BYTES, "%" PRId64, (int64_t)v->number);
        break;
    case AMQP_FLOAT:
        type = format_float(v, text) ? ATTRIBUTE_NUMBER : ATTRIBUTE_TEXT;
        break;
    case AMQP_UUID:
        memcpy(id.b, v->data.data, UUID_SIZE);
        uuid_format(&id, text);
        type = ATTRIBUTE_TEXT;
        break;
    }
    add(c, name, slice_from_text(text), type);
}

/* Adds an attribute, and records what the other version of AMQP needs to restore its type. */
static void
add_typed(struct content *c, struct slice name, const struct amqp_value *v, bool is_property)
{
    size_t index = c->attribute_count;
    add_value(c, name, v);
    if (c->attribute_count == index)
        return;
    struct attribute *a = &c->attributes[index];
    a->is_property = is_property;
    a->is_float = v->type == AMQP_FLOAT;
    a->is_int32 = v->type == AMQP_SIGNED && v->data.size <= sizeof(int32_t) &&
                  (v->encoded.size == 0 || v->encoded.data[0] != SMALL_LONG);
}

static void
read_amqp_properties(struct content *c, const struct amqp_value *map)
{
    struct amqp_fields f = amqp_fields_of(map);
    size_t count = f.left / 2 < CONTENT_ATTRIBUTES ? f.left / 2 : CONTENT_ATTRIBUTES;
    /* The two calls of add_field() need space too. */
    bytes_reserve(&c->text_buffer, (count == 0 ? 0 : count + 2) * NUMBER_BYTES);
    c->has_omitted |= count < f.left / 2;
    for (; count > 0 && admit_attribute(c); count--) {
        struct amqp_value name = amqp_next(&f);
        struct amqp_value value = amqp_next(&f);
        if (name.type == AMQP_STRING || name.type == AMQP_SYMBOL)
            add_typed(c, name.data, &value, false);
    }
}

/* Adds a field of the properties section, unless it is empty or an application property has its
 * name. */
static void
add_field(struct content *c, const char *name, const struct amqp_value *v)
{
    if ((v->data.size == 0 && v->type != AMQP_UNSIGNED) ||
        has_attribute(c, slice_from_text(name)) || !admit_attribute(c))
        return;
    if (c->text_buffer.size == 0)
        bytes_reserve(&c->text_buffer, 2 * NUMBER_BYTES);
    add_typed(c, slice_from_text(name), v, true);
}

static void
read_amqp(struct content *c, struct slice message)
{
    struct amqp_sections sections;
    if (amqp_sections_read(message, &sections)) {
        struct amqp_fields f = amqp_fields_of(&sections.properties);
        amqp_skip(&f, AMQP_CORRELATION_ID_FIELD);
        struct amqp_value correlation_id = amqp_next(&f);
        struct amqp_value content_type = amqp_next(&f);
        read_amqp_body(c, message, &sections.body, content_type.data);
        read_amqp_properties(c, &sections.application_properties);
        add_field(c, AMQP_CORRELATION_ID_NAME, &correlation_id);
        add_field(c, AMQP_CONTENT_TYPE_NAME, &content_type);
    } else {
        set_encoded(c, message);
    }
}

/* --- AMQP 0-9-1 messages --- */

void
content_put_string(struct bytes *out, struct slice text, bool is_binary)
{
    bytes_put_u8(out, '"');
    if (is_binary || !utf8_is_valid(text))
        base64_put(out, text);
    else
        json_escape(out, text);
    bytes_put_u8(out, '"');
}

/* The depth is checked again, because an imported message has not passed through the protocol. */
static void
put_json(struct bytes *out, const struct amqp091_field *f, unsigned depth)
{
    const struct amqp_value v = amqp091_as_value(f);
    char number[NUMBER_BYTES];
    if (v.type == AMQP_OTHER && depth < AMQP091_TABLE_DEPTH) {
        bool is_table = f->type == AMQP091_TABLE;
        struct slice rest = f->data;
        struct amqp091_field item;
        bytes_put_u8(out, is_table ? '{' : '[');
        while (is_table ? amqp091_table_next(&rest, &item) : amqp091_array_next(&rest, &item)) {
            if (item.encoded.data != f->data.data)
                bytes_put_u8(out, ',');
            if (is_table) {
                content_put_string(out, item.name, false);
                bytes_put_u8(out, ':');
            }
            put_json(out, &item, depth + 1);
        }
        bytes_put_u8(out, is_table ? '}' : ']');
    } else if (v.type == AMQP_STRING || v.type == AMQP_BINARY) {
        content_put_string(out, v.data, v.type == AMQP_BINARY);
    } else if (v.type == AMQP_SIGNED || v.type == AMQP_UNSIGNED) {
        bytes_printf(out, "%" PRId64, f->number);
    } else if (v.type == AMQP_BOOLEAN) {
        bytes_put_text(out, v.number != 0 ? "true" : "false");
    } else {
        bytes_put_text(out, v.type == AMQP_FLOAT && format_float(&v, number) ? number : "null");
    }
}

void
content_put_table(struct bytes *out, struct slice table)
{
    put_json(out, &(struct amqp091_field){.type = AMQP091_TABLE, .data = table}, 0);
}

/* A header that is a table or array becomes JSON text. The first pass writes these texts, each
 * followed by a NUL, because their sizes are not known in advance. */
static void
read_amqp091(struct content *c, struct slice block)
{
    struct amqp091_attributes first_pass = amqp091_attributes_of(block);
    struct amqp091_attributes second_pass = first_pass;
    struct amqp091_field f;
    size_t count = 0;
    /* Many publishers set no content type, or only a word such as "json". */
    struct slice type = first_pass.properties.values[AMQP091_PROPERTY_CONTENT_TYPE];
    bool may_be_text =
        type.size == 0 || memchr(type.data, '/', type.size) == NULL || is_textual(type);
    if (c->type == BODY_RAW_TEXT && !(may_be_text && content_may_be_text(c->body)))
        c->type = BODY_RAW_BINARY;
    for (; count < CONTENT_ATTRIBUTES && amqp091_attributes_next(&first_pass, &f); count++) {
        if (amqp091_as_value(&f).type == AMQP_OTHER) {
            put_json(&c->text_buffer, &f, 1);
            bytes_put_u8(&c->text_buffer, 0);
        }
    }
    c->has_omitted = count == CONTENT_ATTRIBUTES && amqp091_attributes_next(&first_pass, &f);
    bytes_reserve(&c->text_buffer, count * NUMBER_BYTES);
    const char *json = (const char *)c->text_buffer.data;
    for (; count > 0 && amqp091_attributes_next(&second_pass, &f); count--) {
        struct amqp_value v = amqp091_as_value(&f);
        if (v.type == AMQP_OTHER) {
            v = (struct amqp_value){AMQP_STRING, .data = slice_from_text(json)};
            json += v.data.size + 1;
        }
        add_typed(c, f.name, &v, f.encoded.size == 0);
    }
}

/* --- All messages --- */

static int
compare_names(const void *a, const void *b)
{
    return slice_compare(((const struct attribute *)a)->name, ((const struct attribute *)b)->name);
}

static void
sort_by_name(struct content *c)
{
    size_t count = 1;
    qsort(c->attributes, c->attribute_count, sizeof *c->attributes, compare_names);
    for (size_t i = 1; i < c->attribute_count; i++)
        if (compare_names(&c->attributes[count - 1], &c->attributes[i]) != 0)
            c->attributes[count++] = c->attributes[i];
    c->attribute_count = count;
}

static void
read_published(struct content *c,
               const struct blob *message,
               const struct message_fields *fields,
               enum attributes_kind own)
{
    *c = (struct content){
        .body = slice_of(message->data, fields->body_size),
        .type = fields->type,
        .key = slice_of(message->data + fields->body_size, fields->key_size),
    };
    struct slice block = slice_of(c->key.data + c->key.size, fields->attributes_size);
    if (fields->attributes_kind == ATTRIBUTES_JSON)
        block = json_attributes_read(block).object;
    if (fields->type == BODY_AMQP)
        read_amqp(c, c->body);
    else if (fields->attributes_kind == own)
        c->own = block;
    else if (fields->attributes_kind == ATTRIBUTES_JSON)
        read_json(c, block);
    else if (fields->attributes_kind == ATTRIBUTES_SQS)
        read_sqs(c, block);
    else if (fields->attributes_kind == ATTRIBUTES_SMQ)
        read_smq(c, block);
    else if (fields->attributes_kind == ATTRIBUTES_AMQP091)
        read_amqp091(c, block);
    if (c->attribute_count > 1)
        sort_by_name(c);
    c->is_large = c->body.size > LIMIT_TEXT_MESSAGE_BYTES && body_is_raw(c->type);
}

/* Takes ownership of `body`. */
static void
replace_body(struct content *c, struct bytes body)
{
    bytes_fini(&c->body_buffer);
    c->body_buffer = body;
    c->body = body.size > 0 ? slice_of(body.data, body.size) : slice_from_text("");
}

/* Encodes a raw body as BODY_TEXT or BODY_BINARY. A text that is not UTF-8 becomes binary, and so
 * does a large one whose base64 is shorter. */
static void
encode_raw_body(struct content *c)
{
    struct bytes encoded = {0};
    if (c->type == BODY_RAW_TEXT && utf8_is_valid(c->body) &&
        (!c->is_large || json_escaped_size(c->body) <= base64_encoded_size(c->body.size))) {
        c->type = BODY_TEXT;
        if (json_plain_size(c->body) == c->body.size)
            return;
        json_escape(&encoded, c->body);
    } else {
        c->type = BODY_BINARY;
        base64_put(&encoded, c->body);
    }
    replace_body(c, encoded);
}

/* Removes the JSON escapes or the base64 encoding from the body. */
static void
decode_body(struct content *c)
{
    struct bytes raw = {0};
    if (c->type == BODY_TEXT && memchr(c->body.data, '\\', c->body.size) == NULL)
        return;
    if (c->type == BODY_TEXT || base64_decode(c->body, &raw) != ST_OK)
        json_unescape_loosely(c->body, &raw);
    replace_body(c, raw);
}

static void
read_notification(struct content *c,
                  const struct uuid *id,
                  const struct blob *message,
                  const struct message_fields *fields)
{
    struct envelope envelope = envelope_of(message, fields);
    struct content published;
    struct bytes json = {0};
    read_published(&published, message, fields, ATTRIBUTES_SQS);
    if (body_is_raw(published.type))
        encode_raw_body(&published);
    if (published.own.size == 0)
        content_add_labels(&published, &envelope.labels);
    notification_put(&json, id, &published, &envelope, fields);
    *c = (struct content){.type = BODY_RAW_TEXT, .key = published.key, .is_notification = true};
    replace_body(c, json);
    c->is_large = published.is_large;
    content_fini(&published);
}

static void
read_message(struct content *c,
             const struct uuid *id,
             const struct blob *message,
             const struct message_fields *fields,
             enum attributes_kind own)
{
    if (fields->form == FORM_SNS)
        read_notification(c, id, message, fields);
    else
        read_published(c, message, fields, own);
}

void
content_init(struct content *c,
             const struct uuid *id,
             const struct blob *message,
             const struct message_fields *fields,
             enum attributes_kind own)
{
    read_message(c, id, message, fields, own);
    if (c->is_large)
        c->type = (uint8_t)body_public_type(c->type);
    else if (body_is_raw(c->type))
        encode_raw_body(c);
}

void
content_init_raw(struct content *c,
                 const struct uuid *id,
                 const struct blob *message,
                 const struct message_fields *fields,
                 enum attributes_kind own)
{
    read_message(c, id, message, fields, own);
    if (body_is_raw(c->type))
        c->type = (uint8_t)body_public_type(c->type);
    else
        decode_body(c);
}

static void
add_label(struct content *c, struct slice name, struct slice label)
{
    if (label.size == 0 || has_attribute(c, name) || !admit_attribute(c))
        return;
    add(c, name, label, ATTRIBUTE_TEXT);
    sort_by_name(c);
}

void
content_add_labels(struct content *c, const struct labels *labels)
{
    if (c->is_notification)
        return;
    add_label(c, slice_from_text("kind"), labels->kind);
    add_label(c, slice_from_text("topic"), labels->subject);
}

void
content_fini(struct content *c)
{
    if (c->attributes == NULL && c->body_buffer.data == NULL && c->text_buffer.data == NULL)
        return; /* Most messages have nothing to free. */
    mem_free(c->attributes);
    bytes_fini(&c->body_buffer);
    bytes_fini(&c->text_buffer);
}
