/* Requeues or dead-letters messages whose delivery failed.
 *
 *   in flight ──► waiting, at the back of the queue, after the retry delay
 *        │
 *        │ reached max-deliveries, or was rejected
 *        ▼
 *     failed ──► where queue_dead_route() says, or removed if its durability is 0
 *
 * If the queue's exhaust-on is `delivery`, a leased message waits again even at max-deliveries. It
 * fails when the leader next selects it for a delivery (broker/delivery/expiry.h).
 *
 * A reply to an SQS or SMQ receive can contain several messages with the same ordered key. If
 * the consumer fails on one of them, it must not process the later ones. Their deliveries
 * therefore do not count.
 *
 * Every node derives the outcome from the same queue settings. A log record therefore
 * does not contain the outcome. It contains the messages' new order numbers (their
 * places in the delivery order), which only the leader can determine. */
#include "queue/message/requeue.h"
#include "queue/jobs/withdrawn.h"
#include "queue/message/capacity.h"

#include "base/limits.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "queue/events.h"
#include "queue/forward_fields.h"
#include "queue/message/keys.h"
#include "queue/message/leased.h"
#include "queue/message/move.h"
#include "queue/message/waiting.h"
#include "queue/metadata_fields.h"
#include "queue/snapshot/digest.h"
#include "queue/snapshot/snapshot_write.h"
#include "queue/state.h"
#include "queue/undo_records.h"

#include <assert.h>

struct dead_route
queue_dead_route(const struct queue *q, enum dead_reason reason)
{
    bool is_trimmed = reason == DEAD_EXPIRED || reason == DEAD_MAX_LENGTH;
    uint64_t policy = reason == DEAD_NACK       ? q->settings[SETTING_ON_REJECT]
                      : reason == DEAD_ATTEMPTS ? q->settings[SETTING_ON_EXHAUSTED]
                                                : POLICY_DEAD_LETTER;
    if (policy == POLICY_DISCARD || reason == DEAD_DAMAGED)
        return (struct dead_route){policy == POLICY_DISCARD ? DEAD_IS_DELETED : DEAD_STAYS, NULL};
    struct queue *to = queue_dead_target(q->state, q);
    if (to != NULL && !is_trimmed)
        return (struct dead_route){DEAD_TO_QUEUE, to};
    if (reason != DEAD_MOVED && queue_forwards(q))
        return (struct dead_route){DEAD_TO_EXCHANGE, NULL};
    struct slice map = metadata_slice(q->metadata);
    /* A negative x-delivery-limit means that there is none. */
    struct slice limit = metadata_attribute(map, METADATA_DELIVERY_LIMIT);
    bool has_convention =
        reason == DEAD_NACK
            ? metadata_has(map, METADATA_IS_DECLARED) || metadata_has(map, METADATA_DROPS_REJECTED)
            : limit.size > 0 && limit.data[0] != '-' &&
                  q->settings[SETTING_MAX_DELIVERIES] != MAX_DELIVERIES_AUTO;
    bool is_deleted =
        policy == POLICY_AUTO && has_convention && q->settings[SETTING_DEAD_LETTER_QUEUE] == 0;
    return (struct dead_route){is_deleted || is_trimmed ? DEAD_IS_DELETED : DEAD_STAYS, NULL};
}

enum removal_reason
removal_of_death(enum dead_reason reason)
{
    return reason == DEAD_ATTEMPTS     ? REMOVED_EXHAUSTED
           : reason == DEAD_MAX_LENGTH ? REMOVED_OVERFLOWED
           : reason == DEAD_EXPIRED    ? REMOVED_EXPIRED
                                       : REMOVED_DISCARDED;
}

bool
message_lacks_dead_space(const struct message *m)
{
    if (m->queue->settings[SETTING_EXHAUST_ON] != EXHAUST_ON_DELIVERY || m->fields.durability == 0)
        return false;
    const struct dead_route route = queue_dead_route(m->queue, DEAD_ATTEMPTS);
    /* The history can still grow before message_dead_letter() checks the actual cost. */
    return route.form == DEAD_TO_QUEUE &&
           queue_is_full_for(route.queue, message_max_cost_bytes(m->body->size, true),
                             message_length_bytes(m), false);
}

/* Returns true if the delivery that has just failed was the message's last attempt, and the message
 * must leave the queue now. */
static bool
is_exhausted(const struct message *m, const struct requeue *how)
{
    if (how->blame == BLAME_SHARED_LOSS || how->blame == BLAME_NONE)
        return false;
    if (m->state == MESSAGE_LEASED && message_exhausts_on_delivery(m))
        return false;
    if (m->queue->settings[SETTING_MAX_DELIVERIES] != MAX_DELIVERIES_AUTO) {
        uint64_t limit = queue_delivery_limit(m->queue);
        return limit > 0 && message_attempts(m) >= limit && !message_lacks_dead_space(m);
    }
    if (how->blame == BLAME_SOLO_LOSS)
        return m->delivery.solo_losses + 1 >= LIMIT_SOLO_LOSSES;
    return how->is_retry && m->delivery.retries + 1 >= LIMIT_AUTO_FAILURES;
}

/* Without a retry-delay-secs, the messages of one link share their jitter, so that a rolled-back
 * transaction returns in its order. */
static uint64_t
jitter_hash(const struct message *m, uint32_t nth)
{
    bool is_shared = m->state == MESSAGE_UNACKED && m->consumer->is_link &&
                     m->queue->settings[SETTING_RETRY_DELAY_SECS] == 0;
    return is_shared ? digest_mix(nth, m->consumer->number) : digest_mix_id(nth, &m->id);
}

uint64_t
queue_max_back_off_secs(const struct queue *q)
{
    uint64_t secs =
        max_u64(q->settings[SETTING_RETRY_DELAY_MAX_SECS], q->settings[SETTING_RETRY_DELAY_SECS]);
    return min_u64(secs, LIMIT_RETRY_DELAY_SECS);
}

/* Returns the delay after a message's nth failure. The delay starts at secs and doubles
 * with each failure up to retry-delay-max-secs.
 *
 * Jitter adds up to a quarter. Near the maximum, its range moves down instead, but never below
 * secs. The jitter is a hash, because every node must compute the same delay. */
static uint64_t
doubled_delay_ms(const struct message *m, uint64_t secs, uint32_t nth)
{
    if (secs == 0)
        return 0;
    uint64_t max_secs = queue_max_back_off_secs(m->queue);
    uint64_t first_ms = 1000 * min_u64(secs, max_secs);
    uint64_t delay_ms = first_ms;
    for (uint32_t times = 1; times < nth && delay_ms < 1000 * max_secs; times++)
        delay_ms *= 2; /* The delay reaches its maximum after at most 20 doublings. */
    uint64_t high_ms = min_u64(delay_ms + delay_ms / 4, 1000 * max_secs);
    uint64_t low_ms = max_u64(high_ms - high_ms / 5, first_ms);
    return low_ms + jitter_hash(m, nth) % (high_ms - low_ms + 1);
}

static uint64_t
retry_delay_ms(const struct message *m)
{
    return doubled_delay_ms(m, m->queue->settings[SETTING_RETRY_DELAY_SECS], message_attempts(m));
}

uint64_t
message_backoff_ms(const struct message *m, uint64_t default_secs, uint32_t nth)
{
    uint64_t secs = m->queue->settings[SETTING_RETRY_DELAY_SECS];
    return doubled_delay_ms(m, secs > 0 ? secs : default_secs, nth);
}

static void
waits(const struct requeue *how, struct message *m)
{
    if (how->waits_cb != NULL)
        how->waits_cb(how->ctx, m);
}

/* Records why the last delivery of a message failed, if its consumer could not report that. The
 * dead letter would otherwise show only that its attempts are used up. */
static void
explain_last_failure(struct state *s, struct message *m, const struct requeue *how)
{
    bool is_timeout = how->kind == MSG_HISTORY_TIMED_OUT;
    if (m->fields.durability == 0 || (!is_timeout && how->blame != BLAME_SOLO_LOSS))
        return;
    if (s->snapshot != NULL)
        snapshot_touch(s->snapshot, m);
    struct msg_history_event event = {how->now_ms, message_consumer(m), how->kind};
    msg_history_add(s, m, &event);
    msg_history_set_text(
        s, m,
        slice_from_text(is_timeout ? "ack-timeout-secs elapsed without an ack"
                                   : "the consumer was lost while it had only this message"));
}

static void
count_loss(struct delivery_info *delivery, const struct requeue *how)
{
    if (how->blame == BLAME_SOLO_LOSS && delivery->solo_losses < UINT8_MAX)
        delivery->solo_losses++;
    if (how->blame == BLAME_SHARED_LOSS && delivery->shared_losses < UINT8_MAX)
        delivery->shared_losses++;
    if (how->is_excused && delivery->excused < UINT8_MAX)
        delivery->excused++;
    /* If the consumer itself has returned the message, the message did not crash it.
     * The message is then no longer blamed for the consumers that were lost earlier. */
    if (how->kind == MSG_HISTORY_SNOOZED ||
        (how->blame == BLAME_FAILURE && !how->is_unseen && how->kind != MSG_HISTORY_OVERDUE))
        delivery->shared_losses = delivery->solo_losses = 0;
}

/* Returns true if `earlier`, a preceding message with the same message key, can block
 * m. A durability-0 message cannot block a durable one, because followers do not have
 * it and would compute a different result. */
static bool
may_block(const struct message *earlier, const struct message *m)
{
    return earlier->fields.durability > 0 || m->fields.durability == 0;
}

bool
message_is_blocked(const struct message *m)
{
    if (m->state != MESSAGE_LEASED || !keys_keep_order(m->queue))
        return false;
    /* bound: the messages of one receive reply, because a reply always begins with the
     * first message of a message key */
    for (const struct message *earlier = keys_previous(m); earlier != NULL;
         earlier = keys_previous(earlier))
        if (may_block(earlier, m))
            return true;
    return m->delivery.is_blocked;
}

/* Sets is_blocked in the leased messages that follow m and have the same ordered
 * message key, so that their deliveries do not count. Call it when the lease of m ends
 * without a delete. The flag is needed because m may have been dead-lettered or paged
 * out when their own leases end. */
static void
block_followers(struct state *s, const struct message *m)
{
    if (m->state != MESSAGE_LEASED || !keys_keep_order(m->queue))
        return;
    for (struct message *later = keys_next_in_flight(m); later != NULL;
         later = keys_next_in_flight(later)) {
        if (later->state != MESSAGE_LEASED || !may_block(m, later))
            continue;
        struct message_position position = message_position(later);
        position.delivery.is_blocked = true;
        message_move(s, later, &position, NULL);
    }
}

static bool
has_wait_limit(const struct message *m)
{
    return queue_ttl_ms(m->queue, message_entered_ms(m)) != SETTING_NO_LIMIT ||
           m->fields.ttl_kind != TTL_TOTAL;
}

void
message_requeue(struct state *s, struct message *m, struct requeue *how)
{
    assert(m->state == MESSAGE_UNACKED || m->state == MESSAGE_LEASED);
    bool was_blocked = !how->is_unseen && message_is_blocked(m);
    bool counts = !how->is_unseen && !was_blocked;
    if (counts && how->counts_cb != NULL)
        how->counts_cb(how->ctx, m, how->kind);
    if (!how->is_unseen)
        block_followers(s, m);
    if (counts && is_exhausted(m, how)) {
        explain_last_failure(s, m, how);
        message_dead_letter(s, m, DEAD_ATTEMPTS, how);
        return;
    }
    uint64_t ready_ms = how->ready_ms;
    if (ready_ms == 0)
        ready_ms = how->now_ms + (counts ? retry_delay_ms(m) : 0);
    /* With exhaust-on=delivery, a leased message that has reached max-deliveries returns to its old
     * position. The next delivery from the queue then dead-letters it, however long the queue
     * is. */
    bool is_in_place = counts && m->state == MESSAGE_LEASED && message_is_exhausted(m) &&
                       !message_lacks_dead_space(m);
    if (is_in_place)
        ready_ms = m->ready_ms;
    uint64_t order = is_in_place || keys_keep_order(m->queue) ? m->order : how->order++;
    struct message_position position = message_waiting_position(m, order, ready_ms);
    /* Without a history, as_of_includes() needs the time of the return here. */
    if (m->fields.durability == 0)
        position.since = how->now_ms;
    /* As in RabbitMQ, a quorum queue redelivers a message before all others. */
    if (counts && order == m->order && waiting_has_quorum_order(m->queue) &&
        !waiting_requeues_at_back(m->queue) && !keys_keep_order(m->queue))
        position.priority = 1;
    /* An excused delivery must not count towards max-deliveries. delivery.excused normally offsets
     * it. If that number cannot grow any further, subtract the delivery instead. */
    bool must_subtract = !counts || (how->is_excused && m->delivery.excused == UINT8_MAX);
    /* The message's delivery count in this queue can be 0, because message_extend()
     * reinstates a lease without counting a delivery, unless is_blocked is set here. */
    position.delivery.is_blocked = how->is_unseen && m->state == MESSAGE_LEASED;
    if (must_subtract && message_own_deliveries(m) > 0)
        position.deliveries--;
    if (how->is_retry && position.delivery.retries < LIMIT_RETRIES)
        position.delivery.retries++;
    count_loss(&position.delivery, how);
    if (how->kind == MSG_HISTORY_SNOOZED || (how->restarts_wait && has_wait_limit(m)))
        position_postpone(&position, &m->fields, ready_ms);
    struct msg_history_event event = {how->now_ms, message_consumer(m),
                                      was_blocked ? MSG_HISTORY_BLOCKED : how->kind};
    message_move(s, m, &position, &event);
    waits(how, m);
}

void
message_return(struct state *s,
               struct message *m,
               const struct record_return *back,
               struct requeue *how)
{
    how->ready_ms = back->ready_ms;
    how->order = back->order;
    how->dead_order = back->dead_order;
    how->kind = back->history_kind != 0 ? back->history_kind : MSG_HISTORY_RELEASED;
    how->is_unseen = back->cause == RETURN_UNSEEN || back->cause == RETURN_SNOOZED;
    how->is_retry = back->cause == RETURN_RETRY;
    how->is_excused = back->cause == RETURN_EXCUSED;
    bool is_blameless = how->is_excused || back->cause == RETURN_INTERRUPTED;
    how->blame = back->cause == RETURN_SOLO_LOSS     ? BLAME_SOLO_LOSS
                 : back->cause == RETURN_SHARED_LOSS ? BLAME_SHARED_LOSS
                 : is_blameless                      ? BLAME_NONE
                                                     : BLAME_FAILURE;
    message_requeue(s, m, how);
}

void
message_dead_letter(struct state *s,
                    struct message *m,
                    enum dead_reason reason,
                    struct requeue *how)
{
    const struct queue *q = m->queue;
    const struct dead_route route = queue_dead_route(q, reason);
    struct queue *to = route.queue;
    bool is_discarded = route.form == DEAD_IS_DELETED && !how->never_discards;
    /* The dead-letter queue can already have a message with this id, but only if it is
     * a topic message. If that copy came from this queue, this message is a
     * replay that has failed again, and it is removed. If the copy came from another
     * queue, this message becomes a dead letter in its own queue. */
    const struct message *copy = to == NULL ? NULL : queue_message(to, &m->id);
    bool is_dead_already = copy != NULL && copy->delivery.source_queue == q->number;
    if (m->fields.durability == 0 || is_dead_already || is_discarded) {
        message_remove(s, m, is_dead_already ? REMOVED_MERGED : removal_of_death(reason));
        return;
    }
    /* Delays and retries are built from forwarding, so only the destination shows whether a
     * forwarded message counts (broker/publish/successor.h). */
    if (route.form != DEAD_TO_EXCHANGE)
        events_count_dead_letter(s, m->queue);
    if (how->dead_letter_cb != NULL)
        how->dead_letter_cb(how->ctx, m, reason);
    /* If the dead-letter queue is full, the dead letter stays in its own queue and counts towards
     * that queue's limits. A dead_order of 0 means that the leader has found it full. */
    if (to == NULL || copy != NULL || how->dead_order == 0 ||
        queue_is_full_for(to, message_cost_bytes(m), message_length_bytes(m), false)) {
        message_to_dlq(s, m, reason, how->now_ms);
        return;
    }
    struct message_position position = message_waiting_position(m, how->dead_order++, how->now_ms);
    position_invalidate_handle(&position);
    position_enter(&position, &m->fields, to);
    position.has_outcome = true;
    position.outcome_dead_reason = (uint8_t)reason;
    position.delivery.source_queue = q->number;
    position.delivery.deliveries_before = m->deliveries;
    position.delivery.retries = 0;
    position.delivery.shared_losses = position.delivery.solo_losses = 0;
    position.delivery.excused = 0;
    /* SQS specifies that the retention period of a standard message continues. */
    bool continues = q->settings[SETTING_EXHAUST_ON] == EXHAUST_ON_DELIVERY &&
                     !keys_keep_order(q) && !queue_owns_dlq(q);
    position_renew(&position, &m->fields, how->now_ms);
    if (continues && message_due_ms(m) < how->now_ms)
        position.delivery.postponed_secs = clock_secs(&m->fields, message_due_ms(m));
    struct msg_history_event event = {how->now_ms, message_consumer(m),
                                      msg_history_kind_of_reason(reason)};
    message_move(s, m, &position, &event);
    waits(how, m);
}

/* Requeues either the durable or the durability-0 messages of a session in delivery
 * order. The durable messages must go first, so that their new order numbers do not
 * depend on messages that only the leader has. */
static void
return_unacked(struct state *s, struct session *x, bool is_durable, struct requeue *how)
{
    LIST_FOREACH_SAFE (node, &x->unacked) {
        struct message *m = CONTAINER_OF(node, struct message, in_unacked);
        if ((m->fields.durability > 0) == is_durable)
            message_requeue(s, m, how);
    }
}

static void
end_as(struct state *s, struct session *x, enum msg_history_kind kind, struct requeue *how)
{
    if (s->snapshot != NULL)
        snapshot_touch_session(s->snapshot, x);
    how->kind = (uint8_t)kind;
    how->blame = BLAME_NONE;
    return_unacked(s, x, true, how);
    return_unacked(s, x, false, how);
    withdrawn_end_session(s, x);
    index_remove_session(x);
    struct undo_record *undo = undo_log_add(s, UNDO_SESSION_GONE);
    if (undo != NULL)
        undo->session.session = x;
    else
        mem_free(x);
}

void
session_end(struct state *s, struct session *x, struct requeue *how)
{
    enum msg_history_kind kind = x->is_saved ? MSG_HISTORY_EXPIRED : MSG_HISTORY_ENDED;
    end_as(s, x, x->is_link ? MSG_HISTORY_DETACHED : kind, how);
}

void
session_close(struct state *s, struct session *x, struct requeue *how)
{
    how->is_excused = how->restarts_wait = true;
    end_as(s, x, MSG_HISTORY_CLOSED, how);
}

void
queue_end_leases(struct state *s, struct queue *q, uint32_t count, struct requeue *how)
{
    how->kind = MSG_HISTORY_OVERDUE;
    struct message *next = leased_first(q);
    while (count > 0) {
        struct message *m = next;
        assert(m != NULL && m->until_ms <= how->now_ms &&
               "the record ends more leases than have expired");
        next = leased_next(m);
        if (m->fields.durability == 0)
            continue;
        message_requeue(s, m, how);
        count--;
    }
}
