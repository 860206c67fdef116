/* Tests the parsing of a subscriber's requests: ack, nack, capacity and logout. */
#include "parse.h"

#include <stdio.h>

#define ROLE ROLE_SUBSCRIBER
#define TYPE QUEUE_DISTRIBUTE
#define ID   "\"id\":\"01a1c09f-5b10-7000-8c4e-93d6f1a42e3f\""

START_TEST(acks_and_nacks_have_an_id)
{
    struct request *r = parse_text(ROLE, TYPE, "{" ID ",\"ack\":1,\"context\":1}");
    ck_assert_int_eq(r->rpc.kind, RPC_SETTLE);
    ck_assert(r->code == 0 && r->settle.has_id && r->settle.outcome == OUTCOME_ACK);
    ck_assert_uint_eq(r->settle.id.b[15], 0x3f);
    ck_assert_slice_eq(slice_of(r->context, r->context_size), LITERAL("1"));
    parse_free(r);
    r = parse_text(ROLE, TYPE, "{\"ack\":0," ID "}");
    ck_assert(r->code == 0 && r->settle.has_id && r->settle.outcome == OUTCOME_REJECT);
    parse_free(r);
    r = parse_text(ROLE, TYPE, "{" ID ",\"ack\":1.0}");
    ck_assert(r->code == 0 && r->settle.outcome == OUTCOME_ACK);
    parse_free(r);
}
END_TEST

START_TEST(ack_without_a_valid_id_is_left_to_the_broker)
{
    static const char *const texts[] = {
        "{\"ack\":1}",
        "{\"ack\":1,\"id\":null}",
        "{\"ack\":1,\"id\":5}",
        "{\"ack\":1,\"id\":\"\"}",
        "{\"ack\":1,\"id\":\"nonsense\"}",
        "{\"ack\":1,\"id\":\"01a1c09f-5b10-7000-8c4e-93d6f1a42e3f0\"}",
        "{\"ack\":1,\"id\":\"01a1c09f-5b10-7000-8c4e-93d6f1a42e3\"}",
        "{\"ack\":1,\"id\":\"01a1c09f-5b10-7000-8c4e-93d6f1a42e3g\"}",
        "{\"ack\":1,\"id\":[\"01a1c09f-5b10-7000-8c4e-93d6f1a42e3f\"]}",
    };
    for (size_t i = 0; i < COUNT_OF(texts); i++) {
        struct request *r = parse_text(ROLE, TYPE, texts[i]);
        ck_assert_int_eq(r->rpc.kind, RPC_SETTLE);
        ck_assert(r->code == 0 && !r->settle.has_id);
        parse_free(r);
    }
}
END_TEST

START_TEST(other_acks_are_302)
{
    static const char *const bad[] = {"2",    "-1",  "0.5", "\"1\"", "true",
                                      "null", "[1]", "{}",  "\"\"",  "1e99"};
    for (size_t i = 0; i < COUNT_OF(bad); i++) {
        struct request *r = parse_text(ROLE, TYPE, fill("{" ID ",\"ack\":%s}", bad[i]));
        ck_assert_int_eq(r->rpc.kind, RPC_SETTLE);
        ck_assert(r->code == 302 && r->settle.has_id && !r->ends);
        parse_free(r);
    }
}
END_TEST

START_TEST(capacities_are_from_1_to_1024)
{
    static const char *const bad[] = {"0", "-1", "1025", "1.5", "\"2\"", "null", "true", "[2]"};
    for (size_t i = 0; i < COUNT_OF(bad); i++)
        ck_assert_str_eq(parse_code(ROLE, TYPE, fill("{\"capacity\":%s}", bad[i])), "300");
    struct request *r = parse_text(ROLE, TYPE, "{\"capacity\":1024}");
    ck_assert_int_eq(r->rpc.kind, RPC_CAPACITY);
    ck_assert(r->code == 0 && r->capacity == 1024);
    parse_free(r);
    r = parse_text(ROLE, TYPE, "{\"capacity\":1}");
    ck_assert(r->code == 0 && r->capacity == 1);
    parse_free(r);
}
END_TEST

START_TEST(logout_must_be_true)
{
    static const char *const bad[] = {"false", "1", "0", "\"true\"", "null", "{}"};
    for (size_t i = 0; i < COUNT_OF(bad); i++)
        ck_assert_str_eq(parse_code(ROLE, TYPE, fill("{\"logout\":%s}", bad[i])), "303");
    struct request *r = parse_text(ROLE, TYPE, "{\"logout\":true,\"context\":4}");
    ck_assert_int_eq(r->rpc.kind, RPC_LOGOUT);
    ck_assert(r->code == 0 && !r->ends && r->context_size == 1);
    parse_free(r);
}
END_TEST

START_TEST(precedence_is_logout_then_ack_then_capacity)
{
    static const struct {
        const char *text;
        enum rpc_kind kind;
        uint16_t code;
    } cases[] = {
        {"{\"capacity\":2,\"ack\":1," ID ",\"logout\":true}", RPC_LOGOUT, 0},
        {"{\"capacity\":2,\"ack\":1," ID ",\"logout\":1}", RPC_LOGOUT, 303},
        {"{\"capacity\":2," ID ",\"ack\":1}", RPC_SETTLE, 0},
        {"{\"capacity\":0," ID ",\"ack\":1}", RPC_SETTLE, 0},
        {"{\"capacity\":2," ID ",\"ack\":7}", RPC_SETTLE, 302},
        {"{\"capacity\":2," ID "}", RPC_CAPACITY, 0},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct request *r = parse_text(ROLE, TYPE, cases[i].text);
        ck_assert_int_eq(r->rpc.kind, cases[i].kind);
        ck_assert_uint_eq(r->code, cases[i].code);
        parse_free(r);
    }
}
END_TEST

START_TEST(everything_else_is_304_and_the_connection_stays)
{
    static const struct code_case cases[] = {
        {"{}", "304"},
        {"{\"hello\":1}", "304"},
        {"{" ID "}", "304"},
        {"{\"body\":\"x\"}", "304"},
        {"[]", "304"},
        {"42", "304"},
        {"\"x\"", "304"},
        {"null", "304"},
        {"true", "304"},
        {"{\"context\":true}", "101"},
        {"{\"ack\":9,\"context\":{}}", "101"},
    };
    CHECK_CODES(cases, ROLE, TYPE);
}
END_TEST

START_TEST(invalid_json_is_100_and_closes)
{
    static const char *const texts[] = {"Hello", "",  "{\"id\":", "{'a':1}", "{\"a\":1,\"a\":1}",
                                        "{} x",  "01"};
    for (size_t i = 0; i < COUNT_OF(texts); i++) {
        ck_assert_str_eq(parse_code(ROLE, TYPE, texts[i]), "100 ends");
        ck_assert_str_eq(parse_code(ROLE, QUEUE_COPY, texts[i]), "100 ends");
    }
    for (int type = 0; type < 2; type++) {
        struct request *r =
            parse_bytes(ROLE, (enum queue_type)type, false, LITERAL("{\"capacity\":1}"));
        ck_assert_int_eq(r->rpc.kind, RPC_REFUSED);
        ck_assert(r->code == 100 && r->ends);
        parse_free(r);
    }
}
END_TEST

START_TEST(a_copy_subscriber_may_send_nothing)
{
    static const struct code_case cases[] = {
        {"{" ID ",\"ack\":1}", "306"},
        {"{\"capacity\":3}", "306"},
        {"{\"logout\":true}", "306"},
        {"{}", "306"},
        {"[]", "306"},
        {"5", "306"},
        {"\"x\"", "306"},
        {"{\"context\":null}", "101"},
    };
    CHECK_CODES(cases, ROLE, QUEUE_COPY);
    struct request *r = parse_text(ROLE, QUEUE_COPY, "{\"context\":\"a\"}");
    ck_assert_int_eq(r->rpc.kind, RPC_REFUSED);
    ck_assert_slice_eq(slice_of(r->context, r->context_size), LITERAL("\"a\""));
    parse_free(r);
}
END_TEST

START_TEST(nack_accepts_a_retry_delay_and_a_sanitized_reason)
{
    char text[512];
    (void)snprintf(text, sizeof text,
                   "{\"ack\":0,\"retry\":3,\"reason\":\"\\u001b\\u009b%0252d\\u00e4\"}", 0);
    struct request *r = parse_text(ROLE_SUBSCRIBER, QUEUE_DISTRIBUTE, text);
    ck_assert(r->settle.outcome == OUTCOME_RELEASE && r->settle.retry_ms == 3000);
    ck_assert_uint_eq(r->settle.reason->size, LIMIT_REASON_BYTES - 1);
    ck_assert_mem_eq(r->settle.reason->data, "   0", 4);
    parse_free(r);
    static const struct code_case cases[] = {
        {"{\"ack\":0,\"retry\":0,\"reason\":\"\"}", "0"},
        {"{\"ack\":1,\"retry\":\"not looked at\"}", "0"},
        {"{\"ack\":0,\"retry\":604801}", "307"},
        {"{\"ack\":0,\"snooze\":604800}", "0"},
        {"{\"ack\":0,\"snooze\":604801}", "307"},
        {"{\"ack\":0,\"snooze\":true}", "307"},
        {"{\"ack\":0,\"retry\":false}", "307"},
        {"{\"ack\":0,\"requeue\":1}", "307"},
        {"{\"ack\":0,\"unseen\":null}", "307"},
        {"{\"ack\":0,\"reason\":5}", "308"},
    };
    CHECK_CODES(cases, ROLE_SUBSCRIBER, QUEUE_DISTRIBUTE);
}
END_TEST

START_TEST(nack_flags_select_the_outcome)
{
    static const struct {
        const char *text;
        enum outcome outcome;
    } cases[] = {
        {"{\"ack\":0,\"retry\":true}", OUTCOME_RELEASE},
        {"{\"ack\":0,\"retry\":true,\"requeue\":true}", OUTCOME_INTERRUPTED},
        {"{\"ack\":0,\"requeue\":true,\"unseen\":true}", OUTCOME_UNSEEN},
        {"{\"ack\":0,\"requeue\":false,\"unseen\":false}", OUTCOME_REJECT},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct request *r = parse_text(ROLE_SUBSCRIBER, QUEUE_DISTRIBUTE, cases[i].text);
        ck_assert(r->code == 0 && !r->settle.has_retry);
        ck_assert_int_eq(r->settle.outcome, cases[i].outcome);
        parse_free(r);
    }
}
END_TEST

Suite *
suite_request_subscriber(void)
{
    const TTest *const tests[] = {
        acks_and_nacks_have_an_id,
        ack_without_a_valid_id_is_left_to_the_broker,
        other_acks_are_302,
        nack_flags_select_the_outcome,
        capacities_are_from_1_to_1024,
        logout_must_be_true,
        precedence_is_logout_then_ack_then_capacity,
        everything_else_is_304_and_the_connection_stays,
        invalid_json_is_100_and_closes,
        a_copy_subscriber_may_send_nothing,
        nack_accepts_a_retry_delay_and_a_sanitized_reason,
    };
    return suite_of("request_subscriber", tests, COUNT_OF(tests));
}
