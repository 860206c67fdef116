/* Defines the structures and functions that are private to src/replica. */
#ifndef HF_REPLICA_INTERNAL_H
#define HF_REPLICA_INTERNAL_H

#include "gateway/body_ref.h"
#include "replica/archiving.h"
#include "replica/backlog_pins.h"
#include "replica/catch_up.h"
#include "replica/clock.h"
#include "replica/consistency.h"
#include "replica/key_use.h"
#include "replica/paging.h"
#include "replica/replica.h"
#include "replica/snapshot.h"
#include "replica/standby.h"
#include "replica/standby_lag.h"

/* The phases through which a node passes from follower to serving leader. replica.h has
 * the diagram. */
enum phase {
    PHASE_FOLLOWING,
    PHASE_CLAIMING, /* Elected, and waiting until all earlier entries are applied. */
    /* The node has submitted the EPOCH entry, which starts its period as the serving
     * leader, and waits for that entry to be applied. */
    PHASE_CLAIMED,
    PHASE_LEADING,
    PHASE_COUNT,
};

/* The steps of a planned leadership transfer. In the step SUBMITTING, the leader submits its last
 * batches to the log. In the step MOVING, Raft transfers the leadership.
 *
 *         begin             all is submitted           another node leads
 *   NONE ───────► SUBMITTING ────────────────► MOVING ────────────────────► NONE
 *    ▲                │ rejected                 │ failed
 *    └────────────────┴──────────────────────────┘
 *
 * Invariant: no request or tick reaches the broker in SUBMITTING or MOVING. */
enum transfer_step {
    TRANSFER_NONE,
    TRANSFER_SUBMITTING,
    TRANSFER_MOVING,
};

/* The progress of installing a snapshot (restore.c). */
struct restore {
    struct state *old; /* The previous state while it is being freed, or NULL. */
    uint64_t next_ms;  /* The earliest time for the next step. */
    uint64_t term;     /* The term of the last snapshot that began loading. */
    /* True once startup is complete. Snapshots then load incrementally. */
    bool is_open;
    uint64_t total; /* Snapshots from peers installed since startup. */
    /* The bytes of log entries that followed the snapshot at startup, and how many of
     * those bytes have been applied. */
    uint64_t replay_bytes;
    uint64_t replayed_bytes;
    /* The wall time at which the replica was opened. Older entries that the node
     * fetches from the leader count as part of the replay. */
    uint64_t opened_ms;
};

struct replica {
    struct rlog *rlog;
    struct state *state;
    struct broker *broker;
    struct gateway *gateway;
    struct gateway_leader *gateway_leader;
    bool is_remote_next; /* True if the next request is taken from another node. */
    struct body_refs body_refs;
    struct gateway_sender sender;
    /* The newest commit index that the leader has reported in a frame to this node's
     * gateway. It lets a follower apply entries before the next Raft heartbeat
     * arrives. */
    struct rlog_commit reported_commit;
    struct snapshotter snapshotter;
    struct restore restore;
    enum transfer_step transfer;
    uint64_t transfer_target; /* The node that should become the leader, or 0 for the best peer. */
    struct leader_change leader_change;
    struct cluster_clock time;
    struct consistency consistency;
    struct storage stores[STORE_KINDS];
    struct archiving archiving;
    struct paging paging;
    struct catch_up catch_up;
    struct standby standby;
    struct standby_records standbys;
    struct backlog_pins pins;
    struct replica_callbacks callbacks;
    uint64_t id;
    uint64_t history_random;
    uint64_t election_ms;
    uint64_t now_ms;
    /* The value of rlog_members_generation() when the voters were last copied to the
     * cluster clock. */
    uint64_t voters_version;
    uint64_t step_time_at_ms; /* When the leader next tries to remove the offset of cluster time. */
    uint64_t last_iteration_ms;
    uint64_t term;
    uint64_t leader;
    uint64_t last_applied; /* The last index that the log has applied. */
    uint64_t last_submitted;
    /* In PHASE_CLAIMED, the log index of the EPOCH entry that this node has submitted.
     * The node starts to serve clients when that entry is applied. */
    uint64_t epoch_index;
    uint64_t opened_index; /* The log's last index at startup. */
    uint64_t lead_count;
    /* The number of the batch whose commit will prove that this node still leads, or 0
     * if there is none yet. A fenced leader, which doubts its leadership, sends no
     * output until that commit (P3 in replica.h). */
    uint64_t unfence_batch;
    /* If has_waiting is set, a batch that must be submitted again because the log had
     * too many uncommitted entries. */
    struct batch waiting;
    bool has_waiting;
    /* The earliest time at which leadership may be transferred to a node with a better
     * disk. */
    uint64_t move_at_ms;
    uint64_t space_at_ms;      /* When the broker next learns the free disk space. */
    uint64_t space_lead_count; /* The value of lead_count when it last did. */
    /* The value of last_applied when the space for queues was last updated. */
    uint64_t space_index;
    /* The log index that the snapshot requested by replica_request_snapshot() must at
     * least cover, or 0 if there is no request. */
    uint64_t snapshot_floor;
    uint64_t snapshots_failed;
    uint64_t snapshot_again_ms;
    uint64_t snapshot_retry_ms; /* The earliest retry after a snapshot failed. */
    bool has_own_term;          /* True if a log entry of the current term has been applied. */
    bool is_fenced;
    bool must_reopen; /* The argument of history_cb. */
    /* True if the consistency check failed and fatal_cb was called. */
    bool is_inconsistent;
    /* True if a snapshot has begun and its result is not known yet. */
    bool is_snapshot_watched;
    enum phase phase;
    enum rlog_role role;
    struct key_uses key_uses;
};

/* Logs the event `name` with the formatted fields. */
void replica_log(struct replica *r, const char *name, const char *format, ...) PRINTF_LIKE(3, 4);
/* Logs the event `name`, with the current term and the given log index as its
 * fields. */
void replica_event(struct replica *r, const char *name, uint64_t index);
/* Sends a peer a frame without log entries. */
void replica_send(struct replica *r, uint64_t peer, uint8_t kind, struct slice body);
/* Returns true if this node knows another node to be the leader, and has a link to it. */
bool replica_has_connected_leader(const struct replica *r);
/* Starts loading the newest snapshot, as rlog_callbacks.restore_cb. At startup it loads
 * the snapshot completely. Later it returns ST_AGAIN, and replica_continue_restoring()
 * does the work. */
enum status replica_restore_cb(void *ctx, uint64_t index, uint64_t term);

/* Loads a part of a snapshot or frees part of the previous state, if a step is
 * due. A step also frees job ids of deleted queues. */
void replica_continue_restoring(struct replica *r);

/* Returns the monotonic time of the next restore step, or UINT64_MAX. */
uint64_t replica_restore_deadline(const struct replica *r);
/* Reports the progress of log recovery to load_cb. Call it before applying an entry
 * that is older than this process. */
void replica_report_replay(struct replica *r, uint64_t entry_bytes);
/* Creates the objects that carry clients' requests between the nodes: this node's
 * gateway, and the leader's side of all gateways (gateway/leader.h). Also creates the
 * record of which gateway supplied each message body (gateway/body_ref.h). */
void serving_open(struct replica *r, const struct replica_options *options);

/* Frees the objects that serving_open() created. */
void serving_close(struct replica *r);

/* Starts to serve clients after this node has become the leader. It points the local
 * gateway at this node, and starts to accept requests from all nodes' gateways
 * (gateway/leader.h). */
void serving_begin_epoch(struct replica *r);

/* Stops accepting requests from the nodes' gateways when this node ceases to lead. Also
 * forgets which gateway supplied each uncommitted message body (gateway/body_ref.h). */
void serving_end_epoch(struct replica *r);

/* Handles the commit of an entry that this leader proposed. It forgets which gateways
 * supplied the entry's message bodies (gateway/body_ref.h). It also passes the local
 * gateway the replies to clients that are recorded in the entry, so that they survive a
 * failover. */
void serving_committed(struct replica *r, const struct rlog_entry *entry);

/* Runs the timers of this node's gateway and, on the leader, those for all connected
 * gateways (gateway/leader.h). Passes the waiting client requests to the broker. */
void serving_begin_iteration(struct replica *r);

/* Sends the pending gateway frames to the other nodes, and appends the RPC messages for
 * this node's own clients to `out`. */
void serving_flush(struct replica *r, uint64_t now_ms, struct mail_list *out);

/* Returns the monotonic time at which this node's gateway, or the leader's side of the
 * gateways (gateway/leader.h), next has work. */
uint64_t serving_deadline(const struct replica *r);

/* Processes a GATEWAY_FRAME or GATEWAY_BODY_REF_FRAME. body is borrowed. Returns
 * ST_INVALID if it is malformed. */
enum status serving_receive(
    struct replica *r, uint64_t peer, uint8_t kind, struct blob *body, uint64_t now_ms) MUST_USE;

/* --- The history id (history.c) --- */

/* Returns the founding bits for this leader's EPOCH record, which are 0 if the node has an id. */
uint64_t history_proposal(const struct replica *r);
/* Stores the id that a committed entry proposes, unless the node has one. Returns false if the log
 * has stopped. */
bool history_apply(struct replica *r, const struct rlog_entry *entry) MUST_USE;
/* Empties disk->found if the log of a rejoining node does not begin with the proposal of its id. The
 * entries may have the same terms and indexes as the cluster's entries, so Raft would never replace them. */
void history_ignore_unrelated_log(struct rlog_disk *disk, bool is_rejoining);
/* Implements rlog_callbacks.history_cb. */
void history_stored_cb(void *ctx, bool must_reopen);

/* --- Disk conditions (disk.c) --- */
/* A new leader waits this long before it transfers leadership because of a full or slow
 * disk. */
#define REPLICA_FIRST_MOVE_MS 2000

/* Checks the last snapshot's result and, on the leader, reacts to full or slow disks.
 * Call it in each iteration. */
void replica_watch_disk(struct replica *r);

/* Announces and logs the transfer of a leader that cannot commit, as rlog_callbacks.stalled_cb. */
void replica_stalled_cb(void *ctx, uint64_t target);

/* Tells the broker the free disk space, a few times a second and when this node has become the
 * leader. Call it in each iteration before broker_tick(). */
void replica_watch_space(struct replica *r);

/* Returns true if a snapshot should begin. Extends snapshotter_is_due() with requested
 * snapshots, full disks and the retry delay. */
bool replica_is_snapshot_due(const struct replica *r);
/* Returns true if the leader must make no changes, because a snapshot or a dry run waits until all
 * changes are committed. */
bool replica_is_settling(const struct replica *r);
/* Advances the cluster clock to r->now_ms, logs its events, and sends the periodic time
 * frames. wall_ms is this node's UNIX time. */
void replica_tick_clock(struct replica *r, uint64_t wall_ms);
/* Replicates the cluster clock's offset if it has changed. Serving leader only. step_ms is the part
 * of the offset that a step has removed. */
void replica_store_time_offset(struct replica *r, uint64_t step_ms);
/* Compares this node's applied hash with those of its peers, and calls fatal_cb if this
 * node must stop (consistency.h). Also sends the hash to the peers periodically. Call
 * it at the end of each event loop iteration. */
void replica_watch_consistency(struct replica *r);

#endif
