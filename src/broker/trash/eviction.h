/* Chooses the bins that a bound (broker/trash/trash_bounds.h) takes first, and reports their loss.
 *
 * The evicted messages of purges and deletions are counted in the replicated state until an audit
 * event has reported them, so a failover does not lose the report.
 *
 * Leader only, and core thread only. */
#ifndef HF_BROKER_TRASH_EVICTION_H
#define HF_BROKER_TRASH_EVICTION_H

#include "base/limits.h"
#include "queue/state.h"

#define EVICTION_REPORT_EVERY_MS (UINT64_C(60) * 1000)

struct broker;

/* A bound takes all bins of one rank before any of a higher one. */
enum bin_rank {
    RANK_DROPPED,   /* A rule of the queue or exchange has dropped the messages. */
    RANK_ENDED,     /* The queue has reached the end of its lifetime. */
    RANK_ORDERED,   /* Somebody has purged or deleted the queue. */
    RANK_RESTORING, /* A running restore needs the bin, so no bound takes it. */
};

struct eviction_candidate {
    const struct queue *bin;
    enum bin_rank rank;
    uint64_t count;
};

/* The broker's state for this module. */
struct evictions {
    /* False if bin.is_restoring may be outdated. Clear it before each use of this module. */
    bool has_marks;
    /* The first bin with unreported evictions. `count` is 0 if this leader has evicted none. */
    struct eviction {
        uint64_t count;
        uint64_t source;
        const char *bound; /* Static. */
        char bin[STORED_NAME_BYTES + 1];
        char source_name[STORED_NAME_BYTES + 1];
    } first;
};

/* Returns the number of the messages that a restore of the bin could return. */
uint64_t eviction_count_messages(const struct queue *bin);

/* Returns the rank of a bin. */
enum bin_rank eviction_rank(struct broker *b, const struct queue *bin);

/* Returns the bin with the lowest rank, then the fewest messages, then the lowest number among those
 * that is_candidate() accepts. Returns NULL if there is none, or if a restore needs them all. */
const struct queue *eviction_choose(struct broker *b,
                                    bool (*is_candidate)(const struct queue *bin));

/* Stores all bins that is_candidate() accepts and no restore needs, in the order in which
 * eviction_choose() would return them. Returns their number. */
size_t eviction_sort(struct broker *b,
                     bool (*is_candidate)(const struct queue *bin),
                     struct eviction_candidate ret_candidates[TRASH_BINS_MAX]);

/* Notes that `count` messages of a bin are lost early. `bound` is the static name of the reason. */
void eviction_note(struct broker *b, const struct queue *bin, uint64_t count, const char *bound);

/* Adds the audit event for the noted messages, unless the last one is too recent. */
void eviction_report(struct broker *b);

#endif
