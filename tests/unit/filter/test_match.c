/* Tests which messages match a filter, in every stored encoding. */
#include "encoding/smq_block.h"
#include "encoding/sqs_block.h"
#include "rig.h"
#include "suites.h"

#include <stdio.h>
#include <string.h>

static bool
body_matches(const char *policy, const char *body)
{
    struct bytes json = {0}, storage = {0};
    put_json(&json, body);
    bool is_match = matches(FILTER_SNS_BODY, policy, text_message(contents(&json), &storage));
    bytes_fini(&json);
    bytes_fini(&storage);
    return is_match;
}

/* A filter or condition, followed by inputs that match and inputs that do not. */
struct example {
    const char *filter;
    const char *yes[7];
    const char *no[7];
};

static void
check_examples(const struct example *examples,
               int count,
               bool (*is_match)(const char *, const char *))
{
    for (const struct example *e = examples; e < examples + count; e++) {
        for (const char *const *input = e->yes; *input != NULL; input++)
            ck_assert_msg(is_match(e->filter, *input), "%s rejects %s", e->filter, *input);
        for (const char *const *input = e->no; *input != NULL; input++)
            ck_assert_msg(!is_match(e->filter, *input), "%s accepts %s", e->filter, *input);
    }
}

static const struct example conditions[] = {
    {"'red','b\\u006cue'",
     {"'red'", "'bl\\u0075e'", "['x','red']", "[[['red']]]"},
     {"'Red'", "'reds'", "''", "[]", "{'x':'red'}"}},
    {"''", {"''"}, {"null", "' '"}},
    {"true,null", {"true", "null"}, {"false", "'true'", "1"}},
    {"false", {"false"}, {"true", "0", "null"}},
    {"301.5", {"301.5", "3.015e2", "30150E-2", "301.500009"}, {"'301.5'", "301.50001", "-301.5"}},
    {"0", {"-0", "0e999999999999", "1e-999999999999", "0.000001"}, {"0.00001", "1e999999999999"}},
    {"9007199254740991", {"9007199254740991"}, {"9007199254740990"}},
    {"{'numeric':['=',1000]}", {"1e3", "0.001e6"}, {"1001"}},
    {"{'numeric':['>',2,'<=',10]}", {"2.00001", "10", "[0,5]"}, {"2", "10.00001", "'5'", "[0,11]"}},
    {"{'numeric':['>=',-2,'<',0]}", {"-2", "-0.5"}, {"0", "-2.1"}},
    {"{'numeric':['>',1e9]}", {"1e400"}, {"1e9", "-1e400"}},
    {"{'prefix':'eu-'}", {"'eu-'", "'eu-west'"}, {"'eu'", "'xeu-'", "1"}},
    {"{'prefix':''}", {"''", "'a'"}, {"null"}},
    {"{'suffix':'.png'}", {"'.png'", "'a.png'"}, {"'png'", "'.pngx'"}},
    {"{'equals-ignore-case':'Paid['}", {"'pAID['"}, {"'paid{'", "'paid'"}},
    {"{'equals-ignore-case':'\\u00c4\\u0141\\u010c\\u03a3\\u0416\\u0401'}",
     {"'\\u00e4\\u0142\\u010d\\u03c2\\u0436\\u0451'"},
     {"'\\u00e5\\u0142\\u010d\\u03c2\\u0436\\u0451'"}},
    {"{'wildcard':'ab*ba'}", {"'abba'", "'ab-ba'"}, {"'aba'", "'abbax'"}},
    {"{'wildcard':'*aab*b*'}", {"'aaabb'", "'xaab-b-'"}, {"'aab'", "'baab'", "''"}},
    {"{'wildcard':'a*b*b'}", {"'abb'"}, {"'ab'"}},
    {"{'wildcard':'*'}", {"''", "'a'"}, {"1"}},
    {"{'wildcard':'a\\\\*\\\\\\\\'}", {"'a*\\\\'"}, {"'ab\\\\'", "'a*\\\\x'"}},
    {"{'anything-but':'a'}", {"'b'", "1", "null", "['a','b']"}, {"'a'", "['a']", "[]", "{}"}},
    {"{'anything-but':[1,2]}", {"3", "'1'"}, {"1.0", "[1,2]"}},
    {"{'anything-but':{'prefix':['a','b']}}", {"'ca'"}, {"'ax'", "'b'"}},
    {"{'anything-but':{'suffix':'a'}}", {"'ab'"}, {"'ba'"}},
    {"{'anything-but':{'wildcard':'*x*'}}", {"'ab'"}, {"'axb'"}},
    {"{'anything-but':{'equals-ignore-case':'a'}}", {"'b'"}, {"'A'"}},
    {"{'exists':true}", {"'a'", "0", "false", "[1]"}, {"null", "''", "[]", "{'y':1}"}},
    {"{'exists':false}", {"[]", "{'y':1}"}, {"'a'", "null", "''"}},
    {"{'exists':false},'a'", {"[]", "'a'"}, {"'b'"}},
    {"{'cidr':'10.1.2.77/23'}",
     {"'10.1.2.0'", "'10.1.3.255'", "['x','10.1.2.1','y']"},
     {"'10.1.4.0'", "'10.1.2.256'", "'10.1.2'", "'10.1.2.1.'", "'a01:200::'"}},
    {"{'cidr':'0.0.0.0/0'}", {"'255.0.0.1'"}, {"'::'", "''"}},
    {"{'cidr':'2001:db8::/33'}",
     {"'2001:DB8::1'", "'2001:0db8:7fff:0:0:0:0:0'"},
     {"'2001:db8:8000::'", "'2001:db8:'", "'2001:db8::12345'", "'2001:db8:::'"}},
    {"{'cidr':'::ffff:102:304/128'}", {"'::ffff:1.2.3.4'"}, {"'::ffff:1.2.3.5'", "'1.2.3.4'"}},
};

static bool
condition_matches(const char *condition, const char *value)
{
    char policy[200], body[200];
    (void)snprintf(policy, sizeof policy, "{'x':[%s]}", condition);
    (void)snprintf(body, sizeof body, "{'x':%s}", value);
    return body_matches(policy, body);
}

START_TEST(conditions_test_the_values_of_a_key)
{
    check_examples(conditions, COUNT_OF(conditions), condition_matches);
}
END_TEST

START_TEST(texts_of_every_size_are_compared_in_every_byte)
{
    for (size_t size = 1; size <= 20; size++) {
        char expected[32], value[32];
        (void)snprintf(expected, sizeof expected, "'%0*d'", (int)size, 0);
        ck_assert(condition_matches(expected, expected));
        for (size_t i = 1; i <= size; i++) {
            memcpy(value, expected, size + 3);
            value[i] = '1';
            ck_assert(!condition_matches(expected, value));
        }
    }
}
END_TEST

static const struct example policies[] = {
    {"{}", {"{}", "not JSON", ""}, {NULL}},
    {"{'a':[1],'b':[2]}", {"{'b':2,'c':3,'a':1}"}, {"{'a':1}", "{'a':2,'b':1}"}},
    {"{'a':[{'exists':false}]}", {"{}", "{'b':{'a':1}}"}, {"", "text", "[]", "{'b':1", "{} x"}},
    {"{'a':[null,{'anything-but':1}]}", {"{'a':2}"}, {"{'b':2}"}},
    {"{'a':{'b':{'c':[1]}}}",
     {"{'a':{'b':{'c':1}}}", "{'a':[[{'b':[{'c':0},{'c':1}]}]]}", "{'a.b':{'c':1}}",
      "{'a':{'b.c':1},'a.b.c':2}", "{'\\u0061.b.c':1}"},
     {"{'c':1}", "{'a':{'c':1}}", "{'x':{'a':{'b':{'c':1}}}}"}},
    {"{'a.b':[1]}", {"{'a':{'b':1}}", "{'a.b':1}"}, {"{'ab':1}"}},
    {"{'':{'':[1]}}", {"{'':{'':1}}", "{'.':1}"}, {"{'':1}"}},
    {"{'r':{'a':[1],'b':[2]}}", {"{'r':[{'a':1},{'b':2}]}"}, {"{'r':[{'a':1},{'b':1}]}"}},
    {"{'s':[0],'$or':[{'a':[1]},{'b':[1],'$or':[{'c':[1]},{'d':[1]}]}]}",
     {"{'s':0,'a':1}", "{'s':0,'b':1,'d':1}"},
     {"{'a':1}", "{'s':0,'b':1}", "{'s':0,'c':1}"}},
    {"{'d':{'$or':[{'a':[1]},{'b':[1]}],'c':[1]}}",
     {"{'d':{'b':1,'c':1}}"},
     {"{'b':1,'d':{'c':1}}"}},
    {"{'$or':[{'prefix':'a'},{'suffix':'z'}]}", {"{'$or':'ab'}"}, {"{'prefix':'a'}"}},
    /* The keys "costarring" and "liquid" have the same 32-bit FNV-1a hash. */
    {"{'liquid':[1]}", {"{'liquid':1,'costarring':2}"}, {"{'costarring':1,'liquid':2}"}},
};

START_TEST(policies_follow_the_structure_of_the_body)
{
    check_examples(policies, COUNT_OF(policies), body_matches);
}
END_TEST

static void
put_sized(struct bytes *out, struct slice s)
{
    bytes_put_u32be(out, (uint32_t)s.size);
    bytes_put_slice(out, s);
}

/* Matches a message with one SQS attribute "x", which is given as "TYPE=VALUE". An empty
 * text gives a message without attributes. */
static bool
sqs_attribute_matches(const char *policy, const char *attribute)
{
    static const uint8_t md5[16];
    struct bytes encoded = {0}, value = {0}, block = {0};
    size_t type_size = strcspn(attribute, "=");
    if (type_size > 0) {
        put_json(&value, attribute + type_size + 1);
        put_sized(&encoded, slice_from_text("x"));
        put_sized(&encoded, slice_of(attribute, type_size));
        bytes_put_u8(&encoded, attribute[0] == 'B' ? SQS_BLOCK_BINARY : SQS_BLOCK_TEXT);
        put_sized(&encoded, contents(&value));
    }
    sqs_block_put(&(struct sqs_block){.body_md5 = md5,
                                      .count = type_size > 0,
                                      .attributes = contents(&encoded)},
                  &block);
    bool is_match = matches(FILTER_SNS_ATTRIBUTES, policy,
                            (struct message_source){.body_type = BODY_TEXT,
                                                    .attributes = contents(&block),
                                                    .attributes_kind = ATTRIBUTES_SQS});
    bytes_fini(&encoded);
    bytes_fini(&value);
    bytes_fini(&block);
    return is_match;
}

static const struct example sqs_attributes[] = {
    {"{'x':['a']}",
     {"String=a", "String.custom=a", "String.Array=['b','\\u0061']"},
     {"", "Binary=a", "String=['a']", "String.Array=['a'", "String.Array=[{'x':'a'}]"}},
    {"{'x':[0.5,100]}",
     {"Number=+.50", "Number.int=0100", "String.Array=[1,100]", "String.Array=100",
      "Number.Array=[100]"},
     {"String=100", "Number=100x", "Number=.", "Number=100e"}},
    {"{'x':[true,null]}", {"String.Array=[true]", "String.Array=[null]"}, {"String=true", ""}},
    {"{'x':[{'exists':true}]}", {"Number=0"}, {"Binary=a", ""}},
    {"{'x':[{'exists':false}]}", {"Binary=a"}, {"String=a"}},
    {"{'y':[{'exists':false}]}", {"String=a"}, {""}},
};

START_TEST(sqs_attributes_are_matched_by_their_type)
{
    check_examples(sqs_attributes, COUNT_OF(sqs_attributes), sqs_attribute_matches);
}
END_TEST

START_TEST(smq_properties_are_matched_by_their_type)
{
    static const struct {
        enum smq_type type;
        const char *name;
        const char *value;
    } properties[] = {
        {SMQ_TYPE_NUMBER, "n", "1e2"},
        {SMQ_TYPE_BOOLEAN, "b", "true"},
        {SMQ_TYPE_BINARY, "x", "a"},
        {SMQ_TYPE_STRING, "baggage", "user"},
        {SMQ_TYPE_SYSTEM, "baggage", "system"},
        {SMQ_TYPE_SYSTEM, "tracestate", "s"},
    };
    struct bytes block = {0};
    for (size_t i = 0; i < COUNT_OF(properties); i++)
        smq_block_put(&(struct smq_property){properties[i].type,
                                             slice_from_text(properties[i].name),
                                             slice_from_text(properties[i].value)},
                      &block);
    struct message_source m = {
        .attributes = contents(&block), .body_type = BODY_TEXT, .attributes_kind = ATTRIBUTES_SMQ};
    ck_assert(matches(FILTER_SNS_ATTRIBUTES,
                      "{'n':[100],'b':[true],'baggage':['user'],'tracestate':['s']}", m));
    ck_assert(!matches(FILTER_SNS_ATTRIBUTES, "{'b':['true']}", m));
    ck_assert(!matches(FILTER_SNS_ATTRIBUTES, "{'x':['a']}", m));
    ck_assert(!matches(FILTER_SNS_ATTRIBUTES, "{'baggage':['system']}", m));
    bytes_fini(&block);
}
END_TEST

START_TEST(json_attributes_and_labels_are_attributes)
{
    struct message_source m = {
        .kind = slice_from_text("article"),
        .subject = slice_from_text("news/sport"),
        .attributes = slice_from_text("{\"a.b\":\"x\\ny\",\"n\":\"1\",\"kind\":\"own\"}"),
        .body_type = BODY_TEXT,
        .attributes_kind = ATTRIBUTES_JSON,
    };
    ck_assert(matches(FILTER_SNS_ATTRIBUTES,
                      "{'a.b':['x\\ny'],'n':['1'],'kind':['own'],'topic':['news/sport']}", m));
    ck_assert(!matches(FILTER_SNS_ATTRIBUTES, "{'n':[1]}", m));
    ck_assert(!matches(FILTER_SNS_ATTRIBUTES, "{'kind':['article']}", m));
}
END_TEST

START_TEST(amqp_properties_and_data_sections_are_matched)
{
    /* clang-format off */
    static const uint8_t sections[] = {
        0x00, 0x53, 0x74, 0xc1, 32, 10,          /* The application properties. */
        0xa1, 1, 's', 0xa1, 1, 'v',              /* A string. */
        0xa1, 1, 'i', 0x54, 0xfb,                /* The int -5. */
        0xa1, 1, 'f', 0x72, 0x3f, 0x33, 0x33, 0x33, /* The float 0.7. */
        0xa1, 1, 't', 0x41,                      /* True. */
        0xa1, 1, 'b', 0xa0, 3, 'b', 'i', 'n',    /* Binary data. */
        0x00, 0x53, 0x75, 0xa0, 4, '{', '"', 'a', '"', /* Two data sections. */
        0x00, 0x53, 0x75, 0xa0, 3, ':', '1', '}',
    };
    /* clang-format on */
    struct message_source m = {.body = slice_of(sections, sizeof sections), .body_type = BODY_AMQP};
    ck_assert(matches(FILTER_SNS_ATTRIBUTES,
                      "{'s':['v'],'i':[-5],'f':[0.7],'t':[true],'b':[{'exists':false}]}", m));
    ck_assert(!matches(FILTER_SNS_ATTRIBUTES, "{'i':[5]}", m));
    ck_assert(matches(FILTER_SNS_BODY, "{'a':[1]}", m));
    static const char value[] = "\x00\x53\x77\xa1\x07{\"a\":1}";
    m.body = slice_of(value, sizeof value - 1);
    ck_assert(matches(FILTER_SNS_BODY, "{'a':[1]}", m));
}
END_TEST

START_TEST(binary_body_is_matched_if_it_is_json)
{
    struct message_source m = {.body = slice_from_text("eyJhIjoxfQ=="), .body_type = BODY_BINARY};
    ck_assert(matches(FILTER_SNS_BODY, "{'a':[1]}", m));
    ck_assert(!matches(FILTER_SNS_BODY, "{'a':[2]}", m));
}
END_TEST

/* Matches a message whose labels are given as "KIND SUBJECT". */
static bool
labels_match(const char *filter, const char *labels)
{
    struct message_source m = {.body_type = BODY_TEXT};
    filter_labels_split(slice_from_text(labels), &m.kind, &m.subject);
    return matches(FILTER_LABELS, filter, m);
}

START_TEST(label_filter_needs_one_kind_and_the_prefix)
{
    static const struct example labels[] = {
        {" ", {" ", "a b"}, {NULL}},
        {"a,bc ", {"a ", "bc x"}, {" ", "b ", "ab "}},
        {" n/", {" n/", "a n/x"}, {"a n", "n/ "}},
        {"a n/", {"a n/x"}, {"b n/x", "a m/x"}},
    };
    check_examples(labels, COUNT_OF(labels), labels_match);
}
END_TEST

Suite *
match_suite(void)
{
    Suite *suite = suite_create("match");
    TCase *tc = tcase_create("match");
    tcase_add_test(tc, conditions_test_the_values_of_a_key);
    tcase_add_test(tc, texts_of_every_size_are_compared_in_every_byte);
    tcase_add_test(tc, policies_follow_the_structure_of_the_body);
    tcase_add_test(tc, sqs_attributes_are_matched_by_their_type);
    tcase_add_test(tc, smq_properties_are_matched_by_their_type);
    tcase_add_test(tc, json_attributes_and_labels_are_attributes);
    tcase_add_test(tc, amqp_properties_and_data_sections_are_matched);
    tcase_add_test(tc, binary_body_is_matched_if_it_is_json);
    tcase_add_test(tc, label_filter_needs_one_kind_and_the_prefix);
    suite_add_tcase(suite, tc);
    return suite;
}
