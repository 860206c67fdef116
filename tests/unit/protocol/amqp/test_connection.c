/* Tests of a connection: headers, logins, attaching, time, and clients that break rules. */
#include "tests/unit/protocol/amqp/talk.h"

#include "base/mem.h"

#include <string.h>

#define SENDER   "ATTACH('s' 0 no _ _ _ TARGET('queues/demo'))"
#define RECEIVER "ATTACH('r' 1 yes _ _ SOURCE('queues/demo'))"
#define PLAIN    "SASL_INIT(#PLAIN# [a00a00696400736563726574])" /* id, secret */

static void
reconnect(bool needs_login, uint8_t header)
{
    rig_fini(&rig);
    rig_init(&rig, needs_login);
    say_header(header);
}

static bool
has_ended(void)
{
    return rig.sockets.stream.ending != ENDING_NONE;
}

START_TEST(a_header_that_is_not_taken_is_answered_with_the_right_one)
{
    reconnect(true, 0);
    EXPECT("AMQP3");
    ck_assert(has_ended());
    reconnect(false, 9);
    EXPECT("AMQP0");
    ck_assert(has_ended());
}
END_TEST

static const struct {
    const char *init;
    const char *certificate;
    bool is_valid;
} logins[] = {
    {PLAIN, "", true},
    {"SASL_INIT(#PLAIN# [a00c696400696400736563726574])", "", true},  /* as itself */
    {"SASL_INIT(#PLAIN# [a00c787800696400736563726574])", "", false}, /* as another */
    {"SASL_INIT(#PLAIN# [a009006964007365637265])", "", false},
    {"SASL_INIT(#PLAIN# [a00400696400])", "id", false},
    {"SASL_INIT(#PLAIN# <id>)", "", false},
    {"SASL_INIT(#PLAIN#)", "", false},
    {"SASL_INIT(#ANONYMOUS#)", "", false},
    {"SASL_INIT(#EXTERNAL#)", "id", true},
    {"SASL_INIT(#EXTERNAL# <id>)", "", false},
    {"SASL_INIT(#EXTERNAL# <id>)", "other", false},
    {"SASL_OUTCOME(0)", "", false},
};

START_TEST(only_a_secret_or_a_certificate_logs_in)
{
    reconnect(true, 3);
    rig.sockets.peer_name = slice_from_text(logins[_i].certificate);
    say("%s", logins[_i].init);
    EXPECT(logins[_i].is_valid ? "*; *; SASL_OUTCOME(0)" : "*; *; SASL_OUTCOME(1)");
    ck_assert(has_ended() != logins[_i].is_valid);
    ck_assert((rig.sockets.stream.close_detail == NULL) == logins[_i].is_valid);
}
END_TEST

START_TEST(D6_a_receiver_of_dead_letters_ends_with_the_right_manage)
{
    reconnect(true, 3);
    create_news_and_cms();
    rig_set_key(&rig, "secret", "", "*:consume cms:manage");
    say(PLAIN);
    say_header(0);
    hear();
    say("OPEN('c'); BEGIN(_ 0 9 9); ATTACH('r' 1 yes _ _ SOURCE('queues/cms.dlq'))");
    EXPECT("OPEN(*); BEGIN(*); ATTACH(*)");
    rig_set_key(&rig, "secret", "", "*:consume cms:inspect");
    say("ATTACH('q' 2 yes _ _ SOURCE('queues/cms.dlq'))");
    EXPECT("DETACH(1 yes amqp:unauth*); ATTACH(*); DETACH(2 yes amqp:unauth*)");
}
END_TEST

START_TEST(a_connection_may_do_what_its_key_may_do_now)
{
    reconnect(true, 3);
    say(PLAIN);
    say_header(0);
    say("OPEN('c'); BEGIN(_ 0 9 9); " SENDER "; " RECEIVER);
    hear();
    rig_set_key(&rig, "new", "secret", "de*:publish");
    say("ATTACH('t' 2 no _ _ _ TARGET('queues/other'))");
    EXPECT("DETACH(1 yes amqp:unauthorized-access); ATTACH(*); DETACH(2 yes "
           "amqp:unauth*)");
    say("TRANSFER(0 0) DATA<a>");
    EXPECT("DISPOSITION(* ACCEPTED())");
    rig_wait(&rig, 60000);
    say("TRANSFER(0 1) DATA<b>");
    EXPECT("CLOSE(amqp:unauthorized-access)");
    ck_assert_uint_eq(demo()->counts.messages, 1);
}
END_TEST

static const char *const refusals[][2] = {
    {"no _ _ _ TARGET('demo')", "*not-found*"},
    {"no _ _ _ TARGET('queues/')", "*not-found*"},
    {"no _ _ _ _", "*not-found*"},
    {"no _ _ _ TARGET('queues/a b')", "*invalid-field*"},
    {"no _ _ _ TARGET([a10d7175657565732f64656d6f0078])", "*invalid-field*"},
    {"no _ _ _ COORDINATOR()", "*not-implemented*"},
    {"no _ 1 _ TARGET('queues/demo')", "*not-implemented*"},
    {"yes _ _ SOURCE(_ _ _ _ yes)", "*not-implemented*"},
    {"yes _ _ SOURCE('queues/demo' _ _ _ _ _ #copy#)", "*invalid-field*"},
    {"yes _ _ SOURCE('queues/demo' _ _ _ _ _ _ {#a# 'b'})", "*not-implemented*"},
};

START_TEST(a_refused_link_is_answered_and_detached_and_its_handle_is_free_again)
{
    say("ATTACH('x' 0 %s); FLOW(0 9 0 9 0 0 5)", refusals[_i][0]);
    const char *reply = hear();
    ck_assert_msg(fits("ATTACH('x' 0 * 0 0 _ _ *); DETACH(0 yes *)", reply) &&
                      fits(refusals[_i][1], strchr(reply, ';') + 1),
                  "%s", reply);
    say("DETACH(0 yes); " SENDER);
    EXPECT("ATTACH('s' 0 yes 0 0 _ TARGET('queues/demo') _ _ _ 1048576); FLOW(*)");
}
END_TEST

static const char *const breaches[][2] = {
    {"OPEN('again')", "CLOSE(amqp:illegal-state)"},
    {"BEGIN(_ 0 1 1)", "CLOSE(amqp:illegal-state)"},
    {"END(); END()", "END(); CLOSE(amqp:illegal-state)"},
    {"SASL_INIT(#PLAIN#)", "CLOSE(amqp:connection:framing-error)"},
    {"FLOW(0 1) *65536*", "CLOSE(amqp:connection:framing-error)"},
    {"ATTACH('a' 4096 no)", "CLOSE(amqp:connection:framing-error)"},
    {"HEADER()", "CLOSE(amqp:decode-error)"},
    {"[00000000]", "CLOSE(amqp:decode-error)"},
    {"FLOW(0 'many')", "CLOSE(amqp:decode-error)"},
    {"ATTACH('a')", "CLOSE(amqp:decode-error)"},
    {"TRANSFER(7 0)", "CLOSE(amqp:session:unattached-handle)"},
    {"DETACH(7)", "CLOSE(amqp:session:unattached-handle)"},
    {SENDER ";" SENDER, "CLOSE(amqp:session:handle-in-use)"},
    {RECEIVER "; TRANSFER(1 0)", "CLOSE(amqp:not-allowed)"},
};

START_TEST(who_breaks_the_rules_is_told_which)
{
    say("%s", breaches[_i][0]);
    EXPECT(breaches[_i][1]);
    ck_assert(has_ended());
}
END_TEST

START_TEST(a_whole_connection_may_come_at_once)
{
    say(RECEIVER "; FLOW(0 9 0 9 1 0 5 _ _ yes); DETACH(1 yes); END(); CLOSE()");
    EXPECT("ATTACH('r' *); FLOW(* 1 0 5 _ no); DETACH(1 yes _); END(); CLOSE(_)");
}
END_TEST

START_TEST(descriptors_may_be_symbols)
{
    say("[00] #amqp:end:list# ()");
    EXPECT("END()");
}
END_TEST

START_TEST(silence_is_broken_in_time_and_ends_a_connection)
{
    reconnect(false, 0);
    say("OPEN('c' _ _ _ 1000)");
    hear();
    rig_wait(&rig, 499);
    EXPECT("");
    rig_wait(&rig, 1);
    EXPECT("EMPTY");
    say(" ");
    rig_wait(&rig, 2 * RIG_IDLE_MS - 1);
    EXPECT("EMPTY");
    rig_wait(&rig, 1);
    EXPECT("CLOSE(amqp:resource-limit-exceeded)");
}
END_TEST

START_TEST(no_frame_is_longer_than_the_client_takes)
{
    reconnect(false, 0);
    say("OPEN('c' _ 512); BEGIN(_ 0 9 9); " SENDER ";" RECEIVER);
    hear();
    say("TRANSFER(0 0) HEADER(yes 9 100000) DATA*2000*; FLOW(0 9 0 9 1 0 1)");
    rig_run(&rig);
    ck_assert_uint_gt(rig.heard.size, 2000);
    for (size_t at = 0, size; at < rig.heard.size; at += size)
        ck_assert_uint_le(size = __builtin_bswap32(get_u32(rig.heard.data + at)), 512);
    hear();
    say("ATTACH('%0500d' 2 no)", 0);
    EXPECT("CLOSE(amqp:frame-size-too-small)");
}
END_TEST

/* rig_fini() says that all was answered and given back. */
START_TEST(without_memory_a_connection_ends_and_nothing_stays_held)
{
    for (uint64_t nth = 1, calls = 1; nth <= calls + 1; nth++) {
        reconnect(false, 0);
        rig_publish(&rig, message_fields_default(), &(struct publish_parts){0});
        say("OPEN('c')");
        rig.is_swept = true;
        mem_fail_at(nth);
        say("BEGIN(_ 0 9 9); " SENDER ";" RECEIVER "; FLOW(0 9 0 9 1 0 5)");
        hear();
        say("TRANSFER(0 0) DATA<a>; DISPOSITION(yes 0 _ no REJECTED(ERROR(#a#)))");
        hear();
        calls = mem_fail_at(0);
    }
}
END_TEST

Suite *
suite_connection(void)
{
    Suite *suite = suite_create("connection");
    TCase *tc = tcase_create("connection");
    tcase_add_checked_fixture(tc, talk_begin, talk_end);
    tcase_add_test(tc, a_header_that_is_not_taken_is_answered_with_the_right_one);
    tcase_add_loop_test(tc, only_a_secret_or_a_certificate_logs_in, 0,
                        sizeof logins / sizeof logins[0]);
    tcase_add_test(tc, D6_a_receiver_of_dead_letters_ends_with_the_right_manage);
    tcase_add_test(tc, a_connection_may_do_what_its_key_may_do_now);
    tcase_add_loop_test(
        tc, a_refused_link_is_answered_and_detached_and_its_handle_is_free_again, 0,
        sizeof refusals / sizeof refusals[0]);
    tcase_add_loop_test(tc, who_breaks_the_rules_is_told_which, 0,
                        sizeof breaches / sizeof breaches[0]);
    tcase_add_test(tc, a_whole_connection_may_come_at_once);
    tcase_add_test(tc, descriptors_may_be_symbols);
    tcase_add_test(tc, silence_is_broken_in_time_and_ends_a_connection);
    tcase_add_test(tc, no_frame_is_longer_than_the_client_takes);
    tcase_add_test(tc, without_memory_a_connection_ends_and_nothing_stays_held);
    suite_add_tcase(suite, tc);
    return suite;
}
