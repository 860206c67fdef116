/* Route: what becomes of a client that has just arrived.
 *
 * Where this node does not lead, an arrival first waits for its client's first byte, as
 * long as a login may take: one that says nothing costs one descriptor here, and the
 * leader nothing at all.
 *
 * From then on it waits at most LIMIT_RELAY_WAIT_MS for a leader to be known, for its
 * name to be looked up, and for a connection to it; when a connection is refused (the
 * leader died, and the news is not here yet) it waits again, because nothing was read
 * from its client so far. All that wait try again after RETRY_MS, and at once when the
 * route changes.
 *
 * Relays end when another node leads. When only nobody knows who does, they stay for
 * RELAY_KEEP_MS: mostly it is the same one again, and its clients need not notice.
 *
 * A host written as a number is converted here; names go to the resolver, and the
 * answer is good for ADDRESS_MS, so that a thousand arrivals ask once. */
#include "net/route.h"

#include "base/log.h"
#include "base/mem.h"
#include "net/conn.h"
#include "net/relay.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#define RETRY_MS      200
#define ADDRESS_MS    1000
#define RELAY_KEEP_MS 2000

/* Takes it from those that wait, silently or not. */
static void
take_out(struct arrival *a)
{
    list_remove(&a->in_waiting);
    timers_clear(&a->worker->timers, &a->timer);
    if (a->heard_ms == 0)
        (void)event_del(&a->event);
}

static void
end_waiting(struct arrival *a)
{
    take_out(a);
    arrival_free(a);
}

static void
on_too_late(struct timer *timer)
{
    end_waiting(CONTAINER_OF(timer, struct arrival, timer));
}

static void
on_gone(void *ctx)
{
    end_waiting(ctx);
}

static void
wait_until(struct arrival *a, struct list *list, uint64_t at_ms)
{
    list_push_back(list, &a->in_waiting);
    (void)admission_own(a->admission, on_gone, a); /* also when it comes back */
    a->timer.cb = on_too_late;
    timers_set(&a->worker->timers, &a->timer, at_ms);
}

static void
wait_for_route(struct arrival *a)
{
    wait_until(a, &a->worker->route.waiting, a->heard_ms + LIMIT_RELAY_WAIT_MS);
}

static void
on_first_byte(evutil_socket_t fd, short what, void *ctx)
{
    (void)what;
    struct arrival *a = ctx;
    char byte;
    ssize_t got = recv(fd, &byte, 1, MSG_PEEK);
    if (got < 0 && (errno == EAGAIN || errno == EINTR))
        return;
    take_out(a);
    a->heard_ms = worker_now_ms(a->worker);
    if (got == 1 &&
        admission_advance(&a->worker->shared->admission, a->admission, ADMISSION_HEARD))
        route_arrival(a);
    else
        arrival_free(a);
}

static void
wait_for_first_byte(struct arrival *a)
{
    struct worker *w = a->worker;
    uint64_t at_ms = a->accepted_ms + directory_login_ms(&w->shared->directory);
    int result =
        event_assign(&a->event, w->base, a->fd, EV_READ | EV_PERSIST, on_first_byte, a);
    assert(result == 0);
    if (event_add(&a->event, NULL) == 0)
        wait_until(a, &w->route.silent, at_ms);
    else
        arrival_free(a);
}

static void
retry_later(struct worker *w)
{
    if (!timer_is_set(&w->route.retry))
        timers_set(&w->timers, &w->route.retry, worker_now_ms(w) + RETRY_MS);
}

static void
on_relay_failed(struct arrival *a)
{
    a->worker->route.good_until_ms =
        a->worker->route.good_until_ms == UINT64_MAX ? UINT64_MAX : 0;
    wait_for_route(a);
    retry_later(a->worker);
}

static void
ask_resolver(struct worker *w)
{
    struct route *r = &w->route;
    if (r->is_asking)
        return;
    r->is_asking = resolver_ask(w->shared->resolver, w->index, r->generation,
                                r->target.address) == ST_OK;
    if (!r->is_asking)
        retry_later(w);
}

void
route_arrival(struct arrival *a)
{
    struct worker *w = a->worker;
    if (w->is_draining || !admission_own(a->admission, on_gone, a)) {
        arrival_free(a);
        return;
    }
    enum net_route route =
        w->shared->doors[a->door].is_local ? NET_SERVE : w->route.target.route;
    if (route != NET_SERVE && a->heard_ms == 0) {
        wait_for_first_byte(a);
        return;
    }
    switch (route) {
    case NET_SERVE:
        conn_start(a);
        break;
    case NET_WAIT:
        wait_for_route(a);
        break;
    case NET_RELAY:
        if (worker_now_ms(w) < w->route.good_until_ms) {
            relay_start(a, on_relay_failed);
        } else {
            wait_for_route(a);
            ask_resolver(w);
        }
        break;
    }
}

/* Each of those that wait goes its way again; some may come back. */
static void
release(struct list *waiting)
{
    struct list old;
    list_init(&old);
    struct list_node *node;
    while ((node = list_pop_front(waiting)) != NULL)
        list_push_back(&old, node);
    while ((node = list_first(&old)) != NULL) {
        struct arrival *a = CONTAINER_OF(node, struct arrival, in_waiting);
        take_out(a);
        route_arrival(a);
    }
}

static void
on_retry(struct timer *timer)
{
    struct worker *w = CONTAINER_OF(timer, struct worker, route.retry);
    release(&w->route.waiting);
}

static void
end_relays(struct worker *w)
{
    timers_clear(&w->timers, &w->route.orphans);
    w->route.relays_to = 0;
    relay_close_all(w);
}

static void
on_orphans(struct timer *timer)
{
    end_relays(CONTAINER_OF(timer, struct worker, route.orphans));
}

/* What the new route means for the relays that there are. */
static void
look_after_relays(struct worker *w, const struct net_target *target)
{
    struct route *r = &w->route;
    bool is_known = target->route != NET_WAIT || target->leader != 0;
    if (r->relays_to != 0 && is_known && target->leader != r->relays_to)
        end_relays(w);
    if (target->route == NET_RELAY) {
        timers_clear(&w->timers, &r->orphans);
        r->relays_to = target->leader;
    } else if (r->relays_to != 0 && !timer_is_set(&r->orphans)) {
        timers_set(&w->timers, &r->orphans, worker_now_ms(w) + RELAY_KEEP_MS);
    }
}

void
route_init(struct worker *w)
{
    w->route.target.route = NET_WAIT;
    w->route.retry.cb = on_retry;
    w->route.orphans.cb = on_orphans;
}

static void
set_addresses(struct route *r)
{
    char host[128];
    char port[8];
    r->address_count = 0;
    r->good_until_ms = 0;
    r->is_asking = false;
    if (r->target.route == NET_RELAY &&
        socket_split(r->target.address, host, port) == ST_OK &&
        socket_look_up(host, port, true, r->addresses, CONTROL_ADDRESSES,
                       &r->address_count) == ST_OK)
        r->good_until_ms = UINT64_MAX;
}

void
route_set(struct worker *w, const struct net_target *target)
{
    struct route *r = &w->route;
    enum net_route old = r->target.route;
    r->target = *target;
    r->target.address[sizeof(r->target.address) - 1] = '\0';
    r->generation++;
    set_addresses(r);
    if (old == NET_SERVE && target->route != NET_SERVE && !target->has_gateways)
        conn_drop_leaders(w);
    look_after_relays(w, target);
    if (target->route == NET_SERVE)
        release(&r->silent);
    release(&r->waiting);
}

void
route_set_deadlines(struct worker *w)
{
    release(&w->route.silent);
}

void
route_resolved(struct worker *w, const struct control_resolved *answer)
{
    struct route *r = &w->route;
    if (answer->generation != r->generation)
        return; /* of a route that is gone */
    r->is_asking = false;
    r->address_count = answer->count;
    memcpy(r->addresses, answer->addresses, sizeof(r->addresses));
    if (answer->count == 0) {
        log_limited(LOG_WARN, "relay.unresolved", "leader=%llu address=%s",
                    (unsigned long long)r->target.leader, log_quote(r->target.address));
        retry_later(w);
        return;
    }
    r->good_until_ms = worker_now_ms(w) + ADDRESS_MS;
    release(&r->waiting);
}

void
route_close_waiting(struct worker *w)
{
    struct list *const lists[] = {&w->route.silent, &w->route.waiting};
    for (size_t i = 0; i < 2; i++)
        LIST_FOREACH_SAFE (node, lists[i]) {
            end_waiting(CONTAINER_OF(node, struct arrival, in_waiting));
        }
}
