/* Controls: what the core thread and the acceptor tell a network thread,
 * beside the parcels. Each is one allocation; the thread that takes it frees it. */
#ifndef HF_NET_CONTROL_H
#define HF_NET_CONTROL_H

#include "base/mailbox.h"

#include <stdbool.h>
#include <stdint.h>

enum control_kind {
    CONTROL_ARRIVAL, /* struct arrival: a connection was accepted for this thread */
    CONTROL_EVICT,   /* connections that have to go: admission_run_evictions() */
    CONTROL_SERVING, /* struct control_serving */
    CONTROL_LIMITS,  /* a time limit changed: set the deadlines again */
    CONTROL_DRAIN,   /* struct control_drain */
    CONTROL_STOP,    /* close everything and end */
};

struct worker_control {
    struct mail mail; /* first: a mail is a control */
    enum control_kind kind;
};

struct control_serving {
    struct worker_control control;
    bool is_serving;
};

struct control_drain {
    struct worker_control control;
    uint64_t drain_ms;
};

#endif
