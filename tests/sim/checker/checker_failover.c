/* Checks transparent failover.
 *
 *   stays-connected  A client of a running node is disconnected only for a reason that
 *                    src/gateway documents.
 *   end-reason       A client ends with END_LOST unless somebody has asked for its end. No client's
 *                    queue is ever deleted on request.
 *   ended-aloud      A link learns of its end before any of its requests fails for that reason.
 *   delivered-once   A message is not delivered again on a connection that still has it
 *                    in flight.
 *   resent           The next leader sends a delivery that was lost with its predecessor.
 *   retry-limit      A request kills at most two leaders (mutant_failover.c). Planned transfers
 *                    close no connection, which stays-connected checks.
 *   fenced           A leader that was paused or isolated sends nothing until it has
 *                    confirmed its quorum. */
#include "raft/internal.h"
#include "tests/sim/client/client.h"
#include "tests/sim/outputs.h"

#include <stdlib.h>
#include <string.h>

#define FAILOVER_WAIT_US (UINT64_C(1000) * LIMIT_FAILOVER_WAIT_MS)

bool
commits_may_be_undone(const struct sim *s)
{
    return s->options.mode != MODE_KILLS && s->machine_crashes > 0;
}

/* Checks that a leader sends no output right after it was paused or lost contact with
 * its quorum (invariant P3 in replica/replica.h). The check uses the simulator's own
 * time measurements. */
void
checker_fencing(struct sim *s, struct sim_node *n)
{
    struct rlog_status log;
    uint64_t now_ms = sim_node_now_ms(s);
    rlog_get_status(replica_rlog(n->replica), &log);
    uint64_t gap_us = s->now_us - n->last_iteration_us;
    if (gap_us > SIM_ELECTION_MS * 500 + 1000)
        sim_violation(s, "fenced: node %u sends output after a pause of %llu us", n->id,
                      (unsigned long long)gap_us);
    if (log.role == RLOG_LEADER && (now_ms > log.majority_heard_ms + SIM_ELECTION_MS ||
                                    rlog_may_be_suspected(replica_rlog(n->replica), now_ms)))
        sim_violation(s, "fenced: node %u sends output, but last heard from a quorum %llu ms ago",
                      n->id, (unsigned long long)(now_ms - log.majority_heard_ms));
}

/* --- Retried requests --- */

void
checker_on_request(struct checker *k, struct sim *s, const struct rpc_msg *rpc, bool is_late)
{
    const struct request *r = (const struct request *)(const void *)rpc;
    union sim_single single;
    for (uint32_t i = 0; rpc->kind == RPC_BATCH && i < r->batch->count; i++)
        checker_on_request(k, s, &batches_single(r, i, &single)->rpc, is_late);
    struct sim_conn *conn = sim_conn_find(s, rpc->conn);
    const struct blob *body = rpc->kind == RPC_PUBLISH ? r->publish.body
                              : rpc->kind == RPC_LOGIN ? r->login->publish.body
                              : rpc->kind == RPC_ADMIN ? r->admin->publish.body
                                                       : NULL;
    enum client_kind kind = s->clients[conn->client].kind;
    struct known_session *session = s->clients[conn->client].session;
    /* A node that has not noticed a disconnect retries the pending resume with the next
     * leader, so the resume can take effect after its client has given up. */
    if (rpc->kind == RPC_LOGIN && session != NULL && session->doubt_conn == conn->number)
        session->doubt_epoch = conn->epoch;
    if (body != NULL && kind == CLIENT_COPY_PUBLISHER) {
        s->epochs[conn->epoch].has_copied = true;
        if (!is_late)
            copy_on_request(conn, body);
    }
    if (body == NULL || kind == CLIENT_COPY_PUBLISHER || kind == CLIENT_LINK)
        return;
    struct known *m = checker_by_body(k, s, body);
    m->publish_requests++;
}

void
checker_on_retry(struct sim *s, const struct sim_conn *conn, const struct op *op)
{
    struct sim_client *c = &s->clients[conn->client];
    checker_try(s->checker, op);
    if (op->kind == OP_PUBLISH || (op->kind == OP_ADMIN && op->command == ADMIN_ADDMSG))
        op->message->is_refused = false;
    if (!sim_conn_is_open(conn))
        return;
    client_op(c, op->number)->is_reported = false;
    if (op->kind == OP_LOGIN && !op->is_resume)
        checker_end_session(s->checker, c);
}

void
failover_watch_transfer(struct sim *s, const struct sim_node *n, const struct rlog_status *log)
{
    if (!n->is_serving)
        return;
    struct sim_epoch *epoch = &s->epochs[n->epoch];
    epoch->floor_ms = replica_state(n->replica)->epoch_floor_ms;
    epoch->has_transfer |= replica_is_transferring(n->replica);
    if (!replica_is_transferring(n->replica))
        epoch->transfer = SIM_TRANSFER_NONE;
    else if (log->is_transferring && log->commit_index == log->last_index)
        epoch->transfer = SIM_TRANSFER_READY;
    else if (epoch->transfer == SIM_TRANSFER_NONE)
        epoch->transfer = SIM_TRANSFER_BEGUN;
}

bool
failover_may_have_failed(const struct sim *s, const struct sim_node *n, uint64_t floor_ms)
{
    uint64_t transfers = 0;
    for (uint64_t i = 1; i <= s->epoch_count; i++) {
        const struct sim_epoch *epoch = &s->epochs[i];
        if (epoch->floor_ms < n->epoch_floor_ms || epoch->floor_ms >= floor_ms)
            continue;
        if (epoch->transfer != SIM_TRANSFER_READY)
            return true;
        transfers++;
    }
    return transfers == 0 || n->has_skipped_entries || commits_may_be_undone(s);
}

/* --- Closed connections --- */

static void
record_gateway_lost(struct sim *s, const struct sim_node *leader, struct sim_node *n)
{
    n->was_dropped = true;
    for (uint64_t i = 0; i < s->conn_count; i++) {
        struct sim_conn *c = s->conns[i];
        if (c->node != n->id || c->epoch != leader->epoch)
            continue;
        c->was_dropped = true;
        sim_conn_learned(s, c);
    }
}

/* A new leader does not wait for a node to which it has had no link since its own start. */
static void
record_unknown_gateways(struct sim *s, const struct sim_node *leader)
{
    for (uint64_t i = 0; i < s->conn_count; i++) {
        struct sim_conn *c = s->conns[i];
        c->was_dropped |= c->node != leader->id && (leader->seen_peers & 1u << c->node) == 0;
    }
}

void
failover_on_event(struct sim *s, struct sim_node *n, const char *event, const char *fields)
{
    if (strcmp(event, "leader.serving") == 0)
        record_unknown_gateways(s, n);
    if (strcmp(event, "gateway.lost") == 0)
        record_gateway_lost(s, n, &s->nodes[strtoul(fields + strlen("peer="), NULL, 10)]);
    if (strcmp(event, "clients.closed") == 0 && strstr(fields, "dropped this node's gateway"))
        n->is_reported_gone = n->was_dropped;
    if (strcmp(event, "snapshot.restored") == 0 && n->replica != NULL)
        n->has_skipped_entries = true;
}

/* Returns true if the client's consumer session may have expired, given a timeout of
 * limit_us. The timeout may have started as early as the end of the last leader epoch
 * from which the client received output. */
static bool
is_late(const struct sim *s, const struct sim_conn *c, uint64_t limit_us)
{
    return c->heard_epoch < s->epoch_count && s->now_us + LATE_FRAME_US + sim_clock_gain_us(s) >
                                                  sim_epoch_over_us(s, c->heard_epoch) + limit_us;
}

static bool
is_requested(const struct sim *s, const struct sim_conn *c, enum end_reason reason)
{
    const struct sim_client *client = &s->clients[c->client];
    bool is_link = client->kind == CLIENT_LEDGER_LINK || client->kind == CLIENT_LINK;
    if (reason == END_OPERATOR)
        return c->was_ended;
    if (reason == END_TIMED_OUT)
        return c->has_hung;
    if (reason == END_REVOKED)
        return !is_link && s->revoked_us[c->role] >= c->opened_us;
    return reason == END_TAKEN_OVER && client->producer.is_used &&
           client->producer.has_abandoned_login;
}

/* Returns true if the connection's node or its leader knows that the node has lost its vote. A standby closes its
 * clients, and no leader waits for them (W8 in gateway/gateway.h). */
static bool
is_on_standby(const struct sim *s, const struct sim_conn *c)
{
    for (uint32_t i = 1; i <= s->node_count; i++) {
        const struct raft_server *server =
            s->nodes[i].replica != NULL ? rlog_server(replica_rlog(s->nodes[i].replica), c->node)
                                        : NULL;
        if (server != NULL && server->role != RAFT_VOTER && (i == c->node || i == c->leader))
            return true;
    }
    return false;
}

void
failover_closed_by_leader(struct sim *s, const struct sim_conn *c, enum end_reason reason)
{
    const struct sim_client *client = &s->clients[c->client];
    bool is_link = client->kind == CLIENT_LEDGER_LINK || client->kind == CLIENT_LINK;
    bool has_session = client->kind == CLIENT_SUBSCRIBER || (is_link && !client->link.is_producer);
    bool is_attached = c->attached_epoch == c->epoch;
    if (is_requested(s, c, reason))
        return;
    if (reason != END_LOST)
        sim_violation(s, "end-reason: client %u (kind %u) of node %u ends with the reason %u",
                      c->client, client->kind, c->node, reason);
    /* The previous leader may have failed before it could report the real reason. */
    if (is_attached && (is_requested(s, c, END_OPERATOR) || is_requested(s, c, END_TAKEN_OVER)))
        return;
    if (c->has_hung || is_on_standby(s, c))
        return;
    if (is_attached && client->kind == CLIENT_COPY_SUBSCRIBER && s->epochs[c->epoch].has_copied)
        return;
    if (is_attached && has_session &&
        (c->was_dropped || commits_may_be_undone(s) ||
         is_late(s, c, is_link ? FAILOVER_WAIT_US : SIM_SAVED_SECS * 1000000)))
        return;
    sim_violation(s, "stays-connected: client %u (kind %u) of node %u is closed by leader %u",
                  c->client, client->kind, c->node, c->leader);
}

static bool
has_long_reading(struct sim_client *client)
{
    for (uint64_t number = client->first_op; number < client->next_op; number++) {
        const struct op *op = client_op(client, number);
        if (op->kind == OP_ADMIN &&
            (op->command == ADMIN_GETMSG || op->command == ADMIN_GETMSGS ||
             op->command == ADMIN_GETDLQMSG || op->command == ADMIN_GETDLQMSGS ||
             op->command == ADMIN_GETSTATS))
            return true;
    }
    return false;
}

/* Checks that the node closed the connection for a reason that rule W4 or W5 in
 * gateway/gateway.h lists. */
void
failover_closed_by_node(struct sim *s, const struct sim_conn *c)
{
    struct sim_node *n = &s->nodes[c->node];
    s->counts.closed++;
    if (is_on_standby(s, c))
        return;
    if (n->is_reported_gone || s->now_us + 1000 >= n->unfenced_us + FAILOVER_WAIT_US)
        return;
    if (n->is_recovering && s->clients[c->client].link.is_declarer &&
        (c->was_dropped || is_late(s, c, FAILOVER_WAIT_US)))
        return;
    if (n->is_recovering &&
        (c->may_be_abandoned || n->has_skipped_entries || has_long_reading(&s->clients[c->client])))
        return;
    sim_violation(s, "stays-connected: client %u (kind %u) is closed by its node %u", c->client,
                  s->clients[c->client].kind, c->node);
}

/* --- A subscriber's in-flight messages --- */

static void
let_go(struct sim *s, const struct sim_conn *c, const struct uuid *id)
{
    struct known *m = checker_by_id(s->checker, id);
    if (m != NULL && m->got_conn == c->number)
        m->got_conn = 0;
}

void
failover_passed(struct sim *s, struct sim_conn *c, const struct rpc_msg *rpc)
{
    const void *complete = rpc;
    const struct request *r = complete;
    enum client_kind kind = s->clients[c->client].kind;
    if (kind == CLIENT_LINK && rpc->kind == RPC_DELIVERY)
        links_passed(s, c, complete);
    if (rpc->kind == RPC_LOGIN && r->reply.code == 0)
        c->is_logged_in = true;
    if (kind == CLIENT_LEDGER_LINK && c->is_logged_in && rpc->kind <= RPC_REFUSED &&
        r->reply.code == FAILURE_NO_QUEUE)
        sim_violation(s, "ended-aloud: the link of client %u has ended in silence", c->client);
    if (kind != CLIENT_SUBSCRIBER)
        return;
    union sim_single single;
    for (uint32_t i = 0; rpc->kind == RPC_BATCH && i < r->batch->count; i++)
        failover_passed(s, c, &batches_single(r, i, &single)->rpc);
    if (rpc->kind == RPC_REVOCATION)
        let_go(s, c, &((const struct revocation *)complete)->id);
    if (rpc->kind == RPC_SETTLE && r->reply.code == 0)
        let_go(s, c, &r->settle.id);
    struct known *m = rpc->kind != RPC_DELIVERY
                          ? NULL
                          : checker_by_id(s->checker, &((const struct delivery *)complete)->id);
    if (m != NULL && m->got_conn == c->number)
        sim_violation(s, "delivered-once: m%llu (d%u) is delivered twice on one connection",
                      (unsigned long long)m->key, m->fields.durability);
    if (m != NULL)
        m->got_conn = c->number;
}

void
failover_lost(struct sim *s, struct sim_conn *c, const struct uuid *id)
{
    struct known *m = checker_by_id(s->checker, id);
    if (m == NULL || m->fields.durability == 0 || m->last_conn != c->number)
        return;
    c->owed = m;
    c->owed_epoch = c->epoch;
}

void
failover_check_resent(struct sim *s, const struct sim_conn *c, uint64_t sent_us)
{
    const struct known *m = c->owed;
    if (m == NULL || s->is_paced || commits_may_be_undone(s) || sent_us <= c->epoch_us ||
        c->epoch == c->owed_epoch)
        return;
    if (m->last_epoch == c->owed_epoch && m->tries == 0 && !m->was_returned && m->redriven_us == 0)
        sim_violation(s, "resent: m%llu is in flight for client %u but is never sent",
                      (unsigned long long)m->key, c->client);
}
