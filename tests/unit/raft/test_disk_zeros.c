/* Tests how new segments are filled with zeros, and the pauses between zeros and deletions. The
 * drill `flushes` checks the effect of the zeros on real file systems. */
#include "tests/unit/raft/diskrig.h"
#include "tests/unit/raft/suites.h"

#include "base/now.h"
#include "raft/disk/internal.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define SEGMENT_BYTES (1u << 20)
#define PIECE_BYTES   (256u << 10)
#define SLOW_MS       50

static struct diskrig g;
static _Atomic uint64_t zero_bytes;
static _Atomic unsigned files;             /* The number of files that have got zeros. */
static _Atomic uint64_t second_zero_bytes; /* The zeros of the second file. */
static _Atomic uint64_t pause_at_bytes;    /* The piece that follows this many zeros waits. */
static _Atomic bool is_paused;
static _Atomic int fail_errno;
static _Atomic unsigned delay_ms; /* The time that is added to a piece of zeros and a deletion. */
static _Atomic unsigned deletions;
static _Atomic unsigned partial_blocks; /* The writes of records that end within a new block. */

static bool
path_ends_with(int fd, const char *suffix)
{
    char link[64];
    char path[1024] = "";
    (void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t size = readlink(link, path, sizeof path - 1);
    return size >= (ssize_t)strlen(suffix) && strcmp(path + size - strlen(suffix), suffix) == 0;
}

static ssize_t
my_pwrite(int fd, const void *data, size_t size, off_t offset)
{
    ck_assert(path_ends_with(fd, "/next.tmp") && size <= PIECE_BYTES);
    while (zero_bytes == pause_at_bytes) {
        is_paused = true;
        usleep(1000);
    }
    usleep(delay_ms * 1000);
    files += offset == 0;
    zero_bytes += size;
    second_zero_bytes += files == 2 ? size : 0;
    errno = fail_errno;
    return fail_errno != 0 ? -1 : pwrite(fd, data, size, offset);
}

static ssize_t
my_pwritev(int fd, const struct iovec *iov, int count, off_t offset)
{
    ssize_t size = pwritev(fd, iov, count, offset);
    off_t used = (offset + size) % DISK_BLOCK_BYTES;
    if (count > 1 && used > 0 && used <= size)
        partial_blocks++;
    return size;
}

/* Only a deletion calls this function in these tests. It omits the real fsync. */
static int
my_fsync(int fd)
{
    (void)fd;
    usleep(delay_ms * 1000);
    deletions++;
    return 0;
}

static const struct disk_sys sys = {.pwrite = my_pwrite, .pwritev = my_pwritev, .fsync = my_fsync};

static void
setup(void)
{
    diskrig_init(&g);
    g.segment_bytes = SEGMENT_BYTES;
    g.sys = &sys;
    zero_bytes = 0;
    second_zero_bytes = 0;
    files = 0;
    partial_blocks = 0;
    pause_at_bytes = UINT64_MAX;
    is_paused = false;
    fail_errno = 0;
    delay_ms = 0;
    deletions = 0;
}

static void
teardown(void)
{
    pause_at_bytes = UINT64_MAX;
    diskrig_fini(&g);
}

/* Returns true if the test's directory is on a file system whose segments get zeros. */
static bool
can_fill(void)
{
    int fd = open(g.dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool gains = disk_gains_from_zeros(fd);
    close(fd);
    if (!gains)
        printf("skipped: %s is not on ext4 or XFS, so its segments get no zeros\n", g.dir);
    return gains;
}

static bool
is_next_ready(void)
{
    char name[DISK_NAME_MAX];
    disk_segment_name(g.disk->next_segment, name);
    return faccessat(g.disk->log_fd, name, F_OK, 0) == 0;
}

static void
fill_segment(void)
{
    for (uint64_t next = g.disk->next_segment; g.disk->next_segment == next;) {
        diskrig_submit(&g, SEGMENT_BYTES / 5, true);
        diskrig_poll(&g, 0);
    }
}

/* Segment 0 does not exist, which a deletion accepts. */
static void
post_deletions(unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        disk_post(&g.disk->background, disk_job_new(JOB_REMOVE_SEGMENT, 0));
}

static void
check_log_survives(void)
{
    diskrig_settle(&g);
    ck_assert_int_eq(g.fatal, ST_OK);
    uint64_t last = diskrig_last(&g);
    diskrig_close(&g, false);
    ck_assert_int_eq(diskrig_open_disk(&g), ST_OK);
    ck_assert_uint_eq(g.disk->last, last);
}

START_TEST(the_first_segment_and_its_successors_are_filled_before_their_use)
{
    uint64_t each = can_fill() ? SEGMENT_BYTES : 0;
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    diskrig_await(&g, is_next_ready());
    ck_assert_uint_eq(zero_bytes, 2 * each);
    sleep(2); /* The filling of the third segment may take half of this time. */
    fill_segment();
    diskrig_await(&g, is_next_ready());
    ck_assert(zero_bytes > 2 * each || each == 0); /* A slow machine may reach the deadline. */
    check_log_survives();
}
END_TEST

START_TEST(filling_ends_when_the_log_needs_the_segment)
{
    if (!can_fill())
        return;
    pause_at_bytes = SEGMENT_BYTES;
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    diskrig_await(&g, is_paused);
    fill_segment();
    pause_at_bytes = UINT64_MAX;
    diskrig_await(&g, is_next_ready());
    ck_assert_uint_eq(second_zero_bytes, PIECE_BYTES);
    check_log_survives();
}
END_TEST

/* Returns the deadline for zeros after a segment of 16 MiB with this lifetime and these fsyncs. */
static uint64_t
deadline_after(uint64_t lifetime_ms, unsigned syncs)
{
    static struct disk d;
    d = (struct disk){.segment_bytes = 16 << 20, .offset = 16 << 20, .segment_begin_syncs = 1000};
    for (unsigned i = 0; i < 1000 + syncs; i++)
        histogram_observe(&d.syncs, 1000);
    return disk_fill_deadline(&d, lifetime_ms);
}

START_TEST(only_a_fast_log_with_large_commits_gets_no_zeros)
{
    ck_assert_uint_eq(deadline_after(2000, 127), 0);
    ck_assert_uint_eq(deadline_after(2000, 128), 3000);
    ck_assert_uint_eq(deadline_after(2048, 127), 3072);
}
END_TEST

START_TEST(the_fsyncs_are_counted_for_each_segment)
{
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    diskrig_submit(&g, 100, true);
    diskrig_settle(&g);
    uint64_t syncs = histogram_count(&g.disk->syncs);
    ck_assert_uint_gt(syncs, g.disk->segment_begin_syncs);
    fill_segment();
    ck_assert_uint_ge(g.disk->segment_begin_syncs, syncs);
}
END_TEST

/* A descheduled test lengthens the measured lifetime, and so can only raise the limit. */
START_TEST(zeros_take_at_most_an_eighth_of_the_time_of_a_slow_device)
{
    if (!can_fill())
        return;
    uint64_t began_ms = now_monotonic_ms();
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    diskrig_await(&g, is_next_ready());
    delay_ms = SLOW_MS;
    usleep(6 * SLOW_MS * 1000);
    uint64_t before = zero_bytes;
    fill_segment();
    uint64_t lifetime_ms = now_monotonic_ms() - began_ms;
    diskrig_await(&g, is_next_ready());
    ck_assert_uint_le((zero_bytes - before) / PIECE_BYTES, 1 + lifetime_ms / 8 / (SLOW_MS - 1));
    check_log_survives();
}
END_TEST

START_TEST(a_pause_follows_the_deletion_of_a_segment)
{
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    diskrig_await(&g, is_next_ready());
    delay_ms = SLOW_MS;
    uint64_t began_ms = now_monotonic_ms();
    post_deletions(3);
    diskrig_await(&g, deletions == 3);
    ck_assert_uint_ge(now_monotonic_ms() - began_ms, 2 * (4 * SLOW_MS - 1));
}
END_TEST

START_TEST(a_stop_finishes_the_deletions_that_wait_for_a_pause)
{
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    delay_ms = SLOW_MS;
    post_deletions(3);
    diskrig_close(&g, true);
    ck_assert_uint_eq(deletions, 3);
}
END_TEST

/* With their pauses, the deletions would take longer than diskrig_await() waits. */
START_TEST(deletions_do_not_pause_while_a_snapshot_waits_behind_them)
{
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    delay_ms = SLOW_MS;
    post_deletions(55);
    disk_ops.snapshot_cancel(g.disk);
    diskrig_await(&g, deletions == 55);
}
END_TEST

/* The background thread checks the free space after the first piece. */
START_TEST(the_disk_does_not_count_as_full_while_a_segment_is_filled)
{
    struct disk_status status;
    if (!can_fill())
        return;
    pause_at_bytes = SEGMENT_BYTES + PIECE_BYTES;
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    diskrig_await(&g, is_paused);
    disk_get_status(g.disk, &status);
    ck_assert(!status.is_full && status.reserve_bytes > 0);
}
END_TEST

START_TEST(a_stop_deletes_the_segment_that_is_being_filled)
{
    pause_at_bytes = SEGMENT_BYTES;
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    diskrig_await(&g, is_paused || is_next_ready());
    disk_post(&g.disk->background, disk_job_new(JOB_QUIT, 0));
    pause_at_bytes = UINT64_MAX;
    diskrig_close(&g, true);
    ck_assert(!diskrig_exists(&g, "log/next.tmp"));
}
END_TEST

/* EINVAL is the error of a file system without direct I/O. */
START_TEST(a_segment_that_cannot_be_filled_is_used_as_it_is)
{
    fail_errno = _i == 0 ? EINVAL : ENOSPC;
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    diskrig_await(&g, is_next_ready());
    ck_assert_uint_le(zero_bytes, 2 * PIECE_BYTES);
    fill_segment();
    check_log_survives();
}
END_TEST

START_TEST(a_write_that_reaches_a_new_block_covers_it)
{
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    for (size_t size = 1; size < 20000; size += 997) {
        diskrig_submit(&g, size, false);
        diskrig_settle(&g);
    }
    ck_assert_uint_eq(partial_blocks, 0);
    check_log_survives();
}
END_TEST

Suite *
suite_disk_zeros(void)
{
    Suite *s = suite_create("disk_zeros");
    TCase *t = tcase_create("disk_zeros");
    tcase_set_timeout(t, 60);
    tcase_add_checked_fixture(t, setup, teardown);
    tcase_add_test(t, the_first_segment_and_its_successors_are_filled_before_their_use);
    tcase_add_test(t, filling_ends_when_the_log_needs_the_segment);
    tcase_add_test(t, only_a_fast_log_with_large_commits_gets_no_zeros);
    tcase_add_test(t, the_fsyncs_are_counted_for_each_segment);
    tcase_add_test(t, zeros_take_at_most_an_eighth_of_the_time_of_a_slow_device);
    tcase_add_test(t, a_pause_follows_the_deletion_of_a_segment);
    tcase_add_test(t, a_stop_finishes_the_deletions_that_wait_for_a_pause);
    tcase_add_test(t, deletions_do_not_pause_while_a_snapshot_waits_behind_them);
    tcase_add_test(t, the_disk_does_not_count_as_full_while_a_segment_is_filled);
    tcase_add_test(t, a_stop_deletes_the_segment_that_is_being_filled);
    tcase_add_loop_test(t, a_segment_that_cannot_be_filled_is_used_as_it_is, 0, 2);
    tcase_add_test(t, a_write_that_reaches_a_new_block_covers_it);
    suite_add_tcase(s, t);
    return s;
}
