/* Returning: what becomes of a message that somebody had and did not finish.
 *
 *   held, leased ──► waiting again, last in the line, after the retry delay
 *        │
 *        │ given max-deliveries times, or rejected
 *        ▼
 *      it dies ──► gone (on-exhausted, on-reject; with durability 0 always)
 *              ──► waiting in the queue that dead-letter-queue names, if it is there
 *              ──► a dead letter of its own queue
 *
 * Every node decides this by the same settings, so a record says only what the leader
 * alone can know: the orders of those that wait. */
#include "queue/state.h"

#include "base/limits.h"
#include "base/mem.h"
#include "queue/events.h"
#include "queue/keys.h"
#include "queue/leased.h"
#include "queue/move.h"
#include "queue/undo_records.h"

#include <assert.h>

/* Times that its queue has given it, and not the one whose dead letter it was. */
static uint32_t
own_deliveries(const struct message *m)
{
    return m->deliveries - m->given.deliveries_before;
}

static bool
is_exhausted(const struct message *m)
{
    uint64_t most = m->queue->settings[SETTING_MAX_DELIVERIES];
    return most > 0 && own_deliveries(m) >= most;
}

/* Doubles with each time that it was given. */
static uint64_t
retry_delay_ms(const struct message *m)
{
    uint64_t secs = m->queue->settings[SETTING_RETRY_DELAY_SECS];
    uint64_t most = m->queue->settings[SETTING_RETRY_DELAY_MAX_SECS];
    if (most > LIMIT_LATER_SECS)
        most = LIMIT_LATER_SECS;
    if (secs == 0)
        return 0;
    for (uint32_t times = 1; times < own_deliveries(m) && secs < most; times++)
        secs *= 2; /* bound: twenty times */
    return 1000 * (secs < most ? secs : most);
}

static void
waits(const struct returning *how, struct message *m)
{
    if (how->waits_cb != NULL)
        how->waits_cb(how->ctx, m);
}

void
message_return(struct state *s, struct message *m, struct returning *how)
{
    assert(m->place == PLACE_HELD || m->place == PLACE_LEASED);
    if (!how->is_unseen && is_exhausted(m)) {
        how->exhausted++;
        message_die(s, m, DEAD_ATTEMPTS, how);
        return;
    }
    uint64_t ready_ms = how->ready_ms;
    if (ready_ms == 0)
        ready_ms = how->now_ms + (how->is_unseen ? 0 : retry_delay_ms(m));
    uint64_t order = keys_keep_order(m->queue) ? m->order : how->order++;
    struct message_spot spot = message_waits_at(m, order, ready_ms);
    spot.deliveries -= how->is_unseen;
    struct trail_event event = {how->now_ms, message_holder(m), how->kind};
    message_move(s, m, &spot, &event);
    waits(how, m);
}

void
message_die(struct state *s,
            struct message *m,
            enum dead_reason reason,
            struct returning *how)
{
    const struct queue *q = m->queue;
    struct queue *to = queue_dead_target(s, q);
    enum setting_id fate =
        reason == DEAD_ATTEMPTS ? SETTING_ON_EXHAUSTED : SETTING_ON_REJECT;
    bool is_discarded = reason != DEAD_MOVED && q->settings[fate] == FATE_DISCARDED;
    /* Only a topic's message can be there already: replayed, and dead for the second time;
     * or as the copy of another subscription, beside which this one has no place. */
    const struct message *copy = to == NULL ? NULL : queue_message(to, &m->id);
    bool is_dead_already = copy != NULL && copy->given.origin == q->number;
    if (m->fields.durability == 0 || is_dead_already ||
        (is_discarded && !m->is_damaged)) {
        message_remove(s, m);
        return;
    }
    events_count_death(s, m->queue);
    if (how->dies_cb != NULL)
        how->dies_cb(how->ctx, q);
    if (to == NULL || copy != NULL || m->is_damaged) {
        message_to_dlq(s, m, reason, how->now_ms);
        return;
    }
    struct message_spot spot = message_waits_at(m, how->dead_order++, how->now_ms);
    spot_void_handle(&spot);
    spot.queue = to;
    spot.given.origin = q->number;
    spot.given.deliveries_before = m->deliveries;
    if (q->subscription != NULL) /* others keep their time, as in SQS */
        spot_renew(&spot, &m->fields, how->now_ms);
    struct trail_event event = {how->now_ms, message_holder(m), trail_of_death(reason)};
    message_move(s, m, &spot, &event);
    waits(how, m);
}

/* Durable ones first, in the order held: their orders must not depend on messages that
 * only the leader has. */
static void
return_held(struct state *s, struct session *x, bool is_durable, struct returning *how)
{
    LIST_FOREACH_SAFE (node, &x->held) {
        struct message *m = CONTAINER_OF(node, struct message, in_held);
        if ((m->fields.durability > 0) == is_durable)
            message_return(s, m, how);
    }
}

static void
end_as(struct state *s, struct session *x, enum trail_kind kind, struct returning *how)
{
    how->kind = (uint8_t)kind;
    return_held(s, x, true, how);
    return_held(s, x, false, how);
    unplace_session(x);
    struct note *note = journal_note(s, NOTE_SESSION_GONE);
    if (note != NULL)
        note->session.session = x;
    else
        mem_free(x);
}

void
session_end(struct state *s, struct session *x, struct returning *how)
{
    enum trail_kind kind = x->is_saved ? TRAIL_EXPIRED : TRAIL_ENDED;
    end_as(s, x, x->is_link ? TRAIL_DETACHED : kind, how);
}

void
session_close(struct state *s, struct session *x, struct returning *how)
{
    end_as(s, x, TRAIL_CLOSED, how);
}

void
queue_end_leases(struct state *s,
                 struct queue *q,
                 uint32_t count,
                 struct returning *how)
{
    how->kind = TRAIL_OVERDUE;
    struct message *next = leased_first(q);
    while (count > 0) {
        struct message *m = next;
        assert(m != NULL && m->until_ms <= how->now_ms &&
               "the entry does not fit: other leases are over");
        next = leased_next(m);
        if (m->fields.durability == 0)
            continue;
        message_return(s, m, how);
        count--;
    }
}
