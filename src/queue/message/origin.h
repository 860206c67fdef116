/* Reads where a forwarded dead letter came from (decision "forwarding").
 *
 * A dead-letter exchange publishes a new message, whose block (encoding/dead_origin.h) names its
 * origin, which is the queue that has forwarded it. No client can write that part of the block, so
 * a forged header x-death has no origin. The origin is a stored name, which includes the virtual
 * host and survives a restore.
 *
 * A message that an operator has brought back to its origin is "returned". Its stored bytes do not
 * change, but it is delivered and forwarded with the exchange and routing key from x-death. */
#ifndef HF_QUEUE_MESSAGE_ORIGIN_H
#define HF_QUEUE_MESSAGE_ORIGIN_H

#include "encoding/dead_origin.h"
#include "queue/state.h"

/* Returns the origin of a forwarded dead letter. A message has none while it is in its origin, and
 * after a later queue has dead-lettered it. O(1). */
struct dead_origin origin_of(const struct message *m);
/* Returns true if m has an origin, and `name` is that origin or is empty. */
bool origin_matches(const struct message *m, struct slice name);
/* Returns the queue that origin_of() names, or NULL if it does not exist in this cluster. */
struct queue *origin_queue(const struct message *m);
/* Returns true if m is a returned message. */
bool origin_is_returned(const struct message *m);

/* Returns the queue that a dead letter's source_queue stands for, or NULL. If that queue was deleted,
 * this is the one that an undo has created in its place, for as long as the deletion's bin exists. */
struct queue *origin_source_queue(const struct state *s, uint64_t number);

#endif
