/* Tests AMQP links to the topic "news" and from its subscription "cms". */
#include "tests/unit/protocol/amqp/client.h"

#include <stdio.h>

#define SENDER(address)   "ATTACH('s' 2 no _ _ SOURCE() TARGET('" address "') _ _ 0)"
#define RECEIVER(address) "ATTACH('r' 2 yes _ _ SOURCE('" address "') TARGET())"

/* Handle 0 sends to the topic, handle 1 receives from the subscription. */
static void
begin(void)
{
    client_setup();
    create_news_and_cms();
    send_frames("ATTACH('in' 0 no _ _ SOURCE() TARGET('topics/news') _ _ 0);"
                "ATTACH('out' 1 yes _ _ SOURCE('queues/cms') TARGET());"
                "FLOW(0 1000 0 1000 1 0 10)");
    (void)receive_frames();
}

#define SYSTEM_ATTRIBUTES(labels, own)                                                             \
    "MESSAGE_ANNOTATIONS{#x-opt-sequence-number# *" labels " #x-opt-enqueued-time# *" own "}"

/* Pairs of a sent message and the sections that the receiver gets after the header. */
static const char *const messages[][2] = {
    {"HEADER()", SYSTEM_ATTRIBUTES("", "")},
    {"VALUE[40]", SYSTEM_ATTRIBUTES("", "") " VALUE*"},
    {"PROPERTIES(_ _ _ 'a')", SYSTEM_ATTRIBUTES("#x-opt-kind# 'a'", "") " PROPERTIES(_ _ _ 'a')"},
    {"PROPERTIES(_ _ _ 'a b') APPLICATION_PROPERTIES{'topic' #p# 'kind' 'k'}",
     SYSTEM_ATTRIBUTES("#x-opt-kind# 'k' #x-opt-topic# 'p'", "") " PROPERTIES(*) APPLICATION*"},
    {"DATA<a> MESSAGE_ANNOTATIONS{#own# 1 #x-opt-replayed# yes} DELIVERY_ANNOTATIONS{}",
     "DELIVERY_ANNOTATIONS{} " SYSTEM_ATTRIBUTES("", " #own# 1") " DATA<a>"},
};

START_TEST(message_gains_system_attributes_and_keeps_its_sections)
{
    char pattern[512];
    (void)snprintf(pattern, sizeof pattern, "TRANSFER(1 *) HEADER(*) %s", messages[_i][1]);
    send_frames("TRANSFER(0 0 _ _ yes) %s", messages[_i][0]);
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
    send_frames("%s", refusals[_i][0]);
    EXPECT(refusals[_i][1]);
    ck_assert_uint_eq(rig.world.state->queue_count, queue_count);
}
END_TEST

Suite *
suite_topics(void)
{
    Suite *suite = suite_create("topics");
    TCase *tc = tcase_create("topics");
    tcase_add_checked_fixture(tc, begin, client_teardown);
    tcase_add_loop_test(tc, message_gains_system_attributes_and_keeps_its_sections, 0,
                        sizeof messages / sizeof messages[0]);
    tcase_add_loop_test(tc, wrong_addresses_and_labels_are_refused_and_create_nothing, 0,
                        sizeof refusals / sizeof refusals[0]);
    suite_add_tcase(suite, tc);
    return suite;
}
