/* Keeps the trash (queue/trash/trash.h) within its bounds, so that it never takes memory or disk space
 * that a queue needs. broker/trash/eviction.h decides which bins go first, and reports them.
 *
 * A bin is deleted if it has nothing left or is older than BIN_KEEP_MS. Bins with messages are deleted
 * if the disks are full, or if they have resident messages while memory is short and page-out cannot
 * run. At most TRASH_BINS_KEPT bins with messages stay, and as many without. If the segments exceed
 * disk_space_trash_max_bytes() or their number exceeds its limit, the source that has the most among
 * the bins of the lowest rank loses its oldest segments. No bound counts or takes the bins of a running
 * restore.
 *
 * Leader only, and core thread only. */
#ifndef HF_BROKER_TRASH_BOUNDS_H
#define HF_BROKER_TRASH_BOUNDS_H

#include "base/limits.h"
#include "broker/trash/eviction.h"
#include "queue/state.h"

/* A bin receives messages for at most a day, so each of them stays for TRASH_KEEP_DAYS or longer. */
#define BIN_KEEP_MS        ((uint64_t)(TRASH_KEEP_DAYS + 1) * DAY_MS)
#define TRASH_BINS_KEPT    1000
#define TRASH_SEGMENTS_MAX 32768
/* For how long a minority or a single node may be short of space before the trash yields. */
#define TRASH_SHORTAGE_MS  (UINT64_C(60) * 1000)

struct broker;

/* The broker's state for this module. */
struct trash_bounds {
    uint64_t next_ms; /* The monotonic time before which no step runs. */
    bool has_work;    /* True if the last step has ended before its work. */
    bool
        is_at_empty_bound; /* True if the last step has found TRASH_BINS_KEPT bins without messages. */
    uint64_t empty_from; /* The search for the oldest such bin begins at this number. */
    /* The monotonic time from which the space of the fullest member is a bound, or 0 while the trash
     * fits into it. */
    uint64_t yield_ms;
    int64_t stored_bytes; /* The result of disk_space_stored_bytes() when yield_ms was set. */
    struct evictions evictions;
};

/* The messages of a purge or deletion that has not begun. */
struct trash_arrival {
    uint64_t counts[2]; /* The messages of each bin that it will fill. */
    uint64_t resident_bytes;
    uint64_t segment_bytes;
    uint64_t segments;
};

/* What the bounds would do after such a purge or deletion. */
struct trash_forecast {
    uint64_t lost;         /* The number of its messages whose bins would be deleted at once. */
    uint64_t excess_bytes; /* An estimate of how much of the others would not fit on the disks. */
    bool displaces;        /* True if other messages would leave the trash. */
};

/* Runs a bounded step if one is due. Call it in each iteration. */
void trash_bounds_tick(struct broker *b);

/* Returns the monotonic time at which a step must run, or UINT64_MAX if any later tick suffices. */
uint64_t trash_bounds_deadline_ms(const struct broker *b);

/* Deletes a bin for good. */
void trash_delete_bin(struct broker *b, const struct queue *bin);

/* Must precede each step of a purge of q, and its deletion. Makes sure that the messages find a bin,
 * and that the bin names the access key of the current actor. */
void trash_prepare(struct broker *b, const struct queue *q, enum trash_cause cause);

/* Returns the effect of an arrival on the trash as it is now. Changes no replicated state. */
struct trash_forecast trash_forecast(struct broker *b, const struct trash_arrival *arrival);

/* Drops a segment of a bin that no node has any more. */
void trash_drop_lost_segment(struct broker *b, const struct queue *bin, uint64_t segment);

#endif
