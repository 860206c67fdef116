/* A fixture that connects a leader's broker to one follower's state through a simulated
 * log.
 *
 * The log is a list of submitted batches. The test decides when a batch commits, and
 * only then does the follower apply it. world_check() checks all invariants and, if
 * every batch is committed, compares the digests of the two states. */
#ifndef HF_TESTS_BROKER_WORLD_H
#define HF_TESTS_BROKER_WORLD_H

#include "broker/broker.h"

#define WORLD_IN_FLIGHT 1024
#define WORLD_CONNS     64
#define WORLD_WALL_MS   1796083200000u /* 2026-12-01T00:00:00Z */

struct world_entry {
    struct blob *blob;
    uint64_t index;
    uint64_t number;
};

/* The deliveries that a network thread would have sent on one connection. */
struct world_conn {
    uint64_t frames;
    uint64_t bytes;
};

/* The committed contents of a backlog segment's file. */
struct world_file {
    uint64_t segment;
    struct bytes bytes;
    bool is_unavailable; /* If a test sets this, reads of the file return no data. */
    /* If a test sets this to a file offset plus 1, the byte at that offset is corrupt until a
     * suspect read repairs it. Change `bytes` instead for permanent corruption. */
    uint32_t corrupt_at;
};

struct world {
    struct state *state; /* The leader's state. */
    struct state *other; /* The follower's state, with committed entries only. */
    struct broker *b;
    uint64_t now_ms;
    uint64_t wall_ms;
    uint64_t timestamp_at_ms; /* The time of the last commit, or 0 if there was none. */
    uint64_t index;           /* The index of the last log entry. */
    uint64_t synced_index;    /* The index of the last synced entry. */
    uint64_t seed;
    struct world_entry flights[WORLD_IN_FLIGHT];
    size_t flight_count;
    /* The committed archive of the only topic, indexed by position. */
    struct bytes archive;
    bool is_paging;           /* True if world_tick() serves segment reads. */
    struct world_file *files; /* The backlog's files, in order of creation. */
    size_t file_count;
    uint64_t read_bytes;                  /* The total size of the reads that were served. */
    struct world_conn conns[WORLD_CONNS]; /* Indexed by id modulo WORLD_CONNS. */
    char fault[STATE_FAULT_BYTES];        /* The violation that world_check() found. */
};

/* Creates two empty states and a broker that is not yet the leader. */
void world_init(struct world *w, uint64_t seed);

/* Works like world_init(), but passes these options to the broker, and keeps the backlog's
 * files in memory. world_tick() then completes all pending reads before the broker's tick. */
void world_init_paging(struct world *w, const struct broker_options *options);

/* Returns the file of a backlog segment, or NULL. */
struct world_file *world_file(struct world *w, uint64_t segment);

/* Frees the broker, the states and the log. */
void world_fini(struct world *w);

/* Makes the broker the leader by committing an EPOCH entry, which starts a leader
 * epoch. */
void world_lead(struct world *w);

/* Ends the leadership and discards all uncommitted batches. */
void world_stop(struct world *w);

/* Makes the follower the leader. */
void world_fail_over(struct world *w);

/* Makes the follower the leader in a planned transfer. */
void world_transfer_leadership(struct world *w);

/* Advances all clocks by ms and runs one broker tick. */
void world_tick(struct world *w, uint64_t ms);

/* Submits the next batch and returns its entry, which the world owns. Returns NULL if
 * there is no batch. */
const struct world_entry *world_submit(struct world *w, bool *ret_is_sync);

/* Commits the oldest submitted batch. Returns false if there is none. */
bool world_commit_one(struct world *w);

/* Submits and commits all batches. */
void world_commit(struct world *w);

/* Describes the first violated invariant, or returns NULL if all hold. */
const char *world_check(struct world *w);

/* Returns the broker's next outgoing RPC message, or NULL. The caller frees it. A
 * delivery is counted as sent in conns. */
struct rpc_msg *world_rpc(struct world *w, struct mail_list *outgoing);

/* Frees all outgoing RPC messages and returns their number. */
size_t world_drain(struct world *w);

/* Initializes a queue specification with the name and the standard settings. */
void world_spec(struct queue_spec *spec, const char *name);

/* Creates and commits a queue. */
void world_create(struct world *w, const struct queue_spec *spec);

/* Returns the leader's queue "demo", or NULL. */
struct queue *world_queue(struct world *w);

/* Allocates a request whose other fields are zero. */
struct request *world_request(enum rpc_kind kind, uint64_t conn);

/* Allocates a login request for "demo". */
struct request *world_login(struct world *w, uint64_t conn, enum login_role role);

/* Allocates a message body that contains `text`, followed by the message key `key`,
 * which may be NULL. */
struct blob *world_body(const char *text, const char *key);

/* Allocates a signal of the given kind, such as RPC_CLOSED or RPC_PROGRESS, with which
 * a network thread reports on a connection to the broker. */
struct signal *world_signal(enum rpc_kind kind, uint64_t conn);

/* Passes the request to the broker, which takes ownership of it. */
void world_send(struct world *w, struct request *r);

/* Sends a login and completes its password verification with the result is_valid. */
void world_log_in(struct world *w, struct request *login, bool is_valid);

#endif
