/* Shows the nodes and answers the health checks of RabbitMQ's management API.
 *
 * Every access key may run a check, so the reason for a failure names no other node. A failure has
 * the exit code EXIT_NO_LEADER, which the admin port sends as status 503. */
#include "admin/authz.h"
#include "admin/commands/management/view.h"
#include "base/mem.h"
#include "base/text/split.h"
#include "base/text/text.h"
#include "config/memory_budget.h"
#include "metrics/metrics.h"

#include <inttypes.h>
#include <stdio.h>

#define UNIT_DAY_MS (24 * HOUR_MS)

/* --- Nodes --- */

static bool
is_running(const struct view *v, const struct node_sample *n)
{
    return n->is_connected || n->id == v->monitor->cluster.node;
}

/* The leader decides about every publish, so the alarms of the queues count as its own. */
static bool
has_alarm(const struct view *v, const struct node_sample *n, enum alarm alarm)
{
    return n->health[alarm == ALARM_DISK ? HEALTH_DISK_FULL : HEALTH_MEMORY_PRESSURE] != 0 ||
           (n->id == v->monitor->cluster.node && v->monitor->alarms[alarm] > 0);
}

const char *
view_node_name(char out[NODE_NAME_BYTES], uint64_t id)
{
    (void)snprintf(out, NODE_NAME_BYTES, "holdfast@node%" PRIu64, id);
    return out;
}

void
view_put_node_name(struct view *v, const char *key, uint64_t id)
{
    char name[NODE_NAME_BYTES];
    json_put_string(&v->w, key, view_node_name(name, id));
}

static void
put_known(struct view *v, const char *key, uint64_t value)
{
    if (value != 0)
        json_put_u64(&v->w, key, value);
}

/* "partitions" lists the nodes whose state has diverged, which replication with Raft rules out. */
static void
put_node(struct view *v, const struct node_sample *n)
{
    view_put_node_name(v, "name", n->id);
    json_put_string(&v->w, "type", "disc");
    json_put_bool(&v->w, "running", is_running(v, n));
    json_put_raw(&v->w, "partitions", slice_from_text("[]"));
    if (!is_running(v, n) || n->health[HEALTH_MEMORY_BYTES] == 0)
        return;
    char pid[24]; /* RabbitMQ reports it as a string. */
    (void)snprintf(pid, sizeof pid, "%" PRIu64, n->health[HEALTH_PID]);
    json_put_string(&v->w, "os_pid", pid);
    put_known(v, "uptime", n->health[HEALTH_UPTIME_MS]);
    put_known(v, "mem_used", n->health[HEALTH_RESIDENT_BYTES]);
    put_known(v, "mem_limit", memory_pressure_bytes(n->health[HEALTH_MEMORY_BYTES]));
    json_put_bool(&v->w, "mem_alarm", has_alarm(v, n, ALARM_MEMORY));
    if (n->health[HEALTH_DISK_BYTES] != 0)
        json_put_u64(&v->w, "disk_free", n->health[HEALTH_DISK_FREE_BYTES]);
    json_put_bool(&v->w, "disk_free_alarm", has_alarm(v, n, ALARM_DISK));
    put_known(v, "fd_used", n->health[HEALTH_OPEN_FDS]);
    put_known(v, "fd_total", n->health[HEALTH_MAX_FDS]);
}

void
view_nodes(struct view *v)
{
    const struct cluster_sample *c = &v->monitor->cluster;
    char name[NODE_NAME_BYTES];
    if (!view_require_cluster(v))
        return;
    for (const struct node_sample *n = c->nodes; n < c->nodes + c->node_count; n++) {
        if (!view_begin_row(v, slice_from_text(view_node_name(name, n->id))))
            continue;
        put_node(v, n);
        view_end_object(v);
    }
    view_end_list(v);
}

/* Returns true if the text after the "@" of a name is "nodeID", or the first label of the node's
 * address. Nagios' checks ask for "rabbit@" and the first label of the host that they connect to. */
static bool
is_named(const struct node_sample *n, struct slice name)
{
    char buffer[NODE_NAME_BYTES];
    struct slice own = slice_from_text(view_node_name(buffer, n->id));
    (void)split_next(&own, '@');
    if (!slice_skip_prefix(&name, "holdfast@") && !slice_skip_prefix(&name, "rabbit@"))
        return false;
    return slice_equal(name, own) ||
           slice_equal(name, slice_of(n->address, strcspn(n->address, ".:")));
}

/* Returns the only node that has the name in the path. Otherwise fails the request. */
static const struct node_sample *
find_node(struct view *v)
{
    const struct cluster_sample *c = &v->monitor->cluster;
    const struct node_sample *found = NULL;
    unsigned count = 0;
    if (!view_require_cluster(v))
        return NULL;
    for (const struct node_sample *n = c->nodes; n < c->nodes + c->node_count; n++) {
        if (!is_named(n, v->args[0]))
            continue;
        found = n;
        count++;
    }
    if (count == 1)
        return found;
    view_fail(v, EXIT_NOT_FOUND, "no single node has this name: node 1 is holdfast@node1");
    return NULL;
}

void
view_node(struct view *v)
{
    const struct node_sample *n = find_node(v);
    if (n == NULL)
        return;
    view_begin_object(v);
    put_node(v, n);
    view_end_object(v);
}

void
view_node_memory(struct view *v)
{
    const struct node_sample *n = find_node(v);
    if (n == NULL)
        return;
    view_begin_object(v);
    if (n->health[HEALTH_RESIDENT_BYTES] != 0) {
        json_object_begin(&v->w, "memory");
        json_put_string(&v->w, "strategy", "rss");
        json_object_begin(&v->w, "total");
        json_put_u64(&v->w, "rss", n->health[HEALTH_RESIDENT_BYTES]);
        json_object_end(&v->w);
        json_object_end(&v->w);
    }
    view_end_object(v);
}

void
view_put_listeners(struct view *v)
{
    static const char *const protocols[LISTENER_COUNT] = {
        [LISTENER_AMQP] = "amqp",         [LISTENER_AMQP_ANONYMOUS] = "amqp",
        [LISTENER_AMQP_TLS] = "amqp/ssl", [LISTENER_MANAGEMENT] = "http",
        [LISTENER_ADMIN] = "https",
    };
    const struct config *config = v->command->node->config;
    json_array_begin(&v->w, "listeners");
    for (enum listener_id id = 0; id < LISTENER_COUNT; id++) {
        for (size_t i = 0; protocols[id] != NULL && i < config->listen[id].count; i++) {
            const char *colon = strrchr(config->listen[id].addresses[i], ':');
            uint64_t port;
            if (colon == NULL || !decimal_parse(slice_from_text(colon + 1), UINT16_MAX, &port))
                continue;
            json_object_begin(&v->w, NULL);
            view_put_node_name(v, "node", config->node_id);
            json_put_string(&v->w, "protocol", protocols[id]);
            put_known(v, "port", port);
            json_object_end(&v->w);
        }
    }
    json_array_end(&v->w);
}

/* --- Health checks --- */

/* Passes the check if `failure` is NULL. */
static void
report(struct view *v, const char *failure)
{
    if (failure != NULL) {
        view_fail(v, EXIT_NO_LEADER, "%s", failure);
        return;
    }
    view_begin_object(v);
    json_put_string(&v->w, "status", "ok");
    view_end_object(v);
}

static const struct node_sample *
own_sample(const struct view *v)
{
    static const struct node_sample unlisted;
    const struct cluster_sample *c = &v->monitor->cluster;
    for (const struct node_sample *n = c->nodes; n < c->nodes + c->node_count; n++)
        if (n->id == c->node)
            return n;
    return &unlisted;
}

static const char *
alarm_of(const struct view *v, const struct node_sample *n)
{
    return has_alarm(v, n, ALARM_DISK)     ? "a node is short of disk space"
           : has_alarm(v, n, ALARM_MEMORY) ? "a node is short of memory"
                                           : NULL;
}

void
view_alarms(struct view *v)
{
    const struct cluster_sample *c = &v->monitor->cluster;
    const char *alarm = NULL;
    for (const struct node_sample *n = c->nodes; n < c->nodes + c->node_count && alarm == NULL; n++)
        alarm = is_running(v, n) ? alarm_of(v, n) : NULL;
    report(v, alarm);
}

void
view_local_alarms(struct view *v)
{
    report(v, alarm_of(v, own_sample(v)));
}

void
view_readiness(struct view *v)
{
    struct metrics *m = mem_calloc(1, sizeof *m);
    metrics_collect(v->command->node, m);
    const char *reason = metrics_not_ready(m);
    report(v, reason == NULL || view_may_see_cluster(v) ? reason : "this node is not ready");
    metrics_free(m);
}

/* A cluster of one node passes, as in RabbitMQ. A recovering voter helps to commit, so it is missed
 * only if the leader stops. */
void
view_quorum(struct view *v)
{
    const struct cluster_sample *c = &v->monitor->cluster;
    bool is_critical = c->voters > 1 && own_sample(v)->is_voter &&
                       c->voters_connected - c->voters_recovering <= c->voters / 2 + 1;
    report(v, is_critical ? "the cluster has no quorum without this node" : NULL);
}

void
view_port(struct view *v)
{
    const struct config_listen *listen = v->command->node->config->listen;
    bool is_found = false;
    for (enum listener_id id = 0; id < LISTENER_COUNT; id++) {
        for (size_t i = 0; i < listen[id].count; i++) {
            const char *colon = strrchr(listen[id].addresses[i], ':');
            is_found |= colon != NULL && slice_equal_text(v->args[0], colon + 1);
        }
    }
    report(v, is_found ? NULL : "this node has no listener on the port");
}

void
view_protocol(struct view *v)
{
    static const struct {
        const char *name;
        enum listener_id id;
    } protocols[] = {
        {"amqp", LISTENER_AMQP},         {"amqp", LISTENER_AMQP_ANONYMOUS},
        {"amqp091", LISTENER_AMQP},      {"amqp091", LISTENER_AMQP_ANONYMOUS},
        {"amqp10", LISTENER_AMQP},       {"amqp10", LISTENER_AMQP_ANONYMOUS},
        {"amqp/ssl", LISTENER_AMQP_TLS}, {"amqps", LISTENER_AMQP_TLS},
        {"http", LISTENER_MANAGEMENT},   {"https", LISTENER_ADMIN},
    };
    bool is_found = false;
    for (size_t i = 0; i < sizeof protocols / sizeof protocols[0]; i++)
        is_found |= slice_equal_text(v->args[0], protocols[i].name) &&
                    v->command->node->config->listen[protocols[i].id].count > 0;
    report(v, is_found ? NULL : "this node has no listener for the protocol");
}

void
view_certificates(struct view *v)
{
    const uint64_t *health = own_sample(v)->health;
    uint64_t count, days = slice_equal_text(v->args[1], "days")     ? 1
                           : slice_equal_text(v->args[1], "weeks")  ? 7
                           : slice_equal_text(v->args[1], "months") ? 30
                           : slice_equal_text(v->args[1], "years")  ? 365
                                                                    : 0;
    if (days == 0 || !decimal_parse(v->args[0], UINT16_MAX, &count)) {
        view_fail(v, EXIT_USAGE,
                  "the path must end with a number and days, weeks, months or years");
        return;
    }
    uint64_t until_ms = node_wall_ms() + count * days * UNIT_DAY_MS;
    bool expires = false;
    for (enum health h = HEALTH_CLIENT_CERTIFICATE_MS; h <= HEALTH_CLUSTER_CERTIFICATE_MS; h++)
        expires |= health[h] != 0 && health[h] < until_ms;
    report(v, expires ? "a certificate of this node expires within that time" : NULL);
}
