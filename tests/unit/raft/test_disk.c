/* Tests a real data directory: initialization, opening, restarts and snapshots. */
#include "tests/unit/raft/diskrig.h"
#include "tests/unit/raft/suites.h"

#include "base/mem.h"
#include "raft/disk/format.h"
#include "raft/offline/init.h"

#include <check.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static struct diskrig g;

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

START_TEST(all_entries_survive_a_kill)
{
    uint64_t last = 0;
    for (int i = 0; i < 500; i++)
        last = diskrig_submit(&g, (size_t)(i * 13 % 3000), i % 9 == 0);
    diskrig_settle(&g);
    uint64_t state = g.state;
    ck_assert_uint_eq(g.applied, last);
    diskrig_close(&g, false);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    ck_assert(!disk_is_crashed(g.disk));
    /* The leader adds a barrier entry in its new term. */
    ck_assert_uint_eq(g.applied, last + 1);
    diskrig_close(&g, false);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    ck_assert_uint_ne(state, 0);
    ck_assert_uint_gt(diskrig_count(&g, "log"), 5); /* The log has rotated. */
}
END_TEST

START_TEST(a_series_of_crashes_ends_with_a_long_run_or_a_clean_stop)
{
    static const struct {
        uint64_t run_ms;
        bool is_clean;
        uint32_t crashes;
    } stops[] = {
        {1000, false, 1}, {DISK_CRASH_SERIES_MS - 1, false, 2},
        {1000, false, 3}, {DISK_CRASH_SERIES_MS, false, 1},
        {1000, true, 0},  {1000, false, 1},
    };
    ck_assert_uint_eq(disk_count_crashes(g.disk), 0);
    for (size_t i = 0; i < sizeof stops / sizeof stops[0]; i++) {
        diskrig_close(&g, stops[i].is_clean);
        g.wall_ms += stops[i].run_ms;
        ck_assert_int_eq(diskrig_open(&g), ST_OK);
        ck_assert_uint_eq(disk_count_crashes(g.disk), stops[i].crashes);
    }
}
END_TEST

START_TEST(a_record_larger_than_a_segment_gets_its_own_segment)
{
    uint64_t last = diskrig_submit(&g, 300000, false);
    last = diskrig_submit(&g, 10, false);
    last = diskrig_submit(&g, 8u << 20, true);
    diskrig_settle(&g);
    ck_assert_uint_eq(g.applied, last);
    diskrig_close(&g, true);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    ck_assert_uint_eq(g.applied, last + 1);
}
END_TEST

START_TEST(two_processes_cannot_open_one_directory)
{
    struct diskrig other = g;
    ck_assert_int_eq(diskrig_open_disk(&other), ST_EXISTS);
    ck_assert_ptr_nonnull(strstr(other.error.text, "in use by process"));
}
END_TEST

START_TEST(init_rejects_a_used_directory_and_open_rejects_a_foreign_one)
{
    uint8_t id[] = "0123456789abcdef";
    struct rlog_members members = {.count = 1};
    struct disk_error e;
    struct disk *d;
    members.members[0] = (struct rlog_member){.id = 1, .is_voter = true};
    snprintf(members.members[0].address, 128, "x:1");
    ck_assert_int_eq(disk_init(g.dir, 1, id, &members, &e), ST_EXISTS);
    ck_assert_int_eq(disk_init(g.dir, 2, id, &members, &e), ST_INVALID);
    ck_assert_int_eq(disk_init("/dev/null/data", 1, id, &members, &e), ST_IO);
    ck_assert_ptr_nonnull(strstr(e.text, "/dev/null/data"));
    diskrig_close(&g, true);
    struct disk_options o = {.dir = g.dir, .node_id = 2, .boot_id = "b"};
    memcpy(o.cluster_id, id, 16);
    ck_assert_int_eq(disk_open(&o, &d, &e), ST_DENIED);
    o.node_id = 1;
    o.cluster_id[0] ^= 1;
    ck_assert_int_eq(disk_open(&o, &d, &e), ST_DENIED);
    o.dir = "/tmp/hf-disk-that-is-not-there";
    ck_assert_int_eq(disk_open(&o, &d, &e), ST_NOTFOUND);
    ck_assert_ptr_nonnull(strstr(e.text, "data init"));
    char empty[] = "/tmp/hf-disk-XXXXXX";
    ck_assert_ptr_nonnull(mkdtemp(empty));
    o.dir = empty;
    ck_assert_int_eq(disk_open(&o, &d, &e), ST_NOTFOUND);
    ck_assert_int_eq(rmdir(empty), 0);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
}
END_TEST

START_TEST(an_interrupted_init_cannot_be_opened_but_can_be_repeated)
{
    diskrig_close(&g, true);
    diskrig_write(&g, "initialising", "", 0);
    ck_assert_int_eq(diskrig_open_disk(&g), ST_NOTFOUND);
    uint8_t id[] = "0123456789abcdef";
    struct rlog_members members = {.count = 1};
    members.members[0] = (struct rlog_member){.id = 1, .is_voter = true};
    snprintf(members.members[0].address, 128, "node1:7000");
    ck_assert_int_eq(disk_init(g.dir, 1, id, &members, &g.error), ST_OK);
    ck_assert(!diskrig_exists(&g, "initialising"));
}
END_TEST

START_TEST(the_bootstrap_entry_is_the_same_on_every_node)
{
    uint8_t id[] = "0123456789abcdef";
    struct rlog_members members = {.count = 3};
    uint8_t first[256];
    for (uint64_t i = 0; i < 3; i++) {
        members.members[i] = (struct rlog_member){.id = 3 - i, .is_voter = true};
        snprintf(members.members[i].address, 128, "n%d:1", (int)i);
    }
    for (uint64_t n = 1; n <= 3; n++) {
        char dir[] = "/tmp/hf-disk-XXXXXX";
        ck_assert_ptr_nonnull(mkdtemp(dir));
        ck_assert_int_eq(disk_init(dir, n, id, &members, &g.error), ST_OK);
        struct disk_options o = {.dir = dir, .node_id = n, .boot_id = "b"};
        struct disk *d;
        memcpy(o.cluster_id, id, 16);
        ck_assert_int_eq(disk_open(&o, &d, &g.error), ST_OK);
        struct rlog_entry e;
        ck_assert_uint_eq(disk_rlog(d)->found.count, 1);
        ck_assert_uint_eq(disk_rlog(d)->found.term, 1);
        ck_assert(!disk_is_crashed(d));
        ck_assert_int_eq(disk_rlog(d)->ops->read(d, 1, &e), ST_OK);
        ck_assert_uint_le(e.size, sizeof first);
        if (n == 1)
            memcpy(first, e.blob->data, e.size);
        ck_assert_mem_eq(first, e.blob->data, e.size);
        blob_put(e.blob);
        ck_assert_int_eq(disk_close(d, true), ST_OK);
        dir_remove(dir);
    }
}
END_TEST

START_TEST(a_machine_crash_is_remembered_until_recovery_ends)
{
    diskrig_close(&g, false);
    snprintf(g.boot_id, sizeof g.boot_id, "boot-2");
    ck_assert_int_eq(diskrig_open_disk(&g), ST_OK);
    ck_assert(disk_is_crashed(g.disk));
    diskrig_close(&g, false); /* Killed before recovery finished. */
    ck_assert_int_eq(diskrig_open_disk(&g), ST_OK);
    ck_assert(disk_is_crashed(g.disk));
    diskrig_close(&g, true); /* A clean stop does not clear the crashed flag either. */
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    /* The node has committed an entry itself, which ends its recovery. */
    ck_assert(!disk_is_crashed(g.disk));
    diskrig_close(&g, false);
    ck_assert_int_eq(diskrig_open_disk(&g), ST_OK);
    ck_assert(!disk_is_crashed(g.disk));
    diskrig_close(&g, true);
    snprintf(g.boot_id, sizeof g.boot_id, "boot-3");
    ck_assert_int_eq(diskrig_open_disk(&g), ST_OK);
    /* A reboot after a clean stop is not a crash. */
    ck_assert(!disk_is_crashed(g.disk));
}
END_TEST

START_TEST(a_snapshot_trims_the_log_and_is_restored)
{
    for (int i = 0; i < 3000; i++) {
        diskrig_submit(&g, 1000, false);
        if (i % 100 == 99)
            diskrig_settle(&g);
    }
    diskrig_settle(&g);
    unsigned before = diskrig_count(&g, "log");
    diskrig_snapshot(&g, 3000000);
    uint64_t index = g.applied;
    for (int i = 0; i < 3000; i++)
        diskrig_submit(&g, 6000, false);
    diskrig_settle(&g);
    diskrig_snapshot(&g, 100);
    diskrig_settle(&g);
    diskrig_await_deletions(&g);
    ck_assert_uint_gt(before, 30);
    struct rlog_status s;
    rlog_get_status(g.r, &s);
    ck_assert_uint_gt(s.first_index, 100);
    index = g.applied;
    uint64_t state = g.state;
    diskrig_submit(&g, 5, false);
    diskrig_settle(&g);
    uint64_t after = g.state;
    ck_assert_uint_ne(after, state);
    diskrig_close(&g, false);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    ck_assert_uint_eq(g.restored, index);
    ck_assert_uint_eq(g.applied, index + 2);
}
END_TEST

Suite *
suite_disk(void)
{
    Suite *s = suite_create("disk");
    TCase *t = tcase_create("directory");
    tcase_set_timeout(t, 300);
    tcase_add_checked_fixture(t, setup, teardown);
    tcase_add_test(t, all_entries_survive_a_kill);
    tcase_add_test(t, a_series_of_crashes_ends_with_a_long_run_or_a_clean_stop);
    tcase_add_test(t, a_record_larger_than_a_segment_gets_its_own_segment);
    tcase_add_test(t, two_processes_cannot_open_one_directory);
    tcase_add_test(t, init_rejects_a_used_directory_and_open_rejects_a_foreign_one);
    tcase_add_test(t, an_interrupted_init_cannot_be_opened_but_can_be_repeated);
    tcase_add_test(t, the_bootstrap_entry_is_the_same_on_every_node);
    tcase_add_test(t, a_machine_crash_is_remembered_until_recovery_ends);
    tcase_add_test(t, a_snapshot_trims_the_log_and_is_restored);
    suite_add_tcase(s, t);
    return s;
}
