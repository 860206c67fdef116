/* Gives the replicas of three.h segment stores on in-memory files. Each store runs
 * synchronously whenever its replica collects completed jobs. */
#ifndef HF_TESTS_REPLICA_WORKERS_H
#define HF_TESTS_REPLICA_WORKERS_H

#include "store/store.h"
#include "tests/unit/replica/three.h"
#include "tests/unit/store/memfiles.h"

struct worker {
    struct three_node *node;
    struct memfiles files;
    struct segment_store *store;
    struct mailbox jobs;
    struct mailbox done;
    bool is_stuck; /* If set, the store handles no jobs. */
    /* If set, a file that fails verification does not fail the test. */
    bool may_be_corrupt;
};

/* Restarts each node with an empty store of this kind. workers[i] belongs to t->nodes[i]. */
void workers_start(struct worker workers[NODES], struct three *t, enum store_kind kind);

/* Frees the stores and their files. Call it after three_end(). */
void workers_end(struct worker workers[NODES]);

/* Asserts that the files of each node match the manifest in its state. */
void workers_assert_complete(struct worker workers[NODES]);

/* Kills the node and the store, and starts them again with the existing files. */
void worker_restart(struct worker *w);

/* Submits a job to the store and takes ownership of it. ctx is the worker. */
void worker_post(void *ctx, struct store_job *job);

#endif
