/* Remembers the earlier values of a queue's message-ttl-ms, so that a policy does not shorten the
 * life of older messages (decision "earlier times to live").
 *
 * Each change ends a period. A message belongs to the period in which it entered the queue. If the queue
 * has a dead-letter exchange, the time to live of that period applies, so a delay queue forwards the
 * message on time. Otherwise the longer of that and the current one applies.
 *
 * The periods are the attribute METADATA_EARLIER_TTL, as "END:TTL" in milliseconds, oldest first
 * and separated by spaces. Snapshots, backups and moves thus include them. Core thread only. */
#ifndef HF_QUEUE_EARLIER_TTL_H
#define HF_QUEUE_EARLIER_TTL_H

#include "queue/model.h"

struct backlog_segment;

/* Returns the end of the last period in a queue's metadata, or 0 if there is none. */
uint64_t earlier_ttl_until_ms(struct slice map);

/* Returns true if messages of q may live longer than the time to live of their period, because the
 * current one is longer. A shorter one takes that time from them again. */
bool earlier_ttl_is_extended(const struct queue *q);

/* Ends the current period of q at now_ms, and stores the periods in `map`, which q is about to get
 * together with the time to live ttl_ms. If q has no message that could wait, removes them instead. */
void earlier_ttl_add(const struct queue *q, uint64_t ttl_ms, uint64_t now_ms, struct bytes *map);

/* Moves the periods in `map` shift_ms later, as an import does with the times of its messages. */
void earlier_ttl_shift(struct bytes *map, uint64_t shift_ms);

/* Return a time before which message-ttl-ms does not end for the first message of g, and a time by
 * which it has ended for all messages of g. Each can be UINT64_MAX. An older message can expire later
 * than a newer one, so both depend on all periods that g spans. */
uint64_t earlier_ttl_front_end_ms(const struct queue *q, const struct backlog_segment *g);
uint64_t earlier_ttl_last_end_ms(const struct queue *q, const struct backlog_segment *g);

#endif
