/* Iterates over resident messages in one of the three indexes that the pager uses. */
#ifndef HF_BROKER_RESIDENT_WALK_H
#define HF_BROKER_RESIDENT_WALK_H

#include "queue/message/keys.h"

enum walk_index {
    WALK_WAITING, /* q->waiting. */
    WALK_IDS,     /* q->messages or q->dead. */
    WALK_KEY,     /* The result of keys_members(). */
};

struct resident_walk {
    enum walk_index index;
    const struct tree_node *node; /* The current position, or NULL at the end. */
};

/* Returns the message at the current position, or NULL at the end. */
static inline struct message *
resident_walk_message(const struct resident_walk *walk)
{
    if (walk->node == NULL)
        return NULL;
    if (walk->index == WALK_KEY)
        return keys_member_message(walk->node);
    return walk->index == WALK_IDS ? CONTAINER_OF(walk->node, struct message, in_ids)
                                   : CONTAINER_OF(walk->node, struct message, in_waiting);
}

/* Returns a walk through q->waiting that starts at m, which may be NULL. */
static inline struct resident_walk
resident_walk_waiting(const struct message *m)
{
    return (struct resident_walk){WALK_WAITING, m == NULL ? NULL : &m->in_waiting};
}

#endif
