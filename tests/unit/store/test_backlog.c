/* Tests the backlog store on three simulated nodes. Each test starts with the segments FIRST,
 * SECOND and OPEN, in the order of delivery. Each of them has three messages. */
#include "store/frame.h"
#include "tests/unit/store/stores.h"
#include "tests/unit/store/suites.h"

#include <string.h>

#define BODY_BYTES 100000
#define DAY_MS     86400000
/* A disk of this size has a margin of 4,000,000 bytes. */
#define DISK_BYTES 12000000

/* The ids are not in the order of delivery, because real ids are random. */
enum { SECOND = 10, FIRST = 20, OPEN = 30 };

static struct stores t;
static struct store_node *const a = &t.nodes[0];
static struct store_node *const b = &t.nodes[1];
static struct store_node *const c = &t.nodes[2];

#define assert_complete(n) ck_assert_pstr_eq(memfiles_difference(&(n)->files, t.state), NULL)

static void
append(uint64_t id, int count, size_t body_bytes)
{
    const struct page_writer w = stores_writer(&t);
    while (count-- > 0)
        page_writer_append(&w, id, body_bytes);
}

static void
drop(uint64_t id)
{
    const struct page_writer w = stores_writer(&t);
    page_writer_drop(&w, id);
}

static void
setup(void)
{
    stores_init_backlog(&t);
    append(FIRST, 3, BODY_BYTES);
    append(SECOND, 3, BODY_BYTES);
    append(OPEN, 3, BODY_BYTES);
    /* The first scrub finishes in this time. */
    stores_run(&t, 500);
}

static void
teardown(void)
{
    stores_fini(&t);
}

static struct listed_segment
segment(uint64_t id)
{
    const struct backlog_segment *g = backlog_find(state_queue(t.state, 1), id);
    return (struct listed_segment){.name = {1, id}, .size_bytes = g->size_bytes, .crc = g->crc};
}

static struct bytes *
file(struct store_node *n, uint64_t id)
{
    return memfiles_bytes(&n->files, (struct segment_name){1, id});
}

/* Returns the file offset of a message in a segment that has three messages. */
static size_t
offset_of(size_t number)
{
    return segment(FIRST).size_bytes / 3 * number;
}

static void
corrupt_body(struct store_node *n, size_t number)
{
    file(n, FIRST)->data[offset_of(number) + BODY_BYTES / 2] ^= 1;
}

/* Restarts the node from a snapshot of the current state. */
static void
restart(struct store_node *n)
{
    store_node_start(n);
    store_node_list(n, true);
}

static void
set_free_bytes(struct store_node *n, uint64_t free_bytes)
{
    n->files.total_bytes = DISK_BYTES;
    n->files.other_bytes = DISK_BYTES - n->status.report.file_bytes - free_bytes;
}

START_TEST(appends_are_read_without_a_listing_or_verification)
{
    append(OPEN, 1, 10);
    a->files.read_bytes = 0;
    const struct blob *read = store_node_read(a, segment(OPEN), 100, false);
    ck_assert_uint_eq(a->files.read_bytes, read->size);
    ck_assert_mem_eq(read->data, file(b, OPEN)->data + 100, read->size);
    assert_complete(a);
}
END_TEST

START_TEST(the_files_of_dropped_segments_and_deleted_queues_are_removed)
{
    const struct listed_segment dropped = segment(SECOND);
    drop(SECOND);
    assert_complete(a);
    ck_assert_ptr_null(store_node_read(a, dropped, 0, false));
    state_apply_record(t.state, &(struct record){.type = RECORD_QUEUE_DELETE, .queue = 1},
                       t.now_ms);
    stores_run(&t, 1);
    assert_complete(a);
    ck_assert_uint_eq(a->status.report.file_bytes, 0);
}
END_TEST

START_TEST(a_log_replay_rewrites_neither_existing_nor_deleted_files)
{
    drop(SECOND);
    store_node_start(a);
    store_node_replay(a, 0);
    stores_run(&t, 500);
    assert_complete(a);
    ck_assert_uint_eq(a->files.written_bytes, 0);
    ck_assert_uint_eq(a->status.damaged_total, 0);
}
END_TEST

START_TEST(a_corrupt_body_from_a_salvaged_log_does_not_overwrite_the_file)
{
    t.changes[1].bytes->data[BODY_BYTES / 2] ^= 1;
    store_node_start(a);
    store_node_replay(a, 0);
    ck_assert_uint_eq(a->files.written_bytes, 0);
    ck_assert_ptr_nonnull(store_node_read(a, segment(FIRST), 0, true));
}
END_TEST

START_TEST(a_start_reads_no_file_and_notices_a_short_one)
{
    file(a, SECOND)->size--;
    a->is_replaying = true;
    restart(a);
    stores_run(&t, 100);
    ck_assert_uint_eq(a->files.read_bytes, 0);
    ck_assert_uint_eq(a->status.report.missing, 1);
    ck_assert_uint_eq(a->status.missing[0].id, SECOND);
    a->is_replaying = false;
    stores_run(&t, 500);
    assert_complete(a);
}
END_TEST

/* With _i = 0, the gap is smaller than a block of the file system. */
START_TEST(a_start_notices_a_file_with_a_gap_and_reports_no_damage)
{
    store_node_stop(a);
    append(40, 1, _i == 0 ? 1 : BODY_BYTES);
    a->is_replaying = true;
    restart(a);
    append(40, 1, 1);
    restart(a);
    stores_run(&t, 10);
    ck_assert_uint_eq(a->status.report.missing, 1);
    a->is_replaying = false;
    stores_run(&t, 500);
    assert_complete(a);
    ck_assert_uint_eq(a->status.damaged_total, 0);
}
END_TEST

START_TEST(orphan_files_are_deleted_only_when_the_node_is_current)
{
    bytes_put_text(file(a, 99), "orphan");
    bytes_put_text(file(a, OPEN), "more");
    a->is_replaying = true;
    restart(a);
    store_node_install(a);
    stores_run(&t, 100);
    ck_assert_uint_eq(file(a, 99)->size, 6);
    ck_assert_uint_eq(file(a, OPEN)->size, segment(OPEN).size_bytes + 4);
    a->is_replaying = false;
    stores_run(&t, 1);
    assert_complete(a);
}
END_TEST

START_TEST(a_node_that_has_not_caught_up_recovers_from_a_failed_fsync)
{
    a->is_replaying = a->files.fails_syncs = true;
    stores_run(&t, 1);
    append(OPEN, 1, BODY_BYTES);
    store_node_sync(a);
    stores_run(&t, 100);
    ck_assert(a->status.is_full && !a->has_synced);
    a->files.fails_syncs = false;
    stores_run(&t, 3000);
    ck_assert(!a->status.is_full && a->has_synced);
    assert_complete(a);
}
END_TEST

START_TEST(synced_files_and_the_log_survive_a_power_failure)
{
    size_t snapshot = t.log_count;
    store_node_stop(b);
    store_node_stop(c);
    store_node_sync(a);
    stores_run(&t, 1);
    ck_assert(a->has_synced);
    append(OPEN, 2, BODY_BYTES);
    append(40, 2, BODY_BYTES);
    memfiles_power_cut(&a->files, (uint64_t)_i);
    store_node_start(a);
    store_node_replay(a, snapshot);
    assert_complete(a);
}
END_TEST

START_TEST(many_files_are_synced_with_one_call)
{
    for (uint64_t id = 100; id < 200; id++)
        append(id, 1, 10);
    a->files.fails_syncs = _i == 1;
    store_node_sync(a);
    stores_run(&t, 1);
    ck_assert_int_eq(a->has_synced, _i == 0);
    ck_assert_uint_eq(a->files.file_syncs, 0);
    a->files.fails_syncs = false;
    while (!a->has_synced)
        stores_run(&t, 100);
    memfiles_power_cut(&a->files, 1);
    assert_complete(a);
}
END_TEST

START_TEST(an_install_removes_and_fetches_what_the_node_has_missed)
{
    struct segment_store *store = a->store;
    a->store = NULL;
    drop(FIRST);
    append(OPEN, 1, BODY_BYTES);
    append(40, 1, BODY_BYTES);
    a->store = store;
    store_node_install(a);
    append(40, 1, BODY_BYTES);
    stores_run(&t, 500);
    assert_complete(a);
}
END_TEST

/* In the second run, no peer has the last missing segment, and it is dropped. */
START_TEST(fetched_files_become_durable_without_a_sync_job)
{
    memfiles_clear(&a->files);
    if (_i == 1)
        file(b, OPEN)->size = file(c, OPEN)->size = 0;
    store_node_start(a);
    store_node_install(a);
    stores_run(&t, 500);
    if (_i == 1) {
        drop(OPEN);
        stores_run(&t, 500);
    }
    assert_complete(a);
    for (const struct memfile *f = a->files.first; f != NULL; f = f->next) {
        ck_assert(f->is_name_synced);
        ck_assert_uint_eq(f->synced.size, f->bytes.size);
    }
}
END_TEST

START_TEST(segments_are_fetched_in_the_order_in_which_they_are_needed)
{
    memfiles_clear(&a->files);
    store_node_start(a);
    store_node_install(a);
    if (_i == 1)
        ck_assert_ptr_null(store_node_read(a, segment(OPEN), 0, false));
    const uint64_t expected[2][3] = {{FIRST, SECOND, OPEN}, {OPEN, FIRST, SECOND}};
    stores_run(&t, 0);
    for (size_t i = 0; i < 3; i++) {
        while (a->status.report.missing >= 3 - i)
            stores_run(&t, 1);
        ck_assert_uint_eq(file(a, expected[_i][i])->size, segment(FIRST).size_bytes);
    }
}
END_TEST

START_TEST(a_flipped_torn_or_missing_file_is_repaired)
{
    enum { FLIPPED_AND_READ, FLIPPED_AND_SCRUBBED, TORN, DELETED };
    if (_i == TORN || _i == DELETED)
        file(a, FIRST)->size = _i == TORN ? BODY_BYTES : 0;
    else
        corrupt_body(a, 1);
    if (_i == FLIPPED_AND_SCRUBBED)
        t.now_ms += DAY_MS;
    else
        ck_assert_ptr_null(store_node_read(a, segment(FIRST), 0, _i == FLIPPED_AND_READ));
    stores_run(&t, 500);
    assert_complete(a);
    ck_assert_uint_eq(a->status.damaged_total, 1);
    ck_assert_ptr_nonnull(store_node_read(a, segment(FIRST), 0, true));
}
END_TEST

START_TEST(one_deleted_file_reveals_the_others)
{
    enum { READ, APPENDED, SYNCED, REQUESTED };
    store_node_sync(a);
    stores_run(&t, 1);
    append(FIRST, 1, 10);
    memfiles_clear(&a->files);
    const struct store_frame want = {.type = STORE_FRAME_WANT, .segment = segment(FIRST)};
    if (_i == READ)
        ck_assert_ptr_null(store_node_read(a, segment(FIRST), 0, false));
    else if (_i == APPENDED)
        append(FIRST, 1, 10);
    else if (_i == SYNCED)
        store_node_sync(a);
    else
        store_node_receive(a, 2, store_frame_encode(&want));
    stores_run(&t, 500);
    assert_complete(a);
}
END_TEST

START_TEST(a_dropped_segment_causes_no_size_check)
{
    drop(SECOND);
    ck_assert_uint_gt(segment_store_step(a->store, t.now_ms), t.now_ms);
}
END_TEST

START_TEST(a_scrub_step_reads_only_one_chunk)
{
    t.now_ms += DAY_MS;
    a->files.read_bytes = 0;
    (void)segment_store_step(a->store, t.now_ms);
    ck_assert_uint_eq(a->files.read_bytes, STORE_CHUNK_BYTES);
}
END_TEST

/* Each copy has a different one of the three messages intact. */
START_TEST(partial_copies_merge_into_an_intact_segment)
{
    memset(file(a, FIRST)->data, 0, offset_of(2));
    file(b, FIRST)->data[7] ^= 1;
    corrupt_body(b, 2);
    file(c, FIRST)->size = offset_of(1) + 50;
    t.now_ms += DAY_MS;
    stores_run(&t, 3000);
    for (struct store_node *n = a; n <= c; n++)
        assert_complete(n);
}
END_TEST

START_TEST(a_suspect_read_returns_corrupt_bytes_only_if_no_node_can_repair_them)
{
    for (struct store_node *n = a; n <= c; n++)
        corrupt_body(n, 1);
    store_node_stop(c);
    ck_assert_ptr_null(store_node_read(a, segment(FIRST), 0, true));
    stores_run(&t, 3000);
    ck_assert_ptr_null(store_node_read(a, segment(FIRST), 0, true));
    /* The intact messages remain available meanwhile. */
    ck_assert_ptr_nonnull(store_node_read(a, segment(FIRST), 0, false));
    restart(c);
    stores_run(&t, 4000);
    ck_assert_uint_eq(a->status.report.lost, 1);
    ck_assert_uint_eq(a->status.lost[0].id, FIRST);
    ck_assert_ptr_nonnull(store_node_read(a, segment(FIRST), 0, true));
}
END_TEST

/* The broker can dead-letter a message with a corrupt body, but not a gap. */
START_TEST(a_new_node_gets_a_message_whose_body_is_corrupt_everywhere)
{
    corrupt_body(b, 1);
    corrupt_body(c, 1);
    memfiles_clear(&a->files);
    restart(a);
    stores_run(&t, 4000);
    ck_assert_uint_eq(a->status.report.lost, 1);
    const struct blob *read = store_node_read(a, segment(FIRST), 0, true);
    ck_assert_mem_eq(read->data, file(b, FIRST)->data, read->size);
}
END_TEST

START_TEST(a_segment_that_is_lost_before_its_fsync_does_not_make_the_disk_full)
{
    for (size_t i = 0; i < STORES; i++)
        bytes_clear(file(&t.nodes[i], OPEN));
    store_node_sync(a);
    stores_run(&t, 20000);
    ck_assert(!a->status.is_full);
    ck_assert(a->has_synced);
    ck_assert_uint_eq(a->status.report.lost, 1);
}
END_TEST

START_TEST(a_segment_that_no_node_has_reads_as_zeros)
{
    for (struct store_node *n = a; n <= c; n++)
        file(n, FIRST)->size = 0;
    ck_assert_ptr_null(store_node_read(a, segment(FIRST), 0, false));
    stores_run(&t, 4000);
    ck_assert_uint_eq(get_u64(store_node_read(a, segment(FIRST), 0, true)->data), 0);
    drop(FIRST);
    stores_run(&t, 1);
    ck_assert_uint_eq(a->status.report.lost, 0);
}
END_TEST

START_TEST(a_low_disk_counts_as_full_and_loses_no_file)
{
    const struct {
        uint64_t free_bytes;
        bool is_full;
    } steps[] = {{2100000, false}, {1900000, true}, {2100000, true}, {2300000, false}, {0, true}};
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        set_free_bytes(a, steps[i].free_bytes);
        stores_run(&t, 200);
        ck_assert_int_eq(a->status.is_full, steps[i].is_full);
        assert_complete(a);
    }
    drop(FIRST);
    drop(SECOND);
    drop(OPEN);
    stores_run(&t, 200);
    ck_assert(!a->status.is_full);
}
END_TEST

/* With _i == 1, the store learns of the segments from a listing. */
START_TEST(statistics_alone_do_not_make_a_low_disk_full)
{
    const struct record seal = {.type = RECORD_STATS_SEAL, .queue = 1, .stats_segment = 999};
    state_apply_record(t.state, &seal, stores_writer(&t).timestamp_ms);
    drop(FIRST);
    drop(SECOND);
    stores_run(&t, 200);
    if (_i == 1)
        restart(a);
    set_free_bytes(a, 1900000);
    stores_run(&t, 200);
    ck_assert(a->status.is_full);
    drop(OPEN);
    stores_run(&t, 200);
    ck_assert_uint_gt(a->status.report.file_bytes, 0);
    ck_assert(!a->status.is_full);
    drop(seal.stats_segment);
    append(OPEN, 1, 10);
    set_free_bytes(a, 1000000);
    stores_run(&t, 200);
    ck_assert(a->status.is_full);
}
END_TEST

/* With _i == 1, the segment is also corrupt on every node, so it can never be verified. */
START_TEST(an_append_to_a_full_disk_delays_the_sync_until_a_removal_frees_space)
{
    for (struct store_node *n = a; n <= c; n++) {
        set_free_bytes(n, 0);
        file(n, OPEN)->data[BODY_BYTES] ^= (uint8_t)_i;
    }
    append(OPEN, 2, BODY_BYTES);
    store_node_sync(a);
    stores_run(&t, 4000);
    ck_assert(!a->has_synced && a->status.is_full && a->status.is_failing);
    ck_assert_uint_eq(a->status.evicted_total + a->status.report.lost, 0);
    drop(FIRST);
    stores_run(&t, 2500);
    ck_assert(a->has_synced && !a->status.is_failing);
    memfiles_power_cut(&a->files, 1);
    ck_assert_uint_eq(file(a, OPEN)->size, segment(OPEN).size_bytes);
    if (_i == 0)
        assert_complete(a);
}
END_TEST

START_TEST(failed_appends_beyond_the_retry_memory_are_fetched_later)
{
    const uint32_t mib = 4;
    store_node_stop(c);
    /* The appends just fit, so no other fetch would be allowed. */
    a->files.total_bytes = 70u << 20;
    stores_run(&t, 200);
    a->files.fails_writes = true;
    for (uint64_t id = 100; id <= 100 + 64 / mib; id++)
        append(id, 1, mib << 20);
    store_node_sync(a);
    a->files.fails_writes = false;
    for (int i = 0; i < 50 && !a->has_synced; i++)
        stores_run(&t, 100);
    ck_assert(a->has_synced);
    ck_assert_uint_gt(a->status.fetched_bytes_total, 0);
    assert_complete(a);
}
END_TEST

START_TEST(a_full_node_deletes_a_file_only_if_a_peer_that_is_ahead_has_removed_it)
{
    struct segment_store *store = a->store;
    a->store = NULL; /* Node `a` misses the removal. */
    drop(FIRST);
    a->store = store;
    a->peer_ahead = 2;
    a->index = b->index = 10;
    stores_run(&t, 10);
    ck_assert_uint_gt(file(a, FIRST)->size, 0);
    b->index = 11;
    stores_run(&t, 10);
    assert_complete(a);
}
END_TEST

/* The peer is ahead of the view of node `a`, but it has not yet seen the newest segment. */
START_TEST(a_full_node_keeps_a_file_that_is_newer_than_its_view)
{
    a->peer_ahead = 2;
    b->index = 1;
    stores_run(&t, 10);
    append(40, 1, 10);
    const struct store_frame gone = {.type = STORE_FRAME_GONE, .segment = segment(40), .index = 1};
    store_node_receive(a, 2, store_frame_encode(&gone));
    assert_complete(a);
}
END_TEST

/* Makes node c a standby that installs a snapshot without any file, and that hears from its peers every
 * round_trip_ms. */
static void
install_on_standby(uint32_t round_trip_ms)
{
    memfiles_clear(&c->files);
    store_node_start(c);
    c->is_standby = true;
    store_node_install(c);
    stores_run(&t, 0);
    ck_assert(c->status.is_missing_needed);
    a->receive_period_ms = b->receive_period_ms = round_trip_ms;
}

/* One chunk in each round trip would take 8 seconds for the large file, and 16 for the small ones. */
START_TEST(a_distant_standby_fetches_many_chunks_in_each_round_trip)
{
    for (uint64_t id = 100; id < (_i == 0 ? 103 : 300); id++)
        append(id, _i == 0 ? 8 : 1, _i == 0 ? 1000000 : 4000);
    install_on_standby(80);
    stores_run(&t, 1200);
    assert_complete(c);
    ck_assert(!c->status.is_missing_needed && !c->status.is_verifying_needed);
    ck_assert_uint_eq(c->status.fetched_bytes_total, c->status.report.file_bytes);
    ck_assert_uint_lt(c->files.file_syncs, 30);
    memfiles_power_cut(&c->files, 1);
    assert_complete(c);
}
END_TEST

START_TEST(a_standby_completes_its_fetches_although_files_and_peers_change)
{
    for (uint64_t id = 100; id < 140; id++)
        append(id, 2, 20000);
    install_on_standby(80);
    stores_run(&t, 300);
    for (uint64_t id = 100; id < 140 && _i < 2; id += 2)
        _i == 0 ? drop(id) : append(id, 1, 100);
    for (uint64_t id = 100; id < 140 && _i == 2; id += 2)
        file(b, id)->data[100] ^= 1;
    b->drops_frames = _i == 3;
    stores_run(&t, 8000);
    assert_complete(c);
}
END_TEST

START_TEST(a_standby_reports_that_it_has_no_space_for_a_file)
{
    install_on_standby(0);
    ck_assert(!c->status.lacks_space_to_fetch);
    set_free_bytes(c, 1500000);
    stores_run(&t, 500);
    ck_assert(c->status.is_missing_needed && c->status.lacks_space_to_fetch);
}
END_TEST

Suite *
backlog_store_suite(void)
{
    Suite *suite = suite_create("backlog store");
    TCase *tc = tcase_create("backlog store");
    tcase_set_timeout(tc, 60);
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, appends_are_read_without_a_listing_or_verification);
    tcase_add_test(tc, the_files_of_dropped_segments_and_deleted_queues_are_removed);
    tcase_add_test(tc, a_log_replay_rewrites_neither_existing_nor_deleted_files);
    tcase_add_test(tc, a_corrupt_body_from_a_salvaged_log_does_not_overwrite_the_file);
    tcase_add_test(tc, a_start_reads_no_file_and_notices_a_short_one);
    tcase_add_loop_test(tc, a_start_notices_a_file_with_a_gap_and_reports_no_damage, 0, 2);
    tcase_add_test(tc, orphan_files_are_deleted_only_when_the_node_is_current);
    tcase_add_test(tc, a_node_that_has_not_caught_up_recovers_from_a_failed_fsync);
    tcase_add_loop_test(tc, synced_files_and_the_log_survive_a_power_failure, 0, 6);
    tcase_add_loop_test(tc, many_files_are_synced_with_one_call, 0, 2);
    tcase_add_test(tc, an_install_removes_and_fetches_what_the_node_has_missed);
    tcase_add_loop_test(tc, fetched_files_become_durable_without_a_sync_job, 0, 2);
    tcase_add_loop_test(tc, segments_are_fetched_in_the_order_in_which_they_are_needed, 0, 2);
    tcase_add_loop_test(tc, a_flipped_torn_or_missing_file_is_repaired, 0, 4);
    tcase_add_loop_test(tc, one_deleted_file_reveals_the_others, 0, 4);
    tcase_add_test(tc, a_dropped_segment_causes_no_size_check);
    tcase_add_test(tc, a_scrub_step_reads_only_one_chunk);
    tcase_add_test(tc, partial_copies_merge_into_an_intact_segment);
    tcase_add_test(tc, a_suspect_read_returns_corrupt_bytes_only_if_no_node_can_repair_them);
    tcase_add_test(tc, a_new_node_gets_a_message_whose_body_is_corrupt_everywhere);
    tcase_add_test(tc, a_segment_that_is_lost_before_its_fsync_does_not_make_the_disk_full);
    tcase_add_test(tc, a_segment_that_no_node_has_reads_as_zeros);
    tcase_add_test(tc, a_low_disk_counts_as_full_and_loses_no_file);
    tcase_add_loop_test(tc, statistics_alone_do_not_make_a_low_disk_full, 0, 2);
    tcase_add_loop_test(tc, an_append_to_a_full_disk_delays_the_sync_until_a_removal_frees_space, 0,
                        2);
    tcase_add_test(tc, failed_appends_beyond_the_retry_memory_are_fetched_later);
    tcase_add_test(tc, a_full_node_deletes_a_file_only_if_a_peer_that_is_ahead_has_removed_it);
    tcase_add_test(tc, a_full_node_keeps_a_file_that_is_newer_than_its_view);
    tcase_add_loop_test(tc, a_distant_standby_fetches_many_chunks_in_each_round_trip, 0, 2);
    tcase_add_loop_test(tc, a_standby_completes_its_fetches_although_files_and_peers_change, 0, 4);
    tcase_add_test(tc, a_standby_reports_that_it_has_no_space_for_a_file);
    suite_add_tcase(suite, tc);
    return suite;
}
