/* Tests quarantining the log of a real data directory, including a process exit at
 * every step. */
#include "tests/unit/raft/diskrig.h"
#include "tests/unit/raft/suites.h"

#include "base/crc32c.h"
#include "base/mem.h"
#include "raft/members.h"
#include "raft/offline/init.h"
#include "raft/wire.h"
#include "tests/unit/raft/rig.h"

#include <check.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

static struct diskrig g;
static struct diskrig copy;

static const uint8_t cluster_id[] = "0123456789abcdef";

/* Opens node 1 of a three-node cluster. */
static void
setup(void)
{
    struct rlog_members members;
    diskrig_init(&g);
    dir_remove(g.dir);
    rig_members(3, &members);
    ck_assert_int_eq(disk_init(g.dir, 1, cluster_id, &members, &g.error), ST_OK);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
}

static void
teardown(void)
{
    diskrig_fini(&g);
}

static void
append(uint64_t term, uint64_t prev, uint64_t prev_term, uint32_t count, uint64_t commit)
{
    struct bytes body = {0};
    struct bytes payload = {0};
    struct rlog_members members;
    struct rlog_entry entries[64] = {0};
    struct raft_append_entries m = {
        .term = term, .prev_log_index = prev, .prev_log_term = prev_term, .leader_commit = commit};
    rig_members(3, &members);
    rlog_members_encode(&members, &payload);
    for (uint32_t i = 0; i < count; i++) {
        bool is_change = prev + i == 0;
        struct slice p = is_change ? slice_of(payload.data, payload.size) : slice_of("data", 4);
        entries[i] = (struct rlog_entry){.term = term,
                                         .type = is_change ? RLOG_CHANGE : RLOG_COMMAND,
                                         .size = (uint32_t)p.size,
                                         .is_sync = is_change,
                                         .crc = crc32c(0, p.data, p.size)};
    }
    rlog_wire_put_append(&body, &m, 1, entries, count);
    for (uint32_t i = 0; i < count; i++)
        bytes_put(&body, prev + i == 0 ? payload.data : (const uint8_t *)"data", entries[i].size);
    struct blob *b = blob_copy(slice_of(body.data, body.size));
    ck_assert_int_eq(rlog_receive(g.r, 2, RLOG_FRAME_APPEND, b, ++g.now_ms), ST_OK);
    blob_put(b);
    bytes_fini(&body);
    bytes_fini(&payload);
}

static struct rlog_status
status(void)
{
    struct rlog_status s;
    rlog_get_status(g.r, &s);
    return s;
}

static enum status
quarantine(struct diskrig *rig, char name[DISK_QUARANTINE_NAME_BYTES])
{
    struct disk_options options = {.dir = rig->dir, .node_id = 1, .sys = rig->sys};
    memcpy(options.cluster_id, cluster_id, 16);
    return disk_quarantine(&options, "log/1.seg: at 64: damaged record", name, &rig->error);
}

static void
fill(void)
{
    append(2, 1, 1, 20, 21);
    diskrig_settle(&g);
    ck_assert_uint_eq(g.applied, 21);
    diskrig_snapshot(&g, 100000);
    append(2, 21, 2, 5, 26);
    diskrig_settle(&g);
    ck_assert_uint_eq(g.applied, 26);
    diskrig_close(&g, true);
}

/* Checks that the quarantine contains exact copies of the old files, and the reason. */
static void
check_quarantine(struct diskrig *rig, struct diskrig *old, const char *name)
{
    static const char *const dirs[] = {"log", "snapshots"};
    char file[64];
    char path[120];
    for (int i = 0; i < 2; i++) {
        for (unsigned n = 0; diskrig_name(old, dirs[i], n, file); n++) {
            size_t size;
            size_t old_size;
            uint8_t *was = diskrig_read(old, file, &old_size);
            snprintf(path, sizeof path, "%.39s/%s", name, file);
            uint8_t *is = diskrig_read(rig, path, &size);
            ck_assert_uint_eq(size, old_size);
            ck_assert_mem_eq(is, was, size);
            mem_free(is);
            mem_free(was);
        }
    }
    size_t size;
    snprintf(path, sizeof path, "%.39s/reason", name);
    char *reason = (char *)diskrig_read(rig, path, &size);
    ck_assert_ptr_nonnull(memmem(reason, size, "damaged record", 14));
    mem_free(reason);
    snprintf(path, sizeof path, "%.39s/boot", name);
    ck_assert(diskrig_exists(rig, path));
}

static void
find_quarantine(struct diskrig *rig, char out[64])
{
    for (unsigned n = 0; diskrig_name(rig, ".", n, out); n++)
        if (strncmp(out, "./quarantine-", 13) == 0)
            return;
    ck_abort_msg("no quarantine directory exists");
}

static void
check_empty(struct diskrig *rig)
{
    ck_assert_int_eq(diskrig_open_disk(rig), ST_OK);
    const struct rlog_found *f = &disk_rlog(rig->disk)->found;
    ck_assert(disk_is_rejoining(rig->disk));
    ck_assert(disk_is_crashed(rig->disk));
    ck_assert_uint_eq(f->term, 2);
    ck_assert_uint_eq(f->first_index, 1);
    ck_assert_uint_eq(f->count, 0);
    ck_assert_uint_eq(f->snapshot.index, 0);
}

static void
copy_begin(void)
{
    memset(&copy, 0, sizeof copy);
    diskrig_init(&copy);
    diskrig_copy(&copy, &g);
}

START_TEST(a_quarantine_is_complete_and_leaves_an_empty_node_with_its_term)
{
    char name[DISK_QUARANTINE_NAME_BYTES];
    fill();
    copy_begin();
    ck_assert_int_eq(quarantine(&g, name), ST_OK);
    ck_assert_int_eq(strncmp(name, "quarantine-2", 12), 0);
    check_quarantine(&g, &copy, name);
    check_empty(&g);
    diskrig_fini(&copy);
}
END_TEST

static void
leader_ends_at(uint64_t index, uint64_t term)
{
    struct bytes body = {0};
    struct rlog_position p = {.last_term = term, .last_index = index};
    rlog_wire_put_position(&body, &p);
    struct blob *b = blob_copy(slice_of(body.data, body.size));
    ck_assert_int_eq(rlog_receive(g.r, 2, RLOG_FRAME_POSITION, b, ++g.now_ms), ST_OK);
    blob_put(b);
    bytes_fini(&body);
}

START_TEST(the_node_is_rejoining_until_recovery_ends)
{
    char name[DISK_QUARANTINE_NAME_BYTES];
    fill();
    ck_assert_int_eq(quarantine(&g, name), ST_OK);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    ck_assert(status().is_rejoining);
    ck_assert_uint_eq(status().term, 2);
    append(3, 0, 0, 4, 0);
    diskrig_settle(&g);
    ck_assert_uint_eq(status().stored_index, 4);
    diskrig_close(&g, false); /* Killed while rejoining. */
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    ck_assert(status().is_rejoining);
    leader_ends_at(8, 3);
    append(3, 4, 3, 4, 8);
    diskrig_settle(&g);
    /* Recovery ends when the entries are synced. */
    diskrig_await(&g, !status().is_recovering);
    diskrig_close(&g, false);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    ck_assert(!disk_is_rejoining(g.disk) && !disk_is_crashed(g.disk));
    ck_assert(!status().is_recovering);
}
END_TEST

START_TEST(rejoining_survives_a_corrupt_meta_copy_or_boot_file)
{
    static const char *const files[] = {"meta-1", "meta-2", "boot"};
    char name[DISK_QUARANTINE_NAME_BYTES];
    fill();
    ck_assert_int_eq(quarantine(&g, name), ST_OK);
    for (int i = 0; i < 3; i++) {
        copy_begin();
        diskrig_write(&copy, files[i], "x", 1);
        check_empty(&copy);
        diskrig_fini(&copy);
    }
}
END_TEST

/* --- Process exit at any step --- */

static int calls_left;

/* If set, the process exits after the system call instead of before it. */
static bool is_after;

static void
count_call(bool is_done)
{
    if (is_done == is_after && calls_left-- == 0)
        _exit(7);
}

static int
exiting_fsync(int fd)
{
    count_call(false);
    int rv = fsync(fd);
    count_call(true);
    return rv;
}

static int
exiting_fdatasync(int fd)
{
    count_call(false);
    int rv = fdatasync(fd);
    count_call(true);
    return rv;
}

static int
exiting_mkdirat(int fd, const char *name, mode_t mode)
{
    count_call(false);
    int rv = mkdirat(fd, name, mode);
    int error = errno;
    count_call(true);
    errno = error;
    return rv;
}

static int
exiting_renameat(int from_fd, const char *from, int to_fd, const char *to)
{
    count_call(false);
    int rv = renameat(from_fd, from, to_fd, to);
    int error = errno;
    count_call(true);
    errno = error;
    return rv;
}

static ssize_t
exiting_pwritev(int fd, const struct iovec *iov, int count, off_t offset)
{
    count_call(false);
    ssize_t n = pwritev(fd, iov, count, offset);
    count_call(true);
    return n;
}

static const struct disk_sys exiting = {.pwritev = exiting_pwritev,
                                        .fdatasync = exiting_fdatasync,
                                        .fsync = exiting_fsync,
                                        .mkdirat = exiting_mkdirat,
                                        .renameat = exiting_renameat};

/* Runs a quarantine or an open in a child process that exits at the given system call.
 * Returns false if the operation finished first. */
static bool
exits_at(int syscall_index, bool after, bool is_open)
{
    int state;
    fflush(stdout);
    pid_t pid = fork();
    ck_assert_int_ge(pid, 0);
    if (pid == 0) {
        char name[DISK_QUARANTINE_NAME_BYTES];
        calls_left = syscall_index;
        is_after = after;
        copy.sys = &exiting;
        if (is_open)
            _exit(diskrig_open_disk(&copy) == ST_OK ? 0 : 1);
        _exit(quarantine(&copy, name) == ST_OK ? 0 : 1);
    }
    ck_assert_int_eq(waitpid(pid, &state, 0), pid);
    ck_assert(WIFEXITED(state));
    ck_assert(WEXITSTATUS(state) == 0 || WEXITSTATUS(state) == 7);
    return WEXITSTATUS(state) == 7;
}

/* Interrupts a quarantine at the given system call and checks the next start. If second
 * is not negative, the start that resumes the quarantine is also interrupted, at that
 * call. */
static bool
survives(int syscall_index, bool after, int second)
{
    char name[64];
    copy_begin();
    bool has_exited = exits_at(syscall_index, after, false);
    if (second >= 0)
        exits_at(second, after, true);
    copy.sys = NULL;
    enum status st = diskrig_open_disk(&copy);
    ck_assert_int_eq(st, ST_OK);
    bool is_begun = disk_is_rejoining(copy.disk);
    if (!is_begun) {
        /* The quarantine had not started, so nothing has changed and it can be
         * repeated. */
        ck_assert(has_exited);
        ck_assert_uint_eq(disk_rlog(copy.disk)->found.snapshot.index, 21);
        diskrig_close(&copy, false);
        ck_assert_int_eq(quarantine(&copy, name), ST_OK);
    } else {
        diskrig_close(&copy, false);
    }
    check_empty(&copy);
    find_quarantine(&copy, name);
    /* If the quarantine had not begun, the restart has modified the segments, so they
     * cannot be compared. */
    if (is_begun)
        check_quarantine(&copy, &g, name);
    ck_assert(!diskrig_exists(&copy, "quarantine"));
    diskrig_fini(&copy);
    return has_exited;
}

START_TEST(the_next_start_completes_an_interrupted_quarantine)
{
    int calls = 0;
    fill();
    while (survives(calls, _i == 1, -1))
        calls++;
    ck_assert_int_gt(calls, 20);
}
END_TEST

START_TEST(a_quarantine_survives_a_second_interruption)
{
    int calls = 0;
    fill();
    while (survives(calls, true, calls % 5))
        calls++;
}
END_TEST

/* --- Limits --- */

static void
make_quarantines(struct diskrig *rig, int count, const char *format)
{
    char path[200];
    for (int i = 0; i < count; i++) {
        size_t size = (size_t)snprintf(path, sizeof path, "%s/", rig->dir);
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
        snprintf(path + size, sizeof path - size, format, i + 1);
#pragma GCC diagnostic pop
        ck_assert_int_eq(mkdir(path, 0700), 0);
    }
}

START_TEST(at_the_limit_a_quarantine_fails_and_lists_the_existing_ones)
{
    char name[DISK_QUARANTINE_NAME_BYTES];
    fill();
    make_quarantines(&g, DISK_QUARANTINES_MAX, "quarantine-2001010%dT000000Z");
    ck_assert_int_eq(quarantine(&g, name), ST_RANGE);
    ck_assert_ptr_nonnull(strstr(g.error.text, "quarantine-20010101T000000Z"));
    ck_assert_ptr_nonnull(strstr(g.error.text, "quarantine-20010108T000000Z"));
    ck_assert(!diskrig_exists(&g, "quarantine"));
    ck_assert_int_eq(diskrig_open_disk(&g), ST_OK);
    ck_assert(!disk_is_rejoining(g.disk));
}
END_TEST

START_TEST(quarantines_are_limited_per_hour)
{
    char name[DISK_QUARANTINE_NAME_BYTES];
    fill();
    make_quarantines(&g, 4, "quarantine-2001010%dT000000Z");
    for (int i = 0; i < DISK_QUARANTINES_PER_HOUR; i++) {
        ck_assert_int_eq(quarantine(&g, name), ST_OK);
        check_empty(&g);
        diskrig_close(&g, false);
    }
    ck_assert_int_eq(quarantine(&g, name), ST_AGAIN);
    ck_assert_ptr_nonnull(strstr(g.error.text, "within an hour"));
}
END_TEST

START_TEST(a_directory_in_use_or_of_another_node_is_not_touched)
{
    char name[DISK_QUARANTINE_NAME_BYTES];
    struct disk_options options = {.dir = g.dir, .node_id = 2};
    memcpy(options.cluster_id, cluster_id, 16);
    ck_assert_int_eq(quarantine(&g, name), ST_EXISTS);
    diskrig_close(&g, true);
    ck_assert_int_eq(disk_quarantine(&options, "why", name, &g.error), ST_DENIED);
    ck_assert(!diskrig_exists(&g, "quarantine"));
    diskrig_write(&g, "meta-1", "x", 1);
    diskrig_write(&g, "meta-2", "y", 1);
    ck_assert_int_eq(quarantine(&g, name), ST_CORRUPT);
    ck_assert(g.error.is_final);
    ck_assert(!diskrig_exists(&g, "quarantine"));
}
END_TEST

static int
refuse_mkdirat(int fd, const char *path, mode_t mode)
{
    (void)fd;
    (void)path;
    (void)mode;
    errno = ENOSPC;
    return -1;
}

START_TEST(a_quarantine_without_space_fails_and_keeps_the_log)
{
    static const struct disk_sys full = {.mkdirat = refuse_mkdirat};
    char name[DISK_QUARANTINE_NAME_BYTES];
    fill();
    g.sys = &full;
    ck_assert_int_eq(quarantine(&g, name), ST_FULL);
    ck_assert_ptr_nonnull(strstr(g.error.text, "cannot quarantine the log"));
    g.sys = NULL;
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    ck_assert_uint_eq(status().last_index, 26);
}
END_TEST

Suite *
suite_disk_quarantine(void)
{
    Suite *s = suite_create("disk_quarantine");
    TCase *t = tcase_create("quarantine");
    tcase_set_timeout(t, 300);
    tcase_add_checked_fixture(t, setup, teardown);
    tcase_add_test(t, a_quarantine_is_complete_and_leaves_an_empty_node_with_its_term);
    tcase_add_test(t, the_node_is_rejoining_until_recovery_ends);
    tcase_add_test(t, rejoining_survives_a_corrupt_meta_copy_or_boot_file);
    tcase_add_loop_test(t, the_next_start_completes_an_interrupted_quarantine, 0, 2);
    tcase_add_test(t, a_quarantine_survives_a_second_interruption);
    tcase_add_test(t, at_the_limit_a_quarantine_fails_and_lists_the_existing_ones);
    tcase_add_test(t, quarantines_are_limited_per_hour);
    tcase_add_test(t, a_directory_in_use_or_of_another_node_is_not_touched);
    tcase_add_test(t, a_quarantine_without_space_fails_and_keeps_the_log);
    suite_add_tcase(s, t);
    return s;
}
