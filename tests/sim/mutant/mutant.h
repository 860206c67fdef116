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
     * plan is run with successive world seeds (sim.h). It should expose the bug with at
     * least one seed in ten, because any code change alters the events that a seed
     * produces. */
    const char *plan;
    /* True if only runs with membership changes can detect the mutant. */
    bool needs_members;
    bool needs_chaos; /* True if only MODE_CHAOS can detect the mutant. */
    /* True if paging hides the mutant, usually because it causes frequent fsyncs. */
    bool needs_no_paging;
};

size_t mutant_count(void);
const struct mutant *mutant_at(size_t i);

/* Returns NULL if no mutant has this name. */
const struct mutant *mutant_find(const char *name);

/* Declares the __real_ and __wrap_ versions of a function that the linker wraps
 * (files.mk). */
#define WRAPPED(name) __typeof__(name) __real_##name, __wrap_##name

#endif
