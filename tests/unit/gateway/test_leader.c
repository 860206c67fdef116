/* Tests the gateways and the leader's side of request forwarding: timeouts,
 * unresponsive nodes and body references. */
#include "base/mem.h"
#include "broker/gateways.h"
#include "broker/lifecycle/topics.h"
#include "broker/tenant/contention.h"
#include "gateway/internal.h"
#include "gateway/leader_internal.h"
#include "replica/internal.h"
#include "rpc/declaration.h"
#include "suites.h"
#include "tests/unit/gateway/rig.h"

#include <stdio.h>
#include <string.h>

#define BODY_BYTES 20000

static struct rig *rig;
static char long_body[BODY_BYTES + 1];

static void
set_up(void)
{
    rig = rig_begin();
    memset(long_body, 'x', BODY_BYTES);
}

static struct queue_live
live(void)
{
    struct queue_live counts;
    broker_queue_live(replica_broker(rig_replica(OLD)), rig_queue(OLD), &counts);
    return counts;
}

START_TEST(clients_wait_ten_seconds_for_a_leader)
{
    rig_log_in(HOME, 1, ROLE_PUBLISHER);
    rig_kill(OLD);
    rig_kill(OTHER);
    rig_send(HOME, rig_message(1, "a"));
    rig_run(LIMIT_FAILOVER_WAIT_MS - 100);
    expect_reported(HOME, "");
    ck_assert(!replica_accepts_clients(rig_replica(HOME)));
    rig_run(2500);
    expect_reported(HOME, "1:close");
    rig_send(HOME, rig_message(1, "b"));
    rig_send(HOME, rig_receive(2));
    expect_reported(HOME, "2:close");
    ck_assert_uint_eq(rig_status(HOME)->clients + rig_status(HOME)->pending_requests, 0);
}
END_TEST

static struct request *
library_login(uint64_t conn, enum login_role role)
{
    struct request *r = rig_login(conn, role);
    r->login->is_extended = r->login->has_batches = true;
    r->login->has_producer = role == ROLE_PUBLISHER;
    return r;
}

static void
set_isolated(int node, enum rig_frames loses)
{
    for (int other = OLD; other <= OTHER; other++)
        if (other != node)
            rig->loses[node][other] = rig->loses[other][node] = loses;
}

START_TEST(an_isolated_node_first_closes_the_clients_that_can_move)
{
    rig_log_in(_i, 1, ROLE_PUBLISHER);
    rig_expect_ok(_i, library_login(2, ROLE_PUBLISHER));
    rig_expect_ok(_i, library_login(3, ROLE_SUBSCRIBER));
    set_isolated(_i, LOSES_ALL);
    rig_send(_i, library_login(4, ROLE_PUBLISHER));
    rig_run(2900);
    expect_reported(_i, "");
    rig_run(1700);
    expect_reported(_i, "2:close 3:close 4:close");
    rig_send(_i, library_login(5, ROLE_PUBLISHER));
    expect_reported(_i, "5:close");
    ck_assert_uint_eq(rig_status(_i)->clients, 1);
}
END_TEST

START_TEST(the_leader_learns_which_clients_an_isolated_node_has_closed)
{
    rig_log_in(HOME, 1, ROLE_PUBLISHER);
    rig_expect_ok(HOME, library_login(2, ROLE_SUBSCRIBER));
    rig->loses[OLD][HOME] = LOSES_CHANNEL;
    rig_run(4700);
    expect_reported(HOME, "2:close");
    rig->loses[OLD][HOME] = LOSES_NOTHING;
    rig_run(1000);
    ck_assert_uint_eq(live().tasks, 1);
    rig_publish(HOME, 1, "a");
    rig_expect_ok(HOME, library_login(3, ROLE_PUBLISHER));
}
END_TEST

START_TEST(an_election_moves_no_client)
{
    rig_expect_ok(HOME, library_login(1, ROLE_PUBLISHER));
    rig_expect_ok(HOME, library_login(2, ROLE_SUBSCRIBER));
    rig_fail_over(OTHER);
    rig_run(LIMIT_FAILOVER_WAIT_MS);
    expect_reported(HOME, "");
    ck_assert_uint_eq(rig_status(HOME)->clients, 2);
}
END_TEST

START_TEST(all_nodes_have_a_target_delay_while_two_queues_are_active)
{
    (void)rig_create("quiet");
    rig_run(50);
    replica_set_target(rig_replica(OLD), 5000);
    rig_log_in(HOME, 1, ROLE_PUBLISHER);
    rig_publish(HOME, 1, "a");
    rig_publish(HOME, 1, "b");
    ck_assert_uint_eq(replica_target_us(rig_replica(HOME)), 0);
    rig_send(OTHER, api_request_new(API_DELETE, 2, slice_from_text("quiet"), 1));
    rig_run(20);
    rig_publish(HOME, 1, "c");
    ck_assert_uint_eq(replica_target_us(rig_replica(OLD)), 5000);
    ck_assert_uint_ge(replica_target_us(rig_replica(HOME)), 5000);
    ck_assert_uint_lt(replica_target_us(rig_replica(HOME)), 15000);
    rig_run(CONTENTION_MS);
    rig_publish(HOME, 1, "d");
    ck_assert_uint_eq(replica_target_us(rig_replica(OLD)), 0);
    ck_assert_uint_eq(replica_target_us(rig_replica(HOME)), 0);
}
END_TEST

START_TEST(the_clients_of_a_crashed_node_end_immediately)
{
    rig_log_in(OTHER, 9, ROLE_PUBLISHER);
    rig_send(HOME, rig_link(1, false));
    rig_send(HOME, rig_credit(1, 1, 0));
    rig_run(20);
    rig_publish(OTHER, 9, "a");
    rig_send(HOME, rig_receive(2));
    expect_reported(HOME, "1:ok 1:ok 1:got(a)");
    /* A different client with the same connection id. */
    rig_log_in(OTHER, 1, ROLE_SUBSCRIBER);
    rig_kill(HOME);
    expect_reported(OTHER, "1:got(a)");
    ck_assert_uint_eq(live().polls, 0);
}
END_TEST

START_TEST(a_silent_gateway_times_out_and_restarts)
{
    rig_log_in(HOME, 1, ROLE_PUBLISHER);
    rig->loses[HOME][OLD] = LOSES_CHANNEL;
    rig_send(HOME, rig_message(1, "a"));
    rig_run(LIMIT_FAILOVER_WAIT_MS - 500);
    ck_assert_uint_eq(live().tasks, 1);
    rig_run(1000);
    ck_assert_uint_eq(live().tasks, 0);
    rig->loses[HOME][OLD] = LOSES_NOTHING;
    rig_run(300);
    expect_reported(HOME, "1:close");
    rig_log_in(HOME, 2, ROLE_SUBSCRIBER);
    ck_assert_uint_eq(rig_queue(OLD)->counts.messages, 0);
}
END_TEST

START_TEST(a_brief_link_failure_closes_no_client)
{
    rig_log_in(HOME, 1, ROLE_PUBLISHER);
    rig->loses[HOME][OLD] = rig->loses[OLD][HOME] = LOSES_ALL;
    replica_peer_down(rig_replica(OLD), HOME, false, rig->three.now_ms);
    replica_peer_down(rig_replica(HOME), OLD, false, rig->three.now_ms);
    rig_send(HOME, rig_message(1, "a"));
    rig_run(LIMIT_PROBE_MS / 2);
    memset(rig->loses, 0, sizeof rig->loses);
    replica_peer_up(rig_replica(OLD), HOME, rig->three.now_ms);
    replica_peer_up(rig_replica(HOME), OLD, rig->three.now_ms);
    expect_reported(HOME, "1:ok");
    rig_run(2 * LIMIT_PROBE_MS);
    rig_send(HOME, rig_message(1, "b"));
    rig_run(100); /* An idle Raft log may send nothing until its next heartbeat. */
    expect_reported(HOME, "1:ok");
    ck_assert_uint_eq(rig_queue(OLD)->counts.messages, 2);
}
END_TEST

enum { LEADER_REPLACED, LEADER_BRIEFLY_REPLACED, LEADER_KEPT };

/* A suspended node neither runs nor receives. */
START_TEST(the_suspension_of_a_leader_counts_only_if_it_was_replaced)
{
    rig_log_in(OLD, 1, ROLE_PUBLISHER);
    for (int node = 1; node <= NODES; node++)
        rig->three.nodes[node - 1].has_failed = node == OLD || _i == LEADER_KEPT;
    rig->three.only_candidate = _i == LEADER_KEPT ? OLD : OTHER;
    rig_run(_i == LEADER_BRIEFLY_REPLACED ? LIMIT_FAILOVER_WAIT_MS / 2
                                          : LIMIT_FAILOVER_WAIT_MS + 1);
    for (int node = 1; node <= NODES; node++)
        rig->three.nodes[node - 1].has_failed = false;
    rig_run(2000);
    expect_reported(OLD, _i == LEADER_REPLACED ? "1:close" : "");
}
END_TEST

enum {
    LINK_SESSION_LOST,
    LINK_QUEUE_DELETED,
    LINK_QUEUE_DELETED_WITH_DELIVERY,
    LINK_REPLY_QUEUE_LOST
};

/* The first leader fails before it can notify the link's node. */
START_TEST(a_link_is_told_of_a_deletion_only_if_its_loss_cannot_be_the_cause)
{
    struct request *link = rig_link(rpc_client_id(1, 1), false);
    uint64_t batch;
    if (_i == LINK_REPLY_QUEUE_LOST) {
        link->login->node.request = NODE_TEMPORARY;
        link->login->link.options = LINK_CREATES_NODE;
    }
    rig_send(HOME, link);
    expect_reported(HOME, "1:ok");
    if (_i == LINK_QUEUE_DELETED_WITH_DELIVERY) {
        rig_log_in(OLD, 9, ROLE_PUBLISHER);
        rig_publish(OLD, 9, "a");
        rig_send(HOME, rig_credit(rpc_client_id(1, 1), 1, 0));
        expect_reported(HOME, "1:ok 1:got(a)");
    }
    rig->loses[HOME][OLD] = rig->loses[OLD][HOME] = LOSES_CHANNEL;
    if (_i == LINK_QUEUE_DELETED || _i == LINK_QUEUE_DELETED_WITH_DELIVERY)
        ck_assert_int_eq(
            broker_delete_queue(replica_broker(rig_replica(OLD)), slice_from_text("demo"), &batch),
            ST_OK);
    else
        replica_peer_down(rig_replica(OLD), HOME, false, rig->three.now_ms);
    rig_run(2 * LIMIT_PROBE_MS);
    rig_fail_over(OTHER);
    expect_reported(HOME, "1:close");
    ck_assert_int_eq(rig->end_reason, _i == LINK_QUEUE_DELETED ? END_DELETED : END_LOST);
}
END_TEST

/* Registers a connection of HOME, and creates a temporary queue that has a message but no link. */
static void
create_temporary(uint64_t conn)
{
    struct request *login = rig_request(RPC_LOGIN, rpc_client_id(conn, RPC_CLIENTS - 1));
    struct request *link = rig_link(rpc_client_id(conn, 1), false);
    login->login->node.request = NODE_CONNECTION;
    link->login->role = ROLE_PUBLISHER;
    link->login->link.options = LINK_CREATES_NODE;
    link->login->node =
        (struct node_fields){.request = NODE_TEMPORARY, .lifetime = LIFETIME_ON_NO_MESSAGES};
    rig_send(HOME, login);
    rig_send(HOME, link);
    rig_send(HOME, rig_message(rpc_client_id(conn, 1), "a"));
    rig_run(100);
    rig_close(HOME, rpc_client_id(conn, 1));
    rig_run(100);
}

/* Registers a connection of HOME, and declares a queue on its first channel. */
static void
declare(uint64_t conn, const char *name, bool is_exclusive)
{
    struct request *login = rig_request(RPC_LOGIN, rpc_client_id(conn, RPC_CLIENTS - 1));
    struct api_request *r = declaration_new(API_DECLARE, rpc_client_id(conn, 1),
                                            slice_from_text(""), slice_from_text(name), false);
    login->login->node.request = NODE_CONNECTION;
    r->flags |= API_MAY_CREATE;
    declaration_put_flag(r, METADATA_EXCLUSIVE, is_exclusive);
    rig_send(HOME, login);
    rig_send(HOME, r);
    rig_run(100);
}

enum { OWNER_IN_TIME, OWNER_UNANSWERED, OWNER_DROPPED, OWNER_LATE };

START_TEST(a_connection_keeps_its_own_queues_or_is_closed)
{
    declare(1, "shared", false);
    create_temporary(3);
    if (_i == OWNER_UNANSWERED)
        rig->loses[OLD][HOME] = LOSES_CHANNEL;
    declare(2, "private", true);
    if (_i == OWNER_DROPPED) {
        rig->loses[HOME][OLD] = rig->loses[OLD][HOME] = LOSES_CHANNEL;
        replica_peer_down(rig_replica(OLD), HOME, false, rig->three.now_ms);
        rig_run(2 * LIMIT_PROBE_MS);
    }
    if (_i == OWNER_LATE)
        rig->loses[HOME][OTHER] = LOSES_CHANNEL;
    rig_fail_over(OTHER);
    if (_i == OWNER_LATE)
        broker_await_gateways(replica_broker(rig_replica(OTHER)), false);
    rig->loses[HOME][OTHER] = LOSES_NOTHING;
    rig_run(2000);
    const char *reported = rig_reported(HOME);
    const struct state *s = replica_state(rig_replica(OTHER));
    ck_assert_int_eq(state_queue_by_name(s, slice_from_text("private")) == NULL,
                     _i >= OWNER_DROPPED);
    ck_assert_int_eq(strstr(reported, "2:close") != NULL, _i >= OWNER_DROPPED);
    ck_assert_int_eq(strstr(reported, "3:close") != NULL, _i >= OWNER_DROPPED);
    ck_assert_ptr_null(strstr(reported, "1:close"));
}
END_TEST

/* --- A node that misses its heartbeats --- */

#define ELECTION_MS 1000

/* The directions in which the link between HOME and the leader loses frames. */
enum { CUT_UP = 1, CUT_DOWN = 2, CUT_BOTH = 3 };

/* Only gateway frames are lost, so the leader stays the same. */
static void
cut_home(int directions)
{
    rig->loses[HOME][OLD] = (directions & CUT_UP) != 0 ? LOSES_CHANNEL : LOSES_NOTHING;
    rig->loses[OLD][HOME] = (directions & CUT_DOWN) != 0 ? LOSES_CHANNEL : LOSES_NOTHING;
}

static void
long_poll(int node, uint64_t conn)
{
    struct api_request *api_request = rig_receive(conn);
    api_request->has_wait = api_request->has_lease = true;
    api_request->wait_secs = 20;
    api_request->lease_secs = 60;
    rig_send(node, api_request);
}

static uint64_t
count_deliveries(void)
{
    uint64_t count = 0;
    for (struct tree_node *n = tree_first(&rig_queue(OLD)->messages); n != NULL; n = tree_next(n))
        count += CONTAINER_OF(n, struct message, in_ids)->deliveries;
    return count;
}

START_TEST(an_unresponsive_node_gets_no_deliveries_until_it_is_back)
{
    rig_log_in(OLD, 9, ROLE_PUBLISHER);
    rig_expect_ok(HOME, rig_link(1, false));
    rig_expect_ok(HOME, rig_credit(1, 1, 0));
    rig_expect_ok(HOME, rig_link(2, true));
    rig_expect_ok(HOME, rig_credit(2, 1, 0));
    struct request *login = rig_login(3, ROLE_SUBSCRIBER);
    login->login->capacity = 1;
    rig_expect_ok(HOME, login);
    long_poll(HOME, 4);
    rig_run(20);
    cut_home(_i);
    rig_run(ELECTION_MS + 10);
    for (int i = 0; i < 5; i++)
        rig_publish(OLD, 9, "a");
    ck_assert_uint_eq(rig_queue(OLD)->counts.messages, 5);
    ck_assert_uint_eq(count_deliveries(), 0);
    long_poll(OTHER, 1);
    expect_reported(OTHER, "1:got(a)");
    cut_home(0);
    rig_run(ELECTION_MS / 2);
    expect_reported(HOME, "3:got(a) 4:got(a) 1:got(a) 2:got(a)");
}
END_TEST

START_TEST(requests_of_a_node_that_cannot_hear_the_leader_get_no_messages)
{
    rig_log_in(OLD, 9, ROLE_PUBLISHER);
    rig_expect_ok(HOME, rig_link(1, false));
    rig_publish(OLD, 9, "a");
    rig_publish(OLD, 9, "b");
    cut_home(CUT_DOWN);
    rig_run(ELECTION_MS + 10);
    struct api_request *short_poll = rig_receive(2);
    short_poll->has_wait = true;
    short_poll->wait_secs = 0;
    rig_send(HOME, short_poll);
    rig_send(HOME, rig_credit(1, 5, 1));
    rig_run(100);
    ck_assert_uint_eq(count_deliveries(), 0);
    cut_home(0);
    rig_run(ELECTION_MS / 2);
    expect_reported(HOME, "1:ok 1:got(a) 2:got(b) 1:drained");
}
END_TEST

START_TEST(a_forwarded_receive_reports_a_backlog_until_the_last_message)
{
    rig_log_in(OLD, 9, ROLE_PUBLISHER);
    rig_publish(OLD, 9, "a");
    rig_publish(OLD, 9, "b");
    rig_send(HOME, rig_receive(1));
    rig_run(100);
    expect_reported(HOME, "1:got(a)");
    ck_assert(rig->has_backlog);
    rig_send(HOME, rig_receive(1));
    rig_run(100);
    expect_reported(HOME, "1:got(b)");
    ck_assert(!rig->has_backlog);
}
END_TEST

START_TEST(deliveries_pause_at_once_when_the_link_goes_down)
{
    rig_log_in(OLD, 9, ROLE_PUBLISHER);
    long_poll(HOME, 1);
    rig_run(20);
    cut_home(CUT_BOTH);
    replica_peer_down(rig_replica(OLD), HOME, false, rig->three.now_ms);
    rig_run(1);
    rig_publish(OLD, 9, "a");
    ck_assert_uint_eq(count_deliveries(), 0);
}
END_TEST

/* The number of small frames that the leader sends to a gateway before it waits for an
 * acknowledgement. */
#define SENT_FRAMES 8
#define MESSAGES    12

static void
publish_into_silence(void)
{
    rig_run(ELECTION_MS / 2); /* Every earlier frame is acknowledged. */
    cut_home(CUT_BOTH);
    for (int i = 0; i < MESSAGES; i++)
        rig_publish(OLD, 9, "a");
    ck_assert_uint_eq(count_deliveries(), MESSAGES);
}

static unsigned
count_got(int node)
{
    unsigned count = 0;
    for (const char *at = rig_reported(node); (at = strstr(at, "got")) != NULL; at++)
        count++;
    return count;
}

/* If _i is 0, the link recovers. If _i is 1, the leader crashes and HOME reads the
 * replies from its log. */
START_TEST(only_replies_that_were_never_sent_are_released)
{
    rig_log_in(OLD, 9, ROLE_PUBLISHER);
    for (uint64_t conn = 1; conn <= MESSAGES; conn++)
        long_poll(HOME, conn);
    publish_into_silence();
    rig_run(ELECTION_MS);
    ck_assert_uint_eq(rig_queue(OTHER)->counts.leased, SENT_FRAMES);
    ck_assert_uint_eq(count_deliveries(), SENT_FRAMES);
    long_poll(OTHER, 1);
    expect_reported(OTHER, "1:got(a)");
    if (_i == 0)
        cut_home(0);
    else
        rig_fail_over(OTHER);
    rig_run(ELECTION_MS / 2);
    ck_assert_uint_eq(count_got(HOME), SENT_FRAMES);
    ck_assert_uint_eq(rig_status(HOME)->pending_requests, 0);
}
END_TEST

START_TEST(link_deliveries_that_were_never_sent_do_not_count)
{
    rig_log_in(OLD, 9, ROLE_PUBLISHER);
    rig_expect_ok(HOME, rig_link(1, false));
    rig_expect_ok(HOME, rig_credit(1, MESSAGES, 0));
    publish_into_silence();
    rig_kill(HOME);
    rig_run(300);
    ck_assert_uint_eq(count_deliveries(), SENT_FRAMES);
}
END_TEST

START_TEST(a_reply_whose_node_dies_before_the_commit_is_released)
{
    rig_log_in(OLD, 9, ROLE_PUBLISHER);
    long_poll(HOME, 1);
    rig_run(20);
    rig_send(OLD, rig_message(9, "a"));
    ck_assert_uint_eq(rig_queue(OLD)->counts.leased, 1);
    rig_kill(HOME);
    rig_run(300);
    ck_assert_uint_eq(rig_queue(OTHER)->counts.messages, 1);
    ck_assert_uint_eq(count_deliveries(), 0);
}
END_TEST

/* Releases the lease of the last delivered message as undelivered. A network thread
 * does that if a client disconnects before the reply to its receive request is
 * written. */
static void
release_last_reply(int node, uint32_t lease)
{
    struct api_request *release = api_request_new(API_EXTEND, 1, slice_from_text("demo"), 1);
    release->flags = API_UNDELIVERED;
    release->handles[0] = (struct api_receipt_handle){rig->delivered, lease};
    rig_send(node, release);
    rig_run(300);
    expect_reported(node, "");
}

START_TEST(a_released_message_keeps_its_position_and_its_count)
{
    rig_log_in(OLD, 9, ROLE_PUBLISHER);
    rig_publish(OLD, 9, "a");
    rig_publish(OLD, 9, "b");
    long_poll(_i, 1);
    expect_reported(_i, "1:got(a)");
    uint32_t lease = rig->lease;
    release_last_reply(_i, lease);
    ck_assert_uint_eq(count_deliveries(), 0);
    long_poll(OTHER, 1);
    expect_reported(OTHER, "1:got(a)");
    release_last_reply(_i, lease); /* Another consumer has the message now. */
    ck_assert_uint_eq(rig_queue(OTHER)->counts.leased, 1);
}
END_TEST

START_TEST(a_node_is_not_ready_while_its_heartbeats_are_not_echoed)
{
    for (int ms = 0; ms < 3 * ELECTION_MS; ms++) {
        rig_run(1);
        ck_assert(rig_status(HOME)->accepts_clients);
    }
    cut_home(_i);
    rig_run(ELECTION_MS);
    ck_assert(rig_status(HOME)->accepts_clients);
    rig_run(ELECTION_MS / 2 + 10);
    ck_assert(!rig_status(HOME)->accepts_clients && rig_status(HOME)->is_pending);
    cut_home(0);
    rig_run(ELECTION_MS / 2);
    ck_assert(rig_status(HOME)->accepts_clients && !rig_status(HOME)->is_pending);
}
END_TEST

START_TEST(a_new_queue_is_not_visible_until_all_nodes_have_it)
{
    rig->loses[OLD][HOME] = LOSES_LOG;
    uint64_t batch = rig_create("first");
    rig_send(OTHER, api_request_new(API_QUEUE_GET, 1, slice_from_text("first"), 0));
    expect_reported(OTHER, "");
    ck_assert_uint_ge(broker_committed_batch(replica_broker(rig_replica(OLD))), batch);
    ck_assert_int_eq(rig_batch_status(batch), ST_AGAIN);
    rig->loses[OLD][HOME] = LOSES_NOTHING;
    /* Unless its queue overflows, a real link loses frames only when it reconnects. */
    rlog_peer_up(replica_rlog(rig_replica(OLD)), HOME, rig->three.now_ms);
    for (int ms = 0; ms < 1000 && rig_batch_status(batch) == ST_AGAIN; ms++)
        rig_run(1);
    ck_assert_uint_eq(replica_state(rig_replica(HOME))->queue_count, 2);
    expect_reported(OTHER, "1:ok");
}
END_TEST

START_TEST(messages_flow_while_a_change_waits_for_a_silent_node)
{
    rig_log_in(OLD, 1, ROLE_PUBLISHER);
    rig->loses[OLD][HOME] = rig->loses[HOME][OLD] = LOSES_ALL;
    uint64_t batch = rig_create("first");
    rig_publish(OLD, 1, "a");
    rig_log_in(OTHER, 2, ROLE_PUBLISHER);
    (void)rig_create("second");
    rig_publish(OTHER, 2, "b");
    rig_send(OTHER, rig_receive(3));
    ck_assert_str_ne(rig_reported(OTHER), "");
    ck_assert_int_eq(rig_batch_status(batch), ST_AGAIN);
}
END_TEST

START_TEST(output_behind_a_held_reply_keeps_its_order)
{
    rig_log_in(OTHER, 1, ROLE_PUBLISHER);
    rig->loses[OLD][HOME] = LOSES_ALL;
    (void)rig_create("first");
    struct request *link = rig_link(2, false);
    link->login->role = ROLE_PUBLISHER;
    rig_send(OLD, link);
    rig_run(5);
    rig_send(OLD, rig_message(2, "a"));
    rig_publish(OTHER, 1, "b");
    expect_reported(OLD, "");
    rig_run(600);
    expect_reported(OLD, "2:ok 2:ok");
}
END_TEST

START_TEST(a_failover_during_a_change_loses_and_repeats_no_output)
{
    rig_log_in(OLD, 1, ROLE_PUBLISHER);
    rig_expect_ok(OLD, rig_link(2, true));
    rig_expect_ok(OLD, rig_credit(2, 10, 0));
    rig->loses[OLD][HOME] = LOSES_ALL;
    (void)rig_create("first");
    rig_run(5);
    rig_publish(OLD, 1, "a");
    rig->three.only_candidate = OTHER;
    ck_assert_int_eq(replica_transfer(rig_replica(OLD), OTHER, rig->three.now_ms), ST_OK);
    rig_run(400);
    expect_reported(OLD, "2:got(a)");
}
END_TEST

START_TEST(a_lagging_node_is_awaited_once_and_accepts_no_new_clients)
{
    rig->loses[OLD][HOME] = LOSES_LOG;
    uint64_t batch = rig_create("first");
    rig_run(700);
    ck_assert_int_eq(rig_batch_status(batch), ST_OK);
    ck_assert(!replica_accepts_clients(rig_replica(HOME)));
    batch = rig_create("second");
    rig_run(5);
    ck_assert_int_eq(rig_batch_status(batch), ST_OK);
    rig->loses[OLD][HOME] = LOSES_NOTHING;
    rig_run(1000);
    ck_assert(replica_accepts_clients(rig_replica(HOME)));
}
END_TEST

static bool
may_deny(int node)
{
    return rig->three.now_ms < replica_current_until_ms(rig_replica(node));
}

/* The change begins at each phase of the heartbeats, and with each kind of loss. */
START_TEST(a_node_that_lacks_a_confirmed_change_may_not_deny)
{
    rig_run(1000 + (uint64_t)_i / 3 * 50);
    ck_assert(may_deny(HOME));
    rig->loses[OLD][HOME] = _i % 3 == 0 ? LOSES_LOG : LOSES_ALL;
    rig->loses[HOME][OLD] = _i % 3 == 2 ? LOSES_ALL : LOSES_NOTHING;
    uint64_t batch = rig_create("first");
    for (int ms = 0; ms < 1000; ms++) {
        rig_run(1);
        ck_assert(rig_batch_status(batch) != ST_OK || !may_deny(HOME));
    }
    ck_assert_int_eq(rig_batch_status(batch), ST_OK);
    rig->loses[OLD][HOME] = rig->loses[HOME][OLD] = LOSES_NOTHING;
    rig_run(2000);
    ck_assert(may_deny(HOME));
}
END_TEST

START_TEST(a_new_leader_honors_the_leases_of_its_predecessor)
{
    rig_run(1000);
    rig->loses[OLD][HOME] = rig->loses[OTHER][HOME] = LOSES_ALL;
    rig->three.only_candidate = OTHER;
    ck_assert_int_eq(replica_transfer(rig_replica(OLD), OTHER, rig->three.now_ms), ST_OK);
    for (int ms = 0; ms < 100 && rig_replica(OTHER)->phase != PHASE_LEADING; ms++)
        rig_run(1);
    ck_assert(may_deny(HOME));
    uint64_t batch = rig_create_at(OTHER, "first");
    struct replica *leader = rig_replica(OTHER);
    for (int ms = 0; replica_batch_status(leader, replica_lead_count(leader), batch) != ST_OK;
         ms++) {
        ck_assert_int_lt(ms, 600);
        rig_run(1);
    }
    ck_assert(!may_deny(HOME));
}
END_TEST

/* The successor may have been elected at once, and waits only for one lease period. */
START_TEST(a_leader_that_does_not_hear_of_its_successor_may_not_deny)
{
    rig_run(1000);
    rig->three.drops_timeout_now = true;
    ck_assert_int_eq(replica_transfer(rig_replica(OLD), OTHER, rig->three.now_ms), ST_OK);
    rig_run(gateway_lease_ms(rig->three.election_ms) + 10);
    ck_assert(replica_is_transferring(rig_replica(OLD)) && !may_deny(OLD));
    rig_run(3000);
    ck_assert(may_deny(OLD));
}
END_TEST

/* In the second case, queues are created all the time. */
START_TEST(the_nodes_of_a_healthy_cluster_may_always_deny)
{
    char name[16];
    rig_run(100);
    for (int ms = 0; ms < 2000; ms++) {
        (void)snprintf(name, sizeof name, "q%d", ms);
        if (_i == 1)
            (void)rig_create(name);
        rig_run(1);
        ck_assert(may_deny(OLD) && may_deny(HOME) && may_deny(OTHER));
    }
}
END_TEST

/* A node with a full disk cannot apply changes. It still reaches the leader, but it
 * would keep accepting a revoked access key. */
START_TEST(a_node_that_lacks_a_change_for_too_long_closes_its_clients)
{
    struct gateway *g = rig_replica(HOME)->gateway;
    rig_log_in(HOME, 1, ROLE_PUBLISHER);
    g->awaited = g->state->applied + 1000;
    rig_run(LIMIT_FAILOVER_WAIT_MS);
    rig_publish(HOME, 1, "a");
    rig_run(g->options.election_ms);
    expect_reported(HOME, "1:close");
    rig_run(300); /* The leader's next WELCOME frame corrects g->awaited. */
    rig_log_in(HOME, 2, ROLE_PUBLISHER);
}
END_TEST

/* An idle HTTP connection is not a gateway client, so it survives the partition. */
START_TEST(a_partitioned_node_serves_no_client_until_it_has_caught_up)
{
    rig->loses[OLD][HOME] = rig->loses[HOME][OLD] = LOSES_ALL;
    (void)rig_create("other");
    rig_run(2 * LIMIT_FAILOVER_WAIT_MS);
    rig->loses[OLD][HOME] = LOSES_LOG;
    rig->loses[HOME][OLD] = LOSES_NOTHING;
    rig_run(500);
    /* The node learns who the leader is, but has not stored the entries that it
     * missed. */
    struct gateway *g = rig_replica(HOME)->gateway;
    ck_assert(g->serial != 0 && g->state->applied < g->awaited);
    gateway_tick(g, (struct gateway_view){.leader = OLD}, rig->three.now_ms);
    rig_send(HOME, rig_receive(1));
    expect_reported(HOME, "1:close");
    rig->loses[OLD][HOME] = LOSES_NOTHING;
    rig_run(2000);
    rig_log_in(HOME, 2, ROLE_PUBLISHER);
}
END_TEST

/* A client connection id can be reused, because an AMQP connection starts again when it
 * has used all of its link ids. */
START_TEST(a_login_that_reuses_a_closing_connection_id_is_closed)
{
    rig_log_in(HOME, 1, ROLE_PUBLISHER);
    rig_close(HOME, 1);
    rig_send(HOME, rig_login(1, ROLE_PUBLISHER));
    expect_reported(HOME, "1:close");
}
END_TEST

START_TEST(new_clients_wait_while_orphaned_requests_are_at_their_limit)
{
    struct blob *body = blob_new(LIMIT_ORPHANED_BYTES / 16);
    memset(body->data, 'x', body->size);
    rig->loses[HOME][OLD] = LOSES_CHANNEL;
    for (uint64_t conn = 1; conn <= 16; conn++) {
        struct request *r = rig_login(conn, ROLE_PUBLISHER);
        ck_assert(replica_accepts_clients(rig_replica(HOME)));
        r->login->publish =
            (struct publish_fields){blob_get(body), .fields = message_fields_default()};
        rig_send(HOME, r);
        rig_close(HOME, conn);
        rig_run(1);
    }
    blob_put(body);
    ck_assert(!replica_accepts_clients(rig_replica(HOME)));
    rig->loses[HOME][OLD] = LOSES_NOTHING;
    rig_run(1000);
    ck_assert(replica_accepts_clients(rig_replica(HOME)));
}
END_TEST

START_TEST(a_delivery_takes_its_body_from_the_nodes_own_log)
{
    rig_log_in(OLD, 9, ROLE_PUBLISHER);
    rig_log_in(HOME, 1, ROLE_SUBSCRIBER);
    uint64_t before = rig->bytes[OLD][HOME];
    rig_publish(OLD, 9, long_body);
    expect_reported(HOME, "1:got(xxxxxxxx)");
    ck_assert_uint_lt(rig->bytes[OLD][HOME] - before, BODY_BYTES + 1000);
}
END_TEST

START_TEST(a_delivery_does_not_wait_long_for_a_lagging_log)
{
    rig_log_in(OLD, 9, ROLE_PUBLISHER);
    rig_log_in(HOME, 1, ROLE_SUBSCRIBER);
    rig->loses[OLD][HOME] = LOSES_LOG;
    rig_publish(OLD, 9, "a");
    rig_run(50);
    expect_reported(HOME, "1:got(a)");
}
END_TEST

static void
fill(struct publish_fields *publish, size_t body_bytes)
{
    const struct publish_parts parts = {.body = slice_of(long_body, body_bytes),
                                        .key = slice_from_text("key"),
                                        .attributes = slice_from_text("{\"a\":\"b\"}"),
                                        .dedup = slice_of(&body_bytes, sizeof body_bytes)};
    publish->fields = message_fields_default();
    publish->fields.attributes_kind = ATTRIBUTES_JSON;
    ck_assert(publish_set_parts(publish, &parts));
}

START_TEST(a_body_is_not_sent_back_to_its_gateway)
{
    struct request *r = rig_request(RPC_PUBLISH, 1);
    struct api_request *api_request = api_request_new(API_SEND, 2, slice_from_text("demo"), 3);
    rig_log_in(HOME, 1, ROLE_PUBLISHER);
    fill(&r->publish, BODY_BYTES);
    for (unsigned i = 0; i < 3; i++)
        fill(&api_request->send[i].publish, i == 1 ? 1 : BODY_BYTES - 1 - i);
    memset(rig->bytes, 0, sizeof rig->bytes);
    rig_send(HOME, r);
    rig_send(HOME, api_request);
    expect_reported(HOME, "1:ok 2:ok");
    ck_assert_uint_eq(rig_queue(HOME)->counts.messages, 4);
    ck_assert_uint_eq(state_digest(replica_state(rig_replica(HOME))),
                      state_digest(replica_state(rig_replica(OLD))));
    ck_assert_uint_gt(rig->bytes[OLD][OTHER], 3 * BODY_BYTES);
    ck_assert_uint_lt(rig->bytes[OLD][HOME], 2000);
}
END_TEST

START_TEST(login_and_topic_bodies_also_use_body_references)
{
    struct queue_spec spec = {.name = slice_from_text("news")};
    struct request *r = rig_login(1, ROLE_PUBLISHER);
    struct api_request *api_request = api_request_new(API_SEND, 2, spec.name, 1);
    settings_defaults(TIER_STANDARD, spec.settings);
    ck_assert_uint_eq(broker_create_topic(replica_broker(rig_replica(OLD)), &spec), 0);
    rig_run(20);
    fill(&r->login->publish, BODY_BYTES);
    fill(&api_request->send[0].publish, BODY_BYTES);
    memset(rig->bytes, 0, sizeof rig->bytes);
    rig_send(HOME, api_request);
    rig_send(HOME, r);
    expect_reported(HOME, "2:ok 1:ok");
    ck_assert_uint_eq(state_digest(replica_state(rig_replica(HOME))),
                      state_digest(replica_state(rig_replica(OLD))));
    ck_assert_uint_gt(rig->bytes[OLD][OTHER], 2 * BODY_BYTES);
    ck_assert_uint_lt(rig->bytes[OLD][HOME], 2000);
}
END_TEST

/* The node restarts while its request is in transit, and its gateway has the same id as
 * before. */
START_TEST(an_entry_with_an_unresolvable_body_reference_is_resent_inline)
{
    struct three *t = &rig->three;
    rig_log_in(HOME, 1, ROLE_PUBLISHER);
    rig_kill(OTHER); /* From now on, no entry can commit unless HOME stores it. */
    rig_send(HOME, rig_message(1, long_body));
    rig_run(1);
    replica_close(rig_replica(HOME));
    memdisk_kill(&t->nodes[HOME - 1].disk);
    memdisk_open(&t->nodes[HOME - 1].disk);
    three_node_open(&t->nodes[HOME - 1]);
    replica_peer_up(rig_replica(HOME), OLD, t->now_ms);
    rig_run(900);
    ck_assert(t->nodes[OLD - 1].is_serving);
    ck_assert_uint_eq(rig_queue(HOME)->counts.messages, 1);
    expect_reported(HOME, "");
}
END_TEST

/* Each message is within max-message-bytes, but escaping has made it four times as long. */
START_TEST(a_request_that_fits_no_entry_is_rejected)
{
    struct api_request *api_request = api_request_new(API_SEND, 1, slice_from_text("demo"), 5);
    struct blob *body = blob_new(4u << 20);
    memset(body->data, 'x', body->size);
    for (unsigned i = 0; i < api_request->entries; i++)
        api_request->send[i] = (struct api_send){.publish = {.body = blob_get(body),
                                                             .fields.type = BODY_TEXT,
                                                             .counted_bytes = body->size / 4}};
    blob_put(body);
    api_request->flags = API_IS_ATOMIC;
    rig_send(OLD, api_request);
    expect_reported(OLD, "1:refused");
    ck_assert_uint_eq(rig_queue(OLD)->counts.messages, 0);
}
END_TEST

START_TEST(former_members_do_not_displace_a_connected_peer)
{
    struct gateway_leader *h = rig_replica(HOME)->gateway_leader;
    unsigned connected = 0;
    for (uint64_t id = 10; id < 10 + 2 * LIMIT_PEERS; id++) {
        gateway_leader_peer_up(h, id);
        gateway_leader_peer_down(h, id, false, rig->three.now_ms);
    }
    gateway_leader_peer_up(h, 100);
    EACH_PEER (s, h)
        connected += s->is_up;
    ck_assert_uint_eq(connected, NODES);
}
END_TEST

Suite *
gateway_leader_suite(void)
{
    Suite *s = suite_create("leader");
    TCase *t = tcase_create("leader");
    tcase_add_checked_fixture(t, set_up, rig_end);
    tcase_add_test(t, clients_wait_ten_seconds_for_a_leader);
    tcase_add_loop_test(t, an_isolated_node_first_closes_the_clients_that_can_move, OLD, HOME + 1);
    tcase_add_test(t, the_leader_learns_which_clients_an_isolated_node_has_closed);
    tcase_add_test(t, an_election_moves_no_client);
    tcase_add_test(t, all_nodes_have_a_target_delay_while_two_queues_are_active);
    tcase_add_test(t, the_clients_of_a_crashed_node_end_immediately);
    tcase_add_test(t, a_silent_gateway_times_out_and_restarts);
    tcase_add_test(t, a_brief_link_failure_closes_no_client);
    tcase_add_loop_test(t, a_node_that_lacks_a_confirmed_change_may_not_deny, 0, 15);
    tcase_add_test(t, a_new_leader_honors_the_leases_of_its_predecessor);
    tcase_add_test(t, a_leader_that_does_not_hear_of_its_successor_may_not_deny);
    tcase_add_loop_test(t, the_nodes_of_a_healthy_cluster_may_always_deny, 0, 2);
    tcase_add_loop_test(t, an_unresponsive_node_gets_no_deliveries_until_it_is_back, CUT_UP,
                        CUT_BOTH + 1);
    tcase_add_test(t, requests_of_a_node_that_cannot_hear_the_leader_get_no_messages);
    tcase_add_test(t, a_forwarded_receive_reports_a_backlog_until_the_last_message);
    tcase_add_loop_test(t, the_suspension_of_a_leader_counts_only_if_it_was_replaced, 0,
                        LEADER_KEPT + 1);
    tcase_add_loop_test(t, a_link_is_told_of_a_deletion_only_if_its_loss_cannot_be_the_cause, 0,
                        LINK_REPLY_QUEUE_LOST + 1);
    tcase_add_loop_test(t, a_connection_keeps_its_own_queues_or_is_closed, 0, OWNER_LATE + 1);
    tcase_add_test(t, deliveries_pause_at_once_when_the_link_goes_down);
    tcase_add_loop_test(t, only_replies_that_were_never_sent_are_released, 0, 2);
    tcase_add_test(t, link_deliveries_that_were_never_sent_do_not_count);
    tcase_add_test(t, a_reply_whose_node_dies_before_the_commit_is_released);
    tcase_add_loop_test(t, a_released_message_keeps_its_position_and_its_count, OLD, HOME + 1);
    tcase_add_loop_test(t, a_node_is_not_ready_while_its_heartbeats_are_not_echoed, CUT_UP,
                        CUT_BOTH + 1);
    tcase_add_test(t, a_new_queue_is_not_visible_until_all_nodes_have_it);
    tcase_add_test(t, messages_flow_while_a_change_waits_for_a_silent_node);
    tcase_add_test(t, output_behind_a_held_reply_keeps_its_order);
    tcase_add_test(t, a_failover_during_a_change_loses_and_repeats_no_output);
    tcase_add_test(t, a_lagging_node_is_awaited_once_and_accepts_no_new_clients);
    tcase_add_test(t, a_node_that_lacks_a_change_for_too_long_closes_its_clients);
    tcase_add_test(t, a_partitioned_node_serves_no_client_until_it_has_caught_up);
    tcase_add_test(t, a_login_that_reuses_a_closing_connection_id_is_closed);
    tcase_add_test(t, new_clients_wait_while_orphaned_requests_are_at_their_limit);
    tcase_add_test(t, a_delivery_takes_its_body_from_the_nodes_own_log);
    tcase_add_test(t, a_delivery_does_not_wait_long_for_a_lagging_log);
    tcase_add_test(t, a_body_is_not_sent_back_to_its_gateway);
    tcase_add_test(t, login_and_topic_bodies_also_use_body_references);
    tcase_add_test(t, an_entry_with_an_unresolvable_body_reference_is_resent_inline);
    tcase_add_test(t, a_request_that_fits_no_entry_is_rejected);
    tcase_add_test(t, former_members_do_not_displace_a_connected_peer);
    suite_add_tcase(s, t);
    return s;
}
