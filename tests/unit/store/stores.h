/* A fixture of three segment stores with in-memory files, which share one log and one
 * state. A frame arrives one millisecond after it is sent. */
#ifndef HF_TESTS_UNIT_STORE_FIXTURE_H
#define HF_TESTS_UNIT_STORE_FIXTURE_H

#include "queue/topic/topic.h"
#include "store/store.h"
#include "tests/unit/store/memfiles.h"
#include "tests/unit/store/pages.h"

#define STORES         3
#define STORES_ENTRIES 256

struct stores;

struct store_node {
    struct stores *all;
    struct memfiles files;
    struct segment_store *store; /* NULL while the node is down. */
    struct mail_list inbox;
    bool is_replaying;
    bool drops_frames;
    uint32_t receive_period_ms; /* If not 0, the node runs only at multiples of this time. */
    bool has_synced;
    /* The values of these fields in the views that the store receives. */
    bool is_standby;
    uint64_t index;
    uint64_t peer_ahead;
    enum store_eviction eviction;
    struct blob *read; /* The result of the last read. */
    struct store_status status;
};

struct stores {
    struct store_node nodes[STORES]; /* Node ids start at 1. */
    struct state *state;
    enum store_kind kind;
    /* The committed history. Archive stores use `log`, and backlog stores use `changes`. */
    struct blob *log[STORES_ENTRIES];
    struct backlog_change changes[STORES_ENTRIES];
    size_t log_count;
    uint64_t now_ms;
};

/* Starts the stores and creates topics 1 and 2 with the given segment size. */
void stores_init(struct stores *t, uint32_t segment_bytes);

/* Starts backlog stores and creates queue 1. */
void stores_init_backlog(struct stores *t);

/* Returns a writer for queue 1. Its changes are committed at once and passed to every running
 * node. */
struct page_writer stores_writer(struct stores *t);

/* Frees the stores, their files, the log and the state. */
void stores_fini(struct stores *t);

/* Commits the record as one entry and passes it to every running node. */
void stores_commit(struct stores *t, const struct record *record);

/* Commits one entry that publishes a message to the topic. */
void stores_publish(struct stores *t, uint64_t topic, size_t body_bytes);

/* Sends each archive store the manifests, advances time by ms, and collects each store's
 * status. */
void stores_run(struct stores *t, uint64_t ms);

/* Returns segment i of the topic's manifest, where 0 is the oldest. */
struct listed_segment stores_segment(const struct stores *t, uint64_t topic, uint32_t i);

/* Starts or restarts the node's store and resets its I/O counters. */
void store_node_start(struct store_node *n);

/* Stops the node's store and leaves its files in place. */
void store_node_stop(struct store_node *n);

/* Sends the current manifests (the replicated lists of segments) to the node's
 * store. */
void store_node_list(struct store_node *n, bool is_of_start);

/* Sends the current manifests to the node's store as those of an installed snapshot. */
void store_node_install(struct store_node *n);

/* Passes the log entries to the node's store as one job, starting with the entry at
 * position `from` of the fixture's log. */
void store_node_replay(struct store_node *n, size_t from);

/* Asks the node's store to sync its files. The node's has_synced is set when the sync
 * completes. */
void store_node_sync(struct store_node *n);

/* Delivers a frame from a peer to the store. Takes ownership of frame. */
void store_node_receive(struct store_node *n, uint64_t peer, struct blob *frame);

/* Reads from offset to the end of the segment. Returns NULL on failure. The result is
 * valid until the next read. */
const struct blob *store_node_read(struct store_node *n,
                                   struct listed_segment segment,
                                   uint32_t offset,
                                   bool is_suspect);

#endif
