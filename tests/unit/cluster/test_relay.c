/* Tests relayed links with four nodes, a simulated clock and direct links that can be cut. */
#include "test_cluster.h"

#include "base/log.h"
#include "cluster/frame.h"
#include "cluster/keepalive.h"
#include "cluster/relay.h"

#include <string.h>
#include <unistd.h>

#define HEARTBEAT 1 /* The kind of a Raft frame. */
#define NODES     4
#define SWITCH_MS (RELAY_SILENT_MS + RELAY_TICK_MS)

/* The arrays are indexed by the id of the peer. */
static struct node {
    struct relay relay;
    uint64_t heard_ms[NODES + 1];
    struct bytes input[NODES + 1]; /* The frames in transit to this node. */
    bool is_cut[NODES + 1];        /* If set, that input does not arrive. */
    bool refuses_hellos;
    bool is_suspended;
    struct bytes events;
} nodes[NODES + 1];
static uint64_t now_ms;
static unsigned leader;
static unsigned relay_frames;

static void
send_cb(void *ctx, uint64_t peer, const struct rlog_frame *frame)
{
    struct bytes *input = &nodes[peer].input[(struct node *)ctx - nodes];
    relay_frames += frame->kind == FRAME_RELAY;
    bytes_put_u8(input, frame->kind);
    bytes_put_block(input, frame->header);
}

static uint64_t
heard_cb(void *ctx, uint64_t peer)
{
    return ((struct node *)ctx)->heard_ms[peer];
}

static void
record(void *ctx, const char *event, uint64_t peer)
{
    bytes_printf(&((struct node *)ctx)->events, "%s%u ", event, (unsigned)peer);
}

static void
close_cb(void *ctx, uint64_t peer, bool is_outbound)
{
    record(ctx, is_outbound ? "redial" : "close", peer);
}

static bool
hello_cb(void *ctx, uint64_t peer, struct slice hello)
{
    (void)peer;
    ck_assert(slice_equal(hello, slice_from_text("hello")));
    return !((struct node *)ctx)->refuses_hellos;
}

static enum status
frame_cb(void *ctx, uint64_t peer, uint8_t kind, struct blob *body)
{
    if (kind == HEARTBEAT)
        return ST_OK;
    ck_assert(kind == FRAME_USER_FIRST && slice_equal(blob_slice(body), slice_from_text("body")));
    record(ctx, "relayed", peer);
    return ST_OK;
}

static void
up_cb(void *ctx, uint64_t peer)
{
    record(ctx, "up", peer);
}

static void
down_cb(void *ctx, uint64_t peer, bool was_refused)
{
    record(ctx, was_refused ? "refused" : "down", peer);
}

static void
start(unsigned id)
{
    static const struct relay_callbacks callbacks = {send_cb,  heard_cb, close_cb, hello_cb,
                                                     frame_cb, up_cb,    down_cb};
    struct node *n = &nodes[id];
    n->relay = (struct relay){id, now_ms, slice_from_text("hello"), &callbacks, .ctx = n};
    for (unsigned peer = 1; peer <= NODES; peer++) {
        if (peer == id)
            continue;
        relay_add_peer(&n->relay, peer);
        relay_direct_up(&n->relay, peer);
    }
    bytes_clear(&n->events);
}

static void
receive(struct node *n, unsigned peer)
{
    struct reader in = reader_of(slice_of(n->input[peer].data, n->input[peer].size));
    while (reader_left(&in) > 0) {
        uint8_t kind = read_u8(&in);
        struct slice body = read_block(&in, 100);
        n->heard_ms[peer] = now_ms;
        if (kind == FRAME_RELAY)
            ck_assert_int_eq(relay_receive(&n->relay, peer, body, now_ms), ST_OK);
        else if (kind != FRAME_KEEPALIVE)
            relay_direct_received(&n->relay, peer, kind);
        if (kind == FRAME_USER_FIRST)
            record(n, "direct", peer);
    }
    bytes_clear(&n->input[peer]);
}

static void
send_idle_traffic(unsigned id)
{
    for (unsigned peer = 1; peer <= NODES; peer++) {
        if (now_ms % 100 == 0 && (id == leader) != (peer == leader))
            relay_send(&nodes[id].relay, peer, &(struct rlog_frame){.kind = HEARTBEAT});
        if (now_ms % KEEPALIVE_INTERVAL_MS == 0 && peer != id)
            send_cb(&nodes[id], peer, &(struct rlog_frame){.kind = FRAME_KEEPALIVE});
    }
}

static void
run(uint64_t ms)
{
    for (uint64_t end_ms = now_ms + ms; now_ms < end_ms; now_ms++) {
        for (unsigned id = 1; id <= NODES; id++) {
            struct node *n = &nodes[id];
            if (!n->is_suspended)
                send_idle_traffic(id);
            if (!n->is_suspended && now_ms % RELAY_TICK_MS == 50 * id)
                relay_tick(&n->relay, now_ms);
            for (unsigned peer = 1; peer <= NODES; peer++)
                if (!n->is_suspended && !n->is_cut[peer] && n->input[peer].size > 0)
                    receive(n, peer);
        }
    }
}

static void
send_frame(unsigned from, unsigned to)
{
    relay_send(&nodes[from].relay, to,
               &(struct rlog_frame){FRAME_USER_FIRST, .header = slice_from_text("body")});
}

/* Checks the node's callbacks since the last call. */
static void
expect(unsigned id, const char *events)
{
    run(5);
    bytes_put_u8(&nodes[id].events, 0);
    ck_assert_str_eq((const char *)nodes[id].events.data, events);
    bytes_clear(&nodes[id].events);
}

static void
setup(void)
{
    memset(nodes, 0, sizeof nodes);
    now_ms = 10000;
    leader = 1;
    log_init(STDERR_FILENO, 0, LOG_ERROR);
    for (unsigned id = 1; id <= NODES; id++)
        start(id);
    run(1000);
}

static void
teardown(void)
{
    for (unsigned id = 1; id <= NODES; id++) {
        bytes_fini(&nodes[id].events);
        for (unsigned peer = 1; peer <= NODES; peer++)
            bytes_fini(&nodes[id].input[peer]);
    }
}

/* Cuts the link from node 1 to node 2, and waits until node 3 relays it. */
static void
cut(void)
{
    nodes[2].is_cut[1] = true;
    run(SWITCH_MS);
    expect(1, "down2 redial2 up2 ");
    expect(2, "close1 ");
    relay_direct_down(&nodes[1].relay, 2, false);
}

START_TEST(only_the_cut_direction_is_relayed)
{
    cut();
    run(20000);
    send_frame(1, 2);
    send_frame(2, 1);
    expect(2, "relayed1 ");
    expect(1, "direct2 ");
    expect(3, "");
    ck_assert(relay_is_used(&nodes[1].relay, 2) && relay_is_used(&nodes[2].relay, 1));
}
END_TEST

START_TEST(a_link_that_either_end_has_closed_carries_nothing_until_it_is_replaced)
{
    cut();
    relay_close(&nodes[1 + _i].relay, _i == 0 ? 2 : 1);
    send_frame(1, 2);
    expect(2, "");
    run((uint64_t)RELAY_TIMEOUT_TICKS * RELAY_TICK_MS + SWITCH_MS);
    expect(1, "down2 redial2 up2 ");
    send_frame(1, 2);
    expect(2, "close1 relayed1 ");
}
END_TEST

START_TEST(a_frame_of_a_replaced_link_is_dropped)
{
    cut();
    send_frame(1, 2);
    relay_direct_accepted(&nodes[2].relay, 1);
    relay_direct_up(&nodes[1].relay, 2);
    nodes[2].is_cut[1] = false;
    send_frame(1, 2);
    expect(1, "down2 up2 ");
    expect(2, "direct1 ");
    ck_assert(!relay_is_used(&nodes[1].relay, 2) && !relay_is_used(&nodes[2].relay, 1));
}
END_TEST

START_TEST(a_healthy_cluster_exchanges_no_relay_frames)
{
    for (leader = 1; leader <= NODES; leader++) {
        run(5000);
        relay_frames = 0;
        run(10000);
        ck_assert_uint_eq(relay_frames, 0);
        expect(leader, "");
    }
}
END_TEST

START_TEST(a_link_to_the_leader_or_between_followers_is_relayed)
{
    nodes[_i].is_cut[4] = true;
    run(_i == 1 ? SWITCH_MS : 4000);
    send_frame(4, (unsigned)_i);
    expect((unsigned)_i, "close4 relayed4 ");
}
END_TEST

START_TEST(a_late_accept_does_not_reorder_frames)
{
    nodes[2].is_cut[1] = true;
    while (!relay_is_used(&nodes[1].relay, 2))
        run(1);
    nodes[2].is_cut[3] = true;
    send_frame(1, 2);
    relay_direct_up(&nodes[1].relay, 2); /* Node 2 accepted this link before its INVITE. */
    nodes[2].is_cut[1] = false;
    send_frame(1, 2);
    expect(2, "direct1 ");
    nodes[2].is_cut[3] = false;
    expect(2, "");
}
END_TEST

START_TEST(a_restarted_receiver_needs_a_new_link)
{
    cut();
    send_frame(1, 2);
    start(2);
    nodes[2].heard_ms[1] = 0;
    cut();
}
END_TEST

START_TEST(another_member_replaces_a_silent_relay)
{
    cut();
    nodes[3].is_suspended = true;
    send_frame(1, 2);
    run((RELAY_TIMEOUT_TICKS + 2) * RELAY_TICK_MS);
    expect(1, "down2 redial2 up2 ");
    nodes[3].is_suspended = false;
    send_frame(1, 2);
    expect(2, "close1 relayed1 ");
}
END_TEST

START_TEST(a_standby_is_the_last_choice_for_a_relay)
{
    relay_set_standby(&nodes[2].relay, 3, true);
    cut();
    ck_assert_uint_eq(nodes[1].relay.peers[0].out.via, 4);
    nodes[4].is_suspended = true;
    run((RELAY_TIMEOUT_TICKS + 2) * RELAY_TICK_MS);
    ck_assert_uint_eq(nodes[1].relay.peers[0].out.via, 3);
}
END_TEST

START_TEST(a_relayed_link_ends_with_its_receiver_or_its_relay)
{
    cut();
    nodes[2].is_suspended = true;
    if (_i == 0)
        run((RELAY_TIMEOUT_TICKS + 1) * RELAY_TICK_MS);
    else
        relay_direct_down(&nodes[1].relay, 3, true);
    expect(1, _i == 0 ? "down2 " : "refused3 down2 ");
}
END_TEST

START_TEST(a_suspended_node_keeps_its_links)
{
    nodes[1].is_suspended = true;
    run(5000);
    nodes[1].is_suspended = false;
    run(5000);
    for (unsigned id = 1; id <= NODES; id++)
        expect(id, "");
}
END_TEST

START_TEST(a_refused_hello_opens_no_link)
{
    nodes[_i].refuses_hellos = nodes[2].is_cut[1] = true;
    run(SWITCH_MS);
    send_frame(1, 2);
    expect(2, "");
}
END_TEST

START_TEST(a_malformed_frame_is_rejected)
{
    uint8_t body[26] = {3};
    struct relay *r = &nodes[3].relay;
    put_u64(body + 2, 1);
    put_u64(body + 10, 2);
    ck_assert_int_eq(relay_receive(r, 1, slice_of(body, 26), now_ms), ST_OK);
    ck_assert_int_eq(relay_receive(r, 1, slice_of(body, 25), now_ms), ST_INVALID);
    ck_assert_int_eq(relay_receive(r, 4, slice_of(body, 26), now_ms), ST_INVALID);
    body[1] = FRAME_RELAY;
    ck_assert_int_eq(relay_receive(r, 1, slice_of(body, 26), now_ms), ST_INVALID);
}
END_TEST

Suite *
relay_suite(void)
{
    Suite *suite = suite_create("relay");
    TCase *tcase = tcase_create("relay");
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, only_the_cut_direction_is_relayed);
    tcase_add_test(tcase, a_frame_of_a_replaced_link_is_dropped);
    tcase_add_loop_test(
        tcase, a_link_that_either_end_has_closed_carries_nothing_until_it_is_replaced, 0, 2);
    tcase_add_test(tcase, a_healthy_cluster_exchanges_no_relay_frames);
    tcase_add_loop_test(tcase, a_link_to_the_leader_or_between_followers_is_relayed, 1, 3);
    tcase_add_test(tcase, a_late_accept_does_not_reorder_frames);
    tcase_add_test(tcase, a_restarted_receiver_needs_a_new_link);
    tcase_add_test(tcase, another_member_replaces_a_silent_relay);
    tcase_add_test(tcase, a_standby_is_the_last_choice_for_a_relay);
    tcase_add_loop_test(tcase, a_relayed_link_ends_with_its_receiver_or_its_relay, 0, 2);
    tcase_add_test(tcase, a_suspended_node_keeps_its_links);
    tcase_add_loop_test(tcase, a_refused_hello_opens_no_link, 1, 3);
    tcase_add_test(tcase, a_malformed_frame_is_rejected);
    suite_add_tcase(suite, tcase);
    return suite;
}
