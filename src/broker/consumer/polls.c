/* Leases messages for a reply, and keeps the lists of long polls. */
#include "broker/consumer/polls.h"

#include "base/mem.h"
#include "broker/consumer/receive_attempts.h"
#include "broker/core/api_reply.h"
#include "broker/core/internal.h"
#include "broker/core/message_history.h"
#include "broker/core/timer.h"
#include "broker/delivery/expiry.h"
#include "broker/delivery/lease.h"
#include "broker/delivery/throttle.h"
#include "queue/message/keys.h"
#include "queue/message/origin.h"
#include "queue/message/waiting.h"

#include <string.h>

/* How long a receive request without a wait time is held if the queue has ready
 * messages that cannot be delivered yet. Without this wait, the client would see an
 * empty queue. There are three such cases: the messages must be paged in first, expired ones
 * must be removed first, or deliveries to the client's node are paused. When an unresponsive node
 * comes back, its first requests arrive before that pause ends. */
#define SHORT_WAIT_SECS 1

static void
describe(const struct broker *b, const struct message *m, struct api_message *out)
{
    const struct queue *origin = origin_source_queue(b->state, m->delivery.source_queue);
    *out = (struct api_message){
        .handle = {m->id, m->delivery.lease},
        .body = blob_get(m->body),
        .fields = m->fields,
        .deliveries = m->deliveries,
        .sequence = uuid7_sequence(&m->id),
        .first_ms = m->delivery.first_ms,
        .until_ms = m->state == MESSAGE_LEASED ? m->until_ms : 0,
        .dead_letter = message_dead_letter_info(m),
    };
    if (origin != NULL)
        memcpy(out->source_queue, origin->name, strnlen(origin->name, API_NAME_BYTES));
}

static uint64_t
lease_secs(const struct queue *q, const struct api_request *request)
{
    return request->has_lease ? request->lease_secs : q->settings[SETTING_LEASE_SECS];
}

/* Returns true if the reply to a RECEIVE or PEEK request can include another message.
 * The reply's size is limited because a protocol encodes the entire reply at once, and
 * escaping can make it six times as long. */
static bool
has_reply_space(const struct api_request *request)
{
    return request->message_count < request->entries &&
           api_request_received_bytes(request) < LIMIT_RECEIVE_BYTES;
}

/* Returns the number of messages of the earlier receive request that this request repeats, and
 * stores them in ret_messages. Returns 0 if the request is not a repetition. */
static unsigned
find_repeated(const struct broker *b,
              const struct queue *q,
              const struct api_request *request,
              struct message *ret_messages[API_ENTRIES])
{
    if (request->attempt == 0 || request->operation != API_RECEIVE ||
        (request->flags & API_BROWSES) != 0)
        return 0;
    return attempts_find(b, leader_queue_use(q), request, ret_messages);
}

bool
poll_is_repeated(const struct broker *b, const struct queue *q, const struct api_request *request)
{
    struct message *messages[API_ENTRIES];
    return request->attempt != 0 && find_repeated(b, q, request, messages) > 0;
}

/* Fills the reply of a repeated request with the messages of the earlier reply, and restarts their
 * leases. This does not count as a delivery. */
static uint64_t
repeat_messages(struct broker *b, const struct queue *q, struct api_request *request)
{
    struct leader_queue *lq = leader_queue_use(q);
    struct message *messages[API_ENTRIES];
    unsigned count = find_repeated(b, q, request, messages);
    uint64_t secs = lease_secs(q, request);
    uint64_t poller = poller_note_request(b, lq, request->key, &request->identity);
    uint64_t required_batch = BATCH_NONE;
    for (unsigned i = 0; i < count; i++) {
        uint64_t batch = lease_extend(b, messages[i], secs, false, api_credential(request));
        messages[i]->poller = poller;
        required_batch = max_u64(required_batch, batch);
        if (has_reply_space(request))
            describe(b, messages[i], &request->messages[request->message_count++]);
    }
    attempts_extend(lq, request, request->messages[0].until_ms);
    return required_batch;
}

/* Paged-out messages count only if no message key can block them. */
static bool
has_backlog(const struct broker *b, const struct queue *q)
{
    if (!list_is_empty(&leader_queue_use(q)->polls.waiting) ||
        !throttle_allows(leader_queue_use(q)))
        return false;
    const struct message *m = waiting_ready(q, b->clock.time_ms);
    if (m != NULL)
        return !dispatch_must_leave_memory(b, m);
    return q->counts.paged > 0 && (!keys_are_used(q) || keys_allow_overtaking(q)) &&
           backlog_first_due(q, slice_of(NULL, 0), b->clock.time_ms) != NULL;
}

static uint64_t
lease_messages(struct broker *b, const struct queue *q, struct api_request *request)
{
    struct leader_queue *lq = leader_queue_use(q);
    uint64_t secs = lease_secs(q, request);
    uint64_t poller = poller_note_request(b, lq, request->key, &request->identity);
    uint64_t required_batch = BATCH_NONE;
    struct message *m = NULL;
    while (has_reply_space(request) && throttle_allows(lq)) {
        m = expiry_next_ready(b, lq, m);
        if (m == NULL || dispatch_must_leave_memory(b, m))
            break;
        throttle_count_delivery(b, lq, m);
        uint64_t batch =
            lease_begin(b, m, secs, api_credential(request), attempts_lease_value(request));
        m->poller = poller;
        required_batch = max_u64(required_batch, batch);
        describe(b, m, &request->messages[request->message_count++]);
    }
    lq->dispatch.is_held &= request->message_count == 0;
    if (request->attempt != 0 && request->message_count > 0)
        attempts_add(b, lq, request);
    /* The new head may expire before the one that was leased. */
    if (request->message_count > 0 && queue_has_ttl(q))
        trim_after_dispatch(b, lq, false);
    request->has_backlog = m != NULL && has_backlog(b, q);
    return required_batch;
}

const struct message *
poll_next_visible(const struct broker *b,
                  const struct queue *q,
                  const struct message *after,
                  unsigned *left)
{
    uint64_t now_ms = b->clock.time_ms;
    const struct message *m = after;
    while (*left > 0 && (m = waiting_due(q, m, now_ms)) != NULL) {
        --*left;
        work_charge(b, WORK_VISIT_STEPS);
        if (q->counts.paged == 0)
            return m;
        /* In an `ordered` queue, less urgent messages can still be ahead of the shared segments. */
        if (backlog_precedes(backlog_first_due(q, slice_of(NULL, 0), now_ms), m))
            m = waiting_last_until(q, m->fields.priority, UINT64_MAX);
        else if (!backlog_precedes(backlog_first_due(q, message_key(m), now_ms), m))
            return m;
    }
    return NULL;
}

static uint64_t
peek_messages(struct broker *b, const struct queue *q, struct api_request *request)
{
    const struct message *m = NULL;
    unsigned left = LIMIT_BULK_MESSAGES;
    while (has_reply_space(request) && (m = poll_next_visible(b, q, m, &left)) != NULL)
        if (!message_is_expired(m, b->clock.time_ms))
            describe(b, m, &request->messages[request->message_count++]);
    return batch_barrier(b);
}

/* The state of browse(). */
struct browsing {
    const struct broker *b;
    struct api_request *request;
    uint32_t examined;
};

static enum scan_action
browse_cb(void *ctx, struct message *m)
{
    struct browsing *browsing = ctx;
    struct api_request *request = browsing->request;
    if (!has_reply_space(request) || browsing->examined == LIMIT_BULK_MESSAGES)
        return SCAN_STOP;
    browsing->examined++;
    if (!message_is_expired(m, browsing->b->clock.time_ms)) {
        describe(browsing->b, m, &request->messages[request->message_count]);
        request->messages[request->message_count++].handle.lease = 0;
    }
    return SCAN_CONTINUE;
}

/* Serves a RECEIVE request from a client that may only inspect the queue, by returning
 * messages without leasing them. SQS has neither a peek nor pagination, so each such
 * request continues after the last message of the previous one, and wraps around at the
 * end of the queue. */
static void
browse(struct broker *b, const struct queue *q, struct api_request *request)
{
    struct leader_queue *lq = leader_queue_use(q);
    struct browsing browsing = {b, request, 0};
    struct scan_range range = {.queue = q, .after = &lq->polls.browsed};
    struct scan_progress progress;
    enum status status = ST_OK;
    bool is_empty = false;
    /* bound: the cached scan windows, and one restart */
    while (status == ST_OK && browsing.examined == 0 && !is_empty) {
        bool was_at_start = uuid_is_zero(&lq->polls.browsed);
        status = scan_range(b, &range, browse_cb, &browsing, &progress);
        lq->polls.browsed = progress.seen;
        if (status == ST_OK && progress.is_end && browsing.examined == 0) {
            lq->polls.browsed = (struct uuid){{0}};
            is_empty = was_at_start;
        }
    }
    if (status == ST_OK) {
        api_reply(b, request, batch_barrier(b));
        return;
    }
    mem_free(request->messages);
    request->messages = NULL;
    park_or_refuse_api(b, lq, request, status);
}

void
poll_reply(struct broker *b, const struct queue *q, struct api_request *request)
{
    request->messages = mem_try_calloc(request->entries, sizeof *request->messages);
    if (request->messages == NULL) {
        api_refuse(b, request, FAILURE_NO_MEMORY);
        return;
    }
    if ((request->flags & API_BROWSES) != 0)
        browse(b, q, request);
    else if (poll_is_repeated(b, q, request))
        api_reply(b, request, repeat_messages(b, q, request));
    else
        api_reply(b, request,
                  request->operation == API_PEEK ? peek_messages(b, q, request)
                                                 : lease_messages(b, q, request));
}

void
poll_reply_empty(struct broker *b, struct api_request *request)
{
    api_reply(b, request,
              request->operation == API_RECEIVE ? api_definition_batch(b, request)
                                                : batch_required_for_read(b));
}

static bool
is_of_conn(const void *key, const struct map_node *node)
{
    const struct rpc_msg *own = &CONTAINER_OF(node, struct poll, in_polls)->request->rpc;
    const struct rpc_msg *other = key;
    return own->conn == other->conn && own->origin == other->origin;
}

void
poll_begin(struct broker *b,
           struct leader_queue *lq,
           struct api_request *request,
           struct list *list,
           uint64_t secs)
{
    struct poll *poll = mem_calloc(1, sizeof *poll);
    poll->request = request;
    poll->lq = lq;
    poll->begun_ms = b->clock.time_ms;
    poll->is_short = secs == 0;
    poll->tenant = tenant_get(tenant_of_key(b->state, request->key, lq->queue));
    poll->tenant->usage[QUOTA_LONG_POLLS] += !poll->is_short;
    poll->timer.kind = TIMER_POLL;
    poll->timer.owner = poll;
    poll->timer.tenant = poll->tenant;
    map_insert(&b->polls, &poll->in_polls, map_hash_u64(request->rpc.conn));
    list_push_back(origin_is_paused(b, request->rpc.origin) ? &lq->polls.paused : list,
                   &poll->in_leader_queue);
    lq->polls.count++;
    queue_request_scan(lq->queue);
    uint64_t wait_ms =
        (b->clock.is_slowed ? 500 : 1000) * (poll->is_short ? SHORT_WAIT_SECS : secs);
    timer_set(b, &poll->timer, b->clock.time_ms + wait_ms);
}

struct api_request *
poll_take(struct broker *b, struct poll *poll)
{
    struct api_request *request = poll->request;
    timer_cancel(b, &poll->timer);
    list_remove(&poll->in_leader_queue);
    poll->lq->polls.count--;
    queue_request_scan(poll->lq->queue);
    poll->tenant->usage[QUOTA_LONG_POLLS] -= !poll->is_short;
    tenant_put(b->state, poll->tenant);
    map_remove(&b->polls, &poll->in_polls);
    mem_free(poll);
    return request;
}

/* Returns the queue's first long poll, or NULL if it has none. A poll whose gateway is
 * paused or that waits for a page-in is returned only if there is no other poll. */
static struct poll *
first_poll(const struct leader_queue *lq)
{
    struct list_node *node = list_first(&lq->polls.waiting);
    if (node == NULL)
        node = list_first(&lq->polls.paused);
    if (node == NULL)
        node = list_first(&lq->pager.polls);
    return node == NULL ? NULL : CONTAINER_OF(node, struct poll, in_leader_queue);
}

uint64_t
polls_demand(const struct leader_queue *lq, uint64_t max)
{
    const struct list *lists[] = {&lq->polls.waiting, &lq->pager.polls};
    uint64_t count = 0;
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++)
        for (const struct list_node *node = lists[i]->head.next;
             node != &lists[i]->head && count < max; node = node->next)
            count += CONTAINER_OF(node, struct poll, in_leader_queue)->request->entries;
    return count;
}

void
poll_serve(struct broker *b, struct poll *poll)
{
    const struct queue *q = poll->lq->queue;
    struct api_request *request = poll_take(b, poll);
    struct current_request outer = reply_log_begin(b, &request->rpc, false);
    poll_reply(b, q, request);
    reply_log_end(b, outer);
}

void
polls_serve(struct broker *b, struct leader_queue *lq)
{
    poll_serve(b, first_poll(lq));
}

void
poll_end(struct broker *b, struct poll *poll)
{
    /* While this poll waited, another request with the same attempt id
     * (broker/consumer/receive_attempts.h) may have received messages. The poll then returns the
     * same messages. */
    if (poll_is_repeated(b, poll->lq->queue, poll->request))
        poll_serve(b, poll);
    else
        poll_reply_empty(b, poll_take(b, poll));
}

void
poll_forget(struct broker *b, const struct rpc_msg *closed)
{
    struct map_node *node;
    while ((node = map_find(&b->polls, map_hash_u64(closed->conn), closed, is_of_conn)) != NULL)
        rpc_free(&poll_take(b, CONTAINER_OF(node, struct poll, in_polls))->rpc);
}

/* Takes the polls that came through the gateway `origin` out of the list `from`, and
 * inserts them in front of the list node `before`. */
static void
move_polls(struct list *from, uint16_t origin, struct list_node *before)
{
    LIST_FOREACH_SAFE (node, from) {
        if (CONTAINER_OF(node, struct poll, in_leader_queue)->request->rpc.origin != origin)
            continue;
        list_remove(node);
        list_insert_before(before, node);
    }
}

/* Resumed polls go to the front of the queue's poll list, because they were skipped
 * while they were paused. */
void
polls_pause_origin(struct leader_queue *lq, uint16_t origin, bool is_paused)
{
    if (!is_paused) {
        move_polls(&lq->polls.paused, origin, lq->polls.waiting.head.next);
        return;
    }
    move_polls(&lq->polls.waiting, origin, &lq->polls.paused.head);
    move_polls(&lq->pager.polls, origin, &lq->polls.paused.head);
}

void
polls_forget_origin(struct broker *b, struct leader_queue *lq, uint16_t origin)
{
    polls_pause_origin(lq, origin, true);
    LIST_FOREACH_SAFE (node, &lq->polls.paused) {
        struct poll *poll = CONTAINER_OF(node, struct poll, in_leader_queue);
        if (poll->request->rpc.origin == origin)
            rpc_free(&poll_take(b, poll)->rpc);
    }
}

void
polls_refuse(struct broker *b, struct leader_queue *lq, enum failure code)
{
    struct poll *poll;
    while ((poll = first_poll(lq)) != NULL)
        api_refuse(b, poll_take(b, poll), code);
}

void
polls_queue_fini(struct broker *b, struct leader_queue *lq)
{
    struct poll *poll;
    while ((poll = first_poll(lq)) != NULL)
        rpc_free(&poll_take(b, poll)->rpc);
}

void
polls_queue_init(struct leader_queue *lq)
{
    list_init(&lq->polls.waiting);
    list_init(&lq->polls.paused);
    list_init(&lq->pollers);
}

bool
polls_queue_is_idle(const struct leader_queue *lq)
{
    return lq->polls.count == 0;
}
