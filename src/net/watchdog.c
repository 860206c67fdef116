/* Watches the core thread from the thread that accepts connections.
 *
 * The watchdog sleeps until the core thread would be overdue, which saves wakeups on an idle node.
 * It then counts its own checks instead of measuring time, so a pause of the whole process counts
 * only once.
 *
 * To clients, a blocked node looks like a killed one: connections end without a reply, because
 * pending requests may still take effect, and the ports refuse new connections. */
#include "net/watchdog.h"

#include "base/log.h"
#include "base/mem.h"
#include "net/conn/conn_steps.h"
#include "net/listen.h"
#include "net/route.h"

static void
on_blocked(struct worker *w)
{
    acceptor_refuse(w->acceptor);
    /* These messages follow the connections that were accepted but not yet passed on. */
    for (unsigned i = 0; i < w->shared->worker_count; i++) {
        struct worker_control *control = mem_calloc(1, sizeof *control);
        control->kind = CONTROL_BLOCKED;
        mail_list_add(&w->hand_out[i], &control->mail);
    }
    log_event(LOG_WARN, "loop.blocked", "consequence=%s",
              log_quote("clients are disconnected and refused until the core thread continues"));
}

static void
on_check(struct timer *timer)
{
    struct worker *w = CONTAINER_OF(timer, struct worker, watchdog_timer);
    uint64_t now_ms = worker_now_ms(w);
    uint64_t due_ms = atomic_load(&w->shared->core_alive_ms) + WATCHDOG_OVERDUE_MS;
    uint64_t extra_checks = atomic_load(&w->shared->watchdog_delay_ms) / WATCHDOG_CHECK_MS;
    timers_set(&w->timers, timer, now_ms < due_ms ? due_ms : now_ms + WATCHDOG_CHECK_MS);
    if (now_ms < due_ms) {
        if (w->is_core_blocked) {
            acceptor_resume(w->acceptor);
            log_event(LOG_INFO, "loop.unblocked", "");
        }
        w->missed_checks = 0;
        w->is_core_blocked = false;
    } else if (++w->missed_checks >= WATCHDOG_CHECKS + extra_checks && !w->is_core_blocked) {
        w->is_core_blocked = true;
        on_blocked(w);
    }
}

void
watchdog_start(struct worker *w)
{
    w->watchdog_timer.cb = on_check;
    on_check(&w->watchdog_timer);
}

void
watchdog_disconnect(struct worker *w)
{
    conn_drop_all(w, "The node's core thread is blocked.");
    route_close_waiting(w);
}
