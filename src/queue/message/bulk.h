/* Implements bulk operations, in which one record redrives or purges many messages.
 *
 * The record contains a selection rule instead of a list of messages: an id range, a
 * set of states and an optional message key. For dead letters, the rule can also
 * select by reason and time. The record therefore stays small, and every node
 * selects the same messages because it has the same state that the leader had.
 *
 * The record also contains the expected count, and a node that finds a different
 * count stops. Bulk records skip durability-0 messages, which the leader removes
 * separately. */
#ifndef HF_QUEUE_BULK_H
#define HF_QUEUE_BULK_H

#include "queue/state.h"

#define BULK_STATE_WAITING   (1u << MESSAGE_WAITING)
/* Selects both unacknowledged and leased messages. */
#define BULK_STATE_IN_FLIGHT (1u << MESSAGE_UNACKED)
#define BULK_STATE_DEAD      (1u << MESSAGE_DEAD)

struct bulk_iterator {
    const struct record_bulk *fields;
    struct tree_node *next;
};

/* Starts an iteration at the id fields->first. Borrows fields until the iteration
 * ends. */
void
bulk_begin(struct bulk_iterator *bulk, const struct queue *q, const struct record_bulk *fields);
/* Returns the next matching message of any durability in id order, or NULL after the id
 * fields->last. The caller may move or remove the returned message. */
struct message *bulk_next(struct bulk_iterator *bulk);

/* Returns true if the message matches the selection rule in `fields`. Does not check
 * the id range. */
bool bulk_matches(const struct record_bulk *fields, const struct message *m);

/* Applies a REDRIVE record, which requeues the matching dead letters in id order.
 * That includes a message whose body became corrupt after the record was logged. */
void
queue_redrive(struct state *s, struct queue *q, const struct record_bulk *fields, uint64_t now_ms);

/* Applies a PURGE record, which removes the matching durable messages. */
void queue_purge(struct state *s, struct queue *q, const struct record_bulk *fields);

/* Works like message_remove() for a message that a PURGE record selects. If the purge is final, the
 * message's outcomes lose their texts too (queue/message/outcomes.h). */
void message_purge(struct state *s, struct message *m, enum removal_reason reason);

#endif
