/* Tests what happens to a message whose delivery fails: the back-off, max-retries, and the
 * nacks that do not count as retries. */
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
    suite_add_tcase(suite, tc);
    return suite;
}
