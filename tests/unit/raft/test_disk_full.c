/* Tests a real data directory on a full disk: the use of the reserve, blocked writes,
 * startup and recovery. The test simulates the full disk by making fallocate() and
 * writes to selected files fail with ENOSPC. */
#include "tests/unit/raft/diskrig.h"
#include "tests/unit/raft/suites.h"

#include "base/mem.h"
#include "raft/disk/internal.h"
#include "raft/internal.h"
#include "raft/rlog_disk.h"

#include <check.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define RESERVE_FILES 4

static struct diskrig g;
static _Atomic bool is_full;
static _Atomic bool lacks_fallocate;

/* If set, writes fail even in allocated segment space. */
static _Atomic bool is_segment_full;

/* If set, space returns after the next failed segment write. */
static _Atomic bool is_last_refusal;

/* If set, snapshot writes fail until reserve files are released. */
static _Atomic bool is_snapshot_full;
static _Atomic bool are_markers_full;
static _Atomic int markers_refused;
static _Atomic int reserve_files_kept;
static _Atomic bool is_sync_blocked; /* If set, an fsync of the log does not return. */
static _Atomic int syncs_blocked;

static bool
is_named(int fd, const char *end)
{
    char link[64];
    char name[256];
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t n = readlink(link, name, sizeof name - 1);
    ck_assert(n > 0);
    name[n] = 0;
    size_t size = strlen(end);
    return (size_t)n >= size && strcmp(name + n - size, end) == 0;
}

static unsigned
reserve_files(void)
{
    char name[16];
    unsigned count = 0;
    for (int i = 1; i <= RESERVE_FILES; i++) {
        snprintf(name, sizeof name, "reserve-%d", i);
        count += diskrig_exists(&g, name);
    }
    return count;
}

static bool
has_capacity_for(int fd)
{
    if (is_full && is_named(fd, "boot.tmp"))
        return false;
    if (is_segment_full && is_named(fd, ".seg")) {
        if (is_last_refusal)
            is_segment_full = false;
        return false;
    }
    return !is_snapshot_full || !is_named(fd, "local.tmp") ||
           (int)reserve_files() <= reserve_files_kept;
}

/* While `timed_disk` is set, counts the system calls that run without their watch. */
static struct disk *_Atomic timed_disk;
static _Atomic int untimed_calls;

static void
check_timed(int fd)
{
    const struct disk *d = timed_disk;
    if (d == NULL)
        return;
    enum disk_busy who = DISK_BUSY_STEP;
    if (is_named(fd, ".seg"))
        who = pthread_equal(pthread_self(), d->syncer.thread) ? DISK_BUSY_SYNCER : DISK_BUSY_WRITER;
    else if (is_named(fd, "local.tmp"))
        who = DISK_BUSY_SNAPSHOT;
    else if (is_named(fd, "meta-1") || is_named(fd, "meta-2") || is_named(fd, "boot.tmp"))
        who = DISK_BUSY_CORE;
    untimed_calls += d->busy[who].since_ms == 0;
}

static ssize_t
my_pwritev(int fd, const struct iovec *iov, int count, off_t offset)
{
    check_timed(fd);
    bool is_refused_marker = are_markers_full && count == 1 &&
                             iov->iov_len == DISK_RECORD_HEADER_BYTES && is_named(fd, ".seg");
    markers_refused += is_refused_marker;
    if (is_refused_marker || !has_capacity_for(fd)) {
        errno = ENOSPC;
        return -1;
    }
    /* Write only half of the buffers, so that a write can stop partway. */
    return pwritev(fd, iov, count > 2 ? count / 2 : count, offset);
}

static int
my_fallocate(int fd, int mode, off_t offset, off_t size)
{
    if (is_full || lacks_fallocate) {
        errno = is_full ? ENOSPC : EOPNOTSUPP;
        return -1;
    }
    return fallocate(fd, mode, offset, size);
}

static int
my_fdatasync(int fd)
{
    check_timed(fd);
    if (is_sync_blocked && is_named(fd, ".seg"))
        for (syncs_blocked++; is_sync_blocked;)
            usleep(1000);
    return fdatasync(fd);
}

static int
my_fstatvfs(int fd, struct statvfs *ret_stat)
{
    int rv = fstatvfs(fd, ret_stat);
    ret_stat->f_blocks = (fsblkcnt_t)1 << 30;
    if (is_full) /* Like Btrfs, which leaves its unusable space in f_bfree. */
        ret_stat->f_bavail = 0;
    return rv;
}

static const struct disk_sys sys = {.pwritev = my_pwritev,
                                    .fallocate = my_fallocate,
                                    .fdatasync = my_fdatasync,
                                    .fstatvfs = my_fstatvfs};

static struct disk_status
status(void)
{
    struct disk_status s;
    disk_get_status(g.disk, &s);
    return s;
}

static void
wait_until(bool is_disk_full)
{
    for (int i = 0; i < 5000 && status().is_full != is_disk_full; i++)
        diskrig_poll(&g, 2);
    ck_assert(status().is_full == is_disk_full);
}

static void
wait_for_reserve(void)
{
    for (int i = 0; i < 5000 && status().reserve_bytes < RESERVE_FILES * g.segment_bytes; i++)
        diskrig_poll(&g, 2);
    ck_assert_uint_eq(reserve_files(), RESERVE_FILES);
}

static void
setup(void)
{
    is_full = is_segment_full = is_snapshot_full = are_markers_full = is_sync_blocked = false;
    is_last_refusal = lacks_fallocate = false;
    syncs_blocked = markers_refused = 0;
    reserve_files_kept = 0;
    diskrig_init(&g);
    g.sys = &sys;
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    wait_for_reserve();
}

static void
teardown(void)
{
    diskrig_fini(&g);
}

/* Submits entries until the reserve is exhausted and writes block. Returns the last
 * applied index. */
static uint64_t
exhaust_reserve(void)
{
    is_full = true;
    wait_until(true);
    for (int i = 0; i < 40; i++) {
        for (int k = 0; k < 10; k++)
            diskrig_submit(&g, 2000, false);
        for (int k = 0; k < 10; k++)
            diskrig_poll(&g, 1);
    }
    diskrig_await(&g, reserve_files() == 0);
    for (int k = 0; k < 200; k++)
        diskrig_poll(&g, 1);
    ck_assert_int_eq(g.fatal, ST_OK);
    ck_assert_uint_lt(g.applied, diskrig_last(&g));
    return g.applied;
}

START_TEST(a_full_disk_continues_with_the_reserve)
{
    ck_assert(!status().is_full);
    is_full = true;
    /* The node detects the full disk even if another process used the space. */
    wait_until(true);
    uint64_t last = 0;
    for (int i = 0; i < 100; i++)
        /* These entries fill three segments. */
        last = diskrig_submit(&g, 2000, i % 10 == 0);
    diskrig_settle(&g);
    ck_assert_uint_eq(g.applied, last);
    ck_assert_uint_lt(reserve_files(), RESERVE_FILES);
    ck_assert(status().is_full);
    is_full = false;
    wait_for_reserve();
    wait_until(false);
}
END_TEST

/* The small records are like the acks between the page-ins of large messages. */
START_TEST(records_larger_than_a_segment_use_one_reserve_file_each)
{
    uint64_t last = 0;
    is_full = true;
    wait_until(true);
    for (int i = 0; i < RESERVE_FILES; i++) {
        diskrig_submit(&g, g.segment_bytes + 1000, true);
        last = diskrig_submit(&g, 100, true);
    }
    diskrig_await(&g, g.applied == last);
    ck_assert_uint_ge(status().log_bytes, RESERVE_FILES * (g.segment_bytes + 1000));
    is_full = false;
    diskrig_close(&g, false);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    ck_assert_uint_eq(g.applied, last + 1);
}
END_TEST

/* Without the marker, corruption in that record could look like a torn tail. */
START_TEST(a_sync_marker_follows_a_record_that_extends_its_segment)
{
    diskrig_submit(&g, 100, true);
    diskrig_settle(&g);
    is_sync_blocked = true;
    diskrig_submit(&g, g.segment_bytes + 1000, true);
    diskrig_await(&g, syncs_blocked > 0);
    are_markers_full = true;
    is_sync_blocked = false;
    diskrig_await(&g, markers_refused > 0);
}
END_TEST

START_TEST(blocked_writes_resume_when_space_returns)
{
    exhaust_reserve();
    uint64_t last = diskrig_last(&g);
    is_full = false;
    diskrig_settle(&g);
    ck_assert_uint_eq(g.applied, last);
    wait_for_reserve();
    wait_until(false);
    uint64_t state = g.state;
    diskrig_close(&g, true);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    ck_assert_uint_eq(g.applied, last + 1);
    ck_assert_uint_ne(g.state, state);
}
END_TEST

/* A restart truncates the last segment to its content, which frees space. In this test,
 * another process uses that space immediately. */
START_TEST(a_start_without_any_space_keeps_all_entries_and_waits)
{
    uint64_t applied = exhaust_reserve();
    unsigned segments = diskrig_count(&g, "log");
    diskrig_close(&g, false);
    ck_assert_int_eq(diskrig_open_disk(&g), ST_OK);
    ck_assert(status().is_full);
    ck_assert_uint_ge(g.disk == NULL ? 0 : disk_rlog(g.disk)->found.count, applied);
    ck_assert_uint_ge(diskrig_count(&g, "log") + 1, segments);
    disk_close(g.disk, false);
    g.disk = NULL;
    is_full = false;
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    ck_assert_uint_gt(g.applied, applied);
    wait_until(false);
}
END_TEST

START_TEST(term_and_vote_need_no_new_space)
{
    uint64_t applied = exhaust_reserve();
    diskrig_close(&g, false);
    ck_assert_int_eq(diskrig_open_disk(&g), ST_OK);
    struct rlog_disk *disk = disk_rlog(g.disk);
    uint64_t term = disk->found.term;
    ck_assert_int_eq(disk->ops->write_term(disk->ctx, term + 1, 1), ST_OK);
    disk_close(g.disk, false);
    g.disk = NULL;
    is_full = false;
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    struct rlog_status s;
    rlog_get_status(g.r, &s);
    ck_assert_uint_gt(s.term, term);
    ck_assert_uint_gt(g.applied, applied);
}
END_TEST

START_TEST(a_start_on_a_full_disk_uses_the_reserve)
{
    uint64_t last = diskrig_submit(&g, 100, true);
    diskrig_settle(&g);
    diskrig_close(&g, false);
    is_full = true;
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    ck_assert_uint_eq(g.applied, last + 1);
    ck_assert_uint_lt(reserve_files(), RESERVE_FILES);
    ck_assert(status().is_full);
}
END_TEST

/* A write can stop partway if a record extends its segment, or if the file
 * system cannot preallocate. */
START_TEST(a_partial_write_resumes_when_space_returns)
{
    diskrig_submit(&g, 100, false);
    diskrig_settle(&g);
    is_segment_full = true;
    uint64_t last = 0;
    for (int i = 0; i < 20; i++)
        last = diskrig_submit(&g, 3000, i == 7);
    for (int i = 0; i < 200; i++)
        diskrig_poll(&g, 1);
    ck_assert_int_eq(g.fatal, ST_OK);
    ck_assert_uint_lt(g.applied, last);
    is_segment_full = false;
    diskrig_settle(&g);
    ck_assert_uint_eq(g.applied, last);
    uint64_t state = g.state;
    wait_until(false);
    diskrig_close(&g, false);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    ck_assert_uint_eq(g.applied, last + 1);
    diskrig_close(&g, true);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    ck_assert_uint_ne(state, 0);
}
END_TEST

START_TEST(a_clean_stop_during_a_blocked_write_returns_an_error)
{
    is_segment_full = true;
    diskrig_submit(&g, 3000, false);
    for (int i = 0; i < 50; i++)
        diskrig_poll(&g, 1);
    rlog_close(g.r);
    g.r = NULL;
    ck_assert_int_eq(disk_close(g.disk, true), ST_IO);
    g.disk = NULL;
}
END_TEST

START_TEST(a_snapshot_uses_the_reserve)
{
    diskrig_submit(&g, 10, true);
    diskrig_settle(&g);
    is_snapshot_full = true;
    reserve_files_kept = 2;
    diskrig_snapshot(&g, 600000);
    struct rlog_status s;
    rlog_get_status(g.r, &s);
    ck_assert_int_eq(g.fatal, ST_OK);
    ck_assert_uint_eq(s.snapshot_index, g.applied);
    is_snapshot_full = false;
    wait_for_reserve();
}
END_TEST

START_TEST(a_snapshot_without_space_is_aborted_and_the_old_one_stays)
{
    diskrig_submit(&g, 10, true);
    diskrig_settle(&g);
    diskrig_snapshot(&g, 1000);
    uint64_t first = g.applied;
    uint64_t last = diskrig_submit(&g, 10, true);
    diskrig_settle(&g);
    is_snapshot_full = true;
    reserve_files_kept = -1;
    diskrig_snapshot(&g, 600000);
    struct rlog_status s;
    rlog_get_status(g.r, &s);
    ck_assert_int_eq(g.fatal, ST_OK);
    ck_assert_uint_eq(s.snapshot_index, first);
    ck_assert_uint_eq(diskrig_count(&g, "snapshots"), 1);
    is_snapshot_full = false;
    wait_for_reserve(); /* The reserve is refilled. */
    diskrig_snapshot(&g, 600000);
    rlog_get_status(g.r, &s);
    ck_assert_uint_eq(s.snapshot_index, last);
}
END_TEST

START_TEST(the_boot_file_is_overwritten_in_place_on_a_full_disk)
{
    is_full = true;
    diskrig_close(&g, true);
    ck_assert(!diskrig_exists(&g, "boot.tmp"));
    snprintf(g.boot_id, sizeof g.boot_id, "boot-2");
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    ck_assert(!disk_is_crashed(g.disk)); /* The clean stop was recorded. */
    diskrig_close(&g, false);
    snprintf(g.boot_id, sizeof g.boot_id, "boot-3");
    ck_assert_int_eq(diskrig_open_disk(&g), ST_OK);
    ck_assert(disk_is_crashed(g.disk));
    disk_close(g.disk, false);
    g.disk = NULL;
}
END_TEST

START_TEST(written_entries_are_synced_while_the_next_segment_has_no_space)
{
    (void)exhaust_reserve();
    diskrig_await(&g, g.r->synced == g.r->stored);
}
END_TEST

START_TEST(blocked_writes_resume_if_space_returns_just_after_a_failure)
{
    for (int i = 0; i < 200;
         /* Let pending syncs and sync markers finish, because they would wake the
          * writer. */
         i++)
        diskrig_poll(&g, 1);
    is_segment_full = true;
    diskrig_submit(&g, 100, false);
    diskrig_await(&g, g.disk->is_starved);
    uint64_t last = diskrig_submit(&g, 100, true);
    /* Let the submitted entries reach the writer thread first, because their arrival
     * would also wake it. */
    for (int i = 0; i < 200; i++)
        diskrig_poll(&g, 1);
    is_last_refusal = true;
    diskrig_await(&g, g.applied == last);
}
END_TEST

/* On btrfs and ZFS, every write needs new space. */
START_TEST(no_space_for_a_sync_marker_is_not_fatal)
{
    are_markers_full = true;
    diskrig_submit(&g, 100, true);
    diskrig_await(&g, markers_refused > 0);
    uint64_t last = diskrig_submit(&g, 100, true);
    diskrig_settle(&g);
    ck_assert_int_eq(g.fatal, ST_OK);
    ck_assert_uint_eq(g.applied, last);
    diskrig_close(&g, true);
    are_markers_full = false; /* An empty record has the size of a sync marker. */
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    ck_assert_uint_eq(g.applied, last + 1);
}
END_TEST

/* Returns the duration of the longest disk operation since the last query.
 * diskrig_poll() also queries it. */
static uint64_t
busy_ms(void)
{
    struct rlog_disk *disk = disk_rlog(g.disk);
    struct rlog_disk_health health;
    disk->ops->health(disk->ctx, &health);
    return health.busy_ms;
}

START_TEST(a_slow_sync_is_reported_during_and_after_the_sync)
{
    diskrig_await(&g, busy_ms() < 1000);
    is_sync_blocked = true;
    diskrig_submit(&g, 10, true);
    diskrig_await(&g, syncs_blocked > 0);
    while (busy_ms() < 1000)
        usleep(10000);
    is_sync_blocked = false;
    while (g.disk->busy[DISK_BUSY_WRITER].since_ms != 0 ||
           g.disk->busy[DISK_BUSY_SYNCER].since_ms != 0)
        usleep(1000);
    ck_assert_uint_ge(busy_ms(), 1000);
    diskrig_await(&g, busy_ms() < 1000);
}
END_TEST

START_TEST(a_reserve_file_of_the_wrong_size_is_recreated)
{
    diskrig_close(&g, true);
    diskrig_write(&g, "reserve-2", "short", 5);
    diskrig_write(&g, "reserve-3", "short", 5);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    wait_for_reserve();
    size_t size;
    mem_free(diskrig_read(&g, "reserve-2", &size));
    ck_assert_uint_eq(size, g.segment_bytes);
}
END_TEST

START_TEST(the_reserve_is_created_without_fallocate)
{
    diskrig_close(&g, true);
    diskrig_write(&g, "reserve-2", "short", 5);
    lacks_fallocate = true;
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    wait_for_reserve();
    size_t size;
    uint8_t *data = diskrig_read(&g, "reserve-2", &size);
    ck_assert_uint_eq(size, g.segment_bytes);
    ck_assert(data[0] == 0 && memcmp(data, data + 1, size - 1) == 0);
    mem_free(data);
}
END_TEST

START_TEST(entries_markers_segments_snapshots_and_metadata_are_timed)
{
    timed_disk = g.disk;
    are_markers_full = true;
    for (int i = 0; i < 4; i++)
        diskrig_submit(&g, g.segment_bytes / 3, true);
    diskrig_await(&g, markers_refused > 0);
    diskrig_snapshot(&g, 1000);
    ck_assert_int_eq(disk_write_meta(g.disk), ST_OK);
    ck_assert_int_eq(disk_write_boot(g.disk), ST_OK);
    timed_disk = NULL;
    ck_assert_int_eq(untimed_calls, 0);
    g.disk->busy[DISK_BUSY_CORE].longest_ms = 3000;
    ck_assert_uint_ge(busy_ms(), 3000);
}
END_TEST

Suite *
suite_disk_full(void)
{
    Suite *s = suite_create("disk_full");
    TCase *t = tcase_create("directory");
    tcase_set_timeout(t, 300);
    tcase_add_checked_fixture(t, setup, teardown);
    tcase_add_test(t, a_full_disk_continues_with_the_reserve);
    tcase_add_test(t, records_larger_than_a_segment_use_one_reserve_file_each);
    tcase_add_test(t, a_sync_marker_follows_a_record_that_extends_its_segment);
    tcase_add_test(t, blocked_writes_resume_when_space_returns);
    tcase_add_test(t, a_start_without_any_space_keeps_all_entries_and_waits);
    tcase_add_test(t, term_and_vote_need_no_new_space);
    tcase_add_test(t, a_start_on_a_full_disk_uses_the_reserve);
    tcase_add_test(t, a_partial_write_resumes_when_space_returns);
    tcase_add_test(t, a_clean_stop_during_a_blocked_write_returns_an_error);
    tcase_add_test(t, a_snapshot_uses_the_reserve);
    tcase_add_test(t, a_snapshot_without_space_is_aborted_and_the_old_one_stays);
    tcase_add_test(t, the_boot_file_is_overwritten_in_place_on_a_full_disk);
    tcase_add_test(t, written_entries_are_synced_while_the_next_segment_has_no_space);
    tcase_add_test(t, blocked_writes_resume_if_space_returns_just_after_a_failure);
    tcase_add_test(t, no_space_for_a_sync_marker_is_not_fatal);
    tcase_add_test(t, a_slow_sync_is_reported_during_and_after_the_sync);
    tcase_add_test(t, a_reserve_file_of_the_wrong_size_is_recreated);
    tcase_add_test(t, the_reserve_is_created_without_fallocate);
    tcase_add_test(t, entries_markers_segments_snapshots_and_metadata_are_timed);
    suite_add_tcase(s, t);
    return s;
}
