/* Tests how the broker divides the disk among topics and queues. The topic "news" is quiet, and
 * its subscription "demo" is paused. */
#include "broker/core/internal.h"
#include "broker/lifecycle/access_keys.h"
#include "broker/lifecycle/link_queues.h"
#include "broker/tenant/disk_space.h"
#include "broker/topic/archive_trim.h"
#include "broker/topic/spool.h"
#include "queue/tenant/access.h"
#include "rpc/error.h"
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/news.h"
#include "tests/unit/broker/support/tenant_helpers.h"

#include <stdio.h>

#define BODY_BYTES   10000
#define SPACE_BYTES  2000000 /* The space above the margin. */
#define MARGIN_BYTES 1000000

static struct news n;

static void
set_space(int64_t above_margin_bytes)
{
    for (enum store_kind kind = 0; kind < STORE_KINDS; kind++)
        broker_set_free_space(
            n.w.b, kind,
            (struct disk_space){MARGIN_BYTES + above_margin_bytes, .margin_bytes = MARGIN_BYTES});
    world_tick(&n.w, 1);
    world_commit(&n.w);
}

static void
set_paused(const char *name, bool is_paused)
{
    broker_set_paused(n.w.b, news_subscription(&n, name), is_paused);
}

static void
setup(void)
{
    news_begin(&n);
    set_paused("demo", true);
    news_publish_many(&n, 4);
    set_space(SPACE_BYTES);
}

static void
teardown(void)
{
    fixture_end(&n.w);
}

/* Creates a topic with segments of about a megabyte. If is_paused is set, the topic gets a
 * paused subscription. */
static void
create_topic(const char *name, bool is_paused)
{
    char subscription[32];
    struct subscription_spec spec = {.topic = slice_from_text(name)};
    world_spec(&spec.queue, name);
    spec.queue.settings[SETTING_ARCHIVE_MAX_BYTES] = 4 * SPACE_BYTES;
    ck_assert_uint_eq(broker_create_topic(n.w.b, &spec.queue), 0);
    if (!is_paused)
        return;
    (void)snprintf(subscription, sizeof subscription, "%s-paused", name);
    world_spec(&spec.queue, subscription);
    ck_assert_uint_eq(broker_create_subscription(n.w.b, &spec), 0);
    set_paused(subscription, true);
}

static unsigned
publish(const char *name)
{
    unsigned code = news_publish_to(&n, name, "", "", BODY_BYTES);
    world_tick(&n.w, 1);
    world_commit(&n.w);
    world_drain(&n.w);
    return code;
}

static uint64_t
archive_bytes(const char *name)
{
    return topic_archive_bytes(news_queue(&n, name)->topic);
}

/* Checks that the quiet topic accepts a message and has lost none. */
static void
assert_quiet_topic_works(void)
{
    const struct topic *t = news_queue(&n, "news")->topic;
    ck_assert_uint_eq(news_publish(&n, "", "", 100), 0);
    world_tick(&n.w, 1);
    ck_assert_uint_eq(topic_seek(t, 0).sequence, 1);
    ck_assert_uint_eq(t->end.sequence, 6);
}

static const struct {
    int topics;
    bool is_paused;
} FLOODS[] = {{1, false}, {1, true}, {10, false}, {10, true}};

/* The broker receives no report during the flood. */
START_TEST(a_flood_is_trimmed_or_rejected_before_the_disk_is_full)
{
    char names[10][16];
    unsigned rejected = 0;
    uint64_t total_bytes = 0;
    for (int i = 0; i < FLOODS[_i].topics; i++) {
        (void)snprintf(names[i], sizeof names[i], "flood%d", i);
        create_topic(names[i], FLOODS[_i].is_paused);
    }
    for (int i = 0; i < 2 * SPACE_BYTES / BODY_BYTES; i++)
        rejected += publish(names[i % FLOODS[_i].topics]) == FAILURE_NO_DISK_SPACE;
    for (int i = 0; i < FLOODS[_i].topics; i++)
        total_bytes += archive_bytes(names[i]);
    ck_assert_uint_lt(total_bytes, SPACE_BYTES);
    ck_assert_uint_gt(total_bytes, FLOODS[_i].is_paused ? SPACE_BYTES / 10 * 9 : SPACE_BYTES / 3);
    ck_assert_int_eq(rejected > 0, FLOODS[_i].is_paused);
    ck_assert_int_eq(broker_trimmed_bytes(n.w.b) == 0, FLOODS[_i].is_paused);
    assert_quiet_topic_works();
}
END_TEST

START_TEST(a_flooding_queue_is_rejected_and_displaces_only_a_large_archive)
{
    create_queue(&n.w, "flood");
    create_topic("large", false);
    while (archive_bytes("large") < SPACE_BYTES / 4 * 3)
        ck_assert_uint_eq(publish("large"), 0);
    unsigned code = 0;
    for (int i = 0; code == 0 && i < SPACE_BYTES / BODY_BYTES; i++) {
        code = publish("flood");
        n.w.b->disk.is_trim_due = true; /* The replica's reports do this. */
    }
    ck_assert_uint_eq(code, FAILURE_NO_DISK_SPACE);
    ck_assert_uint_gt(news_queue(&n, "flood")->counts.memory_bytes, SPACE_BYTES / 2);
    ck_assert_uint_lt(archive_bytes("large"), SPACE_BYTES / 2);
    assert_quiet_topic_works();
}
END_TEST

START_TEST(no_archive_is_trimmed_while_a_snapshot_waits)
{
    create_topic("large", false);
    while (archive_bytes("large") < SPACE_BYTES / 4 * 3)
        ck_assert_uint_eq(publish("large"), 0);
    broker_set_quiet(n.w.b, true);
    set_space(0);
    ck_assert_uint_eq(broker_trimmed_bytes(n.w.b), 0);
    broker_set_quiet(n.w.b, false);
    world_tick(&n.w, 1);
    ck_assert_uint_gt(broker_trimmed_bytes(n.w.b), 0);
}
END_TEST

START_TEST(a_small_topic_keeps_working_while_the_log_uses_the_margin)
{
    set_paused("demo", false);
    ck_assert_str_eq(news_consume(&n), "1 2 3 4");
    set_space(-MARGIN_BYTES / 2);
    assert_quiet_topic_works();
}
END_TEST

START_TEST(segments_are_trimmed_only_after_their_subscriptions_have_received_them)
{
    set_space(-MARGIN_BYTES);
    ck_assert_uint_eq(news_publish(&n, "", "", 100), FAILURE_NO_DISK_SPACE);
    ck_assert_uint_eq(broker_trimmed_bytes(n.w.b), 0);
    set_paused("demo", false);
    broker_set_disk_space(n.w.b, false);
    ck_assert_str_eq(news_consume(&n), "1 2 3 4");
    broker_set_disk_space(n.w.b, true);
    ck_assert_uint_eq(
        news_start(&n, (struct task_spec){.kind = TASK_REPLAY, .from_ms = WORLD_WALL_MS}), 0);
    set_space(-MARGIN_BYTES);
    ck_assert_str_eq(news_consume(&n), "r1 r2 r3 r4");
    set_space(-MARGIN_BYTES);
    ck_assert_uint_eq(archive_bytes("news"), 0);
    ck_assert_uint_eq(news_publish(&n, "", "", 100), 0);
}
END_TEST

static char
    revoked[96]; /* The queue of a paused JMS subscriber whose key may not read its topic. */

static void
create_revoked_topic(const char *name)
{
    uint64_t batch;
    struct record_access key = {.id = slice_from_text("READER"),
                                .secrets = {slice_from_text("secret")},
                                .rules = slice_from_text("other:consume")};
    create_topic(name, false);
    ck_assert_int_eq(broker_set_access(n.w.b, &key, &batch), ST_OK);
    (void)snprintf(revoked, sizeof revoked, DURABLE_PREFIX "app.%08x-0000-0000-0000-000000000000",
                   (unsigned)access_find(n.w.b->state, key.id)->fields.number);
    ck_assert_uint_eq(
        link_create(n.w.b, slice_from_text(revoked), 0, news_queue(&n, name), slice_of(NULL, 0)),
        0);
    ck_assert_uint_eq(topics_bind_as_owner(n.w.b, news_queue(&n, name), slice_from_text(revoked),
                                           &(struct subscription_options){.form = FORM_NATIVE}, 0),
                      0);
    set_paused(revoked, true);
}

START_TEST(a_revoked_subscription_misses_messages_instead_of_blocking_its_topic)
{
    bool has_quota = _i > 0;
    if (_i == 2) /* A turn examines only one topic, and "busy" is not the first. */
        n.w.b->work.limits[WORK_STORAGE].turn_steps = 3 * WORK_DECISION_STEPS;
    create_revoked_topic("busy");
    if (has_quota)
        news_set(&n, "busy", SETTING_ARCHIVE_MAX_BYTES, 0);
    tenant_set_key(&n.w, "WRITER", has_quota ? SPACE_BYTES / 2 : QUOTA_AUTO);
    for (int i = 0; i < 2 * SPACE_BYTES / BODY_BYTES; i++) {
        ck_assert_uint_eq(tenant_send(&n.w, "WRITER", "busy", BODY_BYTES, NULL), 0);
        n.w.b->disk.is_trim_due |= has_quota; /* The replica's reports do this. */
        world_tick(&n.w, 1);
        world_commit(&n.w);
        if (i < SPACE_BYTES / 4 / BODY_BYTES)
            ck_assert_uint_eq(broker_trimmed_bytes(n.w.b), 0);
    }
    uint64_t trimmed = topic_seek(news_queue(&n, "busy")->topic, 0).sequence - 1;
    ck_assert_uint_eq(news_subscription(&n, revoked)->fields.position.missed, trimmed);
    ck_assert_uint_gt(news_queue(&n, revoked)->notified.missed_ms, 0);
    set_paused(revoked, false);
    assert_quiet_topic_works();
    ck_assert_uint_eq(news_subscription(&n, revoked)->fields.position.missed, trimmed);
}
END_TEST

START_TEST(delivered_messages_are_trimmed_before_the_lag_of_a_revoked_subscription)
{
    create_revoked_topic("held");
    create_topic("history", false);
    while (archive_bytes("held") < SPACE_BYTES / 5 * 3)
        ck_assert_uint_eq(publish("held"), 0);
    for (int i = 0; i < SPACE_BYTES / 2 / BODY_BYTES; i++)
        ck_assert_uint_eq(publish("history"), 0);
    ck_assert_uint_gt(broker_trimmed_bytes(n.w.b), 0);
    ck_assert_uint_eq(topic_seek(news_queue(&n, "held")->topic, 0).sequence, 1);
}
END_TEST

START_TEST(a_small_revoked_lag_survives_a_backlog_of_its_publisher)
{
    create_revoked_topic("held");
    news_set(&n, "held", SETTING_ARCHIVE_MAX_BYTES, 0);
    create_queue(&n.w, "jobs");
    tenant_set_key(&n.w, "WRITER", 50 * BODY_BYTES);
    ck_assert_uint_eq(tenant_send(&n.w, "WRITER", "held", 100, NULL), 0);
    for (int i = 0; i < 40; i++)
        ck_assert_uint_eq(tenant_send(&n.w, "WRITER", "jobs", BODY_BYTES, NULL), 0);
    set_space(SPACE_BYTES);
    ck_assert_uint_gt(archive_bytes("held"), 0);
}
END_TEST

START_TEST(the_lag_of_a_jms_subscriber_is_trimmed_only_after_its_revocation)
{
    char name[96];
    uint64_t batch;
    struct record_access key = {.id = slice_from_text("READER"),
                                .secrets = {slice_from_text("secret")},
                                .rules = slice_from_text("other:consume")};
    create_topic("busy", false);
    tenant_set_key(&n.w, "READER", QUOTA_AUTO);
    (void)snprintf(name, sizeof name, DURABLE_PREFIX "app.%08x-0000-0000-0000-000000000000",
                   (unsigned)access_find(n.w.b->state, key.id)->fields.number);
    ck_assert_uint_eq(
        link_create(n.w.b, slice_from_text(name), 0, news_queue(&n, "busy"), slice_of(NULL, 0)), 0);
    ck_assert_uint_eq(topics_bind_as_owner(n.w.b, news_queue(&n, "busy"), slice_from_text(name),
                                           &(struct subscription_options){.form = FORM_NATIVE}, 0),
                      0);
    news_set(&n, name, SETTING_MAX_MESSAGES, 2);
    unsigned code = 0;
    for (int i = 0; code == 0 && i < SPACE_BYTES / BODY_BYTES; i++)
        code = publish("busy");
    ck_assert_uint_eq(code, FAILURE_NO_DISK_SPACE);
    ck_assert_uint_eq(news_subscription(&n, name)->fields.position.missed, 0);

    ck_assert_int_eq(broker_set_access(n.w.b, &key, &batch), ST_OK);
    set_space(SPACE_BYTES - (int64_t)archive_bytes("busy"));
    ck_assert_uint_eq(publish("busy"), 0);
    world_tick(&n.w, 5000);
    uint64_t trimmed = topic_seek(news_queue(&n, "busy")->topic, 0).sequence - 1;
    ck_assert_uint_eq(news_subscription(&n, name)->fields.position.missed,
                      trimmed - news_queue(&n, name)->counts.messages);
}
END_TEST

enum { TOPICS = 500 };
static char names[TOPICS][16]; /* The largest topic comes first. */

/* Each topic has one segment, whose size is unrelated to the order of creation. A spool belongs
 * to an abandoned subscriber. */
static void
fill_disk_with_topics(bool is_spool)
{
    const struct slice subscriber = slice_from_text(DURABLE_PREFIX "app.d");
    struct broker *b = n.w.b;
    set_space(100 * SPACE_BYTES);
    for (unsigned i = 0; i < TOPICS; i++) {
        unsigned rank = i * 7 % TOPICS;
        char *name = names[rank];
        (void)snprintf(name, sizeof names[0], "t%03u", rank);
        create_topic(name, false);
        if (is_spool && i == 0)
            ck_assert_uint_eq(
                link_create(b, subscriber, 0, news_queue(&n, name), slice_of(NULL, 0)), 0);
        if (is_spool) {
            news_set(&n, name, SETTING_ARCHIVE_MAX_BYTES, 0);
            ck_assert_uint_eq(
                topics_bind_as_owner(b, news_queue(&n, name), subscriber,
                                     &(struct subscription_options){.form = FORM_NATIVE}, 0),
                0);
            broker_set_paused(b, subscription_find(news_queue(&n, name), subscriber), true);
        }
        ck_assert_uint_eq(news_publish_to(&n, name, "", "", 1000 - rank), 0);
        world_commit(&n.w);
        world_drain(&n.w);
    }
    broker_set_free_space(b, STORE_ARCHIVE, (struct disk_space){-SPACE_BYTES, .margin_bytes = 1});
}

START_TEST(one_search_of_many_topics_trims_many_of_the_largest)
{
    struct broker *b = n.w.b;
    fill_disk_with_topics(_i == 1);
    /* The spools may keep a quarter of the disk, so they need no third turn. */
    for (unsigned turn = 1; turn <= (_i == 1 ? 2 : 3); turn++) {
        unsigned trimmed = 0;
        ck_assert(b->disk.is_trim_due);
        work_start(b, WORK_STORAGE, "archive-trim");
        archive_trim_step(b);
        world_commit(&n.w);
        while (trimmed < TOPICS && archive_bytes(names[trimmed]) == 0)
            trimmed++;
        ck_assert_uint_ge(trimmed, turn * TOPICS / 3);
        for (unsigned i = trimmed; i < TOPICS; i++)
            ck_assert_uint_gt(archive_bytes(names[i]), 0);
    }
}
END_TEST

/* The largest topic is deleted after the search has seen it. */
START_TEST(a_search_of_many_topics_takes_several_turns)
{
    struct broker *b = n.w.b;
    unsigned turns = 0;
    uint64_t batch;
    fill_disk_with_topics(_i == 1);
    b->work.limits[WORK_STORAGE].turn_steps = 40000;
    for (; broker_trimmed_bytes(b) == 0; turns++) {
        ck_assert(b->disk.is_trim_due && turns < 30);
        if (turns == (_i == 1 ? 3 : 10))
            ck_assert_int_eq(broker_delete_queue(b, slice_from_text("topics/t000"), &batch), ST_OK);
        work_start(b, WORK_STORAGE, "archive-trim");
        archive_trim_step(b);
        world_commit(&n.w);
    }
    ck_assert_uint_gt(turns, _i == 1 ? 3 : 10);
    ck_assert_uint_eq(archive_bytes(names[1]) + archive_bytes(names[2]), 0);
    for (unsigned i = 4; i < TOPICS; i++)
        ck_assert_uint_gt(archive_bytes(names[i]), 0);
}
END_TEST

/* Returns when the search has seen the largest topic, but not all others. */
static void
begin_spool_search(void)
{
    fill_disk_with_topics(true);
    n.w.b->work.limits[WORK_STORAGE].turn_steps = 40000;
    work_start(n.w.b, WORK_STORAGE, "archive-trim");
    ck_assert(spool_trim(n.w.b));
    ck_assert_uint_gt(n.w.b->disk.spools.found.size, 0);
    ck_assert_uint_ne(n.w.b->disk.spools.next, 0);
}

/* The topic is too small to be examined again at the end of the search. */
START_TEST(a_spool_that_is_deleted_during_the_search_is_skipped)
{
    struct broker *b = n.w.b;
    uint64_t batch;
    begin_spool_search();
    ck_assert_int_eq(broker_delete_queue(b, slice_from_text("topics/t000"), &batch), ST_OK);
    b->disk.spool_bytes += UINT64_C(1) << 40; /* This makes all topics count as small. */
    for (unsigned turns = 0; broker_trimmed_bytes(b) == 0; turns++) {
        work_start(b, WORK_STORAGE, "archive-trim");
        ck_assert(spool_trim(b) && turns < 30);
        world_commit(&n.w);
    }
    ck_assert_uint_eq(archive_bytes(names[1]), 0);
    ck_assert_uint_gt(archive_bytes(names[4]), 0);
}
END_TEST

START_TEST(a_spool_search_waits_at_a_topic_when_its_turn_is_over)
{
    struct broker *b = n.w.b;
    begin_spool_search();
    const struct trim_search before = b->disk.spools;
    work_start(b, WORK_STORAGE, "archive-trim");
    work_charge(b, b->work.limits[WORK_STORAGE].turn_steps);
    ck_assert(spool_trim(b));
    ck_assert_uint_eq(b->disk.spools.next, before.next);
    ck_assert_uint_eq(b->disk.spools.found.size, before.found.size);
    work_start(b, WORK_STORAGE, "archive-trim");
    ck_assert(spool_trim(b));
    ck_assert_uint_gt(b->disk.spools.found.size, before.found.size);
}
END_TEST

START_TEST(a_spool_search_ends_with_the_leadership)
{
    begin_spool_search();
    world_stop(&n.w);
    ck_assert_uint_eq(n.w.b->disk.spools.next, 0);
    world_lead(&n.w);
}
END_TEST

START_TEST(a_paused_search_ends_in_a_state_that_never_had_a_topic)
{
    fixture_end(&n.w);
    fixture_begin(&n.w);
    struct broker *b = n.w.b;
    /* The search has paused before a snapshot replaced the state. */
    (_i == 0 ? &b->disk.archives : &b->disk.spools)->next = 99;
    b->disk.is_trim_due = true;
    ck_assert(!b->state->has_had_topic);
    set_space(SPACE_BYTES);
    world_tick(&n.w, 1);
    world_commit(&n.w);
    ck_assert_uint_gt(broker_deadline(b), b->clock.mono_ms + 1);
}
END_TEST

Suite *
suite_disk_space(void)
{
    Suite *suite = suite_create("disk_space");
    TCase *tc = tcase_create("disk_space");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_loop_test(tc, a_flood_is_trimmed_or_rejected_before_the_disk_is_full, 0,
                        sizeof FLOODS / sizeof FLOODS[0]);
    tcase_add_test(tc, a_flooding_queue_is_rejected_and_displaces_only_a_large_archive);
    tcase_add_test(tc, no_archive_is_trimmed_while_a_snapshot_waits);
    tcase_add_test(tc, a_small_topic_keeps_working_while_the_log_uses_the_margin);
    tcase_add_test(tc, segments_are_trimmed_only_after_their_subscriptions_have_received_them);
    tcase_add_loop_test(tc, a_revoked_subscription_misses_messages_instead_of_blocking_its_topic, 0,
                        3);
    tcase_add_test(tc, delivered_messages_are_trimmed_before_the_lag_of_a_revoked_subscription);
    tcase_add_test(tc, a_small_revoked_lag_survives_a_backlog_of_its_publisher);
    tcase_add_test(tc, the_lag_of_a_jms_subscriber_is_trimmed_only_after_its_revocation);
    tcase_add_loop_test(tc, one_search_of_many_topics_trims_many_of_the_largest, 0, 2);
    tcase_add_loop_test(tc, a_search_of_many_topics_takes_several_turns, 0, 2);
    tcase_add_test(tc, a_spool_that_is_deleted_during_the_search_is_skipped);
    tcase_add_test(tc, a_spool_search_waits_at_a_topic_when_its_turn_is_over);
    tcase_add_test(tc, a_spool_search_ends_with_the_leadership);
    tcase_add_loop_test(tc, a_paused_search_ends_in_a_state_that_never_had_a_topic, 0, 2);
    suite_add_tcase(suite, tc);
    return suite;
}
