/* Accumulates queue rates per minute.
 *
 * Both the messages and the elapsed time between two readings are attributed to the
 * minute of the later reading. Otherwise a minute that has just begun would show a
 * spike. */
#include "diagnostics/rates.h"

#include "base/mem.h"
#include "base/minmax.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#define BASE_MS UINT64_C(5000)

struct rates_minute {
    uint32_t minute; /* Counted from 1970. */
    /* The start of the measured time, relative to the start of the minute. */
    int32_t from_ms;
    uint32_t counts[FLOWS];
    uint64_t handler_ms;
};

static struct rates_base
base_of(const struct rates_reading *r)
{
    return (struct rates_base){r->at_ms, {r->totals[FLOW_IN], r->totals[FLOW_OUT]}};
}

void
rates_init(struct rates *t, const struct rates_reading *first)
{
    *t = (struct rates){.since_ms = first->at_ms,
                        .last = *first,
                        .base = base_of(first),
                        .next_base = base_of(first)};
}

void
rates_fini(struct rates *t)
{
    mem_free(t->minutes);
}

static void
drop_old_minutes(struct rates *t, uint64_t minute)
{
    while (t->minute_count > 0 && t->minutes[0].minute + RATES_MINUTES <= minute)
        memmove(t->minutes, t->minutes + 1, --t->minute_count * sizeof *t->minutes);
    if (t->minute_count == 0) {
        mem_free(t->minutes);
        t->minutes = NULL;
    }
}

/* Adds traffic to the history. The idle part of the minute counts as measured time. */
static void
add_to_minute(struct rates *t, const struct rates_reading *reading)
{
    uint64_t minute = reading->at_ms / MINUTE_MS;
    if (t->minute_count == 0 || t->minutes[t->minute_count - 1].minute != minute) {
        uint64_t from_ms = min_u64(t->last.at_ms, max_u64(minute * MINUTE_MS, t->since_ms));
        t->minutes = mem_realloc(t->minutes, (t->minute_count + 1) * sizeof *t->minutes);
        t->minutes[t->minute_count++] = (struct rates_minute){
            .minute = (uint32_t)minute, .from_ms = (int32_t)(from_ms - minute * MINUTE_MS)};
    }
    struct rates_minute *to = &t->minutes[t->minute_count - 1];
    for (enum flow flow = 0; flow < FLOWS; flow++)
        to->counts[flow] += (uint32_t)(reading->totals[flow] - t->last.totals[flow]);
    to->handler_ms += reading->handler_ms - t->last.handler_ms;
}

void
rates_skip(struct rates *t, uint64_t at_ms)
{
    if (at_ms <= t->last.at_ms)
        return;
    uint64_t periods = (at_ms - t->next_base.at_ms) / BASE_MS;
    uint64_t next_ms = t->next_base.at_ms + periods * BASE_MS;
    t->last.at_ms = at_ms;
    if (periods == 0)
        return;
    t->base = periods == 1 ? t->next_base : base_of(&t->last);
    t->base.at_ms = next_ms - BASE_MS;
    t->next_base = base_of(&t->last);
    t->next_base.at_ms = next_ms;
}

void
rates_add(struct rates *t, const struct rates_reading *reading)
{
    assert(reading->at_ms >= t->last.at_ms);
    drop_old_minutes(t, reading->at_ms / MINUTE_MS);
    if (memcmp(reading->totals, t->last.totals, sizeof reading->totals) != 0)
        add_to_minute(t, reading);
    if (reading->at_ms >= t->next_base.at_ms + BASE_MS) {
        t->base = t->next_base;
        t->next_base = base_of(reading);
    }
    t->last = *reading;
}

static double
rate_of(uint64_t count, uint64_t ms)
{
    return ms == 0 ? 0 : 1000 * (double)count / (double)ms;
}

bool
rates_has_rates(const struct rates *t)
{
    return t->last.at_ms > t->base.at_ms;
}

double
rates_rate(const struct rates *t, enum flow flow)
{
    assert(flow <= FLOW_OUT);
    return rate_of(t->last.totals[flow] - t->base.totals[flow], t->last.at_ms - t->base.at_ms);
}

void
rates_put_rate(struct json_writer *w, const char *key, double rate)
{
    char text[32] = "0";
    if (rate > 0)
        (void)snprintf(text, sizeof text, "%.2f", rate);
    json_put_raw(w, key, slice_from_text(text));
}

static void
put_minute(struct json_writer *w, const struct rates *t, enum flow flow, uint64_t minute)
{
    struct rates_minute m = {0};
    int64_t until_ms = (int64_t)min_u64(t->last.at_ms - minute * MINUTE_MS, MINUTE_MS);
    for (uint32_t i = 0; i < t->minute_count; i++) {
        if (t->minutes[i].minute == minute)
            m = t->minutes[i];
        else if (t->minutes[i].minute == minute + 1)
            until_ms += t->minutes[i].from_ms;
    }
    uint64_t ended = (uint64_t)m.counts[FLOW_FAILED] + m.counts[FLOW_OUT];
    if (minute < t->since_ms / MINUTE_MS || !rates_has_rates(t) ||
        (flow == FLOW_FAILED && ended == 0))
        json_put_raw(w, NULL, slice_from_text("null"));
    else if (flow == FLOW_FAILED)
        rates_put_rate(w, NULL, 100.0 * m.counts[flow] / (double)ended);
    else if (flow == FLOW_DEAD)
        json_put_u64(w, NULL, m.counts[flow]);
    else
        rates_put_rate(w, NULL, rate_of(m.counts[flow], (uint64_t)(until_ms - m.from_ms)));
}

/* Writes the mean time from delivery to ack, or null for a minute without acks. */
static void
put_handler_ms(struct json_writer *w, const struct rates *t, uint64_t minute)
{
    for (uint32_t i = 0; i < t->minute_count; i++) {
        const struct rates_minute *m = &t->minutes[i];
        if (m->minute == minute && m->counts[FLOW_OUT] > 0) {
            json_put_u64(w, NULL, m->handler_ms / m->counts[FLOW_OUT]);
            return;
        }
    }
    json_put_raw(w, NULL, slice_from_text("null"));
}

void
rates_put_history(struct json_writer *w, const struct rates *t, uint32_t minutes)
{
    static const char *const names[FLOWS] = {"in", "out", "dead", "failed_percent"};
    assert(minutes <= RATES_MINUTES);
    json_object_begin(w, "history");
    for (enum flow flow = 0; flow < FLOWS; flow++) {
        json_array_begin(w, names[flow]);
        for (uint32_t ago = minutes; ago-- > 0;)
            put_minute(w, t, flow, t->last.at_ms / MINUTE_MS - ago);
        json_array_end(w);
    }
    json_array_begin(w, "handler_ms");
    for (uint32_t ago = minutes; ago-- > 0;)
        put_handler_ms(w, t, t->last.at_ms / MINUTE_MS - ago);
    json_array_end(w);
    json_object_end(w);
}
