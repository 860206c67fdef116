/* Declares the parts of the backlog manifest (queue/backlog/backlog.h) that only src/queue uses.
 * man/holdfast-files.5 defines the encodings. */
#ifndef HF_QUEUE_BACKLOG_INTERNAL_H
#define HF_QUEUE_BACKLOG_INTERNAL_H

#include "queue/backlog/backlog.h"

struct record_codec;
struct undo_record;

/* --- The manifest (backlog.c) --- */

/* Initializes the empty manifest of a new queue. */
void backlog_init(struct queue *q);

/* Releases the manifest of a queue that is being freed. */
void backlog_fini(struct queue *q);

/* Releases a reference to a manifest entry, and frees it if that was the last. g may be
 * NULL. */
void backlog_segment_put(struct backlog_segment *g);

/* Removes the entry `old` from the queue's manifest and inserts the entry `now`. Either may be
 * NULL. Updates the indexes and counters, but not the undo log or the reference counts. */
void backlog_swap(struct state *s,
                  struct queue *q,
                  struct backlog_segment *old,
                  struct backlog_segment *now);

/* Adds the remaining messages of a segment to a queue's counters if sign is 1. If sign is
 * UINT64_MAX, the unsigned arithmetic subtracts them. */
void backlog_count(struct queue_counts *counts, const struct backlog_segment *g, uint64_t sign);

/* Returns true if the queue can have segments of this stream. */
bool backlog_stream_fits(const struct queue *q, const struct backlog_stream *stream);

/* --- Operations (backlog_ops.c) --- */

/* Applies a PAGE_OUT record. Aborts if this node computes a different size or checksum. */
void backlog_apply_page_out(struct state *s, struct queue *q, const struct record_page_out *page);

/* Appends a block of rows to the statistics segment with this id, and creates the segment if it
 * does not exist. Takes ownership of `block`. */
void backlog_append_stats(
    struct state *s, struct queue *q, uint64_t id, struct blob *block, uint64_t now_ms);

/* Returns a static description of why a PAGE_OUT, PAGE_IN, SEGMENT_DROP or STATS_SEAL record
 * does not match the queue, or NULL if it matches. */
const char *backlog_mismatch(const struct queue *q, const struct record *record);

/* Removes g from the manifest of q without counting that in the ledger of q. A bin adopts the segment
 * if the trash accepts it for this cause. */
void backlog_discard(struct state *s,
                     struct queue *q,
                     struct backlog_segment *g,
                     enum trash_cause cause);

/* Calls state.backlog_cb for each segment of q, so that the node deletes the segment's
 * file. Call this function when the deletion of the queue is committed. */
void backlog_report_deleted(struct state *s, const struct queue *q);

/* Makes the change in an UNDO_BACKLOG undo record final, and reports it to
 * state.backlog_cb. */
void backlog_commit_undo(struct state *s, const struct undo_record *undo);

/* Rolls back an UNDO_BACKLOG record. */
void backlog_undo(struct state *s, const struct undo_record *undo);

/* Returns what a message of stored_bytes adds to the counters of its segment. */
struct backlog_counts backlog_counts_of(const struct message *m, size_t stored_bytes);

/* Deletes a waiting message that remains in a segment, without reading it. `counts` is the
 * message's backlog_counts_of(). The record must be synced (invariant P6). */
void backlog_delete_message(struct state *s,
                            struct queue *q,
                            uint64_t segment,
                            uint32_t number,
                            const struct backlog_counts *counts);

/* Rolls back an UNDO_PAGED_GONE record. */
void backlog_undo_delete(struct state *s, const struct undo_record *undo);

/* --- Encodings (backlog_format.c) --- */

/* Encodes or decodes the fields of a PAGE_OUT record (queue/record/record_codec.h). */
void record_page_out_code(struct record_codec c, struct record_page_out *page);

/* Returns true if the fields of a PAGE_OUT record are within their ranges. */
bool record_page_out_is_valid(const struct record_page_out *page);

/* Encodes or decodes the fields of a PAGE_IN record (queue/record/record_codec.h). */
void record_page_in_code(struct record_codec c, struct record_page_in *page);

/* Returns true if a PAGE_IN record for the queue with this number is within its ranges, and
 * its stored messages are valid and in file order. Does not verify their bodies. */
bool record_page_in_is_valid(uint64_t queue, const struct record_page_in *page);

/* Returns true if a manifest entry is within its ranges and agrees with itself. */
bool backlog_segment_is_valid(const struct backlog_segment *g);

/* Appends the contents of a SNAPSHOT_BACKLOG frame. */
void snapshot_backlog_put(struct bytes *out, const struct backlog_segment *g);

/* Decodes a SNAPSHOT_BACKLOG frame up to its bitmap. Returns false if the input is malformed or
 * the segment's size is out of range. Does not validate the other fields. */
bool snapshot_backlog_get_fields(struct reader *r, struct backlog_segment *ret_segment) MUST_USE;

/* Loads a SNAPSHOT_BACKLOG frame into its queue, and adds the entry's digest to *digest.
 * Returns ST_CORRUPT if the entry is invalid, repeated or does not fit its queue, and ST_NOMEM
 * if the allocation fails. */
enum status snapshot_backlog_get(struct state *s, struct reader *r, uint64_t *digest) MUST_USE;

/* Returns the digest of a manifest entry. */
uint64_t digest_backlog_segment(const struct backlog_segment *g);

/* Adds a stored message to the resident messages of q and returns it. Can change the id in *stored,
 * or discard the message and return NULL, as backlog_page_in() describes. The ledger must
 * already count the message as entered. */
struct message *
backlog_make_resident(struct state *s, struct queue *q, struct stored_message *stored);

#endif
