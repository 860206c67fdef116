/* Tests of the cluster clock: its frame, the majority interval and the corrections. */
#include "replica/clock.h"

#include "suites.h"

#define T       UINT64_C(1800000000000) /* The true time at monotonic time 0. */
#define HOUR_MS 3600000
#define ABSENT  INT64_MIN /* Marks a node that sends nothing. */

static struct cluster_clock t;
static uint64_t now_ms;
static const char *last_event;

/* Starts node 1 in a cluster of nodes 1 to 5, of which the first voter_count vote. */
static void
start(uint32_t voter_count)
{
    struct rlog_members members = {.count = 5};
    t = (struct cluster_clock){.id = 1};
    now_ms = 1000;
    last_event = "";
    for (uint32_t i = 0; i < members.count; i++) {
        members.members[i] = (struct rlog_member){i + 1, i < voter_count, ""};
        if (i > 0)
            cluster_clock_up(&t, i + 1);
    }
    cluster_clock_set_voters(&t, &members);
}

static void
receive(uint64_t peer, uint64_t wall_ms, uint64_t time_ms, uint64_t term, bool is_leader)
{
    uint8_t body[CLUSTER_CLOCK_FRAME_BYTES];
    const struct cluster_clock sender = {
        .wall = {wall_ms, now_ms}, .time = {time_ms, now_ms}, .term = term, .is_leader = is_leader};
    cluster_clock_put(&sender, now_ms, body);
    ck_assert_int_eq(cluster_clock_receive(&t, peer, slice_of(body, sizeof body), now_ms), ST_OK);
}

/* Runs for duration_ms with the given offsets of the five clocks from the true time. */
static void
run(uint64_t duration_ms, const int64_t skews_ms[5])
{
    for (uint64_t end_ms = now_ms + duration_ms; now_ms < end_ms;) {
        now_ms += 100;
        for (uint64_t i = 1; i < 5; i++)
            if (skews_ms[i] != ABSENT)
                receive(i + 1, T + now_ms + (uint64_t)skews_ms[i], 0, 0, false);
        struct clock_event event =
            cluster_clock_tick(&t, now_ms, T + now_ms + (uint64_t)skews_ms[0]);
        if (event.name != NULL)
            last_event = event.name;
    }
}

static const int64_t CORRECT[5] = {0};

static void
start_leader(uint32_t voter_count)
{
    start(voter_count);
    run(100, CORRECT);
    ck_assert_uint_eq(cluster_clock_lead(&t, 1, 1, now_ms), T + now_ms);
}

static int64_t
error_ms(void)
{
    return (int64_t)(cluster_clock_time_ms(&t, now_ms) - (T + now_ms));
}

START_TEST(the_frame_has_the_documented_layout)
{
    static const uint8_t expected[CLUSTER_CLOCK_FRAME_BYTES] = {
        1, 1, 0, 0, 0, 0, 0, 0, 8, 7, 6, 5, 4, 3, 0, 0, 2, 1, 0, 0,
        0, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0, 4, 3, 0, 0, 0, 0, 0, 0};
    uint8_t body[CLUSTER_CLOCK_FRAME_BYTES];
    t = (struct cluster_clock){.wall = {0x030405060708, 5},
                               .time = {0x0102, 5},
                               .term = 9,
                               .is_leader = true,
                               .offset_ms = 0x0304};
    cluster_clock_put(&t, 5, body);
    ck_assert_mem_eq(body, expected, sizeof body);
}
END_TEST

START_TEST(a_malformed_frame_is_rejected)
{
    static const size_t checked_bytes[] = {0, 1, 2, 3, 4, 7, 14, 15, 22, 23, 38, 39};
    uint8_t body[CLUSTER_CLOCK_FRAME_BYTES + 1] = {0};
    start_leader(3);
    cluster_clock_put(&t, now_ms, body);
    start(3);
    for (size_t i = 0; i < sizeof checked_bytes / sizeof checked_bytes[0]; i++) {
        body[checked_bytes[i]] ^= 2;
        ck_assert_int_eq(
            cluster_clock_receive(&t, 2, slice_of(body, CLUSTER_CLOCK_FRAME_BYTES), now_ms),
            ST_INVALID);
        body[checked_bytes[i]] ^= 2;
    }
    ck_assert_uint_eq(cluster_clock_time_ms(&t, now_ms), 0);
    for (size_t size = 0; size <= sizeof body; size++)
        ck_assert_int_eq(cluster_clock_receive(&t, 2, slice_of(body, size), now_ms),
                         size == CLUSTER_CLOCK_FRAME_BYTES ? ST_OK : ST_INVALID);
}
END_TEST

START_TEST(peers_beyond_the_limit_are_ignored)
{
    start(3);
    for (uint64_t peer = 2; peer < 30; peer++) {
        cluster_clock_up(&t, peer);
        receive(peer, T, 0, 0, false);
    }
    ck_assert_uint_eq(t.count, RLOG_MEMBERS_MAX);
}
END_TEST

static const struct {
    uint32_t voter_count;
    int64_t skews_ms[5];
    int64_t expected_ms;
} MAJORITIES[] = {
    {1, {HOUR_MS, 0, 0, 0, 0}, HOUR_MS},
    {2, {0, HOUR_MS, HOUR_MS, HOUR_MS, HOUR_MS}, 0},
    {3, {HOUR_MS, 0, 0, HOUR_MS, HOUR_MS}, 0},
    {3, {-HOUR_MS, 0, 0, -HOUR_MS, -HOUR_MS}, 0},
    {3, {0, HOUR_MS, HOUR_MS + 30, 0, 0}, HOUR_MS},
    {3, {HOUR_MS, HOUR_MS + 30, ABSENT, 0, 0}, HOUR_MS},
    {3, {HOUR_MS, -HOUR_MS, ABSENT, 0, 0}, 0},
    {3, {HOUR_MS, ABSENT, ABSENT, HOUR_MS, HOUR_MS}, 0},
    {4, {HOUR_MS, HOUR_MS, 0, 0, HOUR_MS}, 0},
    {5, {HOUR_MS, HOUR_MS, 0, ABSENT, ABSENT}, 0},
    {5, {-HOUR_MS, -HOUR_MS, 0, ABSENT, ABSENT}, 0},
    {5, {0, 0, HOUR_MS, HOUR_MS, HOUR_MS}, HOUR_MS},
};

START_TEST(only_a_majority_of_the_voters_moves_cluster_time)
{
    start_leader(MAJORITIES[_i].voter_count);
    run(20000, MAJORITIES[_i].skews_ms);
    ck_assert_int_eq(error_ms(), MAJORITIES[_i].expected_ms);
    ck_assert_int_eq(cluster_clock_cluster_skew_ms(&t, now_ms), 0);
}
END_TEST

START_TEST(a_small_step_is_immediate_and_a_large_one_must_last)
{
    start_leader(1);
    run(100, (const int64_t[5]){CLUSTER_CLOCK_SKEW_MS});
    ck_assert_int_eq(error_ms(), CLUSTER_CLOCK_SKEW_MS);
    run(CLUSTER_CLOCK_CONFIRM_MS, (const int64_t[5]){HOUR_MS});
    run(100, (const int64_t[5]){CLUSTER_CLOCK_SKEW_MS});
    run(CLUSTER_CLOCK_CONFIRM_MS, (const int64_t[5]){HOUR_MS});
    ck_assert_int_eq(error_ms(), CLUSTER_CLOCK_SKEW_MS);
    ck_assert_int_eq(cluster_clock_cluster_skew_ms(&t, now_ms), CLUSTER_CLOCK_SKEW_MS - HOUR_MS);
    run(100, (const int64_t[5]){HOUR_MS});
    ck_assert_int_eq(error_ms(), HOUR_MS);
    ck_assert_str_eq(last_event, "clock.stepped");
}
END_TEST

START_TEST(cluster_time_runs_at_half_speed_while_it_is_ahead)
{
    start_leader(1);
    run(60000, (const int64_t[5]){-CLUSTER_CLOCK_AHEAD_MS});
    ck_assert_int_eq(error_ms(), 0);
    run(CLUSTER_CLOCK_CONFIRM_MS + 100, (const int64_t[5]){-1000});
    ck_assert_str_eq(last_event, "clock.slowed");
    run(1000, (const int64_t[5]){-1000});
    ck_assert_int_eq(cluster_clock_cluster_skew_ms(&t, now_ms), 500);
    run(5000, (const int64_t[5]){-1000});
    ck_assert_int_eq(error_ms(), -1000);
    ck_assert_str_eq(last_event, "clock.resumed");
}
END_TEST

/* Node 2's clock is an hour ahead when the node stops reporting it. Later, node 3's
 * clock is an hour ahead too. The two must not count as a majority. */
START_TEST(the_clock_of_a_silent_peer_stops_counting)
{
    start_leader(3);
    run(1000, (const int64_t[5]){0, HOUR_MS, 0});
    run(20000, (const int64_t[5]){0, ABSENT, HOUR_MS});
    ck_assert_int_eq(error_ms(), 0);
}
END_TEST

START_TEST(a_skewed_clock_is_reported_until_it_is_corrected)
{
    start_leader(3);
    run(5000, (const int64_t[5]){-HOUR_MS});
    ck_assert_int_eq(cluster_clock_node_skew_ms(&t, now_ms), -HOUR_MS);
    ck_assert_str_eq(last_event, "clock.skewed");
    run(5000, CORRECT);
    ck_assert_str_eq(last_event, "clock.in_sync");
}
END_TEST

START_TEST(a_first_leader_waits_for_the_clocks_of_a_majority)
{
    start(3);
    run(100, (const int64_t[5]){HOUR_MS, ABSENT, ABSENT});
    ck_assert(!cluster_clock_can_lead(&t, now_ms));
    run(100, (const int64_t[5]){HOUR_MS, 0, ABSENT});
    ck_assert(cluster_clock_can_lead(&t, now_ms));
    ck_assert_uint_eq(cluster_clock_lead(&t, 1, 1, now_ms), T + now_ms);
    ck_assert_uint_eq(cluster_clock_lead(&t, 2, T + HOUR_MS, now_ms), T + HOUR_MS);
}
END_TEST

/* Node 2 was suspended, so it read the previous leader's last frame late. */
START_TEST(a_leader_that_knows_cluster_time_also_waits_for_a_majority)
{
    start(3);
    receive(2, T + now_ms, T + now_ms - 10000, 4, false);
    cluster_clock_down(&t, 2);
    run(100, (const int64_t[5]){0, ABSENT, ABSENT});
    ck_assert(!cluster_clock_can_lead(&t, now_ms));
    run(100, (const int64_t[5]){0, ABSENT, 0});
    ck_assert(cluster_clock_can_lead(&t, now_ms));
    ck_assert_uint_eq(cluster_clock_lead(&t, 5, 1, now_ms), T + now_ms);
}
END_TEST

/* The node reads a frame that has waited for 700 ms. With loop index 0, the next frame shows that
 * the peer's clock is correct. With index 1, the peer's clock is really late. */
START_TEST(a_leader_that_was_suspended_waits_for_a_current_clock_frame)
{
    const int64_t skew_ms = _i == 0 ? 0 : -700;
    start(3);
    run(100, (const int64_t[5]){0, ABSENT, ABSENT});
    now_ms += 5000;
    run(100, (const int64_t[5]){0, -700, ABSENT});
    ck_assert(!cluster_clock_can_lead(&t, now_ms));
    run(_i == 0 ? 100 : 1300, (const int64_t[5]){0, skew_ms, ABSENT});
    ck_assert(cluster_clock_can_lead(&t, now_ms));
    (void)cluster_clock_lead(&t, 1, 1, now_ms);
    ck_assert_int_eq(error_ms(), skew_ms);
}
END_TEST

START_TEST(a_follower_takes_the_time_of_the_newest_term)
{
    start(3);
    receive(2, T, T, 7, false);
    receive(3, T, T + 5000, 6, true);  /* Ignored, because the term is older. */
    receive(3, T, T + 5000, 7, false); /* Ignored, because the sender is a follower. */
    receive(3, T, 0, 9, false);        /* Ignored, because the sender has no cluster time. */
    ck_assert_uint_eq(cluster_clock_time_ms(&t, now_ms + 100), T + 100);
    receive(3, T, T + 300, 7, true);
    ck_assert_uint_eq(cluster_clock_time_ms(&t, now_ms), T + 300);
    now_ms += 1000;
    receive(3, T, T, 7, true); /* A delayed frame. */
    ck_assert_uint_eq(cluster_clock_time_ms(&t, now_ms), T + 800);
    receive(2, T, T - 3000, 8, false);
    ck_assert_uint_eq(cluster_clock_time_ms(&t, now_ms), T - 3000);
}
END_TEST

/* Starts with the clocks of nodes 1 and 2, of which the latter is wrong. */
static void
start_with_wrong_clock(int64_t skew_ms)
{
    start(3);
    run(100, (const int64_t[5]){0, skew_ms, ABSENT});
    (void)cluster_clock_lead(&t, 1, 1, now_ms);
    run(20000, (const int64_t[5]){0, skew_ms, ABSENT});
    ck_assert_uint_eq(cluster_clock_remove_offset(&t, now_ms), 0);
    run(20000, (const int64_t[5]){0, skew_ms, 0});
}

START_TEST(cluster_time_does_not_step_after_a_start_from_a_slow_clock)
{
    const int64_t offset_ms = _i == 0 ? 1000 : HOUR_MS;
    start_with_wrong_clock(-offset_ms);
    run(4000, (const int64_t[5]){0, -offset_ms, -900}); /* Node 3's frames are delayed. */
    run(20000, CORRECT);
    ck_assert_int_eq(error_ms(), -offset_ms);
    ck_assert_uint_eq(cluster_clock_remove_offset(&t, now_ms), (uint64_t)offset_ms);
    ck_assert_int_eq(error_ms(), 0);
    ck_assert_uint_eq(t.offset_ms, 0);
}
END_TEST

START_TEST(a_fast_clock_at_the_start_leaves_no_offset)
{
    start_with_wrong_clock(HOUR_MS);
    ck_assert_int_eq(error_ms(), 0);
    ck_assert_uint_eq(t.offset_ms, 0);
}
END_TEST

/* With loop index 1, the delayed frame comes from a new leader. */
START_TEST(a_delayed_frame_does_not_set_a_follower_back)
{
    start(3);
    receive(2, T + now_ms, T + now_ms, 1, true);
    /* A difference that lasts is drift, which the follower corrects by 1 ms per second. */
    for (int secs = 1; secs <= 110; secs++) {
        run(1000, CORRECT);
        receive(2, T + now_ms - 100, T + now_ms - 100, 1 + (uint64_t)_i, true);
        ck_assert_int_eq(error_ms(), secs < 100 ? -secs : -100);
    }
}
END_TEST

Suite *
cluster_clock_suite(void)
{
    Suite *suite = suite_create("cluster_clock");
    TCase *tc = tcase_create("cluster_clock");
    tcase_add_test(tc, the_frame_has_the_documented_layout);
    tcase_add_test(tc, a_malformed_frame_is_rejected);
    tcase_add_test(tc, peers_beyond_the_limit_are_ignored);
    tcase_add_loop_test(tc, only_a_majority_of_the_voters_moves_cluster_time, 0,
                        sizeof MAJORITIES / sizeof MAJORITIES[0]);
    tcase_add_test(tc, a_small_step_is_immediate_and_a_large_one_must_last);
    tcase_add_test(tc, cluster_time_runs_at_half_speed_while_it_is_ahead);
    tcase_add_test(tc, the_clock_of_a_silent_peer_stops_counting);
    tcase_add_test(tc, a_skewed_clock_is_reported_until_it_is_corrected);
    tcase_add_test(tc, a_first_leader_waits_for_the_clocks_of_a_majority);
    tcase_add_test(tc, a_leader_that_knows_cluster_time_also_waits_for_a_majority);
    tcase_add_loop_test(tc, a_leader_that_was_suspended_waits_for_a_current_clock_frame, 0, 2);
    tcase_add_test(tc, a_follower_takes_the_time_of_the_newest_term);
    tcase_add_loop_test(tc, a_delayed_frame_does_not_set_a_follower_back, 0, 2);
    tcase_add_loop_test(tc, cluster_time_does_not_step_after_a_start_from_a_slow_clock, 0, 2);
    tcase_add_test(tc, a_fast_clock_at_the_start_leaves_no_offset);
    suite_add_tcase(suite, tc);
    return suite;
}
