/* Tests restoring a data directory from a snapshot, and reading a snapshot while its
 * node keeps running. */
#include "raft/offline/restore.h"

#include "tests/unit/raft/diskrig.h"
#include "tests/unit/raft/suites.h"

#include "base/limits.h"
#include "raft/disk/snapshot_read.h"
#include "raft/offline/init.h"
#include "raft/wire.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define SNAPSHOT_BYTES 600000
#define INDEX          1000
#define TERM           7

static struct diskrig g;
static uint32_t member_count;
static uint8_t snapshot[SNAPSHOT_BYTES];
static const uint8_t BACKUP_ID[] = "made of this one";

static void
setup(void)
{
    diskrig_init(&g);
    dir_remove(g.dir);
    member_count = 1;
    for (size_t i = 0; i < SNAPSHOT_BYTES; i++)
        snapshot[i] = (uint8_t)(i * 31 / 7);
    put_u64(snapshot, INDEX);
    put_u64(snapshot + 8, 4711);
}

static void
teardown(void)
{
    diskrig_fini(&g);
}

static struct disk_restore_options
options(uint64_t index)
{
    struct disk_restore_options o = {
        .dir = g.dir, .node_id = 1, .index = index, .term = TERM, .applied_hash = 99};
    memcpy(o.cluster_id, "0123456789abcdef", sizeof o.cluster_id);
    o.members.count = member_count;
    for (uint32_t i = 0; i < member_count; i++) {
        o.members.members[i].id = i + 1;
        o.members.members[i].is_voter = true;
        (void)snprintf(o.members.members[i].address, 128, "node%u:7000", i + 1);
    }
    return o;
}

/* Starts a restore and writes all chunks, but does not finish it. */
static struct disk_restore *
begin(uint64_t index)
{
    struct disk_restore_options o = options(index);
    struct disk_restore *s = NULL;
    ck_assert_int_eq(disk_restore_begin(&o, &s, &g.error), ST_OK);
    for (size_t at = 0; at < SNAPSHOT_BYTES; at += LIMIT_SNAPSHOT_CHUNK) {
        size_t left = SNAPSHOT_BYTES - at;
        size_t size = left < LIMIT_SNAPSHOT_CHUNK ? left : LIMIT_SNAPSHOT_CHUNK;
        ck_assert_int_eq(disk_restore_write(s, slice_of(snapshot + at, size), &g.error), ST_OK);
    }
    return s;
}

static void
restore(uint64_t index)
{
    ck_assert_int_eq(disk_restore_finish(begin(index), BACKUP_ID, &g.error), ST_OK);
}

START_TEST(a_node_starts_from_the_restored_snapshot)
{
    struct rlog_status status;
    restore(INDEX);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    ck_assert_uint_eq(g.restored, INDEX);
    rlog_get_status(g.r, &status);
    ck_assert_uint_gt(status.term, TERM);
    uint64_t index = diskrig_submit(&g, 100, true);
    ck_assert_uint_gt(index, INDEX);
    diskrig_settle(&g);
    ck_assert_uint_eq(g.applied, index);
    diskrig_close(&g, true);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    ck_assert_uint_ge(g.applied, index);
}
END_TEST

/* Asks for a vote for node 2, which has only the backup, and returns true if a restart finds it. */
static bool
votes_for_restored_peer(void)
{
    struct bytes body = {0};
    struct raft_request_vote m = {.version = 2,
                                  .term = TERM + 1,
                                  .candidate_id = 2,
                                  .last_log_index = INDEX,
                                  .last_log_term = TERM};
    rlog_wire_put_vote(&body, &m);
    struct blob *frame = blob_copy(slice_of(body.data, body.size));
    rlog_peer_up(g.r, 2, g.now_ms);
    ck_assert_int_eq(rlog_receive(g.r, 2, RLOG_FRAME_VOTE, frame, g.now_ms), ST_OK);
    blob_put(frame);
    bytes_fini(&body);
    diskrig_close(&g, true);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    return disk_rlog(g.disk)->found.vote == 2;
}

START_TEST(a_restored_node_is_new_until_its_first_election)
{
    member_count = 3;
    restore(INDEX);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    /* If a node that waits alone raised its term, the second node would never vote. */
    for (int i = 0; i < 100; i++)
        rlog_tick(g.r, g.now_ms += 100);
    ck_assert(rlog_is_new(g.r, INDEX));
    ck_assert(!rlog_is_new(g.r, INDEX - 1));
    ck_assert(votes_for_restored_peer());
}
END_TEST

START_TEST(a_restored_node_that_is_marked_as_empty_does_not_vote)
{
    member_count = 3;
    restore(INDEX);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    ck_assert(!rlog_set_history_id(g.r, (struct history_id){.founding = 7}, true));
    diskrig_close(&g, true);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    ck_assert(!votes_for_restored_peer());
    ck_assert(!votes_for_restored_peer()); /* The mark has survived the restart. */
}
END_TEST

START_TEST(a_restore_requires_an_empty_directory)
{
    struct disk_restore_options o = options(INDEX);
    struct disk_restore *s = NULL;
    ck_assert_int_eq(disk_check_unused(g.dir, &g.error), ST_OK);
    disk_restore_abandon(begin(INDEX));
    ck_assert_int_eq(disk_check_unused(g.dir, &g.error), ST_OK);
    restore(INDEX);
    ck_assert_int_eq(disk_restore_begin(&o, &s, &g.error), ST_EXISTS);
    ck_assert_ptr_null(s);
    ck_assert_ptr_nonnull(strstr(g.error.text, "not empty"));
    ck_assert_ptr_nonnull(strstr(g.error.text, "it already contains a node's data"));
    ck_assert_int_eq(disk_check_unused(g.dir, &g.error), ST_EXISTS);
}
END_TEST

START_TEST(a_write_error_names_the_file)
{
    struct disk_restore *s = begin(INDEX);
    char path[256];
    /* Create a directory with the name of the file "origin", so that the file cannot be
     * written. */
    (void)snprintf(path, sizeof path, "%s/origin", g.dir);
    ck_assert_int_eq(mkdir(path, 0700), 0);
    ck_assert_int_ne(disk_restore_finish(s, BACKUP_ID, &g.error), ST_OK);
    ck_assert_ptr_nonnull(strstr(g.error.text, "/origin: "));
}
END_TEST

START_TEST(a_non_member_is_rejected)
{
    struct disk_restore_options o = options(INDEX);
    struct disk_restore *s = NULL;
    o.node_id = 2;
    ck_assert_int_eq(disk_restore_begin(&o, &s, &g.error), ST_INVALID);
    ck_assert(!diskrig_exists(&g, ""));
}
END_TEST

START_TEST(an_interrupted_restore_cannot_be_opened_but_can_be_repeated)
{
    disk_restore_abandon(begin(INDEX + 500));
    ck_assert_int_eq(diskrig_open_disk(&g), ST_NOTFOUND);
    restore(INDEX);
    ck_assert_uint_eq(diskrig_count(&g, "snapshots"), 1);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    ck_assert_uint_eq(g.restored, INDEX);
}
END_TEST

START_TEST(init_removes_the_remains_of_an_interrupted_restore)
{
    struct disk_restore_options o = options(INDEX);
    char name[64];
    restore(INDEX + 500);
    ck_assert(diskrig_name(&g, "snapshots", 0, name));
    /* As if the process had exited at the last step. */
    diskrig_write(&g, "initialising", "", 0);
    ck_assert_int_eq(disk_init(g.dir, 1, o.cluster_id, &o.members, &g.error), ST_OK);
    ck_assert_uint_eq(diskrig_count(&g, "snapshots"), 0);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    ck_assert_uint_eq(g.restored, 0);
}
END_TEST

START_TEST(an_interrupted_restore_does_not_become_a_blank_node)
{
    struct disk_restore_options o = options(INDEX);
    struct disk_restore *interrupted;
    ck_assert_int_eq(disk_restore_begin(&o, &interrupted, &g.error), ST_OK);
    disk_restore_abandon(interrupted);
    ck_assert_int_eq(disk_init_blank(g.dir, 1, o.cluster_id, &g.error), ST_EXISTS);
    ck_assert_ptr_nonnull(strstr(g.error.text, "repeat the restore"));
    restore(INDEX);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
}
END_TEST

START_TEST(the_backup_id_is_stored_with_a_checksum)
{
    uint8_t backup_id[DISK_BACKUP_ID_BYTES];
    uint64_t index = 0;
    size_t size = 0;
    ck_assert_int_eq(disk_read_backup_id(g.dir, backup_id, &(uint64_t){0}), ST_NOTFOUND);
    restore(INDEX);
    ck_assert_int_eq(disk_read_backup_id(g.dir, backup_id, &index), ST_OK);
    ck_assert_uint_eq(index, INDEX);
    ck_assert_mem_eq(backup_id, BACKUP_ID, sizeof backup_id);
    uint8_t *bytes = diskrig_read(&g, "origin", &size);
    bytes[20] ^= 1;
    diskrig_write(&g, "origin", bytes, size);
    ck_assert_int_eq(disk_read_backup_id(g.dir, backup_id, &(uint64_t){0}), ST_CORRUPT);
    free(bytes);
}
END_TEST

static enum status
read_snapshot_reader(struct disk_snapshot_reader *p, size_t *ret_size)
{
    struct slice chunk;
    enum status st = ST_OK;
    *ret_size = 0;
    for (;;) {
        st = disk_snapshot_reader_next(p, &chunk);
        if (st != ST_OK || chunk.size == 0)
            return st;
        ck_assert_mem_eq(chunk.data, snapshot + *ret_size, chunk.size);
        *ret_size += chunk.size;
    }
}

START_TEST(an_open_snapshot_stays_readable_after_its_deletion)
{
    struct disk_snapshot_reader *p = NULL;
    size_t size = 0;
    restore(INDEX);
    ck_assert_int_eq(disk_snapshot_reader_open(g.dir, INDEX + 1, &p), ST_NOTFOUND);
    ck_assert_int_eq(disk_snapshot_reader_open(g.dir, INDEX, &p), ST_OK);
    ck_assert_uint_eq(disk_snapshot_reader_meta(p)->term, TERM);
    ck_assert_uint_eq(disk_snapshot_reader_meta(p)->size_bytes, SNAPSHOT_BYTES);
    diskrig_unlink_all(&g, "snapshots");
    ck_assert_int_eq(read_snapshot_reader(p, &size), ST_OK);
    ck_assert_uint_eq(size, SNAPSHOT_BYTES);
    disk_snapshot_reader_close(p);
}
END_TEST

START_TEST(the_reader_rejects_a_corrupt_chunk)
{
    struct disk_snapshot_reader *p = NULL;
    char name[64];
    size_t file_size = 0;
    size_t size = 0;
    restore(INDEX);
    ck_assert(diskrig_name(&g, "snapshots", 0, name));
    uint8_t *bytes = diskrig_read(&g, name, &file_size);
    /* The flip is in the second chunk. */
    bytes[4096 + LIMIT_SNAPSHOT_CHUNK + 100] ^= 1;
    diskrig_write(&g, name, bytes, file_size);
    ck_assert_int_eq(disk_snapshot_reader_open(g.dir, INDEX, &p), ST_OK);
    ck_assert_int_eq(read_snapshot_reader(p, &size), ST_CORRUPT);
    ck_assert_uint_eq(size, LIMIT_SNAPSHOT_CHUNK);
    disk_snapshot_reader_close(p);
    free(bytes);
}
END_TEST

START_TEST(a_restore_that_cannot_store_its_snapshot_fails_and_can_be_repeated)
{
    struct disk_restore *s = begin(INDEX);
    diskrig_unlink_all(&g, "snapshots");
    ck_assert_int_eq(disk_restore_finish(s, BACKUP_ID, &g.error), ST_IO);
    ck_assert_ptr_nonnull(strstr(g.error.text, "/snapshots/"));
    restore(INDEX);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    ck_assert_uint_eq(g.restored, INDEX);
}
END_TEST

Suite *
suite_disk_restore(void)
{
    Suite *s = suite_create("disk_restore");
    TCase *tc = tcase_create("disk_restore");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, a_node_starts_from_the_restored_snapshot);
    tcase_add_test(tc, a_restored_node_is_new_until_its_first_election);
    tcase_add_test(tc, a_restored_node_that_is_marked_as_empty_does_not_vote);
    tcase_add_test(tc, a_restore_requires_an_empty_directory);
    tcase_add_test(tc, a_write_error_names_the_file);
    tcase_add_test(tc, a_non_member_is_rejected);
    tcase_add_test(tc, an_interrupted_restore_cannot_be_opened_but_can_be_repeated);
    tcase_add_test(tc, init_removes_the_remains_of_an_interrupted_restore);
    tcase_add_test(tc, an_interrupted_restore_does_not_become_a_blank_node);
    tcase_add_test(tc, the_backup_id_is_stored_with_a_checksum);
    tcase_add_test(tc, an_open_snapshot_stays_readable_after_its_deletion);
    tcase_add_test(tc, the_reader_rejects_a_corrupt_chunk);
    tcase_add_test(tc, a_restore_that_cannot_store_its_snapshot_fails_and_can_be_repeated);
    suite_add_tcase(s, tc);
    return s;
}
