/* Tests the backup file format in memory. The reader must return the written data, and
 * must reject a file that was modified, truncated or extended. */
#include "backup/format.h"

#include "backup/load.h"
#include "base/crc32c.h"
#include "base/limits.h"
#include "base/mem.h"
#include "queue/admin.h"
#include "queue/message/ledger.h"
#include "suites.h"

#include <malloc.h>
#include <stdio.h>
#include <string.h>

#define LONG_BYTES  (2 * LIMIT_SNAPSHOT_CHUNK + 1000)
#define SHORT_BYTES 100

static struct bytes snapshot;
static struct bytes file;
static struct bytes got;

static const struct backup_info INFO = {
    .cluster_id = "0123456789abcde",
    .node_id = 1,
    .index = 2006,
    .term = 2,
    .applied_hash = UINT64_C(0x1122334455667788),
    .time_ms = UINT64_C(1796060208624),
    .queue = "orders",
    .version = "0.1.0",
};

/* Writes `file` with the contents of `snapshot`. */
static void
wrap_snapshot(void)
{
    struct backup_writer w;
    struct backup_info info = INFO;
    size_t snapshot_bytes = snapshot.size;
    bytes_clear(&file);
    info.snapshot_bytes = snapshot_bytes;
    info.snapshot_crc = crc32c(0, snapshot.data, snapshot.size);
    backup_put_header(&w, &info, &file);
    for (size_t at = 0; at < snapshot_bytes; at += LIMIT_SNAPSHOT_CHUNK) {
        size_t left = snapshot_bytes - at;
        backup_put_chunk(
            &w,
            slice_of(snapshot.data + at, left < LIMIT_SNAPSHOT_CHUNK ? left : LIMIT_SNAPSHOT_CHUNK),
            &file);
    }
    backup_put_end(&w, &file);
    ck_assert_uint_eq(file.size, backup_file_bytes(snapshot_bytes));
}

static void
make_file(size_t snapshot_bytes)
{
    bytes_clear(&snapshot);
    bytes_clear(&got);
    for (size_t i = 0; i < snapshot_bytes; i++)
        bytes_put_u8(&snapshot, (uint8_t)(i * 31 / 7));
    wrap_snapshot();
}

static void
tear_down(void)
{
    bytes_fini(&snapshot);
    bytes_fini(&file);
    bytes_fini(&got);
}

static enum status
snapshot_cb(void *ctx, struct slice chunk)
{
    (void)ctx;
    bytes_put_slice(&got, chunk);
    return ST_OK;
}

static enum status
refuse_cb(void *ctx, struct slice chunk)
{
    (void)ctx;
    (void)chunk;
    return ST_NOMEM;
}

/* Feeds the file to a reader, chunk bytes at a time. reason and counts may be NULL. */
static enum status
read_all(size_t chunk, char reason[BACKUP_REASON_BYTES], struct backup_counts *counts)
{
    struct backup_reader *r = backup_reader_new(snapshot_cb, NULL);
    enum status st = ST_OK;
    bytes_clear(&got);
    for (size_t at = 0; at < file.size && st == ST_OK; at += chunk) {
        size_t left = file.size - at;
        st = backup_reader_feed(r, slice_of(file.data + at, left < chunk ? left : chunk));
    }
    enum status end = backup_reader_finish(r);
    ck_assert(st == ST_OK || end == st);
    ck_assert_int_eq(end == ST_OK, backup_reader_error(r)[0] == '\0');
    if (reason != NULL)
        memcpy(reason, backup_reader_error(r), BACKUP_REASON_BYTES);
    if (counts != NULL)
        *counts = *backup_reader_counts(r);
    backup_reader_free(r);
    return end;
}

START_TEST(snapshot_round_trips_with_any_read_size)
{
    static const size_t sizes[] = {1, 7, 512, 4096, 1000000};
    make_file(LONG_BYTES);
    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        ck_assert_int_eq(read_all(sizes[i], NULL, NULL), ST_OK);
        ck_assert(
            slice_equal(slice_of(got.data, got.size), slice_of(snapshot.data, snapshot.size)));
    }
}
END_TEST

START_TEST(header_round_trips)
{
    make_file(SHORT_BYTES);
    struct backup_reader *r = backup_reader_new(snapshot_cb, NULL);
    ck_assert_ptr_null(backup_reader_info(r));
    ck_assert_int_eq(backup_reader_feed(r, slice_of(file.data, BACKUP_HEADER_BYTES)), ST_OK);
    const struct backup_info *i = backup_reader_info(r);
    ck_assert_mem_eq(i->cluster_id, INFO.cluster_id, sizeof i->cluster_id);
    ck_assert_uint_eq(i->node_id, 1);
    ck_assert_uint_eq(i->index, 2006);
    ck_assert_uint_eq(i->term, 2);
    ck_assert_uint_eq(i->applied_hash, INFO.applied_hash);
    ck_assert_uint_eq(i->time_ms, INFO.time_ms);
    ck_assert_uint_eq(i->snapshot_bytes, SHORT_BYTES);
    ck_assert_str_eq(i->queue, "orders");
    ck_assert_str_eq(i->version, "0.1.0");
    backup_reader_free(r);
}
END_TEST

START_TEST(counts_come_from_the_end_of_the_snapshot)
{
    struct backup_counts counts;
    /* The counts at the end of the snapshot span two chunks. */
    make_file(LIMIT_SNAPSHOT_CHUNK + 3);
    ck_assert_int_eq(read_all(1000, NULL, &counts), ST_OK);
    ck_assert_uint_eq(counts.queues, get_u64(snapshot.data + snapshot.size - 40));
    ck_assert_uint_eq(counts.messages, get_u64(snapshot.data + snapshot.size - 16));
    ck_assert_uint_eq(counts.digest, get_u64(snapshot.data + snapshot.size - 8));
}
END_TEST

START_TEST(every_flipped_bit_is_refused)
{
    make_file(SHORT_BYTES);
    for (size_t i = 0; i < file.size; i++)
        for (int bit = 0; bit < 8; bit++) {
            file.data[i] ^= (uint8_t)(1 << bit);
            ck_assert_msg(read_all(file.size, NULL, NULL) == ST_CORRUPT, "byte %zu", i);
            file.data[i] ^= (uint8_t)(1 << bit);
        }
    ck_assert_int_eq(read_all(file.size, NULL, NULL), ST_OK);
}
END_TEST

START_TEST(every_truncation_is_reported_with_its_offset)
{
    char reason[BACKUP_REASON_BYTES];
    char want[64];
    make_file(SHORT_BYTES);
    size_t complete = file.size;
    for (file.size = 0; file.size < complete; file.size++) {
        ck_assert_int_eq(read_all(64, reason, NULL), ST_CORRUPT);
        (void)snprintf(want, sizeof want, "at offset %zu: ", file.size);
        ck_assert_msg(strstr(reason, want) == reason, "%s", reason);
        ck_assert_ptr_nonnull(strstr(reason, "incomplete"));
    }
}
END_TEST

START_TEST(corruption_is_reported_with_the_chunk_offset)
{
    char reason[BACKUP_REASON_BYTES];
    char want[64];
    make_file(LONG_BYTES);
    /* The offset of the second chunk. */
    size_t at = BACKUP_HEADER_BYTES + LIMIT_SNAPSHOT_CHUNK + 8;
    file.data[at + 5000] ^= 1;
    ck_assert_int_eq(read_all(4096, reason, NULL), ST_CORRUPT);
    (void)snprintf(want, sizeof want, "at offset %zu: corrupt chunk", at + 8);
    ck_assert_msg(strstr(reason, want) == reason, "%s", reason);
    /* The intact first chunk was returned. */
    ck_assert_uint_eq(got.size, LIMIT_SNAPSHOT_CHUNK);
}
END_TEST

START_TEST(trailing_data_is_refused)
{
    char reason[BACKUP_REASON_BYTES];
    make_file(SHORT_BYTES);
    bytes_put_u8(&file, 0);
    ck_assert_int_eq(read_all(file.size, reason, NULL), ST_CORRUPT);
    ck_assert_ptr_nonnull(strstr(reason, "follows the end"));
}
END_TEST

START_TEST(swapped_chunks_are_refused)
{
    make_file(LONG_BYTES);
    uint8_t *first = file.data + BACKUP_HEADER_BYTES;
    size_t size = LIMIT_SNAPSHOT_CHUNK + 8;
    uint8_t *copy = mem_alloc(size);
    memcpy(copy, first, size);
    memmove(first, first + size, size);
    memcpy(first + size, copy, size);
    mem_free(copy);
    ck_assert_int_eq(read_all(4096, NULL, NULL), ST_CORRUPT);
    ck_assert_uint_eq(got.size, 0);
}
END_TEST

START_TEST(file_of_another_type_is_refused)
{
    char reason[BACKUP_REASON_BYTES];
    make_file(SHORT_BYTES);
    memset(file.data, 'x', BACKUP_HEADER_BYTES);
    ck_assert_int_eq(read_all(file.size, reason, NULL), ST_CORRUPT);
    ck_assert_ptr_nonnull(strstr(reason, "not a Holdfast backup"));
}
END_TEST

START_TEST(newer_format_version_is_reported)
{
    make_file(SHORT_BYTES);
    put_u32(file.data + 8, get_u32(file.data + 8) + 1);
    put_u32(file.data + BACKUP_HEADER_BYTES - 4, crc32c(0, file.data, BACKUP_HEADER_BYTES - 4));
    ck_assert_int_eq(read_all(file.size, NULL, NULL), ST_VERSION);
}
END_TEST

START_TEST(callback_error_stops_the_reader)
{
    make_file(SHORT_BYTES);
    struct backup_reader *r = backup_reader_new(refuse_cb, NULL);
    ck_assert_int_eq(backup_reader_feed(r, slice_of(file.data, file.size)), ST_NOMEM);
    ck_assert_int_eq(backup_reader_finish(r), ST_NOMEM);
    backup_reader_free(r);
}
END_TEST

/* A backup in the layout of man/holdfast-files.5. Bytes that are not listed are zero. */
#define EXAMPLE_SNAPSHOT 40
static const struct {
    size_t at;
    const char *hex;
} EXAMPLE[] = {
    {0, "48464241434b5550 02000000 00000400 3031323334353637 3839616263646500"},
    {32, "0100000000000000 d607000000000000 0200000000000000 8877665544332211"},
    {64, "f0dd872da2010000 2800000000000000 8a6ed028 00000000 6f7264657273"},
    {152, "302e312e30"},
    {508, "1381a3bf"},
    {512, "28000000 eee30359"},
    {520, "0004080d11161a1f 23272c3035393e42 464b4f54585d6165 6a6e73777c808489"},
    {552, "8d92969b9fa3a8ac"},
    {560, "48464241434b4e44 7002000000000000"},
    {576, "0004080d11161a1f 23272c3035393e42 464b4f54585d6165 6a6e73777c808489"},
    {608, "8d92969b9fa3a8ac 9f14ff72 4c6e9f13"},
};

static void
put_hex(uint8_t *out, const char *hex)
{
    while (*hex != '\0') {
        unsigned value = 0;
        if (*hex == ' ') {
            hex++;
            continue;
        }
        ck_assert_int_eq(sscanf(hex, "%2x", &value), 1);
        *out++ = (uint8_t)value;
        hex += 2;
    }
}

START_TEST(man_page_example_matches_the_writer)
{
    uint8_t want[BACKUP_HEADER_BYTES + 8 + EXAMPLE_SNAPSHOT + BACKUP_END_BYTES] = {0};
    make_file(EXAMPLE_SNAPSHOT);
    for (size_t i = 0; i < sizeof EXAMPLE / sizeof EXAMPLE[0]; i++)
        put_hex(want + EXAMPLE[i].at, EXAMPLE[i].hex);
    ck_assert_uint_eq(file.size, sizeof want);
    ck_assert_mem_eq(file.data, want, sizeof want);
}
END_TEST

static int
append_cb(void *ctx, struct slice chunk)
{
    bytes_put_slice(ctx, chunk);
    return 0;
}

/* Loads the backup of an empty queue whose ledger says that `entered` messages have entered it. */
static struct loaded_backup
load_with_ledger(uint64_t entered)
{
    struct state *s = state_new();
    struct record_queue_create create = {.name = slice_from_text("orders")};
    struct loaded_backup loaded;
    char path[32];
    FILE *out = tmpfile();
    settings_defaults(TIER_STANDARD, create.settings);
    queue_create(s, 1, &create, 0)->ledger.entered = entered;
    ck_assert_int_eq(backup_each_chunk(s, append_cb, &snapshot), 0);
    state_free(s);
    wrap_snapshot();
    ck_assert(fwrite(file.data, file.size, 1, out) == 1 && fflush(out) == 0);
    (void)snprintf(path, sizeof path, "/proc/self/fd/%d", fileno(out));
    ck_assert_int_eq(backup_load(&(struct backup_options){.file = path}, &loaded), EXIT_DONE);
    (void)fclose(out);
    return loaded;
}

START_TEST(an_unbalanced_ledger_is_corrected)
{
    struct loaded_backup loaded = load_with_ledger(3);
    ck_assert(ledger_is_balanced(state_queue(loaded.state, 1)));
    backup_unload(&loaded);
}
END_TEST

START_TEST(freed_memory_is_kept_for_reuse_after_a_load)
{
    struct loaded_backup loaded = load_with_ledger(0);
    mem_trim();
    void *buffer = mem_alloc(16 << 20);
    size_t heap_bytes = mallinfo2().arena;
    mem_free(buffer);
    ck_assert_uint_eq(mallinfo2().arena, heap_bytes);
    backup_unload(&loaded);
}
END_TEST

Suite *
backup_file_suite(void)
{
    Suite *s = suite_create("backup_file");
    TCase *tc = tcase_create("backup_file");
    tcase_add_checked_fixture(tc, NULL, tear_down);
    tcase_add_test(tc, snapshot_round_trips_with_any_read_size);
    tcase_add_test(tc, header_round_trips);
    tcase_add_test(tc, counts_come_from_the_end_of_the_snapshot);
    tcase_add_test(tc, every_flipped_bit_is_refused);
    tcase_add_test(tc, every_truncation_is_reported_with_its_offset);
    tcase_add_test(tc, corruption_is_reported_with_the_chunk_offset);
    tcase_add_test(tc, trailing_data_is_refused);
    tcase_add_test(tc, swapped_chunks_are_refused);
    tcase_add_test(tc, file_of_another_type_is_refused);
    tcase_add_test(tc, newer_format_version_is_reported);
    tcase_add_test(tc, callback_error_stops_the_reader);
    tcase_add_test(tc, man_page_example_matches_the_writer);
    tcase_add_test(tc, an_unbalanced_ledger_is_corrected);
    tcase_add_test(tc, freed_memory_is_kept_for_reuse_after_a_load);
    suite_add_tcase(s, tc);
    return s;
}
