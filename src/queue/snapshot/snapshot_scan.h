/* Finds the segments that a snapshot lists, without loading the snapshot.
 *
 * The scanner skips all other frames, so its memory does not depend on the number of messages. It
 * ignores malformed manifest entries, because the loader (queue/snapshot/snapshot_write.h) rejects
 * such a snapshot anyway. Any thread may use a scanner. */
#ifndef HF_QUEUE_SNAPSHOT_SCAN_H
#define HF_QUEUE_SNAPSHOT_SCAN_H

#include "queue/backlog/backlog.h"

struct archive_segment;

/* The callbacks for the archives of topics. `topic` is a queue number. */
struct snapshot_archive_callbacks {
    /* Reports a manifest entry, which is borrowed and has no `charges`. */
    void (*segment_cb)(void *ctx, uint64_t topic, const struct archive_segment *segment);
    /* Reports that a subscription or its replay has yet to read the archive from `position` on. */
    void (*reader_cb)(void *ctx, uint64_t topic, uint64_t position);
};

/* A zeroed scanner is at the start of a snapshot. */
struct snapshot_scanner {
    uint64_t offset;      /* The number of bytes that were passed to the scanner. */
    uint64_t frame_at;    /* The offset of the current frame after the snapshot's header. */
    struct bytes pending; /* The start of the current frame. */
    const struct snapshot_archive_callbacks *archive; /* NULL to skip the archives. */
    uint64_t queue;                                   /* The number in the last queue frame. */
    struct bytes ordered; /* The numbers of the queues whose key-mode is `ordered`. */
    uint8_t format_version;
};

/* Scans the next bytes of a snapshot, and calls found_cb for each backlog entry that they
 * complete. The entry is borrowed, is not linked into any tree and has no charges or key table. */
void snapshot_scanner_feed(struct snapshot_scanner *scanner,
                           struct slice chunk,
                           void (*found_cb)(void *ctx, const struct backlog_segment *g),
                           void *ctx);

/* Frees the scanner's memory, and returns it to the start of a snapshot. */
void snapshot_scanner_fini(struct snapshot_scanner *scanner);

#endif
