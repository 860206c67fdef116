/* Finds and counts dead letters. */
#include "broker/delivery/dead_letters.h"

struct queue *
dead_letters_queue(const struct state *s, const struct queue *q)
{
    return queue_owns_dlq(q) ? queue_dead_target(s, q) : NULL;
}

struct queue *
dead_letters_shared_queue(const struct state *s, const struct queue *q)
{
    return queue_owns_dlq(q) ? NULL : queue_dead_target(s, q);
}

bool
dead_letters_include(const struct queue *q, const struct message *m)
{
    if (m->queue == q)
        return m->state == MESSAGE_DEAD;
    return m->state != MESSAGE_DEAD && (queue_owns_dlq(q) || m->delivery.source_queue == q->number);
}

bool
dead_letters_are_foreign(const struct state *s, const struct queue *q)
{
    return q->counts.messages > 0 && queue_dead_letters(s, q) == 0 && queue_is_dead_target(s, q);
}

bool
dead_letters_put_orphan_hint(const struct state *s,
                             const struct queue *q,
                             const char *prefix,
                             struct bytes *out)
{
    const struct queue *dlq = dead_letters_shared_queue(s, q);
    if (dlq == NULL || dlq->counts.messages == dlq->counts.dead)
        return false;
    bytes_printf(out,
                 "%sthe dead-letter queue '%s' holds other messages. The dlq commands "
                 "skip dead letters of a deleted queue, even after its restore. To move "
                 "the messages of all sources here, use 'msg move --queue %s --to %s'",
                 prefix, dlq->name, dlq->name, q->name);
    return true;
}

uint64_t
dead_letters_count(const struct state *s, const struct queue *q)
{
    const struct queue *dlq = dead_letters_queue(s, q);
    return q->counts.dead + (dlq != NULL ? dlq->counts.messages - dlq->counts.dead : 0);
}

struct message *
dead_letters_find(const struct state *s, const struct queue *q, const struct uuid *id)
{
    const struct queue *dlq = dead_letters_queue(s, q);
    struct message *m = queue_message(q, id);
    if (m != NULL && m->state == MESSAGE_DEAD)
        return m;
    return dlq != NULL ? queue_message(dlq, id) : NULL;
}
