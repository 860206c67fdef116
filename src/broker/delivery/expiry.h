/* Removes single messages that have expired, exceed a length limit or are out of attempts.
 * broker/lifecycle/expiry_step.h removes expired data in bulk. Leader only. */
#ifndef HF_BROKER_EXPIRY_H
#define HF_BROKER_EXPIRY_H

#include "broker/delivery/trim.h"
#include "queue/message/requeue.h"

struct broker;
struct leader_queue;

/* Returns true if the oldest message is past the retention period and awaits bulk
 * removal. The queue delivers nothing while that is the case. */
bool expiry_is_due(const struct broker *b, const struct leader_queue *lq);
/* Removes a message for which message_is_expired() is true, and schedules a
 * dispatch. If its time to live has ended and queue_forwards(), it becomes a dead letter. */
void expiry_remove(struct broker *b, struct leader_queue *lq, struct message *m);
/* Works like expiry_remove() for a waiting message that exceeds a length limit. */
void expiry_drop(struct broker *b, struct leader_queue *lq, struct message *m);

/* Returns true if a waiting message must be removed instead of being delivered. */
static inline bool
expiry_is_undeliverable(const struct message *m, uint64_t now_ms)
{
    return (message_is_expired(m, now_ms) && !trim_spares(m, now_ms)) ||
           (message_is_exhausted(m) && !message_lacks_dead_space(m));
}

/* Deletes an undeliverable message if it has expired, and otherwise applies the queue's
 * on-exhausted to it. Schedules a dispatch. m may be freed. */
void expiry_remove_undeliverable(struct broker *b, struct leader_queue *lq, struct message *m);
/* Returns the next message to add to a RECEIVE reply, or NULL if none is ready. `last`
 * is the message that was added before, or NULL. Undeliverable messages that are found on the
 * way are removed. If that ends the current turn (broker/core/work.h), returns
 * NULL and leaves the rest to a scheduled dispatch. */
struct message *
expiry_next_ready(struct broker *b, struct leader_queue *lq, const struct message *last);

/* Returns true if the message at the tree node n, which may be NULL, is past its retention.
 *
 * Ids follow the order of acceptance, so the expired messages normally come first and one record
 * can remove them all. That range ends at a message whose retention has started later. The expired
 * messages behind it are removed individually. */
bool expiry_is_past_retention(const struct broker *b, const struct tree_node *n);

#endif
