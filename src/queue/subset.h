/* Lists the queues that have a rare property, so that no loop must search all queues for them.
 *
 * An operation that can give a queue such a property calls subset_add(). A queue that has lost it
 * may stay linked until an iteration passes it. The subsets are not replicated, and their order
 * differs between nodes. */
#ifndef HF_QUEUE_SUBSET_H
#define HF_QUEUE_SUBSET_H

#include <stdbool.h>

struct queue;
struct state;

enum subset {
    SUBSET_SESSIONS,
    SUBSET_PRODUCERS,
    SUBSET_MOVING,   /* The queues that are part of a move to another cluster. */
    SUBSET_VOLATILE, /* The queues with durability-0 messages, or with unlogged counts of them. */
    SUBSET_ARCHIVES, /* The topics with segments. */
    SUBSET_BACKLOGS, /* The queues with paged-out messages. */
    SUBSETS
};

/* Visits the members. The body must neither delete q nor iterate over the same subset. */
#define SUBSET_FOREACH(q, s, subset)                                                               \
    for (struct queue *q = subset_next(s, subset, NULL); q != NULL; q = subset_next(s, subset, q))

/* Links q into the subset, unless it is already linked or is not in a state. */
void subset_add(struct queue *q, enum subset subset);

/* Links or unlinks q, depending on whether it has the property. */
void subset_update(struct queue *q, enum subset subset);

/* Returns the member after `after`, or the first if `after` is NULL. Returns NULL at the end. */
struct queue *subset_next(const struct state *s, enum subset subset, const struct queue *after);

/* Makes the member q the first one. Those before it move to the end. */
void subset_rotate(struct queue *q, enum subset subset);

/* Returns true if q is linked into every subset whose property it has. */
bool subsets_are_complete(const struct queue *q);

#endif
