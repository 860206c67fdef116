/* Builds a tree from the callbacks of yajl. The tree of yajl itself has no line numbers and accepts
 * duplicate keys. JSON_DEPTH_MAX bounds the stacks of all walks. */
#include "base/json/json_tree.h"

#include "base/json/json_yajl.h"
#include "base/text/text.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <yajl/yajl_gen.h>
#include <yajl/yajl_parse.h>

/* All empty texts share this storage, which is never written or freed. */
static const char NO_TEXT[] = "";
#define EMPTY ((char *)(uintptr_t)NO_TEXT)

static const struct json_node ABSENT = {.key = EMPTY, .text = EMPTY};

struct builder {
    yajl_handle yajl;
    struct bytes text;
    size_t counted; /* error->line is the line at this offset. */
    size_t values_left;
    struct json_node *root;
    struct json_node *open[JSON_DEPTH_MAX];
    size_t depth;
    char *key; /* The key of the next value. */
    struct json_tree_error *error;
};

static uint32_t
update_line(struct builder *b)
{
    for (; b->counted + 1 < yajl_get_bytes_consumed(b->yajl); b->counted++)
        b->error->line += b->text.data[b->counted] == '\n';
    return b->error->line;
}

static bool
fail(struct builder *b, const char *text)
{
    (void)update_line(b);
    (void)snprintf(b->error->text, sizeof b->error->text, "%.*s", (int)strcspn(text, "\n"), text);
    return false;
}

static bool
copy_text(struct builder *b, struct slice text, char **ret_copy)
{
    if (text.size == 0)
        return true;
    if (!utf8_is_valid(text) || memchr(text.data, 0, text.size) != NULL)
        return fail(b, "a string must be valid UTF-8 without NUL characters");
    *ret_copy = memcpy(mem_calloc(1, text.size + 1), text.data, text.size);
    return true;
}

static void
free_text(char *text)
{
    if (text != EMPTY)
        mem_free_secret(text);
}

static bool
add(struct builder *b, enum json_type type, struct slice text)
{
    struct json_node *node = b->root;
    static_assert(JSON_DEPTH_MAX == 32, "the message states the limit");
    if (b->depth == JSON_DEPTH_MAX)
        return fail(b, "the JSON is nested too deeply: the limit is 32 levels");
    if (b->values_left == 0)
        return fail(b, "there are too many values");
    b->values_left--;
    if (b->depth > 0) {
        struct json_node *parent = b->open[b->depth - 1];
        size_t count = parent->count++;
        if ((count & (count - 1)) == 0)
            parent->children =
                mem_realloc(parent->children, (count == 0 ? 1 : 2 * count) * sizeof *node);
        node = &parent->children[count];
    }
    *node = (struct json_node){.key = b->key, .text = EMPTY, .line = update_line(b), .type = type};
    b->key = EMPTY;
    if (type == JSON_OBJECT || type == JSON_ARRAY)
        b->open[b->depth++] = node;
    return copy_text(b, text, &node->text);
}

static int
null_cb(void *ctx)
{
    return add(ctx, JSON_NULL, slice_from_text("null"));
}

static int
boolean_cb(void *ctx, int value)
{
    return add(ctx, value ? JSON_TRUE : JSON_FALSE, slice_from_text(value ? "true" : "false"));
}

static int
number_cb(void *ctx, const char *text, size_t size)
{
    return add(ctx, JSON_NUMBER, slice_of(text, size));
}

static int
string_cb(void *ctx, const unsigned char *text, size_t size)
{
    return add(ctx, JSON_STRING, slice_of(text, size));
}

static int
key_cb(void *ctx, const unsigned char *text, size_t size)
{
    struct builder *b = ctx;
    return copy_text(b, slice_of(text, size), &b->key);
}

static int
object_cb(void *ctx)
{
    return add(ctx, JSON_OBJECT, slice_of(NULL, 0));
}

static int
array_cb(void *ctx)
{
    return add(ctx, JSON_ARRAY, slice_of(NULL, 0));
}

static int
compare_cb(const void *left, const void *right)
{
    const struct json_node *a = left, *b = right;
    int order = strcmp(a->key, b->key);
    return order != 0 ? order : (a->line > b->line) - (a->line < b->line);
}

static int
close_cb(void *ctx)
{
    struct builder *b = ctx;
    struct json_node *node = b->open[--b->depth];
    if (node->type == JSON_ARRAY || node->count == 0)
        return true;
    qsort(node->children, node->count, sizeof *node, compare_cb);
    for (const struct json_node *m = node->children + 1; m < node->children + node->count; m++) {
        if (strcmp(m[-1].key, m->key) != 0)
            continue;
        b->error->line = m->line;
        (void)snprintf(b->error->text, sizeof b->error->text,
                       "duplicate name '%.*s': line %u already has it",
                       (int)utf8_prefix(slice_from_text(m->key), 128).size, m->key, m[-1].line);
        return false;
    }
    return true;
}

enum status
json_tree_parse(struct slice text,
                size_t max_values,
                struct json_node *ret_root,
                struct json_tree_error *ret_error)
{
    static const yajl_callbacks callbacks = {
        .yajl_null = null_cb,
        .yajl_boolean = boolean_cb,
        .yajl_number = number_cb,
        .yajl_string = string_cb,
        .yajl_start_map = object_cb,
        .yajl_map_key = key_cb,
        .yajl_end_map = close_cb,
        .yajl_start_array = array_cb,
        .yajl_end_array = close_cb,
    };
    struct builder b = {.text.is_secret = true,
                        .values_left = max_values,
                        .root = ret_root,
                        .key = EMPTY,
                        .error = ret_error};
    *ret_root = ABSENT;
    *ret_error = (struct json_tree_error){.line = 1};
    (void)slice_skip_prefix(&text, "\xef\xbb\xbf");
    bytes_put_slice(&b.text, text);
    bytes_put_u8(&b.text, '\n'); /* Ends a final number or comment. */
    b.yajl = yajl_alloc(&callbacks, &JSON_YAJL_MEMORY, &b);
    (void)yajl_config(b.yajl, yajl_allow_comments, 1);
    yajl_status status = yajl_parse(b.yajl, b.text.data, b.text.size);
    if (status == yajl_status_ok) {
        (void)update_line(&b);
        status = yajl_complete_parse(b.yajl);
    }
    if (status == yajl_status_error) {
        unsigned char *reason = yajl_get_error(b.yajl, 0, NULL, 0);
        size_t end = yajl_get_bytes_consumed(b.yajl);
        bool is_comma = strstr((const char *)reason, "invalid object key") != NULL && end > 0 &&
                        b.text.data[end - 1] == '}';
        (void)fail(&b, is_comma ? "parse error: trailing comma: remove the comma before this '}'"
                                : (const char *)reason);
        yajl_free_error(b.yajl, reason);
    }
    yajl_free(b.yajl);
    free_text(b.key);
    bytes_fini(&b.text);
    return status == yajl_status_ok ? ST_OK : ST_INVALID;
}

void
json_tree_fini(struct json_node *root)
{
    struct json_node *path[JSON_DEPTH_MAX] = {root};
    for (size_t depth = 1; depth > 0;) {
        struct json_node *node = path[depth - 1];
        if (node->count > 0) {
            path[depth++] = &node->children[--node->count];
            continue;
        }
        free_text(node->key);
        free_text(node->text);
        mem_free(node->children);
        depth--;
    }
    *root = (struct json_node){.key = NULL};
}

static int
find_cb(const void *key, const void *node)
{
    return strcmp(key, ((const struct json_node *)node)->key);
}

const struct json_node *
json_tree_get(const struct json_node *object, const char *key)
{
    const struct json_node *member = NULL;
    if (object->type == JSON_OBJECT && object->count > 0)
        member = bsearch(key, object->children, object->count, sizeof *object, find_cb);
    return member != NULL ? member : &ABSENT;
}

bool
json_tree_has(const struct json_node *object, const char *key)
{
    return json_tree_get(object, key) != &ABSENT;
}

static void
print_cb(void *ctx, const char *text, size_t size)
{
    bytes_put(ctx, text, size);
}

static void
print_string(yajl_gen gen, const char *text)
{
    (void)yajl_gen_string(gen, (const unsigned char *)text, strlen(text));
}

/* Opens a value with children, or prints any other value. yajl_gen_number() copies its text
 * unchanged, which keeps an empty object on one line. */
static void
print_start(yajl_gen gen, const struct json_node *node)
{
    const char *raw = node->type == JSON_OBJECT  ? "{}"
                      : node->type == JSON_ARRAY ? "[]"
                      : node->type == JSON_NULL  ? "null"
                                                 : node->text;
    if (node->count > 0)
        (void)(node->type == JSON_OBJECT ? yajl_gen_map_open(gen) : yajl_gen_array_open(gen));
    else if (node->type == JSON_STRING)
        print_string(gen, node->text);
    else
        (void)yajl_gen_number(gen, raw, strlen(raw));
}

void
json_tree_print(const struct json_node *node, bool is_indented, struct bytes *out)
{
    const struct json_node *path[JSON_DEPTH_MAX] = {node};
    uint32_t printed[JSON_DEPTH_MAX] = {0};
    yajl_gen gen = yajl_gen_alloc(&JSON_YAJL_MEMORY);
    (void)yajl_gen_config(gen, yajl_gen_print_callback, print_cb, out);
    (void)yajl_gen_config(gen, yajl_gen_indent_string, "  ");
    (void)yajl_gen_config(gen, yajl_gen_beautify, (int)is_indented);
    print_start(gen, node);
    for (size_t depth = node->count > 0; depth > 0;) {
        const struct json_node *parent = path[depth - 1];
        if (printed[depth - 1] == parent->count) {
            (void)(parent->type == JSON_OBJECT ? yajl_gen_map_close(gen)
                                               : yajl_gen_array_close(gen));
            printed[--depth] = 0;
            continue;
        }
        const struct json_node *child = &parent->children[printed[depth - 1]++];
        if (parent->type == JSON_OBJECT)
            print_string(gen, child->key);
        print_start(gen, child);
        if (child->count > 0)
            path[depth++] = child;
    }
    yajl_gen_free(gen);
}

void
json_put_tree(struct json_writer *w, const char *key, const struct json_node *node)
{
    json_put_raw(w, key, slice_from_text(""));
    json_tree_print(node, false, w->out);
}
