/* Tests of links on which the client receives. */
#include "tests/unit/protocol/amqp/talk.h"

#include "protocol/amqp/internal.h"
#include "queue/message_history.h"
#include "tests/unit/protocol/amqp/notation.h"

#include <string.h>

/* Of the link with handle 0: its count as the client knows it, and more credit. */
#define CREDIT(count, more) "FLOW(0 100000 0 0 0 " #count " " #more ")"
#define DRAIN(count, more)  "FLOW(0 100000 0 0 0 " #count " " #more " _ yes)"
#define FIRST(text)         "TRANSFER(*) HEADER(no 4 _ yes 0) VALUE'" text "'"
#define AGAIN(text)         "TRANSFER(*) HEADER(no 4 _ no 1) VALUE'" text "'"

/* Messages, with semicolons between. */
static void
publish(const char *messages, uint32_t ttl_ms)
{
    struct message_fields fields = message_fields_default();
    fields.type = BODY_AMQP;
    fields.ttl_ms = ttl_ms;
    while (*messages != '\0') {
        struct bytes b = {0};
        messages = notation_encode(messages, &b);
        rig_publish(&rig, fields,
                    &(struct publish_parts){.body = slice_of(b.data, b.size)});
        bytes_fini(&b);
    }
}

static void
setup(void)
{
    talk_begin();
    say("ATTACH('r' 0 yes 2 _ SOURCE('queues/demo'))");
    EXPECT("ATTACH('r' 0 no 0 0 SOURCE('queues/demo' _ _ _ _ _ #move#) _ _ _ 0)");
}

START_TEST(all_sections_arrive_as_they_were_sent)
{
#define SECTIONS                                                                       \
    "DELIVERY_ANNOTATIONS{#a# 1} MESSAGE_ANNOTATIONS{#b# 2} PROPERTIES('id') "         \
    "APPLICATION_PROPERTIES{'c' yes} DATA<d> DATA<e> FOOTER{#f# 3}"
    publish("HEADER(yes 200 7 no 99) " SECTIONS, 0);
    say(CREDIT(0, 1));
    EXPECT("TRANSFER(0 0 ?16? 0 no no) HEADER(yes 200 7 yes 0) " SECTIONS);
}
END_TEST

START_TEST(a_message_of_another_protocol_is_converted)
{
    struct message_fields fields = {.type = BODY_TEXT,
                                    .durability = 2,
                                    .priority = 3,
                                    .attributes_kind = ATTRIBUTES_JSON};
    const struct publish_parts parts = {
        .body = slice_from_text("\\u0061"),
        .key = slice_from_text("k"),
        .attributes = slice_from_text("{\"b\":\"1\",\"a\":\"\"}")};
    rig_publish(&rig, fields, &parts);
    fields = (struct message_fields){.type = BODY_BINARY, .priority = 16};
    rig_publish(&rig, fields, &(struct publish_parts){.body = slice_from_text("YWI=")});
    say(CREDIT(0, 2));
    EXPECT(
        "* HEADER(yes 9 _ yes 0) PROPERTIES('*' _ _ _ _ _ _ _ _ 1796* 'k') "
        "APPLICATION_PROPERTIES{'a' '' 'b' '1'} VALUE'a'; * HEADER(no 0 *) DATA<ab>");
}
END_TEST

static const struct {
    const char *says; /* settled, state */
    const char *hears;
    unsigned left;
} outcomes[] = {
    {"yes ACCEPTED()", "", 0},
    {"yes", "", 0},
    {"yes RELEASED()", AGAIN("a"), 1},
    {"yes MODIFIED(yes yes)", AGAIN("a"), 1},
    {"yes [00539945]", AGAIN("a"), 1},
    {"yes TRANSACTIONAL_STATE(<t> ACCEPTED())", AGAIN("a"), 1},
    {"no", "", 1},
    {"no RECEIVED(0 0)", "", 1},
    {"no ACCEPTED()", "DISPOSITION(no 0 0 yes ACCEPTED())", 0},
    {"no RELEASED()", "DISPOSITION(no 0 0 yes RELEASED()); " AGAIN("a"), 1},
};

START_TEST(an_outcome_counts_when_it_is_committed)
{
    publish("VALUE'a'", 0);
    say(CREDIT(0, 5));
    EXPECT(FIRST("a"));
    say("DISPOSITION(yes 0 _ %s)", outcomes[_i].says);
    EXPECT_OF(heard_so_far(), "");
    EXPECT(outcomes[_i].hears);
    ck_assert_uint_eq(demo()->counts.messages, outcomes[_i].left);
}
END_TEST

START_TEST(a_dead_letter_keeps_the_description_as_one_line)
{
    publish("VALUE'a'", 0);
    say(CREDIT(0, 1));
    hear();
    say("DISPOSITION(yes 0 0 yes REJECTED(ERROR(#app:stock# 'no\nstock')))");
    hear();
    const struct message *m =
        CONTAINER_OF(tree_first(&demo()->dead), struct message, in_ids);
    ck_assert(slice_equal(blob_slice(m->history->text), slice_from_text("no stock")));
}
END_TEST

START_TEST(a_range_may_be_wide_and_may_wrap_but_not_run_backwards)
{
    const struct amqp *a = rig.sockets.stream.state;
    CONTAINER_OF(a->sessions.first, struct amqp_session, in_connection.node)
        ->next_delivery = UINT32_MAX - 1;
    publish("VALUE'a'; VALUE'b'; VALUE'c'; VALUE'd'; VALUE'e'", 0);
    say(CREDIT(0, 4294967295));
    hear();
    say("DISPOSITION(yes 2 1 yes); DISPOSITION(yes 7 9 yes); DISPOSITION(yes "
        "4294967295 0 yes)");
    hear();
    ck_assert_uint_eq(demo()->counts.messages, 3);
    say("DISPOSITION(yes 0 4294967295 yes)");
    hear();
    ck_assert_uint_eq(demo()->counts.messages, 1);
}
END_TEST

START_TEST(what_was_on_its_way_when_credit_was_taken_back_keeps_place_and_count)
{
    publish("VALUE'a'; VALUE'b'; VALUE'c'; VALUE'd'", 0);
    say(CREDIT(0, 3) ";" CREDIT(0, 1));
    EXPECT(FIRST("a"));
    ck_assert_uint_eq(demo()->counts.in_flight, 1);
    say(CREDIT(0, 3)); /* it has not seen the first one yet */
    EXPECT(FIRST("b") "; " FIRST("c"));
    ck_assert_uint_eq(demo()->counts.in_flight, 3);
}
END_TEST

START_TEST(a_release_just_before_a_detach_counts_once)
{
    publish("VALUE'a'", 0);
    say(CREDIT(0, 10));
    hear();
    say("DISPOSITION(yes 0 0 yes RELEASED()); DETACH(0 yes);"
        "ATTACH('r' 0 yes _ _ SOURCE('queues/demo')); " CREDIT(0, 1));
    EXPECT("DETACH(0 yes _); ATTACH(*); " AGAIN("a"));
}
END_TEST

START_TEST(a_drain_is_answered_behind_its_messages_whenever_the_window_opens)
{
    publish("VALUE'a'; DATA*100000*", 0);
    say("FLOW(0 2 0 0 0 0 10 _ yes)");
    EXPECT(FIRST("a") "; TRANSFER(0 1 * yes) HEADER(*) ...");
    say("FLOW(2 1 0 0)");
    EXPECT("TRANSFER(0 1 * no) ...; FLOW(* 0 10 0 _ yes)");
    publish("VALUE'b'", 0);
    EXPECT("");
    say(DRAIN(10, 1));
    EXPECT(FIRST("b") "; FLOW(* 0 11 0 _ yes)");
}
END_TEST

START_TEST(a_drain_that_was_called_off_takes_no_credit)
{
    say(DRAIN(0, 5) ";" CREDIT(0, 5));
    EXPECT("");
    publish("VALUE'a'", 0);
    EXPECT(FIRST("a"));
}
END_TEST

START_TEST(presettled_messages_wait_for_credit_rather_than_get_lost)
{
    publish("VALUE'a'; VALUE'b'", 0);
    say("DETACH(0 yes); ATTACH('r' 0 yes 1 _ SOURCE('queues/demo'));" CREDIT(
        0, 2) ";" CREDIT(0, 1));
    EXPECT("DETACH(*); ATTACH('r' 0 no 1 *); TRANSFER(* yes no) * VALUE'a'");
    say(CREDIT(1, 1));
    EXPECT(FIRST("b"));
    ck_assert_uint_eq(demo()->counts.messages, 0);
}
END_TEST

START_TEST(who_reads_nothing_is_given_little_whatever_its_credit)
{
    for (int i = 0; i < 100; i++)
        publish("DATA*50000*", 0);
    rig.is_deaf = true;
    say(CREDIT(0, 4294967295));
    hear();
    ck_assert_uint_le(output_unsent_bytes(&rig.sockets.stream.out),
                      LIMIT_AMQP_UNSENT_BYTES + LIMIT_AMQP_FRAME_BYTES);
    ck_assert_uint_le(demo()->counts.in_flight, LIMIT_LINK_UNSENT_BYTES / 50000 + 1);
    rig.is_deaf = false;
    rig_run(&rig);
    ck_assert_uint_gt(rig.heard.size, 100 * 50000);
}
END_TEST

START_TEST(who_settles_nothing_is_given_no_more_than_a_session_holds)
{
    for (int i = 0; i < LIMIT_CAPACITY + 2; i++)
        publish("VALUE'a'", 0);
    say(CREDIT(0, 4294967295));
    hear();
    ck_assert_uint_eq(demo()->counts.in_flight, LIMIT_CAPACITY);
    say("DISPOSITION(yes 5 5 yes)");
    EXPECT(FIRST("a"));
}
END_TEST

START_TEST(what_expires_is_settled_or_not_sent_and_costs_no_credit)
{
    publish("VALUE'a'; VALUE'b'", 1000);
    publish("VALUE'c'", 0);
    say("FLOW(0 1 0 0 0 0 2)");
    EXPECT(FIRST("a"));
    rig_wait(&rig, 30000);
    EXPECT("DISPOSITION(no 0 0 yes)");
    say("FLOW(1 9 0 0)");
    EXPECT(FIRST("c"));
}
END_TEST

START_TEST(a_message_too_long_for_one_receiver_stays_for_another)
{
    publish("DATA*200*", 0);
    say("ATTACH('small' 1 yes _ _ SOURCE('queues/demo') _ _ _ _ 100); FLOW(0 9 0 0 1 0 "
        "1)");
    EXPECT("ATTACH(*); DETACH(1 yes amqp:link:message-size-exceeded)");
    say(CREDIT(0, 1));
    EXPECT("TRANSFER(0 0 *) HEADER(* no 1) DATA?200?");
}
END_TEST

START_TEST(a_message_that_is_accepted_before_its_last_frame_is_weighed)
{
    publish("DATA*200000*", 0);
    say("FLOW(0 1 0 0 0 0 1)");
    hear();
    ck_assert_uint_eq(rig.sockets.stream.stored_bytes, 0);
    say("DISPOSITION(yes 0 0 yes)");
    ck_assert_uint_ge(rig.sockets.stream.stored_bytes, 200000);
}
END_TEST

START_TEST(links_that_the_broker_counts_are_not_weighed)
{
    for (unsigned handle = 1; handle < 100; handle++)
        say("ATTACH('r' %u yes _ _ SOURCE('queues/demo'))", handle);
    hear();
    ck_assert_uint_eq(rig.sockets.stream.stored_bytes, 0);
    for (unsigned handle = 100; handle < 300; handle++)
        say("ATTACH('r' %u yes _ _ SOURCE('nowhere'))", handle);
    ck_assert_uint_gt(rig.sockets.stream.stored_bytes, 0);
}
END_TEST

START_TEST(a_huge_range_is_settled_in_steps_and_spares_what_is_sent_meanwhile)
{
    enum { LINKS = 5, LATER = 10 };
    for (int i = 0; i < LINKS * LIMIT_CAPACITY + LATER; i++)
        publish("VALUE'a'", 0);
    for (unsigned h = 1; h <= LINKS; h++)
        say("ATTACH('r' %u yes _ _ SOURCE('queues/demo')); FLOW(0 9999 0 0 %u 0 9999)",
            h, h);
    hear();
    say("DISPOSITION(yes 0 4294967295 yes)");
    ck_assert_uint_eq(rig.sockets.stream.pending_requests, LIMIT_PENDING_REQUESTS);
    hear();
    ck_assert_uint_eq(demo()->counts.messages, LATER);
}
END_TEST

/* As when threads share a connection, and each makes a link for one message. */
START_TEST(links_that_come_and_go_do_not_starve_one_that_stays)
{
    publish("VALUE'a'", 0);
    say(CREDIT(0, 1));
    for (int i = 0; i < 20; i++)
        say("ATTACH('brief' 1 yes _ _ SOURCE('queues/demo')); DETACH(1 yes)");
    const char *transfer = strstr(hear(), "TRANSFER");
    ck_assert(transfer != NULL && strstr(transfer, "DETACH") != NULL);
}
END_TEST

START_TEST(credit_that_comes_and_goes_unread_leaves_nothing_behind)
{
    publish("VALUE'a'", 0);
    rig.is_deaf = true;
    say("FLOW(0 0 0 0 _ _ _ _ _ yes)");
    for (int i = 0; i < 100; i++) {
        say(CREDIT(0, 1) ";" CREDIT(0, 0));
        hear();
    }
    ck_assert_uint_le(rig.sockets.stream.out.marks.count, 1);
}
END_TEST

START_TEST(a_long_message_of_another_protocol_waits_for_room)
{
    static uint8_t text[STREAM_LONG_BYTES];
    memset(text, 'x', sizeof text);
    rig_publish(&rig, message_fields_default(),
                &(struct publish_parts){.body = slice_of(text, sizeof text)});
    rig.sockets.is_full = true;
    say(CREDIT(0, 1));
    EXPECT("");
    rig.sockets.is_full = false;
    EXPECT("TRANSFER(*");
}
END_TEST

Suite *
suite_consumer(void)
{
    Suite *suite = suite_create("consumer");
    TCase *tc = tcase_create("consumer");
    tcase_add_checked_fixture(tc, setup, talk_end);
    tcase_add_test(tc, all_sections_arrive_as_they_were_sent);
    tcase_add_test(tc, a_message_of_another_protocol_is_converted);
    tcase_add_loop_test(tc, an_outcome_counts_when_it_is_committed, 0,
                        sizeof outcomes / sizeof outcomes[0]);
    tcase_add_test(tc, a_dead_letter_keeps_the_description_as_one_line);
    tcase_add_test(tc, a_range_may_be_wide_and_may_wrap_but_not_run_backwards);
    tcase_add_test(
        tc, what_was_on_its_way_when_credit_was_taken_back_keeps_place_and_count);
    tcase_add_test(tc, a_release_just_before_a_detach_counts_once);
    tcase_add_test(tc,
                   a_drain_is_answered_behind_its_messages_whenever_the_window_opens);
    tcase_add_test(tc, a_drain_that_was_called_off_takes_no_credit);
    tcase_add_test(tc, presettled_messages_wait_for_credit_rather_than_get_lost);
    tcase_add_test(tc, who_reads_nothing_is_given_little_whatever_its_credit);
    tcase_add_test(tc, who_settles_nothing_is_given_no_more_than_a_session_holds);
    tcase_add_test(tc, what_expires_is_settled_or_not_sent_and_costs_no_credit);
    tcase_add_test(tc, a_message_too_long_for_one_receiver_stays_for_another);
    tcase_add_test(tc, a_message_that_is_accepted_before_its_last_frame_is_weighed);
    tcase_add_test(tc, links_that_the_broker_counts_are_not_weighed);
    tcase_add_test(tc,
                   a_huge_range_is_settled_in_steps_and_spares_what_is_sent_meanwhile);
    tcase_add_test(tc, links_that_come_and_go_do_not_starve_one_that_stays);
    tcase_add_test(tc, credit_that_comes_and_goes_unread_leaves_nothing_behind);
    tcase_add_test(tc, a_long_message_of_another_protocol_waits_for_room);
    suite_add_tcase(suite, tc);
    return suite;
}
