/* The section "bindings", which is a list as in RabbitMQ's export (decision "definitions").
 *
 * Each binding is an item of its own, because clients add bindings to the same subscription, and
 * because all of these may not fit in one request. A binding has no name in the file, so the leader
 * computes an id from its stored form. holdfastctl uses the id to remove repeated rows. */
#include "admin/commands/binding_json.h"
#include "admin/commands/definitions/define_declaration.h"
#include "broker/core/work.h"
#include "broker/lifecycle/exchanges.h"
#include "broker/lifecycle/grants.h"
#include "diagnostics/declared.h"
#include "rpc/exchange.h"

/* --- Ids --- */

/* Appends a readable text that differs for any two bindings. */
static void
put_id(struct bytes *out, const char *source, const char *destination, struct binding binding)
{
    struct json_writer w;
    bytes_printf(out, "%s -> %s ", name_plain_text(source), destination);
    json_write_begin(&w, out);
    declared_put_text(&w, NULL, binding.key);
    if (binding.arguments.size > 0)
        binding_put_arguments(&w, NULL, binding.arguments);
}

/* --- Export --- */

static void
put_row_cb(struct page *p, const struct queue *from, const struct queue *to, struct binding binding)
{
    struct bytes id = {0};
    put_id(&id, from->name, to->name, binding);
    item_row_begin(p, "", slice_of(id.data, id.size),
                   caller_has(p->command, ACCESS_ADMIN, to->name));
    bytes_fini(&id);
    json_object_begin(&p->w, "definition");
    binding_put_members(&p->w, from, to, binding);
    json_object_end(&p->w);
    json_object_end(&p->w);
}

static void
rows_cb(struct page *p, const struct name_entry *e)
{
    binding_list_rows(p, e->queue, item_is_exported, put_row_cb);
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
    if (!binding_parse_arguments(json_tree_get(node, "arguments"),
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
check_removal(struct item *item, const struct binding_plan *plan)
{
    const struct binding binding = {plan->spec.key, plan->spec.arguments};
    struct slice filter = plan->sub->fields.options.filter;
    struct bytes text = {0};
    if (bindings_add((struct slice){0}, filter.data[0], binding, &text) == ST_OK)
        filter = slice_of(text.data, text.size);
    const bool is_allowed = item_check_unbind(item, plan->sub, filter);
    bytes_fini(&text);
    return is_allowed;
}

static bool
prune(struct item *item, const struct binding_plan *plan)
{
    if (!caller_require(item->command, ACCESS_ADMIN, plan->to.stored))
        return false;
    item->is_changed = plan->addition == ST_EXISTS;
    return !item->is_changed ||
           (check_removal(item, plan) &&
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
    "bindings", {.is_of_topics = true, .rows_cb = rows_cb}, change_cb, change_cb, NULL};
