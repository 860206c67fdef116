/* Tests that busy, blocked and delayed message keys do not starve other keys of a backlog. */
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/paging_helpers.h"
#include "tests/unit/broker/support/segment_helpers.h"

#include "broker/backlog/delay.h"
#include "broker/backlog/page_records.h"
#include "broker/core/internal.h"
#include "broker/operator/task.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

START_TEST(a_blocked_or_busy_key_in_front_does_not_delay_a_new_key)
{
    begin(BUDGET, SEGMENT, _i == 0 ? KEY_MODE_ORDERED : KEY_MODE_FAIR);
    publish_many((struct publication){0, .key = "noisy"}, 4000);
    ck_assert_uint_gt(demo()->counts.paged, 3400);
    ck_assert_uint_eq(request_messages(&w, API_RECEIVE, 1).serials[0], 0);
    publish_many((struct publication){9999, .key = "new"}, 1);
    struct received r = consume(1);
    ck_assert_uint_eq(r.serials[0], 9999);
    ck_assert_uint_eq(r.waited_ms, 0);
}
END_TEST

/* Each message is large enough for key segments of its own. */
START_TEST(many_keys_do_not_use_up_the_segments_of_the_node)
{
    char key[16];
    begin(4u << 20, 0, KEY_MODE_ORDERED);
    w.state->backlog_segments += PAGER_SEGMENTS_MAX / 2;
    for (uint32_t i = 0; i < 120; i++) {
        (void)snprintf(key, sizeof key, "k%u", i);
        publish(&w, (struct publication){i, .key = key, .size_bytes = 64u << 10});
        tick(1);
    }
    w.state->backlog_segments -= PAGER_SEGMENTS_MAX / 2;
    ck_assert_uint_gt(demo()->counts.paged, 50);
    ck_assert_uint_lt(demo()->segments.count, 5);
}
END_TEST

/* The many small messages make the queue's average size much lower than that of the messages
 * in flight. */
START_TEST(large_unacknowledged_messages_leave_memory_for_other_queues)
{
    begin_with(&(struct broker_options){.seed = 1,
                                        .resident_bytes = BUDGET,
                                        .segment_bytes = SEGMENT,
                                        .messages_bytes = 2u << 20},
               KEY_MODE_NONE);
    create_queue(&w, "other");
    for (uint32_t i = 0; i < 100; i++)
        publish_many((struct publication){i, .size_bytes = 32u << 10}, 1);
    publish_many((struct publication){100, .size_bytes = 10}, 2000);
    while (request_messages(&w, API_RECEIVE, 1).count > 0)
        continue;
    ck_assert_uint_gt(demo()->counts.in_flight, 30);
    ck_assert_uint_eq(try_publish(&w, (struct publication){.queue = "other"}), 0);
}
END_TEST

/* Publishes `rounds` messages for each of `keys` keys, interleaved. */
static void
publish_interleaved(uint32_t keys, uint32_t rounds)
{
    char key[16];
    for (uint32_t i = 0; i < keys * rounds; i++) {
        (void)snprintf(key, sizeof key, "k%u", i % keys);
        publish(&w, (struct publication){i, .key = key});
        if (i % 50 == 0)
            tick(1);
    }
}

static void
block_keys(uint32_t keys)
{
    for (uint32_t i = 0; i < keys; i++)
        ck_assert_uint_eq(request_messages(&w, API_RECEIVE, 1).serials[0], i);
}

START_TEST(look_ahead_moves_blocked_keys_from_shared_to_key_segments)
{
    begin(BUDGET, SEGMENT, KEY_MODE_ORDERED);
    publish_interleaved(10, 500);
    publish_many((struct publication){9999, .key = "new"}, 1);
    ck_assert_ptr_nonnull(backlog_first_due(demo(), slice_of(NULL, 0), 0));
    block_keys(10);
    ck_assert_uint_eq(consume(1).serials[0], 9999);
    run_for(3000, 10);
    ck_assert_ptr_null(backlog_first_due(demo(), slice_of(NULL, 0), 0));
    ck_assert_uint_gt(demo()->counts.paged, 3000);
    ck_assert_uint_le(demo()->totals.paged_out, 2 * 5000);
    ck_assert(!broker_queue_paging(demo()).is_at_look_ahead_limit);
}
END_TEST

START_TEST(look_ahead_pauses_while_the_log_does_not_commit)
{
    begin(BUDGET, SEGMENT, KEY_MODE_ORDERED);
    publish_interleaved(10, 800);
    block_keys(10);
    subscribe(&w, 7);
    uint64_t paged_in = demo()->totals.paged_in;
    for (unsigned i = 0; i < 1000; i++)
        world_tick(&w, 1);
    ck_assert_uint_lt(demo()->totals.paged_in, paged_in + 2000);
    run_for(1000, 1);
    ck_assert_uint_gt(demo()->totals.paged_in, 6000);
}
END_TEST

START_TEST(look_ahead_stops_at_its_limit_and_reports_it)
{
    const uint64_t max_bytes = 2u << 20;
    begin_with(&(struct broker_options){.resident_bytes = BUDGET, .messages_bytes = max_bytes},
               KEY_MODE_ORDERED);
    publish_interleaved(100, 30);
    /* The blocked keys cannot get segments of their own. */
    w.state->backlog_segments += PAGER_SEGMENTS_MAX / 2;
    block_keys(100);
    ck_assert_uint_eq(consume(1).count, 0);
    ck_assert(broker_queue_paging(demo()).is_at_look_ahead_limit);
    ck_assert_uint_lt(queue_resident_bytes(demo()), max_bytes / 2);
    uint64_t paged_out = demo()->totals.paged_out;
    for (unsigned i = 0; i < 20; i++) {
        run_for(1000, 100);
        ck_assert_uint_eq(consume(1).count, 0);
    }
    w.state->backlog_segments -= PAGER_SEGMENTS_MAX / 2;
    ck_assert_uint_eq(demo()->totals.paged_out, paged_out);
}
END_TEST

START_TEST(a_short_poll_does_not_wait_for_a_page_out_that_is_turned_off)
{
    begin_with(&(struct broker_options){.resident_bytes = BUDGET, .messages_bytes = 2u << 20},
               KEY_MODE_ORDERED);
    publish_interleaved(10, 300);
    w.b->pager.limits.budget_bytes = 0;
    block_keys(10);
    struct received received = consume(1);
    ck_assert_uint_eq(received.count, 0);
    ck_assert(broker_queue_paging(demo()).is_at_look_ahead_limit);
    ck_assert_uint_lt(received.waited_ms, 500);
}
END_TEST

START_TEST(a_page_in_step_is_charged_for_its_search_for_blocked_messages)
{
    begin_with(&(struct broker_options){.resident_bytes = BUDGET, .messages_bytes = 2u << 20},
               KEY_MODE_ORDERED);
    publish_interleaved(10, 300);
    block_keys(10);
    w.b->pager.limits.budget_bytes = 0;
    subscribe(&w, 7);
    run_for(1000, 1);
    uint64_t steps[2];
    for (unsigned i = 0; i < 2; i++) {
        w.b->pager.limits.budget_bytes = i * BUDGET;
        work_start(w.b, WORK_TIMERS, "page-in");
        page_in_step(w.b, leader_queue_use(demo()));
        steps[i] = work_turn_steps(w.b);
    }
    ck_assert(leader_queue_use(demo())->pager.needs_room);
    ck_assert_uint_gt(steps[1], steps[0]);
}
END_TEST

static void
publish_to_key(uint32_t index, struct publication p)
{
    char key[16];
    (void)snprintf(key, sizeof key, "k%u", index);
    p.key = key;
    publish(&w, p);
    if (p.serial % 10 == 0)
        tick(1);
}

static struct received
await_message(void)
{
    for (unsigned i = 0; i < 100; i++, tick(10)) {
        struct received r = request_messages(&w, API_RECEIVE, 1);
        if (r.count > 0)
            return r;
    }
    ck_abort_msg("no message arrived, and %u are left", (unsigned)demo()->counts.messages);
}

/* Consumes everything. Message i must belong to key i % keys, and must precede message i + keys. */
static void
drain_keys_in_order(uint32_t keys, uint32_t rounds)
{
    uint32_t *delivered = calloc(keys, sizeof *delivered);
    for (uint32_t i = 0; i < keys * rounds; i++) {
        struct received r = await_message();
        if (r.serials[0] / keys != delivered[r.serials[0] % keys]++)
            ck_abort_msg("message %u is out of order", r.serials[0]);
        settle(&w, API_DELETE, r.handles[0]);
    }
    free(delivered);
    ck_assert_uint_eq(demo()->counts.messages, 0);
}

static void
expire_lease(struct api_receipt_handle handle)
{
    struct api_request *request = demo_request(API_EXTEND, 3, 1);
    request->handles[0] = handle;
    request->handle_secs[0] = 1;
    rpc_free(&await_reply(&w, request)->rpc);
    tick(1001);
}

#define HEALTHY 999999

enum stuck_by { STUCK_BY_LEASE, STUCK_BY_BACKOFF, STUCK_BY_DELAY };

static const struct stuck_case {
    enum stuck_by by;
    uint32_t keys;
    uint32_t rounds;
    uint32_t size_bytes;
    uint32_t budget_bytes;
} stuck_cases[] = {
    {STUCK_BY_LEASE, 100, 30, 4000, BUDGET},
    {STUCK_BY_BACKOFF, 100, 30, 4000, BUDGET},
    {STUCK_BY_DELAY, 100, 30, 4000, BUDGET},
    {STUCK_BY_LEASE, 150, 40, 100, BUDGET},    /* No key reaches key_bytes. */
    {STUCK_BY_LEASE, 100, 30, 4000, 4u << 20}, /* The budget exceeds the look-ahead. */
    /* The first messages of the keys alone exceed the look-ahead. */
    {STUCK_BY_LEASE, 100, 4, 30000, BUDGET},
    {STUCK_BY_BACKOFF, 300, 3, 30000, BUDGET},
};

START_TEST(stuck_keys_do_not_starve_a_healthy_key)
{
    const struct stuck_case *c = &stuck_cases[_i];
    uint32_t count = c->keys * c->rounds;
    begin_with(
        &(struct broker_options){.resident_bytes = c->budget_bytes, .messages_bytes = 8u << 20},
        KEY_MODE_ORDERED);
    set_setting(&w, SETTING_RETRY_DELAY_SECS, 3600);
    for (uint32_t i = 0; i < count; i++) {
        bool is_delayed = c->by == STUCK_BY_DELAY && i < c->keys;
        publish_to_key(i % c->keys, (struct publication){i, .size_bytes = c->size_bytes,
                                                         .delay_secs = is_delayed ? 3600 : 0});
    }
    for (uint32_t i = 0; i < c->keys && c->by != STUCK_BY_DELAY; i++) {
        struct received r = await_message();
        ck_assert_uint_lt(r.serials[0], c->keys);
        if (c->by == STUCK_BY_BACKOFF)
            expire_lease(r.handles[0]);
    }
    for (unsigned leader = 0; leader < 2; leader++, fail_over()) {
        publish(&w, (struct publication){HEALTHY, .key = "healthy"});
        struct received r = await_message();
        ck_assert_uint_eq(r.serials[0], HEALTHY);
        settle(&w, API_DELETE, r.handles[0]);
    }
    uint64_t paged_in = 0;
    for (unsigned i = 0; i < 20; i++, run_for(500, 50)) {
        ck_assert_uint_eq(consume(1).count, 0);
        paged_in = i < 10 ? demo()->totals.paged_in : paged_in;
    }
    ck_assert_uint_eq(demo()->totals.paged_in, paged_in);
    for (unsigned i = 0; i < 2; i++, run_for(10, 1))
        tick(43200000);
    drain_keys_in_order(c->keys, c->rounds);
    ck_assert_uint_lt(demo()->totals.paged_in - paged_in, 2 * count);
}
END_TEST

/* The messages need twice the node's memory, and later ones are due first. */
START_TEST(delayed_messages_of_an_ordered_queue_hold_back_only_their_keys)
{
    const uint32_t count = 3000;
    const uint32_t keys = (const uint32_t[]){1, 30, count / 2, count}[_i];
    begin_with(&(struct broker_options){.resident_bytes = BUDGET, .messages_bytes = 2u << 20},
               KEY_MODE_ORDERED);
    for (uint32_t i = 0; i < count; i++)
        publish_to_key(i % keys, (struct publication){i, .delay_secs = 100 + count - i});
    fail_over();
    ck_assert_pstr_eq(world_check(&w), NULL);
    publish(&w, (struct publication){HEALTHY, .key = "healthy"});
    ck_assert_uint_eq(consume(1).serials[0], HEALTHY);
    ck_assert_uint_eq(consume(1).count, 0);
    ck_assert_uint_eq(demo()->totals.paged_in, 0);
    ck_assert_uint_le(queue_resident_bytes(demo()), BUDGET + 4096);
    ck_assert_uint_eq(delays_count(w.b, leader_queue_use(demo())), count);
    tick(4000000);
    drain_keys_in_order(keys, count / keys);
}
END_TEST

/* The delayed messages have no keys, and exceed the memory for look-ahead. */
START_TEST(the_delay_of_an_ordered_queue_holds_back_no_ready_message)
{
    const uint32_t count = 1000;
    begin_with(&(struct broker_options){.resident_bytes = BUDGET, .messages_bytes = 2u << 20},
               KEY_MODE_ORDERED);
    set_setting(&w, SETTING_DELAY_SECS, 3600);
    publish_many((struct publication){0, .size_bytes = 2000, .delay_secs = 3600}, count);
    publish(&w, (struct publication){HEALTHY, .delay_secs = 1});
    ck_assert_uint_eq(await_message().serials[0], HEALTHY);
    for (unsigned i = 0; i < 20; i++, run_for(500, 50))
        ck_assert_uint_eq(consume(1).count, 0);
    ck_assert_uint_le(demo()->totals.paged_in, count + 1);
    tick(3600000);
    /* Each message counts as a key of its own, and the order between keys is approximate. */
    for (uint32_t i = 0; i < count; i += 10)
        ck_assert_uint_eq(consume(10).count, 10);
}
END_TEST

/* Each message in a delay segment would need memory for a key table. */
START_TEST(large_keys_that_wait_for_the_queue_delay_move_to_key_segments)
{
    const uint32_t count = 3000, keys = (const uint32_t[]){5, 20}[_i];
    begin_with(&(struct broker_options){.resident_bytes = BUDGET, .messages_bytes = 2u << 20},
               KEY_MODE_ORDERED);
    set_setting(&w, SETTING_DELAY_SECS, 3600);
    for (uint32_t i = 0; i < count; i++)
        publish_to_key(i % keys, (struct publication){i, .delay_secs = 3600});
    publish(&w, (struct publication){HEALTHY, .delay_secs = 1});
    struct received r = await_message();
    ck_assert_uint_eq(r.serials[0], HEALTHY);
    settle(&w, API_DELETE, r.handles[0]);
    for (unsigned i = 0; i < 20; i++, run_for(500, 50))
        ck_assert_uint_eq(consume(1).count, 0);
    uint64_t listed = 0;
    const struct queue *q = demo();
    for (struct backlog_segment *g = backlog_after(q, 0); g != NULL; g = backlog_after(q, g->id))
        listed += g->key_table != NULL ? g->left.messages : 0;
    ck_assert_uint_lt(listed, count / 10);
    tick(3600000);
    drain_keys_in_order(keys, count / keys);
}
END_TEST

START_TEST(dropping_a_delay_segment_releases_its_keys)
{
    begin(TINY_BUDGET, SEGMENT, KEY_MODE_ORDERED);
    publish_many((struct publication){0, .key = "a", .delay_secs = 900, .size_bytes = 4000}, 1);
    publish_many((struct publication){1, .key = "a"}, 1);
    ck_assert_uint_eq(consume(1).count, 0);
    uint64_t id = backlog_first_due_delay(demo(), UINT64_MAX)->id;
    ck_assert_uint_eq(pager_drop_segments(w.b, leader_queue_use(demo()), &id, 1, REMOVED_LOST), 1);
    consume_in_order(1, 1);
}
END_TEST

/* The second run pages most messages out. */
START_TEST(a_fair_queue_has_no_index_before_its_first_key)
{
    begin(_i == 0 ? 64u << 20 : BUDGET, SEGMENT, KEY_MODE_FAIR);
    publish_many((struct publication){.serial = 0}, 1000);
    struct received early = request_messages(&w, API_RECEIVE, 1);
    ck_assert_ptr_null(demo()->keys);
    publish_many((struct publication){1000, .key = "noisy"}, 3000);
    ck_assert_int_eq(demo()->counts.paged > 0, _i);
    settle(&w, API_DELETE, early.handles[0]);
    consume_in_order(1, 999);
    ck_assert_uint_eq(request_messages(&w, API_RECEIVE, 1).serials[0], 1000);
    fail_over();
    publish_many((struct publication){.serial = 9000}, 2);
    publish_many((struct publication){9002, .key = "quiet"}, 1);
    for (uint32_t serial = 9000; serial <= 9002; serial++)
        ck_assert_uint_eq(request_messages(&w, API_RECEIVE, 1).serials[0], serial);
}
END_TEST

/* In the later runs, the windows of the large keys exceed the budget. The small key is then paged out
 * too. Its five messages need five rounds of three keys. */
START_TEST(keys_take_turns_while_their_backlogs_are_on_disk)
{
    const uint32_t size_bytes = _i < 2 ? 0 : 30000, count = _i < 2 ? 2000 : 60;
    begin(BUDGET, SEGMENT, _i % 2 == 0 ? KEY_MODE_FAIR : KEY_MODE_LIMIT);
    publish_many((struct publication){10000, .key = "one", .size_bytes = size_bytes}, count);
    publish_many((struct publication){20000, .key = "two", .size_bytes = size_bytes}, count);
    run_for(200, 1);
    ck_assert_uint_gt(demo()->counts.paged, count);
    fail_over();
    publish_many((struct publication){.key = "small"}, 5);
    unsigned served[3] = {0};
    for (unsigned i = 0; i < 45; i++) {
        served[consume(1).serials[0] / 10000]++;
        run_for(20, 1);
        ck_assert(i < 15 || served[0] == 5);
    }
    ck_assert_uint_ge(min_u64(served[1], served[2]), 18);
}
END_TEST

static const struct flood_case {
    enum key_mode mode; /* The mode during the flood. */
    uint32_t keys;
    uint32_t budget_bytes;
    uint32_t memory_bytes;
} flood_cases[] = {
    {KEY_MODE_NONE, 1, BUDGET, 0},
    {KEY_MODE_NONE, 4, BUDGET, 0},
    {KEY_MODE_NONE, 50, BUDGET, 0},
    {KEY_MODE_NONE, 1, 2u << 20, 8u << 20}, /* The budget exceeds the look-ahead. */
    {KEY_MODE_NONE, 1, 64u << 20, 0},       /* Nothing is paged out, but the index is missing. */
    {KEY_MODE_AUTO, 4, BUDGET, 0},          /* As in a queue that SQS has created. */
};

/* One small key is in the middle of the flood, and another arrives after the change. The worker needs
 * half a second for a message. */
START_TEST(small_keys_get_their_turns_in_a_flood_that_is_older_than_the_key_mode)
{
    const struct flood_case *c = &flood_cases[_i];
    const uint32_t count = 12000;
    uint32_t served[50] = {0}, small = 0;
    begin_with(&(struct broker_options){.seed = 1,
                                        .resident_bytes = c->budget_bytes,
                                        .messages_bytes = c->memory_bytes},
               c->mode);
    for (uint32_t i = 0; i < count; i++) {
        publish_to_key(i % c->keys, (struct publication){.serial = i});
        if (i == count / 2)
            publish(&w, (struct publication){HEALTHY, .key = "buried"});
    }
    set_setting(&w, SETTING_KEY_MODE, KEY_MODE_AUTO);
    publish(&w, (struct publication){HEALTHY, .key = "late"});
    for (uint32_t i = 0; i < 300; i++) {
        uint32_t serial = consume(1).serials[0];
        if (serial == HEALTHY)
            small++;
        else
            ck_assert_uint_eq(serial / c->keys, served[serial % c->keys]++);
        ck_assert_msg(i < 2 * c->keys + 2 || small == 2, "a small key has missed two rounds");
        run_for(i < 20 ? 500 : 1, 1);
        if (i == 100)
            fail_over();
    }
    ck_assert_uint_le(demo()->totals.paged_out, 2 * count);
    ck_assert_pstr_eq(world_check(&w), NULL);
}
END_TEST

/* No later message could go before those that have been read. */
START_TEST(keys_that_have_had_no_turn_are_not_read_far_ahead)
{
    begin(BUDGET, SEGMENT, KEY_MODE_AUTO);
    publish_interleaved(_i == 0 ? 5000 : 1, 1);
    publish_many((struct publication){.serial = 5000}, _i == 0 ? 0 : 5000);
    for (unsigned i = 0; i < 200; i++, run_for(5, 1))
        ck_assert_uint_eq(consume(1).count, 1);
    ck_assert_uint_lt(demo()->totals.paged_in, 200 + BUDGET / 2 / BODY_BYTES);
}
END_TEST

/* The key "new" has the earlier turn, but only its messages are behind the segment. */
START_TEST(a_key_behind_a_shared_segment_does_not_hide_a_key_with_a_later_turn)
{
    begin(0, SEGMENT, KEY_MODE_FAIR);
    publish_many((struct publication){0, .key = "new"}, 1);
    publish_many((struct publication){1, .key = "old"}, 2);
    publish_many((struct publication){3, .key = "paged"}, 1);
    struct message *paged = CONTAINER_OF(tree_last(&demo()->messages), struct message, in_ids);
    publish_many((struct publication){4, .key = "new"}, 1);
    consume_in_order(0, 2);
    segments_write(&w, demo(), &paged, 1, false);
    const struct message *next = waiting_ready(demo(), broker_cluster_time_ms(w.b));
    ck_assert(next != NULL && slice_equal_text(message_key(next), "old"));
    ck_assert_uint_eq(consume(10).count, 3);
}
END_TEST

START_TEST(a_busy_key_does_not_starve_shared_segments)
{
    begin(BUDGET, SEGMENT, KEY_MODE_FAIR);
    publish_many((struct publication){100000, .key = "noisy"}, 4000);
    publish_interleaved(1000, 2);
    ck_assert_ptr_nonnull(backlog_first_due(demo(), slice_of(NULL, 0), UINT64_MAX));
    /* This message stays in flight, so all other keys take precedence. */
    ck_assert_uint_eq(request_messages(&w, API_RECEIVE, 1).serials[0], 100000);
    unsigned others = 0;
    for (unsigned i = 0; i < 400; i++) {
        struct received r = consume(10);
        for (unsigned k = 0; k < r.count; k++)
            others += r.serials[k] < 100000;
        tick(1);
    }
    ck_assert_uint_gt(others, 1500);
}
END_TEST

START_TEST(a_crowded_queue_does_not_make_a_segment_for_each_delayed_message)
{
    begin_with(&(struct broker_options){.resident_bytes = 4u << 20, .messages_bytes = 8u << 20},
               KEY_MODE_ORDERED);
    const struct publication delayed = {.delay_secs = 9000, .size_bytes = 100000};
    while (demo()->counts.paged == 0)
        publish_many(delayed, 1);
    for (uint32_t i = 0; i < 17; i++) {
        publish_to_key(i, (struct publication){i, .size_bytes = 100000});
        (void)await_message();
    }
    ck_assert_uint_eq(consume(1).count, 0);
    run_for(10, 1);
    ck_assert(!pager_is_below(w.b, demo(), LOOK_AHEAD_CROWDED, 0));
    size_t segments = demo()->segments.count;
    for (uint32_t i = 0; i < 100; i++, tick(1)) {
        publish_to_key(i, (struct publication){i, .delay_secs = 900 - i, .size_bytes = 3000});
        ck_assert_uint_eq(consume(1).count, 0);
    }
    ck_assert_uint_le(demo()->segments.count, segments + 5);
}
END_TEST

/* Attaches a link with one credit and this selector. */
static void
attach_selective(const char *selector)
{
    uint64_t conn = rpc_client_id(9, 1);
    struct request *r = world_request(RPC_LOGIN, conn);
    r->login->role = ROLE_SUBSCRIBER;
    r->login->link.name_size = 4;
    memcpy(r->login->link.name, "demo", 4);
    r->login->link.selector = blob_copy(slice_from_text(selector));
    world_send(&w, r);
    r = world_request(RPC_CAPACITY, conn);
    r->credit.limit = 1;
    world_send(&w, r);
}

START_TEST(skipping_keys_behind_delay_segments_takes_turns)
{
    begin(1u << 20, TINY_SEGMENT, KEY_MODE_ORDERED);
    for (uint32_t i = 0; i < 1000; i++)
        publish_to_key(i, (struct publication){i, .delay_secs = 9000 - i, .size_bytes = 2000});
    publish_interleaved(200, 1);
    publish(&w, (struct publication){HEALTHY, .key = "healthy"});
    fail_over();
    if (_i == 0) {
        struct received r = consume(1);
        ck_assert_uint_eq(r.serials[0], HEALTHY);
        ck_assert_uint_gt(r.waited_ms, 2);
        return;
    }
    if (_i == 1)
        subscribe(&w, 7);
    else
        attach_selective("p IS NULL");
    unsigned iterations = 0;
    for (; demo()->counts.in_flight == 0; iterations++) {
        ck_assert_uint_lt(iterations, 100);
        tick(1);
        ck_assert_uint_lt(work_report(w.b).largest_steps, 2 * WORK_TURN_STEPS);
        ck_assert_pstr_eq(world_check(&w), NULL);
    }
    ck_assert_uint_gt(iterations, 2);
}
END_TEST

START_TEST(a_search_that_uses_a_whole_turn_still_delivers)
{
    begin(TINY_BUDGET, TINY_SEGMENT, KEY_MODE_ORDERED);
    for (uint32_t i = 0; i < 100; i++)
        publish_to_key(i, (struct publication){i, .delay_secs = 9000, .size_bytes = 2000});
    run_for(100, 1);
    publish(&w, (struct publication){HEALTHY, .key = "healthy", .delay_secs = 1});
    subscribe(&w, 7);
    w.b->work.limits[WORK_TIMERS].turn_steps /= 2048;
    run_for(2000, 10);
    ck_assert_uint_eq(demo()->counts.in_flight, 1);
}
END_TEST

/* With the smaller memory budget, the blocked keys have no read-ahead window. */
START_TEST(a_delivery_does_not_plan_the_keys_that_have_not_changed)
{
    const uint32_t keys = 200;
    begin_with(&(struct broker_options){.resident_bytes = 8 * TINY_BUDGET,
                                        .messages_bytes = _i == 0 ? 0 : 8u << 20},
               KEY_MODE_ORDERED);
    for (uint32_t i = 0; i < 8 * keys; i++) {
        publish_to_key(i / 8, (struct publication){i, .size_bytes = 4000});
        if (i % 8 == 0)
            (void)await_message();
    }
    run_for(1000, 10);
    ck_assert_uint_eq(consume(1).count, 0);
    ck_assert_uint_ge(demo()->segments.count, keys * 3 / 4);
    publish(&w, (struct publication){HEALTHY, .key = "healthy"});
    ck_assert_uint_eq(consume(1).serials[0], HEALTHY);
    /* A pass over all keys would take several iterations of 1 ms. */
    ck_assert_uint_le(consume(1).waited_ms, 1);
    ck_assert_pstr_eq(world_check(&w), NULL);
}
END_TEST

static enum scan_action
count_cb(void *ctx, struct message *m)
{
    (void)m;
    ++*(unsigned *)ctx;
    return SCAN_CONTINUE;
}

/* The segments have overlapping id ranges, and together exceed a scan window. In the `ordered`
 * queue, the delayed message is in the middle of its segment. */
START_TEST(a_promotion_reads_ready_messages_only_in_an_ordered_queue_and_only_once)
{
    enum { SEGMENTS = 40, EACH = 3, BYTES = 50000 };
    struct message *messages[SEGMENTS][EACH];
    const uint32_t delayed = _i == 0 ? 2 * SEGMENTS : SEGMENTS;
    begin(0, SEGMENT, _i == 0 ? KEY_MODE_FAIR : KEY_MODE_ORDERED);
    for (uint32_t i = 0; i < SEGMENTS * EACH; i++) {
        publish(&w, (struct publication){
                        .key = "k", .delay_secs = i == delayed ? 600 : 0, .size_bytes = BYTES});
        messages[i % SEGMENTS][i / SEGMENTS] =
            CONTAINER_OF(tree_last(&demo()->messages), struct message, in_ids);
    }
    for (unsigned i = 0; i < SEGMENTS; i++)
        segments_write(&w, demo(), messages[i], EACH, false);
    uint64_t all_bytes = demo()->counts.segment_bytes;
    tick(1);
    ck_assert_uint_eq(broker_start_task(w.b, demo(), &(struct task_spec){.kind = TASK_PROMOTE}), 0);
    run_for(500, 1);
    ck_assert_int_eq(task_by_age(demo(), 0)->state, TASK_FINISHED);
    ck_assert_uint_eq(task_by_age(demo(), 0)->moved, 1);
    ck_assert_uint_le(w.read_bytes, _i == 0 ? (EACH + 1) * (uint64_t)BYTES : all_bytes);

    /* Another task must not use the promotion's scan window. */
    const struct uuid zero = {{0}};
    const struct uuid last = scan_max_id(demo(), false);
    const struct scan_range range = {
        .class = SCAN_FOR_TASK, .queue = demo(), .after = &zero, .last = &last};
    struct scan_progress progress;
    unsigned count = 0;
    while (scan_range(w.b, &range, count_cb, &count, &progress) == ST_AGAIN)
        tick(1);
    ck_assert_uint_gt(count, SEGMENTS);
}
END_TEST

START_TEST(a_key_behind_a_shared_segment_is_not_paged_in_and_out_endlessly)
{
    begin(TINY_BUDGET, TINY_SEGMENT, KEY_MODE_FAIR);
    subscribe(&w, 7);
    publish_many((struct publication){.key = "a"}, 10);
    publish_many((struct publication){.serial = 10}, 60);
    publish_many((struct publication){70, .key = "a", .size_bytes = 3000}, 20);
    run_for(500, 1);
    uint64_t read_bytes = w.read_bytes;
    run_for(500, 1);
    ck_assert_uint_eq(w.read_bytes, read_bytes);
}
END_TEST

START_TEST(a_lease_shows_the_next_message_of_its_key_to_a_selective_consumer)
{
    begin(0, SEGMENT, KEY_MODE_LIMIT);
    set_setting(&w, SETTING_KEY_LIMIT, 2);
    attach_selective("p = 1");
    publish_many((struct publication){.key = "a"}, 2);
    ck_assert_uint_eq(request_messages(&w, API_RECEIVE, 1).count, 1);
    ck_assert_pstr_eq(world_check(&w), NULL);
}
END_TEST

Suite *
suite_paging_keys(void)
{
    Suite *s = suite_create("paging_keys");
    TCase *c = tcase_create("paging_keys");
    tcase_set_tags(c, "slow");
    tcase_add_checked_fixture(c, NULL, teardown);
    tcase_add_loop_test(c, a_blocked_or_busy_key_in_front_does_not_delay_a_new_key, 0, 2);
    tcase_add_loop_test(c, keys_take_turns_while_their_backlogs_are_on_disk, 0, 4);
    tcase_add_loop_test(c, small_keys_get_their_turns_in_a_flood_that_is_older_than_the_key_mode, 0,
                        sizeof flood_cases / sizeof *flood_cases);
    tcase_add_loop_test(c, keys_that_have_had_no_turn_are_not_read_far_ahead, 0, 2);
    tcase_add_test(c, a_key_behind_a_shared_segment_does_not_hide_a_key_with_a_later_turn);
    tcase_add_test(c, many_keys_do_not_use_up_the_segments_of_the_node);
    tcase_add_test(c, large_unacknowledged_messages_leave_memory_for_other_queues);
    tcase_add_test(c, look_ahead_moves_blocked_keys_from_shared_to_key_segments);
    tcase_add_test(c, look_ahead_pauses_while_the_log_does_not_commit);
    tcase_add_test(c, look_ahead_stops_at_its_limit_and_reports_it);
    tcase_add_test(c, a_short_poll_does_not_wait_for_a_page_out_that_is_turned_off);
    tcase_add_test(c, a_page_in_step_is_charged_for_its_search_for_blocked_messages);
    tcase_add_loop_test(c, stuck_keys_do_not_starve_a_healthy_key, 0,
                        sizeof stuck_cases / sizeof *stuck_cases);
    tcase_add_loop_test(c, delayed_messages_of_an_ordered_queue_hold_back_only_their_keys, 0, 4);
    tcase_add_test(c, the_delay_of_an_ordered_queue_holds_back_no_ready_message);
    tcase_add_loop_test(c, large_keys_that_wait_for_the_queue_delay_move_to_key_segments, 0, 2);
    tcase_add_test(c, dropping_a_delay_segment_releases_its_keys);
    tcase_add_loop_test(c, a_fair_queue_has_no_index_before_its_first_key, 0, 2);
    tcase_add_test(c, a_busy_key_does_not_starve_shared_segments);
    tcase_add_test(c, a_crowded_queue_does_not_make_a_segment_for_each_delayed_message);
    tcase_add_loop_test(c, skipping_keys_behind_delay_segments_takes_turns, 0, 3);
    tcase_add_test(c, a_search_that_uses_a_whole_turn_still_delivers);
    tcase_add_loop_test(c, a_delivery_does_not_plan_the_keys_that_have_not_changed, 0, 2);
    tcase_add_loop_test(c, a_promotion_reads_ready_messages_only_in_an_ordered_queue_and_only_once,
                        0, 2);
    tcase_add_test(c, a_key_behind_a_shared_segment_is_not_paged_in_and_out_endlessly);
    tcase_add_test(c, a_lease_shows_the_next_message_of_its_key_to_a_selective_consumer);
    suite_add_tcase(s, c);
    return s;
}
