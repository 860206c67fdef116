/* Leases: their beginning and their end. A message of durability 0 has no records: only
 * this leader knows of its lease. */
#include "broker/lease.h"

#include "broker/audit.h"
#include "broker/delay.h"
#include "broker/dispatch.h"
#include "broker/internal.h"
#include "broker/timer.h"
#include "queue/leased.h"
#include "queue/message_history.h"

#include <assert.h>

/* --- Coming back --- */

static void
note_waits(void *ctx, struct message *m)
{
    struct broker *b = ctx;
    struct part *part = part_of(m->queue);
    delay_message_waits(b, part, m);
    dispatch_soon(b, part);
}

static void
note_dies(void *ctx, const struct queue *q)
{
    notices_schedule(ctx, part_of(q));
}

struct returning
returns_begin(struct broker *b, const struct queue *q, uint64_t stamp_ms)
{
    const struct queue *target = queue_dead_target(b->state, q);
    return (struct returning){
        .now_ms = stamp_ms,
        .order = q->next_order,
        .dead_order = target == NULL ? 0 : target->next_order,
        .waits_cb = note_waits,
        .dies_cb = note_dies,
        .ctx = b,
    };
}

void
returns_end(struct queue *q, const struct returning *how)
{
    q->totals.dead_for[DEAD_ATTEMPTS] += how->exhausted;
}

/* One message, with its record. */
static uint64_t
return_one(struct broker *b, struct message *m, const struct record_return *back)
{
    struct queue *q = m->queue;
    bool is_durable = m->fields.durability > 0;
    uint64_t stamp_ms = is_durable ? batch_begin_now(b, false) : b->clock.time_ms;
    struct returning how = returns_begin(b, q, stamp_ms);
    struct record record;
    record.type = RECORD_RETURN;
    record.queue = q->number;
    record.back = *back;
    record.back.dead_order = how.dead_order;
    how.order = back->order;
    how.ready_ms = back->ready_ms;
    how.kind = TRAIL_RELEASED;
    how.is_unseen = back->is_unseen != 0;
    message_return(b->state, m, &how);
    returns_end(q, &how);
    if (!is_durable)
        return b->volatile_tag;
    batch_add(b, part_of(q), &record);
    return batch_open_number(b);
}

void
return_unseen(struct broker *b, struct message *m, uint64_t order)
{
    struct record_return back = {.id = m->id, .order = order, .is_unseen = 1};
    m->queue->totals.returned++;
    return_one(b, m, &back);
}

uint64_t
return_to_place(struct broker *b, struct message *m)
{
    struct record_return back = {
        .id = m->id, .ready_ms = m->ready_ms, .order = m->order, .is_unseen = 1};
    m->queue->totals.returned++;
    return return_one(b, m, &back);
}

uint64_t
return_released(struct broker *b, struct message *m, uint64_t ready_ms)
{
    m->was_retried = true;
    struct record_return back = {
        .id = m->id,
        .ready_ms = ready_ms,
        .order = m->queue->next_order,
    };
    m->queue->totals.returned++;
    return return_one(b, m, &back);
}

/* --- Leases --- */

static void
await_end(struct broker *b, struct part *part, uint64_t until_ms)
{
    struct timer *timer = &part->timers[TIMER_LEASES];
    if (!heap_is_linked(&timer->node) || timer->node.at > until_ms)
        timer_set(b, timer, until_ms);
}

void
leases_schedule(struct broker *b, struct part *part)
{
    const struct message *first = leased_first(part->queue);
    if (first == NULL)
        timer_cancel(b, &part->timers[TIMER_LEASES]);
    else
        timer_set(b, &part->timers[TIMER_LEASES], first->until_ms);
}

static uint64_t
set_lease(struct broker *b,
          struct message *m,
          enum record_type type,
          const struct record_lease *lease)
{
    struct part *part = part_of(m->queue);
    bool is_durable = m->fields.durability > 0;
    uint64_t stamp_ms = is_durable ? batch_begin(b, false) : b->clock.time_ms;
    delay_message_leaves(part, m);
    if (type == RECORD_LEASE)
        message_lease(b->state, m, lease, stamp_ms);
    else
        message_extend(b->state, m, lease);
    await_end(b, part, lease->until_ms);
    if (!is_durable)
        return b->volatile_tag;
    struct record record;
    record.type = type;
    record.queue = m->queue->number;
    record.lease = *lease;
    batch_add(b, part, &record);
    return batch_open_number(b);
}

/* Returns the number of the message's next lease. Numbers wrap around and skip 0, which means
 * that a message was never leased. */
static uint32_t
next_lease(const struct message *m)
{
    return m->given.lease == UINT32_MAX ? 1 : m->given.lease + 1;
}

uint64_t
lease_begin(struct broker *b, struct message *m, uint64_t secs)
{
    struct queue_totals *totals = &m->queue->totals;
    struct record_lease lease = {m->id, next_lease(m), b->clock.time_ms + 1000 * secs};
    totals->delivered++;
    totals->redelivered += m->deliveries > 0;
    return set_lease(b, m, RECORD_LEASE, &lease);
}

uint64_t
lease_extend(struct broker *b, struct message *m, uint64_t secs, bool is_renewed)
{
    struct record_lease lease = {m->id, is_renewed ? next_lease(m) : m->given.lease,
                                 b->clock.time_ms + 1000 * secs};
    return set_lease(b, m, RECORD_EXTEND, &lease);
}

/* Of durability 0: no record says so. Their orders are after those of the record. */
static void
expire_volatile(struct broker *b,
                struct queue *q,
                uint32_t count,
                struct returning *how)
{
    struct message *next = leased_first(q);
    while (count > 0) {
        struct message *m = next;
        assert(m != NULL && m->until_ms <= b->clock.time_ms);
        next = leased_next(m);
        if (m->fields.durability > 0)
            continue;
        message_return(b->state, m, how);
        count--;
    }
}

static void
expire_durable(struct broker *b, struct queue *q, uint32_t count, struct returning *how)
{
    struct record record;
    record.type = RECORD_LEASES_OVER;
    record.queue = q->number;
    record.over = (struct record_leases_over){count, how->order, how->dead_order};
    queue_end_leases(b->state, q, count, how);
    batch_add(b, part_of(q), &record);
}

void
leases_expire(struct broker *b, struct part *part)
{
    struct queue *q = part->queue;
    uint32_t durable = 0;
    uint32_t volatile_ones = 0;
    const struct message *m = leased_first(q);
    for (; m != NULL && m->until_ms <= b->clock.time_ms; m = leased_next(m)) {
        if (b->leases_ended == TURN_LEASES)
            break;
        b->leases_ended++;
        durable += m->fields.durability > 0;
        volatile_ones += m->fields.durability == 0;
    }
    if (durable + volatile_ones > 0) {
        uint64_t stamp_ms = durable > 0 ? batch_begin_now(b, false) : b->clock.time_ms;
        struct returning how = returns_begin(b, q, stamp_ms);
        if (durable > 0)
            expire_durable(b, q, durable, &how);
        expire_volatile(b, q, volatile_ones, &how);
        returns_end(q, &how);
        q->totals.returned += durable + volatile_ones;
    }
    leases_schedule(b, part);
}
