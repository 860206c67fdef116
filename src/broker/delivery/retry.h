/* Decides when a message that its consumer has failed to process is delivered again, and whether
 * the delivery uses up an attempt. holdfast-retries(7) states the rules for users.
 *
 * max-deliveries is the only limit. A number applies to every consumer (queue_delivery_limit()).
 * MAX_DELIVERIES_AUTO allows LIMIT_AUTO_FAILURES failures to the consumers whose policy has
 * counts_retries, and does not limit the others. queue/message/requeue.c applies both. */
#ifndef HF_BROKER_RETRY_H
#define HF_BROKER_RETRY_H

#include "queue/state.h"
#include "rpc/rpc.h"

struct broker;

/* Replaces max-deliveries=auto with 5 in the settings of a new queue whose specification demands a
 * limit in every protocol. The result is an ordinary value. */
void retry_set_default_limit(uint64_t *settings);

/* Requeues or dead-letters an unacked message whose outcome is OUTCOME_RELEASE or OUTCOME_FAILED.
 * Returns the batch that the reply must wait for. m may be freed. */
uint64_t retry_message(struct broker *b, struct message *m, const struct settle_fields *settle);

/* Requeues an unacked message whose outcome is OUTCOME_INTERRUPTED at its old position. The next
 * consumer sees a higher delivery count. The delivery uses up an attempt only on a link, where this
 * outcome means that the client was lost. Returns the batch that the reply must wait for. */
uint64_t retry_interrupted(struct broker *b, struct message *m);

#endif
