/* Simulates an AMQP client that creates a temporary queue on each of its connections and
 * publishes to it, and checks the lifetime of those queues.
 *
 *   temporary-ended  No temporary queue remains after all clients have left.
 *
 * The check stays-connected (checker_failover.c) detects a queue that is deleted too early,
 * because the deletion closes the link that created the queue. */
#include "client.h"
#include "rpc/link_options.h"

#include <assert.h>

static void
create(struct sim *s, struct sim_client *c)
{
    struct request *r = client_request(c, &(struct op){.number = 0}, RPC_LOGIN);
    r->login->role = ROLE_PUBLISHER;
    r->login->link =
        (struct link_fields){sizeof TEMPORARY_QUEUE_PREFIX - 1, TEMPORARY_QUEUE_PREFIX,
                             .options = LINK_CREATES_NODE};
    r->login->node.request = NODE_TEMPORARY;
    c->link.heard_us = s->now_us;
    client_send(s, c, r);
}

static void
publish(struct sim *s, struct sim_client *c)
{
    struct request *r = client_request(c, &(struct op){.number = 0}, RPC_PUBLISH);
    r->publish.fields = message_fields_default();
    bool has_memory = publish_set_parts(
        &r->publish, &(struct publish_parts){.body = slice_of("x", 1)});
    assert(has_memory);
    client_send(s, c, r);
}

void
temporary_wake(struct sim *s, struct sim_client *c)
{
    c->is_gone = s->now_us >= c->leave_us;
    if (c->is_gone || s->now_us > c->link.heard_us + c->timeout_us ||
        sim_chance(s, 100))
        client_drop(s, c);
    if (c->is_gone)
        return;
    if (c->conn != NULL)
        publish(s, c);
    else if ((c->conn = sim_conn_open(s, c->id)) != NULL)
        create(s, c);
    client_wake_in(s, c, sim_range(s, 100000, 600000));
}

void
temporary_finish(struct sim *s, const struct state *state)
{
    LIST_FOREACH (node, &state->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        if (name_is_temporary(slice_from_text(q->name)))
            sim_violation(s, "temporary-ended: queue %u outlives its connection",
                          q->number);
    }
}
