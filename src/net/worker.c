/* Creates and frees the state of a network thread, and posts its messages.
 *
 * The libevent base has no locks, because no other thread accesses it. Other threads
 * post to the mailboxes and write to an eventfd that the base watches. */
#include "net/worker.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/now.h"

#include <assert.h>
#include <errno.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

/* Creates a libevent base without locks, for use by one thread. Returns NULL if memory
 * or descriptors run out. */
static struct event_base *
new_event_base(void)
{
    struct event_config *config = event_config_new();
    if (config == NULL)
        return NULL;
    (void)event_config_set_flag(config, EVENT_BASE_FLAG_NOLOCK);
    struct event_base *base = event_base_new_with_config(config);
    event_config_free(config);
    return base;
}

static void
init_lists(struct worker *w)
{
    map_init(&w->by_number);
    list_init(&w->conns);
    list_init(&w->waiting);
    list_init(&w->leaderless);
    list_init(&w->ready);
    list_init(&w->dirty);
    list_init(&w->drained);
    list_init(&w->dead);
    mailbox_init(&w->rpcs);
    mailbox_init(&w->controls);
}

static bool
make_context(struct worker *w)
{
    const struct net_shared *s = w->shared;
    w->context = mem_try_calloc(s->listener_count, sizeof(*w->context));
    for (size_t i = 0; w->context != NULL && i < s->listener_count; i++) {
        const struct protocol *protocol = s->listeners[i].protocol;
        if (protocol->thread_new == NULL)
            continue;
        w->context[i] = protocol->thread_new(s->listeners[i].options);
        if (w->context[i] == NULL)
            return false;
    }
    return w->context != NULL;
}

static void
free_context(struct worker *w)
{
    for (size_t i = 0; w->context != NULL && i < w->shared->listener_count; i++)
        if (w->context[i] != NULL)
            w->shared->listeners[i].protocol->thread_free(w->context[i]);
    mem_free(w->context);
}

enum status
worker_init(struct worker *w, struct net_shared *shared, unsigned index)
{
    memset(w, 0, sizeof(*w));
    w->shared = shared;
    w->index = index;
    w->next_conn = (uint64_t)index << WORKER_SHIFT;
    budget_init(&w->budget, shared->pending_output_max, shared->pending_request_max);
    flows_init(&w->flows, shared->worker_count);
    init_lists(w);
    w->wakeup = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    w->base = new_event_base();
    w->buffer = mem_try_alloc(WORKER_BUFFER_BYTES);
    w->hand_out = mem_try_calloc(shared->worker_count, sizeof(*w->hand_out));
    if (w->base != NULL)
        timers_init(&w->timers, w->base);
    enum status status = w->wakeup < 0 || w->base == NULL ? ST_IO : ST_OK;
    if (!make_context(w) || w->buffer == NULL || w->hand_out == NULL)
        status = ST_NOMEM;
    if (status != ST_OK)
        log_event(LOG_ERROR, "net.failed", "reason=\"cannot initialize a network thread\" error=%s",
                  log_quote(status_name(status)));
    return status;
}

static void
free_controls(struct mail *mail)
{
    while (mail != NULL) {
        struct worker_control *control = CONTAINER_OF(mail, struct worker_control, mail);
        mail = mail->next;
        if (control->kind == CONTROL_ARRIVAL)
            arrival_free(CONTAINER_OF(control, struct arrival, control));
        else
            mem_free(control);
    }
}

void
worker_fini(struct worker *w)
{
    assert(list_is_empty(&w->conns) && list_is_empty(&w->waiting));
    free_controls(mailbox_take(&w->controls));
    rpc_list_free(&(struct mail_list){.first = mailbox_take(&w->rpcs)});
    rpc_list_free(&w->tick.to_core);
    rpc_list_free(&w->admitted);
    for (unsigned i = 0; w->hand_out != NULL && i < w->shared->worker_count; i++)
        free_controls(w->hand_out[i].first);
    if (w->base != NULL) {
        timers_fini(&w->timers);
        event_base_free(w->base);
    }
    if (w->wakeup >= 0)
        (void)close(w->wakeup);
    map_fini(&w->by_number);
    budget_fini(&w->budget);
    flows_fini(&w->flows);
    bytes_fini(&w->spare);
    free_context(w);
    mem_free(w->buffer);
    mem_free(w->hand_out);
}

uint64_t
worker_now_ms(struct worker *w)
{
    if (w->tick.now_ms == 0) {
        w->flows.now_us = now_monotonic_us();
        w->flows.target_us = atomic_load_explicit(&w->shared->target_us, memory_order_relaxed);
        w->tick.now_ms = w->flows.now_us / 1000;
    }
    return w->tick.now_ms;
}

void
worker_send(struct worker *w, struct rpc_msg *rpc)
{
    mail_list_add(&w->tick.to_core, &rpc->mail);
}

void
worker_wake(struct worker *w)
{
    uint64_t one = 1;
    ssize_t written;
    do
        written = write(w->wakeup, &one, sizeof(one));
    while (written < 0 && errno == EINTR);
    /* EAGAIN means that the counter is full, so a wakeup is already pending. */
}

void
worker_post(struct worker *w, struct worker_control control)
{
    struct mail_list chain = {NULL, NULL};
    struct worker_control *copy = mem_copy(&control, sizeof control);
    mail_list_add(&chain, &copy->mail);
    if (mailbox_put(&w->controls, &chain))
        worker_wake(w);
}

void
worker_publish_counts(struct worker *w)
{
    w->counts.pending_output_bytes = w->budget.pending_output_bytes;
    w->counts.pending_request_bytes = w->budget.pending_bytes + w->budget.retry_bytes;
    const uint64_t *values = (const uint64_t *)(const void *)&w->counts;
    for (size_t i = 0; i < sizeof(w->counts) / sizeof(uint64_t); i++)
        atomic_store_explicit(&w->published.values[i], values[i], memory_order_relaxed);
}

void
arrival_free(struct arrival *a)
{
    timers_clear(&a->worker->timers, &a->timer);
    admission_leave(a->pool, a->admission);
    if (a->fd >= 0)
        admission_close(a->pool, a->fd);
    mem_free(a);
}
