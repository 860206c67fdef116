/* Accepts client connections. One thread accepts for all threads, which spreads
 * connections evenly. It also makes a port that another process uses an error, whereas
 * SO_REUSEPORT would share the port.
 *
 * At the descriptor limit for clients, each new connection evicts an unauthenticated
 * connection whose grace period has ended (admission.h). Until then, new connections
 * wait in the listen backlog. The admin port has its own pool of descriptors, and each listening
 * socket pauses separately, so other clients cannot delay an operator.
 *
 * The process or the machine can still run out of descriptors, so the acceptor has one
 * in reserve. It closes the reserve, accepts and closes the waiting client, and reopens
 * the reserve. The client then fails immediately instead of hanging in the backlog.
 * Accepting also pauses for PAUSE_MS, because the listening socket stays readable and
 * the loop would spin. */
#include "net/listen.h"

#include "base/log.h"
#include "base/mem.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#define ACCEPTS_A_TICK 64
#define PAUSE_MS       100

struct listener {
    struct acceptor *acceptor;
    unsigned listener;
    int fd;
    bool is_added;
    bool is_refusing;
    struct event event;
    struct timer resume;
};

struct acceptor {
    struct worker *worker; /* NULL until acceptor_start(). */
    struct listener listeners[LISTEN_MAX];
    uint16_t ports[LISTEN_MAX];
    size_t count;
    int reserve; /* A spare descriptor for when none are left. */
    unsigned next_worker;
    uint64_t evicted_total; /* The number of evictions when they were last logged. */
};

static int
open_reserve(void)
{
    return open("/dev/null", O_RDONLY | O_CLOEXEC);
}

static enum status
add_listener(struct acceptor *a, unsigned listener, const char *address)
{
    if (a->count == LISTEN_MAX)
        return ST_RANGE;
    struct listener *l = &a->listeners[a->count];
    l->acceptor = a;
    l->listener = listener;
    enum status status = socket_listen(address, &l->fd);
    if (status == ST_OK)
        a->ports[a->count++] = socket_port(l->fd);
    return status;
}

enum status
acceptor_new(const struct net_listener *listeners, size_t count, struct acceptor **ret_acceptor)
{
    struct acceptor *a = mem_calloc(1, sizeof(*a));
    a->reserve = open_reserve();
    enum status status = ST_OK;
    for (unsigned i = 0; i < count; i++)
        for (size_t k = 0; status == ST_OK && k < listeners[i].listen_count; k++)
            status = add_listener(a, i, listeners[i].listen_addresses[k]);
    if (status == ST_OK)
        *ret_acceptor = a;
    else
        acceptor_free(a);
    return status;
}

static void
log_refusal(const char *reason)
{
    log_limited(LOG_WARN, "client.refused", "reason=%s", log_quote(reason));
}

static void
set_listening(struct listener *l, bool is_on)
{
    if (l->is_added == is_on || l->fd < 0)
        return;
    int result = is_on ? event_add(&l->event, NULL) : event_del(&l->event);
    l->is_added = is_on && result == 0;
}

static void
on_resume(struct timer *timer)
{
    struct listener *l = CONTAINER_OF(timer, struct listener, resume);
    if (l->acceptor->reserve < 0)
        l->acceptor->reserve = open_reserve();
    if (l->is_refusing && !socket_listen_again(l->fd)) {
        struct worker *w = l->acceptor->worker;
        log_refusal(strerror(errno));
        timers_set(&w->timers, timer, worker_now_ms(w) + PAUSE_MS);
        return;
    }
    l->is_refusing = false;
    set_listening(l, true);
}

static void
pause_accepting(struct listener *l, uint64_t pause_ms)
{
    struct worker *w = l->acceptor->worker;
    set_listening(l, false);
    timers_set(&w->timers, &l->resume, worker_now_ms(w) + pause_ms);
}

static void
do_without_descriptors(struct listener *l, int error)
{
    struct acceptor *a = l->acceptor;
    log_refusal(strerror(error));
    if (a->reserve >= 0) {
        (void)close(a->reserve);
        int fd = accept4(l->fd, NULL, NULL, SOCK_CLOEXEC);
        if (fd >= 0)
            (void)close(fd);
        a->reserve = open_reserve();
    }
    pause_accepting(l, PAUSE_MS);
}

static void
log_evictions(struct acceptor *a)
{
    const struct net_shared *s = a->worker->shared;
    uint64_t evicted_total =
        atomic_load(&s->admission.evicted_total) + atomic_load(&s->admin_reserve.evicted_total);
    if (evicted_total != a->evicted_total)
        log_refusal("too many unauthenticated connections: evicting the oldest");
    a->evicted_total = evicted_total;
}

/* Returns the descriptor pool for the listener's next connection. The admin port
 * prefers its own reserve. If the reserve is full, it uses a free descriptor of the
 * clients' pool. If both are full, it evicts a connection from the reserve. */
static struct admission *
choose_pool(const struct listener *l)
{
    struct net_shared *s = l->acceptor->worker->shared;
    bool uses_reserve =
        s->listeners[l->listener].is_admin &&
        (admission_has_capacity(&s->admin_reserve) || !admission_has_capacity(&s->admission));
    return uses_reserve ? &s->admin_reserve : &s->admission;
}

static void
hand_out(const struct listener *l, struct admission *pool, int fd, struct ip_address from)
{
    struct acceptor *a = l->acceptor;
    struct worker *w = a->worker;
    w->counts.accepted_total++;
    unsigned index = a->next_worker++ % w->shared->worker_count;
    struct admission_entry *admission = admission_enter(pool, &from, index, worker_now_ms(w));
    struct arrival *arrival = admission == NULL ? NULL : mem_try_calloc(1, sizeof(*arrival));
    if (arrival == NULL) {
        log_refusal("authenticated clients use all available descriptors, or memory ran out");
        admission_leave(pool, admission);
        admission_close(pool, fd);
        return;
    }
    socket_tune(fd);
    arrival->control.kind = CONTROL_ARRIVAL;
    arrival->worker = &w->shared->workers[index];
    arrival->listener = l->listener;
    arrival->pool = pool;
    arrival->admission = admission;
    arrival->accepted_ms = worker_now_ms(w);
    arrival->fd = fd;
    arrival->peer = from;
    mail_list_add(&w->hand_out[index], &arrival->control.mail);
}

static void
on_acceptable(evutil_socket_t fd, short what, void *ctx)
{
    (void)what;
    struct listener *l = ctx;
    struct acceptor *a = l->acceptor;
    log_evictions(a);
    for (unsigned i = 0; i < ACCEPTS_A_TICK; i++) {
        struct admission *pool = choose_pool(l);
        uint64_t wait_ms = admission_wait_ms(pool, worker_now_ms(a->worker));
        if (wait_ms > 0) {
            pause_accepting(l, wait_ms);
            return;
        }
        struct sockaddr_storage from = {0};
        socklen_t size = sizeof(from);
        int client = accept4(fd, (struct sockaddr *)&from, &size, SOCK_NONBLOCK | SOCK_CLOEXEC);
        if (client >= 0) {
            hand_out(l, pool, client, socket_ip(&from));
            continue;
        }
        int error = errno;
        if (error == EAGAIN)
            return;
        if (error == EMFILE || error == ENFILE || error == ENOBUFS || error == ENOMEM) {
            do_without_descriptors(l, error);
            return;
        }
        /* Errors such as ECONNABORTED affect only one client, so continue. */
    }
}

enum status
acceptor_start(struct acceptor *a, struct worker *w)
{
    a->worker = w;
    for (size_t i = 0; i < a->count; i++) {
        struct listener *l = &a->listeners[i];
        int result =
            event_assign(&l->event, w->base, l->fd, EV_READ | EV_PERSIST, on_acceptable, l);
        assert(result == 0);
        if (event_add(&l->event, NULL) != 0)
            return ST_IO;
        l->is_added = true;
        l->resume.cb = on_resume;
    }
    return ST_OK;
}

void
acceptor_refuse(struct acceptor *a)
{
    for (struct listener *l = a->listeners; l < a->listeners + a->count; l++) {
        set_listening(l, false);
        timers_clear(&a->worker->timers, &l->resume);
        l->is_refusing = true;
        if (l->fd >= 0)
            (void)shutdown(l->fd, SHUT_RD);
    }
}

void
acceptor_resume(struct acceptor *a)
{
    for (struct listener *l = a->listeners; l < a->listeners + a->count; l++)
        if (l->fd >= 0)
            on_resume(&l->resume);
}

void
acceptor_stop(struct acceptor *a)
{
    for (size_t i = 0; i < a->count; i++) {
        if (a->worker != NULL) {
            set_listening(&a->listeners[i], false);
            timers_clear(&a->worker->timers, &a->listeners[i].resume);
        }
        if (a->listeners[i].fd >= 0)
            (void)close(a->listeners[i].fd);
        a->listeners[i].fd = -1;
    }
}

void
acceptor_free(struct acceptor *a)
{
    if (a == NULL)
        return;
    acceptor_stop(a);
    if (a->reserve >= 0)
        (void)close(a->reserve);
    mem_free(a);
}

uint16_t
acceptor_port(const struct acceptor *a, size_t index)
{
    return index < a->count ? a->ports[index] : 0;
}
