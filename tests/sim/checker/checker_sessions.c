/* Checks consumer sessions and their in-flight messages from the clients' point of
 * view. */
#include "base/mem.h"
#include "tests/sim/checker/checker.h"
#include "tests/sim/client/client.h"

#include <assert.h>

struct known_session *
checker_new_session(struct checker *k, const struct uuid *id, uint32_t capacity)
{
    struct known_session *session = mem_calloc(1, sizeof *session);
    list_init(&session->held);
    session->number = checker_next_session(k);
    session->id = session->next_id = *id;
    session->bound = session->max = capacity;
    return session;
}

void
checker_release(struct holding *h)
{
    list_remove(&h->in_session);
    list_remove(&h->in_message);
    h->session->held_count--;
    mem_free(h);
}

void
checker_end_session(struct checker *k, struct sim_client *c)
{
    struct list_node *node;
    (void)k;
    if (c->session == NULL)
        return;
    while ((node = list_first(&c->session->held)) != NULL)
        checker_release(CONTAINER_OF(node, struct holding, in_session));
    mem_free(c->session);
    c->session = NULL;
}

void
checker_logged_in(struct known_session *session)
{
    session->id = session->next_id;
    session->is_known = true;
    session->doubts = 0;
}

/* Records a confirmed change of a session's capacity, which is its limit on in-flight
 * messages.
 *
 * When the reply to the change reaches the client, all earlier deliveries have arrived
 * too, so the new limit applies at once. In a run with small write queues (is_paced),
 * the session's highest capacity so far remains the limit. */
void
checker_set_capacity(const struct sim *s, struct known_session *session, const struct op *op)
{
    if (op->capacity > session->max)
        session->max = op->capacity;
    session->bound = s->is_paced ? session->max : op->capacity;
    session->bound_us = op->sent_us;
}

struct holding *
checker_holding(const struct known_session *session, const struct known *m)
{
    LIST_FOREACH (node, &m->holdings) {
        struct holding *h = CONTAINER_OF(node, struct holding, in_message);
        if (h->session == session)
            return h;
    }
    return NULL;
}

bool
checker_is_held(const struct holding *h, const struct sim_conn *conn)
{
    return h->stolen_us == 0 && (h->message->fields.durability > 0 || h->epoch == conn->epoch);
}

void
checker_hold(struct checker *k, struct sim_client *c, struct known *m)
{
    struct known_session *session = c->session;
    (void)k;
    if (session == NULL || checker_holding(session, m) != NULL)
        return;
    struct holding *h = mem_calloc(1, sizeof *h);
    h->message = m;
    h->session = session;
    h->epoch = m->last_epoch;
    if (m->last_session != session->number)
        h->stolen_us = m->last_us;
    list_push_back(&session->held, &h->in_session);
    list_push_back(&m->holdings, &h->in_message);
    session->held_count++;
}

static void
check_capacity(struct sim *s, const struct sim_client *c)
{
    uint32_t count = 0;
    LIST_FOREACH (node, &c->session->held) {
        const struct holding *h = CONTAINER_OF(node, struct holding, in_session);
        /* The session's in-flight list still contains messages that an administrator
         * removed while the consumer was disconnected. */
        if (checker_is_held(h, c->conn) && h->message->admin_tries == 0)
            count++;
    }
    /* A failover can delay a delivery until after the reply to a later request that
     * lowers the capacity. The session's highest capacity is then the limit. */
    if (c->conn->attached_epoch != 0 && c->session->bound_us <= c->conn->epoch_us)
        c->session->bound = c->session->max;
    if (s->options.mode == MODE_KILLS && count > c->session->bound)
        sim_violation(s, "capacity: client %u has %u messages in flight, but its capacity is %u",
                      c->id, count, c->session->bound);
}

struct known *
checker_got(struct checker *k, struct sim *s, struct sim_client *c, const struct delivery *d)
{
    struct known *m = checker_by_id(k, &d->id);
    if (c->session == NULL)
        return NULL;
    if (m->gone != GONE_NOT)
        /* An administrator removed the message. A revocation will follow. */
        return NULL;
    if (checker_holding(c->session, m) != NULL)
        return m;
    checker_hold(k, c, m);
    check_capacity(s, c);
    return m;
}

void
checker_revoked(struct checker *k, struct sim_client *c, const struct revocation *n)
{
    const struct known *m = checker_by_id(k, &n->id);
    struct holding *h = c->session == NULL ? NULL : checker_holding(c->session, m);
    if (h != NULL)
        checker_release(h);
}

void
checker_prove(struct sim *s, const struct known_session *session, uint64_t sent_us)
{
    if (s->options.mode != MODE_KILLS || session == NULL)
        return;
    LIST_FOREACH (node, &session->held) {
        const struct holding *h = CONTAINER_OF(node, struct holding, in_session);
        if (h->stolen_us != 0 && h->stolen_us < sent_us &&
            h->message->revoked_conn != session->conn)
            sim_violation(s,
                          "one-consumer: m%llu is in flight for session %llu, but was "
                          "delivered to another session at %llu us",
                          (unsigned long long)h->message->key, (unsigned long long)session->number,
                          (unsigned long long)h->stolen_us);
    }
}

void
checker_resumed(struct checker *k,
                struct sim *s,
                const struct sim_conn *conn,
                const struct op *op,
                const struct uuid *id)
{
    struct known_session *session = s->clients[conn->client].session;
    (void)k;
    assert(session != NULL);
    checker_prove(s, session, op->sent_us);
    session->next_id = *id;
    session->conn = conn->number;
    if (op->capacity > session->max)
        session->max = op->capacity;
    /* Deliveries under an earlier, higher capacity may still arrive. */
    session->bound = session->max;
    LIST_FOREACH_SAFE (node, &session->held) {
        struct holding *h = CONTAINER_OF(node, struct holding, in_session);
        if (h->message->fields.durability == 0 && h->epoch != conn->epoch)
            checker_release(h); /* The message was lost with its leader. */
        else if (op->is_replay && h->stolen_us == 0)
            h->replay_conn = conn->number;
    }
    s->counts.resumed++;
}

void
checker_replayed(struct sim *s, const struct sim_conn *conn)
{
    const struct known_session *session = s->clients[conn->client].session;
    if (session == NULL || s->is_paced || s->options.mode != MODE_KILLS)
        return;
    LIST_FOREACH (node, &session->held) {
        const struct holding *h = CONTAINER_OF(node, struct holding, in_session);
        if (h->replay_conn == conn->number && h->message->admin_tries == 0 &&
            (h->message->fields.durability > 0 || h->epoch == conn->epoch))
            sim_violation(s,
                          "replay-complete: m%llu was in flight for session %llu and "
                          "is not redelivered",
                          (unsigned long long)h->message->key, (unsigned long long)session->number);
    }
}

/* Returns true if the consumer session of the closed connection `old` may have expired,
 * because it waited longer than its timeout for its client to resume it. Time without a
 * leader counts too. */
static bool
has_expired(const struct sim *s, const struct sim_conn *old)
{
    uint64_t limit_us = SIM_SAVED_SECS * 1000000 - LATE_FRAME_US;
    uint64_t saved_us = old->learned_us != 0 ? old->learned_us : old->ended_us;
    /* The session's timeout starts when a new leader takes over, even if the old leader
     * still serves the session. */
    if (old->epoch < s->epoch_count && s->epochs[old->epoch + 1].began_us < saved_us)
        saved_us = s->epochs[old->epoch + 1].began_us;
    /* The timeout may have run since a broker first considered the connection closed,
     * because a later reattach may not have reached the log. */
    if (old->doubt_us != 0 && old->doubt_us < saved_us)
        saved_us = old->doubt_us;
    if (old->heard_epoch < s->epoch_count && s->epochs[old->heard_epoch + 1].began_us < saved_us)
        saved_us = s->epochs[old->heard_epoch + 1].began_us;
    return s->now_us + sim_clock_gain_us(s) > saved_us + limit_us;
}

/* Returns true if the broker of `conn` may have considered `old` open when it received `op`. */
static bool
was_open(const struct sim_conn *old, const struct sim_conn *conn, const struct op *op)
{
    return old->epoch == conn->epoch && (old->learned_us == 0 || old->learned_us >= op->sent_us);
}

/* Returns true if the resume without a reply explains the rejection of `op`. Either this leader
 * executed that resume, or its connection was reattached and still counts as open. The second case
 * must be temporary, so the broker must have probed that connection. */
static bool
is_blocked_by_doubt(const struct sim *s, const struct sim_conn *conn, const struct op *op)
{
    const struct known_session *session = s->clients[conn->client].session;
    const struct sim_conn *lost = sim_conn_find(s, session->doubt_conn);
    return session->doubt_epoch == conn->epoch ||
           (lost->attached_epoch == conn->epoch && was_open(lost, conn, op) &&
            lost->probed_us >= op->sent_us);
}

/* Checks that the cluster was allowed to reject a client's attempt to resume its
 * consumer session with error 109 ("Invalid session id"). */
void
checker_not_resumed(struct checker *k,
                    struct sim *s,
                    const struct sim_conn *conn,
                    const struct op *op)
{
    const struct known_session *session = s->clients[conn->client].session;
    const struct sim_conn *old = sim_conn_find(s, session->conn);
    (void)k;
    s->counts.resumes_refused++;
    if (s->options.mode != MODE_KILLS || !session->has_received || session->doubts >= 2 ||
        (session->doubts == 1 && is_blocked_by_doubt(s, conn, op)) || was_open(old, conn, op) ||
        old->is_timed_out || has_expired(s, old) ||
        s->revoked_us[ROLE_SUBSCRIBER] >= old->opened_us)
        return;
    sim_violation(s,
                  "resume-works: session %llu of client %u cannot be resumed (disconnect noticed "
                  "at %llu us, closed by the node at %llu us, %u resumes without a reply)",
                  (unsigned long long)session->number, conn->client,
                  (unsigned long long)old->learned_us, (unsigned long long)old->ended_us,
                  session->doubts);
}
