/* Tests the paging policy with in-memory segment files. Each message's body starts with its
 * serial number. */
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/declare_helpers.h"
#include "tests/unit/broker/support/paging_helpers.h"
#include "tests/unit/broker/support/routed_requests.h"

#include "broker/backlog/backlog_reader.h"
#include "broker/backlog/segment_recovery.h"
#include "broker/core/internal.h"
#include "broker/delivery/forward.h"
#include "broker/operator/operate.h"
#include "queue/message/bulk.h"

#include <stdio.h>
#include <string.h>

/* --- Page-out --- */

START_TEST(a_receive_gets_a_full_batch_of_a_key_that_is_partly_on_disk)
{
    begin(2048, SEGMENT, KEY_MODE_ORDERED);
    /* The pager keeps the front of a key resident only if the queue has consumers. */
    leader_queue_use(demo())->pager.active_until_ms = UINT64_MAX;
    for (uint32_t i = 0; i < API_ENTRIES; i++) {
        publish(&w, (struct publication){.serial = i, .key = "g", .size_bytes = 100});
        run_for(5, 1);
    }
    ck_assert_uint_gt(demo()->counts.paged, 0);
    ck_assert_ptr_nonnull(waiting_ready(demo(), broker_cluster_time_ms(w.b)));
    ck_assert_uint_eq(request_messages(&w, API_RECEIVE, API_ENTRIES).count, API_ENTRIES);
}
END_TEST

START_TEST(a_queue_below_the_budget_is_not_paged_out)
{
    begin(BUDGET, SEGMENT, KEY_MODE_NONE);
    publish_many((struct publication){0}, 500);
    ck_assert_uint_eq(demo()->totals.paged_out, 0);
}
END_TEST

START_TEST(a_plain_backlog_is_a_row_of_full_segments_and_passes_the_disk_once)
{
    begin(BUDGET, SEGMENT, KEY_MODE_NONE);
    publish_many((struct publication){0}, 5000);
    /* The backlog is deep, so even the original front has been paged out. Page-out
     * for the budget alone would stop at three quarters of it. */
    ck_assert_uint_lt(queue_resident_bytes(demo()), BUDGET / 4 * 3);
    ck_assert_uint_lt(w.file_count, w.state->backlog_bytes / SEGMENT + 5);
    for (const struct backlog_segment *g = backlog_first_due(demo(), slice_of(NULL, 0), UINT64_MAX);
         backlog_next_in_order(g) != NULL; g = backlog_next_in_order(g))
        ck_assert_uint_lt(g->last_order, backlog_next_in_order(g)->front.order);
    run_for(5000, 100);
    ck_assert_uint_eq(w.read_bytes, 0); /* The queue has no consumers. */

    uint64_t paged_out = demo()->totals.paged_out;
    consume_in_order(0, 5000);
    ck_assert_uint_lt(demo()->totals.paged_out, paged_out + 200);
    ck_assert_uint_eq(w.file_count, 0);
}
END_TEST

START_TEST(the_largest_queue_is_paged_out_and_a_short_one_stays_resident)
{
    begin(BUDGET, SEGMENT, KEY_MODE_NONE);
    create_queue(&w, "deep");
    publish_many((struct publication){0}, 100);
    publish_many((struct publication){.queue = "deep"}, 2000);
    ck_assert_uint_eq(demo()->totals.paged_out, 0);
    ck_assert_uint_le(w.state->messages_bytes, BUDGET);
}
END_TEST

START_TEST(many_queues_together_stay_near_the_budget)
{
    char name[16];
    begin(BUDGET, SEGMENT, KEY_MODE_NONE);
    for (unsigned i = 0; i < 40; i++) {
        (void)snprintf(name, sizeof name, "q%u", i);
        create_queue(&w, name);
        publish_many((struct publication){.queue = name, .size_bytes = 4000}, 30);
    }
    run_for(100, 1);
    /* Each queue may keep its front, and less than the smallest page-out behind it. */
    ck_assert_uint_le(w.state->messages_bytes, BUDGET + 40 * 2 * (16u << 10));
}
END_TEST

START_TEST(an_urgent_message_overtakes_the_backlog_without_a_read)
{
    begin(BUDGET, SEGMENT, KEY_MODE_NONE);
    publish_many((struct publication){0}, 2000);
    publish_many((struct publication){9999, .priority = 1}, 1);
    struct received r = consume(1);
    ck_assert_uint_eq(r.serials[0], 9999);
    ck_assert_uint_eq(r.waited_ms, 0);
}
END_TEST

START_TEST(dead_letters_are_paged_out_and_need_memory_for_a_redrive)
{
    begin(TINY_BUDGET, TINY_SEGMENT, KEY_MODE_NONE);
    set_setting(&w, SETTING_MAX_DELIVERIES, 1);
    publish_many((struct publication){0}, 50);
    for (unsigned i = 0; i < 50; i++)
        settle(&w, API_EXTEND, request_messages(&w, API_RECEIVE, 1).handles[0]);
    run_for(2000, 100);
    ck_assert_uint_eq(demo()->counts.dead, 50);
    ck_assert_uint_gt(demo()->counts.paged_dead, 45);
    ck_assert_uint_eq(request_messages(&w, API_RECEIVE, 1).waited_ms, 0);

    const struct bulk redrive = {.operation = BULK_REDRIVE, .states = BULK_STATE_DEAD};
    struct bulk_result result;
    broker_set_memory(w.b, false);
    enum status status;
    for (unsigned i = 0; i < 100; i++, run_for(1, 1))
        if ((status = broker_bulk(w.b, slice_from_text("demo"), &redrive, false, &result)) !=
            ST_AGAIN)
            break;
    ck_assert_int_eq(status, ST_NOMEM);
    ck_assert_uint_gt(demo()->counts.paged_dead, 45);
}
END_TEST

START_TEST(an_idle_queue_with_a_consumer_stops_paging)
{
    begin(TINY_BUDGET, TINY_SEGMENT, _i == 0 ? KEY_MODE_NONE : KEY_MODE_ORDERED);
    for (uint32_t i = 0; i < 200; i++)
        publish(&w, (struct publication){i, .key = i % 3 == 0 ? "a" : "b"});
    tick(1);
    subscribe(&w, 7);
    run_for(15000, 10);
    struct queue_totals before = demo()->totals;
    ck_assert_uint_eq(before.delivered, _i == 0 ? 10 : 2);
    ck_assert_uint_gt(demo()->counts.paged, 150);
    run_for(60000, 50);
    ck_assert_uint_eq(demo()->totals.paged_out, before.paged_out);
    ck_assert_uint_eq(demo()->totals.paged_in, before.paged_in);
}
END_TEST

START_TEST(a_full_disk_stops_page_out_but_not_page_in)
{
    begin(TINY_BUDGET, TINY_SEGMENT, KEY_MODE_NONE);
    publish_many((struct publication){0}, 50);
    for (uint32_t i = 50; i < 100; i++)
        publish(&w, (struct publication){.serial = i});
    broker_set_disk_space(w.b, false);
    broker_set_memory(w.b, false);
    uint64_t paged_out = demo()->totals.paged_out;
    consume_in_order(0, 100);
    ck_assert_uint_eq(demo()->totals.paged_out, paged_out);
}
END_TEST

START_TEST(timers_add_no_record_while_a_snapshot_waits)
{
    bool is_sync;
    begin(TINY_BUDGET, TINY_SEGMENT, KEY_MODE_NONE);
    subscribe(&w, 7);
    publish(&w, (struct publication){.delay_secs = 1});
    broker_set_quiet(w.b, true);
    for (unsigned i = 0; i < 20; i++)
        world_tick(&w, 100);
    ck_assert_ptr_null(world_submit(&w, &is_sync));
    broker_set_quiet(w.b, false);
    run_for(50, 1);
    ck_assert_uint_eq(demo()->counts.in_flight, 1);
}
END_TEST

START_TEST(paging_adds_no_record_while_a_snapshot_waits)
{
    bool is_sync;
    begin(TINY_BUDGET, TINY_SEGMENT, KEY_MODE_NONE);
    publish_many((struct publication){0}, 50);
    subscribe(&w, 7);
    for (uint32_t i = 50; i < 100; i++)
        publish(&w, (struct publication){.serial = i});
    broker_set_quiet(w.b, true);
    for (unsigned i = 0; i < 10; i++)
        world_tick(&w, 1);
    ck_assert_ptr_null(world_submit(&w, &is_sync));
    broker_set_quiet(w.b, false);
    run_for(50, 1);
    ck_assert_uint_eq(demo()->counts.in_flight, 10);
    ck_assert_uint_gt(demo()->counts.paged, 50);
}
END_TEST

START_TEST(publishes_leave_memory_for_page_in)
{
    const uint64_t max_bytes = 1u << 20;
    begin_with(&(struct broker_options){.resident_bytes = TINY_BUDGET, .messages_bytes = max_bytes},
               KEY_MODE_NONE);
    set_setting(&w, SETTING_MAX_MESSAGES_MEMORY, 2 * max_bytes);
    publish_many((struct publication){0}, 50);
    uint32_t count = 50;
    while (try_publish(&w, (struct publication){count, .size_bytes = 4000}) == 0)
        count++;
    ck_assert_uint_le(w.state->messages_bytes, max_bytes / 8 * 7);
    consume_in_order(0, count);
}
END_TEST

static struct request *
send_admin_delete(const struct uuid *id)
{
    world_log_in(&w, world_login(&w, 9, ROLE_ADMIN), true);
    world_commit(&w);
    world_drain(&w);
    struct request *r = world_request(RPC_ADMIN, 9);
    r->admin->command = ADMIN_DELMSG;
    r->admin->has_id = true;
    r->admin->id = *id;
    world_send(&w, r);
    return r;
}

/* Bit 0 of _i aborts the transfer. Bit 1 completes the read after the transfer, not during it. */
START_TEST(a_transfer_with_a_pending_read_page_out_and_parked_request_loses_nothing)
{
    struct mail_list outgoing = {NULL, NULL};
    struct segment_read read;
    begin(TINY_BUDGET, TINY_SEGMENT, KEY_MODE_NONE);
    publish_many((struct publication){0}, 40);
    const struct uuid id = scan_max_id(demo(), false);
    publish_many((struct publication){.serial = 40}, 40);
    for (uint32_t serial = 80; serial < 100; serial++)
        publish(&w, (struct publication){.serial = serial});
    struct request *parked = send_admin_delete(&id);
    ck_assert(broker_take_segment_read(w.b, &read));
    const uint8_t *file = world_file(&w, read.segment)->bytes.data;
    struct blob *bytes = blob_copy(slice_of(file + read.offset, read.size_bytes));
    world_tick(&w, 1);
    ck_assert(!list_is_empty(&w.b->parking.requests));
    ck_assert_uint_gt(w.state->backlog_bytes, w.other->backlog_bytes);
    ck_assert_uint_eq(broker_begin_transfer(w.b), 0);
    world_commit(&w);
    if ((_i & 2) == 0)
        broker_segment_was_read(w.b, read.id, bytes);
    ck_assert_uint_eq(broker_open_bytes(w.b), 0);
    if ((_i & 1) != 0) {
        broker_abort_transfer(w.b);
    } else {
        world_fail_over(&w);
        parked = send_admin_delete(&id); /* The gateway repeats the request. */
    }
    if ((_i & 2) != 0)
        broker_segment_was_read(w.b, read.id, bytes);
    run_for(20, 1);
    ck_assert_ptr_eq(world_rpc(&w, &outgoing), parked);
    ck_assert_uint_eq(parked->reply.code, 0);
    rpc_free(&parked->rpc);
    consume_in_order(0, 39);
    consume_in_order(40, 60);
    ck_assert(demo()->counts.messages == 0 && w.file_count == 0);
    ck_assert_uint_eq(w.b->reads.issued_count, 0);
}
END_TEST

/* --- Page-in --- */

START_TEST(a_message_larger_than_a_read_is_paged_in)
{
    begin(TINY_BUDGET, 0, KEY_MODE_NONE);
    publish_many((struct publication){0}, 20);
    publish_many((struct publication){20, .size_bytes = 100000}, 1);
    publish_many((struct publication){.serial = 21}, 200);
    consume_in_order(0, 221);
}
END_TEST

START_TEST(only_what_consumers_can_take_is_paged_in)
{
    begin(TINY_BUDGET, SEGMENT, KEY_MODE_NONE);
    publish_many((struct publication){0, .size_bytes = 1000}, 100);
    consume_in_order(0, 3);
    run_for(1000, 10);
    ck_assert_uint_eq(demo()->totals.paged_in, 3);
    subscribe(&w, 7);
    subscribe(&w, 8);
    run_for(1000, 1);
    ck_assert_uint_eq(demo()->counts.in_flight, 20);
    ck_assert_uint_eq(demo()->totals.paged_in, 23);
}
END_TEST

/* A request waits 1 ms for its page-in, and another one if that needs a read. */
START_TEST(a_steady_consumer_does_not_wait_for_reads)
{
    begin(BUDGET, 0, KEY_MODE_NONE);
    publish_many((struct publication){0, .size_bytes = 10000}, 400);
    uint64_t file_bytes = w.state->backlog_bytes;
    unsigned reads = 0;
    while (demo()->counts.paged > 0)
        reads += consume(2).waited_ms > 1;
    ck_assert_uint_le(reads, 6);
    ck_assert_uint_lt(w.read_bytes, file_bytes / 4 * 5);
}
END_TEST

START_TEST(a_paged_out_message_is_delivered_when_its_delay_ends)
{
    begin(TINY_BUDGET, SEGMENT, KEY_MODE_NONE);
    publish_many((struct publication){0, .delay_secs = 2, .size_bytes = 4000}, 1);
    run_for(200, 1);
    subscribe(&w, 7);
    run_for(1700, 1);
    ck_assert_uint_eq(demo()->counts.paged, 1);
    run_for(100, 1);
    ck_assert_uint_eq(demo()->counts.in_flight, 1);
}
END_TEST

START_TEST(an_amqp_drain_waits_for_the_page_in)
{
    begin(TINY_BUDGET, TINY_SEGMENT, KEY_MODE_NONE);
    publish_many((struct publication){0}, 40);
    struct request *login = world_login(&w, rpc_client_id(9, 1), ROLE_SUBSCRIBER);
    memcpy(login->login->link.name, "demo", 4);
    login->login->link.name_size = 4;
    world_send(&w, login);
    struct request *credit = world_request(RPC_CAPACITY, rpc_client_id(9, 1));
    credit->credit = (struct credit_fields){.limit = 100, .drain = 1};
    world_send(&w, credit);
    run_for(100, 1);
    ck_assert_uint_eq(demo()->counts.in_flight, 40);
    ck_assert(list_is_empty(&leader_queue_use(demo())->dispatch.draining));
    ck_assert_uint_gt(broker_page_in_wait_ms(w.b), 0);
}
END_TEST

START_TEST(corruption_that_the_store_repairs_is_invisible)
{
    begin(TINY_BUDGET, TINY_SEGMENT, KEY_MODE_NONE);
    publish_many((struct publication){0}, 30);
    first_file()->corrupt_at = 1 + 23 * (uint32_t)_i;
    consume_in_order(0, 30);
}
END_TEST

START_TEST(a_body_that_is_corrupt_everywhere_becomes_a_dead_letter)
{
    begin(TINY_BUDGET, TINY_SEGMENT, KEY_MODE_NONE);
    publish_many((struct publication){0}, 30);
    first_file()->bytes.data[BODY_BYTES] ^= 1;
    consume_in_order(1, 29);
    ck_assert_uint_eq(demo()->counts.dead_for[DEAD_DAMAGED], 1);
}
END_TEST

START_TEST(an_unreadable_segment_is_reported_until_it_can_be_read)
{
    begin(TINY_BUDGET, TINY_SEGMENT, KEY_MODE_NONE);
    publish_many((struct publication){0}, 30);
    const struct backlog_segment *g = backlog_find(demo(), first_file()->segment);
    first_file()->is_unavailable = _i == 0;
    first_file()->bytes.data[20] ^= (uint8_t)_i;
    ck_assert_uint_eq(consume(10).count, 0);
    run_for(READER_UNAVAILABLE_MS, 100);
    struct queue_paging paging = broker_queue_paging(demo());
    ck_assert_uint_eq(paging.unreadable_segments, 1);
    ck_assert_uint_eq(paging.first_unreadable, g->id);
    ck_assert_uint_eq(paging.unreadable_messages, g->left.messages);
    ck_assert_uint_lt(consume(10).waited_ms, 10);

    first_file()->is_unavailable = false;
    first_file()->bytes.data[20] ^= (uint8_t)_i;
    run_for(9000, 100);
    ck_assert_uint_eq(broker_queue_paging(demo()).unreadable_segments, 0);
    consume_in_order(0, 30);
}
END_TEST

static void
set_files_unavailable(bool is_unavailable)
{
    for (size_t i = 0; i < w.file_count; i++)
        w.files[i].is_unavailable = is_unavailable;
}

/* The repair ends between the reader's last attempt and its timeout, or long after that. */
START_TEST(dead_letters_in_a_missing_segment_are_forwarded_soon_after_the_repair)
{
    begin(TINY_BUDGET, TINY_SEGMENT, KEY_MODE_NONE);
    declare(routed_queue("work", "", "late"));
    keep_unroutable("work");
    set_in("work", SETTING_ON_OVERFLOW, ON_OVERFLOW_DROP_HEAD);
    set_in("work", SETTING_MAX_LENGTH, 1);
    publish_many((struct publication){.queue = "work"}, 60);
    run_for(1000, 10);
    ck_assert_uint_gt(named("work")->counts.paged_dead, 0);
    declare(routed_queue("late", "", "demo"));
    set_files_unavailable(true);
    forward_all(w.b, leader_queue_use(named("work")));
    run_for(_i == 0 ? READER_UNAVAILABLE_MS - 10 : 3 * READER_UNAVAILABLE_MS, 10);
    set_files_unavailable(false);
    broker_segments_repaired(w.b);
    run_for(3000, 10);
    ck_assert_uint_eq(named("late")->counts.messages, 59);
}
END_TEST

START_TEST(a_repair_sets_no_retry_for_a_route_that_waits_for_space)
{
    begin(TINY_BUDGET, TINY_SEGMENT, KEY_MODE_NONE);
    declare(routed_queue("slow", NULL, NULL));
    set_in("slow", SETTING_ON_OVERFLOW, ON_OVERFLOW_REJECT);
    set_in("slow", SETTING_MAX_LENGTH, 1);
    declare(routed_queue("work", "", "slow"));
    set_in("work", SETTING_ON_OVERFLOW, ON_OVERFLOW_DROP_HEAD);
    set_in("work", SETTING_MAX_LENGTH, 1);
    publish_many((struct publication){.queue = "work"}, 60);
    run_for(2000, 10);
    struct leader_queue *lq = leader_queue_use(named("work"));
    ck_assert_uint_gt(named("work")->counts.paged_dead, 0);
    ck_assert(lq->forward.forwarder != NULL && !forward_is_running(lq));
    broker_segments_repaired(w.b);
    ck_assert(!timer_is_set(queue_timer_peek(lq, TIMER_FORWARD_RETRY)));

    set_in("slow", SETTING_MAX_LENGTH, 1000);
    run_for(1000, 1);
    ck_assert_uint_eq(named("slow")->counts.messages, 59);
    forward_all(w.b, lq); /* Only a forwarder that has work counts as flowing. */
    ck_assert(forward_is_flowing(named("work")));
}
END_TEST

/* In iteration 0 the file is unavailable, and in iteration 1 its first header is corrupt. */
START_TEST(a_recovery_deletes_only_what_cannot_be_read)
{
    begin(TINY_BUDGET, TINY_SEGMENT, KEY_MODE_NONE);
    publish_many((struct publication){0}, 30);
    uint64_t segment = first_file()->segment;
    uint32_t messages = backlog_find(demo(), segment)->left.messages;
    uint32_t unreadable = _i == 0 ? messages : 1;
    ck_assert_uint_gt(messages, 1);
    first_file()->is_unavailable = _i == 0;
    first_file()->bytes.data[20] ^= (uint8_t)_i;
    broker_recovery_start(w.b, demo()->number, segment);
    run_for(READER_UNAVAILABLE_MS + 1000, 100);
    const struct recovery_progress *p = broker_recovery_progress(w.b);
    ck_assert_int_eq(p->stage, _i == 0 ? RECOVERY_UNAVAILABLE : RECOVERY_DONE);
    ck_assert_uint_eq(p->recovered, messages - unreadable);
    ck_assert_uint_eq(demo()->counts.messages, 30);
    ck_assert_uint_eq(broker_recovery_finish(w.b), unreadable);
    ck_assert_uint_eq(demo()->ledger.removed[REMOVED_LOST], unreadable);
    consume_in_order(unreadable, 30 - unreadable);
}
END_TEST

START_TEST(a_recovery_ends_with_the_leadership)
{
    begin(TINY_BUDGET, TINY_SEGMENT, KEY_MODE_NONE);
    publish_many((struct publication){0}, 30);
    broker_recovery_start(w.b, demo()->number, first_file()->segment);
    tick(1);
    broker_stop_leading(w.b);
    ck_assert_ptr_null(broker_recovery_progress(w.b));
    ck_assert_uint_eq(demo()->counts.messages, 30);
}
END_TEST

/* --- Delays and compaction --- */

#define DELAYED   6000
#define YEAR_SECS 31536000

START_TEST(random_delays_are_punctual_and_compaction_frees_the_disk)
{
    static uint64_t due_ms[DELAYED];
    begin(BUDGET, SEGMENT, KEY_MODE_NONE);
    unsigned left = 0;
    for (uint32_t i = 0; i < DELAYED; i++) {
        uint32_t secs = i % 8 == 0 ? YEAR_SECS : 5 + random_below(20);
        due_ms[i] = broker_cluster_time_ms(w.b) + (uint64_t)1000 * secs;
        left += secs != YEAR_SECS;
        publish(&w, (struct publication){i, .delay_secs = secs});
        if (i % 3 == 0)
            tick(1);
    }
    ck_assert_uint_le(w.state->messages_bytes, BUDGET + 4096);
    ck_assert_uint_lt(w.file_count, 3 * w.state->backlog_bytes / SEGMENT);
    for (unsigned rounds = 0; left > 0; rounds++) {
        ck_assert_uint_lt(rounds, 10000);
        struct received r = consume(API_ENTRIES);
        uint64_t now_ms = broker_cluster_time_ms(w.b);
        for (unsigned i = 0; i < r.count; i++, left--)
            if (now_ms < due_ms[r.serials[i]] || now_ms > due_ms[r.serials[i]] + 1000)
                ck_abort_msg("message %u was not punctual", r.serials[i]);
        if (r.count < API_ENTRIES)
            tick(20);
    }
    run_for(30000, 10);
    uint64_t left_bytes = 0;
    for (const struct backlog_segment *g = backlog_after(demo(), 0); g != NULL;
         g = backlog_after(demo(), g->id))
        left_bytes += g->left.stored_bytes;
    ck_assert_uint_eq(demo()->counts.messages, DELAYED / 8);
    ck_assert_uint_gt(left_bytes, 0);
    ck_assert_uint_le(w.state->backlog_bytes, 4 * left_bytes);
    ck_assert_uint_le(w.state->messages_bytes, BUDGET);
}
END_TEST

/* The next two tests raise the node's segment count instead of creating that many. */
START_TEST(small_segments_are_merged_if_the_node_has_very_many)
{
    begin(BUDGET / 16, SEGMENT * 4, KEY_MODE_NONE);
    for (uint32_t i = 0; i < 20; i++) {
        publish_many((struct publication){.serial = 20 * i}, 20);
        fail_over(); /* The next leader starts a new segment. */
    }
    run_for(30000, 10);
    size_t before = w.file_count;
    ck_assert_uint_ge(before, 15);
    w.state->backlog_segments += PAGER_SEGMENTS_MAX / 2;
    run_for(120000, 10);
    w.state->backlog_segments -= PAGER_SEGMENTS_MAX / 2;
    ck_assert_uint_le(w.file_count, before / 2);
    consume_in_order(0, 400);
}
END_TEST

START_TEST(no_segment_is_created_beyond_the_limit)
{
    begin(TINY_BUDGET, TINY_SEGMENT, KEY_MODE_NONE);
    w.state->backlog_segments += PAGER_SEGMENTS_MAX - 3;
    publish_many((struct publication){0}, 100);
    run_for(3000, 10);
    w.state->backlog_segments -= PAGER_SEGMENTS_MAX - 3;
    ck_assert_uint_eq(w.file_count, 3);
    run_for(3000, 10);
    ck_assert_uint_le(w.state->messages_bytes, TINY_BUDGET);
    consume_in_order(0, 100);
}
END_TEST

START_TEST(overdue_overlapping_segments_are_merged_in_order)
{
    begin(BUDGET, SEGMENT, KEY_MODE_NONE);
    /* The delays are a permutation of the serial numbers. */
    for (uint32_t i = 0; i < 3001; i++) {
        uint32_t serial = i * 1234 % 3001;
        publish(&w, (struct publication){serial, .delay_secs = 10 + serial});
        if (i % 50 == 0)
            tick(1);
    }
    tick(4000000);
    uint64_t paged_out = demo()->totals.paged_out;
    consume_in_order(0, 3001);
    ck_assert_uint_lt(demo()->totals.paged_out, paged_out + BUDGET / BODY_BYTES);
}
END_TEST

START_TEST(page_out_waits_for_a_busy_disk_and_for_commits)
{
    begin(4u << 20, 0, KEY_MODE_NONE);
    for (uint32_t i = 0; i < 800; i++)
        publish(&w, (struct publication){.serial = i, .size_bytes = 60000});
    /* The excess is old, like the copies of a topic message whose body stays in memory. */
    w.b->pager.stored_bytes = broker_stored_bytes(w.b);
    broker_set_store_busy(w.b, true);
    run_for(50, 1);
    ck_assert_uint_eq(demo()->counts.paged, 0);
    broker_set_store_busy(w.b, false);
    for (int i = 0; i < 50; i++)
        world_tick(&w, 1);
    ck_assert_uint_gt(demo()->counts.paged, 0);
    ck_assert_uint_lt(demo()->counts.paged, 250);
    run_for(100, 1);
    ck_assert_uint_gt(demo()->counts.paged, 700);
}
END_TEST

Suite *
suite_paging(void)
{
    Suite *s = suite_create("paging");
    TCase *c = tcase_create("paging");
    tcase_add_checked_fixture(c, NULL, teardown);
    tcase_add_test(c, page_out_waits_for_a_busy_disk_and_for_commits);
    tcase_add_test(c, a_receive_gets_a_full_batch_of_a_key_that_is_partly_on_disk);
    tcase_add_test(c, a_queue_below_the_budget_is_not_paged_out);
    tcase_add_test(c, a_plain_backlog_is_a_row_of_full_segments_and_passes_the_disk_once);
    tcase_add_test(c, the_largest_queue_is_paged_out_and_a_short_one_stays_resident);
    tcase_add_test(c, many_queues_together_stay_near_the_budget);
    tcase_add_test(c, an_urgent_message_overtakes_the_backlog_without_a_read);
    tcase_add_test(c, dead_letters_are_paged_out_and_need_memory_for_a_redrive);
    tcase_add_loop_test(c, an_idle_queue_with_a_consumer_stops_paging, 0, 2);
    tcase_add_test(c, a_full_disk_stops_page_out_but_not_page_in);
    tcase_add_test(c, timers_add_no_record_while_a_snapshot_waits);
    tcase_add_test(c, paging_adds_no_record_while_a_snapshot_waits);
    tcase_add_test(c, publishes_leave_memory_for_page_in);
    tcase_add_loop_test(c, a_transfer_with_a_pending_read_page_out_and_parked_request_loses_nothing,
                        0, 4);
    tcase_add_test(c, a_message_larger_than_a_read_is_paged_in);
    tcase_add_test(c, only_what_consumers_can_take_is_paged_in);
    tcase_add_test(c, a_steady_consumer_does_not_wait_for_reads);
    tcase_add_test(c, a_paged_out_message_is_delivered_when_its_delay_ends);
    tcase_add_test(c, an_amqp_drain_waits_for_the_page_in);
    tcase_add_loop_test(c, corruption_that_the_store_repairs_is_invisible, 0, 12);
    tcase_add_test(c, a_body_that_is_corrupt_everywhere_becomes_a_dead_letter);
    tcase_add_loop_test(c, an_unreadable_segment_is_reported_until_it_can_be_read, 0, 2);
    tcase_add_loop_test(c, dead_letters_in_a_missing_segment_are_forwarded_soon_after_the_repair, 0,
                        2);
    tcase_add_test(c, a_repair_sets_no_retry_for_a_route_that_waits_for_space);
    tcase_add_loop_test(c, a_recovery_deletes_only_what_cannot_be_read, 0, 2);
    tcase_add_test(c, a_recovery_ends_with_the_leadership);
    tcase_add_test(c, random_delays_are_punctual_and_compaction_frees_the_disk);
    tcase_add_test(c, small_segments_are_merged_if_the_node_has_very_many);
    tcase_add_test(c, no_segment_is_created_beyond_the_limit);
    tcase_add_test(c, overdue_overlapping_segments_are_merged_in_order);
    suite_add_tcase(s, c);
    return s;
}
