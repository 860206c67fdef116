/* Removes expired data in bounded steps with small records. */
#include "broker/lifecycle/expiry_step.h"

#include "base/limits.h"
#include "broker/consumer/receive_attempts.h"
#include "broker/core/internal.h"
#include "broker/core/leader_queue.h"
#include "broker/core/notifications.h"
#include "broker/delivery/backlog_expiry.h"
#include "broker/delivery/dispatch.h"
#include "broker/delivery/expiry.h"
#include "broker/delivery/lease.h"
#include "broker/operator/operate.h"
#include "broker/publish/pending.h"
#include "broker/topic/fanout.h"
#include "queue/jobs/job_index.h"
#include "queue/message/bulk.h"
#include "queue/message/dedup.h"
#include "queue/message/leased.h"
#include "queue/message/ledger.h"
#include "queue/metadata_fields.h"
#include "queue/senders.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"

#include <assert.h>

#define EXPIRY_EVERY_MS 20000
/* Periodic steps run at multiples of this time, so that many queues share one wakeup. */
#define EXPIRY_GRID_MS  100

/* Removes the oldest `count` deduplication ids. Returns true if that was less than a full step. */
static bool
forget(struct broker *b, struct leader_queue *lq, uint32_t count)
{
    if (count == 0)
        return true;
    batch_apply(
        b, lq, false,
        &(struct record){.type = RECORD_DEDUPS_FORGET, .queue = lq->queue->number, .count = count});
    return count < LIMIT_BULK_MESSAGES;
}

bool
expiry_forget(struct broker *b, struct leader_queue *lq, const struct uuid *last)
{
    return forget(b, lq, dedups_until(lq->queue, last, LIMIT_BULK_MESSAGES));
}

static void
schedule_periodic(struct broker *b, struct leader_queue *lq, uint64_t delay_ms)
{
    lq->expiry.step_ms = (b->clock.time_ms + delay_ms) / EXPIRY_GRID_MS * EXPIRY_GRID_MS;
    timer_set(b, &lq->timers[TIMER_EXPIRY], lq->expiry.step_ms);
}

/* The first step is delayed by an amount derived from the queue id, so that the queues
 * do not all run their expiry steps at the same time. */
void
expiry_schedule(struct broker *b, struct leader_queue *lq)
{
    uint64_t apart_ms = lq->queue->number * UINT64_C(7919) % EXPIRY_EVERY_MS;
    schedule_periodic(b, lq, 1 + apart_ms);
}

/* Returns the time before which data has expired under a retention setting, or 0 if
 * nothing has. */
static uint64_t
before_ms(const struct broker *b, const struct queue *q, enum setting_id retention)
{
    uint64_t keep_ms = 1000 * q->settings[retention];
    return keep_ms == 0 || keep_ms >= b->clock.time_ms ? 0 : b->clock.time_ms - keep_ms;
}

/* Runs one bulk expiry step. Returns true if nothing remains. */
static bool
expire(struct broker *b, struct leader_queue *lq, struct bulk *bulk)
{
    struct bulk_result result;
    bulk->operation = BULK_EXPIRY;
    enum status status = bulk_execute(b, lq, bulk, false, &result);
    /* Expiry cannot fail, because it is allowed even on a full disk. */
    assert(status == ST_OK);
    (void)status;
    return !result.has_more;
}

static bool
expire_alive(struct broker *b, struct leader_queue *lq)
{
    if (!expiry_is_due(b, lq))
        return true;
    struct bulk bulk = {.states = BULK_STATE_WAITING | BULK_STATE_IN_FLIGHT};
    const struct tree_node *n = tree_first(&lq->queue->messages);
    for (; bulk.max < LIMIT_BULK_MESSAGES && expiry_is_past_retention(b, n); n = tree_next(n))
        bulk.max++;
    expire(b, lq, &bulk);
    return !expiry_is_due(b, lq);
}

/* Continues the scan for expired dead letters after the id lq->expiry.dead_seen, and advances
 * that id past the messages that have not expired. Returns the first message that was
 * dead-lettered before dead_before_ms, or NULL if there is none among the next
 * LIMIT_BULK_MESSAGES. Sets *ret_is_done to true if no later message can match. */
static const struct message *
next_dead(const struct broker *b,
          struct leader_queue *lq,
          uint64_t dead_before_ms,
          bool *ret_is_done)
{
    const struct queue *q = lq->queue;
    struct tree_node *n = message_ids_lower(&q->dead, &lq->expiry.dead_seen, true);
    *ret_is_done = false;
    for (int scanned = 0; scanned < LIMIT_BULK_MESSAGES; scanned++, n = tree_next(n)) {
        const struct message *m = n == NULL ? NULL : CONTAINER_OF(n, struct message, in_ids);
        /* The scan can stop at the first message that was accepted at or after the
         * cutoff, because it and all later messages were also dead-lettered after
         * it. */
        *ret_is_done = m == NULL || uuid7_ms(&m->id) >= dead_before_ms;
        if (*ret_is_done)
            return NULL;
        if (m->dead_ms < dead_before_ms)
            return m;
        lq->expiry.dead_seen = m->id;
        work_charge(b, WORK_VISIT_STEPS);
    }
    return NULL;
}

static bool
expire_dead(struct broker *b, struct leader_queue *lq)
{
    bool is_done;
    struct bulk bulk = {
        .states = BULK_STATE_DEAD,
        .has_after = true,
        .before_ms = before_ms(b, lq->queue, SETTING_DLQ_RETENTION_SECS),
    };
    const struct message *m = next_dead(b, lq, bulk.before_ms, &is_done);
    bulk.after = lq->expiry.dead_seen;
    if (m != NULL)
        is_done = expire(b, lq, &bulk);
    if (is_done)
        lq->expiry.dead_seen = (struct uuid){{0}};
    return is_done;
}

/* A queue that forwards its expired messages must do so in order, so only trimming expires them. */
static bool
needs_ttl_scan(const struct queue *q)
{
    return q->counts.with_ttl > 0 && !queue_forwards(q);
}

/* Only trimming applies message-ttl-ms, whether the message is resident or paged out. */
static bool
is_past_ttl_or_retention(const struct broker *b, const struct message *m)
{
    struct message_clocks clocks = message_clocks(m);
    clocks.waiting_ms = CLOCK_STOPPED;
    return queue_deadline_ms(m->queue, false, clocks) <= b->clock.time_ms;
}

/* Scans a bounded number of messages for expiry, and returns true at the end of the
 * queue. TTLs have no index, because an index would add a cost to messages without a
 * TTL. */
static bool
expire_one_by_one(struct broker *b, struct leader_queue *lq)
{
    const struct queue *q = lq->queue;
    struct tree_node *next = message_ids_lower(&q->messages, &lq->expiry.ttl_seen, true);
    bool awaits_bulk = expiry_is_due(b, lq);
    bool scans_ttl = needs_ttl_scan(q);
    for (bool is_first = true; next != NULL; is_first = false) {
        if (!is_first && !work_may_continue(b))
            return false;
        work_charge(b, WORK_VISIT_STEPS);
        struct message *m = CONTAINER_OF(next, struct message, in_ids);
        if (!scans_ttl && (awaits_bulk || queue_retention_end_ms(q, false, m->fields.received_ms) >
                                              b->clock.time_ms))
            break;
        next = tree_next(next);
        lq->expiry.ttl_seen = m->id;
        if (scans_ttl ? is_past_ttl_or_retention(b, m) && !trim_spares(m, b->clock.time_ms)
                      : expiry_is_past_retention(b, &m->in_ids))
            expiry_remove(b, lq, m);
    }
    lq->expiry.ttl_seen = (struct uuid){{0}};
    return true;
}

/* --- Queues --- */

/* Returns true if the topic was created automatically for an AMQP link and has no
 * archive. Only such a topic can be deleted for being unused. */
static bool
is_disposable_topic(const struct queue *q)
{
    return q->settings[SETTING_ARCHIVE_MAX_BYTES] == 0 &&
           metadata_attribute(metadata_slice(q->metadata), METADATA_AUTO_CREATED).size > 0;
}

/* Dedicated queues, ordinary topics and the targets of schedules are never deleted for being
 * unused, even if they have inherited a time limit for unused queues from holdfast.conf. */
static bool
is_disposable(const struct queue *q)
{
    return !queue_is_topic_controlled(q) && q->schedules == NULL &&
           (q->topic == NULL || is_disposable_topic(q));
}

bool
expiry_delete_unused(struct broker *b, struct leader_queue *lq)
{
    const struct queue *q = lq->queue;
    uint64_t batch;
    if (!is_disposable(q))
        return false;
    if (q->topic != NULL && q->topic->subscription_count > 0)
        lq->used_ms = b->clock.time_ms;
    if (q->counts.messages > 0 || q->session_order.count > 0 || !list_is_empty(&lq->clients.all) ||
        lq->polls.count > 0 || queue_lag(b->state, q) > 0)
        lq->used_ms = b->clock.time_ms;
    if (lq->used_ms >= before_ms(b, q, SETTING_DELETE_UNUSED_SECS))
        return false;
    if (!senders_have_dead_letters_for(b->state, q) && senders_count_delayed(b->state, q) == 0)
        return broker_delete_queue(b, slice_from_text(q->name), &batch) == ST_OK;
    lq->used_ms = b->clock.time_ms;
    return false;
}

void
expiry_step(struct broker *b, struct leader_queue *lq)
{
    if (lq->queue->bin != NULL) { /* Nothing expires, but the timer also makes the bin idle. */
        schedule_periodic(b, lq, EXPIRY_EVERY_MS);
        return;
    }
    if (lq->queue->topic != NULL)
        fanout_trim(b, lq);
    bool is_done =
        forget(b, lq, dedups_count_expired(lq->queue, b->clock.time_ms, LIMIT_BULK_MESSAGES));
    is_done = expire_alive(b, lq) && is_done;
    /* The scan for expired dead letters and the scan for expired TTLs can each take
     * several steps. Run one only while the other is not in progress. Otherwise they
     * might never finish in the same step, and the steps would repeat without a
     * pause. */
    if (uuid_is_zero(&lq->expiry.ttl_seen))
        is_done = expire_dead(b, lq) && is_done;
    if (uuid_is_zero(&lq->expiry.dead_seen))
        is_done = expire_one_by_one(b, lq) && is_done;
    /* These three can use up the turn in every step, so they must follow the scans. */
    backlog_expiry_begin(b, lq);
    is_done = attempts_prune(b, lq, LIMIT_BULK_MESSAGES) && is_done;
    is_done = pending_jobs_sweep(b, lq) && is_done;
    leader_queue_replicate_ledger(b, lq, 0);
    notifications_schedule(b, lq);
    if (!is_done) {
        timer_set(b, &lq->timers[TIMER_EXPIRY], b->clock.time_ms + 1);
        return;
    }
    schedule_periodic(b, lq, EXPIRY_EVERY_MS);
    attempts_drop_if_empty(lq);
}

/* --- Idle queues --- */

static uint64_t
archive_deadline_ms(const struct queue *q)
{
    const struct topic *t = q->topic;
    if (t == NULL || t->first == t->count)
        return UINT64_MAX;
    if (topic_archive_bytes(t) > q->settings[SETTING_ARCHIVE_MAX_BYTES])
        return 0;
    return t->segments[t->first].last_ms + DAY_MS * q->settings[SETTING_ARCHIVE_DAYS];
}

static uint64_t
unused_deadline_ms(const struct leader_queue *lq)
{
    const struct queue *q = lq->queue;
    if (q->settings[SETTING_DELETE_UNUSED_SECS] == 0 || !is_disposable(q) || q->counts.messages > 0)
        return UINT64_MAX;
    /* Subscriptions and their lag can change while the queue is idle. */
    if (q->topic != NULL || q->subscription_count > 0)
        return 0;
    return lq->used_ms + 1000 * q->settings[SETTING_DELETE_UNUSED_SECS];
}

/* Returns a time before which an expiry step would find nothing to do, or UINT64_MAX. */
static uint64_t
deadline_ms(const struct leader_queue *lq)
{
    const struct queue *q = lq->queue;
    if (q->bin != NULL)
        return UINT64_MAX;
    if (needs_ttl_scan(q) || q->dedups.count > 0 || ledger_sum(q->volatile_ledger.removed) > 0)
        return 0;
    if (q->jobs != NULL && job_index_count_stale(q) > 0)
        return 0;
    uint64_t at_ms = min_u64(archive_deadline_ms(q), unused_deadline_ms(lq));
    if (q->messages.count > 0) {
        const struct message *m = CONTAINER_OF(tree_first(&q->messages), struct message, in_ids);
        at_ms = min_u64(at_ms, queue_retention_end_ms(q, false, m->fields.received_ms));
    }
    if (q->dead.count > 0) {
        const struct message *m = CONTAINER_OF(tree_first(&q->dead), struct message, in_ids);
        at_ms = min_u64(at_ms, queue_retention_end_ms(q, true, uuid7_ms(&m->id)));
    }
    return min_u64(at_ms, backlog_expiry_deadline_ms(q));
}

/* Returns the time of the queue's first periodic step from from_ms on that is not in the past. */
static uint64_t
periodic_ms(const struct broker *b, const struct leader_queue *lq, uint64_t from_ms)
{
    uint64_t wait_ms = excess_u64(max_u64(from_ms, b->clock.time_ms + 1), lq->expiry.step_ms);
    return lq->expiry.step_ms + (wait_ms + EXPIRY_EVERY_MS - 1) / EXPIRY_EVERY_MS * EXPIRY_EVERY_MS;
}

void
expiry_suspend(struct broker *b, struct leader_queue *lq)
{
    uint64_t at_ms = deadline_ms(lq);
    lq->had_messages = lq->queue->counts.messages > 0;
    lq->expiry.skipped_ms = b->queues.skipped_ms;
    if (at_ms == UINT64_MAX)
        timer_cancel(b, &lq->timers[TIMER_EXPIRY]);
    else if (at_ms > b->clock.time_ms)
        timer_set(b, &lq->timers[TIMER_EXPIRY], periodic_ms(b, lq, at_ms));
}

void
expiry_resume(struct broker *b, struct leader_queue *lq)
{
    lq->used_ms = lq->had_messages ? b->clock.time_ms
                                   : lq->used_ms + b->queues.skipped_ms - lq->expiry.skipped_ms;
    timer_advance(b, &lq->timers[TIMER_EXPIRY], periodic_ms(b, lq, 0));
}

bool
expiry_is_scheduled(const struct broker *b, const struct leader_queue *lq)
{
    const struct timer *timer = &lq->timers[TIMER_EXPIRY];
    uint64_t at_ms = deadline_ms(lq);
    return at_ms == UINT64_MAX ||
           (timer_is_set(timer) && timer->node.at <= periodic_ms(b, lq, at_ms));
}

/* The lease timer may still be waiting for its turn, and a zero-length lease ends before that timer
 * is due. */
void
expiry_catch_up(struct broker *b, struct leader_queue *lq)
{
    const struct message *first = leased_first(lq->queue);
    if (first != NULL && first->until_ms <= b->clock.time_ms) {
        leases_expire(b, lq);
        dispatch(b, lq);
    }
    if (expiry_is_due(b, lq))
        expiry_step(b, lq);
}
