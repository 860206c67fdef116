/* Keeps all parked requests in one list. An entry refers to its queue by number, so the
 * deletion of a queue needs no special treatment. */
#include "broker/backlog/parked.h"

#include "base/mem.h"
#include "broker/backlog/backlog_reader.h"
#include "broker/client/admin.h"
#include "broker/core/api_reply.h"
#include "broker/core/audit.h"
#include "broker/core/internal.h"
#include "broker/core/outbox.h"
#include "broker/core/upcalls.h"
#include "broker/operator/stats_query.h"
#include "broker/tenant/admin_ops.h"
#include "broker/tenant/authz.h"
#include "queue/stats_history.h"

#include <assert.h>

/* How long a request waits for the repair of a segment. The store needs one second to bypass a silent peer.
 * The time behind other requests counts, so that their waits do not add up. */
#define REPAIR_MAX_MS 2000

/* A request that waits behind the parked request of its client. */
struct queued_request {
    struct list_node in_behind;
    struct rpc_msg *rpc;
    uint64_t received_mono_ms;
};

struct parked {
    struct list_node in_parking;
    struct rpc_msg *rpc; /* NULL while the request is being handled. */
    uint64_t queue;
    uint64_t owner; /* The requester's tenant, as admin_op_owner() identifies it. */
    uint64_t pass;  /* The last pass that has reached this request. */
    /* The logged-in client, or NULL for an API request or an operator's request. */
    struct client *client;
    struct list behind; /* The client's later requests. */
    struct actor actor;
    struct stats_query *stats_query; /* The progress of stats_read(), or NULL. */
    struct admin_op op;              /* Zeroed for an API request. */
    uint64_t arrival_ms;             /* In cluster time. */
    uint64_t arrival_mono_ms;        /* In monotonic time. */
    uint64_t received_mono_ms;       /* Earlier if the request has waited behind another. */
};

void
parked_init(struct parking *parking)
{
    list_init(&parking->requests);
    list_init(&parking->queries);
    parking->timer.kind = TIMER_PARKED;
}

static struct parked *
parked_of(struct list_node *node)
{
    return CONTAINER_OF(node, struct parked, in_parking);
}

/* Removes and returns the client's next request, or returns NULL. Updates received_mono_ms. */
static struct rpc_msg *
pop_behind(struct parked *p)
{
    struct list_node *node = list_pop_front(&p->behind);
    if (node == NULL)
        return NULL;
    struct queued_request *next = CONTAINER_OF(node, struct queued_request, in_behind);
    struct rpc_msg *rpc = next->rpc;
    p->received_mono_ms = next->received_mono_ms;
    mem_free(next);
    return rpc;
}

static void
parked_free(struct broker *b, struct parked *p)
{
    admin_op_end(b, &p->op);
    stats_query_free(b, p->stats_query);
    if (p->client != NULL)
        p->client->parked = NULL;
    if (p->rpc != NULL)
        rpc_free(p->rpc);
    for (struct rpc_msg *rpc; (rpc = pop_behind(p)) != NULL;)
        rpc_free(rpc);
    list_remove(&p->in_parking);
    mem_free(p);
}

/* Requests with and without a logged-in client are counted separately, so that forged receipt
 * handles cannot lock out an admin. A tenant may use half of what the other tenants leave. */
static bool
is_full(const struct parking *parking, uint64_t queue, uint64_t owner, bool has_client)
{
    uint32_t all = 0;
    uint32_t own = 0;
    LIST_FOREACH (node, &parking->requests) {
        const struct parked *p = parked_of(node);
        if ((p->client != NULL) != has_client)
            continue;
        all += p->owner == owner ? 2 : 1;
        own += p->queue == queue;
    }
    return all >= PARKED_MAX || own >= PARKED_PER_QUEUE;
}

static void
set_arrival(const struct broker *b, struct parked *p)
{
    p->arrival_ms = b->clock.time_ms;
    p->arrival_mono_ms = b->clock.mono_ms;
}

/* Parks a request and returns 0, or returns an error code. The operator's requests are not
 * limited here, because the number of admin connections bounds them. */
static enum failure
park(struct broker *b,
     const struct leader_queue *lq,
     struct client *c,
     struct rpc_msg *rpc,
     uint64_t max_ms)
{
    struct parking *parking = &b->parking;
    /* If rpc is the request that is being retried, reuse its entry. During a retry, the
     * broker may also park a different request, such as a long poll, which needs a new
     * entry. */
    struct parked *p = parking->current_rpc == rpc ? parking->current : NULL;
    if (p == NULL) {
        bool is_admin = rpc->kind == RPC_ADMIN;
        struct tenant *t = is_admin ? admin_op_tenant(b, lq->queue) : NULL;
        bool is_operator = is_admin && t == NULL;
        enum failure code = admin_op_admit(b, t);
        if (code != FAILURE_NONE)
            return code;
        uint64_t owner = admin_op_owner(
            is_admin ? t
                     : tenant_of_key(b->state, CONTAINER_OF(rpc, struct api_request, rpc)->key,
                                     lq->queue));
        if (!is_operator && is_full(parking, lq->queue->number, owner, c != NULL))
            return FAILURE_BACKLOG_SEARCH;
        p = mem_calloc(1, sizeof *p);
        admin_op_begin(b, &p->op, t);
        p->queue = lq->queue->number;
        p->owner = owner;
        p->client = c;
        p->actor = b->actor;
        list_init(&p->behind);
        p->received_mono_ms = b->clock.mono_ms;
        set_arrival(b, p);
        list_push_back(&parking->requests, &p->in_parking);
        if (!timer_is_set(&parking->timer))
            timer_set(b, &parking->timer, b->clock.time_ms);
    } else if (b->clock.mono_ms - p->arrival_mono_ms >= max_ms) {
        return FAILURE_BACKLOG_SEARCH;
    }
    assert(p->rpc == NULL);
    p->rpc = rpc;
    if (c != NULL)
        c->parked = p;
    return FAILURE_NONE;
}

enum failure
park_admin(struct broker *b, struct client *c, struct request *r)
{
    /* An operator's request has only a temporary client, which is in no list. */
    bool is_logged_in = list_is_linked(&c->in_leader_queue);
    return park(b, c->lq, is_logged_in ? c : NULL, &r->rpc, PARKED_MAX_MS);
}

bool
park_api(struct broker *b,
         const struct leader_queue *lq,
         struct api_request *request,
         uint64_t max_ms)
{
    return park(b, lq, NULL, &request->rpc, max_ms) == FAILURE_NONE;
}

void
park_or_refuse_api(struct broker *b,
                   const struct leader_queue *lq,
                   struct api_request *request,
                   enum status status)
{
    if (status != ST_AGAIN || !park_api(b, lq, request, PARKED_MAX_MS))
        api_refuse(b, request, scan_failure(status));
}

void
park_behind(const struct broker *b, struct client *c, struct rpc_msg *rpc)
{
    struct queued_request *last = mem_calloc(1, sizeof *last);
    last->rpc = rpc;
    last->received_mono_ms = b->clock.mono_ms;
    list_push_back(&c->parked->behind, &last->in_behind);
}

uint64_t
parked_arrival_ms(const struct broker *b)
{
    const struct parked *p = b->parking.current;
    return p != NULL ? p->arrival_ms : b->clock.time_ms;
}

bool
parked_is_repair_overdue(struct broker *b, struct backlog_reader *reader)
{
    const struct parked *p = b->parking.current;
    return p != NULL && backlog_reader_fails_at(b, reader, p->received_mono_ms + REPAIR_MAX_MS);
}

struct stats_query **
parked_stats_query(struct broker *b)
{
    return b->parking.current == NULL ? NULL : &b->parking.current->stats_query;
}

static void
handle_for_operator(struct broker *b, const struct parked *p, struct request *r)
{
    const struct queue *q = state_queue(b->state, p->queue);
    if (q == NULL || !authz_allow_parked(b, q, r->admin)) {
        reply_refuse(b, NULL, r, q == NULL ? FAILURE_NO_QUEUE : FAILURE_DENIED, batch_barrier(b));
        return;
    }
    broker_set_actor(b, &p->actor);
    enum status status = broker_admin_request(b, slice_from_text(q->name), r);
    assert(status == ST_OK);
    (void)status;
    broker_set_actor(b, NULL);
}

/* Handles the parked request p again, and then the requests that its client sent after
 * it. Returns true as soon as one of them is parked or must wait for another turn.
 * Otherwise frees p and returns false. */
static bool
retry(struct broker *b, struct parked *p)
{
    struct rpc_msg *rpc = p->rpc;
    b->parking.current = p;
    p->rpc = NULL;
    if (p->client != NULL)
        p->client->parked = NULL;
    while (rpc != NULL) { /* bound: LIMIT_PENDING_REQUESTS */
        b->parking.current_rpc = rpc;
        if (p->client == NULL && rpc->kind == RPC_ADMIN)
            handle_for_operator(b, p, CONTAINER_OF(rpc, struct request, rpc));
        else
            broker_handle_in_turn(b, rpc);
        if (p->rpc != NULL)
            break;
        stats_query_free(b, p->stats_query);
        p->stats_query = NULL;
        rpc = pop_behind(p);
        set_arrival(b, p);
        if (rpc != NULL && !work_may_continue(b)) {
            p->rpc = rpc;
            p->client->parked = p;
            break;
        }
    }
    b->parking.current = NULL;
    b->parking.current_rpc = NULL;
    if (rpc == NULL)
        parked_free(b, p);
    return rpc != NULL;
}

/* Returns the leader state of the entry's queue if its request has receipt handles, or
 * NULL. */
static struct leader_queue *
queue_of_handles(const struct broker *b, const struct parked *p)
{
    if (p->rpc->kind != RPC_API_REQUEST)
        return NULL;
    enum api_operation operation = CONTAINER_OF(p->rpc, struct api_request, rpc)->operation;
    const struct queue *q = state_queue(b->state, p->queue);
    return q != NULL && (operation == API_DELETE || operation == API_EXTEND) ? leader_queue_use(q)
                                                                             : NULL;
}

/* A queue runs only one disk search for receipt handles at a time. If a request with
 * receipt handles still has to wait, the loop therefore skips all later requests with
 * receipt handles for the same queue.
 *
 * The iteration is safe because a retry can remove only its own entry from the list. Only
 * API_UNDECLARE frees clients and their entries, so the turn ends when such a request has run. */
void
parked_retry(struct broker *b)
{
    struct parking *parking = &b->parking;
    parking->pass += !parking->is_in_pass;
    parking->is_in_pass = false;
    LIST_FOREACH_SAFE (node, &parking->requests) {
        if (parked_of(node)->pass == parking->pass)
            continue;
        parking->is_in_pass = !work_may_continue(b);
        if (parking->is_in_pass)
            break;
        parked_of(node)->pass = parking->pass;
        struct leader_queue *lq = queue_of_handles(b, parked_of(node));
        if (lq != NULL && lq->handles_pass == parking->pass)
            continue;
        uint64_t queue_count = b->state->queue_count;
        if (retry(b, parked_of(node)) && lq != NULL)
            lq->handles_pass = parking->pass;
        parking->is_in_pass = b->state->queue_count < queue_count;
        if (parking->is_in_pass)
            break;
    }
    if (!list_is_empty(&parking->requests))
        timer_set(b, &parking->timer, b->clock.time_ms);
}

void
parked_forget_client(struct broker *b, struct client *c)
{
    if (c->parked != NULL)
        parked_free(b, c->parked);
}

void
parked_forget(struct broker *b, uint16_t origin, const uint64_t *conn)
{
    LIST_FOREACH_SAFE (node, &b->parking.requests) {
        const struct rpc_msg *rpc = parked_of(node)->rpc;
        if (rpc->kind == RPC_API_REQUEST && rpc->origin == origin &&
            (conn == NULL || rpc->conn == *conn))
            parked_free(b, parked_of(node));
    }
}

static void
end_query(struct broker *b, struct stats_query *query)
{
    backlog_reader_release(b, &query->reader);
    list_remove(&query->in_parking);
}

void
parked_drop(struct broker *b)
{
    LIST_FOREACH_SAFE (node, &b->parking.requests)
        parked_free(b, parked_of(node));
    LIST_FOREACH_SAFE (node, &b->parking.queries)
        end_query(b, CONTAINER_OF(node, struct stats_query, in_parking));
    timer_cancel(b, &b->parking.timer);
}

void
stats_query_free(struct broker *b, struct stats_query *query)
{
    if (query == NULL)
        return;
    if (list_is_linked(&query->in_parking))
        end_query(b, query);
    mem_free(query->rows);
    mem_free(query);
}
