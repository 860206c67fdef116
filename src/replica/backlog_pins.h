/* Postpones the deletion of backlog files that a backup still has to read.
 *
 * A pin covers either all segments or a list of them. When a covered segment leaves the manifest,
 * its file stays until no pin covers it any more. If this node's disk is full, the pins that keep
 * such files are revoked, and the files are deleted.
 *
 * Pins are not stored. Files that remain after a crash, or when a snapshot from the leader is
 * installed, are deleted like any other file that the manifest does not list. Core thread only. */
#ifndef HF_REPLICA_BACKLOG_PINS_H
#define HF_REPLICA_BACKLOG_PINS_H

#include "base/list.h"
#include "store/job.h"

struct replica;

struct backlog_pin {
    struct list_node in_pins;
    bool covers_all;
    const struct listed_segment *segments;
    size_t count;
    bool
        is_revoked; /* True if the pin has lost its effect because the disk was full. */
};

/* Initializes a pin that covers all segments. The caller owns the pin and must release it. */
void backlog_pin_all(struct replica *r, struct backlog_pin *pin);

/* Makes the pin cover only the given segments, which are sorted by name. The array is borrowed
 * until the pin is narrowed again or released. */
void backlog_pin_narrow(struct backlog_pin *pin,
                        const struct listed_segment *segments,
                        size_t count);

/* Ends the effect of a pin. The replica may already be closed. */
void backlog_pin_release(struct backlog_pin *pin);

/* --- Private to src/replica --- */

struct backlog_pins {
    struct list pins;
    /* The segments whose deletion is postponed. An array of struct segment_name. */
    struct bytes postponed;
};

/* Returns true, and remembers the deletion, if a pin covers the segment. */
bool backlog_pins_postpone(struct backlog_pins *p, struct segment_name name);

/* Calls remove_cb for each postponed deletion that no pin prevents any more. If is_full is true,
 * first revokes the pins that prevent one. */
void backlog_pins_collect(struct backlog_pins *p,
                          bool is_full,
                          void (*remove_cb)(void *ctx, struct segment_name name),
                          void *ctx);

/* Releases all pins and frees the module's memory. */
void backlog_pins_fini(struct backlog_pins *p);

#endif
