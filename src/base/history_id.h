/* Defines the history id, which tells a replicated log from its copies and from unrelated logs with
 * the same cluster-token. docs/internals/raft.md has its rules under "The history id". */
#ifndef HF_BASE_HISTORY_ID_H
#define HF_BASE_HISTORY_ID_H

#include "base/bytes.h"

#include <inttypes.h>
#include <stdio.h>

struct history_id {
    uint64_t founding; /* Random bits from the first leader, or 0 if the node has no id. */
    /* The number of recoveries in the upper 32 bits, and random bits of the last one below. */
    uint64_t branch;
};

struct history_id_text {
    char text[40];
};

static inline bool
history_id_is_set(struct history_id id)
{
    return id.founding != 0;
}

static inline uint32_t
history_id_recoveries(struct history_id id)
{
    return (uint32_t)(id.branch >> 32);
}

/* Returns true if both ids are set and differ. */
static inline bool
history_id_conflicts(struct history_id a, struct history_id b)
{
    return history_id_is_set(a) && history_id_is_set(b) &&
           (a.founding != b.founding || a.branch != b.branch);
}

/* Returns true if `id` has the same founding as `old`, and more recoveries. */
static inline bool
history_id_replaces(struct history_id id, struct history_id old)
{
    return history_id_is_set(id) && id.founding == old.founding &&
           history_id_recoveries(id) > history_id_recoveries(old);
}

/* Returns the id that follows `id` in a recovery. */
static inline struct history_id
history_id_branch(struct history_id id, uint32_t random)
{
    id.branch = ((uint64_t)history_id_recoveries(id) + 1) << 32 | random;
    return id;
}

static inline void
history_id_put(struct bytes *out, struct history_id id)
{
    bytes_put_u64(out, id.founding);
    bytes_put_u64(out, id.branch);
}

static inline struct history_id
history_id_read(struct reader *r)
{
    uint64_t founding = read_u64(r);
    return (struct history_id){founding, read_u64(r)};
}

/* Returns "none", FOUNDING or FOUNDING-RECOVERIES-RANDOM. */
static inline struct history_id_text
history_id_text(struct history_id id)
{
    struct history_id_text t = {"none"};
    if (history_id_is_set(id) && id.branch == 0)
        (void)snprintf(t.text, sizeof t.text, "%016" PRIx64, id.founding);
    else if (history_id_is_set(id))
        (void)snprintf(t.text, sizeof t.text, "%016" PRIx64 "-%" PRIu32 "-%08" PRIx32, id.founding,
                       history_id_recoveries(id), (uint32_t)id.branch);
    return t;
}

#endif
