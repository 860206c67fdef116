/* Converts the arguments of bindings between JSON and field tables, and lists bindings in pages. */
#include "admin/commands/binding_json.h"

#include "base/text/text.h"
#include "diagnostics/declared.h"
#include "encoding/amqp091_table.h"
#include "queue/metadata.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"

#include <stdlib.h>

/* Larger or deeper arguments are written in base64. */
#define JSON_ARGUMENTS_BYTES 1024
#define JSON_ARGUMENTS_DEPTH 8

/* Appends the children of an object or array as fields. Integers get the width that most clients
 * use. Returns false if a value has no such form. */
static bool
encode_fields(struct bytes *out, const struct json_node *parent, unsigned depth)
{
    for (uint32_t i = 0; i < parent->count; i++) {
        const struct json_node *m = &parent->children[i];
        int64_t number;
        if (depth == JSON_ARGUMENTS_DEPTH || strlen(m->key) > AMQP091_SHORT_BYTES)
            return false;
        if (parent->type == JSON_OBJECT)
            amqp091_put_short(out, slice_from_text(m->key));
        if (m->type == JSON_OBJECT || m->type == JSON_ARRAY) {
            size_t begin = m->type == JSON_OBJECT ? amqp091_begin_table(out, NULL)
                                                  : amqp091_begin_array(out, NULL);
            if (!encode_fields(out, m, depth + 1))
                return false;
            amqp091_end_nested(out, begin);
        } else if (m->type == JSON_STRING) {
            amqp091_put_string(out, NULL, slice_from_text(m->text));
        } else if (m->type == JSON_NULL) {
            bytes_put_u8(out, 'V');
        } else if (m->type != JSON_NUMBER) {
            amqp091_put_bool(out, NULL, m->type == JSON_TRUE);
        } else if (json_plain_integer(slice_from_text(m->text), &number) != ST_OK) {
            amqp091_put_double(out, NULL, strtod(m->text, NULL));
        } else if (number >= INT32_MIN && number <= INT32_MAX) {
            amqp091_put_int32(out, NULL, (int32_t)number);
        } else {
            amqp091_put_integer(out, NULL, number);
        }
    }
    return true;
}

bool
binding_encode_table(const struct json_node *object, struct bytes *table)
{
    return encode_fields(table, object, 0);
}

bool
binding_parse_arguments(const struct json_node *node,
                        enum binding_match match,
                        struct bytes *storage,
                        struct slice *ret_table)
{
    struct bytes table = {0};
    bool is_valid = node->type == JSON_STRING
                        ? base64_decode(slice_from_text(node->text), &table) == ST_OK
                    : node->type == JSON_OBJECT ? encode_fields(&table, node, 0)
                                                : node->type == JSON_NULL;
    struct binding binding = {slice_from_text(""), slice_of(table.data, table.size)};
    is_valid = is_valid && bindings_add(slice_from_text(""), match, binding, storage) == ST_OK;
    bytes_fini(&table);
    struct slice rest = bindings_list(slice_of(storage->data, storage->size));
    if (!is_valid || !bindings_next(&rest, &binding))
        return false;
    *ret_table = binding.arguments;
    return true;
}

void
binding_put_arguments(struct json_writer *w, const char *key, struct slice table)
{
    struct bytes json = {0}, storage = {0};
    struct json_tree_error error;
    struct json_node tree;
    struct slice again;
    if (table.size <= JSON_ARGUMENTS_BYTES)
        declared_format_arguments(&json, table);
    if (json_tree_parse(slice_of(json.data, json.size), SIZE_MAX, &tree, &error) == ST_OK &&
        binding_parse_arguments(&tree, MATCH_ALL, &storage, &again) && slice_equal(again, table)) {
        json_put_tree(w, key, &tree);
    } else {
        bytes_clear(&json);
        base64_encode(table, bytes_extend(&json, base64_encoded_size(table.size)));
        json_put_text(w, key, slice_of(json.data, json.size));
    }
    json_tree_fini(&tree);
    bytes_fini(&storage);
    bytes_fini(&json);
}

void
binding_put_members(struct json_writer *w,
                    const struct queue *from,
                    const struct queue *to,
                    struct binding binding)
{
    json_put_text(w, "vhost", virtual_host_text(virtual_host_of(from->name)));
    declared_put_text(w, "source", declared_name(from));
    declared_put_text(w, "destination", declared_name(to));
    json_put_string(w, "destination_type", to->topic != NULL ? "exchange" : "queue");
    declared_put_text(w, "routing_key", binding.key);
    if (binding.arguments.size > 0)
        binding_put_arguments(w, "arguments", binding.arguments);
}

/* Reads the next binding and returns the part of its row, or 0 at the end. A part is a hash,
 * because the position of a binding changes when a client removes another one. */
static uint64_t
next_part(struct slice *rest, struct binding *ret)
{
    struct slice all = *rest;
    if (!bindings_next(rest, ret))
        return 0;
    return map_hash(all.data, all.size - rest->size) >> 16 | 1;
}

struct listing {
    bool (*is_listed_cb)(const struct queue *end);
    binding_row_cb *row_cb;
};

void
binding_list_pair(struct page *p, const struct subscription *sub, binding_row_cb *row_cb)
{
    const struct queue *to = subscription_receiver(sub);
    struct binding binding;
    uint64_t part;
    if (to == NULL || sub->fields.options.language != FILTER_BINDINGS)
        return;
    struct slice rest = bindings_list(sub->fields.options.filter);
    for (struct slice after = rest;
         p->listed_part != 0 && (part = next_part(&after, &binding)) != 0;)
        rest = part == p->listed_part ? after : rest;
    p->listed_part = 0;
    while (!p->has_more && (part = next_part(&rest, &binding)) != 0)
        if (page_add(p, part))
            row_cb(p, sub->topic, to, binding);
}

static void
list_subscription_cb(struct page *p, const struct subscription *sub, void *ctx)
{
    const struct listing *l = ctx;
    const struct queue *to = subscription_receiver(sub);
    if (to != NULL && l->is_listed_cb(to))
        binding_list_pair(p, sub, l->row_cb);
}

void
binding_list_rows(struct page *p,
                  const struct queue *q,
                  bool (*is_listed_cb)(const struct queue *end),
                  binding_row_cb *row_cb)
{
    if (q->topic != NULL && q->topic->bindings != NULL && is_listed_cb(q))
        page_visit_subscriptions(p, q->topic, list_subscription_cb,
                                 &(struct listing){is_listed_cb, row_cb});
}
