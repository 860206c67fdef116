/* Tests of protocol/amqp with the topic "news" and its subscription "cms". */
#include "tests/unit/protocol/amqp/talk.h"

#include <stdio.h>

#define SENDER(address)   "ATTACH('s' 2 no _ _ SOURCE() TARGET('" address "') _ _ 0)"
#define RECEIVER(address) "ATTACH('r' 2 yes _ _ SOURCE('" address "') TARGET())"

/* Handle 0 sends to the topic, handle 1 receives from the subscription. */
static void
begin(void)
{
    talk_begin();
    create_news_and_cms();
    say("ATTACH('in' 0 no _ _ SOURCE() TARGET('topics/news') _ _ 0);"
        "ATTACH('out' 1 yes _ _ SOURCE('queues/cms') TARGET());"
        "FLOW(0 1000 0 1000 1 0 10)");
    (void)hear();
}

#define FACTS(labels, own)                                                             \
    "MESSAGE_ANNOTATIONS{#x-opt-sequence-number# *" labels                             \
    " #x-opt-enqueued-time# *" own "}"

/* What is sent, and what arrives behind the header. */
static const char *const messages[][2] = {
    {"HEADER()", FACTS("", "")},
    {"VALUE[40]", FACTS("", "") " VALUE*"},
    {"PROPERTIES(_ _ _ 'a')", FACTS("#x-opt-kind# 'a'", "") " PROPERTIES(_ _ _ 'a')"},
    {"PROPERTIES(_ _ _ 'a b') APPLICATION_PROPERTIES{'topic' #p# 'kind' 'k'}",
     FACTS("#x-opt-kind# 'k' #x-opt-topic# 'p'", "") " PROPERTIES(*) APPLICATION*"},
    {"DATA<a> MESSAGE_ANNOTATIONS{#own# 1 #x-opt-replayed# yes} DELIVERY_ANNOTATIONS{}",
     "DELIVERY_ANNOTATIONS{} " FACTS("", " #own# 1") " DATA<a>"},
};

START_TEST(a_message_gets_the_facts_and_keeps_all_else)
{
    char pattern[512];
    (void)snprintf(pattern, sizeof pattern, "TRANSFER(1 *) HEADER(*) %s",
                   messages[_i][1]);
    say("TRANSFER(0 0 _ _ yes) %s", messages[_i][0]);
    EXPECT(pattern);
}
END_TEST

static const char *const refusals[][2] = {
    {SENDER("topics/other"), "ATTACH(*); DETACH(2 yes amqp:not-found)"},
    {SENDER("topics/demo"), "ATTACH(*); DETACH(2 yes amqp:not-found)"},
    {SENDER("topics/"), "ATTACH(*); DETACH(2 yes amqp:not-found)"},
    {SENDER("queues/news"), "ATTACH(*); DETACH(2 yes amqp:not-found)"},
    {RECEIVER("topics/news"), "ATTACH(*); DETACH(2 yes amqp:not-allowed)"},
    {"TRANSFER(0 0) PROPERTIES(_ _ _ 'a b')", "*REJECTED(amqp:invalid-field))"},
    {"TRANSFER(0 0) APPLICATION_PROPERTIES{'topic' 65}", "*(amqp:invalid-field))"},
};

START_TEST(wrong_addresses_and_labels_are_refused_and_create_nothing)
{
    uint64_t queue_count = rig.world.state->queue_count;
    say("%s", refusals[_i][0]);
    EXPECT(refusals[_i][1]);
    ck_assert_uint_eq(rig.world.state->queue_count, queue_count);
}
END_TEST

Suite *
suite_topics(void)
{
    Suite *suite = suite_create("topics");
    TCase *tc = tcase_create("topics");
    tcase_add_checked_fixture(tc, begin, talk_end);
    tcase_add_loop_test(tc, a_message_gets_the_facts_and_keeps_all_else, 0,
                        sizeof messages / sizeof messages[0]);
    tcase_add_loop_test(tc, wrong_addresses_and_labels_are_refused_and_create_nothing,
                        0, sizeof refusals / sizeof refusals[0]);
    suite_add_tcase(suite, tc);
    return suite;
}
