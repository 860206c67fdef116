/* Encodes a rate as 1 + (count - 1) * RATE_PERIODS + the index of its period. */
#include "base/text/rate.h"

#include <inttypes.h>
#include <stdio.h>

static const struct {
    char suffix;
    uint32_t ms;
} periods[RATE_PERIODS] = {{'s', 1000}, {'m', 60000}, {'h', 3600000}};

bool
rate_parse(struct slice text, uint64_t *ret_rate)
{
    uint64_t count;
    if (text.size == 0 || slice_equal(text, slice_from_text("0")) ||
        slice_equal(text, slice_from_text("unlimited"))) {
        *ret_rate = 0;
        return true;
    }
    if (text.size < 3 || text.data[text.size - 2] != '/' ||
        !quantity_parse(slice_of(text.data, text.size - 2), UNIT_NONE, &count) || count == 0 ||
        count > RATE_COUNT_MAX)
        return false;
    for (unsigned i = 0; i < RATE_PERIODS; i++) {
        if (text.data[text.size - 1] == periods[i].suffix) {
            *ret_rate = 1 + (count - 1) * RATE_PERIODS + i;
            return true;
        }
    }
    return false;
}

struct quantity_text
rate_format(uint64_t rate)
{
    struct quantity_text out = {"unlimited"};
    if (rate != 0)
        (void)snprintf(out.text, sizeof out.text, "%" PRIu64 "/%c", rate_count(rate),
                       periods[(rate - 1) % RATE_PERIODS].suffix);
    return out;
}

uint64_t
rate_count(uint64_t rate)
{
    return (rate - 1) / RATE_PERIODS + 1;
}

uint64_t
rate_period_ms(uint64_t rate)
{
    return periods[(rate - 1) % RATE_PERIODS].ms;
}
