/* Passing on: what a leader that hands over does with its messages of durability 0.
 *
 * They are in no record but these, and these are written only when leadership moves on
 * purpose: a death of the leader still loses them (holdfast-protocol(7)). The next
 * leader has them as they are, with their ids, and who holds them; one that was given
 * back waits again where it first was, for its return has no record. */
#include "base/limits.h"
#include "broker/internal.h"
#include "queue/leased.h"
#include "queue/waiting.h"

#include <assert.h>

struct passing {
    struct broker *b;
    uint64_t room_bytes;
    uint64_t left_behind;
};

/* One that is not leased now is passed on as leased until now: so the next leader knows
 * the number from which its leases go on, and gives it to the next one. */
static void
pass_lease(struct broker *b, const struct message *m)
{
    struct record record;
    record.type = RECORD_LEASE;
    record.queue = m->queue->number;
    record.lease = (struct record_lease){m->id, m->given.lease,
                                         m->place == PLACE_LEASED ? m->until_ms
                                                                  : b->clock.time_ms};
    batch_add(b, part_of(m->queue), &record);
}

static void
pass_message(struct passing *p, struct part *part, const struct message *m)
{
    uint64_t cost = message_cost_bytes(m);
    if (m->fields.durability > 0)
        return;
    if (cost > p->room_bytes) {
        p->room_bytes = 0; /* nothing newer goes instead */
        p->left_behind++;
        return;
    }
    p->room_bytes -= cost;
    batch_begin(p->b, false);
    struct record record;
    record.type = RECORD_PUBLISH;
    record.queue = part->queue->number;
    record.publish = message_publish(m);
    batch_add(p->b, part, &record);
    if (m->given.lease > 0) {
        pass_lease(p->b, m);
    } else if (m->place == PLACE_HELD) {
        struct record_message fields = {.id = m->id, .session = m->holder->number};
        batch_add_message(p->b, part, RECORD_ASSIGN, &fields);
    }
}

/* What is held comes in the order of each session's list, so that a replay does too. */
static void
pass_queue(struct passing *p, struct queue *q)
{
    struct part *part = part_of(q);
    for (struct tree_node *n = tree_first(&q->line); n != NULL; n = tree_next(n)) {
        const struct session *x = CONTAINER_OF(n, struct session, in_line);
        LIST_FOREACH (node, &x->held)
            pass_message(p, part, CONTAINER_OF(node, struct message, in_held));
    }
    for (const struct message *m = leased_first(q); m != NULL; m = leased_next(m))
        pass_message(p, part, m);
    for (const struct message *m = waiting_first(q); m != NULL; m = waiting_next(m))
        pass_message(p, part, m);
}

uint64_t
broker_pass_on(struct broker *b)
{
    struct passing passing = {.b = b, .room_bytes = LIMIT_PASS_ON_BYTES};
    assert(b->is_leading);
    receipts_write_kept(b);
    LIST_FOREACH (node, &b->state->queues) {
        struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        if (q->counts.messages > q->counts.durable)
            pass_queue(&passing, q);
    }
    return passing.left_behind;
}

/* Not a barrier: the record must come after what is passed on, in one batch too. */
void
broker_keep(struct broker *b)
{
    assert(b->is_leading);
    batch_begin(b, false);
    struct record record;
    record.type = RECORD_NOOP;
    record.queue = 0;
    batch_add(b, NULL, &record);
    b->volatile_tag = batch_open_number(b);
}
