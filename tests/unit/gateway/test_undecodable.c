/* Tests that a message that cannot be decoded affects only its own client. In each test, the
 * publisher BYSTANDER uses the same node. */
#include "base/mem.h"
#include "gateway/internal.h"
#include "replica/internal.h"
#include "rpc/transaction.h"
#include "suites.h"
#include "tests/unit/gateway/rig.h"

#define BYSTANDER 9

static struct rig *rig;

static void
set_up(void)
{
    rig = rig_begin();
    rig_log_in(HOME, BYSTANDER, ROLE_PUBLISHER);
}

static void
tear_down(void)
{
    rig_publish(HOME, BYSTANDER, "last");
    rig_end();
}

static uint64_t
clients_on_leader(void)
{
    struct queue_live live;
    broker_queue_live(replica_broker(rig_replica(OLD)), rig_queue(OLD), &live);
    return live.tasks;
}

static struct request *
malformed_publish(uint64_t conn)
{
    struct request *r = rig_message(conn, "bad");
    r->publish.fields.key_size = 4; /* This is more than the entire message. */
    return r;
}

/* Makes the leader send a message to HOME that its broker has not created. */
static void
inject(struct rpc_msg *rpc)
{
    uint64_t gateway;
    ck_assert(
        gateway_leader_origin(rig_replica(OLD)->gateway_leader, HOME, &rpc->origin, &gateway));
    gateway_leader_deliver(rig_replica(OLD)->gateway_leader, rpc);
}

START_TEST(a_malformed_request_fails_in_its_turn)
{
    rig_log_in(HOME, 1, ROLE_PUBLISHER);
    if (_i == 1)
        rig->loses[OLD][HOME] = LOSES_CHANNEL;
    rig_send(HOME, rig_message(1, "a"));
    rig_send(HOME, malformed_publish(1));
    rig_send(HOME, rig_message(1, "b"));
    if (_i == 1)
        rig_fail_over(OTHER);
    expect_reported(HOME, "1:ok 1:refused 1:ok");
    ck_assert_uint_eq(rig->code, FAILURE_INTERNAL);
    ck_assert_uint_eq(rig_queue(HOME)->counts.messages, 2);
}
END_TEST

START_TEST(a_malformed_request_without_a_login_fails)
{
    struct api_request *receive = rig_receive(1);
    receive->identity.via = VIA_COUNT;
    rig_send(HOME, receive);
    expect_reported(HOME, "1:refused");
    rig_send(HOME, rig_login(2, ROLE_COUNT));
    expect_reported(HOME, "2:refused");
    rig_close(HOME, 2);
    expect_reported(HOME, "");
    ck_assert_uint_eq(rig_status(HOME)->clients, 1);
}
END_TEST

static struct request *
plain_publish(uint64_t conn, bool is_chained)
{
    static const struct transaction_target target = {4, "demo", .is_optional = false};
    struct transaction *t = transaction_new();
    struct publish_fields publish = {.fields = message_fields_default()};
    t->credential.key = KEY_ANONYMOUS;
    t->is_plain_publish = true;
    ck_assert(publish_set_parts(&publish, &(struct publish_parts){.body = slice_from_text("a")}));
    ck_assert_uint_eq(transaction_add_send(t, &target, &publish), 0);
    struct request *r = transaction_request_new(t, conn, slice_of(NULL, 0));
    r->rpc.is_chained = is_chained;
    return r;
}

START_TEST(a_malformed_publish_breaks_the_chain_of_its_connection)
{
    struct request *registration = rig_request(RPC_LOGIN, rpc_client_id(1, RPC_CLIENTS - 1));
    struct request *malformed = plain_publish(1, true);
    registration->login->node.request = NODE_CONNECTION;
    malformed->transaction->sends[0].publish.fields.key_size = 4;
    rig_expect_ok(HOME, registration);
    rig_send(HOME, plain_publish(1, false));
    rig_send(HOME, malformed);
    rig_send(HOME, plain_publish(1, true));
    expect_reported(HOME, "1:ok 1:refused 1:refused");
    ck_assert_uint_eq(rig->code, FAILURE_CHAIN_BROKEN);
    ck_assert_uint_eq(rig_queue(HOME)->counts.messages, 1);
}
END_TEST

START_TEST(a_request_above_the_format_version_fails_with_that_reason)
{
    struct channel *channel = &rig_replica(HOME)->gateway->channel;
    const struct gateway_header header = {GATEWAY_UP, rig_replica(HOME)->gateway->epoch,
                                          .serial = rig_replica(HOME)->gateway->serial};
    rig_send(HOME, rig_message(BYSTANDER, "new"));
    channel->writer.version = FORMAT_VERSION_CURRENT + 1;
    channel_flush(channel, &header, rig->three.now_ms);
    expect_reported(HOME, "9:refused");
    ck_assert_uint_eq(rig->code, FAILURE_FORMAT_VERSION);
    ck_assert_uint_eq(rig_queue(OLD)->counts.messages, 0);
}
END_TEST

START_TEST(a_link_whose_settlement_is_malformed_is_disconnected)
{
    rig_expect_ok(HOME, rig_link(1, false));
    rig_send(HOME, rig_settle(1, rig->delivered, OUTCOME_UNSEEN + 1));
    expect_reported(HOME, "1:close");
    ck_assert_uint_eq(clients_on_leader(), 1);
}
END_TEST

START_TEST(a_client_whose_reattach_is_malformed_is_disconnected)
{
    rig_log_in(HOME, 1, ROLE_SUBSCRIBER);
    gateway_client_find(rig_replica(HOME)->gateway, 1)->reattach_state.role = ROLE_COUNT;
    rig_fail_over(OTHER);
    expect_reported(HOME, "1:close");
}
END_TEST

/* Each request may have taken effect, so an error could be false. */
START_TEST(a_malformed_reply_disconnects_its_client)
{
    rig_log_in(HOME, 1, ROLE_PUBLISHER);
    rig_log_in(HOME, 2, ROLE_ADMIN);
    rig->loses_requests = true;
    struct request *requests[] = {rig_message(1, "a"), rig_admin(2, ADMIN_DELMSG)};
    struct api_request *receive = rig_receive(3);
    for (size_t i = 0; i < 2; i++) {
        rig_send(HOME, requests[i]);
        struct request *reply = (struct request *)(void *)rpc_copy(&requests[i]->rpc);
        reply->reply.code = FAILURE_END;
        inject(&reply->rpc);
    }
    rig_send(HOME, receive);
    receive = (struct api_request *)(void *)rpc_copy(&receive->rpc);
    receive->code = FAILURE_END;
    inject(&receive->rpc);
    expect_reported(HOME, "1:close 2:close 3:close");
    ck_assert_int_eq(rig->end_reason, END_LOST);
    rig->loses_requests = false;
    rig_run(500);
    ck_assert_uint_eq(clients_on_leader(), 1);
}
END_TEST

static void
inject_delivery(uint64_t conn, struct blob *body, uint8_t priority)
{
    const struct delivery d = {.rpc = {.conn = conn, .kind = RPC_DELIVERY},
                               .body = blob_get(body),
                               .fields = {.body_size = body->size, .priority = priority}};
    inject(mem_copy(&d, sizeof d));
}

/* The second delivery has an invalid priority, and the third refers to its body. */
START_TEST(a_delivery_that_refers_to_a_skipped_body_is_sent_again)
{
    struct blob *bodies[] = {blob_copy(slice_from_text("a")), blob_copy(slice_from_text("b"))};
    for (uint64_t conn = 1; conn <= 3; conn++)
        rig_expect_ok(HOME, rig_link(conn, false));
    inject_delivery(1, bodies[0], 1);
    expect_reported(HOME, "1:got(a)");
    inject_delivery(2, bodies[1], UINT8_MAX);
    inject_delivery(3, bodies[1], 1);
    expect_reported(HOME, "2:close 3:got(b)");
    ck_assert_uint_eq(clients_on_leader(), 3);
    blob_put(bodies[0]);
    blob_put(bodies[1]);
}
END_TEST

Suite *
undecodable_suite(void)
{
    Suite *s = suite_create("undecodable");
    TCase *t = tcase_create("undecodable");
    tcase_add_checked_fixture(t, set_up, tear_down);
    tcase_add_loop_test(t, a_malformed_request_fails_in_its_turn, 0, 2);
    tcase_add_test(t, a_malformed_request_without_a_login_fails);
    tcase_add_test(t, a_malformed_publish_breaks_the_chain_of_its_connection);
    tcase_add_test(t, a_request_above_the_format_version_fails_with_that_reason);
    tcase_add_test(t, a_link_whose_settlement_is_malformed_is_disconnected);
    tcase_add_test(t, a_client_whose_reattach_is_malformed_is_disconnected);
    tcase_add_test(t, a_malformed_reply_disconnects_its_client);
    tcase_add_test(t, a_delivery_that_refers_to_a_skipped_body_is_sent_again);
    suite_add_tcase(s, t);
    return s;
}
