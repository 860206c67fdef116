/* Tests that a replica computes the digest of its committed state in steps, while the state changes. */
#include "replica/internal.h"

#include "suites.h"
#include "tests/unit/replica/three.h"

#include <stdio.h>

#define QUEUES 3000

static struct three t;
static struct three_node *leader;
static struct three_node *follower;
static unsigned queue_count;

static void
create_queue(void)
{
    char name[16];
    uint64_t batch;
    (void)snprintf(name, sizeof name, "q%u", queue_count++);
    struct queue_spec spec = {.name = slice_from_text(name)};
    settings_defaults(TIER_STANDARD, spec.settings);
    ck_assert_int_eq(broker_create_queue(replica_broker(leader->replica), &spec, &batch), ST_OK);
}

static void
setup(void)
{
    three_start(&t);
    leader = three_leader(&t);
    follower = &t.nodes[leader->id % NODES];
    for (queue_count = 0; queue_count < QUEUES;) {
        create_queue();
        if (queue_count % 100 == 0)
            three_run(&t, 1);
    }
    three_run(&t, 100);
}

static void
teardown(void)
{
    three_end(&t);
}

static struct replica_status
status_of(const struct three_node *n)
{
    struct replica_status status;
    replica_get_status(n->replica, &status);
    return status;
}

/* Requests a digest and runs until its dry run has begun. Returns the expected result. */
static struct replica_digest
begin_dry_run(const struct three_node *n)
{
    const struct state *s = replica_state(n->replica);
    struct replica_digest digest;
    ck_assert(!replica_poll_digest(n->replica, s->applied, &digest));
    for (unsigned i = 0; n->replica->snapshotter.dry_run == NULL; i++) {
        ck_assert_uint_lt(i, 100);
        three_run(&t, 1);
    }
    return (struct replica_digest){.value = state_digest(s), .index = s->applied};
}

/* Polls until there is a digest. If is_busy is set, the state changes in each iteration. */
static struct replica_digest
await_digest(const struct three_node *n, uint64_t min_index, bool is_busy)
{
    struct replica_digest digest;
    for (unsigned i = 0; !replica_poll_digest(n->replica, min_index, &digest); i++) {
        ck_assert_uint_lt(i, 100);
        if (is_busy && replica_accepts_commands(leader->replica))
            create_queue();
        three_run(&t, 1);
    }
    return digest;
}

START_TEST(a_busy_node_computes_the_digest_of_one_index_in_steps_and_writes_nothing)
{
    const struct three_node *n = _i == 0 ? leader : follower;
    struct replica_digest expected = begin_dry_run(n);
    struct replica_digest digest = await_digest(n, expected.index, true);
    ck_assert_uint_gt(replica_state(n->replica)->applied, expected.index);
    ck_assert_uint_eq(digest.index, expected.index);
    ck_assert_uint_eq(digest.value, expected.value);
    ck_assert_uint_gt(digest.progress, QUEUES / 1024);
    ck_assert_uint_eq(status_of(n).snapshots_total, 0);

    three_run(&t, 100);
    uint64_t index = replica_state(n->replica)->applied;
    ck_assert_uint_eq(await_digest(leader, index, false).value,
                      await_digest(follower, index, false).value);
}
END_TEST

START_TEST(the_digest_of_a_leader_omits_changes_that_are_rolled_back)
{
    struct replica_digest digest;
    uint64_t index = replica_state(leader->replica)->applied;
    create_queue();
    ck_assert(!replica_poll_digest(leader->replica, index, &digest));
    ck_assert(!replica_accepts_requests(leader->replica));
    for (unsigned i = 0; i < 20; i++) {
        replica_tick(leader->replica, t.now_ms, three_node_wall(leader));
        replica_end_iteration(leader->replica, t.now_ms);
        three_drop_frames(&t);
        ck_assert(!replica_poll_digest(leader->replica, index, &digest));
    }
    leader->has_failed = true;
    leader->is_serving = false;
    const struct three_node *next = three_leader(&t);
    leader->has_failed = false;
    three_run(&t, 1000);
    index = replica_state(next->replica)->applied;
    ck_assert_uint_eq(replica_state(leader->replica)->queue_count, QUEUES);
    ck_assert_uint_eq(await_digest(leader, index, false).value,
                      state_digest(replica_state(next->replica)));
}
END_TEST

START_TEST(a_snapshot_replaces_a_dry_run_and_provides_the_digest)
{
    struct replica_digest expected = begin_dry_run(follower);
    replica_request_snapshot(follower->replica, expected.index);
    three_run(&t, 1);
    ck_assert_ptr_null(follower->replica->snapshotter.dry_run);
    ck_assert_uint_eq(await_digest(follower, expected.index, true).value, expected.value);
    three_run(&t, 200);
    ck_assert_uint_eq(status_of(follower).log.snapshot_index, expected.index);
}
END_TEST

START_TEST(a_snapshot_that_waits_for_a_majority_does_not_delay_a_digest)
{
    struct replica *r = follower->replica;
    uint64_t index = r->state->applied;
    r->paging.append_index = UINT64_MAX;
    replica_request_snapshot(r, index);
    three_run(&t, 100);
    create_queue();
    three_run(&t, 100);
    ck_assert_uint_eq(await_digest(follower, index + 1, false).value, state_digest(r->state));
    ck_assert_uint_eq(status_of(follower).snapshots_total, 0);
    r->paging.append_index = r->paging.snapshot_index = 0;
    three_run(&t, 200);
    ck_assert_uint_eq(status_of(follower).log.snapshot_index, index);
}
END_TEST

START_TEST(a_node_stops_during_a_dry_run)
{
    (void)begin_dry_run(follower);
    three_node_reopen(follower);
}
END_TEST

Suite *
digest_suite(void)
{
    Suite *s = suite_create("digest");
    TCase *c = tcase_create("digest");
    tcase_set_timeout(c, 60);
    tcase_add_checked_fixture(c, setup, teardown);
    tcase_add_loop_test(c, a_busy_node_computes_the_digest_of_one_index_in_steps_and_writes_nothing,
                        0, 2);
    tcase_add_test(c, the_digest_of_a_leader_omits_changes_that_are_rolled_back);
    tcase_add_test(c, a_snapshot_replaces_a_dry_run_and_provides_the_digest);
    tcase_add_test(c, a_snapshot_that_waits_for_a_majority_does_not_delay_a_digest);
    tcase_add_test(c, a_node_stops_during_a_dry_run);
    suite_add_tcase(s, c);
    return s;
}
