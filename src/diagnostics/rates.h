/* Computes the current message rates of one queue and its per-minute rates for the last
 * hour.
 *
 * The rates come from periodic readings of counters that the leader already maintains,
 * so they add no cost per message. The per-minute history takes 32 bytes for each
 * minute with traffic. A queue without traffic needs no readings. */
#ifndef HF_DIAGNOSTICS_RATES_H
#define HF_DIAGNOSTICS_RATES_H

#include "base/json/json.h"

#define RATES_MINUTES 60
#define MINUTE_MS     UINT64_C(60000)
#define HOUR_MS       (60 * MINUTE_MS)

enum flow {
    FLOW_IN,  /* Published messages. */
    FLOW_OUT, /* Acknowledged messages. */
    FLOW_DEAD,
    FLOW_FAILED, /* Failed deliveries. */
    FLOWS
};

struct rates_reading {
    uint64_t at_ms;
    uint64_t totals[FLOWS];
    uint64_t handler_ms; /* See queue_totals.handler_ms. */
};

/* The part of a reading that the current rates need. */
struct rates_base {
    uint64_t at_ms;
    uint64_t totals[FLOW_OUT + 1];
};

struct rates {
    uint64_t since_ms;
    struct rates_reading last;
    struct rates_base base;      /* The start of the window for the current rates. */
    struct rates_base next_base; /* The reading that will replace `base`. */
    /* The minutes of the last hour that had traffic, oldest first. NULL if there are none. */
    struct rates_minute *minutes;
    uint32_t minute_count;
};

/* Initializes t. Rates are measured from the given reading. */
void rates_init(struct rates *t, const struct rates_reading *first);

/* Frees the per-minute history. */
void rates_fini(struct rates *t);
/* Adds a reading. Its time and its totals must not be lower than in the previous
 * reading. */
void rates_add(struct rates *t, const struct rates_reading *reading);

/* Records that there was no traffic from the last reading until at_ms. Changes only *t, so it may
 * be used on a copy. */
void rates_skip(struct rates *t, uint64_t at_ms);

/* Returns true once the readings span enough time to compute a rate. */
bool rates_has_rates(const struct rates *t);
/* Returns the messages per second of FLOW_IN or FLOW_OUT over the last five to ten seconds. */
double rates_rate(const struct rates *t, enum flow flow);

/* Writes a rate as a JSON number with two decimal places, or as 0. */
void rates_put_rate(struct json_writer *w, const char *key, double rate);
/* Writes the JSON member "history" for the given number of minutes (at most
 * RATES_MINUTES), ending with the current minute. A minute that was not measured is
 * null. */
void rates_put_history(struct json_writer *w, const struct rates *t, uint32_t minutes);

#endif
