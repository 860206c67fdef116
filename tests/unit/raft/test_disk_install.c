/* Tests installing a leader's snapshot in a real data directory, including a kill at
 * any point. */
#include "tests/unit/raft/diskrig.h"
#include "tests/unit/raft/suites.h"

#include "base/crc32c.h"
#include "base/limits.h"
#include "base/mem.h"
#include "raft/disk/internal.h"
#include "raft/internal.h"
#include "raft/offline/init.h"
#include "raft/wire.h"
#include "tests/unit/raft/rig.h"

#include <check.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define SNAPSHOT_BYTES 700000
#define CHUNKS         3

static struct diskrig g;
static uint8_t snapshot[SNAPSHOT_BYTES];

static void
setup(void)
{
    struct rlog_members members;
    diskrig_init(&g);
    dir_remove(g.dir);
    rig_members(3, &members);
    ck_assert_int_eq(disk_init(g.dir, 1, (const uint8_t *)"0123456789abcdef", &members, &g.error),
                     ST_OK);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    for (size_t i = 0; i < SNAPSHOT_BYTES; i++)
        snapshot[i] = (uint8_t)(i * 31 / 7);
    put_u64(snapshot, 1000);
    put_u64(snapshot + 8, 4711);
}

static void
teardown(void)
{
    diskrig_fini(&g);
}

static void
inject(enum rlog_frame_kind kind, struct bytes *body)
{
    struct blob *b = blob_copy(slice_of(body->data, body->size));
    ck_assert_int_eq(rlog_receive(g.r, 2, (uint8_t)kind, b, ++g.now_ms), ST_OK);
    blob_put(b);
    bytes_clear(body);
}

static void
append(uint64_t term, uint64_t prev, uint64_t prev_term, uint32_t count, uint64_t commit)
{
    struct bytes body = {0};
    struct rlog_entry entries[64] = {0};
    struct raft_append_entries m = {
        .term = term, .prev_log_index = prev, .prev_log_term = prev_term, .leader_commit = commit};
    for (uint32_t i = 0; i < count; i++)
        entries[i] = (struct rlog_entry){
            .term = term, .type = RLOG_COMMAND, .size = 4, .crc = crc32c(0, "data", 4)};
    rlog_wire_put_append(&body, &m, 1, entries, count);
    for (uint32_t i = 0; i < count; i++)
        bytes_put(&body, "data", 4);
    inject(RLOG_FRAME_APPEND, &body);
    bytes_fini(&body);
}

static void
offer_at(uint64_t index)
{
    struct bytes body = {0};
    put_u64(snapshot, index); /* The applied index of the test's state machine. */
    struct rlog_snapshot_meta m = {.index = index,
                                   .term = 3,
                                   .applied_hash = 99,
                                   .members_index = 1,
                                   .size_bytes = SNAPSHOT_BYTES,
                                   .crc = crc32c(0, snapshot, SNAPSHOT_BYTES)};
    rig_members(3, &m.members);
    rlog_wire_put_offer(&body, 3, &m);
    inject(RLOG_FRAME_SNAPSHOT_OFFER, &body);
    bytes_fini(&body);
}

static void
offer(void)
{
    offer_at(1000);
}

static void
chunk_of(unsigned n, uint64_t index)
{
    struct bytes body = {0};
    struct rlog_chunk c = {.term = 3, .index = index, .snapshot_term = 3};
    c.offset = (uint64_t)n * LIMIT_SNAPSHOT_CHUNK;
    uint64_t left = SNAPSHOT_BYTES - c.offset;
    c.size = left < LIMIT_SNAPSHOT_CHUNK ? (uint32_t)left : LIMIT_SNAPSHOT_CHUNK;
    c.crc = crc32c(0, snapshot + c.offset, c.size);
    rlog_wire_put_chunk(&body, &c);
    bytes_put(&body, snapshot + c.offset, c.size);
    inject(RLOG_FRAME_SNAPSHOT_CHUNK, &body);
    bytes_fini(&body);
}

static void
chunk(unsigned n)
{
    chunk_of(n, 1000);
}

static struct rlog_status
status(void)
{
    struct rlog_status s;
    rlog_get_status(g.r, &s);
    return s;
}

static void
wait_for_install(void)
{
    diskrig_await(&g, status().snapshot_index == 1000);
    ck_assert_int_eq(g.fatal, ST_OK);
}

static void
restart(void)
{
    diskrig_close(&g, false);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
}

static _Atomic bool is_small;

static int
my_fallocate(int fd, int mode, off_t offset, off_t size)
{
    /* The disk has space for six segments, including the reserve. */
    unsigned files = diskrig_count(&g, "log");
    for (int i = 1; i <= 4; i++) {
        char name[16];
        snprintf(name, sizeof name, "reserve-%d", i);
        files += diskrig_exists(&g, name);
    }
    if (!is_small || files <= 6)
        return fallocate(fd, mode, offset, size);
    errno = ENOSPC;
    return -1;
}

static const struct disk_sys no_segments = {.fallocate = my_fallocate};

/* A follower with a full disk lags so far that it receives a snapshot. The snapshot
 * covers the blocked entries, and installing it frees their space. */
START_TEST(an_install_supersedes_entries_that_wait_for_space)
{
    diskrig_close(&g, true);
    is_small = true;
    g.sys = &no_segments;
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    uint64_t last = 1;
    for (int i = 0; i < 300;
         /* These entries need more space than the segments and the disk reserve
          * have. */
         i++, last += 64) {
        append(3, last, last == 1 ? 1 : 3, 64, 1);
        diskrig_poll(&g, 1);
    }
    for (int i = 0; i < 200; i++)
        diskrig_poll(&g, 1);
    ck_assert_uint_lt(status().stored_index, status().last_index);
    offer_at(last + 1000);
    for (unsigned n = 0; n < CHUNKS; n++)
        chunk_of(n, last + 1000);
    diskrig_await(&g, status().snapshot_index == last + 1000);
    ck_assert_int_eq(g.fatal, ST_OK);
    append(3, last + 1000, 3, 5, last + 1005);
    diskrig_settle(&g);
    ck_assert_uint_eq(g.applied, last + 1005);
    g.sys = NULL;
    restart();
    ck_assert_uint_eq(status().first_index, last + 1001);
    ck_assert_uint_eq(status().last_index, last + 1005);
}
END_TEST

START_TEST(an_installed_snapshot_replaces_the_log_and_appends_continue)
{
    append(3, 1, 1, 50, 40);
    diskrig_poll(&g, 5);
    offer();
    for (unsigned n = 0; n < CHUNKS; n++)
        chunk(n);
    wait_for_install();
    ck_assert_uint_eq(g.restored, 1000);
    ck_assert_uint_eq(g.state, 4711);
    ck_assert_uint_eq(status().first_index, 1001);
    ck_assert_uint_eq(status().last_index, 1000);
    ck_assert_uint_eq(status().applied_hash, 99);
    ck_assert(!diskrig_exists(&g, "snapshots/incoming.tmp"));
    append(3, 1000, 3, 20, 1020);
    diskrig_settle(&g);
    ck_assert_uint_eq(g.applied, 1020);
    uint64_t state = g.state;
    restart();
    ck_assert_uint_eq(g.restored, 1000);
    ck_assert_uint_eq(status().last_index, 1020);
    append(3, 1020, 3, 0, 1020);
    diskrig_settle(&g);
    ck_assert_uint_eq(g.state, state);
}
END_TEST

START_TEST(a_node_killed_during_a_transfer_keeps_its_old_state)
{
    append(3, 1, 1, 50, 40);
    diskrig_poll(&g, 5);
    for (unsigned until = 0; until < CHUNKS; until++) {
        offer();
        for (unsigned n = 0; n < until; n++)
            chunk(n);
        for (int i = 0; i < 10; i++)
            diskrig_poll(&g, 2);
        restart();
        ck_assert_uint_eq(status().last_index, 51);
        ck_assert_uint_eq(status().snapshot_index, 0);
        ck_assert(!diskrig_exists(&g, "snapshots/incoming.tmp"));
    }
    offer();
    for (unsigned n = 0; n < CHUNKS; n++)
        chunk(n);
    wait_for_install();
}
END_TEST

START_TEST(a_node_killed_during_an_install_has_the_old_or_the_new_state)
{
    unsigned old = 0;
    unsigned new = 0;
    for (int polls = 0; polls < 40; polls++) {
        append(3, 1, 1, 50, 40);
        diskrig_poll(&g, 5);
        offer();
        for (unsigned n = 0; n < CHUNKS; n++)
            chunk(n);
        for (int i = 0; i < polls && status().snapshot_index == 0; i++)
            diskrig_poll(&g, i % 3);
        /* In the last round, wait for the install, so that one round completes it even
         * on a slow disk. */
        if (polls == 39)
            wait_for_install();
        restart();
        if (status().snapshot_index == 1000) {
            ck_assert_uint_eq(status().last_index, 1000);
            ck_assert_uint_eq(g.state, 4711);
            new ++;
        } else {
            ck_assert_uint_eq(status().last_index, 51);
            old++;
        }
        append(3, status().last_index, 3, 1, 0);
        diskrig_poll(&g, 5);
        teardown();
        setup();
    }
    ck_assert_uint_gt(old, 0);
    ck_assert_uint_gt(new, 0);
}
END_TEST

START_TEST(a_transfer_with_the_wrong_bytes_is_refused_and_can_be_repeated)
{
    offer();
    /* Corrupt the snapshot before it is sent. The checksum of each chunk then matches,
     * but that of the entire snapshot does not. */
    snapshot[SNAPSHOT_BYTES / 2] ^= 1;
    for (unsigned n = 0; n < CHUNKS; n++)
        chunk(n);
    diskrig_await(&g, !g.r->incoming.is_active);
    ck_assert_int_eq(g.fatal, ST_OK);
    ck_assert_uint_eq(status().snapshot_index, 0);
    snapshot[SNAPSHOT_BYTES / 2] ^= 1;
    offer();
    for (unsigned n = 0; n < CHUNKS; n++)
        chunk(n);
    wait_for_install();
}
END_TEST

static _Atomic bool is_log_full;

/* Refuses to write to segments, as a full copy-on-write file system does. */
static ssize_t
my_pwritev(int fd, const struct iovec *iov, int count, off_t offset)
{
    char link[64];
    char name[256] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    if (is_log_full && readlink(link, name, sizeof name - 1) > 0 && strstr(name, ".seg") != NULL) {
        errno = ENOSPC;
        return -1;
    }
    return pwritev(fd, iov, count, offset);
}

START_TEST(an_install_supersedes_a_blocked_write)
{
    static const struct disk_sys sys = {.pwritev = my_pwritev};
    g.sys = &sys;
    restart();
    append(3, 1, 1, 5, 1);
    diskrig_settle(&g);
    is_log_full = true;
    append(3, 6, 3, 5, 1);
    diskrig_await(&g, g.disk->is_starved);
    offer();
    for (unsigned n = 0; n < CHUNKS; n++)
        chunk(n);
    wait_for_install();
    is_log_full = false;
    append(3, 1000, 3, 5, 1005);
    diskrig_settle(&g);
    ck_assert_uint_eq(g.applied, 1005);
    restart();
    ck_assert_uint_eq(status().first_index, 1001);
    ck_assert_uint_eq(status().last_index, 1005);
}
END_TEST

START_TEST(an_install_cancels_a_local_snapshot)
{
    uint64_t index;
    append(3, 1, 1, 50, 40);
    diskrig_settle(&g);
    ck_assert_int_eq(rlog_snapshot_begin(g.r, &index), ST_OK);
    rlog_snapshot_write(g.r, blob_copy(slice_of(snapshot, 100)));
    diskrig_await(&g, diskrig_exists(&g, "snapshots/local.tmp"));
    offer();
    for (unsigned n = 0; n < CHUNKS; n++)
        chunk(n);
    wait_for_install();
    diskrig_await(&g, !diskrig_exists(&g, "snapshots/local.tmp"));
    append(3, 1000, 3, 5, 1005);
    diskrig_settle(&g);
    diskrig_snapshot(&g, 100);
    restart();
    ck_assert_uint_eq(g.restored, 1005);
}
END_TEST

static void
install(void)
{
    offer();
    for (unsigned n = 0; n < CHUNKS; n++)
        chunk(n);
    wait_for_install();
}

static void
expect_only_snapshot(void)
{
    ck_assert_msg(diskrig_open(&g) == ST_OK, "%s", g.error.text);
    ck_assert_uint_eq(status().first_index, 1001);
    ck_assert_uint_eq(status().last_index, 1000);
}

START_TEST(a_clean_stop_after_an_install_leaves_a_valid_empty_log)
{
    append(3, 1, 1, 50, 40);
    disk_rlog(g.disk)->ops->sync(g.disk); /* A sync marker becomes due. */
    diskrig_await(&g, g.disk->synced_position == 50);
    install();
    diskrig_close(&g, true);
    expect_only_snapshot();
}
END_TEST

START_TEST(a_clean_stop_after_an_interrupted_install_leaves_a_valid_empty_log)
{
    char name[64];
    size_t size;
    ck_assert(diskrig_name(&g, "log", 0, name));
    uint8_t *old = diskrig_read(&g, name, &size);
    install();
    diskrig_close(&g, false);
    diskrig_write(&g, name, old, size);
    mem_free(old);
    expect_only_snapshot();
    diskrig_close(&g, true);
    expect_only_snapshot();
}
END_TEST

START_TEST(a_power_cut_may_tear_the_first_record_after_an_install)
{
    char name[64];
    size_t size;
    install();
    append(3, 1000, 3, 1, 1000);
    diskrig_close(&g, false);
    ck_assert(diskrig_name(&g, "log", 0, name));
    uint8_t *bytes = diskrig_read(&g, name, &size);
    size_t payload_at = SEGMENT_HEADER_BYTES + DISK_RECORD_HEADER_BYTES;
    ck_assert_mem_eq(bytes + payload_at, "data", 4);
    memset(bytes + payload_at, 0, size - payload_at);
    diskrig_write(&g, name, bytes, size);
    mem_free(bytes);
    snprintf(g.boot_id, sizeof g.boot_id, "boot-2");
    expect_only_snapshot();
}
END_TEST

START_TEST(a_trimmed_log_may_begin_with_entries_that_were_replaced_from_a_lower_index)
{
    char name[64];
    append(2, 1, 1, 10, 1);
    restart(); /* Entry 12 begins a segment. */
    append(2, 11, 2, 5, 1);
    append(3, 5, 2, 20, 25);
    diskrig_settle(&g);
    diskrig_snapshot(&g, 100);
    ck_assert(diskrig_name(&g, "log", 1, name));
    disk_rlog(g.disk)->ops->trim(g.disk, 20);
    diskrig_await(&g, !diskrig_exists(&g, name));
    diskrig_close(&g, true);
    ck_assert_msg(diskrig_open(&g) == ST_OK, "%s", g.error.text);
    ck_assert_uint_eq(status().first_index, 6);
    ck_assert_uint_eq(status().last_index, 25);
    ck_assert_uint_eq(rlog_term_of(g.r, 12), 3);
}
END_TEST

START_TEST(a_partial_snapshot_is_deleted_when_the_log_overtakes_it)
{
    offer_at(30);
    chunk_of(0, 30);
    diskrig_await(&g, diskrig_exists(&g, "snapshots/incoming.tmp"));
    append(3, 1, 1, 20, 21);
    ck_assert(g.r->incoming.is_active);
    append(3, 21, 3, 20, 41);
    ck_assert(!g.r->incoming.is_active);
    diskrig_await(&g, !diskrig_exists(&g, "snapshots/incoming.tmp"));
}
END_TEST

START_TEST(an_install_also_deletes_trimmed_segments_that_still_exist)
{
    char name[64];
    size_t size;
    append(3, 1, 1, 10, 11);
    ck_assert(diskrig_name(&g, "log", 0, name));
    uint8_t *old = diskrig_read(&g, name, &size);
    disk_rlog(g.disk)->ops->trim(g.disk, 5);
    diskrig_await(&g, !diskrig_exists(&g, name));
    diskrig_write(&g, name, old, size); /* As if the background thread were slow. */
    mem_free(old);
    install();
    append(3, 1000, 3, 1, 1000);
    restart();
    ck_assert_uint_eq(status().last_index, 1001);
}
END_TEST

START_TEST(damage_to_the_only_record_after_an_install_is_detected)
{
    char name[64];
    size_t size;
    install();
    append(3, 1000, 3, 1, 1000);
    diskrig_close(&g, true);
    ck_assert(diskrig_name(&g, "log", 0, name));
    uint8_t *bytes = diskrig_read(&g, name, &size);
    diskrig_unlink_all(&g, "log");
    ck_assert_int_eq(diskrig_open(&g), ST_CORRUPT);
    diskrig_write(&g, "boot", "x", 1); /* Only the sync marker remains as evidence. */
    for (size_t at = 0; at < SEGMENT_HEADER_BYTES + DISK_RECORD_HEADER_BYTES + 4; at++) {
        bytes[at] ^= 1;
        diskrig_write(&g, name, bytes, 4096);
        ck_assert_msg(diskrig_open(&g) == ST_CORRUPT, "offset %zu", at);
        bytes[at] ^= 1;
    }
    mem_free(bytes);
}
END_TEST

START_TEST(a_replacement_from_a_lower_index_does_not_hide_lost_segments)
{
    char name[64];
    append(2, 1, 1, 10, 4);
    diskrig_await(&g, g.applied == 4);
    diskrig_snapshot(&g, 100);
    restart();
    append(2, 11, 2, 5, 4);
    append(3, 5, 2, 20, 4);
    diskrig_close(&g, true);
    size_t size;
    ck_assert(diskrig_name(&g, "log", 2, name));
    uint8_t *bytes = diskrig_read(&g, name, &size);
    diskrig_unlink_all(&g, "log"); /* Entry 5 is lost. */
    diskrig_write(&g, name, bytes, size);
    mem_free(bytes);
    ck_assert_int_eq(diskrig_open(&g), ST_CORRUPT);
    ck_assert_ptr_nonnull(strstr(g.error.text, "between the snapshot and the log"));
}
END_TEST

/* In case 1, the lost records replace entries from before the start of their segment. */
START_TEST(a_power_cut_after_a_trim_leaves_a_valid_log)
{
    char name[64];
    size_t size;
    append(2, 1, 1, 10, 1);
    restart(); /* Entry 12 begins a segment. */
    uint64_t index = _i == 0 ? 13 : 8;
    append(2, 11, 2, 2, _i == 0 ? index : 1);
    if (_i == 1)
        append(3, 5, 2, 3, index);
    diskrig_await(&g, g.applied == index);
    diskrig_snapshot(&g, 100);
    ck_assert(diskrig_name(&g, "log", 1, name));
    disk_rlog(g.disk)->ops->trim(g.disk, index);
    diskrig_await(&g, !diskrig_exists(&g, name));
    bool is_synced = g.disk->synced_position == g.disk->position;
    diskrig_close(&g, false);
    ck_assert(diskrig_name(&g, "log", 0, name));
    uint8_t *bytes = diskrig_read(&g, name, &size);
    size_t lost_at = SEGMENT_HEADER_BYTES + (_i == 0 ? DISK_RECORD_HEADER_BYTES : record_bytes(4));
    if (!is_synced)
        memset(bytes + lost_at, 0, size - lost_at);
    diskrig_write(&g, name, bytes, size);
    mem_free(bytes);
    snprintf(g.boot_id, sizeof g.boot_id, "boot-2");
    ck_assert_msg(diskrig_open(&g) == ST_OK, "%s", g.error.text);
    ck_assert_uint_eq(status().last_index, index);
}
END_TEST

Suite *
suite_disk_install(void)
{
    Suite *s = suite_create("disk_install");
    TCase *t = tcase_create("install");
    tcase_set_timeout(t, 120);
    tcase_add_checked_fixture(t, setup, teardown);
    tcase_add_test(t, an_install_supersedes_entries_that_wait_for_space);
    tcase_add_test(t, an_installed_snapshot_replaces_the_log_and_appends_continue);
    tcase_add_test(t, a_node_killed_during_a_transfer_keeps_its_old_state);
    tcase_add_test(t, a_node_killed_during_an_install_has_the_old_or_the_new_state);
    tcase_add_test(t, a_transfer_with_the_wrong_bytes_is_refused_and_can_be_repeated);
    tcase_add_test(t, an_install_supersedes_a_blocked_write);
    tcase_add_test(t, an_install_cancels_a_local_snapshot);
    tcase_add_test(t, a_clean_stop_after_an_install_leaves_a_valid_empty_log);
    tcase_add_test(t, a_clean_stop_after_an_interrupted_install_leaves_a_valid_empty_log);
    tcase_add_test(t, a_power_cut_may_tear_the_first_record_after_an_install);
    tcase_add_test(t, a_trimmed_log_may_begin_with_entries_that_were_replaced_from_a_lower_index);
    tcase_add_test(t, a_partial_snapshot_is_deleted_when_the_log_overtakes_it);
    tcase_add_test(t, an_install_also_deletes_trimmed_segments_that_still_exist);
    tcase_add_test(t, damage_to_the_only_record_after_an_install_is_detected);
    tcase_add_test(t, a_replacement_from_a_lower_index_does_not_hide_lost_segments);
    tcase_add_loop_test(t, a_power_cut_after_a_trim_leaves_a_valid_log, 0, 2);
    suite_add_tcase(s, t);
    return s;
}
