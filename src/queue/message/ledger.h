/* Keeps the ledger of each queue, which counts the messages that have entered the queue, and those
 * that have left it by reason. At all times:
 *
 *     entered = the sum of removed[] + the messages that the queue holds
 *
 * message_move() counts every resident message that enters or leaves a queue. Paging does not
 * count, because the queue still holds the message. A message that leaves without being resident
 * is counted with ledger_add().
 *
 * q->ledger is replicated. Followers do not see durability-0 messages, so those are counted in
 * q->volatile_ledger, and the leader periodically transfers its removals to q->ledger with a
 * LEDGER_ADD record. The equation holds for each of the two. */
#ifndef HF_QUEUE_LEDGER_H
#define HF_QUEUE_LEDGER_H

#include "queue/state.h"

/* Returns the name of a reason in commands and metrics. */
const char *removal_reason_name(enum removal_reason reason);

/* Returns the number of messages of any durability that have left q for this reason. */
static inline uint64_t
ledger_removed(const struct queue *q, enum removal_reason reason)
{
    return q->ledger.removed[reason] + q->volatile_ledger.removed[reason];
}

/* Returns the sum of the removals for all reasons. */
uint64_t ledger_sum(const uint64_t removed[REMOVAL_REASONS]);

/* Returns true if the equation holds for q. */
bool ledger_is_balanced(const struct queue *q);

/* Takes the removals out of q->volatile_ledger, and returns them as the fields of the LEDGER_ADD
 * record that the caller must apply. */
struct record_ledger ledger_take_volatile(struct queue *q);

/* --- Internal to src/queue --- */

/* Adds each counter of `change` to q->ledger. This is a state operation. */
void ledger_add(struct state *s, struct queue *q, const struct ledger *change);

/* Applies a LEDGER_ADD record. */
void ledger_apply(struct state *s, struct queue *q, const struct record_ledger *fields);

/* Appends the counts of removals. */
void ledger_removed_put(struct bytes *out, const uint64_t removed[REMOVAL_REASONS]);

/* Decodes the output of ledger_removed_put(). Sets r->bad if it is truncated. */
void ledger_removed_get(struct reader *r, uint64_t ret_removed[REMOVAL_REASONS]);

#endif
