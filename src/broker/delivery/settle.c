/* Handles acks and the other requests of subscribers. begin_settlement() decides how durable a
 * settlement is. For a message of durability 0 it has no log record, and its reply waits only for
 * the commit of b->volatile_batch.
 *
 * A power failure can only remove the end of the log. A settlement without an fsync therefore
 * cannot outlive an earlier publish, and a message cannot be lost on its way to a dead-letter queue,
 * because it leaves and arrives in one entry. */
#include "broker/delivery/settle.h"

#include "broker/backlog/wakeups.h"
#include "broker/consumer/client.h"
#include "broker/core/internal.h"
#include "broker/core/outbox.h"
#include "broker/delivery/ack_timeout.h"
#include "broker/delivery/dispatch.h"
#include "broker/delivery/forward.h"
#include "broker/delivery/isolation.h"
#include "broker/delivery/outage.h"
#include "broker/delivery/requeue.h"
#include "broker/delivery/retry.h"
#include "broker/delivery/session.h"
#include "broker/delivery/throttle.h"
#include "broker/delivery/withdrawn_jobs.h"
#include "queue/message/message_history.h"
#include "queue/message/outcomes.h"
#include "queue/metadata_fields.h"
#include "queue/record/format_version.h"
#include "rpc/encoding.h"

/* Returns true if the request settles an earlier delivery of the in-flight message m, for
 * example one that timed out while the request was in transit. */
static bool
is_stale(const struct message *m, const struct settle_fields *settle)
{
    if (settle->delivery_seq == 0)
        return false;
    /* A delivery has no number if it has not been sent yet, or if a new leader has
     * discarded the number (see continue_emitting() in reattach.c). */
    if (m->sent_seq == 0)
        return !m->was_sent;
    return (uint32_t)m->sent_seq != settle->delivery_seq;
}

/* Returns the message that `settle` names if it is in flight to the consumer c, or NULL. */
static struct message *
find_unacked(const struct client *c, const struct settle_fields *settle)
{
    const struct session *x = c->consumer->session;
    if (!settle->has_id || list_is_empty(&x->unacked))
        return NULL;
    /* Most consumers settle their oldest message, which needs no hash lookup. */
    struct message *m = CONTAINER_OF(x->unacked.head.next, struct message, in_unacked);
    if (uuid_compare(&m->id, &settle->id) == 0)
        return m;
    m = queue_message(c->lq->queue, &settle->id);
    return m != NULL && m->state == MESSAGE_UNACKED && m->consumer == x ? m : NULL;
}

struct message *
settle_find_delivery(const struct client *c, const struct settle_fields *settle)
{
    struct message *m = find_unacked(c, settle);
    return m == NULL || is_stale(m, settle) ? NULL : m;
}

enum failure
settle_check_outcome(const struct client *c,
                     const struct message *m,
                     const struct settle_fields *settle)
{
    return settle->outcome == OUTCOME_REJECT && m->fields.durability == 0 && !c->policy->is_link
               ? FAILURE_NACK
               : FAILURE_NONE;
}

/* Returns the lowest error code that applies, or 0. FAILURE_NO_MESSAGE takes precedence
 * over an invalid ack value that the parser found. */
static enum failure
check(const struct client *c, const struct request *r, struct message **ret_message)
{
    if (r->code != FAILURE_NONE && r->code < FAILURE_NO_MESSAGE)
        return r->code;
    struct message *m = find_unacked(c, &r->settle);
    /* Even the ack of an earlier delivery is accepted, because it shows that the message was
     * processed. */
    if (m == NULL || (r->settle.outcome != OUTCOME_ACK && is_stale(m, &r->settle)))
        return FAILURE_NO_MESSAGE;
    *ret_message = m;
    return r->code != FAILURE_NONE ? r->code : settle_check_outcome(c, m, &r->settle);
}

/* If the lease has expired, the message is back in the ready queue, so the ack is
 * logged as a DELETE record. */
static enum record_type
type_of(const struct message *m, bool is_ack)
{
    if (!is_ack)
        return RECORD_NACK;
    return m->state == MESSAGE_WAITING ? RECORD_DELETE : RECORD_ACK;
}

/* Returns true if m's consumer expects a dead letter, although the queue's creator did not. */
static bool
overrides_discard(const struct message *m)
{
    return m->queue->settings[SETTING_ON_REJECT] == POLICY_AUTO && m->state == MESSAGE_UNACKED &&
           consumer_of(m->consumer)->policy->reject_never_discards &&
           metadata_has(metadata_slice(m->queue->metadata), METADATA_DROPS_REJECTED);
}

/* Prepares the batch for a record that settles the durable message m, and returns its timestamp.
 *
 * A settlement is as durable as its message if the client gets a confirmation, and otherwise has
 * durability 1. */
static uint64_t
begin_settlement(struct broker *b, const struct message *m, bool is_confirmed, bool needs_now)
{
    bool is_sync = m->fields.durability == 2 && is_confirmed;
    b->batches.owes_sync |= m->fields.durability == 2;
    return needs_now ? batch_begin_now(b, is_sync) : batch_begin(b, is_sync);
}

static inline uint64_t
settle_as(struct broker *b,
          struct leader_queue *lq,
          struct message *m,
          bool is_ack,
          bool is_confirmed,
          struct slice consumer)
{
    struct queue_totals *totals = &lq->queue->totals;
    if (!is_ack)
        failures_add(m, MSG_HISTORY_NACKED, b->clock.time_ms);
    else
        failures_add_ack(lq, b->clock.time_ms);
    totals->acked += is_ack;
    totals->nacked += !is_ack;
    if (m->fields.durability == 0) {
        message_remove(b->state, m, is_ack ? REMOVED_ACKED : REMOVED_DISCARDED);
        return b->volatile_batch;
    }
    uint64_t timestamp_ms = begin_settlement(b, m, is_confirmed, false);
    struct record_message fields = {.id = m->id, .removal = REMOVED_ACKED, .consumer = consumer};
    enum record_type type = type_of(m, is_ack);
    if (is_ack) {
        message_remove(b->state, m, REMOVED_ACKED);
    } else {
        struct requeue how = requeue_begin(b, lq->queue, trim_length_of(m), timestamp_ms);
        fields.dead_order = how.dead_order;
        if (overrides_discard(m)) {
            how.never_discards = true;
            type = RECORD_MOVE_TO_DLQ;
            fields.cause = MOVE_REJECTED;
        }
        message_dead_letter(b->state, m, DEAD_NACK, &how);
    }
    batch_add_message(b, lq, type, &fields);
    return batch_open_number(b);
}

uint64_t
settle_message(struct broker *b, struct leader_queue *lq, struct message *m)
{
    return settle_as(b, lq, m, true, true, slice_of(NULL, 0));
}

uint64_t
settle_lease(struct broker *b, struct leader_queue *lq, struct message *m, struct slice consumer)
{
    struct uuid id = m->id;
    uint64_t required_batch = settle_as(b, lq, m, true, true, consumer);
    (void)outcomes_amend(lq->queue, &id, OUTCOME_TEXT_CONSUMER, consumer);
    return required_batch;
}

/* Applies the requested outcome and returns the batch that the reply must wait for. */
static uint64_t
apply_outcome(struct broker *b,
              struct leader_queue *lq,
              struct message *m,
              const struct settle_fields *settle)
{
    bool is_ack = settle->outcome == OUTCOME_ACK;
    if (is_ack || settle->outcome == OUTCOME_REJECT)
        return settle_as(b, lq, m, is_ack, !settle->is_unconfirmed, slice_of(NULL, 0));
    if (m->fields.durability > 0)
        (void)begin_settlement(b, m, !settle->is_unconfirmed, true);
    if (settle->outcome == OUTCOME_UNSEEN)
        return requeue_in_place(b, m);
    if (settle->outcome == OUTCOME_SNOOZE)
        return requeue_snoozed(b, m, settle->retry_ms);
    if (settle->outcome == OUTCOME_INTERRUPTED)
        return retry_interrupted(b, m);
    return retry_message(b, m, settle);
}

/* Stores the consumer's reason with the outcome of a message that was just discarded. */
static void
store_discard_reason(struct broker *b, struct queue *q, const struct uuid *id, struct slice text)
{
    struct message_outcome outcome;
    if (!outcomes_next(&(struct outcome_walk){.queue = q}, &outcome) ||
        (outcome.removal != REMOVED_DISCARDED && outcome.removal != REMOVED_EXHAUSTED))
        return;
    if (outcomes_amend(q, id, OUTCOME_TEXT_ERROR, text) && !outcome.is_volatile)
        batch_add(b, leader_queue_use(q),
                  &(struct record){
                      .type = RECORD_DISCARD_REASON, .queue = q->number, .reason = {*id, text}});
}

/* Stores the consumer's reason with the message, which may now be in the dead-letter queue.
 *
 * The record of a durable message's settlement has just been added. The reason follows it without
 * a batch_begin(), because only the same log entry can amend the outcome. */
static void
store_reason(struct broker *b, struct queue *q, const struct settle_fields *settle, bool is_durable)
{
    const struct queue *target = queue_dead_target(b->state, q);
    struct message *m = queue_message(q, &settle->id);
    struct slice text = blob_slice(settle->reason);
    if (m == NULL && target != NULL && is_durable)
        m = queue_message(target, &settle->id);
    if (!msg_history_is_text(text) || (m != NULL && m->history == NULL))
        return;
    if (m == NULL) {
        store_discard_reason(b, q, &settle->id, text);
        return;
    }
    if (settle->outcome == OUTCOME_SNOOZE && m->deliveries > 0)
        return; /* The message keeps the reason for its last failure. */
    struct record record;
    record.type = RECORD_REASON;
    record.queue = m->queue->number;
    record.reason = (struct record_reason){m->id, text};
    message_set_reason(b->state, m, text);
    batch_add(b, leader_queue_use(m->queue), &record);
}

uint64_t
settle_apply(struct broker *b,
             struct client *c,
             struct message *m,
             const struct settle_fields *settle)
{
    consumer_message_leaves(c->consumer, m);
    if (settle->is_undeliverable_here && c->is_link)
        selective_exclude(b, c->consumer, &m->id);
    bool is_durable = m->fields.durability > 0;
    outage_add(c->lq, settle, b->clock.time_ms);
    uint64_t required_batch = apply_outcome(b, c->lq, m, settle);
    if (settle->reason == NULL)
        return required_batch;
    if (settle->outcome != OUTCOME_SNOOZE)
        failures_set_text(c->lq, settle->reason);
    store_reason(b, c->lq->queue, settle, is_durable);
    return required_batch;
}

enum failure
settle_absent(struct broker *b, struct client *c, const struct uuid *id)
{
    /* A link has had no revocation, so only a success removes the delivery from its gateway. */
    return withdrawn_jobs_settle(b, c, id) && c->is_link ? FAILURE_NONE : FAILURE_NO_MESSAGE;
}

void
settle_record_response(struct broker *b, struct client *c)
{
    c->consumer->settled_ms = b->clock.time_ms;
    if (c->consumer->restriction == RESTRICTION_MEMORY) {
        consumer_unrestrict(b, c->consumer);
        dispatch_soon(b, c->lq);
    }
    if (c->consumer->stalls > 0) {
        ack_timeout_end_stall(b, c->consumer);
        dispatch_soon(b, c->lq);
    }
}

/* Holds the queue if a snooze asks for that, and returns true if it has done so. In format version
 * 1, a follower cannot forward the hold, so the leader's own clients get none either. */
static bool
hold_queue(struct broker *b, struct consumer *consumer, const struct settle_fields *settle)
{
    if (!settle->holds_queue || !format_has(b->state->format_version, HOLDS_QUEUE_SINCE))
        return false;
    uint64_t snooze_ms = max_u64(settle->retry_ms, SNOOZE_MIN_MS);
    throttle_hold(b, consumer->lq, min_u64(snooze_ms, HOLD_MAX_MS));
    /* The client takes any delivery after the reply for the end of the hold. */
    isolation_cancel(b, consumer);
    struct message *unsent = consumer->next_emit;
    if (unsent != NULL && unsent->is_unseen) {
        consumer_message_leaves(consumer, unsent);
        (void)requeue_in_place(b, unsent);
    }
    return true;
}

void
settle_handle(struct broker *b, struct client *c, struct request *r)
{
    struct message *m = NULL;
    enum failure code = check(c, r, &m);
    settle_record_response(b, c);
    if (code == FAILURE_NO_MESSAGE && r->code == FAILURE_NONE && r->settle.has_id)
        code = settle_absent(b, c, &r->settle.id);
    if (m == NULL || code != FAILURE_NONE) {
        if (code != FAILURE_NONE)
            reply_refuse(b, c, r, code, batch_required_for_read(b));
        else
            reply_id(b, c, r, &r->settle.id, batch_open_number(b));
        consumer_update(b, c->consumer);
        return;
    }
    bool is_ack = r->settle.outcome == OUTCOME_ACK;
    uint64_t required_batch = settle_apply(b, c, m, &r->settle);
    r->reply.number = hold_queue(b, c->consumer, &r->settle);
    reply_id(b, c, r, &r->settle.id, required_batch);
    consumer_update(b, c->consumer);
    if (!is_ack)
        forward_now(b, c->lq);
    dispatch(b, c->lq);
}

void
capacity_handle(struct broker *b, struct client *c, struct request *r)
{
    struct session *x = c->consumer->session;
    if (!session_allows_capacity(c, r->capacity)) {
        reply_refuse(b, c, r, FAILURE_CAPACITY, batch_required_for_read(b));
        return;
    }
    struct record_session fields = {.session = x->number,
                                    .capacity = session_limit_capacity(c, r->capacity)};
    batch_apply_session(b, c->lq, RECORD_SESSION_CAPACITY, fields);
    /* An unsent message that waits to be delivered alone (broker/delivery/isolation.h) returns
     * to the ready queue if it exceeds the new capacity. */
    if (x->unacked_count > x->capacity)
        isolation_cancel(b, c->consumer);
    if (c->consumer->stalls > 0)
        ack_timeout_end_stall(b, c->consumer);
    reply_ok(b, c, r, REPLY_STATUS, batch_open_number(b));
    consumer_update(b, c->consumer);
    dispatch(b, c->lq);
}

void
logout_handle(struct broker *b, struct client *c, struct request *r)
{
    struct leader_queue *lq = c->lq;
    session_logout(b, c);
    r->reply.after = AFTER_LOGOUT;
    reply_ok(b, c, r, REPLY_LOGOUT, batch_confirm_settlements(b));
    client_free(b, c);
    dispatch(b, lq);
}
