/* The monotonic clock. */
#ifndef HF_BASE_NOW_H
#define HF_BASE_NOW_H

#include <stdint.h>

/* Returns the monotonic time in milliseconds. Any thread. */
uint64_t now_monotonic_ms(void);

/* Returns the same time in microseconds. */
uint64_t now_monotonic_us(void);

#endif
