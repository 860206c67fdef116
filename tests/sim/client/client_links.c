/* Simulated AMQP clients. A producer retries a publish that got no reply. A consumer
 * grants credit, drains, settles with every outcome, and disconnects with messages in
 * flight. If the queue has an ack timeout, a consumer also hangs for a while. */
#include "rpc/link_options.h"
#include "tests/sim/client/client.h"

#include <assert.h>
#include <string.h>

static struct request *
request_about(const struct sim_client *c, enum rpc_kind kind, uint64_t number)
{
    return client_request(c, &(struct op){.number = number}, kind);
}

/* Half of the clients use a plain address. */
static bool
has_standard_outcomes(const struct sim_client *c)
{
    return c->id % 2 == 0;
}

static void
attach(struct sim *s, struct sim_client *c)
{
    struct link_client *l = &c->link;
    struct request *r = request_about(c, RPC_LOGIN, 0);
    l->is_presettled = links_may_presettle(s) && sim_chance(s, 400);
    l->limit = l->held_count = l->exclusions = 0;
    l->heard_us = s->now_us;
    r->login->role = l->is_producer ? ROLE_PUBLISHER : ROLE_SUBSCRIBER;
    r->login->link = (struct link_fields){
        sizeof LINKS_QUEUE - 1, LINKS_QUEUE, .may_create = true, .is_presettled = l->is_presettled,
        .options = has_standard_outcomes(c) ? LINK_STANDARD_OUTCOMES : 0};
    if (windows_are_simulated(s) && !l->is_producer)
        r->login->link.options = windows_begin(s, l);
    if (selective_is_simulated(s))
        r->login->link.options |= LINK_MESSAGE_GROUPS;
    l->has_selector = selective_is_simulated(s) && !l->is_producer && sim_chance(s, 400);
    if (l->has_selector)
        r->login->link.selector = blob_copy(slice_from_text(LINKS_SELECTOR));
    client_send(s, c, r);
}

static void
publish(struct sim *s, struct sim_client *c)
{
    uint8_t body[8];
    if (c->link.unsure == 0)
        c->link.unsure = links_new(s);
    uint64_t number = c->link.unsure;
    put_u64(body, number);
    struct request *r = request_about(c, RPC_PUBLISH, number);
    struct publish_parts parts = {.body = {body, sizeof body},
                                  .key = slice_from_text(selective_group_of(s, number)),
                                  .dedup = {body, sizeof body}};
    r->publish.fields = (struct message_fields){.type = BODY_AMQP,
                                                .durability = 2,
                                                .priority = 8,
                                                .delay_rest_ms = number % 3 == 0 ? 300 : 0};
    if (selective_is_simulated(s)) {
        /* Selectors read the group of an AMQP message from its body, and that of other messages
         * from the message key. */
        r->publish.fields.type = BODY_BINARY;
        r->publish.fields.priority = number % 5 == 0 ? 4 : 8;
    }
    if (number % 4 == 0) {
        r->publish.fields.ttl_ms = LINKS_TTL_MS;
        links_message(s, number)->may_be_gone = true;
    }
    bool has_memory = publish_set_parts(&r->publish, &parts);
    assert(has_memory);
    client_send(s, c, r);
}

static void
settle(struct sim *s, struct sim_client *c, struct link_delivery held, enum outcome outcome)
{
    struct linked *m = links_message(s, held.number);
    struct request *r = request_about(c, RPC_SETTLE, held.number);
    if (outcome == OUTCOME_RELEASE && has_standard_outcomes(c))
        outcome = OUTCOME_FAILED;
    r->settle = (struct settle_fields){
        .id = m->id, .has_id = true, .outcome = outcome, .delivery_seq = held.seq};
    r->settle.is_undeliverable_here =
        outcome > OUTCOME_ACK && selective_may_exclude(s, held.number) && sim_chance(s, 500);
    c->link.exclusions += r->settle.is_undeliverable_here;
    if (outcome == OUTCOME_RELEASE || outcome == OUTCOME_FAILED)
        r->settle.reason = reason_new(slice_of("no stock", sim_range(s, 0, 8)));
    m->may_be_gone = m->may_be_gone || outcome == OUTCOME_ACK || outcome == OUTCOME_REJECT;
    m->is_rejected = m->is_rejected || outcome == OUTCOME_REJECT;
    if (m->consumer == c->conn->number)
        m->consumer = 0;
    client_send(s, c, r);
}

static void
consume(struct sim *s, struct sim_client *c)
{
    struct link_client *l = &c->link;
    if (dispatch_has_ack_timeout(s) && sim_chance(s, 60))
        l->hangs_until_us = s->now_us + sim_range(s, 800000, 2500000);
    while (l->held_count > 0 && s->now_us >= l->hangs_until_us && sim_chance(s, 600))
        settle(s, c, l->held[--l->held_count],
               (enum outcome)sim_range(s, OUTCOME_REJECT, OUTCOME_RELEASE));
    uint64_t limit = c->conn->received + sim_range(s, 0, (LINKS_HELD - l->held_count) / 2);
    struct request *r = request_about(c, RPC_CAPACITY, 0);
    l->limit = limit > l->limit ? limit : l->limit;
    r->credit = (struct credit_fields){.limit = l->limit, .drain = sim_chance(s, 200)};
    client_send(s, c, r);
}

void
links_wake(struct sim *s, struct sim_client *c)
{
    c->is_gone = s->now_us >= c->leave_us;
    if (c->link.is_producer)
        dispatch_operate(s);
    if (c->is_gone || s->now_us > c->link.heard_us + c->timeout_us || sim_chance(s, 40))
        client_drop(s, c);
    if (c->is_gone)
        return;
    if (c->conn == NULL && s->has_queue && (c->conn = sim_conn_open(s, c->id)) != NULL)
        attach(s, c);
    if (c->conn != NULL && c->link.is_producer)
        publish(s, c);
    else if (c->conn != NULL && windows_are_simulated(s))
        windows_consume(s, c);
    else if (c->conn != NULL)
        consume(s, c);
    client_wake_in(s, c, sim_range(s, 30000, 300000));
}

static void
forget_timed_out(struct sim *s, struct link_client *l, const struct revocation *n)
{
    for (uint32_t i = 0; n->cause == REVOKED_TIMED_OUT && i < l->held_count; i++)
        if (uuid_compare(&links_message(s, l->held[i].number)->id, &n->id) == 0)
            l->held[i] = l->held[--l->held_count];
}

void
links_got(struct sim *s, struct sim_client *c, const struct rpc_msg *rpc)
{
    struct link_client *l = &c->link;
    l->heard_us = s->now_us;
    if (windows_are_simulated(s))
        windows_got(s, c, rpc);
    if (rpc->kind <= RPC_REFUSED) {
        const struct request *r = CONTAINER_OF(rpc, struct request, rpc);
        if (rpc->kind == RPC_LOGIN && r->reply.code != 0)
            client_drop(s, c);
        else if (rpc->kind == RPC_PUBLISH && memcmp(r->context, &l->unsure, sizeof l->unsure) == 0)
            l->unsure = 0;
    }
    if (rpc->kind == RPC_API_REQUEST)
        temporary_got(s, c, CONTAINER_OF(rpc, struct api_request, rpc));
    if (rpc->kind == RPC_REVOCATION)
        forget_timed_out(s, l, CONTAINER_OF(rpc, struct revocation, rpc));
    if (rpc->kind != RPC_DELIVERY)
        return;
    const struct delivery *d = CONTAINER_OF(rpc, struct delivery, rpc);
    struct link_delivery held = {get_u64(d->body->data), (uint32_t)c->conn->received};
    /* Returns the message without counting a delivery, as the AMQP protocol code does
     * if the client has withdrawn its credit. */
    if (!l->is_presettled && sim_chance(s, 100)) {
        settle(s, c, held, OUTCOME_UNSEEN);
        return;
    }
    links_seen(s, d);
    assert(l->held_count < LINKS_HELD);
    if (!l->is_presettled)
        l->held[l->held_count++] = held;
}
