/* Replaces one dead letter with its successor, which is the message that is published to the
 * queue's dead-letter exchange. broker/delivery/forward.h decides when. Leader only.
 *
 * protocol/content/forwarding.h builds the successor. It is charged to the creator of the
 * dead-letter exchange (broker/lifecycle/grants.h). The successor of a message in a holding queue
 * (queue/topic/holding.h) is that message without its delay, and is still charged to its publisher.
 * Decision "forwarding" describes how far it may exceed the ordinary admission. Only the first
 * successor of a message is exempt from the rate quotas, because loops and fan-out can turn one
 * publish into any number. */
#ifndef HF_BROKER_SUCCESSOR_H
#define HF_BROKER_SUCCESSOR_H

#include "rpc/rpc.h"

struct broker;
struct message;

enum successor_verdict {
    SUCCESSOR_ADMITTED,
    SUCCESSOR_FULL,       /* A destination has no space, or earlier dead letters wait for it. */
    SUCCESSOR_WAITS,      /* A destination is moving, or the tenant or node is at a limit. */
    SUCCESSOR_PAUSED,     /* A destination is behind a throttled filter. */
    SUCCESSOR_UNROUTABLE, /* No destination can ever accept the message, but it must stay. */
    SUCCESSOR_DROPPED,    /* The message has expired or overflowed, and its route leads nowhere. */
    SUCCESSOR_NONE,       /* The message is corrupt, or an operator has dead-lettered it. */
};

struct successor {
    struct leader_queue
        *to;          /* A queue or topic. With is_by_names, it is the dead letter's queue. */
    bool is_by_names; /* If set, several routing keys name queues of `host`. */
    struct slice host;
    struct tenant *tenant;
    bool keeps_account; /* If set, the original's account is charged instead of `tenant`. */
    /* True if a consumer has failed on the message, and another queue gets it that has no consumer
     * and does not forward it after a time to live. It then counts for the notification dlq.grown. */
    bool is_unattended;
    uint64_t route; /* A hash of the destinations, for SUCCESSOR_FULL. */
    struct publish_fields publish;
};

/* Builds and routes the successor of m, which may be a copy of a paged-out dead letter. Adds no
 * record. After SUCCESSOR_ADMITTED, the caller owns ret->publish.body. is_held_cb() returns true if
 * earlier dead letters with that route are waiting. */
enum successor_verdict successor_admit(struct broker *b,
                                       const struct message *m,
                                       bool (*is_held_cb)(void *ctx, uint64_t route),
                                       void *ctx,
                                       struct successor *ret) MUST_USE;
/* Deletes the resident dead letter m and publishes its successor, in one log entry. No other publish
 * may have been admitted in between. Takes ownership of s->publish.body. */
void successor_publish(struct broker *b, struct message *m, struct successor *s);

/* A successor that successor_admit() has dropped. */
struct unrouted_successor {
    struct slice target; /* The stored name of its exchange or queue, which need not exist. */
    const struct tenant *payer;
    struct publish_fields publish;
    char name[STORED_NAME_BYTES + 1]; /* Private. */
};

/* Builds the successor of m after SUCCESSOR_DROPPED, without a route. Returns false if no deleted queue
 * can have been its destination. Otherwise the caller owns ret->publish.body. */
bool successor_build_unrouted(struct broker *b,
                              const struct message *m,
                              struct unrouted_successor *ret) MUST_USE;

/* Returns false if the dead letter m is never forwarded, because it is corrupt or an operator has
 * dead-lettered it. */
bool successor_is_wanted(const struct message *m);

#endif
