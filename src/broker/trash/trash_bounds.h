/* Keeps the trash (queue/trash/trash.h) within its bounds, so that it never takes memory or disk space
 * that a queue needs. No bound causes a problem or a notification.
 *
 * A bin is deleted if it is empty or older than BIN_KEEP_MS, if the disks are full, or if it has
 * resident messages while memory is short and page-out cannot run. Above TRASH_BINS_KEPT bins, the bin
 * whose source was youngest, or was purged again, is deleted. If the segments exceed disk_space_trash_max_bytes() or their
 * number exceeds its limit, the source that has the most loses its oldest segments.
 *
 * Leader only, and core thread only. */
#ifndef HF_BROKER_TRASH_BOUNDS_H
#define HF_BROKER_TRASH_BOUNDS_H

#include "base/limits.h"
#include "queue/state.h"

/* A bin receives messages for at most a day, so each of them stays for TRASH_KEEP_DAYS or longer. */
#define BIN_KEEP_MS        ((uint64_t)(TRASH_KEEP_DAYS + 1) * DAY_MS)
#define TRASH_BINS_KEPT    1000
#define TRASH_SEGMENTS_MAX 32768

struct broker;

/* The broker's state for this module. */
struct trash_bounds {
    uint64_t next_ms; /* The monotonic time before which no step runs. */
    bool has_work;    /* True if the last step has ended before its work. */
};

/* Runs a bounded step if one is due. Call it in each iteration. */
void trash_bounds_tick(struct broker *b);

/* Returns the monotonic time at which a step must run, or UINT64_MAX if any later tick suffices. */
uint64_t trash_bounds_deadline_ms(const struct broker *b);

/* Deletes a bin for good. */
void trash_delete_bin(struct broker *b, const struct queue *bin);

/* Returns an estimate of how many bytes would not fit into the trash if segment_bytes moved there from
 * a queue. */
uint64_t trash_excess_bytes(const struct broker *b, uint64_t segment_bytes);

/* Drops a segment of a bin that no node has any more. */
void trash_drop_lost_segment(struct broker *b, const struct queue *bin, uint64_t segment);

#endif
