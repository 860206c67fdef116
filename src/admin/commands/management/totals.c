/* Shows the figures of a queue, and their sums for the overview and for each virtual host. */
#include "admin/commands/management/walk.h"
#include "admin/commands/policy.h"
#include "base/mem.h"
#include "base/version.h"
#include "broker/core/work.h"
#include "diagnostics/policies.h"
#include "queue/message/keys.h"

#include <stdio.h>

#define RATE_UNITS 1000 /* See VIEW_PUBLISH_RATE. */
#define PART_HOSTS 256

/* --- Figures --- */

/* Adds the figures of q to n, which has VIEW_NUMBERS elements. */
static void
add_queue(const struct view *v, uint64_t *n, const struct queue *q)
{
    const struct monitored_queue *entry = monitor_find(v->monitor, q);
    struct queue_sample sample = {0};
    uint64_t now_ms = diagnostics_time_ms(v->command->node);
    work_charge(v->broker, 2 * WORK_DECISION_STEPS + WORK_VISIT_STEPS * q->subscription_count);
    sample_read_queue(&sample, v->state, v->broker, q, now_ms);
    n[VIEW_QUEUES]++;
    n[VIEW_CONSUMERS] += sample.consumers;
    /* An autoscaler must not add workers for messages that wait for their keys or for a hold. */
    uint64_t startable = keys_count_startable(q, now_ms);
    struct queue_live live;
    broker_queue_live(v->broker, q, &live);
    if (live.held_until_ms == 0)
        n[VIEW_READY] += startable < sample.waiting ? startable : sample.waiting + sample.lag;
    n[VIEW_UNACKED] += sample.in_flight;
    n[VIEW_PUBLISHED] += q->totals.received;
    n[VIEW_DELIVERED] += q->totals.delivered;
    n[VIEW_REDELIVERED] += q->totals.redelivered;
    n[VIEW_ACKED] += q->totals.acked;
    if (entry == NULL)
        return;
    struct monitored_queue current = monitor_read(v->monitor, entry);
    if (!rates_has_rates(&current.rates))
        return;
    n[VIEW_RATED]++;
    n[VIEW_PUBLISH_RATE] += (uint64_t)(RATE_UNITS * rates_rate(&current.rates, FLOW_IN));
    n[VIEW_ACK_RATE] += (uint64_t)(RATE_UNITS * rates_rate(&current.rates, FLOW_OUT));
}

static void
put_counts(struct json_writer *w, const uint64_t *n)
{
    json_put_u64(w, "messages", n[VIEW_READY] + n[VIEW_UNACKED]);
    json_put_u64(w, "messages_ready", n[VIEW_READY]);
    json_put_u64(w, "messages_unacknowledged", n[VIEW_UNACKED]);
}

static void
put_rate(struct json_writer *w, const char *key, const uint64_t *n, enum view_number rate)
{
    if (n[VIEW_RATED] == 0)
        return;
    json_object_begin(w, key);
    rates_put_rate(w, "rate", (double)n[rate] / RATE_UNITS);
    json_object_end(w);
}

static void
put_counters(struct json_writer *w, const uint64_t *n)
{
    json_object_begin(w, "message_stats");
    json_put_u64(w, "publish", n[VIEW_PUBLISHED]);
    put_rate(w, "publish_details", n, VIEW_PUBLISH_RATE);
    json_put_u64(w, "deliver_get", n[VIEW_DELIVERED]);
    json_put_u64(w, "redeliver", n[VIEW_REDELIVERED]);
    json_put_u64(w, "ack", n[VIEW_ACKED]);
    put_rate(w, "ack_details", n, VIEW_ACK_RATE);
    json_object_end(w);
}

void
view_put_figures(struct view *v, const struct queue *q)
{
    uint64_t n[VIEW_NUMBERS] = {0};
    add_queue(v, n, q);
    json_put_u64(&v->w, "consumers", n[VIEW_CONSUMERS]);
    put_counts(&v->w, n);
    put_counters(&v->w, n);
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
    add_queue(v, v->at.numbers, o.queue);
}

static uint64_t
sum_of_nodes(const struct cluster_sample *c, enum health health)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < c->node_count; i++)
        sum += c->nodes[i].health[health];
    return sum;
}

void
view_overview(struct view *v)
{
    const struct cluster_sample *cluster = &v->monitor->cluster;
    uint64_t *n = v->at.numbers;
    view_walk_objects(v,
                      (struct walk){.queue_cb = count_queue_cb, .exchange_cb = count_exchange_cb});
    if (v->has_more)
        return;
    view_begin_object(v);
    json_put_string(&v->w, "product_name", "Holdfast");
    json_put_string(&v->w, "product_version", version_text());
    json_put_string(&v->w, "rabbitmq_version", version_text());
    json_put_string(&v->w, "management_version", version_text());
    json_put_string(&v->w, "cluster_name", v->command->node->config->cluster_name);
    json_put_string(&v->w, "cluster_id", command_cluster_id(v->command).text);
    view_put_node_name(v, "node", cluster->node);
    if (view_may_see_cluster(v))
        view_put_listeners(v);
    json_object_begin(&v->w, "object_totals");
    json_put_u64(&v->w, "queues", n[VIEW_QUEUES]);
    json_put_u64(&v->w, "exchanges", n[VIEW_EXCHANGES]);
    json_put_u64(&v->w, "consumers", n[VIEW_CONSUMERS]);
    if (view_may_see_cluster(v)) {
        json_put_u64(&v->w, "connections", sum_of_nodes(cluster, HEALTH_CLIENTS));
        json_put_u64(&v->w, "channels", sum_of_nodes(cluster, HEALTH_CHANNELS));
        n[VIEW_PUBLISHED] += v->monitor->deleted.received;
        n[VIEW_DELIVERED] += v->monitor->deleted.delivered;
        n[VIEW_REDELIVERED] += v->monitor->deleted.redelivered;
        n[VIEW_ACKED] += v->monitor->deleted.acked;
    }
    json_object_end(&v->w);
    json_object_begin(&v->w, "queue_totals");
    put_counts(&v->w, n);
    json_object_end(&v->w);
    put_counters(&v->w, n);
    view_end_object(v);
}

/* --- Virtual hosts --- */

/* The hosts of one part of the list. The default host has names among all others, so each part
 * walks over all objects, and keeps the first hosts after the one in its position. This is the
 * command's context while the walk takes several turns. */
struct hosts {
    struct view_position walked;
    char after[STORED_NAME_BYTES + 1];
    bool has_more;
    size_t count;
    struct host_row {
        char name[VIRTUAL_HOST_BYTES + 2]; /* Begins with "/", so that the default host is first. */
        uint64_t numbers[VIEW_NUMBERS];
    } rows[PART_HOSTS];
};

/* Returns the row of a host, which it adds if necessary. Returns NULL if the host belongs to
 * another part. */
static struct host_row *
add_host(const struct view *v, struct slice host)
{
    struct hosts *h = v->command->context;
    struct host_row row = {.name = ""};
    size_t low = 0, high = h->count;
    (void)snprintf(row.name, sizeof row.name, "/%.*s", (int)host.size, (const char *)host.data);
    if (strcmp(row.name, h->after) <= 0)
        return NULL;
    while (low < high) {
        size_t middle = (low + high) / 2;
        int order = strcmp(row.name, h->rows[middle].name);
        if (order == 0)
            return &h->rows[middle];
        if (order < 0)
            high = middle;
        else
            low = middle + 1;
    }
    h->has_more |= h->count == PART_HOSTS;
    if (low == PART_HOSTS)
        return NULL;
    h->count += h->count < PART_HOSTS;
    memmove(&h->rows[low + 1], &h->rows[low], (h->count - low - 1) * sizeof row);
    work_charge(v->broker, (h->count - low) * sizeof row / WORK_STEP_BYTES);
    h->rows[low] = row;
    return &h->rows[low];
}

static void
add_queue_cb(struct view *v, struct object o)
{
    struct host_row *row = add_host(v, o.host);
    if (row != NULL)
        add_queue(v, row->numbers, o.queue);
}

/* Every host has the standard exchanges, but only "/" exists without an object of its own. */
static void
add_exchange_cb(struct view *v, struct object o)
{
    struct host_row *row = o.queue != NULL || o.host.size == 0 ? add_host(v, o.host) : NULL;
    if (row != NULL && o.queue != NULL)
        row->numbers[VIEW_EXCHANGES]++;
}

/* Adds the hosts that are stored or have policies. */
static void
add_stored(struct view *v)
{
    for (const struct stored_policy *p = NULL; (p = policy_next(v->state, p)) != NULL;) {
        struct slice host = p->fields.host;
        work_charge(v->broker, WORK_VISIT_STEPS);
        if ((!v->has_host || slice_equal(host, v->host)) &&
            caller_has_host(v->command, ACCESS_ANY, host))
            (void)add_host(v, host);
    }
}

/* Continues the walk. Returns NULL if it has passed the command on to a later turn. */
static struct hosts *
find_hosts(struct view *v)
{
    const struct view_position listed = v->at;
    struct hosts *h = v->command->context;
    if (h == NULL) {
        h = v->command->context = mem_calloc(1, sizeof *h);
        memcpy(h->after, listed.name, sizeof h->after);
        add_stored(v);
    }
    v->at = h->walked;
    view_walk_objects(v, (struct walk){.queue_cb = add_queue_cb, .exchange_cb = add_exchange_cb});
    h->walked = v->at;
    v->at = listed;
    if (!v->has_more)
        return h;
    v->is_detached = true;
    command_yield(v->command);
    return NULL;
}

bool
view_search_host(struct view *v, bool *ret_has_objects)
{
    const struct hosts *h = find_hosts(v);
    if (h != NULL)
        *ret_has_objects = h->rows[0].numbers[VIEW_QUEUES] + h->rows[0].numbers[VIEW_EXCHANGES] > 0;
    return h != NULL;
}

static struct slice
host_of(const struct host_row *row)
{
    return slice_from_text(row->name + 1);
}

static void
put_metadata(struct json_writer *w, const struct json_node *details, bool is_quorum)
{
    const struct json_node *tags = json_tree_get(details, "tags");
    json_put_string(w, "description", json_tree_get(details, "description")->text);
    json_put_tree(w, "tags",
                  tags->type == JSON_ARRAY ? tags : &(struct json_node){.type = JSON_ARRAY});
    json_put_string(w, "default_queue_type", is_quorum ? "quorum" : "classic");
}

/* RabbitMQ has these members twice, and tools differ in which they read. */
static void
put_definition(struct view *v, struct slice host)
{
    const struct stored_policy *p =
        policy_find(v->state, POLICY_OF_HOST, host, slice_from_text(""));
    bool is_quorum = policy_defaults_to_quorum(v->state, host);
    struct json_node details = {0};
    if (p != NULL)
        policy_parse_details(&p->fields, &details);
    put_metadata(&v->w, &details, is_quorum);
    json_object_begin(&v->w, "metadata");
    put_metadata(&v->w, &details, is_quorum);
    json_object_end(&v->w);
    json_put_bool(&v->w, "tracing", json_tree_get(&details, "tracing")->type == JSON_TRUE);
    json_tree_fini(&details);
}

static void
put_row(struct view *v, const struct host_row *row)
{
    const struct cluster_sample *c = &v->monitor->cluster;
    char name[NODE_NAME_BYTES];
    view_put_host(v, "name", host_of(row));
    put_definition(v, host_of(row));
    put_counts(&v->w, row->numbers);
    put_counters(&v->w, row->numbers);
    if (!view_may_see_cluster(v))
        return;
    json_object_begin(&v->w, "cluster_state");
    for (const struct node_sample *n = c->nodes; n < c->nodes + c->node_count; n++)
        json_put_string(&v->w, view_node_name(name, n->id),
                        n->is_connected ? "running" : "nodedown");
    json_object_end(&v->w);
}

void
view_hosts(struct view *v)
{
    const struct hosts *h = find_hosts(v);
    if (h == NULL)
        return;
    for (const struct host_row *row = h->rows; row < h->rows + h->count; row++) {
        memcpy(v->at.name, row->name, sizeof row->name);
        if (!view_begin_row(v, slice_from_text(view_spell_host(v, host_of(row)).text)))
            continue;
        put_row(v, row);
        view_end_object(v);
    }
    v->has_more = h->has_more;
    view_end_list(v);
}

void
view_host(struct view *v)
{
    const struct hosts *h = find_hosts(v);
    if (h == NULL)
        return;
    if (h->count == 0) {
        view_fail(v, EXIT_NOT_FOUND, "the vhost has not been created, and has no objects");
        return;
    }
    view_begin_object(v);
    put_row(v, &h->rows[0]);
    view_end_object(v);
}
