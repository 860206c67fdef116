/* Lets a simulated publisher behave like a client library. It numbers its durable
 * publishes, and retries those without a reply after each login.
 *
 * The check published-once detects a retry that is stored again, and no-loss detects one
 * that is confirmed but not stored. This file adds two checks:
 *
 *   producer-kept   The cluster remembers a producer and its unconfirmed publishes for
 *                   dedup-window-secs.
 *   producer-retry  The retry of a stored message is not rejected. */
#include "tests/sim/client/client.h"

#include <assert.h>

/* Returns true if cluster time may have advanced by the deduplication window since the
 * start of the run. */
static bool
may_have_expired(const struct sim *s)
{
    uint64_t window_secs = setting_info(SETTING_DEDUP_WINDOW_SECS)->standard;
    return s->now_us + sim_clock_gain_us(s) >= window_secs * 1000000;
}

static void
set_sequence(const struct sim_client *c, struct op *op, struct request *r, uint64_t seq)
{
    op->seq = r->publish.producer.seq = seq;
    r->publish.producer.forgotten = c->producer.replied_seq;
}

void
producer_number(struct sim_client *c, struct op *op, struct request *r)
{
    struct producer_client *p = &c->producer;
    assert(p->last_seq - p->replied_seq < PRODUCER_PENDING);
    p->pending[++p->last_seq % PRODUCER_PENDING] = op->message;
    set_sequence(c, op, r, p->last_seq);
}

static void
retry(struct sim *s, struct sim_client *c, uint64_t seq)
{
    struct op *op = client_begin(s, c, OP_PUBLISH);
    struct request *r = client_request(c, op, RPC_PUBLISH);
    op->message = c->producer.pending[seq % PRODUCER_PENDING];
    op->message->is_refused = false; /* The client did not receive that rejection. */
    checker_fill(op->message, &r->publish);
    set_sequence(c, op, r, seq);
    sim_log_client(s, "c%u retries m%llu", c->id, (unsigned long long)op->message->key);
    batches_add(s, c, r);
}

bool
producer_may_be_new(struct sim *s, const struct sim_client *c)
{
    /* A login evicts an idle producer if there is no memory for another. */
    bool may_be_evicted =
        s->producers_short_us != 0 && s->producers_short_us >= c->producer.login_us;
    return c->producer.is_used &&
           (uuid_is_zero(&c->producer.id) || may_have_expired(s) || may_be_evicted);
}

void
producer_reply(struct sim *s, struct sim_client *c, const struct op *op, const struct request *r)
{
    struct producer_client *p = &c->producer;
    if (op->seq != 0)
        p->replied_seq = op->seq;
    if (op->kind != OP_LOGIN || r->reply.code != 0)
        return;
    if (uuid_compare(&p->id, &r->reply.id) != 0) {
        if (!producer_may_be_new(s, c))
            sim_violation(s, "producer-kept: client %u gets a new producer id", c->id);
        p->id = r->reply.id;
        p->replied_seq = p->last_seq;
    }
    p->login_us = c->conn->opened_us;
    for (uint64_t seq = p->replied_seq + 1; seq <= p->last_seq; seq++)
        retry(s, c, seq);
    batches_flush(s, c);
}

bool
producer_check_rejection(struct sim *s, const struct op *op, unsigned code)
{
    struct known *m = op->message;
    if (code == FAILURE_OUTCOME_FORGOTTEN) {
        if (!may_have_expired(s))
            sim_violation(s, "producer-kept: the outcome of m%llu is forgotten",
                          (unsigned long long)m->key);
        return true;
    }
    if (m->has_id && checker_is_sure(s, m))
        sim_violation(s, "producer-retry: m%llu is stored, but its retry fails with %u",
                      (unsigned long long)m->key, code);
    if (code == FAILURE_OVERTAKEN && m->publish_requests > 1)
        return m->is_refused = true;
    return false;
}
