/* Finds and counts dead letters. */
#include "broker/core/dead_letters.h"

#include "broker/core/internal.h"
#include "queue/message/origin.h"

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
    return m->state != MESSAGE_DEAD && origin_source_queue(q->state, m->delivery.source_queue) == q;
}

bool
dead_letters_are_foreign(const struct state *s, const struct queue *q)
{
    return q->counts.messages > 0 && queue_dead_letters(s, q) == 0 && queue_is_dead_target(s, q);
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
    m = dlq != NULL ? queue_message(dlq, id) : NULL;
    return m != NULL && dead_letters_include(q, m) ? m : NULL;
}
