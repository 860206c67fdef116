/* A latency histogram with fixed buckets. One thread updates it, and readers receive a
 * copy of the struct. */
#ifndef HF_BASE_HISTOGRAM_H
#define HF_BASE_HISTOGRAM_H

#include <stddef.h>
#include <stdint.h>

#define HISTOGRAM_BOUNDS 15

struct histogram {
    /* The counts are not cumulative. counts[i] counts values greater than bound i - 1
     * and at most bound i. The last element counts values above all bounds. */
    uint64_t counts[HISTOGRAM_BOUNDS + 1];
    uint64_t sum_us;
};

/* Returns the upper bound of bucket i in microseconds (100 us to 10 s). */
uint64_t histogram_bound_us(size_t i);

/* Records one duration in microseconds. */
void histogram_observe(struct histogram *h, uint64_t us);

/* Returns the number of recorded durations. */
uint64_t histogram_count(const struct histogram *h);

#endif
