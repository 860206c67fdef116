/* Postpones the deletion of backlog files that a backup may still read.
 *
 * A pin covers either all segments or a list of them. When a covered segment leaves the manifest,
 * its file stays until no pin covers it any more. If this node's disk is full, the pins that keep
 * such files are revoked, and the files are deleted.
 *
 * The same pins keep archive files. The archive store learns of them with each listing.
 *
 * Pins are not stored. Files that remain after a crash, or when a snapshot from the leader is
 * installed, are deleted like any other file that the manifest does not list. Core thread only. */
#ifndef HF_REPLICA_BACKLOG_PINS_H
#define HF_REPLICA_BACKLOG_PINS_H

#include "base/container/list.h"
#include "store/job.h"

struct replica;

struct backlog_pin {
    struct list_node in_pins;
    bool covers_all;
    const struct listed_segment *segments;
    size_t count;
    bool is_revoked; /* True if the pin has lost its effect because the disk was full. */
};

/* Initializes a pin that covers all segments. The caller owns the pin and must release it. */
void backlog_pin_all(struct replica *r, struct backlog_pin *pin);

/* Works like backlog_pin_all(), for the segments of topic archives. */
void archive_pin_all(struct replica *r, struct backlog_pin *pin);

/* Makes the pin cover only the given segments, which are sorted by name. The array is borrowed
 * until the pin is narrowed again or released. */
void
backlog_pin_narrow(struct backlog_pin *pin, const struct listed_segment *segments, size_t count);

/* Ends the effect of a pin. The replica may already be closed. */
void backlog_pin_release(struct backlog_pin *pin);

/* --- Private to src/replica --- */

struct backlog_pins {
    struct list pins;
    struct list archive_pins;
    struct bytes postponed; /* An array of struct segment_name, oldest first. */
};

/* Postpones the deletion of a segment's file and returns true if a pin covers the segment. */
bool backlog_pins_postpone(struct backlog_pins *p, struct segment_name name);

/* Calls remove_cb for each postponed deletion that no pin covers any more. If the disk is full
 * (is_full), first revokes all pins that cover a postponed deletion. */
void backlog_pins_collect(struct backlog_pins *p,
                          bool is_full,
                          void (*remove_cb)(void *ctx, struct segment_name name),
                          void *ctx);

/* Adds the pinned archive segments that the manifest has dropped to the listing. If the disk is
 * full (is_full), revokes their pins instead. */
void archive_pins_list(struct replica *r, bool is_full, struct store_listing *listing);

/* Releases all pins and frees the module's memory. */
void backlog_pins_fini(struct backlog_pins *p);

#endif
