/* Tests that format version 1 stays as it was released, and that later versions can add to it
 * (queue/record/format_version.h). tests/drills/upgrade tests real additions. */
#include "base/crc32c.h"
#include "queue/task.h"
#include "queue/topic/subscription.h"
#include "rpc/api_request.h"
#include "rpc/encoding.h"
#include "rpc/reattach.h"
#include "suites.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ADVICE "See \"Change a persistent format\" in docs/CONTRIBUTING.md."
#define NEXT   (FORMAT_VERSION_CURRENT + 1)

void
expect_version_1(const struct encoded_msg *item)
{
    static const uint32_t released[] = {
#include "tests/unit/gateway/version_1.def"
    };
    uint32_t crc = crc32c((uint32_t)item->kind, item->fields.data, item->fields.size);
    size_t i = 0;
    ck_assert_uint_eq(item->version, 1);
    if (getenv("PRINT_CHECKSUMS") != NULL) {
        printf("0x%08x,\n", crc);
        return;
    }
    while (i < sizeof released / sizeof *released && released[i] != crc)
        i++;
    ck_assert_msg(i < sizeof released / sizeof *released,
                  "version 1 has no encoding with the checksum 0x%08x. " ADVICE, crc);
}

#define EXPECT_RELEASED(value, released)                                                           \
    ck_assert_msg((value) == (released), #value " is %u, but version 1 has %u. " ADVICE,           \
                  (unsigned)(value), (unsigned)(released))

/* Returns 1 for a row of version 1. */
static unsigned
count_first(unsigned since)
{
    ck_assert_uint_ge(since, FORMAT_VERSION_FIRST);
    ck_assert_uint_le(since, FORMAT_VERSION_CURRENT);
    return since == 1;
}

START_TEST(no_table_gains_or_loses_a_row_of_version_1)
{
    unsigned errors = 0, records = 0, message_fields = 0, quotas = 0, actions = 0;
#define ERROR_ROW(name, number, since, kind, text) since,
    static const uint8_t error_rows[] = {FAILURES(ERROR_ROW)};
#define RECORD(TYPE, number, since, name, SUBJECT) since,
    static const uint8_t record_rows[] = {
#include "queue/record/records.def"
    };
#define FIELD_ROW(number, since, name, min, max) message_fields += count_first(since);
    LATE_FIELDS(FIELD_ROW)
    for (size_t i = 0; i < sizeof error_rows; i++)
        errors += count_first(error_rows[i]);
    for (size_t i = 0; i < sizeof record_rows; i++)
        records += count_first(record_rows[i]);
    for (enum quota_id id = 0; id < QUOTA_COUNT; id++)
        quotas += count_first(quota_info(id)->since);
    for (enum event_action action = 0; action < EVENT_ACTION_COUNT; action++)
        actions += count_first(event_action_since(action));
    EXPECT_RELEASED(errors, 173);
    EXPECT_RELEASED(records, 76);
    EXPECT_RELEASED(message_fields, 10);
    EXPECT_RELEASED(quotas, 8);
    EXPECT_RELEASED(actions, 55);
}
END_TEST

/* An older node would store a value above its own maximum and then misinterpret it. */
START_TEST(the_settings_of_version_1_keep_their_ids_ranges_and_defaults)
{
    struct bytes rows = {0};
    for (enum setting_id id = 0; id < SETTING_COUNT; id++) {
        const struct setting_info *info = setting_info(id);
        if (count_first(info->since) == 0) {
            /* The description of a queue in an API reply does not have its tier. */
            ck_assert_uint_eq(info->standard, info->dev);
            continue;
        }
        bytes_put_u8(&rows, (uint8_t)id);
        bytes_put_text(&rows, info->name);
        bytes_put_u64(&rows, info->min);
        bytes_put_u64(&rows, info->max);
        bytes_put_u64(&rows, info->standard);
        bytes_put_u64(&rows, info->dev);
    }
    uint32_t settings_crc = crc32c(0, rows.data, rows.size);
    EXPECT_RELEASED(settings_crc, 165477442);
    bytes_fini(&rows);
}
END_TEST

/* These constants size an encoded array or bound an encoded number. Before you change a number here,
 * make sure that the new element or value is coded only in the new version. */
START_TEST(the_sizes_of_encoded_arrays_and_enums_are_those_of_version_1)
{
    EXPECT_RELEASED(RPC_API_REQUEST, 9);
    EXPECT_RELEASED(RPC_REATTACH, 19);
    EXPECT_RELEASED(ADMIN_NOTIFICATIONS, 17);
    EXPECT_RELEASED(API_UNBIND, 28);
    EXPECT_RELEASED(REPLY_MEMBERS, 14);
    EXPECT_RELEASED(OUTCOME_UNSEEN, 6);
    EXPECT_RELEASED(PUBLISH_JOB_IN_FLIGHT, 5);
    EXPECT_RELEASED(PUBLISH_OUTCOMES, 7); /* The leader reports the last one only in version 2. */
    EXPECT_RELEASED(CONSUMER_KIND_COUNT, 5);
    EXPECT_RELEASED(END_TIMED_OUT, 6);
    EXPECT_RELEASED(FAILURE_END, 1000);
    EXPECT_RELEASED(SETTING_BASE_COUNT, 14);
    EXPECT_RELEASED(STATS_COLUMNS, 9);
    EXPECT_RELEASED(USAGE_COLUMNS, 5);
    EXPECT_RELEASED(ROLE_COUNT, 3);
    EXPECT_RELEASED(ACTOR_KINDS, 5);
    EXPECT_RELEASED(VIA_COUNT, 6);
    EXPECT_RELEASED(DEAD_REASONS, 7);
    EXPECT_RELEASED(REMOVAL_REASONS, 11);
    EXPECT_RELEASED(MOVE_CAUSE_COUNT, 6);
    EXPECT_RELEASED(RETURN_CAUSES, 8);
    EXPECT_RELEASED(TASK_PROMOTE, 5);
    EXPECT_RELEASED(PROMOTE_SCOPES, 3);
    EXPECT_RELEASED(FORM_COUNT, 3);
    EXPECT_RELEASED(FILTER_LANGUAGE_COUNT, 6);
}
END_TEST

START_TEST(a_message_omits_a_later_field_and_reports_that_it_was_used)
{
    struct bytes out = {0};
    struct codec c = {.out = &out, .version = FORMAT_VERSION_CURRENT};
    uint32_t field = 0;
    CODE_SINCE(&c, NEXT, field);
    ck_assert_uint_eq(c.needed_version, 0);
    field = 7;
    CODE_SINCE(&c, NEXT, field);
    ck_assert(out.size == 0 && c.needed_version == NEXT && field == 7);
    c.version = NEXT;
    CODE_SINCE(&c, NEXT, field);
    c = (struct codec){.in = reader_of(slice_of(out.data, out.size)), .version = NEXT - 1};
    CODE_SINCE(&c, NEXT, field);
    ck_assert_uint_eq(field, 0);
    c.version = NEXT;
    CODE_SINCE(&c, NEXT, field);
    ck_assert(field == 7 && reader_done(&c.in));
    bytes_fini(&out);
}
END_TEST

START_TEST(each_message_states_its_own_version)
{
    struct bytes out = {0};
    uint64_t last_conn = ENCODED_NO_CLIENT;
    struct signal closed = {.rpc.kind = RPC_CLOSED};
    struct encoded_msg item;
    encode_client(&out, &last_conn, 1);
    encode_request(&(struct codec){.out = &out, .version = NEXT}, &closed.rpc);
    encode_request(&(struct codec){.out = &out, .version = 1}, &closed.rpc);
    struct encoded_reader reader = encoded_reader_of(slice_of(out.data, out.size));
    ck_assert(encoded_next(&reader, &item) && item.version == NEXT);
    ck_assert_ptr_null(decode_request(&item));
    ck_assert(encoded_next(&reader, &item) && item.version == 1);
    struct rpc_msg *decoded = decode_request(&item);
    ck_assert_ptr_nonnull(decoded);
    rpc_free(decoded);
    bytes_fini(&out);
}
END_TEST

Suite *
versions_suite(void)
{
    Suite *s = suite_create("versions");
    TCase *t = tcase_create("versions");
    tcase_add_test(t, no_table_gains_or_loses_a_row_of_version_1);
    tcase_add_test(t, the_settings_of_version_1_keep_their_ids_ranges_and_defaults);
    tcase_add_test(t, the_sizes_of_encoded_arrays_and_enums_are_those_of_version_1);
    tcase_add_test(t, a_message_omits_a_later_field_and_reports_that_it_was_used);
    tcase_add_test(t, each_message_states_its_own_version);
    suite_add_tcase(s, t);
    return s;
}
