/* Checks the content of each reply when the broker sends it. */
#include "tests/sim/checker/checker.h"
#include "tests/sim/client/client.h"
#include "tests/sim/outputs.h"
#include "tests/sim/segments.h"

#include <assert.h>
#include <string.h>

static unsigned long long
key_of(const struct known *m)
{
    return m->key;
}

/* Returns true if m must be in the queue (waiting, delayed or in flight), regardless of
 * requests in transit. `own` is the number of attempts in m->tries that the operation
 * `op` itself made. */
static bool
is_certainly_there(const struct sim *s,
                   const struct known *m,
                   const struct sim_conn *conn,
                   const struct op *op,
                   uint32_t own)
{
    if (m->reported_us == 0 || m->reported_us >= op->sent_us || m->tries > own ||
        m->gone != GONE_NOT || !checker_is_sure(s, m))
        return false;
    return m->fields.durability > 0 || m->epoch == conn->epoch;
}

static void
settled(struct sim *s, struct known *m, enum gone gone)
{
    if (m->gone != GONE_NOT && checker_is_sure(s, m))
        sim_violation(s, "settled-once: m%llu (d%u) was settled (%u) and is settled again (%u)",
                      key_of(m), m->fields.durability, m->gone, gone);
    if (m->fields.durability == 0 && (gone == GONE_NACK || gone == GONE_MOVED))
        sim_violation(s, "d0-not-rejected: m%llu has durability 0 but was dead-lettered",
                      key_of(m));
    m->gone = gone;
    m->gone_us = s->now_us;
    s->counts.settled++;
}

/* Removes a rejected attempt from the message's counts, because it had no effect. */
static void
untry(const struct op *op, bool is_admin, bool is_dead)
{
    assert(op->message->tries > 0);
    op->message->tries--;
    if (is_admin)
        op->message->admin_tries--;
    if (is_dead)
        op->message->dead_tries--;
}

static void
reported_settle(struct sim *s, const struct sim_conn *conn, const struct op *op, unsigned code)
{
    struct known *m = op->message;
    const struct known_session *session = s->clients[conn->client].session;
    if (code == 0 && op->is_return) {
        m->retries_confirmed += op->is_retry;
        checker_prove(s, session, op->sent_us);
        if (m->last_conn == conn->number)
            m->last_conn = 0; /* The connection may get the message again. */
        return;
    }
    if (code == 0) {
        settled(s, m, op->is_ack ? GONE_ACK : GONE_NACK);
        checker_prove(s, session, op->sent_us);
        if (session != NULL && m->last_session != session->number && checker_is_sure(s, m))
            sim_violation(s,
                          "one-consumer: m%llu is settled by session %llu, but was "
                          "delivered to session %llu at %llu us",
                          key_of(m), (unsigned long long)session->number,
                          (unsigned long long)m->last_session, (unsigned long long)m->last_us);
        return;
    }
    if (!op->is_return)
        untry(op, false, !op->is_ack);
    if (code == FAILURE_NACK && m->fields.durability == 0 && !op->is_ack && !op->is_return)
        return;
    if (code != FAILURE_NO_MESSAGE)
        sim_violation(s, "m%llu (d%u): %s refused with %u", key_of(m), m->fields.durability,
                      op->is_ack ? "ack" : "nack", code);
    /* An administrator dead-lettered and redrove the message while its consumer was
     * disconnected, and the ack was already in transit. */
    bool is_returned = op->sent_us <= m->redriven_us;
    bool has_died = m->fields.durability == 0 && m->last_epoch != conn->epoch;
    if (s->options.mode == MODE_KILLS && op->was_held && m->admin_tries == 0 && !is_returned &&
        !has_died)
        sim_violation(s,
                      "stays-in-flight: m%llu (d%u): error 301 for client %u, which "
                      "has it in flight",
                      key_of(m), m->fields.durability, conn->client);
}

static void
reported_login(struct checker *k,
               struct sim *s,
               const struct sim_conn *conn,
               const struct op *op,
               const struct reply *reply)
{
    struct sim_client *c = &s->clients[conn->client];
    if (reply->code == FAILURE_SESSION && op->is_resume) {
        checker_not_resumed(k, s, conn, op);
        return;
    }
    if (reply->code != 0 && !(producer_may_be_new(s, c) && sim_lacked_producers(s, reply->code)))
        sim_violation(s, "client %u: login refused with %u", c->id, reply->code);
    if (c->kind != CLIENT_SUBSCRIBER)
        return;
    if (op->is_resume) {
        checker_resumed(k, s, conn, op, &reply->id);
        return;
    }
    assert(c->session == NULL);
    c->session = checker_new_session(k, &reply->id, op->capacity);
    c->session->conn = conn->number;
}

static void
reported_capacity(struct sim *s, const struct sim_conn *conn, const struct op *op, unsigned code)
{
    struct known_session *session = s->clients[conn->client].session;
    if (code != 0)
        sim_violation(s, "client %u: capacity refused with %u", conn->client, code);
    if (session == NULL)
        return;
    checker_prove(s, session, op->sent_us);
}

static void
reported_admin_removal(struct sim *s,
                       const struct sim_conn *conn,
                       const struct op *op,
                       unsigned code)
{
    struct known *m = op->message;
    bool is_move = op->command == ADMIN_MOVETODLQ;
    if (code == 0) {
        settled(s, m, is_move ? GONE_MOVED : GONE_DELETED);
        return;
    }
    if (code == FAILURE_NO_MESSAGE && is_certainly_there(s, m, conn, op, 1))
        sim_violation(s, "fresh-reads: m%llu (d%u) is there and was not found", key_of(m),
                      m->fields.durability);
    if (code != FAILURE_NO_MESSAGE && !sim_lacked_memory(s, code) &&
        !segments_were_unavailable(s, code, op->sent_us) &&
        !(code == FAILURE_MOVE && is_move && m->fields.durability == 0))
        sim_violation(s, "m%llu (d%u): delmsg or movetodlq refused with %u", key_of(m),
                      m->fields.durability, code);
    untry(op, true, is_move);
}

static bool
is_certainly_dead(const struct sim *s, const struct known *m, const struct op *op, uint32_t own)
{
    return (m->gone == GONE_NACK || m->gone == GONE_MOVED) && m->gone_us < op->sent_us &&
           m->dlq_tries <= own && checker_is_sure(s, m);
}

static void
reported_dlq_deleted(struct sim *s, const struct op *op, unsigned code)
{
    struct known *m = op->message;
    if (code == 0) {
        if (m->dead_tries == 0 && m->redriven_us == 0)
            sim_violation(s, "dlq-exact: m%llu was an unexpected dead letter", key_of(m));
        if (m->dlq_deleted_us != 0 && checker_is_sure(s, m))
            sim_violation(s, "settled-once: m%llu was deleted twice", key_of(m));
        m->dlq_deleted_us = s->now_us;
        return;
    }
    if (code == FAILURE_NO_MESSAGE
            ? is_certainly_dead(s, m, op, 1)
            : !sim_lacked_memory(s, code) && !segments_were_unavailable(s, code, op->sent_us))
        sim_violation(s, "fresh-reads: dead m%llu: deldlqmsg refused with %u", key_of(m), code);
    m->dlq_tries--;
}

static void
check_view(struct sim *s, const struct known *m, const struct reply *reply)
{
    const struct message_view *v = reply->rows;
    if (reply->row_count != 1 || v->body == NULL || uuid_compare(&v->id, &m->id) != 0)
        sim_violation(s, "fresh-reads: a read of m%llu returns the wrong message", key_of(m));
    checker_message(s, m, v->body, &v->fields);
}

static void
reported_read(struct sim *s,
              const struct sim_conn *conn,
              const struct op *op,
              const struct reply *reply)
{
    const struct known *m = op->message;
    bool is_dlq = op->command == ADMIN_GETDLQMSG;
    s->counts.reads++;
    if (reply->code == 0) {
        check_view(s, m, reply);
        if (is_dlq && ((m->dead_tries == 0 && m->redriven_us == 0) || m->fields.durability == 0))
            sim_violation(s, "dlq-exact: m%llu is an unexpected dead letter", key_of(m));
        bool is_gone = is_dlq ? m->dlq_deleted_us != 0 && m->dlq_deleted_us < op->sent_us
                              : m->gone != GONE_NOT && m->gone_us < op->sent_us;
        if (is_gone && checker_is_sure(s, m))
            sim_violation(s, "fresh-reads: m%llu was read after its removal", key_of(m));
        return;
    }
    if (segments_were_unavailable(s, reply->code, op->sent_us))
        return;
    if (reply->code != FAILURE_NO_MESSAGE)
        sim_violation(s, "m%llu: getmsg refused with %u", key_of(m), reply->code);
    if (is_dlq ? is_certainly_dead(s, m, op, 0) : is_certainly_there(s, m, conn, op, 0))
        sim_violation(s, "fresh-reads: m%llu (d%u) is there and was not found", key_of(m),
                      m->fields.durability);
}

static void
reported_list(struct checker *k, struct sim *s, const struct op *op, const struct reply *reply)
{
    const struct uuid *before = NULL;
    for (uint32_t i = 0; i < reply->row_count; i++) {
        const struct uuid *id = &reply->rows[i].id;
        const struct known *m = checker_by_id(k, id);
        if (before != NULL && uuid_compare(before, id) >= 0)
            sim_violation(s, "a page is not in order of ids");
        before = id;
        if (m == NULL || !checker_is_sure(s, m))
            continue;
        uint64_t gone_us = op->command == ADMIN_GETMSGS ? m->gone_us : m->dlq_deleted_us;
        if (gone_us != 0 && gone_us < op->sent_us)
            sim_violation(s, "fresh-reads: m%llu is listed after its removal", key_of(m));
    }
}

static void
reported_config(struct checker *k, struct sim *s, const struct op *op, const struct reply *reply)
{
    struct checker_config *config = checker_config(k);
    if (reply->code != 0)
        sim_violation(s, "getcfg or setcfg refused with %u", reply->code);
    if (op->command == ADMIN_SETCFG) {
        config->value = op->value;
        config->open--;
    } else if (config->value != 0 && config->open == 0 &&
               reply->config[SETTING_STATS_FREQUENCY_SECS] != config->value) {
        sim_violation(s, "fresh-reads: a setting is %llu, %u was confirmed",
                      (unsigned long long)reply->config[SETTING_STATS_FREQUENCY_SECS],
                      config->value);
    }
}

static void
reported_live(struct sim *s, const struct reply *reply)
{
    const uint64_t *live = reply->live;
    if (reply->code != 0 || live[5] + live[6] > live[0] || live[8] > live[0] ||
        live[7] + live[5] + live[6] > live[0])
        sim_violation(s, "getlivestats does not add up");
}

/* A publish may be rejected for lack of space only if some disk was recently full. */
static void
reported_disk_full(struct sim *s, struct known *m)
{
    bool is_any_full = false;
    for (uint32_t i = 1; i <= s->node_count; i++)
        is_any_full = is_any_full || sim_disk_was_full(s->nodes[i].disk);
    if (!is_any_full || m->fields.durability == 0 || (m->has_id && m->publish_requests == 1))
        sim_violation(s, "disk-full: m%llu (d%u) is rejected%s", key_of(m), m->fields.durability,
                      is_any_full ? "" : ", and no disk was full");
    m->is_refused = true;
    s->counts.disk_full++;
}

static void
reported_publish(struct checker *k,
                 struct sim *s,
                 const struct sim_conn *conn,
                 const struct op *op,
                 const struct reply *reply)
{
    if (reply->code != 0 && op->seq != 0 && producer_check_rejection(s, op, reply->code))
        return;
    if (reply->code == FAILURE_NO_DISK_SPACE) {
        reported_disk_full(s, op->message);
        return;
    }
    if (sim_lacked_memory(s, reply->code) &&
        !(op->message->has_id && op->message->publish_requests == 1)) {
        op->message->is_refused = true;
        return;
    }
    if (reply->code != 0)
        sim_violation(s, "publish of m%llu refused with %u", key_of(op->message), reply->code);
    checker_publish_reported(k, s, op->message, conn, &reply->id);
}

static void
reported_admin(struct checker *k,
               struct sim *s,
               const struct sim_conn *conn,
               const struct op *op,
               const struct reply *reply)
{
    switch (op->command) {
    case ADMIN_ADDMSG:
        reported_publish(k, s, conn, op, reply);
        break;
    case ADMIN_DELMSG:
    case ADMIN_MOVETODLQ:
        reported_admin_removal(s, conn, op, reply->code);
        break;
    case ADMIN_DELDLQMSG:
        reported_dlq_deleted(s, op, reply->code);
        break;
    case ADMIN_GETMSG:
    case ADMIN_GETDLQMSG:
        reported_read(s, conn, op, reply);
        break;
    case ADMIN_GETMSGS:
    case ADMIN_GETDLQMSGS:
        reported_list(k, s, op, reply);
        break;
    case ADMIN_GETCFG:
    case ADMIN_SETCFG:
        reported_config(k, s, op, reply);
        break;
    case ADMIN_GETLIVESTATS:
        reported_live(s, reply);
        break;
    case ADMIN_GETSTATS:
        sim_check_stats(s, reply);
        break;
    case ADMIN_GETUSAGE:
    case ADMIN_REDRIVE:
    case ADMIN_PURGE:
    case ADMIN_AUDIT:
    case ADMIN_NOTIFICATIONS:
    case ADMIN_HISTORY:
        break;
    }
}

static const char *
name_of(const struct op *op)
{
    static const char *const commands[] = {
        [ADMIN_GETLIVESTATS] = "getlivestats",
        [ADMIN_GETSTATS] = "getstats",
        [ADMIN_GETUSAGE] = "getusage",
        [ADMIN_GETMSGS] = "getmsgs",
        [ADMIN_GETMSG] = "getmsg",
        [ADMIN_ADDMSG] = "addmsg",
        [ADMIN_DELMSG] = "delmsg",
        [ADMIN_MOVETODLQ] = "movetodlq",
        [ADMIN_GETDLQMSGS] = "getdlqmsgs",
        [ADMIN_GETDLQMSG] = "getdlqmsg",
        [ADMIN_DELDLQMSG] = "deldlqmsg",
        [ADMIN_GETCFG] = "getcfg",
        [ADMIN_SETCFG] = "setcfg",
    };
    switch (op->kind) {
    case OP_LOGIN:
        return op->is_resume ? "resume" : "login";
    case OP_PUBLISH:
        return "publish";
    case OP_SETTLE:
        return op->is_ack ? "ack" : "nack";
    case OP_CAPACITY:
        return "capacity";
    case OP_LOGOUT:
        return "logout";
    case OP_ADMIN:
        return commands[op->command];
    case OP_COPY:
        return "copy";
    }
    return "?";
}

void
checker_reported(struct checker *k,
                 struct sim *s,
                 const struct sim_conn *conn,
                 const struct request *r)
{
    struct sim_client *c = &s->clients[conn->client];
    uint64_t number = 0;
    if (r->context_size == sizeof number)
        memcpy(&number, r->context, sizeof number);
    struct op *op = c->conn == conn ? client_op(c, number) : NULL;
    if (op == NULL || op->is_reported)
        sim_violation(s, "order: client %u receives a duplicate or unrequested reply", c->id);
    op->is_reported = true;
    sim_log_client(s, "n%u -> c%u: %s of m%llu: %u", conn->node, c->id, name_of(op),
                   op->message == NULL ? 0 : key_of(op->message), r->reply.code);
    if (r->rpc.kind != RPC_LOGIN && !conn->is_from_log) {
        checker_replayed(s, conn);
        failover_check_resent(s, conn, op->sent_us);
    }
    switch (op->kind) {
    case OP_LOGIN:
        reported_login(k, s, conn, op, &r->reply);
        break;
    case OP_PUBLISH:
        reported_publish(k, s, conn, op, &r->reply);
        break;
    case OP_SETTLE:
        reported_settle(s, conn, op, r->reply.code);
        break;
    case OP_CAPACITY:
        reported_capacity(s, conn, op, r->reply.code);
        break;
    case OP_LOGOUT:
        if (r->reply.code != 0)
            sim_violation(s, "logout refused with %u", r->reply.code);
        break;
    case OP_ADMIN:
        reported_admin(k, s, conn, op, &r->reply);
        break;
    case OP_COPY:
        copy_reported(s, conn, &r->reply);
        break;
    }
}
