/* Checks the invariants of a state, for the fuzz targets that build one. */
#ifndef HF_TESTS_FUZZ_VALID_STATE_H
#define HF_TESTS_FUZZ_VALID_STATE_H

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
