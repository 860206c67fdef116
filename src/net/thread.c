/* The event loop of a network thread.
 *
 *   poll ──► events: accept, read, write, mailbox wakeups
 *     ▲                         │
 *     │                         ▼
 *     └── end of the iteration: run timers, resume ready connections, flush output,
 *         free dead connections, post all RPC messages to the core with one wakeup
 *
 * Writes and wakeups are batched at the end of the iteration to save system calls. If
 * connections remain in the ready or drained list, the next poll does not block. */
#include "net/thread.h"

#include "net/conn/conn_steps.h"
#include "net/deliver.h"
#include "net/drain.h"
#include "net/route.h"
#include "net/watchdog.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/now.h"
#include "base/process/crash_log.h"
#include "base/process/thread.h"

#include <assert.h>
#include <errno.h>
#include <string.h>
#include <unistd.h>

/* Under memory pressure, the output budget is divided by this number. */
#define PRESSURE_DIVISOR 8

/* --- Mailboxes --- */

static void
close_everything(struct worker *w)
{
    /* With this flag set, connections that arrive later are rejected. */
    w->is_draining = true;
    conn_drop_all(w, "The node is stopping.");
    conn_cancel_pauses(w);
    route_close_waiting(w);
}

static void
on_control(struct worker *w, struct worker_control *control)
{
    switch (control->kind) {
    case CONTROL_ARRIVAL:
        route_arrival(CONTAINER_OF(control, struct arrival, control));
        return; /* route_arrival() has taken ownership. */
    case CONTROL_EVICT:
        admission_run_evictions(&w->shared->admission, w->index);
        admission_run_evictions(&w->shared->admin_reserve, w->index);
        break;
    case CONTROL_SERVING:
        route_set_serving(w, control->is_serving);
        break;
    case CONTROL_LIMITS:
        conn_set_all_deadlines(w);
        break;
    case CONTROL_ACCESS:
        conn_check_all_access(w);
        break;
    case CONTROL_DRAIN:
        drain_begin(w, control->drain_ms);
        break;
    case CONTROL_STANDBY:
        drain_set_standby(w, control->is_standby, control->drain_ms);
        break;
    case CONTROL_WATCH:
        watchdog_start(w);
        break;
    case CONTROL_BLOCKED:
        watchdog_disconnect(w);
        break;
    case CONTROL_STOP:
        w->is_stopping = true;
        close_everything(w);
        break;
    }
    mem_free(control);
}

static void
on_wakeup(evutil_socket_t fd, short what, void *ctx)
{
    (void)what;
    struct worker *w = ctx;
    uint64_t wakeups;
    /* Reset the eventfd first, so that no wakeup is lost. */
    ssize_t got = read(fd, &wakeups, sizeof(wakeups));
    (void)got;
    struct mail *mail = mailbox_take(&w->controls);
    while (mail != NULL) {
        struct worker_control *control = CONTAINER_OF(mail, struct worker_control, mail);
        mail = mail->next;
        on_control(w, control);
    }
    deliver_rpcs(w, mailbox_take(&w->rpcs));
}

/* --- The end of an iteration --- */

/* Resumes the ready connections. A connection that becomes ready again waits for the
 * next iteration. */
static void
run_ready(struct worker *w)
{
    struct list now;
    struct list_node *node;
    list_init(&now);
    while ((node = list_pop_front(&w->ready)) != NULL)
        list_push_back(&now, node);
    while ((node = list_pop_front(&now)) != NULL)
        conn_resume(CONTAINER_OF(node, struct conn, in_ready));
}

/* Flushes all output and refills it from the backlogs, until the sockets block or the
 * iteration's limit is reached. */
static void
flush_backlogs(struct worker *w)
{
    conn_flush_all(w);
    bool has_more = !list_is_empty(&w->drained);
    while (has_more) { /* Bounded by the size of the backlogs. */
        deliver_backlogs(w);
        conn_flush_all(w);
        has_more = !list_is_empty(&w->drained) && !deliver_is_over_budget(w);
    }
    w->budget.sent_before = w->counts.sent_bytes_total;
    w->budget.received_before = w->counts.received_bytes_total;
    w->budget.converted_bytes = 0;
}

static void
reap(struct worker *w)
{
    struct list_node *node;
    while ((node = list_pop_front(&w->dead)) != NULL)
        conn_free(CONTAINER_OF(node, struct conn, in_conns));
}

static void
send_mail(struct worker *w)
{
    struct net_shared *s = w->shared;
    if (mailbox_put(s->core_box, &w->admitted))
        s->wakeup_cb(s->wakeup_ctx);
    for (unsigned i = 0; i < s->worker_count; i++)
        if (mailbox_put(&s->workers[i].controls, &w->hand_out[i]))
            worker_wake(&s->workers[i]);
}

static void
end_tick(struct worker *w)
{
    timers_run(&w->timers, worker_now_ms(w));
    run_ready(w);
    flush_backlogs(w);
    if (atomic_load_explicit(&w->shared->has_memory_pressure, memory_order_relaxed))
        conn_evict(w, w->budget.pending_output_max / PRESSURE_DIVISOR);
    else
        /* Check the budget even without new output, because reading can also increase a
         * protocol's memory. */
        conn_evict(w, w->budget.pending_output_max);
    conn_wake_wait_list(w);
    conn_grant_reservations(w);
    conn_serve_flows(w);
    reap(w);
    /* Publish the counters before the core receives the related messages. */
    worker_publish_counts(w);
    if (!w->is_stopping)
        /* A thread that is stopping sends nothing more to the core. worker_fini() frees
         * its unsent RPC messages. */
        send_mail(w);
    timers_arm(&w->timers, now_monotonic_ms()); /* The iteration may have been long. */
    w->handshakes = 0;
    w->tick.now_ms = 0;
}

static void *
run(void *ctx)
{
    struct worker *w = ctx;
    while (!w->is_stopping) {
        bool has_work = !list_is_empty(&w->ready) || !list_is_empty(&w->drained);
        int flags = EVLOOP_ONCE | (has_work ? EVLOOP_NONBLOCK : 0);
        if (event_base_loop(w->base, flags) < 0) {
            crash_log_prepare_abort();
            log_event(LOG_ERROR, "net.failed", "thread=%u errno=%d reason=%s", w->index, errno,
                      "\"the event loop failed, aborting\"");
            abort();
        }
        end_tick(w);
    }
    (void)event_del(&w->wakeup_event);
    return NULL;
}

enum status
thread_start(struct worker *w, struct acceptor *acceptor)
{
    deliver_init(w);
    int result =
        event_assign(&w->wakeup_event, w->base, w->wakeup, EV_READ | EV_PERSIST, on_wakeup, w);
    assert(result == 0);
    if (event_add(&w->wakeup_event, NULL) != 0)
        return ST_IO;
    w->acceptor = acceptor;
    if (acceptor != NULL && acceptor_start(acceptor, w) != ST_OK)
        return ST_IO;
    result = thread_create("hf-network", 0, run, w, &w->thread);
    if (result != 0)
        log_event(LOG_ERROR, "node.no_thread", "name=network detail=%s",
                  log_quote(strerror(result)));
    return result == 0 ? ST_OK : ST_IO;
}

void
thread_join(struct worker *w)
{
    int result = pthread_join(w->thread, NULL);
    assert(result == 0);
}
