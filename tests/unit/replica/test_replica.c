/* Replicas over elections, outages and hand-overs: time, and what is in memory. */
#include "replica/replica.h"

#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/mem.h"
#include "raft/members.h"
#include "raft/wire.h"
#include "suites.h"
#include "tests/unit/replica/three.h"

#include <stdlib.h>
#include <string.h>

/* A peer that has heard of a later term, as after the crash of its machine. */
static void
depose(struct three *t, struct one *leader)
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

/* Cluster time is what every delay and every session limit runs on: however often the
 * leadership ends, also when the same node gets it again, it never runs ahead. */
START_TEST(cluster_time_never_runs_ahead_over_elections)
{
    struct three t;
    unsigned again = 0;
    three_start(&t);
    uint64_t before = 0;
    for (int round = 0; round < 40; round++) {
        struct one *leader = three_leader(&t);
        again += leader->id == before;
        before = leader->id;
        t.only = 0;
        uint64_t true_ms = three_wall(&t);
        uint64_t timestamp_ms = replica_state(leader->replica)->timestamp_ms;
        ck_assert_uint_le(timestamp_ms, true_ms + 5);
        ck_assert_uint_ge(timestamp_ms, true_ms - 2000 - 5000);
        three_run(&t, 9000);
        (void)broker_barrier(
            replica_broker(leader->replica)); /* an entry, with a stamp */
        three_run(&t, 1000);
        depose(&t, leader);
        t.only = round % 2 == 0 ? leader->id : 0;
    }
    ck_assert_uint_ge(again, 20);
    three_end(&t);
}
END_TEST

/* A follower's loop may have slept for long when an entry comes: the entry is of now.
 */
START_TEST(an_entry_is_of_the_time_at_which_it_came)
{
    struct three t;
    three_start(&t);
    struct one *old = three_leader(&t);
    struct one *next = &t.nodes[old->id % NODES];
    for (int i = 0; i < 400; i++, t.now_ms++) { /* the leader's loop alone turns */
        if (i == 200)
            (void)broker_barrier(replica_broker(old->replica));
        replica_tick(old->replica, t.now_ms, one_wall(old));
        replica_end_iteration(old->replica, t.now_ms);
        memdisk_deliver(&old->disk, replica_rlog(old->replica), t.now_ms);
        three_deliver(&t);
    }
    uint64_t timestamp_ms = replica_state(next->replica)->timestamp_ms;
    t.only = next->id;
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
        one_reopen(&t->nodes[i]);
    three_drop_frames(t); /* of the old ones, and of who was opened before its peers */
    for (int i = 0; i < NODES; i++)
        t->nodes[i].is_serving = false;
}

static uint64_t
cluster_time(const struct one *leader)
{
    return broker_cluster_time_ms(replica_broker(leader->replica));
}

/* One clock that is a day ahead moves nothing. */
START_TEST(an_outage_of_the_whole_cluster_counts)
{
    struct three t;
    three_start(&t);
    (void)three_leader(&t);
    three_run(&t, 3000);
    t.nodes[_i % NODES].skew_ms = _i < NODES ? 86400000 : -86400000;
    for (int round = 1; round <= 3; round++) {
        reopen_all_after(&t, 3600000);
        const struct one *leader = three_leader(&t);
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
    const struct one *leader = three_leader(t);
    return (int64_t)(cluster_time(leader) - three_wall(t));
}

#define assert_time_error(t, expected_ms, tolerance_ms)                                \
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
    t.only = 1 + (uint64_t)_i;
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
    const struct one *leader = three_leader(&t);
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

/* Node 1 leads. Either it or node 2 has the wrong clock, and node 3 stops. */
START_TEST(two_clocks_that_disagree_do_not_move_cluster_time)
{
    struct three t;
    three_start(&t);
    t.only = 1;
    (void)three_leader(&t);
    t.nodes[2].has_failed = true;
    t.nodes[_i % 2].skew_ms = _i < 2 ? HOUR_MS : -HOUR_MS;
    replica_peer_down(t.nodes[0].replica, 3, true, t.now_ms);
    three_run(&t, 30000);
    assert_time_error(&t, 0, 5);
    three_end(&t);
}
END_TEST

/* Node 1 becomes the first leader. In the last cases node 3 has not started yet. */
START_TEST(one_wrong_clock_does_not_set_the_time_of_a_new_cluster)
{
    struct three t;
    three_start(&t);
    three_drop_frames(&t);
    t.only = 1;
    t.nodes[_i % 2].skew_ms = _i / 2 == 1 ? -HOUR_MS : HOUR_MS;
    t.nodes[2].has_failed = _i >= 4;
    assert_time_error(&t, 0, 5);
    three_end(&t);
}
END_TEST

/* The leader's own time comes with each second, not only with an entry. */
START_TEST(a_node_that_was_restarted_knows_the_time_of_a_quiet_cluster)
{
    struct three t;
    three_start(&t);
    struct one *old = three_leader(&t);
    set_all_clocks(&t, -HOUR_MS); /* so that the clocks do not reveal cluster time */
    three_run(&t, 600000);
    struct one *next = &t.nodes[old->id % NODES];
    one_reopen(next);
    three_run(&t, 3000);
    uint64_t last_ms = cluster_time(old);
    uint64_t deposed_ms = t.now_ms;
    t.only = next->id;
    depose(&t, old);
    for (int ms = 0; ms < 5000 && !next->is_serving; ms++)
        three_run(&t, 1);
    ck_assert(next->is_serving);
    ck_assert_uint_le(cluster_time(next), last_ms + (t.now_ms - deposed_ms) + 505);
    ck_assert_uint_ge(cluster_time(next), last_ms + (t.now_ms - deposed_ms) - 5);
    three_end(&t);
}
END_TEST

/* It is elected before the next second's time frames come (seed 1978). */
START_TEST(a_restarted_node_with_a_wrong_clock_learns_the_time_from_its_voters)
{
    struct three t;
    three_start(&t);
    struct one *old = three_leader(&t);
    struct one *next = &t.nodes[old->id % NODES];
    three_run(&t, 3000 + 250 * (uint64_t)_i);
    next->skew_ms = 600000;
    one_reopen(next);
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
messages_at(const struct one *n)
{
    const struct queue *q =
        state_queue_by_name(replica_state(n->replica), slice_from_text("q"));
    return q->counts.messages;
}

/* A leader with one message, which is in its memory only. */
static struct one *
leader_with_message(struct three *t)
{
    struct queue_spec spec = {.name = slice_from_text("q")};
    uint64_t batch = 0;
    struct one *leader = three_leader(t);
    settings_defaults(TIER_STANDARD, (uint64_t)1 << 30, spec.settings);
    ck_assert_int_eq(
        broker_create_queue(replica_broker(leader->replica), &spec, &batch), ST_OK);
    three_run(t, 300);
    struct state *s = replica_state(leader->replica);
    struct record_publish publish = {.id = uuid7_make(WALL_MS, 1, 2),
                                     .fields = message_fields_default()};
    publish.fields.received_ms = s->timestamp_ms;
    publish.fields.durability = 0;
    record_publish_set_body(&publish, slice_of(NULL, 0), slice_from_text("x"));
    queue_publish(s, state_queue_by_name(s, spec.name), &publish,
                  blob_copy(slice_from_text("x")));
    for (int i = 0; i < NODES; i++)
        ck_assert_uint_eq(messages_at(&t->nodes[i]), &t->nodes[i] == leader);
    return leader;
}

START_TEST(what_is_in_memory_goes_to_the_next_leader_when_it_is_handed_over)
{
    struct three t;
    three_start(&t);
    struct one *old = leader_with_message(&t);
    struct one *next = &t.nodes[old->id % NODES];
    ck_assert_int_eq(replica_transfer(old->replica, next->id, t.now_ms), ST_OK);
    ck_assert(!replica_accepts_requests(old->replica));
    ck_assert_int_eq(replica_transfer(old->replica, 0, t.now_ms), ST_AGAIN);
    three_run(&t, 500);
    ck_assert_ptr_eq(three_leader(&t), next);
    for (int i = 0; i < NODES; i++)
        ck_assert_uint_eq(messages_at(&t.nodes[i]), &t.nodes[i] == next);
    three_end(&t);
}
END_TEST

/* The target is never told: the old leader goes on. */
START_TEST(what_was_passed_on_for_nothing_is_forgotten)
{
    struct three t;
    three_start(&t);
    struct one *leader = leader_with_message(&t);
    struct one *other = &t.nodes[leader->id % NODES];
    t.is_mute = true;
    ck_assert_int_eq(replica_transfer(leader->replica, other->id, t.now_ms), ST_OK);
    three_run(&t, 200);
    ck_assert_uint_eq(messages_at(other), 1);
    three_run(&t, 5000);
    ck_assert(leader->is_serving && replica_accepts_requests(leader->replica));
    ck_assert_uint_eq(messages_at(leader), 1);
    ck_assert_uint_eq(messages_at(other), 0);
    three_end(&t);
}
END_TEST

/* All were stopped in the middle of it: then it is lost, as the manual says. */
START_TEST(what_was_passed_on_is_lost_when_it_comes_from_the_disk)
{
    struct three t;
    three_start(&t);
    struct one *leader = leader_with_message(&t);
    struct one *other = &t.nodes[leader->id % NODES];
    t.is_mute = true;
    ck_assert_int_eq(replica_transfer(leader->replica, other->id, t.now_ms), ST_OK);
    three_run(&t, 200);
    ck_assert_uint_eq(messages_at(other), 1);
    t.only = other->id;
    if (_i == 1)
        for (int i = 0; i < NODES; i++)
            one_reopen(&t.nodes[i]);
    else
        one_reopen(leader);
    three_run(&t, 5000);
    ck_assert_ptr_eq(three_leader(&t), other);
    ck_assert_uint_eq(messages_at(other), _i == 1 ? 0 : 1);
    three_end(&t);
}
END_TEST

Suite *
replica_suite(void)
{
    Suite *s = suite_create("replica");
    TCase *t = tcase_create("three");
    tcase_set_timeout(t, 60);
    tcase_add_test(t, cluster_time_never_runs_ahead_over_elections);
    tcase_add_test(t, an_entry_is_of_the_time_at_which_it_came);
    tcase_add_loop_test(t, an_outage_of_the_whole_cluster_counts, 0, 2 * NODES);
    tcase_add_loop_test(
        t, cluster_time_recovers_when_a_stale_clock_is_corrected_after_an_outage, 0, 2);
    tcase_add_test(t, cluster_time_follows_when_all_clocks_step_forward);
    tcase_add_test(t, cluster_time_runs_slower_until_clocks_that_stepped_back_catch_up);
    tcase_add_test(t, full_restarts_accumulate_no_error);
    tcase_add_loop_test(t, two_clocks_that_disagree_do_not_move_cluster_time, 0, 4);
    tcase_add_loop_test(t, one_wrong_clock_does_not_set_the_time_of_a_new_cluster, 0,
                        6);
    tcase_add_test(t, a_node_that_was_restarted_knows_the_time_of_a_quiet_cluster);
    tcase_add_loop_test(
        t, a_restarted_node_with_a_wrong_clock_learns_the_time_from_its_voters, 0, 4);
    tcase_add_test(t, what_is_in_memory_goes_to_the_next_leader_when_it_is_handed_over);
    tcase_add_test(t, what_was_passed_on_for_nothing_is_forgotten);
    tcase_add_loop_test(t, what_was_passed_on_is_lost_when_it_comes_from_the_disk, 0,
                        2);
    suite_add_tcase(s, t);
    return s;
}
