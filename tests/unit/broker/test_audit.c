/* Tests of the audit log and of notices: queue/events.h, broker/audit.h, broker/events.h. */
#include "broker/audit.h"

#include "broker/access.h"
#include "broker/archive.h"
#include "broker/events.h"
#include "broker/operate.h"
#include "broker/task.h"
#include "broker/topics.h"
#include "queue/events.h"
#include "queue/snapshot_write.h"
#include "tests/unit/broker/calls.h"
#include "tests/unit/broker/suites.h"

#include <string.h>

#define FLOOD (EVENTS_CAPACITY_BYTES / 200) /* more events than there is room for */

static const struct viewer OPERATOR = {.is_operator = true};

static struct queue *
named(struct world *w, const char *name)
{
    return state_queue_by_name(w->state, slice_from_text(name));
}

static void
pass(struct world *w, uint64_t ms)
{
    world_tick(w, ms);
    world_commit(w);
    ck_assert_pstr_eq(world_check(w), NULL);
}

static void
act_as(struct world *w, const char *key)
{
    struct actor actor;
    actor_set(&actor, ACTOR_KEY, VIA_SQS, slice_from_text(key));
    broker_set_actor(w->b, &actor);
}

/* One page, with ' for ". Good until the next call. */
static const char *
page(struct world *w, struct event_query query, const struct viewer *viewer)
{
    static char text[2 * EVENTS_PAGE_BYTES];
    struct bytes out = {0};
    struct json_writer writer;
    json_write_begin(&writer, &out);
    query.count = query.count == 0 ? EVENTS_PAGE_COUNT : query.count;
    broker_read_events(w->b, &query, viewer, &writer);
    ck_assert_uint_lt(out.size, sizeof text);
    for (size_t i = 0; i < out.size; i++)
        text[i] = (char)(out.data[i] == '"' ? '\'' : out.data[i]);
    text[out.size] = '\0';
    bytes_fini(&out);
    return text;
}

static const char *
audit(struct world *w, const struct viewer *viewer)
{
    return page(w, (struct event_query){.list = EVENTS_AUDIT}, viewer);
}

static const char *
notices(struct world *w)
{
    return page(w, (struct event_query){.list = EVENTS_NOTIFICATIONS}, &OPERATOR);
}

static void
expect(const char *text, int times, const char *lq)
{
    int found = 0;
    for (const char *at = text; (at = strstr(at, lq)) != NULL; at++)
        found++;
    ck_assert_msg(found == times, "%d times %s in %.1800s", found, lq, text);
}

/* The next leader has its state from an image. */
static void
fail_over(struct world *w)
{
    struct snapshot_loader *loader = snapshot_loader_new();
    struct snapshot *snapshot = snapshot_begin(w->other);
    snapshot_step(snapshot, UINT32_MAX);
    for (struct blob *chunk; (chunk = snapshot_next(snapshot)) != NULL; blob_put(chunk))
        ck_assert_int_eq(snapshot_loader_feed(loader, blob_slice(chunk)), ST_OK);
    snapshot_end(snapshot);
    state_free(w->other);
    ck_assert_int_eq(snapshot_loader_finish(loader, &w->other), ST_OK);
    world_fail_over(w);
}

/* "demo" is a subscription of "news". */
static void
begin_subscription(struct world *w)
{
    struct subscription_spec spec = {.topic = slice_from_text("news")};
    world_init(w, 1);
    world_lead(w);
    world_spec(&spec.queue, "news");
    ck_assert_uint_eq(broker_create_topic(w->b, &spec.queue), 0);
    world_spec(&spec.queue, "demo");
    ck_assert_uint_eq(broker_create_subscription(w->b, &spec), 0);
    pass(w, 1);
}

static void
publish(struct world *w)
{
    const char *to = named(w, "news") != NULL ? "news" : "demo";
    struct api_request *api_request =
        api_request_new(API_SEND, 1, slice_from_text(to), 1);
    fill_send(&api_request->send[0], "a body");
    rpc_free(&ask(w, api_request)->rpc);
}

static void
kill_one(struct world *w)
{
    if (world_queue(w)->settings[SETTING_MAX_DELIVERIES] != 1)
        set_setting(w, SETTING_MAX_DELIVERIES, 1);
    publish(w);
    struct api_receipt_handle handle = receive(w);
    ck_assert_uint_eq(settle_by(w, API_EXTEND, &handle, 0, 0), 0);
}

static void
start(struct world *w, const char *name, enum task_kind kind)
{
    struct task_spec spec = {.kind = kind, .from_ms = WORLD_WALL_MS};
    ck_assert_uint_eq(broker_start_task(w->b, named(w, name), &spec), 0);
    world_commit(w);
}

/* --- The audit log --- */

START_TEST(A1_an_event_is_committed_with_what_it_tells_of_or_not_at_all)
{
    struct world w;
    bool is_sync;
    calls_begin(&w);
    for (uint64_t secs = 7; secs <= 8; secs++) {
        set_setting(&w, SETTING_LEASE_SECS, secs);
        ck_assert(world_take(&w, &is_sync) != NULL && is_sync);
        ck_assert_ptr_null(world_take(&w, &is_sync));
    }
    world_commit_one(&w);
    fail_over(&w);
    expect(audit(&w, &OPERATOR), 1, "{'lease-secs':7}}],'last':2,'more':false");
    calls_end(&w);
}
END_TEST

START_TEST(A1_a_run_ends_in_the_name_of_who_started_or_cancelled_it)
{
    struct world w;
    begin_subscription(&w);
    kill_one(&w);
    act_as(&w, "ann");
    start(&w, "demo", TASK_DRY_REPLAY);
    start(&w, "demo", TASK_REDRIVE);
    act_as(&w, "bob");
    start(&w, "demo", TASK_REPLAY);
    act_as(&w, "cy");
    struct uuid id = task_by_age(world_queue(&w), 0)->id;
    ck_assert_uint_eq(broker_cancel_task(w.b, world_queue(&w), &id), 0);
    world_commit(&w);
    fail_over(&w);
    pass(&w, 1);
    const char *text = audit(&w, &OPERATOR);
    expect(text, 2, "task.start");
    expect(text, 1, "'task.end','name':'demo','topic':'news','by':'key','who':'ann'");
    expect(text, 1, "'task.end','name':'demo','topic':'news','by':'key','who':'cy'");
    expect(text, 1, "'kind':'redrive','state':'finished','moved':1");
    expect(text, 2, "'from_ms':1796083200000,'to_ms':");
    expect(text, 0, "a body");
    calls_end(&w);
}
END_TEST

START_TEST(A1_a_run_has_an_end_also_when_its_subscription_is_deleted)
{
    struct world w;
    uint64_t batch;
    begin_subscription(&w);
    start(&w, "demo", TASK_REPLAY);
    start(&w, "demo.dlq", TASK_MOVE);
    ck_assert_int_eq(broker_delete_queue(w.b, slice_from_text("demo"), &batch), ST_OK);
    expect(audit(&w, &OPERATOR), 2, "'task.end','name':'demo'");
    calls_end(&w);
}
END_TEST

START_TEST(A1_all_steps_of_a_purge_are_its_callers_and_expiry_is_nobodys)
{
    struct world w;
    calls_begin(&w);
    send_many(&w, LIMIT_BULK_MESSAGES + API_ENTRIES);
    struct api_request *api_request = call_about(API_PURGE, 1, 0);
    actor_set(&api_request->actor, ACTOR_KEY, VIA_SQS, slice_from_text("a\nn"));
    broker_handle(w.b, &api_request->rpc);
    pass(&w, 1);
    set_setting(&w, SETTING_RETENTION_SECS, 60);
    send_text(&w, "old", 0);
    pass(&w, 100000);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 0);
    expect(audit(&w, &OPERATOR), 2, "msg.purge");
    expect(audit(&w, &OPERATOR), 2, "'who':'a?n'");
    calls_end(&w);
}
END_TEST

START_TEST(A1_a_flood_pushes_out_only_its_own_events_of_that_action)
{
    struct world w;
    calls_begin(&w);
    act_as(&w, "ann");
    set_setting(&w, SETTING_LEASE_SECS, 7);
    act_as(&w, "mallory");
    create_queue(&w, "loot");
    for (unsigned i = 0; i < FLOOD; i++)
        set_setting(&w, SETTING_LEASE_SECS, 1);
    pass(&w, 1);
    ck_assert_uint_gt(broker_event_totals(w.b)->dropped, 0);
    act_as(&w, "bob"); /* what is taken back gives the room back */
    for (unsigned i = 0; i < FLOOD; i++)
        set_setting(&w, SETTING_LEASE_SECS, 2);
    fail_over(&w);
    act_as(&w, "cy");
    set_setting(&w, SETTING_LEASE_SECS, 3);
    const char *text = audit(&w, &OPERATOR);
    expect(text, 1, "'who':'ann'");
    expect(text, 1, "'queue.create','name':'loot'");
    expect(text, 1, "'who':'mallory','via':'sqs','dropped_before':");
    expect(text, 1, "'more':true");
    expect(audit(&w, &(struct viewer){.queue = 99}), 1, "'more':true");
    calls_end(&w);
}
END_TEST

START_TEST(A1_old_events_go_and_their_numbers_do_not_come_again)
{
    struct world w;
    calls_begin(&w);
    pass(&w, EVENTS_KEEP_MS + 1000);
    expect(audit(&w, &OPERATOR), 1, "[],'last':1");
    set_setting(&w, SETTING_LEASE_SECS, 7);
    ck_assert_uint_eq(events_after(w.state, 0)->number, 2);
    calls_end(&w);
}
END_TEST

START_TEST(A1_is_read_by_name_time_and_page)
{
    struct world w;
    calls_begin(&w);
    pass(&w, 1000);
    uint64_t then_ms = broker_cluster_time_ms(w.b);
    create_queue(&w, "other");
    const struct {
        struct event_query query;
        int count;
        const char *end;
    } cases[] = {
        {{EVENTS_AUDIT, .count = 1}, 1, "'last':1,'more':true"},
        {{EVENTS_AUDIT, .count = 1, .after = 1}, 1, "'last':2,'more':false"},
        {{EVENTS_AUDIT, .after = UINT64_MAX}, 0, "'last':2,'more':false"},
        {{EVENTS_AUDIT, .from_ms = then_ms}, 1, "other"},
        {{EVENTS_AUDIT, .to_ms = then_ms}, 1, "demo"},
        {{EVENTS_AUDIT, .name_size = 4, .name = "demo"}, 1, "demo"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        expect(page(&w, cases[i].query, &OPERATOR), cases[i].count, "'number'");
        expect(page(&w, cases[i].query, &OPERATOR), 1, cases[i].end);
    }
    calls_end(&w);
}
END_TEST

static const char *
audit_with(struct world *w, const char *rules)
{
    struct access_key key;
    const char *error;
    ck_assert_int_eq(access_rules_parse(slice_from_text(rules), &key, &error), ST_OK);
    return audit(w, &(struct viewer){.key = &key});
}

START_TEST(L4_who_has_only_the_topic_sees_runs_and_not_who)
{
    struct world w;
    const struct record_access key = {.id = slice_from_text("app"),
                                      .secrets = {slice_from_text("secret")},
                                      .rules = slice_from_text("*:publish")};
    uint64_t batch;
    begin_subscription(&w);
    ck_assert_int_eq(broker_set_access(w.b, &key, &batch), ST_OK);
    act_as(&w, "vendor");
    kill_one(&w);
    act_as(&w, "vendor");
    start(&w, _i == 0 ? "demo" : "demo.dlq", _i == 0 ? TASK_REDRIVE : TASK_MOVE);
    pass(&w, 1);
    struct viewer login = {.queue = named(&w, "news")->number};
    for (int i = 0; i < 2; i++) {
        const char *text = i == 0 ? audit_with(&w, "news:manage") : audit(&w, &login);
        expect(text, 2, "'name':'demo'");
        expect(text, 1, "'state':'finished','moved':1");
        expect(text, 0, "vendor");
    }
    expect(audit_with(&w, "demo:manage"), 3, "vendor");
    expect(audit_with(&w, "demo:manage"), 0, "topic.create");
    expect(audit_with(&w, "*:publish,consume"), 0, "'number'");
    expect(audit_with(&w, "*:manage d*:admin"), 0, "key.create");
    expect(audit_with(&w, "*:admin"), 1, "key.create");
    calls_end(&w);
}
END_TEST

/* --- Notices --- */

START_TEST(N1_dead_letters_are_told_once_in_notice_secs_whoever_leads)
{
    struct world w;
    (_i == 0 ? calls_begin : begin_subscription)(&w);
    kill_one(&w);
    world_tick(&w, 1); /* this notice is never committed */
    fail_over(&w);
    pass(&w, 1);
    kill_one(&w);
    kill_one(&w);
    fail_over(&w);
    pass(&w, 290000);
    expect(notices(&w), 1, "'dlq.grown','name':'demo'");
    pass(&w, 10000);
    expect(notices(&w), 1, "{'count':2,'total':3}");
    fail_over(&w);
    pass(&w, 600000);
    expect(notices(&w), 2, "'number'");
    calls_end(&w);
}
END_TEST

START_TEST(N1_a_shed_archive_and_what_a_subscription_missed_by_it_are_told)
{
    struct world w;
    begin_subscription(&w);
    ck_assert_uint_eq(broker_set_paused(w.b, world_queue(&w), true), 0);
    publish(&w);
    pass(&w, 3600000); /* another segment */
    publish(&w);
    ck_assert_uint_gt(broker_trim_archives(w.b, UINT64_MAX), 0);
    ck_assert_uint_eq(broker_set_paused(w.b, world_queue(&w), false), 0);
    pass(&w, 1);
    pass(&w, 1);
    expect(notices(&w), 1, "{'count':2,'total':2}");
    fail_over(&w);
    pass(&w, 600000);
    expect(notices(&w), 1, "'archive.trimmed','name':'news'");
    expect(notices(&w), 1, "'subscription.missed','name':'demo'");
    calls_end(&w);
}
END_TEST

/* Asks for one notice after that number, and for pushes or their end. Gives the code. */
static unsigned
listen_after(struct world *w, uint64_t conn, uint64_t after, bool wants_pushes)
{
    struct request *r = world_request(RPC_ADMIN, conn);
    r->admin->command = ADMIN_NOTIFICATIONS;
    r->admin->events =
        (struct event_query){EVENTS_NOTIFICATIONS, .count = 1, .after = after};
    r->admin->has_subscribe = true;
    r->admin->flag = wants_pushes;
    world_send(w, r);
    unsigned code = r->reply.code;
    world_commit(w);
    world_drain(w);
    return code;
}

/* A run ends: how many are told, and none before it is committed. */
static size_t
pushes(struct world *w, const char *name)
{
    start(w, name, TASK_REDRIVE);
    world_drain(w);
    world_tick(w, 1);
    ck_assert_uint_eq(world_drain(w), 0);
    world_commit(w);
    return world_drain(w);
}

START_TEST(N1_pushes_go_to_who_has_asked_and_has_caught_up)
{
    struct world w;
    calls_begin(&w);
    create_queue(&w, "other");
    world_log_in(&w, world_login(&w, 1, ROLE_ADMIN), true);
    ck_assert_uint_eq(pushes(&w, "demo") + pushes(&w, "demo"), 0);
    ck_assert_uint_eq(listen_after(&w, 1, 0, true), 0);
    ck_assert_uint_eq(pushes(&w, "demo"), 0);
    ck_assert_uint_eq(listen_after(&w, 1, UINT64_MAX, true), 0);
    ck_assert_uint_eq(pushes(&w, "demo"), 1);
    ck_assert_uint_eq(pushes(&w, "other"), 0);
    for (uint64_t conn = 2; conn <= EVENTS_QUEUE_LISTENERS + 1; conn++) {
        world_log_in(&w, world_login(&w, conn, ROLE_ADMIN), true);
        ck_assert_uint_eq(listen_after(&w, conn, UINT64_MAX, true),
                          conn > EVENTS_QUEUE_LISTENERS ? FAILURE_LISTENERS : 0);
    }
    ck_assert_uint_eq(listen_after(&w, 1, UINT64_MAX, false), 0);
    broker_handle(w.b, &world_signal(RPC_CLOSED, 2)->rpc);
    ck_assert_uint_eq(pushes(&w, "demo"), EVENTS_QUEUE_LISTENERS - 2);
    calls_end(&w);
}
END_TEST

Suite *
suite_audit(void)
{
    Suite *suite = suite_create("audit");
    TCase *tc = tcase_create("audit");
    tcase_set_timeout(tc, 120);
    tcase_add_test(tc, A1_an_event_is_committed_with_what_it_tells_of_or_not_at_all);
    tcase_add_test(tc, A1_a_run_ends_in_the_name_of_who_started_or_cancelled_it);
    tcase_add_test(tc, A1_a_run_has_an_end_also_when_its_subscription_is_deleted);
    tcase_add_test(tc, A1_all_steps_of_a_purge_are_its_callers_and_expiry_is_nobodys);
    tcase_add_test(tc, A1_a_flood_pushes_out_only_its_own_events_of_that_action);
    tcase_add_test(tc, A1_old_events_go_and_their_numbers_do_not_come_again);
    tcase_add_test(tc, A1_is_read_by_name_time_and_page);
    tcase_add_loop_test(tc, L4_who_has_only_the_topic_sees_runs_and_not_who, 0, 2);
    tcase_add_loop_test(tc, N1_dead_letters_are_told_once_in_notice_secs_whoever_leads,
                        0, 2);
    tcase_add_test(tc, N1_a_shed_archive_and_what_a_subscription_missed_by_it_are_told);
    tcase_add_test(tc, N1_pushes_go_to_who_has_asked_and_has_caught_up);
    suite_add_tcase(suite, tc);
    return suite;
}
