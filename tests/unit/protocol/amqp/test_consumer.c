/* Tests AMQP links on which the client receives, against a real broker: credit, drain,
 * outcomes and memory limits. */
#include "tests/unit/protocol/amqp/client.h"

#include "broker/core/internal.h"
#include "broker/core/outbox.h"
#include "protocol/amqp/internal.h"
#include "queue/message/message_history.h"
#include "tests/unit/protocol/amqp/notation.h"

#include <string.h>

/* A FLOW frame for handle 0, with the client's delivery count and the link credit. */
#define CREDIT(count, more) "FLOW(0 100000 0 0 0 " #count " " #more ")"
#define DRAIN(count, more)  "FLOW(0 100000 0 0 0 " #count " " #more " _ yes)"
#define FIRST(text)         "TRANSFER(*) HEADER(no 4 _ yes 0) VALUE'" text "'"
#define AGAIN(text)         "TRANSFER(*) HEADER(no 4 _ no 1) VALUE'" text "'"

/* Publishes messages that are written in the notation and separated by semicolons. */
static void
publish(const char *messages, uint32_t ttl_ms)
{
    struct message_fields fields = message_fields_default();
    fields.type = BODY_AMQP;
    fields.ttl_ms = ttl_ms;
    while (*messages != '\0') {
        struct bytes b = {0};
        messages = notation_encode(messages, &b);
        rig_publish(&rig, fields, &(struct publish_parts){.body = slice_of(b.data, b.size)});
        bytes_fini(&b);
    }
}

static void
setup(void)
{
    client_setup();
    send_frames("ATTACH('r' 0 yes 2 _ SOURCE('queues/demo'))");
    EXPECT("ATTACH('r' 0 no 0 0 SOURCE('queues/demo' 0 _ 0 no _ #move# _ _ _ _) _ _ _ "
           "0 _ _)");
}

START_TEST(an_end_that_nobody_has_asked_for_closes_the_connection)
{
    static const char *const expected[END_REASON_COUNT] = {
        [END_LOST] = "",
        [END_MOVING] = "CLOSE(amqp:connection:forced)",
        [END_DELETED] = "DETACH(0 yes amqp:link:detach-forced)",
        [END_OPERATOR] = "DETACH(0 yes amqp:link:detach-forced)",
        [END_REVOKED] = "DETACH(0 yes amqp:unauthorized-access)",
        [END_TAKEN_OVER] = "DETACH(0 yes amqp:link:stolen)",
        [END_TIMED_OUT] = "",
    };
    struct list_node *first = list_first(&leader_queue_use(world_queue(&rig.world))->clients.all);
    outbox_close(rig.world.b, CONTAINER_OF(first, struct client, in_leader_queue),
                 (enum end_reason)_i, BATCH_NONE);
    EXPECT(expected[_i]);
    ck_assert_int_eq(rig.sockets.stream.ending != ENDING_NONE,
                     _i == END_LOST || _i == END_MOVING || _i == END_TIMED_OUT);
}
END_TEST

START_TEST(all_sections_arrive_as_they_were_sent)
{
#define SECTIONS                                                                                   \
    "DELIVERY_ANNOTATIONS{#a# 1} MESSAGE_ANNOTATIONS{#b# 2} PROPERTIES('id') "                     \
    "APPLICATION_PROPERTIES{'c' yes} DATA<d> DATA<e> FOOTER{#f# 3}"
    publish("HEADER(yes 200 7 no 99) " SECTIONS, 0);
    send_frames(CREDIT(0, 1));
    EXPECT("TRANSFER(0 0 ?16? 0 no no) HEADER(yes 200 7 yes 0) " SECTIONS);
}
END_TEST

START_TEST(a_message_of_another_protocol_is_converted)
{
    struct message_fields fields = {
        .type = BODY_TEXT, .durability = 2, .priority = 3, .attributes_kind = ATTRIBUTES_JSON};
    const struct publish_parts parts = {.body = slice_from_text("\\u0061"),
                                        .key = slice_from_text("k"),
                                        .attributes = slice_from_text("{\"b\":\"1\",\"a\":\"\"}")};
    rig_publish(&rig, fields, &parts);
    fields = (struct message_fields){.type = BODY_BINARY, .priority = 16};
    rig_publish(&rig, fields, &(struct publish_parts){.body = slice_from_text("YWI=")});
    send_frames(CREDIT(0, 2));
    EXPECT("* HEADER(yes 9 _ yes 0) PROPERTIES('*' _ _ _ _ _ _ _ _ 1796* 'k') "
           "APPLICATION_PROPERTIES{'a' '' 'b' '1'} VALUE'a'; * HEADER(no 0 *) DATA<ab>");
}
END_TEST

static const struct {
    const char *disposition; /* The settled and state fields of the client's DISPOSITION. */
    const char *expected;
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

START_TEST(outcome_takes_effect_when_it_is_committed)
{
    publish("VALUE'a'", 0);
    send_frames(CREDIT(0, 5));
    EXPECT(FIRST("a"));
    send_frames("DISPOSITION(yes 0 _ %s)", outcomes[_i].disposition);
    EXPECT_OF(received_so_far(), "");
    EXPECT(outcomes[_i].expected);
    ck_assert_uint_eq(demo()->counts.messages, outcomes[_i].left);
}
END_TEST

START_TEST(a_dead_letter_keeps_the_description_as_one_line)
{
    publish("VALUE'a'", 0);
    send_frames(CREDIT(0, 1));
    receive_frames();
    send_frames("DISPOSITION(yes 0 0 yes REJECTED(ERROR(#app:stock# 'no\nstock')))");
    receive_frames();
    const struct message *m = CONTAINER_OF(tree_first(&demo()->dead), struct message, in_ids);
    ck_assert(slice_equal(blob_slice(m->history->text), slice_from_text("no stock")));
}
END_TEST

START_TEST(a_range_may_be_wide_and_may_wrap_but_not_run_backwards)
{
    const struct amqp *a = rig.sockets.stream.state;
    CONTAINER_OF(a->sessions.first, struct amqp_session, in_connection.node)->next_delivery =
        UINT32_MAX - 1;
    publish("VALUE'a'; VALUE'b'; VALUE'c'; VALUE'd'; VALUE'e'", 0);
    send_frames(CREDIT(0, 4294967295));
    receive_frames();
    send_frames("DISPOSITION(yes 2 1 yes); DISPOSITION(yes 7 9 yes); DISPOSITION(yes "
                "4294967295 0 yes)");
    receive_frames();
    ck_assert_uint_eq(demo()->counts.messages, 3);
    send_frames("DISPOSITION(yes 0 4294967295 yes)");
    receive_frames();
    ck_assert_uint_eq(demo()->counts.messages, 1);
}
END_TEST

START_TEST(revoked_credit_preserves_order_and_delivery_count)
{
    publish("VALUE'a'; VALUE'b'; VALUE'c'; VALUE'd'", 0);
    send_frames(CREDIT(0, 3) ";" CREDIT(0, 1));
    EXPECT(FIRST("a"));
    ck_assert_uint_eq(demo()->counts.in_flight, 1);
    send_frames(CREDIT(0, 3)); /* The client has not seen the first delivery yet. */
    EXPECT(FIRST("b") "; " FIRST("c"));
    ck_assert_uint_eq(demo()->counts.in_flight, 3);
}
END_TEST

START_TEST(a_release_just_before_a_detach_counts_once)
{
    publish("VALUE'a'", 0);
    send_frames(CREDIT(0, 10));
    receive_frames();
    send_frames("DISPOSITION(yes 0 0 yes RELEASED()); DETACH(0 yes);"
                "ATTACH('r' 0 yes _ _ SOURCE('queues/demo')); " CREDIT(0, 1));
    EXPECT("DETACH(0 yes _); ATTACH(*); " AGAIN("a"));
}
END_TEST

START_TEST(a_release_in_transit_at_the_ack_timeout_does_not_end_the_next_delivery)
{
    struct record_settings_set change = {1, {{SETTING_ACK_TIMEOUT_SECS, 5}}};
    uint64_t batch;
    ck_assert_int_eq(broker_set_settings(rig.world.b, slice_from_text("demo"), &change, &batch),
                     ST_OK);
    publish("VALUE'a'", 0);
    send_frames(CREDIT(0, 10));
    EXPECT(FIRST("a"));
    world_tick(&rig.world, 5000); /* The link has not received the revocation yet. */
    send_frames("DISPOSITION(yes 0 0 yes RELEASED())");
    EXPECT(AGAIN("a"));
    send_frames("DISPOSITION(yes 1 1 yes RELEASED())");
    EXPECT("TRANSFER(*) HEADER(no 4 _ no 2) VALUE'a'");
}
END_TEST

START_TEST(drain_reply_follows_its_messages_when_the_window_opens)
{
    publish("VALUE'a'; DATA*100000*", 0);
    send_frames("FLOW(0 2 0 0 0 0 10 _ yes)");
    EXPECT(FIRST("a") "; TRANSFER(0 1 * yes) HEADER(*) ...");
    send_frames("FLOW(2 1 0 0)");
    EXPECT("TRANSFER(0 1 * no) ...; FLOW(* 0 10 0 _ yes)");
    publish("VALUE'b'", 0);
    EXPECT("");
    send_frames(DRAIN(10, 1));
    EXPECT(FIRST("b") "; FLOW(* 0 11 0 _ yes)");
}
END_TEST

START_TEST(a_revoked_delivery_does_not_continue_as_unsettled)
{
    struct record_settings_set change = {1, {{SETTING_ACK_TIMEOUT_SECS, 5}}};
    uint64_t batch;
    ck_assert_int_eq(broker_set_settings(rig.world.b, slice_from_text("demo"), &change, &batch),
                     ST_OK);
    publish("DATA*100000*", 0);
    send_frames("FLOW(0 1 0 0 0 0 1)");
    EXPECT("TRANSFER(0 0 * 0 no yes) HEADER(*) ...");
    rig_wait(&rig, 6000);
    EXPECT("DISPOSITION(no 0 0 yes)");
    send_frames("FLOW(1 1 0 0)");
    EXPECT("TRANSFER(0 0 * 0 _ no) ...");
}
END_TEST

START_TEST(cancelled_drain_consumes_no_credit)
{
    send_frames(DRAIN(0, 5) ";" CREDIT(0, 5));
    EXPECT("");
    publish("VALUE'a'", 0);
    EXPECT(FIRST("a"));
}
END_TEST

START_TEST(presettled_messages_wait_for_credit_rather_than_get_lost)
{
    publish("VALUE'a'; VALUE'b'", 0);
    send_frames("DETACH(0 yes); ATTACH('r' 0 yes 1 _ SOURCE('queues/demo'));" CREDIT(
        0, 2) ";" CREDIT(0, 1));
    EXPECT("DETACH(*); ATTACH('r' 0 no 1 *); TRANSFER(* yes no) * VALUE'a'");
    send_frames(CREDIT(1, 1));
    EXPECT(FIRST("b"));
    ck_assert_uint_eq(demo()->counts.messages, 0);
}
END_TEST

START_TEST(output_to_a_stalled_receiver_is_bounded_despite_credit)
{
    for (int i = 0; i < 100; i++)
        publish("DATA*50000*", 0);
    rig.is_stalled = true;
    send_frames(CREDIT(0, 4294967295));
    receive_frames();
    ck_assert_uint_le(output_unsent_bytes(&rig.sockets.stream.out),
                      LIMIT_AMQP_UNSENT_BYTES + LIMIT_AMQP_FRAME_BYTES);
    ck_assert_uint_le(demo()->counts.in_flight, LIMIT_LINK_UNSENT_BYTES / 50000 + 1);
    rig.is_stalled = false;
    rig_run(&rig);
    ck_assert_uint_gt(rig.received.size, 100 * 50000);
}
END_TEST

START_TEST(unsettled_deliveries_are_limited_to_the_maximum_capacity)
{
    for (int i = 0; i < LIMIT_CAPACITY + 2; i++)
        publish("VALUE'a'", 0);
    send_frames(CREDIT(0, 4294967295));
    receive_frames();
    ck_assert_uint_eq(demo()->counts.in_flight, LIMIT_CAPACITY);
    send_frames("DISPOSITION(yes 5 5 yes)");
    EXPECT(FIRST("a"));
}
END_TEST

START_TEST(expired_message_is_settled_or_skipped_without_using_credit)
{
    publish("VALUE'a'; VALUE'b'", 1000);
    publish("VALUE'c'", 0);
    send_frames("FLOW(0 1 0 0 0 0 2)");
    EXPECT(FIRST("a"));
    rig_wait(&rig, 30000);
    EXPECT("DISPOSITION(no 0 0 yes)");
    send_frames("FLOW(1 9 0 0)");
    EXPECT(FIRST("c"));
}
END_TEST

START_TEST(a_message_too_long_for_one_receiver_stays_for_another)
{
    publish("DATA*200*", 0);
    send_frames("ATTACH('small' 1 yes _ _ SOURCE('queues/demo') _ _ _ _ 100); FLOW(0 9 0 0 1 0 "
                "1)");
    EXPECT("ATTACH(*); DETACH(1 yes amqp:link:message-size-exceeded)");
    send_frames(CREDIT(0, 1));
    EXPECT("TRANSFER(0 0 *) HEADER(* no 1) DATA?200?");
}
END_TEST

START_TEST(message_settled_before_its_last_frame_counts_as_stored_bytes)
{
    publish("DATA*200000*", 0);
    send_frames("FLOW(0 1 0 0 0 0 1)");
    receive_frames();
    ck_assert_uint_eq(rig.sockets.stream.stored_bytes, 0);
    send_frames("DISPOSITION(yes 0 0 yes)");
    ck_assert_uint_ge(rig.sockets.stream.stored_bytes, 200000);
}
END_TEST

START_TEST(only_refused_links_count_as_stored_bytes)
{
    for (unsigned handle = 1; handle < 100; handle++)
        send_frames("ATTACH('r' %u yes _ _ SOURCE('queues/demo'))", handle);
    receive_frames();
    ck_assert_uint_eq(rig.sockets.stream.stored_bytes, 0);
    for (unsigned handle = 100; handle < 300; handle++)
        send_frames("ATTACH('r' %u yes _ _ SOURCE('nowhere'))", handle);
    ck_assert_uint_gt(rig.sockets.stream.stored_bytes, 0);
}
END_TEST

START_TEST(large_range_is_settled_in_steps_and_excludes_later_deliveries)
{
    enum { LINKS = 5, LATER = 10 };
    for (int i = 0; i < LINKS * LIMIT_CAPACITY + LATER; i++)
        publish("VALUE'a'", 0);
    for (unsigned h = 1; h <= LINKS; h++)
        send_frames("ATTACH('r' %u yes _ _ SOURCE('queues/demo')); FLOW(0 9999 0 0 %u 0 9999)", h,
                    h);
    receive_frames();
    send_frames("DISPOSITION(yes 0 4294967295 yes)");
    ck_assert_uint_eq(rig.sockets.stream.pending_requests, LIMIT_PENDING_REQUESTS);
    receive_frames();
    ck_assert_uint_eq(demo()->counts.messages, LATER);
}
END_TEST

/* Short-lived links occur if client threads share a connection and each creates a link
 * for a single message. */
START_TEST(short_lived_links_do_not_starve_a_long_lived_link)
{
    publish("VALUE'a'", 0);
    send_frames(CREDIT(0, 1));
    for (int i = 0; i < 20; i++)
        send_frames("ATTACH('brief' 1 yes _ _ SOURCE('queues/demo')); DETACH(1 yes)");
    const char *transfer = strstr(receive_frames(), "TRANSFER");
    ck_assert(transfer != NULL && strstr(transfer, "DETACH") != NULL);
}
END_TEST

START_TEST(toggling_credit_without_reading_does_not_accumulate_state)
{
    publish("VALUE'a'", 0);
    rig.is_stalled = true;
    send_frames("FLOW(0 0 0 0 _ _ _ _ _ yes)");
    for (int i = 0; i < 100; i++) {
        send_frames(CREDIT(0, 1) ";" CREDIT(0, 0));
        receive_frames();
    }
    ck_assert_uint_le(rig.sockets.stream.out.marks.count, 1);
}
END_TEST

START_TEST(large_conversion_waits_for_memory)
{
    static uint8_t text[STREAM_LONG_BYTES];
    memset(text, 'x', sizeof text);
    rig_publish(&rig, message_fields_default(),
                &(struct publish_parts){.body = slice_of(text, sizeof text)});
    rig.sockets.is_full = true;
    send_frames(CREDIT(0, 1));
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
    tcase_add_checked_fixture(tc, setup, client_teardown);
    tcase_add_test(tc, all_sections_arrive_as_they_were_sent);
    tcase_add_test(tc, a_message_of_another_protocol_is_converted);
    tcase_add_loop_test(tc, outcome_takes_effect_when_it_is_committed, 0,
                        sizeof outcomes / sizeof outcomes[0]);
    tcase_add_test(tc, a_dead_letter_keeps_the_description_as_one_line);
    tcase_add_test(tc, a_range_may_be_wide_and_may_wrap_but_not_run_backwards);
    tcase_add_test(tc, revoked_credit_preserves_order_and_delivery_count);
    tcase_add_test(tc, a_release_just_before_a_detach_counts_once);
    tcase_add_test(tc, a_release_in_transit_at_the_ack_timeout_does_not_end_the_next_delivery);
    tcase_add_test(tc, drain_reply_follows_its_messages_when_the_window_opens);
    tcase_add_test(tc, a_revoked_delivery_does_not_continue_as_unsettled);
    tcase_add_test(tc, cancelled_drain_consumes_no_credit);
    tcase_add_test(tc, presettled_messages_wait_for_credit_rather_than_get_lost);
    tcase_add_test(tc, output_to_a_stalled_receiver_is_bounded_despite_credit);
    tcase_add_test(tc, unsettled_deliveries_are_limited_to_the_maximum_capacity);
    tcase_add_test(tc, expired_message_is_settled_or_skipped_without_using_credit);
    tcase_add_test(tc, a_message_too_long_for_one_receiver_stays_for_another);
    tcase_add_test(tc, message_settled_before_its_last_frame_counts_as_stored_bytes);
    tcase_add_test(tc, only_refused_links_count_as_stored_bytes);
    tcase_add_test(tc, large_range_is_settled_in_steps_and_excludes_later_deliveries);
    tcase_add_test(tc, short_lived_links_do_not_starve_a_long_lived_link);
    tcase_add_test(tc, toggling_credit_without_reading_does_not_accumulate_state);
    tcase_add_test(tc, large_conversion_waits_for_memory);
    tcase_add_loop_test(tc, an_end_that_nobody_has_asked_for_closes_the_connection, 0,
                        END_REASON_COUNT);
    suite_add_tcase(suite, tc);
    return suite;
}
