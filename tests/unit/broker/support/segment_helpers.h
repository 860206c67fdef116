/* Pages messages out without the pager, so that a test controls the layout of the segments. */
#ifndef HF_TESTS_BROKER_SEGMENT_HELPERS_H
#define HF_TESTS_BROKER_SEGMENT_HELPERS_H

#include "tests/unit/broker/support/world.h"

#define SEGMENTS_MESSAGES_MAX 12500 /* The maximum number of resident messages in the queue. */

/* Advances *seed, and returns a pseudo-random number that is less than `below`. */
uint32_t seeded_below(uint64_t *seed, uint32_t below);

/* Pages out these messages of one stream to a new segment. */
void segments_write(
    struct world *w, struct queue *q, struct message **messages, size_t count, bool is_keyed);

/* Pages out the queue's waiting messages and dead letters to segments of at most
 * per_segment messages, and commits. If seed is not NULL, a random quarter stays resident and the
 * dead letters are shuffled. */
void segments_page_out(struct world *w, struct queue *q, size_t per_segment, uint64_t *seed);

#endif
