/* Scans this node's archive files for an admin command. A scan has four stages:
 *
 *   LISTING     Copy the manifest, which is the replicated list of archive segments.
 *   COMMITTING  On the leader, wait until the copied state is committed.
 *   WRITING     Wait until the archive store has written that data.
 *   READING     Read one segment at a time on the libuv thread pool.
 *
 * A scan therefore blocks neither the core thread nor the archive store, and keeps only
 * one segment in memory. Scans take turns after each segment, and one thread is reserved for
 * the operator. A scan ends early if its client disconnects. All functions run on
 * the core thread. */
#ifndef HF_ADMIN_COMMANDS_ARCHIVE_SCAN_H
#define HF_ADMIN_COMMANDS_ARCHIVE_SCAN_H

#include "admin/socket.h"
#include "store/job.h"

/* Selects the segments to scan. */
struct archive_scope {
    uint64_t topic;     /* The topic's queue number, or 0 for all topics. */
    uint64_t from_ms;   /* The inclusive start of the time range. */
    uint64_t before_ms; /* The exclusive end, or 0 for no limit. */
};

enum segment_finding {
    FOUND_INTACT,
    FOUND_DROPPED, /* The segment was dropped from the archive after the scan began. */
    /* Missing and corrupt segments are reported to the archive store for repair. */
    FOUND_MISSING,
    FOUND_DAMAGED,
};

struct archive_scan_callbacks {
    /* Called on a pool thread with the contents of each intact segment. If it is NULL,
     * no files are read. */
    void (*read_cb)(void *ctx, struct slice bytes);
    /* Called on the core thread after each segment has been checked. is_last is true
     * for the last segment of a topic. Returns false to stop the scan. */
    bool (*found_cb)(void *ctx,
                     const struct listed_segment *segment,
                     enum segment_finding finding,
                     bool is_last);
    /* Replies to the command when the scan is complete. It is not called if the scan
     * has failed. */
    void (*reply_cb)(void *ctx, struct command *command);
    void (*free_cb)(void *ctx); /* Called once at the end. May be NULL. */
    void *ctx;
};

/* Starts a scan. Takes ownership of the command, and copies scope and callbacks. The
 * command fails if its caller has too many admin operations, if its deadline passes before reading
 * starts, or if the node stops. */
void archive_scan_begin(struct command *command,
                        const struct archive_scope *scope,
                        const struct archive_scan_callbacks *callbacks);
/* Advances all scans. Call it once per event loop iteration. */
void archive_scans_tick(struct node *n, uint64_t now_ms);

/* Fails all scans. The event loop must run once more to free those with a read in
 * progress. */
void archive_scans_stop(struct node *n);

#endif
