/* Implements the leaky buckets with the generic cell rate algorithm. Each bucket is
 * stored as the time at which it will be empty, so draining needs no work. */
#include "auth/throttle.h"

#include "base/mem.h"

#define FREE_MS ((uint64_t)THROTTLE_FREE * THROTTLE_LEAK_MS)

struct throttle *
throttle_new(void)
{
    return mem_calloc(1, sizeof(struct throttle));
}

void
throttle_free(struct throttle *t)
{
    mem_free(t);
}

uint64_t
throttle_failed(struct throttle *t, uint64_t key, uint64_t now_ms)
{
    uint64_t *empty = &t->empty_ms[key & (THROTTLE_SLOTS - 1)];
    uint64_t max = now_ms + FREE_MS + THROTTLE_MAX_MS;
    *empty = (*empty > now_ms ? *empty : now_ms) + THROTTLE_LEAK_MS;
    /* Cap the bucket, so that it drains soon after a flood of failures ends. */
    if (*empty > max)
        *empty = max;
    return *empty > now_ms + FREE_MS ? *empty - now_ms - FREE_MS : 0;
}
