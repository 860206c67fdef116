#include "tests/mutants/broken.h"

static enum broken broken; /* A process runs one simulation at a time. */

void
mutant_choose(enum broken what)
{
    broken = what;
}

bool
mutant_breaks(enum broken what)
{
    return broken == what;
}

bool
mutant_is_active(void)
{
    return broken != BROKEN_NOTHING;
}
