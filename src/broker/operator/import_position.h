/* Decides where an imported subscription continues, so that it receives each message once,
 * whichever of its queue and its topic is imported first. Private to broker/operator/import.c. Leader
 * only.
 *
 * A queue's stream has the messages that its subscriptions and its replay have yet to read. The
 * import adds them to the queue until it reaches one that the topic in this cluster has in its
 * archive. It skips the rest, and the subscription or replay continues at that sequence number.
 *
 * If the topic is missing, the queue gets those that it may receive. It then keeps a bookmark
 * (queue/topic/bookmark.h), at which the subscription continues when the topic is imported. */
#ifndef HF_BROKER_IMPORT_POSITION_H
#define HF_BROKER_IMPORT_POSITION_H

#include "queue/import.h"
#include "queue/topic/bookmark.h"

/* Returns true if `topic`, which may be NULL, gives the messages of the exported topic the same
 * sequence numbers. A topic that merely has the same name does not. */
bool import_topic_continues(const struct queue *topic, const struct import_topic *exported);

/* Returns true if q can read the message of an IMPORT_UNREAD frame from `topic`, which may be
 * NULL. */
bool import_can_read_later(const struct queue *q,
                           const struct queue *topic,
                           const struct import_frame *frame,
                           uint64_t now_ms);

/* Returns the position for `sub`, the subscription of an IMPORT_BINDING frame, whose next
 * message has this sequence number. Its `missed` counts only the messages from there on that the
 * topic lacks. */
struct subscription_position import_position(const struct subscription *sub,
                                             const struct import_frame *frame,
                                             uint64_t sequence);

/* Returns a hash that is equal for two backups in which the topic ends with the same message. */
uint64_t import_topic_hash(const struct import_topic *exported);

/* Returns true if the subscription of an IMPORT_BINDING frame may continue at the bookmark. `topic`
 * is being imported. Returns false if that could skip a message that the queue has never received. */
bool import_bookmark_applies(const struct bookmark *bookmark,
                             const struct queue *topic,
                             const struct import_frame *frame);

#endif
