/* Tests the SMQ message operations by checking their API requests and XML responses. */
#include "tests/unit/protocol/smq/rig.h"

#include "base/text/text.h"

#define MESSAGES "/queues/q/messages"
#define SEND     "POST " MESSAGES
#define HANDLE   "01020304-0000-7000-8000-0000000000ff-7"

static const struct uuid id = {{1, 2, 3, 4, 0, 0, 0x70, 0, 0x80, 0, 0, 0, 0, 0, 0, 0xff}};

START_TEST(send_preserves_body_delay_and_priority)
{
    struct rig r;
    rig_init(&r);
    struct api_request *api_request =
        rig_request(&r, SEND, "",
                    "<Message> <Unknown><MessageBody>x</MessageBody></Unknown>"
                    "<Priority> 16 </Priority>"
                    "<MessageBody> \"a\" &lt;b&gt;\n&#x1F49A;</MessageBody>"
                    "<DelaySeconds>604800</DelaySeconds></Message>");
    ck_assert_str_eq(rig_describe(api_request), "send q \" \\\"a\\\" <b>\\n\xf0\x9f\x92\x9a\" "
                                                "delay 604800 priority 16");
    ck_assert_uint_eq(api_request->send[0].publish.fields.type, 1);
    ck_assert_uint_eq(api_request->send[0].publish.counted_bytes, 13);
    api_request->results[0].id = id;
    rig_reply(&r, api_request);
    ck_assert_uint_eq(rig_status(&r), 201);
    ck_assert_str_eq(rig_body(&r),
                     "<Message><MessageId>01020304-0000-7000-8000-0000000000ff</MessageId>"
                     "<MessageBodyMD5>AFB09B64FDAAAC1044DEA61F49AF24A8</MessageBodyMD5>"
                     "</Message>\n");
    rig_fini(&r);
}
END_TEST

START_TEST(priority_0_is_the_default_only_for_the_go_sdk)
{
    static const char xml[] =
        "<Message><MessageBody>a</MessageBody><Priority>0</Priority></Message>";
    struct rig r;
    rig_init(&r);
    struct api_request *api_request =
        rig_request(&r, SEND, "User-Agent: aliyun-sdk-go/1.0.11(linux)\r\n", xml);
    ck_assert_str_eq(rig_describe(api_request), "send q \"a\"");
    rig_reply(&r, api_request);
    ck_assert_str_eq(rig_error(&r, SEND, "", xml), "400 InvalidArgument");
    rig_fini(&r);
}
END_TEST

START_TEST(a_batch_is_answered_in_its_order)
{
    struct rig r;
    rig_init(&r);
    static const char two[] = "<Messages><Message><MessageBody>a</MessageBody></Message>"
                              "<Message><MessageBody/></Message></Messages>";
    struct api_request *api_request = rig_request(&r, SEND, "", two);
    ck_assert_str_eq(rig_describe(api_request), "send q \"a\" \"\"");
    ck_assert_uint_eq(api_request->flags, API_IS_ATOMIC);
    api_request->results[0].id = id;
    api_request->results[1].code = 210;
    rig_reply(&r, api_request);
    ck_assert_uint_eq(rig_status(&r), 500);
    ck_assert_str_eq(rig_body(&r),
                     "<Messages><Message>"
                     "<MessageId>01020304-0000-7000-8000-0000000000ff</MessageId>"
                     "<MessageBodyMD5>0CC175B9C0F1B6A831C399E269772661</MessageBodyMD5>"
                     "</Message><Message><ErrorCode>InternalError</ErrorCode>"
                     "<ErrorMessage>Max allowed message count exceeded."
                     "</ErrorMessage></Message></Messages>\n");
    api_request = rig_request(&r, SEND, "", two);
    api_request->code = FAILURE_BODY_SIZE;
    rig_reply(&r, api_request);
    ck_assert_uint_eq(rig_status(&r), 400);
    ck_assert_ptr_nonnull(strstr(rig_body(&r), "<Code>InvalidArgument</Code>"));
    api_request = rig_request(&r, SEND, "", two);
    api_request->code = FAILURE_REQUEST_SIZE;
    rig_reply(&r, api_request);
    ck_assert_uint_eq(rig_status(&r), 400);
    ck_assert_ptr_nonnull(strstr(rig_body(&r), failure_text(FAILURE_REQUEST_SIZE)));
    rig_fini(&r);
}
END_TEST

/* Adds one message to the reply of a receive or peek. json is the body in the
 * JSON-escaped form that the core stores. */
static void
add_message(struct api_request *api_request, const char *json)
{
    api_request->messages = mem_calloc(1, sizeof *api_request->messages);
    api_request->message_count = 1;
    *api_request->messages = (struct api_message){
        .handle = {id, 7},
        .body = blob_copy(slice_from_text(json)),
        .fields.body_size = (uint32_t)strlen(json),
        .fields.type = 1,
        .fields.priority = 8,
        .deliveries = 2,
        .fields.received_ms = 1000000000001,
        .until_ms = 1000000000003,
    };
}

START_TEST(a_received_message_has_all_its_attributes)
{
    struct rig r;
    rig_init(&r);
    struct api_request *api_request = rig_request(&r, "GET " MESSAGES "?waitSeconds=30", "", "");
    ck_assert_str_eq(rig_describe(api_request), "receive q 1 wait 30");
    add_message(api_request, "<\\u0041 \\\"");
    api_request->messages->first_ms = 1000000000002;
    rig_reply(&r, api_request);
    ck_assert_uint_eq(rig_status(&r), 200);
    ck_assert_str_eq(rig_body(&r),
                     "<Message><MessageId>01020304-0000-7000-8000-0000000000ff</MessageId>"
                     "<ReceiptHandle>" HANDLE "</ReceiptHandle>"
                     "<NextVisibleTime>1000000000003</NextVisibleTime>"
                     "<MessageBodyMD5>04176A6E1E55BCB33D4A6B2FA4076FE7</MessageBodyMD5>"
                     "<MessageBody>&lt;A &quot;</MessageBody>"
                     "<EnqueueTime>1000000000001</EnqueueTime>"
                     "<FirstDequeueTime>1000000000002</FirstDequeueTime>"
                     "<DequeueCount>2</DequeueCount><Priority>8</Priority></Message>\n");
    rig_fini(&r);
}
END_TEST

START_TEST(a_peeked_message_has_no_handle)
{
    struct rig r;
    rig_init(&r);
    struct api_request *api_request =
        rig_request(&r, "GET " MESSAGES "?PeekOnly=true&NumOfMessages=16", "", "");
    ck_assert_str_eq(rig_describe(api_request), "peek q 16 wait 0");
    add_message(api_request, "");
    rig_reply(&r, api_request);
    ck_assert_str_eq(rig_body(&r),
                     "<Messages><Message>"
                     "<MessageId>01020304-0000-7000-8000-0000000000ff</MessageId>"
                     "<MessageBodyMD5>D41D8CD98F00B204E9800998ECF8427E</MessageBodyMD5>"
                     "<MessageBody></MessageBody><EnqueueTime>1000000000001</EnqueueTime>"
                     "<FirstDequeueTime>1000000000001</FirstDequeueTime>"
                     "<DequeueCount>2</DequeueCount><Priority>8</Priority>"
                     "</Message></Messages>\n");
    rig_fini(&r);
}
END_TEST

START_TEST(a_body_that_xml_cannot_carry_comes_in_base64)
{
    static const struct {
        const char *json;
        const char *body;
    } cases[] = {{"a\\u0000\\u001b", "YQAb"}, {"\\ud800", "7aCA"}};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct rig r;
        rig_init(&r);
        struct api_request *api_request = rig_request(&r, "GET " MESSAGES, "", "");
        ck_assert_str_eq(rig_describe(api_request), "receive q 1");
        add_message(api_request, cases[i].json);
        rig_reply(&r, api_request);
        char wanted[200];
        snprintf(wanted, sizeof wanted,
                 "<MessageBody>%s</MessageBody>"
                 "<MessageBodyEncoding>base64</MessageBodyEncoding>",
                 cases[i].body);
        ck_assert_ptr_nonnull(strstr(rig_body(&r), wanted));
        rig_fini(&r);
    }
}
END_TEST

START_TEST(empty_receive_returns_message_not_exist)
{
    struct rig r;
    rig_init(&r);
    rig_reply(&r, rig_request(&r, "GET " MESSAGES, "", ""));
    ck_assert_uint_eq(rig_status(&r), 404);
    const char *id_in_header = strstr(rig_header(&r), "x-mns-request-id: ");
    ck_assert_ptr_nonnull(id_in_header);
    char wanted[400];
    snprintf(wanted, sizeof wanted,
             "<Error><Code>MessageNotExist</Code><Message>Message not exist.</Message>"
             "<RequestId>%.24s</RequestId><HostId>http://localhost:8100</HostId>"
             "</Error>\n",
             id_in_header + strlen("x-mns-request-id: "));
    ck_assert_ptr_nonnull(strstr(rig_header(&r), "\r\nx-mns-version: 2015-06-06\r\n"
                                                 "Content-Type: text/xml;charset=utf-8\r\n"));
    ck_assert_str_eq(rig_body(&r), wanted);
    rig_fini(&r);
}
END_TEST

START_TEST(receipt_handle_deletes_and_extends_the_lease)
{
    struct rig r;
    rig_init(&r);
    struct api_request *api_request =
        rig_request(&r, "DELETE " MESSAGES "?receiptHandle=" HANDLE, "", "");
    ck_assert_str_eq(rig_describe(api_request), "delete q ff-7");
    rig_reply(&r, api_request);
    ck_assert_str_eq(rig_body(&r), "");
    ck_assert_uint_eq(rig_status(&r), 204);
    api_request = rig_request(&r, "DELETE " MESSAGES "?receiptHandle=" HANDLE, "", "");
    api_request->results[0].code = FAILURE_GONE;
    rig_reply(&r, api_request);
    ck_assert_ptr_nonnull(strstr(rig_body(&r), "<Code>MessageNotExist</Code>"));
    api_request =
        rig_request(&r, "PUT " MESSAGES "?receiptHandle=" HANDLE "&visibilityTimeout=9", "", "");
    ck_assert_str_eq(rig_describe(api_request), "extend q ff-7 for 9");
    ck_assert_uint_eq(api_request->flags, API_RENEWS);
    api_request->results[0].lease = 8;
    api_request->results[0].until_ms = 1000000000009;
    rig_reply(&r, api_request);
    ck_assert_str_eq(rig_body(&r),
                     "<ChangeVisibility>"
                     "<ReceiptHandle>01020304-0000-7000-8000-0000000000ff-8</ReceiptHandle>"
                     "<NextVisibleTime>1000000000009</NextVisibleTime>"
                     "</ChangeVisibility>\n");
    rig_fini(&r);
}
END_TEST

START_TEST(batch_delete_reports_the_failed_handles)
{
    struct rig r;
    rig_init(&r);
    struct api_request *api_request =
        rig_request(&r, "DELETE " MESSAGES, "",
                    "<ReceiptHandles><ReceiptHandle>" HANDLE "</ReceiptHandle>"
                    "<ReceiptHandle>&lt;</ReceiptHandle><ReceiptHandle>" HANDLE
                    "</ReceiptHandle></ReceiptHandles>");
    ck_assert_str_eq(rig_describe(api_request), "delete q ff-7 00-0 ff-7");
    api_request->results[1].code = FAILURE_GONE;
    api_request->results[2].code = FAILURE_NO_LEASE;
    rig_reply(&r, api_request);
    ck_assert_uint_eq(rig_status(&r), 404);
    ck_assert_str_eq(rig_body(&r),
                     "<Errors><Error><ErrorCode>ReceiptHandleError</ErrorCode><ErrorMessage>The "
                     "receipt "
                     "handle is malformed.</ErrorMessage><ReceiptHandle>&lt;"
                     "</ReceiptHandle></Error><Error><ErrorCode>MessageNotExist</ErrorCode>"
                     "<ErrorMessage>Message not exist.</ErrorMessage><ReceiptHandle>" HANDLE
                     "</ReceiptHandle></Error></Errors>\n");
    rig_fini(&r);
}
END_TEST

#define ONE "<MessageBody>x</MessageBody>"

static const struct {
    const char *request;
    const char *body;
    const char *error;
} wrong[] = {
    {SEND, "", "400 MalformedXML"},
    {SEND, "<Message><MessageBody>x</Message>", "400 MalformedXML"},
    {SEND, "<!DOCTYPE a><Message>" ONE "</Message>", "400 MalformedXML"},
    {SEND, "<Queue>" ONE "</Queue>", "400 MalformedXML"},
    {SEND, "<Message/>", "400 InvalidArgument"},
    {SEND, "<Message><MessageBody>a<b/></MessageBody></Message>", "400 InvalidArgument"},
    {SEND, "<Message>" ONE "<Priority>0</Priority></Message>", "400 InvalidArgument"},
    {SEND, "<Message>" ONE "<Priority>17</Priority></Message>", "400 InvalidArgument"},
    {SEND, "<Message>" ONE "<Priority/></Message>", "400 InvalidArgument"},
    {SEND, "<Message>" ONE "<DelaySeconds>-1</DelaySeconds></Message>", "400 InvalidArgument"},
    {SEND, "<Message>" ONE "<DelaySeconds>604801</DelaySeconds></Message>", "400 InvalidArgument"},
    {SEND, "<Messages/>", "400 InvalidArgument"},
    {SEND, "<Messages><Message>" ONE "</Message><Message/></Messages>", "400 InvalidArgument"},
    {"GET " MESSAGES "?waitseconds=31", "", "400 InvalidArgument"},
    {"GET " MESSAGES "?waitseconds=", "", "400 InvalidArgument"},
    {"GET " MESSAGES "?numOfMessages=0", "", "400 InvalidArgument"},
    {"GET " MESSAGES "?numOfMessages=17", "", "400 InvalidArgument"},
    {"GET " MESSAGES "?numOfMessages=99999999999", "", "400 InvalidArgument"},
    {"GET " MESSAGES "?peekonly=perhaps", "", "400 InvalidArgument"},
    {"GET " MESSAGES "?wait=1", "", "400 InvalidQueryString"},
    {"GET " MESSAGES "?waitseconds=1&waitSeconds=1", "", "400 InvalidQueryString"},
    {"GET " MESSAGES "?waitseconds=%", "", "400 InvalidQueryString"},
    {"DELETE " MESSAGES, "", "400 MissingReceiptHandle"},
    {"DELETE " MESSAGES "?ReceiptHandle=", "", "400 MissingReceiptHandle"},
    {"DELETE " MESSAGES "?ReceiptHandle=" HANDLE "x", "", "400 ReceiptHandleError"},
    {"DELETE " MESSAGES "?ReceiptHandle=" HANDLE "9999999999", "", "400 ReceiptHandleError"},
    {"DELETE " MESSAGES, "<ReceiptHandles/>", "400 InvalidArgument"},
    {"DELETE " MESSAGES, "<Message/>", "400 MalformedXML"},
    {"PUT " MESSAGES "?visibilityTimeout=5", "", "400 MissingReceiptHandle"},
    {"PUT " MESSAGES "?receiptHandle=" HANDLE, "", "400 MissingVisibilityTimeout"},
    {"PUT " MESSAGES "?receiptHandle=" HANDLE "&visibilityTimeout=0", "", "400 InvalidArgument"},
    {"PUT " MESSAGES "?receiptHandle=" HANDLE "&visibilityTimeout=43201", "",
     "400 InvalidArgument"},
};

START_TEST(invalid_arguments_are_reported)
{
    struct rig r;
    rig_init(&r);
    for (size_t i = 0; i < COUNT_OF(wrong); i++) {
        const char *error = rig_error(&r, wrong[i].request, "", wrong[i].body);
        ck_assert_msg(strcmp(error, wrong[i].error) == 0, "%s for %s %s", error, wrong[i].request,
                      wrong[i].body);
    }
    char *many = repeat("<Message>" ONE "</Message>", 17);
    char text[2000];
    snprintf(text, sizeof text, "<Messages>%s</Messages>", many);
    ck_assert_str_eq(rig_error(&r, SEND, "", text), "400 InvalidArgument");
    mem_free(many);
    rig_fini(&r);
}
END_TEST

START_TEST(missing_queue_is_reported_before_an_invalid_argument)
{
    struct rig r;
    rig_init(&r);
    struct api_request *api_request = rig_request(&r, SEND, "", "<Message/>");
    ck_assert_int_eq(api_request->operation, API_QUEUE_GET);
    api_request->code = FAILURE_NO_QUEUE;
    rig_reply(&r, api_request);
    ck_assert_uint_eq(rig_status(&r), 404);
    ck_assert_ptr_nonnull(strstr(rig_body(&r), "<Code>QueueNotExist</Code>"));
    rig_fini(&r);
}
END_TEST

START_TEST(allocation_failure_fails_only_that_request)
{
    static const struct {
        const char *request;
        const char *body;
    } cases[] = {
        {SEND, "<Message><MessageBody>a\n</MessageBody></Message>"},
        {"GET " MESSAGES, ""},
        {"DELETE " MESSAGES, "<ReceiptHandles><ReceiptHandle>x</ReceiptHandle>"
                             "</ReceiptHandles>"},
        {"PUT /queues/q", "<Queue/>"},
        {"GET /queues", ""},
    };
    struct rig r;
    rig_init(&r);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct api_request *api_request = NULL;
        uint64_t nth = 0;
        while (api_request == NULL) {
            r.injects_failures = true;
            mem_fail_at(++nth);
            api_request = rig_request(&r, cases[i].request, "", cases[i].body);
            mem_fail_at(0);
            if (api_request == NULL)
                ck_assert_ptr_nonnull(strstr(rig_body(&r), "<Code>InternalError</Code>"));
        }
        ck_assert_uint_gt(nth, 1);
        rpc_free(&api_request->rpc);
        rig_fini(&r);
        rig_init(&r);
    }
    rig_fini(&r);
}
END_TEST

START_TEST(the_namespace_has_a_trailing_slash_only_in_requests)
{
    static const char *const requests[] = {
        "<Message xmlns=\"http://mns.aliyuncs.com/doc/v1\">"
        "<MessageBody>a</MessageBody></Message>",
        "<Message xmlns=\"http://mns.aliyuncs.com/doc/v1/\">"
        "<MessageBody>a</MessageBody></Message>",
    };
    for (size_t i = 0; i < COUNT_OF(requests); i++) {
        struct rig r;
        rig_init(&r);
        struct api_request *api_request = rig_request(&r, SEND, "", requests[i]);
        ck_assert_str_eq(rig_describe(api_request), "send q \"a\"");
        rig_reply(&r, api_request);
        /* rig_body() removes the namespace only if it has no trailing slash. */
        ck_assert_ptr_null(strstr(rig_body(&r), "xmlns"));
        rig_fini(&r);
    }
}
END_TEST

Suite *
suite_message(void)
{
    const TTest *const tests[] = {
        send_preserves_body_delay_and_priority,
        priority_0_is_the_default_only_for_the_go_sdk,
        a_batch_is_answered_in_its_order,
        the_namespace_has_a_trailing_slash_only_in_requests,
        a_received_message_has_all_its_attributes,
        a_peeked_message_has_no_handle,
        a_body_that_xml_cannot_carry_comes_in_base64,
        empty_receive_returns_message_not_exist,
        receipt_handle_deletes_and_extends_the_lease,
        batch_delete_reports_the_failed_handles,
        invalid_arguments_are_reported,
        missing_queue_is_reported_before_an_invalid_argument,
        allocation_failure_fails_only_that_request,
    };
    return suite_of("message", tests, COUNT_OF(tests));
}
