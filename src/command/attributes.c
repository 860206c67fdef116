/* Collects the attributes in a list, sorts it, and writes the last value of each name. */
#include "command/attributes.h"

#include "base/json/json_tree.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "base/text/text.h"

#include <stdlib.h>
#include <string.h>

#define SHOWN_BYTES 64

struct pair {
    struct slice name;
    struct slice value;
    size_t position;
};

struct pairs {
    size_t count;
    struct pair items[OPTIONS_ATTRIBUTES_MAX];
};

static bool
add(struct pairs *list, struct slice name, struct slice value, char *error)
{
    if (name.size == 0 || !utf8_is_valid(name) || !utf8_is_valid(value))
        return options_fail(error, "an attribute needs a name, and must be UTF-8 text");
    if (list->count == OPTIONS_ATTRIBUTES_MAX)
        return options_fail(error, "there are more than %d attributes", OPTIONS_ATTRIBUTES_MAX);
    list->items[list->count] = (struct pair){name, value, list->count};
    list->count++;
    return true;
}

/* The list borrows from ret_tree. */
static bool
add_object(struct pairs *list, struct slice text, struct json_node *ret_tree, char *error)
{
    struct json_tree_error cause;
    if (json_tree_parse(text, 1 + OPTIONS_ATTRIBUTES_MAX, ret_tree, &cause) != ST_OK)
        return options_fail(error, "invalid attributes: %s", cause.text);
    if (ret_tree->type != JSON_OBJECT)
        return options_fail(error, "the attributes must be a JSON object");
    for (uint32_t i = 0; i < ret_tree->count; i++) {
        const struct json_node *m = &ret_tree->children[i];
        struct slice name = slice_from_text(m->key);
        if (m->type != JSON_STRING)
            return options_fail(error, "the value of the attribute '%.*s' must be a string",
                                (int)utf8_prefix(name, SHOWN_BYTES).size, m->key);
        if (!add(list, name, slice_from_text(m->text), error))
            return false;
    }
    return true;
}

static bool
add_lines(struct pairs *list, const char *line, char *error)
{
    for (size_t size;; line += size + 1) {
        size = strcspn(line, "\n");
        struct slice all = slice_of(line, size);
        size_t name_size = strcspn(line, "=\n");
        if (name_size == size)
            return options_fail(error, "invalid attribute '%.*s': write NAME=VALUE on one line",
                                (int)utf8_prefix(all, SHOWN_BYTES).size, line);
        if (!add(list, slice_of(line, name_size), slice_after(all, name_size + 1), error))
            return false;
        if (line[size] == '\0')
            return true;
    }
}

static int
compare_pairs(const void *x, const void *y)
{
    const struct pair *a = x;
    const struct pair *b = y;
    int order = slice_compare(a->name, b->name);
    return order != 0 ? order : compare_u64(a->position, b->position);
}

static void
put_sorted(struct pairs *list, struct bytes *out)
{
    const char *separator = "{\"";
    qsort(list->items, list->count, sizeof *list->items, compare_pairs);
    for (size_t i = 0; i < list->count; i++) {
        const struct pair *p = &list->items[i];
        if (i + 1 < list->count && slice_equal(p->name, p[1].name))
            continue;
        bytes_put_text(out, separator);
        json_escape(out, p->name);
        bytes_put_text(out, "\":\"");
        json_escape(out, p->value);
        separator = "\",\"";
    }
    bytes_put_text(out, "\"}");
}

bool
options_put_attributes(const struct options *o,
                       struct slice current,
                       struct bytes *out,
                       char ret_error[OPTIONS_ERROR_BYTES])
{
    struct slice object = o->attributes != NULL ? slice_from_text(o->attributes) : current;
    struct json_node tree = {0};
    struct pairs *list = mem_alloc(sizeof *list);
    list->count = 0;
    bool is_valid = (object.size == 0 || add_object(list, object, &tree, ret_error)) &&
                    (o->attribute_lines == NULL || add_lines(list, o->attribute_lines, ret_error));
    if (is_valid && list->count > 0)
        put_sorted(list, out);
    json_tree_fini(&tree);
    mem_free(list);
    return is_valid;
}
