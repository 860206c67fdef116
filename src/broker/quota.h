/* Checks requests against the quotas of their tenant (queue/tenant.h) and counts the
 * rejections, which the node logs and exports as metrics. Core thread only. These functions
 * also work on a follower. */
#ifndef HF_BROKER_QUOTA_H
#define HF_BROKER_QUOTA_H

#include "queue/tenant.h"
#include "rpc/error.h"

_Static_assert(FAILURE_QUOTA_LAST - FAILURE_QUOTA_FIRST + 1 == QUOTA_COUNT,
               "each quota has an error code");

/* Counts `count` requests or messages as rejected because of a quota. Returns the quota's error
 * code. */
static inline unsigned
quota_reject(struct tenant *t, enum quota_id id, uint64_t count)
{
    t->rejected[id] += count;
    return failure_of_quota(id);
}

/* Returns 0 if the tenant may use `amount` more of a resource, of which `available` is unused.
 * Otherwise counts one rejection and returns the quota's error code. The caller updates
 * t->usage. If t is NULL, the caller is the operator, who has no quotas. */
static inline unsigned
quota_admit(struct tenant *t, enum quota_id id, uint64_t amount, uint64_t available)
{
    if (t == NULL ||
        quota_allows(quota_limit(&t->quotas, id), t->usage[id], amount, available))
        return 0;
    return quota_reject(t, id, 1);
}

#endif
