/* Tests subscriptions whose queues exist by themselves: several topics per queue, delivery forms,
 * missing queues, paging and quotas. test_topics.c tests dedicated queues. */
#include "broker/backlog/scan_window.h"
#include "broker/client/admin.h"
#include "broker/core/audit.h"
#include "broker/core/internal.h"
#include "broker/delivery/requeue.h"
#include "broker/delivery/settle.h"
#include "broker/gateways.h"
#include "broker/lifecycle/access_keys.h"
#include "broker/operator/fence.h"
#include "queue/message/message_history.h"
#include "queue/tenant/tenant.h"
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/news.h"

#include <stdio.h>

static struct news n;

static const struct subscription_options NATIVE = {.form = FORM_NATIVE};
static const struct subscription_options RAW = {.form = FORM_RAW, .outlives_queue = true};
static const struct subscription_options SNS = {.form = FORM_SNS, .outlives_queue = true};

/* The fixture can store only one archive, so the topic "sport" has none. */
static void
create_topics(void)
{
    struct queue_spec spec;
    ck_assert_uint_eq(news_create_topic(&n), 0);
    world_spec(&spec, "sport");
    spec.settings[SETTING_ARCHIVE_MAX_BYTES] = 0;
    ck_assert_uint_eq(broker_create_topic(n.w.b, &spec), 0);
    world_commit(&n.w);
}

static void
setup(void)
{
    memset(&n, 0, sizeof n);
    fixture_begin(&n.w);
    create_topics();
}

static void
teardown(void)
{
    news_check_snapshot(&n);
    fixture_end(&n.w);
}

static unsigned
bind_queue(const char *topic, const char *queue, struct subscription_options options)
{
    return broker_bind(n.w.b, news_queue(&n, topic), slice_from_text(queue), &options, 0);
}

static const struct subscription *
find(const char *topic, const char *queue)
{
    return subscription_find(news_queue(&n, topic), slice_from_text(queue));
}

static struct subscription_options
with_filter(const char *text)
{
    return (struct subscription_options){.language = FILTER_LABELS,
                                         .filter = slice_from_text(text)};
}

static void
publish(const char *topic, const char *kind)
{
    ck_assert_uint_eq(news_publish_to(&n, topic, kind, "", 10), 0);
}

static uint64_t
count_in(const char *name)
{
    return news_queue(&n, name)->counts.messages;
}

static const struct message *
first_in(const char *name)
{
    return waiting_first(news_queue(&n, name));
}

static void
delete_named(const char *name)
{
    uint64_t batch;
    ck_assert_int_eq(broker_delete_queue(n.w.b, slice_from_text(name), &batch), ST_OK);
}

START_TEST(a_queue_receives_several_topics_and_direct_sends_in_order)
{
    ck_assert_uint_eq(bind_queue("news", "demo", NATIVE), 0);
    ck_assert_uint_eq(bind_queue("sport", "demo", RAW), 0);
    publish("news", "");
    publish("news", "");
    publish("sport", "");
    publish("demo", "");
    publish("news", "");
    news_check_snapshot(&n);
    world_fail_over(&n.w);
    ck_assert_str_eq(news_consume(&n), "1 2 1 0 3");
}
END_TEST

START_TEST(a_rejected_binding_changes_nothing)
{
    static uint8_t notes[LIMIT_SUBSCRIPTION_NOTES_BYTES + 1];
    struct subscription_options long_notes = {.notes = slice_of(notes, sizeof notes)};
    struct subscription_options bad_fallback = {.fallback = slice_from_text("topics/news")};
    ck_assert_uint_eq(bind_queue("news", "demo", NATIVE), 0);
    world_commit(&n.w);
    ck_assert_uint_eq(bind_queue("news", "demo", RAW), FAILURE_BOUND);
    ck_assert_uint_eq(bind_queue("weather", "demo", RAW), FAILURE_NO_TOPIC);
    ck_assert_uint_eq(bind_queue("demo", "demo", RAW), FAILURE_NO_TOPIC);
    ck_assert_uint_eq(bind_queue("news", "topics/sport", RAW), FAILURE_NAME);
    ck_assert_uint_eq(bind_queue("news", "missing", NATIVE), FAILURE_NO_QUEUE);
    ck_assert_uint_eq(bind_queue("sport", "demo", with_filter("a,, ")), FAILURE_TOPIC_FILTER);
    ck_assert_uint_eq(bind_queue("sport", "demo", long_notes), FAILURE_ARGUMENT);
    ck_assert_uint_eq(bind_queue("sport", "demo", bad_fallback), FAILURE_NAME);
    ck_assert_uint_eq(broker_set_subscription(n.w.b, find("news", "demo"), &long_notes),
                      FAILURE_ARGUMENT);
    ck_assert_uint_eq(broker_open_bytes(n.w.b), 0);
}
END_TEST

START_TEST(copies_share_a_body_but_have_their_own_form_id_and_delay)
{
    create_queue(&n.w, "raw");
    create_queue(&n.w, "sns");
    news_set(&n, "raw", SETTING_DELAY_SECS, 30);
    ck_assert_uint_eq(bind_queue("news", "demo", NATIVE), 0);
    ck_assert_uint_eq(bind_queue("news", "raw", RAW), 0);
    ck_assert_uint_eq(bind_queue("news", "sns", SNS), 0);
    publish("news", "article");
    const struct message *native = first_in("demo");
    const struct message *raw = first_in("raw");
    const struct message *sns = first_in("sns");
    ck_assert(native->body == raw->body && raw->body == sns->body);
    ck_assert(native->fields.form == FORM_NATIVE && raw->fields.form == FORM_RAW &&
              sns->fields.form == FORM_SNS);
    ck_assert(uuid_compare(&raw->id, &native->id) != 0 &&
              uuid_compare(&sns->id, &native->id) != 0 && uuid_compare(&sns->id, &raw->id) != 0);
    ck_assert_uint_eq(uuid7_sequence(&sns->id), uuid7_sequence(&native->id));
    ck_assert_uint_eq(raw->ready_ms, native->ready_ms + 30000);
    ck_assert_uint_eq(sns->ready_ms, native->ready_ms);

    struct envelope envelope = envelope_of(sns->body, &sns->fields);
    struct uuid subscription = envelope_subscription_id(&envelope, &sns->id);
    ck_assert(slice_equal(envelope.topic, slice_from_text("news")));
    ck_assert(slice_equal(envelope.labels.kind, slice_from_text("article")));
    ck_assert_int_eq(uuid_compare(&envelope.publish_id, &native->id), 0);
    ck_assert_ptr_eq(subscription_find_id(news_queue(&n, "news"), &subscription),
                     find("news", "sns"));
}
END_TEST

START_TEST(each_copy_keeps_its_capped_priority_in_a_snapshot)
{
    create_queue(&n.w, "capped");
    news_set(&n, "capped", SETTING_MAX_PRIORITY, 15);
    ck_assert_uint_eq(bind_queue("news", "demo", NATIVE), 0);
    ck_assert_uint_eq(bind_queue("news", "capped", NATIVE), 0);
    publish("news", "article");
    (void)news_check_snapshot(&n);
    world_fail_over(&n.w);
    ck_assert_uint_eq(first_in("demo")->fields.priority, 8);
    ck_assert_uint_eq(first_in("capped")->fields.priority, 16);
}
END_TEST

START_TEST(two_queues_of_one_topic_can_share_a_dead_letter_queue)
{
    create_queue(&n.w, "dead");
    create_queue(&n.w, "other");
    for (int i = 0; i < 2; i++) {
        const char *name = i == 0 ? "demo" : "other";
        news_set(&n, name, SETTING_DEAD_LETTER_QUEUE, news_queue(&n, "dead")->number);
        news_set(&n, name, SETTING_MAX_DELIVERIES, 1);
        news_set(&n, name, SETTING_LEASE_SECS, 1);
        ck_assert_uint_eq(bind_queue("news", name, RAW), 0);
    }
    news_publish_many(&n, 1);
    ck_assert_uint_ne(receive(&n.w).lease, 0);
    rpc_free(&execute(&n.w, api_request_new(API_RECEIVE, 1, slice_from_text("other"), 1))->rpc);
    news_advance(&n, 110);
    ck_assert_uint_eq(count_in("dead"), 2);
}
END_TEST

/* Dead-letters a topic message to "demo" and returns it. Its earlier deliveries use up the first
 * events of its history, which are never evicted. */
static struct message *
dead_letter_to_demo(void)
{
    struct uuid id;
    create_queue(&n.w, "other");
    news_set(&n, "other", SETTING_DEAD_LETTER_QUEUE, news_queue(&n, "demo")->number);
    news_set(&n, "other", SETTING_MAX_DELIVERIES, MSG_HISTORY_FIRST);
    news_set(&n, "other", SETTING_LEASE_SECS, 1);
    ck_assert_uint_eq(bind_queue("news", "other", NATIVE), 0);
    news_publish_many(&n, 1);
    for (int i = 0; i < MSG_HISTORY_FIRST; i++) {
        struct api_request *reply =
            execute(&n.w, api_request_new(API_RECEIVE, 1, slice_from_text("other"), 1));
        ck_assert_uint_eq(reply->message_count, 1);
        id = reply->messages[0].handle.id;
        rpc_free(&reply->rpc);
        news_advance(&n, 11);
    }
    struct message *m = queue_message(news_queue(&n, "demo"), &id);
    ck_assert(m != NULL && m->fields.envelope_size > 0);
    return m;
}

START_TEST(promotions_do_not_evict_the_reason_for_a_dead_letter)
{
    const struct uuid id = dead_letter_to_demo()->id;
    for (int i = 0; i < MSG_HISTORY_MAX; i++) {
        uint64_t at_ms;
        ck_assert_uint_ne(receive(&n.w).lease, 0);
        struct message *m = queue_message(news_queue(&n, "demo"), &id);
        requeue_snoozed(n.w.b, m, HOUR_MS);
        ck_assert_int_eq(broker_promote(n.w.b, m), ST_OK);
        ck_assert_uint_eq(msg_history_dead_reason(m, &at_ms), DEAD_ATTEMPTS);
        /* This event distinguishes the reason for a snooze from that for a failure. */
        ck_assert(msg_history_has(m, MSG_HISTORY_SNOOZED));
    }
}
END_TEST

START_TEST(a_new_leader_repeats_a_receive_from_a_dead_letter_queue)
{
    uint64_t leases[2];
    dead_letter_to_demo();
    receive(&n.w); /* The attempt must replace the events of this delivery. */
    news_advance(&n, 110);
    for (int i = 0; i < 2; i++) {
        struct api_request *request = demo_request(API_RECEIVE, 1, 1);
        request->attempt = UINT64_C(1) << 32;
        struct api_request *reply = execute(&n.w, request);
        ck_assert_uint_eq(reply->message_count, 1);
        leases[i] = reply->messages[0].handle.lease;
        rpc_free(&reply->rpc);
        world_fail_over(&n.w);
    }
    ck_assert_uint_eq(leases[1], leases[0]);
}
END_TEST

/* Returns the number of records in the entry of one publish to "news". */
static uint32_t
count_publish_records(const char *kind)
{
    bool is_sync;
    struct entry_reader reader;
    world_commit(&n.w);
    publish("news", kind);
    ck_assert_int_eq(entry_open(&reader, blob_slice(world_submit(&n.w, &is_sync)->blob)), ST_OK);
    world_commit(&n.w);
    return reader.left;
}

START_TEST(the_log_lists_matching_filters_and_a_follower_compiles_none)
{
    create_queue(&n.w, "all");
    ck_assert_uint_eq(bind_queue("news", "all", NATIVE), 0);
    ck_assert_uint_eq(bind_queue("news", "demo", with_filter("a ")), 0);
    ck_assert_uint_eq(count_publish_records("a"), 2);
    ck_assert_uint_eq(count_publish_records("b"), 1);
    ck_assert(!subscription_first_of(n.w.other, slice_from_text("demo"))->is_compiled);
    world_fail_over(&n.w);
    publish("news", "b");
    publish("news", "a");
    ck_assert_uint_eq(count_in("all"), 4);
    ck_assert_str_eq(news_consume(&n), "1 4");
}
END_TEST

START_TEST(changing_a_subscription_keeps_its_id_and_position)
{
    ck_assert_uint_eq(bind_queue("news", "demo", with_filter("a ")), 0);
    struct uuid id = find("news", "demo")->fields.id;
    broker_set_paused(n.w.b, find("news", "demo"), true);
    publish("news", "a");
    publish("news", "b");
    struct subscription_options options = with_filter("b ");
    options.form = FORM_SNS;
    ck_assert_uint_eq(broker_set_subscription(n.w.b, find("news", "demo"), &options), 0);
    ck_assert_int_eq(uuid_compare(&find("news", "demo")->fields.id, &id), 0);
    broker_set_paused(n.w.b, find("news", "demo"), false);
    news_advance(&n, 8);
    const struct message *m = first_in("demo");
    ck_assert_uint_eq(m->fields.form, FORM_SNS);
    ck_assert_uint_eq(envelope_of(m->body, &m->fields).topic.size, 4);
    news_check_snapshot(&n);
    ck_assert_str_eq(news_consume(&n), "2");
}
END_TEST

START_TEST(a_missing_queue_misses_messages_unless_there_is_a_fallback_queue)
{
    struct subscription_options options = {.outlives_queue = true,
                                           .fallback = slice_from_text("demo")};
    ck_assert_uint_eq(bind_queue("news", "demo", NATIVE), 0);
    ck_assert_uint_eq(bind_queue("news", "first", options), 0);
    ck_assert_uint_eq(bind_queue("news", "second", options), 0);
    ck_assert_uint_eq(bind_queue("news", "later", RAW), 0);
    publish("news", "");
    ck_assert_uint_eq(count_in("demo"), 3);
    ck_assert_uint_eq(find("news", "first")->fields.position.missed, 0);
    ck_assert_uint_eq(find("news", "later")->fields.position.missed, 1);
    news_check_snapshot(&n);

    create_queue(&n.w, "later");
    set_setting(&n.w, SETTING_MAX_MESSAGES, 3);
    publish("news", "");
    ck_assert_uint_eq(count_in("later"), 1);
    ck_assert_uint_eq(count_in("demo"), 3);
    ck_assert_uint_eq(find("news", "first")->fields.position.missed, 1);
}
END_TEST

START_TEST(a_fallback_queue_cannot_move_without_its_topic)
{
    struct fence_group group;
    struct subscription_options options = {.outlives_queue = true,
                                           .fallback = slice_from_text("demo")};
    ck_assert_uint_eq(bind_queue("news", "first", options), 0);
    ck_assert_int_eq(fence_plan(n.w.state, world_queue(&n.w), &group).kind, OBSTACLE_SUBSCRIPTION);
}
END_TEST

START_TEST(deleting_a_queue_keeps_only_the_subscriptions_that_outlive_it)
{
    ck_assert_uint_eq(bind_queue("news", "demo", RAW), 0);
    ck_assert_uint_eq(bind_queue("sport", "demo", NATIVE), 0);
    set_setting(&n.w, SETTING_MAX_MESSAGES, 1);
    news_publish_many(&n, 3);
    ck_assert_uint_eq(subscription_lag(find("news", "demo")), 2);
    delete_named("demo");
    ck_assert_ptr_null(find("sport", "demo"));
    ck_assert_ptr_null(find("news", "demo")->queue);
    create_queue(&n.w, "demo");
    publish("news", "");
    ck_assert_str_eq(news_consume(&n), "4");
}
END_TEST

START_TEST(unbinding_or_deleting_the_topic_leaves_the_queue_and_cancels_the_replay)
{
    ck_assert_uint_eq(bind_queue("news", "demo", RAW), 0);
    set_setting(&n.w, SETTING_MAX_MESSAGES, 2);
    news_publish_many(&n, 3);
    struct task_spec replay = {.kind = TASK_REPLAY, .from_ms = news_queue(&n, "news")->created_ms};
    ck_assert_uint_eq(news_start(&n, replay), 0);
    news_advance(&n, 2);
    if (_i == 0)
        broker_unbind(n.w.b, find("news", "demo"));
    else
        delete_named("topics/news");
    ck_assert_int_eq(task_by_age(world_queue(&n.w), 0)->state, TASK_CANCELLED);
    ck_assert_uint_eq(world_queue(&n.w)->subscription_count, 0);
    ck_assert_uint_eq(n.w.state->subscriptions_bytes, 0);
    ck_assert_str_eq(news_consume(&n), "1 2");
}
END_TEST

START_TEST(pause_and_replay_affect_only_their_own_subscription)
{
    struct task_spec replay = {.kind = TASK_REPLAY, .from_ms = news_queue(&n, "news")->created_ms};
    ck_assert_uint_eq(bind_queue("news", "demo", RAW), 0);
    ck_assert_uint_eq(bind_queue("sport", "demo", RAW), 0);
    news_publish_many(&n, 2);
    ck_assert_uint_eq(news_start(&n, replay), FAILURE_NO_SUBSCRIPTION);
    replay.topic = news_queue(&n, "news");
    ck_assert_uint_eq(news_start(&n, replay), 0);
    broker_set_paused(n.w.b, find("sport", "demo"), true);
    publish("sport", "");
    /* The replay waits for the first copies, which have the same derived ids. */
    news_advance(&n, 8);
    ck_assert_uint_eq(count_in("demo"), 2);
    world_fail_over(&n.w);
    ck_assert_str_eq(news_consume(&n), "1 2 r1 r2");
    ck_assert_int_eq(task_by_age(world_queue(&n.w), 0)->state, TASK_FINISHED);
}
END_TEST

START_TEST(a_leader_rolls_back_uncommitted_changes_of_subscriptions)
{
    ck_assert_uint_eq(bind_queue("news", "demo", with_filter("a ")), 0);
    ck_assert_uint_eq(bind_queue("news", "missing", RAW), 0);
    world_commit(&n.w);
    uint64_t digest = state_digest(n.w.state);
    publish("news", "a");
    ck_assert_uint_eq(broker_set_subscription(n.w.b, find("news", "demo"), &SNS), 0);
    broker_set_paused(n.w.b, find("news", "demo"), true);
    ck_assert_uint_eq(bind_queue("sport", "demo", NATIVE), 0);
    broker_unbind(n.w.b, find("news", "missing"));
    delete_named("demo");
    delete_named("topics/news");
    world_stop(&n.w);
    ck_assert_uint_eq(state_digest(n.w.state), digest);
    world_lead(&n.w);
    publish("news", "b");
    publish("news", "a");
    ck_assert_str_eq(news_consume(&n), "2");
}
END_TEST

static void
act_as_key(enum quota_id id, uint64_t limit)
{
    uint64_t batch;
    struct actor actor;
    struct record_access access = {
        .id = slice_from_text("TEAM"),
        .secrets = {slice_from_text("0123456789012345678901234567890123456789")},
        .rules = slice_from_text("*:manage"),
    };
    quota_set(&access.quotas, id, limit);
    ck_assert_int_eq(broker_set_access(n.w.b, &access, &batch), ST_OK);
    actor_set(&actor, ACTOR_KEY, VIA_SQS, access.id);
    broker_set_actor(n.w.b, &actor);
}

START_TEST(a_subscription_counts_against_the_creators_max_queues)
{
    act_as_key(QUOTA_QUEUES, 1);
    ck_assert_uint_eq(bind_queue("news", "demo", RAW), 0);
    ck_assert_uint_eq(bind_queue("sport", "demo", RAW), FAILURE_QUOTA_QUEUES);
    broker_unbind(n.w.b, find("news", "demo"));
    ck_assert_uint_eq(bind_queue("sport", "demo", RAW), 0);
    news_check_snapshot(&n);
    ck_assert_uint_eq(tenant_find(n.w.other, slice_from_text("TEAM"))->usage[QUOTA_QUEUES], 1);
}
END_TEST

START_TEST(a_filter_counts_against_the_creators_stored_bytes)
{
    struct subscription_options filtered = with_filter("article,video news/");
    act_as_key(QUOTA_STORED_BYTES, SUBSCRIPTION_COST_BYTES + 10);
    ck_assert_uint_eq(bind_queue("news", "demo", filtered), FAILURE_QUOTA_STORED_BYTES);
    ck_assert_uint_eq(bind_queue("news", "demo", NATIVE), 0);
    ck_assert_uint_eq(broker_set_subscription(n.w.b, find("news", "demo"), &filtered),
                      FAILURE_QUOTA_STORED_BYTES);
    /* A change that needs no more memory is allowed at the limit. */
    ck_assert_uint_eq(broker_set_subscription(n.w.b, find("news", "demo"), &RAW), 0);
}
END_TEST

static void
setup_paging(void)
{
    memset(&n, 0, sizeof n);
    world_init_paging(&n.w, &(struct broker_options){.seed = 1,
                                                     .messages_bytes = 1u << 20,
                                                     .resident_bytes = 32768,
                                                     .segment_bytes = 16384});
    world_lead(&n.w);
    create_queue(&n.w, "demo");
    create_topics();
    world_drain(&n.w);
}

/* Receives one message from "demo" with a long poll, and returns the reply. */
static struct api_request *
await_message(void)
{
    struct api_request *request = demo_request(API_RECEIVE, 2, 1);
    request->has_wait = true;
    request->wait_secs = 20;
    struct api_request *reply = execute(&n.w, request);
    for (; reply == NULL; reply = next_reply(&n.w))
        world_tick(&n.w, 10);
    ck_assert_uint_eq(reply->message_count, 1);
    return reply;
}

START_TEST(a_bound_queue_pages_its_copies_out_and_a_replay_follows_them)
{
    ck_assert_uint_eq(bind_queue("news", "demo", SNS), 0);
    for (int i = 0; i < 20; i++)
        news_publish_many(&n, 10);
    ck_assert(!find("news", "demo")->fields.position.is_behind);
    ck_assert_uint_gt(world_queue(&n.w)->counts.paged, 0);
    news_check_snapshot(&n);
    struct task_spec replay = {.kind = TASK_REPLAY, .from_ms = news_queue(&n, "news")->created_ms};
    ck_assert_uint_eq(news_start(&n, replay), 0);
    for (unsigned i = 0; i < 400; i++) {
        struct api_request *reply = await_message();
        const struct api_message *m = &reply->messages[0];
        struct envelope envelope = envelope_of(m->body, &m->fields);
        ck_assert_uint_eq(envelope.sequence, i % 200 + 1);
        ck_assert_uint_eq(m->fields.is_replayed, i / 200);
        ck_assert(m->fields.form == FORM_SNS && envelope.topic.size == 4);
        ck_assert_uint_eq(delete_message(&n.w, &m->handle), 0);
        rpc_free(&reply->rpc);
    }
}
END_TEST

START_TEST(the_memory_of_all_subscriptions_is_bounded)
{
    static uint8_t notes[LIMIT_SUBSCRIPTION_NOTES_BYTES];
    struct subscription_options options = {.outlives_queue = true,
                                           .notes = slice_of(notes, sizeof notes)};
    unsigned code = 0;
    for (int i = 0; code == 0; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "q%d", i);
        code = bind_queue("news", name, options);
        world_commit(&n.w);
    }
    ck_assert_uint_eq(code, FAILURE_NO_MEMORY);
    ck_assert_uint_le(n.w.state->subscriptions_bytes, n.w.b->memory.budget_bytes / 4);
    publish("demo", "");
}
END_TEST

START_TEST(only_short_polls_of_unrelated_queues_contend_with_a_topic)
{
    create_queue(&n.w, "first");
    create_queue(&n.w, "second");
    news_set(&n, "demo", SETTING_WAIT_SECS, (uint64_t)_i);
    ck_assert_uint_eq(bind_queue("news", "first", NATIVE), 0);
    ck_assert_uint_eq(bind_queue("sport", "first", NATIVE), 0);
    ck_assert_uint_eq(bind_queue("sport", "second", NATIVE), 0);
    publish("sport", "");
    broker_record_consumer(n.w.b, news_queue(&n, "first"), 1);
    broker_record_consumer(n.w.b, news_queue(&n, "second"), 2);
    publish("sport", "");
    ck_assert(!broker_is_contended(n.w.b));
    struct api_request *request = demo_request(API_RECEIVE, 1, 1);
    request->has_wait = false;
    broker_handle(n.w.b, &request->rpc);
    ck_assert_int_eq(broker_is_contended(n.w.b), _i == 0);
}
END_TEST

START_TEST(a_search_of_all_queues_skips_those_without_segments)
{
    struct scan_selection all = {.class = SCAN_FOR_HANDLES, .has_live = true};
    struct window_view view;
    uint64_t steps = work_turn_steps(n.w.b);
    ck_assert_int_eq(
        scan_window_request(n.w.b, &all, (struct scan_narrowing){.min_ready_ms = 0}, &view), ST_OK);
    ck_assert_uint_eq(work_turn_steps(n.w.b), steps);
    ck_assert_ptr_null(subset_next(n.w.state, SUBSET_BACKLOGS, NULL));
}
END_TEST

START_TEST(the_subscriptions_of_one_queue_are_limited)
{
    world_queue(&n.w)->subscription_count += LIMIT_QUEUE_SUBSCRIPTIONS - 1;
    ck_assert_uint_eq(bind_queue("news", "demo", RAW), 0);
    ck_assert_uint_eq(bind_queue("sport", "demo", RAW), FAILURE_SUBSCRIPTIONS);
    world_queue(&n.w)->subscription_count -= LIMIT_QUEUE_SUBSCRIPTIONS - 1;
}
END_TEST

Suite *
suite_bindings(void)
{
    Suite *suite = suite_create("bindings");
    TCase *tc = tcase_create("bindings");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, a_queue_receives_several_topics_and_direct_sends_in_order);
    tcase_add_test(tc, a_rejected_binding_changes_nothing);
    tcase_add_test(tc, copies_share_a_body_but_have_their_own_form_id_and_delay);
    tcase_add_test(tc, each_copy_keeps_its_capped_priority_in_a_snapshot);
    tcase_add_test(tc, two_queues_of_one_topic_can_share_a_dead_letter_queue);
    tcase_add_test(tc, promotions_do_not_evict_the_reason_for_a_dead_letter);
    tcase_add_test(tc, a_new_leader_repeats_a_receive_from_a_dead_letter_queue);
    tcase_add_test(tc, the_log_lists_matching_filters_and_a_follower_compiles_none);
    tcase_add_test(tc, changing_a_subscription_keeps_its_id_and_position);
    tcase_add_test(tc, a_missing_queue_misses_messages_unless_there_is_a_fallback_queue);
    tcase_add_test(tc, a_fallback_queue_cannot_move_without_its_topic);
    tcase_add_test(tc, deleting_a_queue_keeps_only_the_subscriptions_that_outlive_it);
    tcase_add_loop_test(tc, unbinding_or_deleting_the_topic_leaves_the_queue_and_cancels_the_replay,
                        0, 2);
    tcase_add_test(tc, pause_and_replay_affect_only_their_own_subscription);
    tcase_add_test(tc, a_leader_rolls_back_uncommitted_changes_of_subscriptions);
    tcase_add_test(tc, a_subscription_counts_against_the_creators_max_queues);
    tcase_add_loop_test(tc, only_short_polls_of_unrelated_queues_contend_with_a_topic, 0, 2);
    tcase_add_test(tc, a_search_of_all_queues_skips_those_without_segments);
    tcase_add_test(tc, a_filter_counts_against_the_creators_stored_bytes);
    tcase_add_test(tc, the_subscriptions_of_one_queue_are_limited);
    suite_add_tcase(suite, tc);

    tc = tcase_create("little_memory");
    tcase_add_checked_fixture(tc, setup_paging, teardown);
    tcase_add_test(tc, a_bound_queue_pages_its_copies_out_and_a_replay_follows_them);
    tcase_add_test(tc, the_memory_of_all_subscriptions_is_bounded);
    suite_add_tcase(suite, tc);
    return suite;
}
