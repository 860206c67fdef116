/* The section "bindings", which is a list in the form of RabbitMQ's export (decision 218).
 *
 * Each binding is an item of its own, because clients add bindings to the same subscription, and
 * because all of these may not fit in one request. A binding has no name in the file, so the leader
 * computes an id from its stored form. */
#include "admin/commands/definitions/define_declaration.h"
#include "base/text/text.h"
#include "broker/tenant/grants.h"
#include "broker/topic/exchanges.h"
#include "broker/work.h"
#include "diagnostics/declared.h"
#include "encoding/amqp091_table.h"
#include "rpc/exchange.h"

#include <stdlib.h>

/* Larger or deeper arguments are exported in base64. */
#define JSON_ARGUMENTS_BYTES 1024
#define JSON_ARGUMENTS_DEPTH 8

#define HASH_BITS 48 /* See next_part(). */

/* --- Arguments and ids --- */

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

/* Converts the member "arguments" to the table that a filter stores. The result borrows from the
 * empty buffer `storage`. Returns false if the arguments are invalid. */
static bool
parse_arguments(const struct json_node *node,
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

/* Writes an object if parse_arguments() restores the same bytes from it, and otherwise base64. A
 * client could not remove a binding whose types have changed. */
static void
put_arguments(struct json_writer *w, const char *key, struct slice table)
{
    struct bytes json = {0}, storage = {0};
    struct json_tree_error error;
    struct json_node tree;
    struct slice again;
    if (table.size <= JSON_ARGUMENTS_BYTES)
        declared_format_arguments(&json, table);
    if (json_tree_parse(slice_of(json.data, json.size), SIZE_MAX, &tree, &error) == ST_OK &&
        parse_arguments(&tree, MATCH_ALL, &storage, &again) && slice_equal(again, table)) {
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

/* Appends a readable text that differs for any two bindings. */
static void
put_id(struct bytes *out, const char *source, const char *destination, struct binding binding)
{
    struct json_writer w;
    bytes_printf(out, "%s -> %s ", name_plain_text(source), destination);
    json_write_begin(&w, out);
    declared_put_text(&w, NULL, binding.key);
    if (binding.arguments.size > 0)
        put_arguments(&w, NULL, binding.arguments);
}

/* --- Export --- */

/* Ends in different hosts may have no original names in a common host, so they get stored names. */
static void
put_row(struct page *p, const struct queue *from, const struct queue *to, struct binding binding)
{
    struct slice host = metadata_host(metadata_slice(from->metadata));
    bool is_local = slice_equal(host, metadata_host(metadata_slice(to->metadata)));
    struct bytes id = {0};
    put_id(&id, from->name, to->name, binding);
    item_row_begin(p, "", slice_of(id.data, id.size),
                   caller_has(p->command, ACCESS_ADMIN, to->name));
    bytes_fini(&id);
    json_object_begin(&p->w, "definition");
    json_put_text(&p->w, "vhost", is_local && host.size > 0 ? host : slice_from_text("/"));
    declared_put_text(&p->w, "source",
                      is_local ? declared_name(from) : name_plain(slice_from_text(from->name)));
    declared_put_text(&p->w, "destination",
                      is_local ? declared_name(to) : name_plain(slice_from_text(to->name)));
    json_put_string(&p->w, "destination_type", to->topic != NULL ? "exchange" : "queue");
    declared_put_text(&p->w, "routing_key", binding.key);
    if (binding.arguments.size > 0)
        put_arguments(&p->w, "arguments", binding.arguments);
    json_object_end(&p->w);
    json_object_end(&p->w);
}

/* Reads the next binding and returns the part of its row, or 0 at the end. A part consists of the
 * slot and a hash, because the position of a binding changes when a client removes another one. */
static uint64_t
next_part(uint64_t slot, struct slice *rest, struct binding *ret)
{
    struct slice all = *rest;
    if (!bindings_next(rest, ret))
        return 0;
    return slot << HASH_BITS | map_hash(all.data, all.size - rest->size) >> (64 - HASH_BITS) | 1;
}

/* Continues after the last row of the previous page. If that binding is gone or the leader has
 * changed, repeats the subscription's rows. holdfastctl removes the duplicates. */
static void
rows_cb(struct page *p, const struct name_entry *e)
{
    const struct queue *q = e->queue;
    if (q->topic == NULL || q->topic->subscription_count == 0 || !item_is_exported(q))
        return;
    const struct subscription *slots[LIMIT_SUBSCRIPTIONS] = {NULL};
    work_charge(replica_broker(p->command->node->replica),
                WORK_DECISION_STEPS + WORK_VISIT_STEPS * q->topic->subscription_count);
    for (uint32_t i = 0; i < q->topic->subscription_count; i++)
        slots[q->topic->subscriptions[i]->fields.slot] = q->topic->subscriptions[i];
    uint64_t last = p->listed_part, part;
    p->listed_part = 0;
    for (uint64_t slot = last >> HASH_BITS; slot < LIMIT_SUBSCRIPTIONS; slot++) {
        const struct subscription *sub = slots[slot];
        const struct queue *to = sub != NULL ? subscription_receiver(sub) : NULL;
        struct binding binding;
        if (to == NULL || sub->fields.options.language != FILTER_BINDINGS || !item_is_exported(to))
            continue;
        struct slice rest = bindings_list(sub->fields.options.filter);
        for (struct slice after = rest;
             last != 0 && (part = next_part(slot, &after, &binding)) != 0;)
            rest = part == last ? after : rest;
        last = 0;
        while (!p->has_more && (part = next_part(slot, &rest, &binding)) != 0)
            if (page_add(p, part))
                put_row(p, q, to, binding);
    }
}

/* --- Changes --- */

struct end {
    uint8_t buffer[ORIGINAL_NAME_BYTES];
    char stored[STORED_NAME_BYTES + 1];
    const struct queue *queue; /* NULL if it is not stored yet. */
    enum routing_type type;
    bool is_standard;
};

struct binding_plan {
    struct binding_spec spec;
    struct end from, to;
    const struct subscription *sub; /* The subscription between the ends, or NULL. */
    enum status addition;           /* The result of bindings_add() for its filter. */
    uint8_t key[ORIGINAL_NAME_BYTES];
    struct bytes arguments;
};

static bool
read_end(struct item *item,
         const struct json_node *node,
         struct binding_plan *plan,
         struct end *end)
{
    struct slice *name = end == &plan->from ? &plan->spec.source : &plan->spec.destination;
    bool is_exchange = end == &plan->from || plan->spec.is_to_exchange;
    if (!item_parse_text(node, end->buffer, name) || name->size == 0)
        return item_fail(item, EXIT_USAGE,
                         "\"source\" and \"destination\" must have 1 to 255 bytes");
    end->queue = state_queue_by_name(
        item->state, virtual_host_store_name(plan->spec.host, *name, is_exchange, end->stored));
    end->is_standard = is_exchange && routing_standard_type(*name) != ROUTING_NONE;
    end->type = end->is_standard && end->queue == NULL ? routing_standard_type(*name)
                                                       : item_routing_type(item, end->stored);
    return true;
}

static bool
read_binding(struct item *item, const struct json_node *node, struct binding_plan *plan)
{
    static const char *const members[] = {
        "vhost", "source", "destination", "destination_type", "routing_key", "arguments", NULL};
    struct binding_spec *spec = &plan->spec;
    const char *type = json_tree_get(node, "destination_type")->text;
    spec->is_to_exchange = strcmp(type, "exchange") == 0;
    if (!spec->is_to_exchange && type[0] != '\0' && strcmp(type, "queue") != 0)
        return item_fail(item, EXIT_USAGE, "\"destination_type\" must be queue or exchange");
    if (!item_read_host(item, node, members, &spec->host) ||
        !read_end(item, json_tree_get(node, "source"), plan, &plan->from) ||
        !read_end(item, json_tree_get(node, "destination"), plan, &plan->to) ||
        !caller_require(item->command, ACCESS_TO_SEE, plan->from.stored))
        return false;
    if (!item_parse_text(json_tree_get(node, "routing_key"), plan->key, &spec->key) &&
        json_tree_has(node, "routing_key"))
        return item_fail(item, EXIT_USAGE, "\"routing_key\" must be a string of at most 255 bytes");
    if (!parse_arguments(json_tree_get(node, "arguments"),
                         plan->from.type == ROUTING_HEADERS ? MATCH_HEADERS : MATCH_ALL,
                         &plan->arguments, &spec->arguments))
        return item_fail(item, EXIT_USAGE, "%s", failure_text(FAILURE_BINDING));
    const struct binding binding = {spec->key, spec->arguments};
    put_id(&item->id, plan->from.stored, plan->to.stored, binding);
    plan->sub = subscription_find(plan->from.queue, slice_from_text(plan->to.stored));
    if (plan->sub == NULL)
        return true;
    if (plan->sub->fields.options.language != FILTER_BINDINGS)
        return item_check_code(item, FAILURE_BOUND);
    struct slice filter = plan->sub->fields.options.filter;
    struct bytes text = {0};
    work_charge(item->broker, filter.size / WORK_STEP_BYTES);
    plan->addition = bindings_add(filter, filter.data[0], binding, &text);
    bytes_fini(&text);
    return true;
}

static bool
check_end(struct item *item, const struct end *end)
{
    struct item_target target = {.kind = KIND_TOPIC};
    if (!caller_require(item->command, ACCESS_TO_SET, end->stored) ||
        (!end->is_standard && !item_find_target(item, end->stored, &target)))
        return false;
    if (target.kind == KIND_SUBSCRIPTION || target.kind == KIND_DLQ)
        return item_fail(item, EXIT_USAGE,
                         "a dedicated queue and its dead-letter queue cannot have bindings");
    if (end->queue != NULL &&
        metadata_has(metadata_slice(end->queue->metadata), METADATA_EXCLUSIVE))
        return item_check_code(item, FAILURE_EXCLUSIVE_QUEUE);
    return item_check_open(item, end->queue);
}

static bool
add(struct item *item, const struct binding_plan *plan)
{
    struct broker *b = item->broker;
    item->is_changed = item->is_new = plan->addition != ST_EXISTS;
    if (!item->is_changed)
        return true;
    if (!check_end(item, &plan->from) || !check_end(item, &plan->to))
        return false;
    bool is_exchange = plan->from.type != ROUTING_NONE;
    /* In a dry run, the caller has yet to create a queue that the file defines. */
    bool will_create = plan->to.queue == NULL && !plan->spec.is_to_exchange;
    if (is_exchange && !caller_has(item->command, ACCESS_ADMIN, ALL_NAMES) &&
        grants_of_binding(b, plan->from.stored, plan->to.stored) <
            (will_create ? GRANT_REPEAT : GRANT_CREATE)) {
        command_refuse(item->command, FAILURE_DENIED,
                       "the key needs consume on the source and publish on the destination, or "
                       "consume on a destination queue that it has created");
        return false;
    }
    if (plan->spec.is_to_exchange && (!is_exchange || plan->to.type == ROUTING_NONE))
        return item_check_code(item, FAILURE_NOT_EXCHANGE);
    if (plan->addition == ST_FULL)
        return item_check_code(item, FAILURE_BINDINGS);
    return item->is_dry_run || item_check_code(item, exchange_bind(b, &plan->spec));
}

static bool
prune(struct item *item, const struct binding_plan *plan)
{
    if (!caller_require(item->command, ACCESS_ADMIN, plan->to.stored))
        return false;
    item->is_changed = plan->addition == ST_EXISTS;
    return !item->is_changed ||
           (item_check_unbind(item, plan->sub) &&
            (item->is_dry_run ||
             item_check_code(item, exchange_unbind(item->broker, &plan->spec))));
}

static bool
change_cb(struct item *item)
{
    struct binding_plan plan = {.addition = ST_OK};
    bool is_done = item->definition->type == JSON_OBJECT
                       ? read_binding(item, item->definition, &plan) && add(item, &plan)
                       : read_binding(item, item->exported, &plan) && prune(item, &plan);
    bytes_fini(&plan.arguments);
    return is_done;
}

const struct section SECTION_BINDINGS = {
    "bindings", {.is_of_topics = true, .rows_cb = rows_cb}, change_cb, change_cb};
