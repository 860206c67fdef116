/* Writes to a pipe or socket on standard output, and waits until its reader has taken the bytes.
 *
 * A successful write() only means that the bytes are in the kernel's buffer, which is discarded when
 * the reader exits. A command that deletes what it has printed must therefore wait for the reader. */
#ifndef HF_CTL_READER_H
#define HF_CTL_READER_H

#include "base/bytes.h"

#include <pthread.h>

struct holdfast;

enum reader_result {
    READER_DONE,        /* The buffer is empty. */
    READER_FAILED,      /* errno has the cause, which is EPIPE if the reader has gone. */
    READER_TIMED_OUT,   /* The reader has paused for too long. */
    READER_INTERRUPTED, /* See ctl/cli/interrupt.h. */
};

struct reader_watch {
    bool is_pipe;
    bool has_read; /* True once reader_hand_over() has succeeded. */
    _Atomic bool has_gone;
    /* The caller sets this before its last data, after which the reader may close its end. */
    _Atomic bool is_at_end;
    int pipe_bytes; /* The original capacity of the pipe. */
    int epoll_fd;
    struct holdfast *client;
    pthread_t thread;
};

/* Returns true if standard output is a pipe or a socket. */
bool reader_exists(void);

/* Starts a thread that sets has_gone and stops the client when the reader closes its end. Requires
 * reader_exists(). Returns false and sets errno on failure. */
bool reader_watch_init(struct reader_watch *r, struct holdfast *client) MUST_USE;

/* Ends the thread, and restores the capacity of the pipe. */
void reader_watch_fini(struct reader_watch *r);

/* Writes data, and waits until it has left the buffer. Until has_read is set, the reader may pause
 * for only timeout_ms, unless that is 0. Afterwards it may be arbitrarily slow, unless it has started
 * this command: it may then be waiting for the exit, and gets twice that time. */
enum reader_result
reader_hand_over(struct reader_watch *r, struct slice data, uint64_t timeout_ms) MUST_USE;

#endif
