/* Replica: a node's part in the cluster. It ties together its log, its state and its
 * broker.
 *
 * The log gives it committed entries, and the replica applies them to the state. On the
 * leader the broker decides first, and the replica makes entries of its decisions; a
 * reply leaves when its entry is committed. The server and the simulator use the same
 * files: no socket, thread, clock or file is in them. Time, frames and parcels come in,
 * frames (by the log's callbacks) and parcels go out. Parcels are those of this node's own
 * clients, whoever leads: gateway/gateway.h has their way.
 *
 *   FOLLOWING
 *       |  it is elected
 *       v
 *   CLAIMING    waits until an entry of its own term, and so all before, is applied
 *       |  it submits the claim, an entry with the record EPOCH
 *       v
 *   CLAIMED
 *       |  the claim is applied
 *       v
 *   LEADING     the broker serves clients
 *
 * From each of them it goes back to FOLLOWING when it has lost the leadership. When the
 * log refuses an entry though it still leads, it claims anew.
 *
 * Invariants:
 *  P1 The broker leads only in LEADING: this term's EPOCH entry is applied.
 *  P2 Outside LEADING state->applied is what the log has applied; in LEADING the state
 *     is ahead by exactly the batches that are submitted or open.
 *  P3 While frozen no parcel leaves: two turns were more than E/2 apart, or a majority
 *     was last heard more than E ago (E: the election timeout). It ends when a batch made
 *     after that is committed.
 *  P4 An image is begun only when nothing is submitted or open: the state is what is
 *     committed.
 *  P5 A snapshot is finished, and so the log trimmed, only when the archives have synced
 *     all entries up to it, or are stalled here and whole on a majority (archiving.h). */
#ifndef HF_REPLICA_REPLICA_H
#define HF_REPLICA_REPLICA_H

#include "archive/job.h"
#include "broker/broker.h"
#include "gateway/gateway.h"
#include "raft/rlog.h"

struct replica;

struct replica_callbacks {
    void (*send_cb)(void *ctx, uint64_t peer, const struct rlog_frame *frame);
    /* is_serving or the known leader (0 = none) changed. */
    void (*route_cb)(void *ctx, bool is_serving, uint64_t leader);
    void (*fatal_cb)(void *ctx, enum status reason, const char *what);
    /* While it opens: so much of the snapshot is loaded. May be NULL. */
    void (*progress_cb)(void *ctx, uint64_t done_bytes, uint64_t total_bytes);
    /* Something worth a line in the log: "leader.elected", "term=7". */
    void (*event_cb)(void *ctx, const char *event, const char *fields);
    void *ctx;
};

struct replica_options {
    struct rlog_options rlog;
    struct broker_options broker;
    struct archive_worker
        archive;             /* outlives the replica; all zero: no files are kept */
    uint64_t snapshot_bytes; /* log size that asks for a snapshot; default 64 MiB */
};

/* now_ms monotonic, own_wall_ms UNIX time by this node's clock. disk stays the
 * caller's. */
enum status replica_open(const struct replica_options *options,
                         struct rlog_disk *disk,
                         const struct replica_callbacks *callbacks,
                         uint64_t now_ms,
                         uint64_t own_wall_ms,
                         struct replica **ret_replica) MUST_USE;
void replica_close(struct replica *r); /* NULL is fine */

/* Leader: hand over to target (0 = the best), with the messages of durability 0. What
 * rlog_transfer() says. Takes no requests until it is done or has failed. */
enum status
replica_transfer(struct replica *r, uint64_t target, uint64_t now_ms) MUST_USE;
/* Under way: no event may reach the broker. */
bool replica_is_transferring(const struct replica *r);

/* What cluster.h's callbacks say. Frames: the log's, CLUSTER_CLOCK_FRAME, those of gateways, and two that are
 * to be sent only to who takes them: CONSISTENCY_FRAME and ARCHIVE_FRAME. */
void replica_peer_up(struct replica *r, uint64_t peer, uint64_t now_ms);
void
replica_peer_down(struct replica *r, uint64_t peer, bool was_refused, uint64_t now_ms);
enum status replica_receive(struct replica *r,
                            uint64_t peer,
                            uint8_t kind,
                            struct blob *body,
                            uint64_t now_ms) MUST_USE;

/* Advances time at the start of an event-loop iteration. Read own_wall_ms before now_ms:
 * in the other order, a pause between the two readings looks like a forward step. */
void replica_tick(struct replica *r, uint64_t now_ms, uint64_t own_wall_ms);
/* May requests be handed in now? No while too much waits for the log or the archives,
 * an image is about to begin, or leadership is handed over. */
bool replica_accepts_requests(const struct replica *r);
void replica_handle(struct replica *r, struct rpc_msg *rpc); /* takes it */
/* The answer to an administrator's command that left by replica_take_rpcs(), or the
 * RPC_CLOSE of its client with the same origin; takes it. */
void replica_reply(struct replica *r, struct rpc_msg *rpc);
/* As broker_add_usage(), on any node. */
void
replica_add_usage(struct replica *r, uint32_t queue, uint64_t sent, uint64_t received);
/* The end of a turn: open decisions become entries, the image goes on. */
void replica_end_iteration(struct replica *r, uint64_t now_ms);
/* What may leave now. now_ms is read anew: a process that was stopped in between must
 * not speak (P3). */
void replica_take_rpcs(struct replica *r, uint64_t now_ms, struct mail_list *out);
/* Absolute ms at which the next turn must come at the latest. */
uint64_t replica_deadline(const struct replica *r);

struct replica_status {
    struct rlog_status log;
    struct gateway_status gateway;
    bool is_serving; /* as the leader */
    bool is_fenced;
    uint64_t digest_index;
    uint64_t snapshots_total;  /* snapshots taken */
    uint64_t snapshots_failed; /* begun, and not stored: there was no room */
    uint64_t snapshot_bytes;   /* of the one that is being taken, so far; 0: none is */
    uint64_t restores_total;   /* of others, installed since the node has started */
    uint64_t mismatches_total; /* peers found to have applied something else */
    int64_t cluster_skew_ms;   /* cluster time minus the majority of the clocks */
    int64_t node_skew_ms;      /* this node's wall clock minus cluster time */
};
void replica_get_status(const struct replica *r, struct replica_status *ret_status);
/* Returns true if this node leads, or if its gateway can reach the leader. */
bool replica_accepts_clients(const struct replica *r);
/* Up to which a majority is known to have applied the same as this node; 0: none is. */
uint64_t replica_verified_index(const struct replica *r);

/* A snapshot at that index or later is taken as soon as it can be, whatever the size of
 * the log. It is forgotten when one fails (snapshots_failed). */
void replica_request_snapshot(struct replica *r, uint64_t index);

/* Borrowed; the state changes its address when a snapshot is installed. */
struct rlog *replica_rlog(struct replica *r);
struct state *replica_state(struct replica *r);
struct broker *replica_broker(struct replica *r);
/* Has batch number (of broker_create_queue and the like) been committed, in the present
 * leadership? ST_AGAIN not yet, ST_CLOSED the leadership ended meanwhile. */
enum status replica_batch_status(const struct replica *r,
                                 uint64_t lead_count,
                                 uint64_t batch) MUST_USE;
uint64_t replica_lead_count(const struct replica *r); /* how often it began to lead */

#endif
