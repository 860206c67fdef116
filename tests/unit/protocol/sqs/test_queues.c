/* Tests SQS queue operations, queue attributes, permissions and message move tasks
 * against the fake core. */
#include "tests/unit/protocol/sqs/rig.h"

static void
assert_has(const char *reply, const char *fragment)
{
    ck_assert_msg(strstr(reply, fragment) != NULL, "no %s in %s", fragment, reply);
}

static void
create(struct rig *r, const char *name, const char *attributes)
{
    char body[512];
    snprintf(body, sizeof(body), "{\"QueueName\":\"%s\",\"Attributes\":{%s}}", name, attributes);
    assert_has(rig_json(r, "CreateQueue", body), "200 {");
}

START_TEST(a_new_queue_has_the_services_defaults)
{
    struct rig r;
    rig_init(&r);
    create(&r, "jobs", "");
    ck_assert_str_eq(
        rig_json(&r, "GetQueueAttributes", "{\"QueueUrl\":\"jobs\",\"AttributeNames\":[\"All\"]}"),
        "200 {\"Attributes\":{\"VisibilityTimeout\":\"30\",\"DelaySeconds\":\"0\","
        "\"MessageRetentionPeriod\":\"345600\",\"ReceiveMessageWaitTimeSeconds\":\"0\","
        "\"MaximumMessageSize\":\"1048576\",\"SqsManagedSseEnabled\":\"false\","
        "\"QueueArn\":\"arn:aws:sqs:us-east-1:000000000000:jobs\","
        "\"ApproximateNumberOfMessages\":\"0\","
        "\"ApproximateNumberOfMessagesNotVisible\":\"0\","
        "\"ApproximateNumberOfMessagesDelayed\":\"0\","
        "\"CreatedTimestamp\":\"1797510300\",\"LastModifiedTimestamp\":\"1797510300\"}"
        "}");
    ck_assert_str_eq(rig_json(&r, "GetQueueAttributes", "{\"QueueUrl\":\"jobs\"}"), "200 {}");
    assert_has(rig_form(&r, "Action=GetQueueAttributes&QueueUrl=jobs&AttributeName.1=Policy"),
               "<GetQueueAttributesResult/>");
    rig_fini(&r);
}
END_TEST

/* Returns the reply to a SetQueueAttributes request with one attribute, in the query protocol. */
static const char *
set_attribute(struct rig *r, const char *queue, const char *name, const char *value)
{
    char form[512];
    snprintf(form, sizeof(form),
             "Action=SetQueueAttributes&QueueUrl=%s&Attribute.1.Name=%s&Attribute.1."
             "Value=%s",
             queue, name, value);
    return rig_form(r, form);
}

#define ARN              "\"arn:aws:sqs:r:1:"
#define TARGET(queue)    "{\"deadLetterTargetArn\":" ARN queue "\","
#define PERMISSION(word) "{\"redrivePermission\":\"" word "\""

START_TEST(an_invalid_attribute_is_named_in_the_error)
{
    static const char *const name = "InvalidAttributeName", *const value = "InvalidAttributeValue",
                             *const parameter = "InvalidParameterValue";
    const char *const cases[][4] = {
        {"jobs", "VisibilityTimeout", "43201", value},
        {"jobs", "VisibilityTimeout", "", value},
        {"jobs", "DelaySeconds", "1.5", value},
        {"jobs", "Nonsense", "1", name},
        {"jobs", "QueueArn", "x", name},
        {"jobs", "FifoQueue", "false", name},
        {"jobs", "ContentBasedDeduplication", "true", name},
        {"jobs", "DeduplicationScope", "queue", name},
        {"jobs", "FifoThroughputLimit", "perQueue", name},
        {"j.fifo", "FifoQueue", "false", value},
        {"j.fifo", "ContentBasedDeduplication", "yes", value},
        {"j.fifo", "DeduplicationScope", "QUEUE", value},
        {"j.fifo", "FifoThroughputLimit", "", value},
        {"jobs", "KmsMasterKeyId", "%0a", value},
        {"jobs", "KmsDataKeyReusePeriodSeconds", "59", value},
        {"jobs", "Policy", "[]", value},
        {"jobs", "Policy", "{\"Statement\":[1]}", value},
        {"jobs", "Policy", "{}}", value},
        {"jobs", "RedrivePolicy", "{", parameter},
        {"jobs", "RedrivePolicy", "{}", parameter},
        {"jobs", "RedrivePolicy", "{\"maxReceiveCount\":3}", parameter},
        {"jobs", "RedrivePolicy", "{\"deadLetterTargetArn\":\"dead\",\"maxReceiveCount\":3}",
         parameter},
        {"jobs", "RedrivePolicy", TARGET("none") "\"maxReceiveCount\":3}", parameter},
        {"jobs", "RedrivePolicy", TARGET("j.fifo") "\"maxReceiveCount\":3}", parameter},
        {"jobs", "RedrivePolicy", TARGET("dead") "\"maxReceiveCount\":1001}", parameter},
        {"jobs", "RedrivePolicy", TARGET("dead") "\"maxReceiveCount\":3,\"more\":1}", parameter},
        {"dead", "RedriveAllowPolicy", PERMISSION("some") "}", value},
        {"dead", "RedriveAllowPolicy", PERMISSION("byQueue") "}", value},
        {"dead", "RedriveAllowPolicy", PERMISSION("byQueue") ",\"sourceQueueArns\":[\"jobs\"]}",
         value},
        {"dead", "RedriveAllowPolicy",
         PERMISSION("denyAll") ",\"sourceQueueArns\":[" ARN "jobs\"]}", value},
    };
    struct rig r;
    rig_init(&r);
    create(&r, "jobs", "");
    create(&r, "dead", "");
    create(&r, "j.fifo", "\"FifoQueue\":\"True\"");
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        const char *reply = set_attribute(&r, cases[i][0], cases[i][1], cases[i][2]);
        assert_has(reply, cases[i][3]);
        assert_has(reply, cases[i][1]);
    }
    assert_has(set_attribute(&r, "j.fifo", "FifoQueue", "TRUE"), "200 ");
    assert_has(rig_json(&r, "SetQueueAttributes",
                        "{\"QueueUrl\":\"jobs\",\"Attributes\":{\"DelaySeconds\":1}}"),
               "#SerializationException");
    rig_fini(&r);
}
END_TEST

START_TEST(invalid_tags_permissions_and_tokens_are_rejected)
{
    static const char *const cases[][2] = {
        {"TagQueue", "MissingParameter"},
        {"TagQueue&Tag.1.Value=v", "name must have 1 to 128"},
        {"TagQueue&Tag.1.Key=k&Tag.1.Value=%1b", "control characters"},
        {"TagQueue&Tag.1.Key=aws:k", "aws: is reserved"},
        {"UntagQueue", "TagKeys"},
        {"RemovePermission", "Label is missing"},
        {"RemovePermission&Label=%22", "parameter Label"},
        {"AddPermission&Label=l&AWSAccountId.1=111111111111", "Actions is missing"},
        {"AddPermission&Label=l&ActionName.1=*", "AWSAccountIds"},
        {"AddPermission&Label=l&ActionName.1=*&AWSAccountId.1=1", "12 digits"},
        {"AddPermission&Label=l&ActionName.1=AddPermission", "parameter ActionName"},
        {"ListDeadLetterSourceQueues&NextToken=jobs", "NextToken"},
        {"SetQueueAttributes&Attribute.1.Name=KmsMasterKeyId&Attribute.1.Value=k"
         "&Attribute.2.Name=SqsManagedSseEnabled&Attribute.2.Value=true",
         "InvalidAttributeName"},
    };
    struct rig r;
    char form[256];
    rig_init(&r);
    create(&r, "jobs", "");
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        snprintf(form, sizeof(form), "QueueUrl=jobs&Action=%s", cases[i][0]);
        const char *reply = rig_form(&r, form);
        assert_has(reply, "400 ");
        assert_has(reply, cases[i][1]);
    }
    rig_fini(&r);
}
END_TEST

START_TEST(redrive_policy_sets_the_dead_letter_queue)
{
    static const char policy[] =
        "\"RedrivePolicy\":\"{\\\"deadLetterTargetArn\\\":\\\"arn:aws:sqs:r:1:"
        "dead\\\",\\\"maxReceiveCount\\\":\\\"7\\\"}\"";
    struct rig r;
    rig_init(&r);
    create(&r, "dead", "");
    create(&r, "jobs", policy);
    create(&r, "jobs", policy);
    assert_has(rig_json(&r, "CreateQueue",
                        "{\"QueueName\":\"jobs\",\"Attributes\":{\"RedrivePolicy\":\"\"}}"),
               "#QueueNameExists");
    assert_has(
        rig_form(&r, "Action=GetQueueAttributes&QueueUrl=jobs&AttributeName.1=RedrivePolicy"),
        "<Value>{&quot;deadLetterTargetArn&quot;:&quot;arn:aws:sqs:us-east-1:"
        "000000000000:"
        "dead&quot;,&quot;maxReceiveCount&quot;:7}</Value>");
    ck_assert_str_eq(rig_json(&r, "ListDeadLetterSourceQueues", "{\"QueueUrl\":\"dead\"}"),
                     "200 {\"queueUrls\":[\"http://localhost:8100/000000000000/jobs\"]}");
    rig_fini(&r);
}
END_TEST

START_TEST(queues_are_listed_by_pages)
{
    struct rig r;
    rig_init(&r);
    create(&r, "a", "");
    create(&r, "jobs", "");
    create(&r, "jobs2", "");
    create(&r, "june", "");
    const char *reply = rig_json(&r, "ListQueues", "{\"QueueNamePrefix\":\"j\",\"MaxResults\":2}");
    assert_has(reply, "/jobs\",\"http://localhost:8100/000000000000/jobs2\"],\"NextToken\":"
                      "\"after.jobs2\"}");
    assert_has(rig_json(&r, "ListQueues",
                        "{\"QueueNamePrefix\":\"j\",\"MaxResults\":2,\"NextToken\":"
                        "\"after.jobs2\"}"),
               "[\"http://localhost:8100/000000000000/june\"]}");
    r.id = "few";
    r.secret = "secret2";
    ck_assert_ptr_null(strstr(rig_json(&r, "ListQueues", "{}"), "/a\""));
    assert_has(rig_form(&r, "Action=ListQueues"),
               "<ListQueuesResult><QueueUrl>http://localhost:8100/000000000000/jobs</"
               "QueueUrl>");
    rig_fini(&r);
}
END_TEST

START_TEST(access_key_permissions_are_enforced)
{
    static const struct {
        const char *action, *body, *status;
    } cases[] = {
        {"SendMessage", "{\"QueueUrl\":\"jobs\",\"MessageBody\":\"x\"}", "200"},
        {"SendMessage", "{\"QueueUrl\":\"june\",\"MessageBody\":\"x\"}", "403"},
        {"GetQueueAttributes", "{\"QueueUrl\":\"june\"}", "200"},
        {"GetQueueUrl", "{\"QueueName\":\"other\"}", "403"},
        {"ReceiveMessage", "{\"QueueUrl\":\"jobs\"}", "403"},
        {"PurgeQueue", "{\"QueueUrl\":\"jobs\"}", "403"},
        {"ListQueueTags", "{\"QueueUrl\":\"jobs\"}", "200"},
        {"TagQueue", "{\"QueueUrl\":\"jobs\"}", "403"},
        {"UntagQueue", "{\"QueueUrl\":\"jobs\"}", "403"},
        {"AddPermission", "{\"QueueUrl\":\"jobs\"}", "403"},
        {"RemovePermission", "{\"QueueUrl\":\"jobs\"}", "403"},
        {"CreateQueue", "{\"QueueName\":\"jobs\"}", "403"},
        {"StartMessageMoveTask", "{\"SourceArn\":\"jobs\"}", "403"},
    };
    struct rig r;
    rig_init(&r);
    create(&r, "jobs", "");
    create(&r, "june", "");
    r.id = "few";
    r.secret = "secret2";
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        const char *reply = rig_json(&r, cases[i].action, cases[i].body);
        ck_assert_msg(strncmp(reply, cases[i].status, 3) == 0, "%s: %s", cases[i].action, reply);
    }
    rig_fini(&r);
}
END_TEST

START_TEST(queue_url_uses_the_host_and_ignores_a_forged_scheme)
{
    struct rig r;
    rig_init(&r);
    create(&r, "jobs", "");
    struct bytes request = rig_sign(&r, "/",
                                    "content-type: application/x-amz-json-1.0\r\nx-amz-target: "
                                    "AmazonSQS.GetQueueUrl\r\n"
                                    "x-forwarded-proto: https\r\n",
                                    LITERAL("{\"QueueName\":\"jobs\"}"));
    assert_has(rig_send(&r, slice_of(request.data, request.size)),
               "{\"QueueUrl\":\"http://localhost:8100/000000000000/jobs\"}");
    bytes_fini(&request);
    rig_fini(&r);
}
END_TEST

START_TEST(move_task_can_be_started_listed_and_cancelled)
{
    struct rig r;
    char body[256];
    rig_init(&r);
    create(&r, "dead", "");
    assert_has(rig_json(&r, "StartMessageMoveTask", "{\"SourceArn\":\"a:dead\"}"),
               "400 {\"__type\":\"com.amazonaws.sqs#InvalidParameterValueException\"");
    assert_has(rig_json(&r, "StartMessageMoveTask", "{\"SourceArn\":\"a:none\"}"),
               "404 {\"__type\":\"com.amazonaws.sqs#ResourceNotFoundException\"");
    create(&r, "jobs",
           "\"RedrivePolicy\":\"{\\\"deadLetterTargetArn\\\":\\\"arn:aws:sqs:r:1:dead\\\","
           "\\\"maxReceiveCount\\\":1}\"");
    ck_assert_str_eq(rig_json(&r, "ListMessageMoveTasks", "{\"SourceArn\":\"a:dead\"}"), "200 {}");
    const char *started = rig_json(&r, "StartMessageMoveTask",
                                   "{\"SourceArn\":\"a:dead\",\"DestinationArn\":\"a:"
                                   "jobs\",\"MaxNumberOfMessagesPerSecond\":9}");
    snprintf(body, sizeof(body), "{\"TaskHandle\":\"%s\"}",
             rig_between(&r, started, "TaskHandle\":\"", "\""));
    assert_has(rig_json(&r, "StartMessageMoveTask", "{\"SourceArn\":\"a:dead\"}"),
               "#InvalidParameterValueException");
    assert_has(rig_json(&r, "ListMessageMoveTasks", "{\"SourceArn\":\"a:dead\"}"),
               "\"Status\":\"RUNNING\",\"SourceArn\":\"arn:aws:sqs:us-east-1:000000000000:"
               "dead\","
               "\"DestinationArn\":\"arn:aws:sqs:us-east-1:000000000000:jobs\","
               "\"MaxNumberOfMessagesPerSecond\":9,\"ApproximateNumberOfMessagesMoved\":0,"
               "\"ApproximateNumberOfMessagesToMove\":0,\"StartedTimestamp\":1797510300000}]"
               "}");
    ck_assert_str_eq(rig_json(&r, "CancelMessageMoveTask", body),
                     "200 {\"ApproximateNumberOfMessagesMoved\":0}");
    assert_has(rig_json(&r, "CancelMessageMoveTask", body), "#ResourceNotFoundException");
    assert_has(rig_json(&r, "CancelMessageMoveTask", "{\"TaskHandle\":\"x\"}"),
               "#InvalidParameterValueException");
    rig_fini(&r);
}
END_TEST

START_TEST(a_failed_move_task_is_listed_with_its_reason)
{
    struct rig r;
    rig_init(&r);
    create(&r, "dead", "");
    struct queue_task *task = &r.core.queues[0].task;
    *task =
        (struct queue_task){.started_ms = 1, .state = TASK_FAILED, .failure = FAILURE_NO_TARGET};
    assert_has(rig_json(&r, "ListMessageMoveTasks", "{\"SourceArn\":\"a:dead\"}"),
               "\"FailureReason\":\"AWS.SimpleQueueService.NonExistentQueue\"");
    task->failure = FAILURE_NO_SOURCE_QUEUE;
    assert_has(rig_json(&r, "ListMessageMoveTasks", "{\"SourceArn\":\"a:dead\"}"),
               "\"FailureReason\":\"CouldNotDetermineMessageSource\"");
    rig_fini(&r);
}
END_TEST

Suite *
suite_queues(void)
{
    const TTest *const tests[] = {a_new_queue_has_the_services_defaults,
                                  an_invalid_attribute_is_named_in_the_error,
                                  invalid_tags_permissions_and_tokens_are_rejected,
                                  redrive_policy_sets_the_dead_letter_queue,
                                  queues_are_listed_by_pages,
                                  access_key_permissions_are_enforced,
                                  queue_url_uses_the_host_and_ignores_a_forged_scheme,
                                  move_task_can_be_started_listed_and_cancelled,
                                  a_failed_move_task_is_listed_with_its_reason};
    return suite_of("queues", tests, COUNT_OF(tests));
}
