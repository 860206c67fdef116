/* Tests the quotas max-publish-rate and max-publish-bytes-rate. */
#include "broker/core/internal.h"
#include "broker/lifecycle/access_keys.h"
#include "broker/tenant/publish_rate.h"
#include "queue/tenant/access.h"
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/api_helpers.h"

#include <string.h>

#define RATE_ERROR  FAILURE_QUOTA_PUBLISH_RATE
#define BYTES_ERROR FAILURE_QUOTA_PUBLISH_BYTES_RATE

static struct world world;
static struct world *const w = &world;

static void
set_key(const char *id, enum quota_id quota, uint64_t value)
{
    uint64_t batch;
    struct record_access access = {
        .id = slice_from_text(id),
        .secrets = {slice_from_text("0123456789012345678901234567890123456789")},
        .rules = slice_from_text("*:publish"),
    };
    quota_set(&access.quotas, quota, value);
    ck_assert_int_eq(broker_set_access(w->b, &access, &batch), ST_OK);
    world_commit(w);
}

static void
setup(void)
{
    fixture_begin(w);
    set_key("SHOP", QUOTA_PUBLISH_RATE, 10);
    set_key("OTHER", QUOTA_PUBLISH_RATE, QUOTA_AUTO);
}

static void
teardown(void)
{
    fixture_end(w);
}

static struct tenant *
tenant(const char *id)
{
    return tenant_find(w->state, slice_from_text(id));
}

/* Sends a batch of `count` messages of ten bytes with the deduplication id `dedup`, which may be
 * empty. Returns the error code of the request or of its first message. */
static unsigned
send_batch(const char *id, uint8_t count, const char *dedup)
{
    struct api_request *request = demo_request(API_SEND, 1, count);
    request->key = tenant(id)->key->fields.number;
    for (unsigned i = 0; i < count; i++) {
        fill_send(&request->send[i], "0123456789");
        set_send_dedup(&request->send[i], dedup);
    }
    ck_assert_ptr_nonnull(execute(w, request));
    unsigned code = request->code + request->results[0].code;
    rpc_free(&request->rpc);
    return code;
}

/* Sends single messages until one fails with `code`, and returns the number of earlier ones. */
static unsigned
count_until(unsigned code)
{
    unsigned count = 0;
    while (send_batch("SHOP", 1, "") != code)
        ck_assert_uint_lt(count++, 100);
    return count;
}

START_TEST(the_bucket_refills_at_the_rate_and_holds_one_second)
{
    ck_assert_uint_eq(count_until(RATE_ERROR), 10);
    ck_assert_uint_eq(send_batch("OTHER", 10, ""), 0);
    world_tick(w, 99);
    ck_assert_uint_eq(count_until(RATE_ERROR), 0);
    world_tick(w, 201);
    ck_assert_uint_eq(count_until(RATE_ERROR), 3);
    world_tick(w, 60000);
    ck_assert_uint_eq(count_until(RATE_ERROR), 10);
    ck_assert_uint_eq(world_queue(w)->counts.messages, 33);
    ck_assert_uint_eq(tenant_rejections(tenant("SHOP"))->rejected[QUOTA_PUBLISH_RATE], 4);
}
END_TEST

START_TEST(a_batch_that_exceeds_the_bucket_is_admitted_and_repaid)
{
    set_key("SHOP", QUOTA_PUBLISH_BYTES_RATE, 20);
    ck_assert_uint_eq(send_batch("SHOP", 10, ""), 0);
    world_tick(w, 4000);
    ck_assert_uint_eq(send_batch("SHOP", 10, ""), BYTES_ERROR);
    ck_assert_uint_eq(world_queue(w)->counts.messages, 10);
    world_tick(w, 50);
    ck_assert_uint_eq(count_until(BYTES_ERROR), 1);
}
END_TEST

START_TEST(a_duplicate_is_neither_charged_nor_rejected)
{
    for (unsigned i = 0; i < 5; i++)
        ck_assert_uint_eq(send_batch("SHOP", 1, "a"), 0);
    ck_assert_uint_eq(count_until(RATE_ERROR), 9);
    ck_assert_uint_eq(send_batch("SHOP", 1, "a"), 0);
    ck_assert_uint_eq(send_batch("SHOP", 1, "b"), RATE_ERROR);
    /* The id also has its effect under a default durability of 0. */
    set_setting(w, SETTING_DEFAULT_DURABILITY, 0);
    ck_assert_uint_eq(send_batch("SHOP", 1, "a"), 0);
    ck_assert_uint_eq(send_batch("SHOP", 1, "b"), RATE_ERROR);
    ck_assert_uint_eq(world_queue(w)->counts.messages, 10);
}
END_TEST

START_TEST(a_rejection_appends_no_log_entry)
{
    ck_assert_uint_eq(count_until(RATE_ERROR), 10);
    uint64_t index = w->index;
    ck_assert_uint_eq(send_batch("SHOP", 10, ""), RATE_ERROR);
    ck_assert_uint_eq(w->index, index);
}
END_TEST

START_TEST(a_publish_to_a_full_queue_is_charged)
{
    set_setting(w, SETTING_MAX_MESSAGES, 1);
    ck_assert_uint_eq(count_until(RATE_ERROR), 10);
    ck_assert_uint_eq(world_queue(w)->counts.messages, 1);
}
END_TEST

START_TEST(a_changed_quota_applies_immediately)
{
    ck_assert_uint_eq(count_until(RATE_ERROR), 10);
    set_key("SHOP", QUOTA_PUBLISH_RATE, 2);
    ck_assert_uint_eq(count_until(RATE_ERROR), 2);
    set_key("SHOP", QUOTA_PUBLISH_RATE, 0);
    world_tick(w, 5000);
    ck_assert_uint_eq(count_until(RATE_ERROR), 0);
    set_key("SHOP", QUOTA_PUBLISH_RATE, QUOTA_MAX);
    ck_assert_uint_eq(send_batch("SHOP", 10, ""), 0);
    world_tick(w, 5000); /* The refill exceeds 64 bits. */
    ck_assert_uint_eq(send_batch("SHOP", 10, ""), 0);
}
END_TEST

START_TEST(a_new_leader_enforces_the_quota)
{
    ck_assert_uint_eq(count_until(RATE_ERROR), 10);
    world_fail_over(w);
    ck_assert_uint_eq(count_until(RATE_ERROR), 10);
}
END_TEST

START_TEST(the_usage_is_the_rate_of_the_last_second)
{
    world_tick(w, 1000);
    ck_assert_uint_eq(count_until(RATE_ERROR), 10);
    ck_assert_uint_eq(send_batch("OTHER", 3, ""), 0);
    world_tick(w, 1000);
    ck_assert_uint_eq(tenant_usage(tenant("SHOP"), QUOTA_PUBLISH_RATE), 10);
    ck_assert_uint_eq(tenant_usage(tenant("OTHER"), QUOTA_PUBLISH_BYTES_RATE), 30);
    world_tick(w, 1000);
    ck_assert_uint_eq(tenant_usage(tenant("SHOP"), QUOTA_PUBLISH_RATE), 0);
}
END_TEST

START_TEST(an_overdraft_is_limited_and_reports_the_time_to_repay_it)
{
    struct tenant *t = tenant("SHOP");
    ck_assert_uint_eq(publish_rate_wait_ms(w->b, t), 0);
    ck_assert_uint_eq(count_until(RATE_ERROR), 10);
    ck_assert_uint_eq(publish_rate_admit(w->b, t, 4, 0, true), 0);
    ck_assert_uint_eq(publish_rate_wait_ms(w->b, t), 500);
    world_tick(w, 500);
    ck_assert_uint_eq(count_until(RATE_ERROR), 1);
    ck_assert_uint_eq(publish_rate_admit(w->b, t, 16383, 0, true), 0);
    ck_assert_uint_eq(publish_rate_admit(w->b, t, 1, 0, true), 0);
    ck_assert_uint_eq(publish_rate_admit(w->b, t, 1, 0, true), RATE_ERROR);
    ck_assert_uint_eq(publish_rate_wait_ms(w->b, t), 60000);
}
END_TEST

Suite *
suite_publish_rate(void)
{
    Suite *suite = suite_create("publish_rate");
    TCase *tc = tcase_create("buckets");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, the_bucket_refills_at_the_rate_and_holds_one_second);
    tcase_add_test(tc, a_batch_that_exceeds_the_bucket_is_admitted_and_repaid);
    tcase_add_test(tc, a_duplicate_is_neither_charged_nor_rejected);
    tcase_add_test(tc, a_rejection_appends_no_log_entry);
    tcase_add_test(tc, a_publish_to_a_full_queue_is_charged);
    tcase_add_test(tc, a_changed_quota_applies_immediately);
    tcase_add_test(tc, a_new_leader_enforces_the_quota);
    tcase_add_test(tc, the_usage_is_the_rate_of_the_last_second);
    tcase_add_test(tc, an_overdraft_is_limited_and_reports_the_time_to_repay_it);
    suite_add_tcase(suite, tc);
    return suite;
}
