/* Tests the properties and message groups of SMQ messages, and their conversion to and from the
 * attributes of other protocols. */
#include "tests/unit/protocol/smq/rig.h"

#include "protocol/content/content.h"

#define MESSAGES "/queues/q/messages"
#define SEND     "POST " MESSAGES
#define FIELDS(name, value, type)                                                                  \
    "<Name>" name "</Name><Value>" value "</Value><Type>" type "</Type>"
#define PROPERTY(name, value, type) "<PropertyValue>" FIELDS(name, value, type) "</PropertyValue>"
#define SYSTEM_PROPERTY(name, value)                                                               \
    "<SystemPropertyValue>" FIELDS(name, value, "STRING") "</SystemPropertyValue>"
#define USER(properties)   "<UserProperties>" properties "</UserProperties>"
#define SYSTEM(properties) "<SystemProperties>" properties "</SystemProperties>"
#define MESSAGE(elements)  "<Message><MessageBody>b</MessageBody>" elements "</Message>"

/* clang-format off */
#define EVERY_TYPE                                                                     \
    USER(PROPERTY("text", "&lt;\xc3\xa9&gt;", "STRING")                                \
         PROPERTY("empty", "", "STRING")                                               \
         PROPERTY("number", "-1.50E+3", "NUMBER")                                      \
         PROPERTY("flag", "false", "BOOLEAN")                                          \
         PROPERTY("bytes", "AP8=", "BINARY")                                           \
         PROPERTY("baggage", "user", "STRING"))                                        \
    SYSTEM(SYSTEM_PROPERTY("baggage", "system") SYSTEM_PROPERTY("traceparent", "00"))
/* clang-format on */

/* Returns the message that the broker would store for the first entry of a send. The caller owns
 * its body. */
static struct api_message
stored_message(struct rig *r, const char *xml)
{
    struct api_request *sent = rig_request(r, SEND, "", xml);
    ck_assert_int_eq(sent->operation, API_SEND);
    struct api_message m = {.body = blob_get(sent->send->publish.body),
                            .fields = sent->send->publish.fields};
    m.fields.body_size = m.body->size - m.fields.key_size - m.fields.attributes_size;
    rig_reply(r, sent);
    return m;
}

/* Answers a receive or peek with the message, and returns the part of the response that follows the
 * Priority element. Takes ownership of the message's body. */
static const char *
deliver(struct rig *r, const char *request, struct api_message m)
{
    struct api_request *api_request = rig_request(r, request, "", "");
    api_request->messages = mem_copy(&m, sizeof m);
    api_request->message_count = 1;
    rig_reply(r, api_request);
    return strstr(rig_body(r), "</Priority>") + strlen("</Priority>");
}

START_TEST(properties_and_the_group_survive_a_receive_and_a_peek)
{
    static const char xml[] = MESSAGE(EVERY_TYPE "<MessageGroupId>g&amp;</MessageGroupId>");
    struct rig r;
    rig_init(&r);
    struct api_message m = stored_message(&r, xml);
    ck_assert_ptr_nonnull(strstr(rig_body(&r), "<MessageGroupId>g&amp;</MessageGroupId>"));
    ck_assert_str_eq(deliver(&r, "GET " MESSAGES, m),
                     "<MessageGroupId>g&amp;</MessageGroupId>" EVERY_TYPE "</Message>\n");
    m = stored_message(&r, "<Messages>" MESSAGE(EVERY_TYPE)
                               MESSAGE(USER(PROPERTY("other", "1", "NUMBER"))) "</Messages>");
    ck_assert_str_eq(deliver(&r, "GET " MESSAGES "?peekonly=true&numOfMessages=2", m),
                     EVERY_TYPE "</Message></Messages>\n");
    rig_fini(&r);
}
END_TEST

START_TEST(values_are_normalized_so_that_the_sdks_can_parse_them)
{
    static const char *const cases[][2] = {
        {"1.", "NUMBER"}, {"+.5e-7", "NUMBER"}, {"-Infinity", "NUMBER"}, {"", "STRING"},
        {".", "STRING"},  {"1e", "STRING"},     {"1f", "STRING"},        {"inf", "STRING"},
    };
    char text[300];
    struct rig r;
    rig_init(&r);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        snprintf(text, sizeof text, MESSAGE(USER(PROPERTY("n", "%s", "NUMBER"))), cases[i][0]);
        struct api_message m = stored_message(&r, text);
        snprintf(text, sizeof text, USER(PROPERTY("n", "%s", "%s")) "</Message>\n", cases[i][0],
                 cases[i][1]);
        ck_assert_str_eq(deliver(&r, "GET " MESSAGES, m), text);
    }
    struct api_message m = stored_message(&r, MESSAGE(USER(PROPERTY("b", "TRUE", "Boolean"))));
    ck_assert_str_eq(deliver(&r, "GET " MESSAGES, m),
                     USER(PROPERTY("b", "true", "BOOLEAN")) "</Message>\n");
    rig_fini(&r);
}
END_TEST

START_TEST(invalid_properties_are_rejected_with_the_rule)
{
    static const char *const cases[][2] = {
        {MESSAGE(USER(PROPERTY("", "v", "STRING"))), "1 to 256 characters"},
        {MESSAGE(USER(PROPERTY("a", "v", "STRING") PROPERTY("a", "1", "NUMBER"))),
         "Property 2 of UserProperties is invalid: its Name must be unique"},
        {MESSAGE(USER(PROPERTY("a", "v", "LIST"))), "its Type must be"},
        {MESSAGE(USER(PROPERTY("a", "1", "BOOLEAN"))), "true or false"},
        {MESSAGE(USER(PROPERTY("a", "A", "BINARY"))), "base64"},
        {MESSAGE(USER(PROPERTY("a", "<b/>", "STRING"))), "without child elements"},
        {MESSAGE(USER("<PropertyValue><Name>a</Name></PropertyValue>")),
         "must have a Name, a Value"},
        {MESSAGE(SYSTEM(SYSTEM_PROPERTY("a", "v"))), "or DLQOriginMessageId."},
        {MESSAGE(SYSTEM(
             "<SystemPropertyValue>" FIELDS("baggage", "1", "NUMBER") "</SystemPropertyValue>")),
         "its Type must be STRING."},
    };
    struct rig r;
    rig_init(&r);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        ck_assert_str_eq(rig_error(&r, SEND, "", cases[i][0]), "400 InvalidArgument");
        ck_assert_msg(strstr(rig_body(&r), cases[i][1]) != NULL, "%s", rig_body(&r));
    }
    rig_fini(&r);
}
END_TEST

static const char *
full_batch(unsigned property_count, struct bytes *out)
{
    bytes_clear(out);
    bytes_put_text(out, "<Messages>");
    for (unsigned i = 0; i < API_ENTRIES; i++) {
        bytes_put_text(out, "<Message><MessageBody>b</MessageBody><UserProperties>");
        for (unsigned k = 0; k < property_count; k++)
            bytes_printf(out, PROPERTY("%02u", "AP8=", "BINARY"), k);
        bytes_put_text(out, "</UserProperties></Message>");
    }
    bytes_put_text(out, "</Messages>");
    return text_of(out);
}

START_TEST(every_message_of_a_batch_can_have_50_properties)
{
    struct bytes xml = {0};
    struct rig r;
    rig_init(&r);
    struct api_request *api_request = rig_request(&r, SEND, "", full_batch(50, &xml));
    ck_assert_int_eq(api_request->operation, API_SEND);
    /* The body, the names and the decoded values count towards MaximumMessageSize. */
    ck_assert_uint_eq(api_request->send[15].publish.counted_bytes, 1 + 50 * (2 + 2));
    rig_reply(&r, api_request);
    ck_assert_str_eq(rig_error(&r, SEND, "", full_batch(51, &xml)), "400 InvalidArgument");
    ck_assert_ptr_nonnull(strstr(rig_body(&r), "at most 50 user properties"));
    rig_fini(&r);
    bytes_fini(&xml);
}
END_TEST

START_TEST(other_protocols_get_typed_attributes)
{
    struct rig r;
    struct content c;
    struct bytes text = {0};
    rig_init(&r);
    struct api_message m = stored_message(&r, MESSAGE(EVERY_TYPE));
    content_init(&c, &m.handle.id, m.body, &m.fields, ATTRIBUTES_SQS);
    for (const struct attribute *a = c.attributes; a < c.attributes + c.attribute_count; a++) {
        static const char *const types[] = {[ATTRIBUTE_TEXT] = "text",
                                            [ATTRIBUTE_NUMBER] = "number",
                                            [ATTRIBUTE_BOOLEAN] = "boolean",
                                            [ATTRIBUTE_BINARY] = "binary"};
        bytes_printf(&text, "%.*s:%s:%zu ", (int)a->name.size, (const char *)a->name.data,
                     types[a->type], a->value.size);
    }
    ck_assert_str_eq(text_of(&text), "baggage:text:4 bytes:binary:2 empty:text:0 flag:boolean:5 "
                                     "number:number:8 text:text:4 traceparent:text:2 ");
    content_fini(&c);
    blob_put(m.body);
    bytes_fini(&text);
    rig_fini(&r);
}
END_TEST

START_TEST(attributes_of_other_protocols_become_properties)
{
    static const char stored[] = "b{\"\\u0001\":\"v\",\"a\":\"\\u0000\",\"baggage\":"
                                 "\"\\u0001\",\"traceparent\":\"00\"}";
    struct rig r;
    rig_init(&r);
    struct api_message m = {.body = blob_copy(slice_from_text(stored)),
                            .fields = {.type = BODY_TEXT,
                                       .body_size = 1,
                                       .attributes_size = sizeof stored - 2,
                                       .attributes_kind = ATTRIBUTES_JSON}};
    /* clang-format off */
    ck_assert_str_eq(deliver(&r, "GET " MESSAGES, m),
                     USER(PROPERTY("a", "AA==", "BINARY")
                          PROPERTY("baggage", "AQ==", "BINARY")
                          PROPERTY("traceparent", "00", "STRING"))
                     SYSTEM(SYSTEM_PROPERTY("traceparent", "00")) "</Message>\n");
    /* clang-format on */
    rig_fini(&r);
}
END_TEST

START_TEST(a_partly_failed_batch_reports_no_groups)
{
    struct rig r;
    rig_init(&r);
    struct api_request *api_request = rig_request(
        &r, SEND, "",
        "<Messages>" MESSAGE("<MessageGroupId>g</MessageGroupId>") MESSAGE("") "</Messages>");
    api_request->results[1].code = FAILURE_NO_MEMORY;
    rig_reply(&r, api_request);
    ck_assert_uint_eq(rig_status(&r), 500);
    ck_assert_ptr_null(strstr(rig_body(&r), "MessageGroupId"));
    rig_fini(&r);
}
END_TEST

Suite *
suite_properties(void)
{
    const TTest *const tests[] = {
        properties_and_the_group_survive_a_receive_and_a_peek,
        values_are_normalized_so_that_the_sdks_can_parse_them,
        invalid_properties_are_rejected_with_the_rule,
        every_message_of_a_batch_can_have_50_properties,
        other_protocols_get_typed_attributes,
        attributes_of_other_protocols_become_properties,
        a_partly_failed_batch_reports_no_groups,
    };
    return suite_of("properties", tests, COUNT_OF(tests));
}
