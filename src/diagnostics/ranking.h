/* Ranking: the few highest of many items, without sorting them all. */
#ifndef HF_DIAGNOSTICS_RANKING_H
#define HF_DIAGNOSTICS_RANKING_H

#include <stdint.h>

#define RANKING_MAX 50

struct ranked {
    uint64_t score;
    const void *item;
    uint32_t part; /* which of the item's parts is meant, if it has any */
};

/* Begin with all zero but most. */
struct ranking {
    uint32_t max; /* 1 to RANKING_MAX */
    uint32_t count;
    uint64_t offered;
    struct ranked top[RANKING_MAX]; /* the highest first; of equal ones, the earlier */
};

void ranking_offer(struct ranking *r, struct ranked entry);

#endif
