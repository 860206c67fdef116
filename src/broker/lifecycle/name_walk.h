/* Walks over the names that a list request may return, in sorted order (decision "admin port").
 *
 * The rules of an access key cover a few ranges of names. A walk searches for the start of the next
 * range instead of examining the names in between, so its cost does not depend on the number of
 * hidden names. Each other host divides a range of the default host. A walk charges its own work.
 * Core thread only. */
#ifndef HF_BROKER_NAME_WALK_H
#define HF_BROKER_NAME_WALK_H

#include "queue/state.h"
#include "rpc/access.h"

struct broker;

enum name_index {
    NAMES_OF_QUEUES,          /* Queues and topics, by stored name. */
    NAMES_OF_DEAD_SOURCES,    /* The queues whose dead-letter queue is dead_target. */
    NAMES_OF_TASK_QUEUES,     /* The queues that have tasks. */
    NAMES_OF_SCHEDULE_QUEUES, /* The queues and topics that have schedules. */
    NAMES_OF_SUBSCRIPTIONS,   /* Subscriptions, by the name of their queue. */
    NAMES_OF_KEYS,
};

/* A part orders the entries that have the same name. The part of a subscription is its topic's
 * number. All other entries have this part. */
#define NAME_LAST_PART UINT64_MAX

struct name_entry {
    struct slice name;
    uint64_t part;
    union {
        const struct queue *queue;
        const struct subscription *subscription;
        const struct stored_access *key;
    };
};

struct name_walk {
    const struct broker *broker;
    enum name_index index;
    uint64_t dead_target;
    struct slice prefix;
    /* If viewer is not NULL, the walk omits the names for which no rule of that key has one of the
     * permissions. It does not omit a NAME.dlq that a rule covers only with consume. */
    const struct access_key *viewer;
    uint8_t permissions;
    bool omits_topics;
    bool omits_reserved;
    const struct slice *only_host; /* Unless it is NULL, the walk omits the other virtual hosts. */
    /* The current entry. Before the first step, the caller may set the name and the part after
     * which the walk starts. */
    struct name_entry at;
    const struct tree_node *node; /* Private. */
};

/* Advances w->at to the next entry. Returns false if there is none, which ends the walk. The state
 * must not change during a walk. */
bool name_walk_next(struct name_walk *w) MUST_USE;

/* Returns true if the name begins with the prefix. */
bool name_has_prefix(struct slice name, struct slice prefix);

#endif
