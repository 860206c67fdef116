/* Defines the replicated state that every node has: queues, credentials, settings,
 * messages, deliveries, dead letters, sessions and stats history.
 *
 * This module uses no I/O, clock, thread or random source. Applying a committed entry
 * has the same result on every node and cannot fail. The process aborts if memory is
 * exhausted, or if an entry does not match the state, which indicates a bug or diverged
 * replicas.
 *
 * The leader applies its entries when it proposes them, so it bases its decisions on a
 * single state without an overlay. Its undo log (queue/undo.h) can roll back the
 * uncommitted changes if it loses leadership. Followers have no undo log.
 *
 * Durability-0 messages use the same structures, but exist only on the leader.
 * Snapshots and the digest exclude them, and state_drop_volatile() removes them. During
 * a leadership transfer, the leader logs each of them as a PUBLISH record, with an
 * ASSIGN or LEASE record if it is in flight. A follower drops these messages at the
 * next unrelated record. Only the node that writes the following EPOCH retains them
 * (state_accept_transfer()).
 *
 * Invariants, which state_check() verifies:
 *
 *   I1 A message is in exactly one state: waiting, unacknowledged in one session of
 *      its queue, leased, or dead. A delayed message is a waiting message whose
 *      ready time is in the future.
 *   I2 Waiting messages are in q->waiting (queue/waiting.h), unacknowledged messages
 *      are in their session's list in delivery order, and leased messages are in
 *      q->leased (queue/leased.h). All of them are also in q->messages. Dead letters
 *      are in q->dead. Both trees are ordered by id.
 *   I3 Every message is in q->by_id. Every session is in q->session_order and
 *      q->by_session, and in q->by_prev if its previous id is still accepted.
 *   I4 The counters of a queue match its contents.
 *   I5 A saved session has no connection. Message orders are below q->next_order,
 *      session numbers are below q->next_session, and the positions of durable
 *      messages in a session are below its next_unacked.
 *
 * Durability-0 messages consume orders, so q->next_order may be higher on the leader.
 * It only has to exceed every order in use. Snapshots include it, the digest excludes
 * it, and a rollback does not change it.
 *
 * next_session, next_queue, next_unacked and a session's previous id change only
 * through records, so they are identical on all nodes. session_forget_prev() affects
 * only the leader and lasts until the next EPOCH. */
#ifndef HF_QUEUE_STATE_H
#define HF_QUEUE_STATE_H

#include "queue/model.h"
#include "queue/ops.h"

struct undo_log;
struct snapshot;
struct message_chunk;

/* The allocator for struct message, which keeps a free list over large chunks. The
 * chunks are freed with the state. See pool.c. */
struct message_pool {
    struct message_chunk *chunks;
    struct map_node *free; /* The free messages, linked through in_by_id.next. */
};

/* The record that state_apply() is working on, for reporting a failed assertion. */
struct apply_position {
    uint64_t index; /* The log index, or 0 outside state_apply(). */
    /* The record's number within the entry, from 1, or 0 while the entry header is
     * checked. */
    uint32_t record;
};

struct state {
    struct list queues; /* Ordered by queue number. */
    struct map by_name;
    struct map by_number;
    struct tree names;  /* The queues, ordered by name. */
    struct tree access; /* The access keys (queue/access.h). */
    struct message_pool pool;
    uint32_t queue_count;
    /* The message memory of all queues, without shared blobs. */
    uint64_t messages_bytes;
    uint64_t shared_bytes;   /* The size of all shared blobs, each counted once. */
    uint64_t dedups;         /* The number of deduplication ids in all queues. */
    uint32_t format_version; /* See queue/format_version.h. */
    uint32_t next_queue;     /* The number for the next new queue. */
    /* Increases when queues, settings or credentials change, including by a rollback.
     * Not replicated. */
    uint64_t queue_cache_version;
    uint64_t access_version; /* Like queue_cache_version, for access keys. */
    /* The index of the last applied entry. On the leader, it may be uncommitted. */
    uint64_t applied;
    uint64_t timestamp_ms; /* The timestamp of the last applied entry. */
    /* The id of the leader that wrote the last EPOCH record, or 0 if there was none. */
    uint64_t epoch_leader;
    /* The timestamp of the log entry before the last EPOCH record. It identifies the
     * current leader's tenure. */
    uint64_t epoch_floor_ms;
    struct undo_log *undo_log; /* NULL except on the leader. */
    struct snapshot *snapshot; /* The snapshot in progress, or NULL. */
    struct events *events; /* The audit events and notifications (queue/events.h). */
    /* Called for each RECORD_LOGGED_REPLIES after all earlier records have been
     * applied. May be NULL. */
    void (*logged_replies_cb)(void *ctx,
                              const struct record_logged_replies *logged_replies);
    void *logged_replies_ctx;
    struct apply_position applying;
    /* The highest id that may have moved without raising the max_moved_id of an existing
     * queue: before the snapshot was loaded, or out of a deleted queue. Not replicated. */
    struct uuid max_untracked_id;
    uint32_t snapshot_generation;
    /* True if this follower has durability-0 messages from a leadership transfer. */
    bool has_transferred;
    /* True if the next EPOCH record is this node's own, so that it keeps the
     * transferred messages. */
    bool is_transfer_target;
    /* True if a topic exists or once existed, so that entries may contain archive
     * data. */
    bool has_had_topic;
    /* True if a message with a corrupt body was added, so that a new leader must scan
     * for such messages. */
    bool has_damaged;
};

/* Allocates an empty state. */
struct state *state_new(void);
/* Frees a state after rolling back its uncommitted changes. Does not free the undo log
 * itself. No snapshot may be in progress. s may be NULL. */
void state_free(struct state *s);
/* Frees a state incrementally, removing at most `messages` messages and deduplication
 * ids per call. The state must be out of use and have no undo log. Returns true once s
 * has been freed. */
bool state_free_step(struct state *s, uint32_t messages) MUST_USE;

/* Applies all records of a log entry. index must be above s->applied, and may leave a
 * gap for entries that are not commands. Aborts with a message on stderr if the entry
 * cannot be decoded or does not match the state. */
void state_apply(struct state *s, uint64_t index, struct slice entry);
/* Works like state_apply(), and calls before_cb before it decodes each record. next is
 * positioned at that record. The callback may rewrite the record with the same size. */
void state_apply_with(struct state *s,
                      uint64_t index,
                      struct slice entry,
                      void (*before_cb)(void *ctx, const struct entry_reader *next),
                      void *ctx);
/* Returns a static description if applying the record is certain to abort because its
 * queue, session or message is missing or its message is not in flight. Otherwise returns
 * NULL, and the record can still abort for another reason. */
const char *state_missing_dependency(const struct state *s,
                                     const struct record *record);
/* Returns false if an entry raised the format version above FORMAT_VERSION_CURRENT. No
 * later record is applied, and the node must stop. */
bool state_is_readable(const struct state *s);
/* Applies one record without advancing s->applied or s->timestamp_ms. The leader uses
 * this for changes that have no public operation: queues, credentials, settings, stats
 * history and EPOCH. timestamp_ms is the timestamp of the record's entry. */
void
state_apply_record(struct state *s, const struct record *record, uint64_t timestamp_ms);
/* Declares that this node wrote the next EPOCH record, so that it keeps the
 * durability-0 messages from a leadership transfer. */
void state_accept_transfer(struct state *s);
/* Advances s->applied past a log entry that contains no records for this state. Does
 * nothing if index is not above s->applied. */
void state_skip(struct state *s, uint64_t index);

/* Returns the queue with this number, or NULL. */
struct queue *state_queue(const struct state *s, uint32_t number);

/* Returns the queue with this name, or NULL. */
struct queue *state_queue_by_name(const struct state *s, struct slice name);
/* Returns the queue to which the dead letters of q move, or NULL if they stay in q. */
struct queue *queue_dead_target(const struct state *s, const struct queue *q);
/* Returns the number of dead letters in q plus the number of all messages in its
 * dead-letter queue. */
uint64_t queue_dead_letters(const struct state *s, const struct queue *q);
/* Returns true if any queue names q as its dead-letter queue. O(queues). */
bool queue_is_dead_target(const struct state *s, const struct queue *q);
/* Returns the first queue whose name sorts at or after `name`, or NULL. If `strictly`
 * is true, skips an exact match. */
struct queue *state_queue_from(const struct state *s, struct slice name, bool strictly);

/* Returns the next queue in name order, or NULL. */
struct queue *state_queue_next(const struct queue *q);

/* Returns the message with this id in any state, or NULL. */
struct message *queue_message(const struct queue *q, const struct uuid *id);
/* Returns false if the message with this id has certainly never moved from q, or from an
 * earlier queue with the same name, to another queue. Takes constant time. The result is
 * an upper bound that can differ between nodes, so it may only be used to avoid a search. */
bool queue_may_have_moved(const struct state *s,
                          const struct queue *q,
                          const struct uuid *id);
/* Returns true if no message in q has this id. If the id is above all others, as new
 * ids are, this avoids the cache misses of a hash lookup. */
bool queue_id_is_free(const struct queue *q, const struct uuid *id);
/* Returns the first node of the tree `ids` (q->messages or q->dead) whose message id is
 * at least *id, or NULL. If `strictly` is true, skips an exact match. */
struct tree_node *
message_ids_lower(const struct tree *ids, const struct uuid *id, bool strictly);

/* Returns the session with this current id or accepted previous id, or NULL. */
struct session *queue_session(const struct queue *q, const struct uuid *id);

/* Returns the session with this number, or NULL. */
struct session *queue_session_by_number(const struct queue *q, uint64_t number);

/* Returns a 64-bit hash of the replicated state, excluding leader-only data and
 * s->applied. Equal states have equal digests on every machine. Takes time linear in
 * the number of objects. Bodies are not read, and contribute only their size and
 * CRC. */
uint64_t state_digest(const struct state *s);
#define STATE_FAULT_BYTES 320

/* Verifies invariants I1 to I5 by traversing the entire state. Returns false and
 * describes the first violation in ret_fault. */
bool state_check(const struct state *s, char ret_fault[STATE_FAULT_BYTES]) MUST_USE;
/* Checks that a leader can continue from a state that came from outside the cluster: settings
 * are within their hard limits, times and counters are far from overflow, and no statistics row
 * is in the future. Returns false and describes the first violation in ret_fault. */
bool state_check_ranges(const struct state *s,
                        char ret_fault[STATE_FAULT_BYTES]) MUST_USE;

#endif
