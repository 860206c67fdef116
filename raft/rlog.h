/* Replicated log: the log of one node, and everything that the rest of the program may
 * ask of it.
 *
 * The leader submits entries, which are opaque bytes; each node is given every committed
 * entry once, in order. An entry counts as stored when it is written, or with is_sync
 * when it is also synced. Raft itself is a library; the rules that keep its contract are
 * in docs/raft.md.
 *
 * The log has no clock, socket, file or thread of its own. Time comes in with the calls.
 * Frames to the other nodes go out by a callback. The disk is a struct rlog_disk: the
 * real one is in raft/disk, the simulator has another.
 *
 * One thread: the core. Callbacks run inside the calls below and must not call back into
 * the same rlog, except where said. */
#ifndef HF_RAFT_RLOG_H
#define HF_RAFT_RLOG_H

#include "base/blob.h"

struct rlog;
struct rlog_disk; /* raft/rlog_disk.h */

/* ---- entries ---- */

enum rlog_type {
    RLOG_COMMAND = 1, /* the payload is the user's */
    RLOG_BARRIER = 2, /* empty: a leader's first entry */
    RLOG_CHANGE = 3,  /* membership */
};

/* An entry and where its payload is: [offset, offset + size) of blob. Whoever keeps one
 * holds a reference of blob. */
struct rlog_entry {
    uint64_t index;
    uint64_t term;
    enum rlog_type type;
    bool is_sync;
    uint32_t crc;      /* CRC-32C of the payload */
    struct blob *blob; /* NULL when size is 0 */
    uint32_t offset;
    uint32_t size;
};

static inline struct slice
rlog_payload(const struct rlog_entry *e)
{
    return e->size == 0 ? slice_of("", 0)
                        : slice_of(e->blob->data + e->offset, e->size);
}

/* A frame to a peer: kind and head are ours, the payloads of entries (count may be 0)
 * follow head in order. The receiver borrows it during the call and takes references for
 * what it keeps. */
struct rlog_frame {
    uint8_t kind; /* enum rlog_frame_kind, raft/wire.h: 1..31 */
    struct slice header;
    const struct rlog_entry *entries;
    uint32_t count;
};

/* ---- open and close ---- */

enum rlog_role {
    RLOG_FOLLOWER,
    RLOG_CANDIDATE,
    RLOG_LEADER,
    RLOG_STOPPED, /* after fatal_cb */
};

struct rlog_callbacks {
    /* To a peer, in order; may drop (never reorder, never shorten). */
    void (*send_cb)(void *ctx, uint64_t peer, const struct rlog_frame *frame);
    /* A committed entry, each index once, in order, also barriers and changes. On the
     * leader after it is stored by a majority. May call rlog_submit(). */
    void (*apply_cb)(void *ctx, const struct rlog_entry *entry);
    /* Role, term or known leader (0 = none) changed. Becoming leader: the log may take
     * submits from now on. May call rlog_submit(). */
    void (*role_cb)(void *ctx, enum rlog_role role, uint64_t term, uint64_t leader);
    /* The state is to be replaced by this snapshot (rlog_snapshot_read), also at
     * start-up. ST_AGAIN: later; nothing is applied until rlog_restored(). */
    enum status (*restore_cb)(void *ctx, uint64_t index, uint64_t term);
    /* The end: what failed. The caller stops the process (or the simulated node).
     * ST_CONFLICT: what was committed here contradicts the leader's log. ST_CORRUPT:
     * what the disk has is damaged. Any other error of the disk ends here, too. */
    void (*fatal_cb)(void *ctx, enum status reason, const char *what);
    void *ctx;
};

struct rlog_options {
    uint64_t id;
    uint64_t election_ms;  /* E; default 1000 */
    uint64_t heartbeat_ms; /* default 100 */
    uint64_t sync_ms;      /* background sync of written-only entries: default 50 */
    uint64_t grace_ms;     /* restart gate: default 30000 */
    uint64_t seed;         /* for election timeouts */
    bool is_crashed;       /* the machine crashed since the last clean stop: gated */
    /* The log was set aside: gated without grace or relaxation. The log may be empty
     * although there is a term. */
    bool is_rejoining;
};

/* Starts on what disk found (raft/rlog_disk.h: term, vote, snapshot, log). Calls
 * restore_cb when there is a snapshot, with *ret_rlog set already; no other callback
 * before the first rlog_tick, which is due at once. now_ms: monotonic. On failure
 * nothing is kept and *ret_rlog is NULL. The Raft library's heap is set (to one that
 * aborts when memory is out), once in the process. */
enum status rlog_open(const struct rlog_options *options,
                      struct rlog_disk *disk,
                      const struct rlog_callbacks *callbacks,
                      uint64_t now_ms,
                      struct rlog **ret_rlog) MUST_USE;
void rlog_close(struct rlog *r); /* NULL is fine; does not close disk */

/* ---- time and peers ---- */

/* rlog_deadline: the next time at which rlog_tick must be called (absolute ms, at least
 * now). */
void rlog_tick(struct rlog *r, uint64_t now_ms);
uint64_t rlog_deadline(const struct rlog *r);

/* A frame from an authenticated peer; blob is borrowed (references are taken for
 * entries that are kept). Malformed: ST_INVALID, nothing happened, close the peer. */
enum status rlog_receive(struct rlog *r,
                         uint64_t peer,
                         uint8_t kind,
                         struct blob *frame,
                         uint64_t now_ms) MUST_USE;
/* What a leader has committed, said outside the log's own frames. */
struct rlog_commit {
    uint64_t leader;
    uint64_t term;
    uint64_t index;
};
/* A follower of that leader and term applies what it has of it, and need not wait for the next
 * frame of the log. Nothing is sent. To any other node it means nothing. */
void
rlog_learn_commit(struct rlog *r, const struct rlog_commit *commit, uint64_t now_ms);
/* The link to a peer came up or went down. was_refused: its address refused or reset
 * us, so its process is gone (fast election when it was the leader). */
void rlog_peer_up(struct rlog *r, uint64_t peer, uint64_t now_ms);
void rlog_peer_down(struct rlog *r, uint64_t peer, bool was_refused, uint64_t now_ms);

/* ---- the leader ---- */

/* Appends one command entry (takes the reference of payload, also on failure).
 * ret_index: its index. ST_NOTLEADER: not leader, or handing over. ST_AGAIN: the window
 * of uncommitted entries is full; try after the next commit. */
enum status rlog_submit(struct rlog *r,
                        struct blob *payload,
                        bool is_sync,
                        uint64_t *ret_index) MUST_USE;

/* Hands over to target (0 = the best). Blocks submits (ST_NOTLEADER) until it is done or
 * one election timeout has passed. ST_NOTFOUND: no such voter is up. */
enum status rlog_transfer(struct rlog *r, uint64_t target, uint64_t now_ms) MUST_USE;
/* What it would say now: ST_OK, ST_NOTLEADER, ST_AGAIN (one is under way) or
 * ST_NOTFOUND. */
enum status rlog_can_transfer(struct rlog *r, uint64_t target) MUST_USE;
/* Its own disk is full or slow; a connected voter whose disk is neither and who has all
 * that is committed. 0: no reason to move, or nobody better: equals stay. */
uint64_t rlog_better_leader(const struct rlog *r);

/* ---- members ---- */

#define RLOG_MEMBERS_MAX 9
struct rlog_member {
    uint64_t id;
    bool is_voter;
    char address[128]; /* host:port of its cluster listener */
};

struct rlog_members {
    uint32_t count;
    struct rlog_member members[RLOG_MEMBERS_MAX];
};

/* The latest committed ones; and the index of the entry that holds them, 0: not yet
 * known. */
void rlog_get_members(const struct rlog *r, struct rlog_members *ret_members);
uint64_t rlog_members_committed(const struct rlog *r);
/* The latest ones, committed or not: whom to keep links to. Returns the index of the
 * entry; 0: a node that joins has none yet. */
uint64_t rlog_newest_members(const struct rlog *r, struct rlog_members *ret_members);
/* Another number whenever that is another entry. */
uint64_t rlog_members_generation(const struct rlog *r);
/* The newest ones of what was found at open, committed or not. ST_NOTFOUND: there are
 * none. */
enum status rlog_found_members(const struct rlog_disk *disk,
                               struct rlog_members *ret_members) MUST_USE;

/* Leader: proposes new members, which may differ from the present ones by one voter, or
 * in stand-bys. ST_AGAIN: nothing of this term is committed yet, or a change is under
 * way. ST_INVALID: not a legal step. */
enum status rlog_change_members(struct rlog *r,
                                const struct rlog_members *members,
                                uint64_t *ret_index) MUST_USE;

/* Has this node only what data init made: entry 1, in the first term? */
bool rlog_is_new(const struct rlog *r);
/* The cluster has more than a new node, so it may be a voter that lost its disk: from
 * now on it is gated as one that rejoins. False: it is not new any more. */
bool rlog_mark_empty(struct rlog *r);

/* ---- snapshots ---- */

/* Local ones. The user takes an image of its state at exactly the last applied entry:
 * begin gives the index; write pieces (takes the blob); finish or cancel. Only one at a
 * time; ST_AGAIN while one is installed, another runs, or the last applied entry is not
 * stored here yet; ST_EXISTS: there is one at this index. The log is trimmed when the
 * disk says that it is durable. */
enum status rlog_snapshot_begin(struct rlog *r, uint64_t *ret_index) MUST_USE;
void rlog_snapshot_write(struct rlog *r, struct blob *chunk);
void rlog_snapshot_finish(struct rlog *r);
void rlog_snapshot_cancel(struct rlog *r);
bool rlog_snapshot_is_running(const struct rlog *r); /* begun, not yet stored or gone */
/* How many piece bytes wait for the disk: the user paces itself by it. */
uint64_t rlog_snapshot_backlog_bytes(const struct rlog *r);

/* From restore_cb on: at most max bytes of the image at offset; size 0: the end. */
enum status rlog_snapshot_read(struct rlog *r,
                               uint64_t offset,
                               size_t max,
                               struct blob **ret_chunk) MUST_USE;
uint64_t rlog_snapshot_bytes(const struct rlog *r); /* the size of the image */
/* What restore_cb was asked for is done, or has failed. */
void rlog_restored(struct rlog *r, enum status st, uint64_t now_ms);

/* ---- room on the disks ---- */

/* Bytes of the entries since the snapshot, with the records' heads; and of all that are
 * kept, also from before it. */
uint64_t rlog_log_bytes(const struct rlog *r);
uint64_t rlog_retained_bytes(const struct rlog *r);
bool rlog_is_full(const struct rlog *r); /* this node's own disk */
/* How long it was at one write or sync when that was a second or more, lately; else 0.
 */
uint64_t rlog_slow_ms(const struct rlog *r);
/* The disk counts as slow because of a write of the caller's, which has taken so long. */
void rlog_report_slow(struct rlog *r, uint64_t busy_ms);
/* Leader: may the log grow? Every answer of a follower says whether its disk is full.
 * False when a voter is known to be full and those that are connected and not full are
 * no majority: then only what makes room should be submitted. */
bool rlog_has_capacity(const struct rlog *r);

/* ---- what is so ---- */

struct rlog_peer_status {
    uint64_t id;
    bool is_voter;
    bool is_connected;
    bool is_full; /* leader: of its disk, as it says */
    bool is_slow;
    bool is_recovering;   /* or it has not said yet that it is not */
    uint64_t match_index; /* leader: what it is known to have stored */
    /* Leader: when the newest round that it answered was sent. */
    uint64_t last_heard_ms;
};

struct rlog_status {
    enum rlog_role role;
    uint64_t id;
    uint64_t term;
    uint64_t leader; /* 0 = none known */
    uint64_t first_index;
    uint64_t last_index;
    uint64_t stored_index;
    uint64_t commit_index;
    uint64_t applied_index;
    uint64_t snapshot_index;
    uint64_t applied_hash; /* up to applied_index */
    bool is_recovering;
    bool is_rejoining; /* gated, and without grace or relaxation */
    bool is_transferring;
    bool is_full;      /* its disk */
    bool is_slow;      /* so is, or was a while ago */
    bool has_capacity; /* leader: rlog_has_capacity() */
    /* Leader: when the newest round was sent that a majority (with itself) answered;
     * far ahead of any time when it is one alone. */
    uint64_t majority_heard_ms;
    uint32_t peer_count;
    struct rlog_peer_status peers[RLOG_MEMBERS_MAX];
};

void rlog_get_status(const struct rlog *r, struct rlog_status *ret_status);
/* "follower", "candidate", "leader", "stopped". */
const char *rlog_role_name(enum rlog_role role);
/* Entries that the peer is not known to have stored; 0 unless s is a leader's. */
uint64_t rlog_peer_lag(const struct rlog_status *s, const struct rlog_peer_status *p);
uint64_t rlog_applied(const struct rlog *r); /* status.applied_index */

/* The chain: a checksum over index, term, type and payload of every entry that was
 * applied, in order. Two nodes whose chains are equal at one index applied the same up to
 * it; two that differ at one differ at every later one. The newest RLOG_APPLIED_HASHES are kept,
 * so that nodes that are not equally far can compare. False: the entry is not applied
 * yet, or was too long ago. */
#define RLOG_APPLIED_HASHES 4096
bool
rlog_applied_hash_at(const struct rlog *r, uint64_t index, uint64_t *ret_applied_hash);

#endif
