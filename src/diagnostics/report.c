/* Writes diagnostic reports. Every list has a maximum length and is accompanied by its
 * untruncated count. */
#include "diagnostics/report.h"

#include "base/mem.h"
#include "broker/core/work.h"
#include "broker/operator/forwarded_tally.h"
#include "broker/operator/operate.h"
#include "broker/publish/rejections.h"
#include "diagnostics/consumers.h"
#include "diagnostics/declared.h"
#include "diagnostics/forecast.h"
#include "diagnostics/groups.h"
#include "diagnostics/phrase.h"
#include "diagnostics/policies.h"
#include "diagnostics/problem_text.h"
#include "diagnostics/ranking.h"
#include "diagnostics/reasons.h"
#include "diagnostics/unroutable.h"
#include "queue/message/leased.h"
#include "queue/message/ledger.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define SPARKLINE_STEPS      (15 * MINUTE_MS / DEPTHS_STEP_MS)
#define SESSIONS_LISTED      100
#define GROUPED_MESSAGES     5000
#define FORWARDED_GROUPS_MAX 50
#define TOPIC_HOURS          168

const struct queue *
report_visible_queue(const struct report *r, uint64_t number)
{
    const struct queue *q = state_queue(r->state, number);
    return q != NULL && r->can_see_cb(r->ctx, q) ? q : NULL;
}

/* Returns a ranked queue and the current values of its entry. Returns NULL if the queue is no
 * longer visible. */
static const struct queue *
read_ranked(const struct report *r, const struct ranked *ranked, struct monitored_queue *ret_sq)
{
    const struct queue *q = report_visible_queue(r, ranked->queue);
    const struct monitored_queue *sq = q != NULL ? monitor_find(r->monitor, q) : NULL;
    if (sq == NULL)
        return NULL;
    *ret_sq = monitor_read(r->monitor, sq);
    return q;
}

static void
put_severity(struct json_writer *w, enum severity severity)
{
    if (severity != SEVERITY_NONE)
        json_put_string(w, "severity", severity_name(severity));
}

/* --- Problems --- */

/* Offers the problems of a queue, or else those of cluster.nodes[node - 1]. If both are 0, the
 * problems are those of the cluster. */
static void
offer_problems(struct problem_ranking *ranking,
               const struct problems *p,
               uint64_t queue,
               uint32_t node)
{
    for (uint32_t kind = 0; p->worst != SEVERITY_NONE && kind < PROBLEM_KIND_COUNT; kind++) {
        uint64_t severity = p->severity[kind];
        if (severity == SEVERITY_NONE)
            continue;
        const struct ranked entry = {.score = severity * PROBLEM_KIND_COUNT - kind,
                                     .queue = queue,
                                     .part = node * PROBLEM_KIND_COUNT + kind};
        ranking_offer(&ranking->all, entry);
        ranking->queues[kind] += queue != 0;
        if (entry.score > ranking->worst[kind].score)
            ranking->worst[kind] = entry;
    }
}

/* Fills of->growing with the visible queues and topics whose files have grown fastest in the
 * last one to two minutes. */
static void
find_growing(const struct report *r, struct problem_subject *of)
{
    const struct ranking *ranking = &r->survey->growing;
    struct growing_queue *to = of->growing;
    for (uint32_t i = 0; i < ranking->count; i++) {
        const struct queue *q = report_visible_queue(r, ranking->top[i].queue);
        if (q != NULL)
            *to++ = (struct growing_queue){q->name, ranking->top[i].score};
    }
}

static bool
is_same(const struct bytes *a, const struct bytes *b)
{
    return slice_equal(slice_of(a->data, a->size), slice_of(b->data, b->size));
}

/* A problem apart from its text. The pointers may be NULL. */
struct shown_problem {
    enum problem_kind kind;
    enum severity severity;
    uint64_t since_ms;
    const char *queue;
    bool is_temporary;
    const char *bin;
    const struct node_sample *node;
};

static void
put_problem_members(struct json_writer *w,
                    const struct shown_problem *p,
                    const struct problem_text *s)
{
    json_put_string(w, "kind", problem_kind_name(p->kind));
    put_severity(w, p->severity);
    if (p->queue != NULL)
        json_put_string(w, "queue", p->queue);
    if (p->is_temporary)
        json_put_bool(w, "temporary", true);
    if (p->bin != NULL)
        json_put_string(w, "bin", p->bin);
    if (p->node != NULL)
        json_put_u64(w, "node", p->node->id);
    json_put_u64(w, "since_ms", p->since_ms);
    json_put_text(w, "text", slice_of(s->text.data, s->text.size));
    json_put_text(w, "cause", slice_of(s->cause.data, s->cause.size));
    json_put_text(w, "next", slice_of(s->next.data, s->next.size));
}

/* Writes a problem, and frees its texts. `redacted` is the text without anything that messages contain.
 * It may be zero if s has none of that. */
static void
write_problem(struct report *r,
              const struct shown_problem *p,
              struct problem_text *s,
              struct problem_text *redacted,
              struct bytes *text)
{
    struct json_writer *w = &r->w;
    json_object_begin(w, NULL);
    put_problem_members(w, p, s);
    if (redacted->text.size > 0 &&
        (!is_same(&s->text, &redacted->text) || !is_same(&s->cause, &redacted->cause) ||
         !is_same(&s->next, &redacted->next))) {
        json_object_begin(w, "redacted");
        put_problem_members(w, p, redacted);
        json_object_end(w);
    }
    json_object_end(w);
    if (text != NULL) {
        bytes_printf(text, "%s%-8s  ", text->size > 0 ? "\n\n" : "", severity_name(p->severity));
        if (p->node != NULL)
            bytes_printf(text, "node %" PRIu64, p->node->id);
        else
            bytes_put_text(text, p->queue != NULL ? p->queue : "the cluster");
        problem_text_print(s, sample_age_ms(p->since_ms, r->now_ms), text);
    }
    problem_text_fini(s);
    problem_text_fini(redacted);
}

static void
put_unroutable(struct report *r, const struct queue *bin, struct bytes *text)
{
    struct shown_problem shown = {PROBLEM_DROPPED, SEVERITY_WARN, .bin = bin->name};
    struct problem_text s, redacted;
    shown.queue = unroutable_subject(bin, &shown.since_ms);
    unroutable_text_init(&s, bin, r->can_read_cb(r->ctx, bin), r->now_ms);
    unroutable_text_init(&redacted, bin, false, r->now_ms);
    write_problem(r, &shown, &s, &redacted, text);
}

/* Writes a problem, unless it has ended during the survey. */
static void
put_problem(struct report *r, const struct ranked *ranked, struct bytes *text)
{
    const struct monitor *v = r->monitor;
    enum problem_kind kind = ranked->part % PROBLEM_KIND_COUNT;
    uint32_t node = ranked->part / PROBLEM_KIND_COUNT;
    struct problem_subject of = {.now_ms = r->now_ms, .cluster = &v->cluster, .state = r->state};
    struct problem_text s;
    struct monitored_queue sq;
    const struct problems *p = &v->cluster_problems;
    const struct queue *q = read_ranked(r, ranked, &sq);
    if (q != NULL) {
        p = &sq.problems;
        of.queue = &sq.sample;
        of.rejection = broker_rejection(r->broker, q);
        of.oversized = broker_oversized(r->broker, q);
        of.cutoffs = cutoffs_current(q, of.now_ms);
        of.slowest = queue_session_by_number(q, sq.sample.slowest_session);
        of.name = q->name;
        of.readable = r->can_read_cb(r->ctx, q) ? q : NULL;
    } else if (node != 0) {
        p = &v->node_problems[node - 1];
        of.node = &v->cluster.nodes[node - 1];
    }
    if (p->severity[kind] == SEVERITY_NONE)
        return;
    if (kind == PROBLEM_DISK_FILLING)
        find_growing(r, &of);
    problem_text_init(&s, kind, &of);
    struct problem_text redacted = {};
    if (of.readable != NULL) {
        of.readable = NULL;
        problem_text_init(&redacted, kind, &of);
    }
    const struct shown_problem shown = {
        .kind = kind,
        .severity = p->severity[kind],
        .since_ms = p->since[kind % PROBLEM_SLOTS].ms,
        .queue = q != NULL ? q->name : NULL,
        .is_temporary = q != NULL && declared_is_temporary(q),
        .node = of.node,
    };
    write_problem(r, &shown, &s, &redacted, text);
}

static void
offer_all_problems(const struct report *r, struct problem_ranking *ranking)
{
    const struct monitor *v = r->monitor;
    *ranking = r->survey->problems;
    struct problems of_cluster = v->cluster_problems;
    if (!r->can_see_nodes) { /* A tenant must learn nothing about other keys or the members. */
        of_cluster.severity[PROBLEM_KEY_EXPIRY] = SEVERITY_NONE;
        of_cluster.severity[PROBLEM_OTHER_HISTORY] = SEVERITY_NONE;
        of_cluster.severity[PROBLEM_LOGINS] = SEVERITY_NONE;
        of_cluster.severity[PROBLEM_TWO_VOTERS] = SEVERITY_NONE;
        of_cluster.severity[PROBLEM_FORMAT_VERSION] = SEVERITY_NONE;
    }
    offer_problems(ranking, &of_cluster, 0, 0);
    const struct problems dropped = {SEVERITY_WARN, .severity[PROBLEM_DROPPED] = SEVERITY_WARN};
    for (const struct queue *bin = NULL;
         (bin = unroutable_next_problem(r->state, bin, r->now_ms)) != NULL;)
        if (r->can_see_cb(r->ctx, bin))
            offer_problems(ranking, &dropped, bin->number, 0);
    for (uint32_t i = 0; r->can_see_nodes && i < v->cluster.node_count; i++)
        offer_problems(ranking, &v->node_problems[i], 0, i + 1);
}

/* Appends a line for each standby that fetches files, which is no problem unless it takes long. */
static void
put_standby_notes(const struct report *r, struct bytes *text)
{
    const struct cluster_sample *c = &r->monitor->cluster;
    for (const struct node_sample *n = c->nodes; n < c->nodes + c->node_count; n++) {
        uint64_t backlog = n->health[HEALTH_BACKLOG_MISSING];
        uint64_t archive = n->health[HEALTH_SEGMENTS_MISSING];
        if (!n->is_standby || n->standby.is_complete || backlog + archive == 0)
            continue;
        bytes_printf(text, "\n\nnote: the standby %" PRIu64 " is fetching %s%s%s", n->id,
                     backlog > 0 ? phrase_counted(backlog, "backlog segment").text : "",
                     backlog > 0 && archive > 0 ? " and " : "",
                     archive > 0 ? phrase_counted(archive, "archive segment").text : "");
    }
}

static void
put_ranked_problem(struct report *r, const struct ranked *ranked, struct bytes *text)
{
    if (ranked->queue >= BIN_FIRST_NUMBER)
        put_unroutable(r, state_queue(r->state, ranked->queue), text);
    else
        put_problem(r, ranked, text);
}

/* Writes what the ranking omits of each kind, and returns the number of problems that it has added.
 * They have a list of their own, because readers rely on "problems" being the most severe ones. */
static uint32_t
put_kinds(struct report *r, const struct problem_ranking *ranking, struct bytes *text)
{
    bool is_listed[PROBLEM_KIND_COUNT] = {};
    uint32_t added = 0;
    for (uint32_t i = 0; i < ranking->all.count; i++)
        is_listed[ranking->all.top[i].part % PROBLEM_KIND_COUNT] = true;
    json_array_begin(&r->w, "further_problems");
    for (enum problem_kind kind = 0; kind < PROBLEM_KIND_COUNT; kind++) {
        if (is_listed[kind] || ranking->worst[kind].score == 0)
            continue;
        put_ranked_problem(r, &ranking->worst[kind], text);
        added++;
    }
    json_array_end(&r->w);
    json_object_begin(&r->w, "queues_by_problem");
    for (enum problem_kind kind = 0; kind < PROBLEM_KIND_COUNT; kind++)
        if (ranking->queues[kind] > 0)
            json_put_u64(&r->w, problem_kind_name(kind), ranking->queues[kind]);
    json_object_end(&r->w);
    return added;
}

void
report_problems(struct report *r, const struct queue *only, struct bytes *text)
{
    struct problem_ranking ranking = {.all.max = RANKING_MAX};
    const struct ranking *all = &ranking.all;
    const struct monitored_queue *sq;
    if (only == NULL)
        offer_all_problems(r, &ranking);
    else if ((sq = monitor_find(r->monitor, only)) != NULL)
        offer_problems(&ranking, &sq->problems, only->number, 0);
    json_array_begin(&r->w, "problems");
    for (uint32_t i = 0; i < all->count; i++)
        put_ranked_problem(r, &all->top[i], text);
    json_array_end(&r->w);
    json_put_u64(&r->w, "problem_count", all->offered);
    uint32_t listed = all->count + (only == NULL ? put_kinds(r, &ranking, text) : 0);
    if (text != NULL && all->offered == 0)
        bytes_put_text(text, "no problems");
    if (text != NULL && all->offered > listed)
        bytes_printf(text, "\n\nand %" PRIu64 " more", all->offered - listed);
    if (text != NULL && r->can_see_nodes)
        put_standby_notes(r, text);
}

/* --- Nodes --- */

void
report_nodes(struct report *r)
{
    const struct cluster_sample *c = &r->monitor->cluster;
    struct json_writer *w = &r->w;
    if (!r->can_see_nodes)
        return;
    json_put_string(w, "history", history_id_text(c->history.id).text);
    json_array_begin(w, "nodes");
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct node_sample *n = &c->nodes[i];
        json_object_begin(w, NULL);
        json_put_u64(w, "id", n->id);
        json_put_string(w, "role", n->role);
        json_put_string(w, "address", n->address);
        json_put_bool(w, "voter", n->is_voter);
        if (n->health[HEALTH_MEMORY_BYTES] != 0) {
            json_put_u64(w, "connections", n->health[HEALTH_CONNECTIONS]);
            json_put_u64(w, "memory_percent", n->health[HEALTH_MEMORY_PERCENT]);
        }
        if (c->is_serving && n->is_connected) {
            json_put_u64(w, "lag_entries", n->lag_entries);
            json_put_u64(w, "lag_ms", n->lag_ms);
        }
        if (n->is_standby) {
            json_put_bool(w, "complete", n->standby.is_complete);
            if (n->standby.as_of_ms != 0)
                json_put_u64(w, "complete_as_of_ms", n->standby.as_of_ms);
            json_put_u64(w, "standby_lag_ms", n->standby.lag_ms);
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

static void
sum_add(struct report_sum *sum, const struct monitored_queue *sq)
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
sum_subtract(struct report_sum *sum, const struct report_sum *part)
{
    sum->queues = excess_u64(sum->queues, part->queues);
    sum->waiting = excess_u64(sum->waiting, part->waiting);
    sum->in_flight = excess_u64(sum->in_flight, part->in_flight);
    sum->delayed = excess_u64(sum->delayed, part->delayed);
    sum->retrying = excess_u64(sum->retrying, part->retrying);
    sum->dead = excess_u64(sum->dead, part->dead);
    sum->in -= part->in;
    sum->out -= part->out;
}

static void
put_counts(struct report *r, const struct report_sum *sum)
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
put_sum(struct report *r, const char *key, const struct report_sum *sum)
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
    struct report_sum sum = {0};
    json_put_string(w, "kind",
                    queue_is_topic_controlled(q)        ? "subscription"
                    : queue_of_dlq(r->state, q) != NULL ? "dlq"
                                                        : "queue");
    json_put_bool(w, "paused", q->is_paused);
    uint64_t held_until_ms = broker_held_until_ms(r->broker, q);
    if (held_until_ms != 0)
        json_put_u64(w, "held_until_ms", held_until_ms);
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
    declared_put_summary(&r->w, q);
    put_subscription_summary(r, q);
    put_counters(r, q, sq);
}

void
report_forwarded(struct json_writer *w, const struct forwarded_holder *sum)
{
    if (sum->count == 0 && sum->is_exact)
        return;
    json_put_u64(w, "dead_forwarded", sum->count);
    json_put_bool(w, "dead_forwarded_exact", sum->is_exact);
}

static void
put_listed_row(struct report *r,
               const struct queue *q,
               const struct monitored_queue *sq,
               struct forwarded_tally *tally)
{
    const struct forwarded_holder sum = forwarded_tally_count(tally, q);
    put_row(r, q, sq);
    policy_put_names(&r->w, q);
    report_forwarded(&r->w, &sum);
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
    struct report_sum s = {0};
    sum_add(&s, sq);
    uint64_t messages = s.waiting + s.in_flight + s.delayed + s.retrying + s.dead;
    uint64_t rate = (uint64_t)((s.in + s.out) * 100);
    return (rate < UINT32_MAX ? rate : UINT32_MAX) << 32 |
           (messages < UINT32_MAX ? messages : UINT32_MAX);
}

static bool
has_in_name(const struct queue *q, const char *match)
{
    if (strstr(q->name, match) != NULL)
        return true;
    struct slice original = declared_name(q);
    return memmem(original.data, original.size, match, strlen(match)) != NULL;
}

static void
add_host(struct survey *y, struct slice host)
{
    uint32_t low = 0, high = y->host_count;
    while (low < high) {
        uint32_t middle = (low + high) / 2;
        int order = slice_compare(host, slice_from_text(y->hosts[middle]));
        if (order == 0)
            return;
        if (order < 0)
            high = middle;
        else
            low = middle + 1;
    }
    if (low == REPORT_HOSTS_MAX)
        return;
    y->host_count += y->host_count < REPORT_HOSTS_MAX;
    memmove(y->hosts + low + 1, y->hosts + low, (y->host_count - low - 1) * sizeof y->hosts[0]);
    (void)snprintf(y->hosts[low], sizeof y->hosts[low], "%.*s", (int)host.size,
                   (const char *)host.data);
}

static void
survey_queue(struct report *r,
             const struct queue *q,
             const struct monitored_queue *stored,
             const char *match)
{
    struct survey *y = r->survey;
    const struct queue_sample *f = &stored->sample;
    uint64_t secs = sample_age_ms(f->earlier_ms, r->monitor->at_ms) / 1000;
    offer_problems(&y->problems, &stored->problems, q->number, 0);
    if (f->earlier_ms != 0 && secs != 0 && f->disk_bytes > f->earlier_disk_bytes)
        ranking_offer(&y->growing,
                      (struct ranked){.score = (f->disk_bytes - f->earlier_disk_bytes) * 60 / secs,
                                      .queue = q->number});
    if (f->task_ms != 0)
        ranking_offer(&y->tasks, (struct ranked){.score = f->task_ms, .queue = q->number});
    const struct slice host = virtual_host_of(q->name);
    if (host.size > 0)
        add_host(y, host);
    if (match == NULL || (r->only_host != NULL && !slice_equal(host, *r->only_host)) ||
        !has_in_name(q, match) || !is_listed(r, q))
        return;
    const struct monitored_queue sq = monitor_read(r->monitor, stored);
    sum_add(&y->total, &sq);
    /* Readers fold these queues away, so they must not displace others. */
    bool is_folded =
        declared_is_temporary(q) && sq.problems.worst == SEVERITY_NONE && sq.sample.dead == 0;
    y->temporary += declared_is_temporary(q);
    ranking_offer(&y->worst, (struct ranked){.score = is_folded ? 0 : attention_score(&sq),
                                             .queue = q->number});
    if (!is_folded)
        ranking_offer(&y->busiest,
                      (struct ranked){.score = traffic_score(&sq), .queue = q->number});
}

bool
report_survey(struct report *r, const char *match)
{
    struct survey *y = r->survey;
    y->problems.all.max = y->tasks.max = y->worst.max = RANKING_MAX;
    y->growing.max = PROBLEM_GROWING_QUEUES;
    y->busiest.max = REPORT_BUSIEST_MAX;
    const struct monitored_queue *sq = monitor_from(r->monitor, y->next_queue);
    for (; sq != NULL && work_may_continue(r->broker); sq = monitor_next(r->monitor, sq)) {
        const struct queue *q = report_visible_queue(r, sq->number);
        if (q != NULL)
            survey_queue(r, q, sq, match);
        y->next_queue = sq->number + 1;
        work_charge(r->broker, WORK_DECISION_STEPS);
    }
    return sq == NULL;
}

static void
put_busiest(struct report *r, const struct ranking *busiest, struct forwarded_tally *tally)
{
    json_array_begin(&r->w, "busiest");
    for (uint32_t i = 0; i < busiest->count; i++) {
        struct monitored_queue sq;
        const struct queue *q = read_ranked(r, &busiest->top[i], &sq);
        if (q == NULL)
            continue;
        json_object_begin(&r->w, NULL);
        put_listed_row(r, q, &sq, tally);
        json_object_end(&r->w);
    }
    json_array_end(&r->w);
}

void
report_queues(struct report *r)
{
    struct report_sum all = r->survey->total;
    struct report_sum listed = {0};
    struct forwarded_tally tally;
    forwarded_tally_init(&tally, r->state, WORK_TURN_STEPS);
    json_array_begin(&r->w, "queues");
    for (uint32_t i = 0; i < r->survey->worst.count; i++) {
        struct monitored_queue sq;
        const struct queue *q = read_ranked(r, &r->survey->worst.top[i], &sq);
        if (q == NULL)
            continue;
        sum_add(&listed, &sq);
        json_object_begin(&r->w, NULL);
        put_listed_row(r, q, &sq, &tally);
        depths_put_history(&r->w, &r->monitor->depths, &sq.depths, SPARKLINE_STEPS, r->now_ms);
        json_object_end(&r->w);
    }
    json_array_end(&r->w);
    put_busiest(r, &r->survey->busiest, &tally);
    forwarded_tally_fini(&tally);
    json_array_begin(&r->w, "vhosts");
    for (uint32_t i = 0; i < r->survey->host_count; i++)
        json_put_string(&r->w, NULL, r->survey->hosts[i]);
    json_array_end(&r->w);
    json_put_u64(&r->w, "temporary_count", r->survey->temporary);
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
    struct monitored_queue sq = found != NULL ? monitor_read(r->monitor, found)
                                              : (struct monitored_queue){.number = q->number};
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
    uint64_t count = 0;
    json_array_begin(&r->w, "bindings");
    while ((sub = next_subscription(r, q, sub)) != NULL) {
        if (count++ >= SUBSCRIPTIONS_LISTED)
            continue;
        json_object_begin(&r->w, NULL);
        subscription_put(&r->w, sub, POLICY_LISTED_BYTES);
        json_object_end(&r->w);
    }
    json_array_end(&r->w);
    if (q->topic != NULL) /* The row of a queue has this member. */
        json_put_u64(&r->w, "binding_count", count);
}

void
report_queue(struct report *r, const struct queue *q)
{
    const struct monitored_queue sq = resample(r, q);
    struct groups groups;
    put_row(r, q, &sq);
    put_bindings(r, q);
    rates_put_history(&r->w, &sq.rates, RATES_MINUTES);
    depths_put_history(&r->w, &r->monitor->depths, &sq.depths, DEPTHS_STEPS, r->now_ms);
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
    reasons = reasons_of_forwarded(q, GROUPED_MESSAGES);
    if (reasons->scanned > 0) {
        json_object_begin(&r->w, "forwarded");
        reasons_put(&r->w, reasons, FORWARDED_GROUPS_MAX);
        json_object_end(&r->w);
    }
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
    const struct subscription *sub = NULL;
    for (int i = 0; i < SUBSCRIPTIONS_LISTED && (sub = topic_subscription_next(t, sub)) != NULL;
         i++) {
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
    const struct monitored_queue sq = resample(r, q);
    json_put_string(&r->w, "topic", name_plain_text(q->name));
    declared_put_summary(&r->w, q);
    if (rates_has_rates(&sq.rates))
        rates_put_rate(&r->w, "in", rates_rate(&sq.rates, FLOW_IN));
    json_put_u64(&r->w, "archive_days", q->settings[SETTING_ARCHIVE_DAYS]);
    if (q->settings[SETTING_ARCHIVE_MAX_BYTES] != 0)
        json_put_u64(&r->w, "archive_since_ms", topic_replayable_since_ms(q, r->now_ms));
    put_hours(r, q->topic);
    put_subscriptions(r, q->topic);
    put_bindings(r, q);
}

void
report_backup(struct json_writer *w, const struct backup_status *status, uint64_t now_ms)
{
    json_object_begin(w, "backup");
    if (status->last_ms != 0)
        json_put_u64(w, "age_ms", sample_age_ms(status->last_ms, now_ms));
    json_put_u64(w, "max_age_ms", status->max_age_ms);
    json_object_end(w);
}
