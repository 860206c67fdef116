/* Gives access to the leader state of the queues. broker/lifecycle/queue_lifecycle.h defines its
 * three states, which are unstarted, active and idle. */
#ifndef HF_BROKER_LEADER_QUEUE_H
#define HF_BROKER_LEADER_QUEUE_H

#include "broker/core/timer.h"
#include "queue/state.h"

struct broker;
struct leader_queue;

/* The broker's state for this module. */
struct leader_queues {
    struct list active;
    uint64_t lead_ms;    /* The cluster time at which this leadership began. */
    uint64_t skipped_ms; /* The sum of the jumps of cluster time. */
    struct timer pass;   /* Set while a pass over all queues is unfinished. */
    struct queue *next;  /* The next queue of that pass, or NULL. */
    bool needs_pass;     /* True if another pass must follow. */
};

/* Visits the active queues, including those that the body activates. The body must not free lq. */
#define ACTIVE_FOREACH(lq, b)                                                                      \
    for (struct leader_queue *lq = leader_queue_next(b, NULL); lq != NULL;                         \
         lq = leader_queue_next(b, lq))

/* Returns the active queue after `after`, or the first if that is NULL. Returns NULL at the end. */
struct leader_queue *leader_queue_next(const struct broker *b, const struct leader_queue *after);

/* Returns the leader state, or NULL if the queue is unstarted. Changes nothing. */
struct leader_queue *leader_queue_peek(const struct queue *q);

/* Finds a queue by name and stores it in *ret_queue. Returns ST_NOTLEADER if this node
 * is not the leader, or ST_NOTFOUND if there is no such queue. */
enum status
leader_queue_find(const struct broker *b, struct slice name, struct queue **ret_queue) MUST_USE;

/* Logs the counts of the failed deliveries and of the durability-0 messages that have left the queue
 * since the last call, if there are any (queue/message/ledger.h). Also counts `lost` messages that
 * are still in the queue. */
void leader_queue_replicate_ledger(struct broker *b, struct leader_queue *lq, uint64_t lost);

#endif
