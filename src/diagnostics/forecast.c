/* Computes the disk space forecast from one reading per minute. */
#include "diagnostics/forecast.h"

#include "base/minmax.h"
#include "diagnostics/rates.h"

#include <stdlib.h>
#include <string.h>

#define PEAKS_MIN 4

static int
compare_cb(const void *left, const void *right)
{
    return compare_u64(*(const uint64_t *)left, *(const uint64_t *)right);
}

/* Returns the rate of the last `minutes`, which is less than f->peak_count. */
static uint64_t
loss_per_minute(const struct forecast *f, uint32_t minutes)
{
    uint64_t losses[FORECAST_MINUTES];
    const uint64_t *peaks = f->peaks + (f->peak_count - 1 - minutes);
    for (uint32_t i = 0; i < minutes; i++)
        losses[i] = excess_u64(peaks[i], peaks[i + 1]);
    qsort(losses, minutes, sizeof *losses, compare_cb);
    return min_u64(losses[(minutes - 1) / 2], excess_u64(peaks[0], peaks[minutes]) / minutes);
}

static uint64_t
estimate(const struct forecast *f, uint64_t free_bytes)
{
    static const uint32_t periods[] = {9, 60, FORECAST_MINUTES};
    uint64_t loss_bytes = UINT64_MAX;
    if (f->peak_count < PEAKS_MIN)
        return 0;
    for (size_t i = 0; i < sizeof periods / sizeof periods[0] && loss_bytes > 0; i++) {
        uint32_t minutes = (uint32_t)min_u64(periods[i], f->peak_count - 1);
        loss_bytes = min_u64(loss_bytes, loss_per_minute(f, minutes));
        if (loss_bytes > 0 && free_bytes / loss_bytes <= (uint64_t)FORECAST_REACH * minutes)
            return loss_bytes;
    }
    return 0;
}

void
forecast_add(struct forecast *f, uint64_t now_ms, uint64_t free_bytes, uint64_t log_bytes)
{
    if (f->minute_end_ms == 0 || now_ms >= f->minute_end_ms + MINUTE_MS)
        *f = (struct forecast){.minute_end_ms = now_ms + MINUTE_MS};
    if (now_ms >= f->minute_end_ms) {
        if (f->peak_count > FORECAST_MINUTES)
            memmove(f->peaks, f->peaks + 1, --f->peak_count * sizeof *f->peaks);
        f->peaks[f->peak_count++] = f->minute_peak;
        f->loss_bytes = estimate(f, free_bytes);
        f->minute_end_ms += MINUTE_MS;
        f->minute_peak = 0;
    }
    if (free_bytes + log_bytes > f->minute_peak)
        f->minute_peak = free_bytes + log_bytes;
}

uint64_t
forecast_full_in_ms(uint64_t free_bytes, uint64_t loss_bytes)
{
    if (loss_bytes == 0 || free_bytes / loss_bytes >= FORECAST_MAX_MS / MINUTE_MS)
        return UINT64_MAX;
    return (uint64_t)((double)free_bytes / (double)loss_bytes * (double)MINUTE_MS);
}
