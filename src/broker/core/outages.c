/* Marks the time in the log, and finds the outages in the notifications of leader changes. */
#include "broker/core/outages.h"

#include "broker/core/internal.h"
#include "queue/events.h"

#include <string.h>

void
broker_mark_time(struct broker *b)
{
    if (b->is_leading && b->clock.time_ms >= b->batches.committed_ms + OUTAGE_MARK_MS &&
        format_has(b->state->format_version, OUTAGE_MARKS_SINCE) && batch_is_idle(b))
        (void)batch_barrier(b);
}

uint64_t
outage_start_ms(const struct broker *b, uint64_t leaderless_ms)
{
    uint64_t from_ms = b->state->epoch_floor_ms;
    if (!format_has(b->state->format_version, OUTAGE_MARKS_SINCE))
        from_ms = max_u64(from_ms, excess_u64(b->clock.time_ms, leaderless_ms));
    return from_ms + OUTAGE_MIN_MS <= b->clock.time_ms ? from_ms : 0;
}

/* Returns the start of the outage in the details of a leader change, of which it is the last member.
 * Returns 0 if there was none. */
static uint64_t
start_in(struct slice details)
{
    static const char marker[] = "\"" OUTAGE_DETAIL "\":";
    const uint8_t *at =
        details.size == 0 ? NULL : memmem(details.data, details.size, marker, strlen(marker));
    int64_t from_ms = 0;
    if (at == NULL)
        return 0;
    struct slice value = slice_after(details, (size_t)(at - details.data) + strlen(marker));
    return json_plain_integer(value, &from_ms) == ST_OK && from_ms > 0 ? (uint64_t)from_ms : 0;
}

uint32_t
outages_read(const struct broker *b, uint64_t since_ms, uint32_t max, struct outage *ret_outages)
{
    const struct record_event series = {.action = EVENT_LEADER, .actor_kind = ACTOR_CLUSTER};
    const struct stored_event *e = events_newest_in_series(b->state, &series);
    uint32_t first = max;
    /* bound: EVENTS_CAPACITY_BYTES */
    for (; e != NULL && e->fields.at_ms > since_ms && first > 0; e = events_prev_in_series(e)) {
        uint64_t from_ms = start_in(e->fields.details);
        if (from_ms != 0)
            ret_outages[--first] = (struct outage){from_ms, e->fields.at_ms};
        work_charge(b, WORK_VISIT_STEPS);
    }
    memmove(ret_outages, ret_outages + first, (max - first) * sizeof *ret_outages);
    return max - first;
}
