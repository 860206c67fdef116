/* Tests the names, defaults, ranges, parsing and decoding of queue settings
 * (queue/settings.h). */
#include "queue/settings.h"

#include "suites.h"

#include <string.h>

START_TEST(every_setting_is_found_by_its_name_and_has_a_range_and_help)
{
    for (unsigned id = 0; id < SETTING_COUNT; id++) {
        const struct setting_info *info = setting_info((enum setting_id)id);
        ck_assert_int_eq((int)setting_find(slice_from_text(info->name)), (int)id);
        ck_assert(info->min <= info->max);
        ck_assert(info->help != NULL && strchr(info->help, '.') != NULL);
        ck_assert(info->standard == 0 ||
                  (info->standard >= info->min && info->standard <= info->max));
        ck_assert(info->is_writable == (id < SETTING_MAX_TASKS));
        ck_assert(!info->is_writable || info->guard == GUARD_MANAGE);
    }
    ck_assert_int_eq((int)setting_find(slice_from_text("max-ws-msg-le")), SETTING_COUNT);
    ck_assert_int_eq((int)setting_find(slice_from_text("")), SETTING_COUNT);
}
END_TEST

START_TEST(defaults_match_the_base_protocol)
{
    uint64_t v[SETTING_COUNT];
    settings_defaults(TIER_STANDARD, v);
    ck_assert_uint_eq(v[SETTING_MAX_WS_MSG_LEN], 65536);
    ck_assert_uint_eq(v[SETTING_SAVED_SESSION_TIMEOUT_SECS], 10);
    ck_assert_uint_eq(v[SETTING_STATS_FREQUENCY_SECS], 300);
    ck_assert_uint_eq(v[SETTING_STATS_RETENTION_YRS], 5);
    ck_assert_uint_eq(v[SETTING_MAX_WRITE_QUEUE_BYTES], 4u << 20);
    ck_assert_uint_eq(setting_max_tasks(v, 1u << 30), 16384);
    settings_defaults(TIER_DEV, v);
    ck_assert_uint_eq(v[SETTING_SAVED_SESSION_TIMEOUT_SECS], 3600);
    ck_assert_uint_eq(v[SETTING_STATS_FREQUENCY_SECS], 3600);
    ck_assert_uint_eq(v[SETTING_STATS_RETENTION_YRS], 1);
    ck_assert_uint_eq(v[SETTING_MAX_WRITE_QUEUE_BYTES], 1u << 20);
    ck_assert_uint_eq(setting_max_tasks(v, 1u << 30), 100);
}
END_TEST

START_TEST(max_tasks_scales_with_memory_and_is_clamped)
{
    uint64_t v[SETTING_COUNT];
    settings_defaults(TIER_STANDARD, v);
    ck_assert_uint_eq(v[SETTING_MAX_TASKS], SETTING_AUTO);
    ck_assert_uint_eq(setting_max_tasks(v, 0), 1000);
    ck_assert_uint_eq(setting_max_tasks(v, (uint64_t)1 << 50), 100000);
    for (unsigned id = 0; id < SETTING_COUNT; id++) {
        ck_assert(setting_effective(v, id) >= setting_info((enum setting_id)id)->min);
        ck_assert(v[id] <= setting_info((enum setting_id)id)->max);
    }
}
END_TEST

START_TEST(a_new_queue_has_no_limit_on_its_messages)
{
    static const enum setting_id limits[] = {
        SETTING_MAX_MESSAGES, SETTING_MAX_MESSAGES_MEMORY, SETTING_MESSAGE_TTL_MS,
        SETTING_MAX_LENGTH,   SETTING_MAX_LENGTH_BYTES,    SETTING_MAX_PRIORITY,
    };
    uint64_t v[SETTING_COUNT];
    for (enum queue_tier tier = TIER_STANDARD; tier <= TIER_DEV; tier++) {
        settings_defaults(tier, v);
        for (size_t i = 0; i < sizeof limits / sizeof *limits; i++)
            ck_assert(setting_is_unlimited(limits[i], v[limits[i]]));
        for (enum setting_id id = 0; id < SETTING_COUNT; id++) {
            ck_assert(!setting_is_unlimited(id, v[id] / 2));
            ck_assert_uint_lt(setting_hard_max(id), (uint64_t)1 << 53);
        }
    }
}
END_TEST

/* Decodes the settings of a queue and checks that no bytes remain. */
static enum status
read_settings(struct slice bytes, uint64_t *ret_values)
{
    struct reader r = reader_of(bytes);
    enum status status = settings_get(&r, TIER_DEV, ret_values);
    ck_assert(status != ST_OK || reader_done(&r));
    return status;
}

#define READ(bytes) read_settings(slice_of(bytes, sizeof(bytes) - 1), values)

/* The input resembles the output of an older program that lacks the other settings. */
START_TEST(an_omitted_setting_has_its_default)
{
    uint64_t values[SETTING_COUNT];
    uint64_t wanted[SETTING_COUNT];
    settings_defaults(TIER_DEV, wanted);
    wanted[SETTING_MAX_WS_MSG_LEN] = 128;
    wanted[SETTING_NO_REPLY_TIMEOUT_SECS] = 5;
    ck_assert_int_eq(READ("\x02\x00\x80\x01\x03\x05"), ST_OK);
    ck_assert_mem_eq(values, wanted, sizeof values);
}
END_TEST

START_TEST(invalid_encodings_are_rejected)
{
    uint64_t values[SETTING_COUNT];
    ck_assert_int_eq(READ("\x01\xff\x05"), ST_VERSION); /* An unknown id. */
    ck_assert_int_eq(READ("\x02\x03\x05\x03\x05"), ST_CORRUPT);
    ck_assert_int_eq(READ("\x02\x03\x05\x01\x05"), ST_CORRUPT);
    ck_assert_int_eq(READ("\x02\x03\x05"), ST_CORRUPT);
    ck_assert_int_eq(READ(""), ST_CORRUPT);
}
END_TEST

START_TEST(a_value_is_a_name_or_a_number_in_its_range)
{
    static const struct {
        enum setting_id id;
        const char *text;
        enum status status;
        uint64_t value;
    } cases[] = {
        {SETTING_KEY_MODE, "ordered", ST_OK, KEY_MODE_ORDERED},
        {SETTING_KEY_MODE, "1", ST_RANGE, 0},
        {SETTING_KEY_MODE, "", ST_RANGE, 0},
        {SETTING_ON_REJECT, "discard", ST_OK, POLICY_DISCARD},
        {SETTING_ON_REJECT, "", ST_RANGE, 0},
        {SETTING_LOG_LEVEL, "debug", ST_OK, 3},
        {SETTING_MAX_MESSAGES, "unlimited", ST_OK, (uint64_t)1 << 40},
        {SETTING_MAX_MESSAGES, "1099511627777", ST_RANGE, 0},
        {SETTING_MAX_MESSAGES_MEMORY, "unlimited", ST_OK, (uint64_t)1 << 46},
        {SETTING_MAX_TASKS, "unlimited", ST_INVALID, 0},
        {SETTING_MAX_TASKS, "auto", ST_OK, SETTING_AUTO},
        {SETTING_MAX_MESSAGE_BYTES, "0", ST_RANGE, 0},
        {SETTING_MAX_MESSAGES, "auto", ST_INVALID, 0},
        {SETTING_MAX_DELIVERIES, "auto", ST_OK, MAX_DELIVERIES_AUTO},
        {SETTING_MAX_DELIVERIES, "0", ST_OK, SETTING_NO_LIMIT},
        {SETTING_MAX_DELIVERIES, "unlimited", ST_OK, SETTING_NO_LIMIT},
        {SETTING_MAX_DELIVERIES, "70368744177665", ST_RANGE, 0},
        {SETTING_MAX_DELIVERIES, "99999999999999999999999", ST_INVALID, 0},
        {SETTING_MAX_DELIVERIES, "", ST_INVALID, 0},
        {SETTING_MAX_DELIVERIES, "-1", ST_INVALID, 0},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        uint64_t value = 0;
        struct slice text = slice_from_text(cases[i].text);
        ck_assert_int_eq(setting_parse(cases[i].id, text, &value), cases[i].status);
        ck_assert_uint_eq(value, cases[i].value);
    }
    /* Each value name parses to its value. */
    for (int id = 0; id < SETTING_COUNT; id++) {
        const struct setting_info *info = setting_info((enum setting_id)id);
        for (uint64_t i = info->min; i <= info->max && i < 9; i++) {
            uint64_t value = 99;
            struct slice name = setting_value_name((enum setting_id)id, i);
            if (name.size > 0)
                ck_assert_int_eq(setting_parse((enum setting_id)id, name, &value), ST_OK);
            ck_assert_uint_eq(value, name.size > 0 ? i : 99);
        }
    }
}
END_TEST

START_TEST(the_allowed_values_are_described)
{
    char text[SETTING_RANGE_BYTES];
    setting_describe(SETTING_KEY_MODE, text);
    ck_assert_str_eq(text, "not one of none, ordered, limit, fair and auto");
    setting_describe(SETTING_KEY_LIMIT, text);
    ck_assert_str_eq(text, "not an integer from 1 to 1000000 or 'unlimited'");
}
END_TEST

Suite *
suite_settings(void)
{
    Suite *suite = suite_create("settings");
    TCase *tc = tcase_create("settings");
    tcase_add_test(tc, every_setting_is_found_by_its_name_and_has_a_range_and_help);
    tcase_add_test(tc, defaults_match_the_base_protocol);
    tcase_add_test(tc, max_tasks_scales_with_memory_and_is_clamped);
    tcase_add_test(tc, a_new_queue_has_no_limit_on_its_messages);
    tcase_add_test(tc, an_omitted_setting_has_its_default);
    tcase_add_test(tc, invalid_encodings_are_rejected);
    tcase_add_test(tc, a_value_is_a_name_or_a_number_in_its_range);
    tcase_add_test(tc, the_allowed_values_are_described);
    suite_add_tcase(suite, tc);
    return suite;
}
