/* Walk: the messages of a queue, or its dead letters, in the order of their ids. The dead
 * letters of a subscription are in two trees: its own, and that of NAME.dlq. The state
 * must not change during a walk. */
#ifndef HF_DIAGNOSTICS_WALK_H
#define HF_DIAGNOSTICS_WALK_H

#include "queue/state.h"

struct walk {
    const struct tree_node *next[2];
    bool is_backward;
};

/* The oldest first. after: the id before the first; NULL: all. */
struct walk walk_live(const struct queue *q, const struct uuid *after);
struct walk
walk_dead(const struct state *s, const struct queue *q, const struct uuid *after);
/* The newest first. */
struct walk walk_dead_backward(const struct state *s, const struct queue *q);
/* NULL: there are no more. */
const struct message *walk_next(struct walk *walk);

#endif
