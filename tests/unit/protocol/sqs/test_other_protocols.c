/* Tests how SQS receives dead letters and messages that other protocols published. */
#include "protocol/sqs/attributes.h"

#include "tests/unit/protocol/sqs/rig.h"

/* The MD5 digest of the text "AWI=", which is the delivered body. */
#define MD5_OF_AWI "dd319a8e1fdb777e29a0f38df4759664"
#define RECEIVE                                                                                    \
    "{\"QueueUrl\":\"jobs\",\"AttributeNames\":[\"All\"],\"MessageAttributeNames\":["              \
    "\"k\",\"p.*\"]}"
#define RECEIVE_FORM                                                                               \
    "Action=ReceiveMessage&QueueUrl=jobs&AttributeName.1=All&MessageAttributeName.1="              \
    "All"

static void
assert_has(const char *reply, const char *fragment)
{
    ck_assert_msg(strstr(reply, fragment) != NULL, "no %s in %s", fragment, reply);
}

/* Adds a message as if a WebSocket client had published it. */
static void
put_message(struct rig *r, uint8_t type, const char *wire, const char *attributes)
{
    struct core_queue *q = &r->core.queues[0];
    struct bytes all = {0};
    bytes_put_text(&all, wire);
    bytes_put_text(&all, attributes);
    struct core_message m = {.sequence = ++r->core.sequence, .received_ms = r->core.now_ms};
    m.handle.id = uuid7_make(r->core.now_ms, 0, m.sequence);
    m.send.publish.body = blob_copy(slice_of(all.data, all.size));
    m.send.publish.fields.type = type;
    m.send.publish.fields.attributes_size = (uint32_t)strlen(attributes);
    m.send.publish.fields.attributes_kind =
        attributes[0] == '\0' ? ATTRIBUTES_NONE : ATTRIBUTES_JSON;
    core_add_message(q, &m);
    bytes_fini(&all);
}

static void
begin(struct rig *r)
{
    rig_init(r);
    assert_has(rig_json(r, "CreateQueue",
                        "{\"QueueName\":\"jobs\",\"Attributes\":{\"VisibilityTimeout\":\"0\"}}"),
               "200");
}

START_TEST(string_attributes_from_websocket_are_delivered)
{
    struct rig r;
    begin(&r);
    put_message(&r, 1, "\\u0001b",
                "{\"z\":\"1\",\"p.a\":\"\\\"\",\"k\":\"\xc5\xbe\",\"n\":5,\"o\":{\"k\":"
                "\"no\"}}");
    const char *got = rig_json(&r, "ReceiveMessage", RECEIVE);
    assert_has(got, "\"MD5OfBody\":\"19383ee1c7463a26a11a2678b39fe9cc\","
                    "\"Body\":\"\\u0001b\",\"Attributes\":{\"SenderId\":\"000000000000\",");
    assert_has(got, "\"MessageAttributes\":{\"k\":{\"DataType\":\"String\",\"StringValue\":"
                    "\"\xc5\xbe\"},\"p.a\":{\"DataType\":\"String\",\"StringValue\":\"\\\"\"}}");
    ck_assert_ptr_null(strstr(got, "BodyEncoding"));
    rig_fini(&r);
}
END_TEST

/* XML cannot represent U+0001, even as a character reference. */
START_TEST(a_body_that_xml_cannot_carry_is_encoded_and_marked)
{
    struct rig r;
    begin(&r);
    put_message(&r, 1, "\\u0001b", "");
    const char *got = rig_form(&r, RECEIVE_FORM);
    assert_has(got, "<MD5OfBody>" MD5_OF_AWI "</MD5OfBody><Body>AWI=</Body>");
    assert_has(got, "<Attribute><Name>BodyEncoding</Name><Value>base64</Value></Attribute>");
    blob_put(r.core.queues[0].messages[0].send.publish.body);
    r.core.queues[0].count = 0;
    put_message(&r, 1, "\xef\xbf\xbf", ""); /* JSON does not escape U+FFFF. */
    assert_has(rig_form(&r, RECEIVE_FORM), "<Body>77+/</Body>");
    rig_fini(&r);
}
END_TEST

START_TEST(binary_messages_are_base64_and_marked)
{
    struct rig r;
    begin(&r);
    put_message(&r, 2, "AWI=", "");
    const char *got = rig_json(&r, "ReceiveMessage", RECEIVE);
    assert_has(got, "\"MD5OfBody\":\"" MD5_OF_AWI "\",\"Body\":\"AWI=\"");
    assert_has(got, "\"BodyEncoding\":\"base64\"");
    rig_fini(&r);
}
END_TEST

START_TEST(dead_letter_names_its_source_queue)
{
    struct rig r;
    begin(&r);
    put_message(&r, 1, "x", "");
    memcpy(r.core.queues[0].messages[0].origin, "home", 5);
    r.region = "eu-central-1";
    assert_has(rig_json(&r, "ReceiveMessage", RECEIVE),
               "\"DeadLetterQueueSourceArn\":\"arn:aws:sqs:eu-central-1:000000000000:home\"");
    rig_fini(&r);
}
END_TEST

/* A stored attribute block must round-trip, and a truncated block must not cause an
 * overread. */
START_TEST(truncated_attribute_blocks_are_read_safely)
{
    struct sqs_attributes set = {
        .count = 1,
        .items = {{.name = LITERAL("k"), .type = LITERAL("Binary"), .base64 = LITERAL("AWI=")}}};
    struct bytes hashed = {0}, block = {0};
    attributes_put(set.items, set.count, &hashed);
    struct sqs_block stored = {.body_md5 = (const uint8_t *)"0123456789abcdef",
                               .sender = LITERAL("id1"),
                               .dedup = LITERAL("d"),
                               .trace = LITERAL("Root=1"),
                               .count = 1,
                               .attributes = slice_of(hashed.data, hashed.size)};
    sqs_block_put(&stored, &block);
    for (size_t size = 0; size <= block.size; size++) {
        uint8_t *copy = mem_alloc(size);
        memcpy(copy, block.data, size);
        struct sqs_block read = {0};
        struct sqs_block_attribute a;
        if (sqs_block_read(slice_of(copy, size), &read) == ST_OK) {
            bool is_complete = sqs_block_next(&read.attributes, &a);
            ck_assert_int_eq(is_complete, size == block.size);
            ck_assert(!is_complete || (a.is_binary && a.value.size == 2 && a.value.data[0] == 1));
            ck_assert_slice_eq(read.trace, stored.trace);
        }
        mem_free(copy);
    }
    bytes_fini(&hashed);
    bytes_fini(&block);
}
END_TEST

Suite *
suite_other_protocols(void)
{
    const TTest *const tests[] = {
        string_attributes_from_websocket_are_delivered,
        a_body_that_xml_cannot_carry_is_encoded_and_marked, binary_messages_are_base64_and_marked,
        dead_letter_names_its_source_queue, truncated_attribute_blocks_are_read_safely};
    return suite_of("other protocols", tests, COUNT_OF(tests));
}
