/* The keeper. Each test begins with three full segments and an open one in topic 1, of
 * more than one piece each, and a small one in topic 2. */
#include "archive/frame.h"
#include "tests/unit/archive/stores.h"
#include "tests/unit/archive/suites.h"

#include <string.h>

#define BODY_BYTES 100000
#define OPEN       3
#define DAY_MS     86400000

static struct stores t;
static struct kept *const a = &t.nodes[0];
static struct kept *const b = &t.nodes[1];
static struct kept *const c = &t.nodes[2];

#define assert_complete(n)                                                             \
    ck_assert_pstr_eq(memfiles_difference(&(n)->files, t.state), NULL)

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
    publish(10);
    stores_publish(&t, 2, 10);
    stores_run(&t, 1000); /* and the first scrub is over */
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
file(struct kept *n, uint32_t i)
{
    return memfiles_bytes(&n->files, segment(i).name);
}

static void
start_blank(struct kept *n)
{
    memfiles_clear(&n->files);
    kept_start(n);
}

START_TEST(P1_every_node_has_what_the_manifest_says)
{
    assert_complete(a);
    assert_complete(c);
    ck_assert(slice_equal(blob_slice(kept_read(a, segment(1), 0, false)),
                          slice_of(file(b, 1)->data, file(b, 1)->size)));
}
END_TEST

START_TEST(many_entries_are_one_write_for_each_segment)
{
    for (uint32_t i = 0; i < 100; i++)
        stores_publish(&t, 1 + i % 2, 10);
    start_blank(a);
    kept_replay(a, 0);
    assert_complete(a);
    ck_assert_uint_eq(a->files.writes, 5);
}
END_TEST

START_TEST(a_restart_writes_nothing_twice)
{
    uint32_t before = segment(OPEN).size_bytes;
    kept_stop(a);
    publish(1);
    kept_start(a);
    kept_replay(a, 0);
    stores_run(&t, 1000);
    assert_complete(a);
    ck_assert_uint_eq(a->files.written_bytes, segment(OPEN).size_bytes - before);
}
END_TEST

START_TEST(a_body_that_is_damaged_in_a_salvaged_log_stays_good_in_the_archive)
{
    struct blob *entry = t.log[t.log_count - 4];
    entry->data[entry->size - 1] ^= 1;
    state_free(t.state);
    t.state = state_new();
    for (size_t i = 0; i < t.log_count; i++)
        state_apply(t.state, i + 1, blob_slice(t.log[i]));
    assert_complete(b);
    kept_start(a);
    kept_replay(a, 0);
    stores_run(&t, 1);
    ck_assert_uint_eq(a->files.written_bytes, 0);
    ck_assert_ptr_nonnull(kept_read(a, segment(2), 0, false));
}
END_TEST

START_TEST(a_power_cut_takes_nothing_that_was_synced_and_the_log_has_the_rest)
{
    size_t snapshot = t.log_count;
    kept_stop(b);
    kept_stop(c);
    kept_start(a); /* what it syncs is of the process before */
    kept_replay(a, 0);
    kept_sync(a);
    stores_run(&t, 1);
    ck_assert(a->has_synced);
    publish(7);
    memfiles_power_cut(&a->files, (uint64_t)_i);
    kept_start(a);
    kept_replay(a, snapshot);
    assert_complete(a);
}
END_TEST

START_TEST(a_sync_waits_for_what_could_not_be_stored)
{
    *(_i == 0 ? &a->files.fails_writes : &a->files.fails_syncs) = true;
    publish(1);
    kept_sync(a);
    stores_run(&t, 3000);
    ck_assert(!a->has_synced);
    a->files.fails_writes = a->files.fails_syncs = false;
    stores_run(&t, 3000);
    ck_assert(a->has_synced);
    memfiles_power_cut(&a->files, 1);
    assert_complete(a);
}
END_TEST

START_TEST(files_of_dropped_segments_and_deleted_topics_go)
{
    kept_stop(b);
    stores_commit(&t,
                  &(struct record){.type = RECORD_TOPIC_TRIM, .queue = 1, .count = 2});
    stores_commit(&t, &(struct record){.type = RECORD_QUEUE_DELETE, .queue = 2});
    kept_start(b);
    stores_run(&t, 1);
    assert_complete(a);
    assert_complete(b);
}
END_TEST

START_TEST(what_lost_entries_have_left_goes_when_the_log_is_replayed)
{
    const struct segment_name stray = {9, 0};
    bytes_put_text(file(a, OPEN), "more");
    bytes_put_text(memfiles_bytes(&a->files, stray), "stray");
    kept_start(a);
    a->is_replaying = true;
    stores_run(&t, 100);
    ck_assert_uint_eq(memfiles_bytes(&a->files, stray)->size, 5);
    ck_assert_uint_eq(file(a, OPEN)->size, segment(OPEN).size_bytes + 4);
    a->is_replaying = false;
    stores_run(&t, 1);
    assert_complete(a);
}
END_TEST

START_TEST(P8_a_start_reads_only_the_open_segments)
{
    file(a, 1)->size--;
    kept_start(a);
    a->is_replaying = true;
    kept_list(a, true);
    stores_run(&t, 100);
    ck_assert_uint_eq(a->files.read_bytes,
                      segment(OPEN).size_bytes + stores_segment(&t, 2, 0).size_bytes);
    ck_assert_uint_eq(a->status.report.missing, 1);
}
END_TEST

START_TEST(damage_is_found_and_repaired)
{
    enum { BY_THE_SCRUB, BY_THE_BROKER, BY_THE_FIRST_READ };
    file(a, 1)->data[7] ^= 1;
    if (_i == BY_THE_FIRST_READ) {
        kept_start(a);
        kept_list(a, true);
    }
    if (_i == BY_THE_SCRUB)
        t.now_ms += DAY_MS;
    else
        ck_assert_ptr_null(kept_read(a, segment(1), 0, _i == BY_THE_BROKER));
    stores_run(&t, 1000);
    assert_complete(a);
    ck_assert_uint_eq(a->status.damaged_total, 1);
    ck_assert_ptr_nonnull(kept_read(a, segment(1), 0, true));
}
END_TEST

START_TEST(a_damaged_copy_is_not_given_and_is_repaired_too)
{
    file(c, 0)->data[ARCHIVE_CHUNK_BYTES + 1] ^= 1;
    start_blank(a);
    stores_run(&t, 1000);
    assert_complete(a);
    assert_complete(c);
    ck_assert_uint_eq(a->status.fetched_bytes_total, a->status.report.file_bytes);
}
END_TEST

START_TEST(a_new_node_gets_the_open_segment_while_it_grows)
{
    uint32_t gap = segment(OPEN).size_bytes;
    start_blank(a);
    stores_publish(&t, 1, 10);
    ck_assert_ptr_null(kept_read(a, segment(OPEN), 0, false));
    ck_assert_ptr_nonnull(kept_read(a, segment(OPEN), gap, false));
    for (int i = 0; i < 100; i++) {
        stores_run(&t, 1);
        stores_publish(&t, 1, 10);
    }
    assert_complete(a);
}
END_TEST

START_TEST(an_open_file_that_somebody_has_removed_comes_back)
{
    file(a, OPEN)->size = 0;
    publish(1);
    stores_run(&t, 100);
    assert_complete(a);
}
END_TEST

START_TEST(what_the_broker_asks_for_is_fetched_first)
{
    start_blank(a);
    kept_list(a, false);
    while (kept_read(a, segment(1), 0, false) == NULL)
        stores_run(&t, 1);
    ck_assert_uint_eq(a->status.report.file_bytes, segment(1).size_bytes);
}
END_TEST

START_TEST(a_peer_that_is_silent_or_lies_is_passed_over)
{
    const struct listed_segment first = stores_segment(&t, 2, 0);
    const struct archive_frame lie = {.type = ARCHIVE_FRAME_CHUNK,
                                      .segment = first,
                                      .chunk =
                                          slice_of(file(b, 0)->data, first.size_bytes)};
    c->is_deaf = true;
    start_blank(a);
    stores_run(&t, 1);
    kept_receive(a, 3, archive_frame_encode(&lie));
    ck_assert_uint_eq(a->files.written_bytes, first.size_bytes);
    ck_assert_ptr_null(kept_read(a, first, 0, false));
    stores_run(&t, 15000);
    assert_complete(a);
}
END_TEST

START_TEST(a_segment_is_lost_when_all_members_lack_it_until_it_is_put_back)
{
    for (struct kept *n = a; n <= c; n++)
        file(n, 1)->data[7] ^= 1;
    kept_stop(c);
    ck_assert_ptr_null(kept_read(a, segment(1), 0, true));
    stores_run(&t, 5000);
    ck_assert_uint_eq(a->status.report.missing, 1);
    kept_start(c);
    stores_run(&t, 5000);
    ck_assert_uint_eq(a->status.report.lost, 1);
    ck_assert_uint_eq(a->status.lost[0].position, segment(1).name.position);
    ck_assert_ptr_nonnull(
        kept_read(a, segment(1), 100, false)); /* for what is good in it */
    file(b, 1)->data[7] ^= 1;
    stores_run(&t, 21000);
    ck_assert_uint_eq(a->status.report.lost + b->status.report.lost, 0);
    assert_complete(a);
    assert_complete(c);
}
END_TEST

/* Each has one of the three messages. */
START_TEST(copies_with_different_gaps_make_a_whole_one)
{
    memset(file(a, 1)->data, 0, 3 * BODY_BYTES / 2);
    file(b, 1)->data[7] ^= 1;
    file(b, 1)->data[5 * BODY_BYTES / 2] ^= 1;
    file(c, 1)->size = 3 * BODY_BYTES / 2;
    t.now_ms += DAY_MS;
    stores_run(&t, 3000);
    for (struct kept *n = a; n <= c; n++)
        assert_complete(n);
}
END_TEST

START_TEST(two_copies_are_merged_while_the_third_node_is_away)
{
    kept_stop(c);
    file(a, 1)->data[7] ^= 1;
    file(b, 1)->data[3 * BODY_BYTES / 2] ^= 1;
    t.now_ms += DAY_MS;
    stores_run(&t, 3000);
    assert_complete(a);
    assert_complete(b);
}
END_TEST

/* As when a slow peer answers the question for any copy while a whole one is asked for. */
START_TEST(a_damaged_copy_that_comes_unasked_overwrites_nothing)
{
    kept_stop(c);
    file(a, 1)->data[7] ^= 1;
    file(b, 1)->data[3 * BODY_BYTES / 2] ^= 1;
    b->is_deaf = true;
    ck_assert_ptr_null(kept_read(a, segment(1), 0, true));
    stores_run(&t, 10);
    struct archive_frame late = {.type = ARCHIVE_FRAME_CHUNK, .segment = segment(1)};
    for (; late.offset < late.segment.size_bytes; late.offset += ARCHIVE_CHUNK_BYTES) {
        uint32_t left = late.segment.size_bytes - late.offset;
        late.chunk = slice_of(file(b, 1)->data + late.offset,
                              left < ARCHIVE_CHUNK_BYTES ? left : ARCHIVE_CHUNK_BYTES);
        kept_receive(a, 2, archive_frame_encode(&late));
    }
    b->is_deaf = false;
    t.now_ms += DAY_MS;
    stores_run(&t, 15000);
    assert_complete(a);
    assert_complete(b);
}
END_TEST

START_TEST(a_new_node_gets_what_is_left_of_a_lost_segment_once)
{
    const size_t last = segment(1).size_bytes - BODY_BYTES;
    file(b, 1)->data[7] ^= 1;
    file(c, 1)->data[7] ^= 1;
    start_blank(a);
    stores_run(&t, 5000);
    ck_assert_uint_eq(a->status.report.lost, 1);
    ck_assert_uint_eq(file(a, 1)->size, segment(1).size_bytes);
    ck_assert(memcmp(file(a, 1)->data + last, file(b, 1)->data + last, BODY_BYTES) ==
              0);
    uint64_t writes = a->files.writes;
    stores_run(&t, 30000);
    ck_assert_uint_eq(a->files.writes, writes);
}
END_TEST

START_TEST(a_disk_that_fills_loses_its_oldest_files_until_it_has_room)
{
    a->files.total_bytes = 12000000; /* a margin of four million, and three at least */
    a->files.other_bytes = 7500000;
    stores_run(&t, 3000);
    ck_assert_uint_eq(a->status.report.capacity_bytes, 500000);
    assert_complete(a);
    a->files.other_bytes = 8400000;
    stores_run(&t, 3000);
    ck_assert_uint_eq(file(a, 0)->size + file(a, 1)->size, 0);
    ck_assert_uint_eq(a->status.evicted_total, 2);
    a->files.other_bytes = 8000000; /* it would fit, but only just */
    stores_run(&t, 3000);
    ck_assert_uint_eq(a->status.fetched_bytes_total, 0);
    a->files.other_bytes = 0;
    stores_run(&t, 3000);
    assert_complete(a);
}
END_TEST

START_TEST(a_write_without_room_takes_that_of_the_oldest_file)
{
    a->files.total_bytes = a->status.report.file_bytes;
    publish(1);
    ck_assert_uint_eq(file(a, 0)->size, 0);
    ck_assert_uint_eq(file(a, OPEN)->size, segment(OPEN).size_bytes);
}
END_TEST

START_TEST(a_full_disk_holds_back_no_snapshot)
{
    a->files.total_bytes = a->files.other_bytes = 12000000;
    publish(1);
    kept_sync(a);
    stores_run(&t, 1);
    ck_assert(a->has_synced);
}
END_TEST

START_TEST(a_write_that_failed_on_every_node_is_not_lost_and_is_tried_again)
{
    a->files.fails_writes = b->files.fails_writes = c->files.fails_writes = true;
    publish(4);
    kept_sync(a);
    stores_run(&t, 5000);
    ck_assert_uint_eq(a->status.report.lost, 0);
    a->files.fails_writes = false;
    stores_run(&t, 3000);
    ck_assert(a->has_synced);
    memfiles_power_cut(&a->files, 1);
    assert_complete(a);
}
END_TEST

START_TEST(a_leader_without_room_for_archives_keeps_the_segment_that_it_replays)
{
    a->files.total_bytes = 12000000;
    a->files.other_bytes = 9500000;
    stores_run(&t, 1000);
    for (uint32_t i = OPEN; i-- > 0;) {
        ck_assert_ptr_null(kept_read(a, segment(i), 0, false));
        stores_run(&t, 200);
        ck_assert_ptr_nonnull(kept_read(a, segment(i), 0, false));
        ck_assert_uint_eq(a->status.report.file_bytes, segment(i).size_bytes);
        stores_run(&t, 1);
    }
    stores_run(&t, 11000);
    ck_assert_uint_eq(a->status.report.file_bytes, 0);
}
END_TEST

START_TEST(a_silent_peer_is_not_waited_for_at_every_segment)
{
    c->is_deaf = true;
    start_blank(a);
    stores_run(&t, 4000);
    assert_complete(a);
}
END_TEST

Suite *
store_suite(void)
{
    Suite *suite = suite_create("keeper");
    TCase *tc = tcase_create("keeper");
    tcase_set_timeout(tc, 60);
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, P1_every_node_has_what_the_manifest_says);
    tcase_add_test(tc, many_entries_are_one_write_for_each_segment);
    tcase_add_test(tc, a_restart_writes_nothing_twice);
    tcase_add_loop_test(
        tc, a_power_cut_takes_nothing_that_was_synced_and_the_log_has_the_rest, 0, 10);
    tcase_add_loop_test(tc, a_sync_waits_for_what_could_not_be_stored, 0, 2);
    tcase_add_test(tc, files_of_dropped_segments_and_deleted_topics_go);
    tcase_add_test(tc, what_lost_entries_have_left_goes_when_the_log_is_replayed);
    tcase_add_test(tc, P8_a_start_reads_only_the_open_segments);
    tcase_add_loop_test(tc, damage_is_found_and_repaired, 0, 3);
    tcase_add_test(tc, a_damaged_copy_is_not_given_and_is_repaired_too);
    tcase_add_test(tc, a_new_node_gets_the_open_segment_while_it_grows);
    tcase_add_test(tc, an_open_file_that_somebody_has_removed_comes_back);
    tcase_add_test(tc, what_the_broker_asks_for_is_fetched_first);
    tcase_add_test(tc, copies_with_different_gaps_make_a_whole_one);
    tcase_add_test(tc, two_copies_are_merged_while_the_third_node_is_away);
    tcase_add_test(tc, a_damaged_copy_that_comes_unasked_overwrites_nothing);
    tcase_add_test(tc, a_new_node_gets_what_is_left_of_a_lost_segment_once);
    tcase_add_test(tc, a_peer_that_is_silent_or_lies_is_passed_over);
    tcase_add_test(tc, a_segment_is_lost_when_all_members_lack_it_until_it_is_put_back);
    tcase_add_test(tc, a_disk_that_fills_loses_its_oldest_files_until_it_has_room);
    tcase_add_test(tc, a_write_without_room_takes_that_of_the_oldest_file);
    tcase_add_test(tc, a_full_disk_holds_back_no_snapshot);
    tcase_add_test(tc,
                   a_body_that_is_damaged_in_a_salvaged_log_stays_good_in_the_archive);
    tcase_add_test(tc,
                   a_write_that_failed_on_every_node_is_not_lost_and_is_tried_again);
    tcase_add_test(
        tc, a_leader_without_room_for_archives_keeps_the_segment_that_it_replays);
    tcase_add_test(tc, a_silent_peer_is_not_waited_for_at_every_segment);
    suite_add_tcase(suite, tc);
    return suite;
}
