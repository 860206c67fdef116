/* Tests when holdfastctl notify sends a message, with the default grace period and a simulated clock. */
#include "ctl/cli/answer.h"
#include "ctl/commands/notify/notice_text.h"
#include "ctl/commands/notify/notify_config.h"

#include "suites.h"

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
dead_letter(unsigned queue)
{
    char event[128];
    (void)snprintf(event, sizeof event,
                   "{\"action\":\"dlq.grown\",\"name\":\"q%u\",\"details\":{\"count\":1}}", queue);
    notices_add_event(&s, slice_from_text(event), now_ms);
}

#define ASSERT_SENT(text) ck_assert_msg(strstr(sent, text) != NULL, "%s", sent)

START_TEST(a_slow_rolling_restart_gives_no_message)
{
    static const char *const steps[] = {NODE_DOWN(1), NODE_DOWN(2), NODE_DOWN(3)};
    for (size_t i = 0; i < 3; i++)
        ck_assert_uint_eq(run(UNREACHABLE, 10) + run(steps[i], 110), 0);
    ck_assert_uint_eq(run(HEALTHY, 600), 0);
    ck_assert_uint_eq(s.all.count, 0);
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
    tcase_add_test(c, a_node_that_keeps_crashing_gives_one_start_and_one_end);
    tcase_add_test(c, a_problem_that_returns_every_five_minutes_soon_stops_causing_messages);
    tcase_add_test(c, a_problem_does_not_end_while_it_cannot_be_observed);
    tcase_add_test(c, a_problem_within_an_hour_without_mail_survives_a_restart);
    tcase_add_test(c, a_thousand_queues_that_keep_failing_give_one_summary_per_hour);
    tcase_add_test(c, queues_that_fail_in_turn_are_limited_but_do_not_delay_a_node);
    tcase_add_test(c, notices_beyond_the_limit_are_counted);
    suite_add_tcase(suite, c);
    return suite;
}
