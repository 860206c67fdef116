/* Disconnects all clients while the core thread is blocked, for example by a frozen file system.
 * The network threads would otherwise keep answering pings, and no client would try another node. */
#ifndef HF_NET_WATCHDOG_H
#define HF_NET_WATCHDOG_H

#include "net/worker.h"

/* The core thread is overdue after this time without an iteration. It runs at least once per second. */
#define WATCHDOG_OVERDUE_MS 1500
#define WATCHDOG_CHECK_MS   250
/* It counts as blocked if it is overdue in this many consecutive checks, which is after 2.75 s.
 * net_set_watchdog_delay() adds further checks. */
#define WATCHDOG_CHECKS     6

/* Starts the checks on the thread that accepts connections. */
void watchdog_start(struct worker *w);

/* Closes the thread's connections, including those that wait for a leader. */
void watchdog_disconnect(struct worker *w);

#endif
