/* Tests the audit log and notifications (queue/events.h, broker/core/audit.h and
 * broker/core/events.h) by reading them as JSON pages. */
#include "broker/client/admin.h"
#include "broker/core/audit.h"
#include "broker/lifecycle/access_keys.h"
#include "broker/tenant/disk_space.h"

#include "broker/core/events.h"
#include "broker/lifecycle/topics.h"
#include "broker/operator/operate.h"
#include "broker/operator/task.h"
#include "broker/tenant/access.h"
#include "broker/topic/archive.h"
#include "queue/events.h"
#include "queue/message/ledger.h"
#include "queue/snapshot/snapshot_write.h"
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/api_helpers.h"
#include "tests/unit/broker/support/segment_helpers.h"

#include <stdio.h>
#include <string.h>

/* More events than the audit log has space for. */
#define FLOOD (EVENTS_CAPACITY_BYTES / 200)

static const struct viewer OPERATOR = {.is_operator = true};

static struct queue *
named(struct world *w, const char *name)
{
    return state_queue_or_topic(w->state, slice_from_text(name));
}

static void
advance(struct world *w, uint64_t ms)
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

/* Returns one page with every double quote replaced by a single quote. The text is
 * valid until the next call. */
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
notifications(struct world *w)
{
    return page(w, (struct event_query){.list = EVENTS_NOTIFICATIONS}, &OPERATOR);
}

static void
expect(const char *text, int times, const char *fragment)
{
    int found = 0;
    for (const char *at = text; (at = strstr(at, fragment)) != NULL; at++)
        found++;
    ck_assert_msg(found == times, "found %d occurrences of %s in %.1800s", found, fragment, text);
}

/* Fails over to a leader that has loaded its state from a snapshot. */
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

/* Starts a leader on which "demo" is a subscription of "news". */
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
    advance(w, 1);
}

static void
publish(struct world *w)
{
    const char *to = named(w, "news") != NULL ? "news" : "demo";
    struct api_request *api_request = api_request_new(API_SEND, 1, slice_from_text(to), 1);
    fill_send(&api_request->send[0], "a body");
    rpc_free(&execute(w, api_request)->rpc);
}

static void
dead_letter_one(struct world *w)
{
    if (world_queue(w)->settings[SETTING_MAX_DELIVERIES] != 1)
        set_setting(w, SETTING_MAX_DELIVERIES, 1);
    publish(w);
    struct api_receipt_handle handle = receive(w);
    ck_assert_uint_eq(settle_by_handle(w, API_EXTEND, &handle, 0, 0), 0);
}

static void
start(struct world *w, const char *name, enum task_kind kind)
{
    struct task_spec spec = {.kind = kind, .from_ms = WORLD_WALL_MS};
    ck_assert_uint_eq(broker_start_task(w->b, named(w, name), &spec), 0);
    world_commit(w);
}

/* --- Audit log --- */

START_TEST(A1_an_event_commits_atomically_with_its_action)
{
    struct world w;
    bool is_sync;
    fixture_begin(&w);
    for (uint64_t secs = 7; secs <= 8; secs++) {
        set_setting(&w, SETTING_LEASE_SECS, secs);
        ck_assert(world_submit(&w, &is_sync) != NULL && is_sync);
        ck_assert_ptr_null(world_submit(&w, &is_sync));
    }
    world_commit_one(&w);
    fail_over(&w);
    expect(audit(&w, &OPERATOR), 1,
           "{'lease-secs':7,'previous':{'lease-secs':30}}}],'last':2,'more':false");
    fixture_end(&w);
}
END_TEST

START_TEST(A1_a_task_end_names_the_actor_that_started_or_cancelled_it)
{
    struct world w;
    begin_subscription(&w);
    dead_letter_one(&w);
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
    advance(&w, 1);
    const char *text = audit(&w, &OPERATOR);
    expect(text, 2, "task.start");
    expect(text, 1, "'task.end','name':'demo','topic':'news','by':'key','who':'ann'");
    expect(text, 1, "'task.end','name':'demo','topic':'news','by':'key','who':'cy'");
    expect(text, 1, "'kind':'redrive','state':'finished','moved':1");
    expect(text, 2, "'from_ms':1796083200000,'to_ms':");
    expect(text, 0, "a body");
    fixture_end(&w);
}
END_TEST

START_TEST(A1_a_task_end_is_logged_when_its_subscription_is_deleted)
{
    struct world w;
    uint64_t batch;
    begin_subscription(&w);
    start(&w, "demo", TASK_REPLAY);
    start(&w, "demo.dlq", TASK_MOVE);
    ck_assert_int_eq(broker_delete_queue(w.b, slice_from_text("demo"), &batch), ST_OK);
    expect(audit(&w, &OPERATOR), 2, "'task.end','name':'demo'");
    fixture_end(&w);
}
END_TEST

START_TEST(A1_every_purge_step_names_its_actor_and_expiry_is_not_logged)
{
    struct world w;
    fixture_begin(&w);
    send_many(&w, LIMIT_BULK_MESSAGES + API_ENTRIES);
    struct api_request *api_request = demo_request(API_PURGE, 1, 0);
    actor_set(&api_request->actor, ACTOR_KEY, VIA_SQS, slice_from_text("a\nn"));
    broker_handle(w.b, &api_request->rpc);
    advance(&w, 1);
    set_setting(&w, SETTING_RETENTION_SECS, 60);
    send_text(&w, "old", 0);
    advance(&w, 100000);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 0);
    expect(audit(&w, &OPERATOR), 2, "msg.purge");
    expect(audit(&w, &OPERATOR), 2, "'who':'a?n'");
    fixture_end(&w);
}
END_TEST

START_TEST(A1_a_flood_evicts_only_events_of_the_same_actor_and_action)
{
    struct world w;
    fixture_begin(&w);
    act_as(&w, "ann");
    set_setting(&w, SETTING_LEASE_SECS, 7);
    act_as(&w, "mallory");
    create_queue(&w, "loot");
    for (unsigned i = 0; i < FLOOD; i++) {
        struct actor actor;
        actor_set(&actor, ACTOR_KEY, VIA_SQS, slice_from_text("mallory"));
        /* Invented people must not get a share of their own. */
        (void)snprintf(actor.person, sizeof actor.person, "%u", i);
        broker_set_actor(w.b, &actor);
        set_setting(&w, SETTING_LEASE_SECS, 1);
    }
    advance(&w, 1);
    ck_assert_uint_gt(broker_event_totals(w.b)->dropped, 0);
    act_as(&w, "bob"); /* The rollback of these events frees their space. */
    for (unsigned i = 0; i < FLOOD; i++)
        set_setting(&w, SETTING_LEASE_SECS, 2);
    fail_over(&w);
    act_as(&w, "cy");
    set_setting(&w, SETTING_LEASE_SECS, 3);
    const char *text = audit(&w, &OPERATOR);
    expect(text, 1, "'who':'ann'");
    expect(text, 1, "'queue.create','name':'loot'");
    expect(text, 1, "'dropped_before':");
    const char *count = strstr(text, "dropped_before") + strlen("dropped_before':");
    char oldest[128]; /* The name of the first remaining person is the number of evicted events. */
    (void)snprintf(oldest, sizeof oldest,
                   "'who':'mallory','person':'%.*s','via':'sqs','dropped_before':",
                   (int)strspn(count, "0123456789"), count);
    expect(text, 1, oldest);
    expect(text, 1, "'more':true");
    expect(audit(&w, &(struct viewer){.queue = 99}), 1, "'more':true");
    fixture_end(&w);
}
END_TEST

START_TEST(A1_old_events_expire_and_their_ids_are_not_reused)
{
    struct world w;
    fixture_begin(&w);
    advance(&w, EVENTS_KEEP_MS + 1000);
    expect(audit(&w, &OPERATOR), 1, "[],'last':1");
    set_setting(&w, SETTING_LEASE_SECS, 7);
    ck_assert_uint_eq(events_after(w.state, 0)->number, 2);
    fixture_end(&w);
}
END_TEST

START_TEST(A1_events_are_filtered_by_name_and_time_and_paginated)
{
    struct world w;
    fixture_begin(&w);
    advance(&w, 1000);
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
    fixture_end(&w);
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

START_TEST(L4_a_topic_manager_sees_tasks_but_not_their_actors)
{
    struct world w;
    const struct record_access key = {.id = slice_from_text("app"),
                                      .secrets = {slice_from_text("secret")},
                                      .rules = slice_from_text("*:publish")};
    uint64_t batch;
    begin_subscription(&w);
    ck_assert_int_eq(broker_set_access(w.b, &key, &batch), ST_OK);
    act_as(&w, "vendor");
    dead_letter_one(&w);
    act_as(&w, "vendor");
    start(&w, _i == 0 ? "demo" : "demo.dlq", _i == 0 ? TASK_REDRIVE : TASK_MOVE);
    advance(&w, 1);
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
    fixture_end(&w);
}
END_TEST

START_TEST(A1_the_deletion_of_one_message_or_dead_letter_is_logged)
{
    struct world w;
    (_i == 2 ? begin_subscription : fixture_begin)(&w);
    (_i == 0 ? publish : dead_letter_one)(&w);
    const struct queue *q = named(&w, _i == 2 ? "demo.dlq" : "demo");
    world_log_in(&w, world_login(&w, 9, ROLE_ADMIN), true);
    world_commit(&w);
    struct request *r = world_request(RPC_ADMIN, 9);
    r->admin->command = _i == 0 ? ADMIN_DELMSG : ADMIN_DELDLQMSG;
    r->admin->has_id = true;
    r->admin->id =
        CONTAINER_OF(tree_first(_i == 1 ? &q->dead : &q->messages), struct message, in_ids)->id;
    world_send(&w, r);
    advance(&w, 1);
    expect(audit(&w, &OPERATOR), 1, "'msg.delete','name':'demo'");
    expect(audit(&w, &OPERATOR), 1, "'by':'login'");
    ck_assert_uint_eq(ledger_removed(q, REMOVED_DELETED), 1);
    ck_assert_uint_eq(ledger_removed(world_queue(&w), REMOVED_MOVED), _i == 2);
    fixture_end(&w);
}
END_TEST

static void
read_as(struct world *w, const char *key, enum admin_command command, const struct tree *messages)
{
    struct request *r = world_request(RPC_ADMIN, 9);
    r->admin->command = command;
    r->admin->has_id = true;
    r->admin->id = CONTAINER_OF(tree_first(messages), struct message, in_ids)->id;
    act_as(w, key);
    ck_assert_int_eq(broker_admin_request(w->b, slice_from_text("demo"), r), ST_OK);
    advance(w, 1);
    world_drain(w);
}

START_TEST(A1_a_reader_of_bodies_is_logged_once_per_hour_across_failovers)
{
    struct world w;
    fixture_begin(&w);
    dead_letter_one(&w);
    publish(&w);
    read_as(&w, "ann", ADMIN_HISTORY, &world_queue(&w)->messages);
    read_as(&w, "ann", ADMIN_GETDLQMSG, &world_queue(&w)->messages); /* This finds nothing. */
    expect(audit(&w, &OPERATOR), 0, "'msg.read'");
    read_as(&w, "ann", ADMIN_GETMSG, &world_queue(&w)->messages);
    fail_over(&w);
    read_as(&w, "bob", ADMIN_GETDLQMSG, &world_queue(&w)->dead);
    read_as(&w, "ann", ADMIN_GETMSG, &world_queue(&w)->messages);
    expect(audit(&w, &OPERATOR), 2, "'msg.read','name':'demo'");
    advance(&w, 3600 * 1000);
    read_as(&w, "ann", ADMIN_GETMSG, &world_queue(&w)->messages);
    expect(audit(&w, &OPERATOR), 2, "'who':'ann'");
    fixture_end(&w);
}
END_TEST

START_TEST(A1_a_purge_of_messages_that_are_only_in_the_archive_is_logged)
{
    struct world w;
    begin_subscription(&w);
    broker_set_paused(w.b, queue_only_subscription(w.state, world_queue(&w)), true);
    publish(&w);
    publish(&w);
    broker_set_paused(w.b, queue_only_subscription(w.state, world_queue(&w)), false);
    rpc_free(&execute(&w, demo_request(API_PURGE, 1, 0))->rpc);
    expect(audit(&w, &OPERATOR), 1, "'subscription.skip','name':'demo'");
    expect(audit(&w, &OPERATOR), 1, "{'count':2}");
    fixture_end(&w);
}
END_TEST

/* --- The ledger --- */

/* _i is the durability. */
START_TEST(the_reasons_of_removals_survive_a_failover)
{
    struct world w;
    fixture_begin(&w);
    set_setting(&w, SETTING_DEFAULT_DURABILITY, (uint64_t)_i);
    set_setting(&w, SETTING_ON_EXHAUSTED, POLICY_DISCARD);
    dead_letter_one(&w);
    ck_assert_uint_eq(world_queue(&w)->totals.dead_for[DEAD_ATTEMPTS], 0);
    set_setting(&w, SETTING_MAX_DELIVERIES, 0);
    set_setting(&w, SETTING_RETENTION_SECS, 60);
    send_many(&w, API_ENTRIES);
    for (uint64_t ms = 0; ms <= 11000; ms += 11000) { /* The second ack is late. */
        struct api_receipt_handle handle = receive(&w);
        advance(&w, ms);
        ck_assert_uint_eq(settle_by_handle(&w, API_DELETE, &handle, 0, API_ACCEPTS_OLD_HANDLE), 0);
    }
    (void)receive(&w);
    advance(&w, 100000);
    fail_over(&w);
    const struct ledger expected = {API_ENTRIES + 1,
                                    {[REMOVED_EXHAUSTED] = 1,
                                     [REMOVED_ACKED] = 2,
                                     [REMOVED_EXPIRED] = 1,
                                     [REMOVED_EXPIRED_UNDELIVERED] = API_ENTRIES - 3}};
    ck_assert_mem_eq(&world_queue(&w)->ledger, &expected, sizeof expected);
    fixture_end(&w);
}
END_TEST

START_TEST(a_late_delete_is_an_ack_even_if_a_session_has_the_message)
{
    struct world w;
    fixture_begin(&w);
    publish(&w);
    struct api_receipt_handle handle = receive(&w);
    subscribe(&w, 5);
    advance(&w, 11000);
    world_drain(&w);
    unsigned code = settle_by_handle(&w, API_DELETE, &handle, 0, API_ACCEPTS_OLD_HANDLE);
    ck_assert_uint_eq(code, 0);
    ck_assert_uint_eq(ledger_removed(world_queue(&w), REMOVED_ACKED), 1);
    fixture_end(&w);
}
END_TEST

/* --- Notifications --- */

START_TEST(N1_dead_letters_are_notified_once_across_failovers)
{
    struct world w;
    (_i == 0 ? fixture_begin : begin_subscription)(&w);
    dead_letter_one(&w);
    world_tick(&w, 1); /* This notification is never committed. */
    fail_over(&w);
    advance(&w, 1);
    dead_letter_one(&w);
    dead_letter_one(&w);
    expect(notifications(&w), 1, "'dlq.grown','name':'demo'");
    fail_over(&w);
    advance(&w, 1);
    expect(notifications(&w), 1, "{'count':2,'total':3}");
    fail_over(&w);
    advance(&w, 600000);
    expect(notifications(&w), 2, "'number'");
    fixture_end(&w);
}
END_TEST

/* Dead-letters one message in each of `count` periods. */
static void
keep_failing(struct world *w, unsigned count, uint64_t period_ms)
{
    for (unsigned i = 0; i < count; i++) {
        dead_letter_one(w);
        world_tick(w, period_ms);
        world_commit(w);
    }
}

START_TEST(N1_a_burst_is_counted_within_seconds_but_a_failing_queue_does_not_flood)
{
    struct world w;
    fixture_begin(&w);
    for (int round = 1; round <= 2; round++) {
        uint64_t first = events_newest(w.state)->number;
        for (int secs = 1; secs <= 120; secs++) {
            keep_failing(&w, 1, 1000);
            ck_assert_uint_le(world_queue(&w)->notified.dead_since, secs <= 30 ? 10 : 22);
        }
        keep_failing(&w, 720, 10000);
        /* The events are the burst, one per five minutes, and at first a change of a setting. */
        ck_assert_uint_le(events_newest(w.state)->number - first, 12 + 24 + 1);
        advance(&w, 300000);
        ck_assert_uint_eq(world_queue(&w)->notified.dead_since, 0);
        advance(&w, 3600000);
    }
    fixture_end(&w);
}
END_TEST

/* The messages are ready, delayed, paged out, or of durability 0. */
START_TEST(N1_undelivered_expiry_is_notified_once_across_failovers)
{
    struct world w;
    fixture_begin(&w);
    set_setting(&w, SETTING_DEFAULT_DURABILITY, _i == 3 ? 0 : 2);
    for (int round = 0; round < 3; round++) {
        set_setting(&w, SETTING_RETENTION_SECS, 1000);
        send_text(&w, "old", _i == 1 ? 900 : 0);
        set_setting(&w, SETTING_RETENTION_SECS, 60);
        if (_i == 2)
            segments_page_out(&w, world_queue(&w), 4, NULL);
        advance(&w, 90000);
        advance(&w, 1);
        expect(notifications(&w), round + 1, "'msg.expired','name':'demo'");
        fail_over(&w);
    }
    advance(&w, 600000);
    expect(notifications(&w), 1, "{'count':1,'total':3}");
    expect(notifications(&w), 3, "'number'");
    fixture_end(&w);
}
END_TEST

START_TEST(N1_expected_expiry_is_not_notified)
{
    struct world w;
    (_i == 0 ? fixture_begin : begin_subscription)(&w);
    set_setting(&w, SETTING_EXPECT_DROPS, 1);
    set_setting(&w, SETTING_RETENTION_SECS, 60);
    publish(&w);
    advance(&w, 90000);
    fail_over(&w);
    advance(&w, 600000);
    ck_assert_uint_eq(ledger_removed(world_queue(&w), REMOVED_EXPIRED_UNDELIVERED), 1);
    expect(notifications(&w), 0, "'msg.expired'");
    fixture_end(&w);
}
END_TEST

START_TEST(N1_a_trimmed_archive_and_missed_messages_are_notified)
{
    struct world w;
    begin_subscription(&w);
    broker_set_paused(w.b, queue_only_subscription(w.state, world_queue(&w)), true);
    publish(&w);
    advance(&w, 3600000); /* The next publish starts a new segment. */
    publish(&w);
    broker_drop_segments(w.b, queue_only_subscription(w.state, world_queue(&w))->topic->number, 2);
    broker_set_paused(w.b, queue_only_subscription(w.state, world_queue(&w)), false);
    advance(&w, 1);
    advance(&w, 1);
    expect(notifications(&w), 1, "{'count':2,'total':2}");
    for (int i = 0; i < 2; i++) { /* The second trim is too early for another event. */
        publish(&w);
        broker_set_free_space(w.b, STORE_ARCHIVE, (struct disk_space){0, .margin_bytes = 1000});
        advance(&w, 1);
        broker_set_free_space(w.b, STORE_ARCHIVE, (struct disk_space){0});
    }
    expect(notifications(&w), 1, "'archive.trimmed','name':'topics/news'");
    fail_over(&w);
    advance(&w, 600000);
    expect(notifications(&w), 1, "'archive.trimmed','name':'topics/news'");
    expect(notifications(&w), 1, "'subscription.missed','name':'demo'");
    fixture_end(&w);
}
END_TEST

/* Requests one notification whose id is above `after`, and turns pushed notifications
 * on or off for the connection. Returns the result code. */
static unsigned
listen_after(struct world *w, uint64_t conn, uint64_t after, bool wants_pushes)
{
    struct request *r = world_request(RPC_ADMIN, conn);
    r->admin->command = ADMIN_NOTIFICATIONS;
    r->admin->events = (struct event_query){EVENTS_NOTIFICATIONS, .count = 1, .after = after};
    r->admin->has_subscribe = true;
    r->admin->flag = wants_pushes;
    world_send(w, r);
    unsigned code = r->reply.code;
    world_commit(w);
    world_drain(w);
    return code;
}

/* Finishes a task and returns the number of pushes. Checks that none is sent before the
 * commit. */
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

START_TEST(N1_pushes_go_only_to_listeners_that_have_caught_up)
{
    struct world w;
    fixture_begin(&w);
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
    fixture_end(&w);
}
END_TEST

START_TEST(reads_do_not_hide_the_latest_changes)
{
    struct world w;
    struct bytes out = {0};
    struct json_writer writer;
    fixture_begin(&w);
    for (int i = 0; i < 4100; i++) {
        char key[16];
        (void)snprintf(key, sizeof key, "k%d", i);
        act_as(&w, key);
        broker_audit_read(w.b, world_queue(&w));
    }
    world_commit(&w);
    json_write_begin(&writer, &out);
    broker_read_latest(w.b, LATEST_AUDIT, 5, &OPERATOR, &writer);
    bytes_put_u8(&out, 0);
    expect((const char *)out.data, 1, "queue.create");
    expect((const char *)out.data, 0, "msg.read");
    bytes_fini(&out);
    fixture_end(&w);
}
END_TEST

Suite *
suite_audit(void)
{
    Suite *suite = suite_create("audit");
    TCase *tc = tcase_create("audit");
    tcase_set_timeout(tc, 120);
    tcase_add_test(tc, A1_an_event_commits_atomically_with_its_action);
    tcase_add_test(tc, A1_a_task_end_names_the_actor_that_started_or_cancelled_it);
    tcase_add_test(tc, A1_a_task_end_is_logged_when_its_subscription_is_deleted);
    tcase_add_test(tc, A1_every_purge_step_names_its_actor_and_expiry_is_not_logged);
    tcase_add_test(tc, A1_a_flood_evicts_only_events_of_the_same_actor_and_action);
    tcase_add_test(tc, A1_old_events_expire_and_their_ids_are_not_reused);
    tcase_add_test(tc, A1_events_are_filtered_by_name_and_time_and_paginated);
    tcase_add_loop_test(tc, L4_a_topic_manager_sees_tasks_but_not_their_actors, 0, 2);
    tcase_add_loop_test(tc, N1_dead_letters_are_notified_once_across_failovers, 0, 2);
    tcase_add_test(tc, N1_a_burst_is_counted_within_seconds_but_a_failing_queue_does_not_flood);
    tcase_add_loop_test(tc, A1_the_deletion_of_one_message_or_dead_letter_is_logged, 0, 3);
    tcase_add_test(tc, A1_a_reader_of_bodies_is_logged_once_per_hour_across_failovers);
    tcase_add_test(tc, A1_a_purge_of_messages_that_are_only_in_the_archive_is_logged);
    tcase_add_loop_test(tc, the_reasons_of_removals_survive_a_failover, 0, 3);
    tcase_add_test(tc, a_late_delete_is_an_ack_even_if_a_session_has_the_message);
    tcase_add_loop_test(tc, N1_undelivered_expiry_is_notified_once_across_failovers, 0, 4);
    tcase_add_loop_test(tc, N1_expected_expiry_is_not_notified, 0, 2);
    tcase_add_test(tc, N1_a_trimmed_archive_and_missed_messages_are_notified);
    tcase_add_test(tc, N1_pushes_go_only_to_listeners_that_have_caught_up);
    tcase_add_test(tc, reads_do_not_hide_the_latest_changes);
    suite_add_tcase(suite, tc);
    return suite;
}
