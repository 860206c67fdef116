/* Counts the resident messages of a destination by origin. */
#include "broker/admin/forwarded_tally.h"

#include "base/mem.h"
#include "broker/delivery/forward.h"
#include "broker/delivery/forwarded.h"
#include "queue/message/ledger.h"
#include "queue/message/origin.h"
#include "queue/work_steps.h"

#define EXAMINED_MAX 5000 /* The limit for one destination. */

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

/* Counts the newest messages of q, unless that was done before. Returns true if those are all. */
static bool
examine(struct forwarded_tally *t, const struct queue *q)
{
    struct count *examined = count_of(t, q, NULL);
    const struct tree_node *n = examined->messages == 0 ? tree_last(&q->messages) : NULL;
    for (; n != NULL && examined->messages < EXAMINED_MAX && t->state->work_steps < t->end_step;
         n = tree_prev(n), examined->messages++) {
        const struct message *m = CONTAINER_OF(n, struct message, in_ids);
        const struct queue *origin = forwarded_is_failure(m) ? origin_queue(m) : NULL;
        if (origin != NULL)
            count_of(t, q, origin)->messages++;
        q->state->work_steps += WORK_VISIT_STEPS;
    }
    return examined->messages == q->counts.messages - q->counts.dead;
}

static struct forwarded_holders
find_holders(struct forwarded_tally *t, const struct queue *q)
{
    struct forwarded_destinations destinations;
    struct forwarded_holders found = {.count = 0};
    struct forwarded_holders possible = {.count = 0};
    forwarded_find_destinations(t->state, q, &destinations);
    for (uint32_t i = 0; i < destinations.count; i++) {
        const struct queue *to = destinations.all[i];
        bool is_exact = examine(t, to);
        uint64_t count = count_of(t, to, q)->messages;
        if (count == 0 && (is_exact || (forward_is_delay_queue(q) && forwarded_is_work_queue(to))))
            continue;
        struct forwarded_holders *list = count > 0 ? &found : &possible;
        if (list->count < FORWARDED_HOLDERS_MAX)
            list->all[list->count++] = (struct forwarded_holder){to, count, is_exact};
    }
    for (unsigned i = 0; i < possible.count && found.count < FORWARDED_HOLDERS_MAX; i++)
        found.all[found.count++] = possible.all[i];
    return found;
}

struct forwarded_holders
forwarded_find_holders(const struct state *s, const struct queue *q)
{
    struct forwarded_tally tally;
    forwarded_tally_init(&tally, s, WORK_TURN_STEPS);
    const struct forwarded_holders holders = find_holders(&tally, q);
    forwarded_tally_fini(&tally);
    return holders;
}

struct forwarded_holder
forwarded_tally_count(struct forwarded_tally *t, const struct queue *q)
{
    bool may_exist = queue_forwards(q) && ledger_removed(q, REMOVED_MOVED) > 0;
    if (!may_exist || t->state->work_steps >= t->end_step)
        return (struct forwarded_holder){.is_exact = !may_exist};
    struct forwarded_holder sum = {.is_exact = true};
    const struct forwarded_holders holders = find_holders(t, q);
    for (const struct forwarded_holder *h = holders.all; h < holders.all + holders.count; h++) {
        if (forwarded_is_retry_queue(h->queue))
            continue;
        sum.is_exact = sum.is_exact && h->is_exact && sum.count == 0;
        sum.count = max_u64(sum.count, h->count);
    }
    return sum;
}

bool
forwarded_is_holder(const struct state *s, const struct queue *q)
{
    const struct tree_node *n = tree_last(&q->messages);
    for (uint32_t i = 0; n != NULL && i < EXAMINED_MAX; n = tree_prev(n), i++) {
        q->state->work_steps += WORK_VISIT_STEPS;
        if (forwarded_is_failure(CONTAINER_OF(n, struct message, in_ids)))
            return true;
    }
    /* The messages on disk are unknown, so the bindings decide. */
    return q->counts.paged > q->counts.paged_dead && !forwarded_is_work_queue(q) &&
           forwarded_is_last_stop(s, q);
}
