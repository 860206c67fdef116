/* Checker: clients that stay through failovers.
 *
 *  stays     a client of a living node is closed only for a cause that src/gateway names;
 *  got-once  no message comes again on a connection whose client still has it;
 *  owed      one whose delivery was lost with a leader is sent by the next;
 *  silent    a leader that was stopped, or alone, says nothing before it has shown that it
 *            still leads. */
#include "client.h"
#include "words.h"

#include <stdlib.h>
#include <string.h>

#define STAY_US (UINT64_C(1000) * LIMIT_FAILOVER_WAIT_MS)

bool
stay_may_be_undone(const struct sim *s)
{
    return s->options.mode != MODE_KILLS && s->machine_crashes > 0;
}

/* P3, by the simulator's own reckoning. */
void
checker_silent(struct sim *s, struct sim_node *n)
{
    struct rlog_status log;
    uint64_t now_ms = sim_node_now_ms(s);
    rlog_get_status(replica_rlog(n->replica), &log);
    uint64_t gap_us = s->now_us - n->last_turn_us;
    if (gap_us > SIM_ELECTION_MS * 500 + 1000)
        sim_violation(s, "silent: node %u speaks after a gap of %llu us", n->id,
                      (unsigned long long)gap_us);
    if (log.role == RLOG_LEADER && now_ms > log.majority_heard_ms + SIM_ELECTION_MS)
        sim_violation(s, "silent: node %u speaks, a majority was heard %llu ms ago",
                      n->id, (unsigned long long)(now_ms - log.majority_heard_ms));
}

/* --- What is asked again --- */

void
checker_asked(struct checker *k, struct sim *s, const struct rpc_msg *rpc)
{
    const struct request *r = (const struct request *)(const void *)rpc;
    struct sim_conn *conn = sim_conn_find(s, rpc->conn);
    const struct blob *body = rpc->kind == RPC_PUBLISH ? r->publish.body
                              : rpc->kind == RPC_LOGIN ? r->login->publish.body
                              : rpc->kind == RPC_ADMIN ? r->admin->publish.body
                                                       : NULL;
    enum client_kind kind = s->clients[conn->client].kind;
    if (body != NULL && kind == CLIENT_COPY_PUBLISHER)
        copy_asked(s, conn, body);
    if (body == NULL || kind == CLIENT_COPY_PUBLISHER || kind == CLIENT_LINK)
        return;
    struct known *m = checker_by_body(k, s, body);
    m->asks++;
    m->has_no_publisher = conn->doubt_us != 0;
}

void
checker_ask_again(struct sim *s, const struct sim_conn *conn, const struct op *op)
{
    struct sim_client *c = &s->clients[conn->client];
    checker_try(s->checker, op);
    if (op->kind == OP_PUBLISH || (op->kind == OP_ADMIN && op->command == ADMIN_ADDMSG))
        op->message->is_refused = false;
    if (!sim_conn_listens(conn))
        return;
    client_op(c, op->number)->is_reported = false;
    if (op->kind == OP_LOGIN && !op->is_resume)
        checker_end_chain(s->checker, c);
}

/* --- Who is closed --- */

static void
note_given_up(struct sim *s, const struct sim_node *leader, struct sim_node *n)
{
    n->was_given_up = true;
    for (uint64_t i = 0; i < s->conn_count; i++) {
        struct sim_conn *c = s->conns[i];
        if (c->node != n->id || c->epoch != leader->epoch)
            continue;
        c->was_given_up = true;
        sim_conn_learned(s, c);
    }
}

void
stay_event(struct sim *s, struct sim_node *n, const char *event, const char *fields)
{
    if (strcmp(event, "gateway.lost") == 0)
        note_given_up(s, n, &s->nodes[strtoul(fields + strlen("peer="), NULL, 10)]);
    if (strcmp(event, "clients.closed") == 0 && strstr(fields, "given this node up"))
        n->is_reported_gone = n->was_given_up;
    if (strcmp(event, "snapshot.restored") == 0 && n->replica != NULL)
        n->is_blind = true;
}

/* Its session may have been saved, by the first leader from which it has heard nothing. */
static bool
is_late(const struct sim *s, const struct sim_conn *c, uint64_t limit_us)
{
    return c->heard_epoch < s->epoch_count &&
           s->now_us + LATE_FRAME_US + sim_clock_gain_us(s) >
               sim_epoch_over_us(s, c->heard_epoch) + limit_us;
}

void
stay_closed_by_leader(struct sim *s, const struct sim_conn *c)
{
    const struct sim_client *client = &s->clients[c->client];
    bool is_link = client->kind == CLIENT_LINK;
    bool has_session =
        client->kind == CLIENT_SUBSCRIBER || (is_link && !client->link.is_producer);
    bool is_attached = c->attached_epoch == c->epoch;
    if (!is_link && s->rotated_us[c->role] != 0 &&
        s->rotated_us[c->role] + STAY_US >= c->opened_us)
        return; /* its password may be the old one */
    if (is_attached && client->kind == CLIENT_COPY_SUBSCRIBER &&
        s->epochs[c->epoch].has_copied)
        return;
    if (is_attached && has_session &&
        (c->was_given_up || stay_may_be_undone(s) ||
         is_late(s, c, is_link ? STAY_US : SIM_SAVED_SECS * 1000000)))
        return;
    sim_violation(s, "stays: client %u (kind %u) of node %u is closed by leader %u",
                  c->client, client->kind, c->node, c->leader);
}

static bool
has_long_reading(struct sim_client *client)
{
    for (uint64_t number = client->first_op; number < client->next_op; number++) {
        const struct op *op = client_op(client, number);
        if (op->kind == OP_ADMIN &&
            (op->command == ADMIN_GETMSG || op->command == ADMIN_GETMSGS ||
             op->command == ADMIN_GETDLQMSG || op->command == ADMIN_GETDLQMSGS))
            return true;
    }
    return false;
}

/* W4. */
void
stay_closed_by_node(struct sim *s, const struct sim_conn *c)
{
    struct sim_node *n = &s->nodes[c->node];
    s->counts.closed++;
    if (n->is_reported_gone || s->now_us + 1000 >= n->welcomed_us + STAY_US)
        return;
    if (n->is_recovering && (n->is_blind || has_long_reading(&s->clients[c->client])))
        return;
    sim_violation(s, "stays: client %u (kind %u) is closed by its node %u", c->client,
                  s->clients[c->client].kind, c->node);
}

/* --- What a subscriber has --- */

static void
let_go(struct sim *s, const struct sim_conn *c, const struct uuid *id)
{
    struct known *m = checker_by_id(s->checker, id);
    if (m != NULL && m->got_conn == c->number)
        m->got_conn = 0;
}

void
stay_passed(struct sim *s, struct sim_conn *c, const struct rpc_msg *rpc)
{
    const void *complete = rpc;
    const struct request *r = complete;
    enum client_kind kind = s->clients[c->client].kind;
    if (kind == CLIENT_LINK && rpc->kind == RPC_DELIVERY)
        links_passed(s, c, complete);
    if (kind != CLIENT_SUBSCRIBER)
        return;
    if (rpc->kind == RPC_REVOCATION)
        let_go(s, c, &((const struct revocation *)complete)->id);
    if (rpc->kind == RPC_SETTLE && r->reply.code == 0)
        let_go(s, c, &r->settle.id);
    struct known *m =
        rpc->kind != RPC_DELIVERY
            ? NULL
            : checker_by_id(s->checker, &((const struct delivery *)complete)->id);
    if (m != NULL && m->got_conn == c->number)
        sim_violation(s, "got-once: m%llu (d%u) comes twice on one connection",
                      (unsigned long long)m->key, m->fields.durability);
    if (m != NULL)
        m->got_conn = c->number;
}

void
stay_lost(struct sim *s, struct sim_conn *c, const struct uuid *id)
{
    struct known *m = checker_by_id(s->checker, id);
    if (m == NULL || m->fields.durability == 0 || m->last_conn != c->number)
        return;
    c->owed = m;
    c->owed_epoch = c->epoch;
}

void
stay_check_owed(struct sim *s, const struct sim_conn *c, uint64_t sent_us)
{
    const struct known *m = c->owed;
    if (m == NULL || s->is_paced || stay_may_be_undone(s) || sent_us <= c->epoch_us ||
        c->epoch == c->owed_epoch)
        return;
    if (m->last_epoch == c->owed_epoch && m->tries == 0 && m->redriven_us == 0)
        sim_violation(s, "owed: m%llu is held for client %u, and never comes",
                      (unsigned long long)m->key, c->client);
}
