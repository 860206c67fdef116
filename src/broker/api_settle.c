/* Deletes messages and changes their leases by receipt handle.
 *
 * The handle of a message's current lease is always accepted. If the request has the
 * flag API_ACCEPTS_OVERDUE, the handle of an expired lease is also accepted until the
 * message is delivered again, unless the queue's key-mode is ordered. If a DELETE has
 * the flag API_ACCEPTS_OLD_HANDLE, the handle of any earlier delivery is accepted too,
 * with two exceptions:
 *
 * 1. Another consumer has the message, and other messages with the same message key
 *    wait for it. A delete would let the next of them be delivered while that consumer
 *    is still working.
 * 2. The message has been dead-lettered, redriven, moved or replayed since the handle
 *    was issued. Each of these invalidates all earlier handles.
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
#include "queue/message_history.h"
#include "queue/waiting.h"

/* Returns true if the queue `other` contains the message that `handle` refers to, which
 * left q after the handle was issued. */
static bool
has_moved_message(const struct queue *other,
                  const struct queue *q,
                  const struct api_receipt_handle *handle)
{
    const struct message *m = queue_message(other, &handle->id);
    if (m == NULL || m->fields.envelope_size == 0)
        return m != NULL;
    /* A topic's message has the same id in all subscriptions, so m may be another
     * subscription's copy. Treat m as the handle's message only if both of these are
     * true:
     * - Its lease number is above the handle's, because every move increments that
     *   number.
     * - It came from q, or it may have been redriven. A redriven copy does not record
     *   which subscription it came from. */
    return m->delivery.lease > handle->lease &&
           (m->delivery.source_queue == q->number || msg_history_may_be_redriven(m));
}

/* Returns true if a message that q no longer contains is now in another queue.
 *
 * Repeated deletes are common. They usually refer to a message that is newer than every
 * message that has moved out of q, and then need no search. */
static bool
is_in_other_queue(const struct state *s,
                  const struct queue *q,
                  const struct api_receipt_handle *handle)
{
    if (!queue_may_have_moved(s, q, &handle->id))
        return false;
    LIST_FOREACH (node, &s->queues) /* bound: LIMIT_QUEUES */
        if (has_moved_message(CONTAINER_OF(node, struct queue, in_state), q, handle))
            return true;
    return false;
}

/* Returns true if the receipt handle is from an earlier delivery of m, and that
 * delivery happened after m entered its current queue or was last redriven.
 *
 * Each delivery increments the lease number, so after N such deliveries the last N
 * numbers are accepted. A lease renewal through the SMQ API, or a lease that never
 * reached its client, also increments the number. That can make this function reject a
 * valid handle, but never accept an invalid one. */
static bool
is_earlier_handle(const struct message *m, const struct api_receipt_handle *handle)
{
    return handle->lease > 0 && handle->lease < m->delivery.lease &&
           m->delivery.lease - handle->lease <
               m->deliveries - m->delivery.deliveries_before;
}

/* Returns true if m is in flight and prevents the delivery of other messages with the
 * same message key. */
static bool
blocks_its_key(const struct message *m, uint64_t now_ms)
{
    uint64_t mode = m->queue->settings[SETTING_KEY_MODE];
    bool is_in_flight = m->state == MESSAGE_UNACKED ||
                        (m->state == MESSAGE_LEASED && m->until_ms > now_ms);
    return is_in_flight && m->fields.key_size > 0 &&
           (mode == KEY_MODE_ORDERED || mode == KEY_MODE_LIMIT);
}

/* Returns true if the receipt handle entitles this request to delete m or to change its
 * lease. m must not be a dead letter. */
static bool
accepts_handle(const struct message *m,
               const struct api_request *request,
               const struct api_receipt_handle *handle,
               uint64_t now_ms)
{
    bool is_latest = m->state != MESSAGE_UNACKED && handle->lease > 0 &&
                     handle->lease == m->delivery.lease;
    if (request->operation == API_DELETE &&
        (request->flags & API_ACCEPTS_OLD_HANDLE) != 0)
        return is_latest ||
               (is_earlier_handle(m, handle) && !blocks_its_key(m, now_ms));
    if (!is_latest)
        return false;
    if (m->state == MESSAGE_LEASED && m->until_ms > now_ms)
        return true;
    if (request->operation == API_EXTEND && m->state == MESSAGE_WAITING &&
        !waiting_may_be_unacked(m))
        return false;
    return (request->flags & API_ACCEPTS_OVERDUE) != 0 &&
           m->queue->settings[SETTING_KEY_MODE] != KEY_MODE_ORDERED;
}

/* Looks up the message of the request's handle i. Returns 0 and sets ret_message, or
 * returns FAILURE_GONE or FAILURE_NO_LEASE. */
static unsigned
find(const struct broker *b,
     const struct queue *q,
     const struct api_request *request,
     unsigned i,
     struct message **ret_message)
{
    const struct api_receipt_handle *handle = &request->handles[i];
    struct message *m = queue_message(q, &handle->id);
    if (m == NULL)
        return is_in_other_queue(b->state, q, handle) ? FAILURE_NO_LEASE : FAILURE_GONE;
    /* Treat a message that is past its retention as gone, except for a DELETE with
     * API_ACCEPTS_OVERDUE. That request must really remove the message, which would
     * otherwise be delivered again if the retention were raised before the expiry scan
     * removes it. */
    bool is_late_delete =
        request->operation == API_DELETE && (request->flags & API_ACCEPTS_OVERDUE) != 0;
    if (!is_late_delete && message_is_expired(m, b->clock.time_ms))
        return FAILURE_GONE;
    if (m->state == MESSAGE_DEAD ||
        !accepts_handle(m, request, handle, b->clock.time_ms))
        return FAILURE_NO_LEASE;
    *ret_message = m;
    return 0;
}

static uint64_t
extend(struct broker *b, struct message *m, struct api_request *request, unsigned i)
{
    uint32_t secs = request->handle_secs[i];
    bool is_renewed = secs > 0 && (request->flags & API_RENEWS) != 0;
    request->results[i].until_ms = b->clock.time_ms + (uint64_t)1000 * secs;
    request->results[i].lease = m->delivery.lease;
    if (secs > 0) {
        uint64_t batch = lease_extend(b, m, secs, is_renewed);
        request->results[i].lease = m->delivery.lease;
        return batch;
    }
    return m->state == MESSAGE_LEASED ? requeue_released(b, m, b->clock.time_ms)
                                      : batch_required_for_read(b);
}

/* Deletes m and returns the batch that the reply waits for. If a connected consumer has
 * m, that consumer is notified as it is after an administrator's delete. */
static uint64_t
finish(struct broker *b, struct leader_queue *lq, struct message *m)
{
    if (m->state == MESSAGE_UNACKED) {
        uint64_t batch = admin_revoke(b, lq, m, ADMIN_DELMSG);
        return batch == BATCH_NONE ? batch_barrier(b) : batch;
    }
    delay_message_leaves(lq, m);
    return settle_message(b, lq, m, true);
}

void
api_settle(struct broker *b, struct leader_queue *lq, struct api_request *request)
{
    uint64_t required_batch = BATCH_NONE;
    for (unsigned i = 0; i < request->entries; i++) {
        struct message *m = NULL;
        uint64_t batch;
        unsigned code = find(b, lq->queue, request, i, &m);
        request->results[i].code = (uint16_t)code;
        if (code != 0)
            /* Wait for a new commit, so that a deposed leader cannot report a stale
             * error. */
            batch = batch_barrier(b);
        else if (request->operation == API_EXTEND)
            batch = extend(b, m, request, i);
        else
            batch = finish(b, lq, m);
        required_batch = batch > required_batch ? batch : required_batch;
    }
    api_reply(b, request, required_batch);
    dispatch(b, lq);
}

void
api_release_leases(struct broker *b, struct api_request *request)
{
    const struct queue *q =
        state_queue_by_name(b->state, slice_of(request->queue, request->queue_size));
    for (unsigned i = 0; q != NULL && i < request->entries; i++) {
        struct message *m = queue_message(q, &request->handles[i].id);
        if (m != NULL && m->state == MESSAGE_LEASED &&
            m->delivery.lease == request->handles[i].lease)
            (void)requeue_in_place(b, m); /* This also schedules a dispatch. */
    }
    rpc_free(&request->rpc);
}
