/* Tests when holdfastctl notify sends a message, with the default grace period and a simulated clock. */
#include "ctl/cli/answer.h"
#include "ctl/commands/notify/notice_text.h"
#include "ctl/commands/notify/notify_config.h"

#include "suites.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define POLL_SECS  5
#define GRACE_SECS 120

#define REPLY(problems)    "{\"leader\":1,\"problems\":[" problems "]}"
#define CRITICAL(kind, of) "{\"kind\":\"" kind "\",\"severity\":\"critical\"," of "}"
#define HEALTHY            REPLY("")
#define NODE_DOWN(id)      REPLY(CRITICAL("node-down", "\"node\":" #id))
#define FAILING            CRITICAL("deliveries-failing", "\"queue\":\"a\"")
#define UNREACHABLE        "{\"problems\":[" CRITICAL("unreachable", "\"text\":\"\"") "]}"
#define NO_CONSUMER(more)                                                                          \
    "{\"kind\":\"no-consumer\",\"severity\":\"warn\",\"queue\":\"jobs\"" more "}"

static struct notices s;
static uint64_t now_ms;
static bool can_send;
static char sent[8192]; /* The subject and body of the last message. */

static void
setup(void)
{
    notices_init(&s, ~(unsigned)NOTIFY_WARNINGS, 1000 * GRACE_SECS);
    now_ms = 1000;
    can_send = true;
}

static void
teardown(void)
{
    notices_fini(&s);
}

/* Polls a cluster that always gives the same reply, and returns the number of messages. */
static unsigned
run(const char *reply, unsigned secs)
{
    struct json_object o;
    unsigned count = 0;
    json_object_init(&o);
    ck_assert(reply_parse(slice_from_text(reply), &o));
    for (unsigned i = 0; i < secs / POLL_SECS; i++, now_ms += 1000 * POLL_SECS) {
        struct notice_text t;
        notices_observe(&s, &o, now_ms, now_ms);
        if (!can_send || !notices_are_due(&s, now_ms))
            continue;
        notice_text_init(&t, &s, "", "");
        (void)snprintf(sent, sizeof sent, "%.*s\n%.*s",
                       SLICE_ARGS(slice_of(t.subject.data, t.subject.size)),
                       SLICE_ARGS(slice_of(t.body.data, t.body.size)));
        notice_text_fini(&t);
        notices_settle(&s, now_ms);
        count++;
    }
    json_object_fini(&o);
    return count;
}

static void
add_event(const char *action, const char *name, const char *details)
{
    char event[256];
    (void)snprintf(event, sizeof event,
                   "{\"at_ms\":%" PRIu64 ",\"action\":\"%s\",\"name\":\"%s\",\"details\":{%s}}",
                   now_ms, action, name, details);
    notices_add_event(&s, slice_from_text(event), now_ms);
}

static void
dead_letter(unsigned queue)
{
    char name[16];
    (void)snprintf(name, sizeof name, "q%u", queue);
    add_event("dlq.grown", name, "\"count\":1");
}

static void
elect(const char *reason, unsigned leaderless_ms)
{
    char details[128];
    (void)snprintf(details, sizeof details, "\"node\":2,\"reason\":\"%s\",\"leaderless_ms\":%u",
                   reason, leaderless_ms);
    add_event("cluster.leader", "", details);
}

#define ASSERT_SENT(text) ck_assert_msg(strstr(sent, text) != NULL, "%s", sent)

START_TEST(a_slow_rolling_restart_gives_no_message)
{
    static const char *const steps[] = {NODE_DOWN(1), NODE_DOWN(2), NODE_DOWN(3)};
    for (size_t i = 0; i < 3; i++) {
        ck_assert_uint_eq(run(UNREACHABLE, 10), 0);
        elect("shutdown", 40);
        ck_assert_uint_eq(run(steps[i], 110), 0);
    }
    ck_assert_uint_eq(run(HEALTHY, 600), 0);
    ck_assert_uint_eq(s.all.count, 0);
}
END_TEST

START_TEST(a_standby_that_is_behind_is_reported_by_default_and_again_when_critical)
{
    ck_assert_uint_eq(
        run(REPLY("{\"kind\":\"standby-behind\",\"severity\":\"warn\",\"node\":4}"), 600), 1);
    ASSERT_SENT("WARNING Node 4: standby behind");
    ck_assert_uint_eq(run(REPLY(CRITICAL("standby-behind", "\"node\":4")), 600), 1);
    ASSERT_SENT("CRITICAL Node 4: standby behind");
    ck_assert_uint_eq(run(HEALTHY, 600), 1);
    ASSERT_SENT("RESOLVED Node 4: standby behind");
}
END_TEST

START_TEST(a_node_that_keeps_crashing_gives_one_start_and_one_end)
{
    unsigned count = 0;
    for (int i = 0; i < 100; i++)
        count += run(NODE_DOWN(2), 40) + run(HEALTHY, 20);
    ck_assert_uint_eq(count, 1);
    ASSERT_SENT("CRITICAL Node 2: node down");
    ck_assert_uint_eq(run(HEALTHY, 600), 1);
    ASSERT_SENT("RESOLVED Node 2: node down");
}
END_TEST

START_TEST(a_problem_that_returns_every_five_minutes_soon_stops_causing_messages)
{
    unsigned count = 0;
    for (int i = 0; i < 100; i++)
        count += run(REPLY(CRITICAL("memory", "\"node\":1")), 30) + run(HEALTHY, 270);
    ck_assert_uint_eq(count, 5);
    ck_assert_uint_eq(run(HEALTHY, 7200), 1);
    ck_assert_uint_eq(s.all.count, 0);
}
END_TEST

START_TEST(a_problem_does_not_end_while_it_cannot_be_observed)
{
    ck_assert_uint_eq(run(REPLY(FAILING "," CRITICAL("disk-full", "\"node\":2")), 30), 1);
    ck_assert_uint_eq(run(UNREACHABLE, 600), 1);
    ck_assert_ptr_null(strstr(sent, "RESOLVED"));
    ck_assert_uint_eq(run("{\"leader\":1,\"problem_count\":60,\"problems\":[" CRITICAL(
                              "node-down", "\"node\":2") "]}",
                          600),
                      1);
    ASSERT_SENT("RESOLVED Cluster");
    ck_assert(strstr(sent, "disk full") == NULL && strstr(sent, "Queue a") == NULL);
    ck_assert_uint_eq(run(HEALTHY, 600), 1);
    ASSERT_SENT("RESOLVED Node 2: disk full");
    ASSERT_SENT("RESOLVED Queue a");
}
END_TEST

START_TEST(a_problem_within_an_hour_without_mail_survives_a_restart)
{
    struct bytes file = {0};
    struct json_writer w;
    struct json_object saved;
    can_send = false;
    (void)run(NODE_DOWN(3), 600);
    (void)run(HEALTHY, 3000);
    json_write_begin(&w, &file);
    json_object_begin(&w, NULL);
    notices_save(&s, &w);
    json_object_end(&w);
    teardown();
    setup();
    json_object_init(&saved);
    ck_assert(reply_parse(slice_of(file.data, file.size), &saved));
    notices_load(&s, &saved, now_ms);
    ck_assert_uint_eq(run(HEALTHY, 600), 1);
    ASSERT_SENT("RESOLVED Node 3: node down\nThe node is back, or is no longer a member. This was");
    json_object_fini(&saved);
    bytes_fini(&file);
}
END_TEST

START_TEST(a_thousand_queues_that_keep_failing_give_one_summary_per_hour)
{
    unsigned count = 0;
    for (unsigned round = 0; round < 20; round++) {
        for (unsigned queue = 0; queue < 1000; queue++) {
            dead_letter(queue);
            count += queue % 100 == 0 ? run(HEALTHY, 10) : 0;
        }
        count += run(HEALTHY, 200);
        ck_assert_uint_eq(count, round < 12 ? 1 : 2);
    }
    ASSERT_SENT("Queue q0: 12 new dead letters (and 999 more)");
}
END_TEST

START_TEST(queues_that_fail_in_turn_are_limited_but_do_not_delay_a_node)
{
    unsigned count = 0;
    for (unsigned queue = 0; queue < 120; queue++) {
        dead_letter(queue);
        count += run(HEALTHY, 30);
    }
    ck_assert_uint_eq(count, 5 + 5);
    dead_letter(120);
    ck_assert_uint_eq(run(HEALTHY, 30), 1);
    ck_assert_uint_eq(run(NODE_DOWN(1), 150), 1);
    ASSERT_SENT("CRITICAL Node 1");
}
END_TEST

#define LOSS(since) REPLY(CRITICAL("possible-loss", "\"node\":1,\"since_ms\":" #since))

START_TEST(each_possible_loss_is_reported_once)
{
    ck_assert_uint_eq(run(LOSS(500), 600), 1);
    ASSERT_SENT("CRITICAL Node 1: possible loss");
    ck_assert_uint_eq(run(LOSS(600000), 600), 1);
    ck_assert_uint_eq(run(LOSS(500), 600), 0); /* The operator has deleted the newer record. */
}
END_TEST

START_TEST(a_message_sums_up_the_events_of_a_burst)
{
    dead_letter(0);
    ck_assert_uint_eq(run(HEALTHY, 5), 0);
    add_event("dlq.grown", "q0", "\"count\":36,\"forwards\":true");
    ck_assert_uint_eq(run(HEALTHY, 25), 1);
    ASSERT_SENT("Queue q0: 37 new dead letters\n");
    ASSERT_SENT("dlq redrive --queue q0 --count 10' before");
    ASSERT_SENT(
        "dlq redrive --queue q0 --all'.\nFrom 1970-01-01 00:00:01 UTC to 1970-01-01 00:00:06");
}
END_TEST

#define DEAD(queue)                                                                                \
    REPLY(CRITICAL("dead-letters",                                                                 \
                   "\"queue\":\"" queue "\",\"text\":\"40 in all.\",\"next\":\"Look.\""))

START_TEST(a_message_reports_the_dead_letters_of_a_queue_once)
{
    add_event("dlq.grown", "q0", "\"count\":37");
    ck_assert_uint_eq(run(DEAD("q0"), 30), 1);
    ASSERT_SENT("] CRITICAL Queue q0: 37 new dead letters\n");
    ASSERT_SENT("40 in all.\n\nWhat to do: Look.\n");
    ck_assert_ptr_null(strstr(strstr(sent, "What to do") + 1, "What to do"));
    /* The problem does not hide later events, whether it continues or has ended. */
    dead_letter(0);
    ck_assert_uint_eq(run(DEAD("q0"), 3700), 1);
    ASSERT_SENT("] Queue q0: 1 new dead letter\n");
    dead_letter(0);
    ck_assert_uint_eq(run(HEALTHY, 200), 1);
    ASSERT_SENT("RESOLVED Queue q0: dead letters\n");
    ASSERT_SENT("\nQueue q0: 1 new dead letter\n");
    /* It does not hide the event of another queue. */
    dead_letter(1);
    ck_assert_uint_eq(run(DEAD("q2"), 30), 1);
    ASSERT_SENT("] CRITICAL Queue q2: dead letters (and 1 more)\n");
}
END_TEST

/* The broker notifies a burst after 0, 2, 6, 12, 20, 30 and 42 seconds. */
START_TEST(a_message_waits_for_a_burst_but_not_for_a_queue_that_keeps_failing)
{
    static const unsigned pauses_secs[] = {5, 5, 5, 5, 10, 15};
    for (size_t i = 0; i < sizeof pauses_secs / sizeof pauses_secs[0]; i++) {
        dead_letter(0);
        ck_assert_uint_eq(run(HEALTHY, pauses_secs[i]), 0);
    }
    dead_letter(0);
    ck_assert_uint_eq(run(HEALTHY, 5), 1);
    ASSERT_SENT("Queue q0: 7 new dead letters\n");
    /* Its further notifications do not delay other messages. */
    dead_letter(1);
    for (unsigned secs = 0; secs <= 20; secs += POLL_SECS) {
        dead_letter(0);
        ck_assert_uint_eq(run(HEALTHY, POLL_SECS), secs == 20);
    }
}
END_TEST

START_TEST(an_outage_within_the_grace_period_is_reported_afterwards)
{
    static const struct {
        unsigned unreachable_secs;
        const char *reason;
        unsigned leaderless_ms;
        const char *subject;
    } outages[] = {
        {100, "start", 300, "] Cluster: was down for at least 1m35s, and is back\n"},
        {0, "start", 300, "] Cluster: was down, and is back\n"},
        {100, "shutdown", 40000, "] Cluster: was down for at least 40s, and is back\n"},
        {100, "connection_lost", 4999, "] Cluster: failover to node 2\n"},
    };
    ck_assert_uint_eq(run(HEALTHY, 60) + run(UNREACHABLE, outages[_i].unreachable_secs), 0);
    elect(outages[_i].reason, outages[_i].leaderless_ms);
    ck_assert_uint_eq(run(HEALTHY, 30), 1);
    ASSERT_SENT(outages[_i].subject);
    ck_assert_uint_eq(run(HEALTHY, 7200), 0);
}
END_TEST

START_TEST(short_outages_do_not_wait_for_queues_and_do_not_flood)
{
    unsigned count = 0;
    for (unsigned queue = 0; queue < 6; queue++) {
        dead_letter(queue);
        (void)run(HEALTHY, 30);
    }
    for (int i = 0; i < 100; i++) {
        elect("start", 300);
        count += run(HEALTHY, 30);
        ck_assert_uint_ge(count, 1);
    }
    ck_assert_uint_eq(count, 5); /* The pauses were 2, 4, 8 and 16 minutes. */
    ck_assert_uint_eq(run(HEALTHY, 7200), 1);
    ASSERT_SENT("was down 39 times");
    (void)run(HEALTHY, 3600);
    ck_assert_uint_eq(s.all.count, 0);
}
END_TEST

START_TEST(an_outage_soon_after_a_planned_restart_is_reported_at_once)
{
    for (int i = 0; i < 2; i++) {
        elect("start", 300);
        ck_assert_uint_eq(run(HEALTHY, 30), 1);
        ck_assert_uint_eq(run(HEALTHY, 120), 0);
    }
}
END_TEST

START_TEST(the_end_of_a_lost_quorum_is_the_subject_of_one_prompt_message)
{
    ck_assert_uint_eq(run(UNREACHABLE, 600), 1);
    elect("quorum_lost", 600000);
    dead_letter(0);
    ck_assert_uint_eq(run(HEALTHY, 30), 1);
    ASSERT_SENT("] RESOLVED Cluster: unreachable (and 1 more)\n");
    ck_assert_uint_eq(run(HEALTHY, 7200), 0);
}
END_TEST

/* Each event is more important than all before it. */
START_TEST(the_subject_names_the_most_important_notice)
{
    static const char *const events[][4] = {
        {"task.end", "a", "\"task\":\"1\",\"kind\":\"move\",\"state\":\"finished\"",
         "] Queue a: move"},
        {"cluster.leader", "", "\"reason\":\"silent\"", "] Cluster: failover"},
        {"task.end", "b", "\"task\":\"2\",\"kind\":\"move\",\"state\":\"failed\"",
         "] Queue b: move"},
        {"dlq.grown", "c", "\"count\":1", "] Queue c: 1 new"},
        {"dlq.grown", "d", "\"count\":500", "] Queue d: 500 new"},
        {"msg.expired", "e", "\"count\":2", "] Queue e: 2 messages expired"},
        {"cluster.leader", "", "\"reason\":\"start\"", "] Cluster: was down"},
    };
    const int count = sizeof events / sizeof events[0];
    for (int i = 0; i <= _i && i < count; i++)
        add_event(events[i][0], events[i][1], events[i][2]);
    ck_assert_uint_eq(run(_i < count ? HEALTHY : REPLY(FAILING), 30), 1);
    ASSERT_SENT(_i < count ? events[_i][3] : "] CRITICAL Queue a");
}
END_TEST

START_TEST(a_backlog_without_a_consumer_is_sent_but_a_deployment_is_not)
{
    ck_assert_uint_eq(run(REPLY(NO_CONSUMER("")), 110) + run(HEALTHY, 600), 0);
    ck_assert_uint_eq(run(REPLY(NO_CONSUMER(",\"temporary\":true")), 600), 0);
    ck_assert_uint_eq(run(REPLY(NO_CONSUMER(",\"since_ms\":7000")), 150), 1);
    ASSERT_SENT("] WARNING Queue jobs: no consumer\n");
    ASSERT_SENT("Since 1970-01-01 00:00:07 UTC");
    /* In a rolling restart, each new leader needs a minute to find the problem. */
    ck_assert_uint_eq(run("{\"leader\":2,\"at_ms\":60000,\"measured_since_ms\":1000}", 180), 0);
    ck_assert_uint_eq(run(REPLY(NO_CONSUMER("")), 600), 0);
    ck_assert_uint_eq(run(HEALTHY, 150), 1);
    ASSERT_SENT("] RESOLVED Queue jobs: no consumer\n");
}
END_TEST

START_TEST(the_loss_of_an_expired_delay_queue_names_its_route)
{
    notices_add_event(&s,
                      slice_from_text("{\"action\":\"msg.expired\",\"name\":\"delay\","
                                      "\"details\":{\"count\":2,\"unroutable\":true}}"),
                      now_ms);
    ck_assert_uint_eq(run(HEALTHY, 60), 1);
    ck_assert_ptr_nonnull(strstr(sent, "2 messages expired"));
    ck_assert_ptr_nonnull(strstr(sent, "routing key that delay gets"));
}
END_TEST

START_TEST(notices_beyond_the_limit_are_counted)
{
    for (unsigned queue = 0; queue < NOTICES_MAX + 7; queue++)
        dead_letter(queue);
    ck_assert_uint_eq(s.all.count, NOTICES_MAX);
    ck_assert_uint_eq(run(HEALTHY, 30), 1);
    ASSERT_SENT("shows 7 further ones");
}
END_TEST

Suite *
notices_suite(void)
{
    Suite *suite = suite_create("notices");
    TCase *c = tcase_create("notices");
    tcase_add_checked_fixture(c, setup, teardown);
    tcase_add_test(c, a_slow_rolling_restart_gives_no_message);
    tcase_add_test(c, a_standby_that_is_behind_is_reported_by_default_and_again_when_critical);
    tcase_add_test(c, a_node_that_keeps_crashing_gives_one_start_and_one_end);
    tcase_add_test(c, a_problem_that_returns_every_five_minutes_soon_stops_causing_messages);
    tcase_add_test(c, a_problem_does_not_end_while_it_cannot_be_observed);
    tcase_add_test(c, a_problem_within_an_hour_without_mail_survives_a_restart);
    tcase_add_test(c, a_thousand_queues_that_keep_failing_give_one_summary_per_hour);
    tcase_add_test(c, queues_that_fail_in_turn_are_limited_but_do_not_delay_a_node);
    tcase_add_test(c, each_possible_loss_is_reported_once);
    tcase_add_test(c, a_message_sums_up_the_events_of_a_burst);
    tcase_add_test(c, a_message_reports_the_dead_letters_of_a_queue_once);
    tcase_add_test(c, a_message_waits_for_a_burst_but_not_for_a_queue_that_keeps_failing);
    tcase_add_loop_test(c, an_outage_within_the_grace_period_is_reported_afterwards, 0, 4);
    tcase_add_test(c, short_outages_do_not_wait_for_queues_and_do_not_flood);
    tcase_add_test(c, an_outage_soon_after_a_planned_restart_is_reported_at_once);
    tcase_add_test(c, the_end_of_a_lost_quorum_is_the_subject_of_one_prompt_message);
    tcase_add_loop_test(c, the_subject_names_the_most_important_notice, 0, 8);
    tcase_add_test(c, a_backlog_without_a_consumer_is_sent_but_a_deployment_is_not);
    tcase_add_test(c, the_loss_of_an_expired_delay_queue_names_its_route);
    tcase_add_test(c, notices_beyond_the_limit_are_counted);
    suite_add_tcase(suite, c);
    return suite;
}
