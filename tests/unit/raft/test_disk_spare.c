/* Tests the reuse of trimmed segments. A reused file still contains its earlier records,
 * and the tests give old and new records the same size, so that an old record starts
 * exactly where the new ones end. */
#include "tests/unit/raft/diskrig.h"
#include "tests/unit/raft/suites.h"

#include "base/mem.h"
#include "raft/disk/format.h"

#include <check.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define ENTRY_BYTES  8000 /* Eight such entries fill a segment of the rig. */
/* After setup(), the log ends in the first of these segments, which has one record. Both
 * are reused files. */
#define LAST_SEGMENT "log/0000000000000009.seg"
#define NEXT_SEGMENT "log/000000000000000a.seg"

static struct diskrig g;
static struct diskrig copy;
static _Atomic bool is_space_low;

/* Drops the writes in which an idle writer marks the log as fsynced. Whether such a write
 * precedes a kill would otherwise depend on timing. */
static ssize_t
never_idle_pwritev(int fd, const struct iovec *iov, int count, off_t offset)
{
    if (count == 1 && iov->iov_len == DISK_RECORD_HEADER_BYTES &&
        offset > SEGMENT_HEADER_BYTES)
        return DISK_RECORD_HEADER_BYTES;
    return pwritev(fd, iov, count, offset);
}

static int
fake_fstatvfs(int fd, struct statvfs *ret_stat)
{
    (void)fd;
    fsblkcnt_t available = is_space_low ? 32 : 1000;
    *ret_stat = (struct statvfs){.f_frsize = g.segment_bytes,
                                 .f_blocks = 100000,
                                 .f_bfree = available,
                                 .f_bavail = available};
    return 0;
}

static const struct disk_sys sys = {.pwritev = never_idle_pwritev,
                                    .fstatvfs = fake_fstatvfs};

static void
submit(int count)
{
    for (int i = 0; i < count; i++)
        diskrig_submit(&g, ENTRY_BYTES, true);
    diskrig_settle(&g);
}

/* Fills five segments and trims four of them. The trim bypasses the replicated log, which
 * would retain 16 MiB. */
static void
fill_and_trim(void)
{
    submit(40);
    diskrig_snapshot(&g, 100);
    disk_rlog(g.disk)->ops->trim(g.disk, diskrig_last(&g));
    diskrig_await(&g, !diskrig_exists(&g, "log/0000000000000005.seg"));
}

static void
open_empty(void)
{
    is_space_low = false;
    diskrig_init(&g);
    g.sys = &sys;
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
}

static void
setup(void)
{
    open_empty();
    fill_and_trim();
    submit(17);
    diskrig_await(&g, diskrig_exists(&g, NEXT_SEGMENT));
    size_t size;
    uint8_t *data = diskrig_read(&g, LAST_SEGMENT, &size);
    size_t old_record = SEGMENT_HEADER_BYTES + 2 * record_bytes(ENTRY_BYTES);
    ck_assert_uint_eq(get_u32(data + old_record + 4), ENTRY_BYTES);
    mem_free(data);
}

static void
teardown(void)
{
    diskrig_fini(&g);
}

/* Opens a copy of the data directory in which one file has the given content. Returns the
 * index of the last entry, or 0 if the log is refused as corrupt. `copy` stays open. */
static uint64_t
open_copy(const char *name, const uint8_t *data, size_t size, bool is_rebooted)
{
    diskrig_init(&copy);
    diskrig_copy(&copy, &g);
    diskrig_write(&copy, name, data, size);
    snprintf(copy.boot_id, sizeof copy.boot_id, is_rebooted ? "boot-2" : "boot-1");
    enum status st = diskrig_open_disk(&copy);
    if (st == ST_CORRUPT)
        return 0;
    ck_assert_int_eq(st, ST_OK);
    const struct rlog_found *found = &disk_rlog(copy.disk)->found;
    return found->first_index + found->count - 1;
}

START_TEST(old_records_are_neither_entries_nor_a_torn_tail)
{
    uint64_t last = diskrig_last(&g);
    diskrig_close(&g, false);
    ck_assert_int_eq(diskrig_open_disk(&g), ST_OK);
    const struct rlog_found *found = &disk_rlog(g.disk)->found;
    ck_assert_uint_eq(found->first_index + found->count - 1, last);
    ck_assert(!disk_is_crashed(g.disk));
}
END_TEST

START_TEST(a_write_that_a_kill_interrupts_is_a_torn_tail)
{
    size_t size;
    uint8_t *data = diskrig_read(&g, LAST_SEGMENT, &size);
    uint64_t last = diskrig_last(&g);
    diskrig_submit(&g, ENTRY_BYTES - 8, true); /* Its bytes differ from the old ones. */
    diskrig_settle(&g);
    diskrig_close(&g, false);
    uint8_t *after = diskrig_read(&g, LAST_SEGMENT, &size);
    size_t start = SEGMENT_HEADER_BYTES + record_bytes(ENTRY_BYTES);
    size_t whole = record_bytes(ENTRY_BYTES - 8);
    const size_t cuts[] = {8, 40, 48, 4096, whole - 1, whole, whole + 8};
    for (size_t i = 0; i < sizeof cuts / sizeof cuts[0]; i++) {
        memcpy(data + start, after + start, cuts[i]);
        ck_assert_uint_eq(open_copy(LAST_SEGMENT, data, size, false),
                          cuts[i] < whole ? last : last + 1);
        ck_assert(disk_is_crashed(copy.disk));
        diskrig_fini(&copy);
    }
    mem_free(after);
    mem_free(data);
}
END_TEST

START_TEST(a_corrupt_last_record_is_refused_unless_the_machine_crashed)
{
    size_t size;
    uint64_t last = diskrig_last(&g);
    diskrig_close(&g, false);
    uint8_t *data = diskrig_read(&g, LAST_SEGMENT, &size);
    /* The first round corrupts the record's header, and the second its payload. */
    data[SEGMENT_HEADER_BYTES + (_i == 0 ? 20 : 500)] ^= 1;
    ck_assert_uint_eq(open_copy(LAST_SEGMENT, data, size, false), 0);
    diskrig_fini(&copy);
    ck_assert_uint_eq(open_copy(LAST_SEGMENT, data, size, true), last - 1);
    diskrig_fini(&copy);
    mem_free(data);
}
END_TEST

START_TEST(a_corrupt_segment_header_is_ignored_only_before_the_first_record)
{
    size_t size;
    uint64_t last = diskrig_last(&g);
    diskrig_close(&g, false);
    uint8_t *data = diskrig_read(&g, NEXT_SEGMENT, &size);
    data[24] ^= 1;
    ck_assert_uint_eq(open_copy(NEXT_SEGMENT, data, size, false), last);
    diskrig_fini(&copy);
    mem_free(data);
    data = diskrig_read(&g, LAST_SEGMENT, &size);
    data[24] ^= 1;
    ck_assert_uint_eq(open_copy(NEXT_SEGMENT, data, size, false), 0);
    diskrig_fini(&copy);
    mem_free(data);
}
END_TEST

START_TEST(spares_are_deleted_when_disk_space_gets_low)
{
    ck_assert(diskrig_exists(&g, "spare-1.tmp"));
    is_space_low = true;
    diskrig_await(&g, !diskrig_exists(&g, "spare-1.tmp"));
}
END_TEST

START_TEST(spares_are_deleted_at_a_stop_and_at_a_start)
{
    diskrig_close(&g, true);
    ck_assert(!diskrig_exists(&g, "spare-1.tmp"));
    diskrig_write(&g, "spare-2.tmp", "left by a kill", 14);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    diskrig_await(&g, !diskrig_exists(&g, "spare-2.tmp"));
}
END_TEST

START_TEST(a_segment_with_another_hard_link_is_not_reused)
{
    char from[128];
    char to[128];
    snprintf(from, sizeof from, "%s/log/0000000000000002.seg", g.dir);
    snprintf(to, sizeof to, "%s/linked", g.dir);
    ck_assert_int_eq(link(from, to), 0);
    fill_and_trim();
    ck_assert(diskrig_exists(&g, "spare-3.tmp") && !diskrig_exists(&g, "spare-4.tmp"));
}
END_TEST

Suite *
suite_disk_spare(void)
{
    Suite *s = suite_create("disk_spare");
    TCase *t = tcase_create("reused");
    tcase_set_timeout(t, 60);
    tcase_add_checked_fixture(t, setup, teardown);
    tcase_add_test(t, old_records_are_neither_entries_nor_a_torn_tail);
    tcase_add_test(t, a_write_that_a_kill_interrupts_is_a_torn_tail);
    tcase_add_loop_test(t, a_corrupt_last_record_is_refused_unless_the_machine_crashed,
                        0, 2);
    tcase_add_test(t, a_corrupt_segment_header_is_ignored_only_before_the_first_record);
    tcase_add_test(t, spares_are_deleted_when_disk_space_gets_low);
    tcase_add_test(t, spares_are_deleted_at_a_stop_and_at_a_start);
    suite_add_tcase(s, t);
    t = tcase_create("kept");
    tcase_set_timeout(t, 60);
    tcase_add_checked_fixture(t, open_empty, teardown);
    tcase_add_test(t, a_segment_with_another_hard_link_is_not_reused);
    suite_add_tcase(s, t);
    return s;
}
