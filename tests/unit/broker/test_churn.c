/* Tests the bounds on what grows with time or churn (docs/internals/bounds.md). */
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/news.h"
#include "tests/unit/broker/support/tenant_helpers.h"

#include "broker/core/internal.h"
#include "broker/delivery/settle.h"
#include "broker/lifecycle/link_queues.h"
#include "broker/operator/metadata.h"
#include "broker/tenant/change_rate.h"
#include "broker/topic/archive_trim.h"
#include "broker/topic/backfill.h"
#include "queue/index.h"
#include "queue/message/waiting.h"

#include <stdio.h>
#include <string.h>

#define VALUE_BYTES 4000
#define DISK_BYTES  (16 << 20)
#define DURABLE     DURABLE_PREFIX "app.d"

static struct news n;

static void
setup(void)
{
    news_begin(&n);
}

static void
teardown(void)
{
    fixture_end(&n.w);
}

/* Makes a change of about VALUE_BYTES to a subscription or a policy, and returns the result
 * code. */
static unsigned
change_as(const char *key, bool is_subscription)
{
    static uint8_t text[VALUE_BYTES];
    struct slice value =
        slice_of(memset(text, text[0] == 'a' ? 'b' : 'a', sizeof text), sizeof text);
    struct bytes changes = {0};
    struct bytes map = {0};
    tenant_act_as(&n.w, key);
    if (is_subscription)
        return broker_set_subscription(n.w.b, news_subscription(&n, "demo"),
                                       &(struct subscription_options){.notes = value});
    metadata_put_change(&changes, METADATA_SET, METADATA_ATTRIBUTE,
                        slice_from_text(METADATA_POLICY), value);
    unsigned code = broker_metadata_prepare(n.w.b, news_queue(&n, "demo"),
                                            slice_of(changes.data, changes.size), &map);
    bytes_fini(&changes);
    bytes_fini(&map);
    return code;
}

START_TEST(a_flood_of_changes_throttles_only_its_tenant)
{
    const unsigned burst = CHANGE_BURST_BYTES / (VALUE_BYTES + CHANGE_FIXED_BYTES);
    unsigned count = 0;
    tenant_set_key(&n.w, "flood", QUOTA_AUTO);
    tenant_set_key(&n.w, "quiet", QUOTA_AUTO);
    while (change_as("flood", _i) == 0)
        ck_assert_uint_le(++count, burst);
    ck_assert_uint_gt(count, burst * 99 / 100);
    ck_assert_uint_eq(change_as("flood", _i), FAILURE_CHANGE_RATE);
    ck_assert_uint_eq(change_as("quiet", _i), 0);
    ck_assert_uint_eq(change_as(NULL, _i), 0);
    world_commit(&n.w);
    world_tick(&n.w, 5);
    ck_assert_uint_eq(change_as("flood", _i), 0);
}
END_TEST

/* Leaves "news" without an archive, and with only a JMS subscriber that holds two messages. */
static void
subscribe_without_archive(void)
{
    struct slice name = slice_from_text(DURABLE);
    broker_unbind(n.w.b, news_subscription(&n, "demo"));
    news_set(&n, "news", SETTING_ARCHIVE_MAX_BYTES, 0);
    ck_assert_uint_eq(link_create(n.w.b, name, 0, news_queue(&n, "news"), slice_of(NULL, 0)), 0);
    ck_assert_uint_eq(topics_bind_as_owner(n.w.b, news_queue(&n, "news"), name,
                                           &(struct subscription_options){.form = FORM_NATIVE}, 0),
                      0);
    news_set(&n, DURABLE, SETTING_MAX_MESSAGES, 2);
}

static uint64_t
archive_bytes(void)
{
    return topic_archive_bytes(news_queue(&n, "news")->topic);
}

START_TEST(a_full_subscriber_catches_up_from_the_spool)
{
    subscribe_without_archive();
    for (uint64_t held = 0; held < 30; held += 10) {
        news_set(&n, DURABLE, SETTING_MAX_MESSAGES, held + 2);
        news_publish_many(&n, 2);
        ck_assert_uint_eq(archive_bytes(), 0);
        news_publish_many(&n, 4);
        (void)news_check_snapshot(&n);
        world_fail_over(&n.w);
        news_advance(&n, 250);
        news_publish_many(&n, 4);
        news_set(&n, DURABLE, SETTING_MAX_MESSAGES, 100);
        news_advance(&n, 250);
        ck_assert_uint_eq(news_queue(&n, DURABLE)->counts.messages, held + 10);
        ck_assert_uint_eq(news_subscription(&n, DURABLE)->fields.position.missed, 0);
        ck_assert_uint_eq(archive_bytes(), 0);
    }
}
END_TEST

START_TEST(pausing_a_subscriber_keeps_its_spool)
{
    subscribe_without_archive();
    news_publish_many(&n, 6);
    broker_set_paused(n.w.b, news_subscription(&n, DURABLE), true);
    news_publish_many(&n, 1);
    news_set(&n, DURABLE, SETTING_MAX_MESSAGES, 100);
    broker_set_paused(n.w.b, news_subscription(&n, DURABLE), false);
    news_advance(&n, 250);
    ck_assert_uint_eq(news_queue(&n, DURABLE)->counts.messages, 7);
}
END_TEST

START_TEST(a_stalled_subscriber_never_blocks_its_topic_and_its_loss_is_counted)
{
    const unsigned count = 2 * DISK_BYTES / 60000;
    subscribe_without_archive();
    news_set(&n, DURABLE, SETTING_MAX_MESSAGES, count);
    for (enum store_kind kind = 0; kind < STORE_KINDS; kind++)
        broker_set_free_space(n.w.b, kind,
                              (struct disk_space){DISK_BYTES, .margin_bytes = DISK_BYTES / 3});
    for (unsigned i = 0; i < count; i++) {
        ck_assert_uint_eq(news_publish(&n, "", "", 60000), 0);
        news_advance(&n, 1);
        ck_assert_uint_le(archive_bytes(), DISK_BYTES / 4);
    }
    broker_set_free_space(n.w.b, STORE_BACKLOG, (struct disk_space){0});
    news_advance(&n, 100);
    uint64_t held = news_queue(&n, DURABLE)->counts.messages;
    ck_assert_uint_gt(held, count / 10);
    ck_assert_uint_eq(news_subscription(&n, DURABLE)->fields.position.missed, count - held);
}
END_TEST

/* The subscriber counts as reading because of an ack, or because a new leader cannot know. */
START_TEST(a_slow_subscriber_loses_nothing_until_it_stops)
{
    subscribe_without_archive();
    news_publish_many(&n, 1);
    struct queue *q = news_queue(&n, DURABLE);
    if (_i == 0) {
        (void)settle_message(n.w.b, leader_queue_use(q), waiting_first(q));
    } else {
        world_fail_over(&n.w);
    }
    for (enum store_kind kind = 0; kind < STORE_KINDS; kind++)
        broker_set_free_space(n.w.b, kind,
                              (struct disk_space){DISK_BYTES, .margin_bytes = DISK_BYTES / 3});
    while (news_publish(&n, "", "", 60000) == 0) {
        news_advance(&n, 1);
        ck_assert_uint_eq(broker_trimmed_bytes(n.w.b), 0);
    }
    ck_assert_uint_gt(archive_bytes(), DISK_BYTES / 2);
    world_tick(&n.w, 60000);
    broker_set_free_space(
        n.w.b, STORE_ARCHIVE,
        (struct disk_space){DISK_BYTES - (int64_t)archive_bytes(), .margin_bytes = DISK_BYTES / 3});
    news_advance(&n, 20);
    ck_assert_uint_le(archive_bytes(), DISK_BYTES / 4);
    ck_assert_uint_eq(news_publish(&n, "", "", 60000), 0);
}
END_TEST

START_TEST(the_spool_of_a_paused_subscription_is_not_trimmed_for_space)
{
    news_set(&n, "news", SETTING_ARCHIVE_MAX_BYTES, 0);
    broker_set_paused(n.w.b, news_subscription(&n, "demo"), true);
    broker_set_free_space(n.w.b, STORE_ARCHIVE,
                          (struct disk_space){DISK_BYTES, .margin_bytes = DISK_BYTES / 3});
    for (unsigned i = 0; i < DISK_BYTES / 60000 && news_publish(&n, "", "", 60000) == 0; i++)
        news_advance(&n, 1);
    ck_assert_uint_eq(news_publish(&n, "", "", 60000), FAILURE_NO_DISK_SPACE);
    ck_assert_uint_eq(broker_trimmed_bytes(n.w.b), 0);
}
END_TEST

/* The queue holds messages that its consumer cannot take. If they fill it, it cannot catch up. */
START_TEST(a_waiting_subscriber_is_trimmed_only_if_it_is_full)
{
    bool is_full = _i == 1;
    subscribe_without_archive();
    for (unsigned i = 0; i < DISK_BYTES / 2 / 60000; i++) {
        ck_assert_uint_eq(news_publish(&n, "", "", 60000), 0);
        news_advance(&n, 1);
    }
    struct queue *q = news_queue(&n, DURABLE);
    struct leader_queue *lq = leader_queue_use(q);
    ck_assert_uint_eq(q->counts.messages, 2);
    news_set(&n, DURABLE, SETTING_MAX_MESSAGES, is_full ? 2 : 100);
    broker_set_free_space(n.w.b, STORE_ARCHIVE,
                          (struct disk_space){DISK_BYTES / 2, .margin_bytes = DISK_BYTES / 3});
    lq->dispatch.ready_selective++;
    archive_trim_step(n.w.b);
    lq->dispatch.ready_selective--;
    ck_assert_int_eq(broker_trimmed_bytes(n.w.b) > 0, is_full);
}
END_TEST

/* Presettled deliveries that are still being sent use up the capacity of the empty queue. */
START_TEST(a_waiting_subscriber_with_an_empty_queue_is_not_trimmed)
{
    subscribe_without_archive();
    broker_set_paused(n.w.b, news_subscription(&n, DURABLE), true);
    for (unsigned i = 0; i < DISK_BYTES / 2 / 60000; i++) {
        ck_assert_uint_eq(news_publish(&n, "", "", 60000), 0);
        news_advance(&n, 1);
    }
    broker_set_paused(n.w.b, news_subscription(&n, DURABLE), false);
    struct leader_queue *lq = leader_queue_use(news_queue(&n, DURABLE));
    broker_set_free_space(n.w.b, STORE_ARCHIVE,
                          (struct disk_space){DISK_BYTES / 2, .margin_bytes = DISK_BYTES / 3});
    lq->dispatch.ready_selective++;
    lq->clients.presettled_bytes = memory_queue_max_bytes(n.w.b, lq->queue);
    ck_assert(!subscription_may_catch_up(n.w.b, news_subscription(&n, DURABLE)));
    archive_trim_step(n.w.b);
    ck_assert_uint_eq(broker_trimmed_bytes(n.w.b), 0);
    lq->clients.presettled_bytes = 0;
    lq->dispatch.ready_selective--;
    archive_trim_step(n.w.b);
    ck_assert_uint_gt(broker_trimmed_bytes(n.w.b), 0);
}
END_TEST

static const char *
flood_topic(unsigned index)
{
    static char name[16];
    snprintf(name, sizeof name, "flood%u", index);
    return name;
}

/* Creates a topic without an archive, with a JMS subscriber that never reads. */
static void
abandon_subscriber(const char *topic)
{
    char name[64];
    snprintf(name, sizeof name, DURABLE_PREFIX "app.%s", topic);
    ck_assert_uint_eq(news_create_named_topic(&n, topic), 0);
    news_set(&n, topic, SETTING_ARCHIVE_MAX_BYTES, 0);
    ck_assert_uint_eq(
        link_create(n.w.b, slice_from_text(name), 0, news_queue(&n, topic), slice_of(NULL, 0)), 0);
    ck_assert_uint_eq(topics_bind_as_owner(n.w.b, news_queue(&n, topic), slice_from_text(name),
                                           &(struct subscription_options){.form = FORM_NATIVE}, 0),
                      0);
}

/* The spool of "news" is the largest of all, but its owner has less than the other owner. */
START_TEST(abandoned_subscribers_of_many_topics_share_one_limit)
{
    const unsigned topics = 32;
    subscribe_without_archive();
    tenant_set_key(&n.w, "flood", QUOTA_AUTO);
    tenant_act_as(&n.w, "flood");
    for (unsigned i = 0; i < topics; i++)
        abandon_subscriber(flood_topic(i));
    tenant_act_as(&n.w, NULL);
    for (enum store_kind kind = 0; kind < STORE_KINDS; kind++)
        broker_set_free_space(n.w.b, kind,
                              (struct disk_space){DISK_BYTES, .margin_bytes = DISK_BYTES / 3});
    for (unsigned i = 0; i < 20; i++)
        ck_assert_uint_eq(news_publish(&n, "", "", 60000), 0);
    uint64_t kept_bytes = archive_bytes();
    ck_assert_uint_gt(kept_bytes, DISK_BYTES / 16);
    for (unsigned round = 0; round < 16; round++) {
        for (unsigned i = 0; i < topics; i++)
            ck_assert_uint_eq(news_publish_to(&n, flood_topic(i), "", "", 60000), 0);
        news_advance(&n, 3);
        ck_assert_uint_le(n.w.b->state->accounts.sum.bytes[ACCOUNT_ARCHIVE], DISK_BYTES / 4);
    }
    ck_assert_uint_eq(archive_bytes(), kept_bytes);
    ck_assert_uint_gt(broker_trimmed_bytes(n.w.b), DISK_BYTES);
}
END_TEST

/* The smaller spool is no longer needed, but the periodic sweep has not yet deleted it. */
START_TEST(an_unneeded_spool_is_dropped_before_an_unread_one)
{
    subscribe_without_archive();
    abandon_subscriber("other");
    for (enum store_kind kind = 0; kind < STORE_KINDS; kind++)
        broker_set_free_space(n.w.b, kind,
                              (struct disk_space){DISK_BYTES, .margin_bytes = DISK_BYTES / 3});
    for (unsigned i = 0; i < 30; i++) {
        ck_assert_uint_eq(news_publish_to(&n, "other", "", "", 60000), 0);
        news_advance(&n, 1);
    }
    broker_unbind(n.w.b, news_subscription(&n, DURABLE_PREFIX "app.other"));
    for (unsigned i = 0; i < 60; i++) {
        ck_assert_uint_eq(news_publish(&n, "", "", 60000), 0);
        world_commit(&n.w);
        world_tick(&n.w, 1);
    }
    ck_assert_uint_gt(archive_bytes(), 58 * 60000);
    ck_assert_uint_eq(topic_archive_bytes(news_queue(&n, "other")->topic), 0);
    ck_assert_uint_eq(broker_trimmed_bytes(n.w.b), 0);
}
END_TEST

START_TEST(an_archive_manifest_counts_as_memory_and_shrinks)
{
    broker_unbind(n.w.b, news_subscription(&n, "demo"));
    news_advance(&n, 1);
    uint64_t before = memory_used_bytes(n.w.b);
    for (int hour = 0; hour < 100; hour++) {
        news_publish_many(&n, 1);
        world_tick(&n.w, HOUR_MS);
    }
    (void)news_check_snapshot(&n);
    ck_assert_uint_eq(memory_used_bytes(n.w.b) - before, 100 * ARCHIVE_SEGMENT_COST_BYTES);
    world_tick(&n.w, 8 * DAY_MS);
    news_advance(&n, 10);
    ck_assert_uint_eq(memory_used_bytes(n.w.b), before);
    ck_assert_uint_le(news_queue(&n, "news")->topic->capacity, 4);
}
END_TEST

START_TEST(a_topic_frees_the_slots_of_deleted_subscriptions)
{
    const struct queue *q = news_queue(&n, "news");
    for (int i = 0; i < 200; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "q%d", i);
        ck_assert_uint_eq(
            topics_bind_as_owner(n.w.b, q, slice_from_text(name),
                                 &(struct subscription_options){.outlives_queue = true}, 0),
            0);
    }
    while (q->topic->subscription_count > 0)
        broker_unbind(n.w.b, q->topic->readers[0]);
    ck_assert_uint_le(q->topic->reader_capacity, 8);
}
END_TEST

START_TEST(a_delivery_count_does_not_wrap_around)
{
    news_set(&n, "demo", SETTING_MAX_DELIVERIES, 0);
    struct uuid id = send_text(&n.w, "a", 0);
    struct queue *q = world_queue(&n.w);
    queue_message(q, &id)->deliveries = UINT32_MAX;
    queue_message(state_queue(n.w.other, q->number), &id)->deliveries = UINT32_MAX;
    ck_assert_uint_gt(receive(&n.w).lease, 0);
    ck_assert_uint_eq(queue_message(q, &id)->deliveries, UINT32_MAX);
}
END_TEST

/* The number 0 would mean that the message was never leased. */
START_TEST(invalidating_the_last_lease_number_wraps_to_1)
{
    struct message_position position = {.delivery.lease = UINT32_MAX};
    position_invalidate_handle(&position);
    ck_assert_uint_eq(position.delivery.lease, 1);
}
END_TEST

Suite *
suite_churn(void)
{
    Suite *suite = suite_create("churn");
    TCase *tc = tcase_create("churn");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_loop_test(tc, a_flood_of_changes_throttles_only_its_tenant, 0, 2);
    tcase_add_test(tc, a_full_subscriber_catches_up_from_the_spool);
    tcase_add_test(tc, a_stalled_subscriber_never_blocks_its_topic_and_its_loss_is_counted);
    tcase_add_test(tc, the_spool_of_a_paused_subscription_is_not_trimmed_for_space);
    tcase_add_test(tc, abandoned_subscribers_of_many_topics_share_one_limit);
    tcase_add_test(tc, an_unneeded_spool_is_dropped_before_an_unread_one);
    tcase_add_loop_test(tc, a_slow_subscriber_loses_nothing_until_it_stops, 0, 2);
    tcase_add_test(tc, a_waiting_subscriber_with_an_empty_queue_is_not_trimmed);
    tcase_add_loop_test(tc, a_waiting_subscriber_is_trimmed_only_if_it_is_full, 0, 2);
    tcase_add_test(tc, pausing_a_subscriber_keeps_its_spool);
    tcase_add_test(tc, an_archive_manifest_counts_as_memory_and_shrinks);
    tcase_add_test(tc, a_topic_frees_the_slots_of_deleted_subscriptions);
    tcase_add_test(tc, a_delivery_count_does_not_wrap_around);
    tcase_add_test(tc, invalidating_the_last_lease_number_wraps_to_1);
    suite_add_tcase(suite, tc);
    return suite;
}
