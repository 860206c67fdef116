/* Scans the queues for the health monitor. The state and the monitor both order their
 * queues by number, so a scan merges the two sequences in one pass. */
#include "diagnostics/monitor.h"

#include "base/mem.h"
#include "broker/work.h"
#include "queue/task.h"

#include <string.h>

/* The number of sessions that one scan checks for a slow consumer. It is divided evenly
 * among the queues, and each queue gets one more. */
#define ROUND_SESSIONS 2000

static struct monitored_queue *
monitored(const struct tree_node *node)
{
    return node == NULL ? NULL : CONTAINER_OF(node, struct monitored_queue, in_monitor);
}

static int
by_number_cb(const void *key, const struct tree_node *node)
{
    uint64_t a = *(const uint64_t *)key;
    uint64_t b = CONTAINER_OF(node, struct monitored_queue, in_monitor)->number;
    return (a > b) - (a < b);
}

static int
compare_cb(const struct tree_node *a, const struct tree_node *b)
{
    return by_number_cb(&CONTAINER_OF(a, struct monitored_queue, in_monitor)->number, b);
}

void
monitor_init(struct monitor *v)
{
    *v = (struct monitor){.since_ms = 0};
    tree_init(&v->queues, compare_cb);
}

/* Frees the entries from sq onwards whose queue number is less than the given number.
 * Returns the first remaining entry. */
static struct monitored_queue *
drop_below(struct monitor *v, struct monitored_queue *sq, uint64_t number)
{
    while (sq != NULL && sq->number < number) {
        struct monitored_queue *next = monitored(tree_next(&sq->in_monitor));
        tree_remove(&v->queues, &sq->in_monitor);
        rates_fini(&sq->rates);
        mem_free(sq);
        sq = next;
    }
    return sq;
}

void
monitor_clear(struct monitor *v)
{
    drop_below(v, monitored(tree_first(&v->queues)), UINT64_MAX);
    cache_clear(&v->cache);
    monitor_init(v);
}

void
monitor_cluster(struct monitor *v, const struct cluster_sample *sample, uint64_t now_ms)
{
    struct problems problems[LIMIT_PEERS] = {0};
    for (uint32_t i = 0; i < sample->node_count; i++) {
        for (uint32_t old = 0; old < v->cluster.node_count; old++)
            if (v->cluster.nodes[old].id == sample->nodes[i].id)
                problems[i] = v->node_problems[old];
        problems_check_node(&problems[i], &sample->nodes[i], now_ms,
                            sample_wall_ms(sample, now_ms));
    }
    memcpy(v->node_problems, problems, sizeof problems);
    if (sample->is_serving != v->cluster.is_serving)
        cache_clear(&v->cache);
    v->cluster = *sample;
    problems_check_cluster(&v->cluster_problems, sample, now_ms);
}

/* --- Queues --- */

static struct rates_reading
reading_of(const struct queue *q, uint64_t now_ms)
{
    struct rates_reading r = {now_ms,
                              {[FLOW_IN] = q->totals.received, [FLOW_OUT] = q->totals.acked}};
    for (enum dead_reason reason = DEAD_NACK; reason < DEAD_REASONS; reason++)
        r.totals[FLOW_DEAD] += q->totals.dead_for[reason];
    return r;
}

/* Starts monitoring a queue.
 *
 * In the monitor's first scan, the queue's message totals can include traffic from an
 * earlier leader term, so rates are measured from those totals. A queue that appears in
 * a later scan was created since the previous scan, so its rates are measured from
 * zero.
 *
 * The time of the last dead letter is taken from q->notified, because an earlier leader
 * may have dead-lettered it. */
static struct monitored_queue *
add_queue(struct monitor *v, const struct queue *q, uint64_t now_ms)
{
    struct monitored_queue *sq = mem_calloc(1, sizeof *sq);
    struct rates_reading first =
        v->at_ms == 0 ? reading_of(q, now_ms) : (struct rates_reading){.at_ms = v->at_ms};
    sq->number = q->number;
    sq->sample.delivered_ms = sq->sample.caught_up_ms = sq->sample.advanced_ms = now_ms;
    sq->sample.dead_lettered_ms = q->notified.dead_since > 0 ? now_ms : q->notified.dead_ms;
    rates_init(&sq->rates, &first);
    tree_insert(&v->queues, &sq->in_monitor);
    return sq;
}

static void
update_slowest(struct queue_sample *f, const struct session *x, uint64_t now_ms)
{
    uint64_t since_ms = x == NULL ? 0 : sample_in_flight_since_ms(x);
    if (since_ms == 0 || sample_age_ms(since_ms, now_ms) <= f->slowest_age_ms)
        return;
    f->slowest_age_ms = now_ms - since_ms;
    f->slowest_session = x->number;
}

static int
session_by_number_cb(const void *key, const struct tree_node *node)
{
    uint64_t a = *(const uint64_t *)key;
    uint64_t b = CONTAINER_OF(node, struct session, in_session_order)->number;
    return (a > b) - (a < b);
}

/* Finds the queue's slowest consumer session, which has the oldest in-flight message,
 * and stores it in sq->sample. To bound the cost, it checks only the previous slowest
 * session and up to `max` others. Successive scans take those others in round-robin
 * order. */
static void
find_slowest(struct monitored_queue *sq, const struct queue *q, uint32_t max, uint64_t now_ms)
{
    sq->sample.slowest_age_ms = 0;
    if (q->counts.in_flight == 0)
        return;
    update_slowest(&sq->sample, queue_session_by_number(q, sq->sample.slowest_session), now_ms);
    const struct tree_node *node =
        tree_lower(&q->session_order, &sq->last_session, true, session_by_number_cb);
    for (; node != NULL && max > 0; node = tree_next(node), max--) {
        const struct session *x = CONTAINER_OF(node, struct session, in_session_order);
        update_slowest(&sq->sample, x, now_ms);
        sq->last_session = x->number;
    }
    if (node == NULL)
        sq->last_session = 0;
}

static void
record_changes(struct monitored_queue *sq, const struct queue *q, uint64_t now_ms)
{
    struct queue_sample *f = &sq->sample;
    struct rates_reading reading = reading_of(q, now_ms);
    if (reading.totals[FLOW_DEAD] != sq->rates.last.totals[FLOW_DEAD])
        f->dead_lettered_ms = now_ms;
    rates_add(&sq->rates, &reading);
    if (q->totals.delivered != sq->delivered)
        f->delivered_ms = now_ms;
    sq->delivered = q->totals.delivered;
    if (f->lag == 0)
        f->caught_up_ms = now_ms;
    if (now_ms >= sq->checkpoint_ms + MINUTE_MS) {
        f->earlier_ms = sq->checkpoint_ms != 0 ? sq->checkpoint_ms : now_ms;
        f->earlier_waiting = sq->checkpoint_ms != 0 ? sq->checkpoint_waiting : f->waiting;
        f->earlier_disk_bytes = sq->checkpoint_ms != 0 ? sq->checkpoint_disk_bytes : f->disk_bytes;
        sq->checkpoint_ms = now_ms;
        sq->checkpoint_disk_bytes = f->disk_bytes;
        sq->checkpoint_waiting = f->waiting;
    }
}

/* Returns true if q's running import has all its messages. Such an import may be waiting for
 * other imports, because a move opens its queues only after it has copied all of them. */
static bool
may_await_other_imports(const struct queue *q)
{
    const struct queue_task *task = task_running(q, TASK_IMPORT);
    return task != NULL && task->moved == task->total;
}

static void
scan_queue(struct monitor *v,
           struct monitored_queue *sq,
           const struct state *s,
           const struct broker *b,
           const struct queue *q,
           uint64_t now_ms)
{
    enum fence_phase move_phase = sq->sample.move_phase;
    uint64_t import_bytes = sq->sample.import_bytes;
    sample_read_queue(&sq->sample, s, b, q, now_ms);
    if (sq->has_move_advanced || sq->sample.move_phase != move_phase ||
        sq->sample.import_bytes != import_bytes)
        sq->sample.advanced_ms = now_ms;
    else if (may_await_other_imports(q))
        sq->sample.advanced_ms = max_u64(sq->sample.advanced_ms, v->imports_ms[0]);
    sq->has_move_advanced = false;
    if (!uuid_is_zero(&sq->sample.import_task))
        v->imports_ms[1] = max_u64(v->imports_ms[1], sq->sample.advanced_ms);
    if (broker_is_leading(b)) {
        record_changes(sq, q, now_ms);
        find_slowest(sq, q, 1 + ROUND_SESSIONS / s->queue_count, now_ms);
        problems_check_queue(&sq->problems, &sq->sample, now_ms);
    }
    work_charge(b, 4 * WORK_DECISION_STEPS +
                       WORK_VISIT_STEPS * (q->segments.count + q->subscription_count));
}

void
monitor_queues(struct monitor *v, const struct state *s, const struct broker *b, uint64_t now_ms)
{
    struct monitored_queue *sq =
        monitored(tree_lower(&v->queues, &v->next_queue, false, by_number_cb));
    for (const struct queue *q = state_queue_resume(s, v->next_queue); q != NULL;
         q = state_queue_after(s, q)) {
        sq = drop_below(v, sq, q->number);
        if (!work_may_continue(b)) {
            v->next_queue = q->number;
            return;
        }
        if (sq == NULL || sq->number != q->number)
            sq = add_queue(v, q, now_ms);
        scan_queue(v, sq, s, b, q, now_ms);
        sq = monitored(tree_next(&sq->in_monitor));
    }
    drop_below(v, sq, UINT64_MAX);
    v->next_queue = 0;
    v->imports_ms[0] = v->imports_ms[1];
    v->imports_ms[1] = 0;
    if (v->since_ms == 0)
        v->since_ms = now_ms;
    v->at_ms = now_ms;
    cache_clear(&v->cache);
}

void
monitor_move_advanced(struct monitor *v, const struct queue *q)
{
    struct monitored_queue *sq = monitored(tree_find(&v->queues, &q->number, by_number_cb));
    if (sq != NULL)
        sq->has_move_advanced = true;
}

const struct monitored_queue *
monitor_find(const struct monitor *v, const struct queue *q)
{
    return monitored(tree_find(&v->queues, &q->number, by_number_cb));
}

const struct monitored_queue *
monitor_next(const struct monitor *v, const struct monitored_queue *after)
{
    return monitored(after == NULL ? tree_first(&v->queues) : tree_next(&after->in_monitor));
}

static void
count(const struct problems *p, uint32_t counts[PROBLEM_KIND_COUNT][SEVERITY_COUNT])
{
    for (enum problem_kind kind = 0; kind < PROBLEM_KIND_COUNT; kind++)
        if (p->severity[kind] != SEVERITY_NONE)
            counts[kind][p->severity[kind]]++;
}

void
monitor_count(const struct monitor *v, uint32_t counts[PROBLEM_KIND_COUNT][SEVERITY_COUNT])
{
    const struct monitored_queue *sq = NULL;
    count(&v->cluster_problems, counts);
    for (uint32_t i = 0; i < v->cluster.node_count; i++)
        count(&v->node_problems[i], counts);
    while ((sq = monitor_next(v, sq)) != NULL)
        count(&sq->problems, counts);
}
