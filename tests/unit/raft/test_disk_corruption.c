/* Tests opening a real data directory that has incomplete last records (torn tails),
 * flipped bits or missing files. */
#include "tests/unit/raft/diskrig.h"
#include "tests/unit/raft/suites.h"

#include "base/mem.h"
#include "raft/disk/format.h"

#include <check.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static struct diskrig g;
static struct diskrig copy;

static void
setup(void)
{
    diskrig_init(&g);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
}

static void
teardown(void)
{
    diskrig_fini(&g);
}

/* Initializes the fixture `copy` with a copy of the data directory of the main fixture
 * `g`. */
static void
copy_begin(void)
{
    memset(&copy, 0, sizeof copy);
    diskrig_init(&copy);
    diskrig_copy(&copy, &g);
}

/* Appends a record that needs no sync and kills the node. Stores the name of the
 * current segment and returns the offset at which its records end. */
static size_t
kill_after_a_record(char name[64])
{
    diskrig_submit(&g, 100, false);
    diskrig_settle(&g);
    diskrig_close(&g, false); /* This stops the threads that change the directory. */
    ck_assert(diskrig_name(&g, "log", 1, name)); /* Segment 0 was created by init. */
    struct segment_header header;
    struct record_header h;
    size_t size;
    size_t end = SEGMENT_HEADER_BYTES;
    uint8_t *data = diskrig_read(&g, name, &size);
    ck_assert_int_eq(segment_header_get(data, &header), ST_OK);
    while (record_header_get(data + end, header.salt, &h) && h.type != RECORD_SYNC_MARKER)
        end += record_bytes(h.size);
    mem_free(data);
    return end;
}

START_TEST(a_tail_torn_at_any_byte_is_truncated)
{
    char name[64];
    size_t end = kill_after_a_record(name);
    size_t size;
    uint8_t *data = diskrig_read(&g, name, &size);
    size_t last_record = end - record_bytes(100);
    uint64_t last = g.applied;
    /* After a crash, the bytes after the last synced record can be arbitrary. */
    for (size_t cut = last_record; cut <= end; cut++) {
        copy_begin();
        diskrig_write(&copy, name, data, cut);
        ck_assert_int_eq(diskrig_open_disk(&copy), ST_OK);
        uint64_t count = disk_rlog(copy.disk)->found.count;
        ck_assert_uint_ge(count, last - 1);
        ck_assert_uint_eq(count, cut >= end - 4 ? last : last - 1);
        diskrig_fini(&copy);
    }
    mem_free(data);
}
END_TEST

START_TEST(a_hole_after_the_last_sync_is_tolerated_only_after_a_crash)
{
    char name[64];
    diskrig_submit(&g, 100, true);
    diskrig_settle(&g);
    uint64_t synced = diskrig_last(&g);
    for (int i = 0; i < 5; i++)
        diskrig_submit(&g, 100, false);
    for (int i = 0; i < 3; i++)
        diskrig_poll(&g, 1);
    size_t end = kill_after_a_record(name);
    size_t size;
    uint8_t *data = diskrig_read(&g, name, &size);
    /* Erase the second unsynced record and keep the later ones. */
    size_t hole = end - 5 * record_bytes(100);
    memset(data + hole, 0, record_bytes(100));
    /* After a machine crash, the erased record is tolerated, unless a background sync
     * has written a later sync marker, which proves that the record was synced. That
     * depends on timing, so the test accepts both results. */
    copy_begin();
    diskrig_write(&copy, name, data, size);
    snprintf(copy.boot_id, sizeof copy.boot_id, "boot-2");
    enum status st = diskrig_open_disk(&copy);
    if (st == ST_OK) {
        ck_assert(disk_is_crashed(copy.disk));
        ck_assert_uint_ge(disk_rlog(copy.disk)->found.count, synced);
    } else {
        ck_assert_int_eq(st, ST_CORRUPT);
    }
    diskrig_fini(&copy);
    /* Without a machine crash, a missing record in the middle of the log always counts
     * as corruption. */
    copy_begin();
    diskrig_write(&copy, name, data, size);
    ck_assert_int_eq(diskrig_open_disk(&copy), ST_CORRUPT);
    diskrig_fini(&copy);
    mem_free(data);
}
END_TEST

START_TEST(a_flipped_bit_in_a_synced_record_fails_the_open_and_changes_nothing)
{
    char name[64];
    for (int i = 0; i < 6; i++)
        diskrig_submit(&g, 40, true);
    diskrig_settle(&g);
    usleep(20000); /* Wait for the last sync marker. */
    diskrig_close(&g, false);
    for (unsigned n = 0; diskrig_name(&g, "log", n, name); n++) {
        size_t size;
        uint8_t *data = diskrig_read(&g, name, &size);
        size_t end = size;
        while (end > 0 && data[end - 1] == 0)
            end--;
        if (end > SEGMENT_HEADER_BYTES)
            end -= 48 < end - SEGMENT_HEADER_BYTES ? 48 : 0; /* Skip the sync marker. */
        for (size_t at = 0; at < end; at += 3) {
            copy_begin();
            data[at] ^= 0x10;
            diskrig_write(&copy, name, data, size);
            snprintf(copy.boot_id, sizeof copy.boot_id, at % 2 == 0 ? "boot-1" : "boot-2");
            enum status st = diskrig_open_disk(&copy);
            /* Flips in padding and in unused header bytes are harmless. */
            if (st == ST_OK)
                ck_assert_uint_eq(disk_rlog(copy.disk)->found.count, g.applied);
            else
                ck_assert_msg(st == ST_CORRUPT, "%d at %zu of %s: %s", (int)st, at, name,
                              copy.error.text);
            if (st != ST_OK) {
                size_t size_after;
                uint8_t *after = diskrig_read(&copy, name, &size_after);
                ck_assert_uint_eq(size_after, size);
                ck_assert_mem_eq(after, data, size);
                mem_free(after);
                ck_assert_ptr_nonnull(strstr(copy.error.text, name));
            }
            data[at] ^= 0x10;
            diskrig_fini(&copy);
        }
        mem_free(data);
    }
}
END_TEST

START_TEST(a_missing_segment_or_an_empty_log_is_refused)
{
    char name[64];
    for (int i = 0; i < 200; i++)
        diskrig_submit(&g, 2000, false);
    diskrig_settle(&g);
    diskrig_close(&g, true);
    unsigned count = diskrig_count(&g, "log");
    ck_assert_uint_ge(count, 6);
    for (unsigned n = 0; n + 2 < count; n++) {
        char full[200];
        copy_begin();
        ck_assert(diskrig_name(&copy, "log", n, name));
        snprintf(full, sizeof full, "%s/%s", copy.dir, name);
        ck_assert_int_eq(unlink(full), 0);
        ck_assert_int_eq(diskrig_open_disk(&copy), ST_CORRUPT);
        diskrig_fini(&copy);
    }
    copy_begin();
    diskrig_unlink_all(&copy, "log");
    ck_assert_int_eq(diskrig_open_disk(&copy), ST_CORRUPT);
    diskrig_fini(&copy);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
}
END_TEST

START_TEST(a_log_that_is_shorter_than_at_the_clean_stop_is_rejected)
{
    char name[64];
    diskrig_submit(&g, 100, false);
    diskrig_settle(&g);
    diskrig_close(&g, true);
    ck_assert(diskrig_name(&g, "log", 1, name)); /* Segment 0 was created by init. */
    size_t size;
    uint8_t *data = diskrig_read(&g, name, &size);
    memset(data + SEGMENT_HEADER_BYTES, 0, size - SEGMENT_HEADER_BYTES);
    diskrig_write(&g, name, data, size);
    mem_free(data);
    ck_assert_int_eq(diskrig_open_disk(&g), ST_CORRUPT);
    ck_assert_ptr_nonnull(strstr(g.error.text, "last clean stop"));
}
END_TEST

START_TEST(one_intact_copy_of_meta_is_necessary_and_sufficient)
{
    diskrig_close(&g, true);
    for (int which = 1; which <= 2; which++)
        for (size_t at = 0; at < META_BYTES; at++) {
            const char *name = which == 1 ? "meta-1" : "meta-2";
            size_t size;
            copy_begin();
            uint8_t *data = diskrig_read(&copy, name, &size);
            data[at] ^= 0x40;
            diskrig_write(&copy, name, data, size);
            mem_free(data);
            ck_assert_int_eq(diskrig_open_disk(&copy), ST_OK);
            ck_assert_uint_eq(disk_rlog(copy.disk)->found.term, 2);
            ck_assert_uint_eq(disk_rlog(copy.disk)->found.vote, 0);
            diskrig_close(&copy, true);
            data = diskrig_read(&copy, name, &size); /* The copy has been repaired. */
            struct disk_meta m;
            ck_assert_int_eq(disk_meta_get(data, &m), ST_OK);
            mem_free(data);
            diskrig_fini(&copy);
        }
    copy_begin();
    diskrig_write(&copy, "meta-1", "x", 1);
    diskrig_write(&copy, "meta-2", "y", 1);
    ck_assert_int_eq(diskrig_open_disk(&copy), ST_CORRUPT);
    diskrig_fini(&copy);
}
END_TEST

START_TEST(a_corrupt_snapshot_is_rejected)
{
    char name[64];
    size_t size;
    diskrig_submit(&g, 10, false);
    diskrig_settle(&g);
    diskrig_snapshot(&g, 600000);
    diskrig_close(&g, true);
    ck_assert(diskrig_name(&g, "snapshots", 0, name));
    uint8_t *data = diskrig_read(&g, name, &size);
    for (size_t at = 0; at < size; at += at < SNAPSHOT_FILE_HEADER_BYTES ? 37 : 30011) {
        copy_begin();
        data[at] ^= 1;
        diskrig_write(&copy, name, data, size);
        data[at] ^= 1;
        ck_assert_int_eq(diskrig_open(&copy), ST_CORRUPT);
        ck_assert(diskrig_exists(&copy, name));
        diskrig_fini(&copy);
    }
    copy_begin();
    diskrig_write(&copy, name, data, size - 1);
    ck_assert_int_eq(diskrig_open(&copy), ST_CORRUPT);
    diskrig_fini(&copy);
    mem_free(data);
}
END_TEST

START_TEST(a_trimmed_log_without_its_snapshot_is_rejected)
{
    char name[64];
    char full[200];
    for (int i = 0; i < 3000; i++)
        diskrig_submit(&g, 8000, false);
    diskrig_settle(&g);
    diskrig_snapshot(&g, 1000);
    for (int i = 0; i < 3000; i++)
        diskrig_submit(&g, 8000, false);
    diskrig_settle(&g);
    diskrig_snapshot(&g, 1000);
    diskrig_settle(&g);
    diskrig_await_deletions(&g);
    diskrig_close(&g, true);
    ck_assert(diskrig_name(&g, "snapshots", 0, name));
    snprintf(full, sizeof full, "%s/%s", g.dir, name);
    ck_assert_int_eq(unlink(full), 0);
    ck_assert_int_eq(diskrig_open_disk(&g), ST_CORRUPT);
}
END_TEST

START_TEST(a_log_left_by_an_interrupted_install_is_discarded)
{
    /* Add a snapshot that the log does not continue (rule R9 in
     * docs/internals/raft.md). */
    char name[64];
    char ahead[64];
    size_t size;
    diskrig_submit(&g, 10, false);
    diskrig_settle(&g);
    diskrig_snapshot(&g, 1000);
    uint64_t cluster;
    diskrig_close(&g, true);
    ck_assert(diskrig_name(&g, "snapshots", 0, name));
    uint8_t *data = diskrig_read(&g, name, &size);
    struct rlog_snapshot_meta meta;
    ck_assert_int_eq(snapshot_header_get(data, &meta, &cluster), ST_OK);
    uint64_t term = meta.term;
    for (int round = 0; round < 2; round++) {
        /* The snapshot is first beyond the end of the log, and then inside it with a
         * different term. */
        meta.index = round == 0 ? 1000 : 2;
        meta.term = round == 0 ? term : 1;
        snapshot_header_put(data, &meta, cluster);
        put_u64(data + SNAPSHOT_FILE_HEADER_BYTES + SNAPSHOT_CHUNK_HEADER, meta.index);
        snapshot_chunk_put(data + SNAPSHOT_FILE_HEADER_BYTES, 0,
                           data + SNAPSHOT_FILE_HEADER_BYTES + SNAPSHOT_CHUNK_HEADER,
                           (uint32_t)(size - SNAPSHOT_FILE_HEADER_BYTES - SNAPSHOT_CHUNK_HEADER));
        copy_begin();
        diskrig_unlink_all(&copy, "snapshots");
        snprintf(ahead, sizeof ahead, "snapshots/%016x-%016x.snap", (unsigned)meta.index,
                 (unsigned)meta.term);
        diskrig_write(&copy, ahead, data, size);
        ck_assert_int_eq(diskrig_open(&copy), ST_OK);
        ck_assert_uint_eq(copy.restored, meta.index);
        ck_assert_uint_eq(copy.applied, meta.index + 1);
        diskrig_close(&copy, false);
        ck_assert_int_eq(diskrig_open(&copy), ST_OK);
        ck_assert_uint_eq(copy.applied, meta.index + 2);
        diskrig_fini(&copy);
    }
    mem_free(data);
}
END_TEST

Suite *
suite_disk_corruption(void)
{
    Suite *s = suite_create("disk_corruption");
    TCase *t = tcase_create("directory");
    tcase_set_timeout(t, 300);
    tcase_add_checked_fixture(t, setup, teardown);
    tcase_add_test(t, a_tail_torn_at_any_byte_is_truncated);
    tcase_add_test(t, a_hole_after_the_last_sync_is_tolerated_only_after_a_crash);
    tcase_add_test(t, a_flipped_bit_in_a_synced_record_fails_the_open_and_changes_nothing);
    tcase_add_test(t, a_missing_segment_or_an_empty_log_is_refused);
    tcase_add_test(t, a_log_that_is_shorter_than_at_the_clean_stop_is_rejected);
    tcase_add_test(t, one_intact_copy_of_meta_is_necessary_and_sufficient);
    tcase_add_test(t, a_corrupt_snapshot_is_rejected);
    tcase_add_test(t, a_trimmed_log_without_its_snapshot_is_rejected);
    tcase_add_test(t, a_log_left_by_an_interrupted_install_is_discarded);
    suite_add_tcase(s, t);
    return s;
}
