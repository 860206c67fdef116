/* Builds the audit events with which a restored or recovered cluster begins its new history.
 *
 * Such a cluster has forgotten events that an exporter may have read. These events therefore make
 * the event numbers jump (events_is_jump() in events.h). Any thread. */
#ifndef HF_QUEUE_HISTORY_EVENTS_H
#define HF_QUEUE_HISTORY_EVENTS_H

#include "queue/state.h"

/* The end of a node's log, at which `cluster recover` continues. */
struct recovery_point {
    uint64_t index;
    uint64_t time_ms; /* The cluster time of the last change. */
    uint64_t time_offset_ms;
    uint32_t format_version;
    uint64_t complete_ms; /* The log has every change that was confirmed before this time. */
};

/* Returns the point of the last entry that s has applied. */
struct recovery_point recovery_point_of(const struct state *s);

/* Advances the time and the format version to those after a later command entry. */
void recovery_point_advance(struct recovery_point *point, struct slice entry);

/* Writes the log entry that records a recovery into `entry`, which must be empty. `removed` has the
 * ids of the other members, and removed_count is at least 1. */
void history_put_recovery(struct bytes *entry,
                          const struct recovery_point *point,
                          const struct actor *actor,
                          uint64_t node,
                          const uint64_t *removed,
                          size_t removed_count,
                          uint64_t wall_ms);

/* Adds the event of a restore to the first entry after the restored state s. now_ms is the entry's
 * timestamp. */
void
history_add_restore(struct bytes *entry, const struct state *s, uint64_t now_ms, uint64_t wall_ms);

#endif
