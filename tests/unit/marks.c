/* Limits the cost of passing assertions in the check library.
 *
 * Every passing assertion calls _mark_point(), which writes its position to the parent
 * process so that a crash can be located. A test with a million assertions spends most
 * of its time on those writes. This wrapper forwards the first thousand calls of a
 * test, and then one call in a thousand. The report that a crash came "after this
 * point" remains true. */
#include <stdatomic.h>

void __real__mark_point(const char *file, int line);
void __wrap__mark_point(const char *file, int line);

void
__wrap__mark_point(const char *file, int line)
{
    static atomic_uint reported; /* Each test runs in its own process. */
    unsigned count = atomic_fetch_add_explicit(&reported, 1, memory_order_relaxed);
    if (count < 1000 || count % 1000 == 0)
        __real__mark_point(file, line);
}
