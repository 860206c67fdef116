/* Shows queues, exchanges and bindings in the form of RabbitMQ's management API.
 *
 * A declared object belongs to the host of its declaration. Any other object belongs to "/", and
 * also to the host of the path if it has that prefix, because AMQP clients find it in both. The
 * standard exchanges of a host need not be stored. */
#include "admin/authz.h"
#include "admin/commands/management/view.h"
#include "base/text/text.h"
#include "base/version.h"
#include "broker/tenant/name_walk.h"
#include "broker/work.h"
#include "diagnostics/declared.h"
#include "queue/topic/topic.h"
#include "rpc/declaration.h"

#include <stdio.h>

#define DEFAULT_EXCHANGE "amq.default" /* Its name in a path. */

static const char *const STANDARD_EXCHANGES[] = {
    "", "amq.direct", "amq.fanout", "amq.headers", "amq.match", "amq.topic", NULL};

/* A queue or exchange as its clients know it. */
struct object {
    struct slice host;
    struct slice name;
    const struct queue *queue; /* NULL for a standard exchange that is not stored. */
};

/* The bindings of one request. An end whose name is NULL matches every object. */
struct binding_ends {
    struct object source, destination;
};

struct walk {
    enum name_index index;
    char prefix[STORED_NAME_BYTES + 1];
    bool omits_topics;
    /* Returns false if the next part must visit the entry again. */
    bool (*visit_cb)(struct view *v, const struct walk *w, const struct name_entry *e);
    /* These are for visit_object_cb(), and may be NULL. */
    void (*queue_cb)(struct view *v, struct object o);
    void (*exchange_cb)(struct view *v, struct object o);
    struct binding_ends ends;
};

/* --- Names --- */

static bool
is_visible(const struct view *v, const struct queue *q)
{
    return q != NULL && !name_is_reserved(name_plain(slice_from_text(q->name))) &&
           view_may_see(v, q->name);
}

static struct object
object_of(const struct view *v, const struct queue *q)
{
    struct slice stored = slice_from_text(q->name), name = name_without_host(stored, v->host);
    work_charge(v->broker, WORK_DECISION_STEPS + metadata_slice(q->metadata).size);
    if (declared_exists(q))
        return (struct object){metadata_host(metadata_slice(q->metadata)), declared_name(q), q};
    return (struct object){name.size < name_plain(stored).size ? v->host : slice_of("", 0), name,
                           q};
}

static bool
is_in_path(const struct view *v, struct object o)
{
    return !v->has_host || slice_equal(o.host, v->host);
}

static bool
is_standard(struct slice name)
{
    return name.size == 0 || routing_standard_type(name) != ROUTING_NONE;
}

/* The default exchange has no stored name, so it is visible together with amq.direct. */
static bool
may_see_standard(const struct view *v, struct slice host, struct slice name)
{
    char stored[STORED_NAME_BYTES + 1];
    (void)virtual_host_store_name(host, name.size > 0 ? name : slice_from_text("amq.direct"), true,
                                  stored);
    return view_may_see(v, stored);
}

/* Finds the queue or exchange with this name in the host of the path, or fails the request. */
static bool
find(struct view *v, struct slice name, bool is_exchange, struct object *ret)
{
    char stored[STORED_NAME_BYTES + 1];
    const char *kind = is_exchange ? "exchange" : "queue";
    if (is_exchange && slice_equal_text(name, DEFAULT_EXCHANGE))
        name.size = 0;
    const struct queue *q =
        state_queue_by_name(v->state, virtual_host_store_name(v->host, name, is_exchange, stored));
    bool is_builtin = is_exchange && is_standard(name);
    *ret = (struct object){v->host, name, q};
    if (is_builtin ? !may_see_standard(v, v->host, name) : !view_may_see(v, stored))
        return view_fail(v, EXIT_DENIED, "the request requires the monitor permission on %s",
                         stored);
    return is_builtin || (q != NULL && is_in_path(v, object_of(v, q))) ||
           view_fail(v, EXIT_NOT_FOUND, "the vhost has no %s with this name", kind);
}

static void
put_host(struct view *v, const char *key, struct slice host)
{
    json_put_text(&v->w, key, host.size > 0 ? host : slice_from_text("/"));
}

/* --- Walks --- */

static struct name_walk
names_of(const struct view *v, enum name_index index, const char *prefix)
{
    return (struct name_walk){.broker = v->broker,
                              .index = index,
                              .prefix = slice_from_text(prefix),
                              .viewer = v->command->caller,
                              .permissions = ACCESS_ANY};
}

static void
set_prefix(char prefix[STORED_NAME_BYTES + 1], struct slice host, bool is_topic)
{
    (void)snprintf(prefix, STORED_NAME_BYTES + 1, "%s%.*s%s", is_topic ? TOPIC_NAME_PREFIX : "",
                   (int)host.size, (const char *)host.data, host.size > 0 ? "." : "");
}

/* Continues the request's walk with the number `phase`, if the earlier ones have finished. Sets
 * has_more if the walk needs another part. */
static void
walk(struct view *v, uint64_t phase, const struct walk *w)
{
    uint64_t *n = v->at.numbers;
    struct name_walk names = names_of(v, w->index, w->prefix);
    if (n[VIEW_PHASE] != phase)
        return;
    bool is_unfinished = n[VIEW_BINDINGS] > 0;
    names.omits_topics = w->omits_topics;
    names.at = (struct name_entry){.name = slice_from_text(v->at.name),
                                   .part = n[VIEW_PART] - is_unfinished};
    while (name_walk_next(&names)) {
        if (names.at.part != n[VIEW_PART] || !slice_equal_text(names.at.name, v->at.name))
            n[VIEW_BINDINGS] = 0;
        if (w->visit_cb(v, w, &names.at))
            n[VIEW_BINDINGS] = 0;
        if (!view_must_stop(v))
            continue;
        (void)snprintf(v->at.name, sizeof v->at.name, "%.*s", (int)names.at.name.size,
                       (const char *)names.at.name.data);
        n[VIEW_PART] = names.at.part;
        v->has_more = true;
        return;
    }
    n[VIEW_PHASE]++;
    n[VIEW_PART] = n[VIEW_BINDINGS] = 0;
    v->at.name[0] = '\0';
}

static bool
visit_object_cb(struct view *v, const struct walk *w, const struct name_entry *e)
{
    if (!is_visible(v, e->queue))
        return true;
    struct object o = object_of(v, e->queue);
    if (!is_in_path(v, o))
        return true;
    if (e->queue->topic == NULL && w->queue_cb != NULL)
        w->queue_cb(v, o);
    else if (e->queue->topic != NULL && w->exchange_cb != NULL &&
             !(is_standard(o.name) && slice_equal(o.host, v->host)))
        w->exchange_cb(v, o);
    return true;
}

/* Runs the callbacks of w for the visible objects in the host of the path, or in all hosts. Begins
 * with the standard exchanges of that host, or of "/". */
static void
walk_objects(struct view *v, struct walk w)
{
    w.visit_cb = visit_object_cb;
    w.omits_topics = w.exchange_cb == NULL;
    if (v->has_host)
        set_prefix(w.prefix, v->host, w.queue_cb == NULL);
    bool is_first_part = v->at.name[0] == '\0';
    for (const char *const *name = STANDARD_EXCHANGES; *name != NULL; name++)
        if (is_first_part && !w.omits_topics &&
            may_see_standard(v, v->host, slice_from_text(*name)))
            w.exchange_cb(v, (struct object){v->host, slice_from_text(*name), NULL});
    walk(v, 0, &w);
}

/* --- Queues --- */

static struct queue_sample
sample_of(const struct view *v, const struct queue *q)
{
    struct queue_sample sample = {0};
    work_charge(v->broker, 2 * WORK_DECISION_STEPS + WORK_VISIT_STEPS * q->subscription_count);
    sample_read_queue(&sample, v->state, v->broker, q, diagnostics_time_ms(v->command->node));
    return sample;
}

static void
put_counts(struct json_writer *w, uint64_t ready, uint64_t unacked)
{
    json_put_u64(w, "messages", ready + unacked);
    json_put_u64(w, "messages_ready", ready);
    json_put_u64(w, "messages_unacknowledged", unacked);
}

static void
put_rate(struct view *v, const char *key, const struct queue *q, enum flow flow)
{
    const struct monitored_queue *entry = monitor_find(v->monitor, q);
    if (entry == NULL)
        return;
    struct monitored_queue current = monitor_read(v->monitor, entry);
    if (!rates_has_rates(&current.rates))
        return;
    json_object_begin(&v->w, key);
    rates_put_rate(&v->w, "rate", rates_rate(&current.rates, flow));
    json_object_end(&v->w);
}

static void
put_declaration(struct view *v, struct object o)
{
    struct slice map = metadata_slice(o.queue != NULL ? o.queue->metadata : NULL);
    declared_put_text(&v->w, "name", o.name);
    put_host(v, "vhost", o.host);
    json_put_bool(&v->w, "durable",
                  !declared_exists(o.queue) || metadata_has(map, METADATA_DURABLE));
    json_put_bool(&v->w, "auto_delete", metadata_has(map, METADATA_AUTO_DELETE));
    declared_put_arguments(&v->w, map);
}

static void
put_queue(struct view *v, struct object o)
{
    const struct queue *q = o.queue;
    struct slice map = metadata_slice(q->metadata);
    struct queue_sample sample = sample_of(v, q);
    bool is_quorum = slice_equal_text(metadata_attribute(map, QUEUE_TYPE_ARGUMENT), "quorum");
    put_declaration(v, o);
    json_put_bool(&v->w, "exclusive", metadata_has(map, METADATA_EXCLUSIVE));
    json_put_string(&v->w, "type", is_quorum ? "quorum" : "classic");
    json_put_string(&v->w, "state", "running");
    json_put_u64(&v->w, "consumers", sample.consumers);
    put_counts(&v->w, sample.waiting + sample.lag, sample.in_flight);
    json_object_begin(&v->w, "message_stats");
    json_put_u64(&v->w, "publish", q->totals.received);
    put_rate(v, "publish_details", q, FLOW_IN);
    json_put_u64(&v->w, "deliver_get", q->totals.delivered);
    json_put_u64(&v->w, "ack", q->totals.acked);
    put_rate(v, "ack_details", q, FLOW_OUT);
    json_object_end(&v->w);
}

static void
list_queue_cb(struct view *v, struct object o)
{
    if (!view_begin_row(v, o.name))
        return;
    put_queue(v, o);
    view_end_object(v);
}

void
view_queues(struct view *v)
{
    walk_objects(v, (struct walk){.queue_cb = list_queue_cb});
    view_end_list(v);
}

void
view_queue(struct view *v)
{
    struct object o;
    if (!find(v, v->args[0], false, &o))
        return;
    view_begin_object(v);
    put_queue(v, o);
    view_end_object(v);
}

/* --- Exchanges --- */

static void
put_exchange(struct view *v, struct object o)
{
    if (is_standard(o.name))
        o.queue = NULL;
    struct slice map = metadata_slice(o.queue != NULL ? o.queue->metadata : NULL);
    enum routing_type implied = o.queue != NULL    ? ROUTING_PATTERN
                                : o.name.size == 0 ? ROUTING_DIRECT
                                                   : routing_standard_type(o.name);
    struct slice type = metadata_attribute(map, METADATA_ROUTING_TYPE);
    put_declaration(v, o);
    json_put_text(&v->w, "type",
                  type.size > 0 ? type : slice_from_text(routing_type_name(implied)));
    json_put_bool(&v->w, "internal", metadata_has(map, METADATA_INTERNAL));
}

static void
list_exchange_cb(struct view *v, struct object o)
{
    if (!view_begin_row(v, o.name))
        return;
    put_exchange(v, o);
    view_end_object(v);
}

void
view_exchanges(struct view *v)
{
    walk_objects(v, (struct walk){.exchange_cb = list_exchange_cb});
    view_end_list(v);
}

void
view_exchange(struct view *v)
{
    struct object o;
    if (!find(v, v->args[0], true, &o))
        return;
    view_begin_object(v);
    put_exchange(v, o);
    view_end_object(v);
}

/* --- Bindings --- */

static void
list_binding(struct view *v, struct binding_ends ends, struct binding binding)
{
    const struct object *to = &ends.destination;
    work_charge(v->broker, WORK_VISIT_STEPS);
    if (!view_begin_row(v, slice_of("", 0)))
        return;
    declared_put_text(&v->w, "source", ends.source.name);
    put_host(v, "vhost", ends.source.host);
    declared_put_text(&v->w, "destination",
                      slice_equal(to->host, ends.source.host)
                          ? to->name
                          : name_plain(slice_from_text(to->queue->name)));
    json_put_string(&v->w, "destination_type", to->queue->topic != NULL ? "exchange" : "queue");
    declared_put_text(&v->w, "routing_key", binding.key);
    json_put_raw(&v->w, "arguments", slice_of("", 0));
    declared_format_arguments(v->w.out, binding.arguments);
    view_end_object(v);
}

static void
list_default_binding_cb(struct view *v, struct object o)
{
    list_binding(v, (struct binding_ends){{o.host, slice_of("", 0), NULL}, o},
                 (struct binding){o.name, slice_of("", 0)});
}

static bool
is_end(struct object wanted, const struct queue *q)
{
    return wanted.name.data == NULL || wanted.queue == q;
}

/* A binding reveals both of its ends, so the caller must see both. */
static bool
visit_subscription_cb(struct view *v, const struct walk *w, const struct name_entry *e)
{
    const struct subscription *sub = e->subscription;
    const struct queue *to = subscription_receiver(sub);
    uint64_t *listed = &v->at.numbers[VIEW_BINDINGS];
    struct binding binding;
    if (sub->fields.options.language != FILTER_BINDINGS || !is_end(w->ends.source, sub->topic) ||
        !is_end(w->ends.destination, to) || !is_visible(v, sub->topic) || !is_visible(v, to))
        return true;
    struct binding_ends ends = {object_of(v, sub->topic), object_of(v, to)};
    struct slice rest = bindings_list(sub->fields.options.filter);
    bool is_listed = w->ends.destination.queue != NULL || is_in_path(v, ends.source);
    for (uint64_t i = 0; is_listed && bindings_next(&rest, &binding); i++) {
        if (i < *listed)
            continue;
        list_binding(v, ends, binding);
        *listed = i + 1;
        if (view_must_stop(v))
            return false;
    }
    return true;
}

static void
list_bindings(struct view *v, struct binding_ends ends)
{
    struct walk w = {
        .index = NAMES_OF_SUBSCRIPTIONS, .visit_cb = visit_subscription_cb, .ends = ends};
    const struct queue *to = ends.destination.queue;
    bool has_default = ends.source.name.size == 0;
    if (has_default && ends.destination.name.data == NULL) {
        walk_objects(v, (struct walk){.queue_cb = list_default_binding_cb});
    } else if (v->at.numbers[VIEW_PHASE] == 0) {
        if (has_default && to != NULL)
            list_default_binding_cb(v, ends.destination);
        v->at.numbers[VIEW_PHASE]++;
    }
    (void)snprintf(w.prefix, sizeof w.prefix, "%s", to != NULL ? to->name : "");
    walk(v, 1, &w);
    view_end_list(v);
}

void
view_bindings(struct view *v)
{
    list_bindings(v, (struct binding_ends){0});
}

void
view_queue_bindings(struct view *v)
{
    struct binding_ends ends = {0};
    if (find(v, v->args[0], false, &ends.destination))
        list_bindings(v, ends);
}

void
view_source_bindings(struct view *v)
{
    struct binding_ends ends = {0};
    if (find(v, v->args[0], true, &ends.source))
        list_bindings(v, ends);
}

void
view_bindings_to_queue(struct view *v)
{
    struct binding_ends ends;
    if (find(v, v->args[0], true, &ends.source) && find(v, v->args[1], false, &ends.destination))
        list_bindings(v, ends);
}

/* --- Overview --- */

static void
count_exchange_cb(struct view *v, struct object o)
{
    (void)o;
    v->at.numbers[VIEW_EXCHANGES]++;
}

static void
count_queue_cb(struct view *v, struct object o)
{
    struct queue_sample sample = sample_of(v, o.queue);
    v->at.numbers[VIEW_QUEUES]++;
    v->at.numbers[VIEW_CONSUMERS] += sample.consumers;
    v->at.numbers[VIEW_READY] += sample.waiting + sample.lag;
    v->at.numbers[VIEW_UNACKED] += sample.in_flight;
}

void
view_overview(struct view *v)
{
    const struct cluster_sample *cluster = &v->monitor->cluster;
    const uint64_t *n = v->at.numbers;
    uint64_t connections = 0;
    walk_objects(v, (struct walk){.queue_cb = count_queue_cb, .exchange_cb = count_exchange_cb});
    if (v->has_more)
        return;
    for (uint32_t i = 0; i < cluster->node_count; i++)
        connections += cluster->nodes[i].health[HEALTH_CONNECTIONS];
    view_begin_object(v);
    json_put_string(&v->w, "product_name", "Holdfast");
    json_put_string(&v->w, "product_version", version_text());
    json_put_string(&v->w, "cluster_name", v->command->node->config->cluster_name);
    json_object_begin(&v->w, "object_totals");
    json_put_u64(&v->w, "queues", n[VIEW_QUEUES]);
    json_put_u64(&v->w, "exchanges", n[VIEW_EXCHANGES]);
    json_put_u64(&v->w, "consumers", n[VIEW_CONSUMERS]);
    if (view_may_see_cluster(v))
        json_put_u64(&v->w, "connections", connections);
    json_object_end(&v->w);
    json_object_begin(&v->w, "queue_totals");
    put_counts(&v->w, n[VIEW_READY], n[VIEW_UNACKED]);
    json_object_end(&v->w);
    view_end_object(v);
}
