/* Starts a new connection, or makes it wait while the node has no leader.
 *
 * Nothing is read from a waiting connection. It starts as soon as the node can reach a
 * leader, so a short election only delays the client. After LIMIT_LEADER_WAIT_MS it is
 * closed, so that the client can try another node.
 *
 * An HTTP connection may carry a readiness check, which must not wait. Such a connection starts
 * immediately, and any other request waits in its input for the same time. A connection from a TCP
 * proxy also starts, and waits after its PROXY header, so that it counts for its client's address. */
#include "net/route.h"

#include "net/conn/conn.h"

static void
stop_waiting(struct arrival *a)
{
    list_remove(&a->in_waiting);
    timers_clear(&a->worker->timers, &a->timer);
}

static void
close_waiting(void *ctx)
{
    stop_waiting(ctx);
    arrival_free(ctx);
}

static void
on_timeout(struct timer *timer)
{
    close_waiting(CONTAINER_OF(timer, struct arrival, timer));
}

void
route_arrival(struct arrival *a)
{
    struct worker *w = a->worker;
    const struct net_listener *listener = &w->shared->listeners[a->listener];
    bool awaits_leader = !w->is_serving && !listener->is_admin;
    bool is_refused =
        w->is_standby && !listener->is_admin && !listener->protocol->reports_readiness;
    if (w->is_draining || is_refused || !admission_own(a->admission, close_waiting, a)) {
        arrival_free(a);
    } else if (!awaits_leader || listener->protocol->reports_readiness ||
               ip_networks_contain(&w->shared->tcp_proxies, &a->peer)) {
        conn_start(a, awaits_leader);
    } else {
        list_push_back(&w->waiting, &a->in_waiting);
        a->timer.cb = on_timeout;
        timers_set(&w->timers, &a->timer, a->accepted_ms + LIMIT_LEADER_WAIT_MS);
    }
}

void
route_set_serving(struct worker *w, bool is_serving)
{
    w->is_serving = is_serving;
    if (!is_serving)
        return;
    conn_resume_leaderless(w);
    LIST_FOREACH_SAFE (node, &w->waiting) {
        struct arrival *a = CONTAINER_OF(node, struct arrival, in_waiting);
        stop_waiting(a);
        route_arrival(a);
    }
}

void
route_close_waiting(struct worker *w)
{
    LIST_FOREACH_SAFE (node, &w->waiting) {
        close_waiting(CONTAINER_OF(node, struct arrival, in_waiting));
    }
}
