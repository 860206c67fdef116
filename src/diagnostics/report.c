/* Writes diagnostic reports. Every list has a maximum length and is accompanied by its
 * untruncated count. */
#include "diagnostics/report.h"

#include "base/mem.h"
#include "broker/admin/operate.h"
#include "diagnostics/consumers.h"
#include "diagnostics/forecast.h"
#include "diagnostics/groups.h"
#include "diagnostics/problem_text.h"
#include "diagnostics/ranking.h"
#include "diagnostics/reasons.h"
#include "queue/message/leased.h"
#include "queue/message/ledger.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"

#include <inttypes.h>
#include <string.h>

#define SPARKLINE_STEPS  (15 * MINUTE_MS / DEPTHS_STEP_MS)
#define SESSIONS_LISTED  100
#define GROUPED_MESSAGES 5000
#define TOPIC_HOURS      168

const struct queue *
report_visible_queue(const struct report *r, const struct monitored_queue *sq)
{
    const struct queue *q = state_queue(r->state, sq->number);
    return q != NULL && r->can_see_cb(r->ctx, q) ? q : NULL;
}

static void
put_severity(struct json_writer *w, enum severity severity)
{
    if (severity != SEVERITY_NONE)
        json_put_string(w, "severity", severity_name(severity));
}

/* --- Problems --- */

static void
offer_problems(struct ranking *ranking, const struct problems *p)
{
    for (uint32_t kind = 0; kind < PROBLEM_KIND_COUNT; kind++) {
        uint64_t severity = p->severity[kind];
        if (severity != SEVERITY_NONE)
            ranking_offer(ranking, (struct ranked){severity * PROBLEM_KIND_COUNT - kind, p, kind});
    }
}

/* Fills ret_of with the cluster, node or queue that p belongs to. Returns the queue, or
 * NULL for the cluster or a node. */
static const struct queue *
find_subject(const struct report *r, const struct problems *p, struct problem_subject *ret_of)
{
    const struct monitor *v = r->monitor;
    *ret_of =
        (struct problem_subject){.now_ms = r->now_ms, .cluster = &v->cluster, .state = r->state};
    for (uint32_t i = 0; i < v->cluster.node_count; i++)
        if (p == &v->node_problems[i])
            ret_of->node = &v->cluster.nodes[i];
    if (p == &v->cluster_problems || ret_of->node != NULL)
        return NULL;
    const struct monitored_queue *sq = CONTAINER_OF(p, struct monitored_queue, problems);
    const struct queue *q = state_queue(r->state, sq->number);
    ret_of->queue = &sq->sample;
    ret_of->slowest = queue_session_by_number(q, sq->sample.slowest_session);
    ret_of->name = q->name;
    ret_of->readable = r->can_read_cb(r->ctx, q) ? q : NULL;
    return q;
}

/* Fills of->growing with the visible queues and topics whose files have grown fastest in the
 * last one to two minutes. */
static void
find_growing(const struct report *r, struct problem_subject *of)
{
    struct ranking ranking = {.max = PROBLEM_GROWING_QUEUES};
    const struct monitored_queue *sq = NULL;
    while ((sq = monitor_next(r->monitor, sq)) != NULL) {
        const struct queue_sample *f = &sq->sample;
        uint64_t secs = sample_age_ms(f->earlier_ms, r->monitor->at_ms) / 1000;
        if (f->earlier_ms == 0 || secs == 0 || f->disk_bytes <= f->earlier_disk_bytes)
            continue;
        const struct queue *q = report_visible_queue(r, sq);
        uint64_t rate = (f->disk_bytes - f->earlier_disk_bytes) * 60 / secs;
        if (q != NULL)
            ranking_offer(&ranking, (struct ranked){.score = rate, .item = q->name});
    }
    for (uint32_t i = 0; i < ranking.count; i++)
        of->growing[i] = (struct growing_queue){ranking.top[i].item, ranking.top[i].score};
}

static void
put_problem(struct report *r, const struct problems *p, enum problem_kind kind, struct bytes *text)
{
    struct json_writer *w = &r->w;
    struct problem_subject of;
    struct problem_text s;
    const struct queue *q = find_subject(r, p, &of);
    if (kind == PROBLEM_DISK_FILLING)
        find_growing(r, &of);
    problem_text_init(&s, kind, &of);
    json_object_begin(w, NULL);
    json_put_string(w, "kind", problem_kind_name(kind));
    put_severity(w, p->severity[kind]);
    if (q != NULL)
        json_put_string(w, "queue", q->name);
    if (of.node != NULL)
        json_put_u64(w, "node", of.node->id);
    json_put_u64(w, "since_ms", p->since_ms[kind]);
    json_put_text(w, "text", slice_of(s.text.data, s.text.size));
    json_put_text(w, "cause", slice_of(s.cause.data, s.cause.size));
    json_put_text(w, "next", slice_of(s.next.data, s.next.size));
    json_object_end(w);
    if (text != NULL) {
        bytes_printf(text, "%s%-8s  ", text->size > 0 ? "\n\n" : "",
                     severity_name(p->severity[kind]));
        if (of.node != NULL)
            bytes_printf(text, "node %" PRIu64, of.node->id);
        else
            bytes_put_text(text, q != NULL ? q->name : "the cluster");
        problem_text_print(&s, sample_age_ms(p->since_ms[kind], r->now_ms), text);
    }
    problem_text_fini(&s);
}

static void
offer_all_problems(const struct report *r, struct ranking *ranking)
{
    const struct monitor *v = r->monitor;
    const struct monitored_queue *sq = NULL;
    offer_problems(ranking, &v->cluster_problems);
    for (uint32_t i = 0; r->can_see_nodes && i < v->cluster.node_count; i++)
        offer_problems(ranking, &v->node_problems[i]);
    while ((sq = monitor_next(v, sq)) != NULL)
        if (sq->problems.worst != SEVERITY_NONE && report_visible_queue(r, sq) != NULL)
            offer_problems(ranking, &sq->problems);
}

void
report_problems(struct report *r, const struct queue *only, struct bytes *text)
{
    struct ranking ranking = {.max = RANKING_MAX};
    const struct monitored_queue *sq;
    if (only == NULL)
        offer_all_problems(r, &ranking);
    else if ((sq = monitor_find(r->monitor, only)) != NULL)
        offer_problems(&ranking, &sq->problems);
    json_array_begin(&r->w, "problems");
    for (uint32_t i = 0; i < ranking.count; i++)
        put_problem(r, ranking.top[i].item, ranking.top[i].part, text);
    json_array_end(&r->w);
    json_put_u64(&r->w, "problem_count", ranking.offered);
    if (text != NULL && ranking.offered == 0)
        bytes_put_text(text, "no problems");
    if (text != NULL && ranking.offered > ranking.count)
        bytes_printf(text, "\n\nand %" PRIu64 " more", ranking.offered - ranking.count);
}

/* --- Nodes --- */

void
report_nodes(struct report *r)
{
    const struct cluster_sample *c = &r->monitor->cluster;
    struct json_writer *w = &r->w;
    if (!r->can_see_nodes)
        return;
    json_array_begin(w, "nodes");
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct node_sample *n = &c->nodes[i];
        json_object_begin(w, NULL);
        json_put_u64(w, "id", n->id);
        json_put_string(w, "role", n->role);
        if (c->is_serving && n->is_connected) {
            json_put_u64(w, "lag_entries", n->lag_entries);
            json_put_u64(w, "lag_ms", n->lag_ms);
        }
        if (n->health[HEALTH_DISK_BYTES] != 0) {
            json_put_u64(w, "disk_bytes", n->health[HEALTH_DISK_BYTES]);
            json_put_u64(w, "disk_free_bytes", n->health[HEALTH_DISK_FREE_BYTES]);
        }
        uint64_t full_in_ms = forecast_full_in_ms(n->health[HEALTH_DISK_FREE_BYTES],
                                                  n->health[HEALTH_DISK_LOSS_BYTES]);
        if (full_in_ms != UINT64_MAX)
            json_put_u64(w, "disk_full_in_ms", full_in_ms);
        if (n->health[HEALTH_SYNC_US] != 0)
            json_put_u64(w, "sync_us", n->health[HEALTH_SYNC_US]);
        put_severity(w, r->monitor->node_problems[i].worst);
        json_object_end(w);
    }
    json_array_end(w);
}

/* --- All queues --- */

/* The counts and rates of one or more queues. */
struct sum {
    uint64_t queues;
    uint64_t waiting;
    uint64_t in_flight;
    uint64_t delayed;
    uint64_t retrying;
    uint64_t dead;
    bool has_rates;
    double in;
    double out;
};

static void
sum_add(struct sum *sum, const struct monitored_queue *sq)
{
    sum->queues++;
    sum->waiting += sq->sample.waiting;
    sum->in_flight += sq->sample.in_flight;
    sum->delayed += sq->sample.delayed;
    sum->retrying += sq->sample.retrying;
    sum->dead += sq->sample.dead;
    sum->has_rates = sum->has_rates || rates_has_rates(&sq->rates);
    sum->in += rates_rate(&sq->rates, FLOW_IN);
    sum->out += rates_rate(&sq->rates, FLOW_OUT);
}

static void
sum_subtract(struct sum *sum, const struct sum *part)
{
    sum->queues -= part->queues;
    sum->waiting -= part->waiting;
    sum->in_flight -= part->in_flight;
    sum->delayed -= part->delayed;
    sum->retrying -= part->retrying;
    sum->dead -= part->dead;
    sum->in -= part->in;
    sum->out -= part->out;
}

static void
put_counts(struct report *r, const struct sum *sum)
{
    json_put_u64(&r->w, "waiting", sum->waiting);
    json_put_u64(&r->w, "in_flight", sum->in_flight);
    json_put_u64(&r->w, "dead", sum->dead);
    if (!r->monitor->cluster.is_serving)
        return;
    json_put_u64(&r->w, "retrying", sum->retrying);
    json_put_u64(&r->w, "delayed", sum->delayed);
    if (sum->has_rates) {
        rates_put_rate(&r->w, "in", sum->in);
        rates_put_rate(&r->w, "out", sum->out);
    }
}

static void
put_sum(struct report *r, const char *key, const struct sum *sum)
{
    json_object_begin(&r->w, key);
    json_put_u64(&r->w, "queues", sum->queues);
    put_counts(r, sum);
    json_object_end(&r->w);
}

void
report_ledger(struct json_writer *w, const struct queue *q)
{
    json_object_begin(w, "ledger");
    json_put_u64(w, "entered", q->ledger.entered + q->volatile_ledger.entered);
    for (enum removal_reason reason = 0; reason < REMOVAL_REASONS; reason++)
        json_put_u64(w, removal_reason_name(reason), ledger_removed(q, reason));
    json_object_end(w);
}

void
report_storage(struct json_writer *w, const struct queue *q)
{
    json_put_u64(w, "resident_bytes", queue_resident_bytes(q));
    json_put_u64(w, "disk_bytes", q->counts.segment_bytes);
    json_put_u64(w, "paged_messages", q->counts.paged);
    json_put_u64(w, "segments", q->segments.count);
}

/* Returns the subscription of q that follows `after` among those that the caller may see, or NULL.
 * If `after` is NULL, returns the first one. */
static const struct subscription *
next_subscription(const struct report *r, const struct queue *q, const struct subscription *after)
{
    const struct subscription *sub =
        after != NULL ? subscription_next_of(after)
                      : subscription_first_of(r->state, slice_from_text(q->name));
    while (sub != NULL && !r->can_see_subscription_cb(r->ctx, sub))
        sub = subscription_next_of(sub);
    return sub;
}

/* Writes the number of the queue's subscriptions, their total lag and the worst of their states.
 * If there is only one subscription, also writes its topic. */
static void
put_subscription_summary(struct report *r, const struct queue *q)
{
    const struct subscription *sub = NULL;
    const struct subscription *worst = NULL;
    uint64_t count = 0;
    uint64_t lag = 0;
    while ((sub = next_subscription(r, q, sub)) != NULL) {
        if (worst == NULL || (sub->fields.position.is_behind && !worst->fields.position.is_paused))
            worst = sub;
        count++;
        lag += subscription_lag(sub);
    }
    if (worst == NULL)
        return;
    json_put_u64(&r->w, "binding_count", count);
    if (count == 1)
        json_put_string(&r->w, "topic", name_plain_text(worst->topic->name));
    json_put_string(&r->w, "state", subscription_state_name(worst));
    json_put_u64(&r->w, "lag", lag);
}

/* Writes the kind and the counters of a queue. */
static void
put_counters(struct report *r, const struct queue *q, const struct monitored_queue *sq)
{
    struct json_writer *w = &r->w;
    struct sum sum = {0};
    json_put_string(w, "kind",
                    queue_is_topic_controlled(q)        ? "subscription"
                    : queue_of_dlq(r->state, q) != NULL ? "dlq"
                                                        : "queue");
    json_put_bool(w, "paused", q->is_paused);
    sum_add(&sum, sq);
    put_counts(r, &sum);
    json_put_u64(w, "oldest_age_ms", sq->sample.oldest_age_ms);
    report_storage(w, q);
    put_severity(w, sq->problems.worst);
    if (r->monitor->cluster.is_serving) {
        json_put_u64(w, "consumers", sq->sample.consumers);
        json_put_u64(w, "polls", sq->sample.polls);
    }
}

static void
put_row(struct report *r, const struct queue *q, const struct monitored_queue *sq)
{
    json_put_string(&r->w, "queue", q->name);
    put_subscription_summary(r, q);
    put_counters(r, q, sq);
}

/* Returns a queue's sort score. The criteria are, in order, the severity and the kind of
 * its worst problem, the presence of dead letters, backlog age in steps of ten seconds,
 * and whether the queue is in use. Finer steps would reorder healthy queues every
 * second. */
static uint64_t
attention_score(const struct monitored_queue *sq)
{
    const struct queue_sample *f = &sq->sample;
    bool is_used =
        sq->rates.minutes != NULL || f->waiting + f->in_flight + f->delayed + f->retrying > 0;
    uint64_t kind = 0;
    while (kind < PROBLEM_KIND_COUNT && sq->problems.severity[kind] != sq->problems.worst)
        kind++;
    return (uint64_t)sq->problems.worst << 62 | (PROBLEM_KIND_COUNT - kind) << 54 |
           (uint64_t)(f->dead > 0) << 53 | f->oldest_age_ms / 10000 << 1 | is_used;
}

/* Returns true if q gets its own row. Topics do not. A subscription's NAME.dlq is
 * counted in the subscription's row if the caller may see that subscription. */
static bool
is_listed(const struct report *r, const struct queue *q)
{
    const struct queue *sub = queue_of_dlq(r->state, q);
    return q->topic == NULL && (sub == NULL || !r->can_see_cb(r->ctx, sub));
}

/* Returns a sort score for a queue's traffic. The number of messages breaks ties. */
static uint64_t
traffic_score(const struct monitored_queue *sq)
{
    struct sum s = {0};
    sum_add(&s, sq);
    uint64_t messages = s.waiting + s.in_flight + s.delayed + s.retrying + s.dead;
    uint64_t rate = (uint64_t)((s.in + s.out) * 100);
    return (rate < UINT32_MAX ? rate : UINT32_MAX) << 32 |
           (messages < UINT32_MAX ? messages : UINT32_MAX);
}

static void
put_busiest(struct report *r, const struct ranking *busiest)
{
    json_array_begin(&r->w, "busiest");
    for (uint32_t i = 0; i < busiest->count; i++) {
        const struct monitored_queue *sq = busiest->top[i].item;
        json_object_begin(&r->w, NULL);
        put_row(r, state_queue(r->state, sq->number), sq);
        json_object_end(&r->w);
    }
    json_array_end(&r->w);
}

void
report_queues(struct report *r, const char *match)
{
    struct ranking ranking = {.max = RANKING_MAX};
    struct ranking busiest = {.max = REPORT_BUSIEST_MAX};
    struct sum all = {0};
    struct sum listed = {0};
    const struct monitored_queue *sq = NULL;
    while ((sq = monitor_next(r->monitor, sq)) != NULL) {
        const struct queue *q = report_visible_queue(r, sq);
        if (q == NULL || strstr(q->name, match) == NULL || !is_listed(r, q))
            continue;
        sum_add(&all, sq);
        ranking_offer(&ranking, (struct ranked){.score = attention_score(sq), .item = sq});
        ranking_offer(&busiest, (struct ranked){.score = traffic_score(sq), .item = sq});
    }
    json_array_begin(&r->w, "queues");
    for (uint32_t i = 0; i < ranking.count; i++) {
        sq = ranking.top[i].item;
        const struct queue *q = state_queue(r->state, sq->number);
        sum_add(&listed, sq);
        json_object_begin(&r->w, NULL);
        put_row(r, q, sq);
        depths_put_history(&r->w, r->depths, q, SPARKLINE_STEPS, r->now_ms);
        json_object_end(&r->w);
    }
    json_array_end(&r->w);
    put_busiest(r, &busiest);
    put_sum(r, "total", &all);
    sum_subtract(&all, &listed);
    put_sum(r, "rest", &all);
}

/* --- One queue --- */

/* Returns a copy of the monitor's entry with fresh counts, so that the counts agree
 * with the lists in the same report. */
static struct monitored_queue
resample(const struct report *r, const struct queue *q)
{
    const struct monitored_queue *found = monitor_find(r->monitor, q);
    struct monitored_queue sq =
        found != NULL ? *found : (struct monitored_queue){.number = q->number};
    sample_read_queue(&sq.sample, r->state, r->broker, q, r->now_ms);
    return sq;
}

/* Writes the consumers and leases of a queue. The list always includes the slowest
 * session, because a problem text can refer to it. */
static void
put_consumers(struct report *r, const struct queue *q, const struct queue_sample *f)
{
    const struct session *slowest = queue_session_by_number(q, f->slowest_session);
    const struct tree_node *node = tree_first(&q->session_order);
    struct poller_rows pollers = consumer_find_pollers(q, r->now_ms);
    struct json_writer *w = &r->w;
    json_array_begin(w, "sessions");
    for (int i = 1; node != NULL && i <= SESSIONS_LISTED; i++, node = tree_next(node)) {
        const struct session *x = CONTAINER_OF(node, struct session, in_session_order);
        if (i == SESSIONS_LISTED && slowest != NULL && slowest->number > x->number)
            x = slowest;
        struct consumer_row row = consumer_row_of(x);
        consumer_put(w, &row, r->now_ms);
    }
    for (size_t i = 0; i < pollers.count && i < SESSIONS_LISTED; i++)
        consumer_put(w, &pollers.rows[i], r->now_ms);
    mem_free(pollers.rows);
    json_array_end(w);
    json_put_u64(w, "session_count", q->session_order.count + pollers.count);
    json_object_begin(w, "leases");
    json_put_u64(w, "count", q->counts.leased);
    json_put_u64(w, "unattributed", pollers.unattributed);
    if (q->counts.leased > 0)
        json_put_u64(w, "next_end_ms", leased_first(q)->until_ms);
    json_object_end(w);
}

static void
put_bindings(struct report *r, const struct queue *q)
{
    const struct subscription *sub = NULL;
    json_array_begin(&r->w, "bindings");
    for (int i = 0; i < SUBSCRIPTIONS_LISTED && (sub = next_subscription(r, q, sub)) != NULL; i++) {
        json_object_begin(&r->w, NULL);
        subscription_put(&r->w, sub, POLICY_LISTED_BYTES);
        json_object_end(&r->w);
    }
    json_array_end(&r->w);
}

void
report_queue(struct report *r, const struct queue *q)
{
    const struct monitored_queue sq = resample(r, q);
    struct groups groups;
    put_row(r, q, &sq);
    put_bindings(r, q);
    rates_put_history(&r->w, &sq.rates, RATES_MINUTES);
    depths_put_history(&r->w, r->depths, q, DEPTHS_STEPS, r->now_ms);
    report_ledger(&r->w, q);
    report_problems(r, q, NULL);
    put_consumers(r, q, &sq.sample);
    if (!r->can_read_cb(r->ctx, q))
        return;
    groups_by_key(q, GROUPED_MESSAGES, &groups);
    groups_put(&r->w, "keys", &groups);
    struct reasons *reasons = reasons_new(r->state, q, GROUPED_MESSAGES);
    json_object_begin(&r->w, "reasons");
    reasons_put(&r->w, reasons, GROUPS_MAX);
    json_object_end(&r->w);
    mem_free(reasons);
}

/* --- One topic --- */

/* Writes the number of messages published to a topic in each hour. Archive segments end
 * on the hour, so the topic's list of segments gives exact counts. */
static void
put_hours(struct report *r, const struct topic *t)
{
    uint64_t at_ms = (r->now_ms / HOUR_MS + 1 - TOPIC_HOURS) * HOUR_MS;
    json_put_u64(&r->w, "hours_from_ms", at_ms);
    json_array_begin(&r->w, "hours");
    for (int i = 0; i < TOPIC_HOURS; i++, at_ms += HOUR_MS) {
        if (at_ms + HOUR_MS <= t->since_ms)
            json_put_raw(&r->w, NULL, slice_from_text("null"));
        else
            json_put_u64(&r->w, NULL,
                         topic_seek(t, at_ms + HOUR_MS).sequence - topic_seek(t, at_ms).sequence);
    }
    json_array_end(&r->w);
}

/* Writes a topic's subscriptions, each with the counters of its queue if the caller may see that
 * queue. */
static void
put_subscriptions(struct report *r, const struct topic *t)
{
    json_array_begin(&r->w, "subscriptions");
    for (uint32_t i = 0; i < t->subscription_count && i < SUBSCRIPTIONS_LISTED; i++) {
        const struct subscription *sub = t->subscriptions[i];
        json_object_begin(&r->w, NULL);
        json_put_string(&r->w, "queue", subscription_queue_name(sub));
        subscription_put(&r->w, sub, POLICY_LISTED_BYTES);
        if (sub->queue != NULL && r->can_see_cb(r->ctx, sub->queue)) {
            const struct monitored_queue sq = resample(r, sub->queue);
            put_counters(r, sub->queue, &sq);
        }
        json_object_end(&r->w);
    }
    json_array_end(&r->w);
    json_put_u64(&r->w, "subscription_count", t->subscription_count);
}

void
report_topic(struct report *r, const struct queue *q)
{
    const struct monitored_queue *sq = monitor_find(r->monitor, q);
    json_put_string(&r->w, "topic", name_plain_text(q->name));
    if (sq != NULL && rates_has_rates(&sq->rates))
        rates_put_rate(&r->w, "in", rates_rate(&sq->rates, FLOW_IN));
    json_put_u64(&r->w, "archive_days", q->settings[SETTING_ARCHIVE_DAYS]);
    if (q->settings[SETTING_ARCHIVE_MAX_BYTES] != 0)
        json_put_u64(&r->w, "archive_since_ms", topic_replayable_since_ms(q, r->now_ms));
    put_hours(r, q->topic);
    put_subscriptions(r, q->topic);
}
