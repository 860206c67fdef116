/* Tests the offline check of a real data directory, and the repair of a single-node
 * cluster's directory. */
#include "tests/unit/raft/diskrig.h"
#include "tests/unit/raft/suites.h"

#include "base/crc32c.h"
#include "base/mem.h"
#include "raft/disk/format.h"
#include "raft/members.h"
#include "raft/offline/check.h"
#include "raft/offline/entries.h"
#include "raft/offline/init.h"
#include "tests/unit/raft/rig.h"

#include <check.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static struct diskrig g;
static struct diskrig copy;
static struct disk_verdict verdict;
static unsigned files;
static unsigned damaged;
static char damaged_file[64];
static uint64_t damaged_at;

static const uint8_t cluster_id[] = "0123456789abcdef";

/* Treats bytes 16 to 19 of a 40-byte payload as a message body. */
static bool
salvage(struct slice payload, uint32_t crc)
{
    uint8_t bytes[40];
    if (payload.size != sizeof bytes)
        return false;
    for (size_t i = 0; i < sizeof bytes; i++)
        /* The payload bytes that diskrig_submit() generates. */
        bytes[i] = (uint8_t)(i * 7 + sizeof bytes);
    for (size_t i = 0; i < 16; i++)
        bytes[i] = payload.data[i];
    memcpy(bytes + 20, payload.data + 20, 20);
    return crc32c(0, bytes, sizeof bytes) == crc;
}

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

static void
copy_begin(void)
{
    memset(&copy, 0, sizeof copy);
    diskrig_init(&copy);
    diskrig_copy(&copy, &g);
}

static void
found(void *ctx, const struct disk_finding *f)
{
    (void)ctx;
    files++;
    ck_assert(f->is_damaged || strstr(f->detail, "damaged") == NULL);
    if (!f->is_damaged)
        return;
    damaged++;
    snprintf(damaged_file, sizeof damaged_file, "%s", f->file);
    damaged_at = f->offset;
}

static struct disk_options
options_of(struct diskrig *rig)
{
    struct disk_options o = {
        .dir = rig->dir, .node_id = 1, .boot_id = rig->boot_id, .salvage_cb = salvage};
    memcpy(o.cluster_id, cluster_id, 16);
    return o;
}

static enum status
check(struct diskrig *rig)
{
    struct disk_options o = options_of(rig);
    files = damaged = 0;
    damaged_file[0] = 0;
    return disk_check(&o, found, NULL, &verdict);
}

static struct disk_repair
plan(struct diskrig *rig)
{
    struct disk_options o = options_of(rig);
    struct disk_repair m;
    ck_assert_int_eq(disk_repair_plan(&o, &m, &rig->error), ST_OK);
    return m;
}

static void
repair(struct diskrig *rig, const struct disk_repair *m)
{
    char name[DISK_QUARANTINE_NAME_BYTES];
    char path[120];
    char file[64];
    struct disk_options o = options_of(rig);
    ck_assert_int_eq(disk_repair_apply(&o, m, name, &rig->error), ST_OK);
    ck_assert_int_eq(strncmp(name, "quarantine-2", 12), 0);
    for (int i = 0; i < 2; i++) /* The quarantine has an exact copy of every file. */
        for (unsigned n = 0; diskrig_name(&g, i == 0 ? "log" : "snapshots", n, file); n++) {
            size_t size;
            size_t old_size;
            snprintf(path, sizeof path, "%s/%s", name, file);
            uint8_t *was = diskrig_read(&g, file, &old_size);
            uint8_t *is = diskrig_read(rig, path, &size);
            ck_assert_uint_eq(size, old_size);
            ck_assert_mem_eq(is, was, size);
            mem_free(was);
            mem_free(is);
        }
}

static void
flip(struct diskrig *rig, const char *file, size_t at)
{
    size_t size;
    uint8_t *data = diskrig_read(rig, file, &size);
    ck_assert_uint_lt(at, size);
    data[at] ^= 0x10;
    diskrig_write(rig, file, data, size);
    mem_free(data);
}

/* Writes 40 entries of 3000 bytes and five of 40 bytes across several segments, then
 * stops cleanly. */
static void
fill(void)
{
    for (int i = 0; i < 40; i++)
        diskrig_submit(&g, 3000, i % 5 == 0);
    diskrig_settle(&g);
    for (int i = 0; i < 5; i++)
        diskrig_submit(&g, 40, true);
    diskrig_settle(&g);
    diskrig_close(&g, true);
    ck_assert_uint_ge(g.applied, 47);
}

/* Finds the newest file that has an entry with this index, and the offset of that entry. */
static void
locate(uint64_t index, char file[64], size_t *ret_offset)
{
    for (unsigned n = diskrig_count(&g, "log"); n-- > 0 && diskrig_name(&g, "log", n, file);) {
        struct segment_header header;
        struct record_header h;
        size_t size;
        uint8_t *data = diskrig_read(&g, file, &size);
        ck_assert_int_eq(segment_header_get(data, &header), ST_OK);
        size_t at = SEGMENT_HEADER_BYTES;
        while (at + DISK_RECORD_HEADER_BYTES <= size &&
               record_header_get(data + at, header.salt, &h) && h.index != index)
            at += record_bytes(h.size);
        bool is_here = at + DISK_RECORD_HEADER_BYTES <= size &&
                       record_header_get(data + at, header.salt, &h) && h.index == index;
        mem_free(data);
        *ret_offset = at;
        if (is_here)
            return;
    }
    ck_abort_msg("entry %llu is not there", (unsigned long long)index);
}

START_TEST(a_valid_directory_passes_and_is_not_changed)
{
    fill();
    ck_assert_int_eq(check(&g), ST_OK);
    ck_assert_int_eq(verdict.status, ST_OK);
    ck_assert_uint_eq(damaged, 0);
    ck_assert_uint_eq(files, 3 + diskrig_count(&g, "log"));
    ck_assert_uint_eq(verdict.node_id, 1);
    ck_assert_uint_eq(verdict.members.count, 1);
    ck_assert_uint_eq(verdict.first_index, 1);
    ck_assert_uint_eq(verdict.last_index, 47);
    ck_assert(!verdict.is_torn && !verdict.is_crashed && !verdict.is_rejoining);
    struct disk_repair m = plan(&g);
    ck_assert(m.is_possible && m.truncate_segment == 0 && !m.is_meta && !m.is_boot);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    ck_assert_uint_eq(diskrig_last(&g), 48);
}
END_TEST

START_TEST(a_directory_in_use_or_without_data_is_not_checked)
{
    ck_assert_int_eq(check(&g), ST_EXISTS);
    diskrig_close(&g, true);
    ck_assert_int_eq(check(&g), ST_OK);
    dir_remove(g.dir);
    ck_assert_int_eq(check(&g), ST_NOTFOUND);
}
END_TEST

START_TEST(a_flipped_bit_is_reported_with_its_file_and_offset)
{
    char file[64];
    size_t at;
    diskrig_submit(&g, 3000, false);
    diskrig_settle(&g);
    diskrig_snapshot(&g, 300000);
    fill();
    locate(20, file, &at);
    copy_begin();
    flip(&copy, file, at + 500);
    ck_assert_int_eq(check(&copy), ST_OK);
    ck_assert_int_eq(verdict.status, ST_CORRUPT);
    ck_assert_uint_eq(damaged, 1);
    ck_assert_str_eq(damaged_file, file);
    ck_assert_uint_eq(damaged_at, at);
    diskrig_fini(&copy);
    ck_assert(diskrig_name(&g, "snapshots", 0, file));
    static const char *const small[] = {"meta-1", "meta-2", "boot"};
    for (int i = 0; i < 4; i++) {
        copy_begin();
        flip(&copy, i < 3 ? small[i] : file, i < 3 ? 20 : SNAPSHOT_FILE_HEADER_BYTES + 290000);
        ck_assert_int_eq(check(&copy), ST_OK);
        ck_assert_int_eq(verdict.status, i < 3 ? ST_OK : ST_CORRUPT);
        ck_assert_uint_eq(damaged, 1);
        ck_assert_str_eq(damaged_file, i < 3 ? small[i] : file);
        diskrig_fini(&copy);
    }
}
END_TEST

/* Makes writes of the boot file fail, by giving a directory the name of its temporary file. */
static void
block_boot_file(bool is_blocked)
{
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/boot.tmp", g.dir);
    ck_assert_int_eq(is_blocked ? mkdir(path, 0700) : rmdir(path), 0);
}

START_TEST(a_torn_tail_is_reported_but_is_not_corruption)
{
    char file[64];
    size_t at;
    diskrig_submit(&g, 100, false);
    for (int i = 0; i < 3; i++)
        diskrig_poll(&g, 2);
    diskrig_close(&g, false);
    locate(3, file, &at);
    size_t size;
    uint8_t *data = diskrig_read(&g, file, &size);
    memset(data + at + DISK_RECORD_HEADER_BYTES + 50, 0, size - at - DISK_RECORD_HEADER_BYTES - 50);
    diskrig_write(&g, file, data, size);
    mem_free(data);
    ck_assert_int_eq(check(&g), ST_OK);
    ck_assert_int_eq(verdict.status, ST_OK);
    ck_assert(verdict.is_torn);
    ck_assert_uint_eq(verdict.last_index, 2);
    ck_assert_uint_eq(damaged, 0);
    /* The tail must not be truncated before the crash is recorded. */
    block_boot_file(true);
    ck_assert_int_eq(diskrig_open(&g), ST_IO);
    ck_assert_ptr_nonnull(strstr(g.error.text, ": boot: "));
    block_boot_file(false);
    ck_assert_int_eq(check(&g), ST_OK);
    ck_assert(verdict.is_torn);
}
END_TEST

START_TEST(a_corrupt_body_is_counted_and_needs_no_repair)
{
    char file[64];
    size_t at;
    fill();
    locate(44, file, &at);
    copy_begin();
    flip(&copy, file, at + DISK_RECORD_HEADER_BYTES + 17);
    ck_assert_int_eq(check(&copy), ST_OK);
    ck_assert_int_eq(verdict.status, ST_OK);
    ck_assert_uint_eq(verdict.damaged_bodies, 1);
    ck_assert_uint_eq(damaged, 1);
    ck_assert_uint_eq(damaged_at, at);
    struct disk_repair m = plan(&copy);
    ck_assert(m.is_possible && m.truncate_segment == 0);
    copy.salvage_cb = salvage;
    ck_assert_int_eq(diskrig_open(&copy), ST_OK);
    ck_assert_uint_eq(copy.applied, 48);
    /* Corruption outside the body cannot be salvaged. */
    diskrig_close(&copy, true);
    flip(&copy, file, at + DISK_RECORD_HEADER_BYTES + 30);
    ck_assert_int_eq(diskrig_open(&copy), ST_CORRUPT);
    diskrig_fini(&copy);
}
END_TEST

START_TEST(a_repair_truncates_a_corrupt_log_and_reports_the_lost_range)
{
    char file[64];
    size_t at;
    fill();
    for (uint64_t index = 3; index <= 47; index += 11) {
        locate(index, file, &at);
        copy_begin();
        flip(&copy, file, at + (index % 2 == 0 ? 20 : DISK_RECORD_HEADER_BYTES + 5));
        ck_assert_int_eq(diskrig_open(&copy), ST_CORRUPT);
        struct disk_repair m = plan(&copy);
        ck_assert(m.is_possible && !m.by_others && m.truncate_segment != 0);
        ck_assert_uint_eq(m.lost_first, index);
        ck_assert_uint_eq(m.lost_last, 47);
        ck_assert_uint_eq(m.truncate_offset, at);
        ck_assert_ptr_nonnull(strstr(m.reason, "damaged record"));
        size_t size;
        /* Save the corrupt file before the repair. */
        uint8_t *bad = diskrig_read(&copy, file, &size);
        diskrig_write(&g, file, bad, size);
        repair(&copy, &m);
        flip(&g, file, at + (index % 2 == 0 ? 20 : DISK_RECORD_HEADER_BYTES + 5));
        mem_free(bad);
        ck_assert_int_eq(check(&copy), ST_OK);
        ck_assert_int_eq(verdict.status, ST_OK);
        ck_assert(verdict.is_crashed);
        ck_assert_uint_eq(verdict.last_index, index - 1);
        ck_assert_int_eq(diskrig_open(&copy), ST_OK);
        ck_assert_uint_eq(copy.applied, index); /* The new leader adds a barrier. */
        diskrig_fini(&copy);
    }
}
END_TEST

START_TEST(corruption_below_the_snapshot_loses_no_data)
{
    char file[64];
    size_t at;
    for (int i = 0; i < 60; i++)
        diskrig_submit(&g, 3000, false);
    diskrig_settle(&g);
    diskrig_snapshot(&g, 1000);
    for (int i = 0; i < 60; i++)
        diskrig_submit(&g, 3000, false);
    diskrig_settle(&g);
    uint64_t applied = g.applied;
    diskrig_close(&g, true);
    locate(5, file, &at);
    copy_begin();
    flip(&copy, file, at + 20);
    flip(&g, file, at + 20);
    ck_assert_int_eq(diskrig_open(&copy), ST_CORRUPT);
    struct disk_repair m = plan(&copy);
    ck_assert(m.is_possible && m.drop_below != 0 && m.truncate_segment == 0);
    ck_assert_uint_eq(m.lost_first, 0);
    repair(&copy, &m);
    ck_assert_int_eq(diskrig_open(&copy), ST_OK);
    ck_assert_uint_eq(copy.applied, applied + 1);
    diskrig_fini(&copy);
}
END_TEST

START_TEST(a_corrupt_snapshot_is_dropped_if_the_log_covers_it)
{
    char file[64];
    for (int i = 0; i < 20; i++)
        diskrig_submit(&g, 300, false);
    diskrig_settle(&g);
    diskrig_snapshot(&g, 300000);
    uint64_t state = g.state;
    uint64_t applied = g.applied;
    diskrig_close(&g, true);
    ck_assert(diskrig_name(&g, "snapshots", 0, file));
    flip(&g, file, SNAPSHOT_FILE_HEADER_BYTES + 290000);
    copy_begin();
    ck_assert_int_eq(diskrig_open(&copy), ST_CORRUPT);
    ck_assert_ptr_nonnull(strstr(copy.error.text, "damaged chunk"));
    ck_assert_str_eq(copy.error.file, file);
    diskrig_fini(&copy);
    /* Use a new copy, because the failed start truncated the unused space of the
     * log. */
    copy_begin();
    struct disk_repair m = plan(&copy);
    ck_assert(m.is_possible && m.drops_snapshots && m.keep_snapshot == 0);
    ck_assert_uint_eq(m.lost_first, 0);
    repair(&copy, &m);
    ck_assert_int_eq(diskrig_open(&copy), ST_OK);
    ck_assert_uint_eq(copy.restored, 0);
    ck_assert_uint_eq(copy.applied, applied + 1);
    ck_assert_uint_eq(copy.state, state * 31 + copy.applied);
    diskrig_fini(&copy);
}
END_TEST

START_TEST(a_single_node_without_meta_gets_a_higher_term)
{
    fill();
    flip(&g, "meta-1", 20);
    flip(&g, "meta-2", 30);
    copy_begin();
    ck_assert_int_eq(diskrig_open(&copy), ST_CORRUPT);
    ck_assert(copy.error.is_final);
    ck_assert_int_eq(check(&copy), ST_OK);
    ck_assert_int_eq(verdict.status, ST_CORRUPT);
    ck_assert_uint_eq(damaged, 2);
    struct disk_repair m = plan(&copy);
    ck_assert(m.is_possible && m.is_meta);
    ck_assert_uint_eq(m.term, 3);
    ck_assert_uint_eq(m.lost_first, 0);
    struct disk_options o = options_of(&copy);
    o.node_id = 0; /* As if no configuration file had been specified. */
    ck_assert_int_eq(disk_repair_plan(&o, &m, &g.error), ST_OK);
    ck_assert(!m.is_possible);
    m = plan(&copy);
    repair(&copy, &m);
    ck_assert_int_eq(diskrig_open(&copy), ST_OK);
    ck_assert_uint_eq(copy.applied, 48);
    diskrig_fini(&copy);
}
END_TEST

START_TEST(a_member_of_a_larger_cluster_is_not_repaired_locally)
{
    struct rlog_members members = {.count = 3};
    char file[64];
    size_t at;
    for (uint32_t i = 0; i < 3; i++) {
        members.members[i].id = i + 1;
        members.members[i].is_voter = true;
        snprintf(members.members[i].address, 128, "node%u:7000", i + 1);
    }
    diskrig_close(&g, true);
    dir_remove(g.dir);
    ck_assert_int_eq(disk_init(g.dir, 1, cluster_id, &members, &g.error), ST_OK);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    diskrig_close(&g, true);
    locate(1, file, &at);
    flip(&g, file, at + DISK_RECORD_HEADER_BYTES + 20);
    struct disk_repair m = plan(&g);
    ck_assert(!m.is_possible); /* No intact record lists the members. */
    flip(&g, file, at + DISK_RECORD_HEADER_BYTES + 20);
    diskrig_write(&g, "boot", "x", 1);
    flip(&g, "meta-1", 3);
    flip(&g, "meta-2", 3);
    m = plan(&g);
    ck_assert(!m.is_possible && m.is_meta);
    ck_assert_ptr_nonnull(strstr(m.reason, "not the only voter"));
}
END_TEST

static int
refuse_log_directory(int fd, const char *name, mode_t mode)
{
    errno = ENOSPC;
    return strcmp(name, "log") == 0 ? -1 : mkdirat(fd, name, mode);
}

START_TEST(an_entry_is_not_replaced_without_space_for_its_copy)
{
    static const struct disk_sys full = {.mkdirat = refuse_log_directory};
    char name[DISK_QUARANTINE_NAME_BYTES];
    struct disk_entries *entries;
    struct rlog_entry entry;
    fill();
    struct disk_options o = options_of(&g);
    o.sys = &full;
    ck_assert_int_eq(disk_entries_open(&o, true, &entries, &g.error), ST_OK);
    ck_assert_int_eq(disk_entries_read(entries, 10, &entry), ST_OK);
    ck_assert_int_eq(disk_entries_replace(entries, &entry, 1, "test", name, &g.error), ST_FULL);
    ck_assert_ptr_nonnull(strstr(g.error.text, "the quarantine directory"));
    blob_put(entry.blob);
    disk_entries_close(entries);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    ck_assert_uint_eq(g.applied, 48);
}
END_TEST

START_TEST(a_repair_that_fails_to_write_can_be_repeated)
{
    char name[DISK_QUARANTINE_NAME_BYTES];
    fill();
    flip(&g, "meta-1", 50);
    flip(&g, "meta-2", 50);
    struct disk_repair m = plan(&g);
    struct disk_options o = options_of(&g);
    block_boot_file(true);
    ck_assert_int_eq(disk_repair_apply(&o, &m, name, &g.error), ST_IO);
    ck_assert_ptr_nonnull(strstr(g.error.text, "writing"));
    m = plan(&g);
    block_boot_file(false);
    ck_assert_int_eq(disk_repair_apply(&o, &m, name, &g.error), ST_OK);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    ck_assert_uint_eq(g.applied, 48);
}
END_TEST

static void
append_at(uint64_t index, enum rlog_type type, struct slice payload)
{
    struct rlog_disk *log = disk_rlog(g.disk);
    struct rlog_entry entry = {.index = index,
                               .term = log->found.term,
                               .type = type,
                               .is_sync = true,
                               .crc = crc32c(0, payload.data, payload.size),
                               .blob = blob_copy(payload),
                               .size = (uint32_t)payload.size};
    (void)log->ops->append(log->ctx, &entry, 1);
    blob_put(entry.blob);
}

/* Appends an entry to the stopped node's log, in a new segment. Returns its index. */
static uint64_t
append_offline(enum rlog_type type, struct slice payload)
{
    ck_assert_int_eq(diskrig_open_disk(&g), ST_OK);
    const struct rlog_found *log = &disk_rlog(g.disk)->found;
    uint64_t index = log->first_index + log->count;
    append_at(index, type, payload);
    diskrig_close(&g, true);
    return index;
}

static uint64_t
set_voters(uint32_t count)
{
    struct rlog_members members;
    struct bytes payload = {0};
    rig_members(count, &members);
    rlog_members_encode(&members, &payload);
    uint64_t index = append_offline(RLOG_CHANGE, slice_of(payload.data, payload.size));
    bytes_fini(&payload);
    return index;
}

/* Overwrites an uncommitted entry of the stopped node, as a new leader would. */
static void
replace_offline(uint64_t index)
{
    ck_assert_int_eq(diskrig_open_disk(&g), ST_OK);
    append_at(index, RLOG_COMMAND, slice_from_text("replacement"));
    diskrig_close(&g, true);
}

static void
flip_payload(uint64_t index, size_t offset)
{
    char file[64];
    size_t at;
    locate(index, file, &at);
    flip(&g, file, at + DISK_RECORD_HEADER_BYTES + offset);
}

enum damage {
    IN_BODY,
    IN_RECORD,
    IN_SEGMENT_HEADER,
    IN_SNAPSHOT_HEADER,
    IN_SNAPSHOT_CHUNK,
    DAMAGE_COUNT
};

START_TEST(a_cluster_that_grew_after_the_damage_restores_the_node)
{
    char file[64];
    size_t at;
    diskrig_snapshot(&g, 100);
    fill();
    locate(set_voters(3), file, &at);
    if (_i >= IN_SNAPSHOT_HEADER)
        ck_assert(diskrig_name(&g, "snapshots", 0, file));
    if (_i <= IN_RECORD)
        flip_payload(44, _i == IN_BODY ? 17 : 30);
    else
        flip(&g, file, _i == IN_SNAPSHOT_CHUNK ? SNAPSHOT_FILE_HEADER_BYTES + 50 : 3);
    g.salvage_cb = salvage;
    ck_assert_int_eq(diskrig_open(&g), ST_CORRUPT);
    ck_assert_uint_eq(g.error.members.count, 3);
    ck_assert(plan(&g).by_others);
}
END_TEST

START_TEST(a_cluster_that_shrank_after_the_damage_has_no_other_copy)
{
    fill();
    set_voters(3);
    uint64_t index = append_offline(RLOG_COMMAND, slice_from_text("data"));
    set_voters(1);
    flip_payload(index, 0);
    ck_assert_int_eq(diskrig_open(&g), ST_CORRUPT);
    ck_assert_uint_eq(g.error.members.count, 1);
    ck_assert(!plan(&g).by_others);
}
END_TEST

START_TEST(a_salvaged_log_still_opens_with_a_second_member)
{
    fill();
    flip_payload(44, 17);
    g.salvage_cb = salvage;
    set_voters(2);
    ck_assert_int_eq(diskrig_open_disk(&g), ST_OK);
}
END_TEST

START_TEST(a_repair_does_not_make_one_of_two_voters_the_only_one)
{
    fill();
    set_voters(2);
    flip_payload(append_offline(RLOG_COMMAND, slice_from_text("data")), 0);
    ck_assert(plan(&g).is_possible);
    flip_payload(20, 0);
    ck_assert(!plan(&g).is_possible);
}
END_TEST

/* The cluster grows from _i voters. The log then lists only those, so no intact entry shows that
 * the node needs the others. */
START_TEST(a_repair_does_not_undo_a_destroyed_change_of_the_voters)
{
    fill();
    set_voters((uint32_t)_i);
    flip_payload(set_voters((uint32_t)_i + 1), 0);
    struct disk_repair m = plan(&g);
    ck_assert(!m.is_possible && !m.by_others);
    ck_assert_ptr_nonnull(strstr(m.reason, "split the cluster"));
}
END_TEST

START_TEST(a_repair_does_not_undo_a_change_of_the_voters_in_a_missing_segment)
{
    char file[64];
    char path[PATH_MAX];
    size_t at;
    fill();
    locate(set_voters(3), file, &at);
    snprintf(path, sizeof path, "%s/%s", g.dir, file);
    ck_assert_int_eq(unlink(path), 0);
    ck_assert(!plan(&g).is_possible);
}
END_TEST

START_TEST(a_node_that_is_the_only_voter_again_can_be_repaired)
{
    fill();
    set_voters(2);
    set_voters(1);
    flip_payload(20, 0);
    ck_assert(plan(&g).is_possible);
}
END_TEST

START_TEST(a_repair_may_undo_the_nodes_own_promotion)
{
    struct rlog_members members;
    struct bytes payload = {0};
    fill();
    rig_members(2, &members);
    members.members[0].is_voter = false;
    rlog_members_encode(&members, &payload);
    append_offline(RLOG_CHANGE, slice_of(payload.data, payload.size));
    bytes_fini(&payload);
    uint64_t index = append_offline(RLOG_COMMAND, slice_from_text("data"));
    set_voters(2);
    flip_payload(index, 0);
    struct disk_repair m = plan(&g);
    ck_assert(m.is_possible && !m.by_others);
}
END_TEST

/* Leaves a change to two voters only in the meta files, without a record of a clean stop. */
static void
lose_change_to_two_voters(void)
{
    char file[64];
    char path[PATH_MAX];
    size_t at;
    locate(set_voters(2), file, &at);
    snprintf(path, sizeof path, "%s/%s", g.dir, file);
    ck_assert_int_eq(unlink(path), 0);
    snprintf(path, sizeof path, "%s/boot", g.dir);
    ck_assert_int_eq(unlink(path), 0);
}

START_TEST(a_node_that_has_lost_its_later_members_does_not_start_alone)
{
    fill();
    lose_change_to_two_voters();
    ck_assert_int_eq(diskrig_open_disk(&g), ST_CORRUPT);
    struct disk_repair m = plan(&g);
    ck_assert(!m.is_possible && !m.by_others);
    ck_assert_ptr_nonnull(strstr(m.reason, "split the cluster"));
}
END_TEST

/* The meta files record a promotion before the log has it. */
START_TEST(a_node_starts_after_a_crash_during_the_first_promotion)
{
    struct rlog_members members;
    struct bytes payload = {0};
    fill();
    rig_members(2, &members);
    members.members[1].is_voter = false;
    rlog_members_encode(&members, &payload);
    append_offline(RLOG_CHANGE, slice_of(payload.data, payload.size));
    bytes_fini(&payload);
    lose_change_to_two_voters();
    ck_assert_int_eq(diskrig_open_disk(&g), ST_OK);
}
END_TEST

enum { BEFORE_CHANGE, AFTER_RESTART, IN_REPLACEMENT, REPLACED_DAMAGE_COUNT };

START_TEST(a_replaced_demotion_does_not_hide_that_the_others_have_the_data)
{
    char file[64];
    size_t at;
    fill();
    set_voters(3);
    uint64_t index = set_voters(2);
    replace_offline(index);
    if (_i == AFTER_RESTART)
        index = append_offline(RLOG_COMMAND, slice_from_text("data"));
    locate(_i == BEFORE_CHANGE ? 20 : index, file, &at);
    flip(&g, file, at);
    ck_assert(plan(&g).by_others);
    ck_assert_int_eq(diskrig_open_disk(&g), ST_CORRUPT);
    ck_assert_uint_eq(g.error.members.count, 3);
}
END_TEST

/* The promotion of a third voter is replaced, and the damage is before it or after it. */
START_TEST(a_replaced_change_of_the_voters_does_not_prevent_a_repair)
{
    fill();
    set_voters(2);
    uint64_t index = append_offline(RLOG_COMMAND, slice_from_text("data"));
    replace_offline(set_voters(3));
    if (_i == AFTER_RESTART)
        index = append_offline(RLOG_COMMAND, slice_from_text("data"));
    flip_payload(index, 0);
    struct disk_repair m = plan(&g);
    ck_assert(m.is_possible && !m.by_others);
}
END_TEST

/* The replaced entry would have made the node the only voter, which is exempt from the check. */
START_TEST(a_replaced_change_does_not_let_a_repair_undo_an_earlier_one)
{
    fill();
    set_voters(2);
    replace_offline(set_voters(1));
    flip_payload(20, 0);
    ck_assert(!plan(&g).is_possible);
}
END_TEST

Suite *
suite_disk_check(void)
{
    Suite *s = suite_create("disk_check");
    TCase *t = tcase_create("check");
    tcase_set_timeout(t, 300);
    tcase_add_checked_fixture(t, setup, teardown);
    tcase_add_test(t, a_valid_directory_passes_and_is_not_changed);
    tcase_add_test(t, a_directory_in_use_or_without_data_is_not_checked);
    tcase_add_test(t, a_flipped_bit_is_reported_with_its_file_and_offset);
    tcase_add_test(t, a_torn_tail_is_reported_but_is_not_corruption);
    tcase_add_test(t, a_corrupt_body_is_counted_and_needs_no_repair);
    tcase_add_test(t, a_repair_truncates_a_corrupt_log_and_reports_the_lost_range);
    tcase_add_test(t, corruption_below_the_snapshot_loses_no_data);
    tcase_add_test(t, a_corrupt_snapshot_is_dropped_if_the_log_covers_it);
    tcase_add_test(t, a_single_node_without_meta_gets_a_higher_term);
    tcase_add_test(t, a_member_of_a_larger_cluster_is_not_repaired_locally);
    tcase_add_test(t, an_entry_is_not_replaced_without_space_for_its_copy);
    tcase_add_test(t, a_repair_that_fails_to_write_can_be_repeated);
    tcase_add_loop_test(t, a_cluster_that_grew_after_the_damage_restores_the_node, 0, DAMAGE_COUNT);
    tcase_add_test(t, a_cluster_that_shrank_after_the_damage_has_no_other_copy);
    tcase_add_test(t, a_salvaged_log_still_opens_with_a_second_member);
    tcase_add_test(t, a_repair_does_not_make_one_of_two_voters_the_only_one);
    tcase_add_loop_test(t, a_repair_does_not_undo_a_destroyed_change_of_the_voters, 1, 3);
    tcase_add_test(t, a_repair_does_not_undo_a_change_of_the_voters_in_a_missing_segment);
    tcase_add_test(t, a_node_that_is_the_only_voter_again_can_be_repaired);
    tcase_add_test(t, a_repair_may_undo_the_nodes_own_promotion);
    tcase_add_test(t, a_node_that_has_lost_its_later_members_does_not_start_alone);
    tcase_add_test(t, a_node_starts_after_a_crash_during_the_first_promotion);
    tcase_add_loop_test(t, a_replaced_demotion_does_not_hide_that_the_others_have_the_data, 0,
                        REPLACED_DAMAGE_COUNT);
    tcase_add_loop_test(t, a_replaced_change_of_the_voters_does_not_prevent_a_repair, 0,
                        IN_REPLACEMENT);
    tcase_add_test(t, a_replaced_change_does_not_let_a_repair_undo_an_earlier_one);
    suite_add_tcase(s, t);
    return s;
}
