/* Tests the consistency check, in which the nodes compare a running hash of their
 * applied entries. A node whose hash differs from that of the others must stop, even if
 * it is the leader. */
#include "replica/consistency.h"

#include "base/bytes.h"
#include "raft/rlog.h"
#include "suites.h"
#include "tests/unit/replica/three.h"

#include <string.h>

#define LONG_MS (CONSISTENCY_UNCLEAR_MS + 5000)

static struct three t;

/* Changes the checksum of a committed entry on the node's disk and restarts the
 * node. */
static void
diverge(struct three_node *n)
{
    ck_assert_uint_gt(n->disk.count, 2);
    n->disk.records[1].entry.crc ^= (uint32_t)n->id;
    three_node_reopen(n);
}

static void
write_an_entry(void)
{
    (void)broker_barrier(replica_broker(three_leader(&t)->replica));
    three_run(&t, 200);
}

static struct three_node *
start_and_commit(void)
{
    three_start(&t);
    struct three_node *leader = three_leader(&t);
    three_run(&t, 1000);
    write_an_entry();
    for (int i = 0; i < NODES; i++)
        t.nodes[i].may_fail = true;
    return leader;
}

static unsigned
failures(void)
{
    unsigned count = 0;
    for (int i = 0; i < NODES; i++)
        count += t.nodes[i].has_failed;
    return count;
}

static struct replica_status
status_of(const struct three_node *n)
{
    struct replica_status s;
    replica_get_status(n->replica, &s);
    return s;
}

START_TEST(nodes_with_equal_hashes_advance_the_verified_index)
{
    (void)start_and_commit();
    three_run(&t, LONG_MS);
    write_an_entry();
    three_run(&t, 2 * CONSISTENCY_EVERY_MS);
    ck_assert_uint_eq(failures(), 0);
    for (int i = 0; i < NODES; i++) {
        ck_assert_uint_eq(replica_verified_index(t.nodes[i].replica),
                          status_of(&t.nodes[i]).log.applied_index);
        ck_assert_uint_eq(status_of(&t.nodes[i]).mismatches_total, 0);
    }
    three_end(&t);
}
END_TEST

START_TEST(a_follower_that_a_majority_contradicts_stops)
{
    struct three_node *leader = start_and_commit();
    struct three_node *wrong = &t.nodes[leader->id % NODES];
    t.only_candidate = leader->id;
    diverge(wrong);
    three_run(&t, 5000);
    ck_assert_uint_eq(failures(), 1);
    ck_assert(wrong->has_failed && wrong->reason == ST_CONFLICT);
    ck_assert(leader->is_serving);
    ck_assert_uint_eq(leader->hash_mismatches, 1); /* The mismatch is logged once. */
    ck_assert_uint_eq(status_of(leader).mismatches_total, 1);
    three_end(&t);
}
END_TEST

START_TEST(a_leader_that_its_followers_contradict_stops)
{
    struct three_node *wrong = start_and_commit();
    /* The diverging node must be elected again after its restart. */
    t.only_candidate = wrong->id;
    diverge(wrong);
    ck_assert_ptr_eq(three_leader(&t), wrong);
    t.only_candidate = 0;
    for (int ms = 0; ms < 5000 && failures() == 0; ms++)
        three_run(&t, 1);
    ck_assert(wrong->has_failed && wrong->reason == ST_CONFLICT);
    /* Report to the other nodes that the failed node has exited. */
    for (int i = 0; i < NODES; i++)
        if (&t.nodes[i] != wrong)
            replica_peer_down(t.nodes[i].replica, wrong->id, true, t.now_ms);
    ck_assert_ptr_ne(three_leader(&t), wrong);
    three_run(&t, LONG_MS);
    ck_assert_uint_eq(failures(), 1);
    three_end(&t);
}
END_TEST

/* Only two of the three nodes are up, so no majority can decide which is correct. */
START_TEST(a_follower_stops_if_a_mismatch_stays_undecided)
{
    struct three_node *leader = start_and_commit();
    struct three_node *away = &t.nodes[leader->id % NODES];
    struct three_node *other = &t.nodes[(leader->id + 1) % NODES];
    t.only_candidate = leader->id;
    away->has_failed = true;
    replica_peer_down(leader->replica, away->id, true, t.now_ms);
    diverge(other);
    replica_peer_down(other->replica, away->id, true, t.now_ms);
    three_run(&t, CONSISTENCY_UNCLEAR_MS - 3000);
    ck_assert_uint_eq(leader->hash_mismatches, 1);
    ck_assert(!other->has_failed);
    three_run(&t, 5000);
    ck_assert(other->has_failed && other->reason == ST_CORRUPT);
    ck_assert(!leader->has_failed);
    three_end(&t);
}
END_TEST

/* All three nodes differ, so none may discard its data. */
START_TEST(no_data_is_discarded_when_all_nodes_differ)
{
    struct three_node *leader = start_and_commit();
    t.only_candidate = leader->id;
    diverge(&t.nodes[0]);
    diverge(&t.nodes[1]);
    diverge(&t.nodes[2]);
    three_run(&t, LONG_MS);
    ck_assert_uint_ge(failures(), 2);
    for (int i = 0; i < NODES; i++)
        ck_assert(!t.nodes[i].has_failed || t.nodes[i].reason == ST_CORRUPT);
    three_end(&t);
}
END_TEST

START_TEST(the_applied_hashes_of_recent_entries_are_retained)
{
    struct three_node *leader = start_and_commit();
    const struct rlog *log = replica_rlog(leader->replica);
    uint64_t hash;
    uint64_t first;
    ck_assert(rlog_applied_hash_at(log, 0, &first) && first == 0);
    for (int i = 0; i < RLOG_APPLIED_HASHES; i++) {
        (void)broker_barrier(replica_broker(leader->replica));
        three_run(&t, 3);
    }
    uint64_t applied = rlog_applied(log);
    ck_assert_uint_gt(applied, RLOG_APPLIED_HASHES);
    ck_assert(!rlog_applied_hash_at(log, applied - RLOG_APPLIED_HASHES, &hash));
    ck_assert(rlog_applied_hash_at(log, applied - RLOG_APPLIED_HASHES + 1, &first));
    ck_assert(!rlog_applied_hash_at(log, applied + 1, &hash));
    ck_assert(rlog_applied_hash_at(log, applied, &hash));
    ck_assert(hash == status_of(leader).log.applied_hash && hash != first);
    three_end(&t);
}
END_TEST

START_TEST(the_frame_has_the_documented_layout)
{
    struct consistency a = {0};
    uint8_t body[CONSISTENCY_FRAME_BYTES];
    (void)start_and_commit();
    const struct three_node *n = &t.nodes[0];
    struct replica_status s = status_of(n);
    consistency_put(&a, replica_rlog(n->replica), 2, body);
    ck_assert_uint_eq(get_u64(body), 1);
    ck_assert_uint_eq(get_u64(body + 8), s.log.applied_index);
    ck_assert_uint_eq(get_u64(body + 16), s.log.applied_hash);
    ck_assert_uint_eq(get_u64(body + 24), 0);
    three_end(&t);
}
END_TEST

START_TEST(a_malformed_frame_is_rejected)
{
    struct consistency a = {0};
    uint8_t body[CONSISTENCY_FRAME_BYTES] = {1};
    consistency_up(&a, 2);
    ck_assert_int_eq(consistency_receive(&a, 2, slice_of(body, sizeof body)), ST_OK);
    ck_assert_int_eq(consistency_receive(&a, 2, slice_of(body, 31)), ST_INVALID);
    for (size_t i = 0; i < 8; i++) {
        body[i] ^= 2;
        ck_assert_int_eq(consistency_receive(&a, 2, slice_of(body, sizeof body)), ST_INVALID);
        body[i] ^= 2;
    }
    body[24] = 1; /* The verified index exceeds the sender's applied index. */
    ck_assert_int_eq(consistency_receive(&a, 2, slice_of(body, sizeof body)), ST_INVALID);
    body[8] = 1;
    ck_assert_int_eq(consistency_receive(&a, 2, slice_of(body, sizeof body)), ST_OK);
    body[15] = 0x40;
    ck_assert_int_eq(consistency_receive(&a, 2, slice_of(body, sizeof body)), ST_INVALID);
}
END_TEST

START_TEST(a_node_claims_no_majority_over_a_non_member)
{
    struct consistency a = {.count = 1, .peers = {{.id = 2, .same_index = 2}}};
    uint8_t body[CONSISTENCY_FRAME_BYTES];
    (void)start_and_commit();
    consistency_put(&a, replica_rlog(t.nodes[0].replica), NODES, body);
    ck_assert_uint_eq(get_u64(body + 24), 2);
    consistency_put(&a, replica_rlog(t.nodes[0].replica), NODES + 1, body);
    ck_assert_uint_eq(get_u64(body + 24), 0);
    three_end(&t);
}
END_TEST

START_TEST(a_node_claims_no_majority_before_it_has_rejoined)
{
    struct consistency a = {.count = 1, .peers = {{.same_index = 2}}};
    uint8_t body[CONSISTENCY_FRAME_BYTES];
    const struct three_node *leader = start_and_commit();
    struct three_node *n = &t.nodes[leader->id % NODES];
    a.peers[0].id = leader->id;
    n->has_failed = n->is_rejoining = n->is_disk_stopped = true;
    write_an_entry();
    three_node_reopen(n);
    three_run(&t, 300);
    consistency_put(&a, replica_rlog(n->replica), leader->id, body);
    ck_assert_uint_gt(get_u64(body + 8), 2);
    ck_assert_uint_eq(get_u64(body + 24), 0);
    n->is_disk_stopped = false;
    three_run(&t, 300);
    consistency_put(&a, replica_rlog(n->replica), leader->id, body);
    ck_assert_uint_eq(get_u64(body + 24), 2);
    three_end(&t);
}
END_TEST

START_TEST(a_new_node_reports_no_hash_of_its_own_first_entry)
{
    struct consistency a = {.count = 1, .peers = {{.id = 2, .same_index = 1}}};
    uint8_t body[CONSISTENCY_FRAME_BYTES];
    three_start(&t);
    ck_assert_uint_eq(rlog_applied(replica_rlog(t.nodes[0].replica)), 1);
    consistency_put(&a, replica_rlog(t.nodes[0].replica), NODES, body);
    ck_assert_uint_eq(get_u64(body + 8), 0);
    ck_assert_uint_eq(get_u64(body + 24), 0);
    three_end(&t);
}
END_TEST

Suite *
consistency_suite(void)
{
    Suite *s = suite_create("consistency");
    TCase *c = tcase_create("consistency");
    tcase_set_timeout(c, 60);
    tcase_add_test(c, nodes_with_equal_hashes_advance_the_verified_index);
    tcase_add_test(c, a_follower_that_a_majority_contradicts_stops);
    tcase_add_test(c, a_leader_that_its_followers_contradict_stops);
    tcase_add_test(c, a_follower_stops_if_a_mismatch_stays_undecided);
    tcase_add_test(c, no_data_is_discarded_when_all_nodes_differ);
    tcase_add_test(c, the_applied_hashes_of_recent_entries_are_retained);
    tcase_add_test(c, the_frame_has_the_documented_layout);
    tcase_add_test(c, a_malformed_frame_is_rejected);
    tcase_add_test(c, a_node_claims_no_majority_over_a_non_member);
    tcase_add_test(c, a_node_claims_no_majority_before_it_has_rejoined);
    tcase_add_test(c, a_new_node_reports_no_hash_of_its_own_first_entry);
    suite_add_tcase(s, c);
    return s;
}
