/* Limits the cost of passing assertions in the check library.
 *
 * Every passing assertion calls _mark_point(), which writes its position to the parent
 * process so that a crash can be located. A test with a million assertions spends most
 * of its time on those writes. This wrapper forwards the first thousand calls of a
 * test, and then one call in a thousand. The report that a crash came "after this
 * point" remains true.
 *
 * Under AddressSanitizer, the memory in which the parent receives the positions stays in
 * quarantine. Every later test inherits it and walks it in its leak check. The sanitizer locates
 * crashes itself, so only the calls whose number is a power of two are forwarded. */
#include <stdatomic.h>
#include <stdbool.h>

void __real__mark_point(const char *file, int line);
void __wrap__mark_point(const char *file, int line);

void
__wrap__mark_point(const char *file, int line)
{
    static atomic_uint reported; /* Each test runs in its own process. */
    unsigned count = atomic_fetch_add_explicit(&reported, 1, memory_order_relaxed);
#if defined(__SANITIZE_ADDRESS__)
    bool is_forwarded = (count & (count - 1)) == 0;
#else
    bool is_forwarded = count < 1000 || count % 1000 == 0;
#endif
    if (is_forwarded)
        __real__mark_point(file, line);
}
