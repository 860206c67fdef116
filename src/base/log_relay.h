/* Writes log lines on a thread of its own, for threads that must keep running if the log hangs.
 *
 * A caller normally waits until its line is written, so that the line precedes the effects of its
 * event. If that takes LOG_RELAY_WAIT_MS, callers stop waiting until the relay has caught up. */
#ifndef HF_BASE_LOG_RELAY_H
#define HF_BASE_LOG_RELAY_H

#include "base/bytes.h"

#define LOG_RELAY_WAIT_MS 250
#define LOG_RELAY_BYTES   (64u << 10)

struct log_relay;

/* Starts a relay for fd, which is borrowed. Returns NULL with errno set if the thread cannot be created. */
struct log_relay *log_relay_new(int fd);

/* Writes the waiting lines, stops the thread and frees r. */
void log_relay_free(struct log_relay *r);

/* Writes a copy of a line that ends with a newline. Drops the line if more than LOG_RELAY_BYTES
 * would be waiting. Any thread. */
void log_relay_write(struct log_relay *r, struct slice line);

/* Returns the descriptor of the process's log. Defined in log.c. */
int log_descriptor(void);

/* Sends the calling thread's log lines through r, or writes them directly again if r is NULL. A
 * thread must do the latter before it logs the reason for aborting. Defined in log.c. */
void log_use_relay(struct log_relay *r);

#endif
