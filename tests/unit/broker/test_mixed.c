/* Combines the features of queues at random, with a budget so small that most messages are paged
 * out. Each seed is one run. HF_MIXED_FROM and HF_MIXED_SEEDS select other seeds.
 *
 * A run checks the invariants, the follower and the snapshots. It also checks that the pager rests
 * when nothing else happens, and that a consumer finally gets every remaining message. */
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/paging_helpers.h"
#include "tests/unit/broker/support/scan_helpers.h"

#include "broker/admin/fence.h"
#include "broker/admin/operate.h"
#include "broker/admin/task.h"
#include "broker/internal.h"
#include "broker/jobs/pending.h"
#include "queue/message/bulk.h"
#include "queue/message/leased.h"
#include "queue/snapshot/snapshot_write.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ROUNDS      4
#define ROUND_STEPS 60
#define HANDLES     8
#define COUNT_OF(a) (sizeof(a) / sizeof *(a))
#define ONE_OF(...) ((uint64_t[]){__VA_ARGS__}[random_below(COUNT_OF(((uint64_t[]){__VA_ARGS__})))])

static const char *const names[] = {"demo", "other"};
static uint64_t last_conn;
static uint64_t publisher;
static uint32_t features; /* A random mask, because each feature can hide the faults of others. */
static struct api_receipt_handle handles[HANDLES];

enum feature { JOBS, DELAYS, PRIORITIES, TTLS, VOLATILE, SIZES, DEDUPS, FIRST_ACTION };

static bool
uses(enum feature feature)
{
    return (features >> feature & 1) != 0 && random_below(3) == 0;
}

static struct queue *
queue_at(size_t i)
{
    return state_queue_by_name(w.state, slice_from_text(names[i]));
}

static struct queue *
some_queue(void)
{
    return queue_at(random_below(5) == 0);
}

static struct slice
some_key(void)
{
    const char *key = &"aaaabbcd"[random_below(9)];
    return slice_of(key, *key != '\0');
}

static struct slice
some_job(void)
{
    static uint8_t stored[JOB_STORED_BYTES];
    return job_id_store(slice_of(&(char){(char)('a' + random_below(26))}, 1), stored);
}

static uint64_t
some_delay_ms(void)
{
    return 1 + random_below((uint32_t)ONE_OF(50, 5000, 100000));
}

static void
log_in(void)
{
    publisher = ++last_conn;
    world_log_in(&w, world_login(&w, publisher, ROLE_PUBLISHER), true);
}

static void
create_other(void)
{
    struct queue_spec spec;
    world_spec(&spec, "other");
    spec.settings[SETTING_KEY_MODE] = random_below(KEY_MODE_AUTO + 1);
    spec.settings[SETTING_MAX_MESSAGES] = ONE_OF(10, 1000);
    world_create(&w, &spec);
}

/* --- Actions --- */

static void
publish_burst(void)
{
    static const uint8_t body[3000];
    struct slice key = some_key();
    for (uint64_t left = ONE_OF(1, 2, 4, 12); left > 0; left--) {
        struct request *r = world_request(RPC_PUBLISH, publisher);
        struct publish_parts parts = {.body = slice_of(body, uses(SIZES) ? sizeof body : 20)};
        struct publish_fields *p = &r->publish;
        p->fields = message_fields_default();
        parts.key = random_below(4) == 0 ? some_key() : key;
        if (uses(JOBS)) {
            parts.job = some_job();
            p->replaces_job = random_below(2) == 0;
        } else if (uses(VOLATILE)) {
            p->fields.durability = 0;
        } else if (uses(TTLS)) {
            message_fields_set_wait_ttl(&p->fields, some_delay_ms() - 1);
        }
        if (p->fields.ttl_ms == 0 && uses(TTLS))
            p->fields.ttl_ms = (uint32_t)some_delay_ms();
        if (p->fields.durability > 0 && uses(DEDUPS))
            parts.dedup = some_key();
        if (uses(DELAYS))
            p->deliver_at_ms = w.b->clock.time_ms + some_delay_ms();
        if (uses(PRIORITIES))
            p->fields.priority = (uint8_t)ONE_OF(1, 16);
        ck_assert(publish_set_parts(p, &parts));
        world_send(&w, r);
    }
}

static void
poll_queue(void)
{
    struct slice name = slice_from_text(some_queue()->name);
    struct api_request *r = api_request_new(API_RECEIVE, ++last_conn, name, (uint8_t)ONE_OF(1, 10));
    r->has_lease = r->has_wait = true;
    r->lease_secs = (uint16_t)ONE_OF(1, 5, 600);
    r->wait_secs = (uint8_t)ONE_OF(0, 20);
    broker_handle(w.b, &r->rpc);
}

static void
use_handle(void)
{
    const struct message *m = leased_first(demo());
    if (m != NULL)
        handles[random_below(HANDLES)] = (struct api_receipt_handle){m->id, m->delivery.lease};
    struct api_request *r =
        demo_request(random_below(2) == 0 ? API_DELETE : API_EXTEND, ++last_conn, 1);
    r->handles[0] = handles[random_below(HANDLES)];
    r->handle_secs[0] = (uint16_t)ONE_OF(0, 3);
    r->flags = API_ACCEPTS_OVERDUE | API_ACCEPTS_OLD_HANDLE;
    broker_handle(w.b, &r->rpc);
}

static void
add_subscriber(void)
{
    struct request *r = world_login(&w, ++last_conn, ROLE_SUBSCRIBER);
    r->login->has_capacity = true;
    r->login->capacity = (uint32_t)ONE_OF(1, 1, 6);
    r->login->is_extended = random_below(2) == 0;
    world_log_in(&w, r, true);
}

static void
add_link(void)
{
    struct request *r = world_request(RPC_LOGIN, rpc_client_id(++last_conn, 1));
    r->login->role = ROLE_SUBSCRIBER;
    r->login->link = (struct link_fields){4, "demo", .key = KEY_ANONYMOUS};
    if (random_below(2) == 0)
        r->login->link.selector =
            blob_copy(slice_from_text(random_below(2) == 0 ? "p = 1" : "p IS NULL"));
    world_send(&w, r);
    r = world_request(RPC_CAPACITY, rpc_client_id(last_conn, 1));
    r->credit.limit = (uint32_t)ONE_OF(0, 1, 6);
    world_send(&w, r);
}

static void
settle_or_disconnect(void)
{
    struct tree_node *n = tree_last(&demo()->session_order);
    while (n != NULL && random_below(2) == 0)
        n = tree_prev(n);
    const struct session *x = n == NULL ? NULL : CONTAINER_OF(n, struct session, in_session_order);
    if (x == NULL || x->is_saved)
        return;
    uint64_t conn = consumer_of(x)->client->id;
    for (uint32_t left = random_below(8); left > 0 && x->unacked_count > 0; left--) {
        struct request *r = world_request(RPC_SETTLE, conn);
        r->settle.id = CONTAINER_OF(list_first(&x->unacked), struct message, in_unacked)->id;
        r->settle.has_id = true;
        r->settle.outcome = (enum outcome)random_below(OUTCOME_UNSEEN + 1);
        r->settle.has_retry = r->settle.outcome == OUTCOME_SNOOZE;
        r->settle.retry_ms = some_delay_ms();
        r->settle.reason = random_below(3) == 0 ? world_body("failed", NULL) : NULL;
        world_send(&w, r);
    }
    if (random_below(3) == 0)
        broker_handle(w.b, &world_signal(RPC_CLOSED, conn)->rpc);
}

static void
change_job(void)
{
    struct job_change change = {.job_id = some_job()};
    const struct queue *q = some_queue();
    change.at_ms = random_below(3) == 0 ? 0 : w.b->clock.time_ms + some_delay_ms();
    for (int i = 0; i < 5 && pending_job_change(w.b, q, &change) == ST_AGAIN; i++)
        tick(1);
}

static void
start_task(void)
{
    const struct queue *q = some_queue();
    struct task_spec spec = {.kind = (enum task_kind)ONE_OF(TASK_REDRIVE, TASK_MOVE, TASK_PROMOTE)};
    spec.rate = (uint32_t)ONE_OF(0, 50);
    spec.key = some_key();
    if (spec.kind == TASK_MOVE)
        spec.target = slice_from_text(names[q == demo()]);
    (void)!broker_start_task(w.b, q, &spec);
}

static void
purge_or_redrive(void)
{
    struct bulk_result result;
    struct slice name = slice_from_text(some_queue()->name);
    struct bulk bulk = {.key = some_key()};
    bulk.states = (uint8_t)ONE_OF(BULK_STATE_WAITING, BULK_STATE_DEAD,
                                  BULK_STATE_WAITING | BULK_STATE_IN_FLIGHT);
    bulk.is_redrive = bulk.states == BULK_STATE_DEAD && random_below(2) == 0;
    bulk.max = (uint32_t)ONE_OF(0, 1, 5);
    for (int i = 0; i < 5 && broker_bulk(w.b, name, &bulk, false, &result) == ST_AGAIN; i++)
        tick(1);
}

/* The first value of each setting lets a consumer empty the queue. */
static const struct {
    enum setting_id id;
    const char *values[3];
} choices[] = {
    {SETTING_MAX_DELIVERIES, {"auto", "1", "2"}},
    {SETTING_EXHAUST_ON, {"failure", "delivery", "delivery"}},
    {SETTING_RETRY_DELAY_SECS, {"0", "1", "30"}},
    {SETTING_RETENTION_SECS, {"0", "0", "20"}},
    {SETTING_DLQ_RETENTION_SECS, {"0", "0", "10"}},
    {SETTING_DELAY_SECS, {"0", "0", "5"}},
    {SETTING_KEY_LIMIT, {"9", "1", "2"}},
    {SETTING_ACK_TIMEOUT_SECS, {"0", "0", "2"}},
    {SETTING_DISPATCH, {"auto", "round-robin", "single-active"}},
    {SETTING_DELIVERY_RATE, {"unlimited", "5/s", "1/m"}},
    {SETTING_KEY_DELIVERY_RATE, {"unlimited", "5/s", "1/m"}},
    {SETTING_MESSAGE_TTL_MS, {"unlimited", "0", "15000"}},
    {SETTING_MAX_LENGTH, {"unlimited", "5", "50"}},
    {SETTING_ON_OVERFLOW, {"reject-publish", "drop-head", "drop-head"}},
};

static void
choose_setting(size_t i, size_t which)
{
    uint64_t value;
    struct slice text = slice_from_text(choices[i].values[which]);
    ck_assert_int_eq(setting_parse(choices[i].id, text, &value), ST_OK);
    set_setting(&w, choices[i].id, value);
}

static void
change_setting(void)
{
    size_t i = random_below(COUNT_OF(choices) + 2);
    if (i < COUNT_OF(choices))
        choose_setting(i, random_below(3));
    else
        set_setting(&w, SETTING_DEAD_LETTER_QUEUE, ONE_OF(0, queue_at(1)->number));
}

static void
pause_or_run_short(void)
{
    broker_pause_queue(w.b, demo(), random_below(4) == 0);
    broker_set_disk_space(w.b, random_below(8) != 0);
    broker_set_memory(w.b, random_below(8) != 0);
}

static void
administer(void)
{
    const struct backlog_segment *g = backlog_after(demo(), 0);
    const struct uuid ids[] = {handles[0].id, scan_max_id(demo(), false), scan_max_id(demo(), true),
                               g == NULL ? handles[1].id : g->front.id};
    uint64_t seed = random_below(UINT32_MAX);
    ck_assert_int_eq(broker_admin_request(w.b, slice_from_text(some_queue()->name),
                                          random_admin_request(&seed, ids, COUNT_OF(ids))),
                     ST_OK);
}

static void
recreate_other(void)
{
    uint64_t batch;
    if (random_below(4) == 0 &&
        broker_delete_queue(w.b, slice_from_text("other"), &batch) == ST_OK) {
        broker_set_disk_space(w.b, true);
        broker_set_memory(w.b, true);
        create_other();
    }
}

/* Begins and aborts a move to another cluster, during which the queue must not change. */
static void
abort_move(void)
{
    static struct fence_group group;
    struct queue_fence fence = {.phase = FENCE_DRAINING, .move = {{1}}};
    if (random_below(3) != 0 || fence_plan(w.state, demo(), &group).kind != OBSTACLE_NONE)
        return;
    broker_set_fence(w.b, &group, &fence);
    fence.phase = FENCE_CLOSED;
    broker_set_fence(w.b, &group, &fence);
    run_for(100, 20);
    bool is_settled = fence_is_settled(demo());
    struct queue_counts before = demo()->counts;
    run_for(20000, 2000);
    ck_assert(!is_settled ||
              (demo()->counts.messages == before.messages && demo()->counts.dead == before.dead));
    broker_set_fence(w.b, &group, &(struct queue_fence){.phase = FENCE_NONE});
    world_commit(&w);
    log_in();
}

static void
act(void)
{
    static void (*const actions[])(void) = {
        poll_queue, use_handle,       add_subscriber,     add_link,       change_job,
        start_task, purge_or_redrive, pause_or_run_short, change_setting, change_setting,
        administer, recreate_other,   abort_move};
    uint32_t i = random_below(2 * COUNT_OF(actions));
    if (i >= COUNT_OF(actions))
        (i % 2 == 0 ? publish_burst : settle_or_disconnect)();
    else if ((features >> (FIRST_ACTION + i) & 1) != 0)
        actions[i]();
    world_tick(&w, random_below(30) == 0 ? 3000 : 1 + random_below(20));
    world_drain(&w);
}

/* --- Checks --- */

static void
act_during_snapshot(void)
{
    struct state *loaded;
    struct snapshot_loader *loader = snapshot_loader_new();
    world_commit(&w);
    uint64_t digest = state_digest(w.state);
    struct snapshot *snapshot = snapshot_begin(w.state);
    for (int i = 1; i <= ROUND_STEPS; i++) {
        act();
        (void)snapshot_step(snapshot, i < ROUND_STEPS ? 1 : UINT32_MAX);
        if (random_below(4) != 0)
            world_commit(&w);
        if (i % 10 == 0)
            ck_assert_pstr_eq(world_check(&w), NULL);
    }
    for (struct blob *chunk; (chunk = snapshot_next(snapshot)) != NULL; blob_put(chunk))
        ck_assert_int_eq(snapshot_loader_feed(loader, blob_slice(chunk)), ST_OK);
    snapshot_end(snapshot);
    ck_assert_int_eq(snapshot_loader_finish(loader, &loaded), ST_OK);
    ck_assert_uint_eq(state_digest(loaded), digest);
    state_free(loaded);
}

static void
check_pager_rests(void)
{
    for (int i = 0; i < 60; i++) {
        uint64_t read_bytes = w.read_bytes;
        run_for(100, 5);
        if (w.read_bytes == read_bytes)
            return;
    }
    const struct queue *q = demo();
    uint64_t read_bytes = w.read_bytes;
    uint64_t delivered = q->totals.delivered;
    uint64_t messages = q->counts.messages;
    run_for(500, 5);
    ck_assert_msg(w.read_bytes == read_bytes || q->totals.delivered != delivered ||
                      q->counts.messages != messages,
                  "the pager rereads segments in key-mode %d", (int)q->settings[SETTING_KEY_MODE]);
}

static void
check_queue_drains(void)
{
    uint64_t batch;
    for (struct tree_node *n; (n = tree_first(&demo()->session_order)) != NULL;)
        ck_assert_int_eq(
            broker_end_session(w.b, slice_from_text("demo"),
                               CONTAINER_OF(n, struct session, in_session_order)->number, &batch),
            ST_OK);
    broker_set_disk_space(w.b, true);
    broker_set_memory(w.b, true);
    broker_pause_queue(w.b, demo(), false);
    for (size_t i = 0; i < COUNT_OF(choices); i++)
        choose_setting(i, 0);
    for (int misses = 0; demo()->counts.messages > demo()->counts.dead;) {
        struct received r = consume(10);
        ck_assert_msg(r.waited_ms < 200, "a receive has waited too long for the pager");
        if (r.count > 0)
            continue;
        ck_assert_msg(++misses < 20, "%d messages are stuck", (int)demo()->counts.messages);
        tick(700000);
    }
}

START_TEST(features_work_together)
{
    begin_with(&(struct broker_options){.seed = (uint64_t)_i,
                                        .resident_bytes = (uint64_t)TINY_BUDGET << _i % 3,
                                        .segment_bytes = (uint32_t)TINY_SEGMENT << _i % 4,
                                        .messages_bytes = _i % 7 < 3 ? 256u << 10 : 0},
               (enum key_mode)(_i % (KEY_MODE_AUTO + 1)));
    create_other();
    memset(handles, 0, sizeof handles);
    last_conn = 100;
    features = random_below(1u << 20);
    log_in();
    for (int round = 0; round < ROUNDS; round++) {
        features |= 1u << random_below(20);
        act_during_snapshot();
        check_pager_rests();
        if (random_below(2) == 0)
            continue;
        for (int i = 0; i < 8; i++) /* A failover rolls these back. */
            act();
        (random_below(2) == 0 ? world_fail_over : world_transfer_leadership)(&w);
        log_in();
    }
    check_queue_drains();
}
END_TEST

static int
number_from(const char *variable, int standard)
{
    const char *text = getenv(variable);
    return text == NULL ? standard : (int)strtol(text, NULL, 10);
}

Suite *
suite_mixed(void)
{
    Suite *suite = suite_create("mixed");
    TCase *tc = tcase_create("mixed");
    int from = number_from("HF_MIXED_FROM", 0);
    tcase_add_checked_fixture(tc, NULL, teardown);
    tcase_add_loop_test(tc, features_work_together, from, from + number_from("HF_MIXED_SEEDS", 30));
    /* In these runs, trimming and page-out have competed for the head of the queue. */
    tcase_add_loop_test(tc, features_work_together, 287, 288);
    tcase_add_loop_test(tc, features_work_together, 906, 907);
    /* In these runs, page-out must wake a selective consumer. */
    tcase_add_loop_test(tc, features_work_together, 1561, 1562);
    tcase_add_loop_test(tc, features_work_together, 2125, 2126);
    /* In this run, page-out has taken the messages that were read for a waiting receive. */
    tcase_add_loop_test(tc, features_work_together, 4557, 4558);
    suite_add_tcase(suite, tc);
    return suite;
}
