/* Checker: links. All their messages have durability 2.
 *
 *  credit      a link is sent no more than it has asked for,
 *  one-link    and nothing that another one holds,
 *  gone        or that was finished or taken;
 *  counted     no two deliveries of a message that are seen have the same count, and none
 *              one above the cap;
 *  given-back  a link of an earlier leader waits for its node no longer than LIMIT_FAILOVER_WAIT_MS,
 *              and in the end there is none;
 *  no-loss     what nobody has tried to finish is there, unless links may take,
 *  sent-once   and only once, however often it was sent.
 *
 * Times to live are in checker_order.c. */
#include "base/mem.h"
#include "client.h"
#include "words.h"

#include <string.h>

bool
links_may_take(const struct sim *s)
{
    return s->options.world % 5 < 2;
}

uint64_t
links_new(struct sim *s)
{
    s->linked = mem_realloc(s->linked, (s->linked_count + 1) * sizeof *s->linked);
    s->linked[s->linked_count] = (struct linked){.consumer = 0};
    return ++s->linked_count;
}

struct linked *
links_message(struct sim *s, uint64_t number)
{
    if (number == 0 || number > s->linked_count)
        sim_violation(s, "no-phantom: a link is given what nobody sent");
    return &s->linked[number - 1];
}

/* Wrong clocks can make an outage of all seem longer than a dedupid is kept. */
static bool
are_a_window_apart(const struct uuid *a, const struct uuid *b)
{
    uint64_t window_ms = 1000 * setting_info(SETTING_DEDUP_WINDOW_SECS)->standard;
    return uuid7_ms(a) >= uuid7_ms(b) + window_ms ||
           uuid7_ms(b) >= uuid7_ms(a) + window_ms;
}

static struct linked *
bind_id(struct sim *s, uint64_t number, const struct uuid *id)
{
    struct linked *m = links_message(s, number);
    if (!uuid_is_zero(&m->id) && uuid_compare(&m->id, id) != 0) {
        if (!are_a_window_apart(&m->id, id))
            sim_violation(s, "sent-once: l%llu has two ids",
                          (unsigned long long)number);
        m->has_twin = true;
    }
    m->id = *id;
    return m;
}

static void
reported_delivery(struct sim *s, const struct sim_conn *conn, const struct delivery *d)
{
    const struct link_client *l = &s->clients[conn->client].link;
    unsigned long long number = get_u64(d->body->data);
    struct linked *m = bind_id(s, number, &d->id);
    const struct sim_conn *consumer = sim_conn_find(s, m->consumer);
    sim_say(s, "n%u -> c%u: l%llu, delivery %u", conn->node, conn->client, number,
            d->deliveries);
    bool is_kept = m->consumer_epoch == conn->epoch ||
                   (m->has_passed && !stay_may_be_undone(s) && consumer != NULL &&
                    consumer->heard_epoch == conn->epoch);
    if (consumer != NULL && consumer->is_server_open && consumer->learned_us == 0 &&
        consumer->epoch == conn->epoch && is_kept && !m->has_twin)
        sim_violation(s, "one-link: l%llu is held by client %u", number,
                      consumer->client);
    if (m->is_gone && !m->has_twin)
        sim_violation(s, "gone: l%llu was finished and is given again", number);
    m->is_gone = l->is_presettled;
    m->consumer = conn->number;
    m->consumer_epoch = conn->epoch;
    m->has_passed = false;
    s->counts.linked++;
}

void
links_passed(struct sim *s, const struct sim_conn *conn, const struct delivery *d)
{
    unsigned long long number = get_u64(d->body->data);
    struct linked *m = links_message(s, number);
    if (conn->emitted > s->clients[conn->client].link.limit)
        sim_violation(s, "credit: client %u is sent l%llu without", conn->client,
                      number);
    m->has_passed = m->has_passed || m->consumer == conn->number;
}

/* One of an earlier leader waits for its node; any other goes at once. */
static uint64_t
kept_until_ms(const struct session *x, uint64_t began_ms)
{
    bool is_awaited = x->saved_ms <= began_ms;
    return (is_awaited ? began_ms + LIMIT_FAILOVER_WAIT_MS : x->saved_ms) + 1000;
}

/* began_ms: of the reign; 0: it is the end, and there may be none at all. */
static void
check_given_back(struct sim *s, const struct state *state, uint64_t began_ms)
{
    const struct queue *q = state_queue_by_name(state, slice_from_text(LINKS_QUEUE));
    for (struct tree_node *n = q == NULL ? NULL : tree_first(&q->session_order);
         n != NULL; n = tree_next(n)) {
        const struct session *x = CONTAINER_OF(n, struct session, in_session_order);
        if (began_ms == 0 ||
            (x->is_saved && state->timestamp_ms > kept_until_ms(x, began_ms)))
            sim_violation(s, "given-back: link %llu is over and still there",
                          (unsigned long long)x->number);
    }
}

void
links_reported(struct sim *s, const struct sim_conn *conn, const struct rpc_msg *rpc)
{
    if (rpc->kind == RPC_DELIVERY)
        reported_delivery(s, conn, CONTAINER_OF(rpc, struct delivery, rpc));
    if (rpc->kind > RPC_REFUSED)
        return;
    const struct request *r = CONTAINER_OF(rpc, struct request, rpc);
    uint64_t number;
    memcpy(&number, r->context, sizeof number);
    if (r->reply.code != 0)
        return;
    if (rpc->kind == RPC_PUBLISH) {
        bind_id(s, number, &r->reply.id)->is_confirmed = true;
        if (!conn->is_from_log)
            check_given_back(s, replica_state(s->nodes[conn->leader].replica),
                             s->epochs[conn->epoch].began_ms);
    }
    if (rpc->kind == RPC_SETTLE && r->settle.outcome <= OUTCOME_ACK)
        links_message(s, number)->is_gone = true;
}

/* An assignment is written and not synced: in MODE_CHAOS a machine crash may undo one. */
void
links_seen(struct sim *s, const struct delivery *d)
{
    unsigned long long number = get_u64(d->body->data);
    struct linked *m = links_message(s, number);
    if (d->deliveries > LINKS_DELIVERIES ||
        (s->options.mode == MODE_KILLS && !m->has_twin &&
         (m->counts_seen >> d->deliveries & 1) != 0))
        sim_violation(s, "counted: l%llu is seen with the count %u", number,
                      d->deliveries);
    m->counts_seen |= 1u << d->deliveries;
}

void
links_finish(struct sim *s, const struct state *state)
{
    const struct queue *q = state_queue_by_name(state, slice_from_text(LINKS_QUEUE));
    check_given_back(s, state, 0);
    for (unsigned long long number = 1; number <= s->linked_count; number++) {
        const struct linked *m = links_message(s, number);
        bool is_there = q != NULL && queue_message(q, &m->id) != NULL;
        if (m->is_confirmed && !m->may_be_gone && !is_there && !links_may_take(s))
            sim_violation(s, "no-loss: l%llu is gone", number);
        if (m->is_gone && is_there && !m->has_twin)
            sim_violation(s, "gone: l%llu was finished and is there", number);
    }
}
