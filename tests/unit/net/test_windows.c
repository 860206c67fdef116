/* Tests admission by delay (net/flows.h): first the controller alone, and then over real sockets. */
#include "client.h"
#include "rig.h"
#include "suites.h"

#include "base/recent_min.h"
#include "broker/tenant/contention.h"
#include "net/conn/conn_steps.h"
#include "protocol/http/http.h"
#include "rpc/api_request.h"
#include "rpc/client_batch.h"

#include <stdatomic.h>

#define REQUEST_BYTES 1024
#define TARGET_US     5000
/* With this target, no window expires or shrinks during a test. */
#define HOUR_US       UINT64_C(3600000000)
#define BURST         1500 /* More requests than fit into a window and a turn. */

static struct flows flows;
static struct rig rig;

static void
setup(void)
{
    flows_init(&flows, 1);
    flows.target_us = TARGET_US;
}

static void
teardown(void)
{
    flows_fini(&flows);
}

/* Fills the window and returns the ticket of the last request. */
static struct flow_ticket
fill(struct request_flow *f)
{
    struct flow_ticket ticket = {0};
    while (flows_may_send(&flows, f))
        flows_send(&flows, f, REQUEST_BYTES, &ticket);
    return ticket;
}

/* Floods a server that needs base_us, and request_us for each request. Returns the last delay. */
static uint64_t
flood(struct request_flow *f, uint64_t base_us, uint64_t request_us)
{
    uint64_t delay_us = 0;
    for (int round = 0; round < 50; round++) {
        struct flow_ticket ticket = fill(f);
        delay_us = base_us + (f->sent - f->replied) / REQUEST_BYTES * request_us;
        flows.now_us += delay_us;
        flows_reply(&flows, &ticket);
    }
    return delay_us;
}

START_TEST(window_follows_the_target_delay)
{
    static const uint64_t syncs_us[] = {200, 4000, 200};
    struct request_flow *f = flows_get(&flows, 1, 1, true);
    for (size_t i = 0; i < 3; i++) {
        struct sync_estimate e = {0};
        flows_add_sync(&e, syncs_us[i], REQUEST_BYTES, 0);
        flows.target_us = flows_target_us(&e, 100);
        uint64_t delay_us = flood(f, syncs_us[i], 5);
        ck_assert_uint_gt(delay_us, flows.target_us * 3 / 4);
        ck_assert_uint_lt(delay_us, flows.target_us * 5 / 4);
    }
}
END_TEST

/* Floods for 20 seconds a disk that needs fixed_us for an fsync, writes 50 MB/s, and sometimes stalls
 * because of the backlog. Two batches overlap. Returns the largest window. */
static uint64_t
flood_disk(struct request_flow *f, struct sync_estimate *e, uint64_t fixed_us)
{
    uint64_t max_bytes = 0;
    for (uint64_t end_us = flows.now_us + 20000000, round = 0; flows.now_us < end_us; round++) {
        flows.target_us = flows_target_us(e, 100);
        struct flow_ticket ticket = fill(f);
        uint64_t batch_bytes = (f->sent - f->replied) / 2;
        uint64_t sync_us = fixed_us + batch_bytes / 50 + (round % 50 >= 40 ? 50000 : 0);
        flows.now_us += 2 * sync_us;
        flows_add_sync(e, sync_us, batch_bytes, flows.now_us / 1000);
        flows_reply(&flows, &ticket);
        max_bytes = max_u64(max_bytes, f->window_bytes);
    }
    return max_bytes;
}

START_TEST(flood_that_slows_the_disk_does_not_raise_its_own_target)
{
    struct sync_estimate e = {0};
    flows_add_sync(&e, 500, REQUEST_BYTES, 0);
    ck_assert_uint_eq(flood_disk(flows_get(&flows, 1, 1, true), &e, 500), FLOW_MIN_BYTES);
}
END_TEST

/* The disk is slow from the start, or becomes slow when the flood begins. */
START_TEST(window_grows_on_a_disk_that_is_slow_by_itself)
{
    struct sync_estimate e = {0};
    flows_add_sync(&e, _i == 0 ? 50000 : 500, REQUEST_BYTES, 0);
    uint64_t window_bytes = flood_disk(flows_get(&flows, 1, 1, true), &e, 50000);
    ck_assert_uint_gt(window_bytes, UINT64_C(2) * FLOW_MIN_BYTES);
    ck_assert_uint_le(flows.target_us, 5 * 50000);
}
END_TEST

/* The fsyncs of a flood take 2 to 38 ms. The disk then becomes faster. */
START_TEST(target_follows_the_typical_fsync_and_not_the_fastest)
{
    struct sync_estimate e = {0};
    uint64_t now_ms = 0;
    flows_add_sync(&e, 20000, REQUEST_BYTES, now_ms);
    for (uint64_t i = 0; i < 6000; i++)
        flows_add_sync(&e, 2000 + i * 16 % 37 * 1000, FLOW_MIN_BYTES, now_ms += 100);
    ck_assert_uint_gt(flows_target_us(&e, 100), UINT64_C(2) * 20000);
    for (uint64_t i = 0; i < 20; i++)
        flows_add_sync(&e, 1000, FLOW_MIN_BYTES, now_ms += 100);
    ck_assert_uint_lt(flows_target_us(&e, 100), 10000);
}
END_TEST

START_TEST(unused_window_does_not_grow)
{
    struct request_flow *f = flows_get(&flows, 1, 1, true);
    struct flow_ticket ticket;
    flows_send(&flows, f, REQUEST_BYTES, &ticket);
    flows_reply(&flows, &ticket);
    ck_assert_uint_eq(f->window_bytes, FLOW_MIN_BYTES);
}
END_TEST

START_TEST(full_flow_blocks_no_other_queue_tenant_or_ack)
{
    (void)fill(flows_get(&flows, 1, 1, true));
    ck_assert(!flows_may_send(&flows, flows_get(&flows, 1, 1, true)));
    ck_assert(flows_may_send(&flows, flows_get(&flows, 1, 2, true)));
    ck_assert(flows_may_send(&flows, flows_get(&flows, 2, 1, true)));
    ck_assert(flows_may_send(&flows, flows_get(&flows, 1, 1, false)));
    flows.target_us = 0;
    ck_assert(flows_may_send(&flows, flows_get(&flows, 1, 1, true)));
}
END_TEST

START_TEST(busy_flows_of_a_tenant_share_one_minimum)
{
    struct flow_ticket quiet;
    flows_send(&flows, flows_get(&flows, 1, 9, true), REQUEST_BYTES, &quiet);
    for (uint64_t i = 0; i < 8; i++)
        (void)flood(flows_get(&flows, 1, i % 4, true), TARGET_US, 1);
    (void)flood(flows_get(&flows, 2, 0, true), TARGET_US, 1);
    ck_assert_uint_eq(flows_get(&flows, 1, 0, true)->window_bytes, FLOW_MIN_BYTES / 4);
    ck_assert_uint_eq(flows_get(&flows, 2, 0, true)->window_bytes, FLOW_MIN_BYTES);
    ck_assert_uint_lt(flows_get(&flows, 3, 0, false)->window_bytes, FLOW_MIN_BYTES);
}
END_TEST

START_TEST(requests_without_a_reply_stop_counting)
{
    struct list_node waiter = {0};
    struct request_flow *f = flows_get(&flows, 1, 1, true);
    struct flow_ticket late = fill(f);
    list_push_back(&f->waiters, &waiter);
    flows.now_us += FLOW_PATIENCE_US;
    flows_expire(&flows);
    ck_assert(flows_pop_open(&flows) == NULL);
    flows.now_us += FLOW_PATIENCE_US;
    flows_expire(&flows);
    ck_assert(flows_pop_open(&flows) == f && flows_may_send(&flows, f));
    list_remove(&waiter);
    flows.now_us += FLOW_IDLE_US;
    flows_expire(&flows);
    ck_assert(flows_is_empty(&flows));
    /* The late reply does not count for the next flow with the same key. */
    f = flows_get(&flows, 1, 1, true);
    (void)fill(f);
    flows_reply(&flows, &late);
    ck_assert(!flows_may_send(&flows, f));
}
END_TEST

START_TEST(number_of_flows_is_bounded)
{
    for (uint64_t queue = 0; queue < 100000; queue++)
        (void)flows_get(&flows, 1, queue, true);
    ck_assert_uint_eq(flows.by_key.count, FLOWS_MAX + 1);
    (void)fill(flows_get(&flows, 1, 99999, true));
    ck_assert(flows_may_send(&flows, flows_get(&flows, 2, 99999, true)));
    ck_assert(flows_get(&flows, 2, 1, true) != flows_get(&flows, 2, 2, true));
}
END_TEST

START_TEST(base_time_ignores_queueing_and_follows_a_lasting_change)
{
    struct recent_min m = {0};
    recent_min_add(&m, 10, 0);
    recent_min_add(&m, 90, 1);
    recent_min_add(&m, 40, RECENT_MIN_PERIOD_MS);
    ck_assert_uint_eq(m.value, 10);
    recent_min_add(&m, 50, UINT64_C(2) * RECENT_MIN_PERIOD_MS);
    ck_assert_uint_eq(m.value, 40);
    static const uint64_t samples_us[] = {300, 1000000, 300}, medians_us[] = {300, 401, 300};
    struct sync_estimate e = {0};
    for (size_t i = 0; i < 3; i++) {
        flows_add_sync(&e, samples_us[i], REQUEST_BYTES, 0);
        ck_assert_uint_eq(e.small_us, medians_us[i]);
    }
}
END_TEST

START_TEST(only_independent_clients_contend)
{
    static const struct {
        uint64_t queue, account;
        bool is_publish, contends;
    } cases[] = {{1, 1, true, false},
                 {1, 2, false, false},
                 {1, 2, true, true},
                 {2, 1, true, true},
                 {2, 1, false, true}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct contention c = {0};
        contention_record(&c, cases[i].queue, cases[i].account, cases[i].is_publish, 10);
        contention_record(&c, 1, 1, true, 20);
        contention_record(&c, 1, 1, true, 1000);
        ck_assert_uint_eq(c.until_ms, cases[i].contends ? 10 + CONTENTION_MS : 0);
    }
}
END_TEST

/* An AMQP connection that forwards messages alternates between publishes and acks. */
START_TEST(connection_gets_a_whole_turn_across_two_full_flows)
{
    enum { TURN = CONN_TURN_BYTES / REQUEST_BYTES };
    static struct worker w = {.tick.now_ms = 1};
    static struct conn c = {.worker = &w, .tenant = &w.budget.unauthenticated, .state = CONN_OPEN};
    static struct request requests[TURN + 1];
    struct flow_ticket tickets[2];
    flows_init(&w.flows, 1);
    w.flows.target_us = TARGET_US;
    heap_init(&w.timers.heap);
    map_insert(&w.by_number, &c.in_map, map_hash_u64(0));
    for (int i = 0; i < 2; i++)
        flows_send(&w.flows, flows_get(&w.flows, 0, 0, i == 0), FLOW_MIN_BYTES, &tickets[i]);
    for (int i = 0; i <= TURN; i++) {
        requests[i].rpc.kind = i % 2 == 0 && i < TURN ? RPC_PUBLISH : RPC_SETTLE;
        requests[i].charged_bytes = REQUEST_BYTES;
        worker_send(&w, &requests[i].rpc);
    }
    conn_serve_flows(&w);
    ck_assert(w.admitted.first == NULL);
    flows_reply(&w.flows, &tickets[0]);
    conn_serve_flows(&w);
    ck_assert_uint_eq(c.held_bytes, REQUEST_BYTES);
    ck_assert(list_first(&flows_get(&w.flows, 0, 0, false)->waiters) == &c.in_flow);
    conn_leave_flow(&c);
    map_remove(&w.by_number, &c.in_map);
    map_fini(&w.by_number);
    timers_clear(&w.timers, &w.flow_timer);
    heap_fini(&w.timers.heap);
    flows_fini(&w.flows);
}
END_TEST

/* The requests have the same size, and are one large message or a batch of small ones. */
START_TEST(a_large_body_takes_twice_its_size_of_the_window)
{
    enum { COUNT = 32, SIZE = COUNT * REQUEST_BYTES };
    static struct worker w;
    static struct conn c;
    w = (struct worker){.tick.now_ms = 1};
    c = (struct conn){.worker = &w, .tenant = &w.budget.unauthenticated, .state = CONN_OPEN};
    struct request publish = {.rpc.kind = RPC_PUBLISH, .charged_bytes = SIZE};
    struct request batch = {.rpc.kind = RPC_BATCH, .charged_bytes = SIZE};
    struct request transaction = {.rpc.kind = RPC_TRANSACTION, .charged_bytes = SIZE};
    struct api_request *send = api_request_new(API_SEND, 0, slice_from_text("a"), 1);
    batch.batch = &(struct client_batch){.count = COUNT};
    transaction.transaction = &(struct transaction){.send_count = _i == 2 ? 1 : COUNT};
    send->send[0].publish.body = rig_body_new(SIZE);
    struct rpc_msg *rpcs[] = {&publish.rpc, &send->rpc, &transaction.rpc, &transaction.rpc,
                              &batch.rpc};
    flows_init(&w.flows, 1);
    w.flows.target_us = TARGET_US;
    map_insert(&w.by_number, &c.in_map, map_hash_u64(0));
    worker_send(&w, rpcs[_i]);
    conn_admit_requests(&w);
    ck_assert_uint_eq((w.flows.sent + SIZE / 8) / SIZE, _i <= 2 ? 2 : 1);
    rpc_free(&send->rpc);
    map_remove(&w.by_number, &c.in_map);
    map_fini(&w.by_number);
    flows_fini(&w.flows);
}
END_TEST

START_TEST(a_receive_with_the_queues_wait_counts_after_a_prompt_empty_reply)
{
    static struct worker w = {.tick.now_ms = 1};
    static struct conn c = {.worker = &w, .tenant = &w.budget.unauthenticated, .state = CONN_OPEN};
    static struct api_request requests[4];
    flows_init(&w.flows, 1);
    w.flows.now_us = w.flows.target_us = TARGET_US;
    map_insert(&w.by_number, &c.in_map, map_hash_u64(0));
    for (int i = 0; i < 4; i++) {
        requests[i].rpc.kind = RPC_API_REQUEST;
        requests[i].operation = API_RECEIVE;
        worker_send(&w, &requests[i].rpc);
        conn_admit_requests(&w);
        ck_assert_int_eq(requests[i].ticket.position > 0, i == 2);
        w.flows.now_us += i == 1 ? 1000 : 1000000;
        conn_predict_next_receive(&c, &requests[i].rpc);
    }
    map_remove(&w.by_number, &c.in_map);
    map_fini(&w.by_number);
    flows_fini(&w.flows);
}
END_TEST

START_TEST(a_long_poll_counts_while_its_queue_has_a_backlog)
{
    static struct worker w = {.tick.now_ms = 1};
    static struct conn c = {.worker = &w, .tenant = &w.budget.unauthenticated, .state = CONN_OPEN};
    static const struct {
        const char *queue;
        bool counts;
        bool has_backlog;
    } steps[] = {
        {"a", false, true}, {"a", true, true},   {"b", false, false},
        {"a", true, false}, {"a", false, false},
    };
    flows_init(&w.flows, 1);
    w.flows.now_us = w.flows.target_us = TARGET_US;
    map_insert(&w.by_number, &c.in_map, map_hash_u64(0));
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        struct api_request *r = api_request_new(API_RECEIVE, 0, slice_from_text(steps[i].queue), 1);
        r->has_wait = true;
        r->wait_secs = 20;
        worker_send(&w, &r->rpc);
        conn_admit_requests(&w);
        ck_assert_int_eq(r->ticket.position > 0, steps[i].counts);
        r->has_backlog = steps[i].has_backlog;
        conn_predict_next_receive(&c, &r->rpc);
        w.admitted = (struct mail_list){NULL, NULL};
        rpc_free(&r->rpc);
    }
    ck_assert_uint_eq(w.flows.by_key.count, 1);
    map_remove(&w.by_number, &c.in_map);
    map_fini(&w.by_number);
    flows_fini(&w.flows);
}
END_TEST

/* The end of the backlog shows in a reply, or in the lack of one if another node's client took it. */
START_TEST(held_long_polls_pass_together_when_the_backlog_ends)
{
    static struct worker w;
    static struct conn c;
    static struct api_request polls[1000];
    w = (struct worker){.tick.now_ms = 1};
    c = (struct conn){.worker = &w, .tenant = &w.budget.unauthenticated, .state = CONN_OPEN};
    struct api_request reply = {.rpc.kind = RPC_API_REQUEST,
                                .operation = API_RECEIVE,
                                .has_wait = true,
                                .wait_secs = 20,
                                .has_backlog = true};
    struct api_request ack = {.rpc.kind = RPC_API_REQUEST, .operation = API_DELETE};
    struct api_request send = {.rpc.kind = RPC_API_REQUEST, .operation = API_SEND};
    struct flow_ticket ticket;
    flows_init(&w.flows, 1);
    w.flows.now_us = w.flows.target_us = TARGET_US;
    map_insert(&w.by_number, &c.in_map, map_hash_u64(0));
    conn_predict_next_receive(&c, &reply.rpc);
    for (size_t i = 0; i < sizeof polls / sizeof polls[0]; i++) {
        polls[i] = reply;
        worker_send(&w, &polls[i].rpc);
    }
    worker_send(&w, &ack.rpc);
    worker_send(&w, &send.rpc);
    conn_serve_flows(&w);
    ck_assert_uint_eq(ack.ticket.position, 0);
    if (_i == 0) {
        reply.has_backlog = false;
        conn_predict_next_receive(&c, &reply.rpc);
        flows_reply(&w.flows, &polls[0].ticket);
    } else {
        w.flows.now_us += 2 * FLOW_PATIENCE_US;
        flows_expire(&w.flows);
    }
    /* The send stays held, because this connection has no socket to resume. */
    flows_send(&w.flows, flows_get(&w.flows, 0, map_hash("", 0), true), FLOW_MIN_BYTES, &ticket);
    conn_serve_flows(&w);
    ck_assert_uint_gt(ack.ticket.position, 0);
    ck_assert_uint_ne(ack.ticket.flow, polls[0].ticket.flow);
    conn_leave_flow(&c);
    map_remove(&w.by_number, &c.in_map);
    map_fini(&w.by_number);
    timers_clear(&w.timers, &w.flow_timer);
    heap_fini(&w.timers.heap);
    flows_fini(&w.flows);
}
END_TEST

/* --- Over sockets --- */

static void
send_burst(struct client *c, unsigned count)
{
    struct bytes out = {0};
    for (unsigned i = 0; i < count; i++) {
        char text[64];
        int size = snprintf(text, sizeof text, "{\"body\":\"b\",\"context\":%u}", BURST + i);
        client_put_frame(&out, FRAME_TEXT, text, (size_t)size);
    }
    ck_assert(client_send(c, out.data, out.size));
    bytes_fini(&out);
}

static void
expect_burst(struct client *c, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        char text[64];
        snprintf(text, sizeof text, "{\"context\":%u,\"status\":\"Success.\"}", BURST + i);
        client_expect(c, text);
    }
}

/* Returns when the network thread has parsed the client's earlier input. */
static void
ping(struct client *c)
{
    ck_assert(client_send_frame(c, FRAME_PING, "p", 1));
    ck_assert_int_eq(client_read(c).opcode, FRAME_PONG & 15);
}

START_TEST(excess_waits_while_another_tenant_passes)
{
    struct client deep, shallow, closing, quiet;
    uint64_t each =
        sizeof "{'body':'b','context':1000}" - 1 + sizeof(struct request) + STREAM_REQUEST_BYTES;
    uint64_t window = (FLOW_MIN_BYTES + each - 1) / each;
    uint64_t turn = (CONN_TURN_BYTES + each - 1) / each;
    rig_open(&rig, NULL);
    net_set_target_delay(rig.net, HOUR_US);
    client_login(&deep, rig.port, "publisher");
    client_login(&shallow, rig.port, "publisher");
    client_login(&closing, rig.port, "publisher");
    rig_set_tenant(&rig, 77);
    client_login(&quiet, rig.port, "publisher");
    rig_hold(&rig);
    send_burst(&deep, BURST);
    AWAIT(rig_counts(&rig).pending_request_bytes >= (window + turn) * each);
    send_burst(&shallow, 1);
    ping(&shallow);
    send_burst(&closing, 3);
    ping(&closing);
    send_burst(&quiet, 1);
    rig_await_held(&rig, window + 1);
    ck_assert_uint_eq(rig_read(&rig, &rig.held_count), window + 1);
    ck_assert_uint_eq(rig_counts(&rig).pending_request_bytes, (window + turn + 5) * each);
    /* A connection's requests reach the core before the signal that it has closed. */
    client_free(&closing);
    rig_await_closed(&rig, 1);
    ck_assert_uint_eq(rig_read(&rig, &rig.held_count), window + 4);
    if (_i == 1)
        net_set_target_delay(rig.net, 0);
    rig_release(&rig);
    expect_burst(&quiet, 1);
    expect_burst(&shallow, 1);
    expect_burst(&deep, BURST);
    client_free(&deep);
    client_free(&shallow);
    client_free(&quiet);
    rig_close(&rig);
}
END_TEST

START_TEST(flow_continues_without_any_reply)
{
    struct client c;
    rig_open(&rig, NULL);
    net_set_target_delay(rig.net, 1);
    client_login(&c, rig.port, "publisher");
    rig_hold(&rig);
    send_burst(&c, BURST);
    rig_await_held(&rig, BURST);
    rig_release(&rig);
    expect_burst(&c, BURST);
    client_free(&c);
    rig_close(&rig);
}
END_TEST

/* --- Over HTTP, with a handler that builds the same API requests as SQS and SMQ --- */

static atomic_uint parsed_count;

static bool
is_for_any(const struct http_request *r)
{
    (void)r;
    return true;
}

/* The path names the queue. One message fills the window, even after the window has grown. */
static struct api_request *
build_send(struct http_exchange *x)
{
    struct api_request *r = api_request_new(API_SEND, x->conn, x->request->path, 1);
    r->send[0].publish.body = rig_body_new((size_t)2 * FLOW_MIN_BYTES);
    parsed_count++;
    return r;
}

static void
build_success(struct http_exchange *x, struct api_request *r)
{
    (void)r;
    x->response.status = 200;
}

static uint64_t
constant_cb(void *context)
{
    (void)context;
    return 1;
}

static struct access_keys *
no_keys_cb(void *context)
{
    (void)context;
    return access_keys_new(0);
}

/* Returns when the network thread has parsed the request. */
static void
http_send(struct client *c, const char *queue)
{
    char text[64];
    unsigned before = parsed_count;
    int size = snprintf(text, sizeof text, "GET /%s HTTP/1.1\r\nHost: x\r\n\r\n", queue);
    client_connect(c, rig.line_port);
    client_send_raw(c, text, (size_t)size);
    AWAIT(parsed_count > before);
}

static void
http_finish(struct client *c)
{
    char text[sizeof "HTTP/1.1 200"] = "";
    client_read_plain(c, text, sizeof text - 1);
    ck_assert_str_eq(text, "HTTP/1.1 200");
    client_free(c);
}

START_TEST(http_requests_wait_for_the_replies_of_their_queue)
{
    const struct http_handler handler = {
        .is_for = is_for_any, .build_request = build_send, .build_response = build_success};
    const struct http_handler *handlers[] = {&handler};
    const struct http_options http = {.handlers = handlers,
                                      .handler_count = 1,
                                      .wall_ms_cb = constant_cb,
                                      .random_cb = constant_cb,
                                      .keys_cb = no_keys_cb};
    const char *addresses[] = {"127.0.0.1:0"};
    const struct net_listener listener = {"http", http_protocol(), &http,     true,
                                          false,  false,           addresses, 1};
    struct client busy[3], closing, quiet;
    rig_open(&rig, &(struct rig_options){.listener = &listener});
    net_set_target_delay(rig.net, HOUR_US);
    rig_hold(&rig);
    for (int i = 0; i < 3; i++)
        http_send(&busy[i], "busy");
    http_send(&closing, "busy");
    http_send(&quiet, "quiet");
    /* Each reply admits the request of the next connection. */
    for (unsigned i = 0; i < 2; i++) {
        rig_await_requests(&rig, 2 + i);
        ck_assert_uint_eq(rig_release_and_hold(&rig), 2 + i);
        http_finish(&busy[i]);
    }
    http_finish(&quiet);
    client_reset(&closing);
    rig_release(&rig);
    rig_await_requests(&rig, 5);
    http_finish(&busy[2]);
    rig_close(&rig);
}
END_TEST

Suite *
suite_windows(void)
{
    Suite *s = suite_create("windows");
    TCase *t = tcase_create("windows");
    tcase_set_timeout(t, 120);
    tcase_add_checked_fixture(t, setup, teardown);
    tcase_add_test(t, window_follows_the_target_delay);
    tcase_add_test(t, flood_that_slows_the_disk_does_not_raise_its_own_target);
    tcase_add_loop_test(t, window_grows_on_a_disk_that_is_slow_by_itself, 0, 2);
    tcase_add_test(t, target_follows_the_typical_fsync_and_not_the_fastest);
    tcase_add_test(t, unused_window_does_not_grow);
    tcase_add_test(t, full_flow_blocks_no_other_queue_tenant_or_ack);
    tcase_add_test(t, busy_flows_of_a_tenant_share_one_minimum);
    tcase_add_test(t, requests_without_a_reply_stop_counting);
    tcase_add_test(t, number_of_flows_is_bounded);
    tcase_add_test(t, base_time_ignores_queueing_and_follows_a_lasting_change);
    tcase_add_test(t, only_independent_clients_contend);
    tcase_add_test(t, connection_gets_a_whole_turn_across_two_full_flows);
    tcase_add_loop_test(t, a_large_body_takes_twice_its_size_of_the_window, 0, 5);
    tcase_add_test(t, a_receive_with_the_queues_wait_counts_after_a_prompt_empty_reply);
    tcase_add_test(t, a_long_poll_counts_while_its_queue_has_a_backlog);
    tcase_add_loop_test(t, held_long_polls_pass_together_when_the_backlog_ends, 0, 2);
    tcase_add_loop_test(t, excess_waits_while_another_tenant_passes, 0, 2);
    tcase_add_test(t, flow_continues_without_any_reply);
    tcase_add_test(t, http_requests_wait_for_the_replies_of_their_queue);
    suite_add_tcase(s, t);
    return s;
}
