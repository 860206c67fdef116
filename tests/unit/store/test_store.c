/* Tests the archive store on three simulated nodes. In each test, topic 1 starts with
 * three full segments of several chunks each and one open segment. Topic 2 starts with
 * one small segment. */
#include "store/frame.h"
#include "tests/unit/store/stores.h"
#include "tests/unit/store/suites.h"

#include <string.h>

#define BODY_BYTES 100000
#define OPEN       3
#define DAY_MS     86400000

static struct stores t;
static struct store_node *const a = &t.nodes[0];
static struct store_node *const b = &t.nodes[1];
static struct store_node *const c = &t.nodes[2];

#define assert_complete(n) ck_assert_pstr_eq(memfiles_difference(&(n)->files, t.state), NULL)

static void
publish(int count)
{
    while (count-- > 0)
        stores_publish(&t, 1, BODY_BYTES);
}

static void
setup(void)
{
    stores_init(&t, 3 * BODY_BYTES);
    a->eviction = EVICT_UNNEEDED;
    publish(10);
    stores_publish(&t, 2, 10);
    /* The first background verification of the files finishes in this time. */
    stores_run(&t, 1000);
}

static void
teardown(void)
{
    stores_fini(&t);
}

static struct listed_segment
segment(uint32_t i)
{
    return stores_segment(&t, 1, i);
}

static struct bytes *
file(struct store_node *n, uint32_t i)
{
    return memfiles_bytes(&n->files, segment(i).name);
}

static void
start_empty(struct store_node *n)
{
    memfiles_clear(&n->files);
    store_node_start(n);
}

START_TEST(P1_every_node_has_the_segments_in_the_manifest)
{
    assert_complete(a);
    assert_complete(c);
    ck_assert(slice_equal(blob_slice(store_node_read(a, segment(1), 0, false)),
                          slice_of(file(b, 1)->data, file(b, 1)->size)));
}
END_TEST

START_TEST(entries_are_batched_into_one_write_per_segment)
{
    for (uint32_t i = 0; i < 100; i++)
        stores_publish(&t, 1 + i % 2, 10);
    start_empty(a);
    store_node_replay(a, 0);
    assert_complete(a);
    ck_assert_uint_eq(a->files.writes, 5);
}
END_TEST

START_TEST(a_restart_writes_nothing_twice)
{
    uint32_t before = segment(OPEN).size_bytes;
    store_node_stop(a);
    publish(1);
    store_node_start(a);
    store_node_replay(a, 0);
    stores_run(&t, 1000);
    assert_complete(a);
    ck_assert_uint_eq(a->files.written_bytes, segment(OPEN).size_bytes - before);
}
END_TEST

START_TEST(a_corrupt_body_in_a_salvaged_log_stays_intact_in_the_archive)
{
    struct blob *entry = t.log[t.log_count - 4];
    entry->data[entry->size - 1] ^= 1;
    state_free(t.state);
    t.state = state_new();
    for (size_t i = 0; i < t.log_count; i++)
        state_apply(t.state, i + 1, blob_slice(t.log[i]));
    assert_complete(b);
    store_node_start(a);
    store_node_replay(a, 0);
    stores_run(&t, 1);
    ck_assert_uint_eq(a->files.written_bytes, 0);
    ck_assert_ptr_nonnull(store_node_read(a, segment(2), 0, false));
}
END_TEST

START_TEST(synced_data_and_the_log_restore_the_files_after_a_power_failure)
{
    size_t snapshot = t.log_count;
    store_node_stop(b);
    store_node_stop(c);
    /* The sync below must also cover the data that the store wrote before this
     * restart. */
    store_node_start(a);
    store_node_replay(a, 0);
    store_node_sync(a);
    stores_run(&t, 1);
    ck_assert(a->has_synced);
    publish(7);
    memfiles_power_cut(&a->files, (uint64_t)_i);
    store_node_start(a);
    store_node_replay(a, snapshot);
    assert_complete(a);
}
END_TEST

START_TEST(a_sync_waits_until_failed_writes_succeed)
{
    *(_i == 0 ? &a->files.fails_writes : &a->files.fails_syncs) = true;
    publish(1);
    store_node_sync(a);
    stores_run(&t, 3000);
    ck_assert(!a->has_synced);
    a->files.fails_writes = a->files.fails_syncs = false;
    stores_run(&t, 3000);
    ck_assert(a->has_synced);
    memfiles_power_cut(&a->files, 1);
    assert_complete(a);
}
END_TEST

START_TEST(files_of_trimmed_segments_and_deleted_topics_are_removed)
{
    store_node_stop(b);
    stores_commit(&t, &(struct record){.type = RECORD_TOPIC_TRIM, .queue = 1, .count = 2});
    stores_commit(&t, &(struct record){.type = RECORD_QUEUE_DELETE, .queue = 2});
    store_node_start(b);
    stores_run(&t, 1);
    assert_complete(a);
    assert_complete(b);
}
END_TEST

START_TEST(data_of_lost_entries_is_removed_after_log_recovery)
{
    const struct segment_name stray = {9, 0};
    bytes_put_text(file(a, OPEN), "more");
    bytes_put_text(memfiles_bytes(&a->files, stray), "stray");
    store_node_start(a);
    a->is_replaying = true;
    stores_run(&t, 100);
    ck_assert_uint_eq(memfiles_bytes(&a->files, stray)->size, 5);
    ck_assert_uint_eq(file(a, OPEN)->size, segment(OPEN).size_bytes + 4);
    a->is_replaying = false;
    stores_run(&t, 1);
    assert_complete(a);
}
END_TEST

/* Applies `count` additional entries on node `a` only. They simulate entries that the
 * cluster later loses. */
static void
apply_lost_entries(int count)
{
    static struct stores lost;
    stores_init(&lost, 3 * BODY_BYTES);
    for (int i = 0; i < 10; i++)
        stores_publish(&lost, 1, BODY_BYTES);
    stores_publish(&lost, 2, 10);
    for (int i = 0; i < count; i++)
        stores_publish(&lost, 1, BODY_BYTES);
    a->all = &lost;
    store_node_replay(a, t.log_count);
    store_node_list(a, false);
    a->all = &t;
    stores_fini(&lost);
}

static const struct {
    int lost_count;
    int committed_count;
} HISTORIES[] = {{1, 1}, {2, 2}, {7, 0}, {7, 1}, {7, 4}, {1, 7}};

START_TEST(data_of_lost_entries_is_replaced_when_a_snapshot_is_installed)
{
    apply_lost_entries(HISTORIES[_i].lost_count);
    struct segment_store *store = a->store;
    a->store = NULL; /* Node `a` misses the entries that replace the lost ones. */
    publish(HISTORIES[_i].committed_count);
    a->store = store;
    store_node_install(a);
    const struct blob *read = store_node_read(a, segment(OPEN), 0, false);
    ck_assert(read == NULL ||
              memcmp(read->data, file(b, OPEN)->data, segment(OPEN).size_bytes) == 0);
    stores_run(&t, 1000);
    assert_complete(a);
}
END_TEST

START_TEST(a_failed_write_of_a_lost_entry_is_not_retried_after_an_install)
{
    a->files.fails_writes = true;
    apply_lost_entries(2);
    store_node_install(a);
    publish(1);
    a->files.fails_writes = false;
    stores_run(&t, 3000);
    assert_complete(a);
}
END_TEST

START_TEST(an_install_does_not_read_unchanged_segments)
{
    a->files.read_bytes = 0;
    store_node_install(a);
    stores_run(&t, 1000);
    ck_assert_uint_eq(a->files.read_bytes, 0);
    assert_complete(a);
}
END_TEST

START_TEST(P8_a_start_reads_only_the_open_segments)
{
    file(a, 1)->size--;
    store_node_start(a);
    a->is_replaying = true;
    store_node_list(a, true);
    stores_run(&t, 100);
    ck_assert_uint_eq(a->files.read_bytes,
                      segment(OPEN).size_bytes + stores_segment(&t, 2, 0).size_bytes);
    ck_assert_uint_eq(a->status.report.missing, 1);
}
END_TEST

START_TEST(corruption_is_detected_and_repaired)
{
    enum { BY_THE_SCRUB, BY_THE_BROKER, BY_THE_FIRST_READ };
    file(a, 1)->data[7] ^= 1;
    if (_i == BY_THE_FIRST_READ) {
        store_node_start(a);
        store_node_list(a, true);
    }
    if (_i == BY_THE_SCRUB)
        t.now_ms += DAY_MS;
    else
        ck_assert_ptr_null(store_node_read(a, segment(1), 0, _i == BY_THE_BROKER));
    stores_run(&t, 1000);
    assert_complete(a);
    ck_assert_uint_eq(a->status.damaged_total, 1);
    ck_assert_ptr_nonnull(store_node_read(a, segment(1), 0, true));
}
END_TEST

START_TEST(a_corrupt_copy_is_not_served_and_is_repaired)
{
    file(c, 0)->data[STORE_CHUNK_BYTES + 1] ^= 1;
    start_empty(a);
    stores_run(&t, 1000);
    assert_complete(a);
    assert_complete(c);
    ck_assert_uint_eq(a->status.fetched_bytes_total, a->status.report.file_bytes);
}
END_TEST

START_TEST(a_new_node_gets_the_open_segment_while_it_grows)
{
    uint32_t gap = segment(OPEN).size_bytes;
    start_empty(a);
    stores_publish(&t, 1, 10);
    ck_assert_ptr_null(store_node_read(a, segment(OPEN), 0, false));
    ck_assert_ptr_nonnull(store_node_read(a, segment(OPEN), gap, false));
    for (int i = 0; i < 100; i++) {
        stores_run(&t, 1);
        stores_publish(&t, 1, 10);
    }
    assert_complete(a);
}
END_TEST

/* The node appends to a segment that it has yet to fetch. With _i = 1, that segment is no longer
 * the newest at the restart. */
START_TEST(an_interrupted_fetch_is_resumed_and_is_not_reported_as_damage)
{
    start_empty(a);
    a->is_replaying = true;
    store_node_install(a);
    publish(1 + 2 * _i);
    store_node_start(a);
    store_node_list(a, true);
    stores_run(&t, 100);
    ck_assert_uint_eq(a->status.report.missing, OPEN + 2);
    a->is_replaying = false;
    stores_run(&t, 1000);
    assert_complete(a);
    ck_assert_uint_eq(a->status.damaged_total, 0);
}
END_TEST

START_TEST(corruption_of_a_fetched_file_is_reported_after_a_restart)
{
    start_empty(a);
    store_node_install(a);
    publish(1);
    stores_run(&t, 1000);
    memset(file(a, OPEN)->data, 0, BODY_BYTES);
    store_node_start(a);
    store_node_list(a, true);
    stores_run(&t, 1000);
    ck_assert_uint_eq(a->status.damaged_total, 1);
}
END_TEST

START_TEST(a_deleted_open_segment_is_restored)
{
    file(a, OPEN)->size = 0;
    publish(1);
    stores_run(&t, 100);
    assert_complete(a);
}
END_TEST

START_TEST(the_oldest_deleted_segment_is_fetched_first)
{
    memfiles_clear(&a->files);
    ck_assert_ptr_null(store_node_read(a, segment(0), 0, false));
    for (uint32_t i = 0; i < OPEN; i++) {
        while (file(a, i)->size == 0)
            stores_run(&t, 1);
        ck_assert_uint_eq(file(a, i + 1)->size, 0);
    }
}
END_TEST

START_TEST(a_segment_that_the_broker_reads_is_fetched_first)
{
    start_empty(a);
    store_node_list(a, false);
    while (store_node_read(a, segment(1), 0, false) == NULL)
        stores_run(&t, 1);
    ck_assert_uint_eq(a->status.report.file_bytes, segment(1).size_bytes);
}
END_TEST

START_TEST(a_peer_that_is_silent_or_sends_wrong_data_is_skipped)
{
    const struct listed_segment first = stores_segment(&t, 2, 0);
    const struct store_frame forged = {.type = STORE_FRAME_CHUNK,
                                       .segment = first,
                                       .chunk = slice_of(file(b, 0)->data, first.size_bytes)};
    c->drops_frames = true;
    start_empty(a);
    stores_run(&t, 1);
    store_node_receive(a, 3, store_frame_encode(&forged));
    ck_assert_uint_eq(a->files.written_bytes, first.size_bytes);
    ck_assert_ptr_null(store_node_read(a, first, 0, false));
    stores_run(&t, 15000);
    assert_complete(a);
}
END_TEST

START_TEST(a_segment_is_reported_lost_while_no_member_has_it)
{
    for (struct store_node *n = a; n <= c; n++)
        file(n, 1)->data[7] ^= 1;
    store_node_stop(c);
    ck_assert_ptr_null(store_node_read(a, segment(1), 0, true));
    stores_run(&t, 5000);
    ck_assert_uint_eq(a->status.report.missing, 1);
    store_node_start(c);
    stores_run(&t, 5000);
    ck_assert_uint_eq(a->status.report.lost, 1);
    ck_assert_uint_eq(a->status.lost[0].id, segment(1).name.id);
    /* The intact messages remain readable. */
    ck_assert_ptr_nonnull(store_node_read(a, segment(1), 100, false));
    file(b, 1)->data[7] ^= 1;
    stores_run(&t, 21000);
    ck_assert_uint_eq(a->status.report.lost + b->status.report.lost, 0);
    assert_complete(a);
    assert_complete(c);
}
END_TEST

/* Each copy has a different one of the three messages intact. */
START_TEST(copies_with_different_gaps_merge_into_an_intact_segment)
{
    memset(file(a, 1)->data, 0, 3 * BODY_BYTES / 2);
    file(b, 1)->data[7] ^= 1;
    file(b, 1)->data[5 * BODY_BYTES / 2] ^= 1;
    file(c, 1)->size = 3 * BODY_BYTES / 2;
    t.now_ms += DAY_MS;
    stores_run(&t, 3000);
    for (struct store_node *n = a; n <= c; n++)
        assert_complete(n);
}
END_TEST

START_TEST(two_copies_are_merged_while_the_third_node_is_down)
{
    store_node_stop(c);
    file(a, 1)->data[7] ^= 1;
    file(b, 1)->data[3 * BODY_BYTES / 2] ^= 1;
    t.now_ms += DAY_MS;
    stores_run(&t, 3000);
    assert_complete(a);
    assert_complete(b);
}
END_TEST

/* A node can receive a corrupt copy of a segment that it did not ask for. That happens
 * if it first requested any copy and now requests an intact copy, and a slow peer
 * replies to the first request. */
START_TEST(an_unrequested_corrupt_copy_overwrites_nothing)
{
    store_node_stop(c);
    file(a, 1)->data[7] ^= 1;
    file(b, 1)->data[3 * BODY_BYTES / 2] ^= 1;
    b->drops_frames = true;
    ck_assert_ptr_null(store_node_read(a, segment(1), 0, true));
    stores_run(&t, 10);
    struct store_frame late = {.type = STORE_FRAME_CHUNK, .segment = segment(1)};
    for (; late.offset < late.segment.size_bytes; late.offset += STORE_CHUNK_BYTES) {
        uint32_t left = late.segment.size_bytes - late.offset;
        late.chunk = slice_of(file(b, 1)->data + late.offset,
                              left < STORE_CHUNK_BYTES ? left : STORE_CHUNK_BYTES);
        store_node_receive(a, 2, store_frame_encode(&late));
    }
    b->drops_frames = false;
    t.now_ms += DAY_MS;
    stores_run(&t, 15000);
    assert_complete(a);
    assert_complete(b);
}
END_TEST

START_TEST(a_new_node_fetches_the_remains_of_a_lost_segment_once)
{
    const size_t last = segment(1).size_bytes - BODY_BYTES;
    file(b, 1)->data[7] ^= 1;
    file(c, 1)->data[7] ^= 1;
    start_empty(a);
    stores_run(&t, 5000);
    ck_assert_uint_eq(a->status.report.lost, 1);
    ck_assert_uint_eq(file(a, 1)->size, segment(1).size_bytes);
    ck_assert(memcmp(file(a, 1)->data + last, file(b, 1)->data + last, BODY_BYTES) == 0);
    uint64_t writes = a->files.writes;
    stores_run(&t, 30000);
    ck_assert_uint_eq(a->files.writes, writes);
}
END_TEST

START_TEST(a_filling_disk_evicts_the_oldest_files_until_space_returns)
{
    /* On a disk of this size, the archive aims to leave 4,000,000 bytes free, and it
     * evicts files if fewer than 3,000,000 are free. */
    a->files.total_bytes = 12000000;
    a->files.other_bytes = 7500000;
    stores_run(&t, 3000);
    ck_assert_uint_eq(a->status.report.capacity_bytes, 500000);
    assert_complete(a);
    a->files.other_bytes = 8400000;
    stores_run(&t, 3000);
    ck_assert_uint_eq(file(a, 0)->size + file(a, 1)->size, 0);
    ck_assert_uint_eq(a->status.evicted_total, 2);
    /* The evicted segments would only just fit, so they are not fetched again. */
    a->files.other_bytes = 8000000;
    stores_run(&t, 3000);
    ck_assert_uint_eq(a->status.fetched_bytes_total, 0);
    a->files.other_bytes = 0;
    stores_run(&t, 3000);
    assert_complete(a);
}
END_TEST

START_TEST(a_write_to_a_full_disk_evicts_the_oldest_file)
{
    a->files.total_bytes = a->status.report.file_bytes;
    publish(1);
    ck_assert_uint_eq(file(a, 0)->size, 0);
    ck_assert_uint_eq(file(a, OPEN)->size, segment(OPEN).size_bytes);
}
END_TEST

START_TEST(the_largest_topic_is_evicted_first_and_a_small_one_is_spared)
{
    stores_publish(&t, 2, BODY_BYTES);
    publish(9); /* The segment of topic 2 is now older than most of topic 1. */
    a->files.total_bytes = 1200000000;
    a->files.other_bytes = 1050000000;
    stores_run(&t, 1000);
    /* An archive of up to about 390,000 bytes is small on this disk. */
    ck_assert_uint_lt(a->status.report.file_bytes, 5 * BODY_BYTES);
    ck_assert_uint_eq(memfiles_bytes(&a->files, stores_segment(&t, 2, 0).name)->size,
                      stores_segment(&t, 2, 0).size_bytes);
    ck_assert_uint_eq(file(a, 0)->size, 0);
}
END_TEST

START_TEST(a_full_disk_blocks_snapshots_only_until_the_peers_have_copies)
{
    a->files.total_bytes = a->files.other_bytes = 12000000;
    publish(1);
    store_node_sync(a);
    stores_run(&t, 3000);
    ck_assert(!a->has_synced);
    a->eviction = EVICT_ANY;
    stores_run(&t, 2000);
    ck_assert(a->has_synced);
    ck_assert(!a->status.is_failing);
}
END_TEST

START_TEST(a_file_that_is_deleted_before_its_fsync_does_not_block_the_sync)
{
    bool is_lost = _i == 1;
    for (size_t i = 0; i < (is_lost ? STORES : 1); i++)
        bytes_clear(memfiles_bytes(&t.nodes[i].files, stores_segment(&t, 1, 0).name));
    store_node_sync(a);
    stores_run(&t, 20000);
    ck_assert(a->has_synced);
    ck_assert(!a->status.is_failing);
    ck_assert_uint_eq(a->status.damaged_total, 1);
    ck_assert_uint_eq(a->status.report.lost, is_lost);
    if (!is_lost)
        assert_complete(a);
}
END_TEST

START_TEST(a_write_that_failed_on_every_node_is_retried)
{
    a->files.fails_writes = b->files.fails_writes = c->files.fails_writes = true;
    publish(4);
    store_node_sync(a);
    stores_run(&t, 5000);
    ck_assert_uint_eq(a->status.report.lost, 0);
    a->files.fails_writes = false;
    stores_run(&t, 3000);
    ck_assert(a->has_synced);
    memfiles_power_cut(&a->files, 1);
    assert_complete(a);
}
END_TEST

START_TEST(a_leader_without_archive_space_keeps_the_segment_being_replayed)
{
    a->files.total_bytes = 12000000;
    a->files.other_bytes = 9500000;
    a->eviction = EVICT_ANY;
    stores_run(&t, 1000);
    for (uint32_t i = OPEN; i-- > 0;) {
        ck_assert_ptr_null(store_node_read(a, segment(i), 0, false));
        stores_run(&t, 200);
        ck_assert_ptr_nonnull(store_node_read(a, segment(i), 0, false));
        ck_assert_uint_eq(a->status.report.file_bytes, segment(i).size_bytes);
        stores_run(&t, 1);
    }
    stores_run(&t, 11000);
    ck_assert_uint_eq(a->status.report.file_bytes, 0);
}
END_TEST

START_TEST(a_silent_peer_does_not_delay_every_segment)
{
    c->drops_frames = true;
    start_empty(a);
    stores_run(&t, 4000);
    assert_complete(a);
}
END_TEST

/* The reader wants the segment that is being fetched, or another one. */
START_TEST(a_silent_peer_delays_a_reader_by_one_request_at_most)
{
    const struct listed_segment wanted = _i == 0 ? stores_segment(&t, 2, 0) : segment(1);
    c->drops_frames = true;
    start_empty(a);
    stores_run(&t, 10);
    ck_assert_ptr_null(store_node_read(a, wanted, 0, false));
    stores_run(&t, 1100);
    ck_assert_ptr_nonnull(store_node_read(a, wanted, 0, false));
    stores_run(&t, 2000);
    assert_complete(a);
}
END_TEST

START_TEST(a_silent_peer_does_not_hold_back_a_merge_for_a_reader)
{
    c->drops_frames = true;
    file(a, 1)->data[1000] ^= 1;
    file(b, 1)->data[BODY_BYTES + 1000] ^= 1;
    ck_assert_ptr_null(store_node_read(a, segment(1), 0, true));
    stores_run(&t, 1100);
    assert_complete(a);
}
END_TEST

START_TEST(a_segment_that_only_a_silent_peer_has_is_not_lost)
{
    c->drops_frames = true;
    start_empty(a);
    start_empty(b);
    for (int i = 0; i < 60; i++) {
        ck_assert_ptr_null(store_node_read(a, segment(1), 0, false));
        stores_run(&t, 500);
        ck_assert_uint_eq(a->status.report.lost, 0);
    }
    c->drops_frames = false;
    stores_run(&t, 5000);
    assert_complete(a);
}
END_TEST

/* Corrupts segment i on node a, and lets a reader wait for it. */
static void
want_corrupt(uint32_t i)
{
    file(a, i)->data[1000] ^= 1;
    ck_assert_ptr_null(store_node_read(a, segment(i), 0, true));
}

/* Node c has been silent. Either b loses one request, or b fails after c has recovered. */
START_TEST(a_fetch_switches_to_a_silent_peer_only_if_it_has_recovered)
{
    c->drops_frames = true;
    want_corrupt(0);
    stores_run(&t, 1100);
    assert_complete(a);
    b->drops_frames = true;
    want_corrupt(1);
    stores_run(&t, 100);
    (_i == 0 ? b : c)->drops_frames = false;
    stores_run(&t, 1000);
    assert_complete(a);
}
END_TEST

START_TEST(a_late_refusal_of_an_intact_copy_does_not_end_a_merge)
{
    const struct store_frame late = {.type = STORE_FRAME_NONE, .segment = segment(1)};
    file(b, 1)->data[1000] ^= 1;
    file(c, 1)->data[BODY_BYTES + 1000] ^= 1;
    want_corrupt(1);
    for (int ms = 0; ms < 100; ms++) {
        stores_run(&t, 1);
        store_node_receive(a, 2, store_frame_encode(&late));
        store_node_receive(a, 3, store_frame_encode(&late));
    }
    assert_complete(a);
}
END_TEST

/* Only c has segments 0 and 1 intact. Their readers retry before or after segment 2 is wanted. */
START_TEST(segments_that_only_a_silent_peer_has_do_not_delay_another_reader)
{
    c->drops_frames = true;
    for (uint32_t i = 0; i < 2; i++) {
        file(b, i)->data[1000] ^= 1;
        want_corrupt(i);
    }
    stores_run(&t, 1100);
    want_corrupt(2);
    for (uint32_t i = 0; i < 2 && _i == 1; i++)
        ck_assert_ptr_null(store_node_read(a, segment(i), 0, false));
    stores_run(&t, 50);
    ck_assert_ptr_nonnull(store_node_read(a, segment(2), 0, false));
    c->drops_frames = false;
    stores_run(&t, 5000);
    assert_complete(a);
}
END_TEST

START_TEST(readers_do_not_starve_each_other_if_all_peers_are_slow)
{
    b->receive_period_ms = c->receive_period_ms = 2500;
    want_corrupt(0);
    want_corrupt(1);
    for (uint32_t i = 0; i < 120; i++) {
        (void)store_node_read(a, segment(i % 2), 0, false);
        stores_run(&t, 250);
    }
    assert_complete(a);
}
END_TEST

Suite *
store_suite(void)
{
    Suite *suite = suite_create("store");
    TCase *tc = tcase_create("store");
    tcase_set_timeout(tc, 60);
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, P1_every_node_has_the_segments_in_the_manifest);
    tcase_add_test(tc, entries_are_batched_into_one_write_per_segment);
    tcase_add_test(tc, a_restart_writes_nothing_twice);
    tcase_add_loop_test(tc, synced_data_and_the_log_restore_the_files_after_a_power_failure, 0, 10);
    tcase_add_loop_test(tc, a_sync_waits_until_failed_writes_succeed, 0, 2);
    tcase_add_test(tc, files_of_trimmed_segments_and_deleted_topics_are_removed);
    tcase_add_test(tc, data_of_lost_entries_is_removed_after_log_recovery);
    tcase_add_loop_test(tc, data_of_lost_entries_is_replaced_when_a_snapshot_is_installed, 0,
                        sizeof HISTORIES / sizeof HISTORIES[0]);
    tcase_add_test(tc, a_failed_write_of_a_lost_entry_is_not_retried_after_an_install);
    tcase_add_test(tc, an_install_does_not_read_unchanged_segments);
    tcase_add_test(tc, P8_a_start_reads_only_the_open_segments);
    tcase_add_loop_test(tc, corruption_is_detected_and_repaired, 0, 3);
    tcase_add_test(tc, a_corrupt_copy_is_not_served_and_is_repaired);
    tcase_add_test(tc, a_new_node_gets_the_open_segment_while_it_grows);
    tcase_add_loop_test(tc, an_interrupted_fetch_is_resumed_and_is_not_reported_as_damage, 0, 2);
    tcase_add_test(tc, corruption_of_a_fetched_file_is_reported_after_a_restart);
    tcase_add_test(tc, a_deleted_open_segment_is_restored);
    tcase_add_test(tc, the_oldest_deleted_segment_is_fetched_first);
    tcase_add_test(tc, a_segment_that_the_broker_reads_is_fetched_first);
    tcase_add_test(tc, copies_with_different_gaps_merge_into_an_intact_segment);
    tcase_add_test(tc, two_copies_are_merged_while_the_third_node_is_down);
    tcase_add_test(tc, an_unrequested_corrupt_copy_overwrites_nothing);
    tcase_add_test(tc, a_new_node_fetches_the_remains_of_a_lost_segment_once);
    tcase_add_test(tc, a_peer_that_is_silent_or_sends_wrong_data_is_skipped);
    tcase_add_test(tc, a_segment_is_reported_lost_while_no_member_has_it);
    tcase_add_test(tc, a_filling_disk_evicts_the_oldest_files_until_space_returns);
    tcase_add_test(tc, a_write_to_a_full_disk_evicts_the_oldest_file);
    tcase_add_test(tc, the_largest_topic_is_evicted_first_and_a_small_one_is_spared);
    tcase_add_test(tc, a_full_disk_blocks_snapshots_only_until_the_peers_have_copies);
    tcase_add_test(tc, a_corrupt_body_in_a_salvaged_log_stays_intact_in_the_archive);
    tcase_add_loop_test(tc, a_file_that_is_deleted_before_its_fsync_does_not_block_the_sync, 0, 2);
    tcase_add_test(tc, a_write_that_failed_on_every_node_is_retried);
    tcase_add_test(tc, a_leader_without_archive_space_keeps_the_segment_being_replayed);
    tcase_add_test(tc, a_silent_peer_does_not_delay_every_segment);
    tcase_add_loop_test(tc, a_silent_peer_delays_a_reader_by_one_request_at_most, 0, 2);
    tcase_add_test(tc, a_silent_peer_does_not_hold_back_a_merge_for_a_reader);
    tcase_add_test(tc, a_segment_that_only_a_silent_peer_has_is_not_lost);
    tcase_add_loop_test(tc, a_fetch_switches_to_a_silent_peer_only_if_it_has_recovered, 0, 2);
    tcase_add_test(tc, a_late_refusal_of_an_intact_copy_does_not_end_a_merge);
    tcase_add_loop_test(tc, segments_that_only_a_silent_peer_has_do_not_delay_another_reader, 0, 2);
    tcase_add_test(tc, readers_do_not_starve_each_other_if_all_peers_are_slow);
    suite_add_tcase(suite, tc);
    return suite;
}
