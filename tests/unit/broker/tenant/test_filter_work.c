/* Tests the limits on the work that filters cause on the leader. */
#include "filter/predicate.h"
#include "queue/topic/subscription.h"
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/news.h"

static struct news news;
static struct world *const w = &news.w;

/* Gives "demo" a policy that compares each element of the array "a" with 1 to 100. */
static void
setup(void)
{
    struct bytes policy = {0};
    news_begin(&news);
    bytes_put_text(&policy, "{\"a\":[1");
    for (unsigned i = 2; i <= 100; i++)
        bytes_printf(&policy, ",%u", i);
    bytes_put_text(&policy, "]}");
    struct subscription_options options = {
        .language = FILTER_SNS_BODY,
        .filter = slice_of(policy.data, policy.size),
    };
    ck_assert_uint_eq(broker_set_subscription(w->b, news_subscription(&news, "demo"), &options), 0);
    bytes_fini(&policy);
    world_tick(w, 1000);
}

static void
teardown(void)
{
    fixture_end(w);
}

/* Sends a body whose array has `first` and then `zeros` zeros, and returns the result code.
 * Each zero costs about 100 steps. */
static unsigned
send_array(const char *name, unsigned first, unsigned zeros)
{
    struct bytes body = {0};
    bytes_printf(&body, "{\\\"a\\\":[%u", first);
    for (unsigned i = 0; i < zeros; i++)
        bytes_put_text(&body, ",0");
    bytes_put(&body, "]}", 3);
    struct api_request *request = api_request_new(API_SEND, 1, slice_from_text(name), 1);
    fill_send(&request->send[0], (const char *)body.data);
    bytes_fini(&body);
    request = execute(w, request);
    unsigned code = request->code != 0 ? request->code : request->results[0].code;
    rpc_free(&request->rpc);
    return code;
}

START_TEST(a_message_that_exceeds_the_work_limit_is_rejected_and_reaches_no_queue)
{
    ck_assert_uint_eq(news_subscribe(&news, "all", (struct filter){"", ""}, 0), 0);
    ck_assert_uint_eq(send_array("news", 1, 60000), FAILURE_FILTER_WORK);
    ck_assert_uint_eq(news_queue(&news, "all")->counts.messages, 0);
    ck_assert_uint_eq(send_array("news", 1, 0), FAILURE_FILTER_RATE);
    world_tick(w, 10);
    ck_assert_uint_eq(send_array("news", 1, 0), 0);
    ck_assert_str_eq(news_consume(&news), "1");
}
END_TEST

START_TEST(expensive_publishes_are_paced_while_the_topic_has_filters)
{
    for (int i = 0; i < 3; i++)
        ck_assert_uint_eq(send_array("news", 0, 20000), 0);
    ck_assert_uint_eq(send_array("news", 0, 0), FAILURE_FILTER_RATE);
    ck_assert_uint_eq(news_set_filter(&news, (struct filter){"", ""}), 0);
    ck_assert_uint_eq(send_array("news", 0, 0), 0);
}
END_TEST

START_TEST(a_subscription_catches_up_at_the_pace_and_loses_nothing)
{
    broker_set_paused(w->b, news_subscription(&news, "demo"), true);
    for (unsigned i = 0; i < 8; i++)
        ck_assert_uint_eq(send_array("news", i % 2, 30000), 0);
    /* The filter cannot finish this message, which is therefore delivered. */
    ck_assert_uint_eq(send_array("news", 0, 60000), 0);
    broker_set_paused(w->b, news_subscription(&news, "demo"), false);
    /* The first 8 messages need 24 million steps, which is the work of 480 ms. */
    news_advance(&news, 4);
    ck_assert_uint_lt(news_queue(&news, "demo")->counts.messages, 4);
    news_advance(&news, 30);
    ck_assert(!news_subscription(&news, "demo")->fields.position.is_behind);
    ck_assert_str_eq(news_consume(&news), "2 4 6 8 9");
}
END_TEST

Suite *
suite_filter_work(void)
{
    Suite *suite = suite_create("filter_work");
    TCase *tc = tcase_create("limits");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, a_message_that_exceeds_the_work_limit_is_rejected_and_reaches_no_queue);
    tcase_add_test(tc, expensive_publishes_are_paced_while_the_topic_has_filters);
    tcase_add_test(tc, a_subscription_catches_up_at_the_pace_and_loses_nothing);
    suite_add_tcase(suite, tc);
    return suite;
}
