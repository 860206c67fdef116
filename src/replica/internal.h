/* Replica: what its files share. For src/replica alone. */
#ifndef HF_REPLICA_INTERNAL_H
#define HF_REPLICA_INTERNAL_H

#include "gateway/body_ref.h"
#include "replica/archiving.h"
#include "replica/clock.h"
#include "replica/consistency.h"
#include "replica/replica.h"
#include "replica/snapshot.h"
#include "replica/transfer.h"

/* replica.h has the picture. */
enum phase {
    PHASE_FOLLOWING,
    PHASE_CLAIMING, /* elected; waits until everything before is applied */
    PHASE_CLAIMED,  /* the claim is submitted */
    PHASE_LEADING,
    PHASE_COUNT,
};

/* A snapshot that becomes the state (restore.c). */
struct restore {
    struct state *old; /* the one before, being taken apart; or NULL */
    uint64_t next_ms;  /* not before */
    uint64_t term;     /* of the last snapshot that it began to load */
    bool is_open;      /* the node has started: in steps from now on */
    uint64_t total;    /* snapshots of others, since then */
};

struct replica {
    struct rlog *rlog;
    struct state *state;
    struct broker *broker;
    struct gateway *gateway;
    struct leader_side *gateway_leader;
    struct body_refs body_refs;
    struct gateway_sender sender;
    struct rlog_commit reported_commit; /* the newest, by a hub */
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
    uint64_t voters_version; /* rlog_members_generation() of the voters in time */
    uint64_t last_iteration_ms;
    uint64_t term;
    uint64_t leader;
    uint64_t last_applied; /* by the log */
    uint64_t last_submitted;
    uint64_t epoch_index;  /* CLAIMED: of our EPOCH */
    uint64_t opened_index; /* the log's last when it was opened */
    uint64_t
        transferred_index; /* of the last entry with what another leader passed on */
    uint64_t lead_count;
    uint64_t unfence_batch; /* frozen: committed, it ends */
    struct batch waiting;   /* taken from the broker, refused for the moment */
    bool has_waiting;
    uint64_t move_at_ms;     /* not before: leadership to a better disk */
    uint64_t snapshot_floor; /* a snapshot of this or later is asked for; 0: none */
    uint64_t snapshots_failed;
    uint64_t snapshot_again_ms;
    uint64_t snapshot_retry_ms; /* not before: after one without room */
    bool has_own_term;          /* an entry of the present term is applied */
    bool is_fenced;
    bool is_disowned;         /* by the others; its end was told */
    bool is_snapshot_watched; /* begun; whether it was stored is not known */
    enum phase phase;
    enum rlog_role role;
};

/* A line for the log. */
void replica_event(struct replica *r, const char *name, uint64_t number);
/* struct rlog_callbacks.restore_cb; a step of it, when it is due; and when that is. */
enum status replica_restore_cb(void *ctx, uint64_t index, uint64_t term);
void replica_continue_restoring(struct replica *r);
uint64_t replica_restore_deadline(const struct replica *r);
/* serving.c. committed: an entry of this leader's own. receive: both of the gateways' kinds. */
void serving_open(struct replica *r, const struct replica_options *options);
void serving_close(struct replica *r);
void serving_begin_epoch(struct replica *r);
void serving_end_epoch(struct replica *r);
void serving_committed(struct replica *r, const struct rlog_entry *entry);
void serving_begin_iteration(struct replica *r);
void serving_flush(struct replica *r, uint64_t now_ms, struct mail_list *out);
uint64_t serving_deadline(const struct replica *r);
enum status serving_receive(struct replica *r,
                            uint64_t peer,
                            uint8_t kind,
                            struct blob *body,
                            uint64_t now_ms) MUST_USE;
/* disk.c: each turn; instead of snapshotter_is_due(). */
#define REPLICA_FIRST_MOVE_MS 2000 /* a new leader stays at least so long */
void replica_watch_disk(struct replica *r);
bool replica_is_snapshot_due(const struct replica *r);
/* Advances the cluster clock to r->now_ms, logs its events, and sends the periodic time
 * frames. wall_ms is this node's UNIX time. */
void replica_tick_clock(struct replica *r, uint64_t wall_ms);
/* The end of a turn: what was applied to all peers, when it is due, and what came of
 * comparing it. */
void replica_watch_consistency(struct replica *r);

#endif
