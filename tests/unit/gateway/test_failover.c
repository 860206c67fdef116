/* Tests transparent failover. Each test runs twice. In one run, the clients' own node
 * becomes the leader, and in the other run, the other follower does. Client 9 publishes
 * on the other follower. */
#include "base/mem.h"
#include "broker/core/events.h"
#include "broker/operator/operate.h"
#include "gateway/internal.h"
#include "rpc/transaction.h"
#include "suites.h"
#include "tests/unit/gateway/rig.h"

#include <string.h>

#define NEXT (_i)

static struct rig *rig;

static void
set_up(void)
{
    rig = rig_begin();
    rig_log_in(OTHER, 9, ROLE_PUBLISHER);
}

/* Drops the gateway frames from the leader to the clients' node (HOME). Changes still
 * commit, but HOME receives no replies. */
static void
lose_replies(void)
{
    rig->loses[OLD][HOME] = LOSES_CHANNEL;
}

static void
transfer_leadership(int next)
{
    rig->three.only_candidate = 0;
    ck_assert_int_eq(replica_transfer(rig_replica(OLD), (uint64_t)next, rig->three.now_ms), ST_OK);
}

START_TEST(a_committed_publish_is_answered_from_the_log)
{
    rig_log_in(HOME, 1, ROLE_PUBLISHER);
    lose_replies();
    rig_send(HOME, rig_message(1, "a"));
    expect_reported(HOME, "");
    rig_fail_over(NEXT);
    expect_reported(HOME, "1:ok");
    ck_assert_ptr_nonnull(queue_message(rig_queue(NEXT), &rig->replied));
    ck_assert_uint_eq(rig_queue(NEXT)->counts.messages, 1);
    ck_assert_uint_eq(rig_status(HOME)->recovered_total, 1);
    ck_assert_uint_eq(rig_status(HOME)->retried_total, 0);
    rig_publish(HOME, 1, "b");
}
END_TEST

START_TEST(uncommitted_publishes_are_retried_in_order)
{
    rig_log_in(HOME, 1, ROLE_PUBLISHER);
    lose_replies();
    rig_send(HOME, rig_message(1, "a"));
    rig_run(20);
    rig->loses[OLD][HOME] = rig->loses[OLD][OTHER] = LOSES_ALL;
    rig_send(HOME, rig_message(1, "b"));
    rig_send(HOME, rig_message(1, "c"));
    rig_fail_over(NEXT);
    expect_reported(HOME, "1:ok 1:ok 1:ok");
    ck_assert_uint_eq(rig_status(HOME)->retried_total, 2);
    rig_send(HOME, rig_login(2, ROLE_SUBSCRIBER));
    expect_reported(HOME, "2:ok 2:got(a) 2:got(b) 2:got(c)");
}
END_TEST

START_TEST(the_requests_of_several_clients_are_retried_in_order)
{
    rig_log_in(HOME, 1, ROLE_PUBLISHER);
    rig_log_in(HOME, 2, ROLE_PUBLISHER);
    rig->loses[OLD][HOME] = rig->loses[OLD][OTHER] = LOSES_ALL;
    rig_send(HOME, rig_message(2, "a"));
    rig_send(HOME, rig_message(1, "b"));
    rig_send(HOME, rig_message(2, "c"));
    rig_fail_over(NEXT);
    expect_reported(HOME, "2:ok 1:ok 2:ok");
}
END_TEST

/* If the gateway had a reply to the poll, it would reattach the link with that credit, and the poll
 * would end before the retry of the publish. */
START_TEST(a_poll_does_not_overtake_an_uncommitted_publish)
{
    struct request *link = rig_link(2, false);
    link->login->link.options |= LINK_IS_PASSIVE;
    rig_log_in(HOME, 1, ROLE_PUBLISHER);
    rig_expect_ok(HOME, link);
    rig->loses[OLD][HOME] = rig->loses[OLD][OTHER] = LOSES_LOG;
    rig_send(HOME, rig_message(1, "a"));
    rig_send(HOME, rig_credit(2, 1, 1));
    expect_reported(HOME, "");
    rig_fail_over(NEXT);
    expect_reported(HOME, "1:ok 2:ok 2:got(a) 2:drained");
}
END_TEST

/* The client sends an invalid ack and then a valid ack. After the failover, both
 * replies must be read from the log. If the acks were retried instead, the new leader
 * could reject the second or accept the first. */
START_TEST(a_rejection_is_logged_with_the_next_success)
{
    rig_log_in(HOME, 1, ROLE_SUBSCRIBER);
    rig_publish(OTHER, 9, "a");
    expect_reported(HOME, "1:got(a)");
    lose_replies();
    rig_send(HOME, rig_settle(1, (struct uuid){{1}}, OUTCOME_ACK));
    rig_run(20);
    rig_send(HOME, rig_settle(1, rig->delivered, OUTCOME_ACK));
    rig_fail_over(NEXT);
    expect_reported(HOME, "1:refused 1:ok");
    ck_assert_uint_eq(rig_status(HOME)->recovered_total, 2);
    ck_assert_uint_eq(rig_queue(NEXT)->counts.messages, 0);
}
END_TEST

/* Returns a transaction of connection 1 that acks the messages of its link and sends one
 * message. */
static struct request *
transaction_of(const struct uuid *ids, size_t count, const char *body)
{
    static const struct transaction_target target = {3, "out", .may_create = true};
    struct transaction *t = transaction_new();
    struct publish_fields publish = {.fields = message_fields_default()};
    t->credential.key = KEY_ANONYMOUS;
    ck_assert(publish_set_parts(&publish, &(struct publish_parts){.body = slice_from_text(body)}));
    ck_assert_uint_eq(transaction_add_send(t, &target, &publish), 0);
    for (size_t i = 0; i < count; i++) {
        struct settle_fields settle = {.id = ids[i], .has_id = true, .outcome = OUTCOME_ACK};
        ck_assert_uint_eq(transaction_add_settlement(t, 1, &settle), 0);
    }
    return transaction_request_new(t, 1, slice_of(NULL, 0));
}

/* The first two transactions are answered from the log, and the third is retried. The link keeps
 * the message "b", and is not told about the messages that it has acked. */
START_TEST(each_transaction_has_one_outcome)
{
    static const char *const bodies[] = {"b", "a", "c", "d"};
    struct uuid ids[4];
    rig_expect_ok(HOME, rig_link(rpc_client_id(1, 1), false));
    rig_expect_ok(HOME, rig_credit(rpc_client_id(1, 1), 10, 0));
    for (size_t i = 0; i < 4; i++) {
        rig_publish(OTHER, 9, bodies[i]);
        (void)rig_reported(HOME);
        ids[i] = rig->delivered;
    }
    lose_replies();
    rig_send(HOME, transaction_of(&(struct uuid){{1}}, 1, "rejected"));
    rig_run(20);
    rig_send(HOME, transaction_of((struct uuid[]){ids[3], ids[1]}, 2, "logged"));
    rig_run(20);
    rig->loses[OLD][HOME] = rig->loses[OLD][OTHER] = LOSES_ALL;
    rig_send(HOME, transaction_of(&ids[2], 1, "retried"));
    rig_fail_over(NEXT);
    expect_reported(HOME, "1:refused 1:ok 1:ok");
    ck_assert(rig_status(HOME)->recovered_total == 2 && rig_status(HOME)->retried_total == 1);
    ck_assert(rig_queue(NEXT)->counts.messages == 1 && rig_queue(NEXT)->counts.in_flight == 1);
    ck_assert_ptr_nonnull(queue_message(rig_queue(NEXT), &ids[0]));
    ck_assert_uint_eq(state_queue_by_name(replica_state(rig_replica(NEXT)), slice_from_text("out"))
                          ->counts.messages,
                      2);
    ck_assert_uint_eq(rig_status(HOME)->clients, 1);
}
END_TEST

START_TEST(the_result_of_each_send_is_recovered_from_the_log)
{
    static const struct transaction_target targets[] = {{4, "demo", .is_optional = true},
                                                        {8, "topics/x", .is_optional = false}};
    struct request *r = transaction_of(NULL, 0, "body");
    struct transaction *t = r->transaction;
    t->is_plain_publish = t->has_send_results = t->targets[0].is_optional = true;
    for (size_t i = 0; i < 2; i++) {
        struct publish_fields publish = t->sends[0].publish;
        (void)blob_get(publish.body);
        ck_assert_uint_eq(transaction_add_send(t, &targets[i], &publish), 0);
    }
    lose_replies();
    rig_send(HOME, r);
    rig_run(20);
    rig_fail_over(NEXT);
    expect_reported(HOME, "1:results(1,0,no-topic)");
    ck_assert(rig_status(HOME)->recovered_total == 1 && rig_queue(NEXT)->counts.messages == 1);
}
END_TEST

START_TEST(a_consumer_gets_missed_output_without_duplicates)
{
    rig_log_in(HOME, 1, ROLE_SUBSCRIBER);
    rig_log_in(OTHER, 8, ROLE_ADMIN);
    rig_publish(OTHER, 9, "kept");
    struct uuid kept = rig->replied;
    rig_publish(OTHER, 9, "deleted");
    expect_reported(HOME, "1:got(kept) 1:got(deleted)");
    lose_replies();
    struct request *r = rig_admin(8, ADMIN_DELMSG);
    r->admin->has_id = true;
    r->admin->id = rig->delivered;
    rig_send(OTHER, r);
    expect_reported(OTHER, "8:ok");
    rig_publish(OTHER, 9, "missed");
    rig_fail_over(NEXT);
    expect_reported(HOME, "1:revoked 1:got(missed)");
    rig_send(HOME, rig_settle(1, kept, OUTCOME_ACK));
    rig_send(HOME, rig_settle(1, rig->delivered, OUTCOME_ACK));
    expect_reported(HOME, "1:ok 1:ok");
    ck_assert_uint_eq(rig_queue(NEXT)->counts.messages, 0);
}
END_TEST

START_TEST(a_login_whose_reply_was_lost_keeps_its_session)
{
    rig_publish(OTHER, 9, "a");
    lose_replies();
    rig_send(HOME, rig_login(1, ROLE_SUBSCRIBER));
    rig_fail_over(NEXT);
    expect_reported(HOME, "1:ok 1:got(a)");
    ck_assert_uint_eq(rig_queue(NEXT)->session_order.count, 1);
    ck_assert(!queue_session(rig_queue(NEXT), &rig->replied)->is_saved);
}
END_TEST

START_TEST(an_idle_consumer_is_reattached_but_a_closed_one_is_not)
{
    rig_log_in(HOME, 1, ROLE_SUBSCRIBER);
    rig_log_in(HOME, 2, ROLE_SUBSCRIBER);
    rig->loses[HOME][OLD] = LOSES_CHANNEL;
    rig_close(HOME, 1);
    rig_fail_over(NEXT);
    rig_publish(OTHER, 9, "a");
    expect_reported(HOME, "2:got(a)");
    ck_assert_uint_eq(rig_status(HOME)->clients, 1);
    ck_assert_uint_eq(rig_queue(NEXT)->session_order.count, 1);
}
END_TEST

static struct request *
resume(uint64_t conn, struct uuid session)
{
    struct request *r = rig_login(conn, ROLE_SUBSCRIBER);
    r->login->has_session = r->login->has_session_id = true;
    r->login->session = session;
    return r;
}

/* The node reads the new session id from the log after the client has stopped waiting
 * for it. */
START_TEST(the_previous_session_id_is_valid_if_the_resume_reply_was_lost)
{
    rig_log_in(HOME, 1, ROLE_SUBSCRIBER);
    struct uuid before = rig->replied;
    rig_publish(OTHER, 9, "a");
    rig_close(HOME, 1);
    (void)rig_reported(HOME);
    lose_replies();
    rig_send(HOME, resume(2, before));
    rig_run(20);
    rig->loses[HOME][OLD] = LOSES_CHANNEL;
    rig_close(HOME, 2);
    rig_fail_over(NEXT);
    rig_send(OTHER, resume(3, before));
    expect_reported(OTHER, "3:ok 3:got(a)");
}
END_TEST

/* Connection 2 fails unnoticed before its client receives the new session id, so its node
 * reattaches it to the next leader. */
START_TEST(the_previous_session_id_probes_the_connection_of_a_lost_resume)
{
    rig_log_in(HOME, 1, ROLE_SUBSCRIBER);
    struct uuid before = rig->replied;
    rig_publish(OTHER, 9, "a");
    rig_close(HOME, 1);
    (void)rig_reported(HOME);
    rig_send(HOME, resume(2, before));
    (void)rig_reported(HOME);
    /* The leader that executed the resume does not accept the previous id. */
    rig_send(OTHER, resume(3, before));
    expect_reported(OTHER, "3:refused");
    expect_reported(HOME, "");
    rig_fail_over(NEXT);
    (void)rig_reported(HOME);
    (void)rig_reported(OTHER);
    rig_send(OTHER, resume(4, before));
    expect_reported(OTHER, "4:refused");
    expect_reported(HOME, "2:probe");
    rig_close(HOME, 2);
    (void)rig_reported(HOME);
    struct request *again = resume(5, before);
    again->login->replay = true;
    rig_send(OTHER, again);
    expect_reported(OTHER, "5:ok 5:got(a)");
}
END_TEST

START_TEST(a_link_continues_with_its_remaining_credit)
{
    rig_send(HOME, rig_link(1, false));
    rig_send(HOME, rig_credit(1, 2, 0));
    rig_publish(OTHER, 9, "a");
    expect_reported(HOME, "1:ok 1:ok 1:got(a)");
    lose_replies();
    rig_publish(OTHER, 9, "b");
    rig_publish(OTHER, 9, "c");
    rig_fail_over(NEXT);
    expect_reported(HOME, "1:got(b)");
    rig_send(HOME, rig_credit(1, 5, 1));
    expect_reported(HOME, "1:ok 1:got(c) 1:drained");
}
END_TEST

START_TEST(a_drain_whose_completion_was_lost_completes_on_the_next_leader)
{
    rig_send(HOME, rig_link(1, false));
    expect_reported(HOME, "1:ok");
    rig_publish(OTHER, 9, "a");
    lose_replies();
    rig_send(HOME, rig_credit(1, 5, 1));
    rig_fail_over(NEXT);
    expect_reported(HOME, "1:ok 1:got(a) 1:drained");
    rig_publish(OTHER, 9, "b");
    expect_reported(HOME, "");
}
END_TEST

START_TEST(a_presettled_link_gets_a_lost_delivery_from_the_log)
{
    rig_send(HOME, rig_link(1, true));
    rig_send(HOME, rig_credit(1, 3, 0));
    rig_publish(OTHER, 9, "a");
    expect_reported(HOME, "1:ok 1:ok 1:got(a)");
    lose_replies();
    rig_publish(OTHER, 9, "b");
    rig_fail_over(NEXT);
    expect_reported(HOME, "1:got(b)");
    rig_publish(OTHER, 9, "c");
    rig_publish(OTHER, 9, "d");
    expect_reported(HOME, "1:got(c)");
    ck_assert_uint_eq(rig_queue(NEXT)->counts.messages, 1);
}
END_TEST

START_TEST(a_presettled_link_that_got_no_reply_gets_everything_in_order)
{
    rig_publish(OTHER, 9, "a");
    lose_replies();
    rig_send(HOME, rig_link(1, true));
    rig_send(HOME, rig_credit(1, 3, 0));
    rig_fail_over(NEXT);
    expect_reported(HOME, "1:ok 1:ok 1:got(a)");
}
END_TEST

START_TEST(a_long_poll_gets_its_logged_lease_or_keeps_waiting)
{
    rig_send(HOME, rig_receive(1));
    rig_send(HOME, rig_receive(2));
    lose_replies();
    rig_run(20);
    rig_publish(OTHER, 9, "a");
    rig_fail_over(NEXT);
    expect_reported(HOME, "1:got(a)");
    struct api_request *api_request = api_request_new(API_DELETE, 1, slice_from_text("demo"), 1);
    api_request->handles[0] = (struct api_receipt_handle){rig->delivered, rig->lease};
    rig_send(HOME, api_request);
    expect_reported(HOME, "1:ok");
    rig_publish(OTHER, 9, "b");
    expect_reported(HOME, "2:got(b)");
    ck_assert_uint_eq(rig_status(HOME)->clients, 0);
}
END_TEST

START_TEST(a_retry_does_not_extend_a_long_poll)
{
    struct api_request *api_request = rig_receive(1);
    api_request->has_wait = true;
    api_request->wait_secs = 10;
    rig_send(HOME, api_request);
    rig_run(6000);
    rig_fail_over(NEXT);
    expect_reported(HOME, "");
    rig_run(5000);
    expect_reported(HOME, "1:ok");
}
END_TEST

/* The leader's reply refers to a message body that is not in the receiving node's log
 * yet, so the node cannot decode the reply until the body arrives. */
START_TEST(a_request_whose_reply_awaits_a_body_is_retried_unchanged)
{
    rig_publish(OTHER, 9, "a");
    rig->loses[OLD][HOME] = LOSES_LOG;
    rig_publish(OTHER, 9, "b");
    rig_send(HOME, api_request_new(API_PEEK, 1, slice_from_text("demo"), 2));
    rig_run(2);
    rig->loses[HOME][OLD] = LOSES_ALL;
    expect_reported(HOME, "");
    rig_fail_over(OTHER);
    expect_reported(HOME, "1:got(a)");
}
END_TEST

START_TEST(a_multi_step_purge_is_not_repeated)
{
    for (int i = 0; i <= LIMIT_BULK_MESSAGES; i++)
        rig_send(OTHER, rig_message(9, "old"));
    rig_run(500);
    (void)rig_reported(OTHER);
    lose_replies();
    rig_send(HOME, api_request_new(API_PURGE, 1, slice_from_text("demo"), 0));
    rig_run(100);
    rig_publish(OTHER, 9, "new");
    ck_assert_uint_eq(rig_queue(OLD)->counts.messages, 1);
    rig_fail_over(NEXT);
    expect_reported(HOME, "1:ok");
    ck_assert_uint_eq(rig_queue(NEXT)->counts.messages, 1);
}
END_TEST

START_TEST(a_client_with_a_revoked_password_is_not_reattached)
{
    const struct record_login_set set = {.role = ROLE_ADMIN, .login.salt = {7}};
    const struct record_login_set kept = {.role = ROLE_PUBLISHER, .login.salt = {7}};
    struct broker *b = replica_broker(rig_replica(OLD));
    uint64_t batch;
    uint32_t closed;
    rig_log_in(HOME, 1, ROLE_ADMIN);
    rig_log_in(HOME, 2, ROLE_PUBLISHER);
    lose_replies();
    ck_assert_int_eq(broker_set_login(b, slice_from_text("demo"), &set, &batch, &closed), ST_OK);
    /* A rotation without --close keeps the connections, also in a failover. */
    ck_assert_int_eq(broker_set_login(b, slice_from_text("demo"), &kept, &batch, NULL), ST_OK);
    rig_fail_over(NEXT);
    expect_reported(HOME, "1:close");
    rig_publish(HOME, 2, "a");
}
END_TEST

static void
listen_at(int node, uint64_t conn)
{
    struct request *r = rig_admin(conn, ADMIN_NOTIFICATIONS);
    r->admin->has_subscribe = r->admin->flag = true;
    r->admin->events = (struct event_query){EVENTS_NOTIFICATIONS, 10, .after = UINT64_MAX};
    rig_log_in(node, conn, ROLE_ADMIN);
    rig_expect_ok(node, r);
}

START_TEST(a_notification_listener_whose_slot_was_taken_is_closed)
{
    listen_at(HOME, 1);
    rig->loses[HOME][OTHER] = LOSES_CHANNEL;
    rig_fail_over(OTHER);
    rig_run(2000); /* The new leader stops waiting for HOME to reattach its clients. */
    for (uint64_t conn = 10; conn < 10 + EVENTS_QUEUE_LISTENERS; conn++)
        listen_at(OTHER, conn);
    rig->loses[HOME][OTHER] = LOSES_NOTHING;
    rig_run(500);
    expect_reported(HOME, "1:close");
}
END_TEST

START_TEST(a_listener_gets_a_missed_notification)
{
    listen_at(HOME, 1);
    rig_log_in(OTHER, 8, ROLE_SUBSCRIBER);
    rig_send(OTHER, rig_message(9, "a"));
    rig_run(20);
    lose_replies();
    rig_send(OTHER, rig_settle(8, rig->delivered, OUTCOME_REJECT));
    rig_run(50);
    rig_fail_over(NEXT);
    expect_reported(HOME, "1:push");
}
END_TEST

/* The old leader's entry reaches the next leader, but the old leader never receives the
 * acknowledgement. */
START_TEST(the_clients_of_a_partitioned_leader_stay_connected)
{
    rig_log_in(OLD, 1, ROLE_PUBLISHER);
    rig->loses[HOME][OLD] = rig->loses[OTHER][OLD] = LOSES_ALL;
    rig_send(OLD, rig_message(1, "a"));
    rig_run(20);
    rig->loses[OLD][HOME] = rig->loses[OLD][OTHER] = LOSES_ALL;
    rig_send(OLD, rig_message(1, "b"));
    rig->three.only_candidate = (uint64_t)NEXT;
    rig_run(5000);
    expect_reported(OLD, "");
    memset(rig->loses, 0, sizeof rig->loses);
    rig_run(1200); /* Dropped entries are resent after a heartbeat and an election timeout. */
    expect_reported(OLD, "1:ok 1:ok");
    rig_send(OLD, rig_login(2, ROLE_SUBSCRIBER));
    expect_reported(OLD, "2:ok 2:got(a) 2:got(b)");
}
END_TEST

/* The delivery waits until all nodes have applied an earlier queue creation. Because
 * the link is presettled, every node has already removed the message from its state by
 * then. */
START_TEST(a_presettled_link_of_the_old_leader_gets_its_pending_delivery)
{
    rig_send(OLD, rig_link(1, true));
    rig_send(OLD, rig_credit(1, 3, 0));
    expect_reported(OLD, "1:ok 1:ok");
    rig->loses[HOME][OLD] = LOSES_CHANNEL;
    (void)rig_create("other");
    rig_send(OTHER, rig_message(9, "a"));
    expect_reported(OLD, "");
    ck_assert_uint_eq(rig_queue(OLD)->counts.messages, 0);
    transfer_leadership(NEXT);
    rig_run(200);
    expect_reported(OLD, "1:got(a)");
}
END_TEST

/* Cuts the leader off until the other one of OLD and OTHER leads, and then lets it follow. `loss`
 * says which frames from the new leader do not reach HOME. */
static void
replace_leader(int leader, enum rig_frames loss)
{
    int next = leader == OLD ? OTHER : OLD;
    for (int peer = 1; peer <= NODES; peer++)
        rig->loses[leader][peer] = rig->loses[peer][leader] = LOSES_ALL;
    rig->loses[next][HOME] = loss;
    rig->three.only_candidate = (uint64_t)next;
    for (int ms = 0; ms < 9000 && !rig->three.nodes[next - 1].is_serving; ms++)
        rig_run(1);
    ck_assert(rig->three.nodes[next - 1].is_serving);
    for (int peer = 1; peer <= NODES; peer++)
        rig->loses[leader][peer] = rig->loses[peer][leader] = LOSES_NOTHING;
    rig_run(500);
}

START_TEST(a_request_that_two_leaders_did_not_survive_is_not_retried)
{
    for (uint64_t conn = 1; conn <= 3; conn++)
        rig_log_in(HOME, conn, ROLE_PUBLISHER);
    rig->loses_requests = true;
    rig_send(HOME, rig_message(1, "a"));
    replace_leader(OLD, LOSES_NOTHING);
    rig_send(HOME, rig_message(2, "b"));
    expect_reported(HOME, "");
    replace_leader(OTHER, LOSES_NOTHING);
    rig->loses_requests = false;
    rig_run(500);
    expect_reported(HOME, "1:close 2:ok");
    ck_assert_uint_eq(rig_queue(OLD)->counts.messages, 1);
    rig_publish(HOME, 3, "c");
}
END_TEST

START_TEST(a_leader_that_never_got_a_request_does_not_count_against_it)
{
    rig_log_in(HOME, 1, ROLE_PUBLISHER);
    rig_send(HOME, rig_message(1, "a"));
    replace_leader(OLD, LOSES_CHANNEL);
    expect_reported(HOME, "");
    replace_leader(OTHER, LOSES_NOTHING);
    expect_reported(HOME, "1:ok");
}
END_TEST

START_TEST(a_long_poll_survives_many_failed_leaders)
{
    rig_send(HOME, rig_receive(1));
    expect_reported(HOME, "");
    for (int i = 0; i < 5; i++)
        replace_leader(i % 2 == 0 ? OLD : OTHER, LOSES_NOTHING);
    rig_publish(OTHER, 9, "a");
    expect_reported(HOME, "1:got(a)");
}
END_TEST

START_TEST(a_request_survives_many_planned_transfers)
{
    rig_log_in(HOME, 1, ROLE_PUBLISHER);
    rig->loses_requests = true;
    rig->three.only_candidate = 0;
    rig_send(HOME, rig_message(1, "a"));
    for (int i = 0; i < 5; i++) {
        ck_assert_int_eq(replica_transfer(rig_replica(i % 2 == 0 ? OLD : OTHER),
                                          i % 2 == 0 ? OTHER : OLD, rig->three.now_ms),
                         ST_OK);
        rig_run(500);
    }
    rig->loses_requests = false;
    rig_run(500);
    expect_reported(HOME, "1:ok");
}
END_TEST

#define MANY_MESSAGES 2000

/* Delivers or revokes a message of client 1, and returns the number of the delivery or 0. */
static uint64_t
push_to_client(struct gateway *g, uint32_t message, bool is_delivery)
{
    struct uuid id = {{0}};
    put_u32(id.b, message);
    const struct delivery d = {.rpc = {.conn = 1, .kind = RPC_DELIVERY}, .id = id, .has_id = true};
    const struct revocation v = {.rpc = {.conn = 1, .kind = RPC_REVOCATION}, .id = id};
    gateway_deliver(g, is_delivery ? mem_copy(&d, sizeof d) : mem_copy(&v, sizeof v));
    return is_delivery ? gateway_client_find(g, 1)->reattach_state.delivered : 0;
}

/* Messages end in a scattered order, some of them twice, and are delivered again. */
START_TEST(a_reattach_has_exactly_the_unacked_deliveries)
{
    static struct state state;
    uint64_t numbers[MANY_MESSAGES];
    struct gateway *g = gateway_new(&(struct gateway_options){.election_ms = 1000}, &state);
    g->is_unavailable = false;
    gateway_handle(g, &rig_link(1, false)->rpc);
    rpc_free(gateway_next(g, false));
    for (uint32_t i = 0; i < MANY_MESSAGES; i++)
        numbers[i] = push_to_client(g, i, true);
    for (uint32_t step = 1, random = 1; step <= 10 * MANY_MESSAGES; step++) {
        random = random * 1103515245 + 12345;
        uint32_t message = (random >> 16) % MANY_MESSAGES;
        numbers[message] = push_to_client(g, message, numbers[message] == 0 && step % 4 != 0);
        if (step % 1000 != 0)
            continue;
        gateway_client_put_reattach(g, gateway_client_find(g, 1));
        struct reattach *a = CONTAINER_OF(gateway_next(g, false), struct reattach, rpc);
        uint32_t count = 0;
        for (uint32_t i = 0; i < MANY_MESSAGES; i++)
            count += numbers[i] != 0;
        ck_assert_uint_eq(a->sent_count, count);
        for (uint32_t i = 0; i < count; i++) {
            ck_assert_uint_eq(a->sent[i].number, numbers[get_u32(a->sent[i].id.b)]);
            ck_assert(i == 0 || a->sent[i].number > a->sent[i - 1].number);
        }
        rpc_free(&a->rpc);
    }
    gateway_free(g);
}
END_TEST

/* A settlement that is applied at once moves as many deliveries as its search has passed, so the
 * changed entries of the list are a measure of the work. */
START_TEST(settlements_from_the_middle_move_few_deliveries)
{
    static struct state state;
    static struct sent_message before[MANY_MESSAGES];
    uint32_t moves = 0;
    struct gateway *g = gateway_new(&(struct gateway_options){.election_ms = 1000}, &state);
    g->is_unavailable = false;
    gateway_handle(g, &rig_link(1, false)->rpc);
    rpc_free(gateway_next(g, false));
    for (uint32_t i = 0; i < MANY_MESSAGES; i++)
        (void)push_to_client(g, i, true);
    const struct gateway_client *client = gateway_client_find(g, 1);
    for (uint32_t i = 0; i < MANY_MESSAGES; i++) {
        memcpy(before, client->sent, client->sent_end * sizeof *before);
        (void)push_to_client(g, i % 2 == 0 ? (MANY_MESSAGES + i) / 2 : (MANY_MESSAGES - i) / 2,
                             false);
        for (uint32_t at = client->sent_from; at < client->sent_end; at++)
            moves += client->sent[at].number != before[at].number;
    }
    ck_assert_uint_eq(client->sent_end, client->sent_from);
    ck_assert_uint_le(moves, 20 * MANY_MESSAGES);
    gateway_free(g);
}
END_TEST

Suite *
failover_suite(void)
{
    const TTest *const tests[] = {
        a_committed_publish_is_answered_from_the_log,
        uncommitted_publishes_are_retried_in_order,
        a_rejection_is_logged_with_the_next_success,
        each_transaction_has_one_outcome,
        the_result_of_each_send_is_recovered_from_the_log,
        a_consumer_gets_missed_output_without_duplicates,
        a_login_whose_reply_was_lost_keeps_its_session,
        an_idle_consumer_is_reattached_but_a_closed_one_is_not,
        the_previous_session_id_is_valid_if_the_resume_reply_was_lost,
        the_previous_session_id_probes_the_connection_of_a_lost_resume,
        the_requests_of_several_clients_are_retried_in_order,
        a_poll_does_not_overtake_an_uncommitted_publish,
        a_link_continues_with_its_remaining_credit,
        a_drain_whose_completion_was_lost_completes_on_the_next_leader,
        a_presettled_link_gets_a_lost_delivery_from_the_log,
        a_presettled_link_that_got_no_reply_gets_everything_in_order,
        a_long_poll_gets_its_logged_lease_or_keeps_waiting,
        a_retry_does_not_extend_a_long_poll,
        a_multi_step_purge_is_not_repeated,
        a_client_with_a_revoked_password_is_not_reattached,
        a_listener_gets_a_missed_notification,
        the_clients_of_a_partitioned_leader_stay_connected,
        a_presettled_link_of_the_old_leader_gets_its_pending_delivery,
    };
    Suite *s = suite_create("failover");
    TCase *t = tcase_create("failover");
    tcase_add_checked_fixture(t, set_up, rig_end);
    for (size_t i = 0; i < sizeof tests / sizeof(const TTest *); i++)
        tcase_add_loop_test(t, tests[i], HOME, OTHER + 1);
    /* In these tests, the clients' node cannot or must not be elected. */
    tcase_add_test(t, a_request_whose_reply_awaits_a_body_is_retried_unchanged);
    tcase_add_test(t, a_notification_listener_whose_slot_was_taken_is_closed);
    tcase_add_test(t, a_request_that_two_leaders_did_not_survive_is_not_retried);
    tcase_add_test(t, a_leader_that_never_got_a_request_does_not_count_against_it);
    tcase_add_test(t, a_long_poll_survives_many_failed_leaders);
    tcase_add_test(t, a_request_survives_many_planned_transfers);
    tcase_add_test(t, a_reattach_has_exactly_the_unacked_deliveries);
    tcase_add_test(t, settlements_from_the_middle_move_few_deliveries);
    suite_add_tcase(s, t);
    return s;
}
