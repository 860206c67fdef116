/* A fixture that runs several nodes of the Raft log in one process, without a real
 * clock or network. Frames wait in a queue, and the test advances time. */
#ifndef HF_TESTS_RIG_H
#define HF_TESTS_RIG_H

#include "raft/wire.h"
#include "tests/mutants/broken.h"
#include "tests/unit/raft/memdisk.h"

#define RIG_NODES   5
#define RIG_APPLIED 70000

struct rig;

struct rig_node {
    struct rig *rig;
    uint64_t id;
    struct memdisk disk;
    struct rlog *r;   /* NULL while the node is down. */
    uint64_t applied; /* The last index that its state machine applied. */
    uint64_t state;   /* A digest of the applied entries. */
    uint64_t restores;
    enum rlog_role role;
    uint64_t term;
    uint64_t leader;
    unsigned elections; /* The number of times it became the leader. */
    enum status fatal;
    char fatal_text[128];
    bool is_disk_stopped; /* If set, the disk delivers no completions. */
    /* If set, the node next starts as after a quarantine of its log, so it may not vote
     * until it has caught up. */
    bool is_rejoining;
    /* If not 0, the initial members of a blank node are the nodes 1 to initial_count. */
    unsigned initial_count;
    /* If set, restoring a snapshot lasts until the test calls rlog_restored(). */
    bool is_slow_restore;
    size_t snapshot_bytes;  /* The padding in its snapshots. */
    unsigned apply_submits; /* The number of entries that apply_cb will still submit. */
    uint64_t applied_terms[RIG_APPLIED];
};

struct rig_frame {
    struct rig_frame *next;
    uint64_t from;
    uint64_t to;
    uint8_t kind;
    uint64_t due_ms;
    struct blob *body;
};

struct rig {
    unsigned count;
    uint64_t now_ms;
    struct rig_node nodes[RIG_NODES + 1]; /* Indexed by node id. */
    struct rig_frame *first;
    struct rig_frame **last;
    /* If cut[from][to] is true, those frames are dropped. */
    bool cut[RIG_NODES + 1][RIG_NODES + 1];
    uint64_t delay_ms;
    uint64_t grace_ms;
    uint64_t frames_sent[32];
    uint64_t bytes_sent;
    /* Called for each frame that is sent. Returning false drops the frame. */
    bool (*watch)(struct rig *rig, struct rig_frame *frame);
    void *watch_ctx;
};

/* Creates a cluster of count voters, none of which is running. */
struct rig *rig_new(unsigned count);

/* Closes all nodes and frees the rig. */
void rig_free(struct rig *rig);

/* Builds a configuration of the voters 1 to count. */
void rig_members(unsigned count, struct rlog_members *ret_members);

/* Starts a node from its disk and brings up its links to the running nodes. */
enum status rig_start(struct rig *rig, uint64_t id, bool is_crashed);

/* Kills a node. Its disk keeps all appended entries, or only the synced entries if
 * is_crashed is true. If is_seen is true, the other nodes see a refused connection. */
void rig_stop(struct rig *rig, uint64_t id, bool is_crashed, bool is_seen);

/* Advances time in steps of 1 ms, delivering frames and disk completions. */
void rig_run(struct rig *rig, uint64_t ms);

/* Runs until all reachable nodes follow one leader, and returns that leader. Fails the
 * test after limit_ms. */
struct rig_node *rig_leader(struct rig *rig, uint64_t limit_ms);

/* Runs until all running nodes have applied the same entries, up to at least index.
 * Fails the test after limit_ms. */
void rig_converge(struct rig *rig, uint64_t index, uint64_t limit_ms);

/* Submits an entry of size bytes. ret_index may be NULL. */
enum status rig_submit(struct rig_node *n, size_t size, bool is_sync, uint64_t *ret_index);

/* Writes a snapshot of the node's state, which completes with the next disk
 * completions. */
void rig_snapshot(struct rig *rig, struct rig_node *n);

/* Isolates the node from all others, or reconnects it. */
void rig_cut(struct rig *rig, uint64_t id, bool is_cut);

/* Returns the node's Raft status. */
struct rlog_status rig_status(struct rig_node *n);

/* Drops all queued frames. */
void rig_drop_frames(struct rig *rig);

/* Delivers a handcrafted frame to a node immediately. */
enum status
rig_inject(struct rig_node *n, uint64_t from, enum rlog_frame_kind kind, const struct bytes *body);

#endif
