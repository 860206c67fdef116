/* Tests how replicas with backlog segments install snapshots, choose their leader and keep files
 * for backups. */
#include "broker/core/internal.h"
#include "queue/snapshot/snapshot_scan.h"
#include "queue/snapshot/snapshot_write.h"
#include "raft/internal.h"
#include "replica/backlog_pins.h"
#include "replica/internal.h"
#include "replica/storage.h"
#include "store/frame.h"
#include "suites.h"
#include "tests/unit/replica/workers.h"
#include "tests/unit/store/pages.h"

#define BODY_BYTES 1000
#define GRACE_MS   30000 /* The value that three.c configures. */

static struct three t;
static struct worker workers[NODES];
static struct worker *leader;
static struct worker *lagging; /* The follower that will need a snapshot. */
static struct worker *other;
static size_t own_bytes; /* The bytes of segment 1 that the lagging node has acknowledged. */

static void
setup(void)
{
    struct queue_spec spec = {.name = slice_from_text("jobs")};
    uint64_t batch = 0;
    three_start(&t);
    workers_start(workers, &t, STORE_BACKLOG);
    uint64_t id = three_leader(&t)->id;
    leader = &workers[id - 1];
    lagging = &workers[id % NODES];
    other = &workers[(id + 1) % NODES];
    settings_defaults(TIER_STANDARD, spec.settings);
    ck_assert_int_eq(broker_create_queue(replica_broker(leader->node->replica), &spec, &batch),
                     ST_OK);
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

static struct queue *
queue(void)
{
    return state_queue_by_name(replica_state(leader->node->replica), slice_from_text("jobs"));
}

/* Appends a message to a segment, or drops the segment if body_bytes is 0, and commits that. */
static void
change(uint64_t segment, size_t body_bytes)
{
    struct broker *b = replica_broker(leader->node->replica);
    const struct page_writer w = {replica_state(leader->node->replica), queue(),
                                  batch_begin(b, true), record_cb, b};
    if (body_bytes > 0)
        page_writer_append(&w, segment, body_bytes);
    else
        page_writer_drop(&w, segment);
    three_run(&t, 200);
}

static struct bytes *
file_of(struct worker *w, uint64_t segment)
{
    return memfiles_bytes(&w->files, (struct segment_name){queue()->number, segment});
}

static bool
is_holding(void)
{
    return rlog_is_holding(replica_rlog(lagging->node->replica));
}

static void
take_snapshot(struct worker *w)
{
    /* A node with a full disk retains only the minimum of its log. */
    w->node->disk.health.is_full = true;
    three_run(&t, 150);
    replica_request_snapshot(w->node->replica, replica_state(w->node->replica)->applied);
    three_run(&t, 20);
    w->node->disk.health.is_full = false;
    three_run(&t, 200);
}

/* Commits more entries than the log retains, and trims the logs of the running nodes. */
static void
outrun_the_log(void)
{
    for (int i = 0; i < 300; i++) {
        (void)broker_barrier(replica_broker(leader->node->replica));
        three_run(&t, 1);
    }
    three_run(&t, 200);
    take_snapshot(leader);
    take_snapshot(other);
}

/* Restarts the lagging node. It has acknowledged segment 1, but has it only in its log, and it
 * needs a snapshot that also lists the much later segment 2. Its disk rejects writes. */
static void
restart_behind(void)
{
    lagging->is_stuck = true;
    change(1, BODY_BYTES);
    own_bytes = file_of(leader, 1)->size;
    lagging->node->has_failed = true;
    change(1, STORE_CHUNK_BYTES);
    three_run(&t, 5000);
    change(2, BODY_BYTES);
    outrun_the_log();
    lagging->is_stuck = false;
    lagging->files.fails_writes = true;
    worker_restart(lagging);
    ck_assert_uint_eq(file_of(lagging, 1)->size, 0);
}

static void
hold_a_snapshot(void)
{
    restart_behind();
    three_run(&t, 3000);
    ck_assert(is_holding());
    ck_assert_uint_eq(lagging->node->disk.installs, 0);
}

static void
await_install(uint64_t max_ms)
{
    unsigned before = lagging->node->disk.installs;
    for (uint64_t end_ms = t.now_ms + max_ms; lagging->node->disk.installs == before;
         three_run(&t, 1))
        ck_assert_uint_lt(t.now_ms, end_ms);
}

static void
assert_own_bytes_are_synced(void)
{
    memfiles_power_cut(&lagging->files, 1);
    ck_assert_uint_gt(own_bytes, 0);
    ck_assert_uint_ge(file_of(lagging, 1)->size, own_bytes);
    ck_assert_mem_eq(file_of(lagging, 1)->data, file_of(leader, 1)->data, own_bytes);
}

/* Checks that the leader can commit an entry. */
static void
assert_commits(void)
{
    struct broker *b = replica_broker(three_leader(&t)->replica);
    uint64_t batch = broker_barrier(b);
    three_run(&t, 50);
    ck_assert_uint_ge(broker_committed_batch(b), batch);
}

/* The loop index selects an interruption: none, a crash of the node, or a change of leader. */
START_TEST(a_snapshot_is_installed_only_after_the_nodes_own_messages_are_synced)
{
    hold_a_snapshot();
    if (_i == 1) {
        worker_restart(lagging);
    } else if (_i == 2) {
        struct worker *previous = leader;
        outrun_the_log();
        ck_assert_int_eq(replica_transfer(leader->node->replica, other->node->id, t.now_ms), ST_OK);
        leader = other;
        other = previous;
    }
    three_run(&t, 3000);
    ck_assert_ptr_eq(three_leader(&t), leader->node);
    ck_assert(is_holding());
    lagging->files.fails_writes = false;
    await_install(2000);
    ck_assert_uint_eq(file_of(lagging, 2)->size, 0);
    assert_own_bytes_are_synced();
    three_run(&t, 3000);
    workers_assert_complete(workers);
    ck_assert_uint_eq(lagging->node->incomplete_installs, 0);
}
END_TEST

START_TEST(a_snapshot_waits_for_the_sync_of_applied_appends)
{
    change(1, BODY_BYTES);
    lagging->node->has_failed = true;
    outrun_the_log();
    lagging->is_stuck = true;
    lagging->node->has_failed = false;
    three_run(&t, 4000);
    ck_assert(is_holding());
    lagging->is_stuck = false;
    await_install(2000);
    memfiles_power_cut(&lagging->files, 1);
    ck_assert_uint_eq(file_of(lagging, 1)->size, file_of(leader, 1)->size);
    ck_assert_uint_eq(storage_status(lagging->node->replica, STORE_BACKLOG)->fetched_bytes_total,
                      0);
}
END_TEST

/* The append commits without an fsync. The leader adds no barrier while its store is not polled. */
START_TEST(a_snapshot_waits_until_a_majority_has_synced_its_appends)
{
    struct rlog_status log;
    struct broker *b = replica_broker(leader->node->replica);
    change(1, BODY_BYTES);
    leader->is_stuck = true;
    three_run(&t, 600);
    const struct page_writer w = {replica_state(leader->node->replica), queue(),
                                  batch_begin(b, false), record_cb, b};
    page_writer_append(&w, 1, BODY_BYTES);
    three_run(&t, 200);
    uint64_t index = replica_state(other->node->replica)->applied;
    replica_request_snapshot(other->node->replica, index);
    three_run(&t, 500);
    rlog_get_status(replica_rlog(other->node->replica), &log);
    ck_assert_uint_lt(log.snapshot_index, index);
    if (_i == 0)
        leader->is_stuck = false;
    else
        other->node->disk.health.is_full = true;
    three_run(&t, 1000);
    rlog_get_status(replica_rlog(other->node->replica), &log);
    ck_assert_uint_ge(log.snapshot_index, index);
}
END_TEST

START_TEST(a_segment_that_the_cluster_has_removed_is_not_awaited)
{
    hold_a_snapshot();
    change(1, 0);
    other->node->has_failed = true;
    /* The node's disk still rejects writes, but nothing remains to be written once the leader
     * has deleted its file. */
    three_run(&t, 5000);
    ck_assert_uint_eq(lagging->node->disk.installs, 1);
    ck_assert_uint_eq(lagging->node->incomplete_installs, 0);
}
END_TEST

/* The surviving node's store does not respond, like one with an endless backlog to send. */
START_TEST(a_returning_node_joins_the_quorum_without_fetching_anything)
{
    restart_behind();
    lagging->files.fails_writes = false;
    leader->node->has_failed = other->is_stuck = true;
    leader->node->is_serving = false;
    await_install(3000);
    assert_own_bytes_are_synced();
    three_run(&t, 500);
    assert_commits();
}
END_TEST

/* After its restart, the leader's state is that of its snapshot, which lists a segment whose file
 * it has deleted. It learns of the removal only from a commit, which needs the lagging node. */
START_TEST(a_restarted_leader_need_not_supply_the_segments_of_its_snapshot)
{
    hold_a_snapshot();
    lagging->node->has_failed = true;
    change(1, 0);
    three_run(&t, 2000);
    bytes_clear(file_of(leader, 1));
    other->node->has_failed = true;
    lagging->files.fails_writes = false;
    worker_restart(leader);
    worker_restart(lagging);
    await_install(5000);
    three_run(&t, 500);
    assert_commits();
}
END_TEST

START_TEST(a_node_that_stays_down_does_not_delay_deletions)
{
    change(1, BODY_BYTES);
    lagging->node->has_failed = true;
    outrun_the_log();
    change(1, 0);
    three_run(&t, 500);
    ck_assert_uint_eq(file_of(leader, 1)->size, 0);
    ck_assert_uint_eq(file_of(other, 1)->size, 0);
}
END_TEST

/* The loop index selects what follows the installation: nothing, a crash of the node, or its
 * election. */
START_TEST(the_last_copy_of_a_message_is_recovered_from_the_replaced_log)
{
    restart_behind();
    lagging->files.fails_writes = false;
    file_of(leader, 1)->data[own_bytes / 2] ^= 1;
    file_of(other, 1)->data[own_bytes / 2] ^= 1;
    leader->may_be_corrupt = other->may_be_corrupt = lagging->may_be_corrupt = true;
    leader->is_stuck = other->is_stuck = true;
    await_install(3000);
    three_run(&t, 500);
    if (_i == 1) {
        memfiles_power_cut(&lagging->files, 1);
        worker_restart(lagging);
    } else if (_i == 2) {
        ck_assert_int_eq(replica_transfer(leader->node->replica, lagging->node->id, t.now_ms),
                         ST_OK);
        three_run(&t, 500);
        ck_assert_ptr_eq(three_leader(&t), lagging->node);
    }
    leader->is_stuck = other->is_stuck = false;
    three_run(&t, 8000);
    workers_assert_complete(workers);
}
END_TEST

/* Each follower misses a different append, and installs a snapshot without fetching anything. The
 * leader, which alone has acknowledged both appends, never returns. */
START_TEST(two_nodes_that_lag_in_turn_survive_the_loss_of_the_third)
{
    struct worker *first = lagging;
    struct worker *second = other;
    first->may_be_corrupt = second->may_be_corrupt = true;
    first->node->has_failed = second->is_stuck = true;
    change(1, BODY_BYTES);
    outrun_the_log();
    leader->is_stuck = true;
    worker_restart(first);
    await_install(3000);
    second->node->has_failed = true;
    lagging = second;
    other = first;
    change(1, BODY_BYTES);
    outrun_the_log();
    leader->node->has_failed = true;
    leader->node->is_serving = second->is_stuck = false;
    worker_restart(second);
    ck_assert_uint_eq(file_of(second, 1)->size, 0);
    ck_assert_ptr_nonnull(memfiles_difference(&first->files, replica_state(first->node->replica)));
    await_install(5000);
    memfiles_power_cut(&second->files, 1);
    worker_restart(second);
    three_run(&t, 15000);
    const struct state *state = replica_state(three_leader(&t)->replica);
    ck_assert_uint_gt(file_of(second, 1)->size, 2 * BODY_BYTES);
    ck_assert_pstr_eq(memfiles_difference(&first->files, state), NULL);
    ck_assert_pstr_eq(memfiles_difference(&second->files, state), NULL);
}
END_TEST

/* A leader stores an append that no follower receives. The loop index is its segment, which the
 * snapshot lists without that append (1) or does not list (2). */
START_TEST(an_append_that_the_snapshot_does_not_list_is_not_applied)
{
    struct worker *deposed = leader;
    change(1, BODY_BYTES);
    lagging->node->has_failed = other->node->has_failed = true;
    change((uint64_t)_i, BODY_BYTES);
    deposed->node->has_failed = true;
    deposed->node->is_serving = false;
    worker_restart(lagging);
    worker_restart(other);
    three_run(&t, 4000);
    leader = &workers[three_leader(&t)->id - 1];
    other = leader == other ? lagging : other;
    lagging = deposed;
    outrun_the_log();
    bytes_clear(file_of(lagging, 1));
    worker_restart(lagging);
    await_install(3000);
    ck_assert_uint_eq(file_of(lagging, 1)->size, file_of(leader, 1)->size);
    ck_assert_uint_eq(file_of(lagging, 2)->size, 0);
}
END_TEST

START_TEST(a_disk_that_rejects_the_appends_is_awaited_for_the_grace_period)
{
    hold_a_snapshot();
    three_run(&t, GRACE_MS - 5000);
    ck_assert(is_holding());
    await_install(10000);
    ck_assert_uint_eq(lagging->node->incomplete_installs, 1);
}
END_TEST

START_TEST(the_snapshot_of_a_new_leader_does_not_restart_the_grace_period)
{
    hold_a_snapshot();
    uint64_t index = lagging->node->replica->catch_up.index;
    three_run(&t, GRACE_MS / 2);
    outrun_the_log();
    ck_assert_int_eq(replica_transfer(leader->node->replica, other->node->id, t.now_ms), ST_OK);
    three_run(&t, 3000);
    ck_assert(is_holding());
    ck_assert_uint_gt(lagging->node->replica->catch_up.index, index);
    await_install(GRACE_MS / 2);
    ck_assert_uint_eq(lagging->node->incomplete_installs, 1);
}
END_TEST

/* The sync completes while the node holds no snapshot, and then the disk stalls again. */
START_TEST(a_stall_that_has_ended_does_not_shorten_the_next_grace_period)
{
    hold_a_snapshot();
    three_run(&t, GRACE_MS / 2);
    leader->node->has_failed = other->node->has_failed = true;
    three_run(&t, 100);
    rlog_drop_incoming(replica_rlog(lagging->node->replica));
    lagging->files.fails_writes = false;
    three_run(&t, 3000);
    lagging->is_stuck = true;
    leader->node->has_failed = other->node->has_failed = false;
    three_run(&t, GRACE_MS - 1000);
    ck_assert(is_holding());
    ck_assert_uint_eq(lagging->node->incomplete_installs, 0);
}
END_TEST

START_TEST(an_empty_node_installs_at_once_and_keeps_its_files)
{
    change(1, BODY_BYTES);
    lagging->node->has_failed = true;
    change(2, BODY_BYTES);
    outrun_the_log();
    memdisk_wipe(&lagging->node->disk);
    lagging->files.fails_writes = true;
    worker_restart(lagging);
    await_install(3000);
    three_run(&t, 2000);
    ck_assert_uint_eq(file_of(lagging, 1)->size, file_of(leader, 1)->size);
    /* The node has caught up with the log, but a membership change must still wait for it. */
    const struct storage_lack lack = storage_find_lack(leader->node->replica, STORE_BACKLOG, 0);
    ck_assert_uint_eq(lack.node, lagging->node->id);
    ck_assert_uint_eq(lack.segments, 1);
    lagging->files.fails_writes = false;
    three_run(&t, 3000);
    ck_assert_uint_eq(storage_find_lack(leader->node->replica, STORE_BACKLOG, 0).node, 0);
    workers_assert_complete(workers);
}
END_TEST

START_TEST(a_second_snapshot_in_a_row_is_installed_at_once)
{
    hold_a_snapshot();
    change(2, BODY_BYTES);
    outrun_the_log();
    /* The Raft library requests the newer snapshot. After yet another snapshot, it no longer
     * recognizes the node's rejections and stops repeating that request. */
    three_run(&t, 2000);
    change(2, BODY_BYTES);
    take_snapshot(leader);
    lagging->files.fails_writes = false;
    await_install(2000);
    lagging->is_stuck = true;
    await_install(1500);
    ck_assert_uint_eq(lagging->node->incomplete_installs, 0);
}
END_TEST

START_TEST(the_log_for_peers_is_limited_by_free_space_and_memory)
{
    const struct rlog *rlog = replica_rlog(leader->node->replica);
    struct snapshotter m;
    leader->node->disk.health.free_bytes = STORE_MARGIN_BYTES + 4000;
    take_snapshot(leader);
    ck_assert_uint_eq(rlog->retention_max_bytes, 1000);
    ck_assert_uint_eq(rlog->retention_max_entries,
                      leader->node->replica->snapshotter.budget_entries);
    snapshotter_init(&m, 0, UINT64_C(16) << 30, 0);
    ck_assert_uint_eq(m.budget_entries, 8u << 20);
}
END_TEST

/* Deletes a node's file, and keeps the node from storing it again. */
static void
lose_file(struct worker *w, uint64_t segment)
{
    bytes_clear(file_of(w, segment));
    w->may_be_corrupt = w->files.fails_writes = true;
    storage_mark_suspect(w->node->replica, STORE_BACKLOG,
                         (struct segment_name){queue()->number, segment});
}

START_TEST(leadership_moves_only_to_a_node_that_has_all_segments)
{
    struct replica_status before;
    struct replica_status after;
    for (int i = 0; i < NODES; i++)
        change((uint64_t)i + 1, BODY_BYTES);
    for (int i = 0; i < NODES; i++)
        lose_file(&workers[i], (uint64_t)i + 1);
    replica_get_status(leader->node->replica, &before);
    three_run(&t, 8000);
    ck_assert_ptr_eq(three_leader(&t), leader->node);
    other->files.fails_writes = false;
    three_run(&t, 12000);
    ck_assert_ptr_eq(three_leader(&t), other->node);
    replica_get_status(other->node->replica, &after);
    ck_assert_uint_eq(after.log.term, before.log.term + 1);
}
END_TEST

START_TEST(a_slow_leader_prefers_a_successor_that_has_all_segments)
{
    unsigned lacking = (unsigned)(leader->node->id + (unsigned)_i) % NODES;
    unsigned complete = (unsigned)(leader->node->id + 1 - (unsigned)_i) % NODES;
    change(1, BODY_BYTES);
    lose_file(&workers[lacking], 1);
    three_run(&t, 2000);
    leader->node->disk.health.busy_ms = 1100;
    three_run(&t, 1000);
    ck_assert_ptr_eq(three_leader(&t), workers[complete].node);
}
END_TEST

START_TEST(a_pin_keeps_removed_files_until_it_is_narrowed_or_the_disk_is_full)
{
    struct backlog_pin pin;
    const struct listed_segment second = {.name = {queue()->number, 2}};
    change(1, BODY_BYTES);
    change(2, BODY_BYTES);
    backlog_pin_all(other->node->replica, &pin);
    change(1, 0);
    change(2, 0);
    three_run(&t, 1000);
    ck_assert_uint_eq(file_of(leader, 1)->size, 0);
    ck_assert_uint_gt(file_of(other, 1)->size, 0);
    backlog_pin_narrow(&pin, &second, 1);
    three_run(&t, 1000);
    ck_assert_uint_eq(file_of(other, 1)->size, 0);
    ck_assert_uint_gt(file_of(other, 2)->size, 0);
    if (_i == 0)
        backlog_pin_release(&pin);
    else
        other->node->disk.health.is_full = true;
    three_run(&t, 1000);
    ck_assert_int_eq(pin.is_revoked, _i == 1);
    workers_assert_complete(workers);
}
END_TEST

START_TEST(a_full_disk_revokes_the_pin_of_a_dropped_archive_segment_for_good)
{
    struct backlog_pin pin;
    const struct listed_segment dropped = {.name = {queue()->number + 1, 0}};
    archive_pin_all(other->node->replica, &pin);
    backlog_pin_narrow(&pin, &dropped, 1);
    for (int round = 0; round < 3; round++) {
        struct store_listing listing = {0};
        archive_pins_list(other->node->replica, round == 1, &listing);
        ck_assert(!listing.is_all_pinned);
        ck_assert_uint_eq(listing.pinned_count, round == 0);
        ck_assert_int_eq(pin.is_revoked, round > 0);
        store_listing_fini(&listing);
    }
    backlog_pin_release(&pin);
}
END_TEST

static void
found_cb(void *ctx, const struct backlog_segment *g)
{
    const struct backlog_segment *listed = backlog_find(queue(), g->id);
    ck_assert_uint_eq(g->queue, listed->queue);
    ck_assert_uint_eq(g->size_bytes, listed->size_bytes);
    ck_assert_uint_eq(g->crc, listed->crc);
    ck_assert_int_eq(uuid_compare(&g->min_id, &listed->min_id), 0);
    *(uint64_t *)ctx += g->id;
}

START_TEST(the_scanner_finds_all_segments_in_chunks_of_any_size)
{
    struct bytes all = {0};
    struct blob *chunk;
    for (uint64_t id = 1; id <= 100; id *= 10)
        change(id, BODY_BYTES);
    struct snapshot *snapshot = snapshot_begin(replica_state(other->node->replica));
    snapshot_step(snapshot, UINT32_MAX);
    for (; (chunk = snapshot_next(snapshot)) != NULL; blob_put(chunk))
        bytes_put_slice(&all, blob_slice(chunk));
    snapshot_end(snapshot);
    for (size_t size = 1; size < 2 * all.size; size += 1 + size / 4) {
        struct snapshot_scanner scanner = {0};
        uint64_t id_sum = 0;
        for (size_t at = 0; at < all.size; at += size)
            snapshot_scanner_feed(
                &scanner, slice_of(all.data + at, size < all.size - at ? size : all.size - at),
                found_cb, &id_sum);
        snapshot_scanner_fini(&scanner);
        ck_assert_uint_eq(id_sum, 111);
    }
    bytes_fini(&all);
}
END_TEST

/* Commits resident messages with a total of mib MiB. */
static void
publish_resident(unsigned mib)
{
    struct broker *b = replica_broker(leader->node->replica);
    for (unsigned i = 0; i < 2 * mib; i++) {
        const struct page_writer w = {replica_state(leader->node->replica), queue(),
                                      batch_begin(b, true), record_cb, b};
        (void)page_writer_publish(&w, 512u << 10);
        three_run(&t, 5);
    }
}

static uint64_t
last_snapshot_of(const struct worker *w)
{
    struct rlog_status status;
    rlog_get_status(replica_rlog(w->node->replica), &status);
    return status.snapshot_index;
}

/* Runs for some seconds, in which each running node's keepalives reach the others. */
static void
run_with_keepalives(unsigned seconds)
{
    while (seconds-- > 0) {
        for (int to = 0; to < NODES; to++)
            for (int from = 0; from < NODES; from++)
                if (from != to && !t.nodes[from].has_failed)
                    rlog_report_data(replica_rlog(t.nodes[to].replica), t.nodes[from].id, false,
                                     t.now_ms);
        three_run(&t, 1000);
    }
}

START_TEST(a_postponement_ends_when_an_absent_voter_has_missed_much_log)
{
    for (int i = 0; i < NODES; i++)
        t.nodes[i].disk.health.free_bytes = UINT64_C(100) << 30;
    publish_resident(12);
    uint64_t index = replica_state(leader->node->replica)->applied;
    for (int i = 0; i < NODES; i++)
        replica_request_snapshot(t.nodes[i].replica, index);
    run_with_keepalives(1);
    publish_resident(10); /* The log may now grow to 96 MiB instead of 64 MiB. */
    run_with_keepalives(1);
    lagging->node->has_failed = true;
    if (_i == 2)
        three_node_reopen(other->node);
    /* Either condition alone must not end the postponement. */
    publish_resident(_i == 0 ? 60 : 66);
    run_with_keepalives(_i == 0 ? 11 : 7);
    ck_assert_uint_eq(last_snapshot_of(leader), index);
    ck_assert_uint_eq(last_snapshot_of(other), index);
    publish_resident(_i == 0 ? 6 : 0);
    run_with_keepalives(4);
    ck_assert_uint_gt(last_snapshot_of(leader), index);
    ck_assert_uint_gt(last_snapshot_of(other), index);
}
END_TEST

Suite *
catch_up_suite(void)
{
    Suite *suite = suite_create("catch_up");
    TCase *tc = tcase_create("catch_up");
    tcase_set_timeout(tc, 60);
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_loop_test(tc, a_snapshot_is_installed_only_after_the_nodes_own_messages_are_synced, 0,
                        3);
    tcase_add_test(tc, a_snapshot_waits_for_the_sync_of_applied_appends);
    tcase_add_loop_test(tc, a_snapshot_waits_until_a_majority_has_synced_its_appends, 0, 2);
    tcase_add_test(tc, a_segment_that_the_cluster_has_removed_is_not_awaited);
    tcase_add_test(tc, a_returning_node_joins_the_quorum_without_fetching_anything);
    tcase_add_test(tc, a_restarted_leader_need_not_supply_the_segments_of_its_snapshot);
    tcase_add_test(tc, a_node_that_stays_down_does_not_delay_deletions);
    tcase_add_loop_test(tc, the_last_copy_of_a_message_is_recovered_from_the_replaced_log, 0, 3);
    tcase_add_test(tc, two_nodes_that_lag_in_turn_survive_the_loss_of_the_third);
    tcase_add_loop_test(tc, an_append_that_the_snapshot_does_not_list_is_not_applied, 1, 3);
    tcase_add_test(tc, a_disk_that_rejects_the_appends_is_awaited_for_the_grace_period);
    tcase_add_test(tc, the_snapshot_of_a_new_leader_does_not_restart_the_grace_period);
    tcase_add_test(tc, a_stall_that_has_ended_does_not_shorten_the_next_grace_period);
    tcase_add_test(tc, an_empty_node_installs_at_once_and_keeps_its_files);
    tcase_add_test(tc, a_second_snapshot_in_a_row_is_installed_at_once);
    tcase_add_test(tc, the_log_for_peers_is_limited_by_free_space_and_memory);
    tcase_add_loop_test(tc, a_slow_leader_prefers_a_successor_that_has_all_segments, 0, 2);
    tcase_add_test(tc, leadership_moves_only_to_a_node_that_has_all_segments);
    tcase_add_loop_test(tc, a_pin_keeps_removed_files_until_it_is_narrowed_or_the_disk_is_full, 0,
                        2);
    tcase_add_test(tc, a_full_disk_revokes_the_pin_of_a_dropped_archive_segment_for_good);
    tcase_add_test(tc, the_scanner_finds_all_segments_in_chunks_of_any_size);
    tcase_add_loop_test(tc, a_postponement_ends_when_an_absent_voter_has_missed_much_log, 0, 3);
    suite_add_tcase(suite, tc);
    return suite;
}
