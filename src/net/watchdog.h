/* Disconnects all clients while the core thread is blocked, for example by a frozen file system.
 * The network threads would otherwise keep answering pings, and no client would try another node. */
#ifndef HF_NET_WATCHDOG_H
#define HF_NET_WATCHDOG_H

#include "net/worker.h"

#define WATCHDOG_CHECK_MS 250
/* The core thread counts as blocked after this many consecutive checks without an iteration, which
 * take at most 3 s. An idle core thread runs once per second. */
#define WATCHDOG_CHECKS   11

/* Starts the checks on the thread that accepts connections. */
void watchdog_start(struct worker *w);

/* Closes the thread's connections, including those that wait for a leader. */
void watchdog_disconnect(struct worker *w);

#endif
