/* Mutants are deliberate bugs that show that the checks can fail. Each breaks one rule
 * of the Raft log (in an edited copy, see tests/mutants), of the simulated disk, or of
 * the broker and queue (in a linker wrapper, see mutant_wrap.c). */
#ifndef HF_SIM_MUTANT_H
#define HF_SIM_MUTANT_H

#include "tests/mutants/broken.h"

#include <stddef.h>

struct mutant {
    const char *name;
    const char *what;
    enum broken broken;
    /* A targeted fault plan for a bug that random faults rarely expose, or NULL. The
     * plan is tried in successive worlds. It should succeed in at least one world in
     * ten, because any code change alters the events of each world. */
    const char *plan;
    bool needs_members; /* Only seeds with membership changes can detect it. */
    bool needs_chaos;   /* Only MODE_CHAOS can detect it. */
};

size_t mutant_count(void);
const struct mutant *mutant_at(size_t i);
const struct mutant *mutant_find(const char *name); /* or NULL */

/* Declares the __real_ and __wrap_ versions of a function that the linker wraps
 * (files.mk). */
#define WRAPPED(name) __typeof__(name) __real_##name, __wrap_##name

#endif
