/* Dead letters: look-ups alone. */
#include "broker/dead_letters.h"

struct queue *
dead_letters_queue(const struct state *s, const struct queue *q)
{
    return q->subscription != NULL ? queue_dead_target(s, q) : NULL;
}

uint64_t
dead_letters_count(const struct state *s, const struct queue *q)
{
    const struct queue *dlq = dead_letters_queue(s, q);
    return q->counts.dead + (dlq != NULL ? dlq->counts.messages : 0);
}
