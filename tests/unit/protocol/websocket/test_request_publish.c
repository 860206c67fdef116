/* Tests the parsing of publish requests in their three forms (JSON object, plain text
 * and binary), and the validation of each field. */
#include "parse.h"

#define ROLE ROLE_PUBLISHER
#define TYPE QUEUE_DISTRIBUTE

/* Parses a publish and returns "type durability delay body|key", or its failure
 * code. */
static const char *
publish_as(enum queue_type type, bool is_text, struct slice payload)
{
    static char text[300];
    struct request *r = parse_bytes(ROLE, type, is_text, payload);
    ck_assert_int_eq(r->rpc.kind, RPC_PUBLISH);
    ck_assert(!r->ends);
    if (r->code != 0) {
        ck_assert_ptr_null(r->publish.body);
        snprintf(text, sizeof(text), "%u", r->code);
    } else {
        const struct blob *b = r->publish.body;
        int body = (int)(b->size - r->publish.fields.key_size);
        snprintf(text, sizeof(text), "%u %u %u %.*s|%.*s", r->publish.fields.type,
                 r->publish.fields.durability, r->publish.fields.delay_secs, body,
                 (const char *)b->data, r->publish.fields.key_size, (const char *)b->data + body);
    }
    parse_free(r);
    return text;
}

static const char *
publish(const char *text)
{
    return publish_as(TYPE, true, slice_from_text(text));
}

START_TEST(an_object_has_fields_with_defaults)
{
    ck_assert_str_eq(publish("{\"body\":\"hello\"}"), "1 1 0 hello|");
    ck_assert_str_eq(publish("{\"body\":\"Crate 5678 was sent\",\"delay\":60,"
                             "\"durability\":2,\"publisherkey\":\"crate-5678\"}"),
                     "1 2 60 Crate 5678 was sent|crate-5678");
    ck_assert_str_eq(publish(" \t{ \"type\" : 2 ,\n\"body\" : \"aGVsbG8=\" } \r\n"),
                     "2 1 0 aGVsbG8=|");
    ck_assert_str_eq(publish("{\"body\":\"\"}"), "1 1 0 |");
    ck_assert_str_eq(publish("{\"body\":\"\",\"type\":2}"), "2 1 0 |");
    ck_assert_str_eq(publish("{\"\\u0062ody\":\"x\",\"unknown\":[{}],\"Body\":1}"), "1 1 0 x|");
}
END_TEST

START_TEST(a_body_stays_in_wire_form)
{
    ck_assert_str_eq(publish("{\"body\":\"a\\\"\\\\\\/\\u00e9\\n\\ud83d\\ude00 \xc3\xa9\"}"),
                     "1 1 0 a\\\"\\\\\\/\\u00e9\\n\\ud83d\\ude00 \xc3\xa9|");
    ck_assert_str_eq(publish("{\"body\":\"\\u0000\"}"), "1 1 0 \\u0000|");
    ck_assert_str_eq(publish("{\"body\":\"{\\\"a\\\":1}\"}"), "1 1 0 {\\\"a\\\":1}|");
}
END_TEST

START_TEST(invalid_body_is_200_and_missing_body_is_206)
{
    static const struct code_case cases[] = {
        {"{\"body\":5}", "200"},
        {"{\"body\":null}", "200"},
        {"{\"body\":true}", "200"},
        {"{\"body\":[\"x\"]}", "200"},
        {"{\"body\":{\"a\":1}}", "200"},
        {"{\"body\":\"\\ud800\"}", "200"},
        {"{\"body\":\"a\\udc00b\"}", "200"},
        {"{\"body\":\"\\ud800\\u0041\"}", "200"},
        {"{\"body\":\"\\ud800\",\"type\":2}", "200"},
        {"{}", "206"},
        {"{\"bdy\":\"x\"}", "206"},
        {"{\"Body\":\"x\"}", "206"},
        {"{\"delay\":1}", "206"},
        {"{\"delay\":-1}", "203"},
        {"{\"type\":3}", "201"},
        {"{\"context\":null}", "101"},
    };
    CHECK_CODES(cases, ROLE, TYPE);
}
END_TEST

START_TEST(type_is_the_integer_1_or_2)
{
    static const char *const bad[] = {"0",    "3",    "-1",  "1.5",  "\"1\"",
                                      "null", "true", "[1]", "1e30", "{}"};
    for (size_t i = 0; i < COUNT_OF(bad); i++)
        ck_assert_str_eq(publish(fill("{\"body\":\"aGVsbG8=\",\"type\":%s}", bad[i])), "201");
    ck_assert_str_eq(publish("{\"body\":\"AA==\",\"type\":2.0}"), "2 1 0 AA==|");
    ck_assert_str_eq(publish("{\"body\":\"AA==\",\"type\":10e-1}"), "1 1 0 AA==|");
}
END_TEST

START_TEST(base64_is_unescaped_before_validation_and_storage)
{
    static const char *const bad[] = {
        "not base64!", "!!!!",    "aGVs*G8=",         "\xc3\xa9",  "=",          "====",
        "a",           "aGVsbG8", "aGVsbG8=aGVsbG8=", "aGVs bG8=", "aGVs\\nbG8="};
    for (size_t i = 0; i < COUNT_OF(bad); i++)
        ck_assert_str_eq(publish(fill("{\"body\":\"%s\",\"type\":2}", bad[i])), "202");
    ck_assert_str_eq(publish("{\"body\":\"aGVs\\/A==\",\"type\":2}"), "2 1 0 aGVs/A==|");
    ck_assert_str_eq(publish("{\"type\":2,\"body\":\"\\u0041\\u0041==\"}"), "2 1 0 AA==|");
    ck_assert_str_eq(publish("{\"body\":\"\\/+8=\",\"type\":2,"
                             "\"publisherkey\":\"a\\/b\"}"),
                     "2 1 0 /+8=|a/b");
}
END_TEST

START_TEST(delays_are_from_0_to_two_days)
{
    static const char *const bad[] = {"172801", "-1",   "1e9",   "1.5",
                                      "\"1\"",  "\"\"", "null",  "true",
                                      "[1]",    "{}",   "1e999", "18446744073709551616"};
    for (size_t i = 0; i < COUNT_OF(bad); i++)
        ck_assert_str_eq(publish(fill("{\"body\":\"x\",\"delay\":%s}", bad[i])), "203");
    ck_assert_str_eq(publish("{\"body\":\"x\",\"delay\":172800}"), "1 1 172800 x|");
    ck_assert_str_eq(publish("{\"body\":\"x\",\"delay\":1.728e5}"), "1 1 172800 x|");
    ck_assert_str_eq(publish("{\"body\":\"x\",\"delay\":0}"), "1 1 0 x|");
    ck_assert_str_eq(publish("{\"body\":\"x\",\"delay\":-0}"), "1 1 0 x|");
}
END_TEST

START_TEST(durabilities_are_0_1_and_2)
{
    static const char *const bad[] = {"3", "-1", "1.5", "\"1\"", "null", "false", "[]", "256"};
    for (size_t i = 0; i < COUNT_OF(bad); i++)
        ck_assert_str_eq(publish(fill("{\"body\":\"x\",\"durability\":%s}", bad[i])), "204");
    ck_assert_str_eq(publish("{\"body\":\"x\",\"durability\":0}"), "1 0 0 x|");
    ck_assert_str_eq(publish("{\"body\":\"x\",\"durability\":2}"), "1 2 0 x|");
}
END_TEST

START_TEST(message_key_has_1_to_128_allowed_characters)
{
    static const char *const bad[] = {
        "\"\"", "\"a b\"", "\"a,b\"", "\"\xc3\xa9\"", "\"a\\nb\"",   "\"a\\\"b\"", "\"a\\\\b\"",
        "7",    "null",    "true",    "[\"a\"]",      "\"\\u0000\"", "\"\\ud800\""};
    for (size_t i = 0; i < COUNT_OF(bad); i++)
        ck_assert_str_eq(publish(fill("{\"body\":\"x\",\"publisherkey\":%s}", bad[i])), "205");
    ck_assert_str_eq(publish("{\"body\":\"x\",\"publisherkey\":\"AZaz09-_.:/+=\"}"),
                     "1 1 0 x|AZaz09-_.:/+=");
    ck_assert_str_eq(publish("{\"body\":\"x\",\"publisherkey\":\"\\u0061\\/\"}"), "1 1 0 x|a/");
    char *key = repeat("k", 129);
    ck_assert_str_eq(publish(fill("{\"body\":\"x\",\"publisherkey\":\"%s\"}", key)), "205");
    key[128] = 0;
    struct request *r =
        parse_text(ROLE, TYPE, fill("{\"body\":\"x\",\"publisherkey\":\"%s\"}", key));
    ck_assert_uint_eq(r->code, 0);
    ck_assert_uint_eq(r->publish.fields.key_size, 128);
    ck_assert_uint_eq(r->publish.body->size, 129);
    parse_free(r);
    mem_free(key);
}
END_TEST

START_TEST(every_character_of_a_message_key_is_validated)
{
    for (unsigned c = 1; c < 256; c++) {
        char key[2] = {(char)c, 0};
        bool is_valid = strchr("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
                               "0123456789-_.:/+=",
                               (int)c) != NULL;
        if (c >= 0x80 || c < 0x20 || c == '"' || c == '\\')
            continue; /* This byte cannot appear by itself in a JSON string. */
        const char *got = publish(fill("{\"body\":\"x\",\"publisherkey\":\"%s\"}", key));
        ck_assert_str_eq(got, is_valid ? fill("1 1 0 x|%s", key) : "205");
    }
}
END_TEST

START_TEST(lowest_code_of_several_invalid_fields_is_reported)
{
    static const struct code_case cases[] = {
        {"{\"body\":5,\"type\":9}", "200"},
        {"{\"type\":9,\"body\":5}", "200"},
        {"{\"durability\":9,\"delay\":-1,\"body\":\"x\"}", "203"},
        {"{\"publisherkey\":\"\",\"durability\":9}", "204"},
        {"{\"body\":\"!\",\"type\":2,\"delay\":-1}", "202"},
        {"{\"body\":\"x\",\"delay\":-1,\"context\":true}", "101"},
        {"{\"body\":5,\"context\":[]}", "101"},
    };
    CHECK_CODES(cases, ROLE, TYPE);
}
END_TEST

START_TEST(duplicate_keys_and_deep_nesting_are_100_and_the_connection_stays)
{
    char *open = repeat("[", 40);
    char *close = repeat("]", 40);
    struct bytes text = {0};
    bytes_printf(&text, "{\"body\":\"x\",\"a\":%s%s}", open, close);
    ck_assert_str_eq(parse_code(ROLE, TYPE, text_of(&text)), "100");
    ck_assert_str_eq(parse_code(ROLE, TYPE, "{\"body\":\"x\",\"body\":\"y\"}"), "100");
    ck_assert_str_eq(parse_code(ROLE, TYPE, "{\"body\":\"x\",\"\\u0062ody\":1}"), "100");
    bytes_clear(&text);
    bytes_put_text(&text, "{\"body\":\"x\"");
    for (int i = 1; i < JSON_MEMBERS_MAX; i++)
        bytes_printf(&text, ",\"f%d\":%d", i, i);
    bytes_put_text(&text, "}");
    ck_assert_str_eq(publish(text_of(&text)), "1 1 0 x|");
    text.size--;
    bytes_put_text(&text, ",\"more\":1}");
    ck_assert_str_eq(parse_code(ROLE, TYPE, text_of(&text)), "100");
    bytes_fini(&text);
    mem_free(open);
    mem_free(close);
}
END_TEST

START_TEST(text_that_is_not_an_object_becomes_the_body)
{
    static const char *const texts[] = {
        "Hello", "two words", "[1,2,3]", "[{}]",         "42",         "-1.5e3", "null", "true", "",
        " ",     "{not json", "body=1",  "\xe6\x97\xa5", "{'body':1}", "01",     "NaN",  "{",
    };
    for (size_t i = 0; i < COUNT_OF(texts); i++)
        ck_assert_str_eq(publish(texts[i]), fill("1 1 0 %s|", texts[i]));
    ck_assert_str_eq(publish("\"text\""), "1 1 0 \\\"text\\\"|");
    ck_assert_str_eq(publish("{\"body\":\"x\",}"), "1 1 0 {\\\"body\\\":\\\"x\\\",}|");
    ck_assert_str_eq(publish("{\"body\":\"x\"} y"), "1 1 0 {\\\"body\\\":\\\"x\\\"} y|");
    ck_assert_str_eq(publish("a\nb\x01\x7f\t"), "1 1 0 a\\nb\\u0001\x7f\\t|");
    ck_assert_str_eq(publish_as(TYPE, true, LITERAL("a\0b")), "1 1 0 a\\u0000b|");
    /* Deep nesting is allowed if the text is not an object. */
    char *open = repeat("[", 40);
    ck_assert_str_eq(publish(open), fill("1 1 0 %s|", open));
    mem_free(open);
}
END_TEST

START_TEST(control_characters_expand_sixfold)
{
    char *text = repeat("\x01", 1048576);
    struct request *r = parse_text(ROLE, TYPE, text);
    ck_assert_uint_eq(r->code, 0);
    ck_assert_uint_eq(r->publish.body->size, 6u * 1048576);
    ck_assert_mem_eq(r->publish.body->data + 6u * 1048575, "\\u0001", 6);
    parse_free(r);
    ck_assert_str_eq(publish("\"next\""), "1 1 0 \\\"next\\\"|");
    mem_free(text);
}
END_TEST

START_TEST(a_binary_frame_becomes_base64)
{
    ck_assert_str_eq(publish_as(TYPE, false, LITERAL("hello")), "2 1 0 aGVsbG8=|");
    ck_assert_str_eq(publish_as(TYPE, false, LITERAL("\0\1\2\377\376")), "2 1 0 AAEC//4=|");
    ck_assert_str_eq(publish_as(TYPE, false, LITERAL("")), "2 1 0 |");
    ck_assert_str_eq(publish_as(QUEUE_COPY, false, LITERAL("{}")), "2 1 0 e30=|");
}
END_TEST

START_TEST(a_copy_queue_refuses_options_whatever_their_value)
{
    static const struct code_case cases[] = {
        {"{\"body\":\"x\"}", "0"},
        {"{\"body\":\"x\",\"type\":1}", "0"},
        {"{\"body\":\"x\",\"delay\":0}", "207"},
        {"{\"body\":\"x\",\"delay\":-1}", "207"},
        {"{\"body\":\"x\",\"delay\":null}", "207"},
        {"{\"body\":\"x\",\"durability\":1}", "208"},
        {"{\"body\":\"x\",\"durability\":\"a\"}", "208"},
        {"{\"body\":\"x\",\"publisherkey\":\"k\"}", "209"},
        {"{\"body\":\"x\",\"publisherkey\":\"\"}", "209"},
        {"{\"body\":\"x\",\"publisherkey\":1,\"durability\":1,\"delay\":1}", "207"},
        {"{\"delay\":1}", "206"},
        {"{\"body\":1,\"delay\":1}", "200"},
        {"{\"body\":\"x\",\"type\":3}", "201"},
        {"{\"body\":\"!!\",\"type\":2}", "202"},
        {"{}", "206"},
        {"{\"body\":\"x\",\"context\":true}", "101"},
    };
    CHECK_CODES(cases, ROLE, QUEUE_COPY);
    ck_assert_str_eq(publish_as(QUEUE_COPY, true, LITERAL("Hello")), "1 1 0 Hello|");
}
END_TEST

static const char *
context_of(const char *context)
{
    static char text[2000];
    struct request *r = parse_text(ROLE, TYPE, fill("{\"body\":\"x\",\"context\":%s}", context));
    snprintf(text, sizeof(text), "%.*s", r->context_size, (const char *)r->context);
    ck_assert(r->code == (r->context_size > 0 ? 0 : 101));
    parse_free(r);
    return text;
}

START_TEST(contexts_are_copied_verbatim)
{
    static const char *const valid[] = {
        "7",           "0",    "-1",    "1.5",      "-0.25",
        "1.50",        "1E+2", "-0",    "1e999",    "12345678901234567890123",
        "\"a\"",       "\"\"", "\"7\"", "\"null\"", "\"quote \\\" \\\\ \\/ / \\t\\u00e9\xc3\xa9\"",
        "\"\\u0000\"",
    };
    for (size_t i = 0; i < COUNT_OF(valid); i++)
        ck_assert_str_eq(context_of(valid[i]), valid[i]);
}
END_TEST

START_TEST(other_contexts_are_101_and_not_echoed)
{
    static const char *const bad[] = {"true", "false", "null",        "[]",
                                      "[1]",  "{}",    "\"\\ud800\"", "{\"a\":1}"};
    for (size_t i = 0; i < COUNT_OF(bad); i++)
        ck_assert_str_eq(context_of(bad[i]), "");
}
END_TEST

START_TEST(contexts_have_at_most_256_bytes)
{
    char *text = repeat("c", 256);
    ck_assert_uint_eq(strlen(context_of(fill("\"%s\"", text))), 258);
    ck_assert_str_eq(context_of(fill("\"%sc\"", text)), "");
    ck_assert_str_eq(context_of(fill("\"%s\xc3\xa9\"", text + 1)), "");
    ck_assert_uint_eq(strlen(context_of(fill("\"%s\xc3\xa9\"", text + 2))), 258);
    mem_free(text);
    text = repeat("\\u0041", 256);
    ck_assert_uint_eq(strlen(context_of(fill("\"%s\"", text))), 6 * 256 + 2);
    ck_assert_str_eq(context_of(fill("\"%sc\"", text)), "");
    mem_free(text);
    text = repeat("9", 256);
    ck_assert_str_eq(context_of(text), text);
    ck_assert_str_eq(context_of(fill("%s9", text)), "");
    mem_free(text);
}
END_TEST

START_TEST(a_refused_publish_keeps_its_context)
{
    struct request *r = parse_text(ROLE, TYPE, "{\"body\":\"x\",\"delay\":-1,\"context\":9}");
    ck_assert_uint_eq(r->code, 203);
    ck_assert_slice_eq(slice_of(r->context, r->context_size), LITERAL("9"));
    parse_free(r);
}
END_TEST

START_TEST(attributes_ttl_and_dedupid_are_parsed)
{
    struct request *r = parse_text(ROLE_PUBLISHER, QUEUE_DISTRIBUTE,
                                   "{\"body\":\"b\",\"publisherkey\":\"k\",\"ttl\":7,\"dedupid\":"
                                   "\"\\u0064\",\"attributes\":{\"a\": \"\\n\"}}");
    ck_assert(slice_equal(blob_slice(r->publish.body), LITERAL("bk{\"a\": \"\\n\"}d\1\0")));
    ck_assert(slice_equal(publish_dedup(&r->publish), slice_from_text("d")));
    ck_assert_uint_eq(r->publish.fields.ttl_ms, 7000);
    parse_free(r);
    static const struct code_case cases[] = {
        {"{\"body\":\"\",\"attributes\":{},\"ttl\":4294967}", "0"},
        {"{\"body\":\"\",\"attributes\":\"{}\"}", "214"},
        {"{\"body\":\"\",\"attributes\":{\"a\":1}}", "214"},
        {"{\"body\":\"\",\"attributes\":{\"\":\"b\"}}", "214"},
        {"{\"body\":\"\",\"attributes\":{\"a\":\"\\ud800\"}}", "214"},
        {"{\"body\":\"\",\"ttl\":0}", "215"},
        {"{\"body\":\"\",\"ttl\":4294968}", "215"},
        {"{\"body\":\"\",\"dedupid\":\"\"}", "216"},
        {"{\"body\":\"\",\"dedupid\":\"a\",\"durability\":0}", "216"},
    };
    CHECK_CODES(cases, ROLE_PUBLISHER, QUEUE_DISTRIBUTE);
}
END_TEST

START_TEST(sequence_numbers_are_parsed)
{
    struct request *r =
        parse_text(ROLE_PUBLISHER, QUEUE_DISTRIBUTE,
                   "{\"body\":\"\",\"producerseq\":9007199254740991,\"producerack\":7}");
    ck_assert_uint_eq(r->code, 0);
    ck_assert_uint_eq(r->publish.producer.seq, 9007199254740991);
    ck_assert_uint_eq(r->publish.producer.forgotten, 7);
    parse_free(r);
    static const struct code_case cases[] = {
        {"{\"body\":\"\",\"producerseq\":1}", "0"},
        {"{\"body\":\"\",\"producerseq\":0}", "218"},
        {"{\"body\":\"\",\"producerseq\":\"1\"}", "218"},
        {"{\"body\":\"\",\"producerseq\":9007199254740992}", "218"},
        {"{\"body\":\"\",\"producerack\":0}", "218"},
        {"{\"body\":\"\",\"producerseq\":2,\"producerack\":2}", "218"},
        {"{\"body\":\"\",\"producerseq\":2,\"producerack\":-1}", "218"},
        {"{\"body\":\"\",\"producerseq\":1,\"durability\":0}", "218"},
    };
    CHECK_CODES(cases, ROLE_PUBLISHER, QUEUE_DISTRIBUTE);
}
END_TEST

START_TEST(labels_are_parsed_and_invalid_labels_are_only_flagged)
{
    static const char *const wrong[] = {"7", "null", "\"a b\"", "\"a,b\"", "\"\\ud800\""};
    struct request *r =
        parse_text(ROLE_PUBLISHER, QUEUE_DISTRIBUTE,
                   "{\"body\":\"b\",\"dedupid\":\"d\",\"kind\":\"\\u006b\",\"topic\":\"a\\/b\"}");
    ck_assert(slice_equal(blob_slice(r->publish.body), LITERAL("bd\1\0")));
    ck_assert(slice_equal(publish_labels(&r->publish).kind, slice_from_text("k")));
    ck_assert(slice_equal(publish_labels(&r->publish).subject, slice_from_text("a/b")));
    parse_free(r);
    for (size_t i = 0; i <= COUNT_OF(wrong); i++) {
        bool is_wrong = i < COUNT_OF(wrong);
        r = parse_text(ROLE_PUBLISHER, QUEUE_DISTRIBUTE,
                       fill("{\"body\":\"\",\"kind\":%s}", is_wrong ? wrong[i] : "\"\""));
        ck_assert(r->code == 0 && r->publish.has_bad_labels == is_wrong);
        parse_free(r);
    }
}
END_TEST

Suite *
suite_request_publish(void)
{
    const TTest *const tests[] = {
        an_object_has_fields_with_defaults,
        a_body_stays_in_wire_form,
        invalid_body_is_200_and_missing_body_is_206,
        type_is_the_integer_1_or_2,
        base64_is_unescaped_before_validation_and_storage,
        delays_are_from_0_to_two_days,
        durabilities_are_0_1_and_2,
        message_key_has_1_to_128_allowed_characters,
        every_character_of_a_message_key_is_validated,
        lowest_code_of_several_invalid_fields_is_reported,
        duplicate_keys_and_deep_nesting_are_100_and_the_connection_stays,
        text_that_is_not_an_object_becomes_the_body,
        control_characters_expand_sixfold,
        a_binary_frame_becomes_base64,
        a_copy_queue_refuses_options_whatever_their_value,
        contexts_are_copied_verbatim,
        other_contexts_are_101_and_not_echoed,
        contexts_have_at_most_256_bytes,
        a_refused_publish_keeps_its_context,
        attributes_ttl_and_dedupid_are_parsed,
        sequence_numbers_are_parsed,
        labels_are_parsed_and_invalid_labels_are_only_flagged,
    };
    return suite_of("request_publish", tests, COUNT_OF(tests));
}
