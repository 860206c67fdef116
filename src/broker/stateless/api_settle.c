/* Deletes messages and changes their leases by receipt handle.
 *
 * The handle of a message's current lease is always accepted. If the request has the
 * flag API_ACCEPTS_OVERDUE, the handle of an expired lease is also accepted until the
 * message is delivered again, unless the queue's key-mode is ordered. If a DELETE has
 * the flag API_ACCEPTS_OLD_HANDLE, the handles of the last LEASE_SPAN_MAX deliveries are
 * accepted too, with two exceptions:
 *
 * 1. Another consumer has the message, and other messages with the same message key
 *    wait for it. A delete would let the next of them be delivered while that consumer
 *    is still working.
 * 2. The message has been dead-lettered, redriven, moved or replayed since the handle
 *    was issued, or a page-in has changed its id. Each of these invalidates all earlier handles.
 *
 * For a DELETE, FAILURE_GONE means that the message no longer exists, so a protocol may report it
 * as a success. Every other rejected handle gets FAILURE_NO_LEASE. An EXTEND fails in both cases,
 * so it reads no segments of other queues to tell them apart.
 *
 * A message that is paged out still exists. Before a request has any effect, it therefore
 * searches the segments for the messages that are not resident (locate()). */
#include "broker/stateless/api.h"

#include "broker/backlog/delay.h"
#include "broker/core/api_reply.h"
#include "broker/core/internal.h"
#include "broker/delivery/dispatch.h"
#include "broker/delivery/lease.h"
#include "broker/delivery/requeue.h"
#include "broker/delivery/settle.h"
#include "broker/delivery/withdraw.h"
#include "broker/delivery/withdrawn_jobs.h"
#include "queue/message/handle_index.h"
#include "queue/message/keys.h"
#include "queue/message/leased.h"
#include "queue/message/message_history.h"
#include "queue/message/waiting.h"

#define MOVE_HOPS_MAX  8
/* The most copies of a topic's message that one stale handle examines. One publish has fewer. */
#define COPIES_MAX     (2 * LIMIT_SUBSCRIPTIONS + 1)
/* A copy whose lease number is further than this from a handle's counts as another copy. */
#define LEASE_SPAN_MAX 4096

/* Returns true if the handle was issued for m, which may be NULL. Copies of a message have matching
 * ids, but their lease numbers are far apart (see lease_number_first()). */
static bool
was_issued_for(const struct message *m, const struct api_receipt_handle *handle)
{
    return m != NULL && scan_ids_match(&m->id, &handle->id) && handle->lease > 0 &&
           handle->lease <= m->delivery.lease &&
           m->delivery.lease - handle->lease <= LEASE_SPAN_MAX;
}

/* Returns true if the handle's message is resident, although q has no resident message with its id.
 * It has then moved to another queue, or a page-in has changed its id. Clients often repeat a
 * delete, so the usual case avoids searching other queues: a message cannot have moved if it is
 * newer than every message that has moved out of q. Otherwise it is usually in the only queue to
 * which q has moved messages. A message with COPIES_MAX copies counts as moved. */
static bool
is_elsewhere(const struct broker *b, const struct queue *q, const struct api_receipt_handle *handle)
{
    const struct state *s = b->state;
    const struct uuid low = scan_copy_bound(&handle->id, false);
    const struct uuid high = scan_copy_bound(&handle->id, true);
    const struct queue *at = uuid_compare(&low, &s->max_untracked_id) > 0 ? q : NULL;
    for (unsigned hops = 0; at != NULL && hops < MOVE_HOPS_MAX; hops++) {
        if (was_issued_for(queue_message(at, &handle->id), handle))
            return true;
        if (!queue_may_have_moved(s, at, &low) || at->moved_to == q->number)
            return false;
        at = at->moved_to == UINT64_MAX ? NULL : state_queue(s, at->moved_to);
    }
    const struct handle_entry *entry = NULL;
    unsigned count = 0;
    bool is_found = false;
    /* The order depends on addresses, so stopping at a match would make the charge vary. */
    while (count < COPIES_MAX && (entry = handle_index_next(s, &low, &high, entry)) != NULL) {
        const struct message *m = entry->message;
        is_found |= was_issued_for(m, handle) && !m->queue->is_deleted;
        count++;
    }
    work_charge(b, WORK_VISIT_STEPS * count);
    return is_found || count == COPIES_MAX;
}

/* Returns true if the receipt handle is from an earlier delivery of m, and that
 * delivery happened after m entered its current queue or was last redriven.
 *
 * Each delivery increments the lease number of m, and a handle contains that number. If
 * m was never moved or redriven, the last LEASE_SPAN_MAX numbers qualify. Otherwise, if m
 * has had N deliveries since it arrived or was redriven, only the last N numbers do. A lease
 * renewal through the SMQ API, or a lease that never reached its client, also increments the
 * number. The function may therefore reject a valid handle, but it never accepts one from
 * before a move. */
static bool
is_earlier_handle(const struct message *m, const struct api_receipt_handle *handle)
{
    bool has_stayed = m->delivery.source_queue == 0 && m->delivery.renewed_secs == 0 &&
                      !msg_history_may_be_redriven(m);
    return was_issued_for(m, handle) && handle->lease < m->delivery.lease &&
           (has_stayed || m->delivery.lease - handle->lease < message_own_deliveries(m));
}

/* Returns true if m is in flight and prevents the delivery of other messages with the
 * same message key. */
static bool
blocks_its_key(const struct message *m, uint64_t now_ms)
{
    bool is_in_flight =
        m->state == MESSAGE_UNACKED || (m->state == MESSAGE_LEASED && m->until_ms > now_ms);
    return is_in_flight && m->fields.key_size > 0 && keys_are_limited(m->queue);
}

/* Returns true if the receipt handle entitles this request to delete m or to change its
 * lease. m must not be a dead letter. */
static bool
accepts_handle(const struct message *m,
               const struct api_request *request,
               const struct api_receipt_handle *handle,
               uint64_t now_ms)
{
    bool is_latest =
        m->state != MESSAGE_UNACKED && handle->lease > 0 && handle->lease == m->delivery.lease;
    if (request->operation == API_DELETE && (request->flags & API_ACCEPTS_OLD_HANDLE) != 0)
        return is_latest || (is_earlier_handle(m, handle) && !blocks_its_key(m, now_ms));
    if (!is_latest)
        return false;
    if (m->state == MESSAGE_LEASED && m->until_ms > now_ms)
        return true;
    /* The position of a paged-out message among those with its key is known only after a
     * page-in. */
    if (request->operation == API_EXTEND && m->state == MESSAGE_WAITING && scan_is_resident(m) &&
        !waiting_may_be_unacked(m))
        return false;
    return (request->flags & API_ACCEPTS_OVERDUE) != 0 &&
           m->queue->settings[SETTING_KEY_MODE] != KEY_MODE_ORDERED;
}

/* Returns true if the request must treat m as gone because it has expired.
 *
 * A DELETE with API_ACCEPTS_OVERDUE is the exception. That request must really remove the
 * message, which would otherwise be delivered again if the retention were raised before
 * the expiry scan removes it. */
static bool
counts_as_gone(const struct broker *b, const struct message *m, const struct api_request *request)
{
    bool is_late_delete =
        request->operation == API_DELETE && (request->flags & API_ACCEPTS_OVERDUE) != 0;
    return !is_late_delete && message_is_expired(m, b->clock.time_ms);
}

/* The state of locate(), which searches the disk for the messages that a request's
 * receipt handles refer to. */
struct located {
    const struct broker *b;
    const struct queue *queue;
    const struct api_request *request;
    /* For each receipt handle, true if its message exists but was not paged in. */
    bool is_on_disk[API_ENTRIES];
};

/* Pages a message in if one of the handles may be accepted for it. */
static enum scan_action
locate_cb(void *ctx, struct message *m)
{
    struct located *located = ctx;
    const struct api_request *request = located->request;
    enum scan_action action = SCAN_CONTINUE;
    for (unsigned i = 0; i < request->entries; i++) {
        const struct api_receipt_handle *handle = &request->handles[i];
        if (m->queue != located->queue || uuid_compare(&handle->id, &m->id) != 0)
            located->is_on_disk[i] |= was_issued_for(m, handle);
        else if (m->state == MESSAGE_WAITING && !counts_as_gone(located->b, m, request) &&
                 accepts_handle(m, request, handle, located->b->clock.time_ms))
            action = SCAN_PAGE_IN;
        else
            located->is_on_disk[i] |= !counts_as_gone(located->b, m, request);
    }
    return action;
}

_Static_assert(API_ENTRIES <= SCAN_IDS_MAX, "one scan must cover a whole request");

/* Searches the segments for the handles' messages that are not resident in the request's
 * queue. Has the errors of scan_ids(). */
static enum status
locate(struct broker *b, struct located *located)
{
    const struct queue *q = located->queue;
    bool is_delete = located->request->operation == API_DELETE;
    if (b->state->backlog_segments == 0)
        return ST_OK;
    struct scan_ids ids = {.class = SCAN_FOR_HANDLES,
                           .queue = q,
                           .requester = q,
                           .need = is_delete ? MEMORY_DELETE : MEMORY_STORE};
    for (unsigned i = 0; i < located->request->entries; i++) {
        const struct uuid *id = &located->request->handles[i].id;
        if (queue_message(q, id) != NULL)
            continue;
        ids.ids[ids.count++] = *id;
        const struct uuid low = scan_copy_bound(id, false);
        if (is_delete && queue_may_have_moved(b->state, q, &low))
            ids.queue = NULL;
    }
    return ids.count == 0 ? ST_OK : scan_ids(b, &ids, locate_cb, located);
}

/* Looks up the message of the request's handle i. Returns 0 and sets ret_message, or
 * returns FAILURE_GONE or FAILURE_NO_LEASE. */
static enum failure
find(const struct located *located, unsigned i, struct message **ret_message)
{
    const struct broker *b = located->b;
    const struct queue *q = located->queue;
    const struct api_request *request = located->request;
    const struct api_receipt_handle *handle = &request->handles[i];
    struct message *m = queue_message(q, &handle->id);
    if (m == NULL)
        return located->is_on_disk[i] || is_elsewhere(b, q, handle) ? FAILURE_NO_LEASE
                                                                    : FAILURE_GONE;
    if (counts_as_gone(b, m, request))
        return FAILURE_GONE;
    if (m->state == MESSAGE_DEAD || !accepts_handle(m, request, handle, b->clock.time_ms))
        return FAILURE_NO_LEASE;
    *ret_message = m;
    return FAILURE_NONE;
}

static uint64_t
extend(struct broker *b, struct message *m, struct api_request *request, unsigned i)
{
    uint32_t secs = request->handle_secs[i];
    bool is_renewed = secs > 0 && (request->flags & API_RENEWS) != 0;
    request->results[i].until_ms = b->clock.time_ms + (uint64_t)1000 * secs;
    request->results[i].lease = m->delivery.lease;
    if (secs > 0) {
        uint64_t batch = lease_extend(b, m, secs, is_renewed, api_credential(request));
        /* Record which consumer has the lease. That is still unknown if an earlier
         * leader granted the lease. */
        m->poller =
            poller_note_request(b, leader_queue_use(m->queue), request->key, &request->identity);
        request->results[i].lease = m->delivery.lease;
        return batch;
    }
    return m->state == MESSAGE_LEASED ? requeue_released(b, m, RETURN_RELEASED, b->clock.time_ms)
                                      : batch_required_for_read(b);
}

/* Deletes m and returns the batch that the reply waits for. If a connected consumer has
 * m, that consumer is notified as it is after an administrator's delete. */
static uint64_t
finish(struct broker *b, struct leader_queue *lq, struct message *m, struct slice consumer)
{
    if (m->state == MESSAGE_UNACKED) {
        lq->queue->totals.acked++;
        uint64_t batch = withdraw_message(b, lq, m, REMOVED_ACKED);
        return batch == BATCH_NONE ? batch_barrier(b) : batch;
    }
    delay_message_leaves(lq, m);
    return settle_lease(b, lq, m, consumer);
}

/* Returns the withdrawn job whose current lease has this handle, or NULL. */
static const struct withdrawn_job *
find_withdrawn(const struct queue *q, const struct api_receipt_handle *handle)
{
    const struct withdrawn_job *job = withdrawn_find(q, 0, &handle->id);
    return job != NULL && job->fields.lease == handle->lease ? job : NULL;
}

/* Ends or extends the lease of a withdrawn job. Only a change of the lease reports a success, because
 * the message has already been deleted. */
static void
settle_withdrawn(struct broker *b,
                 struct leader_queue *lq,
                 const struct withdrawn_job *job,
                 struct api_request *request,
                 unsigned i)
{
    bool is_extension = request->operation == API_EXTEND;
    uint32_t secs = is_extension ? request->handle_secs[i] : 0;
    uint32_t lease = job->fields.lease;
    if (secs > 0 && (request->flags & API_RENEWS) != 0)
        lease = lease_number_after(lease);
    request->results[i].code = is_extension ? FAILURE_NONE : FAILURE_GONE;
    request->results[i].until_ms = b->clock.time_ms + (uint64_t)1000 * secs;
    request->results[i].lease = lease;
    if (secs > 0)
        withdrawn_jobs_extend(b, lq, job, lease, request->results[i].until_ms);
    else
        withdrawn_jobs_end(b, lq, job);
}

void
api_settle(struct broker *b, struct leader_queue *lq, struct api_request *request)
{
    uint64_t required_batch = BATCH_NONE;
    struct located located = {.b = b, .queue = lq->queue, .request = request};
    enum status status = locate(b, &located);
    if (status != ST_OK) {
        park_or_refuse_api(b, lq, request, status);
        return;
    }
    for (unsigned i = 0; i < request->entries; i++) {
        struct message *m = NULL;
        uint64_t batch;
        enum failure code = find(&located, i, &m);
        request->results[i].code = (uint16_t)code;
        const struct withdrawn_job *job =
            code == FAILURE_NONE ? NULL : find_withdrawn(lq->queue, &request->handles[i]);
        if (job != NULL)
            settle_withdrawn(b, lq, job, request, i);
        if (code == FAILURE_GONE && request->operation != API_EXTEND)
            batch = batch_confirm_settlements(b); /* SQS reports this as a successful delete. */
        else if (code != FAILURE_NONE)
            /* Wait for a new commit, so that a deposed leader cannot report a stale
             * error. */
            batch = batch_barrier(b);
        else if (request->operation == API_EXTEND)
            batch = extend(b, m, request, i);
        else
            batch = finish(b, lq, m, identity_name(&request->identity));
        required_batch = max_u64(required_batch, batch);
    }
    api_reply(b, request, required_batch);
    dispatch(b, lq);
}

void
api_release_leases(struct broker *b, struct api_request *request)
{
    const struct queue *q = state_queue_by_name(b->state, api_queue_name(request));
    for (unsigned i = 0; q != NULL && i < request->entries; i++) {
        struct message *m = queue_message(q, &request->handles[i].id);
        if (m != NULL && m->state == MESSAGE_LEASED &&
            m->delivery.lease == request->handles[i].lease)
            (void)requeue_in_place(b, m); /* This also schedules a dispatch. */
        else if (find_withdrawn(q, &request->handles[i]) != NULL)
            withdrawn_jobs_end(b, leader_queue_use(q), find_withdrawn(q, &request->handles[i]));
    }
    rpc_free(&request->rpc);
}
