/* Simulated publishers. Each keeps a window of pending publishes, sometimes publishes
 * inside its login, and sometimes disconnects. */
#include "tests/sim/client/client.h"

#include <assert.h>

static uint8_t
a_durability(struct sim *s)
{
    uint64_t x = sim_range(s, 1, 8);
    if (x == 1)
        return 0;
    /* One fsynced entry makes all earlier entries durable, so some seeds avoid
     * durability 2. */
    if (s->is_lazy)
        return sim_chance(s, 15) ? 2 : 1;
    return x <= 5 ? 1 : 2;
}

void
client_fill_publish(struct sim *s, struct op *op, struct publish_fields *publish)
{
    struct message_fields fields = message_fields_default();
    if (sim_chance(s, 80))
        fields.delay_secs = (uint32_t)sim_range(s, 1, 3);
    if (sim_chance(s, 150))
        fields.priority = (uint8_t)sim_range(s, 1, MESSAGE_PRIORITIES);
    fields.durability = sim_durability(s, a_durability(s));
    op->message = checker_publish(s->checker, s, &fields);
    checker_fill(op->message, publish);
}

static void
log_in(struct sim *s, struct sim_client *c)
{
    struct request *r;
    bool is_publish = sim_chance(s, 200) && !c->producer.is_used;
    if (!client_connect(s, c, is_publish ? OP_PUBLISH : OP_LOGIN, ROLE_PUBLISHER, &r)) {
        client_wake_in(s, c, sim_range(s, 20000, 300000));
        return;
    }
    r->login->has_producer = c->producer.is_used;
    r->login->producer_id = c->producer.id;
    if (is_publish)
        client_fill_publish(s, client_op(c, c->first_op), &r->login->publish);
    client_send(s, c, r);
    client_wake_in(s, c, sim_range(s, 1000, 30000));
}

static void
publish(struct sim *s, struct sim_client *c)
{
    struct op *op = client_begin(s, c, OP_PUBLISH);
    struct request *r = client_request(c, op, RPC_PUBLISH);
    client_fill_publish(s, op, &r->publish);
    if (c->producer.is_used && r->publish.fields.durability > 0)
        producer_number(c, op, r);
    batches_add(s, c, r);
}

void
publisher_wake(struct sim *s, struct sim_client *c)
{
    if (s->now_us >= c->leave_us) {
        if (c->conn == NULL || c->first_op == c->next_op) {
            client_drop(s, c);
            c->is_gone = true;
            return;
        }
        client_wake_in(s, c, 50000);
        return;
    }
    if (c->conn == NULL) {
        log_in(s, c);
        return;
    }
    if (sim_chance(s, 4)) {
        client_drop(s, c);
        client_wake_in(s, c, sim_range(s, 1000, 500000));
        return;
    }
    uint64_t burst = sim_chance(s, 100) ? c->window : 1;
    for (; burst > 0 && c->is_open && c->next_op - c->first_op < c->window; burst--)
        publish(s, c);
    batches_flush(s, c);
    /* After the fault phase, a low rate is enough to show that the cluster works. */
    uint64_t max_us = s->is_healed ? 80000 : s->is_busy ? 5000 : 30000;
    client_wake_in(s, c, sim_range(s, 500, max_us));
}
