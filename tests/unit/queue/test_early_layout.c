/* Tests the early layout of format version 1. tests/e2e/cluster/released_data.test.mjs reads real
 * data in that layout. */
#include "queue/record/early_layout.h"

#include "queue/snapshot/snapshot_write.h"
#include "queue/stats_history.h"
#include "rig.h"
#include "suites.h"

#define START_SECS    1796000000u
#define EARLY_COLUMNS 10

/* Applies an entry with one record, without the last cut_bytes of that record. */
static void
apply_cut(struct state *s, struct record record, size_t cut_bytes)
{
    struct bytes entry = {0};
    entry_begin(&entry, FORMAT_VERSION_FIRST, (START_SECS + s->applied + 1) * 1000);
    entry_add(&entry, &record);
    entry.size -= cut_bytes;
    put_u32(entry.data + ENTRY_HEADER_BYTES + 1,
            (uint32_t)(entry.size - ENTRY_HEADER_BYTES - RECORD_HEADER_BYTES));
    state_apply(s, s->applied + 1, slice_of(entry.data, entry.size));
    bytes_fini(&entry);
}

/* Applies one record of an early log, whose last record is an epoch in the current layout. */
static void
apply_step(struct state *s, size_t step)
{
    static const struct {
        enum record_type type;
        size_t cut_bytes;
    } log[] = {{RECORD_EPOCH, 8},      {RECORD_QUEUE_CREATE, 0}, {RECORD_LEDGER_ADD, 8},
               {RECORD_STATS_ROW, 40}, {RECORD_STATS_ROW, 40},   {RECORD_STATS_SEAL, 0},
               {RECORD_STATS_ROW, 40}, {RECORD_EPOCH, 0}};
    struct record record = rig_sample(log[step].type);
    record.queue = record_has_queue(record.type) ? 1 : 0;
    if (record.type == RECORD_STATS_ROW)
        record.stats.at_secs = START_SECS + step;
    if (record.type == RECORD_STATS_SEAL)
        record.stats_segment = 5;
    apply_cut(s, record, log[step].cut_bytes);
}

#define STEPS 8

/* Finishes a snapshot and returns the state that it contains. */
static struct state *
load(struct snapshot *snapshot)
{
    struct snapshot_loader *loader = snapshot_loader_new();
    struct state *loaded = NULL;
    snapshot_step(snapshot, UINT32_MAX);
    for (struct blob *chunk; (chunk = snapshot_next(snapshot)) != NULL; blob_put(chunk))
        ck_assert_int_eq(snapshot_loader_feed(loader, blob_slice(chunk)), ST_OK);
    snapshot_end(snapshot);
    ck_assert_int_eq(snapshot_loader_finish(loader, &loaded), ST_OK);
    return loaded;
}

START_TEST(the_converted_state_does_not_depend_on_the_index_of_the_snapshot)
{
    struct state *s = state_new();
    struct snapshot *snapshot = NULL;
    for (size_t step = 0; step < STEPS; step++) {
        if (step == (size_t)_i)
            snapshot = snapshot_begin(s); /* It is still in progress at the conversion. */
        apply_step(s, step);
        ck_assert(s->is_early == (step < STEPS - 1));
    }
    struct state *other = load(snapshot);
    for (size_t step = (size_t)_i; step < STEPS; step++)
        apply_step(other, step);
    ck_assert_uint_eq(state_digest(other), state_digest(s));

    const struct queue *q = state_queue(other, 1);
    const struct stats_history_row last = stats_history_last(q->stats);
    ck_assert_uint_eq(last.columns[STATS_LAG], 0);
    ck_assert_uint_eq(last.columns[STATS_INTERVAL], q->settings[SETTING_STATS_FREQUENCY_SECS]);
    ck_assert_uint_gt(q->ledger.entered, 0);
    ck_assert_uint_eq(q->stats_totals[STATS_PUBLISHED], q->ledger.entered);
    state_free(other);
    state_free(s);
}
END_TEST

START_TEST(a_current_queue_frame_that_resembles_an_owner_is_not_early)
{
    struct state *s = state_new();
    apply_step(s, 1);
    struct queue *q = state_queue(s, 1);
    q->failed_deliveries = q->stats_totals[STATS_FAILED] = (uint64_t)_i;
    q->stats_totals[STATS_PUBLISHED] = 'b';
    q->stats_totals[STATS_FINISHED] = 'a';
    struct state *loaded = load(snapshot_begin(s));
    ck_assert(!loaded->is_early);
    ck_assert_uint_eq(state_digest(loaded), state_digest(s));
    state_free(loaded);
    state_free(s);
}
END_TEST

START_TEST(a_sealed_block_of_any_length_is_recognized)
{
    struct stats_history *early = stats_history_new(EARLY_COLUMNS);
    struct stats_history *current = stats_history_new(STATS_STORED_COLUMNS);
    for (uint64_t count = 1; count <= 200; count++) {
        struct stats_history_row row = {.at_secs = START_SECS + 60 * count};
        for (uint32_t i = 0; i < STATS_COLUMNS; i++)
            row.columns[i] = (uint64_t)_i * (count * count + i);
        row.columns[STATS_INTERVAL] = 60;
        stats_history_add(current, &row);
        row.columns[EARLY_COLUMNS - 1] = 60;
        stats_history_add(early, &row);

        ck_assert_ptr_null(early_layout_convert_block(stats_history_rows(current)));
        struct stats_history *converted = early_layout_convert_block(stats_history_rows(early));
        ck_assert_ptr_nonnull(converted);
        ck_assert(slice_equal(stats_history_rows(converted), stats_history_rows(current)));
        stats_history_free(converted);
    }
    stats_history_free(early);
    stats_history_free(current);
}
END_TEST

START_TEST(a_record_of_any_other_length_is_corrupt)
{
    struct record record = rig_sample(RECORD_STATS_ROW);
    struct bytes entry = {0};
    entry_begin(&entry, FORMAT_VERSION_FIRST, 0);
    entry_add(&entry, &record);
    uint32_t size = get_u32(entry.data + ENTRY_HEADER_BYTES + 1);
    for (uint32_t cut = 1; cut <= size; cut++) {
        struct entry_reader reader;
        put_u32(entry.data + ENTRY_HEADER_BYTES + 1, size - cut);
        ck_assert_int_eq(entry_open(&reader, slice_of(entry.data, entry.size - cut)), ST_OK);
        ck_assert_int_eq(entry_next(&reader, &record), cut == 40 ? ST_OK : ST_CORRUPT);
    }
    bytes_fini(&entry);
}
END_TEST

Suite *
suite_early_layout(void)
{
    Suite *suite = suite_create("early_layout");
    TCase *tc = tcase_create("early_layout");
    tcase_add_loop_test(tc, the_converted_state_does_not_depend_on_the_index_of_the_snapshot, 0,
                        STEPS);
    tcase_add_loop_test(tc, a_current_queue_frame_that_resembles_an_owner_is_not_early, 0, 3);
    tcase_add_loop_test(tc, a_sealed_block_of_any_length_is_recognized, 0, 2);
    tcase_add_test(tc, a_record_of_any_other_length_is_corrupt);
    suite_add_tcase(suite, tc);
    return suite;
}
