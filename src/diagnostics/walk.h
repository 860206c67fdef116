/* Iterates over the resident messages or dead letters of a queue in id order.
 *
 * The dead letters of a subscription are in two trees, its own and the message tree
 * of NAME.dlq, which the iterator merges. The state must not change during an
 * iteration. */
#ifndef HF_DIAGNOSTICS_WALK_H
#define HF_DIAGNOSTICS_WALK_H

#include "queue/state.h"

struct walk {
    const struct tree_node *next[2];
    bool is_backward;
};

/* Returns an iterator over the messages that are not dead letters, oldest first. */
struct walk walk_live(const struct queue *q);

/* Returns an iterator over the dead letters, newest first. */
struct walk walk_dead_backward(const struct state *s, const struct queue *q);
/* Returns the next message, or NULL at the end. */
const struct message *walk_next(struct walk *walk);

#endif
