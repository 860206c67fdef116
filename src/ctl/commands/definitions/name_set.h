/* Converts a permission pattern of RabbitMQ to the names and prefixes that a key's rules can express.
 *
 * A set never has a name that its pattern does not match. It lacks some only if the pattern has an
 * unescaped period, which counts as a period. This module does no input or output. */
#ifndef HF_CTL_COMMANDS_DEFINITIONS_NAME_SET_H
#define HF_CTL_COMMANDS_DEFINITIONS_NAME_SET_H

#include "base/text/virtual_host.h"

#define NAME_SET_MAX 32

struct name_range {
    char text[ORIGINAL_NAME_BYTES + 1]; /* A client's name, or a prefix that may be empty. */
    bool is_prefix;
};

struct name_set {
    struct name_range ranges[NAME_SET_MAX]; /* None of them contains another. */
    size_t count;
    bool is_narrowed; /* True if the pattern has an unescaped period. */
};

/* Parses a pattern. Returns false if it is not an anchored name, an anchored prefix, a pattern for all
 * or no names, or at most NAME_SET_MAX alternatives of those. */
bool name_set_parse(const char *pattern, struct name_set *ret_set) MUST_USE;

/* Returns true if `outer` contains every name of `inner`. */
bool name_range_contains(const struct name_range *outer, const struct name_range *inner);

/* Returns true if the set contains every name of the range. */
bool name_set_contains(const struct name_set *set, const struct name_range *range);

#endif
