/* Expiry: in steps, each of which is one small record. */
#include "broker/expiry.h"

#include "base/limits.h"
#include "broker/admin.h"
#include "broker/dispatch.h"
#include "broker/fanout.h"
#include "broker/internal.h"
#include "broker/operate.h"
#include "queue/bulk.h"
#include "queue/dedup.h"

#include <assert.h>

#define EXPIRY_EVERY_MS 20000

static void
forget(struct broker *b, struct part *part, uint32_t count)
{
    struct record record;
    record.type = RECORD_DEDUPS_FORGET;
    record.queue = part->queue->number;
    record.count = count;
    batch_begin(b, false);
    dedups_forget(b->state, part->queue, count);
    batch_add(b, part, &record);
}

bool
expiry_forget(struct broker *b, struct part *part, const struct uuid *last)
{
    uint32_t count = dedups_until(part->queue, last, LIMIT_SWEEP_MESSAGES);
    if (count > 0)
        forget(b, part, count);
    return count < LIMIT_SWEEP_MESSAGES;
}

/* Not all queues at once. */
void
expiry_schedule(struct broker *b, struct part *part)
{
    uint64_t apart_ms = part->queue->number * UINT64_C(7919) % EXPIRY_EVERY_MS;
    timer_set(b, &part->timers[TIMER_EXPIRY], b->clock.time_ms + 1 + apart_ms);
}

/* --- Messages --- */

/* What was accepted before is expired; 0: nothing is. */
static uint64_t
before_ms(const struct broker *b, const struct queue *q, enum setting_id retention)
{
    uint64_t keep_ms = 1000 * q->settings[retention];
    return keep_ms == 0 || keep_ms >= b->clock.time_ms ? 0 : b->clock.time_ms - keep_ms;
}

/* Ids are in the order in which messages were accepted, so those past the retention are the
 * first ones, and one record sweeps them. One that a redrive has renewed ends that row:
 * it and those after it go one by one. n may be NULL. */
static bool
is_for_sweep(const struct tree_node *n, uint64_t accepted_before_ms)
{
    const struct message *m =
        n == NULL ? NULL : CONTAINER_OF(n, struct message, in_ids);
    return m != NULL && m->fields.received_ms < accepted_before_ms &&
           m->given.renewed_secs == 0;
}

bool
expiry_is_due(const struct broker *b, const struct part *part)
{
    const struct queue *q = part->queue;
    return q->settings[SETTING_RETENTION_SECS] != 0 &&
           is_for_sweep(tree_first(&q->messages),
                        before_ms(b, q, SETTING_RETENTION_SECS));
}

void
expiry_hurry(struct broker *b, struct part *part)
{
    timer_set(b, &part->timers[TIMER_EXPIRY], b->clock.time_ms);
}

/* True: that was all. */
static bool
expire(struct broker *b, struct part *part, struct bulk *bulk)
{
    struct bulk_result result;
    bulk->is_expiry = true;
    enum status status = bulk_run(b, part, bulk, false, &result);
    assert(status == ST_OK); /* a purge needs no disk space */
    (void)status;
    return !result.has_more;
}

static bool
expire_alive(struct broker *b, struct part *part)
{
    if (!expiry_is_due(b, part))
        return true;
    uint64_t old_ms = before_ms(b, part->queue, SETTING_RETENTION_SECS);
    struct bulk bulk = {.places = SWEEP_WAITING | SWEEP_HELD};
    const struct tree_node *n = tree_first(&part->queue->messages);
    for (; bulk.most < LIMIT_SWEEP_MESSAGES && is_for_sweep(n, old_ms);
         n = tree_next(n))
        bulk.most++;
    expire(b, part, &bulk);
    return !expiry_is_due(b, part);
}

/* The first one past part->dead_seen that died before, and dead_seen is where it was
 * looked for. NULL: none of the next ones, and *ret_is_done: none at all. */
static const struct message *
next_dead(struct part *part, uint64_t died_before_ms, bool *ret_is_done)
{
    const struct queue *q = part->queue;
    struct tree_node *n = message_ids_lower(&q->dead, &part->dead_seen, true);
    *ret_is_done = false;
    for (int looked = 0; looked < LIMIT_SWEEP_MESSAGES; looked++, n = tree_next(n)) {
        const struct message *m =
            n == NULL ? NULL : CONTAINER_OF(n, struct message, in_ids);
        /* Nobody died before it was accepted. */
        *ret_is_done = m == NULL || uuid7_ms(&m->id) >= died_before_ms;
        if (*ret_is_done)
            return NULL;
        if (m->dead_ms < died_before_ms)
            return m;
        part->dead_seen = m->id;
    }
    return NULL;
}

static bool
expire_dead(struct broker *b, struct part *part)
{
    bool is_done;
    struct bulk bulk = {
        .places = SWEEP_DEAD,
        .has_after = true,
        .before_ms = before_ms(b, part->queue, SETTING_DLQ_RETENTION_SECS),
    };
    if (bulk.before_ms == 0)
        return true;
    const struct message *m = next_dead(part, bulk.before_ms, &is_done);
    bulk.after = part->dead_seen;
    if (m != NULL)
        is_done = expire(b, part, &bulk);
    if (is_done)
        part->dead_seen = (struct uuid){{0}};
    return is_done;
}

/* --- One by one: a message's own time to live, and retention from a redriven one on --- */

void
expiry_remove(struct broker *b, struct part *part, struct message *m)
{
    b->expired++;
    admin_take_away(b, part, m, ADMIN_DELMSG);
    dispatch_soon(b, part); /* its key or its holder may go on */
}

/* A receive request can remove this many expired messages before its reply. */
BATCH_ASSERT_BOUNDED(TURN_EXPIRED, 0);

struct message *
expiry_next_ready(struct broker *b, struct part *part, const struct message *last)
{
    do {
        struct message *m = waiting_ready_beside(part->queue, last, b->clock.time_ms);
        if (m == NULL || !message_is_expired(m, b->clock.time_ms))
            return m;
        expiry_remove(b, part, m);
    } while (b->expired < TURN_EXPIRED);
    return NULL;
}

/* No index knows these times, so that other messages pay nothing: it looks at all. */
static bool
expire_one_by_one(struct broker *b, struct part *part)
{
    const struct queue *q = part->queue;
    struct tree_node *next = message_ids_lower(&q->messages, &part->ttl_seen, true);
    uint64_t old_ms =
        expiry_is_due(b, part) ? 0 : before_ms(b, q, SETTING_RETENTION_SECS);
    for (int looked = 0; next != NULL; looked++) {
        if (looked == LIMIT_SWEEP_MESSAGES || b->expired >= TURN_EXPIRED)
            return false;
        struct message *m = CONTAINER_OF(next, struct message, in_ids);
        if (q->counts.with_ttl == 0 && m->fields.received_ms >= old_ms)
            break;
        next = tree_next(next);
        part->ttl_seen = m->id;
        if (message_is_expired(m, b->clock.time_ms))
            expiry_remove(b, part, m);
    }
    part->ttl_seen = (struct uuid){{0}};
    return true;
}

/* --- Queues --- */

bool
expiry_delete_unused(struct broker *b, struct part *part)
{
    const struct queue *q = part->queue;
    uint64_t batch;
    if (q->topic != NULL || q->subscription != NULL)
        return false; /* they may have the setting from holdfast.conf */
    if (q->counts.messages > 0 || q->line.count > 0 || !list_is_empty(&part->clients) ||
        part->poll_count > 0)
        part->used_ms = b->clock.time_ms;
    return part->used_ms < before_ms(b, q, SETTING_DELETE_UNUSED_SECS) &&
           !queue_is_dead_target(b->state, q) &&
           broker_delete_queue(b, slice_from_text(q->name), &batch) == ST_OK;
}

/* --- All of it --- */

static bool
expire_dedups(struct broker *b, struct part *part)
{
    uint32_t count = dedups_over(part->queue, b->clock.time_ms, LIMIT_SWEEP_MESSAGES);
    if (count > 0)
        forget(b, part, count);
    return count < LIMIT_SWEEP_MESSAGES;
}

void
expiry_step(struct broker *b, struct part *part)
{
    if (part->queue->topic != NULL)
        fanout_trim(b, part);
    bool is_done = expire_dedups(b, part);
    is_done = expire_alive(b, part) && is_done;
    /* Two walks, one after the other: side by side they might never end together. */
    if (uuid_is_zero(&part->ttl_seen))
        is_done = expire_dead(b, part) && is_done;
    if (uuid_is_zero(&part->dead_seen))
        is_done = expire_one_by_one(b, part) && is_done;
    timer_set(b, &part->timers[TIMER_EXPIRY],
              b->clock.time_ms + (is_done ? EXPIRY_EVERY_MS : 1));
}
