/* Compares and limits unsigned numbers. */
#ifndef HF_BASE_MINMAX_H
#define HF_BASE_MINMAX_H

#include <stdint.h>

/* Returns the smaller number. */
static inline uint64_t
min_u64(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* Returns the larger number. */
static inline uint64_t
max_u64(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* Returns the number between min and max that is closest to `value`. */
static inline uint64_t
clamp_u64(uint64_t value, uint64_t min, uint64_t max)
{
    return max_u64(min_u64(value, max), min);
}

/* Returns by how much a exceeds b, or 0 if it does not. */
static inline uint64_t
excess_u64(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

/* Returns -1, 0 or 1 if a is less than, equal to or greater than b. */
static inline int
compare_u64(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

#endif
