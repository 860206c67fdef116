/* Sweeps: the walk over the messages that a rule means, to redrive or purge them. */
#include "queue/bulk.h"

#include "queue/message_history.h"

#include <assert.h>

void
sweep_begin(struct sweep *sweep,
            const struct queue *q,
            const struct record_sweep *fields)
{
    const struct tree *ids = fields->places == SWEEP_DEAD ? &q->dead : &q->messages;
    sweep->fields = fields;
    sweep->next = message_ids_lower(ids, &fields->first, false);
}

bool
sweep_fits(const struct record_sweep *fields, const struct message *m)
{
    enum place place = m->place == PLACE_LEASED ? PLACE_HELD : m->place;
    if ((fields->places & 1u << place) == 0)
        return false;
    if (fields->reasons != 0 || fields->before_ms != 0) {
        uint64_t dead_ms = 0;
        uint8_t reason = trail_death(m, &dead_ms);
        if ((fields->reasons != 0 && (fields->reasons >> reason & 1) == 0) ||
            (fields->before_ms != 0 && dead_ms >= fields->before_ms))
            return false;
    }
    if (fields->is_redrive && m->is_damaged)
        return false;
    return fields->key.size == 0 || slice_equal(fields->key, message_key(m));
}

struct message *
sweep_next(struct sweep *sweep)
{
    while (sweep->next != NULL) { /* bound: the messages up to last */
        struct message *m = CONTAINER_OF(sweep->next, struct message, in_ids);
        if (uuid_compare(&m->id, &sweep->fields->last) > 0)
            break;
        sweep->next = tree_next(sweep->next);
        if (sweep_fits(sweep->fields, m))
            return m;
    }
    return NULL;
}

/* The next one that followers have too. */
static struct message *
next_durable(struct sweep *sweep)
{
    struct message *m = sweep_next(sweep);
    while (m != NULL && m->fields.durability == 0)
        m = sweep_next(sweep);
    return m;
}

void
queue_redrive_some(struct state *s,
                   struct queue *q,
                   const struct record_sweep *fields,
                   uint64_t now_ms)
{
    struct sweep sweep;
    struct message *m;
    uint64_t order = fields->order;
    sweep_begin(&sweep, q, fields);
    while ((m = next_durable(&sweep)) != NULL)
        message_release(s, m, order++, now_ms);
    assert(order - fields->order == fields->count &&
           "the entry does not fit: a sweep of other dead letters");
}

void
queue_purge(struct state *s, struct queue *q, const struct record_sweep *fields)
{
    struct sweep sweep;
    struct message *m;
    uint32_t count = 0;
    sweep_begin(&sweep, q, fields);
    for (; (m = next_durable(&sweep)) != NULL; count++)
        message_remove(s, m);
    assert(count == fields->count &&
           "the entry does not fit: a sweep of other messages");
}
