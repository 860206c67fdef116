/* Tests how the broker treats consumers that crash or hang, and the settings that control
 * dispatch. Model workers run the messages as jobs in virtual time. The first letter of a body
 * selects the job's behavior, and its last letter is its message key. */
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/api_helpers.h"
#include "tests/unit/broker/support/visits.h"

#include "broker/core/internal.h"
#include "queue/message/message_history.h"

#include <string.h>

#define WORKERS_MAX 3
#define JOBS_MAX    32
#define HOUR_SECS   3600

#define GOOD       "g-" /* Is acked after 2 seconds. */
#define SLOW       "s-" /* Is acked after a minute. */
#define SLOWER     "m-" /* Is acked after 200 seconds. */
#define LONG       "l-" /* Is acked after 10 hours. */
#define CRASH      "c-" /* Crashes its worker after a second. */
#define LATE_CRASH "x-" /* Crashes its worker after 100 seconds. */
#define HANG       "h-" /* Stops its worker from settling anything. */

struct job {
    struct uuid id;
    char kind;
    uint64_t end_ms;
};

struct worker {
    uint64_t conn;
    uint32_t capacity;
    bool is_extended;
    bool is_stopped; /* If set, the worker receives messages but settles none. */
    struct uuid session;
    struct job jobs[JOBS_MAX];
    unsigned job_count;
    unsigned received;
    unsigned timeouts;
};

static struct world w;
static struct worker workers[WORKERS_MAX];
static unsigned worker_count;
static uint64_t last_conn;
static unsigned crashes;
static unsigned acks;

static void
setup(void)
{
    fixture_begin(&w);
    memset(workers, 0, sizeof workers);
    worker_count = crashes = acks = 0;
    last_conn = 100;
}

static void
teardown(void)
{
    fixture_end(&w);
}

static uint64_t
duration_secs(char kind)
{
    return kind == 'c'   ? 1
           : kind == 'g' ? 2
           : kind == 's' ? 60
           : kind == 'x' ? 100
           : kind == 'm' ? 200
                         : 10 * HOUR_SECS;
}

static void
take_rpc(struct worker *worker, const struct rpc_msg *rpc)
{
    if (rpc->kind == RPC_LOGIN) {
        const struct reply *reply = &CONTAINER_OF(rpc, struct request, rpc)->reply;
        ck_assert_uint_eq(reply->code, 0);
        worker->session = reply->id;
    } else if (rpc->kind == RPC_DELIVERY) {
        const struct delivery *d = CONTAINER_OF(rpc, struct delivery, rpc);
        char kind = (char)d->body->data[0];
        ck_assert_uint_lt(worker->job_count, JOBS_MAX);
        worker->jobs[worker->job_count++] =
            (struct job){d->id, kind, w.now_ms + 1000 * duration_secs(kind)};
        worker->received++;
    } else if (rpc->kind == RPC_REVOCATION) {
        const struct revocation *n = CONTAINER_OF(rpc, struct revocation, rpc);
        ck_assert_int_eq(n->cause, REVOKED_TIMED_OUT);
        worker->timeouts++;
        for (unsigned i = 0; i < worker->job_count; i++)
            if (uuid_compare(&worker->jobs[i].id, &n->id) == 0)
                worker->jobs[i] = worker->jobs[--worker->job_count];
    }
}

/* Commits all batches, and passes the broker's output to the workers. */
static void
flush(void)
{
    struct mail_list outgoing = {NULL, NULL};
    struct rpc_msg *rpc;
    world_tick(&w, 0);
    world_commit(&w);
    ck_assert_pstr_eq(world_check(&w), NULL);
    while ((rpc = world_rpc(&w, &outgoing)) != NULL) {
        for (unsigned i = 0; i < worker_count; i++)
            if (workers[i].conn == rpc->conn)
                take_rpc(&workers[i], rpc);
        rpc_free(rpc);
    }
}

static void
log_in(struct worker *worker, bool resumes)
{
    struct request *r = world_login(&w, worker->conn = ++last_conn, ROLE_SUBSCRIBER);
    r->login->has_capacity = true;
    r->login->capacity = worker->capacity;
    r->login->is_extended = worker->is_extended;
    r->login->has_session = r->login->has_session_id = r->login->replay = resumes;
    r->login->session = worker->session;
    worker->job_count = 0;
    world_log_in(&w, r, true);
    flush();
}

static void
start_workers(unsigned count, uint32_t capacity, bool is_extended)
{
    while (count-- > 0) {
        struct worker *worker = &workers[worker_count++];
        *worker = (struct worker){.capacity = capacity, .is_extended = is_extended};
        log_in(worker, false);
    }
}

static void
disconnect(const struct worker *worker)
{
    broker_handle(w.b, &world_signal(RPC_CLOSED, worker->conn)->rpc);
}

/* Kills the worker and starts it again with a new session. */
static void
restart(struct worker *worker)
{
    disconnect(worker);
    log_in(worker, false);
}

static void
publish(const char *text, unsigned count)
{
    while (count-- > 0) {
        struct api_request *request = demo_request(API_SEND, 1, 1);
        fill_send(request->send, text);
        request->send->publish.fields.key_size = text[1] != '-';
        broker_handle(w.b, &request->rpc);
    }
    flush();
}

static void
ack(const struct worker *worker, const struct uuid *id)
{
    struct request *r = world_request(RPC_SETTLE, worker->conn);
    r->settle = (struct settle_fields){.id = *id, .has_id = true, .outcome = OUTCOME_ACK};
    world_send(&w, r);
}

static void
work(struct worker *worker)
{
    for (unsigned i = 0; i < worker->job_count; i++) {
        const struct job *job = &worker->jobs[i];
        if (worker->is_stopped || job->kind == 'h')
            return;
        if ((job->kind == 'c' || job->kind == 'x') && job->end_ms <= w.now_ms) {
            crashes++;
            restart(worker);
            return;
        }
    }
    for (unsigned i = worker->job_count; i-- > 0;) {
        if (worker->jobs[i].end_ms > w.now_ms)
            continue;
        ack(worker, &worker->jobs[i].id);
        worker->jobs[i] = worker->jobs[--worker->job_count];
        acks++;
    }
}

static void
run_for(unsigned secs)
{
    while (secs-- > 0) {
        world_tick(&w, 1000);
        flush();
        for (unsigned i = 0; i < worker_count; i++)
            work(&workers[i]);
        flush();
    }
}

static const struct queue_counts *
counts(void)
{
    return &world_queue(&w)->counts;
}

/* Checks that the queue has `count` dead letters, all of which are jobs like `text`. Returns
 * one of them. */
static const struct message *
expect_dead(const char *text, unsigned count)
{
    const struct message *m = NULL;
    for (struct tree_node *n = tree_first(&world_queue(&w)->dead); n != NULL; n = tree_next(n)) {
        m = CONTAINER_OF(n, struct message, in_ids);
        ck_assert_int_eq(m->body->data[0], text[0]);
    }
    ck_assert_uint_eq(counts()->dead, count);
    return m;
}

/* Runs the workers until only dead letters are left. */
static void
finish(unsigned max_secs)
{
    for (; counts()->messages > counts()->dead; max_secs--) {
        ck_assert_uint_gt(max_secs, 0);
        run_for(1);
    }
}

/* --- Isolation --- */

/* The bits of _i select max-deliveries, the numbers of workers and of crashing jobs, and a steady
 * stream of further jobs. */
START_TEST(only_crashing_jobs_are_dead_lettered)
{
    unsigned max = (unsigned)_i % 4, crashing = _i & 4 ? 3 : 1, good = 9;
    set_setting(&w, SETTING_MAX_DELIVERIES, max);
    publish(GOOD, 4);
    publish(CRASH, crashing);
    publish(GOOD, 5);
    start_workers(_i & 8 ? 3 : 1, 12, max == 0);
    for (; (_i & 16) != 0 && counts()->dead < crashing; good++) {
        ck_assert_uint_lt(good, 200);
        publish(GOOD, 1);
        run_for(1);
    }
    finish(200);
    const struct message *m = expect_dead(CRASH, crashing);
    ck_assert_uint_eq(acks, good);
    if (crashing == 1)
        ck_assert_uint_eq(m->deliveries, max == 0 ? 2 + LIMIT_SOLO_LOSSES : max == 1 ? 2 : max);
    ck_assert_int_eq(m->history->events[m->history->count - 2].kind, MSG_HISTORY_EXPIRED);
}
END_TEST

START_TEST(a_crashing_job_releases_its_ordered_key)
{
    set_setting(&w, SETTING_MAX_DELIVERIES, 3);
    set_setting(&w, SETTING_KEY_MODE, KEY_MODE_ORDERED);
    publish("cA", 1);
    publish("gA", 3);
    publish("gB", 3);
    publish("gC", 3);
    start_workers(1, 10, false);
    finish(100);
    expect_dead(CRASH, 1);
    ck_assert_uint_eq(acks, 9);
}
END_TEST

START_TEST(the_losses_of_a_message_survive_a_failover)
{
    set_setting(&w, SETTING_MAX_DELIVERIES, 5);
    publish(CRASH, 1);
    publish(GOOD, 9);
    start_workers(1, 10, false);
    run_for(12);
    ck_assert_uint_eq(crashes, 2);
    world_fail_over(&w);
    log_in(&workers[0], false);
    run_for(10);
    ck_assert_uint_eq(workers[0].job_count, 1);
}
END_TEST

START_TEST(base_consumers_of_a_default_queue_are_never_restricted)
{
    publish(CRASH, 1);
    publish(GOOD, 9);
    start_workers(1, 10, false);
    run_for(66);
    ck_assert_uint_eq(crashes, 6);
    ck_assert_uint_eq(workers[0].received, 10 * crashes);
    expect_dead(CRASH, 0);
}
END_TEST

START_TEST(one_restart_does_not_reduce_concurrency)
{
    set_setting(&w, SETTING_MAX_DELIVERIES, 3);
    publish(SLOW, 10);
    start_workers(1, 10, false);
    restart(&workers[0]);
    run_for(10);
    ck_assert_uint_eq(workers[0].job_count, 10);
}
END_TEST

START_TEST(many_slow_suspects_are_isolated_for_a_limited_time)
{
    publish(SLOW, 20);
    start_workers(1, 20, true);
    for (int i = 0; i < 2; i++) {
        restart(&workers[0]);
        run_for(10);
    }
    ck_assert_uint_eq(workers[0].job_count, 1);
    run_for(30);
    ck_assert_uint_eq(workers[0].job_count, 20);
}
END_TEST

START_TEST(a_worker_that_collects_a_batch_waits_briefly_after_each_crash)
{
    set_setting(&w, SETTING_MAX_DELIVERIES, 3);
    publish(LONG, 10);
    start_workers(1, 10, false);
    for (int i = 0; i < 9; i++) {
        restart(&workers[0]);
        run_for(10 + 5); /* The saved session expires first. */
        ck_assert_uint_eq(workers[0].job_count, 10);
    }
}
END_TEST

/* The cases are a base worker, a library worker, and a base worker with slower jobs, with and
 * without an ack timeout. */
START_TEST(a_job_that_crashes_at_once_is_found_behind_slow_jobs)
{
    set_setting(&w, SETTING_MAX_DELIVERIES, 3);
    set_setting(&w, SETTING_ACK_TIMEOUT_SECS, _i == 2 ? 600 : 0);
    publish(_i == 0 ? SLOW : SLOWER, 3);
    publish(CRASH, 1);
    start_workers(1, 10, _i == 1);
    finish(_i == 3 ? 3000 : 1500);
    expect_dead(CRASH, 1);
    ck_assert_uint_eq(acks, 3);
}
END_TEST

/* Leaves two waiting suspects, and no worker. */
static void
make_suspects(const char *text)
{
    publish(text, 2);
    for (int i = 0; i < 2; i++) {
        start_workers(1, 2, true);
        disconnect(&workers[--worker_count]);
        run_for(10);
    }
}

START_TEST(a_long_handler_delays_suspects_and_other_jobs_only_briefly)
{
    publish(LONG, 1);
    start_workers(1, 1, true);
    make_suspects(GOOD);
    publish(GOOD, 3);
    struct request *r = world_request(RPC_CAPACITY, workers[0].conn);
    r->capacity = 10;
    world_send(&w, r);
    run_for(4);
    ck_assert_uint_eq(workers[0].received, 1);
    run_for(3);
    ck_assert_uint_eq(acks, 5);
}
END_TEST

START_TEST(pausing_returns_a_suspect_that_is_held_back)
{
    publish(SLOW, 1);
    start_workers(1, 1, true);
    make_suspects(GOOD);
    struct request *r = world_request(RPC_CAPACITY, workers[0].conn);
    r->capacity = 10;
    world_send(&w, r);
    ck_assert_uint_eq(counts()->in_flight, 2);
    broker_pause_queue(w.b, world_queue(&w), true);
    run_for(45);
    ck_assert_uint_eq(workers[0].received, 1);
    broker_pause_queue(w.b, world_queue(&w), false);
    finish(10);
}
END_TEST

START_TEST(capacity_0_returns_a_suspect_that_is_held_back)
{
    publish(SLOW, 1);
    start_workers(1, 1, true);
    make_suspects(GOOD);
    for (uint32_t capacity = 10, i = 0; i < 2; capacity = 0, i++) {
        struct request *r = world_request(RPC_CAPACITY, workers[0].conn);
        r->capacity = capacity;
        world_send(&w, r);
        ck_assert_uint_eq(counts()->in_flight, capacity > 0 ? 2 : 1);
    }
    run_for(90);
    ck_assert_uint_eq(workers[0].received, 1);
}
END_TEST

START_TEST(a_job_that_crashes_after_the_first_isolation_period_is_found)
{
    set_setting(&w, SETTING_MAX_DELIVERIES, 3);
    publish(LATE_CRASH, 1);
    start_workers(1, 10, false);
    for (int i = 0; counts()->dead == 0; i++) {
        ck_assert_int_lt(i, 150);
        publish(GOOD, 1);
        run_for(1 + (unsigned)i % 2 * 8);
    }
    expect_dead(LATE_CRASH, 1);
}
END_TEST

START_TEST(a_logout_or_a_resume_blames_nothing)
{
    set_setting(&w, SETTING_MAX_DELIVERIES, 1);
    publish(SLOW, 1);
    start_workers(1, 10, true);
    disconnect(&workers[0]);
    log_in(&workers[0], true);
    world_send(&w, world_request(RPC_LOGOUT, workers[0].conn));
    publish(SLOW, 1);
    log_in(&workers[0], false);
    ck_assert_uint_eq(workers[0].job_count, 2);
}
END_TEST

/* --- Ack timeouts --- */

START_TEST(a_stalled_consumer_is_passed_over_until_it_responds)
{
    set_setting(&w, SETTING_DISPATCH, DISPATCH_FIRST_AVAILABLE);
    set_setting(&w, SETTING_ACK_TIMEOUT_SECS, 5);
    start_workers(2, 8, _i == 1);
    workers[0].is_stopped = true;
    publish(GOOD, 8);
    struct uuid id = workers[0].jobs[0].id;
    run_for(4);
    ck_assert_uint_eq(workers[0].timeouts, 0);
    run_for(1);
    ck_assert_uint_eq(workers[0].timeouts, 8);
    ck_assert_uint_eq(workers[1].job_count, 8);
    ck_assert_int_eq(queue_message(world_queue(&w), &id)->history->events[0].kind,
                     MSG_HISTORY_TIMED_OUT);
    publish(LONG, 12);
    ck_assert_uint_eq(workers[0].job_count, 0);
    run_for(5);
    ck_assert_uint_eq(workers[0].job_count, 1);
    ack(&workers[0], &id);
    flush();
    ck_assert_uint_eq(workers[0].job_count, 4);
}
END_TEST

START_TEST(the_last_consumer_to_stall_is_not_suspended)
{
    set_setting(&w, SETTING_ACK_TIMEOUT_SECS, 5);
    start_workers(3, 1, false);
    publish(LONG, 3);
    run_for(5);
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_uint_eq(workers[i].timeouts, 1);
        ck_assert_uint_eq(workers[i].job_count, i == 2);
    }
}
END_TEST

START_TEST(consumers_that_stall_together_are_visited_a_few_times_each)
{
    const unsigned count = 200;
    set_setting(&w, SETTING_ACK_TIMEOUT_SECS, 5);
    for (unsigned i = 0; i < count; i++)
        log_in(&(struct worker){.capacity = 1}, false);
    publish(HANG, count);
    ck_assert_uint_eq(counts()->in_flight, count);
    (void)visits_take();
    world_tick(&w, 5000);
    ck_assert_uint_le(visits_take(), 10 * count);
    const struct tree *sessions = &world_queue(&w)->session_order;
    for (struct tree_node *n = tree_first(sessions); n != NULL; n = tree_next(n))
        ck_assert_uint_eq(consumer_of(CONTAINER_OF(n, struct session, in_session_order))->stalls,
                          1);
}
END_TEST

START_TEST(only_the_job_that_hangs_its_worker_is_dead_lettered)
{
    set_setting(&w, SETTING_ACK_TIMEOUT_SECS, 5);
    set_setting(&w, SETTING_MAX_DELIVERIES, 1 + (unsigned)_i);
    publish(HANG, 1);
    publish(GOOD, 9);
    start_workers(1, 10, false);
    finish(100);
    const struct message *m = expect_dead(HANG, 1);
    ck_assert_int_eq(m->history->events[m->history->count - 2].kind, MSG_HISTORY_TIMED_OUT);
}
END_TEST

START_TEST(a_timeout_on_a_working_consumer_is_a_failure_of_the_message)
{
    set_setting(&w, SETTING_ACK_TIMEOUT_SECS, 5);
    set_setting(&w, SETTING_MAX_DELIVERIES, _i == 0 ? 2 : MAX_DELIVERIES_AUTO);
    unsigned secs = 5 * (_i == 0 ? 2 : LIMIT_AUTO_FAILURES);
    start_workers(1, 10, true);
    publish(SLOW, 1);
    for (unsigned i = 0; i < secs; i++) {
        publish(GOOD, 1);
        run_for(1);
    }
    expect_dead(SLOW, 1);
    ck_assert_uint_eq(acks, secs - 1);
}
END_TEST

START_TEST(the_timeout_of_a_saved_session_continues_after_a_failover)
{
    set_setting(&w, SETTING_SAVED_SESSION_TIMEOUT_SECS, HOUR_SECS);
    start_workers(1, 10, false);
    publish(LONG, 1);
    set_setting(&w, SETTING_ACK_TIMEOUT_SECS, 30);
    flush();
    run_for(_i == 0 ? 15 : 25);
    world_fail_over(&w);
    /* A new leader allows 10 seconds for the acks that the failover has delayed. */
    run_for(_i == 0 ? 14 : 9);
    ck_assert_uint_eq(counts()->in_flight, 1);
    run_for(1);
    ck_assert_uint_eq(counts()->in_flight, 0);
}
END_TEST

/* --- Round-robin and pause --- */

START_TEST(round_robin_applies_until_it_is_turned_off)
{
    set_setting(&w, SETTING_DISPATCH, DISPATCH_ROUND_ROBIN);
    start_workers(3, 10, false);
    publish(SLOW, 10);
    ck_assert(workers[0].received == 4 && workers[1].received == 3 && workers[2].received == 3);
    set_setting(&w, SETTING_DISPATCH, DISPATCH_FIRST_AVAILABLE);
    publish(SLOW, 7);
    ck_assert(workers[0].received == 10 && workers[1].received == 4 && workers[2].received == 3);
}
END_TEST

START_TEST(by_default_only_extended_consumers_take_turns)
{
    start_workers(2, 20, _i == 1);
    publish(SLOW, 10);
    ck_assert_uint_eq(workers[1].received, _i == 1 ? 5 : 0);
    set_setting(&w, SETTING_DISPATCH, DISPATCH_FIRST_AVAILABLE);
    publish(SLOW, 10);
    ck_assert_uint_eq(workers[1].received, _i == 1 ? 5 : 0);
}
END_TEST

START_TEST(a_paused_queue_accepts_publishes_and_acks_but_delivers_nothing)
{
    start_workers(1, 1, false);
    publish(GOOD, 1);
    broker_pause_queue(w.b, world_queue(&w), true);
    publish(GOOD, 2);
    run_for(3);
    ck_assert_uint_eq(acks, 1);
    world_fail_over(&w);
    struct api_request *reply = execute(&w, demo_request(API_RECEIVE, 2, 1));
    ck_assert_uint_eq(reply->message_count, 0);
    rpc_free(&reply->rpc);
    reply = execute(&w, demo_request(API_PEEK, 2, 1));
    ck_assert_uint_eq(reply->message_count, 1);
    rpc_free(&reply->rpc);
    struct api_request *poll = demo_request(API_RECEIVE, 2, 1);
    poll->has_wait = true;
    poll->wait_secs = 10;
    broker_handle(w.b, &poll->rpc);
    log_in(&workers[0], false);
    ck_assert_uint_eq(counts()->in_flight, 0);
    broker_pause_queue(w.b, world_queue(&w), false);
    ck_assert(counts()->in_flight == 2 && counts()->leased == 1);
}
END_TEST

Suite *
suite_dispatch(void)
{
    Suite *suite = suite_create("dispatch");
    TCase *tc = tcase_create("dispatch");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_loop_test(tc, only_crashing_jobs_are_dead_lettered, 0, 32);
    tcase_add_test(tc, a_crashing_job_releases_its_ordered_key);
    tcase_add_test(tc, the_losses_of_a_message_survive_a_failover);
    tcase_add_test(tc, base_consumers_of_a_default_queue_are_never_restricted);
    tcase_add_test(tc, one_restart_does_not_reduce_concurrency);
    tcase_add_test(tc, many_slow_suspects_are_isolated_for_a_limited_time);
    tcase_add_test(tc, a_long_handler_delays_suspects_and_other_jobs_only_briefly);
    tcase_add_test(tc, pausing_returns_a_suspect_that_is_held_back);
    tcase_add_test(tc, capacity_0_returns_a_suspect_that_is_held_back);
    tcase_add_test(tc, a_job_that_crashes_after_the_first_isolation_period_is_found);
    tcase_add_test(tc, a_logout_or_a_resume_blames_nothing);
    tcase_add_loop_test(tc, a_stalled_consumer_is_passed_over_until_it_responds, 0, 2);
    tcase_add_test(tc, the_last_consumer_to_stall_is_not_suspended);
    tcase_add_test(tc, consumers_that_stall_together_are_visited_a_few_times_each);
    tcase_add_loop_test(tc, only_the_job_that_hangs_its_worker_is_dead_lettered, 0, 3);
    tcase_add_loop_test(tc, a_timeout_on_a_working_consumer_is_a_failure_of_the_message, 0, 2);
    tcase_add_loop_test(tc, the_timeout_of_a_saved_session_continues_after_a_failover, 0, 2);
    tcase_add_test(tc, round_robin_applies_until_it_is_turned_off);
    tcase_add_loop_test(tc, by_default_only_extended_consumers_take_turns, 0, 2);
    tcase_add_test(tc, a_paused_queue_accepts_publishes_and_acks_but_delivers_nothing);
    tcase_add_test(tc, a_worker_that_collects_a_batch_waits_briefly_after_each_crash);
    tcase_add_loop_test(tc, a_job_that_crashes_at_once_is_found_behind_slow_jobs, 0, 4);
    suite_add_tcase(suite, tc);
    return suite;
}
