/* Stores the records of the unreachable standbys (replica/standby_lag.h) in the file standby-outages, so
 * that their lag outlasts a restart of all other nodes. The file is written in libuv's thread pool.
 * Core thread only. */
#ifndef HF_NODE_OUTAGES_H
#define HF_NODE_OUTAGES_H

#include "base/bytes.h"

#include <uv.h>

struct replica;

/* To initialize it, set loop and data_dir, and zero the rest. */
struct node_outages {
    uv_work_t work;
    uv_loop_t *loop;
    const char *data_dir;
    uint64_t due_ms; /* 0 until the file has been read. */
    bool is_writing; /* While it is true, the thread pool owns the remaining fields. */
    bool is_stale;   /* True if the file is malformed, or could not be written. */
    struct bytes records;
};

/* Reads the file in the first call, and then keeps it current. Call it after each replica_tick(). */
void node_outages_tick(struct node_outages *o, struct replica *r, uint64_t now_ms);

/* Runs the event loop until the current write has ended. Call it before the data directory is unlocked. */
void node_outages_close(struct node_outages *o);

#endif
