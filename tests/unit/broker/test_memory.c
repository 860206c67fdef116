/* Tests the memory admission. Each test lets one access key try to fill the node through another
 * feature, and checks that the budget holds, that another key still works, and that the messages
 * can be drained. test_storage_quota.c has the tests for plain publishes. */
#include "broker/core/memory.h"

#include "broker/backlog/page_records.h"
#include "broker/core/internal.h"
#include "broker/operator/fence.h"
#include "broker/operator/operate.h"
#include "broker/topic/backfill.h"
#include "queue/message/bulk.h"
#include "queue/message/message_history.h"
#include "queue/tenant/access.h"
#include "queue/topic/subscription.h"
#include "rpc/transaction.h"
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/news.h"
#include "tests/unit/broker/support/tenant_helpers.h"

#include <stdio.h>
#include <string.h>

#define BUDGET_BYTES   (4u << 20)
#define RESIDENT_BYTES (256u << 10)
#define LARGE_BYTES    100000u
#define QUOTA_BYTES    (20u * LARGE_BYTES)
#define HOUR_SECS      3600

static struct news n;
static struct world *const w = &n.w;

struct name {
    char text[16];
};

static struct name
name_of(unsigned i)
{
    struct name name;
    (void)snprintf(name.text, sizeof name.text, "q%u", i);
    return name;
}

static void
begin_with(uint64_t budget_bytes, uint64_t resident_bytes)
{
    n = (struct news){.read_bytes = 0};
    world_init_paging(w, &(struct broker_options){.seed = 1,
                                                  .messages_bytes = budget_bytes,
                                                  .resident_bytes = resident_bytes,
                                                  .segment_bytes = 4 * LARGE_BYTES});
    world_lead(w);
    create_queue(w, "demo");
    create_queue(w, "quiet");
    tenant_set_key(w, "FLOOD", QUOTA_AUTO);
    tenant_set_key(w, "QUIET", QUOTA_AUTO);
}

static void
begin(void)
{
    begin_with(BUDGET_BYTES, RESIDENT_BYTES);
}

static void
teardown(void)
{
    fixture_end(w);
}

static void
tick(uint64_t ms)
{
    world_tick(w, ms);
    world_commit(w);
    ck_assert_uint_le(memory_used_bytes(w->b), w->b->memory.budget_bytes);
}

static void
send_to(const char *queue, unsigned count, size_t body_bytes)
{
    for (; count > 0; count--) {
        ck_assert_uint_eq(tenant_send(w, "FLOOD", queue, body_bytes, NULL), 0);
        tick(1);
    }
}

/* Submits a request, and runs the broker until it has replied. */
static struct api_request *
complete(struct api_request *request)
{
    struct mail_list outgoing = {NULL, NULL};
    if (tenant_submit(w, request) != NULL)
        return request;
    for (unsigned i = 0; i < 1000; i++) {
        tick(10);
        if (world_rpc(w, &outgoing) == &request->rpc)
            return request;
    }
    ck_abort_msg("the request got no reply");
    return NULL;
}

/* Leases one message. The handle's lease is 0 if there was none. */
static struct api_receipt_handle
lease(const char *queue, uint32_t secs)
{
    struct api_request *request = api_request_new(API_RECEIVE, 2, slice_from_text(queue), 1);
    struct api_receipt_handle handle = {.lease = 0};
    request->has_lease = true;
    request->lease_secs = secs;
    if (complete(request)->message_count > 0)
        handle = request->messages[0].handle;
    rpc_free(&request->rpc);
    return handle;
}

static unsigned
settle(const char *queue,
       enum api_operation operation,
       struct api_receipt_handle handle,
       uint32_t secs)
{
    struct api_request *request = api_request_new(operation, 2, slice_from_text(queue), 1);
    request->flags = API_ACCEPTS_OVERDUE;
    request->handles[0] = handle;
    request->handle_secs[0] = secs;
    complete(request);
    unsigned code = request->code != 0 ? request->code : request->results[0].code;
    rpc_free(&request->rpc);
    return code;
}

/* Receives and deletes messages until none is available, and returns their number. */
static unsigned
drain(const char *queue)
{
    unsigned count = 0;
    for (struct api_receipt_handle handle; (handle = lease(queue, HOUR_SECS)).lease != 0; count++)
        ck_assert_uint_eq(settle(queue, API_DELETE, handle, 0), 0);
    return count;
}

static void
check_quiet_key_works(void)
{
    for (unsigned i = 0; i < 10; i++)
        ck_assert_uint_eq(tenant_send(w, "QUIET", "quiet", 1000, NULL), 0);
    ck_assert_uint_eq(drain("quiet"), 10);
}

/* --- Page-in --- */

START_TEST(one_message_in_flight_in_each_queue_stays_within_the_budget)
{
    enum { QUEUES = 60 };
    struct api_receipt_handle handles[QUEUES];
    unsigned in_flight = 0;
    begin();
    tenant_act_as(w, "FLOOD");
    for (unsigned i = 0; i < QUEUES; i++)
        create_queue(w, name_of(i).text);
    for (unsigned i = 0; i < QUEUES; i++)
        send_to(name_of(i).text, 1, LARGE_BYTES);
    for (unsigned i = 0; i < QUEUES; i++)
        in_flight += (handles[i] = lease(name_of(i).text, HOUR_SECS)).lease != 0;
    ck_assert_uint_gt(in_flight, QUEUES / 3);
    ck_assert_uint_lt(in_flight, QUEUES);
    check_quiet_key_works();

    world_fail_over(w);
    unsigned drained = 0;
    for (unsigned i = 0; i < QUEUES; i++)
        if (handles[i].lease != 0)
            drained += settle(name_of(i).text, API_DELETE, handles[i], 0) == 0;
    for (unsigned i = 0; i < QUEUES; i++)
        drained += drain(name_of(i).text);
    ck_assert_uint_eq(drained, QUEUES);
}
END_TEST

START_TEST(old_handles_page_in_only_what_is_admitted)
{
    enum { MESSAGES = 60 };
    struct api_receipt_handle handles[MESSAGES];
    unsigned rejected = 0;
    begin();
    send_to("demo", MESSAGES, LARGE_BYTES);
    for (unsigned i = 0; i < MESSAGES; i++) {
        handles[i] = lease("demo", HOUR_SECS);
        ck_assert_uint_eq(settle("demo", API_EXTEND, handles[i], 0), 0);
        tick(1);
    }
    for (unsigned i = 0; i < MESSAGES; i++) {
        unsigned code = settle("demo", API_EXTEND, handles[i], HOUR_SECS);
        ck_assert(code == 0 || code == FAILURE_NO_MEMORY);
        rejected += code != 0;
    }
    ck_assert_uint_gt(rejected, 0);
    check_quiet_key_works();
    for (unsigned i = MESSAGES; i-- > 0;)
        ck_assert_uint_eq(settle("demo", API_DELETE, handles[i], 0), 0);
    ck_assert_uint_eq(world_queue(w)->counts.messages, 0);
}
END_TEST

START_TEST(idle_queues_give_up_their_first_messages_when_memory_is_short)
{
    begin();
    tenant_act_as(w, "FLOOD");
    for (unsigned i = 0; i < 150; i++)
        create_queue(w, name_of(i).text);
    for (unsigned i = 0; i < 150; i++)
        send_to(name_of(i).text, 2, 7000);
    for (unsigned i = 0; i < 150; i++)
        ck_assert_uint_eq(drain(name_of(i).text), 2);
}
END_TEST

/* Lets two keys lease all that they can get, which leaves only the reserve. */
static void
lease_all_memory(void)
{
    tenant_set_key(w, "FLOOD2", QUOTA_AUTO);
    for (unsigned i = 0; i < 4; i++) {
        create_queue(w, name_of(i).text);
        for (unsigned k = 0; k < 120; k++, tick(1))
            ck_assert_uint_eq(
                tenant_send(w, i < 2 ? "FLOOD" : "FLOOD2", name_of(i).text, 20000, NULL), 0);
    }
    for (unsigned i = 0; i < 4; i++)
        while (lease(name_of(i).text, HOUR_SECS).lease != 0)
            continue;
}

static void
send_delayed(
    const char *key, const char *queue, unsigned count, size_t body_bytes, uint32_t delay_secs)
{
    news_set(&n, queue, SETTING_DELAY_SECS, delay_secs);
    for (; count > 0; count--, tick(1))
        ck_assert_uint_eq(tenant_send(w, key, queue, body_bytes, NULL), 0);
}

/* The large message is in the middle of the other segment's range. The messages behind it are read
 * ahead first, and they cannot be delivered. */
START_TEST(read_ahead_leaves_a_small_tenant_the_memory_for_its_next_message)
{
    begin();
    lease_all_memory();
    send_delayed("QUIET", "quiet", 1, 100, 100);
    send_delayed("QUIET", "quiet", 200, 100, 300);
    send_delayed("QUIET", "quiet", 1, 30000, 200);
    w->b->memory.budget_bytes = memory_used_bytes(w->b) / 19 * 20;
    for (unsigned i = 0; i < 40; i++)
        tick(10000);
    ck_assert_uint_eq(drain("quiet"), 202);
}
END_TEST

/* The small messages would fit into the memory, but they wait behind the large one, which does not. */
START_TEST(paging_rests_while_the_next_message_has_no_memory)
{
    begin();
    lease_all_memory();
    send_delayed("QUIET", "quiet", 1, 100, 100);
    send_delayed("QUIET", "quiet", 200, 100, 300);
    send_delayed("QUIET", "quiet", 1, 12000, 200);
    for (unsigned i = 0; i < 40; i++)
        tick(10000);
    const struct queue *q = news_queue(&n, "quiet");
    for (struct backlog_segment *g = backlog_after(q, 0); g != NULL; g = backlog_after(q, g->id))
        g->leader.is_open = false; /* A new leader cannot append to them either. */
    while (pager_available(w->b, backlog_after(q, 0), MEMORY_DELIVER) > 11000)
        w->b->memory.budget_bytes -= 1024;
    struct api_receipt_handle held = lease("quiet", HOUR_SECS);
    uint64_t paged_in = 0;
    for (unsigned i = 0; i < 40; i++, tick(500)) {
        ck_assert_uint_eq(lease("quiet", HOUR_SECS).lease, 0);
        paged_in = i < 10 ? q->totals.paged_in : paged_in;
    }
    ck_assert_uint_eq(q->totals.paged_in, paged_in);
    ck_assert_uint_lt(queue_resident_bytes(q), 4096);
    ck_assert_uint_eq(settle("quiet", API_DELETE, held, 0), 0);
    ck_assert_uint_eq(drain("quiet"), 201);
}
END_TEST

START_TEST(a_shortage_does_not_give_each_delayed_message_a_segment)
{
    begin();
    lease_all_memory();
    for (unsigned i = 0; i < 400; i++)
        send_delayed("QUIET", "quiet", 1, 100, 900 - 2 * i);
    ck_assert_uint_lt(news_queue(&n, "quiet")->segments.count, 40);
}
END_TEST

START_TEST(page_in_continues_when_the_refused_message_is_deleted)
{
    begin();
    ck_assert_uint_eq(tenant_send(w, "QUIET", "quiet", 3 * LARGE_BYTES, NULL), 0);
    struct uuid large = waiting_first(news_queue(&n, "quiet"))->id;
    send_delayed("QUIET", "quiet", 10, 100, 0);
    lease_all_memory();
    ck_assert_uint_eq(drain("quiet"), 0);
    struct bulk purge = {.states = BULK_STATE_WAITING, .has_last = true, .last = large};
    struct bulk_result result;
    while (broker_bulk(w->b, slice_from_text("quiet"), &purge, false, &result) == ST_AGAIN)
        tick(1);
    ck_assert_uint_eq(result.count, 1);
    ck_assert_uint_eq(drain("quiet"), 10);
}
END_TEST

START_TEST(many_publishers_in_turn_leave_memory_for_page_in)
{
    enum { QUEUES = 5 };
    unsigned sent = 0;
    begin();
    send_to("demo", 30, LARGE_BYTES / 10);
    for (unsigned i = 0; i < QUEUES; i++)
        create_queue(w, name_of(i).text);
    for (unsigned i = 0; i < 30; i++) {
        tenant_set_key(w, name_of(i).text, QUOTA_AUTO);
        /* Messages in flight stay resident, and each queue may always have 1 MiB of them. */
        for (; tenant_send(w, name_of(i).text, name_of(sent % QUEUES).text, 4000, NULL) == 0;
             sent++)
            ck_assert_uint_ne(lease(name_of(sent % QUEUES).text, HOUR_SECS).lease, 0);
    }
    ck_assert_uint_gt(memory_used_bytes(w->b), BUDGET_BYTES / 16 * 15);
    ck_assert_uint_gt(world_queue(w)->counts.paged, 0);
    ck_assert_uint_eq(drain("demo"), 30);
}
END_TEST

/* --- Messages in flight --- */

enum taker { BY_RECEIVE, BY_WEBSOCKET, BY_LINK, BY_SELECTOR, BY_GET, TAKERS };

/* Lets a consumer take up to `max` messages, of which it acknowledges none. */
static void
take(enum taker taker, const char *queue, uint32_t client, uint32_t max)
{
    if (taker == BY_RECEIVE) {
        while (lease(queue, HOUR_SECS).lease != 0)
            continue;
        return;
    }
    uint64_t conn = taker == BY_WEBSOCKET ? 10 + client : rpc_client_id(9, 1 + client);
    struct request *r = world_login(w, conn, ROLE_SUBSCRIBER);
    r->login->queue = news_queue(&n, queue)->number;
    if (taker == BY_WEBSOCKET) {
        r->login->has_capacity = true;
        r->login->capacity = max;
        world_log_in(w, r, true);
    } else {
        r->login->link.name_size = (uint8_t)strlen(queue);
        memcpy(r->login->link.name, queue, strlen(queue));
        r->login->link.options = taker == BY_GET ? LINK_KEEPS_ORDER | LINK_IS_PASSIVE : 0;
        if (taker == BY_SELECTOR)
            r->login->link.selector = blob_copy(slice_from_text("color IS NULL"));
        world_send(w, r);
        r = world_request(RPC_CAPACITY, conn);
        r->credit = (struct credit_fields){.limit = max};
        world_send(w, r);
    }
    world_commit(w);
    struct signal *has_read_all = world_signal(RPC_PROGRESS, conn);
    has_read_all->bytes_sent = UINT32_MAX;
    broker_handle(w->b, &has_read_all->rpc);
    for (unsigned i = 0; i < 2 * max; i++)
        tick(1);
    world_drain(w);
}

START_TEST(messages_in_flight_leave_memory_to_publish_and_to_drain)
{
    enum { MESSAGES = 120 };
    begin_with(4 * BUDGET_BYTES, RESIDENT_BYTES);
    send_to("demo", 20, LARGE_BYTES);
    for (unsigned i = 0; i < 2; i++) {
        create_queue(w, name_of(i).text);
        send_to(name_of(i).text, MESSAGES, LARGE_BYTES);
    }
    for (unsigned i = 0; i < 2; i++) {
        take((enum taker)_i, name_of(i).text, i, MESSAGES);
        ck_assert_uint_gt(news_queue(&n, name_of(i).text)->counts.in_flight, MESSAGES / 6);
    }
    send_to("quiet", 20, LARGE_BYTES);
    ck_assert_uint_eq(drain("demo"), 20);
}
END_TEST

/* Each worker takes one job, from a common queue or from a queue of its own. */
START_TEST(workers_with_one_job_each_can_publish_the_next)
{
    enum { WORKERS = 40, JOB_BYTES = 1200000 };
    const unsigned queues = _i == 0 ? 1 : WORKERS;
    bool is_held = false;
    begin_with(32 * JOB_BYTES, RESIDENT_BYTES);
    for (unsigned i = 0; i < queues; i++)
        create_queue(w, name_of(i).text);
    for (unsigned i = 0; i < WORKERS; i++)
        send_to(name_of(i % queues).text, 1, JOB_BYTES);
    for (unsigned i = 0; i < WORKERS; i++) {
        take(BY_LINK, name_of(i % queues).text, i, 1);
        for (unsigned k = 0; k < 10; k++)
            tick(1);
    }
    ck_assert_uint_ge(w->state->accounts.sum.bytes[ACCOUNT_IN_FLIGHT], 16 * JOB_BYTES);
    for (unsigned i = 0; i < queues; i++)
        is_held |= memory_is_held(w->b, news_queue(&n, name_of(i).text));
    ck_assert(is_held);
    send_to("q0", 3, JOB_BYTES);
    send_to("demo", 10, 1000);
    ck_assert_uint_eq(drain("demo"), 10);
}
END_TEST

START_TEST(an_idle_worker_gets_a_job_that_cannot_be_paged_out)
{
    enum { BUSY_WORKERS = 5, JOB_BYTES = 1200000 };
    begin_with(32 * JOB_BYTES, 0);
    send_to("demo", BUSY_WORKERS, JOB_BYTES);
    for (unsigned i = 0; i < BUSY_WORKERS; i++)
        take(BY_LINK, "demo", i, 1);
    while (tenant_send(w, "FLOOD", "quiet", JOB_BYTES, NULL) == 0)
        tick(1);
    take(BY_LINK, "quiet", BUSY_WORKERS, 1);
    ck_assert_uint_eq(news_queue(&n, "demo")->counts.in_flight, BUSY_WORKERS);
    ck_assert_uint_eq(news_queue(&n, "quiet")->counts.in_flight, 1);
}
END_TEST

/* Publishes a short message that counts as counted_bytes, and returns the code. */
static unsigned
publish_counted(uint32_t counted_bytes)
{
    struct request *r = world_request(RPC_PUBLISH, 5);
    r->publish = (struct publish_fields){.fields = message_fields_default(),
                                         .body = world_body("a", NULL),
                                         .counted_bytes = counted_bytes};
    r->publish.fields.type = BODY_TEXT;
    world_send(w, r);
    unsigned code = r->reply.code;
    world_commit(w);
    world_drain(w);
    return code;
}

START_TEST(the_budget_limits_the_size_of_a_message)
{
    static const struct {
        uint32_t budget_mib, max_mib;
        unsigned code;
    } limits[] = {{4, 1, FAILURE_MESSAGE_MEMORY},
                  {480, 15, FAILURE_MESSAGE_MEMORY},
                  {512, 16, FAILURE_BODY_SIZE}};
    const uint32_t max_bytes = limits[_i].max_mib << 20;
    begin_with(limits[_i].budget_mib << 20, RESIDENT_BYTES);
    world_log_in(w, world_login(w, 5, ROLE_PUBLISHER), true);
    world_commit(w);
    ck_assert_uint_eq(publish_counted(max_bytes), 0);
    ck_assert_uint_eq(publish_counted(max_bytes + 1), limits[_i].code);
    const struct oversized *o = broker_oversized(w->b, world_queue(w));
    ck_assert(o != NULL && o->size_bytes == max_bytes + 1 && o->limit_bytes == max_bytes);
    ck_assert_uint_eq(world_queue(w)->counts.messages, 1);
}
END_TEST

START_TEST(the_size_of_the_disk_limits_the_size_of_a_message)
{
    static const struct {
        uint32_t disk_mib, max_mib;
        unsigned code;
    } limits[] = {{32, 1, FAILURE_MESSAGE_DISK},
                  {960, 15, FAILURE_MESSAGE_DISK},
                  {1024, 16, FAILURE_BODY_SIZE}};
    const uint32_t max_bytes = limits[_i].max_mib << 20;
    begin_with(512 << 20, RESIDENT_BYTES);
    w->b->disk.capacity_bytes = limits[_i].disk_mib << 20;
    world_log_in(w, world_login(w, 5, ROLE_PUBLISHER), true);
    world_commit(w);
    ck_assert_uint_eq(publish_counted(max_bytes), 0);
    ck_assert_uint_eq(publish_counted(max_bytes + 1), limits[_i].code);
    ck_assert_uint_eq(broker_oversized(w->b, world_queue(w))->limit_bytes, max_bytes);
}
END_TEST

START_TEST(a_long_poll_at_the_limit_is_not_repeated_at_once)
{
    begin();
    send_to("demo", 40, LARGE_BYTES);
    take(BY_RECEIVE, "demo", 0, 0);
    struct api_request *request = demo_request(API_RECEIVE, 2, 1);
    uint64_t begun_ms = w->now_ms;
    request->has_wait = true;
    request->wait_secs = 20;
    ck_assert_uint_eq(complete(request)->message_count, 0);
    ck_assert_uint_eq(w->now_ms - begun_ms, 1000);
    rpc_free(&request->rpc);
}
END_TEST

/* --- Failing consumers --- */

START_TEST(histories_grow_within_the_budget)
{
    begin_with(BUDGET_BYTES / 16, 0);
    unsigned code;
    while ((code = tenant_send(w, "FLOOD", "demo", 1, NULL)) == 0)
        continue;
    ck_assert_uint_eq(code, FAILURE_QUEUE_MEMORY);
    uint64_t messages = world_queue(w)->counts.messages;
    uint64_t used_bytes = memory_used_bytes(w->b);
    uint64_t stored_bytes = state_stored_bytes(w->state);
    for (unsigned i = 0; i < messages * MSG_HISTORY_MAX / 2; i++)
        ck_assert_uint_eq(settle("demo", API_EXTEND, lease("demo", HOUR_SECS), 0), 0);
    ck_assert_uint_gt(state_stored_bytes(w->state), 3 * stored_bytes);
    ck_assert_uint_lt(state_stored_bytes(w->state), used_bytes);
    ck_assert_uint_eq(memory_used_bytes(w->b), used_bytes);
}
END_TEST

/* Makes the disk count as full, with free_bytes left. */
static void
fill_disk(int64_t free_bytes)
{
    broker_set_disk_space(w->b, false);
    broker_set_free_space(w->b, STORE_BACKLOG,
                          (struct disk_space){free_bytes, .margin_bytes = 16u << 20});
}

/* Fails up to `count` messages, which then sort behind the backlog. Returns their number. */
static unsigned
fail_messages(unsigned count)
{
    unsigned failed = 0;
    for (struct api_receipt_handle handle;
         failed < count && (handle = lease("demo", HOUR_SECS)).lease != 0; failed++) {
        ck_assert_uint_eq(settle("demo", API_EXTEND, handle, 0), 0);
        tick(1);
    }
    return failed;
}

START_TEST(failed_messages_are_paged_out_into_the_space_that_page_in_has_freed)
{
    begin();
    send_to("demo", 100, LARGE_BYTES);
    fill_disk(1 << 20);
    ck_assert_uint_eq(tenant_send(w, "FLOOD", "demo", 1, NULL), FAILURE_NO_DISK_SPACE);
    ck_assert_uint_eq(fail_messages(150), 150);
    ck_assert_uint_lt(memory_used_bytes(w->b), BUDGET_BYTES / 2);
    ck_assert_uint_eq(drain("demo"), 100);
}
END_TEST

START_TEST(a_failing_consumer_waits_while_no_disk_space_is_left)
{
    begin();
    send_to("demo", 100, LARGE_BYTES);
    fill_disk(-(INT64_C(1) << 30));
    ck_assert_uint_lt(fail_messages(100), BUDGET_BYTES / LARGE_BYTES);
    /* The error names the disk, although the memory is full too. */
    ck_assert_uint_eq(tenant_send(w, "FLOOD", "demo", 1, NULL), FAILURE_NO_DISK_SPACE);
    fill_disk(2 << 20);
    for (unsigned i = 0; i < 20; i++)
        tick(100);
    ck_assert_uint_eq(drain("demo"), 100);
}
END_TEST

/* --- Topics --- */

static void
subscribe_many(const char *owner, unsigned count, bool is_paused)
{
    ck_assert_uint_eq(news_create_topic(&n), 0);
    for (unsigned i = 0; i < count; i++) {
        tenant_act_as(w, owner);
        ck_assert_uint_eq(news_subscribe(&n, name_of(i).text, (struct filter){"", ""}, 0), 0);
        if (is_paused)
            broker_set_paused(w->b, news_subscription(&n, name_of(i).text), true);
        world_commit(w);
    }
}

/* Iteration 0 has a quota. In iteration 1, each subscription is a tenant of its own. */
START_TEST(catch_up_of_many_subscriptions_is_admitted_and_reaches_each_consumer)
{
    enum { SUBSCRIPTIONS = 40 };
    begin_with(2 * BUDGET_BYTES, RESIDENT_BYTES);
    tenant_set_key(w, "OWNER", QUOTA_BYTES);
    subscribe_many(_i == 0 ? "OWNER" : NULL, SUBSCRIPTIONS, true);
    send_to("news", 3, LARGE_BYTES);
    uint64_t published_bytes = tenant_usage(tenant_named(w, "FLOOD"), QUOTA_STORED_BYTES);
    for (unsigned i = 0; i < SUBSCRIPTIONS; i++)
        broker_set_paused(w->b, news_subscription(&n, name_of(i).text), false);
    for (unsigned i = 0; i < 100; i++)
        tick(100);
    if (_i == 1)
        ck_assert_uint_gt(news_queue(&n, "q0")->counts.messages, 0);
    ck_assert_uint_le(tenant_usage(tenant_named(w, "OWNER"), QUOTA_STORED_BYTES), QUOTA_BYTES);
    ck_assert_uint_eq(tenant_usage(tenant_named(w, "FLOOD"), QUOTA_STORED_BYTES), published_bytes);
    ck_assert(!memory_is_short(w->b));
    check_quiet_key_works();
    for (unsigned i = SUBSCRIPTIONS; i-- > 0;) {
        unsigned count = 0;
        for (unsigned attempt = 0; attempt < 20 && count < 3; attempt++, tick(200))
            count += drain(name_of(i).text);
        ck_assert_uint_eq(count, 3);
    }
}
END_TEST

/* In iteration 0, the copies are charged to the publisher. In the others they come from the archive,
 * and in the last one each subscription is a tenant of its own. */
START_TEST(look_ahead_of_many_subscriptions_does_not_stop_their_publisher)
{
    enum { SUBSCRIPTIONS = 300 };
    begin_with(6 * BUDGET_BYTES, RESIDENT_BYTES);
    tenant_set_key(w, "OWNER", QUOTA_UNLIMITED);
    subscribe_many(_i < 2 ? "OWNER" : NULL, SUBSCRIPTIONS, false);
    send_delayed("FLOOD", "news", 1, 1, HOUR_SECS);
    for (unsigned i = 0; i < SUBSCRIPTIONS; i++) {
        ck_assert_uint_eq(lease(name_of(i).text, HOUR_SECS).lease, 0);
        if (_i > 0)
            broker_set_paused(w->b, news_subscription(&n, name_of(i).text), true);
    }
    send_to("news", 100, 1);
    for (unsigned i = 0; i < SUBSCRIPTIONS && _i > 0; i++)
        broker_set_paused(w->b, news_subscription(&n, name_of(i).text), false);
    for (unsigned i = 0; i < 100; i++)
        tick(100);
    ck_assert_uint_gt(w->state->backlog_bytes, 0);
    ck_assert_uint_eq(tenant_send(w, "FLOOD", "demo", 5 * LARGE_BYTES, NULL), 0);
    check_quiet_key_works();
    /* One owner also leaves some look-ahead to the others. */
    if (_i == 1)
        ck_assert_uint_lt(memory_used_bytes(w->b), w->b->memory.budget_bytes / 16 * 11);
}
END_TEST

START_TEST(dead_letters_do_not_stop_a_catch_up_at_its_quota)
{
    unsigned count = 0;
    begin_with(16 * BUDGET_BYTES, 16 * BUDGET_BYTES);
    tenant_set_key(w, "OWNER", QUOTA_BYTES);
    subscribe_many("OWNER", 1, true);
    news_set(&n, "q0", SETTING_MAX_DELIVERIES, 1);
    send_to("news", 40, LARGE_BYTES);
    broker_set_paused(w->b, news_subscription(&n, "q0"), false);
    for (unsigned i = 0; i < 100 && count < 19; i++, tick(200)) {
        struct api_receipt_handle handle = lease("q0", HOUR_SECS);
        count += handle.lease != 0 && settle("q0", API_EXTEND, handle, 0) == 0;
    }
    ck_assert_uint_eq(news_queue(&n, "q0.dlq")->counts.messages, 19);
    for (unsigned i = 0; i < 100; i++, tick(200))
        count += drain("q0");
    ck_assert_uint_eq(count, 40);
}
END_TEST

START_TEST(a_catch_up_continues_when_its_filter_skips_the_refused_message)
{
    struct subscription_options options = {.form = FORM_NATIVE};
    unsigned count = 0;
    begin();
    ck_assert_uint_eq(news_create_topic(&n), 0);
    ck_assert_uint_eq(
        broker_bind(w->b, news_queue(&n, "news"), slice_from_text("demo"), &options, 0), 0);
    broker_set_paused(w->b, news_subscription(&n, "demo"), true);
    ck_assert_uint_eq(news_publish(&n, "large", "", 3 * LARGE_BYTES), 0);
    ck_assert_uint_eq(news_publish(&n, "small", "", 100), 0);
    world_commit(w);
    world_drain(w);
    lease_all_memory();
    broker_set_paused(w->b, news_subscription(&n, "demo"), false);
    for (unsigned i = 0; i < 10; i++, tick(200))
        ck_assert_uint_eq(drain("demo"), 0);
    ck_assert_uint_eq(news_set_filter(&n, (struct filter){"small", ""}), 0);
    for (unsigned i = 0; i < 10; i++, tick(200))
        count += drain("demo");
    ck_assert_uint_eq(count, 1);
}
END_TEST

/* If the replayed copy came first and was paged out, catch-up would add the same id again. The two
 * copies would then be merged. */
START_TEST(a_replay_does_not_overtake_a_catch_up_that_waits_for_memory)
{
    struct subscription_options options = {.form = FORM_NATIVE};
    begin();
    ck_assert_uint_eq(news_create_topic(&n), 0);
    ck_assert_uint_eq(
        broker_bind(w->b, news_queue(&n, "news"), slice_from_text("demo"), &options, 0), 0);
    broker_set_paused(w->b, news_subscription(&n, "demo"), true);
    uint64_t from_ms = broker_cluster_time_ms(w->b);
    send_to("news", 20, LARGE_BYTES);
    broker_set_memory(w->b, false);
    broker_set_paused(w->b, news_subscription(&n, "demo"), false);
    tick(10); /* The catch-up now pauses for longer than the replay takes. */
    broker_set_memory(w->b, true);
    ck_assert_uint_eq(news_start(&n, (struct task_spec){.kind = TASK_REPLAY, .from_ms = from_ms}),
                      0);
    for (unsigned i = 0; i < 100; i++)
        tick(1);
    ck_assert_uint_eq(world_queue(w)->totals.replayed, 0);
    unsigned count = 0;
    for (unsigned i = 0; i < 200; i++, tick(200)) {
        struct api_receipt_handle handle = lease("demo", HOUR_SECS);
        count += handle.lease != 0 && settle("demo", API_DELETE, handle, 0) == 0;
    }
    ck_assert_uint_eq(count, 40);
}
END_TEST

START_TEST(a_replay_counts_the_waiting_messages_that_are_paged_out)
{
    struct subscription_options options = {.form = FORM_NATIVE};
    begin_with(16 * BUDGET_BYTES, RESIDENT_BYTES);
    ck_assert_uint_eq(news_create_topic(&n), 0);
    uint64_t from_ms = broker_cluster_time_ms(w->b);
    news_publish_many(&n, 2 * REPLAY_WAITING_MESSAGES);
    ck_assert_uint_eq(
        broker_bind(w->b, news_queue(&n, "news"), slice_from_text("demo"), &options, 0), 0);
    ck_assert_uint_eq(news_start(&n, (struct task_spec){.kind = TASK_REPLAY, .from_ms = from_ms}),
                      0);
    for (unsigned i = 0; i < 200; i++)
        tick(100);
    ck_assert_uint_gt(world_queue(w)->counts.paged, 0);
    ck_assert_uint_eq(world_queue(w)->totals.replayed, REPLAY_WAITING_MESSAGES);
}
END_TEST

/* Creates the topic "news" without an archive, and binds `count` queues to it. */
static void
bind_many(unsigned count)
{
    struct subscription_options options = {.form = FORM_NATIVE};
    ck_assert_uint_eq(news_create_topic(&n), 0);
    news_set(&n, "news", SETTING_ARCHIVE_MAX_BYTES, 0);
    for (unsigned i = 0; i < count; i++) {
        create_queue(w, name_of(i).text);
        ck_assert_uint_eq(broker_bind(w->b, news_queue(&n, "news"),
                                      slice_from_text(name_of(i).text), &options, 0),
                          0);
    }
    world_commit(w);
}

/* Commits `count` sends to "news" with the key FLOOD, and returns the result code. */
static unsigned
commit_sends(unsigned count, size_t body_bytes)
{
    static const uint8_t body[LARGE_BYTES];
    struct transaction *t = transaction_new();
    struct transaction_target target = {.name_size = 0};
    struct mail_list outgoing = {NULL, NULL};
    const struct stored_access *key = tenant_named(w, "FLOOD")->key;
    t->credential = (struct credential){key->fields.number, key->fields.generation};
    target.name_size = (uint16_t)strlen(news_queue(&n, "news")->name);
    memcpy(target.name, news_queue(&n, "news")->name, target.name_size);
    for (; count > 0; count--) {
        struct publish_fields publish = {.fields = message_fields_default()};
        ck_assert(publish_set_parts(&publish,
                                    &(struct publish_parts){.body = slice_of(body, body_bytes)}));
        ck_assert_uint_eq(transaction_add_send(t, &target, &publish), 0);
    }
    world_send(w, transaction_request_new(t, 9, slice_of(NULL, 0)));
    tick(0);
    struct request *r = (void *)world_rpc(w, &outgoing);
    unsigned code = r->reply.code;
    rpc_free(&r->rpc);
    return code;
}

START_TEST(a_transaction_counts_every_copy_towards_the_quota)
{
    begin();
    tenant_set_key(w, "FLOOD", QUOTA_BYTES);
    bind_many(20);
    ck_assert_uint_eq(commit_sends(11, QUOTA_BYTES / 200), FAILURE_QUOTA_STORED_BYTES);
    ck_assert_uint_eq(commit_sends(9, QUOTA_BYTES / 200), 0);
    ck_assert_uint_le(tenant_usage(tenant_named(w, "FLOOD"), QUOTA_STORED_BYTES), QUOTA_BYTES);
}
END_TEST

START_TEST(a_transaction_counts_every_copy_towards_the_memory)
{
    begin_with(BUDGET_BYTES, 0);
    bind_many(50);
    ck_assert_uint_eq(commit_sends(100, 1), FAILURE_NO_MEMORY);
    ck_assert_uint_eq(commit_sends(40, 1), 0);
    ck_assert_uint_eq(commit_sends(12, 1), FAILURE_MEMORY_SHARE);
    check_quiet_key_works();
}
END_TEST

START_TEST(a_large_tenant_does_not_stop_the_subscribers_of_another)
{
    begin_with(16 * BUDGET_BYTES, 0);
    bind_many(1);
    create_queue(w, "other");
    for (unsigned i = 0; i < 40; i++)
        send_to(i % 2 == 0 ? "demo" : "other", 1, 10 * LARGE_BYTES);
    for (unsigned i = 0; i < 50; i++)
        ck_assert_uint_eq(tenant_send(w, "QUIET", "news", LARGE_BYTES, NULL), 0);
}
END_TEST

/* --- Pools --- */

static enum status
try_create_queue(const char *owner, const char *name)
{
    struct queue_spec spec;
    uint64_t batch;
    world_spec(&spec, name);
    tenant_act_as(w, owner);
    enum status status = broker_create_queue(w->b, &spec, &batch);
    tick(1);
    return status;
}

START_TEST(empty_queues_leave_memory_for_messages_and_for_the_queues_of_other_keys)
{
    unsigned count = 0;
    enum status status;
    begin();
    while ((status = try_create_queue("FLOOD", name_of(count).text)) == ST_OK)
        count++;
    ck_assert_int_eq(status, ST_RANGE);
    /* Topics and subscriptions get the same error. */
    tenant_act_as(w, "FLOOD");
    ck_assert_uint_eq(operate_admit_queues(w->b, 1), FAILURE_QUEUES);
    ck_assert_uint_gt(count, BUDGET_BYTES / 3 / QUEUE_COST_BYTES);
    ck_assert_int_eq(try_create_queue("QUIET", "another"), ST_OK);
    send_to("q0", 100, LARGE_BYTES);
}
END_TEST

/* Attaches a receiver with a long selector, and returns the result code. */
static unsigned
attach_selector(const char *id, uint32_t link)
{
    static char text[4000];
    struct mail_list outgoing = {NULL, NULL};
    struct request *r = world_request(RPC_LOGIN, rpc_client_id(3, link));
    const struct stored_access *key = tenant_named(w, id)->key;
    (void)snprintf(text, sizeof text, "to = '%3000s'", "");
    r->login->role = ROLE_SUBSCRIBER;
    r->login->link = (struct link_fields){4, "demo", .key = key->fields.number,
                                          .generation = key->fields.generation,
                                          .selector = blob_copy(slice_from_text(text))};
    world_send(w, r);
    tick(0);
    ck_assert_ptr_eq(world_rpc(w, &outgoing), &r->rpc);
    unsigned code = r->reply.code;
    rpc_free(&r->rpc);
    return code;
}

START_TEST(the_selectors_of_one_key_leave_memory_for_those_of_another)
{
    uint32_t link = 1;
    unsigned code;
    begin();
    while ((code = attach_selector("FLOOD", link)) == 0)
        link++;
    ck_assert_uint_eq(code, FAILURE_SELECTORS);
    ck_assert_uint_gt(link, 10);
    ck_assert_uint_eq(attach_selector("QUIET", link + 1), 0);
    world_fail_over(w);
    ck_assert_uint_eq(w->other->accounts.sum.bytes[ACCOUNT_SELECTORS], 0);
}
END_TEST

START_TEST(sessions_without_messages_are_saved_only_within_their_pool)
{
    begin_with(BUDGET_BYTES / 16, 0);
    uint64_t max = memory_pool_bytes(w->b, ACCOUNT_SESSIONS) / SESSION_COST_BYTES;
    for (uint64_t conn = 10; conn < 10 + 2 * max; conn++) {
        send_to("demo", 1, 1);
        struct uuid id = waiting_first(world_queue(w))->id;
        subscribe(w, conn);
        world_commit(w);
        struct request *ack = world_request(RPC_SETTLE, conn);
        ack->settle = (struct settle_fields){.has_id = true, .id = id, .outcome = OUTCOME_ACK};
        world_send(w, ack);
        broker_handle(w->b, &world_signal(RPC_CLOSED, conn)->rpc);
        tick(1);
        world_drain(w);
    }
    ck_assert_uint_eq(world_queue(w)->counts.messages, 0);
    ck_assert_uint_gt(world_queue(w)->counts.saved_sessions, max / 2);
    ck_assert_uint_le(world_queue(w)->counts.saved_sessions, max);
}
END_TEST

Suite *
suite_memory(void)
{
    Suite *suite = suite_create("memory");
    TCase *tc = tcase_create("admission");
    tcase_set_tags(tc, "slow");
    tcase_add_checked_fixture(tc, NULL, teardown);
    tcase_add_test(tc, one_message_in_flight_in_each_queue_stays_within_the_budget);
    tcase_add_test(tc, old_handles_page_in_only_what_is_admitted);
    tcase_add_test(tc, idle_queues_give_up_their_first_messages_when_memory_is_short);
    tcase_add_test(tc, many_publishers_in_turn_leave_memory_for_page_in);
    tcase_add_loop_test(tc, messages_in_flight_leave_memory_to_publish_and_to_drain, 0, TAKERS);
    tcase_add_loop_test(tc, workers_with_one_job_each_can_publish_the_next, 0, 2);
    tcase_add_test(tc, an_idle_worker_gets_a_job_that_cannot_be_paged_out);
    tcase_add_loop_test(tc, the_budget_limits_the_size_of_a_message, 0, 3);
    tcase_add_loop_test(tc, the_size_of_the_disk_limits_the_size_of_a_message, 0, 3);
    tcase_add_test(tc, a_long_poll_at_the_limit_is_not_repeated_at_once);
    tcase_add_test(tc, histories_grow_within_the_budget);
    tcase_add_test(tc, failed_messages_are_paged_out_into_the_space_that_page_in_has_freed);
    tcase_add_test(tc, a_failing_consumer_waits_while_no_disk_space_is_left);
    tcase_add_loop_test(tc, catch_up_of_many_subscriptions_is_admitted_and_reaches_each_consumer, 0,
                        2);
    tcase_add_loop_test(tc, look_ahead_of_many_subscriptions_does_not_stop_their_publisher, 0, 3);
    tcase_add_test(tc, a_replay_counts_the_waiting_messages_that_are_paged_out);
    tcase_add_test(tc, a_replay_does_not_overtake_a_catch_up_that_waits_for_memory);
    tcase_add_test(tc, a_transaction_counts_every_copy_towards_the_quota);
    tcase_add_test(tc, a_transaction_counts_every_copy_towards_the_memory);
    tcase_add_test(tc, a_large_tenant_does_not_stop_the_subscribers_of_another);
    tcase_add_test(tc, empty_queues_leave_memory_for_messages_and_for_the_queues_of_other_keys);
    tcase_add_test(tc, the_selectors_of_one_key_leave_memory_for_those_of_another);
    tcase_add_test(tc, sessions_without_messages_are_saved_only_within_their_pool);
    tcase_add_test(tc, read_ahead_leaves_a_small_tenant_the_memory_for_its_next_message);
    tcase_add_test(tc, paging_rests_while_the_next_message_has_no_memory);
    tcase_add_test(tc, a_shortage_does_not_give_each_delayed_message_a_segment);
    tcase_add_test(tc, dead_letters_do_not_stop_a_catch_up_at_its_quota);
    tcase_add_test(tc, page_in_continues_when_the_refused_message_is_deleted);
    tcase_add_test(tc, a_catch_up_continues_when_its_filter_skips_the_refused_message);
    suite_add_tcase(suite, tc);
    return suite;
}
