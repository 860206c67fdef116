/* Chooses between the singular and the plural in texts for people. */
#ifndef HF_BASE_PLURAL_H
#define HF_BASE_PLURAL_H

#include <stdint.h>

/* Returns the ending of a regular noun that follows the number `count`. */
static inline const char *
plural(uint64_t count)
{
    return count == 1 ? "" : "s";
}

#endif
