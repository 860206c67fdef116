/* Marks records of an encoded log entry as skipped, for `holdfastctl data skip-record`.
 *
 * A skipped record has RECORD_SKIPPED set in its type byte. Its other bytes do not change,
 * and entry_next() returns it as a NOOP. These functions only follow the record headers,
 * so they also work on records that do not decode. They are pure and accept any bytes.
 *
 * Later records of a topic contain sequence numbers and archive positions that count a
 * skipped publish. That publish is therefore replaced by a placeholder of the same size. */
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

/* Marks a record as skipped. record is its bytes within entry, from the type byte on. */
void entry_mark_skipped(struct blob *entry, struct slice record);
/* Marks the record at position as skipped. Returns false, and changes nothing, if there is
 * no such record or it is already skipped. */
bool entry_skip_record(struct blob *entry, uint32_t position) MUST_USE;
/* Turns an entry whose header or record sizes are wrong into a valid entry of the same size
 * that has the timestamp timestamp_ms and only skipped records. The records stay separate if
 * their sizes are right. Returns false, and changes nothing, if the entry is too short. */
bool entry_skip_all(struct blob *entry, uint64_t timestamp_ms) MUST_USE;
/* Replaces a skipped publish to a topic with a placeholder (queue/topic.h), and leaves any
 * other record unchanged. record is its bytes within entry, from the type byte on. s is the
 * state directly before the record, and timestamp_ms is the timestamp of the entry. */
void entry_put_placeholder(struct blob *entry,
                           struct slice record,
                           const struct state *s,
                           uint64_t timestamp_ms);

#endif
