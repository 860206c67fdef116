/* State: what every node knows. Queues, logins, settings, messages, who holds what,
 * dead letters, sessions, history.
 *
 * Pure: no I/O, clock, thread or random. apply() of a committed entry is the same on
 * every node and cannot fail (out of memory stops the process; an entry that does not
 * fit the state is a bug or a fork, and stops it too).
 *
 * The leader applies its own entries when it proposes them, not when they commit: so it
 * decides on one state, not on a state and an overlay. What it would take back if it
 * lost its leadership is kept in the journal (queue/undo.h) until the entry is
 * committed. Followers have no journal.
 *
 * Durability-0 messages live in the same structures, on the leader only. Image and
 * digest never mention them; state_drop_volatile() takes them out. A leader that hands
 * over passes them on: as PUBLISH records of durability 0, each with the ASSIGN to its
 * holder. A follower keeps them until the next record of another kind: they are for the
 * node whose EPOCH that is, and for nobody else (state_inherit()).
 *
 * Invariants (state_check()):
 *  I1 A message is in exactly one place: waiting (delayed is waiting with ready in the
 *     future), held by one session of its queue, leased, or dead.
 *  I2 Waiting messages are in q->waiting, in the order of queue/waiting.h. Held ones are in
 *     their session's list in the order they were given, leased ones in q->leased
 *     (queue/leased.h). All these are in q->messages, dead ones in q->dead, both ordered
 *     by id.
 *  I3 Every message is in q->by_id. Every session is in q->line (by number), in
 *     q->by_session (by its id) and, if it has a previous id that was not forgotten, in
 *     q->by_prev.
 *  I4 The counters of a queue equal a count by walking.
 *  I5 A saved session has no connection; orders and session numbers are below the
 *     queue's next_order and next_session, positions in a session below its next_held.
 *
 * What is replicated and what is not: messages of durability 0 take orders too, on the
 * leader only, so q->next_order may be higher there. It only has to be above every
 * order in use; it is in the image, never in the digest, and a rollback leaves it as it
 * is. next_session, next_queue and next_held move by records only and are the same
 * everywhere. So is a session's previous id; that the leader no longer accepts it
 * (session_forget_prev) is its own, until the next EPOCH. */
#ifndef HF_QUEUE_STATE_H
#define HF_QUEUE_STATE_H

#include "queue/model.h"
#include "queue/ops.h"

struct undo_log;
struct snapshot;
struct message_chunk;

/* Messages are all of one size and come and go by the million: a free list over chunks
 * that are given back with the state. (Sanitizer builds allocate each one alone.) */
struct message_pool {
    struct message_chunk *chunks;
    struct map_node *free; /* messages, by in_by_id.next */
};

/* The record that state_apply() is working on, for reporting a failed assertion. */
struct apply_position {
    uint64_t index;  /* of the log entry; 0 outside state_apply() */
    uint32_t record; /* in the entry, from 1; 0 while the entry's header is checked */
};

struct state {
    struct list queues; /* by number */
    struct map by_name;
    struct map by_number;
    struct tree names;  /* the queues, by name */
    struct tree access; /* access keys: queue/access.h */
    struct message_pool pool;
    uint32_t queue_count;
    uint64_t messages_bytes;      /* of all queues, without shared blobs */
    uint64_t shared_bytes;        /* those, each once */
    uint64_t dedups;              /* of all queues */
    uint32_t format_version;      /* see queue/format_version.h */
    uint32_t next_queue;          /* number of the next queue */
    uint64_t queue_cache_version; /* grows when queues, settings or logins change, also
                                   when a change is taken back; not replicated */
    uint64_t access_version;      /* the same for access keys */
    uint64_t applied;      /* log index of the last entry applied (leader: proposed) */
    uint64_t timestamp_ms; /* stamp of that entry */
    uint64_t epoch_leader; /* node id of the last EPOCH, 0 = none yet */
    uint64_t epoch_floor_ms;   /* stamp of the last entry before the last EPOCH */
    struct undo_log *undo_log; /* leader only, else NULL */
    struct snapshot *snapshot; /* being taken, else NULL */
    struct events *events;     /* queue/events.h */
    /* Is shown each RECEIPTS record, with the state as it is at that record; or NULL. */
    void (*logged_replies_cb)(void *ctx,
                              const struct record_logged_replies *logged_replies);
    void *logged_replies_ctx;
    struct apply_position applying;
    uint32_t snapshot_generation;
    bool has_transferred;    /* follower: it has messages of durability 0 */
    bool is_transfer_target; /* and the next EPOCH is this node's own */
    bool has_had_topic;      /* also one that is gone: entries may be for an archive */
    bool has_damaged; /* a message with a damaged body came once: a leader looks */
};

struct state *state_new(void);
/* No image may be running. What a journal still holds is rolled back; the journal
 * itself is its owner's. NULL is fine. */
void state_free(struct state *s);
/* The same in steps, of one that is not applied to any more and has no journal: at most
 * so many messages; true: that was the last step and s is gone. */
bool state_free_step(struct state *s, uint32_t messages) MUST_USE;

/* Applies all records of one entry: index is state->applied + 1 or higher (entries that
 * are not commands leave gaps). Aborts with a line on stderr when the entry cannot be
 * read or does not fit. */
void state_apply(struct state *s, uint64_t index, struct slice entry);
/* Returns false if an entry raised the format version above FORMAT_VERSION_CURRENT. No
 * later record is applied, and the node must stop. */
bool state_is_readable(const struct state *s);
/* One record, without moving applied or timestamp_ms: for a leader that has no verb for it
 * (queues, logins, settings, history, EPOCH). timestamp_ms is the entry's. */
void
state_apply_record(struct state *s, const struct record *record, uint64_t timestamp_ms);
/* The next EPOCH applied is this node's own: what was passed on to it stays. */
void state_inherit(struct state *s);
/* The same for entries whose payload is not ours: only moves applied (an index that was
 * passed already, a leader's, changes nothing). */
void state_skip(struct state *s, uint64_t index);

/* Look-ups; NULL when there is none. */
struct queue *state_queue(const struct state *s, uint32_t number);
struct queue *state_queue_by_name(const struct state *s, struct slice name);
/* Where its dead letters go, instead of staying; NULL: they stay. */
struct queue *queue_dead_target(const struct state *s, const struct queue *q);
/* Its own dead letters, and all messages of that queue. */
uint64_t queue_dead_letters(const struct state *s, const struct queue *q);
/* Whether any queue's dead letters come here. O(queues). */
bool queue_is_dead_target(const struct state *s, const struct queue *q);
/* In the order of their names: the first one from that name on (strictly: after it),
 * and the one after a queue. */
struct queue *state_queue_from(const struct state *s, struct slice name, bool strictly);
struct queue *state_queue_next(const struct queue *q);
struct message *queue_message(const struct queue *q, const struct uuid *id);
/* No message has it. For an id above all others, as new ones are, it reads no cold memory. */
bool queue_id_is_free(const struct queue *q, const struct uuid *id);
/* The first in ids (q->messages or q->dead) from that id on; strictly: after it. */
struct tree_node *
message_ids_lower(const struct tree *ids, const struct uuid *id, bool strictly);
struct session *queue_session(const struct queue *q, const struct uuid *id);
struct session *queue_session_by_number(const struct queue *q, uint64_t number);

/* A 64-bit mix over everything replicated, without what only the leader knows and
 * without applied, which says where and not what. Bodies count by size and CRC. Equal
 * states give equal digests on every machine. O(size), without reading bodies. */
uint64_t state_digest(const struct state *s);
/* Walks everything and checks I1..I5. False: ret_fault says which does not hold, in
 * words and with the numbers. */
#define STATE_FAULT_BYTES 320
bool state_check(const struct state *s, char ret_fault[STATE_FAULT_BYTES]) MUST_USE;
/* Checks that a leader can continue from a state that came from outside the cluster: settings
 * are within their hard limits, times and counters are far from overflow, and no statistics row
 * is in the future. Returns false and describes the first violation in ret_fault. */
bool state_check_ranges(const struct state *s,
                        char ret_fault[STATE_FAULT_BYTES]) MUST_USE;

#endif
