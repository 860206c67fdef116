/* Keeps a JMS subscriber from blocking a topic that has no archive. Leader only, core thread only.
 *
 * A JMS subscriber needs only the consume permission, so the publishers must not depend on it. If
 * it is full, it falls behind as it would on a topic with an archive. The topic then archives its
 * messages until all subscribers have caught up. That temporary archive is the topic's spool.
 *
 * A subscriber that still reads never loses a message for lack of space: publishes are rejected
 * instead (broker/tenant/disk_space.h). The segments that only other subscribers need are
 * abandoned. Those of all topics share a quarter of the disk. Beyond that, their subscribers miss
 * the oldest messages, which are counted and reported (broker/topic/backfill.h).
 *
 * Any other subscription uses the spool from a pause until it has caught up, and is not abandoned
 * while its queue exists. An exchange has no spool, because its bindings cannot be paused. */
#ifndef HF_BROKER_SPOOL_H
#define HF_BROKER_SPOOL_H

#include "base/reserved_name.h"
#include "queue/model.h"
#include "queue/topic/subscription.h"

struct broker;

/* Returns true if the subscription uses the spool when its queue is full. A temporary topic has
 * no spool, because it belongs to the connection of its subscribers. */
static inline bool
spool_serves(const struct subscription *sub)
{
    return sub->topic->settings[SETTING_ARCHIVE_MAX_BYTES] == 0 && sub->is_subscriber &&
           sub->topic->purpose == PURPOSE_ORDINARY;
}

/* Returns true if a subscriber that the spool serves must use it because of the size of its
 * queue. The spool stores a message once for all subscribers. A subscriber with a waiting
 * consumer is exempt, so that delayed messages and dead letters cannot stop it. */
bool spool_replaces_backlog(const struct broker *b, const struct subscription *sub);

/* Returns the first archive position that a subscription has yet to read from the spool, or
 * TOPIC_NOT_NEEDED. */
uint64_t spool_needed_from(const struct queue *topic);

/* Returns the current size limit of the topic's archive or spool. Returns 0 if new messages
 * need not be archived. */
uint64_t spool_archive_max_bytes(const struct broker *b, const struct queue *topic);

/* Accounts for size_bytes that were appended to the topic's archive or spool. Returns true if
 * the spools may now exceed their limit, so that spool_trim() is due. */
bool spool_archived(struct broker *b, const struct queue *topic, uint64_t size_bytes);

/* Trims the spools to their common limit for one turn, and returns true if it needs another.
 * Topics are compared by owner first, so that a tenant gains nothing from having many topics. */
bool spool_trim(struct broker *b);

#endif
