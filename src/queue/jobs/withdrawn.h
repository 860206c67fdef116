/* Tracks the withdrawn jobs of a queue that their consumers may still be running
 * (decision "withdrawn jobs").
 *
 * A replacement or a cancellation deletes the message of a job in flight, so that it cannot run
 * again. An entry here takes its place until the consumer lets go of it. The entry counts as a
 * message in flight for its key (queue/message/keys.h). It also keeps the successor, which is any
 * waiting message that owns the same job id, from being delivered.
 *
 * The leader adds and ends entries with records (broker/delivery/withdrawn_jobs.h). The end of a
 * session also ends its entries. No other record depends on them.
 *
 * Invariant, which state_check() verifies:
 *
 *   W1 message.awaits_withdrawn is set exactly in the resident successors.
 *
 * Core thread only. */
#ifndef HF_QUEUE_WITHDRAWN_H
#define HF_QUEUE_WITHDRAWN_H

#include "queue/jobs/withdrawn_fields.h"
#include "queue/state.h"

/* The charge for an entry, without its key. */
#define WITHDRAWN_COST_BYTES 224

struct undo_record;

/* An entry is immutable, and valid until it is replaced or ended. */
struct withdrawn_job {
    struct tree_node in_sessions;
    struct tree_node in_hashes;
    struct tree_node in_keys;
    struct withdrawn_fields fields;
    uint8_t key[]; /* The storage of fields.key. */
};

/* A queue has a set only while it has entries. Each tree has all of them. */
struct withdrawn_set {
    struct tree by_session;
    struct tree by_hash;
    struct tree by_key;
};

/* Returns the entry for a message that this session had, or NULL. The session of a lease is 0. */
const struct withdrawn_job *
withdrawn_find(const struct queue *q, uint64_t session, const struct uuid *id);

/* Returns an entry whose job id has this hash, or NULL. */
const struct withdrawn_job *withdrawn_find_job(const struct queue *q, const uint8_t *hash);

/* Returns the first entry whose session is at least `session`, or NULL. */
const struct withdrawn_job *withdrawn_first(const struct queue *q, uint64_t session);

/* Returns the entry that follows `job` in the order of sessions, or NULL. */
const struct withdrawn_job *withdrawn_next(const struct withdrawn_job *job);

/* Returns an entry with this message key, which must not be empty, or NULL. */
const struct withdrawn_job *withdrawn_find_key(const struct queue *q, struct slice key);

/* Returns the number of entries with this message key, but at most `max`. */
uint64_t withdrawn_count_key(const struct queue *q, struct slice key, uint64_t max);

/* Returns an entry for which m waits because it is its successor, or NULL. */
const struct withdrawn_job *withdrawn_predecessor(const struct message *m);

/* Returns what the entry costs the account of its queue. */
uint64_t withdrawn_cost_bytes(const struct withdrawn_job *job);

/* Applies a WITHDRAWN_SET record, which adds or replaces an entry. Ignores an unknown session,
 * because an operator may have skipped an earlier record. */
void withdrawn_set(struct state *s, struct queue *q, const struct withdrawn_fields *fields);

/* Applies a WITHDRAWN_END record. Ignores an unknown entry. */
void withdrawn_end(struct state *s, struct queue *q, uint64_t session, const struct uuid *id);

/* --- Internal to src/queue --- */

/* Ends all entries of a session. */
void withdrawn_end_session(struct state *s, const struct session *x);

/* Rolls back an UNDO_WITHDRAWN record. */
void withdrawn_undo(const struct undo_record *undo);

/* Frees the entries of a queue that is being freed. */
void withdrawn_fini(struct queue *q);

/* Returns a static description of a violation of W1, or NULL. */
const char *withdrawn_find_fault(const struct queue *q);

/* Encodes the fields of a WITHDRAWN_SET record or a snapshot frame. */
void withdrawn_encode(struct bytes *out, const struct withdrawn_fields *fields);

/* Decodes the output of withdrawn_encode(). The key borrows from the input. */
void withdrawn_decode(struct reader *r, struct withdrawn_fields *ret_fields);

/* Returns true if each field is within its range. */
bool withdrawn_is_valid(const struct withdrawn_fields *fields);

/* Mixes the queue's entries into the digest h, and returns the result. */
uint64_t digest_withdrawn(uint64_t h, const struct queue *q);

/* Loads an entry from a snapshot frame. Returns ST_CORRUPT if q is NULL, or if the entry is invalid
 * or a duplicate. */
enum status snapshot_withdrawn_get(struct queue *q, struct reader *r) MUST_USE;

#endif
