/* Fuzzes the parsers of cron expressions and time zones, and the search for occurrences.
 *
 * The input is an expression, a line end, a u32 start time in minutes, and a TZif file. If the file
 * is invalid, the zone is UTC. */
#include "base/text/cron.h"
#include "base/text/text.h"

#include "fuzz.h"

#include <string.h>

/* Requires that occurrences ascend, and that they do not depend on the start of the search. */
static void
check_occurrences(const struct cron *cron, const struct zone *zone, uint64_t after_ms)
{
    uint64_t next_ms = 0;
    for (int i = 0; i < 4 && cron_next(cron, zone, after_ms, &next_ms) == ST_OK; i++) {
        require(next_ms > after_ms);
        for (uint64_t step_ms = next_ms - after_ms - 1; step_ms > 0; step_ms /= 8) {
            uint64_t again_ms = 0;
            enum status status = cron_next(cron, zone, after_ms + step_ms, &again_ms);
            require(status == ST_RANGE || again_ms == next_ms);
        }
        after_ms = next_ms;
    }
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t *line_end = size > 0 ? memchr(data, '\n', size) : NULL;
    struct reader r = reader_of(slice_of(data, size));
    struct slice text = read_slice(&r, line_end != NULL ? (size_t)(line_end - data) : size);
    (void)read_u8(&r);
    int64_t start_secs = (int64_t)read_u32(&r) * 60;
    require(!zone_name_is_valid(text) || memchr(text.data, '.', text.size) == NULL);

    struct zone zone = {0};
    bool has_zone = zone_parse(read_slice(&r, reader_left(&r)), &zone) == ST_OK;
    struct zone_period period = zone_period_at(&zone, start_secs);
    require(period.end_secs > start_secs);
    require(abs(period.offset_secs) <= (has_zone ? ZONE_OFFSET_MAX_SECS : 0));

    struct cron cron;
    struct bytes error = {0};
    if (cron_parse(text, &cron, &error) == ST_OK) {
        uint64_t ms = (uint64_t)start_secs * 1000;
        check_occurrences(&cron, &zone, ms);
        check_occurrences(&cron, &zone, (uint64_t)(period.end_secs - 3600) * 1000);
        require(cron_next(&cron, &(struct zone){0}, ms, &ms) != ST_NOTFOUND);
    } else {
        require(error.size > 0 && error.size < 1024);
        require(utf8_is_valid(slice_of(error.data, error.size)));
    }
    bytes_fini(&error);
    return 0;
}
