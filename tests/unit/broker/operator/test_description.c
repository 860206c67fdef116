/* Tests the attributes and the name that an operator sees for a message of each encoding. */
#include "tests/unit/broker/suites.h"

#include "base/text/text.h"
#include "broker/operator/match.h"
#include "encoding/amqp091_block.h"
#include "protocol/content/description.h"

#include <string.h>

#define CELERY                                                                                     \
    "{\"body\": \"W10=\", \"headers\": {\"task\": \"shop.\\u0070ay\", \"retries\": 2, "            \
    "\"timelimit\": [null]}, \"properties\": {\"delivery_info\": {}, \"reply_to\": \"r1\"}}"

static struct blob *blob;
static struct message_fields fields;
static struct description d;

static void
teardown(void)
{
    description_fini(&d);
    blob_put(blob);
}

static void
describe(enum body_type type, struct slice body, enum attributes_kind kind, struct slice block)
{
    const struct uuid id = {{1}};
    struct bytes all = {0};
    fields = message_fields_default();
    fields.type = (uint8_t)type;
    fields.attributes_kind = (uint8_t)kind;
    fields.body_size = (uint32_t)body.size;
    fields.attributes_size = (uint32_t)block.size;
    bytes_put_slice(&all, body);
    bytes_put_slice(&all, block);
    blob = blob_copy(slice_of(all.data, all.size));
    bytes_fini(&all);
    description_init(&d, &id, blob, &fields);
}

static bool
has(const char *name, const char *value)
{
    return description_has(&d, slice_from_text(name), slice_from_text(value));
}

static bool
contains(const char *text)
{
    return description_contains(&d, slice_from_text(text));
}

START_TEST(amqp091_headers_and_properties_are_attributes)
{
    struct bytes headers = {0}, block = {0};
    struct amqp091_properties p = {0};
    amqp091_put_string(&headers, "type", slice_from_text("App\\Mail"));
    amqp091_put_integer(&headers, "retries", 42);
    size_t nested = amqp091_begin_table(&headers, "trace");
    amqp091_put_string(&headers, "span", slice_from_text("deep"));
    amqp091_end_nested(&headers, nested);
    p.values[AMQP091_PROPERTY_HEADERS] = slice_of(headers.data, headers.size);
    p.values[AMQP091_PROPERTY_CORRELATION_ID] = slice_from_text("c7");
    p.values[AMQP091_PROPERTY_TYPE] = slice_from_text("mail");
    p.values[AMQP091_PROPERTY_APP_ID] = slice_from_text("shop");
    amqp091_block_put(&block, &(struct amqp091_block){.is_forwarded = false});
    amqp091_properties_put(&block, &p, slice_of(NULL, 0));
    describe(BODY_RAW_TEXT, slice_from_text("a\"b"), ATTRIBUTES_AMQP091,
             slice_of(block.data, block.size));
    ck_assert(has("type", "App\\Mail") && has("type", "mail") && has("retries", "42"));
    ck_assert(has("correlation-id", "c7") && has("app-id", "shop") && !has("app-id", "sho"));
    ck_assert(contains("deep") && contains("a\"b") && !contains("retries"));
    ck_assert(slice_equal_text(d.name, "App\\Mail"));
    bytes_fini(&headers);
    bytes_fini(&block);
}
END_TEST

START_TEST(amqp10_properties_are_attributes)
{
    /* The message-id 77, the subject "paid", the application property k=v, and the body "b". */
    static const char message[] = "\x00\x53\x73\xc0\x0b\x04\x53\x4d\x40\x40\xa1\x04paid"
                                  "\x00\x53\x74\xc1\x07\x02\xa1\x01k\xa1\x01v"
                                  "\x00\x53\x77\xa1\x01\x62";
    describe(BODY_AMQP, slice_of(message, sizeof message - 1), ATTRIBUTES_NONE, slice_of(NULL, 0));
    ck_assert(has("message-id", "77") && has("k", "v") && slice_equal_text(d.body, "b"));
    ck_assert(slice_equal_text(d.name, "paid"));
}
END_TEST

/* The envelope is in base64 if _i is 1. */
START_TEST(the_headers_in_a_celery_envelope_are_attributes)
{
    struct slice body = slice_from_text(CELERY);
    struct bytes encoded = {0};
    base64_encode(body, bytes_extend(&encoded, base64_encoded_size(body.size)));
    describe(BODY_RAW_TEXT, _i == 1 ? slice_of(encoded.data, encoded.size) : body, ATTRIBUTES_NONE,
             slice_of(NULL, 0));
    ck_assert(has("retries", "2") && has("reply_to", "r1") && contains("shop.pay"));
    ck_assert(slice_equal_text(d.name, "shop.pay"));
    bytes_fini(&encoded);
}
END_TEST

START_TEST(other_json_bodies_have_no_attributes)
{
    static const char *const bodies[] = {
        "{\"headers\":{\"task\":\"a\"},\"properties\":{}}",
        "{\"body\":1,\"properties\":{\"task\":\"a\"}}",
        "{\"body\":1,\"properties\":{},\"headers\":{\"task\":\"a\"}",
    };
    describe(BODY_RAW_TEXT, slice_from_text(bodies[_i]), ATTRIBUTES_NONE, slice_of(NULL, 0));
    ck_assert(d.attribute_count == 0 && d.name.size == 0);
}
END_TEST

START_TEST(a_header_whose_name_is_not_utf8_is_omitted)
{
    const char *body = "{\"body\":1,\"properties\":{},\"headers\":{\"\\ud800\":\"a\",\"b\":\"c\"}}";
    describe(BODY_RAW_TEXT, slice_from_text(body), ATTRIBUTES_NONE, slice_of(NULL, 0));
    ck_assert(d.attribute_count == 1 && has("b", "c"));
}
END_TEST

START_TEST(a_name_ends_before_a_separator)
{
    static const char *const attributes[] = {
        "{\"type\":\"x\",\"NServiceBus.EnclosedMessageTypes\":\"Shop.Paid, Shop, Version=1\"}",
        "{\"task\":\"Shop.Paid\\nsecond row\"}",
    };
    describe(BODY_TEXT, slice_from_text("x"), ATTRIBUTES_JSON, slice_from_text(attributes[_i]));
    ck_assert(slice_equal_text(d.name, "Shop.Paid"));
}
END_TEST

static const struct {
    enum body_type type;
    const char *body, *attributes, *text;
    bool is_literal;
} STORED[] = {
    {BODY_RAW_TEXT, "{\"a\":\"b/c\"}", "", "\"b/c\"", true},
    {BODY_RAW_BINARY, "a\\u0041", "", "a\\u0041", true},
    {BODY_TEXT, "{\\\"order\\\":\\n7}", "{\"k\":\"v\"}", "\"order\":\n7", true},
    {BODY_TEXT, "a\\/b", "", "a/b", false},
    {BODY_TEXT, "caf\\u00e9", "", "caf\xc3\xa9", false},
    {BODY_TEXT, "x", "{\"k\":\"\\u0070ay\"}", "pay", false},
    {BODY_BINARY, "cGF5", "", "pay", false},
    {BODY_RAW_TEXT, CELERY, "", "shop.pay", false},
};

START_TEST(a_message_is_literal_if_a_search_of_its_stored_bytes_misses_nothing)
{
    const struct slice body = slice_from_text(STORED[_i].body),
                       attributes = slice_from_text(STORED[_i].attributes);
    const struct slice part = description_literal_part(slice_from_text(STORED[_i].text));
    describe(STORED[_i].type, body, attributes.size > 0 ? ATTRIBUTES_JSON : ATTRIBUTES_NONE,
             attributes);
    ck_assert(contains(STORED[_i].text) && part.size >= 3);
    ck_assert(description_is_literal(body, attributes, &fields) == STORED[_i].is_literal);
    ck_assert(slice_contains(blob_slice(blob), part) == STORED[_i].is_literal);
}
END_TEST

/* Returns how many messages like the described one a scan reads in one step. */
static unsigned
count_per_step(void)
{
    struct message m = {.body = blob, .fields = fields};
    struct match_budget budget = {0};
    unsigned count = 0;
    for (; match_budget_admits(&budget, &m); count++)
        m.id = uuid7_make(1, 0, count + 1);
    return count;
}

#define VALUE_COUNT 1000

/* Each header is an array of VALUE_COUNT values, and has at most 9 KB. */
static const struct {
    char value[10];
    size_t size;
    unsigned min, max;
} ARRAYS[] = {{"d", 9, 1, 2}, {"f", 5, 1, 2}, {"D", 6, 1, 2}, {"b", 2, 4, 8}, {"V", 1, 4, 8}};

START_TEST(a_step_reads_few_messages_with_many_nested_values)
{
    struct bytes headers = {0}, block = {0};
    bytes_put_text(&headers, "\1aA");
    size_t size = VALUE_COUNT * ARRAYS[_i].size;
    bytes_put(&headers, (uint8_t[]){0, 0, (uint8_t)(size >> 8), (uint8_t)size}, 4);
    for (unsigned i = 0; i < VALUE_COUNT; i++)
        bytes_put(&headers, ARRAYS[_i].value, ARRAYS[_i].size);
    amqp091_block_put(&block, &(struct amqp091_block){.is_forwarded = false});
    amqp091_properties_put(&block, &(struct amqp091_properties){0},
                           slice_of(headers.data, headers.size));
    describe(BODY_RAW_TEXT, slice_from_text("x"), ATTRIBUTES_AMQP091,
             slice_of(block.data, block.size));
    ck_assert_uint_ge(count_per_step(), ARRAYS[_i].min);
    ck_assert_uint_le(count_per_step(), ARRAYS[_i].max);
    bytes_fini(&headers);
    bytes_fini(&block);
}
END_TEST

/* The message has 20 application properties. They are doubles if _i is 1, and longs if it is 0. */
START_TEST(a_step_reads_few_messages_with_floating_point_properties)
{
    struct bytes message = {0};
    bytes_put(&message, (uint8_t[]){0, 0x53, 0x74, 0xc1, 1 + 20 * 12, 2 * 20}, 6);
    for (uint8_t i = 0; i < 20; i++)
        bytes_put(&message, (uint8_t[12]){0xa1, 1, 'a' + i, _i == 1 ? 0x82 : 0x81}, 12);
    bytes_put(&message, (uint8_t[]){0, 0x53, 0x77, 0x40}, 4);
    describe(BODY_AMQP, slice_of(message.data, message.size), ATTRIBUTES_NONE, slice_of(NULL, 0));
    ck_assert(has("t", "0"));
    ck_assert(_i == 1 ? count_per_step() <= 50 : count_per_step() >= 200);
    ck_assert_uint_le(count_per_step(), 250);
    bytes_fini(&message);
}
END_TEST

Suite *
suite_description(void)
{
    Suite *suite = suite_create("description");
    TCase *tc = tcase_create("description");
    tcase_add_checked_fixture(tc, NULL, teardown);
    tcase_add_test(tc, amqp091_headers_and_properties_are_attributes);
    tcase_add_test(tc, amqp10_properties_are_attributes);
    tcase_add_loop_test(tc, the_headers_in_a_celery_envelope_are_attributes, 0, 2);
    tcase_add_loop_test(tc, other_json_bodies_have_no_attributes, 0, 3);
    tcase_add_test(tc, a_header_whose_name_is_not_utf8_is_omitted);
    tcase_add_loop_test(tc, a_message_is_literal_if_a_search_of_its_stored_bytes_misses_nothing, 0,
                        (int)(sizeof STORED / sizeof STORED[0]));
    tcase_add_loop_test(tc, a_name_ends_before_a_separator, 0, 2);
    tcase_add_loop_test(tc, a_step_reads_few_messages_with_many_nested_values, 0,
                        (int)(sizeof ARRAYS / sizeof ARRAYS[0]));
    tcase_add_loop_test(tc, a_step_reads_few_messages_with_floating_point_properties, 0, 2);
    suite_add_tcase(suite, tc);
    return suite;
}
