/* Tests the SMQ queue operations by checking their API requests and XML responses. */
#include "tests/unit/protocol/smq/rig.h"

#include "protocol/stream.h"

static void
ignore_client(struct stream *s, const struct ip_address *client)
{
    (void)s;
    (void)client;
}

START_TEST(queue_is_created_with_all_attributes)
{
    struct rig r;
    rig_init(&r);
    struct api_request *api_request =
        rig_request(&r, "PUT /queues/a-1", "",
                    "<Queue><DelaySeconds>604800</DelaySeconds><Other>1</Other>"
                    "<PollingWaitSeconds>30</PollingWaitSeconds></Queue>");
    ck_assert_str_eq(rig_describe(api_request), "create a-1 604800 65536 345600 30 30");
    ck_assert_int_eq(api_request->settings[0].id, SETTING_DELAY_SECS);
    ck_assert_int_eq(api_request->settings[1].id, SETTING_MAX_MESSAGE_BYTES);
    ck_assert_int_eq(api_request->settings[2].id, SETTING_RETENTION_SECS);
    ck_assert_int_eq(api_request->settings[3].id, SETTING_LEASE_SECS);
    ck_assert_int_eq(api_request->settings[4].id, SETTING_WAIT_SECS);
    api_request->is_new = true;
    rig_reply(&r, api_request);
    ck_assert_uint_eq(rig_status(&r), 201);
    ck_assert_ptr_nonnull(
        strstr(rig_header(&r), "\r\nLocation: http://localhost:8100/queues/a-1\r\n"));
    ck_assert_str_eq(rig_body(&r), "");
    struct stream proxy = {.ops = &(struct stream_ops){.set_client = ignore_client},
                           .http_proxies = &(struct ip_networks){.count = 0}};
    r.io.stream = &proxy;
    rig_reply(&r, rig_request(&r, "PUT /queues/a-1", "X-Forwarded-Proto: https\r\n", ""));
    ck_assert_uint_eq(rig_status(&r), 204);
    ck_assert_ptr_nonnull(
        strstr(rig_header(&r), "\r\nLocation: https://localhost:8100/queues/a-1\r\n"));
    api_request = rig_request(&r, "PUT /queues/a-1", "", "");
    api_request->code = FAILURE_QUEUE_DIFFERS;
    rig_reply(&r, api_request);
    ck_assert_uint_eq(rig_status(&r), 409);
    ck_assert_ptr_nonnull(strstr(rig_body(&r), "<Code>QueueAlreadyExist</Code>"));
    rig_fini(&r);
}
END_TEST

START_TEST(only_named_attributes_change)
{
    struct rig r;
    rig_init(&r);
    struct api_request *api_request =
        rig_request(&r, "PUT /queues/a?metaOverride=True", "",
                    "<Queue><VisibilityTimeout>1</VisibilityTimeout></Queue>");
    ck_assert_str_eq(rig_describe(api_request), "set a 1");
    ck_assert_int_eq(api_request->settings[0].id, SETTING_LEASE_SECS);
    rig_reply(&r, api_request);
    ck_assert_uint_eq(rig_status(&r), 204);
    rig_fini(&r);
}
END_TEST

START_TEST(queue_attributes_are_returned)
{
    struct rig r;
    rig_init(&r);
    struct api_request *api_request = rig_request(&r, "GET /queues/a_b.c", "", "");
    api_request->info = mem_calloc(1, sizeof *api_request->info);
    *api_request->info = (struct api_queue){
        .created_ms = 1999, .changed_ms = 2000, .waiting = 3, .delayed = 4, .in_flight = 5};
    api_request->info->settings[SETTING_LEASE_SECS] = 30;
    rig_reply(&r, api_request);
    ck_assert_uint_eq(rig_status(&r), 200);
    ck_assert_str_eq(rig_body(&r),
                     "<Queue><QueueName>a_b.c</QueueName><CreateTime>1</CreateTime>"
                     "<LastModifyTime>2</LastModifyTime><DelaySeconds>0</DelaySeconds>"
                     "<MaximumMessageSize>0</MaximumMessageSize>"
                     "<MessageRetentionPeriod>0</MessageRetentionPeriod>"
                     "<VisibilityTimeout>30</VisibilityTimeout>"
                     "<PollingWaitSeconds>0</PollingWaitSeconds>"
                     "<LoggingEnabled>False</LoggingEnabled>"
                     "<ActiveMessages>3</ActiveMessages>"
                     "<InactiveMessages>5</InactiveMessages>"
                     "<DelayMessages>4</DelayMessages></Queue>\n");
    rig_fini(&r);
}
END_TEST

START_TEST(deleting_a_missing_queue_succeeds)
{
    struct rig r;
    rig_init(&r);
    for (uint16_t code = 0; code <= FAILURE_NO_QUEUE; code += FAILURE_NO_QUEUE) {
        struct api_request *api_request = rig_request(&r, "DELETE /queues/a", "", "");
        ck_assert_str_eq(rig_describe(api_request), "discard a");
        api_request->code = code;
        rig_reply(&r, api_request);
        ck_assert_uint_eq(rig_status(&r), 204);
    }
    rig_fini(&r);
}
END_TEST

START_TEST(queues_are_listed_in_pages)
{
    struct rig r;
    rig_init(&r);
    struct api_request *api_request = rig_request(&r, "GET /queues/",
                                                  "x-mns-marker: a1\r\nx-mns-prefix: a\r\n"
                                                  "x-mns-ret-number: 2\r\n",
                                                  "");
    ck_assert_str_eq(rig_describe(api_request), "list 2 of a* after a1");
    bytes_put_text(&api_request->names, "\2a2\3a34");
    api_request->has_more = true;
    rig_reply(&r, api_request);
    ck_assert_str_eq(rig_body(&r),
                     "<Queues><Queue><QueueURL>http://localhost:8100/queues/a2</QueueURL></Queue>"
                     "<Queue><QueueURL>http://localhost:8100/queues/a34</QueueURL></Queue>"
                     "<NextMarker>a34</NextMarker></Queues>\n");
    api_request = rig_request(&r, "GET /queues", "", "");
    ck_assert_str_eq(rig_describe(api_request), "list 1000 of * after ");
    rig_reply(&r, api_request);
    ck_assert_str_eq(rig_body(&r), "<Queues></Queues>\n");
    rig_fini(&r);
}
END_TEST

START_TEST(a_listing_with_metadata_describes_each_queue)
{
    struct rig r;
    rig_init(&r);
    struct api_request *api_request =
        rig_request(&r, "GET /queues", "x-mns-with-meta: false\r\n", "");
    ck_assert(!api_request->wants_metadata);
    rig_reply(&r, api_request);
    api_request = rig_request(&r, "GET /queues", "x-mns-with-meta: true\r\n", "");
    ck_assert(api_request->wants_metadata);
    bytes_put_text(&api_request->names, "\1x\1y");
    api_request->listed_count = 2;
    api_request->info = mem_calloc(2, sizeof *api_request->info);
    api_request->info[0].delayed = 4;
    api_request->info[1].created_ms = 7000;
    rig_reply(&r, api_request);
    ck_assert_ptr_nonnull(strstr(rig_body(&r),
                                 "<DelayMessages>4</DelayMessages></Queue><Queue>"
                                 "<QueueURL>http://localhost:8100/queues/y</QueueURL>"
                                 "<QueueName>y</QueueName><CreateTime>7</CreateTime>"));
    rig_fini(&r);
}
END_TEST

START_TEST(invalid_names_paths_and_attributes_are_reported)
{
    static const struct {
        const char *request;
        const char *headers;
        const char *body;
        const char *error;
    } wrong[] = {
        {"PUT /queues/-a", "", "", "400 InvalidQueueName"},
        {"PUT /queues/a.b", "", "", "400 InvalidQueueName"},
        {"PUT /queues/a%2Fb", "", "", "400 InvalidQueueName"},
        {"PUT /queues/a%2", "", "", "400 InvalidQueueName"},
        {"GET /queues/a%00", "", "", "400 InvalidQueueName"},
        {"GET /queues//messages", "", "", "400 QueueNameLengthError"},
        {"GET /queues/a/", "", "", "400 InvalidRequestURL"},
        {"GET /queues/a/messages/", "", "", "400 InvalidRequestURL"},
        {"GET /topics/a", "", "", "400 InvalidRequestURL"},
        {"POST /queues/a", "", "", "400 InvalidRequestURL"},
        {"DELETE /queues", "", "", "400 InvalidRequestURL"},
        {"GET /queues", "x-mns-ret-number: 0\r\n", "", "400 InvalidArgument"},
        {"GET /queues", "x-mns-ret-number: 1001\r\n", "", "400 InvalidArgument"},
        {"PUT /queues/a", "", "<Message/>", "400 MalformedXML"},
        {"PUT /queues/a", "", "<Queue><VisibilityTimeout>0</VisibilityTimeout></Queue>",
         "400 InvalidArgument"},
        {"PUT /queues/a?metaoverride=true", "",
         "<Queue><MaximumMessageSize>1023</MaximumMessageSize></Queue>", "400 InvalidArgument"},
    };
    struct rig r;
    rig_init(&r);
    for (size_t i = 0; i < COUNT_OF(wrong); i++) {
        const char *error = rig_error(&r, wrong[i].request, wrong[i].headers, wrong[i].body);
        ck_assert_msg(strcmp(error, wrong[i].error) == 0, "%s for %s %s", error, wrong[i].request,
                      wrong[i].body);
    }
    char request[200];
    char *name = repeat("a", API_NAME_BYTES + 1);
    snprintf(request, sizeof request, "PUT /queues/%s", name);
    ck_assert_str_eq(rig_error(&r, request, "", ""), "400 QueueNameLengthError");
    request[strlen(request) - 1] = 0;
    rpc_free(&rig_request(&r, request, "", "")->rpc);
    mem_free(name);
    rig_fini(&r);
}
END_TEST

START_TEST(http_server_errors_use_the_smq_format)
{
    struct rig r;
    rig_init(&r);
    rig_send(&r, "POST /queues/q/messages HTTP/1.1\r\nHost: h\r\n"
                 "Content-Length: 99999999\r\n\r\n");
    ck_assert_uint_eq(rig_status(&r), 413);
    ck_assert_ptr_nonnull(strstr(rig_body(&r), "<Code>BadRequest</Code>"));
    rig_fini(&r);
    rig_init(&r);
    rpc_free(&rig_request(&r, "GET /queues/q/messages", "", "")->rpc);
    struct rpc_msg *close = mem_calloc(1, sizeof *close);
    close->kind = RPC_CLOSE;
    http_conn_deliver(r.conn, close, &r.io);
    ck_assert_uint_eq(rig_status(&r), 503);
    ck_assert_ptr_nonnull(strstr(rig_body(&r), "<Code>InternalError</Code>"));
    ck_assert_ptr_nonnull(strstr(rig_body(&r), "<HostId>http://localhost:8100</HostId>"));
    rig_fini(&r);
}
END_TEST

Suite *
suite_queue(void)
{
    const TTest *const tests[] = {
        queue_is_created_with_all_attributes,
        only_named_attributes_change,
        queue_attributes_are_returned,
        deleting_a_missing_queue_succeeds,
        queues_are_listed_in_pages,
        a_listing_with_metadata_describes_each_queue,
        invalid_names_paths_and_attributes_are_reported,
        http_server_errors_use_the_smq_format,
    };
    return suite_of("queue", tests, COUNT_OF(tests));
}
