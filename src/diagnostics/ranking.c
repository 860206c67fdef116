/* Maintains a ranking by insertion into a short sorted array. */
#include "diagnostics/ranking.h"

#include <assert.h>

void
ranking_offer(struct ranking *r, struct ranked entry)
{
    assert(r->max > 0 && r->max <= RANKING_MAX);
    r->offered++;
    if (r->count < r->max)
        r->count++;
    else if (entry.score <= r->top[r->count - 1].score)
        return;
    uint32_t i = r->count - 1;
    for (; i > 0 && r->top[i - 1].score < entry.score; i--)
        r->top[i] = r->top[i - 1];
    r->top[i] = entry;
}
