/* Runs the steps that keep a standby's complete copy (store/keeper.h) in libuv's thread pool. Core
 * thread only. */
#ifndef HF_NODE_KEEPER_H
#define HF_NODE_KEEPER_H

#include "node/outages.h"
#include "store/keeper.h"

#include <uv.h>

struct node_keeper {
    uv_work_t work;
    uv_loop_t *loop;
    const char *data_dir;
    enum keeper_step step;
    uint64_t as_of_ms;
    enum status result; /* The thread pool owns it while is_running is true. */
    bool is_running;
    struct node_outages outages;
};

/* Initializes k for a data directory that this process has locked, and returns its interface. Borrows
 * loop and data_dir. */
struct keeper node_keeper_open(struct node_keeper *k, uv_loop_t *loop, const char *data_dir);

/* Runs the event loop until the current step has ended. Call it before the data directory is unlocked. */
void node_keeper_close(struct node_keeper *k);

#endif
