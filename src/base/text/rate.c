/* Encodes a rate as count + (period in seconds - 1) * RATE_COUNT_MAX. */
#include "base/text/rate.h"

#include "base/text/text.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* Parses a duration with a unit. A unit without a number stands for one of it. */
static bool
parse_period(struct slice text, uint64_t *ret_secs)
{
    if (text.size == 0 || ascii_is_digit(text.data[text.size - 1]))
        return false;
    const uint8_t one[] = {'1', text.data[0]};
    return quantity_parse(text.size == 1 ? slice_of(one, sizeof one) : text, UNIT_SECS, ret_secs) &&
           *ret_secs > 0 && *ret_secs <= RATE_PERIOD_MAX_SECS;
}

bool
rate_parse(struct slice text, uint64_t *ret_rate)
{
    uint64_t count;
    uint64_t secs;
    if (text.size == 0 || slice_equal(text, slice_from_text("0")) ||
        slice_equal(text, slice_from_text("unlimited"))) {
        *ret_rate = 0;
        return true;
    }
    const uint8_t *slash = memchr(text.data, '/', text.size);
    size_t count_size = slash != NULL ? (size_t)(slash - text.data) : 0;
    if (slash == NULL || !quantity_parse(slice_of(text.data, count_size), UNIT_NONE, &count) ||
        count == 0 || count > RATE_COUNT_MAX ||
        !parse_period(slice_after(text, count_size + 1), &secs))
        return false;
    *ret_rate = count + (secs - 1) * RATE_COUNT_MAX;
    return true;
}

struct quantity_text
rate_format(uint64_t rate)
{
    struct quantity_text out = {"unlimited"};
    if (rate == 0)
        return out;
    const struct quantity_text period = quantity_format(rate_period_ms(rate) / 1000, UNIT_SECS);
    bool is_one = period.text[0] == '1' && !ascii_is_digit((uint8_t)period.text[1]);
    (void)snprintf(out.text, sizeof out.text, "%" PRIu64 "/%.16s", rate_count(rate),
                   is_one ? period.text + 1 : period.text);
    return out;
}

uint64_t
rate_count(uint64_t rate)
{
    return (rate - 1) % RATE_COUNT_MAX + 1;
}

uint64_t
rate_period_ms(uint64_t rate)
{
    return 1000 * ((rate - 1) / RATE_COUNT_MAX + 1);
}
