/* Keeps the rows with the highest scores in heaps, and adds each displaced row to the other row. */
#include "node/metrics_rows.h"

#include "base/mem.h"
#include "broker/backlog/pager_status.h"
#include "broker/core/memory.h"
#include "broker/core/work.h"
#include "broker/delivery/forward.h"
#include "broker/operator/stats.h"
#include "queue/backlog/backlog.h"
#include "queue/message/dedup.h"
#include "queue/message/ledger.h"
#include "queue/task.h"
#include "queue/tenant/access.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"

#include <stdlib.h>
#include <string.h>

/* The part of METRICS_QUEUES that queues with problems cannot take from the largest queues. */
#define LARGEST_QUEUES 200
/* The low bits of a key in a selection. They make the earlier of two equal rows win. */
#define ORDER_BITS     24
/* The longest range over which an alert rule takes the increase of a queue's counter. */
#define INCIDENT_MS    (15 * MINUTE_MS)
/* The threshold of HoldfastBacklogOld, which also applies where the monitor sees no problem. */
#define OLD_BACKLOG_MS (5 * MINUTE_MS)

struct candidate {
    struct heap_node node;
    uint64_t size_score; /* Only for a queue. */
    union {
        struct metrics_queue queue;
        struct metrics_subscription subscription;
        struct metrics_quota quota;
    };
};

union counters {
    struct {
        struct queue_totals totals;
        uint64_t removed[REMOVAL_UNPROCESSED_REASONS];
    };
    uint64_t values[sizeof(struct queue_totals) / sizeof(uint64_t) + REMOVAL_UNPROCESSED_REASONS];
};

#define COUNTERS (sizeof(union counters) / sizeof(uint64_t))

struct shown_queue {
    uint64_t number;
    union counters counters;
};

/* The queues or the topics without their own rows. */
struct others {
    bool is_used;
    struct metrics_queue row;
    double messages_ratio; /* The highest ratios of usage to limit. */
    double bytes_ratio;
    double resident_ratio;
};

/* The collection in progress. Arrays of two are indexed by metrics_queue.is_topic. */
struct collection {
    bool is_running;
    bool is_ranked;                        /* True if not every queue can have its own row. */
    char last_name[STORED_NAME_BYTES + 1]; /* The last visited queue. */
    /* If that is a topic with further subscriptions to offer, the queue of the next one. */
    char next_subscription[STORED_NAME_BYTES + 1];
    uint64_t offers;
    struct heap troubled;
    struct heap largest;
    struct heap subscriptions;
    struct heap quotas;
    union counters all[2]; /* The sum over the visited and the deleted queues. */
    struct others others[2];
    struct metrics_subscription other_subscriptions;
    uint64_t other_usage[QUOTA_COUNT];
};

struct metrics_rows {
    struct collection now;
    uint64_t serial;
    union counters deleted[2];
    union counters shown[2]; /* The sum of the increases that queues' own rows have shown. */
    union counters other[2]; /* The last values of the other rows. */
    /* The rows of the last collection without a prefix, by number. NULL if there was none. */
    struct shown_queue *previous;
    size_t previous_count;
};

/* --- Selection --- */

/* Adds a candidate to a selection of at most `max`. Returns the candidate that no longer fits,
 * which the caller then owns, or NULL. */
static struct candidate *
offer(struct collection *now, struct heap *h, size_t max, struct candidate *x, uint64_t score)
{
    uint64_t key = ((score + 1) << ORDER_BITS) - ++now->offers;
    struct heap_node *lowest = h->count < max ? NULL : heap_first(h);
    if (lowest != NULL && lowest->at >= key)
        return x;
    heap_insert(h, &x->node, key);
    if (lowest == NULL)
        return NULL;
    heap_remove(h, lowest);
    return CONTAINER_OF(lowest, struct candidate, node);
}

static struct candidate *
candidate_at(const struct heap *h, size_t i)
{
    return CONTAINER_OF(h->nodes[i], struct candidate, node);
}

static void
end_collection(struct collection *now)
{
    struct heap *heaps[] = {&now->troubled, &now->largest, &now->subscriptions, &now->quotas, NULL};
    for (struct heap **h = heaps; *h != NULL; h++) {
        for (size_t i = 0; i < (*h)->count; i++)
            mem_free(candidate_at(*h, i));
        heap_fini(*h);
    }
    *now = (struct collection){.is_running = false};
}

/* Returns the number of bits of a value. Such a score changes rarely, and so does the selection. */
static uint64_t
magnitude(uint64_t value)
{
    return value == 0 ? 0 : 64 - (uint64_t)__builtin_clzll(value);
}

/* --- Queues and topics --- */

static uint64_t
backlog_age_ms(const struct queue *q, uint64_t now_ms)
{
    uint64_t ready_ms = backlog_first_ready_ms(q);
    return now_ms > ready_ms && !forward_is_delay_queue(q) ? now_ms - ready_ms : 0;
}

static void
collect_queue(const struct broker *b,
              const struct queue *q,
              uint64_t now_ms,
              struct metrics_queue *to)
{
    struct queue_live live;
    broker_queue_live(b, q, &live);
    memcpy(to->name, q->name, strlen(q->name) + 1);
    to->number = q->number;
    to->counts = q->counts;
    to->totals = q->totals;
    for (enum removal_reason reason = 0; reason < REMOVAL_UNPROCESSED_REASONS; reason++)
        to->removed[reason] = ledger_removed(q, reason);
    to->retrying = live.retrying;
    to->delayed = live.columns[STATS_DELAYED] - live.retrying;
    to->polls = live.polls;
    to->paused = q->is_paused;
    to->rate_limited = live.rate_limited_until_ms != 0;
    uint64_t elsewhere = q->counts.in_flight + q->counts.dead + live.columns[STATS_DELAYED];
    to->waiting = q->counts.messages > elsewhere ? q->counts.messages - elsewhere : 0;
    to->oldest_age_ms = excess_u64(now_ms, backlog_first_received_ms(q));
    to->backlog_age_ms = backlog_age_ms(q, now_ms);
    to->max_messages = q->settings[SETTING_MAX_MESSAGES];
    to->max_bytes = q->settings[SETTING_MAX_MESSAGES_MEMORY];
    to->resident_bytes = queue_resident_bytes(q);
    /* The memory that is set aside for the messages' histories lowers the limit. */
    to->max_resident_bytes = max_u64(
        excess_u64(memory_queue_max_bytes(b, q) + to->resident_bytes, memory_queue_used_bytes(q)),
        1);
    to->segments = q->segments.count;
    to->unreadable_messages = broker_queue_paging(q).unreadable_messages;
    to->connections[0][ROLE_PUBLISHER] = live.columns[STATS_PUBLISHERS];
    to->connections[0][ROLE_SUBSCRIBER] = live.columns[STATS_SUBSCRIBERS];
    to->connections[0][ROLE_ADMIN] = live.columns[STATS_ADMINS];
    to->connections[1][ROLE_PUBLISHER] = live.copy_publishers;
    to->connections[1][ROLE_SUBSCRIBER] = live.copy_subscribers;
    for (enum task_kind kind = 0; kind < TASK_KINDS; kind++) {
        const struct queue_task *task = task_running(q, kind);
        to->tasks += task != NULL;
        to->tasks_left += task != NULL ? task->total - task->moved : 0;
    }
}

static void
collect_topic(const struct topic *t, struct metrics_queue *to)
{
    to->is_topic = true;
    to->topic.subscriptions = t->subscription_count;
    to->topic.archive_bytes = topic_archive_bytes(t);
    if (t->first < t->count)
        to->topic.oldest_secs = t->segments[t->first].first_ms / 1000;
}

static union counters
counters_of(const struct metrics_queue *row)
{
    union counters result = {.totals = row->totals};
    memcpy(result.removed, row->removed, sizeof result.removed);
    return result;
}

/* Adds the counters if sign is 1, and subtracts them if it is UINT64_MAX. */
static void
add_counters(union counters *to, union counters from, uint64_t sign)
{
    for (size_t i = 0; i < COUNTERS; i++)
        to->values[i] += sign * from.values[i];
}

static void
raise_ratio(double *ratio, uint64_t used, uint64_t limit)
{
    if (limit > 0 && (double)used > *ratio * (double)limit)
        *ratio = (double)used / (double)limit;
}

static void
add_to_others(struct others *o, const struct metrics_queue *q)
{
    struct metrics_queue *to = &o->row;
    o->is_used = true;
    to->counts.messages += q->counts.messages;
    to->counts.in_flight += q->counts.in_flight;
    to->counts.leased += q->counts.leased;
    to->counts.dead += q->counts.dead;
    to->counts.durable += q->counts.durable;
    to->counts.memory_bytes += q->counts.memory_bytes;
    to->counts.paged += q->counts.paged;
    to->counts.segment_bytes += q->counts.segment_bytes;
    to->counts.saved_sessions += q->counts.saved_sessions;
    to->waiting += q->waiting;
    to->delayed += q->delayed;
    to->retrying += q->retrying;
    to->polls += q->polls;
    to->resident_bytes += q->resident_bytes;
    to->segments += q->segments;
    to->unreadable_messages += q->unreadable_messages;
    to->tasks += q->tasks;
    to->tasks_left += q->tasks_left;
    to->topic.subscriptions += q->topic.subscriptions;
    to->topic.archive_bytes += q->topic.archive_bytes;
    to->paused |= q->paused;
    for (size_t reason = 0; reason < DEAD_REASONS; reason++)
        to->counts.dead_for[reason] += q->counts.dead_for[reason];
    for (size_t role = 0; role < ROLE_COUNT; role++) {
        to->connections[0][role] += q->connections[0][role];
        to->connections[1][role] += q->connections[1][role];
    }
    to->oldest_age_ms = max_u64(to->oldest_age_ms, q->oldest_age_ms);
    /* A queue at its delivery rate must neither raise nor suppress the alert for the others. */
    if (!q->rate_limited)
        to->backlog_age_ms = max_u64(to->backlog_age_ms, q->backlog_age_ms);
    /* 0 stands for an empty archive, and wraps around to the highest value. */
    to->topic.oldest_secs = min_u64(to->topic.oldest_secs - 1, q->topic.oldest_secs - 1) + 1;
    if (q->failing != DELIVERY_NO_FAILURE)
        to->failing = q->failing;
    raise_ratio(&o->messages_ratio, q->counts.messages, q->max_messages);
    raise_ratio(&o->bytes_ratio, q->counts.memory_bytes, q->max_bytes);
    raise_ratio(&o->resident_ratio, q->resident_bytes, q->max_resident_bytes);
}

/* Compares two structs that begin with a queue number. */
static int
compare_numbers_cb(const void *a, const void *b)
{
    return compare_u64(*(const uint64_t *)a, *(const uint64_t *)b);
}

static const struct shown_queue *
find_previous(const struct metrics_rows *c, uint64_t number)
{
    return c->previous == NULL ? NULL
                               : bsearch(&number, c->previous, c->previous_count,
                                         sizeof *c->previous, compare_numbers_cb);
}

/* Returns 0 for a healthy queue. Waiting messages score lowest, because one absent service can
 * cause them in every queue. */
static uint64_t
trouble_score(const struct queue *q,
              const struct monitored_queue *sq,
              const struct metrics_queue *row,
              uint64_t now_ms)
{
    const uint8_t *severity = sq->problems.severity;
    if (sq->problems.worst == SEVERITY_CRITICAL || row->unreadable_messages > 0)
        return 5;
    if (sample_incidents(q) > sq->incidents || sq->incident_ms + INCIDENT_MS > now_ms ||
        severity[PROBLEM_NEARLY_FULL] != SEVERITY_NONE)
        return 4;
    if (q->is_paused ||
        (sq->problems.worst != SEVERITY_NONE && severity[PROBLEM_NO_CONSUMER] == SEVERITY_NONE))
        return 3;
    return row->backlog_age_ms >= OLD_BACKLOG_MS ? 2 : sq->problems.worst != SEVERITY_NONE;
}

/* Returns a score below 256 for the messages, traffic and clients of a queue, or 0 if it is unused.
 * A queue that had its own row keeps it until another one is clearly larger. */
static uint64_t
size_score(const struct metrics_rows *c,
           const struct metrics_source *from,
           const struct monitored_queue *sq,
           const struct metrics_queue *row)
{
    struct rates rates = sq->rates;
    rates_skip(&rates, from->monitor->at_ms);
    uint64_t size = row->counts.messages + row->counts.memory_bytes / 4096 +
                    row->topic.archive_bytes / 4096 + row->polls +
                    row->connections[0][ROLE_PUBLISHER] + row->connections[0][ROLE_SUBSCRIBER] +
                    magnitude(row->totals.received + row->totals.copy_received) +
                    (uint64_t)(10 * (rates_rate(&rates, FLOW_IN) + rates_rate(&rates, FLOW_OUT)));
    bool is_used = row->is_topic || row->counts.saved_sessions > 0 || row->totals.failed > 0;
    for (enum removal_reason reason = 0; reason < REMOVAL_UNPROCESSED_REASONS; reason++)
        is_used = is_used || row->removed[reason] > 0;
    return 2 * magnitude(size + is_used) + (find_previous(c, row->number) != NULL ? 3 : 0);
}

static void
offer_queue(struct metrics_rows *c, const struct metrics_source *from, const struct queue *q)
{
    static const struct monitored_queue unscanned = {.number = 0};
    struct collection *now = &c->now;
    const struct monitored_queue *found = monitor_find(from->monitor, q);
    const struct monitored_queue *sq = found != NULL ? found : &unscanned;
    struct candidate *x = mem_calloc(1, sizeof *x);
    collect_queue(from->broker, q, from->now_ms, &x->queue);
    if (q->topic != NULL)
        collect_topic(q->topic, &x->queue);
    if (sq->problems.severity[PROBLEM_FAILING] == SEVERITY_CRITICAL)
        x->queue.failing = sq->sample.failure_cause;
    add_counters(&now->all[q->topic != NULL], counters_of(&x->queue), 1);
    x->size_score = size_score(c, from, sq, &x->queue);
    uint64_t trouble = now->is_ranked ? trouble_score(q, sq, &x->queue, from->now_ms) : 0;
    if (trouble > 0)
        x = offer(now, &now->troubled, METRICS_QUEUES - LARGEST_QUEUES, x,
                  trouble << 8 | x->size_score);
    if (x != NULL && (x->size_score > 0 || !now->is_ranked))
        x = offer(now, &now->largest, now->is_ranked ? LARGEST_QUEUES : METRICS_QUEUES, x,
                  x->size_score);
    if (x != NULL)
        add_to_others(&now->others[x->queue.is_topic], &x->queue);
    mem_free(x);
}

/* --- Subscriptions and quotas --- */

static void
collect_subscription(const struct state *s,
                     const struct subscription *sub,
                     struct metrics_subscription *to)
{
    struct slice topic = name_plain(slice_from_text(sub->topic->name));
    memcpy(to->queue, sub->fields.queue.data, sub->fields.queue.size);
    memcpy(to->topic, topic.data, topic.size);
    to->lag = subscription_lag(sub);
    to->paused = sub->fields.position.is_paused;
    to->missed = sub->fields.position.missed;
    to->queue_missing = subscription_receiver(sub) == NULL;
    if (sub->queue == NULL)
        return;
    to->dead = queue_dead_letters(s, sub->queue);
    to->replayed = sub->queue->totals.replayed;
}

static void
offer_subscription(struct collection *now,
                   const struct metrics_source *from,
                   const struct subscription *sub)
{
    struct metrics_subscription *other = &now->other_subscriptions;
    struct candidate *x = mem_calloc(1, sizeof *x);
    const struct metrics_subscription *row = &x->subscription;
    collect_subscription(from->state, sub, &x->subscription);
    work_charge(from->broker, WORK_CHANGE_STEPS);
    uint64_t score =
        row->queue_missing << 8 | magnitude(row->lag + row->dead + row->missed + row->paused);
    if (score > 0 || sub->queue == NULL || !sub->queue->is_transient)
        x = offer(now, &now->subscriptions, METRICS_SUBSCRIPTIONS, x, score);
    if (x != NULL && now->subscriptions.count == METRICS_SUBSCRIPTIONS) {
        memcpy(other->queue, METRICS_OTHER, sizeof METRICS_OTHER);
        memcpy(other->topic, METRICS_OTHER, sizeof METRICS_OTHER);
        other->lag += x->subscription.lag;
        other->dead += x->subscription.dead;
        other->missed += x->subscription.missed;
        other->paused |= x->subscription.paused;
        other->queue_missing |= x->subscription.queue_missing;
    }
    mem_free(x);
}

/* Offers the quotas that have usage, a numeric limit or rejections. The latest rejections score
 * highest. A queue without an owner is a tenant too, but its usage is omitted because the queue's
 * own metrics show it. */
static void
offer_tenant(struct metrics_rows *c, const struct metrics_source *from, struct tenant *t)
{
    const struct tenant_rejections *r = tenant_rejections(t);
    if (t->metrics_serial == c->serial)
        return;
    t->metrics_serial = c->serial;
    for (enum quota_id id = 0; id < QUOTA_COUNT; id++) {
        bool is_reporter =
            t->queue == 0 && (broker_is_leading(from->broker) || id == QUOTA_CONNECTIONS);
        uint64_t usage = is_reporter ? tenant_usage(t, id) : 0;
        uint64_t limit = is_reporter ? quota_get(&t->quotas, id) : QUOTA_AUTO;
        if (usage == 0 && limit > QUOTA_MAX && r->rejected[id] == 0)
            continue;
        struct candidate *x = mem_calloc(1, sizeof *x);
        x->quota = (struct metrics_quota){quota_tenant_name(from->state, t), id, usage, limit,
                                          r->rejected[id]};
        uint64_t score = r->rejected[id] != r->logged[id] ? UINT32_MAX
                         : r->rejected[id] > 0            ? 256 + r->logged_ms[id] / MINUTE_MS
                                               : (limit <= QUOTA_MAX ? 128 : 0) + magnitude(usage);
        x = offer(&c->now, &c->now.quotas, METRICS_QUOTAS, x, score);
        if (x != NULL)
            c->now.other_usage[x->quota.quota] += x->quota.usage;
        mem_free(x);
        work_charge(from->broker, WORK_CHANGE_STEPS);
    }
}

/* --- The collection --- */

static bool
has_prefix(const char *name, struct slice prefix)
{
    return prefix.size == 0 ||
           (strlen(name) >= prefix.size && memcmp(name, prefix.data, prefix.size) == 0);
}

static void
visit(struct metrics_rows *c, const struct metrics_source *from, const struct queue *q)
{
    struct slice name = slice_from_text(q->name);
    const struct subscription *sub =
        q->subscription_count > 0 ? subscription_first_of(from->state, name) : NULL;
    /* Omit temporary queues and those of non-durable subscribers. Each would add time series that
     * are never used again. */
    if (!q->is_transient)
        offer_queue(c, from, q);
    /* A subscription is offered with its topic if possible. Its queue can appear or disappear
     * between two turns. */
    for (; sub != NULL; sub = subscription_next_of(sub))
        if (!has_prefix(sub->topic->name, from->prefix))
            offer_subscription(&c->now, from, sub);
    offer_tenant(c, from, q->tenant);
    memcpy(c->now.last_name, q->name, name.size + 1);
    work_charge(from->broker, WORK_DECISION_STEPS +
                                  WORK_VISIT_STEPS * (q->segments.count + q->subscription_count));
}

/* Offers the remaining subscriptions of q, which may be NULL. Returns false if the turn ends first. */
static bool
offer_subscribers(struct collection *now, const struct metrics_source *from, const struct queue *q)
{
    const struct subscription *sub =
        q == NULL || q->topic == NULL
            ? NULL
            : topic_subscription_from(q->topic, slice_from_text(now->next_subscription), false);
    for (; sub != NULL && work_may_continue(from->broker);
         sub = topic_subscription_next(q->topic, sub))
        offer_subscription(now, from, sub);
    now->next_subscription[0] = '\0';
    if (sub != NULL)
        memcpy(now->next_subscription, sub->fields.queue.data, sub->fields.queue.size + 1);
    return sub == NULL;
}

static void
begin_collection(struct metrics_rows *c, const struct metrics_source *from)
{
    const struct state *s = from->state;
    c->serial++;
    c->now.is_running = true;
    c->now.is_ranked = from->prefix.size == 0 && s->queue_count > METRICS_QUEUES;
    c->now.others[0].is_used = c->now.others[1].is_used = c->now.is_ranked;
    memcpy(c->now.all, c->deleted, sizeof c->deleted);
    if (has_prefix(s->anonymous->id, from->prefix))
        offer_tenant(c, from, s->anonymous);
    /* bound: LIMIT_ACCESS_KEYS */
    for (struct tree_node *n = tree_first(&s->access); n != NULL; n = tree_next(n)) {
        struct tenant *t = CONTAINER_OF(n, struct stored_access, in_access)->tenant;
        if (has_prefix(t->id, from->prefix))
            offer_tenant(c, from, t);
    }
}

/* Sets the counters of the other rows (M3). m has the queues' own rows, ordered by number. */
static void
count_others(struct metrics_rows *c, const struct metrics *m)
{
    struct shown_queue *rows = mem_calloc(m->queue_count + 1, sizeof *rows);
    for (uint32_t i = 0; i < m->queue_count; i++) {
        const struct shown_queue *before = find_previous(c, m->queues[i].number);
        union counters *shown = &c->shown[m->queues[i].is_topic];
        rows[i] = (struct shown_queue){m->queues[i].number, counters_of(&m->queues[i])};
        if (before != NULL || c->previous == NULL || !c->now.is_ranked)
            add_counters(shown, rows[i].counters, 1);
        if (before != NULL)
            add_counters(shown, before->counters, UINT64_MAX);
    }
    mem_free(c->previous);
    c->previous = rows;
    c->previous_count = m->queue_count;
    for (size_t k = 0; k < 2; k++) {
        union counters *other = &c->other[k];
        for (size_t i = 0; i < COUNTERS; i++) {
            /* The difference shrinks if a rollback lowers a ledger, or if all rows return. */
            uint64_t all = c->now.all[k].values[i];
            if ((int64_t)(all - c->shown[k].values[i] - other->values[i]) < 0)
                c->shown[k].values[i] = all - other->values[i];
            other->values[i] = all - c->shown[k].values[i];
        }
        c->now.others[k].row.totals = other->totals;
        memcpy(c->now.others[k].row.removed, other->removed, sizeof other->removed);
    }
}

/* Returns the limit at which `used` has the given ratio. */
static uint64_t
limit_for(uint64_t used, double ratio)
{
    const uint64_t unlimited = UINT64_C(1) << 53;
    return (double)used < ratio * (double)unlimited ? (uint64_t)((double)used / ratio + 0.5)
                                                    : unlimited;
}

static void
put_others(struct metrics *m, const struct others *o, bool is_topic)
{
    const char *name = is_topic ? TOPIC_NAME_PREFIX METRICS_OTHER : METRICS_OTHER;
    if (!o->is_used)
        return;
    struct metrics_queue *to = &m->queues[m->queue_count++];
    *to = o->row;
    memcpy(to->name, name, strlen(name) + 1);
    to->is_topic = is_topic;
    to->max_messages = limit_for(to->counts.messages, o->messages_ratio);
    to->max_bytes = limit_for(to->counts.memory_bytes, o->bytes_ratio);
    to->max_resident_bytes = limit_for(to->resident_bytes, o->resident_ratio);
}

static struct metrics *
build_snapshot(struct metrics_rows *c, const struct metrics_source *from)
{
    const struct collection *now = &c->now;
    struct metrics *m = mem_calloc(1, sizeof *m + (now->troubled.count + now->largest.count + 2) *
                                                      sizeof *m->queues);
    for (size_t i = 0; i < now->troubled.count; i++)
        m->queues[m->queue_count++] = candidate_at(&now->troubled, i)->queue;
    for (size_t i = 0; i < now->largest.count; i++)
        m->queues[m->queue_count++] = candidate_at(&now->largest, i)->queue;
    qsort(m->queues, m->queue_count, sizeof *m->queues, compare_numbers_cb);
    m->has_prefix = from->prefix.size > 0;
    if (!m->has_prefix)
        count_others(c, m);
    put_others(m, &now->others[0], false);
    put_others(m, &now->others[1], true);
    m->subscriptions = mem_calloc(now->subscriptions.count + 1, sizeof *m->subscriptions);
    for (size_t i = 0; i < now->subscriptions.count; i++)
        m->subscriptions[m->subscription_count++] =
            candidate_at(&now->subscriptions, i)->subscription;
    if (now->other_subscriptions.queue[0] != '\0')
        m->subscriptions[m->subscription_count++] = now->other_subscriptions;
    m->quotas = mem_calloc(now->quotas.count + QUOTA_COUNT, sizeof *m->quotas);
    for (size_t i = 0; i < now->quotas.count; i++)
        m->quotas[m->quota_count++] = candidate_at(&now->quotas, i)->quota;
    for (enum quota_id id = 0; id < QUOTA_COUNT; id++)
        if (now->other_usage[id] > 0)
            m->quotas[m->quota_count++] =
                (struct metrics_quota){{METRICS_OTHER}, id, now->other_usage[id], QUOTA_AUTO, 0};
    return m;
}

struct metrics *
metrics_rows_step(struct metrics_rows *c, const struct metrics_source *from)
{
    if (!c->now.is_running)
        begin_collection(c, from);
    struct slice last = slice_from_text(c->now.last_name);
    if (c->now.next_subscription[0] != '\0' &&
        !offer_subscribers(&c->now, from, state_queue_by_name(from->state, last)))
        return NULL;
    const struct queue *q =
        state_queue_from(from->state, last.size > 0 ? last : from->prefix, last.size > 0);
    for (; q != NULL && has_prefix(q->name, from->prefix); q = state_queue_next(q)) {
        if (!work_may_continue(from->broker))
            return NULL;
        visit(c, from, q);
        if (!offer_subscribers(&c->now, from, q))
            return NULL;
    }
    struct metrics *m = build_snapshot(c, from);
    end_collection(&c->now);
    return m;
}

/* A new queue has no counts, so QUEUE_ADDED has an effect only if a deletion is rolled back. */
void
metrics_rows_queue_changed(struct metrics_rows *c, const struct queue *q, enum queue_change change)
{
    union counters counters = {.totals = q->totals};
    uint64_t sign = change == QUEUE_REMOVED ? 1 : UINT64_MAX;
    if (change == QUEUE_CONFIGURED || q->is_transient)
        return;
    for (enum removal_reason reason = 0; reason < REMOVAL_UNPROCESSED_REASONS; reason++)
        counters.removed[reason] = ledger_removed(q, reason);
    add_counters(&c->deleted[q->topic != NULL], counters, sign);
    if (c->now.is_running && strcmp(q->name, c->now.last_name) > 0)
        add_counters(&c->now.all[q->topic != NULL], counters, sign);
}

struct metrics_rows *
metrics_rows_new(void)
{
    return mem_calloc(1, sizeof(struct metrics_rows));
}

void
metrics_rows_free(struct metrics_rows *c)
{
    end_collection(&c->now);
    mem_free(c->previous);
    mem_free(c);
}
