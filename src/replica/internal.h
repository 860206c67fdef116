/* Defines the structures and functions that are private to src/replica. */
#ifndef HF_REPLICA_INTERNAL_H
#define HF_REPLICA_INTERNAL_H

#include "gateway/body_ref.h"
#include "replica/archiving.h"
#include "replica/clock.h"
#include "replica/consistency.h"
#include "replica/replica.h"
#include "replica/snapshot.h"
#include "replica/transfer.h"

/* replica.h has the diagram of the phases. */
enum phase {
    PHASE_FOLLOWING,
    PHASE_CLAIMING, /* Elected, and waiting until all earlier entries are applied. */
    PHASE_CLAIMED,  /* The EPOCH entry is submitted. */
    PHASE_LEADING,
    PHASE_COUNT,
};

/* The progress of installing a snapshot (restore.c). */
struct restore {
    struct state *old; /* The previous state while it is being freed, or NULL. */
    uint64_t next_ms;  /* The earliest time for the next step. */
    uint64_t term;     /* The term of the last snapshot that began loading. */
    /* True once startup is complete. Snapshots then load incrementally. */
    bool is_open;
    uint64_t total; /* Snapshots from peers installed since startup. */
};

struct replica {
    struct rlog *rlog;
    struct state *state;
    struct broker *broker;
    struct gateway *gateway;
    struct gateway_leader *gateway_leader;
    struct body_refs body_refs;
    struct gateway_sender sender;
    /* The newest commit index from a gateway frame. */
    struct rlog_commit reported_commit;
    struct snapshotter snapshotter;
    struct restore restore;
    struct transfer transfer;
    struct cluster_clock time;
    struct consistency consistency;
    struct archiving archiving;
    struct replica_callbacks callbacks;
    uint64_t id;
    uint64_t election_ms;
    uint64_t now_ms;
    /* The value of rlog_members_generation() when the voters were last copied to the
     * cluster clock. */
    uint64_t voters_version;
    uint64_t last_iteration_ms;
    uint64_t term;
    uint64_t leader;
    uint64_t last_applied; /* The last index that the log has applied. */
    uint64_t last_submitted;
    uint64_t epoch_index;  /* The index of this node's EPOCH entry, in PHASE_CLAIMED. */
    uint64_t opened_index; /* The log's last index at startup. */
    /* The index of the last log entry that carried durability-0 messages in a
     * leadership transfer. */
    uint64_t transferred_index;
    uint64_t lead_count;
    /* A fenced leader may send output again once this batch commits (P3 in
     * replica.h). */
    uint64_t unfence_batch;
    struct batch waiting; /* A batch that the log has temporarily refused. */
    bool has_waiting;
    /* The earliest time at which leadership may be transferred to a node with a better
     * disk. */
    uint64_t move_at_ms;
    uint64_t snapshot_floor; /* The minimum index of a requested snapshot, or 0. */
    uint64_t snapshots_failed;
    uint64_t snapshot_again_ms;
    uint64_t snapshot_retry_ms; /* The earliest retry after a snapshot failed. */
    bool has_own_term; /* True if a log entry of the current term has been applied. */
    bool is_fenced;
    /* True if the consistency check failed and fatal_cb was called. */
    bool is_inconsistent;
    /* True if a snapshot has begun and its result is not known yet. */
    bool is_snapshot_watched;
    enum phase phase;
    enum rlog_role role;
};

/* Logs an event with the current term, and with number in the field "index". */
void replica_event(struct replica *r, const char *name, uint64_t index);
/* Starts loading the newest snapshot, as rlog_callbacks.restore_cb. At startup it loads
 * the snapshot completely. Later it returns ST_AGAIN, and replica_continue_restoring()
 * does the work. */
enum status replica_restore_cb(void *ctx, uint64_t index, uint64_t term);

/* Loads one chunk of a snapshot or frees part of the previous state, if a step is
 * due. */
void replica_continue_restoring(struct replica *r);

/* Returns the monotonic time of the next restore step, or UINT64_MAX. */
uint64_t replica_restore_deadline(const struct replica *r);
/* Creates this node's gateway, the leader's side of the gateways (gateway/leader.h) and
 * the set of body references (gateway/body_ref.h). */
void serving_open(struct replica *r, const struct replica_options *options);

/* Frees the objects that serving_open() created. */
void serving_close(struct replica *r);

/* Switches the gateway to this node as the new leader, and starts the leader's side of
 * the gateways. */
void serving_begin_epoch(struct replica *r);

/* Stops the leader's side of the gateways and discards the body references
 * (gateway/body_ref.h). */
void serving_end_epoch(struct replica *r);

/* Releases the body references and stores the logged replies of a committed entry that
 * this leader proposed. */
void serving_committed(struct replica *r, const struct rlog_entry *entry);

/* Ticks the gateway and the leader side, and passes waiting requests to the broker. */
void serving_begin_iteration(struct replica *r);

/* Sends the gateway frames and appends the output for this node to out. */
void serving_flush(struct replica *r, uint64_t now_ms, struct mail_list *out);

/* Returns the monotonic time at which the gateway or the leader side next has work. */
uint64_t serving_deadline(const struct replica *r);

/* Processes a GATEWAY_FRAME or GATEWAY_BODY_REF_FRAME. body is borrowed. Returns
 * ST_INVALID if it is malformed. */
enum status serving_receive(struct replica *r,
                            uint64_t peer,
                            uint8_t kind,
                            struct blob *body,
                            uint64_t now_ms) MUST_USE;
/* --- Disk conditions (disk.c) --- */
/* A new leader waits this long before it transfers leadership because of a full or slow
 * disk. */
#define REPLICA_FIRST_MOVE_MS 2000

/* Checks the last snapshot's result and, on the leader, reacts to full or slow disks.
 * Call it in each iteration. */
void replica_watch_disk(struct replica *r);

/* Returns true if a snapshot should begin. Extends snapshotter_is_due() with requested
 * snapshots, full disks and the retry delay. */
bool replica_is_snapshot_due(const struct replica *r);
/* Advances the cluster clock to r->now_ms, logs its events, and sends the periodic time
 * frames. wall_ms is this node's UNIX time. */
void replica_tick_clock(struct replica *r, uint64_t wall_ms);
/* Compares applied hashes, acts on the verdict and sends the periodic consistency
 * frames. Call it at the end of each iteration. */
void replica_watch_consistency(struct replica *r);

#endif
