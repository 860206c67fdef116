/* Marks: what an assertion that holds tells check, which writes it to the parent process at once, so that a crash can
 * be placed. A test that asserts a million times spends most of its time on that. So the first thousand of a test are
 * told, then one in a thousand: a crash came "after this point" all the same. */
#include <stdatomic.h>

void __real__mark_point(const char *file, int line);
void __wrap__mark_point(const char *file, int line);

void
__wrap__mark_point(const char *file, int line)
{
    static atomic_uint reported; /* each test has a process of its own */
    unsigned count = atomic_fetch_add_explicit(&reported, 1, memory_order_relaxed);
    if (count < 1000 || count % 1000 == 0)
        __real__mark_point(file, line);
}
