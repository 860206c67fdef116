/* Tests failed deliveries. The cases cover the back-off, max-deliveries, nacks that do not count as
 * retries, promotions, and messages that wait behind a failed one. */
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/news.h"

#include "broker/core/internal.h"
#include "broker/delivery/dispatch.h"
#include "broker/delivery/session.h"
#include "broker/operator/task.h"
#include "broker/stateless/api.h"
#include "rpc/transaction.h"

#define WORKER 5

static struct world w;

static void
setup(void)
{
    fixture_begin(&w);
}

static void
teardown(void)
{
    fixture_end(&w);
}

static void
commit(void)
{
    world_commit(&w);
    world_drain(&w);
    ck_assert_pstr_eq(world_check(&w), NULL);
}

static struct message *
message(const struct uuid *id)
{
    return queue_message(world_queue(&w), id);
}

/* Sends a nack for an in-flight message. OUTCOME_RELEASE asks for the queue's back-off. */
static void
nack(const struct uuid *id, enum outcome outcome)
{
    struct request *r = world_request(RPC_SETTLE, WORKER);
    ck_assert_int_eq(message(id)->state, MESSAGE_UNACKED);
    r->settle = (struct settle_fields){.id = *id, .has_id = true, .outcome = outcome};
    world_send(&w, r);
    commit();
}

/* Asks for a retry, and checks that the message is delivered again after secs plus the jitter. */
static void
retry_after(const struct uuid *id, uint64_t secs)
{
    nack(id, OUTCOME_RELEASE);
    uint64_t delay_ms = message(id)->ready_ms - broker_cluster_time_ms(w.b);
    ck_assert_uint_ge(delay_ms, 1000 * secs);
    ck_assert_uint_le(delay_ms, 1250 * secs);
    world_tick(&w, delay_ms - 1);
    ck_assert_int_eq(message(id)->state, MESSAGE_WAITING);
    world_tick(&w, 1);
    commit();
    ck_assert_int_eq(message(id)->state, MESSAGE_UNACKED);
}

static struct uuid
deliver_one(void)
{
    struct uuid id = send_text(&w, "job", 0);
    subscribe(&w, WORKER);
    commit();
    return id;
}

START_TEST(the_backoff_starts_at_one_second_and_doubles_up_to_its_maximum)
{
    set_setting(&w, SETTING_RETRY_DELAY_MAX_SECS, 5);
    struct uuid id = deliver_one();
    retry_after(&id, 1);
    retry_after(&id, 2);
    retry_after(&id, 4);
    retry_after(&id, 4);
}
END_TEST

START_TEST(the_backoff_starts_at_retry_delay_secs)
{
    set_setting(&w, SETTING_RETRY_DELAY_SECS, 5);
    struct uuid id = deliver_one();
    retry_after(&id, 5);
    retry_after(&id, 10);
}
END_TEST

static void
snooze(const struct uuid *id, uint64_t delay_ms)
{
    struct request *r = world_request(RPC_SETTLE, WORKER);
    ck_assert_int_eq(message(id)->state, MESSAGE_UNACKED);
    r->settle = (struct settle_fields){.id = *id,
                                       .has_id = true,
                                       .outcome = OUTCOME_SNOOZE,
                                       .has_retry = true,
                                       .retry_ms = delay_ms};
    world_send(&w, r);
    commit();
}

static bool
is_delayed(const struct uuid *id)
{
    return message(id)->ready_ms > broker_cluster_time_ms(w.b);
}

static void
start_promotion(uint32_t rate)
{
    const struct task_spec spec = {.kind = TASK_PROMOTE, .rate = rate};
    ck_assert_uint_eq(broker_start_task(w.b, world_queue(&w), &spec), 0);
    commit();
}

/* Returns the number of promoted messages. */
static uint64_t
finish_promotion(void)
{
    for (int i = 0; i < 10 && task_running(world_queue(&w), TASK_PROMOTE) != NULL; i++) {
        world_tick(&w, 1000);
        commit();
    }
    ck_assert_int_eq(task_by_age(world_queue(&w), 0)->state, TASK_FINISHED);
    return task_by_age(world_queue(&w), 0)->moved;
}

START_TEST(jitter_spreads_the_retries_of_messages_that_fail_together)
{
    uint64_t fifths = 0;
    set_setting(&w, SETTING_RETRY_DELAY_SECS, 20);
    subscribe(&w, WORKER);
    for (int i = 0; i < 50; i++) {
        struct uuid id = send_text(&w, "job", 0);
        nack(&id, OUTCOME_RELEASE);
        uint64_t jitter_ms = message(&id)->ready_ms - broker_cluster_time_ms(w.b) - 20000;
        ck_assert_uint_le(jitter_ms, 5000);
        fifths |= 1u << jitter_ms / 1001;
    }
    ck_assert_uint_eq(fifths, 0x1f);
}
END_TEST

START_TEST(a_snooze_lasts_at_least_a_second_and_is_no_failure)
{
    set_setting(&w, SETTING_MAX_DELIVERIES, 1);
    struct uuid id = deliver_one();
    for (uint64_t secs = 0; secs < 4; secs++) {
        snooze(&id, 1000 * secs);
        world_tick(&w, 1000 * (secs > 0 ? secs : 1) - 1);
        ck_assert_int_eq(message(&id)->state, MESSAGE_WAITING);
        world_tick(&w, 1);
        commit();
    }
    ck_assert_uint_eq(message(&id)->deliveries, 1);
    ck_assert_uint_eq(message(&id)->delivery.retries, 0);
    ck_assert_uint_eq(world_queue(&w)->totals.failed, 0);
}
END_TEST

START_TEST(a_promotion_keeps_the_used_attempts)
{
    set_setting(&w, SETTING_MAX_DELIVERIES, 2);
    set_setting(&w, SETTING_RETRY_DELAY_SECS, 600);
    struct uuid id = deliver_one();
    nack(&id, OUTCOME_RELEASE);
    start_promotion(0);
    ck_assert_uint_eq(finish_promotion(), 1);
    world_tick(&w, 1);
    commit();
    nack(&id, OUTCOME_RELEASE);
    ck_assert_int_eq(message(&id)->state, MESSAGE_DEAD);
}
END_TEST

START_TEST(a_promotion_ends_each_delay_once_across_a_failover)
{
    struct uuid first = send_text(&w, "first", 600);
    struct uuid second = send_text(&w, "second", 600);
    subscribe(&w, WORKER);
    start_promotion(1);
    world_tick(&w, 1000);
    world_tick(&w, 1);
    commit();
    snooze(&first, 600000);
    world_tick(&w, 1000);
    ck_assert(!is_delayed(&second));
    world_stop(&w); /* Rolls the second step back. */
    world_lead(&w);
    ck_assert(is_delayed(&second));
    ck_assert_uint_eq(finish_promotion(), 2);
    ck_assert(is_delayed(&first) && !is_delayed(&second));
}
END_TEST

START_TEST(a_promotion_by_id_displaces_nothing)
{
    set_setting(&w, SETTING_ON_OVERFLOW, ON_OVERFLOW_DROP_HEAD);
    set_setting(&w, SETTING_MAX_LENGTH, 1);
    struct uuid first = send_text(&w, "first", 600);
    struct uuid second = send_text(&w, "second", 600);
    ck_assert_int_eq(broker_promote(w.b, queue_message(world_queue(&w), &first)), ST_OK);
    ck_assert_int_eq(broker_promote(w.b, queue_message(world_queue(&w), &second)), ST_RANGE);
    commit();
    ck_assert(!is_delayed(&first) && is_delayed(&second));
}
END_TEST

START_TEST(a_promotion_finds_the_exact_space_while_the_delay_timer_waits_for_its_turn)
{
    set_setting(&w, SETTING_ON_OVERFLOW, ON_OVERFLOW_DROP_HEAD);
    set_setting(&w, SETTING_MAX_LENGTH, 2);
    (void)send_text(&w, "due", 5);
    struct uuid first = send_text(&w, "first", 600);
    struct uuid second = send_text(&w, "second", 600);
    w.b->work.limits[WORK_TIMERS].class_steps = 0;
    world_tick(&w, 6000);
    ck_assert_int_eq(broker_promote(w.b, queue_message(world_queue(&w), &first)), ST_OK);
    ck_assert_int_eq(broker_promote(w.b, queue_message(world_queue(&w), &second)), ST_RANGE);
    work_init(&w.b->work);
}
END_TEST

START_TEST(a_promotion_displaces_no_due_message_that_its_turn_could_not_count)
{
    set_setting(&w, SETTING_ON_OVERFLOW, ON_OVERFLOW_DROP_HEAD);
    set_setting(&w, SETTING_MAX_LENGTH, 1);
    (void)send_text(&w, "due", 5);
    struct uuid id = send_text(&w, "later", 600);
    w.b->work.limits[WORK_TIMERS].class_steps = w.b->work.limits[WORK_OTHER].turn_steps = 0;
    world_tick(&w, 6000);
    ck_assert_int_eq(broker_promote(w.b, queue_message(world_queue(&w), &id)), ST_RANGE);
    ck_assert_uint_eq(leader_queue_use(world_queue(&w))->delays.count, 2);
    work_init(&w.b->work);
}
END_TEST

START_TEST(a_promotion_by_id_is_independent_of_tasks)
{
    struct uuid first = send_text(&w, "first", 600);
    struct uuid second = send_text(&w, "second", 600);
    start_promotion(1);
    ck_assert_int_eq(broker_promote(w.b, queue_message(world_queue(&w), &first)), ST_OK);
    commit();
    ck_assert_int_eq(broker_promote(w.b, queue_message(world_queue(&w), &second)), ST_OK);
    world_stop(&w); /* Rolls the second promotion back. */
    world_lead(&w);
    ck_assert(!is_delayed(&first) && is_delayed(&second));
    ck_assert_uint_eq(finish_promotion(), 1);
}
END_TEST

START_TEST(requeue_and_unseen_use_up_no_attempts)
{
    set_setting(&w, SETTING_MAX_DELIVERIES, 2);
    struct uuid id = deliver_one();
    for (int i = 0; i < 3; i++) {
        nack(&id, OUTCOME_INTERRUPTED);
        nack(&id, OUTCOME_UNSEEN);
    }
    ck_assert_uint_eq(message(&id)->deliveries, 4);
    retry_after(&id, 1);
    nack(&id, OUTCOME_RELEASE);
    ck_assert_int_eq(message(&id)->state, MESSAGE_DEAD);
}
END_TEST

START_TEST(the_limit_auto_counts_across_a_failover)
{
    set_setting(&w, SETTING_RETRY_DELAY_MAX_SECS, 1);
    struct uuid id = deliver_one();
    for (int i = 2; i < LIMIT_AUTO_FAILURES; i++)
        retry_after(&id, 1);
    nack(&id, OUTCOME_RELEASE);
    world_fail_over(&w);
    subscribe(&w, WORKER);
    world_tick(&w, 2000);
    commit();
    nack(&id, OUTCOME_RELEASE);
    ck_assert_int_eq(message(&id)->state, MESSAGE_DEAD);
    ck_assert_int_eq(message(&id)->dead_reason, DEAD_ATTEMPTS);
}
END_TEST

START_TEST(a_full_or_deleted_dead_letter_queue_lifts_the_limit)
{
    struct record_settings_set set = {1, {{SETTING_MAX_MESSAGES, 1}}};
    struct slice name = slice_from_text("dead");
    uint64_t batch;
    create_queue(&w, "dead");
    const struct queue *dead = state_queue_by_name(w.state, name);
    ck_assert_int_eq(broker_set_settings(w.b, name, &set, &batch), ST_OK);
    set_setting(&w, SETTING_DEAD_LETTER_QUEUE, dead->number);
    set_setting(&w, SETTING_RETRY_DELAY_MAX_SECS, 1);
    set_setting(&w, SETTING_MAX_DELIVERIES, 2);
    set_setting(&w, SETTING_EXHAUST_ON, EXHAUST_ON_DELIVERY);
    struct uuid id = deliver_one();
    retry_after(&id, 1);
    nack(&id, OUTCOME_RELEASE);
    ck_assert_uint_eq(dead->counts.messages, 1);
    if (_i == 1)
        ck_assert_int_eq(broker_delete_queue(w.b, name, &batch), ST_OK);
    id = send_text(&w, "job", 0);
    commit();
    for (int i = 0; i <= LIMIT_AUTO_FAILURES; i++)
        retry_after(&id, 1);
}
END_TEST

static struct queue_live
live_counts(void)
{
    struct queue_live live;
    broker_queue_live(w.b, world_queue(&w), &live);
    return live;
}

START_TEST(paged_out_messages_are_retrying_and_keep_their_counts)
{
    struct uuid ids[40];
    fixture_end(&w);
    world_init_paging(
        &w, &(struct broker_options){.seed = 1, .resident_bytes = 2048, .segment_bytes = 1024});
    world_lead(&w);
    create_queue(&w, "demo");
    set_setting(&w, SETTING_RETRY_DELAY_MAX_SECS, 600); /* Without jitter, the order stays. */
    set_setting(&w, SETTING_RETRY_DELAY_SECS, 600);
    set_setting(&w, SETTING_MAX_DELIVERIES, 2);
    subscribe(&w, WORKER);
    for (int i = 0; i < 40; i++) {
        ids[i] = send_text(&w, "job", 0);
        nack(&ids[i], OUTCOME_RELEASE);
        send_text(&w, "later", 3600);
    }
    for (int i = 0; i < 20; i++) {
        world_tick(&w, 500);
        commit();
    }
    ck_assert_uint_gt(world_queue(&w)->counts.paged, 60);
    ck_assert_uint_eq(live_counts().retrying, 40);
    ck_assert_uint_eq(live_counts().columns[STATS_DELAYED], 80);
    world_tick(&w, 600000);
    for (int i = 0; i < 40; i++) {
        for (int step = 0; step < 10; step++) {
            world_tick(&w, 100);
            commit();
        }
        nack(&ids[i], OUTCOME_RELEASE);
    }
    ck_assert_uint_eq(world_queue(&w)->counts.dead, 40);
    ck_assert_uint_eq(live_counts().retrying, 0);
}
END_TEST

/* Sends three messages with one ordered key, and receives them in one reply. */
static void
receive_batch(struct api_receipt_handle ret_handles[3])
{
    set_setting(&w, SETTING_KEY_MODE, KEY_MODE_ORDERED);
    set_setting(&w, SETTING_MAX_DELIVERIES, 1);
    struct api_request *request = demo_request(API_SEND, 1, 3);
    for (int i = 0; i < 3; i++) {
        request->send[i].publish.body = world_body("job", "k");
        request->send[i].publish.fields.type = 1;
        request->send[i].publish.fields.key_size = 1;
    }
    rpc_free(&execute(&w, request)->rpc);
    request = execute(&w, demo_request(API_RECEIVE, 2, 3));
    ck_assert_uint_eq(request->message_count, 3);
    for (int i = 0; i < 3; i++)
        ret_handles[i] = request->messages[i].handle;
    rpc_free(&request->rpc);
}

/* Checks that only the first message has used up its attempt. */
static void
expect_first_dead(const struct api_receipt_handle handles[3])
{
    ck_assert_int_eq(message(&handles[0].id)->state, MESSAGE_DEAD);
    for (int i = 1; i < 3; i++) {
        ck_assert_int_eq(message(&handles[i].id)->state, MESSAGE_WAITING);
        ck_assert_uint_eq(message(&handles[i].id)->deliveries, 0);
    }
}

START_TEST(blocked_messages_keep_their_attempts_in_any_order_of_return)
{
    static const int orders[][3] = {{0, 1, 2}, {2, 1, 0}, {1, 0, 2}, {0, 2, 1}};
    struct api_receipt_handle handles[3];
    receive_batch(handles);
    for (int i = 0; i < 3; i++) {
        ck_assert_uint_eq(settle_by_handle(&w, API_EXTEND, &handles[orders[_i][i]], 0, 0), 0);
        world_fail_over(&w);
    }
    expect_first_dead(handles);
}
END_TEST

START_TEST(a_blocked_message_uses_its_attempt_when_it_fails_itself)
{
    struct api_receipt_handle handles[3];
    receive_batch(handles);
    world_tick(&w, 3600000);
    commit();
    expect_first_dead(handles);
    receive(&w);
    world_tick(&w, 10000);
    ck_assert_int_eq(message(&handles[1].id)->state, MESSAGE_DEAD);
}
END_TEST

static void
attach(uint16_t options)
{
    struct request *r = world_request(RPC_LOGIN, WORKER);
    r->login->role = ROLE_SUBSCRIBER;
    r->login->link = (struct link_fields){4, "demo", .key = KEY_ANONYMOUS, .options = options};
    world_send(&w, r);
    r = world_request(RPC_CAPACITY, WORKER);
    r->credit.limit = 1000;
    world_send(&w, r);
    commit();
}

static void
crash(void)
{
    struct signal *signal = world_signal(RPC_CLOSED, WORKER);
    signal->frames_sent = 1000;
    broker_handle(w.b, &signal->rpc);
    commit();
}

static void
subscribe_with_library(void)
{
    struct request *r = world_login(&w, WORKER, ROLE_SUBSCRIBER);
    r->login->is_extended = r->login->has_capacity = true;
    r->login->capacity = 10;
    world_log_in(&w, r, true);
    commit();
}

/* The value CONSUMER_KIND_COUNT stands for a lease. */
static void
start_consumer(enum consumer_kind kind)
{
    if (kind == CONSUMER_WEBSOCKET_BASE)
        subscribe(&w, WORKER);
    else if (kind == CONSUMER_WEBSOCKET_EXTENDED)
        subscribe_with_library();
    else if (kind != CONSUMER_KIND_COUNT)
        attach(kind == CONSUMER_AMQP_RESTRICTED ? 0
               : kind == CONSUMER_AMQP_PLAIN    ? LINK_STANDARD_OUTCOMES
                                                : LINK_KEEPS_ORDER);
}

START_TEST(max_deliveries_means_the_same_for_every_consumer)
{
    static const uint64_t limits[] = {1, 5, 25, MAX_DELIVERIES_AUTO, SETTING_NO_LIMIT};
    enum consumer_kind kind = (enum consumer_kind)(_i / 5);
    uint64_t limit = limits[_i % 5];
    set_setting(&w, SETTING_MAX_DELIVERIES, limit);
    set_setting(&w, SETTING_RETRY_DELAY_MAX_SECS, 1);
    struct uuid id = send_text(&w, "job", 0);
    start_consumer(kind);
    unsigned failures = 0;
    for (; failures < 30 && message(&id)->state != MESSAGE_DEAD; failures++) {
        if (kind == CONSUMER_KIND_COUNT) {
            struct api_receipt_handle handle = receive(&w);
            ck_assert_uint_eq(settle_by_handle(&w, API_EXTEND, &handle, 0, 0), 0);
        } else {
            nack(&id, OUTCOME_RELEASE);
        }
        world_tick(&w, 1000);
        commit();
    }
    if (limit == MAX_DELIVERIES_AUTO) {
        bool is_limited = kind == CONSUMER_WEBSOCKET_BASE || kind == CONSUMER_WEBSOCKET_EXTENDED ||
                          kind == CONSUMER_AMQP_PLAIN;
        limit = is_limited ? 20 : SETTING_NO_LIMIT;
    }
    ck_assert_uint_eq(failures, limit < 30 ? limit : 30);
    ck_assert_uint_eq(world_queue(&w)->counts.dead, limit < 30);
}
END_TEST

START_TEST(restarts_of_a_library_use_up_no_attempts)
{
    set_setting(&w, SETTING_MAX_DELIVERIES, 2);
    struct uuid id = send_text(&w, "job", 0);
    for (int i = 0; i < 6; i++) {
        subscribe_with_library();
        if (i % 2 == 1)
            nack(&id, OUTCOME_INTERRUPTED);
        world_send(&w, world_request(RPC_LOGOUT, WORKER));
        commit();
        broker_handle(w.b, &world_signal(RPC_CLOSED, WORKER)->rpc);
        commit();
    }
    world_fail_over(&w);
    subscribe_with_library();
    retry_after(&id, 1);
    nack(&id, OUTCOME_RELEASE);
    ck_assert_int_eq(message(&id)->state, MESSAGE_DEAD);
}
END_TEST

/* Sends a job for each letter. The job "b" crashes its worker, and "v" has durability 0. */
static void
send_jobs(const char *letters, bool has_keys)
{
    for (size_t i = 0; letters[i] != '\0'; i++) {
        const char body[] = {letters[i], '\0'}, key[] = {has_keys ? (char)('a' + i) : '\0', '\0'};
        struct api_request *r = demo_request(API_SEND, 1, 1);
        struct publish_fields *p = &r->send[0].publish;
        fill_send(&r->send[0], "");
        blob_put(p->body);
        p->body = world_body(body, key);
        p->fields.key_size = has_keys;
        p->fields.durability = letters[i] != 'v';
        rpc_free(&execute(&w, r)->rpc);
    }
    ck_assert_uint_eq(world_queue(&w)->counts.messages, strlen(letters));
}

/* Runs a worker with this capacity until it meets a bad job. The next worker starts only after the
 * session has expired and all retry delays have ended. */
static void
work_until_crash(uint32_t capacity, bool fails_over)
{
    struct request *login = world_login(&w, WORKER, ROLE_SUBSCRIBER);
    login->login->has_capacity = true;
    login->login->capacity = capacity;
    world_log_in(&w, login, true);
    commit();
    const struct session *x =
        CONTAINER_OF(tree_first(&world_queue(&w)->session_order), struct session, in_session_order);
    for (;;) {
        const struct message *m = CONTAINER_OF(list_first(&x->unacked), struct message, in_unacked);
        if (memchr(m->body->data, 'b', m->fields.body_size) != NULL)
            break;
        nack(&m->id, OUTCOME_ACK);
    }
    broker_handle(w.b, &world_signal(RPC_CLOSED, WORKER)->rpc);
    commit();
    if (fails_over)
        world_fail_over(&w);
    for (int i = 0; i < 3; i++) {
        world_tick(&w, 60000);
        commit();
    }
}

static const struct {
    const char *jobs;
    uint32_t capacity, crashes_max;
    uint64_t retry_delay_secs;
    bool is_ordered, fails_over;
} crash_loops[] = {
    {"bggggggg", 8, .crashes_max = 2},
    {"bggggggg", 8, .crashes_max = 2, .fails_over = true},
    {"bggggggg", 8, .crashes_max = 2, .retry_delay_secs = 5},
    {"bggggggg", 8, .crashes_max = 2, .is_ordered = true},
    {"bvgvgvgv", 8, .crashes_max = 2},
    {"bbgbgbbg", 8, .crashes_max = 6},
    {"bbgbgbbg", 8, .crashes_max = 6, .is_ordered = true},
    /* If the oldest message always returned last, these bad jobs would take turns forever. */
    {"bgb", 2, .crashes_max = 20},
    {"bgggggggb", 8, .crashes_max = 20},
    {"bggggbggggggggbgggggggg", 8, .crashes_max = 20},
    {"bggggbggggggggbgggggggg", 8, .crashes_max = 20, .is_ordered = true},
};

START_TEST(a_job_that_crashes_a_plain_worker_holds_back_no_other_job)
{
    uint64_t bad = 0;
    for (const char *job = crash_loops[_i].jobs; *job != '\0'; job++)
        bad += *job == 'b';
    set_setting(&w, SETTING_RETRY_DELAY_SECS, crash_loops[_i].retry_delay_secs);
    if (crash_loops[_i].is_ordered)
        set_setting(&w, SETTING_KEY_MODE, KEY_MODE_ORDERED);
    send_jobs(crash_loops[_i].jobs, crash_loops[_i].is_ordered);
    for (uint32_t i = 0; i < crash_loops[_i].crashes_max; i++)
        work_until_crash(crash_loops[_i].capacity, crash_loops[_i].fails_over);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, bad);
    ck_assert_uint_eq(world_queue(&w)->waiting.count, bad);
    ck_assert_uint_eq(world_queue(&w)->totals.failed, world_queue(&w)->totals.requeued);
}
END_TEST

START_TEST(the_attempts_of_a_dedicated_queue_outlast_five_minutes)
{
    struct news n;
    fixture_end(&w);
    news_begin(&n);
    ck_assert_uint_eq(news_publish(&n, "kind", "path", 10), 0);
    subscribe(&n.w, WORKER);
    const struct queue *q = news_queue(&n, "demo");
    for (uint64_t attempt = 0; attempt < 5; attempt++) {
        news_advance(&n, 1);
        ck_assert_uint_eq(q->counts.in_flight, 1);
        struct session *x =
            CONTAINER_OF(tree_first(&q->session_order), struct session, in_session_order);
        struct message *m = CONTAINER_OF(list_first(&x->unacked), struct message, in_unacked);
        struct request *r = world_request(RPC_SETTLE, WORKER);
        r->settle = (struct settle_fields){.id = m->id, .has_id = true, .outcome = OUTCOME_RELEASE};
        world_send(&n.w, r);
        world_tick(&n.w, (UINT64_C(20000) << attempt) - 1);
        ck_assert_uint_eq(q->counts.in_flight, 0);
        world_tick(&n.w, UINT64_C(5000) << attempt);
    }
    ck_assert_uint_eq(news_queue(&n, "demo.dlq")->counts.messages, 1);
    fixture_end(&n.w);
    fixture_begin(&w);
}
END_TEST

START_TEST(the_messages_of_a_link_share_their_jitter)
{
    struct uuid ids[2];
    attach(LINK_STANDARD_OUTCOMES);
    for (int i = 0; i < 2; i++) {
        ids[i] = send_text(&w, "job", 0);
        nack(&ids[i], OUTCOME_FAILED);
        nack(&ids[i], OUTCOME_FAILED);
    }
    ck_assert(is_delayed(&ids[0]));
    ck_assert_uint_eq(message(&ids[0])->ready_ms, message(&ids[1])->ready_ms);
}
END_TEST

START_TEST(a_plain_link_backs_off_after_one_immediate_retry)
{
    struct uuid id = send_text(&w, "job", 0);
    attach(LINK_STANDARD_OUTCOMES);
    nack(&id, OUTCOME_FAILED);
    for (uint64_t ms = 1000; ms <= 4000; ms *= 2) {
        nack(&id, OUTCOME_FAILED);
        world_tick(&w, ms - 1);
        ck_assert_int_eq(message(&id)->state, MESSAGE_WAITING);
        world_tick(&w, 1 + ms / 4);
    }
}
END_TEST

START_TEST(a_restricted_link_isolates_only_beyond_the_limit)
{
    set_setting(&w, SETTING_MAX_DELIVERIES, 5);
    send_many(&w, API_ENTRIES);
    for (int i = 0; i < 5; i++) {
        attach(0);
        ck_assert_uint_eq(world_queue(&w)->counts.in_flight, API_ENTRIES);
        crash();
    }
    ck_assert_uint_eq(world_queue(&w)->counts.dead, 0);
    attach(0);
    ck_assert_uint_eq(world_queue(&w)->counts.in_flight, 1);
    crash();
    ck_assert_uint_eq(world_queue(&w)->counts.dead, 1);
    attach(0);
    world_tick(&w, 2000);
    commit();
    ck_assert_uint_eq(world_queue(&w)->counts.in_flight, API_ENTRIES - 1);
}
END_TEST

START_TEST(a_plain_link_that_collects_a_batch_waits_only_briefly)
{
    send_many(&w, API_ENTRIES);
    for (int i = 0; i < 2; i++) {
        attach(LINK_STANDARD_OUTCOMES);
        crash();
    }
    attach(LINK_STANDARD_OUTCOMES);
    ck_assert_uint_eq(world_queue(&w)->counts.in_flight, 1);
    world_tick(&w, 2000);
    commit();
    ck_assert_uint_eq(world_queue(&w)->counts.in_flight, API_ENTRIES);
}
END_TEST

START_TEST(a_reinstated_lease_counts_as_one_delivery)
{
    struct uuid id = send_text(&w, "job", 0);
    receive(&w);
    world_tick(&w, 10000);
    struct api_receipt_handle handle = receive(&w);
    for (int i = 0; i < 4; i++) {
        if (i % 2 == 0) {
            struct api_request *release = demo_request(API_EXTEND, 1, 1);
            release->handles[0] = handle;
            api_release_leases(w.b, release);
        }
        world_tick(&w, 10000);
        commit();
        world_fail_over(&w);
        ck_assert_uint_eq(settle_by_handle(&w, API_EXTEND, &handle, 10, API_ACCEPTS_OVERDUE), 0);
        ck_assert_uint_eq(message(&id)->deliveries, 2);
    }
}
END_TEST

/* Sends a transaction that acks the message and publishes to the queue "demo". */
static void
ack_and_publish(const struct uuid *id)
{
    struct transaction *t = transaction_new();
    struct transaction_target target = {.name_size = 4, .name = "demo"};
    struct publish_fields publish = {.fields = message_fields_default()};
    struct publish_parts parts = {.body = slice_from_text("result")};
    struct settle_fields ack = {.id = *id, .has_id = true, .outcome = OUTCOME_ACK};
    ck_assert(publish_set_parts(&publish, &parts));
    ck_assert_uint_eq(transaction_add_send(t, &target, &publish), 0);
    ck_assert_uint_eq(transaction_add_settlement(t, 0, &ack), 0);
    t->credential.key = KEY_ANONYMOUS;
    world_send(&w, transaction_request_new(t, WORKER, slice_of(NULL, 0)));
    commit();
}

/* Returns the number of seconds until `count` messages are in flight. */
static unsigned
collect(unsigned count)
{
    unsigned secs = 0;
    for (; world_queue(&w)->counts.in_flight < count && secs < 1000; secs++) {
        world_tick(&w, 1000);
        commit();
    }
    return secs;
}

START_TEST(only_a_long_crash_loop_delays_a_transacted_consumer_for_long)
{
    struct uuid ids[5];
    set_setting(&w, SETTING_MAX_DELIVERIES, _i == 0 ? 0 : 5);
    for (int i = 0; i < 5; i++)
        ids[i] = send_text(&w, "job", 0);
    for (int crashes = 0; crashes <= 25; crashes++) {
        if (crashes > 0)
            crash();
        attach(_i == 2 ? 0 : LINK_STANDARD_OUTCOMES);
        unsigned secs = collect(5);
        if (crashes < 20)
            ck_assert_uint_le(secs, crashes < 10 ? 2 : 32);
        else /* The wait must outgrow slow jobs, which look like a batch. */
            ck_assert_uint_eq(secs, crashes < 25 ? 128 : 512);
    }
    struct transaction *t = transaction_new();
    for (int i = 0; i < 5; i++) {
        struct settle_fields ack = {.id = ids[i], .has_id = true, .outcome = OUTCOME_ACK};
        ck_assert_uint_eq(transaction_add_settlement(t, 0, &ack), 0);
    }
    t->credential.key = KEY_ANONYMOUS;
    world_send(&w, transaction_request_new(t, WORKER, slice_of(NULL, 0)));
    commit();
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 0);
}
END_TEST

START_TEST(a_full_target_uses_up_no_attempts)
{
    set_setting(&w, SETTING_MAX_DELIVERIES, 2);
    set_setting(&w, SETTING_MAX_MESSAGES, 1);
    struct uuid id = send_text(&w, "job", 0);
    attach(LINK_STANDARD_OUTCOMES);
    for (int i = 0; i < 8; i++) {
        ack_and_publish(&id);
        retry_after(&id, i < 5 ? 1u << i : 30);
    }
    nack(&id, OUTCOME_FAILED);
    nack(&id, OUTCOME_FAILED);
    ck_assert_int_eq(message(&id)->state, MESSAGE_DEAD);
    ck_assert_uint_eq(message(&id)->deliveries, 10);
}
END_TEST

static void
lose_consumer(uint64_t conn)
{
    broker_handle(w.b, &world_signal(RPC_CLOSED, conn)->rpc);
    world_tick(&w, UINT64_C(3600000)); /* The saved session expires. */
    commit();
}

START_TEST(a_suspect_keeps_its_last_attempt_if_its_consumer_is_lost_before_it_is_sent)
{
    set_setting(&w, SETTING_MAX_DELIVERIES, 2);
    struct uuid suspect = deliver_one();
    broker_handle(w.b, &world_signal(RPC_CLOSED, WORKER)->rpc);
    subscribe(&w, WORKER + 1);
    struct uuid slow = send_text(&w, "slow", 0);
    commit();
    ck_assert_ptr_ne(message(&suspect)->consumer, message(&slow)->consumer);
    consumer_of(message(&suspect)->consumer)->expires_at_once = true;
    sessions_expire(w.b, leader_queue_use(world_queue(&w)));
    dispatch(w.b, leader_queue_use(world_queue(&w)));
    commit();
    ck_assert(message(&suspect)->is_unseen);
    lose_consumer(WORKER + 1);
    ck_assert_int_eq(message(&suspect)->state, MESSAGE_WAITING);
    ck_assert_uint_eq(message(&suspect)->deliveries, 1);
}
END_TEST

Suite *
suite_retry(void)
{
    Suite *suite = suite_create("retry");
    TCase *tc = tcase_create("retry");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, the_backoff_starts_at_one_second_and_doubles_up_to_its_maximum);
    tcase_add_test(tc, the_backoff_starts_at_retry_delay_secs);
    tcase_add_test(tc, jitter_spreads_the_retries_of_messages_that_fail_together);
    tcase_add_test(tc, a_snooze_lasts_at_least_a_second_and_is_no_failure);
    tcase_add_test(tc, a_promotion_keeps_the_used_attempts);
    tcase_add_test(tc, a_promotion_ends_each_delay_once_across_a_failover);
    tcase_add_test(tc, a_promotion_by_id_displaces_nothing);
    tcase_add_test(tc, a_promotion_displaces_no_due_message_that_its_turn_could_not_count);
    tcase_add_test(tc, a_promotion_finds_the_exact_space_while_the_delay_timer_waits_for_its_turn);
    tcase_add_test(tc, a_promotion_by_id_is_independent_of_tasks);
    tcase_add_test(tc, requeue_and_unseen_use_up_no_attempts);
    tcase_add_test(tc, the_limit_auto_counts_across_a_failover);
    tcase_add_loop_test(tc, a_full_or_deleted_dead_letter_queue_lifts_the_limit, 0, 2);
    tcase_add_test(tc, paged_out_messages_are_retrying_and_keep_their_counts);
    tcase_add_loop_test(tc, blocked_messages_keep_their_attempts_in_any_order_of_return, 0, 4);
    tcase_add_test(tc, a_blocked_message_uses_its_attempt_when_it_fails_itself);
    tcase_add_loop_test(tc, max_deliveries_means_the_same_for_every_consumer, 0,
                        5 * (CONSUMER_KIND_COUNT + 1));
    tcase_add_test(tc, restarts_of_a_library_use_up_no_attempts);
    tcase_add_loop_test(tc, a_job_that_crashes_a_plain_worker_holds_back_no_other_job, 0,
                        sizeof crash_loops / sizeof *crash_loops);
    tcase_add_test(tc, the_attempts_of_a_dedicated_queue_outlast_five_minutes);
    tcase_add_test(tc, the_messages_of_a_link_share_their_jitter);
    tcase_add_test(tc, a_plain_link_backs_off_after_one_immediate_retry);
    tcase_add_test(tc, a_restricted_link_isolates_only_beyond_the_limit);
    tcase_add_test(tc, a_plain_link_that_collects_a_batch_waits_only_briefly);
    tcase_add_test(tc, a_reinstated_lease_counts_as_one_delivery);
    tcase_add_test(tc, a_full_target_uses_up_no_attempts);
    tcase_add_loop_test(tc, only_a_long_crash_loop_delays_a_transacted_consumer_for_long, 0, 3);
    tcase_add_test(tc, a_suspect_keeps_its_last_attempt_if_its_consumer_is_lost_before_it_is_sent);
    suite_add_tcase(suite, tc);
    return suite;
}
