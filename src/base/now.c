/* Reads CLOCK_MONOTONIC. */
#include "base/now.h"

#include <time.h>

#define US_A_SECOND 1000000u
#define US_A_MS     1000u
#define NS_A_US     1000

uint64_t
now_monotonic_us(void)
{
    struct timespec t = {0};
    (void)clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * US_A_SECOND + (uint64_t)t.tv_nsec / NS_A_US;
}

uint64_t
now_monotonic_ms(void)
{
    return now_monotonic_us() / US_A_MS;
}
