/* Postpones the deletion of backlog files that a backup or a lagging member may still read.
 *
 * A pin covers either all segments or a list of them. When a covered segment leaves the manifest,
 * its file stays until no pin covers it any more. If this node's disk is full, the pins that keep
 * such files are revoked, and the files are deleted.
 *
 * A file is also retained, without a pin, while this node's newest snapshot lists it and another
 * member may need that snapshot. That member waits for the snapshot's segments (catch_up.h). If this
 * node restarted, it could not report the file as removed until it had committed an entry, and the
 * commit may depend on the waiting member.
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

struct postponed_deletion {
    struct segment_name name;
    uint64_t index;    /* The log index of the entry that removed the segment. */
    uint64_t since_ms; /* The monotonic time at which this node applied that entry. */
};

struct backlog_pins {
    struct list pins;
    struct bytes postponed; /* An array of struct postponed_deletion, oldest first. */
};

/* Returns true, and remembers the deletion, if a pin covers the segment or if the deletion's index
 * is above retain_after. */
bool backlog_pins_postpone(struct backlog_pins *p,
                           const struct postponed_deletion *deletion,
                           uint64_t retain_after);

/* Returns the oldest postponed deletion whose index is above retain_after, or NULL. */
const struct postponed_deletion *
backlog_pins_first_retained(const struct backlog_pins *p, uint64_t retain_after);

/* Calls remove_cb for each postponed deletion whose index is at most retain_after and that no pin
 * prevents any more. If is_full is true, first revokes the pins that prevent one. */
void backlog_pins_collect(struct backlog_pins *p,
                          uint64_t retain_after,
                          bool is_full,
                          void (*remove_cb)(void *ctx, struct segment_name name),
                          void *ctx);

/* Releases all pins and frees the module's memory. */
void backlog_pins_fini(struct backlog_pins *p);

#endif
