/* Accumulates queue rates per minute.
 *
 * Both the messages and the elapsed time between two readings are attributed to the
 * minute of the later reading. Otherwise a minute that has just begun would show a
 * spike. */
#include "diagnostics/rates.h"

#include "base/mem.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#define BASE_MS 5000

struct rates_minute {
    uint32_t measured_ms;
    uint32_t counts[FLOWS];
};

void
rates_init(struct rates *t, const struct rates_reading *first)
{
    *t = (struct rates){
        .since_ms = first->at_ms, .last = *first, .base = *first, .next_base = *first};
}

void
rates_fini(struct rates *t)
{
    mem_free(t->minutes);
}

/* Allocates the history. The idle part of the current minute counts as measured
 * time. */
static void
allocate_minutes(struct rates *t)
{
    uint64_t minute = t->last.at_ms / MINUTE_MS;
    uint64_t from_ms = minute * MINUTE_MS > t->since_ms ? minute * MINUTE_MS : t->since_ms;
    t->minutes = mem_calloc(RATES_MINUTES, sizeof *t->minutes);
    t->minutes[minute % RATES_MINUTES].measured_ms = (uint32_t)(t->last.at_ms - from_ms);
}

static void
add_to_minute(struct rates *t, const struct rates_reading *reading)
{
    uint64_t minute = reading->at_ms / MINUTE_MS;
    uint64_t begun = minute - t->last.at_ms / MINUTE_MS;
    for (uint64_t i = 0; i < begun && i < RATES_MINUTES; i++)
        t->minutes[(minute - i) % RATES_MINUTES] = (struct rates_minute){0};
    struct rates_minute *to = &t->minutes[minute % RATES_MINUTES];
    to->measured_ms += (uint32_t)(reading->at_ms - t->last.at_ms);
    for (enum flow flow = 0; flow < FLOWS; flow++)
        to->counts[flow] += (uint32_t)(reading->totals[flow] - t->last.totals[flow]);
}

void
rates_add(struct rates *t, const struct rates_reading *reading)
{
    assert(reading->at_ms >= t->last.at_ms);
    if (t->minutes == NULL && memcmp(reading->totals, t->last.totals, sizeof reading->totals) != 0)
        allocate_minutes(t);
    if (t->minutes != NULL)
        add_to_minute(t, reading);
    if (reading->at_ms >= t->next_base.at_ms + BASE_MS) {
        t->base = t->next_base;
        t->next_base = *reading;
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
    if (t->minutes != NULL)
        m = t->minutes[minute % RATES_MINUTES];
    if (minute < t->since_ms / MINUTE_MS || !rates_has_rates(t))
        json_put_raw(w, NULL, slice_from_text("null"));
    else if (flow == FLOW_DEAD)
        json_put_u64(w, NULL, m.counts[flow]);
    else
        rates_put_rate(w, NULL, rate_of(m.counts[flow], m.measured_ms));
}

void
rates_put_history(struct json_writer *w, const struct rates *t, uint32_t minutes)
{
    static const char *const names[FLOWS] = {"in", "out", "dead"};
    assert(minutes <= RATES_MINUTES);
    json_object_begin(w, "history");
    for (enum flow flow = 0; flow < FLOWS; flow++) {
        json_array_begin(w, names[flow]);
        for (uint32_t ago = minutes; ago-- > 0;)
            put_minute(w, t, flow, t->last.at_ms / MINUTE_MS - ago);
        json_array_end(w);
    }
    json_object_end(w);
}
