/* Counts the resident messages of a holder by origin. */
#include "broker/operator/forwarded_tally.h"

#include "base/mem.h"
#include "broker/core/dead_letters.h"
#include "broker/delivery/forwarded.h"
#include "queue/message/origin.h"
#include "queue/work_steps.h"

#define EXAMINED_MAX 5000 /* The limit for one holder. */

/* With `origin` NULL, the entry counts the examined messages of the holder. */
struct count {
    struct map_node node;
    const struct queue *holder;
    const struct queue *origin;
    uint64_t messages;
};

static bool
match_cb(const void *key, const struct map_node *node)
{
    const struct count *a = key, *b = CONTAINER_OF(node, struct count, node);
    return a->holder == b->holder && a->origin == b->origin;
}

/* Returns the entry, and creates it if necessary. */
static struct count *
count_of(struct forwarded_tally *t, const struct queue *holder, const struct queue *origin)
{
    const struct count key = {.holder = holder, .origin = origin};
    uint64_t hash = map_hash_serial(holder->number << 32 ^ (origin != NULL ? origin->number : 0));
    struct map_node *node = map_find(&t->counts, hash, &key, match_cb);
    if (node != NULL)
        return CONTAINER_OF(node, struct count, node);
    struct count *count = mem_calloc(1, sizeof *count);
    *count = key;
    map_insert(&t->counts, &count->node, hash);
    return count;
}

void
forwarded_tally_init(struct forwarded_tally *t, const struct state *s, uint64_t steps)
{
    *t = (struct forwarded_tally){.state = s, .end_step = s->work_steps + steps};
    map_init(&t->counts);
}

void
forwarded_tally_fini(struct forwarded_tally *t)
{
    struct map_node *node;
    while ((node = map_any(&t->counts)) != NULL) {
        map_remove(&t->counts, node);
        mem_free(CONTAINER_OF(node, struct count, node));
    }
    map_fini(&t->counts);
}

/* Returns the queue in which m has failed, or NULL if it is no dead letter of another queue. */
static const struct queue *
failed_in(const struct state *s, const struct message *m)
{
    const struct queue *source = origin_source_queue(s, m->delivery.source_queue);
    if (source != NULL && dead_letters_shared_queue(s, source) == m->queue)
        return source;
    return forwarded_is_failure(m) ? origin_queue(m) : NULL;
}

/* Counts the newest messages of q, unless that was done before. Returns true if those are all. */
static bool
examine(struct forwarded_tally *t, const struct queue *q)
{
    struct count *examined = count_of(t, q, NULL);
    const struct tree_node *n = examined->messages == 0 ? tree_last(&q->messages) : NULL;
    for (; n != NULL && examined->messages < EXAMINED_MAX && t->state->work_steps < t->end_step;
         n = tree_prev(n), examined->messages++) {
        const struct message *m = CONTAINER_OF(n, struct message, in_ids);
        const struct queue *origin = failed_in(t->state, m);
        if (origin != NULL)
            count_of(t, q, origin)->messages++;
        q->state->work_steps += WORK_VISIT_STEPS;
    }
    return examined->messages == q->counts.messages - q->counts.dead;
}

struct forwarded_holder
forwarded_tally_count(struct forwarded_tally *t, const struct queue *q)
{
    const struct queue *shared = dead_letters_shared_queue(t->state, q);
    if (t->state->work_steps >= t->end_step)
        return (struct forwarded_holder){.is_exact = shared == NULL && !queue_forwards(q)};
    const struct queue *holder = shared != NULL ? shared : forwarded_find_holder(q);
    if (holder == NULL)
        return (struct forwarded_holder){.is_exact = true};
    bool is_exact = examine(t, holder);
    return (struct forwarded_holder){holder, count_of(t, holder, q)->messages, is_exact};
}
