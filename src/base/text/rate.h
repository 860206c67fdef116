/* Parses and formats rates such as "10/s", "500/d" and "1/10m".
 *
 * A rate is encoded as one integer, so that it can be a queue setting. The encoding preserves the
 * period. 0 means no limit, and every other value up to RATE_MAX is a valid rate. Any thread may
 * call these functions. */
#ifndef HF_BASE_RATE_H
#define HF_BASE_RATE_H

#include "base/text/quantity.h"

#define RATE_COUNT_MAX       1000000
#define RATE_PERIOD_MAX_SECS (UINT64_C(366) * 86400)
#define RATE_MAX             (RATE_COUNT_MAX * RATE_PERIOD_MAX_SECS)
/* Describes the valid rates to a user. */
#define RATE_RULE            "a rate such as 10/s, 500/d or 1/10m (1 to 1000000 in 1s to 366d), or 'unlimited'"

/* Parses a rate. "unlimited", "0" and an empty text give 0. Returns false if the text is
 * invalid. */
bool rate_parse(struct slice text, uint64_t *ret_rate) MUST_USE;

/* Formats a rate so that rate_parse() accepts the result. */
struct quantity_text rate_format(uint64_t rate);

/* Returns the number of events per period. The rate must not be 0. */
uint64_t rate_count(uint64_t rate);

/* Returns the length of the period. The rate must not be 0. */
uint64_t rate_period_ms(uint64_t rate);

#endif
