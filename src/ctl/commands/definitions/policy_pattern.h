/* Evaluates the pattern of a RabbitMQ policy, which is a Perl-compatible regular expression on bytes.
 * The matcher knows a part of that syntax, and gives no answer where it could be wrong. */
#ifndef HF_CTL_COMMANDS_POLICY_PATTERN_H
#define HF_CTL_COMMANDS_POLICY_PATTERN_H

#include "base/bytes.h"

enum pattern_result {
    PATTERN_DIFFERS,
    PATTERN_MATCHES,
    PATTERN_UNKNOWN,
};

/* Searches for the pattern anywhere in the name. Returns PATTERN_UNKNOWN for unsupported syntax, for
 * a name of more than 255 bytes, and if the answer needs too many steps or depends on whether a byte
 * outside ASCII is a letter or a space. */
enum pattern_result pattern_search(const char *pattern, struct slice name);

#endif
