/* A fixture of three replicas in one process. Time advances in steps of one
 * millisecond. Frames arrive and in-memory disk operations complete within each
 * step. */
#ifndef HF_TESTS_REPLICA_THREE_H
#define HF_TESTS_REPLICA_THREE_H

#include "replica/replica.h"
#include "tests/unit/raft/memdisk.h"

#define NODES    3
#define WALL_MS  UINT64_C(1794233033000)
#define START_MS 1000

struct three;

struct three_node {
    struct three *three;
    uint64_t id;
    struct memdisk disk;
    struct replica *replica;
    /* The segment stores that the node uses from its next start on. */
    struct store_worker stores[STORE_KINDS];
    int64_t skew_ms; /* The node's wall clock minus the true time. */
    uint64_t cut_to; /* The peer that does not receive this node's frames, or 0. */
    bool is_serving;
    bool is_rejoining;    /* If set, the node next starts as after a quarantine of its log. */
    bool is_disk_stopped; /* If set, disk operations do not complete. */
    /* If set, a fatal error stops the node instead of failing the test. */
    bool may_fail;
    /* True after a fatal error. The node no longer runs, sends or receives. */
    bool has_failed;
    enum status reason;
    unsigned hash_mismatches;     /* The number of state.hash_mismatch events. */
    unsigned incomplete_installs; /* The number of snapshot.incomplete events. */
    /* The fields of the log event leader.transfer_dropped_messages. */
    char dropped_fields[64];
};

struct sent {
    struct sent *next;
    uint64_t from;
    uint64_t to;
    uint8_t kind;
    struct blob *body;
};

struct three {
    uint64_t now_ms;
    uint32_t election_ms;    /* The election timeout of the nodes that start from now on. */
    uint64_t only_candidate; /* The only node that can be elected, or 0 for any node. */
    bool drops_timeout_now;  /* If set, leadership transfers never reach their target. */
    struct three_node nodes[NODES];
    struct sent *first;
    struct sent **last;
};

/* Returns the true wall-clock time. */
uint64_t three_wall(const struct three *t);

/* Returns the time of the node's wall clock, including its skew. */
uint64_t three_node_wall(const struct three_node *n);

/* Starts a node from the content of its disk. */
void three_node_open(struct three_node *n);

/* Kills and restarts a node, and reconnects it to its peers. */
void three_node_reopen(struct three_node *n);

/* Starts and connects three new nodes. */
void three_start(struct three *t);

/* Closes the nodes and frees their disks. */
void three_end(struct three *t);

/* Delivers all queued frames. */
void three_deliver(struct three *t);

/* Discards all queued frames. */
void three_drop_frames(struct three *t);

/* Advances time by ms. */
void three_run(struct three *t, uint64_t ms);

/* Runs until a node is serving as the leader, and returns that node. */
struct three_node *three_leader(struct three *t);

#endif
