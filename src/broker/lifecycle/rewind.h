/* Rewinds subscriptions. A rewind moves a subscription's cursor back to a time in the archive, and
 * the ordinary catch-up (broker/topic/backfill.h) then delivers the messages from there. Unlike
 * during a replay task, new messages therefore arrive after the replayed ones. If the rewind has an
 * end time, the subscription pauses there. Leader only. */
#ifndef HF_BROKER_REWIND_H
#define HF_BROKER_REWIND_H

#include "queue/topic/subscription.h"
#include "rpc/error.h"

struct broker;

/* Checks that the subscription of the named queue, which need not exist yet, may be rewound to
 * from_ms. Returns 0, FAILURE_RANGE if the archive does not contain that time, or an error of
 * trim_check_keeps() or task_admit_replay(). */
enum failure rewind_check(const struct broker *b,
                          const struct queue *topic,
                          struct slice queue,
                          uint64_t from_ms) MUST_USE;

/* Starts a rewind that rewind_check() has accepted, which replaces any earlier one. until_ms is the
 * end time, or 0. A subscription that an operator has paused stays paused. */
void
rewind_start(struct broker *b, const struct subscription *sub, uint64_t from_ms, uint64_t until_ms);

/* Skips the messages that remain to be replayed, and removes the end time. */
void rewind_cancel(struct broker *b, const struct subscription *sub);

/* Pauses a subscription that has reached its end time, which frees its catch-up state. */
void rewind_end(struct broker *b, const struct subscription *sub);

#endif
