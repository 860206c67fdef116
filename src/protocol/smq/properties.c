/* Converts the user properties and system properties of a message between XML and their stored
 * form (encoding/smq_block.h). The attributes of a message from another protocol become user
 * properties.
 *
 * Alibaba's Java and Python SDKs fail an entire receive if one property has an unknown type, a
 * NUMBER that they cannot parse, or (in Java) an unknown system name. A response therefore never
 * contains such a property. */
#include "protocol/smq/internal.h"

#include "base/text/text.h"
#include "encoding/smq_block.h"
#include "protocol/http/header.h"

#include <stdio.h>

#define USER_PROPERTIES 50
#define NAME_CHARACTERS 256
#define TRACE_NAMES     3

/* The XML elements of one of the two lists of properties. */
struct property_list {
    const char *name;
    const char *item;
    bool is_system;
};

static const struct property_list lists[] = {
    {"UserProperties", "PropertyValue", false},
    {"SystemProperties", "SystemPropertyValue", true},
};
#define LIST_COUNT (sizeof lists / sizeof lists[0])

static const char *const type_names[SMQ_TYPE_COUNT] = {
    [SMQ_TYPE_STRING] = "STRING", [SMQ_TYPE_NUMBER] = "NUMBER", [SMQ_TYPE_BOOLEAN] = "BOOLEAN",
    [SMQ_TYPE_BINARY] = "BINARY", [SMQ_TYPE_SYSTEM] = "STRING",
};

/* The names of the system properties. The first TRACE_NAMES are the headers of W3C Trace Context
 * and W3C Baggage, which clients of other protocols send as ordinary attributes. */
static const char *const system_names[] = {
    "traceparent", "tracestate", "baggage", "DLQMessageType", "DLQSourceArn", "DLQOriginMessageId",
};
#define SYSTEM_NAMES (sizeof system_names / sizeof system_names[0])

static bool
is_one_of(struct slice text, const char *const *names, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (slice_equal_text(text, names[i]))
            return true;
    return false;
}

/* Removes the digits at the start of *text and returns their number. */
static size_t
skip_digits(struct slice *text)
{
    size_t count = 0;
    while (count < text->size && text->data[count] >= '0' && text->data[count] <= '9')
        count++;
    *text = slice_after(*text, count);
    return count;
}

/* Removes the first character of *text if it is one of the two given characters. */
static bool
skip_either(struct slice *text, uint8_t first, uint8_t second)
{
    if (text->size == 0 || (text->data[0] != first && text->data[0] != second))
        return false;
    *text = slice_after(*text, 1);
    return true;
}

/* Returns true if both the Java SDK and the Python SDK can parse text as a NUMBER. */
static bool
is_number(struct slice text)
{
    static const char *const specials[] = {"NaN", "Infinity", "-Infinity"};
    if (text.size == 0)
        return false;
    if (is_one_of(text, specials, sizeof specials / sizeof specials[0]))
        return true;
    (void)skip_either(&text, '+', '-');
    size_t digits = skip_digits(&text);
    if (skip_either(&text, '.', '.'))
        digits += skip_digits(&text);
    if (skip_either(&text, 'e', 'E')) {
        (void)skip_either(&text, '+', '-');
        if (skip_digits(&text) == 0)
            return false;
    }
    return digits > 0 && text.size == 0;
}

/* --- Requests --- */

/* The state of the conversion of one message's properties. */
struct conversion {
    const struct xml_document *document;
    struct bytes *block;
    struct bytes *decoded; /* Scratch space for a binary value. */
    size_t counted_bytes;
    /* The names that the current list has used so far. */
    struct slice names[USER_PROPERTIES];
    size_t name_count;
};

/* Returns the index of the first child element of `parent` that has the given name and an index
 * greater than `after`. Returns 0 if there is none. */
static size_t
next_child(const struct xml_document *d, size_t parent, size_t after, const char *name)
{
    uint8_t depth = d->elements[parent].depth;
    for (size_t i = after + 1; i < d->count && d->elements[i].depth > depth; i++)
        if (d->elements[i].depth == depth + 1 && slice_equal_text(d->elements[i].name, name))
            return i;
    return 0;
}

/* Stores the text of the named child element of `parent` in *ret. Returns false if the child is
 * missing or has child elements itself. */
static bool
child_text(const struct xml_document *d, size_t parent, const char *name, struct slice *ret)
{
    size_t i = next_child(d, parent, parent, name);
    if (i == 0 || (i + 1 < d->count && d->elements[i + 1].depth > d->elements[i].depth))
        return false;
    *ret = d->elements[i].text;
    return true;
}

static size_t
character_count(struct slice utf8)
{
    size_t count = 0;
    for (size_t i = 0; i < utf8.size; i++)
        count += (utf8.data[i] & 0xc0) != 0x80;
    return count;
}

/* Adds the name to c->names and returns NULL, or returns the rule that the name breaks. */
static const char *
use_name(struct conversion *c, const struct property_list *list, struct slice name)
{
    if (name.size == 0 || character_count(name) > NAME_CHARACTERS)
        return "its Name must have 1 to 256 characters";
    if (list->is_system && !is_one_of(name, system_names, SYSTEM_NAMES))
        return "its Name must be traceparent, tracestate, baggage, DLQMessageType, "
               "DLQSourceArn or DLQOriginMessageId";
    for (size_t i = 0; i < c->name_count; i++)
        if (slice_equal(c->names[i], name))
            return "its Name must be unique in the message";
    if (c->name_count == USER_PROPERTIES)
        return "a message can have at most 50 user properties";
    c->names[c->name_count++] = name;
    return NULL;
}

/* Converts the value of a user property to its stored form and sets the property's type. Returns
 * NULL, or the rule that the property breaks. */
static const char *
use_value(struct conversion *c, struct slice type, struct smq_property *p)
{
    if (header_token_equal(type, "string")) {
        p->type = SMQ_TYPE_STRING;
    } else if (header_token_equal(type, "number")) {
        /* Alibaba's service accepts any text as a NUMBER. Holdfast does too, but stores
         * a value that is not numeric as a STRING. */
        p->type = is_number(p->value) ? SMQ_TYPE_NUMBER : SMQ_TYPE_STRING;
    } else if (header_token_equal(type, "boolean")) {
        bool is_true = header_token_equal(p->value, "true");
        if (!is_true && !header_token_equal(p->value, "false"))
            return "a BOOLEAN Value must be true or false";
        p->type = SMQ_TYPE_BOOLEAN;
        p->value = slice_from_text(is_true ? "true" : "false");
    } else if (header_token_equal(type, "binary")) {
        bytes_clear(c->decoded);
        if (base64_decode(p->value, c->decoded) != ST_OK)
            return "a BINARY Value must be base64 without white space";
        p->type = SMQ_TYPE_BINARY;
        p->value = slice_of(c->decoded->data, c->decoded->size);
    } else {
        return "its Type must be STRING, NUMBER, BOOLEAN or BINARY";
    }
    return NULL;
}

/* Appends the property at the given index of the document to c->block. Returns NULL, or the rule
 * that the property breaks. */
static const char *
use_property(struct conversion *c, const struct property_list *list, size_t index)
{
    struct smq_property p = {.type = SMQ_TYPE_SYSTEM};
    struct slice type;
    if (!child_text(c->document, index, "Name", &p.name) ||
        !child_text(c->document, index, "Value", &p.value) ||
        !child_text(c->document, index, "Type", &type))
        return "it must have a Name, a Value and a Type without child elements";
    const char *rule = use_name(c, list, p.name);
    if (rule == NULL && !list->is_system)
        rule = use_value(c, type, &p);
    else if (rule == NULL && !header_token_equal(type, "string"))
        rule = "its Type must be STRING";
    if (rule != NULL)
        return rule;
    smq_block_put(&p, c->block);
    c->counted_bytes += p.name.size + p.value.size;
    return NULL;
}

/* Converts the properties of one kind in the Message element at the index `message`. Returns false
 * and sets *ret_fault if a property is invalid. */
static bool
use_list(struct conversion *c,
         const struct property_list *list,
         size_t message,
         struct smq_fault *ret_fault)
{
    const struct xml_document *d = c->document;
    unsigned position = 0;
    c->name_count = 0;
    for (size_t parent = message; (parent = next_child(d, message, parent, list->name)) != 0;) {
        for (size_t i = parent; (i = next_child(d, parent, i, list->item)) != 0;) {
            const char *rule = use_property(c, list, i);
            position++;
            if (rule == NULL)
                continue;
            ret_fault->code = SMQ_ARGUMENT;
            (void)snprintf(ret_fault->text, sizeof ret_fault->text,
                           "Property %u of %s is invalid: %s.", position, list->name, rule);
            return false;
        }
    }
    return true;
}

bool
smq_properties_read(struct smq_request_state *a,
                    const struct xml_document *d,
                    size_t message,
                    struct slice *ret_block,
                    size_t *ret_counted_bytes)
{
    struct conversion c = {
        .document = d, .block = &a->thread_context->block, .decoded = &a->thread_context->text};
    bytes_clear(c.block);
    for (size_t i = 0; i < LIST_COUNT; i++)
        if (!use_list(&c, &lists[i], message, &a->fault))
            return false;
    *ret_block = slice_of(c.block->data, c.block->size);
    *ret_counted_bytes = c.counted_bytes;
    return true;
}

/* --- Responses --- */

/* The state for writing the user properties or the system properties of a message. The
 * list's start tag is written with its first property, so an empty list is omitted. */
struct list_writer {
    const struct property_list *list;
    struct bytes *out;
    bool is_open;
};

/* Writes the property if it belongs in the writer's list. A value that XML cannot represent gets
 * the type BINARY, which a system property cannot have. */
static void
put_property(struct list_writer *w, struct smq_property p)
{
    if ((p.type == SMQ_TYPE_SYSTEM) != w->list->is_system || !xml_is_text(p.name))
        return;
    if (p.type == SMQ_TYPE_NUMBER && !is_number(p.value))
        p.type = SMQ_TYPE_STRING;
    if (p.type != SMQ_TYPE_BINARY && !xml_is_text(p.value))
        p.type = SMQ_TYPE_BINARY;
    if (w->list->is_system && p.type == SMQ_TYPE_BINARY)
        return;
    if (!w->is_open)
        bytes_printf(w->out, "<%s>", w->list->name);
    w->is_open = true;
    bytes_printf(w->out, "<%s>", w->list->item);
    xml_put_element(w->out, "Name", p.name);
    bytes_put_text(w->out, "<Value>");
    if (p.type != SMQ_TYPE_BINARY)
        xml_put_text(w->out, p.value);
    else
        base64_put(w->out, p.value);
    bytes_printf(w->out, "</Value><Type>%s</Type></%s>", type_names[p.type], w->list->item);
}

/* Writes an attribute from another protocol. A tracing attribute appears in both lists, because
 * SMQ clients look for the trace context among the system properties. */
static void
put_attribute(struct list_writer *w, const struct attribute *a)
{
    static const enum smq_type types[] = {[ATTRIBUTE_TEXT] = SMQ_TYPE_STRING,
                                          [ATTRIBUTE_NUMBER] = SMQ_TYPE_NUMBER,
                                          [ATTRIBUTE_BOOLEAN] = SMQ_TYPE_BOOLEAN,
                                          [ATTRIBUTE_BINARY] = SMQ_TYPE_BINARY};
    bool is_system = w->list->is_system && a->type == ATTRIBUTE_TEXT &&
                     is_one_of(a->name, system_names, TRACE_NAMES);
    put_property(
        w, (struct smq_property){is_system ? SMQ_TYPE_SYSTEM : types[a->type], a->name, a->value});
}

void
smq_properties_put(const struct content *content, struct bytes *out)
{
    for (size_t i = 0; i < LIST_COUNT; i++) {
        struct list_writer w = {.list = &lists[i], .out = out};
        struct smq_property p;
        for (struct slice rest = content->own; smq_block_next(&rest, &p);)
            put_property(&w, p);
        for (size_t k = 0; k < content->attribute_count; k++)
            put_attribute(&w, &content->attributes[k]);
        if (w.is_open)
            bytes_printf(out, "</%s>", w.list->name);
    }
}
