/* Trend: the rates of one queue, now and for each minute of the last hour.
 *
 * It is made from readings of counters that the leader has anyway, so a message costs
 * nothing here. A queue without traffic has no minutes; another one has 960 bytes. */
#ifndef HF_DIAGNOSTICS_RATES_H
#define HF_DIAGNOSTICS_RATES_H

#include "base/json.h"

#define RATES_MINUTES 60
#define MINUTE_MS     UINT64_C(60000)
#define HOUR_MS       (60 * MINUTE_MS)

enum flow {
    FLOW_IN,  /* published */
    FLOW_OUT, /* acknowledged */
    FLOW_DEAD,
    FLOWS
};

struct rates_reading {
    uint64_t at_ms;
    uint64_t totals[FLOWS];
};

struct rates {
    uint64_t since_ms;
    struct rates_reading last;
    struct rates_reading base;      /* the present rates are measured from here */
    struct rates_reading next_base; /* and soon from here */
    struct rates_minute *minutes;   /* a ring by the minute since 1970, or NULL */
};

void rates_init(struct rates *t, const struct rates_reading *first);
void rates_fini(struct rates *t);
/* Neither the time nor a total may be below that of the last reading. */
void rates_add(struct rates *t, const struct rates_reading *reading);

/* False: there is only one reading so far. */
bool rates_has_rates(const struct rates *t);
/* Messages a second over the last five to ten seconds. */
double rates_rate(const struct rates *t, enum flow flow);

void rates_put_rate(struct json_writer *w, const char *key, double rate);
/* The member "history", with so many minutes up to the running one. */
void rates_put_history(struct json_writer *w, const struct rates *t, uint32_t minutes);

#endif
