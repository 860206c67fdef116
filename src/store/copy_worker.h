/* Defines the file operations with which a standby keeps its last complete copy (replica/standby.h).
 * store/disk/complete_dir.h implements them on disk, and the simulator in memory. */
#ifndef HF_STORE_COPY_WORKER_H
#define HF_STORE_COPY_WORKER_H

#include "store/files.h"

/* Each step is atomic, and is durable when it succeeds. */
enum copy_step {
    COPY_STEP_NONE,
    COPY_STEP_MARK, /* Records that the data directory is complete. */
    COPY_STEP_UNMARK,
    COPY_STEP_KEEP, /* Copies the data directory, which must not change meanwhile. */
    COPY_STEP_DELETE,
};

struct copy_worker {
    /* Begins a step while no other is running. as_of_ms is the cluster time of the copy to keep or delete. */
    void (*begin)(void *ctx, enum copy_step step, uint64_t as_of_ms);
    /* Returns ST_AGAIN while the step is running, and then ST_OK, ST_FULL or ST_IO. */
    enum status (*poll)(void *ctx);
    void *ctx;
    bool is_marked;   /* True if the mark existed when the node started. */
    uint64_t kept_ms; /* The time of the copy that existed then, or 0. */
};

#endif
