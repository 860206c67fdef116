/* Tests message-ttl-ms, the length limits and max-priority. Most tests run once with resident
 * messages and once with messages on disk. */
#include "tests/unit/broker/suites.h"

#include "broker/backlog/delay.h"
#include "broker/consumer/client.h"
#include "broker/core/changes.h"
#include "broker/core/internal.h"
#include "broker/delivery/trim.h"
#include "broker/lifecycle/declare.h"
#include "broker/lifecycle/exchanges.h"
#include "queue/forward_fields.h"
#include "queue/message/ledger.h"
#include "queue/message/outcomes.h"
#include "tests/unit/broker/support/declare_helpers.h"
#include "tests/unit/broker/support/paging_helpers.h"
#include "tests/unit/broker/support/routed_requests.h"
#include "tests/unit/broker/support/segment_helpers.h"

#define COUNT 60

static void
start(int is_paged, enum setting_id id, uint64_t value)
{
    begin(is_paged ? TINY_BUDGET : BUDGET, is_paged ? TINY_SEGMENT : SEGMENT, KEY_MODE_NONE);
    set_setting(&w, SETTING_ON_OVERFLOW, ON_OVERFLOW_DROP_HEAD);
    set_setting(&w, id, value);
}

/* The exchange does not exist, so the dead letters stay in the queue. */
static void
enable_forwarding(void)
{
    broker_metadata_set_attribute(w.b, demo(), METADATA_FORWARD_EXCHANGE,
                                  slice_from_text("missing"));
    keep_unroutable("demo");
}

static void
publish_expiring(uint64_t ttl_ms)
{
    struct api_request *request = demo_request(API_SEND, 1, 1);
    fill_send(&request->send[0], "999 ");
    message_fields_set_wait_ttl(&request->send[0].publish.fields, ttl_ms);
    ck_assert_uint_eq(await_reply(&w, request)->results[0].code, 0);
    rpc_free(&request->rpc);
}

static void
assert_dead_in_order(enum dead_reason reason, unsigned count)
{
    struct outcome_walk walk = {.queue = demo()};
    struct message_outcome later;
    struct message_outcome o;
    ck_assert_uint_eq(demo()->counts.dead_for[reason], count);
    ck_assert(outcomes_next(&walk, &later));
    for (; outcomes_next(&walk, &o); later = o)
        ck_assert_int_lt(uuid_compare(&o.id, &later.id), 0);
}

START_TEST(messages_expire_on_time_and_in_order_after_a_failover)
{
    bool is_own = (_i & 2) != 0;
    bool forwards = (_i & 4) != 0;
    start(_i & 1, SETTING_MESSAGE_TTL_MS, is_own ? 70000 : 60000);
    if (forwards)
        enable_forwarding();
    uint64_t end_ms = w.b->clock.time_ms + 60000;
    for (unsigned i = 0; i < COUNT; i++)
        publish_expiring(is_own ? 60000 : WAIT_TTL_MAX_MS);
    run_for(10, 1);
    ck_assert_int_eq(demo()->counts.paged > 0, _i & 1);
    fail_over();
    run_for(50000, 500);
    tick(end_ms - w.b->clock.time_ms - 1);
    ck_assert_uint_eq(demo()->counts.messages - demo()->counts.dead, COUNT);
    run_for(100, 1);
    ck_assert_uint_eq(demo()->counts.messages, forwards ? COUNT : 0);
    if (forwards)
        assert_dead_in_order(DEAD_EXPIRED, COUNT);
}
END_TEST

START_TEST(a_low_priority_expires_behind_a_high_one)
{
    start(_i, SETTING_MESSAGE_TTL_MS, 1000);
    enable_forwarding();
    publish_many((struct publication){.priority = 9}, COUNT);
    tick(500);
    publish_many((struct publication){.serial = 100, .priority = 1}, COUNT);
    run_for(600, 1);
    assert_dead_in_order(DEAD_EXPIRED, COUNT);
    consume_in_order(100, COUNT);
}
END_TEST

/* Bit 1 of the iteration gives each message a time to live of its own. */
START_TEST(a_time_to_live_ends_on_time_during_a_retry_delay)
{
    start(_i & 1, SETTING_MESSAGE_TTL_MS, _i & 2 ? SETTING_NO_LIMIT : 60000);
    subscribe(&w, 9);
    enable_forwarding();
    for (unsigned i = 0; i < COUNT; i++) {
        tick(i == COUNT / 2 ? 20000 : 1);
        publish_expiring(_i & 2 ? 60000 : WAIT_TTL_MAX_MS);
        struct request *r = world_request(RPC_SETTLE, 9);
        r->settle = (struct settle_fields){.id = scan_max_id(demo(), false),
                                           .has_id = true,
                                           .has_retry = true,
                                           .outcome = OUTCOME_RELEASE,
                                           .retry_ms = 600000};
        world_send(&w, r);
    }
    run_for(35000, 500);
    ck_assert_int_eq(demo()->counts.paged > 0, _i & 1);
    ck_assert_uint_eq(delays_count(w.b, leader_queue_use(demo())), COUNT);
    run_for(10000, 20);
    ck_assert_uint_eq(demo()->counts.dead, COUNT / 2);
    uint64_t read_bytes = w.read_bytes;
    run_for(10000, 20);
    ck_assert_uint_eq(w.read_bytes, read_bytes);
    run_for(10000, 20);
    ck_assert_uint_eq(demo()->counts.dead, COUNT);
}
END_TEST

START_TEST(delayed_messages_of_an_ordered_queue_do_not_postpone_the_expiry_of_later_ones)
{
    begin(_i ? TINY_BUDGET : BUDGET, _i ? TINY_SEGMENT : SEGMENT, KEY_MODE_ORDERED);
    set_setting(&w, SETTING_MESSAGE_TTL_MS, 5000);
    set_setting(&w, SETTING_DELAY_SECS, 600);
    enable_forwarding();
    publish_many((struct publication){.key = "a", .delay_secs = 600}, _i == 2 ? COUNT : 2);
    publish_many((struct publication){.key = "a"}, COUNT);
    run_for(6000, 20);
    ck_assert_uint_eq(demo()->counts.dead, COUNT);
}
END_TEST

START_TEST(a_message_in_flight_expires_when_it_is_requeued)
{
    start(false, SETTING_MESSAGE_TTL_MS, _i ? 100 : SETTING_NO_LIMIT);
    publish_expiring(_i ? 1000000 : 100);
    struct received r = request_messages(&w, API_RECEIVE, 1);
    run_for(45000, 1000);
    ck_assert_uint_eq(demo()->counts.in_flight, 1);
    settle(&w, API_EXTEND, r.handles[0]);
    ck_assert_uint_eq(consume(1).count, 0);
    ck_assert_uint_eq(ledger_removed(demo(), REMOVED_EXPIRED), 1);
}
END_TEST

START_TEST(with_a_limit_of_0_only_a_ready_consumer_gets_a_message)
{
    static const enum setting_id limits[] = {SETTING_MESSAGE_TTL_MS, SETTING_MAX_LENGTH,
                                             SETTING_MAX_LENGTH_BYTES};
    start(false, limits[_i], 0);
    publish(&w, (struct publication){0});
    ck_assert_uint_eq(demo()->counts.messages, 0);
    subscribe(&w, 9);
    publish(&w, (struct publication){.delay_secs = 1});
    run_for(1200, 300);
    ck_assert_uint_eq(demo()->counts.in_flight, 1);
    publish_many((struct publication){0}, 15);
    ck_assert_uint_eq(demo()->counts.in_flight, 10);
    ck_assert_uint_eq(demo()->counts.messages, 10);
}
END_TEST

START_TEST(an_expired_message_behind_the_head_is_not_delivered)
{
    start(false, SETTING_MESSAGE_TTL_MS, SETTING_NO_LIMIT);
    publish(&w, (struct publication){.serial = 1});
    publish_expiring(0);
    publish(&w, (struct publication){.serial = 2});
    consume_in_order(1, 2);
}
END_TEST

START_TEST(drop_head_keeps_the_newest_messages)
{
    bool is_bytes = (_i & 2) != 0;
    start(_i & 1, is_bytes ? SETTING_MAX_LENGTH_BYTES : SETTING_MAX_LENGTH,
          is_bytes ? COUNT * BODY_BYTES : COUNT);
    enable_forwarding();
    publish_many((struct publication){0}, COUNT);
    for (uint32_t i = 0; i < 30; i++)
        publish(&w, (struct publication){.serial = COUNT + i});
    ck_assert_int_eq(trim_is_pending(leader_queue_use(demo())), _i & 1);
    if (_i & 4) {
        fail_over();
    } else {
        struct api_request *request = await_reply(&w, demo_request(API_QUEUE_GET, 1, 0));
        ck_assert_uint_eq(request->info->waiting, COUNT);
        rpc_free(&request->rpc);
    }
    run_for(100, 1);
    consume_in_order(30, COUNT);
    assert_dead_in_order(DEAD_MAX_LENGTH, 30);
}
END_TEST

START_TEST(an_ordered_queue_drops_its_oldest_messages_whatever_their_priority)
{
    start(_i, SETTING_KEY_MODE, KEY_MODE_ORDERED);
    publish_many((struct publication){.key = "k"}, COUNT);
    set_setting(&w, SETTING_MAX_LENGTH, COUNT);
    publish_many((struct publication){.serial = COUNT, .key = "k", .priority = 1}, 30);
    run_for(100, 1);
    for (uint32_t i = 0; i < COUNT; i++)
        consume_in_order(30 + i, 1);
}
END_TEST

START_TEST(an_ordered_queue_does_not_visit_its_delayed_messages_to_drop_one)
{
    uint64_t steps[2];
    start(false, SETTING_KEY_MODE, KEY_MODE_ORDERED);
    set_setting(&w, SETTING_MAX_LENGTH, 1);
    for (unsigned i = 0; i < 2; i++) {
        publish_many((struct publication){.key = "late", .delay_secs = 600}, i == 0 ? 1 : 300);
        publish_many((struct publication){.key = "k"}, 2);
        uint64_t before = w.b->state->work_steps;
        publish(&w, (struct publication){.key = "k"});
        steps[i] = w.b->state->work_steps - before;
    }
    ck_assert_uint_eq(demo()->counts.messages - demo()->counts.paged, 302);
    ck_assert_uint_le(steps[1], steps[0]);
}
END_TEST

START_TEST(a_consumer_is_served_while_a_surplus_on_disk_is_trimmed)
{
    start(true, SETTING_MAX_LENGTH, 10 * COUNT);
    enable_forwarding();
    publish_many((struct publication){0}, 10 * COUNT);
    set_setting(&w, SETTING_MAX_LENGTH, 1);
    subscribe(&w, 9);
    for (unsigned i = 0; i < 100 && demo()->counts.in_flight < 10; i++) {
        ck_assert_uint_eq(demo()->counts.dead, 0);
        tick(1);
    }
    ck_assert_uint_eq(demo()->counts.in_flight, 10);
    run_for(2000, 1);
    ck_assert_uint_eq(demo()->counts.dead, 10 * COUNT - 11);
}
END_TEST

START_TEST(a_surplus_on_disk_is_dropped_without_reading_it)
{
    start(true, SETTING_KEY_MODE, _i ? KEY_MODE_ORDERED : KEY_MODE_NONE);
    publish_many((struct publication){0}, 10 * COUNT);
    run_for(10, 1);
    set_setting(&w, SETTING_MAX_LENGTH, COUNT);
    run_for(1000, 1);
    ck_assert_uint_eq(ledger_removed(demo(), REMOVED_OVERFLOWED), 9 * COUNT);
    ck_assert_uint_lt(demo()->totals.paged_in, 2 * COUNT);
    consume_in_order(9 * COUNT, COUNT);
}
END_TEST

/* A dead letter could neither be forwarded nor paged out, so it would stay in the reserve. */
START_TEST(on_a_full_disk_only_a_queue_that_deletes_its_surplus_uses_the_reserve)
{
    bool forwards = _i;
    start(false, SETTING_MAX_LENGTH, 10 * COUNT);
    set_setting(&w, SETTING_MAX_DELIVERIES, 1);
    publish_many((struct publication){0}, 2 * COUNT + 1);
    struct received r = request_messages(&w, API_RECEIVE, 1);
    segments_page_out(&w, demo(), 2 * COUNT, NULL);
    w.b->memory.budget_bytes = 1u << 20;
    w.b->presettled_bytes = w.b->memory.budget_bytes / 16 * 15;
    if (forwards)
        enable_forwarding();
    else
        settle(&w, API_EXTEND, r.handles[0]);
    ck_assert_uint_eq(demo()->dead.count, !forwards);
    broker_set_disk_space(w.b, false);
    set_setting(&w, SETTING_MAX_LENGTH, COUNT);
    run_for(2000, 1);
    ck_assert_uint_eq(demo()->totals.paged_in, forwards ? 0 : COUNT);
    w.b->presettled_bytes = 0;
    broker_set_disk_space(w.b, true);
    run_for(2000, 1);
    ck_assert_uint_eq(demo()->counts.dead_for[DEAD_MAX_LENGTH], forwards ? COUNT : 0);
}
END_TEST

/* Reports all deliveries to the connection as sent. */
static void
read_deliveries(uint64_t conn)
{
    world_commit(&w);
    (void)world_drain(&w);
    struct signal *progress = world_signal(RPC_PROGRESS, conn);
    progress->bytes_sent = client_find(w.b, progress->rpc.origin, conn)->charged;
    broker_handle(w.b, &progress->rpc);
}

/* Publishes a burst for a consumer with a prefetch of 10 that can send one message at a time. */
static void
congest_consumer(int variant)
{
    start(variant & 1, variant & 2 ? SETTING_MAX_LENGTH : SETTING_MESSAGE_TTL_MS, 0);
    set_setting(&w, SETTING_MAX_WRITE_QUEUE_BYTES,
                setting_info(SETTING_MAX_WRITE_QUEUE_BYTES)->min);
    subscribe(&w, 9);
    uint32_t size_bytes =
        (uint32_t)max_u64(demo()->settings[SETTING_MAX_WRITE_QUEUE_BYTES], BODY_BYTES);
    publish_many((struct publication){.size_bytes = size_bytes}, 15);
    ck_assert_uint_eq(demo()->counts.in_flight, 1);
}

START_TEST(a_message_stays_for_a_reading_consumer_with_prefetch_left)
{
    congest_consumer(_i);
    for (unsigned i = 1; i < 10; i++) {
        run_for(2000, 100);
        ck_assert_uint_eq(demo()->counts.messages, 15);
        read_deliveries(9);
    }
    run_for(200, 1);
    ck_assert_uint_eq(demo()->counts.in_flight, 10);
    ck_assert_uint_eq(demo()->counts.messages, 10);
}
END_TEST

START_TEST(no_message_stays_for_a_consumer_that_has_stopped_reading)
{
    congest_consumer(_i);
    run_for(6000, 20);
    ck_assert_uint_eq(demo()->counts.messages, 1);
}
END_TEST

/* Cluster time gains 2 ms during the hold, so the snoozed message is ready before the hold ends. */
START_TEST(the_end_of_a_hold_drops_no_message_if_cluster_time_is_ahead)
{
    start(0, SETTING_MAX_LENGTH, 2);
    ck_assert_int_eq(broker_raise_format_version(w.b, 2, &(uint64_t){0}), ST_OK);
    subscribe(&w, 9);
    publish_many((struct publication){}, 1);
    struct request *r = world_request(RPC_SETTLE, 9);
    r->settle = (struct settle_fields){.id = scan_max_id(demo(), false),
                                       .has_id = true,
                                       .has_retry = true,
                                       .holds_queue = true,
                                       .outcome = OUTCOME_SNOOZE,
                                       .retry_ms = 1000};
    world_send(&w, r);
    publish_many((struct publication){.serial = 1}, 2);
    broker_tick(w.b, w.now_ms, broker_cluster_time_ms(w.b) + 2);
    ck_assert_uint_eq(demo()->counts.in_flight, 0);
    run_for(1100, 1);
    ck_assert_uint_eq(demo()->counts.in_flight, 3);
}
END_TEST

START_TEST(no_message_stays_for_a_consumer_while_memory_is_short)
{
    congest_consumer(2 * _i);
    w.b->memory.has_pressure = true;
    run_for(100, 1);
    ck_assert_uint_eq(demo()->counts.messages, 1);
}
END_TEST

START_TEST(a_purge_leaves_a_surplus_on_disk_to_be_forwarded)
{
    start(true, SETTING_MAX_LENGTH, COUNT);
    enable_forwarding();
    publish_many((struct publication){0}, COUNT);
    set_setting(&w, SETTING_MAX_LENGTH, 10);
    rpc_free(&await_reply(&w, demo_request(API_PURGE, 1, 0))->rpc);
    ck_assert_uint_eq(demo()->counts.dead, COUNT - 10);
    ck_assert_uint_eq(demo()->counts.messages, COUNT - 10);
}
END_TEST

START_TEST(a_purge_on_a_full_disk_deletes_dead_letters_with_and_without_a_destination)
{
    const unsigned short_count = 3;
    struct binding_spec in = routed_binding("x", "demo", "#");
    struct binding_spec out = routed_binding("xdead", "target", "target");
    start(_i, SETTING_MESSAGE_TTL_MS, 1000);
    broker_metadata_set_attribute(w.b, demo(), METADATA_FORWARD_EXCHANGE, slice_from_text("xdead"));
    keep_unroutable("demo");
    declare(routed_exchange("xdead", "direct", NULL));
    declare(routed_queue("target", NULL, NULL));
    declare(routed_exchange("x", "fanout", NULL));
    ck_assert_uint_eq(exchange_bind(w.b, &in), 0);
    ck_assert_uint_eq(exchange_bind(w.b, &out), 0);
    publish_many((struct publication){.queue = "target"}, 16);
    for (unsigned i = 0; i < COUNT + short_count; i++) {
        struct transaction *t = routed_publish("x", i < COUNT ? "missing" : "target",
                                               slice_from_text("0 "), slice_of(NULL, 0));
        world_send(&w, transaction_request_new(t, 9, slice_of(NULL, 0)));
        run_for(i == COUNT - 1 ? 2000 : 1, 1);
        world_drain(&w);
    }
    broker_set_disk_space(w.b, false);
    run_for(2000, 10);
    ck_assert_uint_eq(demo()->counts.dead, COUNT + short_count);
    ck_assert_int_eq(demo()->counts.paged_dead > 0, _i);
    struct api_request *purge = demo_request(API_PURGE, 1, 0);
    purge->flags |= API_SPARES_IN_FLIGHT;
    ck_assert_uint_eq(await_reply(&w, purge)->ready_count, COUNT + short_count);
    rpc_free(&purge->rpc);
    broker_set_disk_space(w.b, true);
    run_for(1000, 10);
    ck_assert_uint_eq(state_queue_by_name(w.state, slice_from_text("target"))->counts.messages, 16);
}
END_TEST

START_TEST(a_length_limit_counts_only_ready_messages)
{
    start(_i & 1, _i & 2 ? SETTING_MAX_LENGTH_BYTES : SETTING_MAX_LENGTH,
          _i & 2 ? 2 * BODY_BYTES : 2);
    set_setting(&w, SETTING_ON_OVERFLOW, ON_OVERFLOW_REJECT);
    publish_many((struct publication){.serial = 100, .delay_secs = 5}, COUNT);
    publish_many((struct publication){0}, 2);
    ck_assert_uint_eq(try_publish(&w, (struct publication){0}), FAILURE_LENGTH_LIMIT);
    ck_assert_uint_eq(request_messages(&w, API_RECEIVE, 1).count, 1);
    publish(&w, (struct publication){0});
    set_setting(&w, SETTING_ON_OVERFLOW, ON_OVERFLOW_DROP_HEAD);
    run_for(4000, 100);
    ck_assert_uint_eq(demo()->counts.messages, COUNT + 3);
    run_for(2000, 10);
    ck_assert_uint_eq(ledger_removed(demo(), REMOVED_OVERFLOWED), COUNT);
    consume_in_order(100 + COUNT - 2, 2);
}
END_TEST

START_TEST(a_segment_counts_towards_a_length_limit_when_all_its_messages_are_due)
{
    start(false, SETTING_MAX_LENGTH, 2);
    publish_many((struct publication){.delay_secs = 5}, COUNT);
    publish(&w, (struct publication){.serial = COUNT, .delay_secs = 600});
    segments_page_out(&w, demo(), COUNT + 1, NULL);
    run_for(590000, 1000);
    ck_assert_uint_eq(demo()->counts.messages, COUNT + 1);
    run_for(20000, 100);
    ck_assert_uint_eq(demo()->counts.messages, 2);
}
END_TEST

static uint8_t
capped(unsigned rank, unsigned max_priority)
{
    struct message_fields f = message_fields_default();
    message_fields_set_rank(&f, (uint8_t)rank);
    return message_fields_level(&f, max_priority);
}

START_TEST(max_priority_caps_and_scales_the_priorities)
{
    start(false, SETTING_MAX_PRIORITY, 3);
    publish(&w, (struct publication){.serial = 3, .priority = 16});
    publish(&w, (struct publication){.serial = 4});
    publish(&w, (struct publication){.serial = 1, .priority = 7});
    publish(&w, (struct publication){.serial = 2, .priority = 1});
    fail_over();
    consume_in_order(1, 4);
    for (unsigned max = 0; max <= UINT8_MAX; max++) {
        unsigned steps = 0;
        for (unsigned rank = 1; rank <= max; rank++)
            steps += capped(rank, max) + 1 == capped(rank - 1, max);
        for (unsigned rank = 1; rank <= min_u64(max, 11); rank++)
            ck_assert_uint_lt(capped(rank, max), capped(rank - 1, max));
        ck_assert(steps == min_u64(max, 15) && capped(UINT8_MAX, max) == capped(max, max) &&
                  capped(max, max) >= 1 && capped(0, max) <= MESSAGE_PRIORITIES);
    }
    for (unsigned rank = 50; rank <= 200; rank += 50)
        ck_assert_uint_lt(capped(rank, UINT8_MAX), capped(rank - 50, UINT8_MAX));
}
END_TEST

START_TEST(a_level_does_not_depend_on_earlier_queues)
{
    const unsigned caps[] = {0, 3, 10, UINT8_MAX, MAX_PRIORITY_QUORUM, MAX_PRIORITY_NONE};
    const size_t count = sizeof caps / sizeof caps[0];
    for (unsigned i = 1; i <= MESSAGE_PRIORITIES + 1 + UINT8_MAX; i++) {
        struct message_fields published = message_fields_default();
        if (i <= MESSAGE_PRIORITIES)
            published.priority = (uint8_t)i;
        else
            message_fields_set_rank(&published, (uint8_t)(i - MESSAGE_PRIORITIES - 1));
        for (size_t pair = 0; pair < count * count; pair++) {
            struct message_fields f = published;
            message_fields_set_level(&f, message_fields_level(&f, caps[pair / count]));
            ck_assert(message_fields_are_valid(&f) &&
                      message_fields_level(&f, caps[pair % count]) ==
                          message_fields_level(&published, caps[pair % count]));
            message_fields_set_level(&f, published.priority); /* A rollback does this. */
            ck_assert(memcmp(&f, &published, sizeof f) == 0);
        }
    }
}
END_TEST

START_TEST(an_absent_priority_is_0_except_in_a_quorum_queue)
{
    const struct message_fields absent = message_fields_default();
    for (unsigned max = 0; max <= MAX_PRIORITY_NONE; max++)
        ck_assert_uint_eq(message_fields_level(&absent, max),
                          capped(max == MAX_PRIORITY_QUORUM ? 4 : 0, max));
}
END_TEST

/* Bit 1 of the iteration publishes the high priority first. */
START_TEST(a_quorum_queue_has_strict_priorities)
{
    const struct publication normal = {.serial = 100}, high = {.serial = 200, .priority = 7};
    start(_i & 1, SETTING_MAX_PRIORITY, MAX_PRIORITY_QUORUM);
    publish(&w, (struct publication){.serial = 1, .priority = 9});
    publish_many(_i & 2 ? high : normal, COUNT);
    publish_many(_i & 2 ? normal : high, COUNT);
    run_for(100, 10);
    ck_assert_int_eq(demo()->counts.paged > COUNT, _i & 1);
    consume_in_order(200, COUNT);
    consume_in_order(100, COUNT);
    consume_in_order(1, 1);
}
END_TEST

Suite *
suite_trim(void)
{
    Suite *s = suite_create("trim");
    TCase *c = tcase_create("trim");
    tcase_add_checked_fixture(c, NULL, teardown);
    tcase_add_loop_test(c, messages_expire_on_time_and_in_order_after_a_failover, 0, 8);
    tcase_add_loop_test(c, a_low_priority_expires_behind_a_high_one, 0, 2);
    tcase_add_loop_test(c, a_time_to_live_ends_on_time_during_a_retry_delay, 0, 4);
    tcase_add_loop_test(
        c, delayed_messages_of_an_ordered_queue_do_not_postpone_the_expiry_of_later_ones, 0, 3);
    tcase_add_loop_test(c, a_message_in_flight_expires_when_it_is_requeued, 0, 2);
    tcase_add_loop_test(c, with_a_limit_of_0_only_a_ready_consumer_gets_a_message, 0, 3);
    tcase_add_test(c, an_expired_message_behind_the_head_is_not_delivered);
    tcase_add_loop_test(c, drop_head_keeps_the_newest_messages, 0, 8);
    tcase_add_loop_test(c, a_length_limit_counts_only_ready_messages, 0, 4);
    tcase_add_test(c, a_segment_counts_towards_a_length_limit_when_all_its_messages_are_due);
    tcase_add_test(c, max_priority_caps_and_scales_the_priorities);
    tcase_add_loop_test(c, a_quorum_queue_has_strict_priorities, 0, 4);
    tcase_add_test(c, a_purge_leaves_a_surplus_on_disk_to_be_forwarded);
    tcase_add_loop_test(
        c, a_purge_on_a_full_disk_deletes_dead_letters_with_and_without_a_destination, 0, 2);
    tcase_add_loop_test(c, an_ordered_queue_drops_its_oldest_messages_whatever_their_priority, 0,
                        2);
    tcase_add_test(c, an_ordered_queue_does_not_visit_its_delayed_messages_to_drop_one);
    tcase_add_test(c, a_consumer_is_served_while_a_surplus_on_disk_is_trimmed);
    tcase_add_loop_test(c, a_surplus_on_disk_is_dropped_without_reading_it, 0, 2);
    tcase_add_loop_test(c, on_a_full_disk_only_a_queue_that_deletes_its_surplus_uses_the_reserve, 0,
                        2);
    tcase_add_loop_test(c, a_message_stays_for_a_reading_consumer_with_prefetch_left, 0, 4);
    tcase_add_loop_test(c, no_message_stays_for_a_consumer_that_has_stopped_reading, 0, 4);
    tcase_add_test(c, the_end_of_a_hold_drops_no_message_if_cluster_time_is_ahead);
    tcase_add_loop_test(c, no_message_stays_for_a_consumer_while_memory_is_short, 0, 2);
    suite_add_tcase(s, c);
    c = tcase_create("levels");
    tcase_add_test(c, a_level_does_not_depend_on_earlier_queues);
    tcase_add_test(c, an_absent_priority_is_0_except_in_a_quorum_queue);
    suite_add_tcase(s, c);
    return s;
}
