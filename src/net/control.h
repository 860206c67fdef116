/* Control messages from the core thread or the acceptor to a network thread. Each is a
 * single allocation that the receiving thread frees. */
#ifndef HF_NET_CONTROL_H
#define HF_NET_CONTROL_H

#include "base/container/mailbox.h"

#include <stdbool.h>
#include <stdint.h>

enum control_kind {
    CONTROL_ARRIVAL, /* A connection was accepted for this thread (struct arrival). */
    CONTROL_EVICT,   /* The thread must call admission_run_evictions(). */
    CONTROL_SERVING, /* A leader became reachable or unreachable. */
    CONTROL_LIMITS,  /* A timeout has changed, so deadlines must be recomputed. */
    CONTROL_ACCESS,  /* The access keys have changed, so all logins must be checked. */
    CONTROL_DRAIN,   /* Close all connections gradually. */
    CONTROL_STANDBY, /* The node has lost or got its vote. */
    CONTROL_WATCH,   /* The core thread has started its event loop (watchdog.h). */
    CONTROL_BLOCKED, /* The core thread is blocked. */
    CONTROL_STOP,    /* Close all connections and end the thread. */
};

struct worker_control {
    struct mail mail; /* Must be the first field. */
    enum control_kind kind;
    bool is_serving;   /* For CONTROL_SERVING. */
    bool is_standby;   /* For CONTROL_STANDBY. */
    uint64_t drain_ms; /* For CONTROL_DRAIN and CONTROL_STANDBY. */
};

#endif
