/* Checks AMQP links. All their messages have durability 2.
 *
 *   credit          A link receives no more messages than it has credit for.
 *   one-link        A message is in flight on at most one link.
 *   stays-deleted   A settled or presettled message is never delivered again.
 *   delivery-count  The deliveries that clients see have distinct counts.
 *   link-released   A link from an earlier leader waits at most LIMIT_FAILOVER_WAIT_MS
 *                   for its node, and no link remains at the end.
 *   no-loss         A message exists until a client tries to settle it, unless links
 *                   are presettled.
 *   sent-once       A message is stored once, however often it is sent.
 *
 * checker_order.c checks the time to live. */
#include "base/mem.h"
#include "tests/sim/client/client.h"
#include "tests/sim/outputs.h"
#include "tests/sim/segments.h"

#include <string.h>

bool
links_may_presettle(const struct sim *s)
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
        sim_violation(s, "no-phantom: a link receives a message that was never sent");
    return &s->linked[number - 1];
}

/* Returns true if the timestamps of the two ids differ by at least the deduplication
 * window, which permits a duplicate. Wrong clocks can make an outage of all nodes
 * appear that long. */
static bool
are_a_window_apart(const struct uuid *a, const struct uuid *b)
{
    uint64_t window_ms = 1000 * setting_info(SETTING_DEDUP_WINDOW_SECS)->standard;
    return uuid7_ms(a) >= uuid7_ms(b) + window_ms || uuid7_ms(b) >= uuid7_ms(a) + window_ms;
}

static struct linked *
bind_id(struct sim *s, uint64_t number, const struct uuid *id)
{
    struct linked *m = links_message(s, number);
    if (!uuid_is_zero(&m->id) && uuid_compare(&m->id, id) != 0) {
        if (!are_a_window_apart(&m->id, id))
            sim_violation(s, "sent-once: l%llu has two ids", (unsigned long long)number);
        m->has_duplicate = true;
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
    sim_log_client(s, "n%u -> c%u: l%llu, delivery %u", conn->node, conn->client, number,
                   d->deliveries);
    bool is_kept = m->consumer_epoch == conn->epoch ||
                   (m->has_passed && !commits_may_be_undone(s) && consumer != NULL &&
                    consumer->heard_epoch == conn->epoch);
    /* The checker sees a leader's close only while the connection is open at both ends. A
     * close is never logged, so a delivery that is recovered from the log comes without it. */
    bool has_given_way =
        consumer != NULL && consumer->has_hung &&
        (consumer->closed_epoch == conn->epoch || !sim_conn_is_open(consumer) || conn->is_from_log);
    if (consumer != NULL && consumer->is_server_open && consumer->learned_us == 0 &&
        consumer->epoch == conn->epoch && !has_given_way && is_kept && !m->has_duplicate)
        sim_violation(s, "one-link: l%llu is already in flight for client %u", number,
                      consumer->client);
    if (m->is_gone && !m->has_duplicate)
        sim_violation(s, "stays-deleted: l%llu was settled and is delivered again", number);
    selective_check_delivery(s, conn, number);
    m->is_gone = l->is_presettled;
    m->consumer = conn->number;
    m->consumer_epoch = conn->epoch;
    m->has_passed = false;
    s->counts.linked++;
}

void
links_timed_out(struct sim *s, const struct uuid *id)
{
    for (uint64_t i = 0; i < s->linked_count; i++)
        if (uuid_compare(&s->linked[i].id, id) == 0)
            s->linked[i].consumer = 0;
}

void
links_passed(struct sim *s, const struct sim_conn *conn, const struct delivery *d)
{
    unsigned long long number = get_u64(d->body->data);
    struct linked *m = links_message(s, number);
    if (conn->emitted > s->clients[conn->client].link.limit)
        sim_violation(s, "credit: client %u is sent l%llu without credit", conn->client, number);
    m->has_passed = m->has_passed || m->consumer == conn->number;
}

/* Returns true if the saved session of an AMQP link should have ended by now_ms. A link from an
 * earlier leader waits for its node to reattach it. Other links end immediately. */
static bool
is_overdue(const struct session *x, const struct sim_epoch *epoch, uint64_t now_ms)
{
    uint64_t wait_ms = x->saved_ms <= epoch->began_ms ? LIMIT_FAILOVER_WAIT_MS : 0;
    uint64_t since_ms = max_u64(x->saved_ms, epoch->began_ms);
    return sim_elapsed_ms(epoch, since_ms, now_ms) > wait_ms + 1000;
}

/* Checks that no AMQP link remains longer than it may. epoch is NULL at the end of the
 * simulation, when no link may remain. */
static void
check_link_released(struct sim *s, const struct state *state, const struct sim_epoch *epoch)
{
    const struct queue *q = state_queue_by_name(state, slice_from_text(LINKS_QUEUE));
    for (struct tree_node *n = q == NULL ? NULL : tree_first(&q->session_order); n != NULL;
         n = tree_next(n)) {
        const struct session *x = CONTAINER_OF(n, struct session, in_session_order);
        if (epoch == NULL || (x->is_saved && is_overdue(x, epoch, state->timestamp_ms)))
            sim_violation(s, "link-released: link %llu has ended but still exists",
                          (unsigned long long)x->number);
    }
}

void
links_reported(struct sim *s, const struct sim_conn *conn, const struct rpc_msg *rpc)
{
    if (s->clients[conn->client].link.has_temporary_queue)
        return;
    if (rpc->kind == RPC_DELIVERY)
        reported_delivery(s, conn, CONTAINER_OF(rpc, struct delivery, rpc));
    if (rpc->kind == RPC_REVOCATION &&
        CONTAINER_OF(rpc, struct revocation, rpc)->cause == REVOKED_TIMED_OUT)
        links_timed_out(s, &CONTAINER_OF(rpc, struct revocation, rpc)->id);
    if (rpc->kind > RPC_REFUSED)
        return;
    const struct request *r = CONTAINER_OF(rpc, struct request, rpc);
    uint64_t number;
    memcpy(&number, r->context, sizeof number);
    if (r->reply.code != 0)
        return;
    if (rpc->kind == RPC_PUBLISH) {
        bind_id(s, number, &r->reply.id)->is_confirmed = true;
        if (!conn->is_from_log) {
            const struct state *state = replica_state(s->nodes[conn->leader].replica);
            check_link_released(s, state, &s->epochs[conn->epoch]);
            dispatch_check_overdue(s, state, &s->epochs[conn->epoch]);
        }
    }
    if (rpc->kind == RPC_SETTLE && r->settle.outcome <= OUTCOME_ACK)
        links_message(s, number)->is_gone = true;
    if (rpc->kind == RPC_SETTLE && r->settle.is_undeliverable_here)
        links_message(s, number)->excluded = conn->number;
}

/* An assignment is not fsynced, so a machine crash may undo it in MODE_CHAOS. */
void
links_seen(struct sim *s, const struct delivery *d)
{
    unsigned long long number = get_u64(d->body->data);
    struct linked *m = links_message(s, number);
    uint64_t bit = d->deliveries < 64 ? UINT64_C(1) << d->deliveries : 0;
    if (s->options.mode == MODE_KILLS && !m->has_duplicate && (m->counts_seen & bit) != 0)
        sim_violation(s, "delivery-count: l%llu has the repeated count %u", number, d->deliveries);
    m->counts_seen |= bit;
}

void
links_finish(struct sim *s, const struct state *state)
{
    const struct queue *q = state_queue_by_name(state, slice_from_text(LINKS_QUEUE));
    check_link_released(s, state, NULL);
    temporary_finish(s, state);
    for (unsigned long long number = 1; number <= s->linked_count; number++) {
        const struct linked *m = links_message(s, number);
        const struct message *found = sim_find_message(q, &m->id);
        bool is_there = found != NULL;
        bool is_dead_letter = is_there && m->is_rejected && found->state == MESSAGE_DEAD;
        if (m->is_confirmed && !m->may_be_gone && !is_there && !links_may_presettle(s))
            sim_violation(s, "no-loss: l%llu is lost", number);
        if (m->is_gone && is_there && !is_dead_letter && !m->has_duplicate)
            sim_violation(s, "stays-deleted: l%llu was settled but still exists", number);
    }
}
