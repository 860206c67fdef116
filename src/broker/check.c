/* Checks the invariants of core/internal.h for tests. The time is proportional to the size
 * of the entire state. */
#include "broker/broker.h"

#include "broker/core/internal.h"
#include "broker/delivery/dispatch.h"
#include "broker/delivery/roles.h"
#include "broker/lifecycle/expiry_step.h"
#include "queue/message/leased.h"
#include "queue/message/waiting.h"

#include <string.h>

static const char *
check_delayed(const struct broker *b, const struct leader_queue *lq)
{
    uint64_t marked = 0;
    uint64_t retrying = 0;
    uint64_t bytes = 0;
    const struct message *m = waiting_first(lq->queue);
    for (; m != NULL; m = waiting_next(m)) {
        bool is_marked = m->sent_seq == MARK_DELAYED;
        if (!is_marked && m->sent_seq != 0)
            return "a waiting message has a delivery sequence number";
        if (m->ready_ms > b->clock.time_ms && !is_marked)
            return "a delayed message is not marked as delayed";
        if (m->ready_ms <= b->clock.time_ms && is_marked && !lq->delays.is_scanning_due &&
            !timer_is_due(b, queue_timer_peek(lq, TIMER_DELAY)))
            return "a message is still marked as delayed after its delay ended";
        marked += is_marked;
        bytes += is_marked ? message_length_bytes(m) : 0;
        retrying += is_marked && message_own_deliveries(m) > 0;
    }
    if (retrying != lq->delays.retrying)
        return "the count of retrying messages is wrong";
    if (marked != lq->delays.count || bytes != lq->delays.bytes)
        return "the count of delayed messages is wrong";
    if (marked > 0 && !timer_is_set(queue_timer_peek(lq, TIMER_DELAY)))
        return "messages are delayed but the delay timer is not set";
    return NULL;
}

/* Checks invariant B3 of core/internal.h: the consumer's unacked messages from next_emit
 * onwards have not been sent to its connection. */
static const char *
check_emission(const struct consumer *consumer)
{
    bool is_behind = false;
    uint64_t last_mark = 0;
    LIST_FOREACH (node, &consumer->session->unacked) {
        const struct message *m = CONTAINER_OF(node, struct message, in_unacked);
        is_behind = is_behind || m == consumer->next_emit;
        if (is_behind && m->sent_seq != 0)
            return "a message was emitted out of order";
        if (!is_behind && m->sent_seq == 0 && !m->was_sent && consumer->client != NULL)
            return "a message before next_emit was never emitted";
        if (m->sent_seq != 0 && m->sent_seq <= last_mark)
            return "delivery sequence numbers do not increase";
        if (m->sent_seq != 0)
            last_mark = m->sent_seq;
    }
    if (consumer->client != NULL && last_mark > consumer->client->delivered)
        return "a delivery sequence number exceeds the client's delivery count";
    return is_behind || consumer->next_emit == NULL ? NULL : "next_emit is not in the unacked list";
}

static const char *
check_consumer(const struct leader_queue *lq, const struct session *x)
{
    const struct consumer *consumer = consumer_of(x);
    if (consumer == NULL || consumer->session != x || consumer->lq != lq)
        return "a session has no matching consumer";
    if ((consumer->client == NULL) != x->is_saved)
        return "a session must be either saved or connected";
    if (consumer->client != NULL && consumer->client->consumer != consumer)
        return "a consumer's client points to another consumer";
    if (consumer->client == NULL && consumer->stalls > 0)
        return "a consumer without a client has stalled";
    if (tree_is_linked(&consumer->in_ready) !=
        (consumer_is_ready(consumer) && consumer->selective == NULL))
        return "ready_consumers does not match the consumers that are ready";
    if (tree_is_linked(&consumer->in_saved) != (x->is_saved && !consumer->is_awaited))
        return "the saved tree does not match the saved sessions";
    if (timer_is_set(&consumer->restriction_end) != (consumer->restriction != RESTRICTION_NONE))
        return "a consumer's timer does not match its restriction";
    if (x->unacked_count > 0 && lq->queue->settings[SETTING_ACK_TIMEOUT_SECS] > 0 &&
        !timer_is_set(queue_timer_peek(lq, TIMER_ACKS)))
        return "messages are unacked but the timer for their timeout is not set";
    return check_emission(consumer);
}

static const char *
check_clients(const struct leader_queue *lq)
{
    uint32_t logged_in[QUEUE_TYPE_COUNT][ROLE_COUNT] = {{0}};
    uint64_t tasks = 0;
    uint64_t copies = 0;
    LIST_FOREACH (node, &lq->clients.all) {
        const struct client *c = CONTAINER_OF(node, struct client, in_leader_queue);
        bool is_subscriber = c->role == ROLE_SUBSCRIBER && c->phase != CLIENT_VERIFYING;
        if (c->lq != lq)
            return "a client is in another queue's list";
        if ((c->phase == CLIENT_VERIFYING) != (c->login != NULL))
            return "a client must have a login request exactly while it is verifying";
        if ((c->consumer != NULL) !=
            (is_subscriber && c->type == QUEUE_DISTRIBUTE && c->browser == NULL))
            return "a client must have a consumer exactly if it is a distribute "
                   "subscriber and not a browser";
        if (list_is_linked(&c->in_copy) != (is_subscriber && c->type == QUEUE_COPY))
            return "the list of copy subscribers is wrong";
        if (timer_is_set(&c->push) != (c->push_ms > 0))
            return "a client's push timer does not match its statistics subscription";
        copies += list_is_linked(&c->in_copy);
        if (c->phase == CLIENT_VERIFYING)
            continue;
        logged_in[c->type][c->role]++;
        tasks++;
    }
    LIST_FOREACH (node, &lq->clients.copy_subscribers)
        copies--;
    if (queue_is_frozen(lq->queue) && (!list_is_empty(&lq->clients.all) || lq->polls.count > 0))
        return "a frozen queue has a client or a long poll";
    if (copies != 0)
        return "the list of copy subscribers contains another queue's clients";
    if (tasks != lq->clients.open_count ||
        memcmp(logged_in, lq->clients.logged_in, sizeof logged_in) != 0)
        return "the connection counts are wrong";
    return NULL;
}

static const char *
check_leases(const struct broker *b, const struct leader_queue *lq)
{
    const struct timer *timer = queue_timer_peek(lq, TIMER_LEASES);
    const struct message *first = leased_first(lq->queue);
    if (first == NULL)
        return NULL;
    /* A lease that has already expired is handled in the next iteration. */
    uint64_t at_ms = first->until_ms > b->clock.time_ms ? first->until_ms : b->clock.time_ms + 1;
    return timer_is_set(timer) && (timer->node.at <= at_ms || queue_is_frozen(lq->queue))
               ? NULL
               : "the lease timer is not set for the first lease to expire";
}

/* Checks that no consumer or long poll waits while a message is ready. */
static const char *
check_idle(const struct broker *b, const struct leader_queue *lq)
{
    if (!leader_queue_accepts_any(lq) || !queue_delivers(lq->queue) ||
        dispatch_is_scheduled(b, lq) || waiting_ready(lq->queue, b->clock.time_ms) == NULL)
        return NULL;
    return "a ready message was not dispatched to a waiting consumer";
}

static const char *
check_leader_queue(const struct broker *b, const struct leader_queue *lq)
{
    const char *fault = check_delayed(b, lq);
    uint64_t saved = 0;
    struct tree_node *n = tree_first(&lq->queue->session_order);
    for (; n != NULL && fault == NULL; n = tree_next(n)) {
        const struct session *x = CONTAINER_OF(n, struct session, in_session_order);
        saved += x->is_saved && consumer_of(x) != NULL && !consumer_of(x)->is_awaited;
        fault = check_consumer(lq, x);
    }
    if (fault == NULL && (!tree_check(&lq->dispatch.ready_consumers) || !tree_check(&lq->saved)))
        fault = "a consumer tree is corrupt";
    if (fault == NULL && saved != lq->saved.count)
        fault = "the saved tree contains unexpected consumers";
    if (fault == NULL && saved > 0 && !timer_is_set(queue_timer_peek(lq, TIMER_SAVED)))
        fault = "sessions are saved but their timer is not set";
    if (fault == NULL)
        fault = check_leases(b, lq);
    if (fault == NULL)
        fault = check_clients(lq);
    if (fault == NULL)
        fault = roles_check(lq);
    if (fault == NULL)
        fault = selective_check(b, lq);
    return fault != NULL ? fault : check_idle(b, lq);
}

const char *
broker_check(const struct broker *b)
{
    const struct batches *s = &b->batches;
    const char *fault = NULL;
    uint64_t conns = 0;
    if (!(s->first <= s->to_submit && s->to_submit <= s->to_take && s->to_take <= s->open))
        return "the batches are out of order";
    if (b->is_leading != (b->state->undo_log != NULL))
        return "the undo log must exist exactly while the broker leads";
    LIST_FOREACH (node, &b->state->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        const struct leader_queue *lq = leader_queue_peek(q);
        if (b->is_leading && lq == NULL &&
            (q->session_order.count > 0 || !timer_is_set(&b->queues.pass) ||
             b->queues.next == NULL || q->number < b->queues.next->number))
            return "the leader has not started a queue";
        if (lq == NULL)
            continue;
        if (!list_is_linked(&lq->in_active) && !leader_queue_may_idle(b, lq))
            return "an idle queue is in use";
        if (!list_is_linked(&lq->in_active) && !expiry_is_scheduled(b, lq))
            return "an idle queue misses an expiry step";
        fault = check_leader_queue(b, lq);
        if (fault != NULL)
            return fault;
        LIST_FOREACH (of_lq, &lq->clients.all)
            conns++;
    }
    return conns == b->clients.count ? NULL : "a client belongs to no queue";
}
