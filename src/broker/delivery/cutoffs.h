/* Counts how often the consumers of a queue were cut off, for the problem "consumers-cut-off".
 *
 * One network failure can cut off many consumers, but that is no pattern. The module therefore counts
 * rounds. A new round begins only with a consumer that has connected since the previous round began.
 *
 * The data is not replicated, so a new leader starts without rounds. Core thread only. */
#ifndef HF_BROKER_CUTOFFS_H
#define HF_BROKER_CUTOFFS_H

#include "queue/state.h"
#include "rpc/cutoff.h"

/* A series of rounds ends after this time without a new one. */
#define CUTOFFS_SERIES_MS (UINT64_C(60) * 60 * 1000)
/* A series is a problem from this many rounds. */
#define CUTOFFS_MANY      3

struct consumer;

/* A queue's latest series of rounds. A zeroed struct has none. */
struct cutoffs {
    uint64_t last_ms;      /* When the latest round began, in cluster time. */
    uint64_t session;      /* The number of the session that began it. */
    uint64_t next_session; /* The queue's next session number at that time. */
    uint32_t rounds;
    enum cutoff reason; /* The reason for the latest round. */
};

/* Records that the consumer's client was cut off. Ignores a reason that does not satisfy
 * cutoff_recurs(). now_ms is cluster time. */
void cutoffs_add(const struct consumer *consumer, enum cutoff reason, uint64_t now_ms);

/* Returns the queue's series. It is zeroed if the series has ended, and on a follower. */
struct cutoffs cutoffs_current(const struct queue *q, uint64_t now_ms);

#endif
