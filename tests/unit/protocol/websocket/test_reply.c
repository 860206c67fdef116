/* Tests the JSON of every reply shape against the base protocol
 * (holdfast-protocol(7)). */
#include "protocol/websocket/reply.h"

#include "base/log.h"
#include "base/mem.h"
#include "suites.h"

#define ID "01a1c09f-5b10-7000-8c4e-93d6f1a42e3f"

static struct bytes out;

static struct request *
request_with(const char *context)
{
    struct request *r = request_new(RPC_PUBLISH, 1, slice_from_text(context));
    ck_assert_ptr_nonnull(r);
    ck_assert_int_eq(uuid_parse(LITERAL(ID), &r->reply.id), ST_OK);
    return r;
}

/* Formats the reply, frees the request and returns the text. */
static const char *
format(struct request *r)
{
    static const struct reply_names names = {.instance_type = "m4.xlarge", .region = "us-east-1"};
    bytes_clear(&out);
    reply_format(r, &names, &out);
    rpc_free(&r->rpc);
    return text_of(&out);
}

static const char *
format_shape(enum reply_shape shape, const char *context)
{
    struct request *r = request_with(context);
    r->reply.shape = shape;
    r->reply.number = shape == REPLY_ID ? 0 : 3; /* With an id, it marks a duplicate. */
    for (unsigned i = 0; i < STATS_COLUMNS; i++)
        r->reply.live[i] = i * 10;
    return format(r);
}

START_TEST(short_replies_match_the_base_protocol)
{
    ck_assert_str_eq(format_shape(REPLY_STATUS, ""), "{\"status\":\"Success.\"}");
    ck_assert_str_eq(format_shape(REPLY_ID, ""), "{\"id\":\"" ID "\",\"status\":\"Success.\"}");
    ck_assert_str_eq(format_shape(REPLY_SESSION, ""),
                     "{\"status\":\"Success.\",\"sessionid\":\"" ID "\"}");
    ck_assert_str_eq(format_shape(REPLY_SUBSCRIBERS, ""),
                     "{\"status\":\"Success.\",\"subscribers\":3}");
    ck_assert_str_eq(format_shape(REPLY_LOGOUT, ""), "{\"status\":\"Logout Success.\"}");
    ck_assert_str_eq(format_shape(REPLY_LIVESTATS, ""),
                     "{\"status\":\"Success.\",\"csv\":\"0,10,20,30,40,50,60,70,80\"}");
}
END_TEST

START_TEST(the_context_comes_first)
{
    ck_assert_str_eq(format_shape(REPLY_ID, "7"),
                     "{\"context\":7,\"id\":\"" ID "\",\"status\":\"Success.\"}");
    ck_assert_str_eq(format_shape(REPLY_STATUS, "\"a\\\"\""),
                     "{\"context\":\"a\\\"\",\"status\":\"Success.\"}");
    ck_assert_str_eq(format_shape(REPLY_LOGOUT, "-1.50"),
                     "{\"context\":-1.50,\"status\":\"Logout Success.\"}");
    struct request *r = request_with("9");
    r->reply.code = 203;
    ck_assert_str_eq(format(r), "{\"context\":9,\"status\":\"Failure.\",\"code\":203,"
                                "\"reason\":\"Invalid delay.\"}");
}
END_TEST

START_TEST(a_failure_has_a_code_and_a_reason_whatever_the_shape)
{
    struct request *r = request_with("");
    r->reply.shape = REPLY_ID;
    r->reply.code = 301;
    ck_assert_str_eq(format(r), "{\"status\":\"Failure.\",\"code\":301,"
                                "\"reason\":\"Invalid message id.\"}");
    r = request_with("");
    r->reply.code = 110;
    ck_assert_str_eq(format(r), "{\"status\":\"Failure.\",\"code\":110,"
                                "\"reason\":\"Invalid \\\"replay\\\".\"}");
}
END_TEST

static struct message_view
example_view(void)
{
    struct message_view v = {.fields = message_fields_default()};
    v.fields.received_ms = 1794231111123;
    v.fields.body_size = 5;
    ck_assert_int_eq(uuid_parse(LITERAL(ID), &v.id), ST_OK);
    return v;
}

START_TEST(a_list_has_a_line_for_each_message)
{
    struct request *r = request_with("");
    r->reply.shape = REPLY_LIST;
    ck_assert_str_eq(format(r), "{\"status\":\"Success.\",\"csv\":\"\"}");
    r = request_with("1");
    r->reply.shape = REPLY_LIST;
    r->reply.row_count = 2;
    r->reply.rows = mem_calloc(2, sizeof(*r->reply.rows));
    r->reply.rows[0] = r->reply.rows[1] = example_view();
    r->reply.rows[1].fields.delay_secs = 172800;
    r->reply.rows[1].fields.durability = 2;
    r->reply.rows[1].fields.type = 2;
    r->reply.rows[1].fields.key_size = 10;
    ck_assert_str_eq(format(r), "{\"context\":1,\"status\":\"Success.\",\"csv\":\"" ID
                                ",89,0,1,1,1794231111\\n" ID ",117,172800,2,2,1794231111\\n\"}");
}
END_TEST

START_TEST(detailed_list_includes_reason_time_and_continuation)
{
    struct request *r = request_with("");
    r->reply.shape = REPLY_LIST;
    r->reply.is_detailed = r->reply.has_more = true;
    r->reply.row_count = 1;
    r->reply.rows = mem_calloc(1, sizeof(*r->reply.rows));
    r->reply.rows[0] = example_view();
    r->reply.rows[0].dead_reason = "damaged";
    r->reply.rows[0].dead_ms = 1794233099999;
    r->reply.id = r->reply.rows[0].id;
    ck_assert_str_eq(format(r), "{\"status\":\"Success.\",\"csv\":\"" ID
                                ",89,0,1,1,1794231111,damaged,1794233099\\n\",\"more\":true,"
                                "\"last\":\"" ID "\"}");
}
END_TEST

START_TEST(the_longest_list_fits)
{
    struct request *r = request_with("");
    r->reply.shape = REPLY_LIST;
    r->reply.row_count = LIMIT_LIST_COUNT;
    r->reply.rows = mem_alloc(LIMIT_LIST_COUNT * sizeof(*r->reply.rows));
    for (size_t i = 0; i < LIMIT_LIST_COUNT; i++)
        memset(&r->reply.rows[i], 0xff, sizeof(*r->reply.rows));
    for (size_t i = 0; i < LIMIT_LIST_COUNT; i++) {
        r->reply.rows[i].body = r->reply.rows[i].dead_text = NULL;
        r->reply.rows[i].dead_reason = "attempts";
    }
    r->reply.is_detailed = true;
    ck_assert_uint_gt(strlen(format(r)), LIMIT_LIST_COUNT * 60);
}
END_TEST

static const char *
format_message(struct message_view view, const char *body_and_key)
{
    struct request *r = request_with("");
    r->reply.shape = REPLY_MESSAGE;
    r->reply.row_count = 1;
    r->reply.rows = mem_alloc(sizeof(view));
    if (body_and_key != NULL)
        view.body = blob_copy(slice_from_text(body_and_key));
    r->reply.rows[0] = view;
    return format(r);
}

START_TEST(message_reply_matches_the_base_protocol)
{
    struct message_view view = example_view();
    ck_assert_str_eq(format_message(view, "hello"),
                     "{\"status\":\"Success.\",\"id\":\"" ID "\",\"msg\":{\"id\":\"" ID
                     "\",\"type\":1,\"body\":\"hello\",\"recdat\":1794231111},"
                     "\"len\":89,\"delay\":0,\"durability\":1}");
    view.fields.key_size = 3;
    view.fields.durability = 0;
    view.fields.delay_secs = 60;
    ck_assert_str_eq(format_message(view, "hellok:1"),
                     "{\"status\":\"Success.\",\"id\":\"" ID "\",\"msg\":{\"id\":\"" ID
                     "\",\"publisherkey\":\"k:1\",\"type\":1,\"body\":\"hello\","
                     "\"recdat\":1794231111},\"len\":110,\"delay\":60,"
                     "\"durability\":0}");
}
END_TEST

START_TEST(a_message_shows_the_properties_that_a_delivery_omits)
{
    /* The exchange "x", the routing key "k", and the properties type and app-id of AMQP 0-9-1. */
    static const char stored[] = "hello\0\1x\1k\0\x28\4mail\4shop";
    struct message_view view = example_view();
    view.fields.attributes_kind = ATTRIBUTES_AMQP091;
    view.fields.attributes_size = (uint32_t)sizeof stored - 1 - view.fields.body_size;
    view.body = blob_copy(slice_of(stored, sizeof stored - 1));
    ck_assert_ptr_nonnull(strstr(format_message(view, NULL),
                                 "},\"properties\":{\"type\":\"mail\",\"app-id\":\"shop\"},"));
}
END_TEST

START_TEST(a_damaged_message_shows_its_file)
{
    struct message_view view = example_view();
    view.is_damaged = true;
    ck_assert_str_eq(format_message(view, "\xff\xfe"),
                     "{\"status\":\"Success.\",\"id\":\"" ID "\",\"msg\":{\"id\":\"" ID
                     "\",\"damaged\":true,\"file\":\"//4=\"},"
                     "\"len\":89,\"delay\":0,\"durability\":1}");
    ck_assert_str_eq(format_message(view, NULL),
                     "{\"status\":\"Success.\",\"id\":\"" ID "\",\"msg\":{\"id\":\"" ID
                     "\",\"damaged\":true},\"len\":89,\"delay\":0,\"durability\":1}");
}
END_TEST

START_TEST(the_configuration_has_every_setting)
{
    struct request *r = request_with("");
    r->reply.shape = REPLY_CONFIG;
    r->reply.config = mem_calloc(SETTING_BASE_COUNT + 1, sizeof(uint64_t));
    for (uint64_t i = 0; i <= SETTING_BASE_COUNT; i++)
        r->reply.config[i] = i + 100;
    r->reply.config[SETTING_LOG_LEVEL] = LOG_INFO;
    ck_assert_str_eq(format(r), "{\"status\":\"Success.\",\"max-ws-msg-len\":[\"w\",100],"
                                "\"max-subscriber-capacity\":[\"w\",101],"
                                "\"saved-session-timeout-secs\":[\"w\",102],"
                                "\"no-reply-timeout-secs\":[\"w\",103],"
                                "\"stats-frequency-secs\":[\"w\",104],"
                                "\"stats-retention-period-yrs\":[\"w\",105],"
                                "\"usage-frequency-secs\":[\"w\",106],"
                                "\"usage-retention-period-yrs\":[\"w\",107],"
                                "\"max-tasks\":[\"r\",108],\"max-messages\":[\"r\",109],"
                                "\"max-messages-memory\":[\"r\",110],"
                                "\"messages-memory-used\":[\"r\",114],"
                                "\"max-write-queue-bytes\":[\"r\",111],"
                                "\"message-timeout-secs\":[\"r\",112],"
                                "\"log-level\":[\"r\",\"info\"]}");
}
END_TEST

static const char *
format_history(enum reply_shape shape, uint32_t rows, uint64_t value)
{
    struct request *r = request_with("");
    r->reply.shape = shape;
    r->reply.row_count = rows;
    if (rows > 0)
        r->reply.history = mem_calloc(rows, sizeof(*r->reply.history));
    for (uint32_t i = 0; i < rows; i++) {
        struct stats_row_view *row = &r->reply.history[i];
        row->at_secs = 1794182400 + i;
        row->has_ipv4 = i % 2 == 0;
        for (unsigned c = 0; c < STATS_COLUMNS; c++)
            row->columns[c] = value == 0 ? c : value;
    }
    return format(r);
}

START_TEST(history_has_a_line_for_each_record)
{
    ck_assert_str_eq(format_history(REPLY_STATS, 0, 0), "{\"status\":\"Success.\",\"csv\":\"\"}");
    ck_assert_str_eq(format_history(REPLY_STATS, 2, 0),
                     "{\"status\":\"Success.\",\"csv\":\""
                     "1794182400,0,1,2,3,4,5,6,7,8\\n1794182401,0,1,2,3,4,5,6,7,8\\n\"}");
    ck_assert_str_eq(format_history(REPLY_USAGE, 0, 0), "{\"status\":\"Success.\",\"csv\":\"\"}");
    ck_assert_str_eq(format_history(REPLY_USAGE, 2, 0),
                     "{\"status\":\"Success.\",\"csv\":\""
                     "1794182400,0,1,2,3,4,m4.xlarge,us-east-1,1\\n"
                     "1794182401,0,1,2,3,4,m4.xlarge,us-east-1,0\\n\"}");
    ck_assert_uint_gt(strlen(format_history(REPLY_STATS, 300, UINT64_MAX)), 300 * 190);
}
END_TEST

START_TEST(bulk_reply_includes_count_and_continuation)
{
    struct request *r = request_with("");
    r->reply.shape = REPLY_BULK;
    r->reply.number = 12;
    r->reply.has_more = true;
    ck_assert_str_eq(format(r), "{\"status\":\"Success.\",\"count\":12,\"more\":true,"
                                "\"last\":\"" ID "\"}");
    r = request_with("5");
    r->reply.shape = REPLY_BULK;
    memset(&r->reply.id, 0, sizeof r->reply.id); /* No message was scanned. */
    ck_assert_str_eq(format(r), "{\"context\":5,\"status\":\"Success.\",\"count\":0,"
                                "\"more\":false}");
}
END_TEST

START_TEST(a_history_report_has_a_line_for_each_event)
{
    struct request *r = request_with("");
    r->reply.shape = REPLY_MESSAGE_HISTORY;
    r->reply.history_report = mem_calloc(1, sizeof *r->reply.history_report);
    *r->reply.history_report = (struct history_report){
        .id = r->reply.id,
        .state = "held",
        .deliveries = 2,
        .dropped = 1,
        .count = 3,
        .events = {{1794182400123, 0, "received", ""},
                   {1794182401000, 3, "returned", "timeout"},
                   {0, 4, "held", ""}},
    };
    ck_assert_str_eq(format(r), "{\"status\":\"Success.\",\"id\":\"" ID "\",\"state\":\"held\","
                                "\"deliveries\":2,\"dropped\":1,\"csv\":\"1794182400123,received,,"
                                "\\n1794182401000,returned,timeout,3\\n,held,,4\\n\"}");
}
END_TEST

Suite *
suite_reply(void)
{
    const TTest *const tests[] = {
        short_replies_match_the_base_protocol,
        the_context_comes_first,
        a_failure_has_a_code_and_a_reason_whatever_the_shape,
        a_list_has_a_line_for_each_message,
        detailed_list_includes_reason_time_and_continuation,
        the_longest_list_fits,
        message_reply_matches_the_base_protocol,
        a_message_shows_the_properties_that_a_delivery_omits,
        a_damaged_message_shows_its_file,
        the_configuration_has_every_setting,
        history_has_a_line_for_each_record,
        bulk_reply_includes_count_and_continuation,
        a_history_report_has_a_line_for_each_event,
    };
    return suite_of("reply", tests, COUNT_OF(tests));
}
