/* Tests of the format version: raising it, and refusing unsupported versions. */
#include "queue/record/format_version.h"

#include "queue/import.h"
#include "queue/record/record_codec.h"
#include "queue/snapshot/snapshot_format.h"
#include "queue/snapshot/snapshot_write.h"
#include "rig.h"
#include "suites.h"

static void
raise_version(struct rig *rig, uint32_t version)
{
    struct record record = {.type = RECORD_FORMAT_VERSION, .format_version = version};
    rig_begin(rig);
    rig_apply(rig, &record);
    rig_end(rig);
}

static void
take_snapshot(struct state *s, struct bytes *out)
{
    struct snapshot *snapshot = snapshot_begin(s);
    struct blob *chunk;
    snapshot_step(snapshot, UINT32_MAX);
    while ((chunk = snapshot_next(snapshot)) != NULL) {
        bytes_put_slice(out, blob_slice(chunk));
        blob_put(chunk);
    }
    snapshot_end(snapshot);
}

static enum status
load(const struct bytes *snapshot, struct state **ret_state)
{
    struct snapshot_loader *l = snapshot_loader_new();
    enum status st = snapshot_loader_feed(l, slice_of(snapshot->data, snapshot->size));
    if (st == ST_VERSION)
        ck_assert_ptr_nonnull(strstr(snapshot_loader_version_error(l), "newer version"));
    return snapshot_loader_finish(l, ret_state);
}

START_TEST(the_version_never_decreases_and_is_rolled_back_with_its_entry)
{
    struct rig rig;
    rig_init(&rig, 1);
    ck_assert_uint_eq(rig.a->format_version, FORMAT_VERSION_CURRENT);
    rig.a->format_version = rig.b->format_version = FORMAT_VERSION_CURRENT - 1;
    uint64_t before = state_digest(rig.a);
    raise_version(&rig, FORMAT_VERSION_CURRENT);
    ck_assert_uint_eq(rig.a->format_version, FORMAT_VERSION_CURRENT);
    ck_assert_uint_ne(state_digest(rig.a), before);
    rig_rollback(&rig);
    ck_assert_uint_eq(rig.a->format_version, FORMAT_VERSION_CURRENT - 1);
    ck_assert_uint_eq(state_digest(rig.a), before);
    raise_version(&rig, FORMAT_VERSION_CURRENT);
    rig_commit(&rig, 1);
    ck_assert_uint_eq(rig.b->format_version, FORMAT_VERSION_CURRENT);
    ck_assert_uint_eq(state_digest(rig.a), state_digest(rig.b));
    rig.a->format_version = FORMAT_VERSION_CURRENT + 1;
    raise_version(&rig, FORMAT_VERSION_CURRENT);
    ck_assert_uint_eq(rig.a->format_version, FORMAT_VERSION_CURRENT + 1);
    rig_fini(&rig);
}
END_TEST

START_TEST(a_snapshot_is_loaded_only_if_its_version_is_supported)
{
    struct rig rig;
    struct bytes snapshot = {0};
    struct state *loaded = NULL;
    rig_init(&rig, 3);
    take_snapshot(rig.a, &snapshot);
    uint8_t *version = snapshot.data + SNAPSHOT_MAGIC_BYTES;
    ck_assert_uint_eq(get_u16(version), FORMAT_VERSION_CURRENT);
    ck_assert_int_eq(load(&snapshot, &loaded), ST_OK);
    ck_assert_uint_eq(loaded->format_version, FORMAT_VERSION_CURRENT);
    state_free(loaded);
    put_u16(version, FORMAT_VERSION_CURRENT + 1);
    ck_assert_int_eq(load(&snapshot, &loaded), ST_VERSION);
    put_u16(version, 0);
    ck_assert_int_eq(load(&snapshot, &loaded), ST_CORRUPT);
    put_u16(version, 1);
    /* The magic number of the snapshots of pre-release builds. */
    memcpy(snapshot.data, "HFIMAGE1", SNAPSHOT_MAGIC_BYTES);
    ck_assert_int_eq(load(&snapshot, &loaded), ST_CORRUPT);
    bytes_fini(&snapshot);
    rig_fini(&rig);
}
END_TEST

START_TEST(no_record_is_applied_after_an_unsupported_version)
{
    struct state *s = state_new();
    struct bytes entry = {0};
    struct record record = {.type = RECORD_FORMAT_VERSION,
                            .format_version = FORMAT_VERSION_CURRENT + 1};
    entry_begin(&entry, FORMAT_VERSION_CURRENT, 1000);
    entry_add(&entry, &record);
    record = (struct record){.type = RECORD_EPOCH, .leader = 3};
    entry_add(&entry, &record);
    state_apply(s, 1, slice_of(entry.data, entry.size));
    ck_assert(!state_is_readable(s));
    ck_assert_uint_eq(s->epoch_leader, 0);
    ck_assert_uint_eq(s->applied, 0);
    entry.data[1] = FORMAT_VERSION_CURRENT + 1; /* The following entries have the new version. */
    state_apply(s, 2, slice_of(entry.data, entry.size));
    ck_assert_uint_eq(s->epoch_leader, 0);
    char text[FORMAT_VERSION_TEXT_BYTES];
    format_version_describe_unsupported(40, text);
    ck_assert_str_eq(text, "the data has format version 40, but this program supports only "
                           "versions up to 3: run a newer version of holdfastd on this node");
    state_free(s);
    bytes_fini(&entry);
}
END_TEST

#define NEXT (FORMAT_VERSION_CURRENT + 1)

/* A backlog file is written and read without a version, like `old`. */
START_TEST(a_later_field_is_stored_only_in_its_version_or_if_it_is_used)
{
    struct bytes old = {0}, next = {.version = NEXT};
    uint32_t field = 0;
    CODE_SINCE(ENCODER(&old), NEXT, CODE_U32, field);
    CODE_SINCE(ENCODER(&next), NEXT, CODE_U32, field);
    ck_assert(old.size == 0 && !old.exceeds_version && next.size == 4);
    field = 7;
    bytes_clear(&next);
    CODE_SINCE(ENCODER(&old), NEXT, CODE_U32, field);
    CODE_SINCE(ENCODER(&next), NEXT, CODE_U32, field);
    ck_assert(old.size == 4 && old.exceeds_version && !next.exceeds_version);
    struct reader r = reader_of(slice_of(next.data, next.size));
    CODE_SINCE(DECODER(&r), NEXT, CODE_U32, field);
    ck_assert_uint_eq(field, 0);
    r.version = NEXT;
    CODE_SINCE(DECODER(&r), NEXT, CODE_U32, field);
    ck_assert(field == 7 && reader_done(&r));
    bytes_fini(&old);
    bytes_fini(&next);
}
END_TEST

START_TEST(an_import_frame_states_its_version)
{
    struct bytes out = {.version = NEXT};
    struct import_frame frame = {.type = IMPORT_DEAD_SOURCE, .name = slice_from_text("a")};
    import_frame_put(&out, &frame);
    struct slice rest = slice_of(out.data, out.size);
    ck_assert_int_eq(import_frame_next(&rest, FORMAT_VERSION_CURRENT, &frame), ST_VERSION);
    ck_assert_int_eq(import_frame_next(&rest, NEXT, &frame), ST_OK);
    ck_assert_uint_eq(rest.size, 0);
    bytes_fini(&out);
}
END_TEST

Suite *
suite_format_version(void)
{
    Suite *suite = suite_create("format_version");
    TCase *tc = tcase_create("format_version");
    tcase_add_test(tc, the_version_never_decreases_and_is_rolled_back_with_its_entry);
    tcase_add_test(tc, a_snapshot_is_loaded_only_if_its_version_is_supported);
    tcase_add_test(tc, no_record_is_applied_after_an_unsupported_version);
    tcase_add_test(tc, a_later_field_is_stored_only_in_its_version_or_if_it_is_used);
    tcase_add_test(tc, an_import_frame_states_its_version);
    suite_add_tcase(suite, tc);
    return suite;
}
