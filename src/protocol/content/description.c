/* Collects the attributes of a message from every place where a protocol or a framework stores
 * them, and chooses the message's name from them. */
#include "protocol/content/description.h"

#include "base/json/json_walk.h"
#include "base/text/text.h"
#include "encoding/amqp091_block.h"
#include "encoding/amqp_sections.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define UNESCAPE_BYTES 64   /* The extra space that unescaping may reserve. */
#define BASE64_OBJECT  "ey" /* The start of a JSON object in base64. */

/* The attributes that can name a message. The first one that a message has is used.
 * holdfastctl(8) repeats this list under "Finding messages". */
static const char *const NAME_ATTRIBUTES[] = {
    "task",                             /* Celery */
    "__TypeId__",                       /* Spring AMQP */
    "JavaType",                         /* Spring Cloud AWS */
    "NServiceBus.EnclosedMessageTypes", /* NServiceBus */
    "MT-MessageType",                   /* MassTransit */
    "rbs2-msg-type",                    /* Rebus */
    "shoryuken_class",                  /* Shoryuken */
    "type",                             /* Symfony, and the property of AMQP 0-9-1 */
    "subject",                          /* The type of JMS, and the property of AMQP 1.0 */
    "kind",                             /* The label of a topic message */
};

static void
add(struct description *d, struct slice name, struct slice value)
{
    const struct attribute a = {name, value,
                                .type = utf8_is_valid(value) ? ATTRIBUTE_TEXT : ATTRIBUTE_BINARY};
    if (name.size > 0 && value.size > 0 && utf8_is_valid(name))
        bytes_put(&d->all, &a, sizeof a);
}

static void
add_amqp091_properties(struct description *d, struct slice block)
{
    static const char *const names[AMQP091_PROPERTY_COUNT] = {
        [AMQP091_PROPERTY_EXPIRATION] = "expiration",
        [AMQP091_PROPERTY_TYPE] = "type",
        [AMQP091_PROPERTY_USER_ID] = "user-id",
        [AMQP091_PROPERTY_APP_ID] = "app-id",
    };
    const struct amqp091_properties p = amqp091_block_properties(block);
    for (unsigned id = 0; id < AMQP091_PROPERTY_COUNT; id++)
        if (names[id] != NULL)
            add(d, slice_from_text(names[id]), p.values[id]);
}

/* Returns the text or bytes of a property. Only the message-id can be a UUID or a number. */
static struct slice
text_of(struct description *d, const struct amqp_value *v, bool is_message_id)
{
    struct uuid id;
    if (v->type == AMQP_STRING || v->type == AMQP_SYMBOL || v->type == AMQP_BINARY)
        return v->data;
    if (!is_message_id)
        return slice_of(NULL, 0);
    if (v->type == AMQP_UUID) {
        memcpy(id.b, v->data.data, UUID_SIZE);
        uuid_format(&id, d->message_id);
    } else if (v->type == AMQP_UNSIGNED) {
        (void)snprintf(d->message_id, sizeof d->message_id, "%" PRIu64, v->number);
    }
    return slice_from_text(d->message_id);
}

static void
add_amqp_properties(struct description *d, struct slice message)
{
    /* The fields of AMQP 1.0, section 3.2.4. Times and the converted fields have no name here. */
    static const char *const names[] = {"message-id", "user-id", "to",      "subject",
                                        "reply-to",   "",        "",        "content-encoding",
                                        "",           "",        "group-id"};
    struct amqp_sections sections;
    if (!amqp_sections_read(message, &sections))
        return;
    struct amqp_fields f = amqp_fields_of(&sections.properties);
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        struct amqp_value v = amqp_next(&f);
        add(d, slice_from_text(names[i]), text_of(d, &v, i == 0));
    }
}

/* Adds the strings and numbers of the open JSON object. */
static void
add_members(struct description *d, struct json_walk *walk)
{
    struct json_item item;
    while (json_walk_next(walk, &item)) {
        if (item.type == JSON_OBJECT || item.type == JSON_ARRAY) {
            json_walk_skip(walk);
        } else if ((item.type == JSON_STRING || item.type == JSON_NUMBER) &&
                   d->all.size < CONTENT_ATTRIBUTES * sizeof *d->attributes) {
            struct slice name = json_unescape_loosely(item.key, &d->unescaped);
            add(d, name, json_unescape_loosely(item.raw, &d->unescaped));
        }
    }
}

/* Over SQS, Celery sends a JSON object with the members body, headers and properties, usually in
 * base64. Adds the headers and properties if the body is such an object. */
static void
add_celery_envelope(struct description *d)
{
    struct slice json = d->body;
    struct json_walk walk;
    struct json_item item;
    if (slice_begins_with(json, BASE64_OBJECT) && base64_decode(json, &d->envelope) == ST_OK)
        json = slice_of(d->envelope.data, d->envelope.size);
    if (!slice_begins_with(json, "{") || !slice_contains(json, slice_from_text("\"properties\"")) ||
        !utf8_is_valid(json))
        return;
    size_t old_size = d->all.size;
    bool has_body = false, has_headers = false;
    bytes_reserve(&d->unescaped, json.size + UNESCAPE_BYTES);
    json_walk_begin(&walk, json);
    bool is_open = json_walk_next(&walk, &item);
    while (is_open && json_walk_next(&walk, &item)) {
        bool is_headers = slice_equal_text(item.key, "headers");
        has_body |= slice_equal_text(item.key, "body");
        has_headers |= is_headers;
        if (item.type == JSON_OBJECT && (is_headers || slice_equal_text(item.key, "properties")))
            add_members(d, &walk);
        else if (item.type == JSON_OBJECT || item.type == JSON_ARRAY)
            json_walk_skip(&walk);
    }
    if (!has_body || !has_headers || !json_walk_is_done(&walk))
        d->all.size = old_size;
}

/* Returns the start of a value. .NET appends the assembly and further types after a separator. */
static struct slice
shorten(struct slice value)
{
    size_t size = 0;
    while (size < value.size && value.data[size] >= ' ' && value.data[size] != ',' &&
           value.data[size] != ';')
        size++;
    return utf8_prefix(slice_of(value.data, size), LIMIT_MESSAGE_NAME_BYTES);
}

/* Returns the text of the attribute that has the earliest of the names, or an empty slice. */
static struct slice
find_first(const struct description *d, const char *const *names, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const struct slice name = slice_from_text(names[i]);
        for (size_t j = 0; j < d->attribute_count; j++) {
            const struct attribute *a = &d->attributes[j];
            if (a->type == ATTRIBUTE_TEXT && a->value.size > 0 && slice_equal(a->name, name))
                return a->value;
        }
    }
    return slice_of(NULL, 0);
}

struct slice
description_task_id(struct slice body, uint8_t buffer[PUBLISHER_ID_BYTES])
{
    /* Version 1 of Celery's protocol has no header with the id. */
    static const char *const names[] = {CELERY_ID_NAME, "correlation_id"};
    struct description d = {.body = body};
    add_celery_envelope(&d);
    d.attributes = (const void *)d.all.data;
    d.attribute_count = d.all.size / sizeof *d.attributes;
    struct slice id =
        publisher_id_text(find_first(&d, names, sizeof names / sizeof *names), buffer);
    if (id.size > 0)
        id.data = memmove(buffer, id.data, id.size);
    description_fini(&d);
    return id;
}

void
description_init(struct description *d,
                 const struct uuid *id,
                 const struct blob *message,
                 const struct message_fields *fields)
{
    const struct labels labels = envelope_of(message, fields).labels;
    *d = (struct description){.is_text = false};
    struct message_fields raw = *fields;
    raw.form = FORM_RAW;
    /* The notification of a large message would take too long to build. */
    bool is_large = fields->body_size > LIMIT_TEXT_MESSAGE_BYTES &&
                    (fields->type == BODY_AMQP || body_is_raw(fields->type));
    content_init_raw(&d->content, id, message, is_large ? &raw : fields, ATTRIBUTES_NONE);
    d->body = d->content.body;
    d->is_text = d->content.type == BODY_TEXT && content_may_be_text(d->body);
    struct content *source = &d->content;
    if (source->is_notification) {
        source = &d->published;
        content_init_raw(source, id, message, &raw, ATTRIBUTES_NONE);
    }
    if (source->attribute_count > 0)
        bytes_put(&d->all, source->attributes, source->attribute_count * sizeof *d->attributes);
    d->delivered_count = source->attribute_count;
    if (fields->type == BODY_AMQP)
        add_amqp_properties(d, slice_of(message->data, fields->body_size));
    else if (fields->attributes_kind == ATTRIBUTES_AMQP091) {
        add_amqp091_properties(d, content_amqp091_block(message, fields));
        d->routing_key = amqp091_block_read(content_amqp091_block(message, fields)).routing_key;
    }
    if (!is_large)
        add_celery_envelope(d);
    add(d, slice_from_text("kind"), labels.kind);
    add(d, slice_from_text("topic"), labels.subject);
    d->label_count = (size_t)(labels.kind.size > 0) + (labels.subject.size > 0);
    d->attributes = (const void *)d->all.data;
    d->attribute_count = d->all.size / sizeof *d->attributes;
    d->name =
        shorten(find_first(d, NAME_ATTRIBUTES, sizeof NAME_ATTRIBUTES / sizeof *NAME_ATTRIBUTES));
}

void
description_fini(struct description *d)
{
    content_fini(&d->content);
    content_fini(&d->published);
    bytes_fini(&d->all);
    bytes_fini(&d->envelope);
    bytes_fini(&d->unescaped);
}

/* Returns true if each backslash can only stand for a character that JSON must escape. That includes
 * the second of a pair, because a Celery envelope in a BODY_TEXT is unescaped twice. */
static bool
has_only_needed_escapes(struct slice json)
{
    static const bool is_needed[UINT8_MAX + 1] = {['"'] = true, ['\\'] = true, ['b'] = true,
                                                  ['f'] = true, ['n'] = true,  ['r'] = true,
                                                  ['t'] = true};
    const uint8_t *at = json.size > 0 ? memchr(json.data, '\\', json.size) : NULL;
    for (; at != NULL && at + 1 < slice_end(json); at++)
        if (at[0] == '\\' && !is_needed[at[1]])
            return false;
    return true;
}

static bool
has_only_strings(struct slice table)
{
    struct amqp091_field f;
    while (amqp091_table_next(&table, &f))
        if (f.type != AMQP091_STRING && f.type != AMQP091_BYTES && f.type != AMQP091_VOID)
            return false;
    return true;
}

bool
description_is_literal(struct slice body,
                       struct slice attributes,
                       const struct message_fields *fields)
{
    if (fields->form == FORM_SNS || (fields->type != BODY_TEXT && !body_is_raw(fields->type)) ||
        slice_begins_with(body, BASE64_OBJECT))
        return false;
    if ((fields->type == BODY_TEXT || slice_begins_with(body, "{")) &&
        !has_only_needed_escapes(body))
        return false;
    if (fields->attributes_kind == ATTRIBUTES_AMQP091)
        return has_only_strings(amqp091_block_headers(attributes));
    return fields->attributes_kind != ATTRIBUTES_JSON ||
           !slice_contains(attributes, slice_from_text("\\"));
}

struct slice
description_literal_part(struct slice text)
{
    struct slice longest = slice_of(text.data, 0);
    for (size_t start = 0, i = 0; i < text.size; i++) {
        if (text.data[i] < ' ' || text.data[i] == '"' || text.data[i] == '\\')
            start = i + 1;
        else if (i + 1 - start > longest.size)
            longest = slice_of(text.data + start, i + 1 - start);
    }
    return longest;
}

bool
description_is_hidden(const struct description *d, size_t index)
{
    /* The delivered attributes have distinct names. */
    for (size_t i = 0; index >= d->delivered_count && i < index; i++)
        if (slice_equal(d->attributes[i].name, d->attributes[index].name))
            return true;
    return false;
}

bool
description_contains(const struct description *d, struct slice text)
{
    for (size_t i = 0; i < d->attribute_count; i++)
        if (slice_contains(d->attributes[i].value, text))
            return true;
    return slice_contains(d->body, text);
}

bool
description_has(const struct description *d, struct slice name, struct slice value)
{
    for (size_t i = 0; i < d->attribute_count; i++)
        if (slice_equal(d->attributes[i].name, name) && slice_equal(d->attributes[i].value, value))
            return true;
    return slice_equal_text(name, ROUTING_KEY_NAME) && value.size > 0 &&
           slice_equal(d->routing_key, value);
}
