/* Counts failed deliveries. A series of failures ends with an ack, or when no delivery has
 * failed for a long time. */
#include "broker/delivery/failures.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "broker/internal.h"
#include "queue/message/keys.h"
#include "queue/message/message_history.h"

/* A series of failures ends this long after its latest failure, or after the end of its
 * longest retry delay if that is later. If the series ended at once, a queue whose
 * messages are dead-lettered as they arrive would alternate between failing and
 * healthy. */
#define SERIES_MS (UINT64_C(15) * 60 * 1000)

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

static void
add_message(struct failures *f, const struct uuid *id)
{
    for (uint32_t i = 0; i < f->messages; i++)
        if (uuid_compare(&f->ids[i], id) == 0)
            return;
    if (f->messages < FAILURES_OUTAGE)
        f->ids[f->messages++] = *id;
}

void
failures_add(const struct message *m, uint8_t kind, uint64_t now_ms)
{
    struct leader_queue *lq = leader_queue_of(m->queue);
    enum delivery_failure cause = cause_of(m, kind);
    uint64_t session = m->state == MESSAGE_UNACKED ? m->consumer->number : 0;
    if (cause == DELIVERY_NO_FAILURE)
        return;
    if (failures_current(m->queue, now_ms) == NULL) {
        failures_clear(lq);
        lq->failures = mem_calloc(1, sizeof *lq->failures);
        lq->failures->since_ms = now_ms;
    }
    struct failures *f = lq->failures;
    m->queue->totals.failed++;
    f->deliveries++;
    f->events += cause != DELIVERY_CONSUMER_LOST || cause != f->cause || session != f->session;
    add_message(f, &m->id);
    if (f->outage_ms == 0 && f->events >= FAILURES_OUTAGE && f->messages == FAILURES_OUTAGE)
        f->outage_ms = now_ms;
    f->due_ms = max_u64(f->due_ms, now_ms);
    f->cause = cause;
    f->session = session;
    blob_put(f->text);
    f->text = NULL;
}

void
failures_message_waits(const struct message *m, uint64_t now_ms)
{
    struct failures *f = leader_queue_of(m->queue)->failures;
    uint64_t max_ms = now_ms + 1000 * m->queue->settings[SETTING_RETRY_DELAY_MAX_SECS];
    if (f != NULL && m->ready_ms > now_ms)
        f->due_ms = max_u64(f->due_ms, min_u64(m->ready_ms, max_ms));
}

void
failures_set_text(struct leader_queue *lq, struct blob *text)
{
    if (lq->failures == NULL)
        return;
    blob_put(lq->failures->text);
    lq->failures->text = blob_get(text);
}

void
failures_clear(struct leader_queue *lq)
{
    if (lq->failures == NULL)
        return;
    blob_put(lq->failures->text);
    mem_free(lq->failures);
    lq->failures = NULL;
}

const struct failures *
failures_current(const struct queue *q, uint64_t now_ms)
{
    const struct leader_queue *lq = leader_queue_peek(q);
    if (lq == NULL || lq->failures == NULL)
        return NULL;
    return now_ms < lq->failures->due_ms + SERIES_MS ? lq->failures : NULL;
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
