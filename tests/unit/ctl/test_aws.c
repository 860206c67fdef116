/* Tests the parts of the AWS client that open no connection. */
#include "ctl/commands/migrate/sqs_message.h"
#include "ctl/transport/aws_endpoint.h"
#include "ctl/transport/aws_xml.h"

#include "suites.h"

static const struct {
    const char *host;
    const char *region; /* NULL if the host is not Amazon's. */
    const char *sns_url;
} HOSTS[] = {
    {"sqs.eu-west-1.amazonaws.com", "eu-west-1", "https://sns.eu-west-1.amazonaws.com"},
    {"SQS.EU-West-1.amazonaws.com", "eu-west-1", "https://sns.eu-west-1.amazonaws.com"},
    {"sqs-fips.us-east-2.amazonaws.com", "us-east-2", "https://sns-fips.us-east-2.amazonaws.com"},
    {"sqs.cn-north-1.amazonaws.com.cn", "cn-north-1", "https://sns.cn-north-1.amazonaws.com.cn"},
    {"sqs.us-west-2.api.aws", "us-west-2", "https://sns.us-west-2.api.aws"},
    {"vpce-1.sqs.sa-east-1.vpce.amazonaws.com", "sa-east-1", "https://sns.sa-east-1.amazonaws.com"},
    {"eu-west-1.queue.amazonaws.com", "eu-west-1", "https://sns.eu-west-1.amazonaws.com"},
    {.host = "sqs.eu-west-1.amazonaws.com.example"},
    {.host = "sqs..amazonaws.com"},
    {.host = "sqs.eu-west-1.localhost"},
    {.host = "127.0.0.1"},
};

START_TEST(a_host_of_amazon_gives_the_region_and_the_url_of_sns)
{
    struct aws_endpoint e;
    ck_assert_int_eq(aws_endpoint_of_host(HOSTS[_i].host, &e), HOSTS[_i].region != NULL);
    if (HOSTS[_i].region != NULL) {
        ck_assert_str_eq(e.region, HOSTS[_i].region);
        ck_assert_str_eq(e.sns_url, HOSTS[_i].sns_url);
    }
}
END_TEST

static const char *const DOCUMENTS[][2] = {
    {"<r>\n <a>&quot;1&amp;</a>\n <b/>\n</r>", "{\"a\":\"\\\"1&\",\"b\":\"\"}"},
    {"<r><l><member><k>1</k></member><member>2</member></l></r>", "{\"l\":[{\"k\":\"1\"},\"2\"]}"},
    {"<r><a></r>", NULL},
    {"<!DOCTYPE r [<!ENTITY e \"x\">]><r>&e;</r>", NULL},
    {"<a><a><a><a><a><a><a><a><a><a><a><a><a><a><a><a><a/>", NULL},
};

START_TEST(xml_becomes_json_or_is_refused)
{
    struct bytes json = {};
    const char *expected = DOCUMENTS[_i][1];
    ck_assert_int_eq(aws_xml_to_json(slice_from_text(DOCUMENTS[_i][0]), &json), expected != NULL);
    ck_assert(expected == NULL || slice_equal_text(slice_of(json.data, json.size), expected));
    bytes_fini(&json);
}
END_TEST

static const struct {
    const char *text;
    unsigned count;
    bool is_malformed;
} RESPONSES[] = {
    {"{}", 0, false},
    {"{\"X\":{\"Messages\":[1]},\"Messages\":[]}", 0, false},
    {"{\"Messages\":[{\"Y\":[{}],\"Body\":\"\\u0000\",\"ReceiptHandle\":\"h\"}]}", 1, false},
    {"", 0, true},
    {"[]", 0, true},
    {"{\"Messages\":[{\"Body\":\"a\",\"ReceiptHandle\":\"h\"}", 0, true},
    {"{\"Messages\":[{\"Body\":\"a\",\"ReceiptHandle\":\"h\"},{\"ReceiptHandle\":\"h\"}]}", 1,
     true},
    {"{\"Messages\":[{\"Body\":\"a\",\"ReceiptHandle\":\"h\",\"MessageAttributes\":{\"a\":"
     "{\"DataType\":\"Binary\",\"BinaryValue\":\"?\"}}}]}",
     0, true},
};

START_TEST(only_complete_messages_are_received)
{
    struct sqs_received r;
    unsigned count = 0;
    sqs_received_init(&r, slice_from_text(RESPONSES[_i].text));
    for (; sqs_received_next(&r); count++)
        ck_assert_uint_eq(r.message.body.size, 1);
    ck_assert_uint_eq(count, RESPONSES[_i].count);
    ck_assert_int_eq(r.is_malformed, RESPONSES[_i].is_malformed);
    sqs_received_fini(&r);
}
END_TEST

Suite *
aws_suite(void)
{
    Suite *suite = suite_create("aws");
    TCase *c = tcase_create("aws");
    tcase_add_loop_test(c, a_host_of_amazon_gives_the_region_and_the_url_of_sns, 0,
                        sizeof HOSTS / sizeof HOSTS[0]);
    tcase_add_loop_test(c, xml_becomes_json_or_is_refused, 0,
                        sizeof DOCUMENTS / sizeof DOCUMENTS[0]);
    tcase_add_loop_test(c, only_complete_messages_are_received, 0,
                        sizeof RESPONSES / sizeof RESPONSES[0]);
    suite_add_tcase(suite, c);
    return suite;
}
