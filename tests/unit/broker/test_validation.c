/* Tests that the broker rejects an admin operation whose record would not decode. */
#include "broker/lifecycle/access_keys.h"
#include "broker/lifecycle/topics.h"
#include "broker/operator/operate.h"
#include "broker/operator/task.h"
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/world.h"

static struct world w;
static uint64_t digest_before;
static uint64_t batch;

static void
setup(void)
{
    struct queue_spec spec;
    world_init(&w, 1);
    world_lead(&w);
    world_spec(&spec, "q");
    world_create(&w, &spec);
    world_commit(&w);
    digest_before = state_digest(w.state);
}

/* Checks that the test left the state unchanged and proposed nothing. */
static void
teardown(void)
{
    ck_assert_uint_eq(state_digest(w.state), digest_before);
    ck_assert_uint_eq(broker_open_bytes(w.b), 0);
    world_commit(&w);
    ck_assert_pstr_eq(world_check(&w), NULL);
    world_fini(&w);
}

START_TEST(an_access_key_with_an_expiry_but_no_old_secret_is_rejected)
{
    struct record_access key = {.id = slice_from_text("a"),
                                .secrets = {slice_from_text("new")},
                                .until_ms = WORLD_WALL_MS,
                                .rules = slice_from_text("*:admin")};
    ck_assert_int_eq(broker_set_access(w.b, &key, &batch), ST_CORRUPT);
}
END_TEST

START_TEST(a_login_with_an_expiry_out_of_range_is_rejected)
{
    struct record_login_set set = {.keep_until_ms = RECORD_TIME_LIMIT};
    ck_assert_int_eq(broker_set_login(w.b, slice_from_text("q"), &set, &batch, NULL), ST_CORRUPT);
}
END_TEST

START_TEST(an_unknown_setting_is_rejected)
{
    struct record_settings_set set = {1, {{SETTING_COUNT, 1}}};
    ck_assert_int_eq(broker_set_settings(w.b, slice_from_text("q"), &set, &batch), ST_CORRUPT);
}
END_TEST

START_TEST(a_queue_or_topic_with_an_overlong_username_is_rejected)
{
    struct queue_spec spec;
    world_spec(&spec, "other");
    spec.logins[ROLE_ADMIN].username_size = LIMIT_USERNAME_BYTES + 1;
    ck_assert_int_eq(broker_create_queue(w.b, &spec, &batch), ST_CORRUPT);
    ck_assert_uint_eq(broker_create_topic(w.b, &spec), FAILURE_INTERNAL);
}
END_TEST

START_TEST(a_task_with_a_time_out_of_range_is_rejected)
{
    struct task_spec spec = {.kind = TASK_REDRIVE, .before_ms = RECORD_TIME_LIMIT};
    ck_assert_uint_eq(
        broker_start_task(w.b, state_queue_by_name(w.state, slice_from_text("q")), &spec),
        FAILURE_INTERNAL);
}
END_TEST

Suite *
suite_validation(void)
{
    Suite *suite = suite_create("validation");
    TCase *tc = tcase_create("validation");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, an_access_key_with_an_expiry_but_no_old_secret_is_rejected);
    tcase_add_test(tc, a_login_with_an_expiry_out_of_range_is_rejected);
    tcase_add_test(tc, an_unknown_setting_is_rejected);
    tcase_add_test(tc, a_queue_or_topic_with_an_overlong_username_is_rejected);
    tcase_add_test(tc, a_task_with_a_time_out_of_range_is_rejected);
    suite_add_tcase(suite, tc);
    return suite;
}
