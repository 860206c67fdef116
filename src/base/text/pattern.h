/* Evaluates Perl-compatible regular expressions on bytes, as in RabbitMQ's policies and name filters. */
#ifndef HF_BASE_TEXT_PATTERN_H
#define HF_BASE_TEXT_PATTERN_H

#include "base/bytes.h"

struct pattern;

enum pattern_result {
    PATTERN_DIFFERS,
    PATTERN_MATCHES,
    PATTERN_UNKNOWN,
};

/* Compiles a pattern. Returns NULL if it is not valid, or if its repeated groups make the code much
 * larger than the text. A text of 256 bytes thus takes a few milliseconds at most. */
struct pattern *pattern_new(const char *text);
/* Frees a pattern, which may be NULL. */
void pattern_free(struct pattern *p);

/* Searches for the pattern anywhere in the name. Returns PATTERN_UNKNOWN if the answer needs too many
 * steps or too much memory, or depends on whether a byte outside ASCII is a letter or a space.
 * Stores the number of steps in ret_steps, which may be NULL. */
enum pattern_result pattern_search(const struct pattern *p, struct slice name, uint64_t *ret_steps);

#endif
