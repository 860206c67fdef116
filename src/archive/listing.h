/* Listings: the catalogues of a state, copied for whoever works on the files. On the
 * thread of the state; each walks through all queues. */
#ifndef HF_ARCHIVE_LISTING_H
#define HF_ARCHIVE_LISTING_H

#include "archive/job.h"
#include "queue/topic.h"

/* told: the topics of the listing before, whose segments are left out unless they have
 * grown. False: nothing has changed since then. */
bool archive_listing_make(const struct state *s,
                          const struct listed_topic *previous,
                          size_t previous_count,
                          struct archive_listing *ret_listing);
struct listed_segment archive_listed(const struct queue *q,
                                     const struct archive_segment *segment);
uint64_t archive_manifest_bytes(const struct state *s); /* of all topics */

#endif
