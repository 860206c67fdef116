/* Keeps the dialled links from falling silent while the core thread is busy or blocked.
 *
 * Followers can thus tell a leader's long iteration from a suspended process or a broken network.
 * The core thread keeps postponing a timer, so the pulse thread wakes only if the core thread is
 * late. The pulses end after one second, so they cannot hide a core thread that hangs.
 *
 * Only the core thread calls these functions. */
#ifndef HF_CLUSTER_PULSE_H
#define HF_CLUSTER_PULSE_H

#include "base/container/list.h"
#include "base/status.h"

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#define PULSE_INTERVAL_MS 50
#define PULSE_COUNT       20

struct pulse_target {
    struct list_node node;
    /* Runs on the pulse thread, which holds the lock. */
    void (*send_cb)(struct pulse_target *target);
};

struct pulse {
    /* Protects the next three fields, and everything that a send_cb accesses. */
    pthread_mutex_t lock;
    struct list targets;
    unsigned remaining;
    bool is_stopping;
    uint64_t due_ms; /* The time of the first pulse, or 0 if none is scheduled. */
    int timer_fd;    /* -1 unless the thread is running. */
    pthread_t thread;
};

/* Initializes a pulse without a thread. */
void pulse_init(struct pulse *p);

/* Starts the thread. Logs the cause and returns ST_IO if that fails. */
enum status pulse_start(struct pulse *p) MUST_USE;

/* Stops the thread, if there is one. No target may remain. */
void pulse_fini(struct pulse *p);

/* Schedules the pulses for the case that the next call does not follow within delay_ms. A call never
 * moves them to an earlier time. */
void pulse_postpone(struct pulse *p, uint64_t now_ms, uint64_t delay_ms);

/* Cancels the scheduled pulses. */
void pulse_cancel(struct pulse *p);

#endif
