/* Finds the backlog segments that a snapshot lists, without loading the snapshot.
 *
 * The scanner skips all other frames, so its memory does not depend on the snapshot's size.
 * It ignores malformed manifest entries, because the loader (queue/snapshot_write.h) rejects
 * such a snapshot anyway. Any thread may use a scanner. */
#ifndef HF_QUEUE_SNAPSHOT_SCAN_H
#define HF_QUEUE_SNAPSHOT_SCAN_H

#include "queue/backlog.h"

/* A zeroed scanner is at the start of a snapshot. */
struct snapshot_scanner {
    uint64_t offset; /* The number of bytes that were passed to the scanner. */
    uint64_t
        frame_at; /* The offset of the current frame after the snapshot's header. */
    struct bytes pending; /* The start of the current frame. */
};

/* Scans the next bytes of a snapshot, and calls found_cb for each manifest entry that they
 * complete. The entry is borrowed, is not linked into any tree and has no `gone` bitmap. */
void snapshot_scanner_feed(struct snapshot_scanner *scanner,
                           struct slice chunk,
                           void (*found_cb)(void *ctx, const struct backlog_segment *g),
                           void *ctx);

/* Frees the scanner's memory, and returns it to the start of a snapshot. */
void snapshot_scanner_fini(struct snapshot_scanner *scanner);

#endif
