/* Lists the messages of the world, so that two runs of a script can be compared. */
#ifndef HF_TESTS_MODEL_OBSERVER_H
#define HF_TESTS_MODEL_OBSERVER_H

#include <stdbool.h>
#include <stdint.h>

/* Receives a message. `state` is 0 if it is waiting, 1 if it is in flight and 2 if it is dead.
 * ready_ms is 0 unless it is waiting, and expires_ms is UINT64_MAX if it does not expire. */
typedef void observer_list_cb(void *ctx,
                              const char *queue,
                              unsigned serial,
                              int state,
                              uint64_t ready_ms,
                              uint64_t expires_ms);

/* Calls `cb` for each of the leader's messages, in the order of queue names and serial numbers. */
void observer_list(observer_list_cb *cb, void *ctx);

/* Returns the priority level with which a copy (see observation.copy) has arrived in its queue. It
 * depends on max-priority at the time and place of the publish. */
unsigned observer_level_of(unsigned copy);

/* Returns true if the queue exists, and its key-mode is not `none`. */
bool observer_uses_keys(const char *queue);

/* Returns true if a leader has paged in messages of the queue at since_ms or later. */
bool observer_has_paged_in(const char *queue, uint64_t since_ms);

#endif
