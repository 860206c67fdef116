/* Simulated subscribers. They ack or nack messages after a delay or never, change their capacity,
 * log out, disconnect, resume (sometimes too late) and abandon sessions. Those in extended mode
 * also use capacity 0, return messages unseen or for a retry, and exceed their consumer timeout.
 *
 * After publishing has stopped, each subscriber starts a new session, so that it knows
 * all its in-flight messages, and acks everything. */
#include "tests/sim/client/client.h"

#include <assert.h>

static uint32_t
choose_capacity(struct sim *s, const struct sim_client *c)
{
    bool is_zero = subscriber_is_extended(c) && sim_chance(s, 200);
    return is_zero ? 0 : (uint32_t)sim_range(s, 1, 16);
}

static void
log_in(struct sim *s, struct sim_client *c)
{
    struct request *r;
    if (!client_connect(s, c, OP_LOGIN, ROLE_SUBSCRIBER, &r)) {
        client_wake_in(s, c, sim_range(s, 20000, 200000));
        return;
    }
    struct op *op = client_op(c, c->first_op);
    op->capacity = s->is_stopping ? 16 : choose_capacity(s, c);
    r->login->is_extended = subscriber_is_extended(c);
    r->login->has_capacity = true;
    if (c->session != NULL) {
        op->is_resume = r->login->has_session = r->login->has_session_id = true;
        op->is_replay = r->login->replay = sim_chance(s, 600);
        r->login->session = c->session->id;
        if (sim_chance(s, 500)) {
            r->login->has_capacity = false;
            op->capacity = 0;
        }
    }
    sim_log_client(s, "c%u -> n%u: login%s%s", c->id, c->conn->node,
                   op->is_resume ? ", resume" : "", op->is_replay ? ", replay" : "");
    r->login->capacity = op->capacity;
    client_send(s, c, r);
    client_wake_in(s, c, sim_range(s, 20000, 100000));
}

void
subscriber_away(struct sim *s, struct sim_client *c)
{
    if (c->session != NULL && !c->session->is_known)
        checker_end_session(s->checker, c);
    if (c->session == NULL) {
        client_wake_in(s, c, sim_range(s, 1000, 400000));
        return;
    }
    uint64_t wait = sim_range(s, 2000, 1500000);
    if (!s->is_stopping && sim_chance(s, 80))
        wait = sim_range(s, 2500000, 6000000);
    if (!s->is_stopping && sim_chance(s, 70)) {
        checker_end_session(s->checker, c); /* Abandons the session. */
        wait = sim_range(s, 1000, 100000);
    }
    c->resume_us = s->now_us + wait;
    c->give_up_us = c->resume_us + sim_range(s, 1500000, 5000000);
    client_wake_in(s, c, wait);
}

static void
settle(struct sim *s, struct sim_client *c, struct holding *h, bool is_ack)
{
    struct known *m = h->message;
    struct op *op = client_begin(s, c, OP_SETTLE);
    op->message = m;
    op->is_ack = is_ack;
    op->is_return = !is_ack && subscriber_is_extended(c) && sim_chance(s, 700);
    op->is_retry = op->is_return && sim_chance(s, 600);
    bool is_snooze = op->is_return && !op->is_retry && m->key % 2 == 0;
    op->was_held = checker_is_held(h, c->conn);
    checker_release(h);
    checker_try(s->checker, op);
    sim_log_client(s, "c%u -> n%u: %s m%llu", c->id, c->conn->node,
                   is_ack          ? "ack"
                   : op->is_retry  ? "retry"
                   : is_snooze     ? "snooze"
                   : op->is_return ? "unseen"
                                   : "nack",
                   (unsigned long long)m->key);
    struct request *r = client_request(c, op, RPC_SETTLE);
    r->settle.id = m->id;
    r->settle.has_id = true;
    r->settle.outcome = is_ack          ? OUTCOME_ACK
                        : op->is_retry  ? OUTCOME_RELEASE
                        : is_snooze     ? OUTCOME_SNOOZE
                        : op->is_return ? OUTCOME_UNSEEN
                                        : OUTCOME_REJECT;
    r->settle.has_retry = op->is_retry || is_snooze;
    r->settle.retry_ms = op->is_retry ? sim_range(s, 0, 300) : 0;
    if (is_ack)
        batches_add(s, c, r);
    else
        client_send(s, c, r);
}

/* Returns true if the client may send another ack or nack. A few of its operation slots
 * are reserved for capacity changes and the logout. */
static bool
may_settle(const struct sim_client *c)
{
    return c->conn != NULL && c->is_open && c->session != NULL &&
           c->next_op - c->first_op < CLIENT_OPS - 4;
}

/* Acks as many of the client's messages as its operation slots allow. */
static void
ack_all(struct sim *s, struct sim_client *c)
{
    LIST_FOREACH_SAFE (node, &c->session->held) {
        if (may_settle(c))
            settle(s, c, CONTAINER_OF(node, struct holding, in_session), true);
    }
    batches_flush(s, c);
}

static void
settle_in(struct sim *s, struct sim_client *c, const struct known *m, uint64_t us)
{
    sim_push(s, s->now_us + us,
             &(struct sim_event){
                 .type = EVENT_CLIENT, .target = c->id, .number = CLIENT_SETTLES | m->key});
}

void
subscriber_settle_time(struct sim *s, struct sim_client *c, uint64_t key)
{
    struct holding *h =
        c->session == NULL ? NULL : checker_holding(c->session, checker_known(s->checker, key));
    /* Send no acks while the subscriber is ending its old session after publishing has
     * stopped. The logout in drain() waits for all replies, and each ack would trigger
     * another delivery and postpone the logout until the queue is empty. */
    if (h == NULL || (s->is_stopping && !c->is_fresh))
        return;
    if (may_settle(c))
        settle(s, c, h, s->is_stopping || !sim_chance(s, 150));
    else if (c->conn != NULL)
        settle_in(s, c, h->message, sim_range(s, 1000, 20000));
    if (c->batch.count > 0 && sim_chance(s, 100))
        ack_all(s, c);
    batches_flush(s, c);
}

static void
plan(struct sim *s, struct sim_client *c, const struct known *m)
{
    if (!s->is_stopping && sim_chance(s, 60))
        return; /* The message is never settled. */
    bool is_slow = !s->is_stopping && sim_chance(s, 60);
    settle_in(s, c, m,
              is_slow ? sim_range(s, 200000, 2500000)
                      : sim_range(s, 300, s->is_stopping ? 2000 : 30000));
}

/* Returns true if an ack or nack for this message is still pending, which can happen
 * while the message is redelivered. */
static bool
is_being_settled(struct sim_client *c, const struct uuid *id)
{
    for (uint64_t number = c->first_op; number < c->next_op; number++) {
        const struct op *op = client_op(c, number);
        if (op->kind == OP_SETTLE && uuid_compare(&op->message->id, id) == 0)
            return true;
    }
    return false;
}

void
subscriber_got(struct sim *s, struct sim_client *c, const struct delivery *d)
{
    if (is_being_settled(c, &d->id))
        return;
    struct known *m = checker_got(s->checker, s, c, d);
    if (m != NULL)
        plan(s, c, m);
}

static void
change_capacity(struct sim *s, struct sim_client *c)
{
    struct op *op = client_begin(s, c, OP_CAPACITY);
    op->capacity = choose_capacity(s, c);
    struct request *r = client_request(c, op, RPC_CAPACITY);
    r->capacity = op->capacity;
    client_send(s, c, r);
}

static void
log_out(struct sim *s, struct sim_client *c)
{
    struct op *op = client_begin(s, c, OP_LOGOUT);
    client_send(s, c, client_request(c, op, RPC_LOGOUT));
    checker_end_session(s->checker, c);
}

void
subscriber_reply(struct sim *s, struct sim_client *c, const struct op *op, const struct request *r)
{
    if (op->kind == OP_LOGOUT || (op->kind == OP_LOGIN && r->reply.code != 0)) {
        bool is_over = op->is_resume && s->now_us >= c->give_up_us;
        client_drop(s, c);
        if (is_over)
            checker_end_session(s->checker, c);
        client_wake_in(s, c, sim_range(s, 100000, 600000));
        return;
    }
    if (op->kind == OP_LOGIN) {
        checker_logged_in(c->session);
        c->is_fresh = s->is_stopping && !op->is_resume && op->capacity > 0;
        LIST_FOREACH (node, &c->session->held)
            plan(s, c, CONTAINER_OF(node, struct holding, in_session)->message);
    }
    if (op->kind == OP_CAPACITY && c->session != NULL)
        checker_set_capacity(s, c->session, op);
    if (op->kind == OP_SETTLE && r->reply.code == FAILURE_NACK) {
        checker_hold(s->checker, c, op->message);
        settle_in(s, c, op->message, 1000);
    }
}

/* Acks all messages after publishing has stopped. */
static void
drain(struct sim *s, struct sim_client *c)
{
    if (!c->is_fresh) {
        if (c->first_op == c->next_op)
            log_out(s, c);
        return;
    }
    ack_all(s, c);
    if (s->now_us < c->leave_us || c->first_op != c->next_op || c->session->held_count > 0)
        return;
    log_out(s, c);
    c->is_gone = true;
}

static void
disconnect(struct sim *s, struct sim_client *c)
{
    bool is_timed_out = subscriber_is_extended(c) && sim_chance(s, 300);
    sim_log_client(s, "c%u %s", c->id,
                   is_timed_out ? "exceeds its consumer timeout" : "disconnects");
    c->conn->is_timed_out = is_timed_out;
    client_drop(s, c);
    subscriber_away(s, c);
    if (is_timed_out)
        c->give_up_us = c->resume_us; /* The client tries to resume only once. */
}

static void
act(struct sim *s, struct sim_client *c)
{
    if (sim_chance(s, c->session->bound == 0 ? 300 : 60)) {
        change_capacity(s, c);
    } else if (sim_chance(s, 50)) {
        disconnect(s, c);
        return;
    } else if (sim_chance(s, 15)) {
        log_out(s, c);
    }
    client_wake_in(s, c, sim_range(s, 20000, 150000));
}

void
subscriber_wake(struct sim *s, struct sim_client *c)
{
    if (c->conn == NULL) {
        if (s->now_us >= c->leave_us) {
            checker_end_session(s->checker, c);
            c->is_gone = true;
        } else if (c->session != NULL && s->now_us < c->resume_us) {
            client_wake_in(s, c, c->resume_us - s->now_us);
        } else {
            log_in(s, c);
        }
        return;
    }
    if (c->is_open && c->session != NULL && client_has_capacity(c)) {
        if (!s->is_stopping) {
            act(s, c);
            return;
        }
        drain(s, c);
    }
    client_wake_in(s, c, sim_range(s, 5000, 40000));
}
