/* Tests how the SQS handler treats malformed requests, errors from the core and
 * allocation failures. */
#include "rpc/error.h"
#include "tests/unit/protocol/sqs/rig.h"

static void
assert_has(const char *reply, const char *fragment)
{
    ck_assert_msg(strstr(reply, fragment) != NULL, "no %s in %s", fragment, reply);
}

START_TEST(malformed_requests_are_refused)
{
    static const char *const bodies[] = {
        "",
        "[]",
        "null",
        "{",
        "{\"QueueNamePrefix\":1}",
        "{} {}",
        "{\"QueueNamePrefix\":\"\xff\"}",
        "{\"MaxResults\":1.5}",
        "{\"AttributeNames\":{}}",
        "{\"AttributeNames\":[1]}",
        "{\"Entries\":{}}",
        "{\"MessageAttributes\":[]}",
        "{\"MessageAttributes\":{\"a\":1}}",
    };
    struct rig r;
    rig_init(&r);
    for (size_t i = 0; i < COUNT_OF(bodies); i++)
        assert_has(rig_json(&r, "ListQueues", bodies[i]),
                   "400 {\"__type\":\"com.amazonaws.sqs#SerializationException\"");
    char *deep = repeat("{\"a\":", 10000);
    assert_has(rig_json(&r, "ListQueues", deep), "#SerializationException");
    mem_free(deep);
    assert_has(rig_json(&r, "PaintQueue", "{}"), "#InvalidAction");
    assert_has(rig_json(&r, "", "{}"), "#InvalidAction");
    assert_has(rig_form(&r, "Action=PaintQueue"), "<Code>InvalidAction</Code>");
    assert_has(rig_form(&r, ""), "<Code>InvalidAction</Code>");
    assert_has(rig_form(&r, "Action=ListQueues&QueueNamePrefix=%ff"),
               "<Code>InvalidParameterValue");
    assert_has(rig_form(&r, "Action=ListQueues&QueueNamePrefix=%"), "<Code>InvalidParameterValue");
    assert_has(rig_form(&r, "Action=ReceiveMessage"), "<Code>MissingParameter</Code>");
    assert_has(rig_form(&r, "Action=ReceiveMessage&QueueUrl=x&MaxNumberOfMessages=ten"),
               "<Code>InvalidParameterValue</Code>");
    rig_fini(&r);
}
END_TEST

/* Null values and unknown members are ignored, and keys may be escaped. */
START_TEST(nulls_and_unknown_members_are_ignored)
{
    struct rig r;
    rig_init(&r);
    ck_assert_str_eq(rig_json(&r, "ListQueues",
                              " {\"QueueNamePrefix\":null,\"x\":[[{\"y\":1}]],\"Entries\":[],"
                              "\"\\u004daxResults\":1000.0} "),
                     "200 {}");
    assert_has(rig_json(&r, "ListQueues", "{\"\\u004daxResults\":1001}"),
               "#InvalidParameterValueException");
    rig_fini(&r);
}
END_TEST

START_TEST(excess_attributes_entries_and_parameters_are_refused)
{
    struct rig r;
    struct bytes body = {0};
    rig_init(&r);
    ck_assert_int_eq(rig_json(&r, "CreateQueue", "{\"QueueName\":\"jobs\"}")[0], '2');
    bytes_put_text(&body, "{\"QueueUrl\":\"jobs\",\"MessageBody\":\"x\",\"MessageAttributes\":{");
    for (int i = 0; i < 30000; i++)
        bytes_printf(&body, "%s\"a%d\":{\"DataType\":\"String\",\"StringValue\":\"x\"}",
                     i == 0 ? "" : ",", i);
    bytes_put_text(&body, "}}");
    assert_has(rig_json(&r, "SendMessage", text_of(&body)), "at most 10 MessageAttributes");
    bytes_clear(&body);
    bytes_put_text(&body, "Action=SendMessageBatch&QueueUrl=jobs");
    for (int i = 0; i < 1000; i++)
        bytes_printf(&body, "&SendMessageBatchRequestEntry.%d.Id=a%d", 1000 - i, i);
    assert_has(rig_form(&r, text_of(&body)), "TooManyEntriesInBatchRequest");
    bytes_clear(&body);
    bytes_put_text(&body, "Action=ListQueues");
    for (int i = 0; i < 3000; i++)
        bytes_put_text(&body, "&a=");
    assert_has(rig_form(&r, text_of(&body)), "too many parameters");
    bytes_fini(&body);
    rig_fini(&r);
}
END_TEST

START_TEST(core_errors_map_to_sqs_exceptions)
{
    static const struct {
        uint16_t code;
        const char *reply;
    } cases[] = {
        {FAILURE_NO_QUEUE, "400 {\"__type\":\"com.amazonaws.sqs#QueueDoesNotExist\""},
        {FAILURE_PURGED, "403 {\"__type\":\"com.amazonaws.sqs#PurgeQueueInProgress\""},
        {FAILURE_QUEUE_FULL, "403 {\"__type\":\"com.amazonaws.sqs#RequestThrottled\""},
        {FAILURE_PAUSED, "400 {\"__type\":\"com.amazonaws.sqs#UnsupportedOperation\""},
        {FAILURE_BACKLOG_READ, "503 {\"__type\":\"com.amazonaws.sqs#ServiceUnavailable\""},
        {FAILURE_NOT_OWNER, "403 {\"__type\":\"com.amazonaws.sqs#AccessDenied"},
        {FAILURE_DELAY, "400 {\"__type\":\"com.amazonaws.sqs#InvalidParameterValue"},
        {FAILURE_NO_DISK_SPACE, "503 {\"__type\":\"com.amazonaws.sqs#ServiceUnavailable\""},
    };
    struct rig r;
    rig_init(&r);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        r.core.refuses = cases[i].code;
        assert_has(rig_json(&r, "PurgeQueue", "{\"QueueUrl\":\"jobs\"}"), cases[i].reply);
    }
    r.core.refuses = FAILURE_NO_QUEUE;
    assert_has(rig_form(&r, "Action=PurgeQueue&QueueUrl=jobs"),
               "<Error><Type>Sender</Type><Code>AWS.SimpleQueueService.NonExistentQueue</Code>"
               "<Message>The specified queue does not exist.</Message><Detail/></Error>");
    rig_fini(&r);
}
END_TEST

/* If the leader is lost during a long poll, the server can only return a retryable
 * error. */
START_TEST(leader_loss_is_reported_in_the_client_protocol)
{
    struct rig r;
    rig_init(&r);
    ck_assert_int_eq(rig_json(&r, "CreateQueue", "{\"QueueName\":\"jobs\"}")[0], '2');
    ck_assert_str_eq(rig_form(&r, "Action=ReceiveMessage&QueueUrl=jobs&WaitTimeSeconds=20"), "");
    struct rpc_msg *close = mem_calloc(1, sizeof *close);
    close->kind = RPC_CLOSE;
    close->conn = 42;
    http_conn_deliver(r.conn, close, &r.io);
    assert_has(text_of(&r.out), "HTTP/1.1 503 ");
    assert_has(text_of(&r.out), "\r\nx-amz-retry-after: 50\r\n");
    assert_has(text_of(&r.out), "<Type>Receiver</Type><Code>ServiceUnavailable</Code>");
    rig_fini(&r);
}
END_TEST

START_TEST(a_shortage_makes_the_sdk_wait)
{
    struct rig r;
    rig_init(&r);
    r.core.refuses = FAILURE_NO_MEMORY;
    struct bytes request = rig_sign(&r, "/", "content-type: application/x-www-form-urlencoded\r\n",
                                    slice_from_text("Action=PurgeQueue&QueueUrl=jobs"));
    assert_has(rig_send(&r, slice_of(request.data, request.size)), "x-amz-retry-after: 3000\r\n");
    r.core.refuses = FAILURE_NO_QUEUE;
    ck_assert_ptr_null(strstr(rig_send(&r, slice_of(request.data, request.size)), "retry-after"));
    ck_assert_str_eq(rig_send(&r, slice_from_text("POST / HTTP/1.1\r\nHo")), "");
    http_conn_end(r.conn, 503, &r.io);
    assert_has(text_of(&r.out), "x-amz-retry-after: 3000\r\n");
    bytes_fini(&request);
    rig_fini(&r);
}
END_TEST

/* Fails each allocation whose size a client controls, one at a time. */
START_TEST(allocation_failure_has_no_effect)
{
    static const char *const cases[][2] = {
        {"SendMessage", "{\"QueueUrl\":\"jobs\",\"MessageBody\":\"x\"}"},
        {"ReceiveMessage", "{\"QueueUrl\":\"jobs\"}"},
        {"SetQueueAttributes", "{\"QueueUrl\":\"jobs\",\"Attributes\":{\"DelaySeconds\":\"0\"}}"},
        {"ListQueues", "{}"},
    };
    struct rig r;
    rig_init(&r);
    ck_assert_int_eq(rig_json(&r, "CreateQueue", "{\"QueueName\":\"jobs\"}")[0], '2');
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        bool has_failed = true;
        for (uint64_t nth = 1; has_failed; nth++) {
            size_t count = r.core.queues[0].count;
            r.injects_failures = true;
            mem_fail_at(nth);
            const char *reply = rig_json(&r, cases[i][0], cases[i][1]);
            has_failed = mem_fail_at(0) >= nth;
            ck_assert_msg(reply[0] == (has_failed ? '5' : '2'), "%s: %s", cases[i][0], reply);
            ck_assert(!has_failed || r.core.queues[0].count == count);
            ck_assert_uint_lt(nth, 20);
        }
    }
    rig_fini(&r);
}
END_TEST

Suite *
suite_requests(void)
{
    const TTest *const tests[] = {malformed_requests_are_refused,
                                  nulls_and_unknown_members_are_ignored,
                                  excess_attributes_entries_and_parameters_are_refused,
                                  core_errors_map_to_sqs_exceptions,
                                  leader_loss_is_reported_in_the_client_protocol,
                                  a_shortage_makes_the_sdk_wait,
                                  allocation_failure_has_no_effect};
    return suite_of("requests", tests, COUNT_OF(tests));
}
