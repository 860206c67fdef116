/* Tests delivery-rate and key-delivery-rate. */
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/paging_helpers.h"
#include "tests/unit/broker/support/tenant_helpers.h"

#include "base/text/rate.h"
#include "broker/core/internal.h"

#include <stdio.h>

#define NO_PAGING (64u << 20)

static void
set_rate(enum setting_id id, const char *text)
{
    uint64_t rate;
    ck_assert_int_eq(setting_parse(id, slice_from_text(text), &rate), ST_OK);
    struct quantity_text formatted = rate_format(rate);
    ck_assert_str_eq(formatted.text, text);
    set_setting(&w, id, rate);
}

static void
check_world(void)
{
    world_commit(&w);
    ck_assert_pstr_eq(world_check(&w), NULL);
}

static bool
is_rate_limited(void)
{
    struct queue_live live;
    broker_queue_live(w.b, demo(), &live);
    return live.rate_limited_until_ms != 0;
}

START_TEST(invalid_rates_are_rejected)
{
    const char *const texts[] = {"10",      "/s",    "0/s",  "-1/s",      "1.5/s",
                                 "10/x",    "10/",   "1/10", "1/0s",      "1/367d",
                                 "1/500ms", "1/s/s", "1/ss", "1000001/h", "1s/s"};
    uint64_t rate;
    begin(BUDGET, SEGMENT, KEY_MODE_NONE);
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        ck_assert_msg(!rate_parse(slice_from_text(texts[i]), &rate), "%s", texts[i]);
    set_rate(SETTING_DELIVERY_RATE, "1000000/h");
}
END_TEST

START_TEST(a_rate_can_have_any_period)
{
    static const struct {
        const char *text;
        uint64_t count;
        uint64_t period_secs;
    } rows[] = {{"500/d", 500, 86400},
                {"1/10m", 1, 600},
                {"3/90s", 3, 90},
                {"1000000/s", 1000000, 1},
                {"1000000/366d", 1000000, RATE_PERIOD_MAX_SECS}};
    begin(BUDGET, SEGMENT, KEY_MODE_NONE);
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        set_rate(SETTING_DELIVERY_RATE, rows[i].text);
        uint64_t rate = demo()->settings[SETTING_DELIVERY_RATE];
        ck_assert_uint_eq(rate_count(rate), rows[i].count);
        ck_assert_uint_eq(rate_period_ms(rate), 1000 * rows[i].period_secs);
        check_world();
    }
}
END_TEST

START_TEST(short_polls_get_evenly_spaced_messages_from_a_backlog_on_disk)
{
    begin(TINY_BUDGET, TINY_SEGMENT, KEY_MODE_NONE);
    publish_many((struct publication){0, .key = "a"}, 100);
    ck_assert_uint_gt(demo()->counts.paged, 0);
    set_rate(_i == 0 ? SETTING_DELIVERY_RATE : SETTING_KEY_DELIVERY_RATE, "10/s");
    ck_assert_uint_eq(consume(10).count, 1);
    for (uint32_t i = 1; i < 40; i++) {
        struct received r = consume(10);
        ck_assert_uint_eq(r.count, 1);
        ck_assert_uint_eq(r.serials[0], i);
        ck_assert_uint_ge(r.waited_ms, 102);
        ck_assert_uint_le(r.waited_ms, 110);
    }
    ck_assert_uint_eq(demo()->totals.redelivered, 0);
}
END_TEST

START_TEST(an_unresponsive_consumer_takes_no_token_and_excuses_no_backlog)
{
    begin(BUDGET, SEGMENT, KEY_MODE_NONE);
    publish_many((struct publication){0}, 5);
    set_rate(SETTING_DELIVERY_RATE, "1/m");
    subscribe(&w, 7);
    ck_assert(is_rate_limited());
    struct signal *silent = world_signal(RPC_PROGRESS, 7);
    silent->is_unresponsive = true;
    broker_handle(w.b, &silent->rpc);
    run_for(130000, 1000);
    ck_assert(!is_rate_limited());
    ck_assert_uint_eq(demo()->totals.delivered, 1);
    broker_handle(w.b, &world_signal(RPC_PROGRESS, 7)->rpc);
    tick(1);
    ck_assert_uint_eq(demo()->totals.delivered, 2);
}
END_TEST

START_TEST(a_rate_above_the_resolution_of_timers_is_reached)
{
    begin(NO_PAGING, 0, KEY_MODE_NONE);
    publish_many((struct publication){0}, 2000);
    set_rate(SETTING_DELIVERY_RATE, "5000/s");
    for (uint64_t end_ms = w.now_ms + 200; w.now_ms < end_ms;)
        (void)consume(10);
    ck_assert_uint_ge(demo()->totals.delivered, 1000);
    ck_assert_uint_le(demo()->totals.delivered, 1250);
}
END_TEST

START_TEST(a_quiet_period_gives_one_burst_and_a_failover_only_to_keys)
{
    begin(BUDGET, SEGMENT, KEY_MODE_ORDERED);
    set_rate(_i == 0 ? SETTING_DELIVERY_RATE : SETTING_KEY_DELIVERY_RATE, "1/m");
    set_setting(&w, _i == 0 ? SETTING_DELIVERY_BURST : SETTING_KEY_DELIVERY_BURST, 3);
    publish_many((struct publication){0, .key = "a"}, 30);
    ck_assert_uint_eq(consume(10).count, 3);
    ck_assert_uint_eq(request_messages(&w, API_PEEK, 10).count, 10);
    run_for(59000, 1000);
    ck_assert_uint_eq(consume(10).count, 0);
    tick(1000);
    ck_assert_uint_eq(consume(10).count, 1);
    run_for(600000, 10000);
    ck_assert_ptr_null(leader_queue_use(demo())->throttle);
    ck_assert_uint_eq(consume(10).count, 3);
    for (unsigned i = 0; i < 2; i++) {
        fail_over();
        ck_assert_uint_eq(consume(10).count, _i == 0 ? 1 : 3);
        ck_assert_uint_eq(consume(10).count, 0);
    }
    fail_over();
    run_for(61000, 1000);
    ck_assert_uint_eq(consume(10).count, _i == 0 ? 2 : 3);
    run_for(600000, 10000);
    ck_assert_uint_eq(consume(10).count, 3);
}
END_TEST

START_TEST(long_periods_space_deliveries_and_allow_the_largest_burst)
{
    enum setting_id id = _i == 0 ? SETTING_DELIVERY_RATE : SETTING_KEY_DELIVERY_RATE;
    begin(BUDGET, SEGMENT, KEY_MODE_NONE);
    publish_many((struct publication){0, .key = "a"}, 30);
    set_rate(id, "500/d");
    ck_assert_uint_eq(consume(10).count, 1);
    run_for(172000, 1000);
    ck_assert_uint_eq(consume(10).count, 0);
    tick(1000);
    ck_assert_uint_eq(consume(10).count, 1);
    set_rate(id, "1/366d");
    run_for(86400000, 3600000);
    ck_assert_uint_eq(consume(10).count, 0);
    set_setting(&w, _i == 0 ? SETTING_DELIVERY_BURST : SETTING_KEY_DELIVERY_BURST, RATE_COUNT_MAX);
    run_for(120000, 1000);
    ck_assert_uint_eq(consume(10).count, 0);
    fail_over();
    ck_assert_uint_eq(consume(10).count, _i == 0 ? 1 : 10);
}
END_TEST

START_TEST(a_new_rate_applies_at_once_and_gives_no_extra_token)
{
    enum setting_id id = _i == 0 ? SETTING_DELIVERY_RATE : SETTING_KEY_DELIVERY_RATE;
    begin(BUDGET, SEGMENT, KEY_MODE_NONE);
    publish_many((struct publication){0, .key = "a"}, 5);
    set_rate(id, "1/h");
    subscribe(&w, 7);
    ck_assert_uint_eq(consume(10).count, 0);
    set_rate(id, "1/s");
    run_for(900, 100);
    ck_assert_uint_eq(demo()->counts.in_flight, 1);
    run_for(200, 100);
    ck_assert_uint_eq(demo()->counts.in_flight, 2);
    set_rate(id, "unlimited");
    ck_assert_uint_eq(demo()->counts.in_flight, 5);
    ck_assert(!is_rate_limited());
}
END_TEST

START_TEST(a_key_stays_limited_without_messages_and_messages_without_a_key_are_not)
{
    begin(BUDGET, SEGMENT, (enum key_mode)_i);
    set_rate(SETTING_KEY_DELIVERY_RATE, "1/h");
    publish(&w, (struct publication){0, .key = "a"});
    ck_assert_uint_eq(consume(10).count, 1);
    set_setting(&w, SETTING_KEY_MODE, (uint64_t)(_i + 1) % (KEY_MODE_AUTO + 1));
    run_for(600000, 10000);
    check_world();
    publish(&w, (struct publication){1, .key = "a"});
    publish_many((struct publication){.serial = 2}, 3);
    ck_assert_uint_eq(consume(10).count, 3);
}
END_TEST

/* With `none`, the key's backlog is in shared segments when the rate is set. */
START_TEST(a_limited_key_with_a_backlog_on_disk_delays_no_other)
{
    begin(BUDGET, SEGMENT, (enum key_mode)_i);
    publish_many((struct publication){0, .key = "noisy"}, 4000);
    set_rate(SETTING_KEY_DELIVERY_RATE, "1/m");
    publish(&w, (struct publication){9998, .key = "first"});
    ck_assert_uint_eq(consume(1).serials[0], 0);
    ck_assert_uint_eq(consume(1).serials[0], 9998);
    publish(&w, (struct publication){9999, .key = "second"});
    struct received r = consume(1);
    ck_assert_uint_eq(r.serials[0], 9999);
    ck_assert_uint_eq(r.waited_ms, 0);
    subscribe(&w, 7);
    run_for(61000, 100);
    ck_assert_uint_eq(demo()->counts.in_flight, 1);
    ck_assert_uint_gt(demo()->counts.paged, 3000);
    ck_assert_uint_le(demo()->totals.paged_out, 2 * 4000);
    ck_assert(!broker_queue_paging(demo()).is_at_look_ahead_limit);
}
END_TEST

START_TEST(a_key_rate_on_a_full_queue_keeps_the_order_and_can_be_rolled_back)
{
    begin(NO_PAGING, 0, KEY_MODE_NONE);
    publish_many((struct publication){0, .key = "a"}, 3000);
    publish(&w, (struct publication){3000, .key = "b"});
    set_rate(SETTING_KEY_DELIVERY_RATE, "1/h");
    broker_handle(w.b, &demo_request(API_RECEIVE, 2, 1)->rpc);
    world_stop(&w);
    world_lead(&w);
    check_world();
    ck_assert_uint_eq(demo()->settings[SETTING_KEY_MODE], KEY_MODE_NONE);
    set_rate(SETTING_KEY_DELIVERY_RATE, "1/h");
    publish(&w, (struct publication){3001, .key = "b"});
    check_world();
    ck_assert_uint_eq(consume(1).serials[0], 0);
    ck_assert_uint_eq(consume(1).serials[0], 3000);
    ck_assert_uint_eq(consume(1).count, 0);
}
END_TEST

START_TEST(the_buckets_of_keys_are_bounded_and_freed)
{
    char key[16];
    begin_with(&(struct broker_options){.resident_bytes = BUDGET, .messages_bytes = 2u << 20},
               KEY_MODE_NONE);
    set_rate(SETTING_KEY_DELIVERY_RATE, "1/m");
    const uint64_t *bytes = &w.state->accounts.sum.bytes[ACCOUNT_THROTTLES];
    uint32_t keys = 0;
    do {
        ck_assert_uint_le(*bytes, memory_pool_bytes(w.b, ACCOUNT_THROTTLES));
        (void)snprintf(key, sizeof key, "k%u", keys++);
        publish(&w, (struct publication){keys, .key = key});
    } while (consume(1).count == 1);
    ck_assert_uint_gt(keys, 300);
    ck_assert(!is_rate_limited());
    run_for(62000, 100);
    ck_assert_uint_eq(*bytes, 0);
    ck_assert_uint_eq(consume(1).count, 1);
    uint64_t batch;
    ck_assert_int_eq(broker_delete_queue(w.b, slice_from_text("demo"), &batch), ST_OK);
    ck_assert_uint_eq(*bytes, 0);
}
END_TEST

/* Returns true if a message with a new key is delivered at once. */
static bool
delivers_new_key(const char *queue, uint32_t serial)
{
    char key[16];
    (void)snprintf(key, sizeof key, "k%u", serial);
    publish(&w, (struct publication){serial, .queue = queue, .key = key});
    struct api_request *request = api_request_new(API_RECEIVE, 2, slice_from_text(queue), 1);
    bool is_delivered = await_reply(&w, request)->message_count == 1;
    rpc_free(&request->rpc);
    return is_delivered;
}

START_TEST(a_queue_with_too_many_keys_does_not_stall_another)
{
    const char *const names[] = {"noisy", "quiet"};
    begin_with(&(struct broker_options){.resident_bytes = BUDGET, .messages_bytes = 2u << 20},
               KEY_MODE_NONE);
    for (unsigned i = 0; i < 2; i++) {
        struct queue_spec spec;
        world_spec(&spec, names[i]);
        tenant_set_key(&w, names[i], QUOTA_UNLIMITED);
        tenant_act_as(&w, names[_i == 0 ? 0 : i]); /* One tenant owns both, or each owns one. */
        ck_assert(rate_parse(slice_from_text("10/h"), &spec.settings[SETTING_KEY_DELIVERY_RATE]));
        world_create(&w, &spec);
    }
    for (uint32_t i = 0; delivers_new_key("noisy", i); i++)
        ck_assert_uint_lt(i, 1000);
    for (uint32_t i = 0; i < 20; i++)
        ck_assert_msg(delivers_new_key("quiet", i), "key %u waits", i);
}
END_TEST

START_TEST(a_key_rate_can_be_set_with_messages_in_flight_delayed_and_on_disk)
{
    begin(TINY_BUDGET, TINY_SEGMENT, KEY_MODE_NONE);
    publish_many((struct publication){0, .key = "a"}, 40);
    publish_many((struct publication){40, .key = "b", .delay_secs = 1}, 20);
    struct received r = request_messages(&w, API_RECEIVE, 2);
    ck_assert_uint_eq(r.count, 2);
    set_rate(SETTING_KEY_DELIVERY_RATE, "50/s");
    check_world();
    if (_i == 1)
        fail_over();
    settle(&w, API_DELETE, r.handles[0]);
    settle(&w, API_EXTEND, r.handles[1]);
    subscribe(&w, 7);
    for (unsigned i = 0; i < 300; i++) {
        tick(10);
        (void)consume(1);
        check_world();
    }
    ck_assert_uint_eq(demo()->counts.messages, demo()->counts.in_flight);
}
END_TEST

START_TEST(a_rate_explains_a_backlog_only_while_consumers_wait_for_it)
{
    begin(BUDGET, SEGMENT, KEY_MODE_NONE);
    set_rate(_i == 0 ? SETTING_DELIVERY_RATE : SETTING_KEY_DELIVERY_RATE, "1/h");
    publish_many((struct publication){0, .key = "a"}, 5);
    ck_assert_uint_eq(consume(1).count, 1);
    ck_assert(!is_rate_limited());
    ck_assert_uint_eq(consume(1).count, 0);
    ck_assert(is_rate_limited());
    run_for(61000, 1000);
    ck_assert(!is_rate_limited());
    subscribe(&w, 7);
    run_for(200000, 1000);
    ck_assert(is_rate_limited());
}
END_TEST

Suite *
suite_throttle(void)
{
    Suite *s = suite_create("throttle");
    TCase *c = tcase_create("throttle");
    tcase_add_checked_fixture(c, NULL, teardown);
    tcase_add_test(c, invalid_rates_are_rejected);
    tcase_add_test(c, a_rate_can_have_any_period);
    tcase_add_loop_test(c, short_polls_get_evenly_spaced_messages_from_a_backlog_on_disk, 0, 2);
    tcase_add_test(c, a_rate_above_the_resolution_of_timers_is_reached);
    tcase_add_test(c, an_unresponsive_consumer_takes_no_token_and_excuses_no_backlog);
    tcase_add_loop_test(c, a_quiet_period_gives_one_burst_and_a_failover_only_to_keys, 0, 2);
    tcase_add_loop_test(c, long_periods_space_deliveries_and_allow_the_largest_burst, 0, 2);
    tcase_add_loop_test(c, a_new_rate_applies_at_once_and_gives_no_extra_token, 0, 2);
    tcase_add_loop_test(c, a_key_stays_limited_without_messages_and_messages_without_a_key_are_not,
                        0, KEY_MODE_AUTO + 1);
    tcase_add_loop_test(c, a_limited_key_with_a_backlog_on_disk_delays_no_other, 0,
                        KEY_MODE_AUTO + 1);
    tcase_add_test(c, a_key_rate_on_a_full_queue_keeps_the_order_and_can_be_rolled_back);
    tcase_add_test(c, the_buckets_of_keys_are_bounded_and_freed);
    tcase_add_loop_test(c, a_queue_with_too_many_keys_does_not_stall_another, 0, 2);
    tcase_add_loop_test(c, a_key_rate_can_be_set_with_messages_in_flight_delayed_and_on_disk, 0, 2);
    tcase_add_loop_test(c, a_rate_explains_a_backlog_only_while_consumers_wait_for_it, 0, 2);
    suite_add_tcase(s, c);
    return s;
}
