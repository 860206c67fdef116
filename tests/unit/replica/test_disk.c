/* Tests that leadership moves to a node with a healthier disk and stays there, and that
 * requested snapshots are taken. */
#include "suites.h"
#include "tests/unit/replica/three.h"

#include "replica/internal.h"
#include "replica/snapshot.h"

static unsigned
leader_changes(struct three *t, uint64_t ms, uint64_t from)
{
    unsigned changes = 0;
    for (uint64_t end = t->now_ms + ms; t->now_ms < end; three_run(t, 10)) {
        uint64_t now = three_leader(t)->id;
        changes += now != from;
        from = now;
    }
    return changes;
}

START_TEST(a_leader_with_a_full_disk_transfers_leadership_once)
{
    struct three t;
    three_start(&t);
    struct three_node *leader = three_leader(&t);
    three_run(&t, 3000);
    leader->disk.health.is_full = true;
    ck_assert_uint_eq(leader_changes(&t, 3000, leader->id), 1);
    ck_assert_uint_eq(leader_changes(&t, 60000, three_leader(&t)->id), 0);
    ck_assert_uint_ne(three_leader(&t)->id, leader->id);
    /* If all disks are full, no node is a better leader. */
    for (int i = 0; i < NODES; i++)
        t.nodes[i].disk.health.is_full = true;
    ck_assert_uint_eq(leader_changes(&t, 60000, three_leader(&t)->id), 0);
    three_end(&t);
}
END_TEST

START_TEST(a_leader_with_a_slow_disk_transfers_leadership_and_is_avoided)
{
    struct three t;
    three_start(&t);
    struct three_node *first = three_leader(&t);
    three_run(&t, 3000);
    first->disk.health.busy_ms = 1100;
    ck_assert_uint_eq(leader_changes(&t, 3000, first->id), 1);
    first->disk.health.busy_ms = 0; /* The idle disk appears healthy again. */
    struct three_node *second = three_leader(&t);
    second->disk.health.busy_ms = 1100;
    ck_assert_uint_eq(leader_changes(&t, 8000, second->id), 1);
    ck_assert_uint_ne(three_leader(&t)->id, first->id);
    second->disk.health.busy_ms = 0;
    /* The third disk is slow too. All disks have now been slow recently, so the leader
     * stays. */
    three_leader(&t)->disk.health.busy_ms = 1100;
    ck_assert_uint_eq(leader_changes(&t, 15000, three_leader(&t)->id), 0);
    three_end(&t);
}
END_TEST

static struct replica_status
status_of(const struct three_node *n)
{
    struct replica_status status;
    replica_get_status(n->replica, &status);
    return status;
}

START_TEST(a_requested_snapshot_is_taken_once_regardless_of_the_log_size)
{
    struct three t;
    three_start(&t);
    (void)three_leader(&t);
    three_run(&t, 100);
    for (int i = 0; i < NODES; i++) { /* Test the leader and both followers. */
        struct three_node *n = &t.nodes[i];
        uint64_t index = status_of(n).log.applied_index;
        ck_assert_uint_lt(status_of(n).log.snapshot_index, index);
        replica_request_snapshot(n->replica, index);
        three_run(&t, 200);
        ck_assert_uint_ge(status_of(n).log.snapshot_index, index);
        ck_assert_uint_eq(status_of(n).snapshots_failed, 0);
        uint64_t count = status_of(n).snapshots_total;
        three_run(&t, 1000);
        ck_assert_uint_eq(status_of(n).snapshots_total, count);
    }
    three_end(&t);
}
END_TEST

START_TEST(the_nodes_take_their_snapshots_at_different_entries_and_never_late)
{
    enum { MIN_BYTES = 64 << 10, ROUNDS = 5 };
    struct three t;
    unsigned together = 0;
    three_start(&t);
    struct broker *broker = replica_broker(three_leader(&t)->replica);
    three_run(&t, 100);
    for (int i = 0; i < NODES; i++)
        t.nodes[i].replica->snapshotter.min_bytes = MIN_BYTES;
    while (status_of(&t.nodes[0]).snapshots_total < ROUNDS) {
        unsigned running = 0;
        (void)broker_barrier(broker);
        three_run(&t, 10);
        for (int i = 0; i < NODES; i++) {
            const struct replica *r = t.nodes[i].replica;
            ck_assert_uint_lt(rlog_log_bytes(r->rlog), MIN_BYTES);
            running += r->snapshotter.index == r->last_applied;
        }
        together += running > 1;
    }
    ck_assert_uint_eq(together, 0);
    three_end(&t);
}
END_TEST

START_TEST(a_requested_snapshot_waits_until_its_index_is_applied)
{
    struct three t;
    three_start(&t);
    struct three_node *leader = three_leader(&t);
    three_run(&t, 100);
    uint64_t index = status_of(leader).log.applied_index;
    uint64_t snapshot = status_of(leader).log.snapshot_index;
    replica_request_snapshot(leader->replica, index + 1);
    three_run(&t, 200);
    ck_assert_uint_eq(status_of(leader).log.snapshot_index, snapshot);
    /* The node accepts requests while the snapshot is pending. */
    ck_assert(replica_accepts_requests(leader->replica));
    (void)broker_barrier(replica_broker(leader->replica));
    three_run(&t, 200);
    ck_assert_uint_gt(status_of(leader).log.snapshot_index, index);
    three_end(&t);
}
END_TEST

/* Each leader finds its disk slow, as happens if backlog reads are slow on all nodes. */
START_TEST(leadership_settles_if_every_leader_is_slow_until_one_hangs)
{
    struct three t;
    unsigned changes = 0;
    three_start(&t);
    for (int secs = 0; secs < 120; secs++) {
        struct three_node *leader = three_leader(&t);
        leader->disk.health.busy_ms = 1500;
        three_run(&t, 1000);
        changes += three_leader(&t) != leader;
        leader->disk.health.busy_ms = 0;
    }
    ck_assert_uint_eq(changes, 2);
    three_leader(&t)->disk.health.busy_ms = 10000;
    ck_assert_uint_eq(leader_changes(&t, 3000, three_leader(&t)->id), 1);
    three_end(&t);
}
END_TEST

/* Commits entries for up to 3 s while each of the leader's writes takes write_ms. Returns true if it
 * still leads. */
static bool
leads_with_slow_writes(struct three *t, struct three_node *leader, uint64_t write_ms)
{
    for (uint64_t ms = 0; ms < 3000 && leader->is_serving; ms++) {
        if (ms % 50 == 0 && replica_accepts_requests(leader->replica))
            (void)broker_barrier(replica_broker(leader->replica));
        leader->disk.health.busy_ms = ms % write_ms;
        leader->is_disk_stopped = ms % write_ms != 0;
        three_run(t, 1);
    }
    return leader->is_serving;
}

static const struct lag_case {
    uint64_t write_ms;    /* The leader's writes. */
    uint64_t peer_log_ms; /* The followers' log operations. */
    bool were_peers_slow;
    bool has_silent;
    bool moves;
} lag_cases
    [] =
        {
            {9000, 0, true, false, true},   {9000, 200, true, false, false},
            {500, 0, true, true, true},     {500, 0, false, true, true},
            {500, 0, false, false, false}, /* The followers commit without the leader. */
            {500, 200, false, true, false}, {50, 0, false, true, false},
};

START_TEST(a_leader_whose_log_lags_transfers_leadership_to_a_faster_follower)
{
    const struct lag_case *c = &lag_cases[_i];
    struct three t;
    three_start(&t);
    struct three_node *leader = three_leader(&t);
    for (uint64_t i = 0; i < 2; i++) {
        struct three_node *n = &t.nodes[(leader->id + i) % NODES];
        rlog_report_slow(replica_rlog(n->replica), c->were_peers_slow ? 1100 : 0);
        n->disk.health.busy_ms = c->peer_log_ms;
    }
    three_run(&t, 200);
    t.nodes[leader->id % NODES].cut_to = c->has_silent ? leader->id : 0;
    ck_assert_int_eq(leads_with_slow_writes(&t, leader, c->write_ms), !c->moves);
    /* The leadership stays when the faults end, even if the followers recover a little earlier. */
    uint64_t id = three_leader(&t)->id;
    for (uint64_t i = 0; i < NODES; i++) {
        t.nodes[(leader->id + i) % NODES].disk.health.busy_ms = 0;
        three_run(&t, 200);
        leader->is_disk_stopped = false;
    }
    ck_assert_uint_eq(leader_changes(&t, 3000, id), 0);
    three_end(&t);
}
END_TEST

/* Backlog reads saturate the disk of whichever node leads, and delay its log writes too. */
START_TEST(leadership_settles_if_the_log_of_every_leader_lags)
{
    struct three t;
    unsigned changes = 0;
    three_start(&t);
    for (int round = 0; round < 20; round++) {
        struct three_node *leader = three_leader(&t);
        rlog_report_slow_reads(replica_rlog(leader->replica), 2000);
        changes += !leads_with_slow_writes(&t, leader, 300);
        leader->disk.health.busy_ms = 0;
        leader->is_disk_stopped = false;
    }
    ck_assert_uint_le(changes, NODES);
    three_end(&t);
}
END_TEST

START_TEST(a_pause_of_all_nodes_is_not_a_lag)
{
    struct three t;
    three_start(&t);
    struct three_node *leader = three_leader(&t);
    struct three_node *late = &t.nodes[leader->id % NODES];
    three_run(&t, 3000);
    leader->disk.health.busy_ms = 100;
    leader->is_disk_stopped = true;
    (void)broker_barrier(replica_broker(leader->replica));
    three_run(&t, 100);
    t.now_ms += 1500;
    leader->is_disk_stopped = false;
    late->cut_to = leader->id;
    three_run(&t, 20);
    leader->disk.health.busy_ms = 0;
    late->cut_to = 0;
    ck_assert_uint_eq(leader_changes(&t, 3000, leader->id), 0);
    three_end(&t);
}
END_TEST

START_TEST(a_silent_follower_is_not_chosen_as_the_next_leader)
{
    struct three t;
    three_start(&t);
    struct three_node *leader = three_leader(&t);
    three_run(&t, 200);
    t.nodes[(leader->id + (unsigned)_i) % NODES].has_failed = true;
    three_run(&t, 2000);
    leader->disk.health.busy_ms = 1100;
    ck_assert_uint_eq(leader_changes(&t, 1000, leader->id), 1);
    three_end(&t);
}
END_TEST

START_TEST(a_failed_transfer_is_repeated_after_five_election_timeouts)
{
    struct three t;
    three_start(&t);
    t.election_ms = _i == 0 ? 500 : 3000;
    for (int i = 0; i < NODES; i++)
        three_node_reopen(&t.nodes[i]);
    struct three_node *leader = three_leader(&t);
    three_run(&t, 2000);
    leader->disk.health.busy_ms = 1100;
    t.drops_timeout_now = true;
    three_run(&t, 1000);
    t.drops_timeout_now = false;
    ck_assert_uint_eq(leader_changes(&t, 5 * t.election_ms - 1000, leader->id), 0);
    ck_assert_uint_eq(leader_changes(&t, 1000, leader->id), 1);
    three_end(&t);
}
END_TEST

/* All sizes are in MiB. */
static const struct due_case {
    uint64_t min, budget, snapshot, state, entries, free, due;
} due_cases[] = {
    {0, 4000, 1, 2, 1000, 99000, 64},
    {0, 4000, 50, 90, 1000, 99000, 400},
    {0, 4000, 100, 400, 1000, 99000, 512},
    {0, 4000, 1000, 2000, 1000, 99000, 5000},
    {0, 4000, 50, 0, 1000, 99000, 64},  /* The queues have been drained. */
    {0, 4000, 50, 90, 1000, 1824, 200}, /* The disk is filling. */
    {0, 4000, 100, 400, 1000, 900, 100},
    {0, 100, 20, 40, 50000, 99000, 160}, /* The node has little memory. */
    {0, 100, 20, 40, 52000, 99000, 64},
    {0, 4000, 50, 90, 1000000, 99000, 64},
    {32, 4000, 50, 90, 1000, 99000, 50}, /* The operator wants a short log. */
    {1000, 4000, 50, 90, 1000, 99000, 1000},
};

START_TEST(a_snapshot_of_many_queues_counts_as_large)
{
    struct snapshotter m;
    snapshotter_init(&m, 0, 0, 0);
    m.bytes = 50u << 20;
    ck_assert_uint_eq(snapshotter_due_bytes(&m, m.bytes, 102400, 1, UINT64_MAX), 1000u << 20);
    ck_assert_uint_eq(snapshotter_due_bytes(&m, m.bytes, 102400, 1, 900u << 20), 64u << 20);
}
END_TEST

START_TEST(a_large_snapshot_is_postponed_if_disk_and_memory_allow_it)
{
    const struct due_case *c = &due_cases[_i];
    struct snapshotter m;
    snapshotter_init(&m, c->min << 20, c->budget << 20, 0);
    m.bytes = c->snapshot << 20;
    ck_assert_uint_eq(snapshotter_due_bytes(&m, c->state << 20, 1, c->entries, c->free << 20),
                      c->due << 20);
}
END_TEST

START_TEST(a_small_file_system_limits_the_log_growth_between_snapshots)
{
    ck_assert_uint_eq(snapshotter_min_bytes(0, 128 << 20), 16 << 20);
    ck_assert_uint_eq(snapshotter_min_bytes(32 << 20, 128 << 20), 16 << 20);
    ck_assert_uint_eq(snapshotter_min_bytes(4096, 128 << 20), 4096);
    ck_assert_uint_eq(snapshotter_min_bytes(0, 1 << 30), 64 << 20);
    ck_assert_uint_eq(snapshotter_min_bytes(0, 0), 64 << 20);
}
END_TEST

Suite *
replica_disk_suite(void)
{
    Suite *s = suite_create("replica_disk");
    TCase *t = tcase_create("three");
    tcase_set_timeout(t, 60);
    tcase_add_test(t, a_leader_with_a_full_disk_transfers_leadership_once);
    tcase_add_test(t, a_leader_with_a_slow_disk_transfers_leadership_and_is_avoided);
    tcase_add_test(t, a_requested_snapshot_is_taken_once_regardless_of_the_log_size);
    tcase_add_test(t, the_nodes_take_their_snapshots_at_different_entries_and_never_late);
    tcase_add_test(t, a_requested_snapshot_waits_until_its_index_is_applied);
    tcase_add_test(t, leadership_settles_if_every_leader_is_slow_until_one_hangs);
    tcase_add_test(t, a_snapshot_of_many_queues_counts_as_large);
    tcase_add_loop_test(t, a_leader_whose_log_lags_transfers_leadership_to_a_faster_follower, 0,
                        sizeof lag_cases / sizeof *lag_cases);
    tcase_add_test(t, leadership_settles_if_the_log_of_every_leader_lags);
    tcase_add_test(t, a_pause_of_all_nodes_is_not_a_lag);
    tcase_add_loop_test(t, a_silent_follower_is_not_chosen_as_the_next_leader, 0, 2);
    tcase_add_loop_test(t, a_failed_transfer_is_repeated_after_five_election_timeouts, 0, 2);
    tcase_add_loop_test(t, a_large_snapshot_is_postponed_if_disk_and_memory_allow_it, 0,
                        sizeof due_cases / sizeof *due_cases);
    tcase_add_test(t, a_small_file_system_limits_the_log_growth_between_snapshots);
    suite_add_tcase(s, t);
    return s;
}
