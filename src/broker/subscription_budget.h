/* Divides a memory budget among all subscriptions. A subscription's messages are never paged
 * out. When it has used its share, it falls behind its topic instead and later catches up from
 * the archive (broker/backfill.h). Leader only. */
#ifndef HF_BROKER_SUBSCRIPTION_BUDGET_H
#define HF_BROKER_SUBSCRIPTION_BUDGET_H

#include <stdint.h>

struct broker;
struct queue;

/* Returns the budget of all subscriptions in bytes, given the broker's resident_bytes and its
 * limit on all message memory. Returns 0, which means no budget, if resident_bytes is 0. */
uint64_t subscription_budget_total(uint64_t resident_bytes, uint64_t messages_max);

/* Returns how many more bytes of messages the subscription may accept before it has used
 * `quarters` quarters of its share. Returns UINT64_MAX if there is no budget or the topic has
 * no archive. The result is never 0 while the subscription has no waiting message. */
uint64_t subscription_budget_left(const struct broker *b,
                                  const struct queue *q,
                                  unsigned quarters);

#endif
