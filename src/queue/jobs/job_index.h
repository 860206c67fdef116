/* Finds a queue's pending messages by their publishers' job ids (decision "job index").
 *
 * A message carries its job id for life. It owns that id while it is waiting or in flight, unless
 * it is in a dead-letter queue. The leader never lets a message into a queue where its id is taken.
 *
 * The index has one immutable entry for each owner. The entry of a paged-out message has all that
 * the manifest counts for it, so the message can be deleted without reading its file. Dropping a
 * segment does not visit the index. Its entries become stale, lookups ignore them, and the leader
 * deletes them in steps.
 *
 * An expired job on disk must reach the trash, which needs its body. If a publish takes its id, the
 * job is therefore only released: it stays in its segment until the ordinary expiry removes it. Its
 * entry remains, but has the message's place instead of the hash. A page-in sets has_lost_job_id.
 *
 * Invariants, which state_check() verifies:
 *
 *   J1 The entries that are not stale are exactly those of the owners and of the released jobs.
 *      A bin has no entries.
 *   J2 Only the entries of paged-out messages are charged to an account. A page-out frees more
 *      than that, so no change of the index needs an admission of its own.
 *
 * Core thread only. */
#ifndef HF_QUEUE_JOB_INDEX_H
#define HF_QUEUE_JOB_INDEX_H

#include "queue/state.h"

/* The memory of an entry without a lifetime, including the allocator's overhead. */
#define JOB_COST_BYTES 96

struct message_outcome;
struct undo_record;

/* What determines when a message expires, and the size of its history. */
struct job_lifetime {
    struct message_clocks clocks;
    uint32_t ttl_ms; /* For the counters. It need not apply, unlike clocks.ttl_end_ms. */
    uint32_t history_bytes;
};

struct job_entry {
    struct tree_node in_jobs;
    uint8_t hash[JOB_HASH_BYTES];
    uint32_t snapshot_generation; /* See message.snapshot_generation. */
    struct uuid id;               /* The message id. */
    /* The remaining fields are 0 while the message is resident. */
    uint64_t segment;
    uint64_t account : 49;
    uint64_t attempts : 15; /* For the outcome. The count stops at its maximum. */
    uint64_t ready_ms : 56;
    uint64_t has_lifetime : 1;
    /* The next four fields are the message's part of its segment's struct backlog_counts. */
    uint64_t has_handle : 1;
    uint64_t was_delivered : 1;
    /* Packing lets this field start in the word of ready_ms and end in the next one. */
    uint64_t stored_bytes : 25 __attribute__((packed));
    uint64_t memory_bytes : 25;
    uint64_t number : 19; /* The message's number in its segment. */
    /* One element if has_lifetime is set. Otherwise the message has no time to live or history,
     * and its retention period starts at the time in its id. */
    struct job_lifetime lifetime[];
};

/* A queue has an index only while it has entries. */
struct job_index {
    struct tree entries;  /* Ordered by hash. */
    uint64_t paged_count; /* The entries that name a segment, including the stale ones. */
    /* Leader only. The hash after which the search for stale entries continues. */
    uint8_t swept[JOB_HASH_BYTES];
    struct job_index *next_dropped; /* The next index in state.dropped_jobs. */
};

/* Returns true if m is the message that its job id names. m needs no body. */
static inline bool
message_owns_job_id(const struct message *m)
{
    return m->fields.job_size > 0 && m->state != MESSAGE_NONE && m->state != MESSAGE_DEAD &&
           m->delivery.source_queue == 0 && !m->delivery.has_lost_job_id;
}

/* Returns the entry of the pending job with this hash, or NULL. The entry is valid until the state
 * changes. */
const struct job_entry *job_index_find(const struct queue *q, const uint8_t *hash);

/* Returns true if a pending job of `to` has the job id of m, so that m must not be redriven or
 * moved there. A resident copy of m itself does not count, because the two would be merged. */
bool job_index_is_taken(const struct queue *to, const struct message *m);

/* Gets the outcome of the last job with this stored id. Returns false if that job is pending or has
 * no recorded outcome. */
bool job_index_find_outcome(const struct queue *q,
                            struct slice job_id,
                            struct message_outcome *ret_outcome) MUST_USE;

/* Returns the first entry whose hash is above `after`, or NULL. If `after` is NULL, returns the
 * first entry. The entry may be stale. */
struct job_entry *job_index_after(const struct queue *q, const uint8_t *after);

/* Returns the entry that follows `job`, or NULL. */
struct job_entry *job_index_next(const struct job_entry *job);

/* Returns true if the entry's message no longer exists. */
bool job_index_is_stale(const struct queue *q, const struct job_entry *job);

/* Returns true if the job has expired and may be deleted. A job whose time to live has ended in a
 * queue with a dead-letter exchange remains pending until it is dead-lettered. */
bool job_index_is_expired(const struct queue *q, const struct job_entry *job, uint64_t now_ms);

/* Returns true if the message at this place was released. Also works directly after its page-in. */
bool job_index_is_released(const struct queue *q, uint64_t segment, uint32_t number);

/* Returns the memory that is charged for the entry of a paged-out message. */
uint64_t job_index_cost_bytes(const struct job_entry *job);

/* Returns the number of stale entries. O(segments of the queue). */
uint64_t job_index_count_stale(const struct queue *q);

/* Appends one deletion to the contents of a JOBS_DELETE record. `job` is the stored form of a job
 * id, or only the hash of a stale entry. */
void job_deletion_put(struct bytes *out, struct slice job, enum removal_reason removal);

/* Returns the number of deletions in a JOBS_DELETE record, or 0 if one of them is invalid. */
uint32_t job_deletions_count(struct slice deletions);

/* Applies a JOBS_DELETE record, which deletes the entries with the listed hashes and their
 * paged-out messages. Ignores a hash that has no entry or a resident message, because an operator
 * may have skipped an earlier record. If the trash is enabled, REMOVED_EXPIRED releases the job. */
void job_index_delete(struct state *s, struct queue *q, struct slice deletions, uint64_t now_ms);

/* Hides the outcomes that stale entries supersede, for an export, which omits those entries. */
void job_index_hide_stale(struct queue *q);

/* Frees up to `count` entries of deleted queues. An entry stays charged until it is freed. */
void job_index_free_step(struct state *s, uint64_t count);

/* --- Internal to src/queue --- */

/* Updates the indexes for a message with a job id that is about to move to *to. Returns the
 * message's new value of has_lost_job_id. */
bool job_index_move(struct state *s, const struct message *m, const struct message_position *to);

/* Records that m, which owns its job id, is being paged out to this place. */
void job_index_page_out(struct state *s,
                        const struct message *m,
                        uint64_t segment,
                        uint32_t number,
                        uint32_t stored_bytes);

/* Rolls back an UNDO_JOB record. */
void job_index_undo(struct state *s, const struct undo_record *undo);

/* Frees a small index of a queue that is being freed, and leaves the rest of a large one to
 * job_index_free_step(). */
void job_index_drop(struct state *s, struct queue *q);

/* Returns a static description of a violation of J1, or NULL. */
const char *job_index_find_fault(const struct queue *q);

/* Returns the entry's contribution to the state digest. */
uint64_t digest_job(const struct queue *q, const struct job_entry *job);

/* Appends the contents of the entry's snapshot frame. */
void snapshot_job_put(struct bytes *out, const struct queue *q, const struct job_entry *job);

/* Loads an entry from a snapshot frame and adds its digest to *digest. Returns ST_CORRUPT if the
 * entry is invalid or a duplicate. */
enum status snapshot_job_get(struct state *s, struct reader *r, uint64_t *digest) MUST_USE;

#endif
