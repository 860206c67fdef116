/* The simulated client of exchanges (routing.h). It pipelines publishes, waits for the reply to
 * any other request, and repeats nothing. */
#include "broker/lifecycle/declare.h"
#include "broker/lifecycle/exchanges.h"
#include "broker/operator/operate.h"
#include "queue/forward_fields.h"
#include "tests/sim/client/client.h"
#include "tests/unit/broker/support/routed_requests.h"

const char *const ROUTED_KEY_TEXTS[ROUTED_PATTERNS] = {"a.a", "a.b", "b.b", "a.*", "#.b"};
static const char *const NAMES[] = {"x0", "x1", "x2", "r0", "r1", "r2"};

static struct api_request *
declaration_of(uint64_t i)
{
    static const char *const types[] = {"direct", "topic", "fanout"};
    if (i >= ROUTED_EXCHANGES)
        return routed_queue(NAMES[i], NULL, NULL);
    return routed_exchange(NAMES[i], types[i], NAMES[(i + 1) % ROUTED_EXCHANGES]);
}

static bool
declare(struct broker *b, struct api_request *r)
{
    unsigned code = declare_execute(b, r);
    rpc_free(&r->rpc);
    return code == 0;
}

static struct api_request *
delay_queue(const char *name, const char *exchange, uint64_t ttl_ms)
{
    struct api_request *r = routed_queue(name, exchange, NULL);
    declaration_set(r, SETTING_MESSAGE_TTL_MS, ttl_ms);
    declaration_set(r, SETTING_MAX_LENGTH, 4);
    /* The balance also counts the messages whose route leads nowhere. */
    const struct slice strategy = slice_from_text(FORWARD_AT_LEAST_ONCE);
    declaration_put(r, METADATA_FORWARD_STRATEGY, &strategy);
    return r;
}

/* Creates what is missing. The last binding opens the chain. */
static void
create_chain(struct broker *b)
{
    static const char *const bindings[][3] = {
        {"x-out", "r-done", "a.a"}, {"x-out", "r-done", "a.b"}, {"x-out", "r-delay", "a.b"},
        {"x-hop", "r-hop", ""},     {"x-split", "r-delay", ""}, {"x-split", "r-journal", ""},
        {"x-in", "x-split", ""},
    };
    bool is_ok = declare(b, routed_queue("r-journal", NULL, NULL)) &&
                 declare(b, routed_queue("r-done", NULL, NULL)) &&
                 declare(b, delay_queue("r-delay", "x-hop", 400)) &&
                 declare(b, delay_queue("r-hop", "x-out", 0)) &&
                 declare(b, routed_exchange("x-out", "direct", NULL)) &&
                 declare(b, routed_exchange("x-hop", "fanout", NULL)) &&
                 declare(b, routed_exchange("x-split", "fanout", NULL)) &&
                 declare(b, routed_exchange("x-in", "fanout", NULL));
    for (size_t i = 0; is_ok && i < ROUTED_EXCHANGES + ROUTED_QUEUES; i++)
        is_ok = declare(b, declaration_of(i));
    for (size_t i = 0; is_ok && i < sizeof bindings / sizeof bindings[0]; i++) {
        struct binding_spec spec = routed_binding(bindings[i][0], bindings[i][1], bindings[i][2]);
        is_ok = exchange_bind(b, &spec) == 0;
    }
}

/* Creates the chain, and fills or opens its last queue. Returns true if the chain exists. */
static bool
operate(struct sim *s, struct sim_node *n)
{
    struct broker *b = replica_broker(n->replica);
    const struct state *state = replica_state(n->replica);
    const struct queue *in = state_topic_by_name(state, slice_from_text("x-in"));
    const struct queue *done = state_queue_by_name(state, slice_from_text("r-done"));
    uint64_t batch;
    sim_node_wake(s, n);
    if (in == NULL || in->topic->subscription_count == 0) {
        create_chain(b);
        return false;
    }
    bool is_full = done->settings[SETTING_MAX_MESSAGES] == 1;
    const struct record_settings_set set = {
        .count = 1, .items = {{SETTING_MAX_MESSAGES, is_full ? ROUTED_MESSAGES : 1}}};
    if (s->is_healed ? is_full : sim_chance(s, 40))
        (void)!broker_set_settings(b, slice_from_text(done->name), &set, &batch);
    return true;
}

static void
change_topology(struct sim *s, struct sim_client *c)
{
    uint64_t i = sim_range(s, 0, ROUTED_EXCHANGES + ROUTED_QUEUES - 1);
    const char *source = NAMES[sim_range(s, 0, ROUTED_EXCHANGES - 1)];
    uint64_t key = (i + 2 * sim_range(s, 0, 1)) % ROUTED_PATTERNS;
    struct binding_spec spec = routed_binding(source, NAMES[i], ROUTED_KEY_TEXTS[key]);
    uint64_t choice = sim_range(s, 0, 39);
    struct api_request *r =
        choice == 0
            ? declaration_new(API_UNDECLARE, 0, spec.host, spec.destination, spec.is_to_exchange)
        : choice < 8 ? declaration_of(i)
                     : binding_request_new(choice < 24 ? API_BIND : API_UNBIND, 0, &spec);
    s->routed->is_waiting = true;
    r->rpc.conn = c->conn->number;
    sim_conn_send(s, c->conn, &r->rpc);
}

static void
publish(struct sim *s, struct sim_client *c)
{
    uint8_t body[2 * LIMIT_BODY_REF_BYTES] = {0};
    uint32_t number = s->routed->sent++;
    s->routed->is_in_chain[number] = sim_chance(s, 400);
    const char *exchange =
        s->routed->is_in_chain[number] ? "x-in" : NAMES[sim_range(s, 0, ROUTED_EXCHANGES - 1)];
    put_u32(body, number);
    struct transaction *t =
        routed_publish(exchange, ROUTED_KEY_TEXTS[number % ROUTED_KEYS],
                       slice_of(body, sim_chance(s, 200) ? sizeof body : 4), slice_of(NULL, 0));
    client_send(s, c, transaction_request_new(t, c->conn->number, slice_of(body, 4)));
}

void
routed_wake(struct sim *s, struct sim_client *c)
{
    struct sim_node *n = sim_leader(s);
    /* The client stays long, because it needs a leader to open r-done. */
    c->is_gone = s->now_us >= s->options.duration_ms * 1000 + SIM_LEAVE_US + SIM_STOP_US;
    if (s->now_us >= c->leave_us || s->now_us > s->routed->heard_us + c->timeout_us ||
        sim_chance(s, 20))
        client_drop(s, c);
    if (c->is_gone)
        return;
    client_wake_in(s, c, sim_chance(s, 300) ? sim_range(s, 100, 3000) : sim_range(s, 10000, 70000));
    bool is_ready = s->routed->sent > 0;
    if (n != NULL && !n->is_dying && s->has_queue && replica_accepts_commands(n->replica))
        is_ready = operate(s, n);
    if (!is_ready || s->is_healed || (c->conn != NULL && s->routed->is_waiting))
        return;
    if (c->conn == NULL) {
        c->conn = sim_conn_open(s, c->id);
        s->routed->is_waiting = false;
        s->routed->heard_us = s->now_us;
    } else if (sim_chance(s, 450)) {
        change_topology(s, c);
    } else if (s->routed->sent < ROUTED_MESSAGES) {
        publish(s, c);
    }
}

void
routed_got(struct sim *s, const struct rpc_msg *rpc)
{
    s->routed->heard_us = s->now_us;
    s->routed->is_waiting &= rpc->kind != RPC_API_REQUEST;
    if (rpc->kind != RPC_TRANSACTION)
        return;
    const struct request *r = CONTAINER_OF(rpc, const struct request, rpc);
    const struct transaction_send *send = r->transaction->sends;
    uint32_t number = get_u32(r->context);
    unsigned code = r->reply.code != 0 ? r->reply.code : send->code;
    if (code != 0 && code != FAILURE_NO_DISK_SPACE && !sim_lacked_memory(s, code))
        sim_violation(s, "route-outcome: message %u gets the code %u", number, code);
    s->routed->is_confirmed[number] = code == 0 && send->result == SEND_STORED;
    s->routed->is_refused[number] = !s->routed->is_confirmed[number];
    s->counts.routed += s->routed->is_confirmed[number];
}
