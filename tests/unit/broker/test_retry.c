/* Tests what happens to a message whose delivery fails: the back-off, max-retries, the nacks that do not count as retries, and the messages that it blocks. */
#include "tests/unit/broker/api_helpers.h"
#include "tests/unit/broker/suites.h"

#include "broker/internal.h"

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

/* Asks for a retry, and checks that the message is delivered again after exactly secs. */
static void
retry_after(const struct uuid *id, uint64_t secs)
{
    nack(id, OUTCOME_RELEASE);
    world_tick(&w, 1000 * secs - 1);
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
    set_setting(&w, SETTING_RETRY_DELAY_MAX_SECS, 3);
    struct uuid id = deliver_one();
    retry_after(&id, 1);
    retry_after(&id, 2);
    retry_after(&id, 3);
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

START_TEST(requeue_and_unseen_are_not_retries)
{
    set_setting(&w, SETTING_MAX_RETRIES, 2);
    struct uuid id = deliver_one();
    for (int i = 0; i < 3; i++) {
        nack(&id, OUTCOME_INTERRUPTED);
        nack(&id, OUTCOME_UNSEEN);
    }
    ck_assert_uint_eq(message(&id)->deliveries, 4);
    retry_after(&id, 1);
}
END_TEST

START_TEST(max_retries_counts_across_a_failover)
{
    set_setting(&w, SETTING_MAX_RETRIES, 2);
    struct uuid id = deliver_one();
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

START_TEST(max_deliveries_replaces_max_retries)
{
    set_setting(&w, SETTING_MAX_RETRIES, 1);
    set_setting(&w, SETTING_MAX_DELIVERIES, 2);
    struct uuid id = deliver_one();
    retry_after(&id, 1);
    nack(&id, OUTCOME_RELEASE);
    ck_assert_int_eq(message(&id)->state, MESSAGE_DEAD);
}
END_TEST

START_TEST(max_retries_does_not_apply_to_leases)
{
    set_setting(&w, SETTING_MAX_RETRIES, 1);
    struct uuid id = send_text(&w, "job", 0);
    for (int i = 0; i < 3; i++) {
        struct api_receipt_handle handle = receive(&w);
        ck_assert_uint_eq(settle_by_handle(&w, API_EXTEND, &handle, 0, 0), 0);
    }
    ck_assert_int_eq(message(&id)->state, MESSAGE_WAITING);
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
    world_init_paging(&w, &(struct broker_options){.seed = 1,
                                                   .resident_bytes = 2048,
                                                   .segment_bytes = 1024});
    world_lead(&w);
    create_queue(&w, "demo");
    set_setting(&w, SETTING_RETRY_DELAY_SECS, 600);
    set_setting(&w, SETTING_MAX_RETRIES, 2);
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
        ck_assert_uint_eq(
            settle_by_handle(&w, API_EXTEND, &handles[orders[_i][i]], 0, 0), 0);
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

Suite *
suite_retry(void)
{
    Suite *suite = suite_create("retry");
    TCase *tc = tcase_create("retry");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, the_backoff_starts_at_one_second_and_doubles_up_to_its_maximum);
    tcase_add_test(tc, the_backoff_starts_at_retry_delay_secs);
    tcase_add_test(tc, requeue_and_unseen_are_not_retries);
    tcase_add_test(tc, max_retries_counts_across_a_failover);
    tcase_add_test(tc, max_deliveries_replaces_max_retries);
    tcase_add_test(tc, max_retries_does_not_apply_to_leases);
    tcase_add_test(tc, paged_out_messages_are_retrying_and_keep_their_counts);
    tcase_add_loop_test(tc, blocked_messages_keep_their_attempts_in_any_order_of_return,
                        0, 4);
    tcase_add_test(tc, a_blocked_message_uses_its_attempt_when_it_fails_itself);
    suite_add_tcase(suite, tc);
    return suite;
}
