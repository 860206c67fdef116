/* Decides when a message that its consumer has failed to process is delivered again, and whether
 * the failure uses up an attempt.
 *
 * Subscriptions and automatically created queues get a max-deliveries that nobody has chosen, so
 * that they limit the consumers of every protocol. exhaust-on=auto marks such a default limit:
 *
 * - If max-failures is set explicitly, the limit takes the same value.
 * - If max-deliveries is set explicitly, the mark is removed.
 * - During the first minutes in which all deliveries fail (broker/delivery/failures.h), the limit
 *   does not apply to the retries that use the queue's back-off.
 * - The limit does not apply to a consumer whose policy has ignores_defaults. */
#ifndef HF_BROKER_RETRY_H
#define HF_BROKER_RETRY_H

#include "queue/state.h"
#include "rpc/rpc.h"

struct broker;

/* Adds the default limit to the settings of a new queue, unless they have a max-deliveries. */
void retry_set_default_limit(uint64_t *settings);

/* Adds to the explicit settings in `set` the changes that they cause in a default limit. `settings`
 * has the values before the change. If is_new is true, all of those values are defaults. */
void
retry_complete_settings(struct record_settings_set *set, const uint64_t *settings, bool is_new);

/* Requeues or dead-letters an unacked message whose outcome is OUTCOME_RELEASE or OUTCOME_FAILED.
 * Returns the batch that the reply must wait for. m may be freed. */
uint64_t retry_message(struct broker *b, struct message *m, const struct settle_fields *settle);

/* Returns true if the queue has a max-deliveries that is not merely a default. */
bool retry_has_explicit_limit(const struct queue *q);

#endif
