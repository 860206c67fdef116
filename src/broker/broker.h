/* The broker contains the leader-only state and makes all decisions about queues.
 *
 * It receives events and the current time, and produces records and RPC messages. It
 * uses no I/O, clock, thread or random source of its own. It applies each decision to
 * the replicated state (src/queue) immediately, with the undo log enabled, and encodes
 * the decision as a record in the open batch. A batch becomes one log entry.
 *
 *   open batch ──broker_take_batch()──► submitted ──broker_committed()──► output sent
 *
 * Every output (reply, delivery or notification) has a required batch and is released
 * when that batch is committed. The outputs of one connection are released in the order
 * of their creation. An output that depends on nothing uncommitted is released
 * immediately if no earlier output of its connection is pending. broker_pause_output()
 * blocks all output.
 *            broker_lead()                      broker_stop_leading()
 *  FOLLOWING ─────────────► LEADING ─────────────────────────────────► FOLLOWING
 *
 * While following, the broker has no clients and discards every request. Core thread
 * only. */
#ifndef HF_BROKER_BROKER_H
#define HF_BROKER_BROKER_H

#include "queue/state.h"
#include "rpc/rpc.h"

struct broker;
struct unroutable_row;

struct broker_options {
    uint64_t seed;           /* Seeds the random bits of ids if random_cb is NULL. */
    uint64_t messages_bytes; /* The memory budget (broker/core/memory.h), or 0 for none. */
    uint64_t disk_bytes;     /* The size of the log's file system, or 0 if it is unknown. */
    /* The memory that messages may use before the leader pages some of them out to
     * disk, for all queues together. 0 turns page-out off. */
    uint64_t resident_bytes;
    /* The size at which a backlog segment is full, or 0 for BACKLOG_SEGMENT_BYTES. Only
     * tests lower it. */
    uint32_t segment_bytes;
    /* 1 if clients can reach the queues at an IPv4 address, otherwise 0. The broker
     * only reports this value in its usage statistics. */
    uint8_t has_ipv4;
    /* Supplies the random bytes for ids, on the core thread. If it is NULL, a
     * repeatable sequence is derived from seed, for tests and the simulator. */
    void (*random_cb)(void *ctx, void *out, size_t size);
    void *random_ctx;
    /* Appends the TZif file of a time zone to `out`. The name has passed zone_name_is_valid(). If
     * the callback is NULL, the only zone is UTC. */
    enum status (*read_zone_cb)(const char *name, struct bytes *out);
};

/* Creates a broker that is following. state is borrowed and must outlive the broker. */
struct broker *broker_new(struct state *state, const struct broker_options *options);

/* Stops leading and frees the broker. b may be NULL. */
void broker_free(struct broker *b);

/* Replaces the borrowed state after a snapshot was installed. The broker must be
 * following. */
void broker_set_state(struct broker *b, struct state *state);

/* --- Leadership --- */

/* Starts leading and enables the state's undo log. The EPOCH entry, with which this
 * leader begins its leadership in the log, must already be applied. time_ms is the
 * cluster time at the monotonic time now_ms, and must not be before the state's
 * timestamp. */
void broker_lead(struct broker *b, uint64_t now_ms, uint64_t time_ms);
/* Stops leading after a loss of leadership or a rejected submit, and rolls the state
 * back to the last committed batch.
 *
 * Discards all durability-0 messages, clients and pending output. Clients are not
 * notified, because their gateways reattach them to the next leader. */
void broker_stop_leading(struct broker *b);

/* Returns true between broker_lead() and broker_stop_leading(). */
bool broker_is_leading(const struct broker *b);

/* Logs the start of a planned leadership transfer. Counts the durability-0 messages as lost in their
 * queues' ledgers, because no record can follow the transfer, and returns their number.
 *
 * The broker must receive no events until broker_stop_leading() or broker_abort_transfer(). */
uint64_t broker_begin_transfer(struct broker *b);
/* Logs that the transfer has failed. This leader still has its durability-0 messages, which the
 * ledgers count a second time when they are removed. */
void broker_abort_transfer(struct broker *b);

/* --- Events --- */

/* Advances to monotonic time now_ms and cluster time time_ms, and runs the timers that are
 * due: delays, leases, saved sessions, statistics and so on. Call it at the start of each
 * event-loop iteration, and at broker_deadline(). */
void broker_tick(struct broker *b, uint64_t now_ms, uint64_t time_ms);
/* Sets whether cluster time currently runs at half the speed of real time
 * (replica/clock.h). A long poll that starts in that state waits half as long in
 * cluster time, so that it ends before the client's timeout. */
void broker_set_slowed(struct broker *b, bool is_slowed);
/* Sets whether the disks have space for the log to grow. Without space, the broker
 * rejects new queues, replays and messages of durability 1 or 2
 * (FAILURE_NO_DISK_SPACE). It still accepts durability-0 messages, and operations that
 * free space or only move stored messages. */
void broker_set_disk_space(struct broker *b, bool has_capacity);
/* Sets whether the node has free memory. Without it, the broker rejects all messages,
 * including copy-mode messages, with FAILURE_NO_MEMORY. Messages that would exceed
 * messages_bytes get the same error. */
void broker_set_memory(struct broker *b, bool has_capacity);
/* Suspends or resumes background work that adds log entries: timers, tasks, paging, and
 * subscriptions that catch up from the archive. A snapshot can start only at a moment with no
 * uncommitted entry, which might never come while such work is running. */
void broker_set_quiet(struct broker *b, bool is_quiet);
/* Returns the monotonic time in ms at which the broker next has work, or UINT64_MAX. */
uint64_t broker_deadline(const struct broker *b);
/* Handles a request or signal from a network thread, and takes ownership of it. If it
 * is an RPC_CLOSED that came through a gateway, the broker returns it to that gateway
 * after all other output for the client, so that the gateway can free the client. */
void broker_handle(struct broker *b, struct rpc_msg *rpc);
/* Works like broker_handle(), but as a part of the current turn of the work budget. Leader only. */
void broker_handle_in_turn(struct broker *b, struct rpc_msg *rpc);
/* Completes a password check from broker_take_verify() with its result. Does nothing if
 * the client has gone. */
void broker_verified(struct broker *b, uint64_t conn, bool is_valid);
/* Rejects a login with FAILURE_LOGINS because its password could not be checked. The
 * client may retry. */
void broker_not_verified(struct broker *b, uint64_t conn);

/* The definition of a new queue. */
struct queue_spec {
    struct slice name;
    enum queue_tier tier;
    struct login_secret logins[ROLE_COUNT];
    uint64_t settings[SETTING_COUNT];
    struct slice metadata; /* The initial map, which the caller has admitted. May be empty. */
    /* Allows a reserved name (base/reserved_name.h). Only the broker itself sets this. */
    bool may_be_reserved;
};
/* Creates a queue, and stores in *ret_batch the number of the batch that contains the
 * change. The change is committed when broker_committed_batch() reaches that number.
 *
 * Returns ST_NOTLEADER, ST_EXISTS, ST_RANGE if there are too many queues, or ST_FULL if the disks
 * are full. Returns ST_DENIED if the current actor (broker/core/audit.h), which becomes the owner,
 * has reached its max-queues, and ST_NOMEM if it has no memory for a queue. Returns ST_INVALID
 * unless virtual_host_allows_name() accepts the name. */
enum status
broker_create_queue(struct broker *b, const struct queue_spec *spec, uint64_t *ret_batch) MUST_USE;
/* Sets the default settings for queues that clients create, by copying SETTING_COUNT
 * values. The initial defaults are those of the standard tier on the smallest
 * machine. */
void broker_set_queue_settings(struct broker *b, const uint64_t *settings);
/* Sets the memory limit of the node, on which an automatic max-tasks depends. It is initially 0. */
void broker_set_node_memory(struct broker *b, uint64_t limit_bytes);
/* Deletes a queue and closes its connections. Deleting a subscription also deletes its
 * NAME.dlq. Returns ST_NOTLEADER, ST_NOTFOUND, or ST_CONFLICT for a subscription's
 * NAME.dlq or a topic that has subscriptions. */
enum status broker_delete_queue(struct broker *b, struct slice name, uint64_t *ret_batch) MUST_USE;
/* Replaces the queue's credentials for one role. A subscription's admin credentials are
 * also set on its dead-letter queue. If ret_closed is not NULL, also ends all activity of clients
 * that used an earlier password of the role (broker/tenant/authz.h), and stores the number of
 * closed connections. Returns ST_NOTLEADER or ST_NOTFOUND. */
enum status broker_set_login(struct broker *b,
                             struct slice name,
                             const struct record_login_set *set,
                             uint64_t *ret_batch,
                             uint32_t *ret_closed) MUST_USE;

/* Changes a queue's settings, including those that are read-only for clients. The
 * errors are:
 * - ST_NOTLEADER or ST_NOTFOUND.
 * - ST_RANGE if a value is outside its range.
 * - ST_EXISTS if key-mode would change while the queue has messages.
 * - ST_CONFLICT if the dead-letter-queue setting would change for a subscription or
 *   for a subscription's dead-letter queue. */
enum status broker_set_settings(struct broker *b,
                                struct slice name,
                                const struct record_settings_set *set,
                                uint64_t *ret_batch) MUST_USE;
/* Pauses or resumes the delivery of the queue's messages in all protocols. Publishes and
 * settlements continue. Resuming also ends a hold, even without a pause. The broker must
 * be leading, and the change is durable when broker_barrier()'s batch has committed. */
void broker_pause_queue(struct broker *b, const struct queue *q, bool is_paused);

/* Requeues one dead letter with its original id. Returns ST_NOTLEADER, ST_NOTFOUND if
 * the queue or the dead letter does not exist, ST_CORRUPT if its body is corrupt,
 * ST_EXISTS if a pending job has its job id, ST_FULL if the disks are full, or ST_CONFLICT if
 * forbids_expiry is set and a time to live could delete the message. Also has the errors of
 * scan_range(), so the caller must repeat the call after ST_AGAIN. */
enum status broker_redrive(struct broker *b,
                           struct slice name,
                           const struct uuid *id,
                           bool forbids_expiry,
                           uint64_t *ret_batch) MUST_USE;
/* Raises the cluster's format version (queue/record/format_version.h). The caller must have
 * checked that every member supports it. Returns ST_EXISTS if the cluster is already at
 * or above that version, ST_RANGE above FORMAT_VERSION_CURRENT, or ST_NOTLEADER. */
enum status
broker_raise_format_version(struct broker *b, uint32_t version, uint64_t *ret_batch) MUST_USE;
/* Returns the cluster's format version. On the leader it may be uncommitted. */
uint32_t broker_format_version(const struct broker *b);
/* Adds network traffic to a queue's usage statistics. `sent` and `received` are the
 * bytes transferred on the queue's client connections since the previous call. */
void broker_add_usage(struct broker *b, uint64_t queue, uint64_t sent, uint64_t received);
/* Returns the number of a batch whose commit proves that this node was still the leader
 * at the time of the call, or 0 if it is not the leader. Consistent reads wait for that
 * commit. So does a fenced leader, which sends no output until it has confirmed its
 * quorum. */
uint64_t broker_barrier(struct broker *b);

/* --- Batches --- */

struct batch {
    uint64_t number;    /* Increases by one for each batch. */
    struct blob *entry; /* The encoded entry. The caller owns the reference. */
    bool is_sync;
    /* An array of struct body_ref (broker/gateways.h). It locates the message bodies in
     * the entry that need not be sent to the publisher's node, because that node's
     * gateway still has them. Valid until the batch is submitted. */
    struct slice body_refs;
};

/* Stores the next batch to submit to the Raft log in *ret_batch, closing the open batch
 * if necessary. Returns false if there is none.
 *
 * An iteration that adds records without fsync and then records with fsync produces two
 * batches, so that the fsync never delays the earlier records. The open batch also
 * closes at LIMIT_ENTRY_CLOSE_BYTES. A batch with only acks may stay open briefly
 * (broker/core/batch.h). */
bool broker_take_batch(struct broker *b, uint64_t now_ms, struct batch *ret_batch);
/* Reports that the batch with the given number was submitted to the Raft log, where it
 * has the given index. Batches must be submitted in order. */
void broker_submitted(struct broker *b, uint64_t number, uint64_t index);
/* Reports that the log entry at `index` is committed. This releases the output that
 * waited for it, and advances state->applied. The leader also calls this function,
 * instead of state_skip(), for Raft barriers and membership entries. It may be called
 * during a submit, before broker_submitted() for the same index. */
void broker_committed(struct broker *b, uint64_t index);
/* Returns true if all decisions are submitted. The state then corresponds to the entry
 * at state->applied, and a snapshot may begin. */
bool broker_is_settled(const struct broker *b);
/* Returns the highest committed batch number. Compare it only with batches created
 * since this node last became the leader, because earlier batches that were discarded
 * also appear committed. */
uint64_t broker_committed_batch(const struct broker *b);
/* Returns the size in bytes of the batches that broker_take_batch() has not returned
 * yet. The caller stops passing requests to the broker while the result is large. */
size_t broker_open_bytes(const struct broker *b);

/* --- Output --- */

/* Pauses or resumes all output. Commits are still recorded during a pause. */
void broker_pause_output(struct broker *b, bool is_paused);
/* Appends all released RPC messages to out, in order. The caller owns them. */
void broker_take_rpcs(struct broker *b, struct mail_list *out);

/* A password to verify. The caller computes the hash (auth/auth.h). The pointers are
 * valid until broker_verified(), or until broker_handle() receives the close of that
 * connection. */
struct verify {
    /* Identifies the client and its gateway. Pass it to broker_verified(). */
    uint64_t conn;
    uint64_t queue;
    struct login_secret secret;          /* The role's current credentials. */
    const struct login_secret *previous; /* The previous credentials if still valid, or NULL. */
    const uint8_t *source;               /* The client's address, LOGIN_SOURCE_BYTES long. */
    const char *address;                 /* The client's address and port as text, for the log. */
    struct slice username;
    struct slice password;
};

/* Stores the next password to verify in ret_verify, or returns false if there is
 * none. */
bool broker_take_verify(struct broker *b, struct verify *ret_verify);

/* --- Inspection --- */

struct queue_live {
    /* The values that the admin command getlivestats reports. */
    uint64_t columns[STATS_COLUMNS];
    /* The messages that are waiting for a retry. columns[STATS_DELAYED] includes them. */
    uint64_t retrying;
    uint64_t copy_publishers;
    uint64_t copy_subscribers;
    /* The number of logged-in clients, which the max-tasks setting limits. */
    uint64_t tasks;
    uint64_t polls;           /* The number of long polls. */
    uint64_t ready_consumers; /* The consumers that can accept a message. */
    uint32_t unresponsive_consumers;
    /* The cluster time until which a delivery rate explains a backlog, or 0 if it does not. */
    uint64_t rate_limited_until_ms;
    uint64_t held_until_ms; /* The cluster time at which a snooze's hold ends, or 0. */
};

/* Returns the live statistics of a queue. On a follower, the leader-only counts are
 * 0. */
void broker_queue_live(const struct broker *b, const struct queue *q, struct queue_live *ret_live);

/* Returns queue_live.held_until_ms in constant time. */
uint64_t broker_held_until_ms(const struct broker *b, const struct queue *q);

/* Returns the cluster time of the last tick, or the state's timestamp on a follower. */
uint64_t broker_cluster_time_ms(const struct broker *b);
/* Returns how many requests were rejected with an error code (rpc/error.h) since the
 * broker was created. */
uint64_t broker_refusals(const struct broker *b, enum failure code);
/* Returns a counter that increases when a change to queues, credentials or settings
 * commits, and when a leader epoch begins or ends. It increases before
 * broker_take_rpcs() returns the replies to the change, so the caller can update the
 * network threads first. */
uint64_t broker_config_version(const struct broker *b);

/* Checks the invariants of core/internal.h by scanning all leader state. Returns a static
 * description of the first violation, or NULL. */
const char *broker_check(const struct broker *b);

#define UNROUTABLE_ROWS 32

/* Counts the unroutable messages whose target did not exist, while this node was the leader. */
struct unroutable_totals {
    uint64_t without_queue; /* Messages to a missing queue, as through the default exchange. */
    uint64_t unlisted;      /* Messages to missing topics for which no row was free. */
    uint32_t row_count;
    struct unroutable_row {
        char topic[STORED_NAME_BYTES + 1];
        uint64_t messages;
    } rows[UNROUTABLE_ROWS];
};

/* Returns the counters since the broker was created. */
const struct unroutable_totals *broker_unroutable(const struct broker *b);

/* Counts the transactions that this node has handled while it was the leader. */
struct transaction_totals {
    uint64_t committed; /* Includes transactions that a failover then rolled back. */
    uint64_t rejected;
};

/* Returns the counters of transactions since the broker was created. */
struct transaction_totals broker_transaction_totals(const struct broker *b);

#endif
