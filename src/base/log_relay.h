/* Writes the process's log lines on a thread of its own, so that a log that hangs stops no other thread.
 *
 * Lines wait in a buffer of LOG_RELAY_BYTES. A line that does not fit or cannot be written is dropped,
 * and the event log.dropped reports the count when the log works again. */
#ifndef HF_BASE_LOG_RELAY_H
#define HF_BASE_LOG_RELAY_H

#include "base/bytes.h"

#define LOG_RELAY_BYTES    (256u << 10)
#define LOG_RELAY_FLUSH_MS 1000

/* Starts the relay for fd, which must stay open. Call it at most once, before other threads log.
 * If path is not NULL, fd is that file, and the relay opens the path again whenever the file has been
 * renamed or deleted. Returns 0, or an errno value if the thread cannot be created. */
int log_relay_start(int fd, const char *path) MUST_USE;

/* Opens a log file for appending. Returns the descriptor, or -1 with errno set. */
int log_relay_open_file(const char *path) MUST_USE;

/* Queues a copy of a line of at most PIPE_BUF bytes that ends with a newline, and never waits for
 * the log. Returns false if the caller must write the line itself. Any thread. */
bool log_relay_write(struct slice line) MUST_USE;

/* Waits for at most LOG_RELAY_FLUSH_MS until the waiting lines are written. Call it before the process
 * exits. It takes no lock, so a signal handler may call it. */
void log_relay_flush(void);

/* Flushes the relay, and makes the calling thread write its further lines itself. A thread calls this
 * before it logs the reason for a crash, which must not be dropped. */
void log_relay_bypass(void);

/* Returns the number of lines that have been dropped. Any thread. */
uint64_t log_relay_dropped(void);

#endif
