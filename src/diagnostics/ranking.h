/* Selects the highest-scoring items from a sequence without sorting all of them. */
#ifndef HF_DIAGNOSTICS_RANKING_H
#define HF_DIAGNOSTICS_RANKING_H

#include <stdint.h>

#define RANKING_MAX 50

struct ranked {
    uint64_t score;
    const void *item;
    uint32_t part;  /* An optional index within the item, defined by the caller. */
    uint64_t queue; /* A queue's number, in place of an item that could be deleted. */
};

/* To initialize a ranking, set max and zero the other fields. */
struct ranking {
    uint32_t max; /* The number of entries to retain, 1 to RANKING_MAX. */
    uint32_t count;
    uint64_t offered;
    /* Sorted by descending score. Ties stay in insertion order. */
    struct ranked top[RANKING_MAX];
};

/* Increments r->offered, and inserts the entry if its score is among the r->max highest
 * so far. */
void ranking_offer(struct ranking *r, struct ranked entry);

#endif
