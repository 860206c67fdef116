/* Checks the permissions for a route, and finds the routes of an access key
 * (decision "route permissions"). Leader only, core thread only.
 *
 * A route moves messages without a client. It is a subscription, which includes all bindings between
 * two ends, or a target, which is a dead-letter queue, a dead-letter exchange or an alternate exchange.
 * Its permissions are checked when it is created or changed, and never when a message takes it.
 *
 * Each route stores its creator, which is the id of the last permitted key that has created, changed or
 * repeated it. The id is empty for the control socket. It serves only reports and quotas.
 * The target of a policy has no creator, and outlives every key. */
#ifndef HF_BROKER_GRANTS_H
#define HF_BROKER_GRANTS_H

#include "queue/topic/subscription.h"
#include "rpc/access.h"

struct broker;

/* What a key may do with a route. Each level includes the lower ones. */
enum grant_level {
    GRANT_NONE,
    GRANT_REPEAT, /* The key reads both ends, but must not open a new way into the destination. */
    GRANT_CREATE,
};

/* Returns the id of the current actor's access key, or an empty slice. It borrows from the actor. */
struct slice grants_creator(const struct broker *b);

/* Returns what the current actor may do with a binding. Both names are stored ones, and need not
 * exist. An exchange needs lower permissions than an ordinary topic, whose publishers a full queue
 * would block. */
enum grant_level grants_of_binding(struct broker *b, const char *topic, const char *destination);
/* Returns false if the metadata of a new queue or topic names a dead-letter exchange or an alternate
 * exchange that the current actor may not use. */
bool grants_allow_forwarding(struct broker *b, struct slice name, struct slice map);

/* Works like grants_of_binding() for an access key. */
enum grant_level grants_key_of_binding(const struct state *s,
                                       const struct access_key *key,
                                       const char *from,
                                       const char *to);
/* Returns a static text such as "dead-letter exchange", or NULL if q has no target. */
const char *grants_target_kind(const struct queue *q);
/* Returns true if the key could give q the target that it has. */
bool grants_key_allows_target(const struct state *s,
                              const struct access_key *key,
                              const struct queue *q);
/* Removes the target of q. The messages that fail afterwards stay in the queue, unless it was set to
 * discard them. */
void grants_remove_target(struct broker *b, const struct queue *q);

/* Makes the current actor the creator of the target of q, which that actor has just set or removed. */
void grants_record_target(struct broker *b, const struct queue *q);
/* Makes the current actor the creator of a route that it has repeated, if it has the permissions. */
void grants_repeat_target(struct broker *b, const struct queue *q);
/* Works like grants_repeat_target() for a subscription. `sub` stays valid. */
void grants_repeat_binding(struct broker *b, const struct subscription *sub);

#define GRANTS_LISTED_MAX 100

/* A route or a schedule that a search has found. */
struct dependent {
    const char *kind; /* A static text such as "subscription". */
    char source[STORED_NAME_BYTES + 1];
    char destination[STORED_NAME_BYTES + 1];
    bool is_schedule; /* If set, `source` is the name of the schedule. */
    bool is_removed;
};

/* A search for the routes and schedules for which a change of their key takes away a permission. */
struct grants_search {
    /* Both have the key's id. If `before` is exempt from quotas, it counts as having all permissions. */
    struct access_key before;
    struct access_key after;
    bool removes;    /* If set, the search removes each route whose ends are not being moved. */
    bool lists_rest; /* If set, it reports the routes that remain, and the schedules. */
    uint64_t next;   /* The number of the queue at which it continues, or 0. */
    /* If that is a topic, the destination of the subscription at which it continues, or empty. */
    char next_destination[STORED_NAME_BYTES + 1];
    uint64_t removed, kept, schedules;
    uint32_t listed_count;
    struct dependent listed[GRANTS_LISTED_MAX];
};

/* Searches for one turn, and adds to the results. Returns true if it has visited all queues. Each
 * removal is audited as an action of the current actor. */
bool grants_search_step(struct broker *b, struct grants_search *search) MUST_USE;

#endif
