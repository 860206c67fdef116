/* Estimates how fast a node's free disk space is shrinking.
 *
 * Free space is a noisy signal. The log grows and is compacted, and each snapshot briefly
 * exists twice. The estimate ignores that noise in three steps:
 *
 * 1. The log's size is added to the free space, because compaction returns it.
 * 2. Only the highest reading of each minute is kept, which hides short dips.
 * 3. The rate is the median of the losses from minute to minute, but at most their mean. The
 *    median ignores a single large step, such as a copied file. The mean cancels growth that
 *    is regularly deleted again.
 *
 * A few busy minutes say nothing about the next day, so a forecast reaches at most
 * FORECAST_REACH times as far as the readings on which it is based. If the rate of the last ten
 * minutes does not fill the disk within that reach, the last hour and then the last day are added.
 * The lowest of their rates applies, so the end of a loss is always detected after about five
 * minutes. */
#ifndef HF_DIAGNOSTICS_FORECAST_H
#define HF_DIAGNOSTICS_FORECAST_H

#include <stdint.h>

#define FORECAST_MINUTES (24 * 60)
/* An hour of readings must reach the time at which the warning "disk-filling" ends. */
#define FORECAST_REACH   36
#define FORECAST_MAX_MS  (UINT64_C(365) * 86400 * 1000)

/* A zeroed struct has no readings. */
struct forecast {
    /* The highest reading of each recent complete minute, oldest first. */
    uint64_t peaks[FORECAST_MINUTES + 1];
    uint32_t peak_count;
    uint64_t minute_end_ms; /* The end of the current minute, or 0 before any reading. */
    uint64_t minute_peak;
    /* The result, in bytes per minute. It is 0 if the disk will not be full within the reach of
     * the readings. */
    uint64_t loss_bytes;
};

/* Adds a reading, and updates f->loss_bytes if a minute has ended. Call it about once per
 * second with a monotonic time. After a minute without readings, the estimate restarts. */
void forecast_add(struct forecast *f, uint64_t now_ms, uint64_t free_bytes, uint64_t log_bytes);

/* Returns the time until free_bytes are used up at a loss of loss_bytes per minute. Returns
 * UINT64_MAX if there is no loss or the time exceeds FORECAST_MAX_MS. */
uint64_t forecast_full_in_ms(uint64_t free_bytes, uint64_t loss_bytes);

#endif
