/* Implements the state operations on messages. Each operation asserts that its
 * transition is valid and performs one message_move(). requeue.c handles failed
 * deliveries. */
#include "queue/state.h"

#include "queue/message/dedup.h"
#include "queue/message/drops.h"
#include "queue/message/leased.h"
#include "queue/message/move.h"
#include "queue/message/origin.h"
#include "queue/message/outcomes.h"
#include "queue/message/producer.h"
#include "queue/snapshot/snapshot_write.h"
#include "queue/topic/shared.h"
#include "queue/topic/subscription.h"
#include "queue/trash/definition.h"

#include <assert.h>
#include <string.h>

/* Allocates a message in the state MESSAGE_NONE. */
static inline struct message *
create_message(struct state *s,
               struct queue *q,
               const struct record_publish *publish,
               struct blob *body)
{
    const struct message_fields *f = &publish->fields;
    assert(message_fields_are_valid(f) && "a field is out of its range");
    assert(publish->order < RECORD_NUMBER_LIMIT);
    assert(body->size == message_fields_blob_bytes(f));
    assert(queue_id_is_free(q, &publish->id) && "the message id is already in the queue");
    struct message *m = f->job_size > 0 ? message_new_unpooled() : message_new(s);
    m->queue = q;
    m->id = publish->id;
    m->fields = *f;
    message_hold_blob(s, m, body);
    /* Excludes the message from a snapshot in progress. */
    m->snapshot_generation = s->snapshot_generation;
    return m;
}

struct message *
queue_publish(struct state *s,
              struct queue *q,
              const struct record_publish *publish,
              struct blob *body)
{
    struct message *m = create_message(s, q, publish, body);
    struct message_position position = {
        .state = MESSAGE_WAITING,
        .order = publish->order,
        .ready_ms = message_fields_ready_ms(&m->fields),
    };
    position_enter(&position, &m->fields, q);
    position.delivery.source_queue = publish->dead_source;
    message_move(s, m, &position, NULL);
    /* A subscription's copy stores no deduplication id or sequence number, because the
     * topic already has them. */
    if (publish->dedup.size > 0 && m->fields.envelope_size == 0)
        dedup_add(s, q, publish);
    if (publish->producer.seq != 0 && m->fields.envelope_size == 0)
        producer_add_publish(s, q, publish);
    return m;
}

struct message *
queue_replay(struct state *s,
             struct queue *q,
             const struct record_publish *publish,
             struct blob *body,
             uint64_t now_ms)
{
    struct message *m = create_message(s, q, publish, body);
    uint64_t ready_ms = message_fields_ready_ms(&m->fields);
    struct message_position position =
        message_waiting_position(m, publish->order, ready_ms > now_ms ? ready_ms : now_ms);
    position_enter(&position, &m->fields, q);
    position_renew_delayed(&position, &m->fields, now_ms, position.ready_ms);
    /* A search for the receipt handle of an earlier copy finds only messages with a number. */
    position.delivery.lease = lease_number_first(q, publish->order);
    message_move(s, m, &position, NULL);
    return m;
}

/* Increments position->deliveries, and records the time of the first delivery in
 * *position. */
static void
count_delivery(const struct message *m, uint64_t now_ms, struct message_position *position)
{
    assert(m->state == MESSAGE_WAITING && "only a waiting message can be delivered");
    /* The count saturates, and several protocols report it plus 1 as a signed integer. */
    position->deliveries += position->deliveries < INT32_MAX - 1;
    position->delivery.is_blocked = false;
    if (position->delivery.first_ms != 0)
        return;
    /* The log entry's timestamp (now_ms) can be slightly earlier than the time at which
     * the message was received. The first delivery must not appear to precede that
     * time. */
    position->delivery.first_ms = now_ms > m->fields.received_ms ? now_ms : m->fields.received_ms;
}

/* unacked_order numbers the messages that are delivered to a session. Only a durable
 * message advances that counter, because followers never see durability-0 messages and
 * must assign the same numbers. A durability-0 message gets the same number as the next
 * durable message. */
void
message_assign(struct state *s, struct message *m, struct session *to, uint64_t now_ms)
{
    assert(m->queue == to->queue && to->unacked_count < session_capacity_limit(to->is_link));
    struct message_position position = message_position(m);
    count_delivery(m, now_ms, &position);
    position.state = MESSAGE_UNACKED;
    position_invalidate_handle(&position);
    position.consumer = to;
    position.since = to->next_unacked;
    if (m->fields.durability > 0) {
        if (s->snapshot != NULL)
            snapshot_touch_session(s->snapshot, to);
        session_received(s, to);
        to->next_unacked++;
    }
    struct msg_history_event event = {now_ms, to->number, MSG_HISTORY_DELIVERED};
    message_move(s, m, &position, m->history != NULL ? &event : NULL);
}

void
message_lease(struct state *s, struct message *m, const struct record_lease *lease, uint64_t now_ms)
{
    assert((lease->lease > m->delivery.lease || m->delivery.lease == UINT32_MAX) &&
           "lease numbers grow until they wrap around");
    struct message_position position = message_position(m);
    count_delivery(m, now_ms, &position);
    position.state = MESSAGE_LEASED;
    position.since = lease->until_ms;
    position.credential = lease->credential;
    position.delivery.lease = lease->lease;
    struct msg_history_event event = {
        now_ms, lease->attempt, lease->attempt == 0 ? MSG_HISTORY_DELIVERED : MSG_HISTORY_ATTEMPT};
    message_move(s, m, &position, m->history != NULL || lease->attempt != 0 ? &event : NULL);
}

void
message_extend(struct state *s, struct message *m, const struct record_lease *lease)
{
    assert(m->state == MESSAGE_LEASED || m->state == MESSAGE_WAITING);
    assert(m->delivery.lease > 0 &&
           (lease->lease >= m->delivery.lease || m->delivery.lease == UINT32_MAX) &&
           "the lease number is older than the message's last lease");
    struct message_position position = message_position(m);
    /* The receipt handle shows that an uncounted lease has reached a client after all. */
    if (m->state == MESSAGE_WAITING && m->delivery.is_blocked)
        count_delivery(m, m->delivery.first_ms, &position);
    position.state = MESSAGE_LEASED;
    position.since = lease->until_ms;
    position.credential = lease->credential;
    position.delivery.lease = lease->lease;
    message_move(s, m, &position, NULL);
}

void
message_reschedule(struct state *s, struct message *m, uint64_t ready_ms)
{
    assert(m->state == MESSAGE_WAITING && "only a waiting message can be rescheduled");
    struct message_position position = message_position(m);
    position.ready_ms = ready_ms;
    position_postpone(&position, &m->fields, ready_ms);
    message_move(s, m, &position, NULL);
}

void
message_release(struct state *s, struct message *m, uint64_t order, uint64_t now_ms)
{
    assert(m->state == MESSAGE_UNACKED || m->state == MESSAGE_DEAD);
    if (m->state == MESSAGE_DEAD) {
        message_redrive(s, m, m->queue, order, now_ms);
        return;
    }
    struct message_position position = message_waiting_position(m, order, now_ms);
    struct msg_history_event event = {now_ms, message_consumer(m), MSG_HISTORY_RELEASED};
    message_move(s, m, &position, &event);
}

void
message_promote(struct state *s, struct message *m, uint64_t order, uint64_t now_ms)
{
    assert(m->state == MESSAGE_WAITING);
    struct message_position position = message_position(m);
    position.order = order;
    position.ready_ms = now_ms;
    position_postpone(&position, &m->fields, now_ms);
    struct msg_history_event event = {now_ms, 0, MSG_HISTORY_PROMOTED};
    message_move(s, m, &position, &event);
}

/* Returns the source_queue of m after its restore to `to`. A message that returns to its dead-letter
 * queue can still be redriven from there, also if the owner of that NAME.dlq was created again. */
static uint64_t
restored_source(const struct state *s, const struct message *m, const struct queue *to)
{
    uint64_t source = m->delivery.source_queue;
    if (source == 0 || strcmp(m->queue->bin->source_name, to->name) != 0)
        return 0;
    const struct queue *owner = trash_keeps_definitions(s) ? queue_of_dlq(s, to) : NULL;
    return owner != NULL && state_queue(s, source) == NULL ? owner->number : source;
}

/* The retention period of the dead letter begins again. */
static void
restore_dead_letter(
    struct state *s, struct message *m, struct queue *to, uint64_t order, uint64_t now_ms)
{
    struct message_position position = message_position(m);
    position_enter(&position, &m->fields, to);
    position.order = order;
    position.since = now_ms;
    position.removal = REMOVED_MOVED;
    position.delivery.source_queue = restored_source(s, m, to);
    message_move(s, m, &position, NULL);
}

void
message_redrive(
    struct state *s, struct message *m, struct queue *to, uint64_t order, uint64_t now_ms)
{
    assert(m->state == MESSAGE_DEAD || m->state == MESSAGE_WAITING);
    if (to != m->queue && !queue_id_is_free(to, &m->id)) {
        message_remove(s, m, REMOVED_MERGED);
        return;
    }
    if (message_returns_dead(m, to)) {
        restore_dead_letter(s, m, to, order, now_ms);
        return;
    }
    const struct bin *bin = m->queue->bin;
    bool is_transfer =
        bin != NULL || (to != m->queue && to != origin_source_queue(s, m->delivery.source_queue) &&
                        !origin_matches(m, slice_from_text(to->name)));
    /* A death ends a retry delay, but the records of format version 2 have kept it. */
    bool keeps_delay = is_transfer && (m->state != MESSAGE_DEAD || !trash_keeps_definitions(s));
    uint64_t ready_ms = keeps_delay && m->ready_ms > now_ms ? m->ready_ms : now_ms;
    struct message_position position = message_waiting_position(m, order, ready_ms);
    position.deliveries = position.delivery.deliveries_before = 0;
    position.delivery.retries = 0;
    position.delivery.shared_losses = position.delivery.solo_losses = 0;
    position.delivery.excused = 0;
    position_renew_delayed(&position, &m->fields, now_ms, ready_ms);
    position_enter(&position, &m->fields, to);
    if (to != m->queue) {
        position.has_outcome = bin == NULL;
        position.removal = REMOVED_MOVED;
        position.delivery.source_queue = bin == NULL ? 0 : restored_source(s, m, to);
        position.delivery.first_ms = 0;
        /* A job that was released (queue/jobs/job_index.h) takes its id again if that is free. */
        if (trash_is_enabled(s))
            position.delivery.has_lost_job_id = false;
        position_invalidate_handle(&position);
    }
    struct msg_history_event event = {now_ms, 0,
                                      is_transfer ? MSG_HISTORY_TRANSFERRED : MSG_HISTORY_REDRIVEN};
    message_move(s, m, &position, &event);
}

void
message_remove(struct state *s, struct message *m, enum removal_reason reason)
{
    assert(m->state != MESSAGE_NONE && "the message was already removed");
    struct message_position position = message_position(m);
    if (reason == REMOVED_EXPIRED && m->state == MESSAGE_WAITING && message_own_deliveries(m) == 0)
        reason = REMOVED_EXPIRED_UNDELIVERED;
    position.state = MESSAGE_NONE;
    position.consumer = NULL;
    position.removal = (uint8_t)(reason == REMOVED_PURGED ? REMOVED_DELETED : reason);
    /* A leader that drops its durability-0 messages has stopped recording outcomes. */
    position.has_outcome = reason != REMOVED_LOST || m->fields.durability > 0;
    if (reason != REMOVED_ACKED) {
        position.has_outcome &= m->queue->bin == NULL;
        drops_count_message(s, m, reason);
        trash_redirect(s, m, trash_cause_of(reason), &position);
    }
    message_move(s, m, &position, NULL);
}

void
message_unload(struct state *s, struct message *m)
{
    struct message_position position = message_position(m);
    position.state = MESSAGE_NONE;
    position.consumer = NULL;
    position.is_uncounted = true;
    message_move(s, m, &position, NULL);
}

void
message_set_reason(struct state *s, struct message *m, struct slice text)
{
    struct queue *from =
        m->state == MESSAGE_DEAD ? m->queue : state_queue(s, m->delivery.source_queue);
    msg_history_set_text(s, m, text);
    if (from != NULL && (m->state == MESSAGE_DEAD || message_own_deliveries(m) == 0))
        (void)outcomes_amend(from, &m->id, OUTCOME_TEXT_ERROR, text);
}

void
message_to_dlq(struct state *s, struct message *m, enum dead_reason reason, uint64_t now_ms)
{
    assert(m->state != MESSAGE_NONE && m->state != MESSAGE_DEAD);
    assert(m->fields.durability > 0 && "a durability-0 message cannot be dead-lettered");
    struct message_position position = message_position(m);
    position_invalidate_handle(&position);
    position.state = MESSAGE_DEAD;
    position.consumer = NULL;
    position.since = now_ms;
    position.dead_reason = position.outcome_dead_reason = (uint8_t)reason;
    position.has_outcome = true;
    position.delivery.is_blocked = false;
    struct msg_history_event event = {now_ms, message_consumer(m),
                                      msg_history_kind_of_reason(reason)};
    message_move(s, m, &position, &event);
}

void
queue_drop_volatile(struct state *s, struct queue *q)
{
    uint64_t left = q->counts.messages - q->counts.durable;
    struct tree_node *next = left > 0 ? tree_first(&q->messages) : NULL;
    while (next != NULL && left > 0) {
        struct message *m = CONTAINER_OF(next, struct message, in_ids);
        next = tree_next(next);
        if (m->fields.durability > 0)
            continue;
        message_remove(s, m, REMOVED_LOST);
        left--;
    }
    assert(q->counts.messages == q->counts.durable);
    /* These counts must not reappear if this node leads later, because a planned transfer has
     * already logged them. */
    q->volatile_ledger = (struct ledger){0};
    q->volatile_drops = (struct drops){0};
}

void
state_drop_volatile(struct state *s)
{
    SUBSET_FOREACH (q, s, SUBSET_VOLATILE)
        queue_drop_volatile(s, q);
}

uint64_t
state_count_volatile(const struct state *s)
{
    uint64_t count = 0;
    SUBSET_FOREACH (q, s, SUBSET_VOLATILE)
        count += q->counts.messages - q->counts.durable;
    return count;
}

struct slice
message_body(const struct message *m)
{
    return slice_of(m->body->data, m->fields.body_size);
}

struct slice
message_key(const struct message *m)
{
    return slice_of(m->body->data + m->fields.body_size, m->fields.key_size);
}

struct slice
message_attributes(const struct message *m)
{
    const struct message_fields *f = &m->fields;
    return slice_of(m->body->data + f->body_size + f->key_size, f->attributes_size);
}

struct slice
message_job_id(const struct message *m)
{
    return slice_of(slice_end(message_attributes(m)), m->fields.job_size);
}

struct slice
message_envelope(const struct message *m)
{
    return slice_of(m->body->data + m->body->size - m->fields.envelope_size,
                    m->fields.envelope_size);
}
