/* Clients of the pull API: each sends messages to a queue of their own, receives some
 * with a lease, and finishes them, gives them back, keeps them longer or forgets them;
 * peeks, uses handles that are over, repeats sends, and starts, lists and cancels runs. What they
 * may be told is in checker_pull.c and checker_run.c. */
#include "client.h"

#include "broker/broker.h"
#include "broker/task.h"

#include <assert.h>

/* The queue may have to be made again: its making was lost with a leader. */
static bool
has_queue(struct sim *s)
{
    struct sim_node *n = sim_leader(s);
    struct queue_spec spec = {.name = slice_from_text(PULL_QUEUE)};
    uint64_t batch;
    if (n == NULL || !s->has_queue || replica_is_handing_over(n->replica))
        return false;
    struct broker *b = replica_broker(n->replica);
    if (state_queue_by_name(replica_state(n->replica), spec.name) != NULL)
        return true;
    settings_defaults(TIER_STANDARD, 1u << 30, spec.settings);
    struct pull_world world = pull_world(s);
    struct slice dead_name = slice_from_text(PULL_DEAD_QUEUE);
    const struct queue *dead =
        state_queue_by_name(replica_state(n->replica), dead_name);
    if (dead != NULL)
        spec.settings[SETTING_DEAD_LETTERS_TO] = dead->number;
    else if (world.kind == RUN_MOVE)
        spec.name = dead_name; /* that one first */
    spec.settings[SETTING_MAX_DELIVERIES] = world.deliveries;
    spec.settings[SETTING_RETENTION_SECS] = world.retention_secs;
    spec.settings[SETTING_DEDUP_WINDOW_SECS] =
        setting_info(SETTING_DEDUP_WINDOW_SECS)->most;
    spec.settings[SETTING_RETRY_DELAY_SECS] = PULL_RETRY_SECS;
    spec.settings[SETTING_RETRY_DELAY_MAX_SECS] = PULL_RETRY_SECS;
    spec.settings[SETTING_KEY_MODE] = world.key_mode;
    if (broker_create_queue(b, &spec, &batch) == ST_OK)
        sim_node_wake(s, n);
    return false;
}

static struct call *
call_about(const struct sim_client *c, enum call_verb verb)
{
    struct call *call = call_new(verb, c->conn->number, slice_from_text(PULL_QUEUE), 1);
    assert(call != NULL);
    return call;
}

static struct call *
make_send(struct sim *s, struct sim_client *c, uint64_t key)
{
    struct call *call = call_about(c, CALL_SEND);
    c->pull.sent = key;
    c->pull.is_unsure = true;
    pull_fill(s, key, call->send);
    return call;
}

static uint32_t
some_rate(struct sim *s)
{
    return sim_chance(s, 300) ? 0 : (uint32_t)sim_range(s, 2, 12);
}

static struct call *
make_move(struct sim *s, struct sim_client *c)
{
    enum call_verb verb = sim_chance(s, 400)   ? CALL_MOVE_START
                          : sim_chance(s, 300) ? CALL_MOVE_CANCEL
                                               : CALL_MOVE_LIST;
    struct call *call =
        call_new(verb, c->conn->number, slice_from_text(PULL_DEAD_QUEUE), 0);
    assert(call != NULL);
    call->count = CALL_RUNS;
    call->rate = some_rate(s);
    call->run = c->pull.run.id;
    if (verb == CALL_MOVE_START)
        pull_try_run(s);
    return call;
}

/* No call starts a redrive: the node is asked, as by an operator. */
static void
start_redrive(struct sim *s)
{
    struct sim_node *n = sim_leader(s);
    const struct queue *q =
        state_queue_by_name(replica_state(n->replica), slice_from_text(PULL_QUEUE));
    struct run_spec spec = {.kind = RUN_REDRIVE, .rate = some_rate(s)};
    if (broker_start_run(replica_broker(n->replica), q, &spec) == 0)
        pull_try_run(s);
    sim_node_wake(s, n);
}

static struct call *
make_receive(struct sim *s, struct sim_client *c)
{
    struct call *call = call_about(c, sim_chance(s, 100) ? CALL_PEEK : CALL_RECEIVE);
    call->has_lease = call->has_wait = true;
    call->lease_secs = (uint32_t)sim_range(s, 1, PULL_LEASE_SECS);
    call->wait_secs = (uint32_t)sim_range(s, 0, 2);
    return call;
}

/* Mostly it is done; or more time is asked for, or it is given back. */
static struct call *
make_settle(struct sim *s, struct sim_client *c)
{
    bool is_done = sim_chance(s, 200);
    struct call *call = call_about(c, is_done ? CALL_DELETE : CALL_EXTEND);
    if (sim_chance(s, 500))
        call->flags |= CALL_TAKES_OVERDUE;
    if (is_done && call->flags != 0 && sim_chance(s, 700))
        call->flags |= CALL_ACCEPTS_OLD_HANDLE;
    if (!is_done && sim_chance(s, 500))
        call->flags |= CALL_RENEWS;
    if (!is_done && sim_chance(s, 500))
        call->handle_secs[0] = PULL_LEASE_SECS;
    call->handles[0] = c->pull.handle;
    pull_try(s, c, call);
    return call;
}

static void
ask(struct sim *s, struct sim_client *c)
{
    struct call *call;
    struct pull_world world = pull_world(s);
    bool is_for_run =
        world.has_runs && !s->is_stopping && c->pull.sent != 0 && sim_chance(s, 80);
    if (is_for_run && world.kind == RUN_REDRIVE && has_queue(s))
        start_redrive(s);
    if (is_for_run && world.kind == RUN_MOVE)
        call = make_move(s, c);
    else if (c->pull.has_handle && s->now_us < c->pull.busy_until_us)
        return;
    else if (c->pull.has_handle && sim_chance(s, world.has_runs ? 600 : 900))
        call = make_settle(s, c);
    else if (c->pull.sent != 0 && sim_chance(s, c->pull.is_unsure ? 700 : 100))
        call = make_send(s, c, c->pull.sent);
    else if (!s->is_stopping && pull_is_short(s))
        call = make_send(
            s, c,
            pull_publish(s, sim_chance(s, 100) ? (uint32_t)sim_range(s, 1, 2) : 0));
    else
        call = make_receive(s, c);
    c->pull.conn = c->conn->number;
    c->pull.asked_us = s->now_us;
    sim_conn_send(s, c->conn, &call->parcel);
}

void
pull_wake(struct sim *s, struct sim_client *c)
{
    bool is_asking = c->conn != NULL && c->pull.conn == c->conn->number;
    bool is_late = is_asking && s->now_us > c->pull.asked_us + c->patience_us + 2000000;
    if (s->now_us >= c->leave_us && (!is_asking || is_late)) {
        client_drop(s, c);
        c->is_gone = true;
        return;
    }
    if (is_late || (c->conn != NULL && sim_chance(s, 10)))
        client_drop(s, c);
    if (c->conn == NULL && c->pull.conn != 0) {
        /* What it asked last may still arrive, whatever it asks now. */
        c->pull.conn = 0;
        c->pull.has_handle = false;
    }
    if (c->conn == NULL && has_queue(s))
        c->conn = sim_conn_open(s, c->id);
    if (c->conn != NULL && c->pull.conn != c->conn->number)
        ask(s, c);
    client_wake_in(s, c, sim_range(s, 20000, c->conn == NULL ? 300000 : 100000));
}

void
pull_got(struct sim *s, struct sim_client *c, const struct call *call)
{
    c->pull.conn = 0;
    if (call->verb == CALL_RECEIVE && call->message_count > 0) {
        c->pull.handle = call->messages[0].handle;
        c->pull.has_handle = true;
        c->pull.given = pull_given(s, &call->messages[0]);
        bool is_slow = sim_chance(s, 400); /* for longer than it may, perhaps */
        c->pull.busy_until_us = s->now_us + sim_range(s, 0, is_slow ? 4500000 : 300000);
    } else if (call->verb == CALL_EXTEND && call->results[0].code == 0) {
        c->pull.handle.lease = call->results[0].lease;
    } else if (call->verb == CALL_DELETE) {
        c->pull.has_handle = false;
    } else if (call->verb == CALL_SEND) {
        c->pull.is_unsure = false;
    } else if (call->run_count > 0) {
        c->pull.run = call->runs[0];
    }
}
