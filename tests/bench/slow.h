/* The ports and the settings that slow.c and perftest/relay.c share. */
#ifndef HF_TESTS_BENCH_SLOW_H
#define HF_TESTS_BENCH_SLOW_H

#include <stdlib.h>

#define SLOW_PORTS        3 /* The number of consecutive ports that are relayed. */
#define SLOW_RELAY_OFFSET 5 /* The relay listens this far above each of them. */

/* Returns the number in an environment variable, or 0 if the variable is not set. */
static inline long
slow_setting(const char *name)
{
    const char *text = getenv(name);
    return text == NULL ? 0 : strtol(text, NULL, 10);
}

#endif
