/* Archive tasks: commands that look at this node's archive files.
 *
 *   LISTING     the catalogue is copied
 *   COMMITTING  on a leader, until the copy is committed
 *   WRITING     until the keeper has written all of it
 *   READING     one segment after the other, on a thread of libuv's pool
 *
 * So a task delays neither the core nor the keeper, and holds one segment in memory. It
 * ends early when its client has gone. */
#ifndef HF_ADMIN_COMMANDS_ARCHIVE_SCAN_H
#define HF_ADMIN_COMMANDS_ARCHIVE_SCAN_H

#include "admin/socket.h"
#include "archive/job.h"

/* Which segments. */
struct archive_scope {
    uint32_t topic;     /* its number; 0: all */
    uint64_t from_ms;   /* those with a message accepted then or later, */
    uint64_t before_ms; /* and before this; 0: any */
};

enum segment_finding {
    FOUND_INTACT,
    FOUND_DROPPED, /* it has left the catalogue since the task began */
    FOUND_MISSING, /* the keeper is told of these two */
    FOUND_DAMAGED,
};

struct archive_scan_callbacks {
    /* On the pool, of each segment that is whole. NULL: no file is read. */
    void (*read_cb)(void *ctx, struct slice bytes);
    /* After that on the core, of each segment; is_last: of its topic. False: no more are wanted. */
    bool (*found_cb)(void *ctx,
                     const struct listed_segment *segment,
                     enum segment_finding finding,
                     bool is_last);
    /* Answers the command, unless the task has failed it. The listing has the segments
     * of the scope. */
    void (*reply_cb)(void *ctx,
                     struct command *command,
                     const struct archive_listing *listing);
    void (*free_cb)(void *ctx); /* once, at the end; may be NULL */
    void *ctx;
};

void archive_scan_begin(struct command *command,
                        const struct archive_scope *scope,
                        const struct archive_scan_callbacks *callbacks);
/* Once a turn; and at the end, after which the loop must run once more. */
void archive_scans_tick(struct node *n, uint64_t now_ms);
void archive_scans_stop(struct node *n);

#endif
