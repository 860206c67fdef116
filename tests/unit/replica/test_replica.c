/* Tests cluster time and messages of durability 0 across elections, outages and
 * leadership transfers. */
#include "broker/core/time_offset.h"
#include "replica/replica.h"

#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/mem.h"
#include "broker/core/internal.h"
#include "broker/core/notifications.h"
#include "broker/core/work.h"
#include "broker/lifecycle/exchanges.h"
#include "queue/events.h"
#include "queue/message/ledger.h"
#include "raft/members.h"
#include "raft/wire.h"
#include "replica/internal.h"
#include "rpc/exchange.h"
#include "suites.h"
#include "tests/unit/replica/three.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Deposes the leader with a reply that carries a later term, as a peer may send after a
 * machine crash. */
static void
depose(struct three *t, struct three_node *leader)
{
    struct rlog_status status;
    struct bytes body = {0};
    rlog_get_status(replica_rlog(leader->replica), &status);
    const struct raft_append_entries_result m = {.version = 2, .term = status.term + 1};
    rlog_wire_put_append_result(&body, &m, t->now_ms, 0);
    struct blob *frame = blob_copy(slice_of(body.data, body.size));
    ck_assert_int_eq(rlog_receive(replica_rlog(leader->replica), leader->id % 3 + 1,
                                  RLOG_FRAME_APPEND_RESULT, frame, t->now_ms),
                     ST_OK);
    ck_assert(!leader->is_serving);
    blob_put(frame);
    bytes_fini(&body);
}

/* The pause lasts until the remaining follower's gateway is attached to the new leader. */
START_TEST(a_cut_off_leader_is_fenced_first_and_replaced_within_250_ms)
{
    struct three t;
    three_start(&t);
    struct three_node *old = three_leader(&t);
    struct three_node *one = &t.nodes[old->id % NODES];
    struct three_node *other = &t.nodes[(old->id + 1) % NODES];
    three_run(&t, 4000 + 25 * (uint64_t)_i);
    uint64_t limit_ms = t.now_ms + 250;
    old->has_failed = true;
    while (!one->is_serving && !other->is_serving && t.now_ms < limit_ms) {
        replica_tick(old->replica, t.now_ms, three_node_wall(old));
        three_run(&t, 1);
    }
    ck_assert(one->is_serving || other->is_serving);
    ck_assert(old->replica->is_fenced);
    three_run(&t, limit_ms - t.now_ms);
    ck_assert(replica_accepts_clients(one->replica) && replica_accepts_clients(other->replica));
    three_end(&t);
}
END_TEST

/* All delays and session timeouts use cluster time. It must never run ahead, however
 * often leadership changes, even if the same node is reelected. */
START_TEST(a_leader_that_was_suspended_before_its_epoch_takes_no_lease)
{
    struct three t;
    three_start(&t);
    struct three_node *n = &t.nodes[0];
    t.only_candidate = n->id;
    /* The second entry is the barrier. */
    for (int ms = 0; ms < 5000 && rlog_applied(replica_rlog(n->replica)) < 2; ms++)
        three_run(&t, 1);
    /* The commit of the EPOCH record now waits for the leader's own disk. */
    n->is_disk_stopped = t.nodes[1].is_disk_stopped = true;
    for (int ms = 0; ms < 5000 && n->replica->phase != PHASE_CLAIMED; ms++)
        three_run(&t, 1);
    ck_assert_int_eq(n->replica->phase, PHASE_CLAIMED);
    t.now_ms += 5000;
    replica_tick(n->replica, t.now_ms, three_node_wall(n));
    memdisk_deliver(&n->disk, replica_rlog(n->replica), t.now_ms);
    ck_assert_int_eq(n->replica->phase, PHASE_LEADING);
    ck_assert_uint_le(replica_current_until_ms(n->replica), t.now_ms);
    three_end(&t);
}
END_TEST

START_TEST(cluster_time_never_runs_ahead_over_elections)
{
    struct three t;
    unsigned again = 0;
    three_start(&t);
    uint64_t before = 0;
    for (int round = 0; round < 40; round++) {
        struct three_node *leader = three_leader(&t);
        again += leader->id == before;
        before = leader->id;
        t.only_candidate = 0;
        uint64_t true_ms = three_wall(&t);
        uint64_t timestamp_ms = replica_state(leader->replica)->timestamp_ms;
        ck_assert_uint_le(timestamp_ms, true_ms + 5);
        ck_assert_uint_ge(timestamp_ms, true_ms - 2000 - 5000);
        three_run(&t, 9000);
        /* This writes an entry with a timestamp. */
        (void)broker_barrier(replica_broker(leader->replica));
        three_run(&t, 1000);
        depose(&t, leader);
        t.only_candidate = round % 2 == 0 ? leader->id : 0;
    }
    ck_assert_uint_ge(again, 20);
    three_end(&t);
}
END_TEST

/* A follower's event loop may have slept for a long time when an entry arrives. To
 * track cluster time, the follower must pair the entry's timestamp with the time of its
 * arrival, and not with the time of the loop's last iteration. */
START_TEST(a_follower_relates_an_entrys_timestamp_to_its_arrival)
{
    struct three t;
    three_start(&t);
    struct three_node *old = three_leader(&t);
    struct three_node *next = &t.nodes[old->id % NODES];
    for (int i = 0; i < 400; i++, t.now_ms++) { /* Only the leader's event loop runs. */
        if (i == 200)
            (void)broker_barrier(replica_broker(old->replica));
        replica_tick(old->replica, t.now_ms, three_node_wall(old));
        replica_end_iteration(old->replica, t.now_ms);
        memdisk_deliver(&old->disk, replica_rlog(old->replica), t.now_ms);
        three_deliver(&t);
    }
    uint64_t timestamp_ms = replica_state(next->replica)->timestamp_ms;
    t.only_candidate = next->id;
    depose(&t, old);
    for (int ms = 0; ms < 5000 && !next->is_serving; ms++)
        three_run(&t, 1);
    ck_assert(next->is_serving && timestamp_ms > 0);
    uint64_t true_ms = three_wall(&t);
    ck_assert_uint_le(replica_state(next->replica)->timestamp_ms, true_ms);
    three_end(&t);
}
END_TEST

static void
reopen_all_after(struct three *t, uint64_t outage_ms)
{
    three_run(t, 100);
    t->now_ms += outage_ms;
    for (int i = 0; i < NODES; i++)
        three_node_reopen(&t->nodes[i]);
    /* Drop the frames that were sent before or during the restarts. */
    three_drop_frames(t);
    for (int i = 0; i < NODES; i++)
        t->nodes[i].is_serving = false;
}

static uint64_t
cluster_time(const struct three_node *leader)
{
    return broker_cluster_time_ms(replica_broker(leader->replica));
}

/* One clock that is wrong by a day has no effect. */
START_TEST(cluster_time_advances_during_a_full_outage)
{
    struct three t;
    three_start(&t);
    (void)three_leader(&t);
    three_run(&t, 3000);
    t.nodes[_i % NODES].skew_ms = _i < NODES ? 86400000 : -86400000;
    for (int round = 1; round <= 3; round++) {
        reopen_all_after(&t, 3600000);
        const struct three_node *leader = three_leader(&t);
        ck_assert_uint_le(cluster_time(leader), three_wall(&t) + 5);
        ck_assert_uint_ge(cluster_time(leader), three_wall(&t) - 2000);
        three_run(&t, 3000);
    }
    three_end(&t);
}
END_TEST

#define HOUR_MS INT64_C(3600000)

/* Returns cluster time minus the true time. */
static int64_t
time_error_ms(struct three *t)
{
    const struct three_node *leader = three_leader(t);
    return (int64_t)(cluster_time(leader) - three_wall(t));
}

#define assert_time_error(t, expected_ms, tolerance_ms)                                            \
    ck_assert_int_le(llabs(time_error_ms(t) - (expected_ms)), tolerance_ms)

static void
set_all_clocks(struct three *t, int64_t skew_ms)
{
    for (int i = 0; i < NODES; i++)
        t->nodes[i].skew_ms = skew_ms;
}

/* The third node stays down, so the stale clock is one of only two. */
START_TEST(cluster_time_recovers_when_a_stale_clock_is_corrected_after_an_outage)
{
    struct three t;
    three_start(&t);
    (void)three_leader(&t);
    t.nodes[0].skew_ms = -8 * HOUR_MS;
    t.only_candidate = 1 + (uint64_t)_i;
    reopen_all_after(&t, 8 * HOUR_MS);
    t.nodes[2].has_failed = true;
    ck_assert_int_le(time_error_ms(&t), 0);
    three_run(&t, 3000);
    t.nodes[0].skew_ms = 0;
    three_run(&t, 10000);
    assert_time_error(&t, 0, 5);
    three_end(&t);
}
END_TEST

START_TEST(cluster_time_follows_when_all_clocks_step_forward)
{
    struct three t;
    three_start(&t);
    (void)three_leader(&t);
    set_all_clocks(&t, 8 * HOUR_MS);
    three_run(&t, 10000);
    assert_time_error(&t, 8 * HOUR_MS, 5);
    three_end(&t);
}
END_TEST

START_TEST(cluster_time_runs_slower_until_clocks_that_stepped_back_catch_up)
{
    struct three t;
    three_start(&t);
    const struct three_node *leader = three_leader(&t);
    set_all_clocks(&t, -20000);
    for (int i = 0; i < 600; i++) {
        uint64_t before_ms = cluster_time(leader);
        three_run(&t, 100);
        ck_assert_uint_ge(cluster_time(leader), before_ms + 50);
    }
    assert_time_error(&t, -20000, 5);
    three_end(&t);
}
END_TEST

START_TEST(full_restarts_accumulate_no_error)
{
    struct three t;
    three_start(&t);
    (void)three_leader(&t);
    set_all_clocks(&t, 300);
    for (int round = 0; round < 10; round++) {
        three_run(&t, 1500);
        (void)broker_barrier(replica_broker(three_leader(&t)->replica));
        reopen_all_after(&t, 5000);
        (void)three_leader(&t);
    }
    assert_time_error(&t, 300, 5);
    three_end(&t);
}
END_TEST

/* Node 1 is the leader. Either node 1 or node 2 has the wrong clock, and node 3
 * stops. */
START_TEST(two_clocks_that_disagree_do_not_move_cluster_time)
{
    struct three t;
    three_start(&t);
    t.only_candidate = 1;
    (void)three_leader(&t);
    t.nodes[2].has_failed = true;
    t.nodes[_i % 2].skew_ms = _i < 2 ? HOUR_MS : -HOUR_MS;
    replica_peer_down(t.nodes[0].replica, 3, true, t.now_ms);
    three_run(&t, 30000);
    assert_time_error(&t, 0, 5);
    three_end(&t);
}
END_TEST

/* Node 1 becomes the first leader. In the last two cases, node 3 has not started
 * yet. */
START_TEST(one_wrong_clock_does_not_set_the_time_of_a_new_cluster)
{
    struct three t;
    three_start(&t);
    three_drop_frames(&t);
    t.only_candidate = 1;
    t.nodes[_i % 2].skew_ms = _i / 2 == 1 ? -HOUR_MS : HOUR_MS;
    t.nodes[2].has_failed = _i >= 4;
    assert_time_error(&t, 0, 5);
    three_end(&t);
}
END_TEST

/* The leader sends cluster time every second, not only with entries. */
START_TEST(a_node_that_was_restarted_knows_the_time_of_a_quiet_cluster)
{
    struct three t;
    three_start(&t);
    struct three_node *old = three_leader(&t);
    set_all_clocks(&t, -HOUR_MS); /* Cluster time now differs from every wall clock. */
    three_run(&t, 600000);
    struct three_node *next = &t.nodes[old->id % NODES];
    three_node_reopen(next);
    three_run(&t, 3000);
    uint64_t last_ms = cluster_time(old);
    uint64_t deposed_ms = t.now_ms;
    t.only_candidate = next->id;
    depose(&t, old);
    for (int ms = 0; ms < 5000 && !next->is_serving; ms++)
        three_run(&t, 1);
    ck_assert(next->is_serving);
    ck_assert_uint_le(cluster_time(next), last_ms + (t.now_ms - deposed_ms) + 505);
    ck_assert_uint_ge(cluster_time(next), last_ms + (t.now_ms - deposed_ms) - 5);
    three_end(&t);
}
END_TEST

/* The node is elected before the next periodic clock frames arrive (simulator seed
 * 1978). */
START_TEST(a_restarted_node_with_a_wrong_clock_learns_the_time_from_its_voters)
{
    struct three t;
    three_start(&t);
    struct three_node *old = three_leader(&t);
    struct three_node *next = &t.nodes[old->id % NODES];
    three_run(&t, 3000 + 250 * (uint64_t)_i);
    next->skew_ms = 600000;
    three_node_reopen(next);
    three_drop_frames(&t);
    three_run(&t, 200);
    ck_assert_int_eq(replica_transfer(old->replica, next->id, t.now_ms), ST_OK);
    for (int ms = 0; ms < 5000 && !next->is_serving; ms++)
        three_run(&t, 1);
    ck_assert(next->is_serving);
    ck_assert_uint_le(cluster_time(next), three_wall(&t) + 5);
    three_end(&t);
}
END_TEST

static uint64_t
messages_at(const struct three_node *n)
{
    const struct queue *q = state_queue_by_name(replica_state(n->replica), slice_from_text("q"));
    return q->counts.messages;
}

/* Returns a leader that has one message of durability 0. */
static struct three_node *
leader_with_message(struct three *t)
{
    struct queue_spec spec = {.name = slice_from_text("q")};
    uint64_t batch = 0;
    struct three_node *leader = three_leader(t);
    settings_defaults(TIER_STANDARD, spec.settings);
    ck_assert_int_eq(broker_create_queue(replica_broker(leader->replica), &spec, &batch), ST_OK);
    three_run(t, 300);
    struct state *s = replica_state(leader->replica);
    struct record_publish publish = {.id = uuid7_make(WALL_MS, 1, 2),
                                     .fields = message_fields_default()};
    publish.fields.received_ms = s->timestamp_ms;
    publish.fields.durability = 0;
    record_publish_set_body(&publish, slice_of(NULL, 0), slice_from_text("x"));
    queue_publish(s, state_queue_by_name(s, spec.name), &publish, blob_copy(slice_from_text("x")));
    for (int i = 0; i < NODES; i++)
        if (!t->nodes[i].has_failed)
            ck_assert_uint_eq(messages_at(&t->nodes[i]), &t->nodes[i] == leader);
    return leader;
}

/* Creates a queue and rotates its password with a grace period of a day. */
static void
begin_grace_period(struct three *t)
{
    struct three_node *leader = leader_with_message(t);
    const struct record_login_set set = {.login = {.username_size = 1, .username = "u"},
                                         .keep_until_ms = cluster_time(leader) + 24 * HOUR_MS};
    uint64_t batch;
    ck_assert_int_eq(
        broker_set_login(replica_broker(leader->replica), slice_from_text("q"), &set, &batch, NULL),
        ST_OK);
}

/* With loop index 1, the second restart finds the offset in a snapshot instead of the log. */
START_TEST(the_offset_from_a_slow_clock_survives_failovers_and_restarts)
{
    struct three t;
    three_start(&t);
    (void)three_leader(&t);
    t.nodes[0].skew_ms = -HOUR_MS;
    reopen_all_after(&t, 2 * HOUR_MS);
    t.nodes[2].has_failed = true;
    begin_grace_period(&t);
    three_node_reopen(&t.nodes[2]);
    three_run(&t, 7000);
    assert_time_error(&t, -HOUR_MS, 5);
    t.only_candidate = 3;
    depose(&t, three_leader(&t));
    assert_time_error(&t, -HOUR_MS, 5);
    for (int i = 0; i < NODES && _i == 1; i++)
        replica_request_snapshot(t.nodes[i].replica, replica_state(t.nodes[i].replica)->applied);
    t.nodes[0].skew_ms = 0;
    reopen_all_after(&t, HOUR_MS);
    three_run(&t, 9000);
    assert_time_error(&t, -HOUR_MS, 5);
    reopen_all_after(&t, 24 * HOUR_MS); /* The grace period ends, so a step is harmless. */
    three_run(&t, 4000);
    assert_time_error(&t, 0, 5);
    ck_assert_uint_eq(replica_state(t.nodes[0].replica)->time_offset.ms, 0);
    /* Only times from before the step are corrected. */
    const struct broker *b = replica_broker(t.nodes[0].replica);
    uint64_t now_ms = cluster_time(three_leader(&t));
    ck_assert_uint_eq(broker_earliest_timestamp_ms(b, now_ms + 1), now_ms + 1);
    ck_assert_uint_le(broker_earliest_timestamp_ms(b, now_ms - HOUR_MS), now_ms - 2 * HOUR_MS + 5);
    three_end(&t);
}
END_TEST

START_TEST(a_leadership_transfer_loses_and_counts_the_durability_0_messages)
{
    struct three t;
    three_start(&t);
    struct three_node *old = leader_with_message(&t);
    struct three_node *next = &t.nodes[old->id % NODES];
    ck_assert_int_eq(replica_transfer(old->replica, next->id, t.now_ms), ST_OK);
    ck_assert(!replica_accepts_requests(old->replica));
    ck_assert_int_eq(replica_transfer(old->replica, 0, t.now_ms), ST_AGAIN);
    three_run(&t, 500);
    ck_assert_ptr_eq(three_leader(&t), next);
    ck_assert_pstr_eq(strchr(old->dropped_fields, ' '), " messages=1");
    for (int i = 0; i < NODES; i++) {
        const struct queue *q =
            state_queue_by_name(replica_state(t.nodes[i].replica), slice_from_text("q"));
        ck_assert_uint_eq(q->counts.messages, 0);
        ck_assert_uint_eq(ledger_removed(q, REMOVED_LOST), 1);
        ck_assert(ledger_is_balanced(q));
    }
    three_end(&t);
}
END_TEST

/* The transfer never reaches its target, so the old leader continues. */
START_TEST(a_failed_transfer_keeps_the_durability_0_messages)
{
    struct three t;
    three_start(&t);
    struct three_node *leader = leader_with_message(&t);
    struct three_node *other = &t.nodes[leader->id % NODES];
    t.drops_timeout_now = true;
    ck_assert_int_eq(replica_transfer(leader->replica, other->id, t.now_ms), ST_OK);
    three_run(&t, 200);
    ck_assert_uint_eq(messages_at(other), 0);
    three_run(&t, 5000);
    ck_assert(leader->is_serving && replica_accepts_requests(leader->replica));
    ck_assert_uint_eq(messages_at(leader), 1);
    ck_assert_uint_eq(messages_at(other), 0);
    three_end(&t);
}
END_TEST

/* Checks that `next` comes to lead, and reports that it has replaced `previous`. */
static uint64_t
expect_leader_change(struct three *t, uint64_t previous, uint64_t next, const char *reason)
{
    char expected[128];
    char details[128];
    struct rlog_status status;
    t->only_candidate = next;
    three_run(t, 200);
    const struct three_node *leader = three_leader(t);
    three_run(t, 200);
    rlog_get_status(replica_rlog(leader->replica), &status);
    const struct stored_event *e = events_newest(replica_state(leader->replica));
    ck_assert(e != NULL && e->fields.action == EVENT_LEADER);
    (void)snprintf(details, sizeof details, "%.*s", (int)e->fields.details.size,
                   (const char *)e->fields.details.data);
    (void)snprintf(expected, sizeof expected,
                   "\"node\":%d,\"previous\":%d,\"term\":%d,\"reason\":\"%s\",\"leaderless_ms\":",
                   (int)next, (int)previous, (int)status.term, reason);
    ck_assert_msg(strncmp(details, expected, strlen(expected)) == 0, "%s", details);
    return strtoul(details + strlen(expected), NULL, 10);
}

/* With loop index 1, the connections of the failed leader close. */
START_TEST(a_new_leader_reports_the_reason_for_the_change)
{
    struct three t;
    three_start(&t);
    t.only_candidate = 1;
    ck_assert_ptr_null(events_newest(replica_state(three_leader(&t)->replica)));
    reopen_all_after(&t, 1000);
    expect_leader_change(&t, 1, 1, "start");
    depose(&t, &t.nodes[0]);
    t.only_candidate = NODES + 1;
    three_run(&t, 8000);
    ck_assert_uint_ge(expect_leader_change(&t, 1, 1, "quorum_lost"), 8000);
    ck_assert_int_eq(replica_transfer_for(t.nodes[0].replica, LEADER_DISK_FULL, 3, t.now_ms),
                     ST_OK);
    ck_assert_uint_lt(expect_leader_change(&t, 1, 3, "disk_full"), 1000);
    /* The reason of a failed transfer must not explain the next change. */
    t.drops_timeout_now = true;
    ck_assert_int_eq(replica_transfer(t.nodes[2].replica, 2, t.now_ms), ST_OK);
    three_run(&t, 3000);
    t.nodes[2].has_failed = true;
    t.nodes[2].is_serving = false;
    if (_i == 1)
        replica_peer_down(t.nodes[1].replica, 3, true, t.now_ms);
    expect_leader_change(&t, 3, 2, _i == 1 ? "connection_lost" : "silent");
    three_end(&t);
}
END_TEST

/* With loop index 1, the transfer fails, and the leader later falls silent. */
START_TEST(a_stalled_leader_announces_its_reason)
{
    struct three t;
    three_start(&t);
    t.only_candidate = 1;
    (void)three_leader(&t);
    three_run(&t, 200);
    t.only_candidate = 2;
    t.drops_timeout_now = _i == 1;
    t.nodes[0].is_disk_stopped = true;
    t.nodes[2].has_failed = true;
    /* Any entry will do. */
    broker_notify_leader(replica_broker(t.nodes[0].replica), 1, 1, "none", 0);
    three_run(&t, 2500);
    t.nodes[0].is_disk_stopped = false;
    t.nodes[2].has_failed = false;
    if (_i == 1) {
        three_run(&t, 2000);
        t.nodes[0].has_failed = true;
        t.nodes[0].is_serving = false;
    }
    expect_leader_change(&t, 1, 2, _i == 1 ? "silent" : "stalled");
    three_end(&t);
}
END_TEST

START_TEST(small_entries_with_much_work_are_replayed_in_several_iterations)
{
    struct three t;
    char key[201];
    uint64_t steps = 0;
    const struct binding_spec spec = {.source = slice_from_text("amq.direct"),
                                      .destination = slice_from_text("q"),
                                      .key = slice_of(key, sizeof key - 1)};
    three_start(&t);
    struct three_node *leader = leader_with_message(&t);
    struct three_node *other = &t.nodes[leader->id % NODES];
    for (int i = 0; i < 400; i++) {
        (void)snprintf(key, sizeof key, "%-200d", i);
        ck_assert_uint_eq(exchange_bind(replica_broker(leader->replica), &spec), 0);
        three_run(&t, 1);
    }
    three_node_reopen(other);
    for (int i = 0; i < 1000; i++) {
        three_run(&t, 1);
        struct work_report report = work_report(replica_broker(other->replica));
        ck_assert_uint_lt(report.steps, 6 * WORK_TURN_STEPS);
        steps += report.steps;
    }
    ck_assert_uint_gt(steps, 12 * WORK_TURN_STEPS);
    ck_assert_uint_eq(other->replica->last_applied, leader->replica->last_applied);
    three_end(&t);
}
END_TEST

Suite *
replica_suite(void)
{
    Suite *s = suite_create("replica");
    TCase *t = tcase_create("three");
    tcase_set_timeout(t, 60);
    tcase_add_test(t, a_leader_that_was_suspended_before_its_epoch_takes_no_lease);
    tcase_add_test(t, cluster_time_never_runs_ahead_over_elections);
    tcase_add_test(t, a_follower_relates_an_entrys_timestamp_to_its_arrival);
    tcase_add_loop_test(t, cluster_time_advances_during_a_full_outage, 0, 2 * NODES);
    tcase_add_loop_test(t, cluster_time_recovers_when_a_stale_clock_is_corrected_after_an_outage, 0,
                        2);
    tcase_add_test(t, cluster_time_follows_when_all_clocks_step_forward);
    tcase_add_test(t, cluster_time_runs_slower_until_clocks_that_stepped_back_catch_up);
    tcase_add_loop_test(t, the_offset_from_a_slow_clock_survives_failovers_and_restarts, 0, 2);
    tcase_add_test(t, full_restarts_accumulate_no_error);
    tcase_add_loop_test(t, two_clocks_that_disagree_do_not_move_cluster_time, 0, 4);
    tcase_add_loop_test(t, one_wrong_clock_does_not_set_the_time_of_a_new_cluster, 0, 6);
    tcase_add_test(t, a_node_that_was_restarted_knows_the_time_of_a_quiet_cluster);
    tcase_add_loop_test(t, a_restarted_node_with_a_wrong_clock_learns_the_time_from_its_voters, 0,
                        4);
    tcase_add_loop_test(t, a_cut_off_leader_is_fenced_first_and_replaced_within_250_ms, 0, 4);
    tcase_add_test(t, a_leadership_transfer_loses_and_counts_the_durability_0_messages);
    tcase_add_loop_test(t, a_new_leader_reports_the_reason_for_the_change, 0, 2);
    tcase_add_loop_test(t, a_stalled_leader_announces_its_reason, 0, 2);
    tcase_add_test(t, a_failed_transfer_keeps_the_durability_0_messages);
    tcase_add_test(t, small_entries_with_much_work_are_replayed_in_several_iterations);
    suite_add_tcase(s, t);
    return s;
}
