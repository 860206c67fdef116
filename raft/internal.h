/* Inside the replicated log: its structure, and what its files offer each other.
 *
 *   rlog.c          open, close, time, status
 *   rlog_step.c     one event in, the update carried out in order; apply
 *   rlog_receive.c  frames to events, with the guards of the input
 *   rlog_send.c     messages to frames: the cursor of each peer
 *   rlog_submit.c   entries of our own: commands, barrier, change; hand-over
 *   rlog_store.c    marks: written, synced, stored; when to sync
 *   rlog_elect.c    timeouts and the fast election
 *   rlog_disk_health.c     who has room, who would lead better
 *   rlog_recovery.c     the restart gate, and what the leader of a gated node does
 *   rlog_snapshot.c local and incoming snapshots; rlog_snapshot_send.c: outgoing ones
 *
 * A call of the public interface notes the time, makes events, and ends in
 * rlog_settle(), which alone calls the user back (but for send_cb and fatal_cb). */
#ifndef HF_RAFT_INTERNAL_H
#define HF_RAFT_INTERNAL_H

#include "base/limits.h"
#include "raft/entries.h"
#include "raft/members.h"
#include "raft/rlog_disk.h"
#include "raft/wire.h"

#include <raft.h>

_Static_assert(RAFT_VERSION_NUMBER == 2201,
               "docs/raft.md: the guards are about 0.22.1");

#ifndef RLOG_INFLIGHT_ENTRIES /* the simulator has less of everything */
/* Unacknowledged entries per peer in the library. */
#define RLOG_INFLIGHT_ENTRIES    128
#define RLOG_PEER_WINDOW_BYTES   (8u << 20) /* sent to a peer, not yet acknowledged */
#define RLOG_UNCOMMITTED_ENTRIES 4096       /* the library looks through all, often */
#define RLOG_UNCOMMITTED_BYTES   (64u << 20)
#define RLOG_APPLY_ENTRIES       4096       /* at most so many in one call */
#define RLOG_APPLY_BYTES         (1u << 20) /* a turn stays far below E */
#endif
/* Kept from before a snapshot at least: more than that, so that a peer's match is never
 * below our first entry (G4). */
#define RLOG_TRAILING_ENTRIES (2 * RLOG_INFLIGHT_ENTRIES)
#define RLOG_TRAILING_MAX     32768 /* of what fits in LIMIT_TRAILING_BYTES */
#define RLOG_SNAPSHOT_WINDOW  (4u * LIMIT_SNAPSHOT_CHUNK)
#define RLOG_PEERS_MAX        16
#define RLOG_TIMEOUT_PAUSE_MS 5 /* G8 */

/* A snapshot on its way to a peer. */
struct rlog_outgoing {
    bool is_active;
    bool is_replied; /* the peer said from where on */
    uint64_t term;   /* ours when it began */
    struct rlog_snapshot_meta meta;
    uint64_t next;  /* offset of the next chunk to send */
    uint64_t acked; /* the peer has written up to here */
    uint64_t progress_ms;
    uint64_t offered_ms;
};

struct rlog_peer {
    uint64_t id; /* 0: the row is free */
    bool is_connected;
    /* Leader: entries up to sent were given to the transport, up to want the library
     * believes so; acked is what the peer confirmed. */
    uint64_t sent;
    uint64_t want;
    uint64_t acked;
    bool has_reported; /* in this term of ours, about its disk: */
    bool is_full;
    bool is_slow;
    bool must_rewind; /* what was sent may be lost: start where the library says */
    uint64_t sent_ms; /* last AppendEntries frame */
    uint64_t progress_ms;
    uint64_t commit_sent;
    uint64_t heard_ms; /* when the newest AppendEntries was sent that it answered */
    /* Gate. */
    bool has_position;  /* since our start */
    bool has_recovered; /* on this link it said that its gate is */
    bool must_recount;  /* when it says on this link that it is gated */
    struct rlog_position position;
    struct rlog_outgoing out;
};

struct rlog_incoming {
    bool is_active;
    bool is_finishing;
    uint64_t peer;
    uint64_t term;
    struct rlog_snapshot_meta meta;
    uint64_t received; /* given to the disk */
    uint64_t written;
};

struct rlog_recovery {
    bool is_active;
    bool is_strict;  /* only having everything again opens it */
    uint64_t target; /* opens when committed and synced up to here; 0 = not known */
    uint64_t target_term; /* of the leader that it is from */
    uint64_t deadline_ms; /* grace; UINT64_MAX = none */
    uint64_t heard_ms;    /* of a leader */
    uint64_t reported_ms;
    uint64_t reported_index; /* what the peers know of us */
    uint64_t reported_term;
};

struct rlog_fast_election {
    uint64_t until_ms; /* 0: not under way */
    uint64_t next_ms;
    uint32_t tries_left;
    uint64_t term;   /* when it began */
    uint64_t leader; /* that is gone */
};

enum rlog_transfer {
    RLOG_TRANSFER_NONE,
    RLOG_TRANSFER_DRAINING, /* no submits until the target has everything */
    RLOG_TRANSFER_SENT,     /* TimeoutNow is on its way */
};

struct rlog {
    struct rlog_options options;
    struct rlog_callbacks callbacks;
    struct rlog_disk *disk;
    struct raft raft;
    uint64_t now_ms;
    uint64_t clock_offset_ms; /* Raft's time is now_ms + this */
    uint64_t random;
    bool is_opening;
    bool is_started; /* raft is initialised */
    bool is_stopped;
    bool is_settling;
    enum status open_status;

    /* The log. */
    struct rlog_entries log;
    uint64_t position; /* records appended */
    uint64_t written_position;
    uint64_t synced_position;
    uint64_t sync_requested_position; /* a sync up to here was asked for */
    uint64_t sync_at_ms;              /* background sync is due; UINT64_MAX = none */
    uint64_t stored;                  /* reported to the library */
    uint64_t synced;
    uint64_t commit; /* never goes back, unlike the library's (G5) */
    uint64_t applied;
    uint64_t applied_hash;
    uint64_t applied_hash_from; /* the oldest index that chains may have */
    uint64_t applied_hashes
        [RLOG_APPLIED_HASHES]; /* of the newest indexes, at index % RLOG_APPLIED_HASHES */
    struct rlog_snapshot_meta snapshot; /* index 0 = none */
    struct rlog_members members;        /* latest applied */
    uint64_t members_index;
    bool has_more_to_apply;

    /* Told by role_cb. */
    enum rlog_role reported_role;
    uint64_t reported_term;
    uint64_t reported_leader;

    uint64_t leader_timestamp_ms; /* of the leader's newest AppendEntries, sent back */
    uint64_t leader_heard_ms;
    uint64_t fired_ms;        /* last TIMEOUT */
    uint64_t listen_until_ms; /* after it stood still: no silence counts before */
    /* The disk, as it was when it was last looked at. */
    uint64_t health_checked_ms;
    uint64_t unhealthy_since_ms; /* full or slow; 0 = it is not */
    uint64_t slow_until_ms;
    uint64_t slow_ms;
    bool is_full;
    struct rlog_peer peers[RLOG_PEERS_MAX];
    struct rlog_recovery recovery;
    struct rlog_fast_election fast;
    enum rlog_transfer transfer;
    uint64_t transfer_target;
    uint64_t transfer_until_ms;

    /* Snapshots. */
    bool is_presettled; /* a local one is begun */
    bool is_presettled_finished;
    struct rlog_snapshot_meta presettled;
    bool is_installing;
    bool is_restoring; /* installed on the disk; the user's state is not yet */
    struct raft_configuration install_configuration;
    struct rlog_incoming incoming;
    int64_t
        credit_bytes;   /* of snapshots that may be sent now; less than 0: overdrawn */
    uint64_t credit_ms; /* when it was reckoned */

    /* Scratch. */
    struct rlog_entry *in_entries;   /* RLOG_WIRE_ENTRIES_MAX */
    struct raft_entry *raft_entries; /* the same number */
    struct rlog_entry *send_entries; /* RLOG_INFLIGHT_ENTRIES */
    struct bytes header;
};

/* Where an event's entries come from, for carrying out its update. */
struct rlog_source {
    const struct raft_entry *raft_entries; /* the array that the event had */
    const struct rlog_entry *entries;      /* in the same order */
    bool is_stale;                         /* the message was of an older term (G1) */
    bool is_submit;
    bool is_synthetic;  /* no peer has sent the message, so none gets its answer */
    uint64_t rejecting; /* the peer whose rejection this is, or 0 */
};

/* ---- what the files offer each other ---- */

/* rlog.c */
void rlog_fatal(struct rlog *r, enum status reason, const char *what);
uint64_t rlog_random(struct rlog *r, uint64_t below);        /* 0..below-1 */
uint64_t rlog_term_of(const struct rlog *r, uint64_t index); /* log or snapshot, or 0 */
uint64_t rlog_last_term(const struct rlog *r);
bool rlog_is_leader(const struct rlog *r);
/* In the library's configuration; NULL: it is not. */
struct raft_server *rlog_server(const struct rlog *r, uint64_t id);
uint64_t rlog_known_leader(const struct rlog *r);
/* The row of a peer; a new one when it has none. */
struct rlog_peer *rlog_peer(struct rlog *r, uint64_t id);
struct rlog_peer *rlog_peer_find(struct rlog *r, uint64_t id); /* or NULL */
const struct rlog_peer *rlog_peer_find_const(const struct rlog *r, uint64_t id);

/* heap.c: the aborting heap, and a payload "allocation" of RLOG_NO_PAYLOAD_BYTES zeros
 * that frees to nothing. */
#define RLOG_NO_PAYLOAD_BYTES 8u
void rlog_heap_install(void);
void *rlog_heap_batch(void);

/* rlog_step.c */
void rlog_step(struct rlog *r, struct raft_event *event, const struct rlog_source *src);
int rlog_try_step(struct rlog *r,
                  struct raft_event *event,
                  const struct rlog_source *src); /* gives the library's code back */
void rlog_settle(struct rlog *r);
/* Tells the library that the change at index is committed; a second time is ignored. */
void
rlog_report_change(struct rlog *r, uint64_t index, const struct rlog_members *members);
/* The entry at index with a reference of its blob; false after rlog_fatal(). */
bool rlog_load_entry(struct rlog *r, uint64_t index, struct rlog_entry *ret_entry);
/* The state is that of a snapshot: its chain goes on from there. */
void rlog_applied_hash_reset(struct rlog *r, uint64_t index, uint64_t applied_hash);

/* rlog_store.c */
void rlog_store_entries(struct rlog *r,
                        uint64_t index,
                        const struct rlog_entry *entries,
                        uint32_t count);
void rlog_report_stored(struct rlog *r);
void rlog_request_sync(struct rlog *r);
void rlog_tick_sync(struct rlog *r);
/* What holds whenever a call ends, asserted: no more is synced than written, and no more
 * written than appended; no peer has confirmed more than it was sent. */
void rlog_check_marks(const struct rlog *r);

/* rlog_send.c */
void rlog_send_message(struct rlog *r,
                       const struct raft_message *m,
                       const struct rlog_source *src);
void rlog_send_frame(struct rlog *r,
                     uint64_t peer,
                     enum rlog_frame_kind kind,
                     const struct rlog_entry *entries,
                     uint32_t count);
void rlog_send_pending(struct rlog *r, struct rlog_peer *p);
void rlog_reset_cursors(struct rlog *r);
void rlog_send_heartbeat(struct rlog *r, struct rlog_peer *p);
void rlog_send_result(struct rlog *r, uint64_t peer, uint64_t last_log_index);

/* rlog_submit.c */
/* Asks all members for an answer now. */
void rlog_round(struct rlog *r, uint64_t now_ms);
void rlog_submit_barrier(struct rlog *r);
void rlog_tick_transfer(struct rlog *r);
/* The connected voter that would lead best, those with a good disk before others; 0:
 * none. wanted: that one only, if not 0. */
uint64_t rlog_choose_target(const struct rlog *r, uint64_t wanted);

/* rlog_disk_health.c */
void rlog_check_disk(struct rlog *r);
bool rlog_is_slow(const struct rlog *r);

/* rlog_elect.c */
void rlog_update_time(struct rlog *r, uint64_t now_ms);
void rlog_fire_timeout(struct rlog *r);
void rlog_tick_election(struct rlog *r);
uint64_t rlog_election_deadline(const struct rlog *r);
void rlog_fast_start(struct rlog *r, uint64_t wait_ms, uint32_t tries);
void rlog_fast_stop(struct rlog *r);
void rlog_fast_heard(struct rlog *r, uint64_t peer);
/* A pre-vote was asked from us, or refused to us. */
void rlog_fast_on_prevote(struct rlog *r);
void rlog_fast_refused(struct rlog *r);
void rlog_fast_boot(struct rlog *r); /* a peer's position came */

/* rlog_recovery.c */
/* Raises the term of a start that must; false after rlog_fatal(). */
bool rlog_raise_term(struct rlog *r, uint64_t *term, uint64_t *vote);
void rlog_recovery_begin(struct rlog *r);
bool rlog_recovery_may_stand(struct rlog *r);
bool rlog_recovery_may_vote(struct rlog *r, uint64_t last_term, uint64_t last_index);
/* It votes, gate closed, and has not heard of a leader for an election timeout. */
bool rlog_recovery_misses_leader(const struct rlog *r);
/* An AppendEntries of a leader came, of our term. */
void rlog_recovery_heard(struct rlog *r, uint64_t peer, uint64_t term);
void rlog_recovery_check(struct rlog *r);
void rlog_tick_recovery(struct rlog *r);
void rlog_recovery_position(struct rlog *r,
                            struct rlog_peer *p,
                            const struct rlog_position *position);
void rlog_send_position(struct rlog *r, uint64_t peer, bool is_reply);

/* rlog_snapshot.c */
void rlog_install_begin(struct rlog *r, struct raft_update *u);
void rlog_receive_offer(struct rlog *r,
                        uint64_t peer,
                        uint64_t term,
                        const struct rlog_snapshot_meta *meta);
void rlog_receive_chunk(struct rlog *r,
                        uint64_t peer,
                        const struct rlog_chunk *chunk,
                        struct blob *frame);

/* rlog_snapshot_send.c */
void rlog_offer_start(struct rlog *r, struct rlog_peer *p, uint64_t index);
void rlog_offer_stop(struct rlog *r, struct rlog_peer *p);
void rlog_offer_stop_all(struct rlog *r);
void rlog_offer_replied(struct rlog *r,
                        struct rlog_peer *p,
                        const struct rlog_snapshot_ack *ack);
void rlog_offer_resume(struct rlog *r, struct rlog_peer *p); /* the link is back */
void rlog_tick_offers(struct rlog *r);
uint64_t rlog_offer_deadline(const struct rlog *r);

#endif
