/* Verbs of messages: each is one move from one place to another (queue/move.h), and says
 * which moves are right. What becomes of those that come back is in requeue.c. */
#include "queue/state.h"

#include "base/limits.h"
#include "queue/dedup.h"
#include "queue/move.h"
#include "queue/shared.h"

#include <assert.h>

/* In no place yet. */
static inline struct message *
make(struct state *s,
     struct queue *q,
     const struct record_publish *publish,
     struct blob *body)
{
    const struct message_fields *f = &publish->fields;
    assert(message_fields_are_good(f) && "a field is out of its range");
    assert(publish->order < RECORD_NUMBER_LIMIT);
    assert(body->size == message_fields_blob_bytes(f));
    assert(queue_id_is_free(q, &publish->id) && "this id is in the queue already");
    struct message *m = message_new(s);
    m->queue = q;
    m->id = publish->id;
    m->fields = *f;
    message_hold_blob(s, m, body);
    m->image_mark = s->image_mark; /* a running image leaves it out */
    return m;
}

struct message *
queue_publish(struct state *s,
              struct queue *q,
              const struct record_publish *publish,
              struct blob *body)
{
    struct message *m = make(s, q, publish, body);
    struct message_spot spot = {
        .queue = q,
        .place = PLACE_WAITING,
        .order = publish->order,
        .ready_ms = message_fields_ready_ms(&m->fields),
    };
    message_move(s, m, &spot, NULL);
    if (publish->dedup.size > 0 && m->fields.envelope_size == 0) /* else the topic's */
        dedup_add(s, q, publish);
    return m;
}

struct message *
queue_replay(struct state *s,
             struct queue *q,
             const struct record_publish *publish,
             struct blob *body,
             uint64_t now_ms)
{
    struct message *m = make(s, q, publish, body);
    uint64_t ready_ms = message_fields_ready_ms(&m->fields);
    struct message_spot spot =
        message_waits_at(m, publish->order, ready_ms > now_ms ? ready_ms : now_ms);
    spot_renew(&spot, &m->fields, now_ms);
    /* Somebody may still have a handle of an earlier copy, which had the same id. So the
     * numbers of its leases begin at one of 2^30 places, by its order. */
    spot.given.lease =
        1u << 30 | (uint32_t)(publish->order * UINT64_C(0x9e3779b97f4a7c15) >> 34);
    message_move(s, m, &spot, NULL);
    return m;
}

/* Of one that is given to somebody. */
static void
count_delivery(const struct message *m, uint64_t now_ms, struct message_spot *spot)
{
    assert(m->place == PLACE_WAITING && "only a waiting message can be given");
    spot->deliveries++;
    if (spot->given.first_ms != 0)
        return;
    /* A stamp may be a little old. */
    spot->given.first_ms =
        now_ms > m->fields.received_ms ? now_ms : m->fields.received_ms;
}

/* A durable message uses up a position in its holder's list. One of durability 0 shares
 * the next one's, so that positions are the same on every node. */
void
message_assign(struct state *s, struct message *m, struct session *to, uint64_t now_ms)
{
    assert(m->queue == to->queue && to->held_count < LIMIT_CAPACITY);
    struct message_spot spot = message_spot(m);
    count_delivery(m, now_ms, &spot);
    spot.place = PLACE_HELD;
    spot_void_handle(&spot);
    spot.holder = to;
    spot.since = to->next_held;
    if (m->fields.durability > 0) {
        session_received(s, to);
        to->next_held++;
    }
    struct trail_event event = {now_ms, to->number, TRAIL_HELD};
    message_move(s, m, &spot, m->trail != NULL ? &event : NULL);
}

void
message_lease(struct state *s,
              struct message *m,
              const struct record_lease *lease,
              uint64_t now_ms)
{
    assert((lease->lease > m->given.lease || m->given.lease == UINT32_MAX) &&
           "lease numbers grow until they wrap around");
    struct message_spot spot = message_spot(m);
    count_delivery(m, now_ms, &spot);
    spot.place = PLACE_LEASED;
    spot.since = lease->until_ms;
    spot.given.lease = lease->lease;
    struct trail_event event = {now_ms, 0, TRAIL_HELD};
    message_move(s, m, &spot, m->trail != NULL ? &event : NULL);
}

void
message_extend(struct state *s, struct message *m, const struct record_lease *lease)
{
    assert(m->place == PLACE_LEASED || m->place == PLACE_WAITING);
    assert(m->given.lease > 0 &&
           (lease->lease >= m->given.lease || m->given.lease == UINT32_MAX) &&
           "it had another lease");
    struct message_spot spot = message_spot(m);
    spot.place = PLACE_LEASED;
    spot.since = lease->until_ms;
    spot.given.lease = lease->lease;
    message_move(s, m, &spot, NULL);
}

void
message_release(struct state *s, struct message *m, uint64_t order, uint64_t now_ms)
{
    assert(m->place == PLACE_HELD || m->place == PLACE_DEAD);
    if (m->place == PLACE_DEAD) {
        message_redrive(s, m, m->queue, order, now_ms);
        return;
    }
    struct message_spot spot = message_waits_at(m, order, now_ms);
    struct trail_event event = {now_ms, message_holder(m), TRAIL_RELEASED};
    message_move(s, m, &spot, &event);
}

void
message_redrive(struct state *s,
                struct message *m,
                struct queue *to,
                uint64_t order,
                uint64_t now_ms)
{
    assert(m->place == PLACE_DEAD || m->place == PLACE_WAITING);
    if (to != m->queue && !queue_id_is_free(to, &m->id)) {
        message_remove(s, m);
        return;
    }
    struct message_spot spot = message_waits_at(m, order, now_ms);
    spot.deliveries = spot.given.deliveries_before = 0;
    spot_renew(&spot, &m->fields, now_ms);
    if (to != m->queue) {
        spot.queue = to;
        spot.given.origin = 0;
        spot.given.first_ms = 0;
        spot_void_handle(&spot);
    }
    struct trail_event event = {now_ms, 0, TRAIL_REDRIVEN};
    message_move(s, m, &spot, &event);
}

void
message_remove(struct state *s, struct message *m)
{
    assert(m->place != PLACE_NONE && "this message is gone already");
    struct message_spot spot = message_spot(m);
    spot.place = PLACE_NONE;
    spot.holder = NULL;
    message_move(s, m, &spot, NULL);
}

void
message_to_dlq(struct state *s,
               struct message *m,
               enum dead_reason reason,
               uint64_t now_ms)
{
    assert(m->place != PLACE_NONE && m->place != PLACE_DEAD);
    assert(m->fields.durability > 0 && "one of durability 0 cannot go to the DLQ");
    if (m->is_damaged)
        reason = DEAD_DAMAGED;
    struct message_spot spot = message_spot(m);
    spot_void_handle(&spot);
    spot.place = PLACE_DEAD;
    spot.holder = NULL;
    spot.since = now_ms;
    spot.dead_reason = (uint8_t)reason;
    struct trail_event event = {now_ms, message_holder(m), trail_of_death(reason)};
    message_move(s, m, &spot, &event);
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
        message_remove(s, m);
        left--;
    }
    assert(q->counts.messages == q->counts.durable);
}

void
state_drop_volatile(struct state *s)
{
    LIST_FOREACH (node, &s->queues)
        queue_drop_volatile(s, CONTAINER_OF(node, struct queue, in_state));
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
message_envelope(const struct message *m)
{
    return slice_of(m->body->data + m->body->size - m->fields.envelope_size,
                    m->fields.envelope_size);
}

struct record_publish
message_publish(const struct message *m)
{
    return (struct record_publish){
        .id = m->id,
        .order = m->order,
        .fields = m->fields,
        .key = message_key(m),
        .body = message_body(m),
        .attributes = message_attributes(m),
        .envelope = message_envelope(m),
    };
}
