/* Tests the quota and the scheduling of expensive admin work (broker/tenant/admin_ops.h). */
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/api_helpers.h"
#include "tests/unit/broker/support/segment_helpers.h"
#include "tests/unit/broker/support/tenant_helpers.h"

#include "broker/core/audit.h"
#include "broker/core/internal.h"
#include "broker/operator/task.h"
#include "broker/tenant/admin_ops.h"
#include "queue/tenant/access.h"

#define MESSAGES    (2 * WINDOW_SLOTS + 1)
#define FIRST_CONN  100
#define WAIT_MAX_MS 20000

static struct world w;
static struct mail_list outgoing;
static struct uuid ids[MESSAGES];

static void
advance_ms(int ms)
{
    for (; ms > 0; ms--) {
        world_commit(&w);
        world_tick(&w, 1);
    }
    world_commit(&w);
}

static struct rpc_msg *
await_rpc(void)
{
    struct rpc_msg *rpc;
    for (int ms = 0; (rpc = world_rpc(&w, &outgoing)) == NULL; ms++) {
        ck_assert_int_lt(ms, WAIT_MAX_MS);
        advance_ms(1);
    }
    return rpc;
}

/* Creates a queue whose messages are all paged out to one segment. */
static void
setup(void)
{
    world_init_paging(&w, &(struct broker_options){.seed = 1, .segment_bytes = 1024});
    world_lead(&w);
    create_queue(&w, "demo");
    for (unsigned i = 0; i < MESSAGES; i++) {
        struct api_request *request = demo_request(API_SEND, 1, 1);
        request->send[0].publish.body = blob_copy(slice_from_text("body"));
        request->send[0].publish.fields.type = 1;
        broker_handle(w.b, &request->rpc);
        ck_assert_ptr_eq(await_rpc(), request);
        ids[i] = request->results[0].id;
        rpc_free(&request->rpc);
    }
    struct queue *q = world_queue(&w);
    struct record record = {.type = RECORD_PAGE_OUT, .queue = q->number};
    record.page_out = (struct record_page_out){
        .segment = 1000,
        .stream = backlog_stream_of(queue_message(q, &ids[0]), false),
        .ids = slice_of(ids, sizeof ids),
    };
    batch_begin(w.b, false);
    struct backlog_segment *g = backlog_page_out(w.state, q, &record.page_out);
    batch_add(w.b, NULL, &record);
    g->leader.append_batch = batch_open_number(w.b);
}

static void
teardown(void)
{
    fixture_end(&w);
}

/* Logs in `count` administrators, each of which then requests a paged-out message. */
static void
search(unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        world_log_in(&w, world_login(&w, FIRST_CONN + i, ROLE_ADMIN), true);
    world_commit(&w);
    world_drain(&w);
    for (unsigned i = 0; i < count; i++) {
        struct request *r = world_request(RPC_ADMIN, FIRST_CONN + i);
        r->admin->command = ADMIN_GETMSG;
        r->admin->has_id = true;
        r->admin->id = ids[i % MESSAGES];
        world_send(&w, r);
    }
}

/* The automatic quota applies in iteration 0. Without a quota, the limit of the queue applies. */
START_TEST(the_number_of_waiting_admin_clients_is_limited)
{
    enum { CLIENTS = PARKED_PER_QUEUE + 5 };
    const unsigned max = _i == 0 ? ADMIN_OPS_SHARED * 9 / 10 : PARKED_PER_QUEUE;
    const unsigned code = _i == 0 ? FAILURE_QUOTA_ADMIN_OPS : FAILURE_BACKLOG_SEARCH;
    struct tenant *t = world_queue(&w)->tenant;
    quota_set(&t->quotas, QUOTA_ADMIN_OPS, _i == 0 ? QUOTA_AUTO : QUOTA_UNLIMITED);
    unsigned rejected = 0;
    search(CLIENTS);
    for (unsigned i = 0; i < CLIENTS; i++) {
        struct request *r = CONTAINER_OF(await_rpc(), struct request, rpc);
        ck_assert(r->reply.code == 0 || r->reply.code == code);
        rejected += r->reply.code != 0;
        rpc_free(&r->rpc);
    }
    ck_assert_uint_eq(rejected, CLIENTS - max);
    ck_assert_uint_eq(t->usage[QUOTA_ADMIN_OPS], 0);
    ck_assert_uint_eq(w.b->admin_ops, 0);
}
END_TEST

START_TEST(a_tenants_searches_leave_scan_windows_for_the_operator)
{
    enum { CLIENTS = 2 * WINDOW_SLOTS };
    struct message *m;
    search(CLIENTS);
    ck_assert_uint_eq(w.b->scans.window_count, WINDOW_SLOTS / 2);
    broker_set_actor(w.b, &(struct actor){.kind = ACTOR_USER});
    ck_assert_int_eq(scan_find(w.b, world_queue(&w), &ids[CLIENTS], FIND_LIVE, &m), ST_AGAIN);
    ck_assert_uint_eq(w.b->scans.window_count, WINDOW_SLOTS / 2 + 1);
    for (unsigned i = 0; i < CLIENTS; i++) {
        struct request *r = CONTAINER_OF(await_rpc(), struct request, rpc);
        ck_assert_uint_eq(r->reply.code, 0);
        rpc_free(&r->rpc);
    }
}
END_TEST

START_TEST(a_running_task_is_an_admin_op)
{
    const struct credential anonymous = {.key = KEY_ANONYMOUS};
    const struct task_spec redrive = {.kind = TASK_REDRIVE, .credential = anonymous, .rate = 1};
    struct task_spec move = {.kind = TASK_MOVE, .credential = anonymous, .rate = 1};
    struct tenant *t = w.state->anonymous;
    quota_set(&t->quotas, QUOTA_ADMIN_OPS, 1);
    ck_assert_uint_eq(broker_start_task(w.b, world_queue(&w), &redrive), 0);
    ck_assert_uint_eq(broker_start_task(w.b, world_queue(&w), &move), FAILURE_QUOTA_ADMIN_OPS);
    move.credential = (struct credential){0}; /* The operator. */
    ck_assert_uint_eq(broker_start_task(w.b, world_queue(&w), &move), 0);
    ck_assert_uint_eq(t->usage[QUOTA_ADMIN_OPS], 1);
    world_commit(&w);
    world_fail_over(&w);
    t = w.state->anonymous; /* The new leader has its own state. */
    ck_assert_uint_eq(t->usage[QUOTA_ADMIN_OPS], 1);
    advance_ms(1100);
    ck_assert_uint_eq(t->usage[QUOTA_ADMIN_OPS], 0);
}
END_TEST

START_TEST(the_stale_deletes_of_one_tenant_do_not_delay_those_of_another)
{
    tenant_set_key(&w, "NOISY", QUOTA_AUTO);
    uint32_t key = tenant_named(&w, "NOISY")->key->fields.number;
    for (char name[] = "a"; name[0] < 'a' + PARKED_MAX / PARKED_PER_QUEUE; name[0]++) {
        tenant_act_as(&w, "NOISY");
        create_queue(&w, name);
        tenant_act_as(&w, NULL);
        world_drain(&w);
        ck_assert_uint_eq(tenant_send(&w, "NOISY", name, 1, NULL), 0);
        segments_page_out(&w, state_queue_by_name(w.state, slice_from_text(name)), 1, NULL);
    }
    world_fail_over(&w); /* Any earlier message may now have a handle. */
    for (char name[] = "a"; name[0] < 'a' + PARKED_MAX / PARKED_PER_QUEUE; name[0]++) {
        const struct queue *q = state_queue_by_name(w.state, slice_from_text(name));
        for (unsigned i = 0; i < (_i == 0 ? PARKED_PER_QUEUE : 1); i++) {
            struct api_request *stale = api_request_new(API_DELETE, 1, slice_from_text(name), 1);
            stale->key = key;
            stale->handles[0].id = backlog_after(q, 0)->min_id;
            broker_handle(w.b, &stale->rpc);
        }
    }
    world_commit(&w);
    world_drain(&w);
    uint32_t windows = w.b->scans.window_count;
    struct api_request *request = demo_request(API_DELETE, 2, 1);
    request->handles[0].id = ids[0];
    ck_assert_ptr_null(tenant_submit(&w, request));
    ck_assert_uint_eq(w.b->scans.window_count, windows + 1);
}
END_TEST

Suite *
suite_admin_ops(void)
{
    Suite *suite = suite_create("admin_ops");
    TCase *tc = tcase_create("admin_ops");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_loop_test(tc, the_number_of_waiting_admin_clients_is_limited, 0, 2);
    tcase_add_test(tc, a_tenants_searches_leave_scan_windows_for_the_operator);
    tcase_add_test(tc, a_running_task_is_an_admin_op);
    tcase_add_loop_test(tc, the_stale_deletes_of_one_tenant_do_not_delay_those_of_another, 0, 2);
    suite_add_tcase(suite, tc);
    return suite;
}
