/* Simulated clients of the SQS and SMQ APIs, which use a separate queue. They send
 * messages, receive them with a lease, and then delete, release, extend or abandon
 * them. They also peek, use expired receipt handles, retry sends and receives, and start, list and
 * cancel tasks. checker_pull.c and checker_tasks.c check the replies. */
#include "tests/sim/client/client.h"

#include "broker/broker.h"
#include "broker/operator/task.h"

#include <assert.h>

/* Returns true if the queue exists, and otherwise creates it. The creation may have to
 * be repeated after a failover. */
static bool
has_queue(struct sim *s)
{
    struct sim_node *n = sim_leader(s);
    struct queue_spec spec = {.name = slice_from_text(PULL_QUEUE)};
    uint64_t batch;
    if (n == NULL || !s->has_queue || replica_is_transferring(n->replica))
        return false;
    struct broker *b = replica_broker(n->replica);
    if (state_queue_by_name(replica_state(n->replica), spec.name) != NULL)
        return true;
    if (!replica_accepts_commands(n->replica))
        return false;
    settings_defaults(TIER_STANDARD, spec.settings);
    struct pull_world world = pull_world(s);
    struct slice dead_name = slice_from_text(PULL_DEAD_QUEUE);
    const struct queue *dead = state_queue_by_name(replica_state(n->replica), dead_name);
    if (dead != NULL)
        spec.settings[SETTING_DEAD_LETTER_QUEUE] = dead->number;
    else if (world.kind == TASK_MOVE)
        spec.name = dead_name; /* The dead-letter queue must exist first. */
    spec.settings[SETTING_MAX_DELIVERIES] = world.deliveries;
    spec.settings[SETTING_EXHAUST_ON] = world.exhaust_on;
    spec.settings[SETTING_RETENTION_SECS] = world.retention_secs;
    spec.settings[SETTING_DEDUP_WINDOW_SECS] = setting_info(SETTING_DEDUP_WINDOW_SECS)->max;
    spec.settings[SETTING_RETRY_DELAY_SECS] = PULL_RETRY_SECS;
    spec.settings[SETTING_RETRY_DELAY_MAX_SECS] = PULL_RETRY_SECS;
    spec.settings[SETTING_CONTENT_DEDUP] = world.has_content_dedup;
    spec.settings[SETTING_KEY_MODE] = world.key_mode;
    if (broker_create_queue(b, &spec, &batch) == ST_OK)
        sim_node_wake(s, n);
    return false;
}

static struct api_request *
new_request(const struct sim_client *c, enum api_operation verb)
{
    struct api_request *api_request =
        api_request_new(verb, c->conn->number, slice_from_text(PULL_QUEUE), 1);
    assert(api_request != NULL);
    return api_request;
}

static struct api_request *
make_send(struct sim *s, struct sim_client *c, uint64_t key)
{
    struct api_request *api_request = new_request(c, API_SEND);
    c->pull.sent = key;
    c->pull.is_unsure = true;
    pull_fill(s, key, api_request->send);
    return api_request;
}

static uint32_t
some_rate(struct sim *s)
{
    return sim_chance(s, 300) ? 0 : (uint32_t)sim_range(s, 2, 12);
}

static struct api_request *
make_move(struct sim *s, struct sim_client *c)
{
    enum api_operation verb = sim_chance(s, 400)   ? API_MOVE_START
                              : sim_chance(s, 300) ? API_MOVE_CANCEL
                                                   : API_MOVE_LIST;
    struct api_request *api_request =
        api_request_new(verb, c->conn->number, slice_from_text(PULL_DEAD_QUEUE), 0);
    assert(api_request != NULL);
    api_request->count = API_TASKS;
    api_request->rate = some_rate(s);
    api_request->task = c->pull.task.id;
    if (verb == API_MOVE_START)
        pull_try_task(s);
    return api_request;
}

/* No API request starts a redrive, so this calls the leader's broker directly. */
static void
start_redrive(struct sim *s)
{
    struct sim_node *n = sim_leader(s);
    const struct queue *q =
        state_queue_by_name(replica_state(n->replica), slice_from_text(PULL_QUEUE));
    struct task_spec spec = {.kind = TASK_REDRIVE, .rate = some_rate(s)};
    if (replica_accepts_commands(n->replica) &&
        broker_start_task(replica_broker(n->replica), q, &spec) == 0)
        pull_try_task(s);
    sim_node_wake(s, n);
}

/* Creates the first request of the client's receive attempt, or a repetition. The lease time is
 * always the longest, so that a repetition whose reply is lost never shortens a lease. */
static struct api_request *
make_attempt(struct sim *s, const struct sim_client *c)
{
    struct api_request *api_request = api_request_new(
        API_RECEIVE, c->conn->number, slice_from_text(PULL_QUEUE), c->pull.attempt_entries);
    assert(api_request != NULL);
    api_request->has_lease = api_request->has_wait = true;
    api_request->lease_secs = PULL_LEASE_SECS;
    api_request->wait_secs = (uint32_t)sim_range(s, 0, 1);
    api_request->attempt = c->pull.attempt;
    return api_request;
}

static struct api_request *
make_receive(struct sim *s, struct sim_client *c)
{
    /* The client processes only the first message of a batch, and abandons the others. */
    bool is_batch = pull_world(s).key_mode == KEY_MODE_ORDERED && sim_chance(s, 500);
    if (sim_chance(s, 250)) {
        c->pull.attempt = s->now_us << 24 | (uint64_t)(c->id + 1) << 8;
        c->pull.attempt_entries = is_batch ? 3 : 1;
        c->pull.has_handle = false;
        return make_attempt(s, c);
    }
    struct api_request *api_request =
        api_request_new(sim_chance(s, 100) ? API_PEEK : API_RECEIVE, c->conn->number,
                        slice_from_text(PULL_QUEUE), is_batch ? 3 : 1);
    assert(api_request != NULL);
    api_request->has_lease = api_request->has_wait = true;
    api_request->lease_secs = (uint32_t)sim_range(s, 1, PULL_LEASE_SECS);
    api_request->wait_secs = (uint32_t)sim_range(s, 0, 2);
    return api_request;
}

/* Creates a request that deletes the message, extends its lease or releases it. */
static struct api_request *
make_settle(struct sim *s, struct sim_client *c)
{
    bool is_done = sim_chance(s, 200);
    struct api_request *api_request = new_request(c, is_done ? API_DELETE : API_EXTEND);
    if (sim_chance(s, 500))
        api_request->flags |= API_ACCEPTS_OVERDUE;
    if (is_done && api_request->flags != 0 && sim_chance(s, 700))
        api_request->flags |= API_ACCEPTS_OLD_HANDLE;
    if (!is_done && sim_chance(s, 500))
        api_request->flags |= API_RENEWS;
    if (!is_done && sim_chance(s, 500))
        api_request->handle_secs[0] = PULL_LEASE_SECS;
    api_request->handles[0] = c->pull.handle;
    pull_try(s, c, api_request);
    return api_request;
}

static void
send_request(struct sim *s, struct sim_client *c)
{
    struct api_request *api_request;
    struct pull_world world = pull_world(s);
    bool is_for_task = world.has_tasks && !s->is_stopping && c->pull.sent != 0 && sim_chance(s, 80);
    if (is_for_task && world.kind == TASK_REDRIVE && has_queue(s))
        start_redrive(s);
    if (c->pull.attempt != 0)
        api_request = make_attempt(s, c);
    else if (is_for_task && world.kind == TASK_MOVE)
        api_request = make_move(s, c);
    else if (c->pull.has_handle && s->now_us < c->pull.busy_until_us)
        return;
    else if (c->pull.has_handle && sim_chance(s, world.has_tasks ? 600 : 900))
        api_request = make_settle(s, c);
    else if (c->pull.sent != 0 && sim_chance(s, c->pull.is_unsure ? 700 : 100))
        api_request = make_send(s, c, c->pull.sent);
    else if (!s->is_stopping && pull_is_short(s))
        api_request =
            make_send(s, c, pull_publish(s, sim_chance(s, 100) ? (uint32_t)sim_range(s, 1, 2) : 0));
    else
        api_request = make_receive(s, c);
    c->pull.conn = c->conn->number;
    c->pull.asked_us = s->now_us;
    sim_conn_send(s, c->conn, &api_request->rpc);
}

void
pull_wake(struct sim *s, struct sim_client *c)
{
    bool is_asking = c->conn != NULL && c->pull.conn == c->conn->number;
    bool is_late = is_asking && s->now_us > c->pull.asked_us + c->timeout_us + 2000000;
    if (s->now_us >= c->leave_us && (!is_asking || is_late)) {
        client_drop(s, c);
        c->is_gone = true;
        return;
    }
    if (is_late || (c->conn != NULL && sim_chance(s, 10)))
        client_drop(s, c);
    if (c->conn == NULL && c->pull.conn != 0) {
        /* The request that was pending on the closed connection may still reach the
         * broker, even after later requests. The client therefore discards its receipt
         * handle. */
        c->pull.conn = 0;
        c->pull.has_handle = false;
    }
    if (c->conn == NULL && has_queue(s))
        c->conn = sim_conn_open(s, c->id);
    if (c->conn != NULL && c->pull.conn != c->conn->number)
        send_request(s, c);
    client_wake_in(s, c, sim_range(s, 20000, c->conn == NULL ? 300000 : 100000));
}

void
pull_got(struct sim *s, struct sim_client *c, const struct api_request *api_request)
{
    c->pull.conn = 0;
    if (c->pull.attempt != 0 && api_request->message_count > 0 && sim_chance(s, 700))
        return; /* The client acts as if the reply were lost, and repeats its request. */
    c->pull.attempt = 0;
    if (api_request->operation == API_RECEIVE && api_request->message_count > 0) {
        c->pull.handle = api_request->messages[0].handle;
        c->pull.has_handle = true;
        c->pull.given = pull_given(s, &api_request->messages[0]);
        bool is_slow = sim_chance(s, 400); /* A slow client may exceed its lease. */
        c->pull.busy_until_us = s->now_us + sim_range(s, 0, is_slow ? 4500000 : 300000);
    } else if (api_request->operation == API_EXTEND && api_request->code == 0 &&
               api_request->results[0].code == 0) {
        c->pull.handle.lease = api_request->results[0].lease;
    } else if (api_request->operation == API_DELETE) {
        c->pull.has_handle = false;
    } else if (api_request->operation == API_SEND) {
        c->pull.is_unsure = false;
    } else if (api_request->task_count > 0) {
        c->pull.task = api_request->tasks[0];
    }
}
