/* Scans the queues for the health monitor. Each visit schedules the next one in a timing wheel
 * with a slot for each second. */
#include "diagnostics/monitor.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "broker/core/work.h"
#include "broker/delivery/dispatch.h"
#include "queue/message/waiting.h"
#include "queue/task.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"

#include <string.h>

/* The number of sessions that one scan checks for a slow consumer. It is divided evenly
 * among the queues, and each queue gets VISIT_SESSIONS more. */
#define ROUND_SESSIONS  2000
#define VISIT_SESSIONS  16
/* The interval for a queue that is being read from disk. The pager does not request scans. */
#define PAGING_VISIT_MS 5000
/* An overview reads all entries, so it is cached for one scan per this many queues. */
#define CACHE_QUEUES    20000

static struct monitored_queue *
monitored(const struct tree_node *node)
{
    return node == NULL ? NULL : CONTAINER_OF(node, struct monitored_queue, in_monitor);
}

static int
by_number_cb(const void *key, const struct tree_node *node)
{
    return compare_u64(*(const uint64_t *)key,
                       CONTAINER_OF(node, struct monitored_queue, in_monitor)->number);
}

static int
compare_cb(const struct tree_node *a, const struct tree_node *b)
{
    return by_number_cb(&CONTAINER_OF(a, struct monitored_queue, in_monitor)->number, b);
}

void
monitor_init(struct monitor *v)
{
    *v = (struct monitor){.generation = 1};
    list_init(&v->due);
    for (size_t i = 0; i < MONITOR_SLOTS; i++)
        list_init(&v->slots[i]);
    tree_init(&v->queues, compare_cb);
}

/* Adds the problems to the counts if sign is 1, and subtracts them if it is UINT32_MAX. */
static void
count(const struct problems *p, uint32_t sign, uint32_t counts[PROBLEM_KIND_COUNT][SEVERITY_COUNT])
{
    for (enum problem_kind kind = 0; p->worst != SEVERITY_NONE && kind < PROBLEM_KIND_COUNT; kind++)
        if (p->severity[kind] != SEVERITY_NONE)
            counts[kind][p->severity[kind]] += sign;
}

static void
count_queue(struct monitor *v, const struct monitored_queue *sq, uint32_t sign)
{
    count(&sq->problems, sign, v->queue_problems);
    if (sq->problems.severity[PROBLEM_REJECTED] != SEVERITY_NONE)
        v->alarms[problems_alarm(&sq->sample)] += sign;
}

/* Moves all nodes of `from` to the end of `to` in constant time. */
static void
move_all(struct list *to, struct list *from)
{
    if (list_is_empty(from))
        return;
    from->head.next->prev = to->head.prev;
    to->head.prev->next = from->head.next;
    from->head.prev->next = &to->head;
    to->head.prev = from->head.prev;
    list_init(from);
}

void
monitor_keep_totals(struct monitor *v, const struct queue *q)
{
    if (q->topic != NULL || name_is_reserved(slice_from_text(q->name)))
        return;
    v->deleted.received += q->totals.received;
    v->deleted.delivered += q->totals.delivered;
    v->deleted.redelivered += q->totals.redelivered;
    v->deleted.acked += q->totals.acked;
}

void
monitor_forget(struct monitor *v, uint64_t number)
{
    struct monitored_queue *sq = monitored(tree_find(&v->queues, &number, by_number_cb));
    if (sq == NULL)
        return;
    count_queue(v, sq, UINT32_MAX);
    tree_remove(&v->queues, &sq->in_monitor);
    list_remove(&sq->in_schedule);
    rates_fini(&sq->rates);
    depths_forget(&v->depths, &sq->depths);
    mem_free(sq);
}

void
monitor_clear(struct monitor *v)
{
    while (v->queues.count > 0)
        monitor_forget(v, monitor_next(v, NULL)->number);
    cache_clear(&v->cache);
    monitor_init(v);
}

void
monitor_clear_cluster(struct monitor *v)
{
    v->cluster = (struct cluster_sample){.node_count = 0};
    v->cluster_problems = (struct problems){.worst = SEVERITY_NONE};
    cache_clear(&v->cache);
}

void
monitor_restart(struct monitor *v)
{
    monitor_clear_cluster(v);
    v->generation++;
    v->since_ms = v->at_ms = v->imports_ms = v->cache_until_ms = 0;
    v->is_scanning = false;
    for (size_t i = 0; i < MONITOR_SLOTS; i++)
        move_all(&v->due, &v->slots[i]);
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
        /* The other nodes are right to reject a removed node. */
        if (sample->is_removed && sample->nodes[i].id != sample->node)
            problems[i] = (struct problems){.worst = SEVERITY_NONE};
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
                              {[FLOW_IN] = q->totals.received,
                               [FLOW_OUT] = q->totals.acked,
                               [FLOW_FAILED] = q->totals.failed},
                              q->totals.handler_ms};
    for (enum dead_reason reason = DEAD_NACK; reason < DEAD_REASONS; reason++)
        r.totals[FLOW_DEAD] += q->totals.dead_for[reason];
    return r;
}

/* Starts the measurements of a new entry, or of one from before monitor_restart().
 *
 * In the monitor's first scan, the queue's message totals can include traffic from an
 * earlier leader term, so rates are measured from those totals. A queue that appears in
 * a later scan was created since the previous scan, so its rates are measured from
 * zero.
 *
 * The time of the last dead letter is taken from q->notified, because an earlier leader
 * may have dead-lettered it. */
static void
reset_entry(const struct monitor *v,
            struct monitored_queue *sq,
            const struct queue *q,
            uint64_t now_ms)
{
    struct rates_reading first =
        v->at_ms == 0 ? reading_of(q, now_ms) : (struct rates_reading){.at_ms = v->at_ms};
    rates_fini(&sq->rates);
    *sq = (struct monitored_queue){.in_monitor = sq->in_monitor,
                                   .in_schedule = sq->in_schedule,
                                   .number = q->number,
                                   .generation = v->generation,
                                   .incidents = sq->incidents,
                                   .incident_ms = sq->incident_ms,
                                   .depths = sq->depths};
    sq->sample.delivered_ms = sq->sample.caught_up_ms = sq->sample.advanced_ms = now_ms;
    sq->sample.dead_lettered_ms = q->notified.dead_since > 0 ? now_ms : q->notified.dead_ms;
    rates_init(&sq->rates, &first);
}

static void
update_slowest(struct queue_sample *f, const struct session *x, uint64_t now_ms)
{
    uint64_t since_ms = x == NULL ? 0 : sample_in_flight_since_ms(x);
    if (f->consumer_limit == CONSUMER_UNLIMITED)
        f->consumer_limit = (uint8_t)consumer_limit_of(x);
    if (since_ms == 0 || sample_age_ms(since_ms, now_ms) <= f->slowest_age_ms)
        return;
    f->slowest_age_ms = now_ms - since_ms;
    f->slowest_session = x->number;
}

/* Finds the queue's slowest consumer session, which has the oldest in-flight message,
 * and stores it in sq->sample with any limit that a session is at. To bound the cost, it checks only the previous slowest
 * session and up to `max` others. Successive scans take those others in round-robin
 * order. */
static void
find_slowest(struct monitored_queue *sq, const struct queue *q, uint32_t max, uint64_t now_ms)
{
    sq->sample.slowest_age_ms = 0;
    sq->sample.consumer_limit = CONSUMER_UNLIMITED;
    if (q->counts.in_flight == 0)
        return;
    update_slowest(&sq->sample, queue_session_by_number(q, sq->sample.slowest_session), now_ms);
    const struct tree_node *node =
        tree_lower(&q->session_order, &sq->last_session, true, session_compare_number);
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
    /* The checkpoint of an unused queue is old, but its values applied until the previous scan. */
    if (sq->checkpoint_ms != 0 && now_ms > sq->checkpoint_ms + 2 * MINUTE_MS &&
        sq->checkpoint_waiting == 0)
        sq->checkpoint_ms = now_ms - MINUTE_MS;
    if (now_ms >= sq->checkpoint_ms + MINUTE_MS) {
        f->earlier_ms = sq->checkpoint_ms != 0 ? sq->checkpoint_ms : now_ms;
        f->earlier_waiting = sq->checkpoint_ms != 0 ? sq->checkpoint_waiting : f->waiting;
        f->earlier_disk_bytes = sq->checkpoint_ms != 0 ? sq->checkpoint_disk_bytes : f->disk_bytes;
        sq->checkpoint_ms = now_ms;
        sq->checkpoint_disk_bytes = f->disk_bytes;
        sq->checkpoint_waiting = f->waiting;
    }
}

/* Returns true if q's running import has all its messages, or is part of a move and has received
 * only its header. Such an import may be waiting for other imports, because a move first creates
 * its queues, then copies them in turn, and opens them only after it has copied all of them. */
static bool
may_await_other_imports(const struct queue *q)
{
    const struct queue_task *task = task_running(q, TASK_IMPORT);
    return task != NULL &&
           (task->moved == task->total || (task->import.is_move && task->cursor.position == 0));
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
    if (sq->sample.lag == 0)
        sq->sample.caught_up_ms = max_u64(sq->sample.caught_up_ms, v->at_ms);
    sample_read_queue(&sq->sample, s, b, q, now_ms);
    if (sq->sample.has_move_advanced || sq->sample.move_phase != move_phase ||
        sq->sample.import_bytes != import_bytes)
        sq->sample.advanced_ms = now_ms;
    else if (may_await_other_imports(q))
        sq->sample.advanced_ms = max_u64(sq->sample.advanced_ms, v->imports_ms);
    sq->sample.has_move_advanced = false;
    if (!uuid_is_zero(&sq->sample.import_task))
        v->imports_ms = max_u64(v->imports_ms, sq->sample.advanced_ms);
    if (broker_is_leading(b)) {
        rates_skip(&sq->rates, v->at_ms);
        record_changes(sq, q, now_ms);
        find_slowest(sq, q, VISIT_SESSIONS + ROUND_SESSIONS / s->queue_count, now_ms);
        problems_check_queue(&sq->problems, &sq->sample, now_ms);
    }
    work_charge(b, 4 * WORK_DECISION_STEPS +
                       WORK_VISIT_STEPS * (q->segments.count + q->subscription_count));
}

/* Returns the time at which the sample or the problems can change although the queue does not. */
static uint64_t
next_change_ms(const struct monitored_queue *sq, const struct queue *q, uint64_t now_ms)
{
    const struct queue_sample *f = &sq->sample;
    uint64_t next_ms = problems_next_check_ms(f, now_ms);
    if (f->in_flight > 0 && sq->last_session != 0)
        return now_ms; /* find_slowest() has more sessions to check. */
    if (f->delayed + f->retrying > 0)
        next_ms = min_u64(next_ms, waiting_next_ms(q, now_ms));
    if (sq->problems.severity[PROBLEM_GROWING] != SEVERITY_NONE)
        next_ms = min_u64(next_ms, sq->checkpoint_ms + MINUTE_MS);
    if (f->is_look_ahead_full || f->is_held || f->unreadable_segments > 0 ||
        f->rejection_code != 0 ||
        (q->segments.count > 0 && f->waiting > 0 && f->consumers_ready + f->polls > 0))
        next_ms = min_u64(next_ms, now_ms + PAGING_VISIT_MS);
    return next_ms;
}

/* Returns true if the sample of q depends on no message, file, consumer or other queue, and did not
 * at its checkpoint. */
static bool
is_unused(const struct monitored_queue *sq, const struct queue *q)
{
    const struct queue_sample *f = &sq->sample;
    return q->counts.messages == 0 && f->dead + f->dead_elsewhere == 0 && f->consumers == 0 &&
           f->disk_bytes + sq->checkpoint_disk_bytes + sq->checkpoint_waiting == 0 &&
           q->subscription_count == 0 && (q->topic == NULL || q->topic->subscription_count == 0) &&
           sq->problems.worst == SEVERITY_NONE;
}

/* Schedules the next visit for due_ms or earlier. The queue numbers spread the regular visits. */
static void
schedule(struct monitor *v, struct monitored_queue *sq, const struct queue *q, uint64_t due_ms)
{
    uint64_t period = min_u64(1 + q->state->queue_count / MONITOR_IDLE_QUEUES,
                              is_unused(sq, q) ? MONITOR_SLOTS : MONITOR_USED_SCANS);
    uint64_t ticks =
        min_u64(period - (v->tick + sq->number) % period,
                max_u64(excess_u64(due_ms / MONITOR_SCAN_MS, v->begun_ms / MONITOR_SCAN_MS), 1));
    list_remove(&sq->in_schedule);
    list_push_back(&v->slots[(v->tick + ticks) % MONITOR_SLOTS], &sq->in_schedule);
}

/* Visits the queue of a due entry. */
static void
visit(struct monitor *v,
      struct monitored_queue *sq,
      const struct state *s,
      const struct broker *b,
      uint64_t now_ms)
{
    const struct queue *q = state_queue(s, sq->number);
    if (q == NULL) {
        monitor_forget(v, sq->number);
        work_charge(b, WORK_DECISION_STEPS);
        return;
    }
    count_queue(v, sq, UINT32_MAX);
    if (sq->generation != v->generation)
        reset_entry(v, sq, q, now_ms);
    scan_queue(v, sq, s, b, q, now_ms);
    count_queue(v, sq, 1);
    depths_add(&v->depths, &sq->depths, s, q);
    uint64_t incidents = sample_incidents(q);
    if (incidents > sq->incidents)
        sq->incident_ms = now_ms;
    sq->incidents = incidents;
    sq->visited_ms = now_ms;
    schedule(v, sq, q, broker_is_leading(b) ? next_change_ms(sq, q, now_ms) : UINT64_MAX);
}

/* Makes the entry of q the first that is due, and returns it. Creates it if necessary. */
static struct monitored_queue *
make_due(struct monitor *v, const struct queue *q)
{
    struct monitored_queue *sq = monitored(tree_find(&v->queues, &q->number, by_number_cb));
    if (sq == NULL) {
        sq = mem_calloc(1, sizeof *sq);
        sq->number = q->number;
        tree_insert(&v->queues, &sq->in_monitor);
    } else {
        list_remove(&sq->in_schedule);
    }
    list_push_front(&v->due, &sq->in_schedule);
    return sq;
}

static void
begin_scan(struct monitor *v, struct state *s, uint64_t now_ms)
{
    uint64_t ticks = excess_u64(now_ms / MONITOR_SCAN_MS, v->begun_ms / MONITOR_SCAN_MS);
    for (ticks = min_u64(max_u64(ticks, 1), MONITOR_SLOTS); ticks > 0; ticks--)
        move_all(&v->due, &v->slots[++v->tick % MONITOR_SLOTS]);
    move_all(&s->scanning, &s->unscanned);
    v->begun_ms = now_ms;
    v->is_scanning = true;
    if (v->since_ms == 0)
        v->since_ms = now_ms;
}

void
monitor_queues(struct monitor *v, struct state *s, const struct broker *b, uint64_t now_ms)
{
    if (!v->is_scanning)
        begin_scan(v, s, now_ms);
    while (!list_is_empty(&s->scanning) && work_may_continue(b)) {
        const struct queue *q =
            CONTAINER_OF(list_pop_front(&s->scanning), struct queue, in_unscanned);
        const struct queue *owner = queue_of_dlq(s, q); /* It counts the messages of q. */
        visit(v, make_due(v, q), s, b, now_ms);
        if (owner != NULL)
            visit(v, make_due(v, owner), s, b, now_ms);
    }
    while (!list_is_empty(&v->due) && work_may_continue(b))
        visit(v, CONTAINER_OF(list_first(&v->due), struct monitored_queue, in_schedule), s, b,
              now_ms);
    if (!list_is_empty(&s->scanning) || !list_is_empty(&v->due))
        return;
    v->is_scanning = false;
    v->at_ms = now_ms;
    if (now_ms < v->cache_until_ms && s->queue_count >= CACHE_QUEUES)
        return;
    v->cache_until_ms = now_ms + (uint64_t)s->queue_count / CACHE_QUEUES * MONITOR_SCAN_MS;
    cache_clear(&v->cache);
}

void
monitor_move_advanced(struct monitor *v, const struct queue *q)
{
    if (monitor_find(v, q) != NULL)
        make_due(v, q)->sample.has_move_advanced = true;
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

const struct monitored_queue *
monitor_from(const struct monitor *v, uint64_t number)
{
    return monitored(tree_lower(&v->queues, &number, false, by_number_cb));
}

struct monitored_queue
monitor_read(const struct monitor *v, const struct monitored_queue *sq)
{
    struct monitored_queue copy = *sq;
    uint64_t idle_ms = sample_age_ms(sq->visited_ms, v->at_ms);
    /* Only the leader knows that the waiting messages are not delayed. */
    if (sq->sample.oldest_age_ms > 0 || (sq->sample.waiting > 0 && v->cluster.is_serving))
        copy.sample.oldest_age_ms += idle_ms;
    if (sq->sample.slowest_age_ms > 0)
        copy.sample.slowest_age_ms += idle_ms;
    rates_skip(&copy.rates, v->at_ms);
    return copy;
}

void
monitor_count(const struct monitor *v, uint32_t counts[PROBLEM_KIND_COUNT][SEVERITY_COUNT])
{
    memcpy(counts, v->queue_problems, sizeof v->queue_problems);
    count(&v->cluster_problems, 1, counts);
    for (uint32_t i = 0; i < v->cluster.node_count; i++)
        count(&v->node_problems[i], 1, counts);
}
