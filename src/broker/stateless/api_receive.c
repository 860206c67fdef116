/* Decides whether a RECEIVE or PEEK request is served now, waits as a long poll
 * (broker/consumer/polls.h), or gets an empty reply. */
#include "broker/stateless/api.h"

#include "broker/consumer/polls.h"
#include "broker/core/api_reply.h"
#include "broker/core/internal.h"
#include "broker/core/lifetime.h"
#include "broker/core/timer.h"
#include "broker/delivery/expiry.h"
#include "broker/delivery/throttle.h"
#include "broker/lifecycle/expiry_step.h"
#include "broker/tenant/quota.h"
#include "queue/message/keys.h"
#include "queue/message/waiting.h"

/* How long a request waits for a page-in if it could already get some messages. */
#define FULL_REPLY_WAIT_MS 250
/* A request without a wait time is also held if a delivery rate issues a token within this time.
 * Many clients sleep after an empty reply, and would stay far below the rate. */
#define TOKEN_WAIT_MS      500

/* Returns true if the request would lease messages from a paused or throttled queue. A request that
 * only inspects messages still works on such a queue. */
static bool
must_wait_for_resume(const struct queue *q, const struct api_request *request)
{
    return (!queue_delivers(q) || !throttle_allows(leader_queue_use(q))) &&
           request->operation != API_PEEK && (request->flags & API_BROWSES) == 0;
}

/* Returns true if the request would return a message. Unlike a receive, a peek also
 * finds messages that must wait for other messages with the same message key. */
static bool
has_any(struct broker *b, const struct queue *q, const struct api_request *request)
{
    unsigned left = LIMIT_BULK_MESSAGES;
    if (must_wait_for_resume(q, request))
        return false;
    if ((request->flags & API_BROWSES) != 0)
        return q->counts.messages > q->counts.dead;
    return (request->operation == API_PEEK
                ? poll_next_visible(b, q, NULL, &left)
                : expiry_next_ready(b, leader_queue_use(q), NULL)) != NULL;
}

/* Returns true if the request can get a full reply from resident messages, without
 * skipping a paged-out message. Messages whose message key is blocked are counted
 * too. */
static bool
can_fill_reply(const struct broker *b, const struct queue *q, const struct api_request *request)
{
    const struct message *m = NULL;
    unsigned left = LIMIT_BULK_MESSAGES;
    uint64_t bytes = 0;
    for (unsigned count = 0; count < request->entries && bytes < LIMIT_RECEIVE_BYTES; count++) {
        m = poll_next_visible(b, q, m, &left);
        if (m == NULL)
            /* If the search reached its limit, it only saw messages that wait behind
             * paged-out messages of their key. Later ones may be deliverable. */
            return left == 0;
        bytes += m->body->size;
    }
    return true;
}

/* Returns true if the request would lease a message, but must leave the memory to publishers. */
static bool
is_at_memory_limit(const struct broker *b, const struct queue *q, const struct api_request *request)
{
    const struct message *m = waiting_ready(q, b->clock.time_ms);
    bool is_held = request->operation == API_RECEIVE && (request->flags & API_BROWSES) == 0 &&
                   m != NULL && dispatch_must_leave_memory(b, m);
    if (is_held)
        memory_note_held(b, q);
    return is_held;
}

/* Returns true if a page-in is likely to give the request more messages than it gets now. */
static bool
needs_page_in(const struct broker *b,
              const struct leader_queue *lq,
              const struct api_request *request,
              bool has_messages)
{
    return (request->flags & API_BROWSES) == 0 && !must_wait_for_resume(lq->queue, request) &&
           page_in_is_expected(b, lq) && !(has_messages && can_fill_reply(b, lq->queue, request));
}

/* Returns true if a delivery rate is likely to release a message for the request soon. */
static bool
expects_token(const struct broker *b,
              const struct leader_queue *lq,
              const struct api_request *request)
{
    const struct queue *q = lq->queue;
    return (throttle_wait_ms(b, lq) <= TOKEN_WAIT_MS || !keys_are_indexed(q)) &&
           lq->throttle != NULL && request->operation == API_RECEIVE && queue_delivers(q) &&
           (waiting_due(q, NULL, b->clock.time_ms) != NULL ||
            q->counts.paged > q->counts.paged_dead);
}

/* Returns true if a request that has found no message must look again, because one turn was too
 * short to remove the expired or exhausted messages at the head of the queue. */
static bool
awaits_removal(const struct broker *b,
               const struct leader_queue *lq,
               const struct api_request *request)
{
    return !must_wait_for_resume(lq->queue, request) &&
           (expiry_is_due(b, lq) || (request->operation == API_RECEIVE && !work_may_continue(b) &&
                                     waiting_ready(lq->queue, b->clock.time_ms) != NULL));
}

void
polls_after_page_in(struct broker *b, struct leader_queue *lq)
{
    if (!list_is_empty(&lq->pager.polls) && expiry_is_due(b, lq))
        expiry_step(b, lq);
    struct list_node *node;
    while ((node = list_first(&lq->pager.polls)) != NULL) {
        struct poll *poll = CONTAINER_OF(node, struct poll, in_leader_queue);
        bool has_messages = !expiry_is_due(b, lq) && has_any(b, lq->queue, poll->request);
        bool is_overdue = b->clock.time_ms >= poll->begun_ms + FULL_REPLY_WAIT_MS;
        if (needs_page_in(b, lq, poll->request, has_messages) && !(has_messages && is_overdue))
            return;
        if (has_messages) {
            poll_serve(b, poll);
        } else if (poll->is_short && awaits_removal(b, lq, poll->request)) {
            timer_advance(b, queue_timer(lq, TIMER_PAGE_IN), 0);
            return;
        } else if (poll->is_short && !expects_token(b, lq, poll->request)) {
            poll_end(b, poll);
        } else {
            list_remove(node);
            list_push_back(&lq->polls.waiting, node);
        }
        if (!work_may_continue(b)) {
            timer_advance(b, queue_timer(lq, TIMER_PAGE_IN), 0);
            return;
        }
    }
}

/* Returns true if the tenant is below its quota of long polls. An automatic quota sets
 * no limit here, because each long poll needs a connection, and connections are already
 * limited. */
static bool
may_long_poll(const struct tenant *t)
{
    return quota_allows(quota_limit(&t->quotas, QUOTA_LONG_POLLS), t->usage[QUOTA_LONG_POLLS], 1,
                        UINT64_MAX);
}

void
api_receive(struct broker *b, struct leader_queue *lq, struct api_request *request)
{
    const struct queue *q = lq->queue;
    uint64_t wait_secs = request->has_wait ? request->wait_secs : q->settings[SETTING_WAIT_SECS];
    wait_secs = min_u64(wait_secs, LIMIT_WAIT_SECS);
    if (wait_secs == 0 && request->operation == API_RECEIVE)
        broker_record_consumer(b, q, b->work.turn.account);
    lq->polls.polled_ms = b->clock.time_ms;
    lifetime_note_use(b, lq);
    expiry_catch_up(b, lq);
    /* A repeated request (broker/consumer/receive_attempts.h) leases no additional messages, so it
     * is served even while deliveries to the client's node are paused. */
    if (poll_is_repeated(b, q, request)) {
        poll_reply(b, q, request);
        return;
    }
    bool has_messages = !expiry_is_due(b, lq) && has_any(b, q, request);
    bool is_paged = q->counts.paged > 0;
    if (request->operation == API_RECEIVE && (request->flags & API_BROWSES) == 0)
        /* Record the consumer for the admin commands, even if it receives no
         * message. */
        (void)poller_note_request(b, lq, request->key, &request->identity);
    if (!has_messages && request->operation == API_RECEIVE)
        throttle_note_demand(b, lq);
    /* A tenant at its quota of long polls cannot wait for new messages, but still
     * receives those that are available. */
    struct tenant *t = tenant_of_key(b->state, request->key, q);
    uint64_t allowed_secs = may_long_poll(t) ? wait_secs : 0;
    bool is_early = !has_messages && allowed_secs == 0 && awaits_removal(b, lq, request);
    bool is_at_limit = has_messages && is_at_memory_limit(b, q, request);
    if (is_at_limit && wait_secs > 0)
        poll_begin(b, lq, request, &lq->polls.paused, 0);
    else if (is_at_limit)
        poll_reply_empty(b, request);
    else if (is_early || (is_paged && needs_page_in(b, lq, request, has_messages)))
        poll_begin(b, lq, request, &lq->pager.polls, allowed_secs);
    else if (has_messages && !origin_is_paused(b, request->rpc.origin))
        poll_reply(b, q, request);
    else if (has_messages || allowed_secs > 0 || (wait_secs == 0 && expects_token(b, lq, request)))
        poll_begin(b, lq, request, &lq->polls.waiting, allowed_secs);
    else if (wait_secs == 0)
        poll_reply_empty(b, request);
    else
        api_refuse(b, request, quota_reject(t, QUOTA_LONG_POLLS, 1));
    if (is_early || is_paged)
        page_in_on_demand(b, lq);
}
