/* Restores the clients of the previous leader after a failover, and pauses or ends the
 * clients of a gateway.
 *
 * For each consumer, the gateway sends a list of the messages that the consumer has
 * received but not settled. The list is accurate, because the gateway first gives the
 * client all replies that the previous leader stored in the log. The broker compares
 * the list with the session's unacked messages:
 * - A message that is only in the list was deleted or dead-lettered, and the client is
 *   notified. For a withdrawn job, broker/delivery/withdrawn_jobs.h decides that.
 * - A message that is only in the session never reached the client.
 *
 * A client that cannot be restored ends with END_LOST, unless the state proves another reason. */
#include "broker/gateways.h"

#include "broker/backlog/wakeups.h"
#include "broker/client/admin.h"
#include "broker/client/link.h"
#include "broker/consumer/client.h"
#include "broker/consumer/polls.h"
#include "broker/core/internal.h"
#include "broker/core/outbox.h"
#include "broker/core/producer.h"
#include "broker/delivery/browser.h"
#include "broker/delivery/dispatch.h"
#include "broker/delivery/isolation.h"
#include "broker/delivery/requeue.h"
#include "broker/delivery/roles.h"
#include "broker/delivery/session.h"
#include "broker/delivery/withdraw.h"
#include "broker/delivery/withdrawn_jobs.h"
#include "broker/tenant/authz.h"

static bool
is_browser(const struct reattach_state *s)
{
    return s->role == ROLE_SUBSCRIBER && (s->link_options & LINK_IS_BROWSER);
}

static bool
has_session(const struct reattach_state *s)
{
    return s->role == ROLE_SUBSCRIBER && s->type == QUEUE_DISTRIBUTE && !is_browser(s);
}

/* Returns the client's saved consumer, or NULL if the session has ended or was resumed
 * on another connection. */
static struct consumer *
find_consumer(const struct queue *q, const struct reattach_state *s)
{
    const struct session *x = queue_session(q, &s->session);
    bool is_there = x != NULL && x->is_saved && x->is_link == s->is_link &&
                    uuid_compare(&x->id, &s->session) == 0;
    return is_there ? consumer_of(x) : NULL;
}

/* Returns true if q has a message with this id, or a segment that may contain one. */
static bool
may_have_message(const struct queue *q, const struct uuid *id)
{
    SEGMENT_FOREACH (g, q)
        if (backlog_may_have_id(g, id))
            return true;
    return queue_message(q, id) != NULL;
}

/* Notifies a reattached client that the message with this id, which the client had
 * received, is no longer in flight to it. The reported cause is inferred from where the
 * message is now. If it still exists, it has either timed out or been dead-lettered,
 * and may have been redriven since. This function cannot read the disk, so it assumes
 * that the message exists if it may be paged out. That guess alone must not report a timeout
 * that ends the consumer, because the message may have had durability 0.
 *
 * Another consumer may have processed a message that no longer exists. A link is therefore never
 * told that it was deleted, which would let its transaction commit without the message. */
static void
send_revocation(struct broker *b, struct client *c, const struct uuid *id)
{
    const struct queue *q = c->lq->queue;
    const struct queue *target = queue_dead_target(b->state, q);
    bool is_moved =
        c->is_link || may_have_message(q, id) || (target != NULL && may_have_message(target, id));
    enum revocation_cause cause = is_moved ? REVOKED_MOVED : REVOKED_DELETED;
    const struct message *m = queue_message(q, id);
    bool may_guess = !c->policy->ends_at_timeout || c->consumer->timed_out_ms != 0;
    if (q->settings[SETTING_ACK_TIMEOUT_SECS] > 0 &&
        (m != NULL ? m->state != MESSAGE_DEAD : may_guess && may_have_message(q, id)))
        cause = REVOKED_TIMED_OUT;
    withdraw_notify(b, c, id, cause, BATCH_NONE);
}

static void
mark_sent(struct broker *b, struct client *c, const struct reattach *a)
{
    for (uint32_t i = 0; i < a->sent_count; i++) {
        struct message *m = queue_message(c->lq->queue, &a->sent[i].id);
        if (m == NULL || m->state != MESSAGE_UNACKED || m->consumer != c->consumer->session) {
            const struct withdrawn_job *job =
                withdrawn_find(c->lq->queue, c->consumer->session->number, &a->sent[i].id);
            if (job == NULL)
                send_revocation(b, c, &a->sent[i].id);
            else if (job->fields.until_ms != 0)
                withdraw_notify(b, c, &a->sent[i].id, REVOKED_DELETED, BATCH_NONE);
            continue;
        }
        m->sent_seq = a->sent[i].number;
        m->was_sent = true;
    }
}

/* Handles the unacked messages that a reattached consumer never received. For an AMQP
 * link they are requeued, because its credit may have changed. For a WebSocket session
 * they are sent now.
 *
 * The delivery numbers (sent_seq) must increase along the unacked list (invariant B3 in
 * internal.h). A number that is out of order is reset to 0. */
static void
continue_emitting(struct broker *b, struct consumer *consumer)
{
    uint64_t last_mark = 0;
    LIST_FOREACH_SAFE (node, &consumer->session->unacked) {
        struct message *m = CONTAINER_OF(node, struct message, in_unacked);
        if (!m->was_sent && consumer->session->is_link)
            (void)requeue_in_place(b, m);
        else if (!m->was_sent && consumer->next_emit == NULL)
            consumer->next_emit = m;
        else if (consumer->next_emit != NULL || m->sent_seq <= last_mark)
            m->sent_seq = 0;
        else
            last_mark = m->sent_seq;
    }
}

static void
attach_session(struct broker *b,
               struct client *c,
               struct consumer *consumer,
               const struct reattach *a)
{
    client_set_unresponsive(c, a->state.is_unresponsive);
    session_reattach(b, c, consumer);
    session_set_identity(b, c, &a->identity);
    if (c->is_link) {
        consumer->is_presettled = a->state.is_presettled;
        if (consumer->is_presettled)
            client_set_presettled_bytes(b, c, excess_u64(c->charged, c->sent));
        roles_add_options(b, consumer, c->link_options);
        consumer->round_robin_seq = ++c->lq->dispatch.round_robin_seq;
        link_set_credit(b, consumer, a->state.credit);
        selective_restore_groups(b, consumer);
        selective_set_selector(b, consumer, a->selector);
        for (uint32_t i = 0; i < a->exclusions.count; i++)
            selective_exclude(b, consumer, &a->exclusions.ids[i]);
    }
    mark_sent(b, c, a);
    withdrawn_jobs_attach(b, c);
    if (c->is_link)
        withdrawn_jobs_end_unsent(b, c, a->sent, a->sent_count);
    continue_emitting(b, consumer);
    isolation_restore(b, consumer);
    consumer_update(b, consumer);
    /* Dispatch later, because consumers that come earlier in the delivery order may
     * still be reattaching. */
    dispatch_soon(b, c->lq);
}

/* Returns false and sets *ret_reason if the client cannot be restored. */
static bool
restore_client(struct broker *b, const struct reattach *a, enum end_reason *ret_reason)
{
    const struct reattach_state *s = &a->state;
    const struct queue *q = state_queue(b->state, s->login_token.queue);
    if (q == NULL) {
        /* A queue with a lifetime may have ended only because this client was lost. Deliveries may
         * have gone to another consumer before the deletion. */
        *ret_reason = s->login_token.has_lifetime || a->sent_count > 0 ? END_LOST : END_DELETED;
        return false;
    }
    *ret_reason = END_MOVING;
    if (queue_is_frozen(q))
        return false;
    /* The previous leader may have revoked the credential and failed before the client was closed. */
    const struct credential credential = {s->login_token.key, s->login_token.generation};
    *ret_reason = END_REVOKED;
    if (!authz_allow_link(b, credential, q->name, s->role, s->link_options))
        return false;
    struct leader_queue *lq = leader_queue_use(q);
    struct consumer *consumer = has_session(s) ? find_consumer(q, s) : NULL;
    /* A copy-mode subscriber has missed any message that this leader broadcast before
     * the subscriber was reattached. The only way to report that is to close its
     * connection. */
    bool has_missed = s->role == ROLE_SUBSCRIBER && s->type == QUEUE_COPY && lq->has_copied;
    *ret_reason = END_LOST;
    if (has_missed || (has_session(s) && consumer == NULL) ||
        client_find(b, a->rpc.origin, a->rpc.conn) != NULL)
        return false;
    struct client *c = client_new(b, lq, &a->rpc, s);
    bool is_listening = c->role == ROLE_ADMIN && s->is_listening;
    if ((is_listening && !events_may_listen(b, c)) ||
        (s->login_token.producer_generation != 0 && !producer_reattach(c, &s->login_token))) {
        client_free(b, c);
        return false;
    }
    client_open(c);
    if (consumer != NULL)
        attach_session(b, c, consumer, a);
    if (is_browser(s)) {
        browser_begin(b, c, a->selector, &s->browsed);
        browser_set_credit(b, c, s->credit);
    }
    if (c->role == ROLE_ADMIN && s->push_secs > 0)
        admin_subscribe(b, c, s->push_secs);
    if (is_listening)
        events_listen_again(b, c, s->last_event);
    return true;
}

void
broker_reattach(struct broker *b, struct reattach *attach)
{
    enum end_reason reason = END_LOST;
    work_start(b, WORK_REQUESTS, "reattach");
    work_charge(b, WORK_DECISION_STEPS + WORK_VISIT_STEPS * attach->sent_count);
    /* Only the registration of an AMQP connection has no queue. */
    bool is_restored = attach->state.login_token.queue == 0
                           ? connection_reattach(b, attach, &reason)
                           : restore_client(b, attach, &reason);
    if (!is_restored)
        outbox_close_sender(b, &attach->rpc, reason, batch_required_for_read(b));
    rpc_free(&attach->rpc);
    work_stop(b);
}

void
broker_await_gateways(struct broker *b, bool is_awaiting)
{
    b->is_awaiting_gateways = is_awaiting;
    ACTIVE_FOREACH (lq, b)
        sessions_await(b, lq, is_awaiting);
}

/* Removes all clients of the gateway before it dispatches their requeued messages, so
 * that these messages do not go to another client of the same gateway. Assumes that an
 * AMQP link has received every message that was delivered to it. */
void
broker_close_origin(struct broker *b, uint16_t origin)
{
    reply_log_close_origin(b, origin);
    parked_forget(b, origin, NULL);
    connections_drop(b, &origin);
    ACTIVE_FOREACH (lq, b) {
        polls_forget_origin(b, lq, origin);
        LIST_FOREACH_SAFE (node, &lq->clients.all) {
            struct client *c = CONTAINER_OF(node, struct client, in_leader_queue);
            if (c->origin != origin)
                continue;
            client_gone(b, c, c->is_link ? c->delivered : c->frames_sent);
            dispatch_soon(b, lq);
        }
    }
}

void
broker_pause_origin(struct broker *b, uint16_t origin, bool is_paused)
{
    origin_set_paused(b, origin, is_paused);
    ACTIVE_FOREACH (lq, b) {
        polls_pause_origin(lq, origin, is_paused);
        LIST_FOREACH (node, &lq->clients.all) {
            struct client *c = CONTAINER_OF(node, struct client, in_leader_queue);
            if (c->origin != origin)
                continue;
            c->is_paused = is_paused;
            if (c->consumer != NULL)
                consumer_update(b, c->consumer);
        }
        if (!is_paused && leader_queue_has_demand(lq))
            dispatch_soon(b, lq);
    }
}

/* Only an AMQP link's message is marked as never sent. A WebSocket session may have
 * received the same message on an earlier connection. */
void
broker_mark_undelivered(struct broker *b, const struct delivery *d)
{
    const struct client *c = client_find(b, d->rpc.origin, d->rpc.conn);
    if (c == NULL || !c->is_link || c->consumer == NULL || d->is_presettled)
        return;
    struct message *m = queue_message(c->lq->queue, &d->id);
    if (m != NULL && m->state == MESSAGE_UNACKED && m->consumer == c->consumer->session)
        m->is_unseen = true;
}
