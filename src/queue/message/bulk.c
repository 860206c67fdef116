/* Iterates over the messages that match a bulk rule, and redrives or purges them. */
#include "queue/message/bulk.h"

#include "queue/message/message_history.h"
#include "queue/message/outcomes.h"

#include <assert.h>

void
bulk_begin(struct bulk_iterator *bulk, const struct queue *q, const struct record_bulk *fields)
{
    const struct tree *ids = fields->states == BULK_STATE_DEAD ? &q->dead : &q->messages;
    bulk->fields = fields;
    bulk->next = message_ids_lower(ids, &fields->first, false);
}

bool
bulk_matches(const struct record_bulk *fields, const struct message *m)
{
    enum message_state state = m->state == MESSAGE_LEASED ? MESSAGE_UNACKED : m->state;
    if ((fields->states & 1u << state) == 0)
        return false;
    if (fields->reasons != 0 || fields->before_ms != 0) {
        uint64_t dead_ms = 0;
        uint8_t reason = msg_history_dead_reason(m, &dead_ms);
        if ((fields->reasons != 0 && (fields->reasons >> reason & 1) == 0) ||
            (fields->before_ms != 0 && dead_ms >= fields->before_ms))
            return false;
    }
    return fields->key.size == 0 || slice_equal(fields->key, message_key(m));
}

struct message *
bulk_next(struct bulk_iterator *bulk)
{
    /* The loop ends at the last message id of the selection rule's range. */
    while (bulk->next != NULL) {
        struct message *m = CONTAINER_OF(bulk->next, struct message, in_ids);
        if (uuid_compare(&m->id, &bulk->fields->last) > 0)
            break;
        bulk->next = tree_next(bulk->next);
        if (bulk_matches(bulk->fields, m))
            return m;
    }
    return NULL;
}

/* Returns the next matching message that is replicated to followers. */
static struct message *
next_durable(struct bulk_iterator *bulk)
{
    struct message *m = bulk_next(bulk);
    while (m != NULL && m->fields.durability == 0)
        m = bulk_next(bulk);
    return m;
}

void
queue_redrive(struct state *s, struct queue *q, const struct record_bulk *fields, uint64_t now_ms)
{
    struct bulk_iterator bulk;
    struct message *m;
    uint64_t order = fields->order;
    bulk_begin(&bulk, q, fields);
    while ((m = next_durable(&bulk)) != NULL)
        message_release(s, m, order++, now_ms);
    assert(order - fields->order == fields->count &&
           "the redrive record's count differs from the number of matches");
}

void
message_purge(struct state *s, struct message *m, enum removal_reason reason)
{
    if (reason == REMOVED_DELETED)
        outcomes_note_erasure(s, m);
    message_remove(s, m, reason);
}

void
queue_purge(struct state *s, struct queue *q, const struct record_bulk *fields)
{
    struct bulk_iterator bulk;
    struct message *m;
    uint32_t count = 0;
    bulk_begin(&bulk, q, fields);
    for (; (m = next_durable(&bulk)) != NULL; count++)
        message_purge(s, m, fields->removal);
    assert(count == fields->count && "the purge record's count differs from the number of matches");
}
