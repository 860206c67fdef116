/* Implements the builder of the predicate form. */
#include "filter/form.h"

#include "filter/fields.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

size_t
builder_count(const struct builder *b)
{
    return b->nodes.size / sizeof(struct form_node);
}

struct form_node *
builder_node(struct builder *b, size_t index)
{
    return (struct form_node *)(void *)b->nodes.data + index;
}

size_t
builder_add(struct builder *b, enum op op)
{
    struct form_node node = {.op = (uint8_t)op, .count = 1};
    bytes_put(&b->nodes, &node, sizeof node);
    return builder_count(b) - 1;
}

size_t
builder_add_text(struct builder *b, enum op op, struct slice text)
{
    size_t index = builder_add(b, op);
    struct form_node *node = builder_node(b, index);
    node->text.offset = (uint32_t)b->texts.size;
    node->text.size = (uint32_t)text.size;
    bytes_put_slice(&b->texts, text);
    return index;
}

size_t
builder_add_field(struct builder *b, enum source source, struct slice name)
{
    size_t index = builder_add_text(b, OP_FIELD, name);
    struct form_node *node = builder_node(b, index);
    node->source = (uint8_t)source;
    node->hash = fields_hash(name);
    return index;
}

void
builder_close(struct builder *b, size_t index)
{
    builder_node(b, index)->count = (uint32_t)(builder_count(b) - index);
}

struct form_node *
builder_insert(struct builder *b, size_t index, enum op op)
{
    size_t descendants = builder_add(b, op) - index;
    struct form_node *node = builder_node(b, index);
    memmove(node + 1, node, descendants * sizeof *node);
    *node = (struct form_node){.op = (uint8_t)op, .count = (uint32_t)descendants + 1};
    return node;
}

bool
builder_fail(struct builder *b, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(b->error.text, sizeof b->error.text, format, arguments);
    va_end(arguments);
    return false;
}
