/* Tests bulk operations (queue/message/bulk.h), in which one record purges or redrives many
 * messages. */
#include "queue/message/bulk.h"

#include "rig.h"
#include "suites.h"
#include "tests/unit/quiet.h"

#include <string.h>

#define MESSAGES 10

static struct rig rig;
static struct queue *q;
static struct message *m[MESSAGES];

static void
setup(void)
{
    rig_init(&rig, 6);
    rig_begin(&rig);
    q = rig_queue(&rig, "q", 10);
    for (int i = 0; i < MESSAGES; i++)
        m[i] = rig_publish(&rig, q, i == 4 ? 0 : 1, "x");
    rig_end(&rig);
    rig_commit(&rig, 1);
    rig_begin(&rig);
}

static void
teardown(void)
{
    rig_fini(&rig);
}

/* Dead-letters all durable messages on the leader only. The even-numbered messages are
 * nacked. */
static void
dead_letter_all(void)
{
    for (int i = 0; i < MESSAGES; i++) {
        if (i == 4)
            continue;
        if (i % 2 == 0)
            rig_assign(&rig, m[i], rig_session(&rig, q, 1));
        message_to_dlq(rig.a, m[i], i % 2 == 0 ? DEAD_NACK : DEAD_MOVED, 10000 + (uint64_t)i);
    }
}

static struct record
bulk_of(enum record_type type, uint8_t states)
{
    struct record record;
    memset(&record, 0, sizeof record);
    record.type = type;
    record.queue = q->number;
    record.bulk.states = states;
    record.bulk.is_redrive = type == RECORD_REDRIVE;
    record.bulk.order = q->next_order;
    memset(&record.bulk.last, 0xff, sizeof record.bulk.last);
    return record;
}

static uint32_t
count_matches(const struct record_bulk *fields)
{
    struct bulk_iterator bulk;
    uint32_t count = 0;
    bulk_begin(&bulk, q, fields);
    while (bulk_next(&bulk) != NULL)
        count++;
    return count;
}

START_TEST(a_redrive_appends_messages_in_id_order)
{
    dead_letter_all();
    struct record record = bulk_of(RECORD_REDRIVE, BULK_STATE_DEAD);
    record.bulk.count = 9;
    uint64_t first = q->next_order;
    state_apply_record(rig.a, &record, 20000);
    ck_assert_uint_eq(q->counts.dead, 0);
    for (uint64_t i = 0, at = 0; i < MESSAGES; i++) {
        if (i == 4)
            continue;
        ck_assert_int_eq(m[i]->state, MESSAGE_WAITING);
        ck_assert_uint_eq(m[i]->order, first + at++);
        ck_assert_uint_eq(m[i]->ready_ms, 20000);
        ck_assert_uint_eq(m[i]->deliveries, 0);
    }
    rig_check(rig.a);
}
END_TEST

START_TEST(filters_select_by_reason_time_key_and_id_range)
{
    dead_letter_all();
    struct record record = bulk_of(RECORD_REDRIVE, BULK_STATE_DEAD);
    record.bulk.reasons = 1u << DEAD_NACK;
    ck_assert_uint_eq(count_matches(&record.bulk), 4);
    record.bulk.before_ms = 10006;
    ck_assert_uint_eq(count_matches(&record.bulk), 2);
    record.bulk.reasons = 0;
    ck_assert_uint_eq(count_matches(&record.bulk), 5);
    record.bulk.first = m[1]->id;
    ck_assert_uint_eq(count_matches(&record.bulk), 4);
    record.bulk.last = m[3]->id;
    ck_assert_uint_eq(count_matches(&record.bulk), 3);
    record.bulk.key = slice_from_text("other");
    ck_assert_uint_eq(count_matches(&record.bulk), 0);
}
END_TEST

START_TEST(corruption_does_not_change_which_messages_match)
{
    dead_letter_all();
    m[2]->is_damaged = true;
    struct record record = bulk_of(RECORD_REDRIVE, BULK_STATE_DEAD);
    ck_assert_uint_eq(count_matches(&record.bulk), 9);
    record = bulk_of(RECORD_PURGE, BULK_STATE_DEAD);
    ck_assert_uint_eq(count_matches(&record.bulk), 9);
    m[2]->is_damaged = false;
}
END_TEST

/* `data skip-record` relies on this to skip the redrive of a skipped publish. */
START_TEST(the_redrive_of_one_message_depends_on_that_message)
{
    struct record record = bulk_of(RECORD_REDRIVE, BULK_STATE_DEAD);
    record.bulk.first = record.bulk.last = m[0]->id;
    ck_assert_ptr_null(state_missing_dependency(rig.a, &record));
    message_remove(rig.a, m[0], REMOVED_DELETED);
    ck_assert_ptr_nonnull(state_missing_dependency(rig.a, &record));
}
END_TEST

START_TEST(a_purge_removes_the_selected_states_on_every_node)
{
    struct session *x = rig_session(&rig, q, 5);
    rig_assign(&rig, m[0], x);
    rig_assign(&rig, m[1], x);
    struct record record = bulk_of(RECORD_PURGE, BULK_STATE_WAITING);
    record.bulk.count = 7; /* Only durable messages count. */
    rig_apply(&rig, &record);
    /* Two are in flight, and one has durability 0. */
    ck_assert_uint_eq(q->counts.messages, 3);
    rig_end(&rig);
    rig_commit(&rig, 1);
    ck_assert_uint_eq(state_digest(rig.a), state_digest(rig.b));
    rig_begin(&rig);
    uint64_t before = state_digest(rig.a);
    record = bulk_of(RECORD_PURGE, BULK_STATE_WAITING | BULK_STATE_IN_FLIGHT);
    record.bulk.count = 2;
    rig_apply(&rig, &record);
    ck_assert_uint_eq(x->unacked_count, 0);
    rig_rollback(&rig);
    ck_assert_uint_eq(state_digest(rig.a), before);
    ck_assert_uint_eq(x->unacked_count, 2);
    rig_begin(&rig);
}
END_TEST

START_TEST(a_count_mismatch_stops_the_node)
{
    quiet();
    dead_letter_all();
    struct record record = bulk_of(RECORD_REDRIVE, BULK_STATE_DEAD);
    record.bulk.count = 8;
    state_apply_record(rig.a, &record, 20000);
}
END_TEST

/* Decodes a bulk record in which one byte of the fields is replaced. */
static enum status
read_bulk_with(enum record_type type, size_t offset, uint8_t value)
{
    struct bytes out = {0};
    struct entry_reader reader;
    struct record record = rig_sample(type);
    entry_begin(&out, FORMAT_VERSION_CURRENT, 5);
    entry_add(&out, &record);
    out.data[ENTRY_HEADER_BYTES + 5 + offset] = value;
    ck_assert_int_eq(entry_open(&reader, slice_of(out.data, out.size)), ST_OK);
    enum status status = entry_next(&reader, &record);
    bytes_fini(&out);
    return status;
}

START_TEST(an_invalid_bulk_record_is_rejected)
{
    ck_assert_int_eq(read_bulk_with(RECORD_PURGE, 40, BULK_STATE_DEAD), ST_OK);
    ck_assert_int_eq(read_bulk_with(RECORD_PURGE, 40, 0), ST_CORRUPT);
    ck_assert_int_eq(read_bulk_with(RECORD_PURGE, 40, BULK_STATE_DEAD | BULK_STATE_WAITING),
                     ST_CORRUPT);
    ck_assert_int_eq(read_bulk_with(RECORD_PURGE, 40, BULK_STATE_WAITING), ST_CORRUPT);
    ck_assert_int_eq(read_bulk_with(RECORD_PURGE, 41, 1u << DEAD_REASONS), ST_CORRUPT);
    /* An invalid count. */
    ck_assert_int_eq(read_bulk_with(RECORD_PURGE, 36, 0), ST_CORRUPT);
    ck_assert_int_eq(read_bulk_with(RECORD_PURGE, 39, 1), ST_CORRUPT);
    /* An invalid last id. */
    ck_assert_int_eq(read_bulk_with(RECORD_PURGE, 20, 0), ST_CORRUPT);
    /* An invalid time. */
    ck_assert_int_eq(read_bulk_with(RECORD_PURGE, 49, 1), ST_CORRUPT);
    ck_assert_int_eq(read_bulk_with(RECORD_REDRIVE, 58, 0x40), ST_CORRUPT);
    ck_assert_int_eq(read_bulk_with(RECORD_REDRIVE, 40, BULK_STATE_IN_FLIGHT), ST_CORRUPT);
}
END_TEST

Suite *
suite_bulk(void)
{
    Suite *suite = suite_create("bulk");
    TCase *tc = tcase_create("bulk");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, a_redrive_appends_messages_in_id_order);
    tcase_add_test(tc, filters_select_by_reason_time_key_and_id_range);
    tcase_add_test(tc, corruption_does_not_change_which_messages_match);
    tcase_add_test(tc, the_redrive_of_one_message_depends_on_that_message);
    tcase_add_test(tc, a_purge_removes_the_selected_states_on_every_node);
    tcase_add_test_raise_signal(tc, a_count_mismatch_stops_the_node, 6);
    tcase_add_test(tc, an_invalid_bulk_record_is_rejected);
    suite_add_tcase(suite, tc);
    return suite;
}
