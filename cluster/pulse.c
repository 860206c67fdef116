/* Implements the pulse thread, which sleeps on a timerfd. */
#include "cluster/pulse.h"

#include "base/log.h"
#include "base/process/thread.h"

#include <errno.h>
#include <string.h>
#include <sys/timerfd.h>
#include <unistd.h>

/* Sets the timer, or stops it if ms is 0. The caller holds the lock. */
static void
set_timer(struct pulse *p, uint64_t ms)
{
    struct itimerspec timer = {.it_value = {(time_t)(ms / 1000), (long)(ms % 1000) * 1000000}};
    (void)timerfd_settime(p->timer_fd, 0, &timer, NULL);
}

static void
send_all(struct pulse *p)
{
    LIST_FOREACH (node, &p->targets) {
        struct pulse_target *target = CONTAINER_OF(node, struct pulse_target, node);
        target->send_cb(target);
    }
    if (--p->remaining > 0)
        set_timer(p, PULSE_INTERVAL_MS);
}

static void *
run(void *ctx)
{
    struct pulse *p = ctx;
    for (bool is_stopping = false; !is_stopping;) {
        uint64_t expirations;
        if (read(p->timer_fd, &expirations, sizeof expirations) < 0 && errno != EINTR)
            break;
        (void)pthread_mutex_lock(&p->lock);
        is_stopping = p->is_stopping;
        if (p->remaining > 0)
            send_all(p);
        (void)pthread_mutex_unlock(&p->lock);
    }
    return NULL;
}

void
pulse_init(struct pulse *p)
{
    *p = (struct pulse){.timer_fd = -1};
    (void)pthread_mutex_init(&p->lock, NULL);
    list_init(&p->targets);
}

enum status
pulse_start(struct pulse *p)
{
    p->timer_fd = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC);
    int error = p->timer_fd < 0
                    ? errno
                    : thread_create("hf-pulse", THREAD_SMALL_STACK_BYTES, run, p, &p->thread);
    if (error == 0)
        return ST_OK;
    log_event(LOG_ERROR, "node.no_thread", "name=pulse detail=%s", log_quote(strerror(error)));
    if (p->timer_fd >= 0)
        (void)close(p->timer_fd);
    p->timer_fd = -1;
    return ST_IO;
}

void
pulse_fini(struct pulse *p)
{
    if (p->timer_fd >= 0) {
        (void)pthread_mutex_lock(&p->lock);
        p->is_stopping = true;
        set_timer(p, 1);
        (void)pthread_mutex_unlock(&p->lock);
        (void)pthread_join(p->thread, NULL);
        (void)close(p->timer_fd);
    }
    (void)pthread_mutex_destroy(&p->lock);
}

static void
schedule(struct pulse *p, uint64_t ms)
{
    (void)pthread_mutex_lock(&p->lock);
    p->remaining = ms == 0 ? 0 : PULSE_COUNT;
    set_timer(p, ms);
    (void)pthread_mutex_unlock(&p->lock);
}

void
pulse_postpone(struct pulse *p, uint64_t now_ms, uint64_t delay_ms)
{
    /* This tolerance limits the rate of system calls. */
    if (p->due_ms >= now_ms + delay_ms + PULSE_INTERVAL_MS / 2)
        return;
    p->due_ms = now_ms + delay_ms + PULSE_INTERVAL_MS;
    schedule(p, delay_ms + PULSE_INTERVAL_MS);
}

void
pulse_cancel(struct pulse *p)
{
    if (p->due_ms != 0)
        schedule(p, 0);
    p->due_ms = 0;
}
