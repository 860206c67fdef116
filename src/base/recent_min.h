/* The lowest of the recent samples of a duration. It estimates the duration without queueing, and
 * follows a lasting increase within two periods. A zeroed struct has no samples. */
#ifndef HF_BASE_RECENT_MIN_H
#define HF_BASE_RECENT_MIN_H

#include "base/minmax.h"

#define RECENT_MIN_PERIOD_MS 5000

struct recent_min {
    uint64_t value;   /* The minimum of the last two periods that had samples, or 0. */
    uint64_t current; /* The minimum of the current period. */
    uint64_t ends_ms;
};

static inline void
recent_min_add(struct recent_min *m, uint64_t sample, uint64_t now_ms)
{
    if (now_ms >= m->ends_ms)
        *m = (struct recent_min){m->ends_ms == 0 ? sample : m->current, sample,
                                 now_ms + RECENT_MIN_PERIOD_MS};
    m->current = min_u64(m->current, sample);
    m->value = min_u64(m->value, sample);
}

#endif
