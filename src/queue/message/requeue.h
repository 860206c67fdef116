/* Declares the rules of requeue.c that the leader also needs. Its operations are in queue/ops.h. */
#ifndef HF_QUEUE_REQUEUE_H
#define HF_QUEUE_REQUEUE_H

#include "queue/model.h"

struct dead_route {
    enum dead_form {
        DEAD_IS_DELETED,
        DEAD_STAYS,       /* In the queue's own list of dead letters. */
        DEAD_TO_QUEUE,    /* To the dead-letter-queue, or to NAME.dlq of a dedicated queue. */
        DEAD_TO_EXCHANGE, /* Through the queue's own list (broker/delivery/forward.h). */
    } form;
    struct queue *queue; /* The destination if it is a queue, and otherwise NULL. */
};

/* Returns where a durable message of q goes if it fails for this reason. The first rule applies:
 *
 * 1. on-reject or on-exhausted deletes it, if the value is `discard`.
 * 2. It goes to the dead-letter queue or exchange. Only an exchange takes expired and dropped
 *    messages, which are otherwise deleted.
 * 3. If the value is `auto` and no destination was ever named, the creator's convention applies. A
 *    declared queue, or one with METADATA_DROPS_REJECTED, deletes a rejected message. A queue with
 *    a non-negative METADATA_DELIVERY_LIMIT deletes an exhausted one, except at max-deliveries=auto.
 * 4. It stays. */
struct dead_route queue_dead_route(const struct queue *q, enum dead_reason reason);

/* Returns the longest back-off of q, which is retry-delay-max-secs or a longer retry-delay-secs. */
uint64_t queue_max_back_off_secs(const struct queue *q);

/* Returns true if m's queue has exhaust-on=delivery and its dead-letter queue is too full for m.
 * max-deliveries then does not apply to m, because SQS cannot see a queue's own dead letters. The
 * result is the same on all nodes, and paging does not affect it. */
bool message_lacks_dead_space(const struct message *m);

/* Returns true if m is leased, and an earlier message with the same ordered key has failed or
 * is not yet deleted. The delivery of m then uses no attempt, and must not be excused as well. */
bool message_is_blocked(const struct message *m);

/* Returns how a ledger counts a message that is deleted instead of becoming such a dead letter. */
enum removal_reason removal_of_death(enum dead_reason reason);

#endif
