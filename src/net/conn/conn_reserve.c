/* Reserves memory in the output budget for large replies.
 *
 * A request of a few bytes can cause a reply of a megabyte. That reply passes through
 * the broker's outbox, the channel from the leader to this node and a mailbox, none of
 * which can reject it. Its size is therefore reserved in the thread's output budget
 * (conn_output_limit.c) before the request is sent. When the reply arrives, the
 * reservation ends and the reply counts as pending output.
 *
 * A connection has at most one request with a reservation. Its socket is not read
 * meanwhile, so a client cannot free the reservation by disconnecting. A connection
 * whose socket is full gets no reservation. The other connections of a tenant get theirs in
 * order of arrival, and the tenants are served round-robin.
 *
 * Reservations use at most a fixed fraction of the budget. A reservation ends when the
 * core replies, whether or not the client reads that reply. Clients that do not read
 * therefore never delay the requests of other clients. */
#include "net/conn/conn_steps.h"

#define BUDGET_DIVISOR 8 /* One tenant's reservations take at most an eighth of the budget. */

void
conn_request_reservation(struct conn *c)
{
    if (c->stream.large_request != NULL && !list_is_linked(&c->in_reply_waiters) &&
        !conn_is_congested(c))
        waiters_add(&c->worker->budget.reply_waiters, &c->tenant->reply_waiters,
                    &c->in_reply_waiters);
}

/* Returns true if size_bytes can be reserved for a reply to the tenant. The tenant's first
 * reservation may exceed the limit, so that a small budget cannot block a request forever. */
static bool
can_reserve(const struct thread_budget *s, const struct budget_tenant *t, size_t size_bytes)
{
    uint64_t load = budget_load(s->reserved_reply_bytes, t->reserved_reply_bytes);
    return load + (t->reserved_reply_bytes == 0 ? 0 : size_bytes) <=
           s->pending_output_max / BUDGET_DIVISOR;
}

/* Serves the tenant's first waiting connection. Returns false if it must continue to wait. */
static bool
grant(struct worker *w, struct budget_tenant *t)
{
    struct thread_budget *s = &w->budget;
    struct conn *c =
        CONTAINER_OF(list_first(&t->reply_waiters.conns), struct conn, in_reply_waiters);
    if (!can_reserve(s, t, c->stream.large_reply_bytes))
        return false;
    waiters_remove(&t->reply_waiters, &c->in_reply_waiters);
    if (conn_is_congested(c))
        /* Skip a connection whose socket is full. conn_flush() adds it to
         * reply_waiters again later. */
        return true;
    c->reserved_reply_bytes = c->stream.large_reply_bytes;
    t->reserved_reply_bytes += c->reserved_reply_bytes;
    s->reserved_reply_bytes += c->reserved_reply_bytes;
    s->pending_output_bytes += c->reserved_reply_bytes;
    worker_send(w, c->stream.large_request);
    c->stream.large_request = NULL;
    return true;
}

void
conn_grant_reservations(struct worker *w)
{
    struct list *tenants = &w->budget.reply_waiters;
    struct list_node *node = tenants->head.next;
    /* The loop is bounded, because each iteration either skips a tenant or removes one
     * waiting connection. */
    while (node != &tenants->head) {
        struct list_node *previous = node->prev;
        if (!grant(w, CONTAINER_OF(node, struct budget_tenant, reply_waiters.in_budget))) {
            previous = node;
        } else if (list_is_linked(node)) {
            list_remove(node);
            list_push_back(tenants, node);
        }
        node = previous->next;
    }
}

void
conn_end_reservation(struct conn *c)
{
    struct thread_budget *s = &c->worker->budget;
    s->reserved_reply_bytes -= c->reserved_reply_bytes;
    s->pending_output_bytes -= c->reserved_reply_bytes;
    c->tenant->reserved_reply_bytes -= c->reserved_reply_bytes;
    c->reserved_reply_bytes = 0;
    if (list_is_linked(&c->in_reply_waiters))
        waiters_remove(&c->tenant->reply_waiters, &c->in_reply_waiters);
    if (c->stream.large_request != NULL)
        rpc_free(c->stream.large_request);
    c->stream.large_request = NULL;
}
