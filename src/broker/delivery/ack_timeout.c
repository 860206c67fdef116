/* Takes overdue messages away from their consumers. A timeout is logged as a RETURN record. The
 * deadlines are not logged, because a new leader can derive them from the replicated state. */
#include "broker/delivery/ack_timeout.h"

#include "broker/consumer/client.h"
#include "broker/core/internal.h"
#include "broker/core/outbox.h"
#include "broker/delivery/dispatch.h"
#include "broker/delivery/isolation.h"
#include "broker/delivery/requeue.h"
#include "broker/delivery/roles.h"
#include "broker/delivery/withdraw.h"
#include "broker/delivery/withdrawn_jobs.h"
#include "queue/message/message_history.h"

/* The minimum time between two scans of a queue's sessions. */
#define SCAN_INTERVAL_MS         50
/* The suspension of a stalled consumer starts at the ack timeout and doubles with each
 * stall, at most this many times. */
#define SUSPENSION_DOUBLINGS_MAX 4

static uint64_t
timeout_ms(const struct leader_queue *lq)
{
    return 1000 * lq->queue->settings[SETTING_ACK_TIMEOUT_SECS];
}

void
ack_timeouts_queue_init(struct broker *b, struct leader_queue *lq)
{
    uint64_t now_ms = b->clock.time_ms;
    for (struct tree_node *n = tree_first(&lq->queue->session_order); n != NULL; n = tree_next(n)) {
        LIST_FOREACH (node, &CONTAINER_OF(n, struct session, in_session_order)->unacked) {
            struct message *m = CONTAINER_OF(node, struct message, in_unacked);
            /* A message that is suspected of crashing consumers (broker/delivery/isolation.h)
             * may have been sent long after its recorded delivery time, so its timeout
             * starts now. */
            uint64_t at_ms = isolation_is_suspect(m) ? 0 : msg_history_delivered_ms(m);
            m->delivered_ms = at_ms == 0 ? now_ms : min_u64(at_ms, now_ms);
        }
    }
    if (timeout_ms(lq) > 0 && lq->queue->counts.in_flight > 0)
        timer_set(b, queue_timer(lq, TIMER_ACKS),
                  now_ms + min_u64(timeout_ms(lq), LIMIT_FAILOVER_WAIT_MS));
}

void
ack_timeouts_reschedule(struct broker *b, struct leader_queue *lq)
{
    withdrawn_jobs_recheck(b, lq);
    if (timeout_ms(lq) > 0)
        timer_set(b, queue_timer(lq, TIMER_ACKS), 0);
    else
        queue_timer_cancel(b, lq, TIMER_ACKS);
}

void
ack_timeout_start(struct broker *b, struct leader_queue *lq, struct message *m)
{
    m->delivered_ms = b->clock.time_ms;
    if (timeout_ms(lq) > 0 && !timer_is_set(queue_timer_peek(lq, TIMER_ACKS)))
        timer_set(b, queue_timer(lq, TIMER_ACKS), b->clock.time_ms + timeout_ms(lq));
}

static bool
is_serving(const struct consumer *consumer)
{
    return consumer->client != NULL && !consumer->client->is_unresponsive && consumer->stalls == 0;
}

static uint64_t
count_serving(const struct leader_queue *lq)
{
    uint64_t count = 0;
    for (struct tree_node *n = tree_first(&lq->queue->session_order); n != NULL; n = tree_next(n))
        count += is_serving(consumer_of(CONTAINER_OF(n, struct session, in_session_order)));
    return count;
}

/* *serving is the count_serving() at the start of the scan, less the consumers that have stalled
 * since. A new count for each stall would take quadratic time. */
static void
stall(struct broker *b, struct consumer *consumer, uint64_t *serving)
{
    *serving -= is_serving(consumer);
    isolation_cancel(b, consumer);
    consumer_unrestrict(b, consumer);
    consumer_set_stalls(consumer,
                        (uint8_t)min_u64(consumer->stalls + 1u, SUSPENSION_DOUBLINGS_MAX + 1));
    if (*serving > 0)
        consumer_restrict(b, consumer, RESTRICTION_SUSPENDED,
                          b->clock.time_ms + (timeout_ms(consumer->lq) << (consumer->stalls - 1)));
}

void
ack_timeout_end_stall(struct broker *b, struct consumer *consumer)
{
    consumer_set_stalls(consumer, 0);
    if (consumer->restriction == RESTRICTION_SUSPENDED)
        consumer_unrestrict(b, consumer);
}

/* Requeues or dead-letters an overdue message. Returns the batch that must commit
 * before the consumer is notified. */
static uint64_t
requeue_overdue(struct broker *b, struct consumer *consumer, struct message *m, uint64_t *serving)
{
    uint64_t now_ms = b->clock.time_ms;
    bool is_working = consumer->settled_ms + timeout_ms(consumer->lq) / 2 > now_ms;
    /* If the consumer's previous timeout came after the delivery of m, both messages
     * were in flight together, even if m is now its only message. */
    bool follows_timeout = consumer->timed_out_ms > m->delivered_ms;
    consumer->timed_out_ms = now_ms;
    if (!is_working && consumer->client != NULL && (consumer->stalls == 0 || !follows_timeout))
        stall(b, consumer, serving);
    withdraw_from_consumer(consumer, m);
    if (m->is_unseen)
        return requeue_in_place(b, m);
    if (!is_working && isolation_applies_to(consumer))
        return isolation_requeue_lost(
            b, m, consumer->session->unacked_count == 1 && !follows_timeout, MSG_HISTORY_TIMED_OUT);
    return requeue_failed(b, m, consumer->policy->counts_retries ? RETURN_RETRY : RETURN_RELEASED,
                          MSG_HISTORY_TIMED_OUT);
}

static void
time_out(struct broker *b, struct consumer *consumer, struct message *m, uint64_t *serving)
{
    struct client *receiver = withdraw_find_receiver(m);
    struct uuid id = m->id;
    /* No log record orders the deliveries of a durability-0 message. The delivery that
     * has timed out may still be waiting for a commit, so the redelivery must wait for
     * the same batch. */
    if (m->fields.durability == 0 && receiver != NULL &&
        receiver->last_required_batch > b->volatile_batch)
        b->volatile_batch = receiver->last_required_batch;
    uint64_t required_batch = requeue_overdue(b, consumer, m, serving);
    if (receiver != NULL)
        withdraw_notify(b, receiver, &id, REVOKED_TIMED_OUT, required_batch);
    consumer_move_back(consumer);
    work_charge(b, WORK_DECISION_STEPS);
}

static void
end_client(struct broker *b, struct client *c)
{
    cutoffs_add(c->consumer, CUTOFF_ACK_TIMEOUT, b->clock.time_ms);
    outbox_close(b, c, END_TIMED_OUT, batch_barrier(b));
    c->is_timed_out = true; /* The session must not wait for a resume. */
    client_gone(b, c, c->delivered);
}

/* Handles a consumer that has no message in flight. If it has settled nothing since a timeout and
 * accepts no message, for example for lack of credit, no further timeout would make it give way.
 * Returns the time of the next check, or UINT64_MAX. */
static uint64_t
expire_silent(struct broker *b, struct consumer *consumer)
{
    const struct leader_queue *lq = consumer->lq;
    if (lq->queue->settings[SETTING_DISPATCH] != DISPATCH_SINGLE_ACTIVE ||
        consumer->client == NULL || consumer->timed_out_ms <= consumer->settled_ms)
        return UINT64_MAX;
    uint64_t deadline_ms = consumer->timed_out_ms + timeout_ms(lq);
    if (deadline_ms > b->clock.time_ms)
        return deadline_ms;
    if (consumer_is_ready(consumer) || !roles_has_successor(b, consumer))
        return b->clock.time_ms + timeout_ms(lq);
    end_client(b, consumer->client);
    return UINT64_MAX;
}

/* Handles the consumer's overdue messages, which can free the consumer. Returns the time of its next
 * check, or UINT64_MAX if it needs none. */
static uint64_t
expire_consumer(struct broker *b, struct consumer *consumer, uint64_t *serving)
{
    struct list_node *first;
    while ((first = list_first(&consumer->session->unacked)) != NULL) {
        struct message *m = CONTAINER_OF(first, struct message, in_unacked);
        uint64_t deadline_ms = m->delivered_ms + timeout_ms(consumer->lq);
        if (deadline_ms > b->clock.time_ms || !work_may_continue(b))
            return deadline_ms;
        time_out(b, consumer, m, serving);
        if (consumer->policy->ends_at_timeout && consumer->client != NULL) {
            consumer->link_end = LINK_END_CLIENT_LOST;
            consumer->is_ending = true;
            end_client(b, consumer->client);
            return UINT64_MAX;
        }
        consumer_update(b, consumer);
        if (consumer->stalls > 0 && roles_has_successor(b, consumer)) {
            end_client(b, consumer->client);
            return UINT64_MAX;
        }
    }
    return expire_silent(b, consumer);
}

void
ack_timeouts_expire(struct broker *b, struct leader_queue *lq)
{
    uint64_t now_ms = b->clock.time_ms;
    uint64_t next_ms = lq->queue->counts.in_flight > 0 ? now_ms + timeout_ms(lq) : UINT64_MAX;
    uint64_t serving = count_serving(lq);
    for (struct tree_node *n = tree_first(&lq->queue->session_order); n != NULL;) {
        struct consumer *consumer = consumer_of(CONTAINER_OF(n, struct session, in_session_order));
        n = tree_next(n);
        next_ms = min_u64(next_ms, expire_consumer(b, consumer, &serving));
    }
    work_charge(b, 2 * WORK_VISIT_STEPS * lq->queue->session_order.count);
    if (next_ms > now_ms && next_ms < now_ms + SCAN_INTERVAL_MS)
        next_ms = now_ms + SCAN_INTERVAL_MS;
    if (next_ms != UINT64_MAX)
        timer_set(b, queue_timer(lq, TIMER_ACKS), next_ms);
}
