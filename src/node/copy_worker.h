/* Runs the steps that keep a standby's complete copy (store/copy_worker.h) in libuv's thread pool. Core
 * thread only. */
#ifndef HF_NODE_COPY_WORKER_H
#define HF_NODE_COPY_WORKER_H

#include "node/outages.h"
#include "store/copy_worker.h"

#include <uv.h>

struct node_copy_worker {
    uv_work_t work;
    uv_loop_t *loop;
    const char *data_dir;
    enum copy_step step;
    uint64_t as_of_ms;
    enum status result; /* The thread pool owns it while is_running is true. */
    bool is_running;
    struct node_outages outages;
};

/* Initializes k for a data directory that this process has locked, and returns its interface. Borrows
 * loop and data_dir. */
struct copy_worker
node_copy_worker_open(struct node_copy_worker *k, uv_loop_t *loop, const char *data_dir);

/* Runs the event loop until the current step has ended. Call it before the data directory is unlocked. */
void node_copy_worker_close(struct node_copy_worker *k);

#endif
