/* Broker: what only the leader knows, and all that it decides.
 *
 * Events come in with the time, records and parcels go out; no I/O, clock, thread or
 * random source of its own. The broker works on the replicated state of src/queue: it
 * applies each decision at once (verbs, with the journal on) and encodes the same
 * decision as a record into the open batch. A batch becomes one log entry.
 *
 *   open batch ──broker_take_batch()──► submitted ──broker_committed()──► its effects
 *
 * Every effect (reply, delivery, notice) carries the number of the last batch it rests
 * on and leaves when that batch is committed; on one connection effects leave in the
 * order they were made. An effect that rests on nothing uncommitted, on a connection
 * where nothing waits, leaves at once. While held (broker_pause_output) nothing leaves at all.
 *
 *            broker_lead()                      broker_stop_leading()
 *  FOLLOWING ─────────────► LEADING ─────────────────────────────────► FOLLOWING
 *
 * Following, the broker has no connections and refuses everything by closing. Core
 * thread only. */
#ifndef HF_BROKER_BROKER_H
#define HF_BROKER_BROKER_H

#include "queue/state.h"
#include "rpc/rpc.h"

struct broker;

struct broker_options {
    uint64_t seed;           /* for ids (74 and 62 random bits): from the OS */
    uint64_t messages_bytes; /* all queues' together; 0: no limit */
    uint8_t has_ipv4;        /* usage rows: 1 if the queues have an IPv4 address */
    /* Random bytes for ids, keyed by the caller; called on the core thread. NULL:
     * numbers from seed, the same each time (tests, the simulator). */
    void (*random_cb)(void *ctx, void *out, size_t size);
    void *random_ctx;
};

/* state is borrowed and must outlive the broker; broker_set_state replaces it while
 * following (a snapshot was installed). */
struct broker *broker_new(struct state *state, const struct broker_options *options);
void broker_free(struct broker *b);
void broker_set_state(struct broker *b, struct state *state);

/* --- Leadership --- */

/* This term's EPOCH entry is applied. Sets state->journal. Cluster time goes on from
 * time_ms (at least the state's stamp) at monotonic now_ms. */
void broker_lead(struct broker *b, uint64_t now_ms, uint64_t time_ms);
/* Leadership is lost, or a submit was refused: all connections and effects are dropped
 * without a word (their gateways take them to the next leader), volatile messages go, the journal is
 * rolled back and freed. The state is that of the last committed batch. */
void broker_stop_leading(struct broker *b);
bool broker_is_leading(const struct broker *b);

/* A planned hand-over: proposes the messages of durability 0, oldest first, as records
 * that the next leader keeps (queue/state.h). From here until broker_stop_leading() or
 * broker_abort_transfer() no event may come in. Gives how many stay behind, because they go
 * beyond LIMIT_TRANSFER_BYTES. */
uint64_t broker_begin_transfer(struct broker *b);
/* The hand-over did not happen: the messages are this leader's still, and what is said
 * about them from now on rests on a record that makes the others forget them. */
void broker_abort_transfer(struct broker *b);

/* --- Events --- */

/* Advances to monotonic time now_ms and cluster time time_ms, and runs the timers that are
 * due: delays, leases, saved sessions, statistics and so on. Call it at the start of each
 * event-loop iteration, and at broker_deadline(). */
void broker_tick(struct broker *b, uint64_t now_ms, uint64_t time_ms);
/* Tells the broker whether cluster time runs at half speed. A long poll that starts then
 * waits half as long in cluster time, so that it ends before the client's timeout. */
void broker_set_slowed(struct broker *b, bool is_slowed);
/* Is there room for what a log grows by? If not, messages of durability 1 and 2 are
 * refused (FAILURE_NO_DISK_SPACE), and queues and redrives; what makes room, and durability
 * 0, go on. */
void broker_set_disk_space(struct broker *b, bool has_capacity);
/* Is there memory? If not, all messages are refused (FAILURE_NO_MEMORY), those of copy
 * queues too. The same happens to those that would be kept beyond messages_bytes. */
void broker_set_memory(struct broker *b, bool has_capacity);
/* While it is quiet, runs and subscriptions that catch up make no step: several of them
 * would never leave the moment without an entry in flight that an image needs. */
void broker_set_quiet(struct broker *b, bool is_quiet);
/* Monotonic ms of the next thing to do; UINT64_MAX when there is none. */
uint64_t broker_deadline(const struct broker *b);
/* A request or signal from a network thread; takes it. The RPC_CLOSED of a gateway comes
 * back, after all else for that client. */
void broker_handle(struct broker *b, struct rpc_msg *rpc);
/* The answer to broker_take_verify(). */
void broker_verified(struct broker *b, uint64_t conn, bool is_valid);
/* The other answer: too many wait for one. The client may come again (FAILURE_LOGINS).
 */
void broker_not_verified(struct broker *b, uint64_t conn);

/* Decisions of the node itself or its operator (control socket). */
struct queue_spec {
    struct slice name;
    enum queue_tier tier;
    struct login_secret logins[ROLE_COUNT];
    uint64_t settings[SETTING_COUNT];
};
/* ST_NOTLEADER, ST_EXISTS, ST_INVALID (name: 1 to 120 of A-Z a-z 0-9 - _ .), ST_RANGE
 * (too many queues), ST_FULL (no room). ret_batch: committed when
 * broker_committed reaches it. */
enum status broker_create_queue(struct broker *b,
                                const struct queue_spec *spec,
                                uint64_t *ret_batch) MUST_USE;
/* What queues that clients make (rpc/api_request.h) have, unless they say otherwise. Those
 * of the standard tier on the smallest machine until this is called. */
void broker_set_queue_settings(struct broker *b, const uint64_t *settings);
/* Its connections are closed; a subscription takes its NAME.dlq along. ST_NOTFOUND,
 * ST_NOTLEADER, ST_CONFLICT (it is such a NAME.dlq, or a topic that has subscriptions). */
enum status
broker_delete_queue(struct broker *b, struct slice name, uint64_t *ret_batch) MUST_USE;
/* The same for a login, for settings (read-only ones too; ST_RANGE: a value outside its
 * range; ST_EXISTS: the key mode changes only
 * while the queue is empty; ST_CONFLICT: a subscription's dead-letter-queue never does)
 * and for a dead letter that goes back among the waiting ones
 * with its id (ST_NOTFOUND: no such queue, or no such message in its DLQ; ST_CORRUPT:
 * its body is damaged; ST_FULL: no room). */
enum status broker_set_login(struct broker *b,
                             struct slice name,
                             const struct record_login_set *set,
                             uint64_t *ret_batch) MUST_USE;
enum status broker_set_settings(struct broker *b,
                                struct slice name,
                                const struct record_settings_set *set,
                                uint64_t *ret_batch) MUST_USE;
enum status broker_redrive(struct broker *b,
                           struct slice name,
                           const struct uuid *id,
                           uint64_t *ret_batch) MUST_USE;
/* Raises the cluster's format version (queue/format_version.h). The caller must have
 * checked that every member supports it. Returns ST_EXISTS if the cluster is already at
 * or above that version, ST_RANGE above FORMAT_VERSION_CURRENT, or ST_NOTLEADER. */
enum status broker_raise_format_version(struct broker *b,
                                        uint32_t version,
                                        uint64_t *ret_batch) MUST_USE;
/* Returns the cluster's format version. On the leader it may be uncommitted. */
uint32_t broker_format_version(const struct broker *b);
/* Bytes on the sockets of a queue's clients since the last call, for usage rows. */
void
broker_add_usage(struct broker *b, uint32_t queue, uint64_t sent, uint64_t received);
/* A batch that is committed only if this node still leads now: for reads and for a
 * leader that was frozen. 0 when not leading. */
uint64_t broker_barrier(struct broker *b);

/* --- Batches --- */

struct batch {
    uint64_t number;    /* grows by one each */
    struct blob *entry; /* the encoded entry; the caller owns the reference */
    bool is_sync;
    struct slice
        body_refs; /* each a struct body_ref (broker/gateways.h); until it is submitted */
};

/* Closes the open batch and gives it, oldest first: false when there is none. A turn
 * whose records are first written-only and then synced gives two (an entry that must be
 * synced never delays those decided before it). The open batch closes by itself at
 * LIMIT_ENTRY_CLOSE_BYTES; one of acks alone may stay open for a little
 * (broker/batch.h). */
bool broker_take_batch(struct broker *b, uint64_t now_ms, struct batch *ret_batch);
/* The caller submitted batch number as log entry index. In order. */
void broker_submitted(struct broker *b, uint64_t number, uint64_t index);
/* Log entry index is committed, a batch's or not (barriers, membership: the leader
 * calls this, not state_skip()): effects leave, state->applied moves. May come before
 * the broker_submitted() of that index, from inside the submit. */
void broker_committed(struct broker *b, uint64_t index);
/* All that was decided is submitted: what the state holds is the entry at
 * state->applied, and an image may begin. */
bool broker_is_settled(const struct broker *b);
/* The highest batch number that is committed. Numbers go on over terms, and those that
 * a lost term dropped are passed over: ask only about batches of the present term. */
uint64_t broker_committed_batch(const struct broker *b);
/* Bytes in batches that were not yet taken, and some for each copy that a topic has made
 * in them: the caller stops handing in requests above LIMIT_ENTRY_BYTES. */
size_t broker_open_bytes(const struct broker *b);

/* --- Effects --- */

/* Nothing leaves while held; broker_committed goes on counting. */
void broker_pause_output(struct broker *b, bool is_in_flight);
/* All parcels that may leave now, in order; the caller owns them. */
void broker_take_rpcs(struct broker *b, struct mail_list *out);

/* A password to verify: scrypt is the caller's work, on another thread. The pointers
 * are valid until broker_verified() or the next broker_handle() of that connection's
 * close. */
struct verify {
    uint64_t conn; /* names the client, with its origin */
    uint32_t queue;
    enum login_role role;
    const struct login_secret *secret; /* of the queue's role, always there */
    const struct login_secret
        *previous;         /* the one before, if it is good still, or NULL */
    const uint8_t *source; /* LOGIN_SOURCE_BYTES */
    struct slice username;
    struct slice password;
};
bool broker_take_verify(struct broker *b, struct verify *ret_verify);
/* That connection still waits for broker_verified(): else its check is worth nothing.
 */
bool broker_is_verifying(struct broker *b, uint64_t conn);

/* --- To look at --- */

struct queue_live {
    uint64_t columns[STATS_COLUMNS]; /* as getlivestats */
    uint64_t copy_publishers;
    uint64_t copy_subscribers;
    uint64_t tasks;           /* connections that max-tasks counts */
    uint64_t polls;           /* calls that wait for a message */
    uint64_t ready_consumers; /* sessions that would take one */
};
void broker_queue_live(const struct broker *b,
                       const struct queue *q,
                       struct queue_live *ret_live);
uint64_t broker_cluster_time_ms(const struct broker *b);
/* How many requests were refused with a code (rpc/error.h), since the broker was
 * made. */
uint64_t broker_refusals(const struct broker *b, unsigned code);
/* Moves when queues, logins or settings have changed for good, before the replies that
 * tell so are given by broker_take_rpcs(), and when a term begins or ends: the
 * caller compares, and gives the network threads the new limits first. */
uint64_t broker_config_version(const struct broker *b);

/* Walks everything: the broker's own invariants (room tree, line, counts, cursors);
 * NULL when all hold. */
const char *broker_check(const struct broker *b);

#endif
