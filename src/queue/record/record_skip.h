/* Marks records of an encoded log entry as skipped, for `holdfastctl data skip-record`.
 *
 * A skipped record has RECORD_SKIPPED set in its type byte. Its other bytes do not
 * change, and entry_next() returns it as a NOOP. These functions only follow the record
 * headers, so they also work on records that do not decode. They are pure and accept
 * any bytes.
 *
 * A publish to a topic cannot simply be skipped, because the sequence numbers and
 * archive offsets in the topic's later records depend on it. It is therefore replaced
 * by a placeholder of the same size, which is archived but never delivered. */
#ifndef HF_QUEUE_RECORD_SKIP_H
#define HF_QUEUE_RECORD_SKIP_H

#include "base/blob.h"
#include "queue/state.h"

/* Returns the bytes of the record at the given position in a log entry, from its type
 * byte on. The first record has position 1. Returns an empty slice if the entry has no
 * complete record there. */
struct slice entry_record_at(struct slice entry, uint32_t position);
/* Returns true if any record of the entry is marked as skipped or is a placeholder. */
bool entry_has_skipped(struct slice entry);

/* Marks a record of a log entry as skipped. `record` must point into `entry` and start
 * at the record's type byte. */
void entry_mark_skipped(struct blob *entry, struct slice record);
/* Marks the record at the given position in a log entry (1 for the first) as skipped.
 * Returns false, and changes nothing, if there is no such record or it is already
 * skipped. */
bool entry_skip_record(struct blob *entry, uint32_t position) MUST_USE;
/* Repairs a log entry whose header or record sizes are corrupt by skipping all of its
 * contents. The result is a valid entry of the same size with the given timestamp. If
 * the record sizes are intact, each record is marked as skipped. Otherwise the contents
 * become one skipped record.
 *
 * Returns false, and changes nothing, if the entry is too short. */
bool entry_skip_all(struct blob *entry, uint64_t timestamp_ms) MUST_USE;
/* Replaces a skipped publish to a topic with a placeholder, which occupies the same
 * space in the archive but is never delivered (queue/topic/topic.h). Leaves any other record
 * unchanged.
 *
 * `record` must point into `entry` and start at the record's type byte. s is the state
 * just before the record is applied, and timestamp_ms is the timestamp of the entry. */
void entry_put_placeholder(struct blob *entry,
                           struct slice record,
                           const struct state *s,
                           uint64_t timestamp_ms);

#endif
