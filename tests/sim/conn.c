/* Simulated client connections. A node learns of a disconnect from an RPC_CLOSED, up to
 * three seconds later. A client learns of one from an EVENT_HANGUP. Data in transit may
 * be lost when a node crashes. */
#include "tests/sim/conn.h"

#include "base/mem.h"
#include "rpc/api_request.h"
#include "tests/sim/checker/checker.h"
#include "tests/sim/outputs.h"

#include <assert.h>

struct sim_conn *
sim_conn_find(const struct sim *s, uint64_t number)
{
    uint64_t connection = rpc_connection(number);
    if (connection == 0 || connection > s->conn_count || number >> RPC_CLIENT_SHIFT > 1)
        return NULL;
    return number == connection ? s->conns[connection - 1] : s->conns[connection - 1]->link;
}

static struct sim_conn *
conn_new(struct sim *s, uint32_t client, const struct sim_node *n)
{
    if (s->conn_count == s->conn_capacity) {
        s->conn_capacity = s->conn_capacity == 0 ? 256 : s->conn_capacity * 2;
        s->conns = mem_realloc(s->conns, s->conn_capacity * sizeof(struct sim_conn *));
    }
    struct sim_conn *c = mem_calloc(1, sizeof *c);
    s->conns[s->conn_count++] = c;
    c->number = s->conn_count;
    c->client = client;
    c->node = c->leader = n->id;
    c->opened_us = s->now_us;
    list_init(&c->replies);
    list_init(&c->pushes);
    c->epoch = n->epoch;
    c->is_client_open = c->is_server_open = true;
    return c;
}

struct sim_conn *
sim_conn_open(struct sim *s, uint32_t client)
{
    struct sim_node *n = &s->nodes[sim_range(s, 1, s->node_count)];
    if (!n->is_alive || n->is_dying || s->now_us < n->paused_until_us)
        return NULL;
    if (!s->has_queue || !replica_accepts_clients(n->replica))
        return NULL;
    return conn_new(s, client, n);
}

struct sim_conn *
sim_conn_open_link(struct sim *s, struct sim_conn *c, uint32_t client)
{
    c->link = conn_new(s, client, &s->nodes[c->node]);
    c->link->number = rpc_client_id(c->number, 1);
    return c->link;
}

void
sim_conns_free(struct sim *s)
{
    for (uint64_t i = 0; i < s->conn_count; i++) {
        outputs_forget(s->conns[i]);
        mem_free(s->conns[i]);
    }
    mem_free(s->conns);
}

bool
sim_conn_is_open(const struct sim_conn *c)
{
    return c->is_client_open && c->is_server_open && !c->is_stuck && !c->is_ending;
}

void
sim_conn_learned(struct sim *s, struct sim_conn *c)
{
    if (c->learned_us == 0)
        c->learned_us = s->now_us;
    if (c->doubt_us == 0)
        c->doubt_us = s->now_us;
}

/* Returns a random one-way latency between a client and its node. */
static uint64_t
latency_us(struct sim *s)
{
    uint64_t latency = sim_range(s, 50, 2000);
    if (sim_chance(s, 5))
        latency = sim_range(s, 10000, 200000);
    return latency;
}

static uint64_t
later(uint64_t *free_us, uint64_t at_us)
{
    if (at_us <= *free_us)
        at_us = *free_us + 1;
    return *free_us = at_us;
}

static void
push_up(struct sim *s, const struct sim_conn *c, uint64_t at_us, struct rpc_msg *rpc)
{
    sim_push(s, at_us,
             &(struct sim_event){.type = EVENT_REQUEST,
                                 .target = c->node,
                                 .incarnation = s->nodes[c->node].incarnation,
                                 .number = c->number << 5 | (uint64_t)rpc->kind,
                                 .object = rpc});
}

static void
push_hangup(struct sim *s, struct sim_conn *c, uint64_t at_us)
{
    sim_push(s, at_us,
             &(struct sim_event){.type = EVENT_HANGUP, .target = c->client, .number = c->number});
}

static void
push_signal(struct sim *s, struct sim_conn *c, enum rpc_kind kind, uint64_t at_us)
{
    struct signal *signal = mem_calloc(1, sizeof *signal);
    signal->rpc.conn = c->number;
    signal->rpc.kind = kind;
    signal->frames_sent = c->reported;
    signal->bytes_sent = c->reported_bytes;
    signal->is_timed_out = kind == RPC_CLOSED && c->is_timed_out;
    push_up(s, c, later(&c->signal_free_us, at_us), &signal->rpc);
}

/* Schedules the RPC_CLOSED, which reports how many deliveries the client may have
 * received. */
static void
push_closed(struct sim *s, struct sim_conn *c)
{
    uint64_t wait = sim_chance(s, 700) ? sim_range(s, 50, 5000) : sim_range(s, 0, 3000000);
    if (c->reported < c->received) {
        c->reported = c->received;
        c->reported_bytes = c->received_bytes;
    }
    if (sim_chance(s, 500)) {
        c->reported = c->emitted;
        c->reported_bytes = c->emitted_bytes;
    }
    if (c->signal_free_us < c->up_free_us)
        c->signal_free_us = c->up_free_us;
    push_signal(s, c, RPC_CLOSED, s->now_us + wait);
}

/* Makes the connection stop passing data. Each end detects that independently. */
static void
get_stuck(struct sim *s, struct sim_conn *c)
{
    if (c->is_stuck)
        return;
    c->is_stuck = true;
    if (c->is_server_open && c->is_client_open && c->has_login)
        push_closed(s, c);
    push_hangup(s, c, s->now_us + sim_range(s, 200000, 3000000));
}

void
sim_conn_send(struct sim *s, struct sim_conn *c, struct rpc_msg *rpc)
{
    assert(rpc->conn == c->number && c->is_client_open);
    if (rpc->kind == RPC_LOGIN || rpc->kind == RPC_API_REQUEST || rpc->kind == RPC_TRANSACTION)
        c->has_login = true;
    if (rpc->kind == RPC_LOGIN)
        c->role = CONTAINER_OF(rpc, struct request, rpc)->login->role;
    sim_liveness_sent(s, c, rpc);
    uint64_t latency = latency_us(s);
    if (c->is_stuck || !c->is_server_open) {
        rpc_free(rpc);
        return;
    }
    push_up(s, c, later(&c->up_free_us, s->now_us + latency), rpc);
}

void
sim_conn_drop(struct sim *s, struct sim_conn *c)
{
    if (!c->is_client_open)
        return;
    c->is_client_open = false;
    if (c->is_server_open && !c->is_stuck && c->has_login)
        push_closed(s, c);
    c->is_stuck = true;
}

/* Requests in transit are lost with their connection, but requests that already reached
 * the core thread's mailbox are not. */
bool
sim_conns_admit(struct sim *s, const struct sim_node *n, const struct rpc_msg *p)
{
    struct sim_conn *c = sim_conn_find(s, p->conn);
    assert(c != NULL && c->node == n->id);
    if (!c->is_server_open)
        return false;
    if (p->kind == RPC_CLOSED)
        c->is_server_open = false;
    return true;
}

/* Closes the node's end. Data that was already sent may or may not arrive. */
static void
end_server(struct sim *s, struct sim_conn *c)
{
    if (!c->is_server_open)
        return;
    c->is_server_open = false;
    c->ended_us = s->now_us;
    if (!c->is_client_open || c->is_stuck)
        return;
    if (sim_chance(s, 500)) {
        c->is_stuck = true;
        push_hangup(s, c, s->now_us + sim_range(s, 50, 5000));
        return;
    }
    push_hangup(s, c, later(&c->down_free_us, s->now_us + sim_range(s, 50, 5000)));
}

void
sim_conns_hang_up(struct sim *s, const struct sim_node *n)
{
    for (uint64_t i = 0; i < s->conn_count; i++) {
        struct sim_conn *c = s->conns[i];
        if (c->node == n->id)
            end_server(s, c);
    }
}

void
sim_conns_cut_one(struct sim *s)
{
    uint64_t open = 0;
    for (uint64_t i = 0; i < s->conn_count; i++)
        open += s->conns[i]->is_client_open && !s->conns[i]->is_stuck;
    if (open == 0)
        return;
    uint64_t which = sim_range(s, 1, open);
    for (uint64_t i = 0; i < s->conn_count; i++) {
        struct sim_conn *c = s->conns[i];
        if (c->is_client_open && !c->is_stuck && --which == 0) {
            get_stuck(s, c);
            return;
        }
    }
}

static void
record_delivery(struct sim *s, struct sim_conn *c, const struct rpc_msg *rpc)
{
    const struct delivery *d = (const struct delivery *)(const void *)rpc;
    c->emitted++;
    c->emitted_bytes += d->charge_bytes;
    if (!s->is_paced && !sim_chance(s, 100))
        return;
    /* Send the broker an RPC_PROGRESS, which reports all deliveries so far as sent. */
    if (!c->is_stuck && c->has_login) {
        c->reported = c->emitted;
        c->reported_bytes = c->emitted_bytes;
        push_signal(s, c, RPC_PROGRESS, s->now_us + sim_range(s, 20, 800));
    }
}

static bool
ends_it(const struct rpc_msg *rpc)
{
    if (rpc->kind == RPC_CLOSE)
        return true;
    if (rpc->kind > RPC_REFUSED)
        return false;
    return ((const struct request *)(const void *)rpc)->reply.after != AFTER_NOTHING;
}

/* Closes the connection and notifies the broker, as a network thread does. */
static void
close_at_node(struct sim *s, struct sim_conn *c)
{
    c->is_ending = true;
    if (!c->is_stuck)
        push_closed(s, c);
    if (c->is_client_open && !c->is_stuck)
        push_hangup(s, c, later(&c->down_free_us, s->now_us + sim_range(s, 50, 2000)));
    c->is_stuck = c->is_stuck || !c->is_client_open;
}

static void
deliver(struct sim *s, struct sim_node *n, struct rpc_msg *rpc)
{
    struct sim_conn *c = sim_conn_find(s, rpc->conn);
    if (c == NULL || c->node != n->id)
        sim_violation(s, "node %u sends on connection %llu, which it does not serve", n->id,
                      (unsigned long long)rpc->conn);
    if (rpc->kind == RPC_CLOSE && c->link != NULL && c->link->is_server_open && !c->link->is_ending)
        close_at_node(s, c->link);
    if (!c->is_server_open || c->is_ending) {
        /* Releases the leases of a reply that cannot be delivered, as the server's
         * deliver_discard() does. */
        struct api_request *release = api_new_release(rpc);
        if (release != NULL) {
            list_push_back(&n->rpcs, &release->rpc.in_queue);
            sim_node_wake(s, n);
        }
        rpc_free(rpc);
        return;
    }
    if (rpc->kind == RPC_DELIVERY)
        record_delivery(s, c, rpc);
    uint64_t latency = latency_us(s);
    bool is_end = ends_it(rpc);
    if (c->is_client_open && !c->is_stuck) {
        outputs_passed(s, c, rpc);
        sim_push(s, later(&c->down_free_us, s->now_us + latency),
                 &(struct sim_event){.type = EVENT_RPC,
                                     .target = c->client,
                                     .number = c->number << 5 | (uint64_t)rpc->kind,
                                     .object = rpc});
    } else {
        rpc_free(rpc);
    }
    if (is_end)
        close_at_node(s, c);
}

void
sim_conns_deliver(struct sim *s, struct sim_node *n, struct mail_list *mails)
{
    for (struct mail *mail = mails->first, *next; mail != NULL; mail = next) {
        next = mail->next;
        deliver(s, n, CONTAINER_OF(mail, struct rpc_msg, mail));
    }
    *mails = (struct mail_list){NULL, NULL};
}

bool
sim_conn_arrive(struct sim_conn *c, const struct rpc_msg *rpc)
{
    if (!c->is_client_open || c->is_stuck)
        return false;
    c->answers += rpc_is_request(rpc->kind);
    if (rpc->kind == RPC_DELIVERY) {
        c->received++;
        c->received_bytes += ((const struct delivery *)(const void *)rpc)->charge_bytes;
    }
    return true;
}
