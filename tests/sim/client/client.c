/* Code that all kinds of simulated client share. Requests are numbered, and the replies
 * on a connection must arrive in the order of the requests. */
#include "tests/sim/client/client.h"

#include "base/mem.h"

#include <assert.h>
#include <string.h>

struct op *
client_op(struct sim_client *c, uint64_t number)
{
    if (number < c->first_op || number >= c->next_op)
        return NULL;
    return &c->ops[number % CLIENT_OPS];
}

bool
client_has_capacity(const struct sim_client *c)
{
    return c->next_op - c->first_op < CLIENT_OPS;
}

struct op *
client_begin(struct sim *s, struct sim_client *c, enum op_kind kind)
{
    assert(client_has_capacity(c));
    struct op *op = &c->ops[c->next_op % CLIENT_OPS];
    *op = (struct op){.number = c->next_op, .kind = kind, .sent_us = s->now_us};
    c->next_op++;
    return op;
}

struct request *
client_request(const struct sim_client *c, const struct op *op, enum rpc_kind kind)
{
    struct request *r =
        request_new(kind, c->conn->number, slice_of(&op->number, sizeof op->number));
    assert(r != NULL);
    return r;
}

void
client_send(struct sim *s, struct sim_client *c, struct request *r)
{
    sim_conn_send(s, c->conn, &r->rpc);
}

void
client_wake_in(struct sim *s, struct sim_client *c, uint64_t us)
{
    sim_push(
        s, s->now_us + us,
        &(struct sim_event){.type = EVENT_CLIENT, .target = c->id, .number = ++c->wake_number});
}

bool
client_has_timed_out(const struct sim *s, const struct sim_client *c)
{
    if (c->first_op == c->next_op)
        return false;
    return s->now_us > c->ops[c->first_op % CLIENT_OPS].sent_us + c->timeout_us;
}

bool
client_connect(struct sim *s,
               struct sim_client *c,
               enum op_kind kind,
               enum login_role role,
               struct request **ret_request)
{
    assert(c->conn == NULL && c->first_op == c->next_op);
    struct sim_conn *conn = sim_conn_open(s, c->id);
    if (conn == NULL)
        return false;
    c->conn = conn;
    c->is_open = false;
    const struct queue *q = sim_queue(&s->nodes[conn->node]);
    if (q == NULL) {
        client_drop(s, c);
        return false;
    }
    struct request *r = client_request(c, client_begin(s, c, kind), RPC_LOGIN);
    r->login->queue = q->number;
    bool is_copy = c->kind == CLIENT_COPY_PUBLISHER || c->kind == CLIENT_COPY_SUBSCRIBER;
    r->login->type = is_copy ? QUEUE_COPY : QUEUE_DISTRIBUTE;
    r->login->role = role;
    r->login->username_size = r->login->password_size = 1;
    r->login->username[0] = r->login->password[0] = 'x';
    *ret_request = r;
    return true;
}

void
client_drop(struct sim *s, struct sim_client *c)
{
    if (c->conn == NULL)
        return;
    c->producer.has_abandoned_login |= !c->is_open;
    for (; c->first_op < c->next_op; c->first_op++)
        checker_unknown(s->checker, c, &c->ops[c->first_op % CLIENT_OPS]);
    sim_conn_drop(s, c->conn);
    c->conn = NULL;
    c->is_open = false;
}

static void
away(struct sim *s, struct sim_client *c)
{
    client_drop(s, c);
    if (c->kind == CLIENT_SUBSCRIBER)
        subscriber_away(s, c);
    else
        client_wake_in(s, c, sim_range(s, 5000, 300000));
}

static void
take_reply(struct sim *s, struct sim_client *c, const struct request *r)
{
    uint64_t number = 0;
    if (r->context_size == sizeof number)
        memcpy(&number, r->context, sizeof number);
    struct op *op = client_op(c, number);
    if (op == NULL || number != c->first_op)
        sim_violation(s, "order: client %u received reply %llu but expects reply %llu", c->id,
                      (unsigned long long)number, (unsigned long long)c->first_op);
    struct op done = *op;
    c->first_op++;
    bool is_login = done.kind == OP_LOGIN || r->rpc.kind == RPC_LOGIN;
    if (is_login && r->reply.code == 0)
        c->is_open = true;
    if (c->kind == CLIENT_SUBSCRIBER)
        subscriber_reply(s, c, &done, r);
    if (c->producer.is_used)
        producer_reply(s, c, &done, r);
}

static void
take_replies(struct sim *s, struct sim_client *c, const struct request *r)
{
    union sim_single single;
    for (uint32_t i = 0; i < batches_count(r); i++)
        take_reply(s, c, batches_single(r, i, &single));
}

static void
take_api_reply(struct sim *s, struct sim_client *c, const struct api_request *reply)
{
    if (c->kind == CLIENT_TOPIC)
        topics_got(s, c, reply);
    else if (c->kind == CLIENT_MOVE)
        move_got(s, c, reply);
    else if (c->kind == CLIENT_BACKLOG)
        deep_got(s, c, reply);
    else
        pull_got(s, c, reply);
}

static void
take_rpc(struct sim *s, struct sim_client *c, const struct rpc_msg *rpc)
{
    if (c->kind == CLIENT_LINK) {
        links_got(s, c, rpc);
        return;
    }
    if (c->kind == CLIENT_ROUTED) {
        routed_got(s, rpc);
        return;
    }
    if (client_is_of_ledger(c)) {
        ledger_got(s, c, rpc);
        return;
    }
    switch (rpc->kind) {
    case RPC_LOGIN:
    case RPC_PUBLISH:
    case RPC_SETTLE:
    case RPC_CAPACITY:
    case RPC_LOGOUT:
    case RPC_ADMIN:
    case RPC_TRANSACTION:
    case RPC_BATCH:
    case RPC_REFUSED:
        take_replies(s, c, (const struct request *)(const void *)rpc);
        break;
    case RPC_DELIVERY:
        if ((c->kind != CLIENT_SUBSCRIBER && c->kind != CLIENT_COPY_SUBSCRIBER) || !c->is_open)
            sim_violation(s, "client %u was sent a message before its login", c->id);
        if (c->kind == CLIENT_SUBSCRIBER)
            subscriber_got(s, c, (const struct delivery *)(const void *)rpc);
        break;
    case RPC_REVOCATION:
        checker_revoked(s->checker, c, (const struct revocation *)(const void *)rpc);
        break;
    case RPC_PUSH:
    case RPC_DRAINED:
    /* A liveness probe needs no action, because simulated clients count as
     * responsive. */
    case RPC_PROBE:
    case RPC_CLOSE: /* The client learns of the close from a separate event. */
        break;
    case RPC_ADMIN_REQUEST:
    case RPC_API_REQUEST:
        take_api_reply(s, c, CONTAINER_OF(rpc, const struct api_request, rpc));
        break;
    case RPC_REATTACH:
    case RPC_CLOSED:
    case RPC_PROGRESS:
        sim_violation(s, "client %u was sent a signal", c->id);
    }
}

/* Returns true if the client must pause because the plan forces a durability below 2.
 * The requests of these clients need an fsync, which would make all earlier entries
 * durable, and which would stall all later commits on a slow disk. */
static bool
must_avoid_sync(const struct sim *s, const struct sim_client *c)
{
    bool needs_sync = c->kind == CLIENT_LEDGER || c->kind == CLIENT_PULL ||
                      c->kind == CLIENT_LINK || c->kind == CLIENT_TOPIC ||
                      c->kind == CLIENT_BACKLOG || c->kind == CLIENT_ROUTED ||
                      c->kind == CLIENT_MOVE;
    return needs_sync && sim_durability(s, 2) < 2;
}

/* Returns true if the client does nothing until its silent node answers or closes the connection,
 * like a library without timeouts. */
static bool
is_waiting(const struct sim *s, const struct sim_client *c)
{
    const struct sim_conn *conn = c->conn;
    return c->timeout_us == CLIENT_PATIENCE_US && conn != NULL && s->now_us < c->leave_us &&
           conn->answers < conn->timed_request &&
           s->now_us > conn->timed_us + conn->poll_us + SIM_ELECTION_MS * 1000;
}

static void
wake(struct sim *s, struct sim_client *c)
{
    if (c->is_gone)
        return;
    if (client_has_timed_out(s, c)) {
        sim_log_client(s, "c%u timed out", c->id);
        away(s, c);
    } else if (must_avoid_sync(s, c) || is_waiting(s, c)) {
        client_wake_in(s, c, 100000);
    } else if (c->kind == CLIENT_PUBLISHER) {
        publisher_wake(s, c);
    } else if (c->kind == CLIENT_SUBSCRIBER) {
        subscriber_wake(s, c);
    } else if (c->kind == CLIENT_ADMIN) {
        admin_wake(s, c);
    } else if (c->kind == CLIENT_PULL) {
        pull_wake(s, c);
    } else if (c->link.has_temporary_queue) {
        temporary_wake(s, c);
    } else if (c->kind == CLIENT_LINK) {
        links_wake(s, c);
    } else if (c->kind == CLIENT_TOPIC) {
        topics_wake(s, c);
    } else if (c->kind == CLIENT_ROUTED) {
        routed_wake(s, c);
    } else if (c->kind == CLIENT_MOVE) {
        move_wake(s, c);
    } else if (client_is_of_ledger(c)) {
        ledger_wake(s, c);
    } else if (c->kind == CLIENT_BACKLOG) {
        deep_wake(s, c);
    } else {
        copy_wake(s, c);
    }
}

void
sim_client_event(struct sim *s, struct sim_event *e)
{
    struct sim_client *c = &s->clients[e->target];
    if (e->type == EVENT_CLIENT) {
        if ((e->number & CLIENT_SETTLES) != 0)
            subscriber_settle_time(s, c, e->number & ~CLIENT_SETTLES);
        else if (e->number == c->wake_number)
            wake(s, c);
        return;
    }
    uint64_t number = e->type == EVENT_RPC ? e->number >> 5 : e->number;
    struct sim_conn *conn = sim_conn_find(s, number);
    if (e->type == EVENT_RPC) {
        bool is_there = sim_conn_arrive(conn, e->object);
        if (is_there && c->conn == conn)
            take_rpc(s, c, e->object);
        return;
    }
    if (c->conn == conn) {
        sim_log_client(s, "c%u is disconnected", c->id);
        away(s, c);
    }
}

static void
open_one(struct sim *s, enum client_kind kind)
{
    struct sim_client *c = &s->clients[s->client_count];
    c->id = s->client_count++;
    c->kind = kind;
    c->first_op = c->next_op = 1;
    c->producer.is_used = kind == CLIENT_PUBLISHER && (s->options.world + c->id) % 3 == 0;
    c->window = (uint32_t)sim_range(s, 1, kind == CLIENT_PUBLISHER ? 8 : 3);
    bool is_patient = sim_chance(s, s->options.duration_ms >= PLAN_LONG_MS ? 700 : 200);
    c->timeout_us = is_patient ? CLIENT_PATIENCE_US : sim_range(s, 1500000, 7000000);
    uint64_t heal_us = s->options.duration_ms * 1000;
    c->leave_us = heal_us + (kind == CLIENT_SUBSCRIBER ? SIM_LEAVE_US : SIM_STOP_US);
    client_wake_in(s, c, sim_range(s, 400000, 1200000));
}

static void
open_ledger(struct sim *s)
{
    s->ledger = mem_calloc(1, sizeof *s->ledger);
    for (int i = 0; i < (s->options.world % 2 == 0 ? 3 : 2); i++) {
        if (i == 2)
            s->ledger->worker.client = s->client_count;
        open_one(s, CLIENT_LEDGER);
        open_one(s, CLIENT_LEDGER_LINK);
    }
}

void
sim_clients_open(struct sim *s)
{
    s->clients = mem_calloc(SIM_CLIENTS_MAX, sizeof *s->clients);
    uint64_t publishers = sim_range(s, 2, 5);
    uint64_t subscribers = sim_range(s, 3, 6);
    for (uint64_t i = 0; i < publishers; i++)
        open_one(s, CLIENT_PUBLISHER);
    open_one(s, CLIENT_ADMIN);
    if (sim_chance(s, 400)) {
        for (uint64_t i = sim_range(s, 1, 2); i > 0; i--)
            open_one(s, CLIENT_COPY_PUBLISHER);
        for (uint64_t i = sim_range(s, 1, 3); i > 0; i--)
            open_one(s, CLIENT_COPY_SUBSCRIBER);
    }
    for (uint64_t i = sim_range(s, 3, 6); i > 0; i--)
        open_one(s, CLIENT_PULL);
    for (int i = 0; i < 3; i++) {
        s->clients[s->client_count].link.is_producer = i == 0;
        open_one(s, CLIENT_LINK);
    }
    s->clients[s->client_count].link.has_temporary_queue = true;
    open_one(s, CLIENT_LINK);
    if (s->options.world / 4 % 2 == 0)
        s->news = mem_calloc(1, sizeof *s->news);
    for (enum news_role role = 0; s->news != NULL && role <= NEWS_PUBLISHER; role++) {
        s->clients[s->client_count].topic.role = role;
        open_one(s, CLIENT_TOPIC);
    }
    if (s->options.world / 2 % 2 == 0)
        open_ledger(s);
    if (s->news != NULL && s->options.world % 2 == 1) {
        s->routed = mem_calloc(1, sizeof *s->routed);
        open_one(s, CLIENT_ROUTED);
    }
    if (move_is_simulated(s))
        s->move = move_world_new();
    for (int i = 0; s->move != NULL && i < 3; i++) {
        s->clients[s->client_count].is_move_operator = i == 0;
        open_one(s, CLIENT_MOVE);
    }
    deep_open(s);
    for (int i = 0; i < 3; i++) {
        s->clients[s->client_count].deep.is_publisher = i == 0;
        open_one(s, CLIENT_BACKLOG);
    }
    for (uint64_t i = 0; i < subscribers; i++)
        open_one(s, CLIENT_SUBSCRIBER);
    /* The last subscriber consumes the messages that the others leave. */
    s->clients[s->client_count - 1].leave_us += 5000000;
}

void
sim_clients_close(struct sim *s)
{
    for (uint32_t i = 0; i < s->client_count; i++)
        checker_end_session(s->checker, &s->clients[i]);
    routed_close(s);
    mem_free(s->clients);
}
