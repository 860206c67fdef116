/* Tests the consumers, gets and settlements of AMQP 0-9-1 against a real broker. */
#include "broker/core/internal.h"
#include "broker/core/outbox.h"
#include "broker/delivery/withdraw.h"
#include "broker/operator/operate.h"
#include "protocol/amqp091/internal.h"
#include "tests/unit/protocol/amqp091/rig.h"
#include "tests/unit/protocol/amqp091/suites.h"

#define EXPECT(text) ck_assert_str_eq(rig091_output(r), text)
#define DEMO         .queue = LITERAL("demo")
#define REPLIES      .queue = LITERAL(DIRECT_REPLY_NAME)
#define TAG          .consumer_tag = LITERAL("tag")

static struct rig rig;
static struct rig *const r = &rig;

static void
setup(void)
{
    rig091_init(r, true);
    rig091_open(r, 0);
    rig091_publish(r, 2, "", "demo", "a");
    rig091_publish(r, 2, "", "demo", "b");
    EXPECT("");
}

static void
teardown(void)
{
    rig_fini(r);
}

static const struct amqp091 *
connection(void)
{
    return r->sockets.stream.state;
}

static void
consume_both(void)
{
    SEND(r, 1, BASIC_CONSUME, DEMO, TAG, .no_wait = true);
    EXPECT("1:basic.deliver(1) 'a' 1:basic.deliver(2) 'b'");
}

static void
set_setting(enum setting_id id, uint64_t value)
{
    uint64_t batch;
    const struct record_settings_set set = {.count = 1, .items = {{id, value}}};
    ck_assert_int_eq(broker_set_settings(r->world.b, LITERAL("demo"), &set, &batch), ST_OK);
}

static void
delete_demo(void)
{
    uint64_t batch;
    ck_assert_int_eq(broker_delete_queue(r->world.b, LITERAL("demo"), &batch), ST_OK);
}

static struct client *
first_client(void)
{
    return CONTAINER_OF(list_first(&leader_queue_use(world_queue(&r->world))->clients.all),
                        struct client, in_leader_queue);
}

static void
end_consumer(void)
{
    uint64_t batch;
    ck_assert_int_eq(broker_end_session(r->world.b, LITERAL("demo"),
                                        first_client()->consumer->session->number, &batch),
                     ST_OK);
}

START_TEST(only_a_deletion_or_an_operator_cancels_a_consumer)
{
    static const char *const expected[END_REASON_COUNT] = {
        [END_LOST] = "",
        [END_MOVING] = "0:connection.close(320)",
        [END_DELETED] = "1:basic.cancel",
        [END_OPERATOR] = "1:basic.cancel",
        [END_REVOKED] = "1:channel.close(403)",
        [END_TAKEN_OVER] = "",
        [END_TIMED_OUT] = "1:channel.close(406)",
    };
    consume_both();
    outbox_close(r->world.b, first_client(), (enum end_reason)_i, BATCH_NONE);
    EXPECT(expected[_i]);
    ck_assert_int_eq(r->sockets.stream.ending != ENDING_NONE, expected[_i][0] != '1');
}
END_TEST

START_TEST(a_close_is_not_confirmed_if_its_acks_were_lost)
{
    consume_both();
    SEND(r, 1, BASIC_ACK, .multiple = true);
    SEND(r, 1, CHANNEL_CLOSE);
    (void)sockets_feed(&r->sockets, slice_of(NULL, 0));
    outbox_close(r->world.b, first_client(), END_LOST, BATCH_NONE);
    EXPECT("");
    ck_assert_int_eq(r->sockets.stream.ending, ENDING_SILENT);
}
END_TEST

START_TEST(a_busy_leader_requeues_the_messages_of_a_close_before_any_timer_runs)
{
    consume_both();
    r->world.b->work.limits[WORK_REQUESTS].class_steps = 1;
    if (_i == 0)
        SEND(r, 1, CHANNEL_CLOSE);
    else
        SEND(r, 0, CONNECTION_CLOSE);
    while (rig_step(r))
        ;
    ck_assert_uint_eq(world_queue(&r->world)->counts.in_flight, 0);
}
END_TEST

/* In the second case, the ack is already on its way when the consumer ends. */
START_TEST(an_ack_fails_after_an_operator_has_ended_its_consumer)
{
    consume_both();
    end_consumer();
    if (_i == 0) {
        SEND(r, 1, BASIC_REJECT, .delivery_tag = 2, .requeue = true);
        EXPECT("1:basic.cancel");
    }
    SEND(r, 1, BASIC_ACK, .delivery_tag = 1);
    (void)sockets_feed(&r->sockets, slice_of(NULL, 0));
    ck_assert_ptr_nonnull(strstr(rig091_output(r), "1:channel.close(406)"));
    ck_assert_uint_eq(world_queue(&r->world)->counts.messages, 2);
}
END_TEST

/* In the second case, another consumer has already processed the message. */
START_TEST(a_commit_fails_after_an_operator_has_ended_its_consumer)
{
    consume_both();
    SEND(r, 1, TX_SELECT);
    SEND(r, 1, BASIC_ACK, .multiple = true);
    rig091_publish(r, 1, "", "demo", "c");
    EXPECT("1:tx.select-ok");
    end_consumer();
    if (_i)
        SEND(r, 2, BASIC_CONSUME, DEMO, .no_ack = true);
    (void)rig091_output(r);
    SEND(r, 1, TX_COMMIT);
    EXPECT("1:channel.close(406)");
    ck_assert_uint_eq(world_queue(&r->world)->counts.messages, _i ? 0 : 2);
}
END_TEST

START_TEST(a_commit_skips_a_deleted_message_but_not_a_dead_letter)
{
    consume_both();
    SEND(r, 1, TX_SELECT);
    SEND(r, 1, BASIC_ACK, .multiple = true);
    EXPECT("1:tx.select-ok");
    struct client *c = first_client();
    struct message *m =
        CONTAINER_OF(list_first(&c->consumer->session->unacked), struct message, in_unacked);
    (void)withdraw_message(r->world.b, c->lq, m, _i ? REMOVED_MOVED : REMOVED_DELETED);
    SEND(r, 1, TX_COMMIT);
    EXPECT(_i ? "1:channel.close(406)" : "1:tx.commit-ok");
}
END_TEST

START_TEST(a_hundred_acks_need_two_requests_and_no_credit)
{
    for (int i = 2; i < 200; i++)
        rig091_publish(r, 2, "", "demo", "");
    SEND(r, 1, BASIC_QOS, .prefetch_count = 100);
    SEND(r, 1, BASIC_CONSUME, DEMO);
    rig_run(r);
    for (uint64_t i = 0; i < (_i ? 1 : 100); i++)
        SEND(r, 1, BASIC_ACK, .delivery_tag = 100 - i * 37 % 100, .multiple = _i);
    (void)sockets_feed(&r->sockets, slice_of(NULL, 0));
    ck_assert_uint_eq(r->sockets.stream.pending_requests, 2);
    rig_run(r);
    SEND(r, 1, BASIC_ACK, .multiple = true);
    rig_run(r);
    ck_assert_uint_eq(world_queue(&r->world)->counts.messages, 0);
}
END_TEST

START_TEST(a_rollback_leaves_deliveries_unacked_and_a_commit_settles_them)
{
    consume_both();
    SEND(r, 1, TX_SELECT);
    SEND(r, 1, BASIC_ACK, .delivery_tag = 2, .multiple = true);
    SEND(r, 1, TX_ROLLBACK);
    SEND(r, 1, BASIC_REJECT, .delivery_tag = 2, .requeue = true);
    SEND(r, 1, BASIC_ACK, .multiple = true);
    EXPECT("1:tx.select-ok 1:tx.rollback-ok");
    ck_assert_uint_eq(world_queue(&r->world)->counts.in_flight, 2);
    SEND(r, 1, TX_COMMIT);
    EXPECT("1:tx.commit-ok 1:basic.deliver(3) 'b'");
    ck_assert_uint_eq(world_queue(&r->world)->counts.messages, 1);
    SEND(r, 1, BASIC_ACK, .delivery_tag = 3);
    SEND(r, 1, BASIC_ACK, .delivery_tag = 3);
    SEND(r, 2, BASIC_CONSUME, DEMO, .no_wait = true);
    ck_assert_ptr_nonnull(strstr(rig091_output(r), "1:channel.close(406)"));
    ck_assert_uint_eq(world_queue(&r->world)->counts.messages, 1);
}
END_TEST

START_TEST(delete_ok_precedes_the_cancel_of_the_channels_own_consumer)
{
    SEND(r, 1, QUEUE_DECLARE, .queue = LITERAL("own"), .no_wait = true);
    SEND(r, 1, BASIC_CONSUME, .queue = LITERAL("own"), TAG);
    EXPECT("1:basic.consume-ok");
    SEND(r, 1, QUEUE_DELETE, .queue = LITERAL("own"));
    EXPECT("1:queue.delete-ok 1:basic.cancel");
}
END_TEST

START_TEST(a_commit_succeeds_after_the_queue_is_deleted)
{
    consume_both();
    SEND(r, 1, TX_SELECT);
    SEND(r, 1, BASIC_ACK, .multiple = true);
    EXPECT("1:tx.select-ok");
    delete_demo();
    EXPECT("1:basic.cancel");
    ck_assert_uint_gt(connection()->accounted_bytes, 0);
    SEND(r, 1, TX_COMMIT);
    EXPECT("1:tx.commit-ok");
    ck_assert_uint_eq(connection()->clients.count + connection()->accounted_bytes, 0);
}
END_TEST

START_TEST(an_ack_timeout_closes_the_channel_and_requeues_its_messages)
{
    set_setting(SETTING_ACK_TIMEOUT_SECS, 1);
    if (_i == 0) {
        consume_both();
    } else {
        SEND(r, 1, BASIC_GET, DEMO);
        EXPECT("1:basic.get-ok(1) 'a'");
    }
    world_tick(&r->world, 2000);
    EXPECT("1:channel.close(406)");
    SEND(r, 2, BASIC_CONSUME, DEMO, TAG, .no_wait = true);
    EXPECT("2:basic.deliver(1) 'a' 2:basic.deliver(2) 'b'");
}
END_TEST

START_TEST(a_commit_has_no_effect_after_an_ack_timeout)
{
    set_setting(SETTING_ACK_TIMEOUT_SECS, 1);
    SEND(r, 1, TX_SELECT);
    SEND(r, 1, BASIC_GET, DEMO);
    EXPECT("1:tx.select-ok 1:basic.get-ok(1) 'a'");
    rig091_publish(r, 1, "", "demo", "c");
    SEND(r, 1, BASIC_ACK, .delivery_tag = 1);
    EXPECT("");
    world_tick(&r->world, 2000);
    SEND(r, 1, TX_COMMIT);
    EXPECT("1:channel.close(406)");
    ck_assert_uint_eq(world_queue(&r->world)->totals.received, 2);
}
END_TEST

/* Gets a message in a transaction that also publishes to the new queue "other". */
static void
begin_transaction(void)
{
    set_setting(SETTING_ACK_TIMEOUT_SECS, 1);
    SEND(r, 1, QUEUE_DECLARE, .queue = LITERAL("other"), .no_wait = true);
    SEND(r, 1, TX_SELECT);
    SEND(r, 1, BASIC_GET, DEMO);
    EXPECT("1:tx.select-ok 1:basic.get-ok(1) 'a'");
    rig091_publish(r, 1, "", "other", "c");
}

/* Lets the commit wait for memory until the delivery has timed out. Only rig_wait() makes the
 * connection retry it. */
static void
commit_until_timeout(void)
{
    broker_set_memory(r->world.b, false);
    SEND(r, 1, TX_COMMIT);
    EXPECT("0:connection.blocked");
    world_tick(&r->world, 2000);
    EXPECT("");
    ck_assert_uint_eq(world_queue(&r->world)->counts.in_flight, 0);
}

static struct queue *
queue_named(const char *name)
{
    return state_queue_by_name(r->world.b->state, slice_from_text(name));
}

/* The timeout in "demo" closes the channel, and the commit acknowledges a message of "input". */
START_TEST(a_closing_channel_skips_a_deleted_message_but_not_a_dead_letter)
{
    uint64_t batch;
    SEND(r, 2, QUEUE_DECLARE, .queue = LITERAL("input"), .no_wait = true);
    rig091_publish(r, 2, "", "input", "d");
    EXPECT("");
    begin_transaction();
    SEND(r, 1, BASIC_GET, .queue = LITERAL("input"));
    EXPECT("1:basic.get-ok(2) 'd'");
    SEND(r, 1, BASIC_ACK, .delivery_tag = 2);
    commit_until_timeout();
    const struct queue *input = queue_named("input");
    struct message *m = CONTAINER_OF(tree_first(&input->messages), struct message, in_ids);
    (void)withdraw_message(r->world.b, leader_queue_use(input), m,
                           _i ? REMOVED_MOVED : REMOVED_DELETED);
    ck_assert_int_eq(broker_delete_queue(r->world.b, LITERAL("input"), &batch), ST_OK);
    EXPECT("");
    broker_set_memory(r->world.b, true);
    rig_wait(r, 1000);
    ck_assert_int_eq(strstr(rig091_output(r), "1:tx.commit-ok") != NULL, !_i);
    ck_assert_uint_eq(queue_named("other")->counts.messages, !_i);
}
END_TEST

START_TEST(a_partial_commit_after_an_ack_timeout_names_its_method)
{
    const struct slice end_of_close = LITERAL("\0\132\0\24\316"); /* tx.commit */
    begin_transaction();
    set_setting(SETTING_MAX_MESSAGES, 2);
    rig091_publish(r, 1, "", "demo", "d");
    commit_until_timeout();
    broker_set_memory(r->world.b, true);
    rig_wait(r, 1000);
    rig_run(r);
    ck_assert_ptr_nonnull(
        memmem(r->received.data, r->received.size, end_of_close.data, end_of_close.size));
    EXPECT("0:connection.unblocked 1:channel.close(406)");
    ck_assert_uint_eq(queue_named("other")->counts.messages, 1);
}
END_TEST

START_TEST(an_ack_takes_effect_only_if_the_publishes_before_it_succeed)
{
    static const char *const outputs[] = {"", "1:channel.close(404)", "0:connection.close(506)"};
    consume_both();
    SEND(r, 1, BASIC_CANCEL, TAG, .no_wait = true);
    EXPECT("");
    set_setting(SETTING_MAX_MESSAGES, _i == 2 ? 3 : 4);
    rig091_publish(r, 1, "", "demo", "c");
    SEND(r, 1, BASIC_ACK, .delivery_tag = 2);
    rig091_publish(r, 1, "", "demo", "d");
    rig091_publish(r, 1, _i == 1 ? "missing" : "", "demo", "e");
    SEND(r, 1, BASIC_ACK, .multiple = true);
    EXPECT(outputs[_i]);
    ck_assert_uint_eq(world_queue(&r->world)->totals.acked, _i == 0 ? 2 : 1);
}
END_TEST

START_TEST(an_ack_makes_space_for_the_publish_after_it)
{
    consume_both();
    set_setting(SETTING_MAX_MESSAGES, 2);
    SEND(r, 1, BASIC_ACK, .delivery_tag = 1);
    rig091_publish(r, 1, "", "demo", "c");
    EXPECT("1:basic.deliver(3) 'c'");
}
END_TEST

START_TEST(a_publish_does_not_overtake_a_deferred_requeue)
{
    consume_both();
    rig091_publish(r, 1, "", "demo", "c");
    SEND(r, 1, BASIC_NACK, .delivery_tag = 1, .requeue = true);
    rig091_publish(r, 1, "", "demo", "d");
    EXPECT("1:basic.deliver(3) 'c' 1:basic.deliver(4) 'a' 1:basic.deliver(5) 'd'");
}
END_TEST

START_TEST(a_late_direct_reply_is_not_returned)
{
    rig091_publish(r, 1, "", DIRECT_REPLY_NAME ".0a", "c");
    EXPECT("");
}
END_TEST

START_TEST(a_get_is_no_consumer_in_the_statistics)
{
    struct queue_live live;
    consume_both();
    SEND(r, 2, BASIC_GET, DEMO);
    EXPECT("2:basic.get-empty");
    broker_queue_live(r->world.b, world_queue(&r->world), &live);
    ck_assert_uint_eq(live.columns[STATS_SUBSCRIBERS], 1);
}
END_TEST

START_TEST(deliveries_in_transit_precede_cancel_ok)
{
    SEND(r, 1, BASIC_CONSUME, DEMO, TAG, .no_ack = _i);
    SEND(r, 1, BASIC_CANCEL, TAG);
    EXPECT("1:basic.consume-ok 1:basic.deliver(1) 'a' 1:basic.deliver(2) 'b' 1:basic.cancel-ok");
    SEND(r, 1, BASIC_RECOVER, .requeue = true);
    SEND(r, 1, BASIC_CANCEL, TAG);
    EXPECT("1:basic.recover-ok 1:basic.cancel-ok");
    ck_assert_uint_eq(world_queue(&r->world)->session_order.count, 0);
    ck_assert_uint_eq(world_queue(&r->world)->counts.messages, _i ? 0 : 2);
}
END_TEST

START_TEST(a_client_that_does_not_read_gets_bounded_output)
{
    static char body[100000];
    memset(body, 'x', sizeof body - 1);
    for (int i = 0; i < 30; i++)
        rig091_publish(r, 2, "", "demo", body);
    EXPECT("");
    r->is_stalled = true;
    SEND(r, 1, BASIC_CONSUME, DEMO, .no_ack = true);
    rig_run(r);
    ck_assert_uint_lt(output_unsent_bytes(&r->sockets.stream.out),
                      LIMIT_AMQP_UNSENT_BYTES + 2 * sizeof body);
    ck_assert_uint_lt(output_memory_bytes(&r->sockets.stream.out), sizeof body);
    ck_assert_uint_gt(world_queue(&r->world)->counts.messages, 15);
    r->is_stalled = false;
    ck_assert_ptr_nonnull(strstr(rig091_output(r), "1:basic.deliver(32)"));
}
END_TEST

START_TEST(a_get_is_not_limited_by_the_capacity_of_its_link)
{
    set_setting(SETTING_MAX_SUBSCRIBER_CAPACITY, 1);
    for (int i = 0; i < 3; i++)
        SEND(r, 1, BASIC_GET, DEMO);
    EXPECT("1:basic.get-ok(1) 'a' 1:basic.get-ok(2) 'b' 1:basic.get-empty");
    SEND(r, 1, BASIC_GET, DEMO);
    (void)sockets_feed(&r->sockets, slice_of(NULL, 0));
    delete_demo();
    EXPECT("1:channel.close(404)");
}
END_TEST

START_TEST(gets_from_many_queues_keep_few_links)
{
    for (char name[] = "a"; name[0] <= 'z'; name[0]++) {
        struct queue_spec spec;
        world_spec(&spec, name);
        world_create(&r->world, &spec);
        SEND(r, 1, BASIC_GET, .queue = LITERAL(name));
        EXPECT("1:basic.get-empty");
    }
    ck_assert_uint_eq(connection()->clients.count, 16);
}
END_TEST

START_TEST(a_consumer_needs_its_permission_for_as_long_as_it_lasts)
{
    consume_both();
    rig_set_key(r, "secret", "", "*:publish");
    EXPECT("1:channel.close(403)");
    SEND(r, 2, BASIC_CONSUME, REPLIES, .no_ack = true);
    SEND(r, 2, BASIC_GET, DEMO);
    EXPECT("2:basic.consume-ok 2:channel.close(403)");
}
END_TEST

START_TEST(a_channel_has_one_reply_consumer_without_acks)
{
    SEND(r, 1, BASIC_CONSUME, REPLIES);
    EXPECT("1:channel.close(406)");
    SEND(r, 2, BASIC_CONSUME, REPLIES, TAG, .no_ack = true);
    SEND(r, 2, BASIC_CANCEL, TAG);
    SEND(r, 2, BASIC_CONSUME, REPLIES, TAG, .no_ack = true);
    SEND(r, 2, BASIC_CONSUME, REPLIES, .no_ack = true);
    EXPECT("2:basic.consume-ok 2:basic.cancel-ok 2:basic.consume-ok 2:channel.close(406)");
}
END_TEST

START_TEST(a_repeated_tag_or_a_recover_without_requeue_closes_the_connection)
{
    consume_both();
    if (_i)
        SEND(r, 1, BASIC_CONSUME, DEMO, TAG);
    else
        SEND(r, 1, BASIC_RECOVER);
    EXPECT(_i ? "0:connection.close(530)" : "0:connection.close(540)");
}
END_TEST

START_TEST(an_unlimited_prefetch_leaves_memory_for_publishes)
{
    static char body[100000];
    const struct queue_counts *counts = &world_queue(&r->world)->counts;
    memset(body, 'x', sizeof body - 1);
    memory_init(&r->world.b->memory, 8u << 20);
    SEND(r, 1, BASIC_CONSUME, DEMO);
    for (int i = 0; i < 45; i++) {
        rig091_publish(r, 2, "", "demo", body);
        rig_run(r);
    }
    rig_wait(r, 1000);
    ck_assert_uint_eq(counts->messages, 47);
    ck_assert(counts->in_flight > 30 && counts->in_flight < 40);
    SEND(r, 1, BASIC_ACK, .delivery_tag = 30, .multiple = true);
    rig_run(r);
    ck_assert_uint_eq(counts->in_flight, 17);
}
END_TEST

static void
delete_in_flight(void)
{
    struct client *c = first_client();
    LIST_FOREACH_SAFE (node, &c->consumer->session->unacked)
        (void)withdraw_message(r->world.b, c->lq, CONTAINER_OF(node, struct message, in_unacked),
                               REMOVED_DELETED);
}

START_TEST(waiting_deliveries_count_once_the_broker_has_released_them)
{
    static char body[60001];
    memset(body, 'x', sizeof body - 1);
    for (int i = 0; i < 10; i++)
        rig091_publish(r, 2, "", "demo", body);
    SEND(r, 1, BASIC_CONSUME, DEMO, .no_ack = _i == 0);
    r->is_stalled = true;
    rig_run(r);
    ck_assert_uint_eq(r->sockets.stream.stored_bytes, 0);
    if (_i == 0)
        delete_demo();
    else
        delete_in_flight();
    rig_wait(r, 3000);
    rig_run(r);
    ck_assert_uint_ge(r->sockets.stream.stored_bytes, 7 * sizeof body);
    r->is_stalled = false;
    rig_run(r);
    ck_assert_uint_eq(r->sockets.stream.stored_bytes, 0);
}
END_TEST

START_TEST(parsing_returns_after_a_rollback)
{
    struct sockets *s = &r->sockets;
    SEND(r, 1, TX_SELECT);
    rig_run(r);
    SEND(r, 1, TX_ROLLBACK);
    SEND(r, 1, TX_ROLLBACK);
    ck_assert_uint_eq(s->stream.protocol->parse(&s->stream, s->rest.data, s->rest.size),
                      s->rest.size / 2);
}
END_TEST

Suite *
suite_consumers(void)
{
    Suite *suite = suite_create("consumers");
    TCase *tc = tcase_create("consumers");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_loop_test(tc, only_a_deletion_or_an_operator_cancels_a_consumer, 0, END_REASON_COUNT);
    tcase_add_test(tc, a_close_is_not_confirmed_if_its_acks_were_lost);
    tcase_add_loop_test(tc, an_ack_fails_after_an_operator_has_ended_its_consumer, 0, 2);
    tcase_add_loop_test(tc, a_commit_fails_after_an_operator_has_ended_its_consumer, 0, 2);
    tcase_add_loop_test(tc, a_commit_skips_a_deleted_message_but_not_a_dead_letter, 0, 2);
    tcase_add_loop_test(tc, a_hundred_acks_need_two_requests_and_no_credit, 0, 2);
    tcase_add_test(tc, a_rollback_leaves_deliveries_unacked_and_a_commit_settles_them);
    tcase_add_test(tc, delete_ok_precedes_the_cancel_of_the_channels_own_consumer);
    tcase_add_test(tc, a_commit_succeeds_after_the_queue_is_deleted);
    tcase_add_test(tc, a_commit_has_no_effect_after_an_ack_timeout);
    tcase_add_loop_test(tc, a_closing_channel_skips_a_deleted_message_but_not_a_dead_letter, 0, 2);
    tcase_add_test(tc, a_partial_commit_after_an_ack_timeout_names_its_method);
    tcase_add_loop_test(tc, an_ack_timeout_closes_the_channel_and_requeues_its_messages, 0, 2);
    tcase_add_loop_test(tc, an_ack_takes_effect_only_if_the_publishes_before_it_succeed, 0, 3);
    tcase_add_test(tc, an_ack_makes_space_for_the_publish_after_it);
    tcase_add_test(tc, a_publish_does_not_overtake_a_deferred_requeue);
    tcase_add_test(tc, a_late_direct_reply_is_not_returned);
    tcase_add_test(tc, a_get_is_no_consumer_in_the_statistics);
    tcase_add_loop_test(tc, deliveries_in_transit_precede_cancel_ok, 0, 2);
    tcase_add_test(tc, a_client_that_does_not_read_gets_bounded_output);
    tcase_add_test(tc, a_get_is_not_limited_by_the_capacity_of_its_link);
    tcase_add_test(tc, gets_from_many_queues_keep_few_links);
    tcase_add_test(tc, a_consumer_needs_its_permission_for_as_long_as_it_lasts);
    tcase_add_test(tc, a_channel_has_one_reply_consumer_without_acks);
    tcase_add_loop_test(tc, a_repeated_tag_or_a_recover_without_requeue_closes_the_connection, 0,
                        2);
    tcase_add_test(tc, an_unlimited_prefetch_leaves_memory_for_publishes);
    tcase_add_loop_test(tc, waiting_deliveries_count_once_the_broker_has_released_them, 0, 2);
    tcase_add_loop_test(tc, a_busy_leader_requeues_the_messages_of_a_close_before_any_timer_runs, 0,
                        2);
    tcase_add_test(tc, parsing_returns_after_a_rollback);
    suite_add_tcase(suite, tc);
    return suite;
}
