/* Implements the read-only commands behind the console and `holdfastctl problems`. See
 * holdfast-diagnostics(7). This file parses arguments and checks permissions, and
 * src/diagnostics writes the replies.
 *
 * Commands that return messages first wait for a barrier, which is a log entry whose
 * commit proves that this node is still the leader. Commands that return statistics
 * reply immediately, because they are polled every second and each barrier would add to
 * the log. */
#include "admin/authz.h"
#include "admin/commands/messages/bulk.h"
#include "admin/commands/messages/forwarded.h"
#include "admin/commands/settings.h"
#include "admin/commands/table.h"
#include "admin/commands/tags.h"
#include "admin/commands/task.h"
#include "admin/commands/trash/outlook.h"
#include "base/mem.h"
#include "base/text/quantity.h"
#include "base/text/rate.h"
#include "broker/backlog/scan.h"
#include "broker/core/audit.h"
#include "broker/core/dead_letters.h"
#include "broker/core/message_history.h"
#include "broker/core/work.h"
#include "broker/lifecycle/declare.h"
#include "broker/lifecycle/name_walk.h"
#include "cluster/address.h"
#include "diagnostics/browse.h"
#include "diagnostics/consumers.h"
#include "diagnostics/dead_route.h"
#include "diagnostics/declared.h"
#include "diagnostics/policies.h"
#include "diagnostics/ranking.h"
#include "diagnostics/report.h"
#include "diagnostics/waits.h"
#include "node/certificates.h"
#include "node/members.h"
#include "queue/message/bulk.h"
#include "queue/senders.h"
#include "queue/topic/subscription.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define TASKS_LISTED   20
/* The time for which a task remains listed after it ends. */
#define TASK_LISTED_MS (10 * MINUTE_MS)
#define EVENTS_LISTED  5
#define ALSO_IN_LISTED 100
#define HELP_COLUMNS   76

static bool
sees_cb(const void *command, const struct queue *q)
{
    return caller_may_see(command, q);
}

static bool
sees_subscription_cb(const void *command, const struct subscription *sub)
{
    return caller_may_see_subscription(command, sub);
}

static bool
reads_cb(const void *command, const struct queue *q)
{
    return caller_has(command, ACCESS_TO_READ, q->name);
}

/* Creates a report and opens the reply's JSON object. */
static struct report
begin(struct command *command)
{
    struct node *n = command->node;
    struct report r = {
        .monitor = diagnostics_monitor(n),
        .state = replica_state(n->replica),
        .broker = replica_broker(n->replica),
        .now_ms = diagnostics_time_ms(n),
        .can_see_nodes = caller_has(command, ACCESS_TO_SEE, ALL_NAMES),
        .can_see_cb = sees_cb,
        .can_read_cb = reads_cb,
        .can_see_subscription_cb = sees_subscription_cb,
        .ctx = command,
    };
    r.w = command_begin_json(command);
    json_put_u64(&r.w, "at_ms", r.now_ms);
    return r;
}

static void
put_source(struct report *r)
{
    const struct cluster_sample *c = &r->monitor->cluster;
    json_put_u64(&r->w, "node", c->node);
    json_put_u64(&r->w, "leader", c->is_serving ? c->node : 0);
    if (c->is_serving)
        json_put_u64(&r->w, "measured_since_ms", r->monitor->since_ms);
}

/* --- Tasks --- */

/* Adds a queue's tasks to the ranking. Running tasks rank first, followed by the
 * newest. */
static void
rank_tasks(struct ranking *ranking, const struct queue *q, uint64_t ended_after_ms)
{
    const struct queue_task *task;
    for (uint32_t age = 0; (task = task_by_age(q, age)) != NULL; age++) {
        bool is_running = task->state == TASK_RUNNING;
        uint64_t score = (uint64_t)is_running << 63 | task->started_ms;
        if (task->kind != TASK_DRY_REPLAY && (is_running || task->ended_ms > ended_after_ms))
            ranking_offer(ranking,
                          (struct ranked){.score = score, .queue = q->number, .part = age});
    }
}

static void
put_tasks(struct command *command, struct json_writer *w, const struct ranking *ranking)
{
    json_array_begin(w, "tasks");
    for (uint32_t i = 0; i < ranking->count; i++) {
        const struct queue *q = state_queue(command_state(command), ranking->top[i].queue);
        const struct queue_task *task = task_by_age(q, ranking->top[i].part);
        if (caller_may_see_task(command, q, task))
            command_put_task(command, w, NULL, q, task);
    }
    json_array_end(w);
    bytes_clear(&command->text); /* These replies have no text form. */
}

static void
put_recent_tasks(struct command *command, struct report *r)
{
    struct ranking ranking = {.max = TASKS_LISTED};
    uint64_t after_ms = r->now_ms - TASK_LISTED_MS;
    for (uint32_t i = 0; i < r->survey->tasks.count; i++) {
        const struct queue *q = report_visible_queue(r, r->survey->tasks.top[i].queue);
        if (q != NULL)
            rank_tasks(&ranking, q, after_ms);
    }
    put_tasks(command, &r->w, &ranking);
}

/* --- The cluster --- */

/* Advances the command's survey of all queues. If it is not complete, yields the command and
 * returns false. */
static bool
has_surveyed(struct command *command, struct report *r, const char *match)
{
    if (command->context == NULL)
        command->context = mem_calloc(1, sizeof(struct survey));
    r->survey = command->context;
    /* A new leader must first have visited every queue. */
    if (r->monitor->at_ms != 0 && report_survey(r, match))
        return true;
    command_yield(command);
    return false;
}

/* Writes the fields of the cluster overview that require a pass over all queues. They
 * depend only on the caller's permissions, the host and the name filter `match`. They
 * are therefore cached for each such combination in the health monitor. Returns false if
 * the command has yielded. */
static bool
put_monitored(struct command *command, struct report *r, const char *match)
{
    struct cache *cache = &command->node->diagnostics.monitor.cache;
    struct bytes *json = &command->json;
    struct bytes words = {0};
    size_t start = json->size;
    bytes_put_u8(&words, command->caller != NULL);
    bytes_put_block(&words, slice_from_text(match));
    bytes_put_block(&words,
                    r->only_host != NULL ? virtual_host_text(*r->only_host) : slice_from_text(""));
    if (command->caller != NULL)
        access_rules_format(command->caller, &words);
    struct slice cache_key = slice_of(words.data, words.size);
    struct slice reply = cache_find(cache, cache_key);
    bool is_done = reply.size > 0 || has_surveyed(command, r, match);
    if (reply.size > 0) {
        bytes_put_slice(json, reply);
    } else if (is_done) {
        report_problems(r, NULL, NULL);
        report_queues(r);
        put_recent_tasks(command, r);
        cache_add(cache, cache_key, slice_of(json->data + start, json->size - start));
    }
    bytes_fini(&words);
    return is_done;
}

void
handle_overview_show(struct command *command)
{
    const struct viewer viewer = {.is_operator = command->caller == NULL, .key = command->caller};
    const char *match = command->options.match != NULL ? command->options.match : "";
    if (strlen(match) > LIMIT_MATCH_BYTES) {
        command_fail(command, EXIT_USAGE, "--match takes at most %d bytes", LIMIT_MATCH_BYTES);
        return;
    }
    const struct slice host = command_host(command);
    struct report r = begin(command);
    r.only_host = command->options.vhost != NULL ? &host : NULL;
    put_source(&r);
    json_put_string(&r.w, "cluster_name", command->node->config->cluster_name);
    report_nodes(&r);
    if (r.can_see_nodes)
        report_backup(&r.w, &r.state->backup, r.now_ms);
    (void)command_put_missing_trash(command, &r.w);
    if (!put_monitored(command, &r, match))
        return;
    json_array_begin(&r.w, "recent");
    if (r.monitor->cluster.is_serving)
        broker_read_latest(r.broker, LATEST_AUDIT, EVENTS_LISTED, &viewer, &r.w);
    json_array_end(&r.w);
    json_array_begin(&r.w, "leader_changes");
    if (r.monitor->cluster.is_serving)
        broker_read_latest(r.broker, LATEST_LEADER_CHANGES, EVENTS_LISTED, &viewer, &r.w);
    json_array_end(&r.w);
    json_object_end(&r.w);
    command_done(command);
}

void
handle_problem_list(struct command *command)
{
    struct report r = begin(command);
    put_source(&r);
    json_put_string(&r.w, "cluster_name", command->node->config->cluster_name);
    if (!has_surveyed(command, &r, NULL))
        return;
    report_problems(&r, NULL, &command->text);
    json_object_end(&r.w);
    command_done(command);
}

void
handle_node_health(struct command *command)
{
    diagnostics_write_health(command->node, &command->json);
    command_done(command);
}

static bool
is_loopback_host(const char *host)
{
    return strcasecmp(host, "localhost") == 0 || strcmp(host, "127.0.0.1") == 0 ||
           strcmp(host, "::1") == 0;
}

/* Returns true if `host` is the host of a member, rather than a name that only the caller knows. */
static bool
is_member_host(const struct rlog_members *members, const char *host)
{
    struct address a;
    for (uint32_t i = 0; i < members->count; i++)
        if (address_parse(members->members[i].address, &a) == ST_OK &&
            (strcasecmp(a.host, host) == 0 || (is_loopback_host(a.host) && is_loopback_host(host))))
            return true;
    return false;
}

static void
put_client_address(struct json_writer *w, const char *host, long port)
{
    char text[CONFIG_HOST_BYTES + sizeof "[]:65535"];
    if (port <= 0 || port > UINT16_MAX)
        return;
    (void)snprintf(text, sizeof text, strchr(host, ':') != NULL ? "[%s]:%ld" : "%s:%ld", host,
                   port);
    json_put_string(w, NULL, text);
}

/* Writes the addresses that clients should use for this node's listener on `port`, given that the
 * caller has reached the cluster at `host`. holdfast-diagnostics(7) has the rule. The other members
 * are not asked for their ports, because the list must include those that are down. */
static void
put_client_addresses(const struct node *n, const char *host, long port, struct json_writer *w)
{
    struct rlog_members members;
    struct address own = {.host = ""};
    struct address a;
    node_members(n, &members);
    if (n->config->client_host[0] != '\0' || !is_member_host(&members, host)) {
        put_client_address(w, n->config->client_host[0] != '\0' ? n->config->client_host : host,
                           port);
        return;
    }
    for (uint32_t i = 0; i < members.count; i++)
        if (members.members[i].id == n->config->node_id &&
            address_parse(members.members[i].address, &own) == ST_OK && members.members[i].is_voter)
            put_client_address(w, is_loopback_host(own.host) ? host : own.host, port);
    for (uint32_t i = 0; i < members.count; i++) {
        if (members.members[i].id == n->config->node_id || !members.members[i].is_voter ||
            address_parse(members.members[i].address, &a) != ST_OK)
            continue;
        long shift = strcasecmp(a.host, own.host) == 0
                         ? strtol(a.port, NULL, 10) - strtol(own.port, NULL, 10)
                         : 0;
        put_client_address(w, is_loopback_host(a.host) ? host : a.host, port + shift);
    }
}

/* Reports no listen address. A client needs a host name that the certificate contains, which the
 * listen address usually is not. */
void
handle_node_ports(struct command *command)
{
    const struct config *config = command->node->config;
    const char *host = command->args[0];
    if (host != NULL && !config_is_host(host)) {
        command_fail(command, EXIT_USAGE,
                     "the host must be a name or an IP address, without a port");
        return;
    }
    struct json_writer w = command_begin_json(command);
    struct rlog_members members;
    node_members(command->node, &members);
    json_put_string(&w, "client_host", config->client_host);
    json_put_u64(&w, "members", members.count);
    json_array_begin(&w, "listeners");
    for (enum listener_id id = 0; id < LISTENER_COUNT; id++) {
        const struct config_listen *listen = &config->listen[id];
        const char *colon = listen->count > 0 ? strrchr(listen->addresses[0], ':') : NULL;
        if (colon == NULL)
            continue;
        long port = strtol(colon + 1, NULL, 10);
        json_object_begin(&w, NULL);
        json_put_string(&w, "key", LISTENER_INFO[id].key);
        json_put_u64(&w, "port", (uint64_t)port);
        if (host != NULL) {
            json_array_begin(&w, "addresses");
            put_client_addresses(command->node, host, port, &w);
            json_array_end(&w);
        }
        json_object_end(&w);
    }
    json_array_end(&w);
    json_object_end(&w);
    command_done(command);
}

static void
endpoint_reported_cb(void *ctx, struct command *reply)
{
    struct command *command = ctx;
    if (reply->exit != EXIT_DONE) {
        command_fail(command, EXIT_REFUSED,
                     "node %s did not report its endpoint: check that it is a connected member",
                     command->args[0]);
        return;
    }
    bytes_put(&command->json, reply->json.data, reply->json.size);
    command_done(command);
}

/* Returns the listener's first address that other machines can reach, or else its first one. */
static const char *
public_address(const struct config_listen *listen)
{
    for (size_t i = 0; i < listen->count; i++)
        if (!config_is_loopback(listen->addresses[i]))
            return listen->addresses[i];
    return listen->addresses[0];
}

void
handle_node_endpoint(struct command *command)
{
    struct node *n = command->node;
    const struct config_listen *listen = &n->config->listen[LISTENER_WEBSOCKET];
    uint64_t id = command_integer(command->args[0]);
    if (id != 0 && id != n->config->node_id) {
        control_request_peer(n, id, "{\"argv\":[\"node\",\"endpoint\"]}", endpoint_reported_cb,
                             command);
        return;
    }
    struct json_writer w = command_begin_json(command);
    json_put_u64(&w, "node", n->config->node_id);
    json_put_string(&w, "websocket", public_address(listen));
    json_put_string(&w, "certificate", certificates_server_fingerprint(n).text);
    json_object_end(&w);
    command_done(command);
}

/* Stores a peer's reply to "node health", unless the request has failed or timed out. */
static void
health_reported_cb(void *ctx, struct command *command)
{
    if (command->exit == EXIT_DONE)
        diagnostics_read_health(ctx, command->peer,
                                slice_of(command->json.data, command->json.size));
}

void
diagnostics_tick(struct node *n, uint64_t now_ms)
{
    const struct cluster_sample *c = &n->diagnostics.monitor.cluster;
    if (!node_diagnostics_tick(n, now_ms))
        return;
    for (uint32_t i = 0; i < c->node_count; i++)
        if (c->nodes[i].is_connected && c->nodes[i].id != c->node)
            control_request_peer(n, c->nodes[i].id, "{\"argv\":[\"node\",\"health\"]}",
                                 health_reported_cb, n);
}

/* --- One queue or topic --- */

static void
put_protocols(struct json_writer *w, unsigned protocols)
{
    json_array_begin(w, "protocols");
    for (enum setting_protocol p = 0; p < SETTING_PROTOCOLS; p++)
        if (protocols >> p & 1)
            json_put_string(w, NULL, setting_protocol_name(p));
    json_array_end(w);
}

static void
put_setting(const struct command *command,
            struct json_writer *w,
            const struct queue *q,
            enum setting_id id)
{
    struct setting_permission needed = command_setting_permission(command, q, id);
    uint64_t value = setting_shown(q->settings, id, q->settings[id]);
    const struct setting_info *info = setting_info(id);
    struct value_text shown = command_format_setting(command_state(command), id, value);
    json_object_begin(w, NULL);
    json_put_string(w, "name", info->name);
    json_put_string(w, "help", info->help);
    json_put_string(w, "text", shown.text);
    put_protocols(w, info->protocols);
    json_put_bool(w, "may_set", caller_has(command, needed.permissions, needed.name));
    if (id == SETTING_DEAD_LETTER_QUEUE) {
        json_put_string(w, "value", shown.text);
    } else if (setting_rule(id) != NULL) {
        json_put_string(w, "value", shown.text);
        json_put_string(w, "range", setting_rule(id));
    } else if (info->has_auto) {
        char range[SETTING_RANGE_BYTES];
        setting_describe(id, range);
        json_put_string(w, "value", shown.text);
        json_put_string(w, "range", range + strlen("not "));
    } else if (setting_value_name(id, value).size > 0) {
        json_put_string(w, "value", shown.text);
        json_array_begin(w, "words");
        for (uint64_t word = info->min; word <= info->max; word++)
            json_put_text(w, NULL, setting_value_name(id, word));
        json_array_end(w);
    } else {
        json_put_u64(w, "value", value);
        json_put_u64(w, "min", info->min);
        json_put_u64(w, "max", info->max);
        json_put_string(w, "range",
                        quantity_describe(info->min, info->max, quantity_unit_of(info->name)).text);
        if (setting_is_unlimited(id, info->max))
            json_put_bool(w, "max_is_unlimited", true);
    }
    json_object_end(w);
}

/* Writes what the show commands report about the declaration, the policies and the tags of q. */
static void
put_definition(struct json_writer *w, const struct queue *q)
{
    struct bytes unused = {0};
    policy_report(w, &unused, q);
    declared_report_ignored(w, &unused, q);
    command_put_metadata(w, q);
    bytes_fini(&unused);
}

static void
put_exchange_delayed(struct report *r, const struct queue *q)
{
    uint64_t count = senders_count_delayed(r->state, q);
    if (count > 0)
        json_put_u64(&r->w, "exchange_delayed", count);
}

/* Stores the settings that q would have if nobody had chosen any. */
static void
get_defaults(const struct command *command, const struct queue *q, uint64_t *ret_values)
{
    command_default_settings(command, q->name, command_kind_of(command, q), q->tier, ret_values);
    if (!declared_exists(q))
        return;
    declare_apply_defaults(slice_of(NULL, 0), false, ret_values);
    if (q->settings[SETTING_MAX_PRIORITY] == MAX_PRIORITY_QUORUM) /* Every quorum queue has this. */
        ret_values[SETTING_MAX_PRIORITY] = MAX_PRIORITY_QUORUM;
}

void
handle_queue_inspect(struct command *command)
{
    const struct queue *q = command_find(command, KIND_QUEUE, command->args[0]);
    struct ranking tasks = {.max = TASKS_RETAINED};
    if (q == NULL)
        return;
    enum queue_kind kind = command_kind_of(command, q);
    if (kind == KIND_TOPIC) {
        command_fail_code(command, FAILURE_IS_TOPIC);
        return;
    }
    struct report r = begin(command);
    put_source(&r);
    report_queue(&r, q);
    put_protocols(&r.w, consumer_protocols_of(q));
    dead_route_report(&r.w, NULL, q);
    command_put_holder(command, &r.w, NULL, q);
    put_definition(&r.w, q);
    put_exchange_delayed(&r, q);
    rank_tasks(&tasks, q, 0);
    put_tasks(command, &r.w, &tasks);
    json_array_begin(&r.w, "settings");
    for (enum setting_id id = 0; id < SETTING_COUNT; id++)
        if (setting_exists_for(kind, id))
            put_setting(command, &r.w, q, id);
    json_array_end(&r.w);
    uint64_t defaults[SETTING_COUNT];
    get_defaults(command, q, defaults);
    json_array_begin(&r.w, "changed_settings");
    for (enum setting_id id = 0; id < SETTING_COUNT; id++)
        if (setting_exists_for(kind, id) && q->settings[id] != defaults[id])
            json_put_string(&r.w, NULL, setting_info(id)->name);
    json_array_end(&r.w);
    json_object_end(&r.w);
    command_done(command);
}

/* Appends a setting's value and, on indented lines, its explanation and protocols. */
static void
print_setting(struct command *command, const struct queue *q, enum setting_id id)
{
    const char *help = setting_info(id)->help;
    uint64_t value = setting_shown(q->settings, id, q->settings[id]);
    bytes_printf(&command->text, "\n  %s=%s", setting_info(id)->name,
                 command_format_setting(command_state(command), id, value).text);
    while (*help != '\0') {
        size_t size = strnlen(help, HELP_COLUMNS);
        while (help[size] != '\0' && help[size] != ' ' && size > 1)
            size--;
        bytes_printf(&command->text, "\n    %.*s", (int)size, help);
        help += size + (help[size] == ' ');
    }
    unsigned protocols = setting_info(id)->protocols;
    bool is_all = protocols == (1u << SETTING_PROTOCOLS) - 1;
    bytes_printf(&command->text, "\n    Protocols:%s", is_all ? " all" : "");
    for (enum setting_protocol p = 0; !is_all && p < SETTING_PROTOCOLS; p++)
        if (protocols >> p & 1)
            bytes_printf(&command->text, " %s", setting_protocol_name(p));
}

/* Writes the causes for which the ready messages of q wait. */
static void
put_waits(struct command *command, struct json_writer *w, const struct queue *q)
{
    struct queue_sample sample = {.waiting = 0};
    struct waits waits;
    uint64_t now_ms = broker_cluster_time_ms(command_broker(command));
    sample_read_queue(&sample, command_state(command), command_broker(command), q, now_ms);
    waits_find(&sample, q, now_ms, &waits);
    json_array_begin(w, "waits");
    if (waits.causes != 0)
        bytes_put_text(&command->text, "Why messages wait:");
    for (enum wait_cause cause = 0; cause < WAIT_CAUSE_COUNT; cause++) {
        struct bytes text = {0}, next = {0};
        if (!waits_have(&waits, cause))
            continue;
        waits_describe(&waits, cause, q->name, reads_cb(command, q), &text, &next);
        json_object_begin(w, NULL);
        json_put_string(w, "cause", wait_cause_name(cause));
        json_put_text(w, "text", slice_of(text.data, text.size));
        json_put_text(w, "next", slice_of(next.data, next.size));
        json_object_end(w);
        bytes_printf(&command->text, "\n  %.*s\n    %.*s", (int)text.size, (const char *)text.data,
                     (int)next.size, (const char *)next.data);
        bytes_fini(&text);
        bytes_fini(&next);
    }
    json_array_end(w);
}

void
handle_queue_explain(struct command *command)
{
    const struct queue *q = command_find(command, KIND_QUEUE, command->args[0]);
    if (q == NULL)
        return;
    struct json_writer w = command_begin_json(command);
    put_waits(command, &w, q);
    json_array_begin(&w, "settings");
    for (enum setting_group group = 0; group < SETTING_GROUPS; group++) {
        unsigned listed = 0;
        for (enum setting_id id = 0; id < SETTING_COUNT; id++) {
            if (setting_info(id)->group != group ||
                !setting_exists_for(command_kind_of(command, q), id))
                continue;
            if (listed++ == 0)
                bytes_printf(&command->text, "%s%s:", command->text.size > 0 ? "\n\n" : "",
                             setting_group_name(group));
            put_setting(command, &w, q, id);
            print_setting(command, q, id);
        }
    }
    json_array_end(&w);
    command_put_without_effect(&w, q);
    command_describe_without_effect(&command->text, "\n\n", q);
    json_object_end(&w);
    command_reply_query(command);
}

void
handle_topic_inspect(struct command *command)
{
    const struct queue *q = command_find(command, KIND_TOPIC, command->args[0]);
    if (q == NULL)
        return;
    struct report r = begin(command);
    report_topic(&r, q);
    put_definition(&r.w, q);
    put_exchange_delayed(&r, q);
    json_object_end(&r.w);
    command_done(command);
}

/* --- Messages --- */

/* Looks up a queue whose messages the caller may read. On failure, sends an error
 * reply, frees the command and returns NULL. */
static const struct queue *
find_readable(struct command *command, const char *name)
{
    command->allows_bins = !caller_uses_control_connection(command);
    const struct queue *q = command_lookup(command, name);
    return caller_require(command, ACCESS_TO_READ, q != NULL ? q->name : name)
               ? command_find(command, KIND_QUEUE, name)
               : NULL;
}

/* Fills in `search` from the command's options, except for the queue to search. Returns
 * NULL on success, or an error message. */
static const char *
read_search(const struct options *o, struct search *search, struct uuid *after)
{
    *search = (struct search){
        .state = o->message_state != NULL ? browse_find_state(o->message_state) : BROWSE_WAITING,
        .after = o->after != NULL ? after : NULL,
        .count = o->count != 0 ? (uint32_t)o->count : LIMIT_SEARCH_DEFAULT_COUNT,
    };
    if (search->count > SEARCH_COUNT_MAX)
        search->count = SEARCH_COUNT_MAX;
    if (o->after != NULL && !command_read_id(o->after, after))
        return "--after takes a message id";
    return NULL;
}

void
handle_msg_search(struct command *command)
{
    struct search search;
    struct uuid after;
    const char *wrong = read_search(&command->options, &search, &after);
    if (wrong != NULL) {
        command_fail(command, EXIT_USAGE, "%s", wrong);
        return;
    }
    struct bulk filter = {
        .states = search.state == BROWSE_DEAD ? BULK_STATE_DEAD : BULK_STATE_WAITING,
        .operation = command_filters_origin(command) ? BULK_REDRIVE_FORWARDED : BULK_PURGE};
    struct filter_storage storage;
    if (!command_read_bulk_filter(command, &filter, &storage))
        return;
    search.filter = &filter;
    search.text = &command->text;
    search.queue = find_readable(command, command->options.queue);
    if (search.queue == NULL || !command_begin_op(command))
        return;
    search.may_read_shared = caller_may_read_shared(command, search.queue);
    struct report r = begin(command);
    enum status status = browse_put_page(&r.w, r.state, command_broker(command), &search);
    json_object_end(&r.w);
    if (!command_has_scanned(command, status, command_run))
        return;
    broker_audit_read(command_broker(command), search.queue);
    command_reply_query(command);
}

/* Returns the queue under which m is reported. For a dead letter in NAME.dlq, that is NAME. */
static const struct queue *
reported_queue(const struct state *s, const struct message *m)
{
    const struct queue *owner = queue_of_dlq(s, m->queue);
    return owner != NULL && dead_letters_include(owner, m) ? owner : m->queue;
}

/* The search for the readable queues that have a message in memory, in name order. */
struct copy_search {
    char after[STORED_NAME_BYTES + 1];
    uint64_t queues[ALSO_IN_LISTED];
    uint32_t count;
    bool has_yielded;
    bool is_done;
    bool is_repeated;
};

/* Continues the search for one turn. Returns false if the command must yield. */
static bool
search_copies(const struct command *command, const struct uuid *id)
{
    const struct state *s = command_state(command);
    struct copy_search *search = command->context;
    struct name_walk walk = {
        .broker = command_broker(command),
        .viewer = command->caller,
        .permissions = ACCESS_TO_READ,
        .omits_topics = true,
        .at = {.name = slice_from_text(search->after), .part = NAME_LAST_PART},
    };
    while (!search->is_done && name_walk_next(&walk)) {
        const struct queue *q = walk.at.queue;
        const struct message *m = message_history_find(s, q, id);
        work_charge(walk.broker, WORK_DECISION_STEPS);
        if (m != NULL && reported_queue(s, m) == q) {
            search->queues[search->count++] = q->number;
            /* Only a message from a topic can be in several queues. */
            search->is_done = m->fields.envelope_size == 0 || search->count == ALSO_IN_LISTED;
        } else if (!work_may_continue(walk.broker)) {
            memcpy(search->after, q->name, strlen(q->name) + 1);
            search->has_yielded = true;
            return false;
        }
    }
    search->is_done = true;
    return true;
}

/* Returns the first queue, from result *at of the search, that is still readable and still has the
 * message, or NULL. Advances *at. */
static const struct queue *
next_with(const struct command *command, const struct uuid *id, uint32_t *at)
{
    const struct state *s = command_state(command);
    const struct copy_search *search = command->context;
    while (*at < search->count) {
        const struct queue *q = state_queue(s, search->queues[(*at)++]);
        if (q != NULL && reads_cb(command, q) && message_history_find(s, q, id) != NULL)
            return q;
    }
    return NULL;
}

/* Lists the other queues that contain the message. */
static void
put_also_in(const struct command *command,
            struct json_writer *w,
            const struct queue *q,
            const struct message *m)
{
    const struct queue *other;
    json_array_begin(w, "also_in");
    for (uint32_t at = 0; (other = next_with(command, &m->id, &at)) != NULL;)
        if (other != q)
            json_put_string(w, NULL, other->name);
    json_array_end(w);
}

/* The search for a message to inspect. */
struct inspection {
    const struct command *command;
    const struct queue *queue; /* The queue under which the message is reported. */
    struct message *message;   /* Must be passed to scan_release(). */
};

static enum scan_action
keep_readable_cb(void *ctx, struct message *m)
{
    struct inspection *found = ctx;
    const struct queue *q = reported_queue(command_state(found->command), m);
    if (!reads_cb(found->command, q))
        return SCAN_CONTINUE;
    found->queue = q;
    found->message = m;
    return SCAN_KEEP;
}

/* Searches found->queue for the message, or all readable queues if it is NULL. */
static enum status
find_to_inspect(struct broker *b, const struct uuid *id, struct inspection *found)
{
    const struct scan_ids everywhere = {.count = 1, .ids = {*id}};
    if (found->queue == NULL)
        found->queue = next_with(found->command, id, &(uint32_t){0});
    if (found->queue == NULL)
        return scan_ids(b, &everywhere, keep_readable_cb, found);
    unsigned shared = caller_may_read_shared(found->command, found->queue) ? FIND_SHARED : 0;
    return scan_find(b, found->queue, id, FIND_LIVE | FIND_DEAD | shared, &found->message);
}

/* Searches for the message and its copies. Returns false if the command waits or has failed. */
static bool
has_searched(struct command *command, const struct uuid *id, struct inspection *found)
{
    struct broker *b = command_broker(command);
    bool is_everywhere = found->queue == NULL;
    if (command->context == NULL)
        command->context = mem_calloc(1, sizeof(struct copy_search));
    struct copy_search *search = command->context;
    if (!search->has_yielded) /* A short search starts again after each wait for the disk. */
        *search = (struct copy_search){.count = 0};
    if ((is_everywhere || search->has_yielded) && !search_copies(command, id)) {
        command_yield(command);
        return false;
    }
    if (!command_has_scanned(command, find_to_inspect(b, id, found), command_run))
        return false;
    struct message *m = found->message;
    /* A message can be missed if it is moved or paged in between two turns. */
    if (m == NULL && is_everywhere && search->has_yielded && !search->is_repeated)
        *search = (struct copy_search){.has_yielded = true, .is_repeated = true};
    else if (m != NULL && m->fields.envelope_size > 0 && !search_copies(command, id))
        scan_release(b, m);
    else
        return true;
    command_yield(command);
    return false;
}

void
handle_msg_inspect(struct command *command)
{
    struct broker *b = command_broker(command);
    struct inspection found = {.command = command};
    struct uuid id;
    if (!command_read_id(command->args[0], &id)) {
        command_fail(command, EXIT_USAGE, "a valid message id is required");
        return;
    }
    if (command->options.queue != NULL &&
        (found.queue = find_readable(command, command->options.queue)) == NULL)
        return;
    if (!has_searched(command, &id, &found))
        return;
    const struct queue *q = found.queue;
    struct message *m = found.message;
    if (m == NULL) {
        command_fail(command, EXIT_NOT_FOUND,
                     "there is no such message: if it was acknowledged or removed, "
                     "'msg history' shows its outcome");
        return;
    }
    struct report r = begin(command);
    browse_put_message(&r.w, command_broker(command), q, m, r.now_ms);
    put_also_in(command, &r.w, q, m);
    scan_release(b, m);
    broker_audit_read(b, q);
    json_object_end(&r.w);
    command_reply_query(command);
}
