/* Decides whether a change of settings or policies may delete messages. Core thread only. */
#ifndef HF_BROKER_DELETION_WARNING_H
#define HF_BROKER_DELETION_WARNING_H

#include "queue/state.h"

/* Ends a warning about a removal that trash_accepts(). */
#define DELETION_TRASH_NOTE " (the trash keeps deleted durable messages)"

/* Returns a static warning if q has messages that it may delete once it has these SETTING_COUNT
 * values and this metadata, or if it would lose its dead-letter route, or an alternate exchange that
 * delayed messages may need. Otherwise returns NULL. */
const char *deletion_warning(const struct queue *q, const uint64_t *values, struct blob *metadata);

/* Returns true if that metadata takes away or changes the dead-letter route of the queue q, or an
 * alternate exchange that delayed messages may need. */
bool deletion_endangers_route(const struct queue *q, struct slice map);

/* Returns true if a policy's time to live applies to all messages of q, once it has this metadata.
 * METADATA_AWAITS_POLICIES can outlast a refused run by months, so it counts only for a delay queue,
 * which has a dead-letter route and has never had a consumer at work. */
bool deletion_awaits_policies(const struct queue *q, struct slice map);

#endif
