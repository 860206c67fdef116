/* Records the events that can end the lifetime of a queue or topic, and finds its owner.
 * broker/lifecycle/temporary.h has the rules, and deletes the queue. Core thread of the leader
 * only. */
#ifndef HF_BROKER_LIFETIME_H
#define HF_BROKER_LIFETIME_H

#include "rpc/rpc.h"

struct broker;
struct leader_queue;
struct queue;

struct lifetime {
    struct leader_queue *lq;
    struct list_node in_owner; /* The node in connection_queues(). */
    uint64_t used_mono_ms;
    uint64_t ended_ms; /* When the queue began to wait only for its forwarding, or 0. */
    bool is_forwarded; /* True once the messages that were dead or expired by then have left. */
    bool was_held; /* True if a message in flight has kept the queue in use at the last check. */
    bool is_owner_closed;
};

/* Returns true if `name` is the stored name of a temporary queue or topic that belongs to the
 * connection that has sent `from`. */
bool lifetime_is_owner(struct broker *b, struct slice name, const struct rpc_msg *from);
/* Returns true if q, which may be NULL, is exclusive to another connection than that of `from`. */
bool lifetime_is_locked(struct broker *b, const struct queue *q, const struct rpc_msg *from);

/* Reports that a consumer has begun. May add a record. */
void lifetime_note_consumer(struct broker *b, struct leader_queue *lq);

/* Reports an operator's work, a declaration, a request for one message, or the end of a consumer.
 * Never frees lq. */
void lifetime_note_use(struct broker *b, struct leader_queue *lq);
/* Reports the end of the registration that has this result of connection_queues(). is_final is true
 * if the connection has closed, and so cannot be reattached. */
void lifetime_release(struct broker *b, struct list *queues, bool is_final);
/* Frees lq->lifetime. */
void lifetime_queue_fini(struct leader_queue *lq);

/* Returns true if the queue has a limited lifetime. */
bool lifetime_is_limited(const struct queue *q);

/* Returns true if q was declared as temporary, so that its drops by these rules are no loss. `rules`
 * has a bit for each enum drop_rule. Also works on a follower. */
bool lifetime_expects_drops(const struct queue *q, unsigned rules);

/* Schedules a check of the queue's lifetime for the next iteration, if that lifetime is limited.
 * The check of a delayed exchange also creates its holding queue if that is missing. */
void lifetime_check_soon(struct broker *b, struct leader_queue *lq);

/* Stores a numeric attribute of the metadata of q. Returns false, and stores 0, if q does not
 * have it. */
bool lifetime_attribute(const struct queue *q, const char *name, uint64_t *ret_value);

/* Returns true if q is transient, and its metadata has this attribute. */
bool lifetime_has_flag(const struct queue *q, const char *name);

/* Restarts the time without a use, and ends the wait for forwarding. */
void lifetime_renew(const struct broker *b, struct lifetime *lifetime);

#endif
