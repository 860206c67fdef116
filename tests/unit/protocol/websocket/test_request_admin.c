/* Tests the parsing and validation of the admin role's commands. */
#include "parse.h"

#define ROLE ROLE_ADMIN
#define TYPE QUEUE_DISTRIBUTE
#define ID   "01a1c09f-62da-7000-a30b-0817c9a42e3f"

static struct request *
command(const char *text)
{
    struct request *r = parse_text(ROLE, TYPE, text);
    ck_assert_int_eq(r->rpc.kind, RPC_ADMIN);
    return r;
}

static const char *
code_of(const char *format, const char *text)
{
    return parse_code(ROLE, TYPE, fill(format, text));
}

START_TEST(every_command_is_known)
{
    static const char *const names[] = {
        [ADMIN_GETLIVESTATS] = "getlivestats",
        [ADMIN_GETSTATS] = "getstats",
        [ADMIN_GETUSAGE] = "getusage",
        [ADMIN_GETMSGS] = "getmsgs",
        [ADMIN_GETMSG] = "getmsg",
        [ADMIN_ADDMSG] = "addmsg",
        [ADMIN_DELMSG] = "delmsg",
        [ADMIN_MOVETODLQ] = "movetodlq",
        [ADMIN_GETDLQMSGS] = "getdlqmsgs",
        [ADMIN_GETDLQMSG] = "getdlqmsg",
        [ADMIN_DELDLQMSG] = "deldlqmsg",
        [ADMIN_GETCFG] = "getcfg",
        [ADMIN_SETCFG] = "setcfg",
        [ADMIN_REDRIVE] = "redrive",
        [ADMIN_PURGE] = "purge",
        [ADMIN_HISTORY] = "history",
    };
    for (size_t i = 0; i < COUNT_OF(names); i++) {
        struct request *r = command(fill("{\"cmd\":\"%s\",\"context\":5}", names[i]));
        ck_assert_int_eq(r->admin->command, (int)i);
        ck_assert_uint_eq(r->context_size, 1);
        parse_free(r);
    }
}
END_TEST

START_TEST(other_commands_are_400_and_the_connection_stays)
{
    static const struct code_case cases[] = {
        {"{\"cmd\":\"nothing\"}", "400"},
        {"{\"cmd\":\"\"}", "400"},
        {"{\"cmd\":\"GetCfg\"}", "400"},
        {"{\"cmd\":5}", "400"},
        {"{\"cmd\":null}", "400"},
        {"{\"cmd\":[\"getcfg\"]}", "400"},
        {"{}", "400"},
        {"{\"body\":\"x\"}", "400"},
        {"[]", "400"},
        {"7", "400"},
        {"\"getcfg\"", "400"},
        {"null", "400"},
        {"{\"cmd\":\"getcfg\\u0000\"}", "400"},
        {"{\"cmd\":\"nothing\",\"context\":true}", "101"},
        {"{\"cmd\":\"getcfg\",\"context\":true}", "101"},
    };
    CHECK_CODES(cases, ROLE, TYPE);
    struct request *r = parse_text(ROLE, TYPE, "{\"cmd\":\"nothing\",\"context\":1.5}");
    ck_assert_int_eq(r->rpc.kind, RPC_REFUSED);
    ck_assert_slice_eq(slice_of(r->context, r->context_size), LITERAL("1.5"));
    parse_free(r);
}
END_TEST

START_TEST(invalid_json_is_100_and_closes)
{
    static const char *const texts[] = {"Hello", "{\"cmd\":", "{cmd:'getcfg'}", "",
                                        "{\"cmd\":\"getcfg\",\"cmd\":\"getcfg\"}"};
    for (size_t i = 0; i < COUNT_OF(texts); i++)
        ck_assert_str_eq(parse_code(ROLE, TYPE, texts[i]), "100 ends");
    struct request *r = parse_bytes(ROLE, TYPE, false, LITERAL("{\"cmd\":\"getcfg\"}"));
    ck_assert(r->code == 100 && r->ends);
    parse_free(r);
}
END_TEST

START_TEST(stats_interval_is_0_or_from_30_to_900)
{
    static const char *const bad[] = {"29",     "1",    "-1",   "901", "30.5",
                                      "\"30\"", "null", "true", "[]"};
    for (size_t i = 0; i < COUNT_OF(bad); i++)
        ck_assert_str_eq(code_of("{\"cmd\":\"getlivestats\",\"subscribe\":%s}", bad[i]), "401");
    static const uint32_t valid[] = {0, 30, 900};
    for (size_t i = 0; i < COUNT_OF(valid); i++) {
        char number[20];
        snprintf(number, sizeof(number), "%u", valid[i]);
        struct request *r = command(fill("{\"cmd\":\"getlivestats\",\"subscribe\":%s}", number));
        ck_assert(r->code == 0 && r->admin->has_subscribe && r->admin->subscribe_secs == valid[i]);
        parse_free(r);
    }
    struct request *r = command("{\"cmd\":\"getlivestats\"}");
    ck_assert(r->code == 0 && !r->admin->has_subscribe);
    parse_free(r);
}
END_TEST

START_TEST(history_date_must_be_a_calendar_date)
{
    static const struct {
        const char *date;
        uint64_t day;
    } valid[] = {
        {"\"year\":1970,\"month\":1,\"day\":1", 0},
        {"\"year\":1972,\"month\":2,\"day\":29", 789},
        {"\"year\":2000,\"month\":2,\"day\":29", 11016},
        {"\"year\":2026,\"month\":11,\"day\":9", 20766},
        {"\"year\":2026.0,\"month\":12,\"day\":31", 20818},
        {"\"year\":9999,\"month\":12,\"day\":31", 2932896},
    };
    for (size_t i = 0; i < COUNT_OF(valid); i++) {
        struct request *r =
            command(fill("{\"cmd\":\"getstats\",\"average\":true,%s}", valid[i].date));
        ck_assert(r->code == 0 && r->admin->has_date && r->admin->flag);
        ck_assert_uint_eq(r->admin->day, valid[i].day);
        parse_free(r);
    }
    static const struct code_case bad[] = {
        {"\"month\":1,\"day\":1", "404"},
        {"\"year\":\"2026\",\"month\":1,\"day\":1", "404"},
        {"\"year\":null,\"month\":0,\"day\":99", "404"},
        {"\"year\":1969,\"month\":1,\"day\":1", "404"},
        {"\"year\":10000,\"month\":1,\"day\":1", "404"},
        {"\"year\":2026.5,\"month\":1,\"day\":1", "404"},
        {"\"year\":2026,\"day\":1", "405"},
        {"\"year\":2026,\"month\":0,\"day\":1", "405"},
        {"\"year\":2026,\"month\":13,\"day\":1", "405"},
        {"\"year\":2026,\"month\":\"1\",\"day\":1", "405"},
        {"\"year\":2026,\"month\":1", "406"},
        {"\"year\":2026,\"month\":1,\"day\":0", "406"},
        {"\"year\":2026,\"month\":1,\"day\":32", "406"},
        {"\"year\":2026,\"month\":1,\"day\":1.5", "406"},
        {"\"year\":2026,\"month\":2,\"day\":29", "406"},
        {"\"year\":1900,\"month\":2,\"day\":29", "404"},
        {"\"year\":2100,\"month\":2,\"day\":29", "406"},
        {"\"year\":2024,\"month\":2,\"day\":30", "406"},
        {"\"year\":2026,\"month\":4,\"day\":31", "406"},
        {"\"year\":2026,\"month\":6,\"day\":31", "406"},
        {"\"year\":2026,\"month\":9,\"day\":31", "406"},
        {"\"year\":2026,\"month\":11,\"day\":31", "406"},
    };
    for (size_t i = 0; i < COUNT_OF(bad); i++) {
        ck_assert_str_eq(code_of("{\"cmd\":\"getstats\",\"average\":false,%s}", bad[i].text),
                         bad[i].code);
        ck_assert_str_eq(code_of("{\"cmd\":\"getusage\",%s}", bad[i].text), bad[i].code);
    }
}
END_TEST

START_TEST(average_and_totals_are_booleans)
{
    static const char *const bad[] = {"\"true\"", "0", "1", "null", "[]"};
    for (size_t i = 0; i < COUNT_OF(bad); i++) {
        struct request *r = command(fill("{\"cmd\":\"getstats\",\"average\":%s,"
                                         "\"year\":2026,\"month\":1,\"day\":1}",
                                         bad[i]));
        ck_assert(r->code == 408 && r->admin->has_date && r->reply.number == 1);
        parse_free(r);
    }
    /* getusage requires "totals" and does not accept "average" instead. */
    struct request *r = command("{\"cmd\":\"getusage\",\"average\":true,\"year\":2026,"
                                "\"month\":1,\"day\":1}");
    ck_assert(r->code == 408 && r->reply.number == 0);
    parse_free(r);
    r = command("{\"cmd\":\"getusage\",\"totals\":false,\"year\":2026,\"month\":1,"
                "\"day\":1}");
    ck_assert(r->code == 0 && !r->admin->flag);
    parse_free(r);
}
END_TEST

START_TEST(a_page_begins_after_or_before_an_id)
{
    struct request *r = command("{\"cmd\":\"getmsgs\",\"after\":\"\",\"count\":20}");
    ck_assert(r->code == 0 && !r->admin->is_before && r->admin->is_open);
    ck_assert(!r->admin->has_id && r->admin->count == 20);
    parse_free(r);
    r = command("{\"cmd\":\"getdlqmsgs\",\"before\":\"" ID "\",\"count\":1600}");
    ck_assert(r->code == 0 && r->admin->is_before && !r->admin->is_open);
    ck_assert(r->admin->has_id && r->admin->id.b[0] == 1 && r->admin->count == 1600);
    parse_free(r);
    static const char *const bad[] = {"5", "null", "true", "\"nonsense\"", "[\"x\"]", "\" \""};
    for (size_t i = 0; i < COUNT_OF(bad); i++) {
        ck_assert_str_eq(code_of("{\"cmd\":\"getmsgs\",\"count\":5,\"before\":%s}", bad[i]), "410");
        ck_assert_str_eq(code_of("{\"cmd\":\"getdlqmsgs\",\"count\":5,\"after\":%s}", bad[i]),
                         "411");
    }
    static const struct code_case cases[] = {
        {"{\"cmd\":\"getmsgs\",\"count\":5}", "409"},
        {"{\"cmd\":\"getmsgs\"}", "409"},
        {"{\"cmd\":\"getmsgs\",\"after\":\"\",\"before\":\"\",\"count\":5}", "409"},
        {"{\"cmd\":\"getmsgs\",\"after\":null,\"before\":5,\"count\":0}", "409"},
        {"{\"cmd\":\"getmsgs\",\"after\":7,\"count\":0}", "411"},
    };
    CHECK_CODES(cases, ROLE, TYPE);
}
END_TEST

START_TEST(counts_are_from_1_to_1600)
{
    static const struct {
        const char *count;
        uint64_t was_number;
    } bad[] = {{"0", 1},     {"-1", 1},   {"1601", 1}, {"1.5", 1},
               {"\"5\"", 0}, {"null", 0}, {"true", 0}, {"1e99", 1}};
    for (size_t i = 0; i < COUNT_OF(bad); i++) {
        struct request *r =
            command(fill("{\"cmd\":\"getmsgs\",\"after\":\"\",\"count\":%s}", bad[i].count));
        ck_assert(r->code == 412 && r->reply.number == bad[i].was_number);
        parse_free(r);
    }
    ck_assert_str_eq(parse_code(ROLE, TYPE, "{\"cmd\":\"getdlqmsgs\",\"before\":\"\"}"), "412");
}
END_TEST

START_TEST(invalid_message_id_is_left_to_the_broker)
{
    static const char *const names[] = {"getmsg", "getdlqmsg", "delmsg", "movetodlq", "deldlqmsg"};
    for (size_t i = 0; i < COUNT_OF(names); i++) {
        struct request *r = command(fill("{\"cmd\":\"%s\",\"id\":\"" ID "\"}", names[i]));
        ck_assert(r->code == 0 && r->admin->has_id);
        parse_free(r);
        r = command(fill("{\"cmd\":\"%s\",\"id\":\"nonsense\"}", names[i]));
        ck_assert(r->code == 0 && !r->admin->has_id);
        parse_free(r);
        r = command(fill("{\"cmd\":\"%s\"}", names[i]));
        ck_assert(r->code == 0 && !r->admin->has_id);
        parse_free(r);
    }
}
END_TEST

START_TEST(addmsg_has_the_fields_of_a_publish)
{
    struct request *r = command("{\"cmd\":\"addmsg\",\"body\":\"aGVsbG8=\",\"type\":2,"
                                "\"durability\":0,\"publisherkey\":\"adm:1\","
                                "\"delay\":9,\"context\":3}");
    const struct publish_fields *f = &r->admin->publish;
    ck_assert_uint_eq(r->code, 0);
    ck_assert_slice_eq(slice_of(f->body->data, f->body->size), LITERAL("aGVsbG8=adm:1"));
    ck_assert(f->fields.type == 2 && f->fields.durability == 0 && f->fields.delay_secs == 9);
    parse_free(r);
    static const struct code_case cases[] = {
        {"{\"cmd\":\"addmsg\"}", "206"},
        {"{\"cmd\":\"addmsg\",\"body\":5}", "200"},
        {"{\"cmd\":\"addmsg\",\"body\":\"x\",\"type\":0}", "201"},
        {"{\"cmd\":\"addmsg\",\"body\":\"?\",\"type\":2}", "202"},
        {"{\"cmd\":\"addmsg\",\"body\":\"x\",\"delay\":-1}", "203"},
        {"{\"cmd\":\"addmsg\",\"body\":\"x\",\"durability\":3}", "204"},
        {"{\"cmd\":\"addmsg\",\"body\":\"x\",\"publisherkey\":\"\"}", "205"},
    };
    CHECK_CODES(cases, ROLE, TYPE);
}
END_TEST

START_TEST(every_writable_setting_has_its_range)
{
    for (int i = 0; i < SETTING_BASE_COUNT; i++) {
        const struct setting_info *info = setting_info((enum setting_id)i);
        if (!info->is_writable)
            continue;
        uint64_t values[] = {info->min - 1, info->min, info->max, info->max + 1};
        for (size_t k = 0; k < COUNT_OF(values); k++) {
            char text[100];
            snprintf(text, sizeof(text), "{\"cmd\":\"setcfg\",\"%s\":%llu}", info->name,
                     (unsigned long long)values[k]);
            struct request *r = command(text);
            bool is_valid = k == 1 || k == 2;
            ck_assert_uint_eq(r->code, is_valid ? 0 : 414);
            if (is_valid) {
                ck_assert_uint_eq(r->admin->settings.count, 1);
                ck_assert_int_eq(r->admin->settings.items[0].id, i);
                ck_assert_uint_eq(r->admin->settings.items[0].value, values[k]);
            } else {
                ck_assert_int_eq(r->reply.setting, i);
            }
            parse_free(r);
        }
    }
}
END_TEST

START_TEST(only_plain_integers_are_settings)
{
    static const char *const bad[] = {"\"10\"", "null", "true", "10.5", "10.0",         "1e1",
                                      "-1",     "-0",   "[10]", "1e99", "1099511627776"};
    for (size_t i = 0; i < COUNT_OF(bad); i++)
        ck_assert_str_eq(code_of("{\"cmd\":\"setcfg\",\"saved-session-timeout-secs\":%s}", bad[i]),
                         "414");
}
END_TEST

START_TEST(read_only_settings_are_415)
{
    static const char *const names[] = {
        "max-tasks",
        "max-messages",
        "max-messages-memory",
        "messages-memory-used",
        "max-write-queue-bytes",
        "message-timeout-secs",
        "log-level",
    };
    for (size_t i = 0; i < COUNT_OF(names); i++) {
        struct request *r = command(fill("{\"cmd\":\"setcfg\",\"%s\":1000}", names[i]));
        ck_assert_uint_eq(r->code, 415);
        ck_assert_int_eq(r->reply.setting, setting_find(slice_from_text(names[i])));
        parse_free(r);
    }
    ck_assert_str_eq(code_of("{\"cmd\":\"setcfg\",\"log-level\":%s}", "\"debug\""), "415");
}
END_TEST

START_TEST(lowest_code_of_several_invalid_settings_is_reported)
{
    static const struct code_case cases[] = {
        {"{\"cmd\":\"setcfg\"}", "416"},
        {"{\"cmd\":\"setcfg\",\"no-such-setting\":5}", "416"},
        {"{\"cmd\":\"setcfg\",\"MAX-WS-MSG-LEN\":5000}", "416"},
        {"{\"cmd\":\"setcfg\",\"no-such\":5,\"max-ws-msg-len\":5000}", "0"},
        {"{\"cmd\":\"setcfg\",\"max-ws-msg-len\":5000,\"max-tasks\":5}", "415"},
        {"{\"cmd\":\"setcfg\",\"max-tasks\":5,\"max-ws-msg-len\":1}", "414"},
        {"{\"cmd\":\"setcfg\",\"max-ws-msg-len\":1,\"max-tasks\":5}", "414"},
        {"{\"cmd\":\"setcfg\",\"max-ws-msg-len\":1,\"context\":true}", "101"},
    };
    CHECK_CODES(cases, ROLE, TYPE);
    struct request *r = command("{\"cmd\":\"setcfg\",\"max-tasks\":5,\"stats-frequency-secs\":1,"
                                "\"max-ws-msg-len\":1}");
    ck_assert_int_eq(r->reply.setting, SETTING_STATS_FREQUENCY_SECS);
    parse_free(r);
    r = command("{\"cmd\":\"setcfg\",\"saved-session-timeout-secs\":61,"
                "\"no-reply-timeout-secs\":31,\"stats-frequency-secs\":301}");
    ck_assert(r->code == 0 && r->admin->settings.count == 3);
    ck_assert_int_eq(r->admin->settings.items[2].id, SETTING_STATS_FREQUENCY_SECS);
    ck_assert_uint_eq(r->admin->settings.items[2].value, 301);
    parse_free(r);
}
END_TEST

START_TEST(redrive_selects_one_message_or_many)
{
    struct request *r =
        command("{\"cmd\":\"redrive\",\"id\":\"01a1c09f-62da-7000-a30b-0817c9a42e3f\"}");
    ck_assert(r->code == 0 && r->admin->bulk.is_one && r->admin->has_id);
    parse_free(r);
    /* The parser accepts a malformed id. The broker later rejects it with error 301
     * ("Invalid message id"). */
    r = command("{\"cmd\":\"redrive\",\"id\":\"x\"}");
    ck_assert(r->code == 0 && r->admin->bulk.is_one && !r->admin->has_id);
    parse_free(r);
    r = command("{\"cmd\":\"redrive\",\"count\":10000,\"reason\":\"nack\",\"older\":60,"
                "\"publisherkey\":\"k-1\",\"dryrun\":true,"
                "\"after\":\"01a1c09f-62da-7000-a30b-0817c9a42e3f\"}");
    const struct admin_bulk *bulk = &r->admin->bulk;
    ck_assert(r->code == 0 && !bulk->is_one && bulk->is_dry && bulk->has_after);
    ck_assert(bulk->scope == BULK_DLQ && bulk->reasons == 1u << DEAD_NACK);
    ck_assert_uint_eq(r->admin->count, 10000);
    ck_assert_uint_eq(bulk->older_secs, 60);
    ck_assert_slice_eq(slice_of(bulk->key, bulk->key_size), LITERAL("k-1"));
    parse_free(r);
    static const struct code_case bad[] = {
        {"{\"cmd\":\"redrive\"}", "412"},
        {"{\"cmd\":\"redrive\",\"count\":0}", "412"},
        {"{\"cmd\":\"redrive\",\"count\":10001}", "412"},
        {"{\"cmd\":\"redrive\",\"count\":\"1\"}", "412"},
        {"{\"cmd\":\"redrive\",\"count\":1,\"after\":\"\"}", "411"},
        {"{\"cmd\":\"redrive\",\"count\":1,\"reason\":\"late\"}", "418"},
        {"{\"cmd\":\"redrive\",\"count\":1,\"reason\":1}", "418"},
        {"{\"cmd\":\"redrive\",\"count\":1,\"older\":0}", "418"},
        {"{\"cmd\":\"redrive\",\"count\":1,\"publisherkey\":\"\"}", "418"},
        {"{\"cmd\":\"redrive\",\"count\":1,\"dryrun\":1}", "418"},
        {"{\"cmd\":\"redrive\",\"dryrun\":1}", "412"},
    };
    CHECK_CODES(bad, ROLE, TYPE);
}
END_TEST

START_TEST(redrive_of_one_message_rejects_filters)
{
#define REDRIVE_ONE "{\"cmd\":\"redrive\",\"id\":\"01a1c09f-62da-7000-a30b-0817c9a42e3f\","
    static const struct code_case bad[] = {
        {REDRIVE_ONE "\"dryrun\":true}", "418"},
        {REDRIVE_ONE "\"count\":1,\"dryrun\":true}", "418"},
        {REDRIVE_ONE "\"reason\":\"nack\"}", "418"},
        {REDRIVE_ONE "\"older\":60}", "418"},
        {REDRIVE_ONE "\"match\":\"a\"}", "418"},
        {"{\"cmd\":\"redrive\",\"count\":1,\"match\":\"\"}", "418"},
        {"{\"cmd\":\"redrive\",\"count\":1,\"attribute\":\"=a\"}", "418"},
        {REDRIVE_ONE "\"publisherkey\":\"k-1\"}", "418"},
        {REDRIVE_ONE "\"after\":\"01a1c09f-62da-7000-a30b-0817c9a42e3f\"}", "418"},
    };
#undef REDRIVE_ONE
    CHECK_CODES(bad, ROLE, TYPE);
}
END_TEST

START_TEST(dead_letter_filters_require_details)
{
    struct request *r =
        command("{\"cmd\":\"getdlqmsgs\",\"after\":\"\",\"count\":5,\"details\":true,"
                "\"reason\":\"moved\",\"older\":60,\"publisherkey\":\"k-1\"}");
    const struct admin_bulk *bulk = &r->admin->bulk;
    ck_assert(r->code == 0 && r->admin->is_detailed && r->admin->is_open);
    ck_assert(bulk->reasons == 1u << DEAD_MOVED && bulk->older_secs == 60);
    ck_assert_slice_eq(slice_of(bulk->key, bulk->key_size), LITERAL("k-1"));
    parse_free(r);
    /* Without "details", the filters are unknown fields and are ignored. */
    r = command("{\"cmd\":\"getdlqmsgs\",\"after\":\"\",\"count\":5,\"reason\":7}");
    ck_assert(r->code == 0 && !r->admin->is_detailed && r->admin->bulk.reasons == 0);
    parse_free(r);
    static const struct code_case bad[] = {
        {"{\"cmd\":\"getdlqmsgs\",\"after\":\"\",\"count\":5,\"details\":1}", "418"},
        {"{\"cmd\":\"getdlqmsgs\",\"after\":\"\",\"count\":5,\"details\":true,"
         "\"older\":0}",
         "418"},
        {"{\"cmd\":\"getdlqmsgs\",\"before\":\"\",\"count\":5,\"details\":true,"
         "\"older\":1}",
         "418"},
    };
    CHECK_CODES(bad, ROLE, TYPE);
}
END_TEST

START_TEST(purge_requires_a_state)
{
    static const char *const states[] = {
        [BULK_WAITING] = "waiting", [BULK_ALL] = "all", [BULK_DLQ] = "dlq"};
    for (size_t i = 0; i < COUNT_OF(states); i++) {
        struct request *r =
            command(fill("{\"cmd\":\"purge\",\"state\":\"%s\",\"count\":5}", states[i]));
        ck_assert(r->code == 0 && r->admin->bulk.scope == (enum bulk_scope)i);
        parse_free(r);
    }
    static const struct code_case bad[] = {
        {"{\"cmd\":\"purge\",\"count\":1}", "417"},
        {"{\"cmd\":\"purge\",\"state\":\"DLQ\",\"count\":1}", "417"},
        {"{\"cmd\":\"purge\",\"state\":true}", "412"},
        {"{\"cmd\":\"purge\",\"state\":\"dlq\"}", "412"},
        {"{\"cmd\":\"purge\",\"state\":\"all\",\"count\":1,\"older\":5}", "418"},
        {"{\"cmd\":\"purge\",\"state\":\"waiting\",\"count\":1,\"reason\":\"nack\"}", "418"},
    };
    CHECK_CODES(bad, ROLE, TYPE);
}
END_TEST

Suite *
suite_request_admin(void)
{
    const TTest *const tests[] = {
        every_command_is_known,
        other_commands_are_400_and_the_connection_stays,
        invalid_json_is_100_and_closes,
        stats_interval_is_0_or_from_30_to_900,
        history_date_must_be_a_calendar_date,
        average_and_totals_are_booleans,
        a_page_begins_after_or_before_an_id,
        counts_are_from_1_to_1600,
        invalid_message_id_is_left_to_the_broker,
        addmsg_has_the_fields_of_a_publish,
        every_writable_setting_has_its_range,
        only_plain_integers_are_settings,
        read_only_settings_are_415,
        lowest_code_of_several_invalid_settings_is_reported,
        redrive_selects_one_message_or_many,
        redrive_of_one_message_rejects_filters,
        dead_letter_filters_require_details,
        purge_requires_a_state,
    };
    return suite_of("request_admin", tests, COUNT_OF(tests));
}
