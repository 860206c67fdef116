/* Counts failed deliveries. A series of failures ends with an ack, or when no delivery has
 * failed for a long time. */
#include "broker/core/failures.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "broker/core/internal.h"
#include "queue/message/keys.h"
#include "queue/message/ledger.h"
#include "queue/message/message_history.h"
#include "queue/message/requeue.h"

/* A series of failures ends this long after its latest failure, or after the end of its
 * longest retry delay if that is later. If the series ended at once, a queue whose
 * messages are dead-lettered as they arrive would alternate between failing and
 * healthy. */
#define SERIES_MS         (UINT64_C(15) * 60 * 1000)
/* A period lasts for at least this time and this many deliveries, so that the share is meaningful
 * for both busy and quiet queues. */
#define PERIOD_MS         30000
#define PERIOD_DELIVERIES 20
/* failures_queue.recent_acks halves at this interval, so it covers about as long as two periods. */
#define HALF_LIFE_MS      32768
/* One record counts the failures of this time, which a failover can therefore lose. */
#define UNLOGGED_MS       100

const char *
delivery_failure_name(enum delivery_failure cause)
{
    static const char *const names[DELIVERY_FAILURE_COUNT] = {
        [DELIVERY_NO_FAILURE] = "none",
        [DELIVERY_REJECTED] = "rejected",
        [DELIVERY_RETRIED] = "retried",
        [DELIVERY_LEASE_EXPIRED] = "lease_expired",
        [DELIVERY_CONSUMER_LOST] = "consumer_lost",
        [DELIVERY_ACK_TIMEOUT] = "ack_timeout",
    };
    return names[cause];
}

/* A logout and the end of a session by an operator are not failures. Neither is the end of a
 * lease in a dead-letter queue, because SQS clients inspect such a queue by receiving messages
 * without deleting them. */
static enum delivery_failure
cause_of(const struct message *m, uint8_t kind)
{
    static const enum delivery_failure causes[MSG_HISTORY_KIND_COUNT] = {
        [MSG_HISTORY_NACKED] = DELIVERY_REJECTED,
        [MSG_HISTORY_RELEASED] = DELIVERY_RETRIED,
        [MSG_HISTORY_OVERDUE] = DELIVERY_LEASE_EXPIRED,
        [MSG_HISTORY_EXPIRED] = DELIVERY_CONSUMER_LOST,
        [MSG_HISTORY_DETACHED] = DELIVERY_CONSUMER_LOST,
        [MSG_HISTORY_TIMED_OUT] = DELIVERY_ACK_TIMEOUT,
    };
    if (m->state == MESSAGE_LEASED && m->delivery.source_queue != 0)
        return DELIVERY_NO_FAILURE;
    return causes[kind];
}

/* Adds an id to a set of `count` ids, unless the set is full. Returns the new count. */
static uint32_t
add_id(struct uuid *ids, uint32_t count, uint32_t max, const struct uuid *id)
{
    for (uint32_t i = 0; i < count; i++)
        if (count == max || uuid_compare(&ids[i], id) == 0)
            return count;
    ids[count] = *id;
    return count + 1;
}

static uint32_t
recent_acks(const struct leader_queue *lq, uint64_t now_ms)
{
    uint64_t halvings = now_ms / HALF_LIFE_MS - lq->failures.acked_ms / HALF_LIFE_MS;
    return halvings < 32 ? lq->failures.recent_acks >> halvings : 0;
}

struct failure_share
failures_share(const struct failures *f)
{
    return (struct failure_share){
        .failed = f->previous.failed + f->current.failed,
        .acked = f->previous.acked + f->current.acked,
        .messages = (uint8_t)max_u64(f->previous.messages, f->current.messages),
        .has_other_key = f->previous.has_other_key || f->current.has_other_key,
    };
}

uint32_t
failure_share_percent(struct failure_share share)
{
    uint64_t failed = share.failed;
    return failed == 0 ? 0 : (uint32_t)(100 * failed / (failed + share.acked));
}

/* Counts a failure of the message failed_id, or an ack if it is NULL. */
static void
add_to_share(struct failures *f, const struct uuid *failed_id, uint64_t now_ms)
{
    struct failure_share *current = &f->current;
    if (now_ms >= f->current_ms + PERIOD_MS &&
        current->failed + current->acked >= PERIOD_DELIVERIES) {
        f->previous = *current;
        *current = (struct failure_share){.failed = 0};
        f->current_ms = now_ms;
    }
    if (failed_id == NULL) {
        current->acked++;
    } else {
        current->failed++;
        current->messages =
            (uint8_t)add_id(f->current_ids, current->messages, FAILURES_MANY, failed_id);
    }
    struct failure_share share = failures_share(f);
    if (share.failed < FAILURES_MANY || share.messages < FAILURES_OUTAGE ||
        failure_share_percent(share) < FAILURES_HIGH_PERCENT)
        f->high_ms = 0;
    else if (f->high_ms == 0)
        f->high_ms = now_ms;
}

static uint64_t
count_given_up(const struct queue *q)
{
    return q->totals.dead_for[DEAD_NACK] + q->totals.dead_for[DEAD_ATTEMPTS] +
           ledger_removed(q, REMOVED_DISCARDED) + ledger_removed(q, REMOVED_EXHAUSTED);
}

/* Notes whether the failure of m concerns the same message key as the one before. */
static void
compare_key(struct failures *f, const struct message *m, bool is_first)
{
    struct slice key = message_key(m);
    uint64_t hash = map_hash(key.data, key.size);
    bool differs = !is_first && hash != f->key_hash;
    f->current.has_other_key |= key.size == 0 || differs;
    f->has_other_key = key.size == 0 || (f->deliveries > 1 && (differs || f->has_other_key));
    f->key_hash = hash;
}

void
failures_add(const struct message *m, uint8_t kind, uint64_t now_ms)
{
    struct leader_queue *lq = leader_queue_use(m->queue);
    enum delivery_failure cause = cause_of(m, kind);
    uint64_t session = m->state == MESSAGE_UNACKED ? m->consumer->number : 0;
    if (cause == DELIVERY_NO_FAILURE)
        return;
    if (failures_current(m->queue, now_ms) == NULL) {
        failures_clear(lq);
        lq->failures.recent = mem_calloc(1, sizeof *lq->failures.recent);
        lq->failures.recent->given_up = count_given_up(m->queue);
        lq->failures.recent->current_ms = now_ms;
        lq->failures.recent->previous.acked = recent_acks(lq, now_ms);
    }
    struct failures *f = lq->failures.recent;
    m->queue->totals.failed++;
    if (lq->failures.unlogged++ == 0)
        timer_set(m->queue->state->leader, queue_timer(lq, TIMER_LEDGER), now_ms + UNLOGGED_MS);
    bool is_event = cause != DELIVERY_CONSUMER_LOST || cause != f->cause || session != f->session;
    if (f->deliveries++ == 0)
        f->since_ms = now_ms;
    f->acks = 0;
    if (is_event)
        add_to_share(f, &m->id, now_ms);
    compare_key(f, m, f->cause == DELIVERY_NO_FAILURE);
    if (cause != DELIVERY_REJECTED) {
        f->events += is_event;
        f->messages = add_id(f->ids, f->messages, FAILURES_OUTAGE, &m->id);
    }
    if (f->outage_ms == 0 && f->events >= FAILURES_OUTAGE && f->messages == FAILURES_OUTAGE)
        f->outage_ms = now_ms;
    f->due_ms = max_u64(f->due_ms, now_ms);
    f->cause = cause;
    f->session = session;
    blob_put(f->text);
    f->text = NULL;
}

/* Returns true if this ack finishes the queue's work, so that no further acks could lower the share
 * of failures. If messages were given up, as many must have succeeded in a row, because a short
 * run of acks occurs by chance on a busy queue. */
static bool
has_recovered(const struct leader_queue *lq)
{
    const struct queue *q = lq->queue;
    uint64_t given_up = excess_u64(count_given_up(q), lq->failures.recent->given_up);
    return q->counts.messages - q->counts.dead <= 1 + lq->delays.count - lq->delays.retrying &&
           (given_up == 0 || lq->failures.recent->acks >= max_u64(given_up, FAILURES_MANY));
}

static void
end_series(struct leader_queue *lq, uint64_t now_ms)
{
    struct failures *f = lq->failures.recent;
    f->deliveries = f->events = f->since_ms = f->outage_ms = f->messages = 0;
    f->acks++;
    add_to_share(f, NULL, now_ms);
    if (failures_share(f).failed == 0 || has_recovered(lq))
        failures_clear(lq);
}

void
failures_add_ack(struct leader_queue *lq, uint64_t now_ms)
{
    if (lq->failures.acked_ms != now_ms)
        lq->failures.recent_acks = recent_acks(lq, now_ms);
    lq->failures.recent_acks++;
    lq->failures.acked_ms = now_ms;
    if (lq->failures.recent != NULL)
        end_series(lq, now_ms);
}

void
failures_message_waits(const struct message *m, uint64_t now_ms)
{
    struct failures *f = leader_queue_use(m->queue)->failures.recent;
    uint64_t max_ms = now_ms + 1000 * queue_max_back_off_secs(m->queue);
    if (f != NULL && m->ready_ms > now_ms)
        f->due_ms = max_u64(f->due_ms, min_u64(m->ready_ms, max_ms));
}

void
failures_set_text(struct leader_queue *lq, struct blob *text)
{
    if (lq->failures.recent == NULL)
        return;
    blob_put(lq->failures.recent->text);
    lq->failures.recent->text = blob_get(text);
}

void
failures_clear(struct leader_queue *lq)
{
    if (lq->failures.recent == NULL)
        return;
    blob_put(lq->failures.recent->text);
    mem_free(lq->failures.recent);
    lq->failures.recent = NULL;
}

const struct failures *
failures_current(const struct queue *q, uint64_t now_ms)
{
    const struct leader_queue *lq = leader_queue_peek(q);
    if (lq == NULL || lq->failures.recent == NULL)
        return NULL;
    return now_ms < lq->failures.recent->due_ms + SERIES_MS ? lq->failures.recent : NULL;
}

bool
failures_have_message(const struct queue *q, const struct failures *f)
{
    for (uint32_t i = 0; i < f->messages; i++) {
        const struct message *m = queue_message(q, &f->ids[i]);
        if (m != NULL && m->state != MESSAGE_DEAD)
            return true;
    }
    return false;
}

uint64_t
failures_count_blocked(const struct queue *q, const struct failures *f)
{
    uint64_t blocked = 0;
    for (uint32_t i = 0; i < f->messages && keys_keep_order(q); i++) {
        const struct message *m = queue_message(q, &f->ids[i]);
        if (m != NULL && m->state != MESSAGE_DEAD && m->fields.key_size > 0)
            blocked = max_u64(blocked, keys_members(q, message_key(m), 0)->count - 1);
    }
    return blocked;
}

bool
failures_spare_other_keys(const struct queue *q)
{
    return keys_have_differed(q) || q->counts.messages - q->counts.dead < FAILURES_MANY;
}

bool
failures_queue_is_idle(const struct leader_queue *lq)
{
    return lq->failures.recent == NULL;
}
