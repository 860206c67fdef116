/* Tests sending and receiving SQS messages in the JSON and query protocols, against the
 * fake core. */
#include "tests/unit/protocol/sqs/rig.h"

#define URL "http://localhost:8100/000000000000/"

static void
make_queue(struct rig *r, const char *more)
{
    char body[512];
    snprintf(body, sizeof(body), "{\"QueueName\":\"jobs%s}", more);
    const char *reply = rig_json(r, "CreateQueue", body);
    ck_assert_msg(reply[0] == '2', "%s", reply);
}

static void
assert_has(const char *reply, const char *fragment)
{
    ck_assert_msg(strstr(reply, fragment) != NULL, "no %s in %s", fragment, reply);
}

START_TEST(json_in_json_out)
{
    struct rig r;
    rig_init(&r);
    make_queue(&r, "\"");
    const char *sent =
        rig_json(&r, "SendMessage",
                 "{\"QueueUrl\":\"" URL "jobs\",\"MessageBody\":\"a\\u0042\\\"\\n\",\"Other\":[{}],"
                 "\"MessageAttributes\":{\"b\":{\"DataType\":\"Binary\","
                 "\"BinaryValue\":\"AP8K\"},"
                 "\"a\":{\"DataType\":\"String.x\",\"StringValue\":\"\\\\\"}}}");
    /* The MD5 digests cover the unescaped body, and the attributes sorted by name. */
    assert_has(sent, "\"MD5OfMessageBody\":\"20a3a8432b56c4556235365234332c6b\"");
    assert_has(sent, "\"MD5OfMessageAttributes\":\"");
    ck_assert_ptr_null(strstr(sent, "SequenceNumber"));
    char id[UUID_TEXT_SIZE + 1], md5[33];
    memcpy(id, rig_between(&r, sent, "\"MessageId\":\"", "\""), sizeof(id));
    const char *got = rig_json(&r, "ReceiveMessage",
                               "{\"QueueUrl\":\"jobs\",\"AttributeNames\":[\"All\"],"
                               "\"MessageAttributeNames\":[\"All\"]}");
    assert_has(got, id);
    assert_has(got, "\"MD5OfBody\":\"20a3a8432b56c4556235365234332c6b\","
                    "\"Body\":\"a\\u0042\\\"\\n\",\"Attributes\":{\"SenderId\":\"id1\","
                    "\"SentTimestamp\":\"1797510300000\",\"ApproximateReceiveCount\":\"1\","
                    "\"ApproximateFirstReceiveTimestamp\":\"1797510300000\"},"
                    "\"MessageAttributes\":{\"a\":{\"DataType\":\"String.x\","
                    "\"StringValue\":\"\\\\\"},\"b\":{\"DataType\":\"Binary\","
                    "\"BinaryValue\":\"AP8K\"}},\"MD5OfMessageAttributes\":\"");
    memcpy(md5, rig_between(&r, got, "\"MD5OfMessageAttributes\":\"", "\""), sizeof(md5));
    ck_assert_str_eq(md5, "bad507a9c36909f147a48d64545eaab9");
    rig_fini(&r);
}
END_TEST

START_TEST(form_in_xml_out)
{
    struct rig r;
    rig_init(&r);
    make_queue(&r, "\"");
    const char *sent =
        rig_form(&r, "Action=SendMessageBatch&QueueUrl=jobs"
                     "&SendMessageBatchRequestEntry.7.Id=second"
                     "&SendMessageBatchRequestEntry.7.MessageBody=2"
                     "&SendMessageBatchRequestEntry.3.Id=first"
                     "&SendMessageBatchRequestEntry.3.MessageBody=%3Ca%3E+%26%0D%22%5C"
                     "&SendMessageBatchRequestEntry.9.Id=third"
                     "&SendMessageBatchRequestEntry.9.MessageBody=");
    assert_has(sent, "200 <?xml version=\"1.0\"?>\n<SendMessageBatchResponse "
                     "xmlns=\"http://queue.amazonaws.com/doc/2012-11-05/\">"
                     "<SendMessageBatchResult><SendMessageBatchResultEntry><Id>first</Id>");
    assert_has(sent, "<BatchResultErrorEntry><Id>third</Id><Code>MissingParameter</Code>");
    assert_has(sent, "<SenderFault>true</SenderFault></BatchResultErrorEntry>"
                     "</SendMessageBatchResult><ResponseMetadata><RequestId></RequestId>"
                     "</ResponseMetadata></SendMessageBatchResponse>");
    const char *got = rig_form(&r, "Action=ReceiveMessage&QueueUrl=jobs"
                                   "&AttributeName.1=ApproximateReceiveCount");
    assert_has(got, "<Body>&lt;a&gt; &amp;&#13;&quot;\\</Body><Attribute><Name>"
                    "ApproximateReceiveCount</Name><Value>1</Value></Attribute></Message>");
    char form[256];
    snprintf(form, sizeof(form), "Action=DeleteMessage&QueueUrl=jobs&ReceiptHandle=%s",
             rig_between(&r, got, "<ReceiptHandle>", "<"));
    ck_assert_str_eq(rig_form(&r, form),
                     "200 <?xml version=\"1.0\"?>\n<DeleteMessageResponse "
                     "xmlns=\"http://queue.amazonaws.com/doc/2012-11-05/\">"
                     "<ResponseMetadata><RequestId></RequestId></ResponseMetadata>"
                     "</DeleteMessageResponse>");
    ck_assert_uint_eq(r.core.queues[0].count, 1);
    rig_fini(&r);
}
END_TEST

/* A form request from boto3 and a JSON request from the JavaScript SDK must produce the
 * same message. */
START_TEST(json_and_form_requests_produce_the_same_message)
{
    struct rig r;
    rig_init(&r);
    make_queue(&r, "\"");
    rig_send(&r, slice_from_text(recorded_boto_form_batch));
    rig_send(&r, slice_from_text(recorded_sdk_js_send));
    const struct core_message *m = r.core.queues[0].messages;
    ck_assert_uint_eq(r.core.queues[0].count, 3);
    ck_assert_slice_eq(blob_slice(m[0].send.publish.body), blob_slice(m[2].send.publish.body));
    ck_assert_uint_eq(m[0].send.publish.fields.delay_secs, 5);
    ck_assert(!m[0].send.publish.uses_default_delay && m[1].send.publish.uses_default_delay);
    ck_assert_uint_eq(m[0].send.publish.counted_bytes, 23 + 20 + 20 + 17);
    rig_fini(&r);
}
END_TEST

START_TEST(invalid_messages_are_refused)
{
    static const char *const cases[][2] = {
        {"\"MessageBody\":\"\"", "MissingRequiredParameterException"},
        {"\"MessageBody\":null", "MissingRequiredParameterException"},
        {"\"MessageBody\":\"\\u0001\"", "InvalidMessageContents"},
        {"\"MessageBody\":\"\\ud800\"", "InvalidMessageContents"},
        {"\"MessageBody\":\"\xef\xbf\xbf\"", "InvalidMessageContents"},
        {"\"MessageBody\":5", "SerializationException"},
        {"\"MessageBody\":\"x\",\"DelaySeconds\":901", "InvalidParameterValueException"},
        {"\"MessageBody\":\"x\",\"DelaySeconds\":-1", "InvalidParameterValueException"},
        {"\"MessageBody\":\"x\",\"DelaySeconds\":1e99", "InvalidParameterValueException"},
        {"\"MessageBody\":\"x\",\"DelaySeconds\":\"1\"", "SerializationException"},
        {"\"MessageBody\":\"x\",\"MessageAttributes\":{\"a "
         "b\":{\"DataType\":\"String\","
         "\"StringValue\":\"x\"}}",
         "InvalidParameterValueException"},
        {"\"MessageBody\":\"x\",\"MessageAttributes\":{\"a\":{\"DataType\":\"Binary\","
         "\"BinaryValue\":\"=\"}}",
         "InvalidParameterValueException"},
        {"\"MessageBody\":\"x\",\"MessageAttributes\":{\"a\":{\"DataType\":\"Number\","
         "\"StringValue\":\"1e\"}}",
         "InvalidParameterValueException"},
        {"\"MessageBody\":\"x\",\"MessageAttributes\":{\"a\":{\"DataType\":\"String\","
         "\"StringValue\":\"x\"},\"\\u0061\":{\"DataType\":\"String\",\"StringValue\":"
         "\"y\"}}",
         "InvalidParameterValueException"},
        {"\"MessageBody\":\"x\",\"MessageGroupId\":\"a b\"", "InvalidParameterValueException"},
    };
    struct rig r;
    rig_init(&r);
    make_queue(&r, "\"");
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        char body[512];
        snprintf(body, sizeof(body), "{\"QueueUrl\":\"jobs\",%s}", cases[i][0]);
        const char *reply = rig_json(&r, "SendMessage", body);
        ck_assert_int_eq(reply[0], '4');
        assert_has(reply, cases[i][1]);
    }
    ck_assert_uint_eq(r.core.queues[0].count, 0);
    rig_fini(&r);
}
END_TEST

START_TEST(batches_fail_entirely_or_by_entry)
{
    static const char *const invalid_batches[][2] = {
        {"", "EmptyBatchRequest"},
        {"{\"Id\":\"a\"},{\"Id\":\"a\"}", "BatchEntryIdsNotDistinct"},
        {"{\"Id\":\"a b\"}", "InvalidBatchEntryId"},
        {"{\"MessageBody\":\"x\"}", "InvalidBatchEntryId"},
        {"{\"Id\":\"0\"},{\"Id\":\"1\"},{\"Id\":\"2\"},{\"Id\":\"3\"},{\"Id\":\"4\"},{"
         "\"Id\":\"5\"},"
         "{\"Id\":\"6\"},{\"Id\":\"7\"},{\"Id\":\"8\"},{\"Id\":\"9\"},{\"Id\":\"a\"}",
         "TooManyEntriesInBatchRequest"},
        {"1", "SerializationException"},
    };
    struct rig r;
    char body[512];
    rig_init(&r);
    make_queue(&r, "\",\"Attributes\":{\"MaximumMessageSize\":\"1024\"}");
    for (size_t i = 0; i < COUNT_OF(invalid_batches); i++) {
        snprintf(body, sizeof(body), "{\"QueueUrl\":\"jobs\",\"Entries\":[%s]}",
                 invalid_batches[i][0]);
        assert_has(rig_json(&r, "SendMessageBatch", body), invalid_batches[i][1]);
    }
    char *long_text = repeat("x", 1025), *request = mem_alloc(2048);
    snprintf(request, 2048,
             "{\"QueueUrl\":\"jobs\",\"Entries\":[{\"Id\":\"bad\",\"MessageBody\":"
             "\"\\u0000\"},"
             "{\"Id\":\"big\",\"MessageBody\":\"%s\"},{\"Id\":\"ok\",\"MessageBody\":"
             "\"x\"}]}",
             long_text);
    const char *reply = rig_json(&r, "SendMessageBatch", request);
    assert_has(reply, "200 {\"Successful\":[{\"Id\":\"ok\",\"MessageId\":");
    assert_has(reply, "\"Failed\":[{\"Id\":\"bad\",\"Code\":\"InvalidMessageContents\"");
    assert_has(reply, "{\"Id\":\"big\",\"Code\":\"InvalidParameterValue\"");
    ck_assert_uint_eq(r.core.queues[0].count, 1);
    /* In this batch, every entry is invalid, so none is passed to the core. */
    reply =
        rig_json(&r, "DeleteMessageBatch",
                 "{\"QueueUrl\":\"jobs\",\"Entries\":[{\"Id\":\"a\",\"ReceiptHandle\":\"x\"}]}");
    assert_has(reply, "200 {\"Failed\":[{\"Id\":\"a\",\"Code\":\"ReceiptHandleIsInvalid\"");
    mem_free(request);
    mem_free(long_text);
    rig_fini(&r);
}
END_TEST

/* A receipt handle is valid for one delivery of one message in one queue. */
START_TEST(receipt_handle_is_bound_to_its_queue_and_delivery)
{
    struct rig r;
    char handle[64], body[256];
    rig_init(&r);
    make_queue(&r, "\"");
    make_queue(&r, "2\"");
    rig_json(&r, "SendMessage", "{\"QueueUrl\":\"jobs\",\"MessageBody\":\"x\"}");
    const char *got = rig_json(&r, "ReceiveMessage",
                               "{\"QueueUrl\":\"jobs\",\"VisibilityTimeout\":10,"
                               "\"AttributeNames\":[\"SequenceNumber\"]}");
    /* An empty attribute list is omitted. */
    ck_assert_ptr_null(strstr(got, "Attributes"));
    snprintf(handle, sizeof(handle), "%s", rig_between(&r, got, "ReceiptHandle\":\"", "\""));
    snprintf(body, sizeof(body), "{\"QueueUrl\":\"jobs2\",\"ReceiptHandle\":\"%s\"}", handle);
    assert_has(rig_json(&r, "DeleteMessage", body), "ReceiptHandleIsInvalid");
    snprintf(body, sizeof(body),
             "{\"QueueUrl\":\"jobs\",\"ReceiptHandle\":\"%s\",\"VisibilityTimeout\":0}", handle);
    ck_assert_str_eq(rig_json(&r, "ChangeMessageVisibility", body), "200 {}");
    got = rig_json(&r, "ReceiveMessage", "{\"QueueUrl\":\"jobs\"}");
    assert_has(got, "Body");
    /* The fake core rejects the earlier handle, so the delete must not be confirmed. */
    assert_has(rig_json(&r, "DeleteMessage", body), "The message was not deleted");
    ck_assert_uint_eq(r.core.queues[0].count, 1);
    assert_has(rig_json(&r, "ChangeMessageVisibility", body), "InvalidParameterValue");
    ck_assert_str_eq(rig_json(&r, "ReceiveMessage", "{\"QueueUrl\":\"jobs\"}"), "200 {}");
    rig_fini(&r);
}
END_TEST

START_TEST(fifo_queues_require_group_and_deduplication_ids)
{
    struct rig r;
    rig_init(&r);
    make_queue(&r, ".fifo\",\"Attributes\":{\"FifoQueue\":\"true\"}");
    assert_has(rig_json(&r, "SendMessage", "{\"QueueUrl\":\"jobs.fifo\",\"MessageBody\":\"x\"}"),
               "MissingRequiredParameterException");
    assert_has(rig_json(&r, "SendMessageBatch",
                        "{\"QueueUrl\":\"jobs.fifo\",\"Entries\":[{\"Id\":\"a\",\"MessageBody\":"
                        "\"x\"}]}"),
               "400 {\"__type\":\"com.amazonaws.sqs#InvalidParameterValueException\"");
    assert_has(rig_json(&r, "SendMessage",
                        "{\"QueueUrl\":\"jobs.fifo\",\"MessageBody\":\"x\",\"MessageGroupId\":"
                        "\"g\"}"),
               "ContentBasedDeduplication");
    assert_has(rig_json(&r, "SetQueueAttributes",
                        "{\"QueueUrl\":\"jobs.fifo\",\"Attributes\":{"
                        "\"ContentBasedDeduplication\":\"true\"}}"),
               "200");
    assert_has(rig_json(&r, "SendMessage",
                        "{\"QueueUrl\":\"jobs.fifo\",\"MessageBody\":\"x\",\"MessageGroupId\":"
                        "\"g\",\"DelaySeconds\":0}"),
               "\"SequenceNumber\":\"00000000000000000001\"}");
    const char *got =
        rig_json(&r, "ReceiveMessage",
                 "{\"QueueUrl\":\"jobs.fifo\",\"MessageSystemAttributeNames\":["
                 "\"MessageGroupId\",\"MessageDeduplicationId\",\"SequenceNumber\"]}");
    assert_has(got, "\"Attributes\":{\"MessageGroupId\":\"g\",\"MessageDeduplicationId\":"
                    "\"2d711642b726b04401627ca9fbac32f5c8530fb1903cc4db02258717921a4881\","
                    "\"SequenceNumber\":\"00000000000000000001\"}");
    rig_fini(&r);
}
END_TEST

START_TEST(a_receive_waits_for_the_core)
{
    struct rig r;
    rig_init(&r);
    make_queue(&r, "\"");
    ck_assert_str_eq(
        rig_json(&r, "ReceiveMessage", "{\"QueueUrl\":\"jobs\",\"WaitTimeSeconds\":20}"), "");
    ck_assert(r.waiting != NULL && r.waiting->has_wait && r.waiting->wait_secs == 20 &&
              !r.waiting->has_lease);
    http_conn_deliver(r.conn, &r.waiting->rpc, &r.io);
    r.waiting = NULL;
    assert_has(text_of(&r.out), "\r\n\r\n{}");
    rig_fini(&r);
}
END_TEST

/* Sends a message with one attribute, and returns the reply. */
static const char *
send_attribute(
    struct rig *r, const char *name, const char *type, const char *text, const char *more)
{
    char body[1024];
    snprintf(body, sizeof(body),
             "{\"QueueUrl\":\"jobs\",\"MessageBody\":\"x\",\"MessageAttributes\":{"
             "\"%s\":{\"DataType\":\"%s\",\"StringValue\":\"%s\"%s}}}",
             name, type, text, more);
    return rig_json(r, "SendMessage", body);
}

START_TEST(message_attributes_follow_the_rules_for_names_and_values)
{
    static const char *const bad_names[] = {"aWs.x", "AMAZON.x", ".a", "a.", "a..b", "a\xc2\xa7"};
    static const char *const numbers[] = {"-0.0e999", "1e126", "0.001e-125", "9.9e125",
                                          "00123456789012345678.9012345678901234567800"};
    static const char *const bad_numbers[] = {"1.1e126", "1e-129", "1e99999999999999999999",
                                              "123456789012345678901234567890123456789"};
    struct rig r;
    rig_init(&r);
    make_queue(&r, "\"");
    for (size_t i = 0; i < COUNT_OF(bad_names); i++) {
        const char *reply = send_attribute(&r, bad_names[i], "String", "x", "");
        assert_has(reply, "InvalidParameterValue");
        assert_has(reply, bad_names[i]);
    }
    for (size_t i = 0; i < COUNT_OF(numbers); i++)
        assert_has(send_attribute(&r, "n", "Number", numbers[i], ""), "MessageId");
    for (size_t i = 0; i < COUNT_OF(bad_numbers); i++)
        assert_has(send_attribute(&r, "n", "Number", bad_numbers[i], ""), "attribute 'n'");
    assert_has(send_attribute(&r, "\\ud800\\u0001", "String", "x", ""), "attribute '??");
    assert_has(send_attribute(&r, "awsome.\xc3\xb8", "String", "x", ",\"StringListValues\":[]"),
               "MessageId");
    assert_has(send_attribute(&r, "a", "String", "x", ",\"StringListValues\":[\"y\",{}]"),
               "UnsupportedOperation");
    assert_has(send_attribute(&r, "a", "String", "x", ",\"BinaryValue\":\"AP8K\""),
               "must not have both");
    rig_fini(&r);
}
END_TEST

START_TEST(wildcards_select_message_attributes)
{
    static const struct {
        const char *pattern;
        bool matches;
    } cases[] = {{"*", true},        {".*", true},     {"ord.*", true}, {"order.*", true},
                 {"order.id", true}, {"order", false}, {"ord*", false}, {"orders.*", false}};
    struct rig r;
    char body[256];
    rig_init(&r);
    make_queue(&r, "\"");
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        send_attribute(&r, "order.id", "String", "x", "");
        snprintf(body, sizeof(body), "{\"QueueUrl\":\"jobs\",\"MessageAttributeNames\":[\"%s\"]}",
                 cases[i].pattern);
        const char *got = rig_json(&r, "ReceiveMessage", body);
        assert_has(got, "Body");
        ck_assert_msg((strstr(got, "order.id") != NULL) == cases[i].matches, "%s", body);
    }
    rig_fini(&r);
}
END_TEST

START_TEST(the_trace_header_applies_to_messages_without_their_own)
{
    struct rig r;
    rig_init(&r);
    make_queue(&r, "\"");
    struct bytes request = rig_sign(
        &r, "/", "x-amz-target: AmazonSQS.SendMessageBatch\r\nx-amzn-trace-id: Root=1\r\n",
        slice_from_text("{\"QueueUrl\":\"jobs\",\"Entries\":[{\"Id\":\"a\",\"MessageBody\":\"a\"},"
                        "{\"Id\":\"b\",\"MessageBody\":\"b\",\"MessageSystemAttributes\":{"
                        "\"AWSTraceHeader\":"
                        "{\"DataType\":\"String\",\"StringValue\":\"Root=2\"}}}]}"));
    assert_has(rig_send(&r, slice_of(request.data, request.size)), "Successful");
    bytes_fini(&request);
    const char *got = rig_json(&r, "ReceiveMessage",
                               "{\"QueueUrl\":\"jobs\",\"MaxNumberOfMessages\":2,"
                               "\"AttributeNames\":[\"AWSTraceHeader\"]}");
    assert_has(got, "\"a\",\"Attributes\":{\"AWSTraceHeader\":\"Root=1\"}");
    assert_has(got, "\"b\",\"Attributes\":{\"AWSTraceHeader\":\"Root=2\"}");
    rig_fini(&r);
}
END_TEST

START_TEST(each_failed_entry_has_its_own_error_text)
{
    struct rig r;
    rig_init(&r);
    make_queue(&r, "\"");
    const char *reply =
        rig_json(&r, "SendMessageBatch",
                 "{\"QueueUrl\":\"jobs\",\"Entries\":["
                 "{\"Id\":\"a\",\"MessageBody\":\"x\",\"DelaySeconds\":901},"
                 "{\"Id\":\"b\",\"MessageBody\":\"x\"},"
                 "{\"Id\":\"c\",\"MessageBody\":\"x\",\"MessageGroupId\":\"a b\"}]}");
    assert_has(reply, "DelaySeconds must be 0 to 900, but it is 901.");
    assert_has(reply, "\"Successful\":[{\"Id\":\"b\"");
    assert_has(reply, "but it is 'a b'.");
    rig_fini(&r);
}
END_TEST

START_TEST(the_query_protocol_distinguishes_queue_urls_from_the_endpoint)
{
    static const char *const cases[][3] = {
        {"/000000000000/jobs", "Action=ListQueues", "<Code>InvalidAction</Code>"},
        {"/proxy/sqs", "Action=ListQueues", "<QueueUrl>"},
        {"/000000000000/jobs", "Action=ReceiveMessage", "<ReceiveMessageResult/><Res"},
        {"/", "Action=ReceiveMessage", "parameter QueueUrl is missing"},
    };
    struct rig r;
    rig_init(&r);
    make_queue(&r, "\"");
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct bytes request = rig_sign(&r, cases[i][0], "", slice_from_text(cases[i][1]));
        assert_has(rig_send(&r, slice_of(request.data, request.size)), cases[i][2]);
        bytes_fini(&request);
    }
    rig_fini(&r);
}
END_TEST

Suite *
suite_messages(void)
{
    const TTest *const tests[] = {json_in_json_out,
                                  form_in_xml_out,
                                  json_and_form_requests_produce_the_same_message,
                                  invalid_messages_are_refused,
                                  batches_fail_entirely_or_by_entry,
                                  receipt_handle_is_bound_to_its_queue_and_delivery,
                                  fifo_queues_require_group_and_deduplication_ids,
                                  a_receive_waits_for_the_core,
                                  message_attributes_follow_the_rules_for_names_and_values,
                                  wildcards_select_message_attributes,
                                  the_trace_header_applies_to_messages_without_their_own,
                                  each_failed_entry_has_its_own_error_text,
                                  the_query_protocol_distinguishes_queue_urls_from_the_endpoint};
    return suite_of("messages", tests, COUNT_OF(tests));
}
