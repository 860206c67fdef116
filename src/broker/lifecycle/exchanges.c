/* Turns changes of bindings into changes of subscriptions, and creates holding queues. */
#include "broker/lifecycle/exchanges.h"

#include "broker/core/internal.h"
#include "broker/core/lifetime.h"
#include "broker/lifecycle/declare.h"
#include "broker/lifecycle/grants.h"
#include "broker/lifecycle/temporary.h"
#include "broker/lifecycle/topics.h"
#include "broker/operator/operate.h"
#include "filter/bindings.h"
#include "queue/forward_fields.h"
#include "queue/metadata.h"
#include "queue/topic/holding.h"
#include "rpc/exchange.h"

/* The source or the destination of a binding. */
struct end {
    struct slice name; /* The original name. */
    char stored[STORED_NAME_BYTES + 1];
    const struct queue *queue;  /* NULL if it is not stored. */
    enum routing_type standard; /* See routing_standard_type(). */
};

struct ends {
    struct end from;
    struct end to;
};

static void
find_end(
    const struct broker *b, struct slice host, struct slice name, bool is_exchange, struct end *ret)
{
    ret->name = name;
    ret->queue = state_queue_by_name(b->state,
                                     virtual_host_store_name(host, name, is_exchange, ret->stored));
    ret->standard = is_exchange ? routing_standard_type(name) : ROUTING_NONE;
}

static void
find_ends(const struct broker *b, const struct binding_spec *spec, struct ends *ret)
{
    find_end(b, spec->host, spec->source, true, &ret->from);
    find_end(b, spec->host, spec->destination, spec->is_to_exchange, &ret->to);
}

/* Returns the subscription between the ends, or NULL. Charges the work of searching its filter. */
static const struct subscription *
find_subscription(struct broker *b, const struct ends *e)
{
    const struct subscription *sub =
        subscription_find(e->from.queue, slice_from_text(e->to.stored));
    if (sub != NULL)
        work_charge(b, sub->fields.options.filter.size / WORK_STEP_BYTES);
    return sub;
}

static enum binding_match
match_of(const struct queue *topic)
{
    static const enum binding_match matches[ROUTING_TYPES] = {
        [ROUTING_NONE] = MATCH_PATTERN,    [ROUTING_DIRECT] = MATCH_KEY,
        [ROUTING_FANOUT] = MATCH_ALL,      [ROUTING_PATTERN] = MATCH_PATTERN,
        [ROUTING_HEADERS] = MATCH_HEADERS,
    };
    return matches[topic->topic->routing.type];
}

enum failure
exchange_check_subscription(const struct queue *topic,
                            const struct queue *to,
                            const struct subscription_options *options)
{
    bool has_bindings = options->language == FILTER_BINDINGS;
    if (to != NULL && to->topic != NULL && !(topic_is_exchange(topic) && topic_is_exchange(to)))
        return FAILURE_NOT_EXCHANGE;
    if (topic_is_exchange(topic) && (!has_bindings || options->form != FORM_NATIVE ||
                                     options->outlives_queue || options->fallback.size > 0))
        return FAILURE_IS_EXCHANGE;
    /* An import can bring the bindings of an earlier exchange that had another type. */
    if (has_bindings && (options->filter.size == 0 || options->filter.data[0] != match_of(topic)))
        return FAILURE_TOPIC_FILTER;
    return FAILURE_NONE;
}

/* Stores a standard exchange, unless the end is already stored. Clients take such an exchange for
 * granted, so auto-create does not apply. */
static enum failure
store_standard(struct broker *b, struct slice host, struct end *end)
{
    if (end->queue != NULL)
        return FAILURE_NONE;
    struct exchange_declaration d = {.host = host,
                                     .type = slice_from_text(routing_type_name(end->standard)),
                                     .is_durable = true};
    struct api_request *r = declaration_new(API_DECLARE, 0, host, end->name, true);
    if (r == NULL)
        return FAILURE_NO_MEMORY;
    r->flags = API_MAY_CREATE;
    enum failure code =
        declaration_put_exchange(r, &d).name == NULL ? declare_execute(b, r) : FAILURE_INTERNAL;
    rpc_free(&r->rpc);
    end->queue = state_queue_by_name(b->state, slice_from_text(end->stored));
    return code;
}

enum failure
exchange_store_standard(struct broker *b, struct slice host, struct slice name)
{
    struct end end;
    find_end(b, host, name, true, &end);
    return store_standard(b, host, &end);
}

static enum failure
add_binding(struct broker *b, const struct ends *e, struct binding binding)
{
    const struct subscription *sub = find_subscription(b, e);
    struct subscription_options options = {.form = FORM_NATIVE, .language = FILTER_BINDINGS};
    struct bytes text = {0};
    enum failure code = FAILURE_NONE;
    if (sub != NULL)
        options = sub->fields.options;
    if (options.language != FILTER_BINDINGS)
        return FAILURE_BOUND;
    enum status status = bindings_add(options.filter, match_of(e->from.queue), binding, &text);
    options.filter = slice_of(text.data, text.size);
    if (status == ST_OK && sub == NULL)
        code = broker_bind(b, e->from.queue, slice_from_text(e->to.stored), &options, 0);
    else if (status == ST_OK)
        code = topics_edit_filter(b, sub, options.filter);
    else if (status == ST_EXISTS)
        grants_repeat_binding(b, sub);
    else
        code = status == ST_FULL ? FAILURE_BINDINGS : FAILURE_BINDING;
    bytes_fini(&text);
    return code;
}

enum failure
exchange_bind(struct broker *b, const struct binding_spec *spec)
{
    struct ends e;
    find_ends(b, spec, &e);
    if (e.from.queue == NULL && e.from.standard == ROUTING_NONE)
        return FAILURE_NO_TOPIC;
    if (e.to.queue == NULL && e.to.standard == ROUTING_NONE)
        return FAILURE_NO_QUEUE;
    /* A binding would give the administrators of the source control over a dedicated queue. */
    if (e.to.queue != NULL &&
        (queue_is_topic_controlled(e.to.queue) || queue_of_dlq(b->state, e.to.queue) != NULL))
        return FAILURE_DENIED;
    enum failure code = store_standard(b, spec->host, &e.from);
    if (code == FAILURE_NONE)
        code = store_standard(b, spec->host, &e.to);
    return code != FAILURE_NONE ? code
                                : add_binding(b, &e, (struct binding){spec->key, spec->arguments});
}

enum failure
exchange_unbind(struct broker *b, const struct binding_spec *spec)
{
    struct ends e;
    struct bytes text = {0};
    find_ends(b, spec, &e);
    const struct subscription *sub = find_subscription(b, &e);
    if (sub == NULL || e.to.queue == NULL || sub->fields.options.language != FILTER_BINDINGS)
        return FAILURE_NONE;
    if (queue_is_frozen(e.from.queue) || queue_is_frozen(e.to.queue))
        return FAILURE_MOVING;
    if (bindings_remove(sub->fields.options.filter, (struct binding){spec->key, spec->arguments},
                        &text) != ST_OK)
        return FAILURE_NONE;
    enum failure code = FAILURE_NONE;
    if (text.size > 0) {
        code = topics_edit_filter(b, sub, slice_of(text.data, text.size));
    } else {
        broker_unbind(b, sub);
        (void)temporary_delete_if_ended(b, leader_queue_use(e.from.queue));
    }
    bytes_fini(&text);
    return code;
}

bool
exchange_has_binding(struct broker *b, const struct binding_spec *spec)
{
    struct ends e;
    find_ends(b, spec, &e);
    const struct subscription *sub = find_subscription(b, &e);
    struct bytes rest = {0};
    bool exists = sub != NULL && sub->fields.options.language == FILTER_BINDINGS &&
                  bindings_remove(sub->fields.options.filter,
                                  (struct binding){spec->key, spec->arguments}, &rest) == ST_OK;
    bytes_fini(&rest);
    return exists;
}

/* The consumer of a queue may remove its bindings, and may learn that it is missing. */
static bool
is_permitted(struct broker *b, const struct ends *e, const struct binding_spec *spec, bool is_bind)
{
    enum grant_level grant = grants_of_binding(b, e->from.stored, e->to.stored);
    if (grant != GRANT_REPEAT)
        return grant == GRANT_CREATE;
    if (!spec->is_to_exchange && (!is_bind || e->to.queue == NULL))
        return true;
    return is_bind && exchange_has_binding(b, spec);
}

enum failure
exchange_execute(struct broker *b, const struct api_request *request)
{
    struct binding_spec spec;
    struct ends e;
    if (!binding_request_read(request, &spec))
        return FAILURE_ARGUMENT;
    find_ends(b, &spec, &e);
    if (request->key >= KEY_FIRST && !is_permitted(b, &e, &spec, request->operation == API_BIND))
        return FAILURE_DENIED;
    if (lifetime_is_locked(b, e.to.queue, &request->rpc))
        return FAILURE_EXCLUSIVE_QUEUE;
    return request->operation == API_BIND ? exchange_bind(b, &spec) : exchange_unbind(b, &spec);
}

/* --- Holding queues --- */

static void
put_attribute(struct bytes *map, const char *name, struct slice value)
{
    metadata_edit(map, &(struct metadata_entry){METADATA_ATTRIBUTE, slice_from_text(name), value},
                  false);
}

/* The node's defaults for new queues do not apply, because they could delete or reorder messages. */
bool
exchange_ensure_holding(struct broker *b, const struct queue *q)
{
    char name[STORED_NAME_BYTES + 1];
    if (!holding_is_needed(q) || queue_is_frozen(q) || holding_queue_of(b->state, q) != NULL)
        return true;
    struct bytes map = {0};
    put_attribute(&map, METADATA_FORWARD_EXCHANGE,
                  metadata_original_name(metadata_slice(q->metadata), slice_from_text(q->name)));
    put_attribute(&map, METADATA_STOPS_TTL, slice_from_text("true"));
    struct queue_spec spec = {.name = virtual_host_holding_name(q->name, name),
                              .tier = TIER_STANDARD,
                              .metadata = slice_of(map.data, map.size),
                              .may_be_reserved = true};
    settings_defaults(spec.tier, spec.settings);
    spec.settings[SETTING_MESSAGE_TTL_MS] = 0;
    spec.settings[SETTING_MAX_PRIORITY] = 0;
    bool is_created = operate_check_queue(b, &spec) == ST_OK;
    if (is_created)
        (void)operate_create_queue(b, &spec);
    bytes_fini(&map);
    return is_created;
}
