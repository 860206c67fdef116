/* Formats numbers and quotations for the sentences of problem texts. */
#ifndef HF_DIAGNOSTICS_PHRASE_H
#define HF_DIAGNOSTICS_PHRASE_H

#include "base/bytes.h"

/* A short string that is returned by value, so that several can be arguments of one
 * printf call. */
struct phrase {
    char text[64];
};

/* Formats a number with thousands separators, as in "1,204". */
struct phrase phrase_number(uint64_t n);
/* Formats a count with its noun, as in "1 message" or "2 messages". */
struct phrase phrase_counted(uint64_t n, const char *noun);
/* Formats a duration in seconds, minutes, hours or days, rounded down. */
struct phrase phrase_duration(uint64_t ms);
/* Formats a size in MiB or GiB, rounded down. */
struct phrase phrase_size(uint64_t bytes);

/* Appends the start of client-supplied text in quotes. Control characters, including C1,
 * become spaces because the output goes to terminals. */
void phrase_put_quoted(struct bytes *out, struct slice text);

#endif
