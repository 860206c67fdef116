/* Measures the blocking file operations of one thread, so that the core thread can detect a slow
 * disk while an operation is still running.
 *
 * The thread brackets each operation with io_watch_begin() and io_watch_end(), and the core thread
 * calls io_watch_check() several times per second. At most IO_WATCH_GAP_MS count between two
 * checks, so a pause of the whole process does not look like a slow operation.
 *
 * A zeroed watch is ready for use. Times are monotonic and not 0. No function changes errno. */
#ifndef HF_BASE_IO_WATCH_H
#define HF_BASE_IO_WATCH_H

#include <stdint.h>

#define IO_WATCH_GAP_MS  500
/* A run of reads of at least IO_WATCH_READ_MS makes a disk slow, because a client waits for
 * all of them. Each faster read shortens the run by IO_WATCH_READ_MS, so occasional slow reads do
 * not add up. A run is reported and ends at IO_WATCH_RUN_MS. */
#define IO_WATCH_READ_MS 100
#define IO_WATCH_RUN_MS  2000

struct io_watch {
    _Atomic uint64_t since_ms;   /* The start of the running operation, or 0. */
    _Atomic uint64_t longest_ms; /* The longest operation that has ended since the last check. */
    _Atomic uint64_t run_ms;     /* The run of reads that has ended since the last check. */
    /* Watched thread only: the current run of slow reads. */
    uint64_t reads_ms;
    /* Core thread only: the time of the last check, and the running operation's duration then. */
    uint64_t checked_ms;
    uint64_t running_ms;
};

/* Starts timing an operation. If one is running, its time starts again. */
void io_watch_begin(struct io_watch *w, uint64_t now_ms);

/* Ends the running operation. */
void io_watch_end(struct io_watch *w, uint64_t now_ms);

/* Ends the running operation, which was a read, and extends or shortens the run of slow reads. */
void io_watch_end_read(struct io_watch *w, uint64_t now_ms);

/* Returns the duration in milliseconds of the longest operation that is running or has ended since
 * the last check. Core thread only. */
uint64_t io_watch_check(struct io_watch *w, uint64_t now_ms);

/* Returns the duration in milliseconds of the run of slow reads that has ended since the last call,
 * or 0. Core thread only. */
uint64_t io_watch_take_run(struct io_watch *w);

/* Like io_watch_check(), for the core thread's own operations. They count in full, because no check
 * can run during them. */
uint64_t io_watch_check_own(struct io_watch *w);

#endif
