/* Mutants: faults built in on purpose, to show that the checker notices. Each breaks
 * one rule of the log (in a copy of it: tests/mutants), of the modelled disk, or of the
 * queue (mutant_wrap.c stands between the parts of the queue and changes what passes).
 */
#ifndef HF_SIM_MUTANT_H
#define HF_SIM_MUTANT_H

#include "tests/mutants/broken.h"

#include <stddef.h>

struct mutant {
    const char *name;
    const char *what;
    enum broken broken;
    /* For what is too rare at random: a directed plan, which is tried in one world
     * after the other. It should work in one of ten or more: any change of the
     * simulator or the product makes other worlds of the same numbers. */
    const char *plan;
    bool needs_members; /* only seeds where nodes come and go can show it */
    bool needs_chaos;   /* only MODE_CHAOS */
};

size_t mutant_count(void);
const struct mutant *mutant_at(size_t i);
const struct mutant *mutant_find(const char *name); /* or NULL */

/* Declares both sides of a function that the linker wraps (files.mk). */
#define WRAPPED(name) __typeof__(name) __real_##name, __wrap_##name

#endif
