/* Implements the leaky buckets with the generic cell rate algorithm. Each bucket is
 * stored as the time at which it will be empty, so draining needs no work. */
#include "auth/throttle.h"

#include "base/minmax.h"

#define FREE_MS ((uint64_t)THROTTLE_FREE * THROTTLE_LEAK_MS)

uint64_t
throttle_failed(struct throttle *t, uint64_t key, uint64_t now_ms)
{
    uint64_t *empty = &t->empty_ms[key & (THROTTLE_SLOTS - 1)];
    /* Cap the bucket, so that it drains soon after a flood of failures ends. */
    *empty =
        min_u64(max_u64(*empty, now_ms) + THROTTLE_LEAK_MS, now_ms + FREE_MS + THROTTLE_MAX_MS);
    return excess_u64(*empty, now_ms + FREE_MS);
}
