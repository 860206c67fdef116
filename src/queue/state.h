/* Defines the replicated state that every node has: queues, credentials, settings,
 * messages, deliveries, dead letters, sessions and stats history.
 *
 * This module uses no I/O, clock, thread or random source. Applying a committed entry
 * has the same result on every node and cannot fail. The process aborts if memory is
 * exhausted, or if an entry does not match the state, which indicates a bug or diverged
 * replicas.
 *
 * The leader applies its entries when it proposes them, before they commit, so each
 * decision takes all earlier decisions into account. Its undo log (queue/undo.h) can
 * roll back the uncommitted changes if it loses leadership. Followers have no undo log.
 *
 * Durability-0 messages use the same structures, but exist only on the leader.
 * Snapshots and state_digest() exclude them, and state_drop_volatile() removes them.
 *
 * Waiting messages and dead letters can be paged out to files (queue/backlog/backlog.h). The state
 * then has only a manifest of those files, and I1 to I3 apply to the resident messages.
 *
 * Invariants, which state_check() verifies:
 *
 *   I1 A message is in exactly one state: waiting, unacknowledged in one session of
 *      its queue, leased, or dead. A delayed message is a waiting message whose
 *      ready time is in the future.
 *   I2 Waiting messages are in q->waiting (queue/message/waiting.h), unacknowledged messages
 *      are in their session's list in delivery order, and leased messages are in
 *      q->leased (queue/message/leased.h). All of them are also in q->messages. Dead letters
 *      are in q->dead. Both trees are ordered by id.
 *   I3 Every message is in q->by_id. Every session is in q->session_order and
 *      q->by_session, and in q->by_prev if it has a previous id.
 *   I4 The counters of a queue match its resident messages and its segments, and its
 *      ledger is balanced (queue/message/ledger.h).
 *   I5 A saved (resumable) session has no connection. The order numbers of messages
 *      are below q->next_order, and session numbers are below q->next_session. The
 *      unacked_order of a session's durable messages is below its next_unacked.
 *
 * Each message takes its order number from the counter q->next_order. Durability-0
 * messages do so only on the leader, so the leader's counter may be higher than a
 * follower's. That is harmless, because the counter only has to exceed every order
 * number in use. For the same reason, state_digest() excludes the counter and a
 * rollback does not lower it. Snapshots do include it.
 *
 * In contrast, the counters next_session, next_queue and next_unacked change only
 * through records, so they are identical on all nodes. So is the id that a session had
 * before its last resume. */
#ifndef HF_QUEUE_STATE_H
#define HF_QUEUE_STATE_H

#include "base/container/heap.h"
#include "queue/model.h"
#include "queue/ops.h"

struct backlog_change;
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
    bool is_unknown; /* True if only a newer program can decode it. */
};

/* What the outcomes of all queues share (queue/message/outcomes.h). */
struct node_outcomes {
    struct heap victims; /* The queues that have outcomes, in the order of eviction. */
    uint64_t used_bytes;
    uint64_t budget_bytes;
    uint64_t last_serial;
    uint64_t horizon_ms;   /* The newest outcome of the queues that have lost all their outcomes. */
    uint64_t entry_ms;     /* The timestamp of the log entry that is being applied or built. */
    uint64_t clock_ms;     /* Leader only. The cluster time, for durability-0 messages. */
    struct bytes erasures; /* The messages for outcomes_erase_noted(). */
};

/* The bins of the trash (queue/trash/trash.h). */
struct trash {
    struct tree bins;          /* Ordered by number, with the node queue.in_numbers. */
    struct tree by_key;        /* Ordered by source and cause, with the node queue.in_names. */
    struct tree by_source;     /* Ordered by the source's name, with the node bin.in_sources. */
    uint64_t next_number;      /* The number for the next new bin. */
    uint64_t ended_count;      /* The bins with the cause TRASH_ENDED. */
    uint64_t segments;         /* The bins' part of state.backlog_segments. */
    uint64_t file_bytes;       /* The bins' part of state.backlog_bytes. */
    uint64_t definition_bytes; /* The memory of the bins' definitions. */
    struct tenant *tenant;     /* The tenant of all bins. */
    struct trash_status status;
    /* The remaining fields are not replicated. */
    bool is_changed;         /* Set with bin.is_changed. */
    bool may_have_open_lags; /* False if no bin has had one (queue/trash/bin_notes.h). */
    uint32_t ended_routes[ENDED_ROUTE_SETS][ENDED_ROUTE_WAYS];
};

enum queue_change { QUEUE_ADDED, QUEUE_CONFIGURED, QUEUE_REMOVED };

struct state {
    struct tree numbers; /* Finds a position in `queues`. */
    struct list queues;  /* Ordered by queue number. */
    struct map by_name;
    struct map by_number; /* Also has the bins. */
    struct trash trash;
    /* The queues that have running or ended tasks, ordered by name. */
    struct tree task_queues;
    struct tree names; /* The queues, ordered by name. */
    /* The queues that have a dead-letter queue, ordered by its number and then by name. */
    struct tree dead_sources;
    struct tree forwarders; /* See queue/senders.h. */
    /* All schedules, ordered by name and then by the number of their queue. */
    struct tree schedules;
    struct tree schedule_sets;    /* The queues that have schedules, ordered by name. */
    struct list subsets[SUBSETS]; /* See queue/subset.h. */
    struct tree access;           /* The access keys (queue/tenant/access.h). */
    struct map access_by_number;
    struct tree policies;       /* See queue/policy.h. */
    struct bytes revoked;       /* A ring of digests of revoked secrets (queue/tenant/access.h). */
    uint32_t revoked_oldest;    /* The index of the oldest. It is 0 until the ring is full. */
    struct map shared_settings; /* See queue/shared_settings.h. */
    uint32_t next_key;          /* The number for the next new access key. */
    struct list tenants;        /* All tenants (queue/tenant/tenant.h), in no particular order. */
    struct map tenants_by_id;
    struct tenant *anonymous; /* The tenant of anonymous AMQP clients. */
    struct message_pool pool;
    uint32_t queue_count;
    uint32_t subscriber_count; /* The JMS subscribers of all topics. */
    /* The number of queues that were deleted but are still referenced. */
    uint32_t deleted_queues;
    struct accounts accounts; /* What each tenant has stored (queue/tenant/account.h). */
    /* The memory that the resident messages of all queues use, except for the topic message data
     * that shared_bytes counts. */
    uint64_t messages_bytes;
    /* The size of the topic message data that subscriptions share (queue/topic/shared.h).
     * Each message counts once. */
    uint64_t shared_bytes;
    uint64_t backlog_segments; /* The number of segments with messages. */
    uint64_t backlog_bytes;    /* The total size of those segments' files. */
    uint64_t stats_segments;   /* The number of statistics segments. */
    uint64_t stats_bytes;      /* The total size of their files. */
    /* All subscriptions, ordered by the name of their queue and then by their topic's number. */
    struct tree subscriptions;
    struct tree fallbacks;        /* The subscriptions that have a fallback, ordered by its name. */
    uint64_t subscriptions_bytes; /* The sum of the subscriptions' cost_bytes. */
    uint64_t dedups;              /* The number of deduplication ids in all queues. */
    uint64_t producers;           /* The number of producers in all queues. */
    uint64_t producers_bytes;     /* The memory accounted to those producers. */
    /* The memory of the job ids of paged-out messages. A deleted queue counts until it is freed. */
    uint64_t jobs_bytes;
    /* The indexes of freed queues that wait for job_index_free_step(). Not replicated. */
    struct job_index *dropped_jobs;
    /* The subscriptions of freed topics that wait for subscriptions_free_step(). Not replicated. */
    struct dropped_subscriptions *dropped_subscriptions;
    /* The size of all metadata and schedules. A deleted queue counts until it is freed. */
    uint64_t metadata_bytes;
    uint32_t format_version; /* See queue/record/format_version.h. */
    uint64_t next_queue;     /* The number for the next new queue. */
    /* A counter that shows when a cached pointer to a queue may be outdated. It
     * increases when queues, settings or credentials change, including by a rollback.
     * Not replicated. */
    uint64_t queue_cache_version;
    /* A counter that increases when the access keys change, including by a rollback.
     * Not replicated. */
    uint64_t access_version;
    /* The index of the last applied entry. On the leader, it may be uncommitted. */
    uint64_t applied;
    uint64_t timestamp_ms; /* The timestamp of the last applied entry. */
    /* The id of the leader that wrote the last EPOCH record, or 0 if there was none. */
    uint64_t epoch_leader;
    /* The timestamp of the log entry before the last EPOCH record, which is the record
     * that a new leader writes first. Together with epoch_leader, it identifies the
     * current leader's tenure. */
    uint64_t epoch_floor_ms;
    struct time_offset time_offset;
    struct backup_status backup;
    /* The undo log for rolling back uncommitted changes (queue/undo.h). NULL except on
     * the leader. */
    struct undo_log *undo_log;
    void *leader;        /* The broker while it leads, otherwise NULL. */
    uint64_t lead_count; /* How often a broker has begun to lead with this state. */
    void (*free_leader_cb)(
        void *leader); /* Frees a queue.leader that has outlived its leadership. */
    /* Leader only. The tenants that have published recently (broker/tenant/publish_rate.h). */
    struct list publishing_tenants;
    /* The work of the current turn (broker/core/work.h). It is counted here, so that the undo log
     * can charge every change. Not replicated. */
    uint64_t work_steps;
    struct snapshot *snapshot; /* The snapshot in progress, or NULL. */
    struct events *events;     /* The audit events and notifications (queue/events.h). */
    /* Called for each RECORD_LOGGED_REPLIES record, which carries replies to client
     * requests (broker/core/reply_log.h). All earlier records have been applied by then. May
     * be NULL. */
    void (*logged_replies_cb)(void *ctx, const struct record_logged_replies *logged_replies);
    void *logged_replies_ctx;
    /* Called in log order for each committed change of a segment file (queue/backlog/backlog.h). A
     * follower calls it while it applies the record, and the leader calls it when the record
     * commits. It must not change the state. May be NULL. */
    void (*backlog_cb)(void *ctx, const struct backlog_change *change);
    void *backlog_ctx;
    /* Called when a queue is added or removed or gets a new setting, including by a rollback. It
     * must not change the state. May be NULL. */
    void (*queue_cb)(void *ctx, const struct queue *q, enum queue_change change);
    void *queue_ctx;
    /* The queues for the health monitor's next scan (queue_request_scan()) and for its current
     * one. Not replicated. */
    struct list unscanned;
    struct list scanning;
    /* The tenants with rejections that this node has not logged, and those with connections to
     * this node. Not replicated. */
    struct list unlogged_tenants;
    struct list connected_tenants;
    struct apply_position applying;
    struct node_outcomes outcomes;
    /* For queue_may_have_moved(): a message with an id up to this one may have moved
     * between queues although no queue's max_moved_id shows it. This covers moves
     * before the snapshot was loaded, in another cluster, and out of queues that have been
     * deleted. A change of the id by a page-in counts as a move. Not replicated. */
    struct uuid max_untracked_id;
    struct tree handles; /* See queue/message/handle_index.h. */
    uint32_t snapshot_generation;
    bool is_early; /* See queue/record/early_layout.h. */
    /* True if the leader of this epoch has begun a planned transfer and has not aborted it. */
    bool is_transferring;
    /* The epoch_floor_ms of the last epoch that has begun without a planned transfer. Snapshots have
     * neither this field nor is_transferring. */
    uint64_t failover_epoch;
    /* True if a topic exists or once existed, so that entries may contain archive
     * data. */
    bool has_had_topic;
    /* The numbers (uint64_t) of the topics that topic_note_change() has recorded since the last
     * listing. has_untracked_topics is set if some did not fit. Not replicated. */
    struct bytes changed_topics;
    bool has_untracked_topics;
    /* True if a message with a corrupt body was added, so that a new leader must scan
     * for such messages. */
    bool has_damaged;
};

/* Allocates an empty state. */
struct state *state_new(void);
/* Frees a state after rolling back its uncommitted changes. Does not free the undo log
 * itself. No snapshot may be in progress. s may be NULL. */
void state_free(struct state *s);
/* Frees a state incrementally, removing at most `objects` messages, deduplication ids,
 * subscriptions and queues per call. The state must be out of use and have no undo log. Returns true once s
 * has been freed. */
bool state_free_step(struct state *s, uint32_t objects) MUST_USE;

/* Applies all records of a log entry. `index` must be above s->applied. It may skip the
 * indexes of Raft's own entries, which contain no records. Aborts with a message on
 * stderr if the entry cannot be decoded or does not match the state. */
void state_apply(struct state *s, uint64_t index, struct slice entry);
/* Works like state_apply(), and calls before_cb before it decodes each record. The
 * callback's `next` argument is a reader that is positioned at that record. The
 * callback may rewrite the record but must keep its size. */
void state_apply_with(struct state *s,
                      uint64_t index,
                      struct slice entry,
                      void (*before_cb)(void *ctx, const struct entry_reader *next),
                      void *ctx);
/* Checks whether applying the record is certain to abort the process, because its
 * queue, session or message is missing, its message is not in flight, or it does not match
 * its segment. If so, returns
 * the reason as a static string. Otherwise returns NULL, although applying the record
 * can still abort for another reason. */
const char *state_missing_dependency(const struct state *s, const struct record *record);
/* Returns false if an entry raised the format version above FORMAT_VERSION_CURRENT. No
 * later record is applied, and the node must stop. */
bool state_is_readable(const struct state *s);
/* Applies one record without advancing s->applied or s->timestamp_ms. The leader uses
 * this for changes that have no public operation: queues, credentials, settings, stats
 * history and EPOCH. timestamp_ms is the timestamp of the record's entry. */
void state_apply_record(struct state *s, const struct record *record, uint64_t timestamp_ms);
/* Advances s->applied past a log entry that contains no records for this state. Does
 * nothing if index is not above s->applied. */
void state_skip(struct state *s, uint64_t index);

/* Returns the queue or bin with this number, or NULL. */
struct queue *state_queue(const struct state *s, uint64_t number);

/* Returns the queue or topic with exactly this stored name (base/topic_name.h), or NULL. */
struct queue *state_queue_by_name(const struct state *s, struct slice name);
/* Returns the topic with this plain or stored name, or NULL. */
struct queue *state_topic_by_name(const struct state *s, struct slice name);
/* Works like state_queue_by_name(), but returns the topic with this plain name if no queue has the
 * name. */
struct queue *state_queue_or_topic(const struct state *s, struct slice name);
/* Returns the queue to which the dead letters of q move, or NULL if they stay in q. */
struct queue *queue_dead_target(const struct state *s, const struct queue *q);
/* Returns true if the leader publishes the dead letters of q again (queue/forward_fields.h). */
bool queue_forwards(const struct queue *q);
/* Returns true if a message of q can have a time to live. */
bool queue_has_ttl(const struct queue *q);
/* Returns the number of dead letters in q plus the number of all messages in its
 * dead-letter queue. */
uint64_t queue_dead_letters(const struct state *s, const struct queue *q);
/* Returns true if any queue names q as its dead-letter queue. */
bool queue_is_dead_target(const struct state *s, const struct queue *q);
/* Returns the queue with the lowest number that is at least `number`, or NULL. It resumes a walk
 * over s->queues in O(log queues). */
struct queue *state_queue_resume(const struct state *s, uint64_t number);
/* Returns the queue that follows q in s->queues, or NULL. */
struct queue *state_queue_after(const struct state *s, const struct queue *q);
/* Returns the first queue whose name sorts at or after `name`, or NULL. If `strictly`
 * is true, skips an exact match. */
struct queue *state_queue_from(const struct state *s, struct slice name, bool strictly);

/* Returns the next queue in name order, or NULL. */
struct queue *state_queue_next(const struct queue *q);

/* Returns the resident message with this id in any state, or NULL. */
struct message *queue_message(const struct queue *q, const struct uuid *id);
/* Returns false if the message with this id has certainly never moved to another queue
 * from q, or from an earlier queue with the same name. Takes constant time.
 *
 * A result of true can be a false positive and can differ between nodes, so the
 * function may only be used to avoid searching other queues. */
bool queue_may_have_moved(const struct state *s, const struct queue *q, const struct uuid *id);
/* Returns true if none of q's messages in memory has this id. Paged-out messages are
 * not checked. A new id is normally above all others, and the function then needs no
 * hash lookup. */
bool queue_id_is_free(const struct queue *q, const struct uuid *id);
/* Returns the first node of the tree `ids` (q->messages or q->dead) whose message id is
 * at least *id, or NULL. If `strictly` is true, skips an exact match. */
struct tree_node *message_ids_lower(const struct tree *ids, const struct uuid *id, bool strictly);

/* Returns the session with this current id or accepted previous id, or NULL. */
struct session *queue_session(const struct queue *q, const struct uuid *id);

/* Returns the session with this number, or NULL. */
struct session *queue_session_by_number(const struct queue *q, uint64_t number);
/* Compares the uint64_t at `key` with the number of the session at a node of q->session_order. */
int session_compare_number(const void *key, const struct tree_node *node);

/* Returns a 64-bit hash of the replicated state, excluding leader-only data and
 * s->applied. Equal states have equal digests on every machine. Takes time linear in
 * the number of objects. Bodies are not read, and contribute only their size and
 * CRC. */
uint64_t state_digest(const struct state *s);
#define STATE_FAULT_BYTES 320

/* Verifies invariants I1 to I5 by traversing the entire state. Returns false and
 * describes the first violation in ret_fault. */
bool state_check(const struct state *s, char ret_fault[STATE_FAULT_BYTES]) MUST_USE;
/* Checks that a state from outside the cluster, such as a backup, is safe for a leader
 * to use. Its settings must be within their hard limits, its times and counters must be
 * far from overflow, and no statistics row may be in the future. Returns false and
 * describes the first violation in ret_fault. */
bool state_check_ranges(const struct state *s, char ret_fault[STATE_FAULT_BYTES]) MUST_USE;

#endif
