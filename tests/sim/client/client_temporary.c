/* Simulates an AMQP client that creates a temporary queue on each of its connections and
 * publishes to it, and checks the lifetime of those queues. Some connections publish to a topic
 * without an archive instead, whose JMS subscriber is often full.
 * Others register with the leader and repeatedly declare an exclusive queue.
 *
 *   spool            That subscriber has each message once or has yet to read it.
 *   exclusive-kept   An exclusive queue and its owner stay the same while the connection lasts.
 *   temporary-ended  No temporary or exclusive queue remains after all clients have left.
 *
 * The check stays-connected (checker_failover.c) detects a queue that is deleted too early,
 * because the deletion closes the link that created the queue. */
#include "broker/core/internal.h"
#include "broker/lifecycle/link_queues.h"
#include "broker/lifecycle/topics.h"
#include "rpc/declaration.h"
#include "rpc/link_options.h"
#include "tests/sim/client/client.h"
#include "tests/sim/outputs.h"

#include <assert.h>
#include <stdio.h>

#define TOPIC      "topics/jms"
#define SUBSCRIBER DURABLE_PREFIX "jms"

static void
set_limit(struct broker *b, uint64_t messages)
{
    const struct record_settings_set set = {.count = 1,
                                            .items = {{SETTING_MAX_MESSAGES, messages}}};
    uint64_t batch;
    (void)!broker_set_settings(b, slice_from_text(SUBSCRIBER), &set, &batch);
}

/* Creates the topic and its subscriber, checks them, and sometimes makes room in the subscriber. */
static void
operate(struct sim *s, struct sim_node *n)
{
    struct broker *b = replica_broker(n->replica);
    const struct state *state = replica_state(n->replica);
    struct slice name = slice_from_text(SUBSCRIBER);
    if (state_queue_by_name(state, slice_from_text(TOPIC)) == NULL &&
        link_create(b, slice_from_text(TOPIC), 0, NULL, slice_of(NULL, 0)) != 0)
        return;
    const struct queue *topic = state_queue_by_name(state, slice_from_text(TOPIC));
    const struct subscription *sub = subscription_find(topic, name);
    if (sub == NULL) {
        if (topic->topic->end.sequence == 1 &&
            link_create(b, name, 0, topic, slice_of(NULL, 0)) == 0 &&
            topics_bind_as_owner(b, topic, name, &(struct subscription_options){0}, 0) == 0)
            set_limit(b, 1);
        return;
    }
    /* A step of the clocks can make the messages expire. */
    if (broker_cluster_time_ms(b) > topic->created_ms + 86400000)
        return;
    uint64_t held = sub->queue->counts.messages;
    if (held + subscription_lag(sub) != topic->topic->end.sequence - 1)
        sim_violation(s, "spool: the subscriber has lost or repeated a message");
    if (sim_chance(s, 200))
        set_limit(b, 2 * held + 1);
}

static void
create(struct sim *s, struct sim_client *c)
{
    struct request *r = client_request(c, &(struct op){.number = 0}, RPC_LOGIN);
    r->login->role = ROLE_PUBLISHER;
    r->login->link = (struct link_fields){sizeof TEMPORARY_QUEUE_PREFIX - 1, TEMPORARY_QUEUE_PREFIX,
                                          .options = LINK_CREATES_NODE};
    r->login->node.request = NODE_TEMPORARY;
    if (sim_chance(s, 500)) {
        r->login->link = (struct link_fields){sizeof TOPIC - 1, .name = TOPIC};
        r->login->node.request = NODE_NAMED;
    }
    c->link.is_declarer = sim_chance(s, 400);
    c->link.declarations = 0;
    c->link.has_declared = false;
    if (c->link.is_declarer) {
        r->login->link = (struct link_fields){0};
        r->login->node.request = NODE_CONNECTION;
    }
    c->link.heard_us = s->now_us;
    client_send(s, c, r);
}

static void
publish(struct sim *s, struct sim_client *c)
{
    struct request *r = client_request(c, &(struct op){.number = 0}, RPC_PUBLISH);
    r->publish.fields = message_fields_default();
    bool has_memory =
        publish_set_parts(&r->publish, &(struct publish_parts){.body = slice_of("x", 1)});
    assert(has_memory);
    client_send(s, c, r);
}

/* Like a channel, the client has only one pending request. */
static void
declare(struct sim *s, struct sim_client *c)
{
    char name[32];
    if (c->conn->answers != c->link.declarations + 1)
        return;
    c->link.declarations++;
    (void)snprintf(name, sizeof name, "exclusive@%llu", (unsigned long long)c->conn->number);
    struct queue_declaration d = {.is_exclusive = true};
    struct api_request *r = declaration_new(API_DECLARE, c->conn->number, slice_from_text(""),
                                            slice_from_text(name), false);
    struct argument_error error = declaration_put_queue(r, &d);
    assert(error.name == NULL);
    r->flags |= API_MAY_CREATE;
    sim_conn_send(s, c->conn, &r->rpc);
}

void
temporary_got(struct sim *s, struct sim_client *c, const struct api_request *reply)
{
    bool is_lost = c->link.has_declared && reply->is_new && !commits_may_be_undone(s);
    if (is_lost || reply->code == FAILURE_EXCLUSIVE_QUEUE)
        sim_violation(s, "exclusive-kept: connection %llu has lost its queue",
                      (unsigned long long)c->conn->number);
    if (reply->code == 0)
        c->link.has_declared = true;
}

void
temporary_wake(struct sim *s, struct sim_client *c)
{
    c->is_gone = s->now_us >= c->leave_us;
    /* An owner waits for its reply, so that it outlasts a leader that gives it up. */
    bool is_waiting =
        c->conn != NULL && c->link.has_declared && c->conn->answers == c->link.declarations;
    if (c->is_gone ||
        (!is_waiting && (s->now_us > c->link.heard_us + c->timeout_us || sim_chance(s, 100))))
        client_drop(s, c);
    if (c->is_gone)
        return;
    struct sim_node *n = sim_leader(s);
    if (n != NULL && s->has_queue && replica_accepts_requests(n->replica)) {
        operate(s, n);
        sim_node_wake(s, n);
    }
    if (c->conn != NULL && c->link.is_declarer)
        declare(s, c);
    else if (c->conn != NULL)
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
        if (name_is_temporary(slice_from_text(q->name)) ||
            metadata_has(metadata_slice(q->metadata), METADATA_EXCLUSIVE))
            sim_violation(s, "temporary-ended: queue %llu outlives its connection",
                          (unsigned long long)q->number);
    }
}
