/* Parses and formats the integers, durations and sizes that people write in commands, settings
 * and configuration files. The protocols do not use this module, because each defines its own
 * syntax. Any thread may call these functions. */
#ifndef HF_BASE_QUANTITY_H
#define HF_BASE_QUANTITY_H

#include "base/bytes.h"

/* The unit in which a value is stored. A number without a suffix is in this unit. */
enum unit {
    UNIT_NONE, /* A count or an id, which takes no suffix. */
    UNIT_MS,
    UNIT_SECS,
    UNIT_DAYS,
    UNIT_BYTES,
};

struct quantity_text {
    char text[128];
};

/* Returns the unit that the name of a setting or configuration key states, such as
 * UNIT_SECS for "lease-secs". */
enum unit quantity_unit_of(const char *name);

/* Parses an unsigned decimal integer, a duration such as "1h30m" or a size such as "256KiB", and
 * converts it to `unit`. Suffixes must be in descending order. Returns false and leaves ret_value
 * unchanged if text is malformed, overflows, or is not a multiple of the unit. */
bool quantity_parse(struct slice text, enum unit unit, uint64_t *ret_value) MUST_USE;

/* Calls quantity_parse() for a C string and UNIT_NONE. */
bool quantity_parse_integer(const char *text, uint64_t *ret_value) MUST_USE;

/* Formats a value with the largest suffix that represents it exactly. quantity_parse() accepts
 * the result. */
struct quantity_text quantity_format(uint64_t value, enum unit unit);

/* Describes a range and its units for an error message: "a size from 1KiB to 1MiB (units: ...)". */
struct quantity_text quantity_describe(uint64_t min, uint64_t max, enum unit unit);

#endif
