/* Divides a memory budget among all dedicated queues (queue/topic/subscription.h), whose messages
 * are never paged out. When such a queue has used its share, its subscriptions fall behind their
 * topics instead and later catch up from the archives (broker/topic/backfill.h). Leader only. */
#ifndef HF_BROKER_SUBSCRIPTION_BUDGET_H
#define HF_BROKER_SUBSCRIPTION_BUDGET_H

#include <stdbool.h>
#include <stdint.h>

struct broker;
struct subscription;

/* Returns the budget of all dedicated queues in bytes, given the broker's resident_bytes and its
 * limit on all message memory. Returns 0, which means no budget, if resident_bytes is 0. */
uint64_t subscription_budget_total(uint64_t resident_bytes, uint64_t messages_max);

/* Returns true if the subscription's queue, which must exist, has a session, a message in flight or
 * a recent receive request. */
bool subscription_has_consumers(const struct broker *b, const struct subscription *sub);

/* Returns how many more bytes of messages the subscription's dedicated queue may accept
 * before it has used the fraction quarters/4 of its share of the budget. Returns
 * UINT64_MAX if there is no budget or the topic has no archive. A queue that has consumers and no
 * waiting messages always gets a result above 0. */
uint64_t
subscription_budget_left(const struct broker *b, const struct subscription *sub, unsigned quarters);

/* Returns true if the subscription cannot catch up although a consumer is idle, because the budget
 * and its reserve are used up, mostly by other queues. The subscription's queue must exist.
 * Returns false on a follower. */
bool subscription_budget_is_held_by_others(const struct broker *b, const struct subscription *sub);

#endif
