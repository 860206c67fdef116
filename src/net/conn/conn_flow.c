/* Makes requests wait while the window of their flow is full (net/flows.h).
 *
 * Only a parsed request shows its flow, and one frame can contain thousands of requests. The check
 * therefore comes after the protocol. A request that does not fit is held in its connection, and
 * so are the connection's later messages, which keeps their order. A connection that holds
 * CONN_TURN_BYTES stalls, so the rest waits in the socket. The connections of a flow take turns.
 *
 * Held requests count as pending for the memory limits. A reply frees the window when it reaches
 * this thread, so a client that does not read cannot block its flow. */
#include "net/conn/conn_steps.h"

#include "base/minmax.h"
#include "net/deliver.h"
#include "rpc/api_request.h"
#include "rpc/client_batch.h"

/* The cost of an API request and of each of its entries, in addition to the message bodies. */
#define API_REQUEST_BYTES 2048
#define API_ENTRY_BYTES   512
/* A long poll without messages takes at least a second. */
#define SHORT_POLL_US     500000
/* The bytes of a message beyond this size count twice. The minimum window suits small messages,
 * whose cost is mostly overhead that never reaches the disk. */
#define SMALL_BYTES       2048

static bool
uses_queue_wait(const struct rpc_msg *rpc)
{
    if (rpc->kind != RPC_API_REQUEST)
        return false;
    const struct api_request *r = CONTAINER_OF(rpc, const struct api_request, rpc);
    return r->operation == API_RECEIVE && !r->has_wait;
}

/* Receives have their own flow, so that polls that wait unexpectedly do not delay deletes. */
static uint64_t
api_flow_queue(const struct api_request *r)
{
    return map_hash(r->queue, r->queue_size) + (r->operation == API_RECEIVE);
}

/* Such a poll does not count, because it would block its flow while it waits at the leader. */
static bool
is_likely_long_poll(const struct conn *c, const struct rpc_msg *rpc)
{
    if (rpc->kind != RPC_API_REQUEST)
        return false;
    const struct api_request *r = CONTAINER_OF(rpc, const struct api_request, rpc);
    return r->operation == API_RECEIVE &&
           (r->has_wait ? r->wait_secs > 0 : !r->ticket.is_short_poll) &&
           !flows_has_backlog(&c->worker->flows, c->tenant->number, api_flow_queue(r));
}

/* Returns the cost of `count` messages that have this size together. */
static size_t
weigh(size_t size_bytes, uint64_t count)
{
    return size_bytes + excess_u64(size_bytes, max_u64(count, 1) * SMALL_BYTES);
}

static size_t
api_cost_bytes(const struct api_request *r)
{
    if (r->operation > API_EXTEND || api_is_release(&r->rpc))
        return 0;
    return API_REQUEST_BYTES + (size_t)r->entries * API_ENTRY_BYTES +
           weigh(api_request_sent_bytes(r), r->entries);
}

/* Returns the bytes that a message takes of its flow's window, or 0 if it belongs to no flow. */
static size_t
cost_bytes(const struct rpc_msg *rpc)
{
    if (rpc->kind == RPC_API_REQUEST)
        return api_cost_bytes(CONTAINER_OF(rpc, const struct api_request, rpc));
    if (!rpc_is_request(rpc->kind) || rpc->kind == RPC_LOGIN || rpc->kind == RPC_ADMIN)
        return 0;
    const struct request *r = CONTAINER_OF(rpc, const struct request, rpc);
    if (rpc->kind == RPC_TRANSACTION)
        return weigh(r->charged_bytes,
                     r->transaction->send_count + r->transaction->settlement_count);
    return weigh(r->charged_bytes, rpc->kind == RPC_BATCH ? r->batch->count : 1);
}

static struct flow_ticket *
ticket_of(struct rpc_msg *rpc)
{
    return rpc->kind == RPC_API_REQUEST ? &CONTAINER_OF(rpc, struct api_request, rpc)->ticket
                                        : &CONTAINER_OF(rpc, struct request, rpc)->ticket;
}

static struct request_flow *
flow_of(const struct conn *c, const struct rpc_msg *rpc)
{
    struct flows *s = &c->worker->flows;
    uint64_t tenant = c->tenant->number;
    if (rpc->kind == RPC_API_REQUEST) {
        const struct api_request *api = CONTAINER_OF(rpc, const struct api_request, rpc);
        return flows_get(s, tenant, api_flow_queue(api), api->operation == API_SEND);
    }
    const struct request *r = CONTAINER_OF(rpc, const struct request, rpc);
    if (rpc->kind == RPC_TRANSACTION && r->transaction->target_count > 0) {
        const struct transaction_target *first = r->transaction->targets;
        return flows_get(s, tenant, map_hash(first->name, first->name_size), true);
    }
    return flows_get(s, tenant, c->queue != NULL ? c->queue->number : r->ticket.queue,
                     rpc->kind == RPC_PUBLISH ||
                         (rpc->kind == RPC_BATCH && r->batch->publishes != NULL));
}

/* Counts a request in its flow and returns true, or makes c wait for that flow. `turn` is the flow
 * in which c is ahead of the other waiters, or NULL.
 *
 * During a turn, a request that would wait for another flow counts in `turn` instead. Otherwise a
 * connection that alternates between two full flows would send only one request in each round. */
static bool
enter_flow(struct conn *c, struct rpc_msg *rpc, size_t size_bytes, struct request_flow *turn)
{
    struct flows *s = &c->worker->flows;
    if (size_bytes == 0 || s->target_us == 0 || is_likely_long_poll(c, rpc))
        return true;
    struct request_flow *f = flow_of(c, rpc);
    bool is_free = flows_may_send(s, f) && list_is_empty(&f->waiters);
    bool has_turn = turn != NULL && c->turn_bytes < CONN_TURN_BYTES;
    if (is_free || (has_turn && flows_may_send(s, turn))) {
        flows_send(s, is_free ? f : turn, size_bytes, ticket_of(rpc));
        return true;
    }
    if (has_turn) {
        list_push_front(&turn->waiters, &c->in_flow);
    } else {
        list_push_back(&f->waiters, &c->in_flow);
        c->turn_bytes = 0;
    }
    return false;
}

void
conn_admit_requests(struct worker *w)
{
    if (w->flows.target_us == 0 && flows_is_empty(&w->flows)) {
        rpc_list_move(&w->admitted, &w->tick.to_core);
        return;
    }
    struct conn *c = NULL;
    for (struct mail *mail = w->tick.to_core.first, *next; mail != NULL; mail = next) {
        struct rpc_msg *rpc = CONTAINER_OF(mail, struct rpc_msg, mail);
        next = mail->next;
        if (c == NULL || c->stream.number != rpc_connection(rpc->conn))
            c = deliver_find_conn(w, rpc->conn);
        if (c != NULL && uses_queue_wait(rpc)) {
            ticket_of(rpc)->is_short_poll = c->has_short_polled;
            c->receive_us = w->flows.now_us;
        }
        size_t size_bytes = cost_bytes(rpc);
        if (c == NULL || (c->held.first == NULL && enter_flow(c, rpc, size_bytes, NULL))) {
            mail_list_add(&w->admitted, mail);
            continue;
        }
        mail_list_add(&c->held, mail);
        c->held_bytes += size_bytes;
        if (size_bytes > 0)
            ticket_of(rpc)->has_waited = true;
    }
    w->tick.to_core = (struct mail_list){NULL, NULL};
}

/* Admits the held messages of a connection that was the first waiter of f, until one must wait. */
static void
take_turn(struct conn *c, struct request_flow *f)
{
    while (c->held.first != NULL) {
        struct rpc_msg *rpc = CONTAINER_OF(c->held.first, struct rpc_msg, mail);
        size_t size_bytes = cost_bytes(rpc);
        if (!enter_flow(c, rpc, size_bytes, f))
            return;
        c->held.first = rpc->mail.next;
        c->held_bytes -= size_bytes;
        c->turn_bytes += size_bytes;
        mail_list_add(&c->worker->admitted, &rpc->mail);
    }
    c->held.last = NULL;
    assert(c->held_bytes == 0);
    (void)conn_is_over_limit(c); /* Restores the limits that the protocol sees. */
    if (c->stream.is_stalled)
        conn_mark_ready(c);
}

static void
on_flow_timer(struct timer *timer)
{
    flows_expire(&CONTAINER_OF(timer, struct worker, flow_timer)->flows);
}

void
conn_serve_flows(struct worker *w)
{
    conn_admit_requests(w);
    if (flows_is_empty(&w->flows))
        return;
    for (struct request_flow *f;
         (f = flows_pop_open(&w->flows)) != NULL;) /* bound: the held messages */
        while (flows_may_send(&w->flows, f) && !list_is_empty(&f->waiters))
            take_turn(CONTAINER_OF(list_pop_front(&f->waiters), struct conn, in_flow), f);
    if (timer_is_set(&w->flow_timer))
        return;
    w->flow_timer.cb = on_flow_timer;
    timers_set(&w->timers, &w->flow_timer, worker_now_ms(w) + FLOW_PATIENCE_US / 1000);
}

void
conn_count_flow_reply(struct worker *w, struct rpc_msg *rpc)
{
    (void)worker_now_ms(w);
    flows_reply(&w->flows, ticket_of(rpc));
}

void
conn_predict_next_receive(struct conn *c, const struct rpc_msg *rpc)
{
    const struct api_request *r = CONTAINER_OF(rpc, const struct api_request, rpc);
    (void)worker_now_ms(c->worker);
    if (r->operation == API_RECEIVE && c->worker->flows.target_us != 0)
        flows_set_backlog(&c->worker->flows, c->tenant->number, api_flow_queue(r), r->has_backlog);
    if (c->receive_us == 0 || !uses_queue_wait(rpc))
        return;
    if (c->worker->flows.now_us - c->receive_us >= SHORT_POLL_US)
        c->has_short_polled = false;
    else if (r->code == 0 && r->message_count == 0)
        c->has_short_polled = true;
}

void
conn_leave_flow(struct conn *c)
{
    if (list_is_linked(&c->in_flow))
        list_remove(&c->in_flow);
    rpc_list_move(&c->worker->admitted, &c->held);
    c->held_bytes = 0;
}
