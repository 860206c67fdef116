/* Tests replicas together with their backlog stores. */
#include "broker/core/internal.h"
#include "replica/storage.h"
#include "suites.h"
#include "tests/unit/replica/workers.h"
#include "tests/unit/store/pages.h"

#define BODY_BYTES 1000
/* A disk of this size has a margin of 4,000,000 bytes. */
#define DISK_BYTES 12000000

static struct three t;
static struct worker workers[NODES];
static struct three_node *leader;
static struct worker *leader_worker;
static struct worker *follower_worker;

static void
setup(void)
{
    struct queue_spec spec = {.name = slice_from_text("jobs")};
    uint64_t batch = 0;
    three_start(&t);
    workers_start(workers, &t, STORE_BACKLOG);
    leader = three_leader(&t);
    leader_worker = &workers[leader->id - 1];
    follower_worker = &workers[leader->id % NODES];
    settings_defaults(TIER_STANDARD, spec.settings);
    ck_assert_int_eq(broker_create_queue(replica_broker(leader->replica), &spec, &batch), ST_OK);
    three_run(&t, 100);
}

static void
teardown(void)
{
    three_end(&t);
    workers_end(workers);
}

static void
record_cb(void *ctx, const struct record *record)
{
    (void)batch_add(ctx, NULL, record);
}

/* Returns a writer that adds its records to the leader's open batch. */
static struct page_writer
writer(void)
{
    struct state *s = replica_state(leader->replica);
    struct broker *b = replica_broker(leader->replica);
    return (struct page_writer){s, state_queue_by_name(s, slice_from_text("jobs")),
                                batch_begin(b, true), record_cb, b};
}

static void
page_out(uint64_t segment, size_t body_bytes)
{
    const struct page_writer w = writer();
    page_writer_append(&w, segment, body_bytes);
}

static void
drop(uint64_t segment)
{
    const struct page_writer w = writer();
    page_writer_drop(&w, segment);
}

static void
request_snapshot(const struct worker *w)
{
    replica_request_snapshot(w->node->replica, replica_state(w->node->replica)->applied);
}

static struct rlog_status
log_of(const struct three_node *n)
{
    struct replica_status status;
    replica_get_status(n->replica, &status);
    return status.log;
}

START_TEST(without_segments_the_store_gets_no_job)
{
    leader_worker->is_stuck = true;
    request_snapshot(leader_worker);
    three_run(&t, 1000);
    ck_assert_uint_gt(log_of(leader).snapshot_index, 0);
    ck_assert_ptr_null(mailbox_take(&leader_worker->jobs));
}
END_TEST

START_TEST(files_change_only_when_the_records_commit)
{
    page_out(1, BODY_BYTES);
    three_run(&t, 1000);
    workers_assert_complete(workers);
    uint64_t before = leader_worker->files.written_bytes;
    ck_assert_uint_eq(
        storage_report(leader->replica, STORE_BACKLOG, follower_worker->node->id)->file_bytes,
        before);
    for (int i = 0; i < NODES; i++)
        t.nodes[i].has_failed = &t.nodes[i] != leader;
    page_out(2, 2 * BODY_BYTES);
    drop(1);
    three_run(&t, 4000);
    ck_assert_uint_eq(storage_status(leader->replica, STORE_BACKLOG)->report.file_bytes, before);
    for (int i = 0; i < NODES; i++)
        t.nodes[i].has_failed = false;
    three_run(&t, 6000);
    workers_assert_complete(workers);
}
END_TEST

/* An archive store would rely on its peers in this situation. */
START_TEST(a_snapshot_waits_for_the_backlog_even_if_the_peers_have_it)
{
    bool *is_broken = _i == 0 ? &leader_worker->is_stuck : &leader_worker->files.fails_writes;
    *is_broken = true;
    page_out(1, BODY_BYTES);
    three_run(&t, 200);
    request_snapshot(leader_worker);
    three_run(&t, 12000);
    ck_assert_ptr_ne(three_leader(&t), leader);
    ck_assert_uint_eq(log_of(leader).snapshot_index, 0);
    ck_assert_int_eq(log_of(leader).is_full, _i == 1);
    *is_broken = false;
    while (log_of(leader).snapshot_index == 0)
        three_run(&t, 1);
    memfiles_power_cut(&leader_worker->files, 1);
    workers_assert_complete(workers);
}
END_TEST

START_TEST(a_restart_replays_changes_on_top_of_the_snapshot)
{
    page_out(1, BODY_BYTES);
    page_out(2, BODY_BYTES);
    three_run(&t, 500);
    request_snapshot(follower_worker);
    three_run(&t, 500);
    ck_assert_uint_gt(log_of(follower_worker->node).snapshot_index, 0);
    page_out(2, BODY_BYTES);
    page_out(3, BODY_BYTES);
    drop(1);
    three_run(&t, 500);
    follower_worker->files.written_bytes = 0;
    worker_restart(follower_worker);
    three_run(&t, 2000);
    workers_assert_complete(workers);
    ck_assert_uint_eq(follower_worker->files.written_bytes, 0);
}
END_TEST

START_TEST(a_node_is_needed_until_the_others_have_fetched_their_segments)
{
    page_out(1, BODY_BYTES);
    three_run(&t, 500);
    request_snapshot(follower_worker);
    three_run(&t, 1000);
    ck_assert(storage_find_lack(leader->replica, STORE_BACKLOG, leader->id).node == 0);
    memfiles_clear(&follower_worker->files);
    follower_worker->files.fails_writes = true;
    worker_restart(follower_worker);
    three_run(&t, 2000);
    ck_assert(storage_find_lack(leader->replica, STORE_BACKLOG, leader->id).node != 0);
    follower_worker->files.fails_writes = false;
    three_run(&t, 3000);
    ck_assert(storage_find_lack(leader->replica, STORE_BACKLOG, leader->id).node == 0);
    workers_assert_complete(workers);
}
END_TEST

START_TEST(the_broker_has_no_disk_space_while_a_majority_is_low)
{
    const struct broker *b = replica_broker(leader->replica);
    page_out(1, BODY_BYTES);
    for (int i = 0; i < 2; i++) {
        struct memfiles *files = &workers[(leader->id + (uint64_t)i) % NODES].files;
        files->total_bytes = DISK_BYTES;
        files->other_bytes = DISK_BYTES - 1900000;
        three_run(&t, 1000);
        ck_assert_int_eq(b->is_full, i == 1);
    }
    drop(1);
    three_run(&t, 1000);
    ck_assert(!b->is_full);
    workers_assert_complete(workers);
}
END_TEST

START_TEST(a_leader_accepts_no_requests_while_many_appends_are_waiting)
{
    leader_worker->is_stuck = true;
    for (uint64_t id = 1; id <= STORAGE_BUSY_BYTES >> 20; id++) {
        ck_assert(replica_accepts_requests(leader->replica));
        page_out(id, 1u << 20);
        three_run(&t, 10);
    }
    three_run(&t, 200);
    ck_assert(!replica_accepts_requests(leader->replica));
    leader_worker->is_stuck = false;
    three_run(&t, 200);
    ck_assert(replica_accepts_requests(leader->replica));
    workers_assert_complete(workers);
}
END_TEST

Suite *
paging_suite(void)
{
    Suite *suite = suite_create("paging");
    TCase *tc = tcase_create("paging");
    tcase_set_timeout(tc, 60);
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, without_segments_the_store_gets_no_job);
    tcase_add_test(tc, files_change_only_when_the_records_commit);
    tcase_add_loop_test(tc, a_snapshot_waits_for_the_backlog_even_if_the_peers_have_it, 0, 2);
    tcase_add_test(tc, a_restart_replays_changes_on_top_of_the_snapshot);
    tcase_add_test(tc, a_node_is_needed_until_the_others_have_fetched_their_segments);
    tcase_add_test(tc, the_broker_has_no_disk_space_while_a_majority_is_low);
    tcase_add_test(tc, a_leader_accepts_no_requests_while_many_appends_are_waiting);
    suite_add_tcase(suite, tc);
    return suite;
}
