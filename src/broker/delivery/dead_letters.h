/* Finds dead letters for admin commands. They are stored in three forms:
 *
 * - An ordinary queue stores its own dead letters.
 * - A dedicated queue (queue/topic/subscription.h) moves them to NAME.dlq, which it owns.
 * - The setting dead-letter-queue moves them to a shared dead-letter queue. That queue has its
 *   own permissions and can contain other messages, so only a scan can count them.
 *
 * In the last two forms, messages that cannot move, such as those with corrupt bodies,
 * remain dead letters in their own queue. */
#ifndef HF_BROKER_DEAD_LETTERS_H
#define HF_BROKER_DEAD_LETTERS_H

#include "queue/state.h"

/* Returns the dead-letter queue of q, or NULL if q is not a dedicated queue. */
struct queue *dead_letters_queue(const struct state *s, const struct queue *q);

/* Returns the shared dead-letter queue of q, or NULL if it has none. */
struct queue *dead_letters_shared_queue(const struct state *s, const struct queue *q);

/* Returns true if m, which is in q or in its dead-letter queue, is a dead letter of q. */
bool dead_letters_include(const struct queue *q, const struct message *m);

/* Returns true if q stores messages as the dead-letter queue of other queues, and has no dead
 * letters of its own. A dlq command on q would then find nothing, which is misleading. */
bool dead_letters_are_foreign(const struct state *s, const struct queue *q);

/* If the shared dead-letter queue of q has messages, appends `prefix` and a hint on how to recover
 * those of a deleted source, and returns true. A dead letter identifies its source by number, so it
 * does not belong to a restored or new queue of the same name. */
bool dead_letters_put_orphan_hint(const struct state *s,
                                  const struct queue *q,
                                  const char *prefix,
                                  struct bytes *out);

/* Returns the number of dead letters of q, including those in its NAME.dlq. */
uint64_t dead_letters_count(const struct state *s, const struct queue *q);
/* Returns the dead letter with this id if it is in memory, and otherwise NULL. If q is
 * a dedicated queue, also searches its dead-letter queue, NAME.dlq. Use scan_find() to
 * include dead letters that are paged out to disk. */
struct message *
dead_letters_find(const struct state *s, const struct queue *q, const struct uuid *id);

#endif
