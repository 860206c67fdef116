/* Looks up error codes in the table of error.h. */
#include "rpc/error.h"

#include <stddef.h>
#include <stdio.h>

struct failure_line {
    uint16_t code;
    enum failure_kind kind;
    const char *text;
};

#define FAILURE_LINE(name, number, since, kind, text) {name, FAILURE_KIND_##kind, text},
static const struct failure_line LINES[] = {FAILURES(FAILURE_LINE)};

#define RANGE_LINE(kind, first, last, text)                                                        \
    {last, FAILURE_KIND_##kind, text " A node with a newer release knows the details."},
static const struct failure_line RANGES[] = {FAILURE_RANGES(RANGE_LINE)};

#define RANGE_BOUNDS(kind, first, last, text) FIRST_##kind = (first), LAST_##kind = (last),
enum { FAILURE_RANGES(RANGE_BOUNDS) };
/* This range is empty, because older nodes and libraries report every unknown code as a failure. */
enum { FIRST_DONE = 1, LAST_DONE = 0 };

#define CHECK_RANGE(name, number, since, kind, text)                                               \
    _Static_assert((since) == 1 ? (number) < FAILURE_LATER_FIRST                                   \
                                : (number) >= FIRST_##kind && (number) <= LAST_##kind,             \
                   #name ": a code of a later format version must be in the range of its kind");
FAILURES(CHECK_RANGE)

static const struct failure_line *
find(unsigned code)
{
    const struct failure_line *unknown = NULL;
    for (size_t i = 0; i < sizeof LINES / sizeof LINES[0]; i++) {
        if (LINES[i].code == code)
            return &LINES[i];
        if (LINES[i].code == FAILURE_UNKNOWN)
            unknown = &LINES[i];
    }
    for (size_t i = 0; code >= FAILURE_LATER_FIRST && i < sizeof RANGES / sizeof RANGES[0]; i++)
        if (code <= RANGES[i].code)
            return &RANGES[i];
    return unknown;
}

enum failure_kind
failure_kind(unsigned code)
{
    return find(code)->kind;
}

const char *
failure_text(unsigned code)
{
    return find(code)->text;
}

const char *
failure_describe(unsigned code, const struct late_delay *late, char buffer[FAILURE_TEXT_BYTES])
{
    if (!failure_is_late_delay(code))
        return failure_text(code);
    if (code == FAILURE_TIME_RANGE)
        (void)snprintf(buffer, FAILURE_TEXT_BYTES, "%s It is %llu ms since 1970.",
                       failure_text(code), (unsigned long long)late->delay_ms);
    else
        (void)snprintf(buffer, FAILURE_TEXT_BYTES,
                       "%s The delay is %.13g s, but the message would expire after %.13g s.",
                       failure_text(code), (double)late->delay_ms / 1000,
                       (double)late->lifetime_ms / 1000);
    return buffer;
}
