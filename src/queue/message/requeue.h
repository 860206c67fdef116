/* Declares the rule of requeue.c that the leader also needs. Its operations are in queue/ops.h. */
#ifndef HF_QUEUE_REQUEUE_H
#define HF_QUEUE_REQUEUE_H

#include "queue/model.h"

/* Returns true if m's queue has exhaust-on=delivery and its dead-letter queue is too full for m.
 * max-deliveries then does not apply to m, because SQS cannot see a queue's own dead letters. The
 * result is the same on all nodes, and paging does not affect it. */
bool message_lacks_dead_space(const struct message *m);

#endif
