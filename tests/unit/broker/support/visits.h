/* Counts the tree nodes that loops visit, so that a test can find work that is not charged. */
#ifndef HF_TESTS_UNIT_BROKER_VISITS_H
#define HF_TESTS_UNIT_BROKER_VISITS_H

#include <stdint.h>

/* Returns the number of calls of tree_next() since the previous call of this function. */
uint64_t visits_take(void);

#endif
