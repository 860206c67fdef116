/* Reads CLOCK_MONOTONIC. */
#include "base/now.h"

#include <time.h>

#define MS_A_SECOND 1000u
#define NS_A_MS     1000000

uint64_t
now_monotonic_ms(void)
{
    struct timespec t = {0};
    (void)clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * MS_A_SECOND + (uint64_t)t.tv_nsec / NS_A_MS;
}
