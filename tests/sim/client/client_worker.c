/* Simulates the worker of transactions.h, and checks it. Like an AMQP 0-9-1 channel, the worker
 * pipelines its requests in a chain and retries them in order. It publishes an output for each
 * input that it receives, and then acks the input. Some publishes fail, either once or finally. A
 * final failure ends the connection.
 *
 *   worker-loss   No input is acked unless its output is stored.
 *   worker-order  The outputs of a connection are stored at most once, and in order. */
#include "rpc/transaction.h"
#include "tests/sim/client/client.h"
#include "tests/sim/segments.h"

#include <assert.h>
#include <string.h>

#define OUTPUT_QUEUE "worker-output"
#define NO_ITEM      UINT32_MAX

/* A body consists of the number of the input and the number of the output. */
static void
add_send(struct transaction *t, const char *queue, uint32_t input, uint32_t output)
{
    uint8_t body[8];
    struct transaction_target target = {.name_size = (uint16_t)strlen(queue), .may_create = true};
    struct publish_fields publish = {.fields = {.type = BODY_AMQP, .durability = 2, .priority = 8}};
    memcpy(target.name, queue, target.name_size);
    put_u32(body, input);
    put_u32(body + 4, output);
    bool is_added =
        publish_set_parts(&publish, &(struct publish_parts){.body = {body, sizeof body}}) &&
        transaction_add_send(t, &target, &publish) == 0;
    assert(is_added);
}

static void
submit(struct sim *s, struct sim_client *c, struct transaction *t)
{
    t->credential.key = KEY_ANONYMOUS;
    struct request *r = transaction_request_new(t, c->conn->number, slice_of(NULL, 0));
    r->rpc.is_chained = s->ledger->worker.channel.requests++ > 0;
    client_send(s, c, r);
}

/* Creates the queues if necessary, and adds inputs. */
static void
add_inputs(struct sim *s, struct sim_client *c)
{
    struct sim_worker *w = &s->ledger->worker;
    struct transaction *t = transaction_new();
    for (uint32_t i = 0; i < WORKER_BURST; i++)
        add_send(t, WORKER_INPUT, w->input_count++, NO_ITEM);
    if (!w->has_queues)
        add_send(t, OUTPUT_QUEUE, NO_ITEM, NO_ITEM);
    submit(s, c, t);
}

static void
add_ack(struct transaction *t, const struct sim_client *c, const struct worker_step *step)
{
    const struct settle_fields ack = {.id = step->id, .has_id = true, .outcome = OUTCOME_ACK};
    unsigned code = transaction_add_settlement(t, rpc_client(c[1].conn->number), &ack);
    assert(code == 0);
}

static void
send_steps(struct sim *s, struct sim_client *c)
{
    struct worker_channel *ch = &s->ledger->worker.channel;
    struct transaction *t = transaction_new();
    t->is_plain_publish = t->has_send_results = true;
    for (uint64_t n = sim_range(s, 1, 3); n > 0 && ch->sent < ch->count; n--) {
        const struct worker_step *step = &ch->steps[ch->sent++];
        if (step->is_ack) {
            add_ack(t, c, step);
            continue;
        }
        add_send(t, OUTPUT_QUEUE, step->input, step->output);
        if (sim_chance(s, 150))
            t->sends[t->send_count - 1].publish.counted_bytes = UINT32_MAX;
    }
    submit(s, c, t);
}

uint32_t
worker_act(struct sim *s, struct sim_client *c)
{
    struct sim_worker *w = &s->ledger->worker;
    struct worker_channel *ch = &w->channel;
    if (ch->requests == 0) {
        ch->sent = 0;
        ch->has_failed = false;
    }
    if (ch->requests == 0 && ch->count == 0 && w->input_count + WORKER_BURST <= WORKER_INPUTS)
        add_inputs(s, c);
    while (w->has_queues && !ch->has_failed && ch->sent < ch->count)
        send_steps(s, c);
    return (ch->count + 1) / 2;
}

void
worker_got_input(struct sim *s, const struct sim_client *c, const struct delivery *d)
{
    struct sim_worker *w = &s->ledger->worker;
    if (w->output_count == WORKER_OUTPUTS || w->channel.count + 2 > WORKER_STEPS)
        return;
    w->connections[w->output_count] = c->conn->number;
    w->channel.steps[w->channel.count++] =
        (struct worker_step){.input = get_u32(d->body->data), .output = w->output_count++};
    w->channel.steps[w->channel.count++] = (struct worker_step){.is_ack = true, .id = d->id};
}

static void
complete_steps(struct sim *s, const struct transaction *t)
{
    struct worker_channel *ch = &s->ledger->worker.channel;
    for (uint32_t i = 0, sends = 0; i < t->send_count + t->settlement_count; i++) {
        bool is_ack =
            i - sends < t->settlement_count && t->settlements[i - sends].position <= sends;
        if (is_ack ? t->settlements[i - sends].code == FAILURE_CHAIN_BROKEN
                   : t->sends[sends++].result != SEND_STORED) {
            ch->has_failed = true;
            continue;
        }
        if (ch->has_failed || is_ack != ch->steps[0].is_ack)
            sim_violation(s,
                          is_ack ? "worker-loss: an ack overtakes output %u"
                                 : "worker-order: a publish overtakes output %u",
                          ch->steps[0].output);
        ch->sent--;
        memmove(ch->steps, ch->steps + 1, --ch->count * sizeof *ch->steps);
    }
}

void
worker_replied(struct sim *s, struct sim_client *c, const struct request *r)
{
    struct sim_worker *w = &s->ledger->worker;
    const struct transaction *t = r->transaction;
    w->channel.requests--;
    if (c[1].conn == NULL)
        return;
    if (r->reply.code == 0 && !t->is_plain_publish) {
        w->has_queues = true;
        for (uint32_t i = 1; i <= WORKER_BURST; i++)
            w->is_confirmed[w->input_count - i] = true;
    }
    if (r->reply.code == 0 && t->is_plain_publish)
        complete_steps(s, t);
    w->channel.has_failed |= r->reply.code != 0;
    if (r->reply.code == 0 && transaction_failure(t) == FAILURE_BODY_SIZE && sim_chance(s, 300))
        client_drop(s, c);
}

/* Marks the inputs that the queue's messages name, and stores 1 more than the order of outputs. */
static void
read_queue(struct sim *s, const struct queue *q, bool *has_input, uint64_t *orders)
{
    if (q == NULL)
        return;
    struct message_walk walk = walk_begin(q, WALK_ALL);
    for (const struct message *m; (m = walk_next(&walk)) != NULL;) {
        uint32_t input = get_u32(m->body->data);
        uint32_t output = get_u32(m->body->data + 4);
        if (input != NO_ITEM)
            has_input[input] = true;
        if (output != NO_ITEM && orders[output] != 0)
            sim_violation(s, "worker-order: output %u is stored twice", output);
        if (output != NO_ITEM)
            orders[output] = m->order + 1;
    }
}

void
worker_finish(struct sim *s, const struct state *state)
{
    const struct sim_worker *w = &s->ledger->worker;
    bool has_input[WORKER_INPUTS] = {false};
    uint64_t orders[WORKER_OUTPUTS] = {0};
    read_queue(s, state_queue_by_name(state, slice_from_text(WORKER_INPUT)), has_input, orders);
    read_queue(s, state_queue_by_name(state, slice_from_text(OUTPUT_QUEUE)), has_input, orders);
    for (uint32_t i = 0; i < w->input_count; i++)
        if (w->is_confirmed[i] && !has_input[i])
            sim_violation(s, "worker-loss: input %u was acked, but has no output", i);
    for (uint32_t i = 1; i < w->output_count; i++)
        if (orders[i] != 0 && w->connections[i] == w->connections[i - 1] &&
            (orders[i - 1] == 0 || orders[i - 1] > orders[i]))
            sim_violation(s, "worker-order: output %u has overtaken its predecessor", i);
}
