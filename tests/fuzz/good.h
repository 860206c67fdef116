/* A state is good: what fuzz targets that make one ask. */
#ifndef HF_TESTS_FUZZ_GOOD_H
#define HF_TESTS_FUZZ_GOOD_H

#include "queue/state.h"
#include "tests/fuzz/fuzz.h"

#include <stdio.h>

static inline void
require_valid(const struct state *s)
{
    char fault[STATE_FAULT_BYTES];
    if (state_check(s, fault))
        return;
    (void)fprintf(stderr, "state_check: %s\n", fault);
    abort();
}

#endif
