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
 * whose socket is full gets no reservation. The other connections get theirs in order
 * of arrival.
 *
 * Reservations use at most a fixed fraction of the budget. A reservation ends when the
 * core replies, whether or not the client reads that reply. Clients that do not read
 * therefore never delay the requests of other clients. */
#include "net/conn_steps.h"

#define BUDGET_DIVISOR 8 /* Reservations take at most an eighth of the budget. */

void
conn_request_reservation(struct conn *c)
{
    if (c->stream.large_request != NULL && !list_is_linked(&c->in_reply_waiters) &&
        !conn_is_congested(c))
        list_push_back(&c->worker->budget.reply_waiters, &c->in_reply_waiters);
}

/* Returns true if size_bytes can be reserved for a reply. If nothing else is reserved,
 * any size is allowed, so that a small budget cannot block a request forever. */
static bool
can_reserve(const struct thread_budget *s, size_t size_bytes)
{
    return s->reserved_reply_bytes == 0 || s->reserved_reply_bytes + size_bytes <=
                                               s->pending_output_max / BUDGET_DIVISOR;
}

void
conn_grant_reservations(struct worker *w)
{
    struct thread_budget *s = &w->budget;
    LIST_FOREACH_SAFE (node, &s->reply_waiters) {
        struct conn *c = CONTAINER_OF(node, struct conn, in_reply_waiters);
        if (!can_reserve(s, c->stream.large_reply_bytes))
            return;
        list_remove(node);
        if (conn_is_congested(c))
            /* Skip a connection whose socket is full. conn_flush() adds it to
             * reply_waiters again later. */
            continue;
        c->reserved_reply_bytes = c->stream.large_reply_bytes;
        s->reserved_reply_bytes += c->reserved_reply_bytes;
        s->pending_output_bytes += c->reserved_reply_bytes;
        worker_send(w, c->stream.large_request);
        c->stream.large_request = NULL;
    }
}

void
conn_end_reservation(struct conn *c)
{
    struct thread_budget *s = &c->worker->budget;
    s->reserved_reply_bytes -= c->reserved_reply_bytes;
    s->pending_output_bytes -= c->reserved_reply_bytes;
    c->reserved_reply_bytes = 0;
    if (list_is_linked(&c->in_reply_waiters))
        list_remove(&c->in_reply_waiters);
    if (c->stream.large_request != NULL)
        rpc_free(c->stream.large_request);
    c->stream.large_request = NULL;
}
