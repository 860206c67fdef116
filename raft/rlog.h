/* Provides one node's copy of the replicated log.
 *
 * The leader submits entries, which are opaque bytes. Every node receives each
 * committed entry exactly once and in order. An entry counts as stored once it is
 * written to the log file. If its is_sync flag is set, it counts as stored only after
 * an fsync.
 *
 * The Raft library (cowsql/raft) implements elections and commitment.
 * docs/internals/raft.md lists the rules for using it correctly, and comments refer to
 * those rules by labels such as R1, G4 and GATE.
 *
 * The log uses no clock, socket, file or thread directly. The caller passes the
 * monotonic time in milliseconds and sends frames through a callback. Storage is a
 * struct rlog_disk, which raft/disk and the simulator implement.
 *
 * Core thread only. Callbacks run inside the functions below and must not call the same
 * rlog, unless their comments allow it. */
#ifndef HF_RAFT_RLOG_H
#define HF_RAFT_RLOG_H

#include "base/blob.h"
#include "base/history_id.h"

struct rlog;
struct rlog_disk; /* Defined in raft/rlog_disk.h. */

/* ---- Entries ---- */

enum rlog_type {
    RLOG_COMMAND = 1, /* An entry with the caller's payload. */
    RLOG_BARRIER = 2, /* An empty entry, such as the first of a leader's term. */
    RLOG_CHANGE = 3,  /* A configuration change. */
};

/* A log entry, whose payload is the range [offset, offset + size) of blob. Code that
 * retains an entry must hold a reference to blob. */
struct rlog_entry {
    uint64_t index;
    uint64_t term;
    enum rlog_type type;
    bool is_sync;
    uint32_t crc;      /* The CRC-32C of the payload. */
    struct blob *blob; /* NULL if size is 0. */
    uint32_t offset;
    uint32_t size;
};

/* Returns the payload of an entry, which is borrowed from its blob. */
static inline struct slice
rlog_payload(const struct rlog_entry *e)
{
    return e->size == 0 ? slice_of("", 0) : slice_of(e->blob->data + e->offset, e->size);
}

/* An outgoing frame. Its body consists of the bytes in `header`, followed by the
 * payloads of the `count` entries. send_cb borrows the frame and must take references
 * to any payloads that it retains. */
struct rlog_frame {
    uint8_t kind; /* An enum rlog_frame_kind (raft/wire.h), from 1 to 31. */
    struct slice header;
    const struct rlog_entry *entries;
    uint32_t count;
};

/* ---- Opening and closing ---- */

enum rlog_role {
    RLOG_FOLLOWER,
    RLOG_CANDIDATE,
    RLOG_LEADER,
    /* The log has stopped permanently after a fatal error (see fatal_cb). */
    RLOG_STOPPED,
};

struct rlog_callbacks {
    /* Sends a frame to a peer. It may drop frames, but must not reorder or truncate
     * them. */
    void (*send_cb)(void *ctx, uint64_t peer, const struct rlog_frame *frame);
    /* Applies a committed entry. It is called once for each index in order, including
     * barriers and configuration changes. It may call rlog_submit(). */
    void (*apply_cb)(void *ctx, const struct rlog_entry *entry);
    /* Reports a change of this node's role, the term or the leader. `leader` is the
     * leader's node id, or 0 if it is unknown. If this node has become the leader, it
     * can submit entries from now on. The callback itself is allowed to call
     * rlog_submit(). */
    void (*role_cb)(void *ctx, enum rlog_role role, uint64_t term, uint64_t leader);
    /* Replaces the caller's state with a snapshot, which the callback reads with
     * rlog_snapshot_read(). It is called at startup and after a snapshot was received
     * from the leader. In the second case, it may return ST_AGAIN to finish later. No
     * entry is then applied until the caller calls rlog_restored(). */
    enum status (*restore_cb)(void *ctx, uint64_t index, uint64_t term);
    /* Passes the next bytes of a snapshot that is arriving from the leader. An offset
     * of 0 starts a new snapshot. The bytes are borrowed, and the snapshot as a whole is
     * not verified yet. This callback may be NULL. */
    void (*incoming_cb)(void *ctx, uint64_t offset, struct slice bytes);
    /* Reports that the leader's snapshot at `index` has arrived completely and is
     * verified. If the callback returns true, the log postpones the installation until
     * the caller calls rlog_install_held() (rule KEEP_COPY in docs/internals/raft.md).
     * The callback may call rlog_get_status(). It may be NULL. */
    bool (*hold_cb)(void *ctx, uint64_t index);
    /* Reports that this leader is about to transfer its leadership to `target` because it cannot
     * commit (rule STALLED in docs/internals/raft.md). The callback must not call the log. It may
     * be NULL. */
    void (*stalled_cb)(void *ctx, uint64_t target);
    /* Reports that the node has stored its history id, as in rlog_set_history_id(). The callback may
     * call rlog_history_id(). It may be NULL. */
    void (*history_cb)(void *ctx, bool must_reopen);
    /* Reports a fatal error, after which the caller must stop the node. ST_CONFLICT
     * means that locally committed entries contradict the leader's log. ST_CORRUPT
     * means that stored data is corrupt. All other disk errors are also fatal. */
    void (*fatal_cb)(void *ctx, enum status reason, const char *what);
    void *ctx;
};

struct rlog_options {
    uint64_t id;
    uint64_t election_ms;  /* The election timeout, 1000 by default. */
    uint64_t heartbeat_ms; /* The heartbeat interval, 100 by default. */
    /* The maximum delay in milliseconds before an fsync is requested for entries whose
     * is_sync flag is not set. The default is 50. */
    uint64_t sync_ms;
    /* A node that is recovering from a machine crash does not vote. It resumes
     * voting after this many milliseconds without contact with a leader. The default
     * is 30000. */
    uint64_t grace_ms;
    uint64_t seed; /* The random seed for election timeouts and the times of snapshots. */
    /* True if the machine has crashed since the last clean stop. The node may have lost
     * acknowledged entries, so it starts in the recovering state, in which it neither
     * votes nor campaigns. */
    bool is_crashed;
    /* True if the node's corrupt log was moved to a quarantine directory. The node
     * then does not vote until it has caught up with a leader (rule GATE_STRICT in
     * docs/internals/raft.md). Its log may be empty although its stored term is not
     * 0. */
    bool is_rejoining;
    /* The members with which this node may create a new cluster. Only a node that has
     * neither a log nor a term needs them (raft/bootstrap.h). rlog_open() therefore
     * reads this field only if is_rejoining is set and the stored term is 0. Otherwise
     * it may be NULL. */
    const struct rlog_members *initial_members;
    /* True if the caller knows that this node has been part of a cluster. If the node is blank, it
     * then rejoins a cluster, but never creates one (rule FOUND). */
    bool was_member;
};

/* Opens the log from the term, vote, snapshot and entries in disk->found
 * (raft/rlog_disk.h). Borrows `disk` until rlog_close().
 *
 * If there is a snapshot, this function calls restore_cb, and sets *ret_rlog first so
 * that the callback can use it. No other callback runs until rlog_tick(), which the
 * caller must call immediately afterwards.
 *
 * The first rlog_open() in a process also installs the Raft library's allocator, which
 * aborts when memory is exhausted.
 *
 * Returns ST_CORRUPT for inconsistent data, or an error of the disk or restore_cb.
 * Nothing remains allocated after a failure. */
enum status rlog_open(const struct rlog_options *options,
                      struct rlog_disk *disk,
                      const struct rlog_callbacks *callbacks,
                      uint64_t now_ms,
                      struct rlog **ret_rlog) MUST_USE;

/* Frees r, which may be NULL. Does not close the disk. */
void rlog_close(struct rlog *r);

/* ---- Time and peers ---- */

/* Runs the timers that are due and continues to apply committed entries. */
void rlog_tick(struct rlog *r, uint64_t now_ms);

/* Postpones further calls of apply_cb until the next rlog_tick(), unless the waiting entries would
 * overfill the cache. apply_cb may call it. */
void rlog_defer_apply(struct rlog *r);

/* Returns the absolute time in milliseconds at which rlog_tick() must next be called,
 * or UINT64_MAX if the log has stopped. */
uint64_t rlog_deadline(const struct rlog *r);

/* Handles a frame from an authenticated peer. Borrows frame and takes references for
 * the entries that it retains. Returns ST_INVALID for a malformed frame, which has no
 * effect, and the caller must then close the link. Returns ST_CLOSED if the log has
 * stopped. */
enum status rlog_receive(
    struct rlog *r, uint64_t peer, uint8_t kind, struct blob *frame, uint64_t now_ms) MUST_USE;
/* A leader's commit index that reached this node outside Raft, in a frame that carries
 * the leader's replies to this node's clients. */
struct rlog_commit {
    uint64_t leader;
    uint64_t term;
    uint64_t index;
};
/* Advances a follower's commit index to commit->index without waiting for the next
 * AppendEntries, and applies the committed entries that the follower has stored. Sends
 * nothing. Has no effect unless this node follows commit->leader in commit->term. */
void rlog_learn_commit(struct rlog *r, const struct rlog_commit *commit, uint64_t now_ms);
/* Reports that the link to a peer is up. */
void rlog_peer_up(struct rlog *r, uint64_t peer, uint64_t now_ms);

/* Reports that the link to a peer is down. Pass was_refused as true if the peer's port
 * refused a new connection, which means that its process is gone. If that peer was the
 * leader, this node then starts an election without waiting for the timeout. */
void rlog_peer_down(struct rlog *r, uint64_t peer, bool was_refused, uint64_t now_ms);

/* ---- Leader ---- */

/* Appends a command entry and returns its index in ret_index. Takes ownership of
 * payload, also on failure.
 *
 * Returns ST_NOTLEADER if this node is not the leader or is transferring leadership,
 * and ST_RANGE if payload exceeds LIMIT_ENTRY_BYTES. Returns ST_AGAIN if too many
 * entries are uncommitted, and the caller can retry after the next commit. */
enum status
rlog_submit(struct rlog *r, struct blob *payload, bool is_sync, uint64_t *ret_index) MUST_USE;

/* Starts a leadership transfer to target, or to the best voter if target is 0.
 * rlog_submit() returns ST_NOTLEADER until the transfer completes or times out. Returns
 * the errors of rlog_can_transfer(). */
enum status rlog_transfer(struct rlog *r, uint64_t target, uint64_t now_ms) MUST_USE;
/* Checks whether a leadership transfer could start. Returns ST_NOTLEADER, ST_AGAIN if a
 * transfer is in progress, or ST_NOTFOUND if no suitable voter is connected. */
enum status rlog_can_transfer(struct rlog *r, uint64_t target) MUST_USE;
/* Returns a voter that should replace this leader because the local disk is full or
 * slow. That voter is connected, has a healthy disk and has all committed entries.
 * Returns 0 if the local disk is healthy or no voter qualifies. If `wanted` is not 0,
 * only that voter is considered. */
uint64_t rlog_better_leader(const struct rlog *r, uint64_t wanted);

/* ---- Members ---- */

#define RLOG_MEMBERS_MAX 9
struct rlog_member {
    uint64_t id;
    bool is_voter;
    char address[128]; /* The host:port of the member's cluster listener. */
};

struct rlog_members {
    uint32_t count;
    struct rlog_member members[RLOG_MEMBERS_MAX];
};

/* Copies the latest applied configuration to ret_members. */
void rlog_get_members(const struct rlog *r, struct rlog_members *ret_members);

/* Returns the index of the latest applied configuration, or 0 if there is none yet. */
uint64_t rlog_members_committed(const struct rlog *r);
/* Copies the newest configuration, committed or not, to ret_members. These are the
 * nodes to which this node must keep links. Returns the configuration's log index, or 0
 * if a joining node has none yet. */
uint64_t rlog_newest_members(const struct rlog *r, struct rlog_members *ret_members);
/* Returns true if the newest configuration gives the node a vote. */
bool rlog_is_voter(const struct rlog *r, uint64_t id);
/* Returns true if the newest configuration lists this node without a vote. */
bool rlog_is_standby(const struct rlog *r);
/* Returns a value that changes whenever the newest configuration changes. */
uint64_t rlog_members_generation(const struct rlog *r);
/* Reads the newest configuration, committed or not, from disk->found. Returns
 * ST_NOTFOUND if there is none, or the error of reading or decoding it. */
enum status rlog_found_members(const struct rlog_disk *disk,
                               struct rlog_members *ret_members) MUST_USE;

/* Proposes a configuration and returns its index in ret_index. It may differ from the
 * current one by any number of standbys and at most one voter.
 *
 * Returns ST_NOTLEADER like rlog_submit(), and ST_INVALID for an illegal change.
 * Returns ST_AGAIN if no entry of this term is committed or another change is
 * uncommitted. */
enum status rlog_change_members(struct rlog *r,
                                const struct rlog_members *members,
                                uint64_t *ret_index) MUST_USE;

/* Returns true if the node has only the initial data from `holdfastctl data init`,
 * which is entry 1 in term 1.
 * If restored_index is not 0, the initial data is a restored snapshot with that index. */
bool rlog_is_new(const struct rlog *r, uint64_t restored_index);

/* Returns the node's history id, which is not set at first. */
struct history_id rlog_history_id(const struct rlog *r);
/* Durably stores the history id of a node that has none, and calls history_cb. If must_rejoin is
 * true, the log also stops, and must be opened again under rule GATE_STRICT in
 * docs/internals/raft.md. Returns false if the log has stopped. apply_cb may call it. */
bool rlog_set_history_id(struct rlog *r, struct history_id id, bool must_rejoin);

/* ---- Snapshots ---- */

/* Starts a local snapshot at the last applied entry, whose index ret_index receives.
 * The caller writes its state at exactly that index and then finishes or cancels the
 * snapshot.
 *
 * Returns ST_AGAIN if a snapshot is being written or installed, or if no entry
 * has been applied. Returns ST_EXISTS if a snapshot at this index exists. */
enum status rlog_snapshot_begin(struct rlog *r, uint64_t *ret_index) MUST_USE;

/* Appends a chunk to the local snapshot, or discards it if the snapshot was cancelled.
 * Takes ownership of chunk. */
void rlog_snapshot_write(struct rlog *r, struct blob *chunk);

/* Completes the local snapshot as soon as its last entry is stored. The log is trimmed when
 * the disk reports that the snapshot is durable. */
void rlog_snapshot_finish(struct rlog *r);

/* Limits the entries that later snapshots leave in the log for a peer that catches up from an old
 * snapshot (rule RETAIN in docs/internals/raft.md). Both limits are 0 at first. */
void rlog_limit_retention(struct rlog *r, uint64_t max_bytes, uint64_t max_entries);

/* Discards the local snapshot, if one is in progress. */
void rlog_snapshot_cancel(struct rlog *r);

/* Returns true from the start of a local snapshot until it is stored, fails or is
 * cancelled. */
bool rlog_snapshot_is_running(const struct rlog *r);
/* Returns the snapshot bytes that are waiting for the disk, so that the caller can
 * throttle its writes. */
uint64_t rlog_snapshot_backlog_bytes(const struct rlog *r);

/* Reads at most max bytes of the current snapshot at offset, during or after
 * restore_cb. The caller owns ret_chunk, which is empty at the end. Returns
 * ST_NOTFOUND, ST_CORRUPT or ST_IO on failure. */
enum status
rlog_snapshot_read(struct rlog *r, uint64_t offset, size_t max, struct blob **ret_chunk) MUST_USE;

/* Returns the size of the current snapshot in bytes. */
uint64_t rlog_snapshot_bytes(const struct rlog *r);
/* Reports the result of a restore for which restore_cb returned ST_AGAIN. An error is
 * fatal. */
void rlog_restored(struct rlog *r, enum status st, uint64_t now_ms);

/* Returns true while the installation of a snapshot from the leader is postponed (see
 * hold_cb). Storing a new entry or receiving the offer of another snapshot discards the
 * postponed snapshot. */
bool rlog_is_holding(const struct rlog *r);

/* Installs the snapshot that the log holds back, or discards it if its sender's term is
 * over. Call it only while rlog_is_holding() is true. */
void rlog_install_held(struct rlog *r, uint64_t now_ms);

/* Reads an entry of the log that is not applied yet, whether or not it is committed. The caller
 * owns a reference to its blob, which may be NULL. Returns false if a fatal read error has stopped
 * the log. */
bool rlog_read_unapplied(struct rlog *r, uint64_t index, struct rlog_entry *ret_entry) MUST_USE;

/* Commits this node's log up to `index` and starts to apply it. The caller must have proof that the
 * held snapshot includes this node's entry at that index (rule KEEP_COPY in
 * docs/internals/raft.md). Call it only while rlog_is_holding() is true, and not on a leader. */
void rlog_commit_held(struct rlog *r, uint64_t index, uint64_t now_ms);

/* ---- Disk space and health ---- */

/* Returns the size in bytes of the log entries after the newest snapshot, including
 * RLOG_ENTRY_OVERHEAD for each entry. */
uint64_t rlog_log_bytes(const struct rlog *r);
/* Returns the number of log entries after the newest snapshot. */
uint64_t rlog_log_entries(const struct rlog *r);

/* Returns the size of all retained entries, including those that the snapshot
 * covers. */
uint64_t rlog_retained_bytes(const struct rlog *r);

/* Returns the size of the retained entries after `index`, which may have any value. */
uint64_t rlog_bytes_after(const struct rlog *r, uint64_t index);

/* Returns the free space of this node's disk at the last check, or 0 before the first one. */
uint64_t rlog_free_bytes(const struct rlog *r);

/* Returns true if this node's disk is full. */
bool rlog_is_full(const struct rlog *r);
/* Returns the duration of a recent file operation that took at least a second, or 0 if
 * there was none. */
uint64_t rlog_slow_ms(const struct rlog *r);
/* Marks this node's disk as slow if busy_ms, the duration of a file operation, is at least
 * a second. A leader with a slow disk may be replaced (see
 * rlog_better_leader()). */
void rlog_report_slow(struct rlog *r, uint64_t busy_ms);
/* Marks this node's disk as slow unless run_ms, the result of io_watch_take_run(), is 0. */
void rlog_report_slow_reads(struct rlog *r, uint64_t run_ms);
/* Sets whether this node's disk counts as full because of files that the caller keeps
 * outside the log. The setting lasts until the next call. */
void rlog_report_full(struct rlog *r, bool is_full);
/* Returns true if enough voters have disk space for the leader to let the log grow. The
 * leader knows this because followers report a full disk in every AppendEntries result.
 *
 * Returns false if a voter's disk is full and the connected voters with free space are
 * not a majority. The caller should then submit only entries that free space. */
bool rlog_has_capacity(const struct rlog *r);

/* ---- Status ---- */

struct rlog_peer_status {
    uint64_t id;
    bool is_voter;
    bool is_connected;
    bool is_full; /* Leader only. True if the peer reports a full disk. */
    bool is_slow;
    /* True if the peer may be recovering from a crash, and so may be unable to vote. It
     * is true until the peer reports otherwise on its current link. */
    bool is_recovering;
    /* Leader only. The last index that the peer is known to have stored. */
    uint64_t match_index;
    /* Leader only. The send time of the newest AppendEntries to which the peer has
     * replied. */
    uint64_t last_heard_ms;
};

struct rlog_status {
    enum rlog_role role;
    uint64_t id;
    uint64_t term;
    uint64_t leader; /* The leader's id, or 0 if it is unknown. */
    uint64_t first_index;
    uint64_t last_index;
    uint64_t stored_index;
    uint64_t synced_index;
    uint64_t commit_index;
    uint64_t applied_index;
    uint64_t snapshot_index;
    uint64_t applied_hash; /* The hash of the entries up to applied_index. */
    bool is_recovering;
    /* True if the node started with an empty log and will not vote until it has caught
     * up with a leader (rule GATE_STRICT in docs/internals/raft.md). */
    bool is_rejoining;
    bool is_transferring;
    bool is_full;      /* True if this node's disk is full. */
    bool is_slow;      /* True if this node's disk is slow or was slow recently. */
    bool has_capacity; /* Leader only. The result of rlog_has_capacity(). */
    /* Leader only. The send time of the newest AppendEntries to which a majority,
     * including the leader, has replied. For a sole voter, it is far in the future. */
    uint64_t majority_heard_ms;
    uint32_t peer_count;
    struct rlog_peer_status peers[RLOG_MEMBERS_MAX];
};

/* Advances the log's time, which never decreases, without running timers. Entries that
 * are submitted afterwards carry it as their send time. If a large jump shows that the
 * process was suspended, it postpones the election timeout (rule LISTEN in
 * docs/internals/raft.md). */
void rlog_update_time(struct rlog *r, uint64_t now_ms);

/* Returns true if this leader has not heard from a quorum within the suspicion times of
 * its members, so that another leader may exist. */
bool rlog_may_be_suspected(const struct rlog *r, uint64_t now_ms);

/* Reports that any data has arrived from a peer, which postpones the suspicion of a leader. Pass
 * is_partial as true if the data ends within a frame. It then also replaces the heartbeats or replies
 * that wait behind that frame (rule LARGE_FRAME in docs/internals/raft.md). */
void rlog_report_data(struct rlog *r, uint64_t peer, bool is_partial, uint64_t now_ms);

/* Returns the most bytes of the log after the snapshot that an absent voter has missed, or 0. A
 * voter is absent if its direct link has carried no data for absent_ms. Only the time and entries since
 * rlog_open() count. */
uint64_t rlog_missed_bytes(const struct rlog *r, uint64_t absent_ms);

/* Reports that one event loop iteration has worked for busy_ms. Any leader may have the
 * same work, so this node lengthens its suspicion time. */
void rlog_report_busy(struct rlog *r, uint64_t busy_ms);

/* Copies the current status of this node and its peers to ret_status. */
void rlog_get_status(const struct rlog *r, struct rlog_status *ret_status);
/* Returns "follower", "candidate", "leader" or "stopped". */
const char *rlog_role_name(enum rlog_role role);
/* Returns the number of entries that the peer is not known to have stored, or 0 if s is
 * not a leader's status. */
uint64_t rlog_peer_lag(const struct rlog_status *s, const struct rlog_peer_status *p);

/* Returns the index of the last applied entry. */
uint64_t rlog_applied(const struct rlog *r);

/* The number of recent applied hashes that are retained, so that nodes at different
 * indexes can compare them.
 *
 * The applied hash is a running checksum of the index, term, type and payload of
 * every applied entry. If two nodes have the same hash at an index, they have
 * applied the same entries up to it. If their hashes differ, they also differ at
 * every later index. */
#define RLOG_APPLIED_HASHES 4096

/* Returns the applied hash at index in ret_applied_hash. Returns false if that entry is
 * not applied yet or its hash is no longer retained. */
bool rlog_applied_hash_at(const struct rlog *r, uint64_t index, uint64_t *ret_applied_hash);

#endif
