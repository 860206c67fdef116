/* Deletes messages and changes their leases by receipt handle.
 *
 * The handle of a message's current lease always works. With CALL_TAKES_OVERDUE it also
 * works after the lease has expired, until the message is delivered again, unless the
 * queue is ordered. With CALL_ACCEPTS_OLD_HANDLE any handle of a message deletes it,
 * with two exceptions:
 *
 * 1. Another consumer has the message, and its key holds back other messages. A delete
 *    would let the next message of that key start while that consumer is still working.
 * 2. The message has been dead-lettered, redriven, moved or replayed since the handle
 *    was issued. The handle was valid for its earlier stay in the queue only.
 *
 * FAILURE_GONE means that the message no longer exists, so a protocol may report it as
 * a successful delete. Every other rejected handle gets FAILURE_NO_LEASE. */
#include "broker/api.h"

#include "broker/admin.h"
#include "broker/delay.h"
#include "broker/dispatch.h"
#include "broker/internal.h"
#include "broker/lease.h"
#include "broker/settle.h"
#include "queue/subscription.h"
#include "queue/task.h"
#include "queue/waiting.h"

/* Returns true if other contains the message that left q after handle was issued. */
static bool
has_moved_message(const struct state *s,
                  const struct queue *other,
                  const struct queue *q,
                  const struct call_handle *handle)
{
    const struct message *m = queue_message(other, &handle->id);
    if (m == NULL || m->fields.envelope_size == 0)
        return m != NULL;
    /* A topic's message has the same id in all subscriptions. Their copies and their
     * dead letters are different messages. Every move increments the lease number. */
    if (m->given.lease <= handle->lease)
        return false;
    if (m->given.origin != 0)
        return m->given.origin == q->number;
    return other->subscription == NULL || queue_dead_target(s, other) == q;
}

/* Returns true if a task of q has run since the message with this id was accepted. q may
 * be NULL. */
static bool
has_task_since(const struct queue *q, const struct uuid *id)
{
    const struct queue_run *task;
    for (uint32_t age = 0; q != NULL && (task = run_by_age(q, age)) != NULL; age++)
        if (task->ended_ms == 0 || task->ended_ms >= uuid7_ms(id))
            return true;
    return false;
}

/* Returns true if a message that q no longer contains is now in another queue.
 *
 * Repeated deletes are common, so this searches all queues only if a task or a second
 * dead-letter queue can have taken the message beyond q's dead-letter queue. */
static bool
is_in_other_queue(const struct state *s,
                  const struct queue *q,
                  const struct call_handle *handle)
{
    const struct queue *dlq = queue_dead_target(s, q);
    if (dlq != NULL && has_moved_message(s, dlq, q, handle))
        return true;
    bool needs_search = has_task_since(q, &handle->id) ||
                        has_task_since(dlq, &handle->id) ||
                        has_task_since(subscription_of_dlq(s, q), &handle->id) ||
                        (dlq != NULL && queue_dead_target(s, dlq) != NULL);
    if (!needs_search)
        return false;
    LIST_FOREACH (node, &s->queues) /* bound: LIMIT_QUEUES */
        if (has_moved_message(s, CONTAINER_OF(node, struct queue, in_state), q, handle))
            return true;
    return false;
}

/* Returns true if the handle was issued since m entered its queue or was redriven.
 *
 * Each delivery increments the lease number, so these handles have the most recent
 * numbers, one for each delivery. An SMQ renewal or an undelivered lease increments the
 * number without a delivery. That can make this function reject a valid handle, but
 * never accept an invalid one. */
static bool
is_earlier_handle(const struct message *m, const struct call_handle *handle)
{
    return handle->lease > 0 && handle->lease < m->given.lease &&
           m->given.lease - handle->lease < m->deliveries - m->given.deliveries_before;
}

/* Returns true if m is in flight and prevents the delivery of others with its key. */
static bool
blocks_its_key(const struct message *m, uint64_t now_ms)
{
    uint64_t mode = m->queue->settings[SETTING_KEY_MODE];
    bool is_in_flight =
        m->place == PLACE_HELD || (m->place == PLACE_LEASED && m->until_ms > now_ms);
    return is_in_flight && m->fields.key_size > 0 &&
           (mode == KEY_MODE_ORDERED || mode == KEY_MODE_LIMIT);
}

/* Returns true if the request may apply the handle to m, which is not a dead letter. */
static bool
accepts_handle(const struct message *m,
               const struct call *call,
               const struct call_handle *handle,
               uint64_t now_ms)
{
    bool is_latest =
        m->place != PLACE_HELD && handle->lease > 0 && handle->lease == m->given.lease;
    if (call->verb == CALL_DELETE && (call->flags & CALL_ACCEPTS_OLD_HANDLE) != 0)
        return is_latest ||
               (is_earlier_handle(m, handle) && !blocks_its_key(m, now_ms));
    if (!is_latest)
        return false;
    if (m->place == PLACE_LEASED && m->until_ms > now_ms)
        return true;
    if (call->verb == CALL_EXTEND && m->place == PLACE_WAITING &&
        !waiting_may_be_held(m))
        return false;
    return (call->flags & CALL_TAKES_OVERDUE) != 0 &&
           m->queue->settings[SETTING_KEY_MODE] != KEY_MODE_ORDERED;
}

/* Looks up the message of the request's handle i. Returns 0 and sets ret_message, or
 * returns FAILURE_GONE or FAILURE_NO_LEASE. */
static unsigned
find(const struct broker *b,
     const struct queue *q,
     const struct call *call,
     unsigned i,
     struct message **ret_message)
{
    const struct call_handle *handle = &call->handles[i];
    struct message *m = queue_message(q, &handle->id);
    if (m == NULL)
        return is_in_other_queue(b->state, q, handle) ? FAILURE_NO_LEASE : FAILURE_GONE;
    /* An expired message would be delivered again if the retention were raised before
     * its removal, so a late delete must really remove it. */
    bool is_late_delete =
        call->verb == CALL_DELETE && (call->flags & CALL_TAKES_OVERDUE) != 0;
    if (!is_late_delete && message_is_expired(m, b->clock.time_ms))
        return FAILURE_GONE;
    if (m->place == PLACE_DEAD || !accepts_handle(m, call, handle, b->clock.time_ms))
        return FAILURE_NO_LEASE;
    *ret_message = m;
    return 0;
}

static uint64_t
extend(struct broker *b, struct message *m, struct call *call, unsigned i)
{
    uint32_t secs = call->handle_secs[i];
    bool is_renewed = secs > 0 && (call->flags & CALL_RENEWS) != 0;
    call->results[i].until_ms = b->clock.time_ms + (uint64_t)1000 * secs;
    call->results[i].lease = m->given.lease;
    if (secs > 0) {
        uint64_t batch = lease_extend(b, m, secs, is_renewed);
        call->results[i].lease = m->given.lease;
        return batch;
    }
    return m->place == PLACE_LEASED ? return_released(b, m, b->clock.time_ms)
                                    : batch_read_tag(b);
}

/* Deletes m and returns the batch that the reply waits for. If a connected consumer has
 * m, that consumer is notified as it is after an administrator's delete. */
static uint64_t
finish(struct broker *b, struct part *part, struct message *m)
{
    if (m->place == PLACE_HELD) {
        uint64_t batch = admin_take_away(b, part, m, ADMIN_DELMSG);
        return batch == TAG_NONE ? batch_barrier(b) : batch;
    }
    delay_message_leaves(part, m);
    return settle_message(b, part, m, true);
}

void
call_settle(struct broker *b, struct part *part, struct call *call)
{
    uint64_t tag = TAG_NONE;
    for (unsigned i = 0; i < call->entries; i++) {
        struct message *m = NULL;
        uint64_t rests_on;
        unsigned code = find(b, part->queue, call, i, &m);
        call->results[i].code = (uint16_t)code;
        if (code != 0)
            rests_on = batch_barrier(b); /* never stale */
        else if (call->verb == CALL_EXTEND)
            rests_on = extend(b, m, call, i);
        else
            rests_on = finish(b, part, m);
        tag = rests_on > tag ? rests_on : tag;
    }
    call_answer(b, call, tag);
    dispatch(b, part);
}

void
call_release(struct broker *b, struct call *call)
{
    const struct queue *q =
        state_queue_by_name(b->state, slice_of(call->queue, call->queue_size));
    for (unsigned i = 0; q != NULL && i < call->entries; i++) {
        struct message *m = queue_message(q, &call->handles[i].id);
        if (m != NULL && m->place == PLACE_LEASED &&
            m->given.lease == call->handles[i].lease)
            (void)return_to_place(b, m); /* this also schedules a dispatch */
    }
    parcel_free(&call->parcel);
}
