/* Declares the structures and functions that the files of the replicated log share.
 *
 *   rlog.c                opening, closing, time and status
 *   rlog_step.c           passes an event to the library, executes its update, applies entries
 *   rlog_receive.c        validates frames and converts them to events
 *   rlog_send.c           converts messages to frames, with a send cursor for each peer
 *   rlog_submit.c         commands, barriers, configuration changes and leadership transfer
 *   rlog_store.c          written, synced and stored positions, and fsync requests
 *   rlog_detect.c         the suspicion time, and the detection of a silent or deaf leader
 *   rlog_elect.c          timeouts and the fast election
 *   rlog_disk_health.c    full and slow disks, and the choice of a better leader
 *   rlog_recovery.c       the recovering state, and the leader's handling of it
 *   rlog_bootstrap.c      the first start, and the return of a node that lost its disk
 *   rlog_snapshot.c       local and incoming snapshots
 *   rlog_snapshot_send.c  outgoing snapshots
 *
 * A public function updates the time, passes events to the Raft library and ends with
 * rlog_settle(), which calls apply_cb and role_cb. For each event, the library returns
 * an update, which lists the data to store and the messages to send.
 *
 * Labels such as R1, G4 and GATE name the rules in docs/internals/raft.md. */
#ifndef HF_RAFT_INTERNAL_H
#define HF_RAFT_INTERNAL_H

#include "base/limits.h"
#include "raft/bootstrap.h"
#include "raft/entries.h"
#include "raft/members.h"
#include "raft/rlog_disk.h"
#include "raft/wire.h"

#include <raft.h>

_Static_assert(RAFT_VERSION_NUMBER == 2201, "review the workarounds in docs/internals/raft.md");

/* The simulator overrides the following limits with smaller values. */
#ifndef RLOG_INFLIGHT_ENTRIES
/* The Raft library's limit on unacknowledged entries per peer. */
#define RLOG_INFLIGHT_ENTRIES    128
/* The limit on unacknowledged bytes per peer. */
#define RLOG_PEER_WINDOW_BYTES   (8u << 20)
/* The limits on the number and total size of uncommitted entries. When either is
 * reached, rlog_submit() returns ST_AGAIN. The number is limited because the Raft
 * library frequently scans all uncommitted entries. */
#define RLOG_UNCOMMITTED_ENTRIES 4096
#define RLOG_UNCOMMITTED_BYTES   (64u << 20)
/* The maximum number of entries applied at a time. */
#define RLOG_APPLY_ENTRIES       4096
/* The maximum number of bytes applied at a time. It keeps an event loop iteration far
 * shorter than the election timeout. */
#define RLOG_APPLY_BYTES         (1u << 20)
#endif
/* The minimum number of entries that stay in the log although a snapshot covers them.
 * It exceeds RLOG_INFLIGHT_ENTRIES, so that the log still contains the last entry that
 * a peer with entries in flight has acknowledged, its match index (rule G4 in
 * docs/internals/raft.md). */
#define RLOG_TRAILING_ENTRIES        (2 * RLOG_INFLIGHT_ENTRIES)
/* The maximum number of entries that stay in the log although a snapshot covers them.
 * They must also fit in LIMIT_TRAILING_BYTES. Only needed_by_peers() can exceed both. */
#define RLOG_TRAILING_MAX            32768
/* The limit on the payloads of the last RLOG_TRAILING_ENTRIES entries while no disk is full (rule
 * PAD in docs/internals/raft.md). */
#define RLOG_PAD_BYTES               (16 * LIMIT_TRAILING_BYTES)
#define RLOG_SNAPSHOT_WINDOW         (4u * LIMIT_SNAPSHOT_CHUNK)
/* A standby may be far away, and no commit waits behind its chunks. */
#define RLOG_STANDBY_SNAPSHOT_WINDOW (4 * RLOG_SNAPSHOT_WINDOW)
#define RLOG_PEERS_MAX               16
/* The minimum interval between two RAFT_TIMEOUT events. It keeps an overdue timer of
 * the Raft library from firing continuously (rule G8 in docs/internals/raft.md). */
#define RLOG_TIMEOUT_PAUSE_MS        5
/* A frame is rejected if its term exceeds this node's term by more than this. No real
 * cluster gets so far ahead, and the limit prevents the term from overflowing. */
#define RLOG_TERM_AHEAD_MAX          (UINT64_C(1) << 32)

/* A snapshot that is being sent to a peer. */
struct rlog_outgoing {
    bool is_active;
    bool is_replied; /* True after the peer has replied with its starting offset. */
    /* True if the Raft library has requested a newer snapshot during this transfer. */
    bool is_superseded;
    uint64_t term; /* This node's term when the transfer started. */
    struct rlog_snapshot_meta meta;
    uint64_t next;  /* The offset of the next chunk to send. */
    uint64_t acked; /* The offset up to which the peer has written. */
    uint64_t progress_ms;
    uint64_t offered_ms;
};

/* The part of the log that a peer needs after a snapshot (rule RETAIN in docs/internals/raft.md). */
struct rlog_retention {
    /* The index of the peer's snapshot, and later its last acknowledged entry. 0 for none. */
    uint64_t index;
    uint64_t until_ms; /* The retention ends then, unless the peer makes progress. */
};

struct rlog_peer {
    uint64_t id; /* The node id, or 0 for a free slot. */
    bool is_connected;
    /* The leader's send cursor for this peer, which consists of three log indexes:
     * - `sent`: the entries up to here were passed to the transport.
     * - `want`: the Raft library considers the entries up to here as sent.
     * - `acked`: the peer has acknowledged the entries up to here. */
    uint64_t sent;
    uint64_t want;
    uint64_t acked;
    /* True if the peer has reported its disk health in this term, so that is_full and
     * is_slow are valid. */
    bool has_reported;
    bool is_full;
    bool is_slow;
    bool is_busy;
    uint64_t slow_at_ms; /* When the peer last reported a slow disk, or 0. */
    uint64_t busy_at_ms; /* When the peer last reported a busy disk, or 0. */
    /* An entry that the peer had stored at lag_since_ms and this leader has not, or 0. */
    uint64_t lag_index;
    uint64_t lag_since_ms;
    /* The sum of the long lags behind this peer since the local disk became busy. */
    uint64_t lag_ms;
    /* True if sent entries may have been lost. Sending then restarts at the index that
     * the Raft library gives in its next message. */
    bool must_rewind;
    uint64_t sent_ms; /* The time of the last AppendEntries frame. */
    uint64_t progress_ms;
    /* The send time of the newest AppendEntries to which the peer has replied. */
    uint64_t heard_ms;
    uint64_t margin_ms;  /* The margin of the peer's suspicion time, as it last reported. */
    uint64_t data_ms;    /* The time at which any data last arrived from the peer. */
    uint64_t data_index; /* The last index of this node's log at data_ms. */
    /* The peer's recovery state. */
    /* True if the peer has reported its position (its last term and index) since this
     * node started. */
    bool has_position;
    /* True if the peer's latest position or AppendEntries result on its current link says that
     * it is not in the recovering state. */
    bool has_recovered;
    /* If set, the next report from the peer that it is recovering from a crash makes
     * the leader forget which entries the peer has acknowledged (its match index). The
     * flag is set whenever the peer's link comes up. */
    bool must_reset_match;
    struct rlog_position position;
    struct rlog_outgoing out;
    struct rlog_retention retention;
    /* The index of the snapshot that the Raft library last requested for this peer, or 0 if the
     * peer has since been able to continue from the log. */
    uint64_t requested_index;
};

struct rlog_incoming {
    bool is_active;
    bool is_finishing;
    /* True if the snapshot is complete and waits for rlog_install_held(). */
    bool is_held;
    uint64_t peer;
    uint64_t term;
    struct rlog_snapshot_meta meta;
    /* The number of bytes of the snapshot that have been received and passed to the
     * disk. */
    uint64_t received;
    uint64_t written;
};

struct rlog_recovery {
    bool is_active;
    /* True if the recovery can end only when this node has caught up with a leader, and
     * not after a timeout (rule GATE_STRICT in docs/internals/raft.md). */
    bool is_strict;
    /* The log index up to which this node must catch up. Recovery ends when that entry
     * is committed and fsynced. The value is 0 until a leader has reported its last
     * index. */
    uint64_t target;
    uint64_t target_term; /* The term of the leader that reported `target`. */
    /* The end of the grace period: the time from which this node votes if no leader makes
     * contact. UINT64_MAX if there is no such time. */
    uint64_t deadline_ms;
    uint64_t heard_ms; /* The time of the last contact with a leader. */
    uint64_t reported_ms;
    /* This node's last log index at the time of its latest periodic report to the
     * peers. */
    uint64_t reported_index;
    uint64_t reported_term;
};

/* An election that starts without waiting for the election timeout, and lasts at most that long
 * (rlog_elect.c). */
struct rlog_fast_election {
    bool is_active;
    uint64_t began_ms;
    uint64_t next_ms; /* The time of the next attempt. */
    uint32_t tries_left;
    uint64_t term;        /* The term in which the fast election started. */
    uint64_t dead_leader; /* The leader whose process has ended, or 0. */
};

/* The time in which a candidate leaves the election to a better one. Hearing a leader resets it. */
struct rlog_yield {
    bool has_begun;
    uint64_t began_ms;
    uint64_t until_ms;
};

/* The timing of the real vote that follows a pre-vote. */
struct rlog_vote {
    uint64_t began_ms;   /* The time at which the last write of the term and vote began. */
    bool is_unmeasured;  /* True if the time has not advanced since that write. */
    bool is_refused;     /* True if a voter has refused this candidate in this term. */
    uint64_t backoff_ms; /* Grows with each vote that arrives too late. */
    uint64_t until_ms;   /* No election timeout fires before this time. */
};

/* Consecutive probes between which the leader has not heard from a quorum. */
struct rlog_probe_series {
    uint64_t first_ms; /* The arrival of the first probe, or 0 if there is no series. */
    uint64_t last_ms;
    uint64_t sent_ms;  /* The send time of the last probe, on the leader's clock. */
    uint64_t heard_ms; /* The rlog_probe.heard_ms of all these probes. */
    bool is_deaf;      /* True if the series has outlasted the suspicion time. */
};

struct rlog_detector {
    uint64_t check_ms;      /* The time of the next check in either role, or 0 for none. */
    uint64_t term;          /* The term of the leader that was heard last. */
    uint64_t term_began_ms; /* The time at which that leader was first heard. */
    uint64_t silent_since_ms;
    uint64_t frame_ms; /* The time at which the last complete heartbeat or probe arrived. */
    uint64_t margin_ms;
    uint64_t decayed_ms; /* The time at which the margin last decayed. */
    uint64_t warm_ms;    /* The end of the warm-up, or 0 before the first contact in any role. */
    struct rlog_probe_series probes;
};

enum rlog_transfer {
    RLOG_TRANSFER_NONE,
    /* The leader rejects new entries while it waits for the future leader to catch
     * up. */
    RLOG_TRANSFER_DRAINING,
    /* The future leader has been sent TimeoutNow, which makes it start an election. */
    RLOG_TRANSFER_SENT,
};

struct rlog {
    struct rlog_options options;
    struct rlog_callbacks callbacks;
    struct rlog_disk *disk;
    struct raft raft;
    uint64_t now_ms;
    uint64_t opened_ms;
    uint64_t opened_index;    /* The last index of the log at opened_ms. */
    uint64_t clock_offset_ms; /* The Raft library's time is now_ms plus this offset. */
    uint64_t random;
    struct history_id history;
    bool is_opening;
    bool is_started; /* True if the field `raft` is initialized. */
    bool is_stopped;
    bool is_settling;
    enum status open_status;

    /* The log. */
    struct rlog_entries log;
    uint64_t position; /* The number of records appended since the log was opened. */
    uint64_t written_position;
    uint64_t synced_position;
    /* The value that `position` had when the last fsync was requested. */
    uint64_t sync_requested_position;
    /* The time at which the entries that need no immediate fsync will be fsynced, or
     * UINT64_MAX if no such fsync is scheduled. */
    uint64_t sync_at_ms;
    /* The last index that was reported to the Raft library as stored locally. */
    uint64_t stored;
    uint64_t synced;
    /* The commit index. Unlike the Raft library's commit index, it never decreases
     * (rule G5 in docs/internals/raft.md). */
    uint64_t commit;
    uint64_t applied;
    uint64_t applied_hash;
    /* The index at which this node began to compute the applied hash, the running
     * checksum of the applied entries. No hash is known for lower indexes. */
    uint64_t applied_hash_from;
    /* The applied hash after each recently applied entry, accessed as
     * applied_hashes[index % RLOG_APPLIED_HASHES]. */
    uint64_t applied_hashes[RLOG_APPLIED_HASHES];
    /* The newest snapshot. Its index is 0 if there is none. */
    struct rlog_snapshot_meta snapshot;
    struct rlog_members members; /* The latest applied configuration. */
    uint64_t members_index;
    bool has_more_to_apply;
    bool is_apply_deferred; /* See rlog_defer_apply(). */

    /* The values that role_cb last reported. */
    enum rlog_role reported_role;
    uint64_t reported_term;
    uint64_t reported_leader;

    /* The send time in the leader's newest AppendEntries. This node echoes it in its
     * replies, so that the leader knows how recent their contact is. */
    uint64_t leader_timestamp_ms;
    uint64_t leader_heard_ms;
    uint64_t fired_ms; /* The time of the last RAFT_TIMEOUT event. */
    /* No election timeout fires before this time. It is set when this process resumes
     * after a suspension, so that frames from the peers can arrive first (rule LISTEN
     * in docs/internals/raft.md). */
    uint64_t listen_until_ms;
    /* The result of the last disk health check. */
    uint64_t health_checked_ms;
    /* The time since which the disk is full or slow, or 0. */
    uint64_t unhealthy_since_ms;
    uint64_t slow_until_ms;
    uint64_t slow_ms;
    uint64_t slow_since_ms;           /* When the disk last changed from healthy to slow. */
    uint64_t slow_reads_at_ms;        /* When the last run of slow reads ended, or 0. */
    uint64_t slow_operation_until_ms; /* Like slow_until_ms, but without runs of slow reads. */
    uint64_t busy_until_ms;
    uint64_t lag_term;     /* The last term in which this node was slow and a peer was faster. */
    uint64_t lag_retry_ms; /* Until then, the logs are not compared in later terms. */
    uint64_t free_bytes;
    bool is_full;
    bool is_log_full;      /* True if the disk module reports a full disk. */
    bool is_reported_full; /* The value from rlog_report_full(). */
    struct rlog_peer peers[RLOG_PEERS_MAX];
    uint64_t found_commit; /* See rlog_found.commit. */
    struct rlog_recovery recovery;
    struct rlog_bootstrap *bootstrap; /* NULL unless the node started blank. */
    struct rlog_fast_election fast;
    struct rlog_yield yield;
    struct rlog_vote vote;
    struct rlog_detector detector;
    enum rlog_transfer transfer;
    uint64_t transfer_target;
    uint64_t transfer_until_ms;
    /* The state of rlog_tick_stall(). The commit index has been stuck at stall_index since
     * stall_since_ms. */
    uint64_t stall_index;
    uint64_t stall_since_ms;
    uint64_t stall_retry_ms;

    /* Snapshots. */
    bool is_snapshotting; /* True while a local snapshot is in progress. */
    bool is_snapshot_finished;
    bool is_snapshot_waiting; /* True if it is finished, but its last entry is not stored yet. */
    struct rlog_snapshot_meta pending_snapshot;
    uint64_t retention_max_bytes; /* See rlog_limit_retention(). */
    uint64_t retention_max_entries;
    bool is_installing;
    /* True if a snapshot from the leader is installed on disk, but restore_cb has not
     * finished loading it into the application's state. */
    bool is_restoring;
    struct raft_configuration install_configuration;
    struct rlog_incoming incoming;
    /* How many more snapshot bytes the rate limit currently allows this node to send to
     * its peers. The value is negative if the last chunk exceeded that allowance. */
    int64_t credit_bytes;
    uint64_t credit_ms; /* The time at which credit_bytes was updated. */

    /* Scratch buffers. */
    struct rlog_entry *in_entries;   /* An array of RLOG_WIRE_ENTRIES_MAX. */
    struct raft_entry *raft_entries; /* An array of RLOG_WIRE_ENTRIES_MAX. */
    struct rlog_entry *send_entries; /* An array of RLOG_INFLIGHT_ENTRIES. */
    struct bytes header;
};

/* The context of an event that is passed to the Raft library. The library responds with
 * an update, which lists the data to store and the messages to send. Executing that
 * update needs this context. */
struct rlog_source {
    /* The entries in the event, in the Raft library's format. */
    const struct raft_entry *raft_entries;
    /* The entries of raft_entries as struct rlog_entry, with the blobs that contain
     * their payloads. */
    const struct rlog_entry *entries;
    /* True if the event is a message from an older term than this node's, or completes one. The reply
     * then acknowledges nothing (rules G1 and SNAPSHOT_ACK in docs/internals/raft.md). */
    bool is_stale;
    bool is_submit;
    /* True if the event is a message that this node made up on the leader's behalf (see
     * rlog_learn_commit()). The Raft library's reply to it is not sent. */
    bool is_synthetic;
    /* If the event is a rejected AppendEntries, the id of the peer that rejected it.
     * Otherwise 0. */
    uint64_t rejecting;
};

/* ---- rlog.c ---- */

/* Stops the log permanently and calls fatal_cb, or makes rlog_open() fail. Only the
 * first failure is reported. */
void rlog_fatal(struct rlog *r, enum status reason, const char *what);

/* Returns a deterministic pseudorandom number that is less than `below`. */
uint64_t rlog_random(struct rlog *r, uint64_t below);

/* Returns the term of an entry in the log or of the snapshot's last entry, and 0 for
 * other indexes. */
uint64_t rlog_term_of(const struct rlog *r, uint64_t index);

/* Returns the term of the last entry, or 0 if there is none. */
uint64_t rlog_last_term(const struct rlog *r);

/* Returns true if the Raft library is in the leader state. */
bool rlog_is_leader(const struct rlog *r);
/* Returns a server from the Raft library's newest configuration, or NULL. */
struct raft_server *rlog_server(const struct rlog *r, uint64_t id);

/* Returns true if the newest configuration has this member, and gives it no vote. */
static inline bool
rlog_lacks_vote(const struct rlog *r, uint64_t id)
{
    const struct raft_server *server = rlog_server(r, id);
    return server != NULL && server->role != RAFT_VOTER;
}

/* Returns the id of the current leader, or 0 if it is unknown. */
uint64_t rlog_known_leader(const struct rlog *r);
/* Returns the state of a peer, and creates it if necessary. */
struct rlog_peer *rlog_peer(struct rlog *r, uint64_t id);

/* Returns the state of a peer, or NULL. */
struct rlog_peer *rlog_peer_find(struct rlog *r, uint64_t id);

/* Returns the read-only state of a peer, or NULL. */
const struct rlog_peer *rlog_peer_find_const(const struct rlog *r, uint64_t id);

/* The size of the placeholder that the Raft library receives for an absent payload. */
#define RLOG_NO_PAYLOAD_BYTES 8u

/* Installs the allocator of heap.c in the Raft library. Repeated calls have no
 * effect. */
void rlog_heap_install(void);

/* Returns a pointer to RLOG_NO_PAYLOAD_BYTES zeros that the Raft library can free
 * without effect. */
void *rlog_heap_batch(void);

/* Passes an event to the Raft library and executes the resulting update: stores its
 * data and sends its messages. An error from the library is fatal. src may be NULL. */
void rlog_step(struct rlog *r, struct raft_event *event, const struct rlog_source *src);

/* Works like rlog_step(), but returns the Raft library's error code instead of
 * stopping. */
int rlog_try_step(struct rlog *r, struct raft_event *event, const struct rlog_source *src);

/* Does the work that must follow each public rlog function. It reports role changes,
 * applies committed entries, advances a recovery or leadership transfer, and requests
 * fsyncs. A nested call, from inside a callback, has no effect. */
void rlog_settle(struct rlog *r);
/* Reports to the Raft library that the configuration at index is committed. A repeated
 * report is ignored. */
void rlog_report_change(struct rlog *r, uint64_t index, const struct rlog_members *members);
/* Returns an entry from the cache or the disk. The caller owns a reference to its blob.
 * On failure, calls rlog_fatal() and returns false. */
bool rlog_load_entry(struct rlog *r, uint64_t index, struct rlog_entry *ret_entry);
/* Restarts the applied hash, the running checksum of the applied entries, from the
 * value that the snapshot at `index` contains. */
void rlog_applied_hash_reset(struct rlog *r, uint64_t index, uint64_t applied_hash);

/* Appends entries to the log and the disk, replacing any existing entries from index
 * on. */
void rlog_store_entries(struct rlog *r,
                        uint64_t index,
                        const struct rlog_entry *entries,
                        uint32_t count);

/* Requests an fsync if a new entry needs one or the node is recovering. */
void rlog_request_sync(struct rlog *r);

/* Requests the delayed fsync of the entries that needed no immediate one, if it is due
 * (rlog_options.sync_ms). */
void rlog_tick_sync(struct rlog *r);
/* Asserts that the record counts are consistent: no more records are synced than
 * written, and no more are written than appended. Also asserts that no peer has
 * acknowledged more entries than were sent to it. */
void rlog_check_positions(const struct rlog *r);

/* Sends a message that the Raft library emitted, after correcting the fields that the
 * library gets wrong (rules G1 and G10 in docs/internals/raft.md). */
void rlog_send_message(struct rlog *r, const struct raft_message *m, const struct rlog_source *src);

/* Sends a frame that consists of r->header and the payloads of entries. */
void rlog_send_frame(struct rlog *r,
                     uint64_t peer,
                     enum rlog_frame_kind kind,
                     const struct rlog_entry *entries,
                     uint32_t count);

/* Sends a peer the entries that are waiting to be sent to it, as far as its limit on
 * unacknowledged bytes allows (rule R6 in docs/internals/raft.md). */
void rlog_send_pending(struct rlog *r, struct rlog_peer *p);

/* Makes this node forget, for every peer, which entries were sent and acknowledged, and
 * which disk health the peer reported. Called when this node's role changes (rule R5 in
 * docs/internals/raft.md). */
void rlog_reset_cursors(struct rlog *r);

/* Sends the peer a heartbeat, which is an AppendEntries without entries. Its previous
 * index is the last entry that was actually sent to that peer. */
void rlog_send_heartbeat(struct rlog *r, struct rlog_peer *p);

/* Sends an AppendEntries result that acknowledges last_log_index, without involving the
 * Raft library. */
void rlog_send_result(struct rlog *r, uint64_t peer, uint64_t last_log_index);

/* Sends a heartbeat to all other members if this node is the leader. */
void rlog_send_heartbeats(struct rlog *r);

/* Appends a barrier, the empty entry that starts a leader's term (rule G2 in
 * docs/internals/raft.md). */
void rlog_submit_barrier(struct rlog *r);

/* Makes a leader append barriers while the entries that every snapshot leaves in the log are too
 * large (rule PAD in docs/internals/raft.md). */
void rlog_pad(struct rlog *r);

/* Advances a leadership transfer, or ends it after its timeout. */
void rlog_tick_transfer(struct rlog *r);
/* Starts a leadership transfer if this leader cannot commit although a follower might (rule STALLED
 * in docs/internals/raft.md). */
void rlog_tick_stall(struct rlog *r);
/* Returns the connected voter that is best suited to lead, or 0 if there is none. It
 * prefers a voter that is not silent, then one that is not recovering, then a healthy disk, and then
 * the highest match index. If `wanted` is not 0, only the node with that id is considered. */
uint64_t rlog_choose_target(const struct rlog *r, uint64_t wanted);

/* Returns true if the peer has not replied to this leader for an election timeout. */
bool rlog_is_silent(const struct rlog *r, const struct rlog_peer *p);

/* Polls the health of the local disk, at most once per millisecond. */
void rlog_check_disk(struct rlog *r);

/* Returns true if the local disk is slow or was slow recently. */
bool rlog_is_slow(const struct rlog *r);

/* Returns true if this leader has no reason to think that the peer's disk is full or slow. */
bool rlog_has_healthy_disk(const struct rlog *r, const struct rlog_peer *p);

/* Returns a leader's rlog_status.majority_heard_ms. */
uint64_t rlog_majority_heard(const struct rlog *r);

/* Records a frame from the leader of the current term or a newer one. Returns false if
 * the frame must be dropped, because that leader cannot hear its followers. */
bool rlog_detect_heard(struct rlog *r, uint64_t leader, uint64_t term, uint64_t timestamp_ms);

/* Records that a peer has replied to the frame that this leader sent at timestamp_ms. */
void rlog_detect_replied(struct rlog *r, struct rlog_peer *p, uint64_t timestamp_ms);

/* Tells the Raft library that this leader is in contact with a peer, and acknowledges nothing. */
void rlog_feed_contact(struct rlog *r, uint64_t peer);

/* Handles a probe or its reply. Returns ST_INVALID if the frame is malformed. */
enum status rlog_receive_probe(struct rlog *r, uint64_t peer, struct slice body);

/* Makes a follower suspect a silent leader, and a leader probe an overdue quorum. */
void rlog_tick_detector(struct rlog *r);

/* Records that this node has just written its term and vote. */
void rlog_vote_stored(struct rlog *r);

/* Fires the fast election or the Raft library's timer if it is due. */
void rlog_tick_election(struct rlog *r);

/* Returns the time at which rlog_tick_election() must next run. */
uint64_t rlog_election_deadline(const struct rlog *r);

/* Compares two logs by the term and index of their last entries. Returns a positive number if the
 * log a is more recent, a negative number if b is, and otherwise 0. */
int rlog_compare_logs(uint64_t a_term, uint64_t a_index, uint64_t b_term, uint64_t b_index);

/* Starts a fast election (rlog_elect.c) because this follower suspects its leader, unless one is in
 * progress. */
void rlog_fast_on_suspicion(struct rlog *r);

/* Ends the fast election and the timing of the vote, because this node has become the leader. */
void rlog_election_won(struct rlog *r);

/* Returns true if this candidate must ignore the pre-votes that it is granted, because it leaves the
 * election to a better candidate. */
bool rlog_is_yielding(const struct rlog *r);

/* Cancels the fast election if an AppendEntries from peer shows that a leader is
 * alive. */
void rlog_fast_heard(struct rlog *r, uint64_t peer);
/* Reacts to a pre-vote request, which shows that another node has lost contact with the
 * leader. If this node has not heard from the leader recently either, it starts an
 * election without waiting for its own timeout. If this node is campaigning too, the
 * worse candidate yields. */
void rlog_fast_on_prevote(struct rlog *r, const struct raft_request_vote *request);

/* Schedules a quick retry after this candidate was refused, or lengthens the next
 * election if a vote has arrived too late. */
void rlog_fast_on_result(struct rlog *r, const struct raft_request_vote_result *result);

/* Starts an election without waiting for the timeout, when the cluster starts or regains its
 * majority. It does so only if this node has the most up-to-date log among the connected voters. */
void rlog_fast_boot(struct rlog *r);

/* If this node is the sole voter, increments *term at startup, clears *vote and writes
 * both durably (rule ALONE in docs/internals/raft.md). On failure, calls rlog_fatal()
 * and returns false. */
bool rlog_raise_term(struct rlog *r, uint64_t *term, uint64_t *vote);

/* Enters the recovering state, in which the node neither votes nor campaigns because it
 * may have lost entries (rule GATE in docs/internals/raft.md). */
void rlog_recovery_begin(struct rlog *r);

/* Returns true if the recovery rules let this node become a candidate. */
bool rlog_recovery_may_campaign(struct rlog *r);

/* Returns true if the recovery rules let this node vote for a candidate with this last
 * entry. */
bool rlog_recovery_may_vote(struct rlog *r, uint64_t last_term, uint64_t last_index);
/* Reports that this node has voted for a candidate with this last entry, which may be itself. If only
 * the end of the grace period has allowed that vote, it is recorded and ends the recovery. */
void rlog_recovery_voted(struct rlog *r, uint64_t last_term, uint64_t last_index);
/* Returns true if this node is recovering and has had no contact with a leader for an
 * election timeout. */
bool rlog_recovery_misses_leader(const struct rlog *r);
/* Records that a recovering node has received an AppendEntries from the current leader.
 * This restarts the grace period, after which the node would stop waiting for a leader.
 * It also sets the index up to which the node must catch up. */
void rlog_recovery_heard(struct rlog *r, uint64_t peer, uint64_t term);

/* Ends the recovery if the entries up to r->recovery.target are committed and
 * synced. */
void rlog_recovery_check(struct rlog *r);

/* Ends the recovery if no leader has made contact for the grace period. Until then,
 * periodically sends this node's last term and index to its peers. */
void rlog_tick_recovery(struct rlog *r);

/* Returns the time at which rlog_tick_recovery() has work, or UINT64_MAX. */
uint64_t rlog_recovery_deadline(const struct rlog *r);

/* Records a peer's report of its last log term and index. If the peer may have lost
 * entries, the leader forgets which entries it had acknowledged (rule LOST_TAIL in
 * docs/internals/raft.md). If the peer is recovering, this node replies with its own
 * last term and index. */
void
rlog_recovery_position(struct rlog *r, struct rlog_peer *p, const struct rlog_position *position);

/* Sends this node's last term, last index and recovery state to a peer. */
void rlog_send_position(struct rlog *r, uint64_t peer, bool is_reply);

/* Starts to install the complete incoming snapshot, as the Raft library's update
 * requests. */
void rlog_install_begin(struct rlog *r, struct raft_update *u);

/* Discards the snapshot that is arriving from the leader or is held back, if there is
 * one. */
void rlog_drop_incoming(struct rlog *r);

/* Lets the disk complete a finished local snapshot if all entries that it covers are stored. */
void rlog_snapshot_check_stored(struct rlog *r);

/* Starts or resumes the receipt of a snapshot that the leader offers. */
void rlog_receive_offer(struct rlog *r,
                        uint64_t peer,
                        uint64_t term,
                        const struct rlog_snapshot_meta *meta);

/* Passes a snapshot chunk to the disk. frame is borrowed. */
void rlog_receive_chunk(struct rlog *r,
                        uint64_t peer,
                        const struct rlog_chunk *chunk,
                        struct blob *frame);

/* Offers the snapshot with the given index to a peer, unless a transfer to that peer is
 * already making progress (rule G12 in docs/internals/raft.md). */
void rlog_offer_start(struct rlog *r, struct rlog_peer *p, uint64_t index);

/* Ends the snapshot transfer to a peer, if there is one. */
void rlog_offer_stop(struct rlog *r, struct rlog_peer *p);

/* Ends all outgoing snapshot transfers. */
void rlog_offer_stop_all(struct rlog *r);

/* Handles a snapshot acknowledgement and sends further chunks. */
void rlog_offer_replied(struct rlog *r, struct rlog_peer *p, const struct rlog_snapshot_ack *ack);

/* Returns the first entry that the log should retain for a peer that catches up from a snapshot.
 * Returns 0 if there is none, or if the peer is silent or has stopped making progress. */
uint64_t rlog_retention_index(const struct rlog *r, const struct rlog_peer *p);

/* Records that p->acked has advanced. */
void rlog_retention_acked(struct rlog *r, struct rlog_peer *p);

/* Offers the snapshot to a peer again after a reconnect, if a transfer to that peer is
 * in progress. The peer replies with the offset at which to continue. */
void rlog_offer_resume(struct rlog *r, struct rlog_peer *p);

/* Continues the snapshot transfers to all peers. It sends the chunks that the rate
 * limit allows, and offers the snapshot again to any peer whose transfer has
 * stalled. */
void rlog_tick_offers(struct rlog *r);

/* Returns the time at which rlog_tick_offers() must next run, or UINT64_MAX. */
uint64_t rlog_offer_deadline(const struct rlog *r);

#endif
