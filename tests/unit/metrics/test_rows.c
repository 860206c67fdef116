/* Tests invariants M1 to M3 of node/metrics_rows.h, with the conditions of the alert rules.
 * tests/e2e/admin/metrics.test.mjs checks that this file names every rule that selects rows. */
#include "suites.h"
#include "tests/unit/broker/support/api_helpers.h"

#include "broker/core/internal.h"
#include "broker/lifecycle/topics.h"
#include "node/metrics_rows.h"
#include "queue/backlog/backlog.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"

#include <stdio.h>
#include <string.h>

#define QUEUES 2200

static struct world w;
static struct monitor monitor;
static struct metrics_rows *rows;
static struct metrics *m;
static struct queue *queues[QUEUES]; /* In name order, and before "demo". */

static void
changed_cb(void *ctx, const struct queue *q, enum queue_change change)
{
    metrics_rows_queue_changed(ctx, q, change);
}

static void
setup(void)
{
    fixture_begin(&w);
    monitor_init(&monitor);
    w.state->queue_ctx = rows = metrics_rows_new();
    w.state->queue_cb = changed_cb;
    for (int i = 0; i < QUEUES; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "a%04d", i);
        create_queue(&w, name);
        queues[i] = state_queue_by_name(w.state, slice_from_text(name));
    }
}

static void
teardown(void)
{
    fixture_end(&w);
    monitor_clear(&monitor);
    metrics_rows_free(rows);
    metrics_free(m);
    m = NULL;
}

/* Runs one turn of a collection ten minutes from now, and returns true if it has set m. */
static bool
step(const char *prefix)
{
    metrics_free(m);
    work_start(w.b, WORK_MONITOR, "test");
    m = metrics_rows_step(rows,
                          &(struct metrics_source){w.state, w.b, &monitor,
                                                   broker_cluster_time_ms(w.b) + 10 * MINUTE_MS,
                                                   slice_from_text(prefix)});
    work_stop(w.b);
    return m != NULL;
}

static void
scrape(void)
{
    while (!step(""))
        continue;
    ck_assert_uint_le(m->queue_count, METRICS_QUEUES + 2);
}

static const struct metrics_queue *
row(const char *name)
{
    for (uint32_t i = 0; i < m->queue_count; i++)
        if (strcmp(m->queues[i].name, name) == 0)
            return &m->queues[i];
    return NULL;
}

static void
delete_queue(const struct queue *q)
{
    uint64_t batch;
    ck_assert_int_eq(broker_delete_queue(w.b, slice_from_text(q->name), &batch), ST_OK);
    world_commit(&w);
}

static struct monitored_queue *
make_critical(const struct queue *q)
{
    struct monitored_queue *sq = (void *)(uintptr_t)monitor_find(&monitor, q);
    sq->problems.worst = SEVERITY_CRITICAL;
    return sq;
}

START_TEST(every_alert_condition_is_visible_although_all_queues_have_problems)
{
    struct queue *demo = world_queue(&w);
    struct backlog_segment lost = {
        .stream.kind = BACKLOG_DEAD, .left.messages = 7, .leader.is_unreadable = true};
    set_setting(&w, SETTING_MAX_MESSAGES, API_ENTRIES);
    send_many(&w, API_ENTRIES);
    do {
        work_start(w.b, WORK_MONITOR, "test");
        monitor_queues(&monitor, w.state, w.b, broker_cluster_time_ms(w.b));
    } while (monitor.is_scanning);
    for (int i = 0; i < QUEUES; i++)
        queues[i]->counts.messages = 1000; /* The collection only reads the counter. */
    scrape();
    ck_assert_ptr_nonnull(row("demo")); /* A problem outranks size. */
    for (int i = 0; i < QUEUES; i++)
        make_critical(queues[i]);
    make_critical(demo)->problems.severity[PROBLEM_FAILING] = SEVERITY_CRITICAL;
    make_critical(demo)->sample.failure_cause = DELIVERY_NO_FAILURE + 1;
    demo->totals.dead_for[DEAD_NACK] = demo->totals.tasks_failed = demo->totals.rejected[0] = 1;
    leader_queue_use(demo)->pager.has_had_unreadable = true;
    tree_insert(&demo->segments, &lost.in_segments);
    scrape();
    tree_remove(&demo->segments, &lost.in_segments);
    for (int i = 0; i < QUEUES; i++)
        queues[i]->counts.messages = 0;

    const struct metrics_queue *other = row(METRICS_OTHER);
    ck_assert_ptr_null(row("demo"));
    ck_assert_uint_eq(other->waiting, (QUEUES - METRICS_QUEUES) * 1000 + API_ENTRIES);
    ck_assert_msg(other->unreadable_messages == 7, "HoldfastBacklogUnreadable");
    ck_assert_msg(other->failing != DELIVERY_NO_FAILURE, "HoldfastDeliveriesFailing");
    ck_assert_msg(other->totals.dead_for[DEAD_NACK] == 1, "HoldfastDeadLetters");
    ck_assert_msg(other->backlog_age_ms == 10 * MINUTE_MS, "HoldfastBacklogOld");
    ck_assert_msg(other->waiting == other->max_messages, "HoldfastQueueNearlyFull");
    ck_assert_msg(other->totals.rejected[0] == 1, "HoldfastPublishesRejected");
    ck_assert_msg(other->totals.tasks_failed == 1, "HoldfastTaskFailed");
}
END_TEST

START_TEST(a_queue_at_its_delivery_rate_neither_raises_nor_hides_the_alert_of_the_others)
{
    uint64_t rate;
    ck_assert_int_eq(setting_parse(SETTING_DELIVERY_RATE, slice_from_text("1/h"), &rate), ST_OK);
    set_setting(&w, SETTING_DELIVERY_RATE, rate);
    send_many(&w, API_ENTRIES);
    subscribe(&w, 7);
    scrape();
    ck_assert_uint_eq(row("demo")->rate_limited, 1);
    for (int i = 0; i < QUEUES; i++) {
        queues[i]->counts.messages = 1000;
        queues[i]->is_paused = true;
    }
    scrape();
    for (int i = 0; i < QUEUES; i++) {
        queues[i]->counts.messages = 0;
        queues[i]->is_paused = false;
    }
    ck_assert_ptr_null(row("demo"));
    ck_assert_uint_eq(row(METRICS_OTHER)->rate_limited, 0);
    ck_assert_uint_eq(row(METRICS_OTHER)->backlog_age_ms, 0);
}
END_TEST

START_TEST(each_increase_is_counted_once_while_rows_change)
{
    scrape();
    queues[5]->totals.tasks_failed = 1;
    scrape(); /* Prometheus sees no increase in the first sample of a row. */
    ck_assert_uint_eq(row("a0005")->totals.tasks_failed, 1);
    ck_assert_uint_eq(row(METRICS_OTHER)->totals.tasks_failed, 1);
    queues[5]->totals.tasks_failed = 3;
    ck_assert(step("a001"));
    ck_assert_uint_eq(m->queue_count, 10);
    scrape();
    ck_assert_uint_eq(row(METRICS_OTHER)->totals.tasks_failed, 1);

    queues[QUEUES - 1]->totals.tasks_failed = 10;
    ck_assert(!step(""));
    delete_queue(queues[5]);
    delete_queue(queues[QUEUES - 1]);
    for (int i = 0; i < 2; i++) {
        scrape();
        ck_assert_uint_eq(row(METRICS_OTHER)->totals.tasks_failed, 11);
    }
}
END_TEST

static struct queue *
create_topic(void)
{
    struct queue_spec spec;
    world_spec(&spec, "news");
    ck_assert_uint_eq(broker_create_topic(w.b, &spec), 0);
    world_commit(&w);
    return state_topic_by_name(w.state, spec.name);
}

START_TEST(the_first_rejection_of_the_only_topic_is_counted)
{
    struct queue *topic = create_topic();
    for (int i = 0; i < QUEUES; i++)
        queues[i]->totals.received = 1000;
    scrape();
    ck_assert_ptr_null(row(topic->name));
    topic->totals.rejected[0] = topic->totals.unroutable = 1;
    scrape();
    ck_assert_ptr_nonnull(row(topic->name));
    const struct metrics_queue *other = row(TOPIC_NAME_PREFIX METRICS_OTHER);
    ck_assert(other != NULL && other->totals.rejected[0] == 1);
    ck_assert_msg(other->totals.unroutable == 1, "HoldfastMessagesUnroutable");
}
END_TEST

START_TEST(a_subscription_has_one_row_if_its_queue_is_deleted_during_a_scrape)
{
    ck_assert_uint_eq(broker_bind(w.b, create_topic(), slice_from_text(queues[0]->name),
                                  &(struct subscription_options){.outlives_queue = true}, 0),
                      0);
    world_commit(&w);
    ck_assert(step("a000"));
    ck_assert_uint_eq(m->subscription_count, 1);
    ck_assert(!step(""));
    delete_queue(queues[0]);
    scrape();
    ck_assert_uint_eq(m->subscription_count, 1);
}
END_TEST

START_TEST(subscriptions_and_quotas_are_bounded_and_keep_their_alerts)
{
    struct subscription *sub = NULL;
    struct queue *last = queues[QUEUES - 1];
    for (int i = 0; i < QUEUES; i++) {
        struct queue_spec spec;
        char name[16];
        world_spec(&spec, i % 2 == 0 ? "even" : "odd");
        if (i < 2)
            ck_assert_uint_eq(broker_create_topic(w.b, &spec), 0);
        (void)snprintf(name, sizeof name, "%s%d", queues[i] == last ? "a" : "missing", i);
        ck_assert_uint_eq(broker_bind(w.b, state_topic_by_name(w.state, spec.name),
                                      slice_from_text(name),
                                      &(struct subscription_options){.outlives_queue = true}, 0),
                          0);
        world_commit(&w);
        sub = subscription_first_of(w.state, slice_from_text(name));
        for (enum quota_id id = 0; id < 2; id++)
            tenant_edit_rejections(queues[i]->tenant)->rejected[id] =
                tenant_edit_rejections(queues[i]->tenant)->logged[id] = 1;
    }
    (void)quota_reject(last->tenant, QUOTA_QUEUES, 1);
    const struct subscription_position position = sub->fields.position;
    last->counts.dead = 1;
    sub->fields.position.is_behind = true;
    sub->fields.position.cursor.sequence = sub->topic->topic->end.sequence - 1;
    scrape();
    last->counts.dead = 0;
    sub->fields.position = position;

    ck_assert_uint_eq(m->subscription_count, METRICS_SUBSCRIPTIONS + 1);
    const struct metrics_subscription *other = &m->subscriptions[METRICS_SUBSCRIPTIONS];
    ck_assert_msg(other->dead == 1, "HoldfastSubscriptionDeadLetters");
    ck_assert_msg(other->lag == 1, "HoldfastSubscriptionBehind");
    ck_assert_msg(other->queue_missing == 1, "HoldfastSubscriptionQueueMissing");
    size_t found = 0;
    ck_assert_uint_eq(m->quota_count, METRICS_QUOTAS);
    for (size_t i = 0; i < m->quota_count; i++)
        found += m->quotas[i].quota == QUOTA_QUEUES;
    ck_assert_msg(found == 1, "HoldfastQuotaExceeded");
}
END_TEST

START_TEST(a_collection_pauses_among_the_subscriptions_of_a_topic)
{
    struct queue_spec spec;
    unsigned turns = 1;
    world_spec(&spec, "news");
    ck_assert_uint_eq(broker_create_topic(w.b, &spec), 0);
    for (int i = 0; i < 100; i++)
        ck_assert_uint_eq(broker_bind(w.b, state_topic_by_name(w.state, spec.name),
                                      slice_from_text(queues[i]->name),
                                      &(struct subscription_options){0}, 0),
                          0);
    world_commit(&w);
    w.b->work.limits[WORK_MONITOR].turn_steps = 10 * WORK_CHANGE_STEPS;
    while (!step("topics/"))
        turns++;
    ck_assert_uint_ge(turns, 10);
    ck_assert_uint_eq(m->subscription_count, 100);
}
END_TEST

Suite *
suite_rows(void)
{
    Suite *suite = suite_create("rows");
    TCase *tc = tcase_create("rows");
    tcase_set_timeout(tc, 60);
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, every_alert_condition_is_visible_although_all_queues_have_problems);
    tcase_add_test(tc,
                   a_queue_at_its_delivery_rate_neither_raises_nor_hides_the_alert_of_the_others);
    tcase_add_test(tc, each_increase_is_counted_once_while_rows_change);
    tcase_add_test(tc, the_first_rejection_of_the_only_topic_is_counted);
    tcase_add_test(tc, a_subscription_has_one_row_if_its_queue_is_deleted_during_a_scrape);
    tcase_add_test(tc, subscriptions_and_quotas_are_bounded_and_keep_their_alerts);
    tcase_add_test(tc, a_collection_pauses_among_the_subscriptions_of_a_topic);
    suite_add_tcase(suite, tc);
    return suite;
}
