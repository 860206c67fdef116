/* Trend: the rates of one queue, now and for each minute of the last hour.
 *
 * It is made from readings of counters that the leader has anyway, so a message costs
 * nothing here. A queue without traffic has no minutes; another one has 960 bytes. */
#ifndef HF_DIAGNOSTICS_RATES_H
#define HF_DIAGNOSTICS_RATES_H

#include "base/json.h"

#define TREND_MINUTES 60
#define MINUTE_MS     UINT64_C(60000)
#define HOUR_MS       (60 * MINUTE_MS)

enum flow {
    FLOW_IN,  /* published */
    FLOW_OUT, /* acknowledged */
    FLOW_DEAD,
    FLOWS
};

struct trend_reading {
    uint64_t at_ms;
    uint64_t totals[FLOWS];
};

struct trend {
    uint64_t since_ms;
    struct trend_reading last;
    struct trend_reading base;      /* the present rates are measured from here */
    struct trend_reading next_base; /* and soon from here */
    struct trend_minute *minutes;   /* a ring by the minute since 1970, or NULL */
};

void trend_init(struct trend *t, const struct trend_reading *first);
void trend_fini(struct trend *t);
/* Neither the time nor a total may be below that of the last reading. */
void trend_add(struct trend *t, const struct trend_reading *reading);

/* False: there is only one reading so far. */
bool trend_has_rates(const struct trend *t);
/* Messages a second over the last five to ten seconds. */
double trend_rate(const struct trend *t, enum flow flow);

void trend_put_rate(struct json_writer *w, const char *key, double rate);
/* The member "history", with so many minutes up to the running one. */
void trend_put_history(struct json_writer *w, const struct trend *t, uint32_t minutes);

#endif
