/* Tests the features that must find paged-out messages (broker/backlog/scan.h).
 *
 * Most tests page messages out themselves, so that they control the layout of the
 * segments. */
#include "queue/message/ledger.h"
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/api_helpers.h"
#include "tests/unit/broker/support/scan_helpers.h"
#include "tests/unit/broker/support/segment_helpers.h"

#include "broker/backlog/delay.h"
#include "broker/client/admin.h"
#include "broker/core/internal.h"
#include "broker/operator/operate.h"
#include "broker/operator/task.h"
#include "broker/stateless/api.h"
#include "queue/message/bulk.h"

#include <stdlib.h>
#include <string.h>

#define MESSAGES_MAX 12500
#define WAIT_MAX_MS  20000

static struct world w;
static struct mail_list outgoing;
static struct uuid ids[MESSAGES_MAX];
static uint32_t id_count;

static void
log_in_admins(uint64_t first_conn, unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        world_log_in(&w, world_login(&w, first_conn + i, ROLE_ADMIN), true);
    world_commit(&w);
    world_drain(&w);
}

/* Starts a leader whose pager is turned off. */
static void
setup(void)
{
    world_init_paging(&w, &(struct broker_options){.seed = 1, .segment_bytes = 1024});
    world_lead(&w);
    create_queue(&w, "demo");
    log_in_admins(ADMIN, 1);
    id_count = 0;
}

static void
teardown(void)
{
    fixture_end(&w);
}

static struct queue *
named(const char *name)
{
    return state_queue_by_name(w.state, slice_from_text(name));
}

static void
advance(int ms)
{
    for (; ms > 0; ms--) {
        world_commit(&w);
        world_tick(&w, 1);
    }
    world_commit(&w);
}

/* Lets time pass until the broker sends something, and returns that. */
static struct rpc_msg *
await_rpc(void)
{
    struct rpc_msg *rpc;
    world_commit(&w);
    for (int ms = 0; (rpc = world_rpc(&w, &outgoing)) == NULL; ms++) {
        ck_assert_int_lt(ms, WAIT_MAX_MS);
        advance(1);
    }
    return rpc;
}

static struct api_request *
call(struct api_request *request)
{
    broker_handle(w.b, &request->rpc);
    ck_assert_ptr_eq(await_rpc(), request);
    return request;
}

static struct request *
run_admin(struct request *r)
{
    world_send(&w, r);
    ck_assert_ptr_eq(await_rpc(), r);
    return r;
}

static unsigned
admin_code(enum admin_command command, const struct uuid *id)
{
    struct request *r = run_admin(admin_request(command, id));
    unsigned code = r->reply.code;
    rpc_free(&r->rpc);
    return code;
}

/* Publishes a message with the key "a", "b" or "c" in turn, and adds its id to `ids`. */
static void
publish(size_t body_bytes, struct message_fields fields)
{
    struct api_request *request = demo_request(API_SEND, 1, 1);
    struct api_send *send = &request->send[0];
    send->publish.body = blob_new(body_bytes + 1);
    memset(send->publish.body->data, 'x', body_bytes);
    send->publish.body->data[body_bytes] = (uint8_t)('a' + id_count % 3);
    send->publish.fields.type = 1;
    send->publish.fields.key_size = 1;
    send->publish.fields.ttl_ms = fields.ttl_ms;
    send->publish.fields.delay_secs = fields.delay_secs;
    send->publish.uses_default_delay = false;
    if (fields.priority != 0)
        send->publish.fields.priority = fields.priority;
    call(request);
    ck_assert_uint_eq(request->code + request->results[0].code, 0);
    ids[id_count++] = request->results[0].id;
    rpc_free(&request->rpc);
}

static void
publish_many(uint32_t count, size_t body_bytes)
{
    for (; count > 0; count--)
        publish(body_bytes, (struct message_fields){.ttl_ms = 0});
}

/* --- Parked requests --- */

START_TEST(later_requests_of_a_connection_wait_behind_a_search)
{
    publish_many(3, 10);
    segments_page_out(&w, world_queue(&w), 10, NULL);
    struct request *requests[] = {
        admin_request(ADMIN_DELMSG, &ids[1]), admin_request(ADMIN_GETLIVESTATS, NULL),
        admin_request(ADMIN_GETMSG, &ids[1]), admin_request(ADMIN_GETMSG, &ids[2])};
    static const unsigned codes[] = {0, 0, FAILURE_NO_MESSAGE, 0};
    for (int i = 0; i < 4; i++)
        world_send(&w, requests[i]);
    for (int i = 0; i < 4; i++) {
        ck_assert_ptr_eq(await_rpc(), requests[i]);
        ck_assert_uint_eq(requests[i]->reply.code, codes[i]);
    }
    ck_assert_uint_eq(requests[1]->reply.live[STATS_MESSAGES], 2);
    ck_assert_uint_eq(world_queue(&w)->counts.paged, 2); /* Reads page nothing in. */
    for (int i = 0; i < 4; i++)
        rpc_free(&requests[i]->rpc);
}
END_TEST

START_TEST(a_disconnect_or_a_failover_frees_a_parked_request)
{
    publish_many(3, 10);
    segments_page_out(&w, world_queue(&w), 10, NULL);
    world_send(&w, admin_request(ADMIN_DELMSG, &ids[1]));
    world_send(&w, admin_request(ADMIN_DELMSG, &ids[2]));
    if (_i == 0)
        broker_handle(w.b, &world_signal(RPC_CLOSED, ADMIN)->rpc);
    else
        world_fail_over(&w);
    advance(1200);
    ck_assert_uint_eq(world_drain(&w), 0);
    ck_assert(list_is_empty(&w.b->parking.requests));
    ck_assert_uint_eq(w.b->scans.window_count, 0);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 3);
}
END_TEST

START_TEST(an_operator_request_is_rejected_if_its_queue_is_deleted_meanwhile)
{
    uint64_t batch;
    publish_many(3, 10);
    segments_page_out(&w, world_queue(&w), 10, NULL);
    struct request *r = admin_request(ADMIN_GETMSG, &ids[1]);
    r->rpc.conn = 77;
    ck_assert_int_eq(broker_admin_request(w.b, slice_from_text("demo"), r), ST_OK);
    ck_assert_int_eq(broker_delete_queue(w.b, slice_from_text("demo"), &batch), ST_OK);
    rpc_free(await_rpc()); /* Closes the admin client. */
    ck_assert_ptr_eq(await_rpc(), r);
    ck_assert_uint_eq(r->reply.code, FAILURE_NO_QUEUE);
    ck_assert_uint_eq(w.state->backlog_segments, 0);
    rpc_free(&r->rpc);
}
END_TEST

START_TEST(an_unreadable_segment_is_an_error_and_not_a_missing_message)
{
    publish_many(3, 10);
    segments_page_out(&w, world_queue(&w), 10, NULL);
    w.files[0].is_unavailable = true;
    ck_assert_uint_eq(admin_code(ADMIN_GETMSG, &ids[1]), FAILURE_BACKLOG_READ);
    w.files[0].is_unavailable = false;
    ck_assert_uint_eq(admin_code(ADMIN_GETMSG, &ids[1]), 0);
}
END_TEST

/* Three requests arrive together, and a fourth after 1.5 seconds. */
START_TEST(requests_for_an_unavailable_segment_wait_two_seconds_from_their_arrival)
{
    int replies = 0;
    publish_many(3, 10);
    segments_page_out(&w, world_queue(&w), 10, NULL);
    w.files[0].is_unavailable = true;
    for (int i = 0; i < 3; i++)
        world_send(&w, admin_request(ADMIN_GETMSG, &ids[i]));
    for (int ms = 10; replies < 4; ms += 10) {
        ck_assert_int_le(ms, replies < 3 ? 2500 : 3700);
        world_tick(&w, 10);
        if (ms == 1500)
            world_send(&w, admin_request(ADMIN_GETMSG, &ids[0]));
        world_commit(&w);
        for (struct rpc_msg *rpc; (rpc = world_rpc(&w, &outgoing)) != NULL; replies++) {
            ck_assert_int_ge(ms, replies < 3 ? 2000 : 3500);
            ck_assert_uint_eq(CONTAINER_OF(rpc, struct request, rpc)->reply.code,
                              FAILURE_BACKLOG_READ);
            rpc_free(rpc);
        }
    }
}
END_TEST

/* Requests a message whose segment is repaired after repair_ms. Cluster time steps by step_ms during the wait. */
static void
expect_reply_after_repair(int repair_ms, uint64_t step_ms)
{
    struct rpc_msg *reply = NULL;
    publish_many(3, 10);
    segments_page_out(&w, world_queue(&w), 10, NULL);
    struct request *r = admin_request(ADMIN_GETMSG, &ids[1]);
    world_send(&w, r);
    for (int ms = 0; reply == NULL; ms += 10) {
        ck_assert_int_le(ms, 2100);
        w.files[0].is_unavailable = ms < repair_ms;
        world_tick(&w, 10);
        if (ms == 100)
            broker_tick(w.b, w.now_ms, broker_cluster_time_ms(w.b) + step_ms);
        world_commit(&w);
        reply = world_rpc(&w, &outgoing);
    }
    ck_assert_uint_eq(r->reply.code, 0);
    rpc_free(reply);
}

START_TEST(a_request_sees_a_repair_just_before_its_deadline)
{
    expect_reply_after_repair(1980, 0);
}
END_TEST

START_TEST(a_clock_step_does_not_end_the_wait_for_a_repair)
{
    expect_reply_after_repair(500, 60000);
}
END_TEST

START_TEST(a_slow_read_after_one_failed_read_does_not_fail_a_request)
{
    struct segment_read read;
    struct rpc_msg *reply = NULL;
    publish_many(3, 10);
    segments_page_out(&w, world_queue(&w), 10, NULL);
    struct request *r = admin_request(ADMIN_GETMSG, &ids[1]);
    world_send(&w, r);
    ck_assert(broker_take_segment_read(w.b, &read));
    broker_segment_was_read(w.b, read.id, NULL);
    for (int ms = 0; reply == NULL; ms += 10) {
        ck_assert_int_le(ms, 3000);
        w.is_paging = ms >= 2500;
        world_tick(&w, 10);
        world_commit(&w);
        reply = world_rpc(&w, &outgoing);
    }
    ck_assert_uint_eq(r->reply.code, 0);
    rpc_free(reply);
}
END_TEST

/* A read fails early, but a waiting snapshot keeps the broker from seeing that until after the deadline. */
START_TEST(a_read_from_before_the_deadline_is_not_the_last_one)
{
    struct segment_read read;
    struct rpc_msg *reply = NULL;
    publish_many(3, 10);
    segments_page_out(&w, world_queue(&w), 10, NULL);
    struct request *r = admin_request(ADMIN_GETMSG, &ids[1]);
    world_send(&w, r);
    for (int i = 0; i < 2; i++) {
        while (!broker_take_segment_read(w.b, &read))
            world_tick(&w, 1);
        broker_segment_was_read(w.b, read.id, NULL);
    }
    for (int ms = 0; reply == NULL; ms += 10) {
        ck_assert_int_le(ms, 2600);
        broker_set_quiet(w.b, ms < 2500);
        world_tick(&w, 10);
        world_commit(&w);
        reply = world_rpc(&w, &outgoing);
    }
    ck_assert_uint_eq(r->reply.code, 0);
    rpc_free(reply);
}
END_TEST

/* Each read takes half a second, and the message is at the end of a 6 MB segment. */
START_TEST(a_slow_search_fails_and_its_retry_continues_it)
{
    struct rpc_msg *reply = NULL;
    publish_many(150, 40000);
    segments_page_out(&w, world_queue(&w), 150, NULL);
    struct request *r = admin_request(ADMIN_GETMSG, &ids[149]);
    world_send(&w, r);
    for (int ms = 0; reply == NULL; ms += 500) {
        ck_assert_int_le(ms, PARKED_MAX_MS);
        world_tick(&w, 500);
        world_commit(&w);
        reply = world_rpc(&w, &outgoing);
    }
    ck_assert_uint_eq(r->reply.code, FAILURE_BACKLOG_SEARCH);
    rpc_free(reply);
    world_tick(&w, 2000); /* Frees the abandoned window. */
    ck_assert_uint_eq(admin_code(ADMIN_GETMSG, &ids[149]), 0);
    ck_assert_uint_lt(w.read_bytes, world_queue(&w)->counts.segment_bytes / 2 * 3);
}
END_TEST

/* The search has to read the first segment, whose id range includes the message. */
START_TEST(a_search_finds_a_message_that_is_paged_out_meanwhile)
{
    publish(10, (struct message_fields){.priority = 1});
    publish(10, (struct message_fields){.priority = 2});
    publish(10, (struct message_fields){.priority = 1});
    struct queue *q = world_queue(&w);
    struct message *outer[] = {queue_message(q, &ids[0]), queue_message(q, &ids[2])};
    struct message *inner = queue_message(q, &ids[1]);
    segments_write(&w, q, outer, 2, false);
    struct request *r = admin_request(ADMIN_PURGE, NULL);
    r->admin->bulk.key_size = 1;
    r->admin->bulk.key[0] = 'b';
    world_send(&w, r);
    segments_write(&w, q, &inner, 1, false);
    ck_assert_ptr_eq(await_rpc(), r);
    ck_assert_uint_eq(r->reply.number, 1);
    ck_assert_uint_eq(q->counts.messages, 2);
    rpc_free(&r->rpc);
}
END_TEST

static enum scan_action
stop_cb(void *ctx, struct message *m)
{
    *(struct uuid *)ctx = m->id;
    return SCAN_STOP;
}

/* The scan's window has a stale entry for the message, followed by the current one. */
START_TEST(a_scan_does_not_pass_a_message_that_was_paged_out_twice)
{
    publish_many(2, 10);
    struct queue *q = world_queue(&w);
    segments_page_out(&w, q, 10, NULL);
    const struct scan_range range = {.class = SCAN_FOR_TASK, .queue = q};
    struct scan_progress progress;
    struct uuid stopped_at = {{0}};
    ck_assert_int_eq(scan_range(w.b, &range, stop_cb, &stopped_at, &progress), ST_AGAIN);
    advance(10);
    struct message *m;
    ck_assert_int_eq(scan_find(w.b, q, &ids[0], FIND_LIVE | FIND_PAGE_IN, &m), ST_AGAIN);
    advance(10);
    ck_assert_int_eq(scan_find(w.b, q, &ids[0], FIND_LIVE | FIND_PAGE_IN, &m), ST_OK);
    segments_write(&w, q, &m, 1, false);
    ck_assert_int_eq(scan_range(w.b, &range, stop_cb, &stopped_at, &progress), ST_OK);
    ck_assert_int_eq(uuid_compare(&stopped_at, &ids[0]), 0);
    ck_assert_int_lt(uuid_compare(&progress.seen, &ids[0]), 0);
}
END_TEST

/* Each search is for a different message near the end of a 6 MB segment. */
START_TEST(concurrent_searches_share_one_read_rate_and_all_finish)
{
    enum { CLIENTS = WINDOW_SLOTS, FIRST_CONN = 100 };
    publish_many(150, 40000);
    segments_page_out(&w, world_queue(&w), 150, NULL);
    log_in_admins(FIRST_CONN, CLIENTS);
    for (unsigned i = 0; i < CLIENTS; i++) {
        struct request *r = admin_request(ADMIN_GETMSG, &ids[149 - i]);
        r->rpc.conn = FIRST_CONN + i;
        world_send(&w, r);
    }
    advance(1); /* Serves the first read of each search. */
    uint64_t first_bytes = w.read_bytes;
    world_tick(&w, 500); /* A long iteration does not increase the next one's share. */
    world_tick(&w, 1);
    ck_assert_uint_le(w.read_bytes - first_bytes, 1u << 20);
    advance(8); /* With the two above, ten iterations have had their share. */
    ck_assert_uint_le(w.read_bytes - first_bytes, 10 * 256000 + (1u << 20));
    for (unsigned i = 0; i < CLIENTS; i++) {
        struct request *r = CONTAINER_OF(await_rpc(), struct request, rpc);
        ck_assert_uint_eq(r->reply.code, 0);
        rpc_free(&r->rpc);
    }
}
END_TEST

/* An admin command runs after the reads of its iteration have been issued. */
START_TEST(the_read_of_a_new_scan_needs_the_next_iteration_at_once)
{
    struct message *m;
    publish_many(3, 10);
    segments_page_out(&w, world_queue(&w), 10, NULL);
    advance(10);
    ck_assert_int_eq(scan_find(w.b, world_queue(&w), &ids[1], FIND_LIVE, &m), ST_AGAIN);
    ck_assert_uint_le(broker_deadline(w.b), w.now_ms);
    advance(10);
    ck_assert_uint_gt(broker_deadline(w.b), w.now_ms);
}
END_TEST

START_TEST(reading_ahead_leaves_slots_for_other_scans)
{
    publish_many(WINDOW_SLOTS, 10);
    segments_page_out(&w, world_queue(&w), WINDOW_SLOTS, NULL);
    advance(10);
    for (unsigned i = 0; i < WINDOW_SLOTS; i++)
        scan_read_ahead(w.b, &(struct scan_range){.queue = world_queue(&w), .last = &ids[i]});
    ck_assert_uint_eq(w.b->scans.window_count, WINDOW_SLOTS / 2 - 1);
    advance(10);
    ck_assert_uint_gt(w.read_bytes, 0);
    ck_assert_uint_eq(admin_code(ADMIN_GETMSG, &ids[1]), 0);
}
END_TEST

START_TEST(a_memory_shortage_rejects_a_move_from_disk_but_not_a_delete)
{
    publish_many(4, 10);
    segments_page_out(&w, world_queue(&w), 10, NULL);
    publish_many(1, 10);
    if (_i == 0)
        w.b->memory.has_pressure = true;
    else
        w.b->memory.budget_bytes = memory_used_bytes(w.b) + 2048;
    ck_assert_uint_eq(admin_code(ADMIN_MOVETODLQ, &ids[1]), FAILURE_NO_MEMORY);
    ck_assert_uint_eq(world_queue(&w)->totals.paged_in, 0);
    ck_assert_uint_eq(admin_code(ADMIN_MOVETODLQ, &ids[4]), 0);
    ck_assert_uint_eq(admin_code(ADMIN_DELMSG, &ids[1]), 0);
    ck_assert_uint_eq(admin_code(ADMIN_MOVETODLQ, &ids[1]), FAILURE_NO_MESSAGE);
}
END_TEST

/* --- Lists --- */

START_TEST(a_list_spans_windows_and_reads_a_sorted_backlog_about_once)
{
    const bool is_before = _i == 1;
    const uint32_t total = 330;
    publish_many(total, 40000);
    segments_page_out(&w, world_queue(&w), 140, NULL);
    for (uint32_t done = 0; done < total;) {
        const struct uuid *from = &ids[is_before ? total - done : done - (done > 0)];
        struct request *r = admin_request(ADMIN_GETMSGS, done == 0 ? NULL : from);
        r->admin->is_before = is_before;
        r->admin->count = done == 0 ? 230 : 10;
        uint32_t count = run_admin(r)->reply.row_count;
        ck_assert_uint_eq(count, r->admin->count);
        for (uint32_t i = 0; i < count; i++)
            ck_assert_mem_eq(&r->reply.rows[i].id,
                             &ids[(is_before ? total - done - count : done) + i], UUID_SIZE);
        done += count;
        rpc_free(&r->rpc);
    }
    ck_assert_uint_lt(w.read_bytes, 2 * world_queue(&w)->counts.segment_bytes);
}
END_TEST

START_TEST(sqs_inspection_visits_all_messages_and_wraps_around)
{
    uint64_t seed = 1;
    publish_many(12, 10);
    segments_page_out(&w, world_queue(&w), 3, &seed);
    for (uint32_t at = 0; at < 24; at += 4) {
        struct api_request *request = demo_request(API_RECEIVE, 2, 4);
        request->flags = API_BROWSES;
        ck_assert_uint_eq(call(request)->message_count, 4);
        for (uint32_t i = 0; i < 4; i++)
            ck_assert_mem_eq(&request->messages[i].handle.id, &ids[(at + i) % 12], UUID_SIZE);
        rpc_free(&request->rpc);
    }
}
END_TEST

/* --- Receipt handles --- */

static struct api_request *
delete_request(struct api_receipt_handle handle, uint64_t conn)
{
    struct api_request *request = demo_request(API_DELETE, conn, 1);
    request->handles[0] = handle;
    request->flags = API_ACCEPTS_OVERDUE | API_ACCEPTS_OLD_HANDLE;
    return request;
}

static unsigned
delete_late(struct api_receipt_handle handle)
{
    struct api_request *request = call(delete_request(handle, 3));
    unsigned code = request->code != 0 ? request->code : request->results[0].code;
    rpc_free(&request->rpc);
    return code;
}

/* Publishes and receives three messages, and lets their leases expire. Returns the second
 * handle. */
static struct api_receipt_handle
expire_three_leases(void)
{
    publish_many(3, 10);
    (void)receive(&w);
    struct api_receipt_handle handle = receive(&w);
    (void)receive(&w);
    world_tick(&w, 60000);
    return handle;
}

START_TEST(a_late_delete_removes_a_paged_out_message)
{
    struct api_receipt_handle handle = expire_three_leases();
    struct api_receipt_handle forged = {handle.id, handle.lease + 1};
    segments_page_out(&w, world_queue(&w), 10, NULL);
    ck_assert_uint_eq(delete_late(forged), FAILURE_NO_LEASE);
    ck_assert_uint_eq(world_queue(&w)->totals.paged_in, 0);
    ck_assert_uint_eq(delete_late(handle), 0);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 2);
    ck_assert_uint_eq(delete_late(handle), FAILURE_GONE);
}
END_TEST

START_TEST(an_abandoned_search_does_not_delay_the_next_handle)
{
    struct api_receipt_handle handle = expire_three_leases();
    segments_page_out(&w, world_queue(&w), 10, NULL);
    broker_handle(w.b, &delete_request((struct api_receipt_handle){ids[0], 1}, 4)->rpc);
    broker_handle(w.b, &world_signal(RPC_CLOSED, 4)->rpc);
    uint64_t start_ms = w.now_ms;
    ck_assert_uint_eq(delete_late(handle), 0);
    ck_assert_uint_lt(w.now_ms - start_ms, 50);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 2);
}
END_TEST

START_TEST(a_late_delete_of_a_paged_out_dead_letter_fails)
{
    create_queue(&w, "dlq");
    set_setting(&w, SETTING_MAX_DELIVERIES, 1);
    if (_i == 1)
        set_setting(&w, SETTING_DEAD_LETTER_QUEUE, named("dlq")->number);
    struct api_receipt_handle handle = expire_three_leases();
    segments_page_out(&w, named(_i == 1 ? "dlq" : "demo"), 10, NULL);
    ck_assert_uint_eq(w.state->messages_bytes, 0);
    ck_assert_uint_eq(delete_late(handle), FAILURE_NO_LEASE);
}
END_TEST

START_TEST(a_handle_causes_a_read_only_if_a_lease_may_have_existed)
{
    publish_many(3, 10);
    segments_page_out(&w, world_queue(&w), 10, NULL);
    struct api_receipt_handle handle = {ids[1], 1}, forged = handle;
    forged.id.b[UUID_SIZE - 1] ^= 1;
    ck_assert_uint_eq(delete_late(forged), FAILURE_GONE);
    ck_assert_uint_eq(w.read_bytes, 0);
    world_fail_over(&w); /* A machine crash could have undone the handle's lease. */
    ck_assert_uint_eq(delete_late(handle), FAILURE_NO_LEASE);
}
END_TEST

/* The other queue's segment spans the handle's id. Only a delete needs to know whether the message
 * has moved, and it cannot match a message that was never leased. */
START_TEST(a_stale_handle_does_not_read_other_queues_needlessly)
{
    create_queue(&w, "other");
    if (_i == 0)
        publish_many(3, 10);
    struct api_receipt_handle handle =
        _i == 0 ? (struct api_receipt_handle){ids[1], 1} : expire_three_leases();
    segments_page_out(&w, world_queue(&w), 10, NULL);
    world_fail_over(&w);
    w.state->max_untracked_id = ids[2]; /* Loading a snapshot has this effect. */
    w.read_bytes = 0;
    struct api_request *request =
        api_request_new(_i == 0 ? API_DELETE : API_EXTEND, 3, slice_from_text("other"), 1);
    request->handles[0] = handle;
    request->handle_secs[0] = 0;
    ck_assert_uint_eq(call(request)->results[0].code, FAILURE_GONE);
    ck_assert_uint_eq(w.read_bytes, 0);
    rpc_free(&request->rpc);
}
END_TEST

/* The first search skips the segment in which the second one must find a message. */
START_TEST(a_search_for_handles_serves_only_its_own_queue)
{
    static const char *const names[] = {"other", "demo"};
    create_queue(&w, "other");
    publish_many(1, 10);
    (void)receive(&w);
    world_tick(&w, 60000);
    publish_many(1, 10);
    segments_page_out(&w, world_queue(&w), 1, NULL);
    world_fail_over(&w);
    w.state->max_untracked_id = ids[1];
    for (unsigned k = 0; k < 2; k++) {
        struct api_request *request = api_request_new(API_DELETE, 3, slice_from_text(names[k]), 2);
        for (unsigned i = 0; i < 2; i++)
            request->handles[i] = (struct api_receipt_handle){ids[i], 1};
        ck_assert_uint_eq(call(request)->results[1].code, k == 0 ? FAILURE_GONE : FAILURE_NO_LEASE);
        rpc_free(&request->rpc);
    }
}
END_TEST

START_TEST(forged_handles_are_bounded_and_do_not_delay_an_admin)
{
    const uint32_t count = PARKED_PER_QUEUE + 10;
    publish_many(1, 10);
    (void)receive(&w);
    world_tick(&w, 60000);
    publish_many(50, 40000);
    segments_page_out(&w, world_queue(&w), 100, NULL);
    for (uint32_t i = 0; i < count; i++) {
        struct api_receipt_handle forged = {ids[1 + i % 49], 1};
        forged.id.b[UUID_SIZE - 1] ^= (uint8_t)(1 + i / 49);
        broker_handle(w.b, &delete_request(forged, 100 + i)->rpc);
    }
    world_commit(&w);
    ck_assert_uint_eq(world_drain(&w), 10);
    world_send(&w, admin_request(ADMIN_DELMSG, &ids[1]));
    advance(10);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 50);
    advance(190);
    /* The rate counts the parsed bytes, and a search ends in the middle of a read on average. */
    ck_assert_uint_lt(w.read_bytes, 2 * 200 * 32000 + (2u << 20));
    ck_assert_uint_gt(world_drain(&w), 5);
    for (uint32_t i = 0; i < count; i++)
        broker_handle(w.b, &world_signal(RPC_CLOSED, 100 + i)->rpc);
    ck_assert(list_is_empty(&w.b->parking.requests));
}
END_TEST

START_TEST(stale_handles_walk_a_large_manifest_at_a_limited_rate)
{
    enum { REQUESTS = 50 };
    publish_many(1000, 10);
    segments_page_out(&w, world_queue(&w), 1, NULL);
    w.state->max_untracked_id = ids[999]; /* Loading a snapshot has this effect. */
    struct api_receipt_handle stale = {ids[500], 1};
    stale.id.b[UUID_SIZE - 1] ^= 1;
    for (unsigned i = 0; i < REQUESTS; i++)
        broker_handle(w.b, &delete_request(stale, 100 + i)->rpc);
    world_commit(&w);
    size_t replies = world_drain(&w);
    ck_assert(replies > 0 && replies <= 5);
    for (; replies < REQUESTS; replies++) {
        struct api_request *request = CONTAINER_OF(await_rpc(), struct api_request, rpc);
        ck_assert_uint_eq(request->code, 0);
        ck_assert_uint_eq(request->results[0].code, FAILURE_GONE);
        rpc_free(&request->rpc);
    }
}
END_TEST

START_TEST(searches_of_all_queues_walk_a_large_manifest_at_a_limited_rate)
{
    const struct scan_ids missing = {.count = 1};
    unsigned count = 0;
    publish_many(1000, 10);
    segments_page_out(&w, world_queue(&w), 1, NULL);
    for (unsigned i = 0; i < 50; i++)
        count += scan_ids(w.b, &missing, NULL, NULL) == ST_OK;
    ck_assert(count > 0 && count <= 5);
}
END_TEST

/* Two queues search for the same 12 MB of messages, with their handles in opposite orders. */
START_TEST(only_one_search_for_handles_holds_more_than_a_window)
{
    static const char *const names[] = {"demo", "other"};
    create_queue(&w, "other");
    publish_many(API_ENTRIES, 750000);
    struct api_receipt_handle outdated[API_ENTRIES];
    for (unsigned i = 0; i < API_ENTRIES; i++) {
        outdated[i] = receive(&w);
        outdated[i].lease--;
    }
    world_tick(&w, 60000);
    segments_page_out(&w, world_queue(&w), 8, NULL);
    ck_assert_uint_eq(world_queue(&w)->counts.paged, id_count);
    w.state->max_untracked_id = ids[API_ENTRIES - 1];
    for (unsigned k = 0; k < 2; k++) {
        struct api_request *request =
            api_request_new(API_DELETE, 100 + k, slice_from_text(names[k]), API_ENTRIES);
        for (unsigned i = 0; i < API_ENTRIES; i++)
            request->handles[i] = outdated[k == 0 ? i : API_ENTRIES - 1 - i];
        broker_handle(w.b, &request->rpc);
    }
    uint64_t first_bytes = 0;
    for (unsigned k = 0; k < 2; k++) {
        struct api_request *request = CONTAINER_OF(await_rpc(), struct api_request, rpc);
        ck_assert_uint_eq(request->code, 0);
        for (unsigned i = 0; i < API_ENTRIES; i++)
            ck_assert_uint_eq(request->results[i].code, FAILURE_NO_LEASE);
        first_bytes = k == 0 ? w.read_bytes : first_bytes;
        rpc_free(&request->rpc);
    }
    ck_assert_uint_lt(first_bytes, w.read_bytes / 6 * 5);
    advance(200);
    ck_assert_uint_eq(w.b->scans.window_count, 0);
}
END_TEST

static enum scan_action
count_cb(void *ctx, struct message *m)
{
    (void)m;
    ++*(unsigned *)ctx;
    return SCAN_CONTINUE;
}

/* Searches for the first `count` ids. */
static enum status
search_ids(uint32_t count, unsigned *found)
{
    struct scan_ids wanted = {.class = SCAN_FOR_TASK, .queue = world_queue(&w), .count = count};
    enum status status;
    memcpy(wanted.ids, ids, count * sizeof *ids);
    while ((status = scan_ids(w.b, &wanted, count_cb, found)) == ST_AGAIN)
        advance(10);
    return status;
}

START_TEST(scan_windows_hold_only_a_few_large_messages)
{
    unsigned found = 0;
    publish_many(5, 14u << 20);
    segments_page_out(&w, world_queue(&w), 1, NULL);
    ck_assert(search_ids(4, &found) == ST_OK && found == 4);
    ck_assert_int_eq(search_ids(5, &found), ST_TIMEOUT);

    struct scan_progress progress = {.is_end = false};
    for (found = 0; !progress.is_end;) {
        const struct uuid after = progress.seen;
        const struct scan_range range = {.queue = world_queue(&w), .after = &after};
        while (scan_range(w.b, &range, count_cb, &found, &progress) == ST_AGAIN)
            advance(10);
        ck_assert_uint_le(w.b->scans.window_count, 2);
    }
    ck_assert_uint_eq(found, 5);
}
END_TEST

/* A scan that has read a large message waits until every larger scan window has been used. */
START_TEST(reading_ahead_delays_no_scan_of_a_large_message)
{
    publish_many(1, 3 * WINDOW_BYTES);
    segments_page_out(&w, world_queue(&w), 1, NULL);
    publish_many(2, WINDOW_BYTES + 1);
    segments_page_out(&w, world_queue(&w), 2, NULL);
    advance(10);
    scan_read_ahead(w.b, &(struct scan_range){.queue = world_queue(&w), .last = &ids[0]});
    advance(100);
    const struct scan_range rest = {.queue = world_queue(&w), .after = &ids[0]};
    struct scan_progress progress;
    unsigned found = 0;
    for (unsigned ms = 0; scan_range(w.b, &rest, count_cb, &found, &progress) == ST_AGAIN; ms++) {
        ck_assert_uint_lt(ms, 500);
        advance(1);
    }
    ck_assert_uint_eq(found, 1);
}
END_TEST

/* --- Purge, expiry and counters --- */

START_TEST(a_purge_drops_segments_without_reading_them)
{
    publish_many(30, 10);
    ck_assert_uint_eq(admin_code(ADMIN_MOVETODLQ, &ids[7]), 0);
    segments_page_out(&w, world_queue(&w), 4, NULL);
    struct api_request *request = call(demo_request(API_PURGE, 2, 0));
    ck_assert_uint_eq(request->code, 0);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 1); /* The dead letter. */
    ck_assert_uint_eq(world_queue(&w)->ledger.removed[REMOVED_DELETED], 29);
    ck_assert_uint_eq(w.read_bytes, 0);
    rpc_free(&request->rpc);
}
END_TEST

START_TEST(a_purge_spares_newer_messages_in_the_same_segment)
{
    publish_many(10, 10);
    segments_page_out(&w, world_queue(&w), 4, NULL);
    struct bulk bulk = {.states = BULK_STATE_WAITING, .has_last = true, .last = ids[5]};
    struct bulk_result result = {.has_more = true};
    uint64_t count = 0;
    for (int ms = 0; result.has_more; ms++, advance(1)) {
        ck_assert_int_lt(ms, 100);
        if (broker_bulk(w.b, slice_from_text("demo"), &bulk, false, &result) == ST_OK)
            count += result.count;
    }
    ck_assert_uint_eq(count, 6);
    ck_assert_uint_eq(world_queue(&w)->totals.paged_in, 2);
    ck_assert_uint_eq(admin_code(ADMIN_GETMSG, &ids[6]), 0);
}
END_TEST

static struct api_queue
queue_attributes(void)
{
    struct api_request *request = call(demo_request(API_QUEUE_GET, 2, 0));
    struct api_queue info = *request->info;
    rpc_free(&request->rpc);
    return info;
}

START_TEST(retention_drops_expired_segments_and_searches_the_partly_expired_one)
{
    const bool is_dead = _i == 1;
    set_setting(&w, is_dead ? SETTING_DLQ_RETENTION_SECS : SETTING_RETENTION_SECS, 100);
    for (uint32_t i = 0; i < 12; i++) {
        publish_many(1, 10);
        if (is_dead)
            ck_assert_uint_eq(admin_code(ADMIN_MOVETODLQ, &ids[i]), 0);
        world_tick(&w, 1000);
    }
    segments_page_out(&w, world_queue(&w), 4, NULL);
    world_tick(&w, 93500);
    struct api_queue info = queue_attributes();
    ck_assert_uint_eq(is_dead ? info.dead : info.waiting, 6);
    ck_assert_uint_eq(world_queue(&w)->totals.paged_in, 2);
    ck_assert_uint_eq(
        world_queue(&w)->ledger.removed[is_dead ? REMOVED_EXPIRED : REMOVED_EXPIRED_UNDELIVERED],
        6);
}
END_TEST

START_TEST(a_segment_is_read_again_only_when_another_message_expires)
{
    publish(10, (struct message_fields){.ttl_ms = 0});
    publish(10, (struct message_fields){.ttl_ms = 300000});
    publish(10, (struct message_fields){.ttl_ms = 1000});
    segments_page_out(&w, world_queue(&w), 10, NULL);
    uint64_t size_bytes = world_queue(&w)->counts.segment_bytes;
    for (int secs = 20; secs <= 320; secs += 20) {
        world_tick(&w, 20000);
        advance(5);
        ck_assert_uint_eq(world_queue(&w)->counts.messages, secs < 300 ? 2 : 1);
        ck_assert_uint_eq(w.read_bytes, secs < 300 ? size_bytes : 2 * size_bytes);
    }
}
END_TEST

START_TEST(a_large_queue_is_searched_slowly_for_expired_messages)
{
    for (int i = 0; i < 100; i++)
        publish(40000, (struct message_fields){.ttl_ms = i % 10 == 9 ? 1000 : 0});
    segments_page_out(&w, world_queue(&w), 50, NULL);
    world_tick(&w, 20000);
    advance(400);
    ck_assert_uint_lt(w.read_bytes, 2500000);
    advance(800);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 90);
}
END_TEST

START_TEST(counters_and_ages_include_paged_out_messages)
{
    struct queue_live live;
    const struct queue *q = world_queue(&w);
    uint64_t first_ms = broker_cluster_time_ms(w.b);
    publish_many(4, 10);
    ck_assert_uint_eq(admin_code(ADMIN_MOVETODLQ, &ids[3]), 0);
    world_tick(&w, 5000);
    for (int i = 0; i < 3; i++)
        publish(10, (struct message_fields){.delay_secs = 900});
    segments_page_out(&w, world_queue(&w), 3, NULL);
    struct api_queue info = queue_attributes();
    ck_assert(info.waiting == 3 && info.delayed == 3 && info.dead == 1);
    broker_queue_live(w.b, q, &live);
    ck_assert(live.columns[STATS_DELAYED] == 3 && live.columns[STATS_DEAD] == 1);
    ck_assert_uint_eq(backlog_first_ready_ms(q), first_ms);
    ck_assert_uint_le(backlog_first_received_ms(q) - first_ms, LIMIT_ID_AHEAD_MS);
    world_stop(&w);
    broker_queue_live(w.b, q, &live);
    ck_assert_msg(live.columns[STATS_DELAYED] == 0, "a follower has no clock to count delays");
    world_lead(&w);
}
END_TEST

/* --- Tasks --- */

/* Makes `count` dead letters in "demo" or, for TASK_MOVE, in "dlq". Returns the name of
 * that queue. */
static const char *
make_dead_letters(enum task_kind kind, uint32_t count)
{
    create_queue(&w, "dlq");
    if (kind == TASK_MOVE)
        set_setting(&w, SETTING_DEAD_LETTER_QUEUE, named("dlq")->number);
    publish_many(count, 10);
    for (uint32_t i = 0; i < count; i++)
        ck_assert_uint_eq(admin_code(ADMIN_MOVETODLQ, &ids[i]), 0);
    advance(1);
    return kind == TASK_MOVE ? "dlq" : "demo";
}

/* The dry run leaves the messages in the scan cache. One step can then drop a segment of the queue,
 * and page in more from the dead-letter queue than one log entry takes. */
START_TEST(a_purge_audits_dropped_segments_after_a_large_page_in)
{
    segments_page_out(&w, named(make_dead_letters(TASK_REDRIVE, 2)), 10, NULL);
    set_setting(&w, SETTING_DEAD_LETTER_QUEUE, named("dlq")->number);
    publish_many(8, LIMIT_ENTRY_CLOSE_BYTES / 4);
    for (uint32_t i = 2; i < id_count; i++)
        ck_assert_uint_eq(admin_code(ADMIN_MOVETODLQ, &ids[i]), 0);
    advance(1);
    segments_page_out(&w, named("dlq"), 4, NULL);
    const struct slice name = slice_from_text("demo");
    const struct bulk bulk = {.states = BULK_STATE_DEAD, .has_last = true, .last = ids[8]};
    struct bulk_result result;
    for (int ms = 0; broker_bulk(w.b, name, &bulk, true, &result) != ST_OK; ms++, advance(1))
        ck_assert_int_lt(ms, WAIT_MAX_MS);
    ck_assert_int_eq(broker_bulk(w.b, name, &bulk, false, &result), ST_OK);
    ck_assert_uint_eq(result.count, 9);
    ck_assert_uint_eq(broker_event_totals(w.b)->added[EVENT_DLQ_PURGE], 1);
}
END_TEST

/* There are more dead letters than fit into one window. */
START_TEST(a_filtered_task_survives_a_failover_and_pages_in_only_matches)
{
    const struct task_spec spec = {.kind = (enum task_kind)_i, .key = slice_from_text("b")};
    const uint32_t total = 12000;
    const char *name = make_dead_letters(spec.kind, total);
    uint64_t seed = 1;
    segments_page_out(&w, named(name), 3000, &seed);
    segments_page_out(&w, named(name), 3000, NULL);
    ck_assert_uint_eq(broker_start_task(w.b, named(name), &spec), 0);
    for (int ms = 0; task_running(named(name), spec.kind) != NULL; ms++) {
        ck_assert_int_lt(ms, WAIT_MAX_MS);
        world_commit(&w);
        world_tick(&w, 1);
        /* The step that has just run is never committed. */
        if (task_by_age(named(name), 0)->moved == 2000 && seed != 0) {
            world_fail_over(&w);
            seed = 0;
        }
    }
    const struct queue_task *task = task_by_age(named(name), 0);
    ck_assert(seed == 0 && task->state == TASK_FINISHED);
    ck_assert(task->moved == total / 3 && task->total == total);
    ck_assert_uint_eq(named(name)->counts.paged, total - total / 3);
    const struct message *m = waiting_first(world_queue(&w));
    for (uint32_t i = 1; i < total; i += 3, m = waiting_next(m))
        ck_assert_mem_eq(&m->id, &ids[i], UUID_SIZE);
}
END_TEST

START_TEST(a_new_leader_keeps_the_count_and_the_text_filter_of_a_redrive)
{
    const struct slice text = slice_from_text(_i == 0 ? "" : "no such reason");
    const struct task_spec spec = {.kind = TASK_REDRIVE, .max = 2, .text = &text};
    segments_page_out(&w, named(make_dead_letters(TASK_REDRIVE, 5)), 10, NULL);
    ck_assert_uint_eq(broker_start_task(w.b, world_queue(&w), &spec), 0);
    world_commit(&w);
    world_fail_over(&w);
    ck_assert_ptr_nonnull(task_running(world_queue(&w), TASK_REDRIVE));
    advance(20);
    ck_assert_int_eq(task_by_age(world_queue(&w), 0)->state, TASK_FINISHED);
    ck_assert_uint_eq(world_queue(&w)->counts.dead, _i == 0 ? 3 : 5);
}
END_TEST

START_TEST(a_move_pages_in_no_more_than_its_target_accepts)
{
    const struct task_spec spec = {.kind = TASK_MOVE};
    segments_page_out(&w, named(make_dead_letters(TASK_MOVE, 20)), 10, NULL);
    set_setting(&w, SETTING_MAX_MESSAGES, 5);
    ck_assert_uint_eq(broker_start_task(w.b, named("dlq"), &spec), 0);
    advance(500);
    ck_assert_uint_eq(task_running(named("dlq"), TASK_MOVE)->moved, 5);
    ck_assert_uint_eq(named("dlq")->totals.paged_in, 5);
}
END_TEST

START_TEST(a_task_fails_if_a_segment_remains_unreadable)
{
    const struct task_spec spec = {.kind = TASK_REDRIVE};
    segments_page_out(&w, named(make_dead_letters(TASK_REDRIVE, 5)), 10, NULL);
    w.files[0].is_unavailable = true;
    ck_assert_uint_eq(broker_start_task(w.b, world_queue(&w), &spec), 0);
    for (int ms = 0; task_running(world_queue(&w), TASK_REDRIVE) != NULL; ms += 500) {
        ck_assert_int_lt(ms, TASK_STALL_TIMEOUT_MS + 20000);
        world_commit(&w);
        world_tick(&w, 500);
    }
    ck_assert_uint_eq(task_by_age(world_queue(&w), 0)->failure, FAILURE_BACKLOG_READ);
}
END_TEST

Suite *
suite_scan(void)
{
    Suite *s = suite_create("scan");
    TCase *tc = tcase_create("scan");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, later_requests_of_a_connection_wait_behind_a_search);
    tcase_add_loop_test(tc, a_disconnect_or_a_failover_frees_a_parked_request, 0, 2);
    tcase_add_test(tc, an_operator_request_is_rejected_if_its_queue_is_deleted_meanwhile);
    tcase_add_test(tc, an_unreadable_segment_is_an_error_and_not_a_missing_message);
    tcase_add_test(tc, a_search_finds_a_message_that_is_paged_out_meanwhile);
    tcase_add_test(tc, a_scan_does_not_pass_a_message_that_was_paged_out_twice);
    tcase_add_loop_test(tc, a_list_spans_windows_and_reads_a_sorted_backlog_about_once, 0, 2);
    tcase_add_test(tc, sqs_inspection_visits_all_messages_and_wraps_around);
    tcase_add_test(tc, requests_for_an_unavailable_segment_wait_two_seconds_from_their_arrival);
    tcase_add_test(tc, a_request_sees_a_repair_just_before_its_deadline);
    tcase_add_test(tc, a_clock_step_does_not_end_the_wait_for_a_repair);
    tcase_add_test(tc, a_slow_read_after_one_failed_read_does_not_fail_a_request);
    tcase_add_test(tc, a_read_from_before_the_deadline_is_not_the_last_one);
    tcase_add_test(tc, a_slow_search_fails_and_its_retry_continues_it);
    tcase_add_test(tc, an_abandoned_search_does_not_delay_the_next_handle);
    tcase_add_test(tc, a_late_delete_removes_a_paged_out_message);
    tcase_add_loop_test(tc, a_late_delete_of_a_paged_out_dead_letter_fails, 0, 2);
    tcase_add_test(tc, a_handle_causes_a_read_only_if_a_lease_may_have_existed);
    tcase_add_loop_test(tc, a_stale_handle_does_not_read_other_queues_needlessly, 0, 2);
    tcase_add_test(tc, a_search_for_handles_serves_only_its_own_queue);
    tcase_add_test(tc, forged_handles_are_bounded_and_do_not_delay_an_admin);
    tcase_add_test(tc, concurrent_searches_share_one_read_rate_and_all_finish);
    tcase_add_test(tc, the_read_of_a_new_scan_needs_the_next_iteration_at_once);
    tcase_add_test(tc, reading_ahead_leaves_slots_for_other_scans);
    tcase_add_test(tc, reading_ahead_delays_no_scan_of_a_large_message);
    tcase_add_test(tc, stale_handles_walk_a_large_manifest_at_a_limited_rate);
    tcase_add_test(tc, searches_of_all_queues_walk_a_large_manifest_at_a_limited_rate);
    tcase_add_test(tc, only_one_search_for_handles_holds_more_than_a_window);
    tcase_add_test(tc, scan_windows_hold_only_a_few_large_messages);
    tcase_add_loop_test(tc, a_memory_shortage_rejects_a_move_from_disk_but_not_a_delete, 0, 2);
    tcase_add_test(tc, a_purge_drops_segments_without_reading_them);
    tcase_add_test(tc, a_purge_spares_newer_messages_in_the_same_segment);
    tcase_add_loop_test(tc, retention_drops_expired_segments_and_searches_the_partly_expired_one, 0,
                        2);
    tcase_add_test(tc, a_segment_is_read_again_only_when_another_message_expires);
    tcase_add_test(tc, a_large_queue_is_searched_slowly_for_expired_messages);
    tcase_add_test(tc, counters_and_ages_include_paged_out_messages);
    tcase_add_loop_test(tc, a_filtered_task_survives_a_failover_and_pages_in_only_matches,
                        TASK_REDRIVE, TASK_MOVE + 1);
    tcase_add_loop_test(tc, a_new_leader_keeps_the_count_and_the_text_filter_of_a_redrive, 0, 2);
    tcase_add_test(tc, a_purge_audits_dropped_segments_after_a_large_page_in);
    tcase_add_test(tc, a_move_pages_in_no_more_than_its_target_accepts);
    tcase_add_test(tc, a_task_fails_if_a_segment_remains_unreadable);
    suite_add_tcase(s, tc);
    return s;
}
