/* Tests the syntax and the meaning of JMS selectors. */
#include "base/uuid.h"
#include "encoding/smq_block.h"
#include "encoding/sqs_block.h"
#include "rig.h"
#include "suites.h"

#include <string.h>

#define BYTES(text) slice_of(text, sizeof text - 1)

enum truth { NO, UNKNOWN, YES };

struct expectation {
    const char *selector;
    enum truth truth;
};

/* A durable message with priority 7, the properties section that Qpid JMS writes, and application
 * properties of each type. Each list and map is followed by its size and its count. */
static const char MESSAGE[] = "\x00\x53\x70\xc0\x04\x02\x41\x50\x07"
                              "\x00\x53\x73\xc0\x2f\x0c\xa1\x04ID:"
                              "1\xa0\x03tom\x40\xa1\x05order\x40\xa1\x03why\x40\x40"
                              "\x40\x83\x00\x00\x00\x00\x00\x00\x03\xe8\xa1\x05group\x52\x03"
                              "\x00\x53\x74\xc1\x62\x14"
                              "\xa1\x01i\x54\x07"
                              "\xa1\x01m\x51\xfd"
                              "\xa1\x03max\x81\x7f\xff\xff\xff\xff\xff\xff\xff"
                              "\xa1\x01\x66\x72\x3d\xcc\xcc\xcd" /* f is the float 0.1. */
                              "\xa1\x01x\x82\x40\x04\x00\x00\x00\x00\x00\x00"
                              "\xa1\x03nan\x82\x7f\xf8\x00\x00\x00\x00\x00\x00"
                              "\xa1\x01s\xa1\x0bit's 5%_\xc3\xa9!"
                              "\xa1\x01t\x41"
                              "\xa1\x06my-key\xa1\x01\x37"
                              "\xa1\x03raw\xa0\x01z"
                              "\x00\x53\x77\x40";

static const struct expectation EXPECTATIONS[] = {
    /* Literals */
    {"TRUE", YES},
    {"false", NO},
    {"NULL", UNKNOWN},
    {"010 = 8 AND 0x1F = 31 AND 0XeL = 14 AND 7L = i AND 0 = 0l", YES},
    {"0xe+1 = 15 AND 0xFFFFFFFFFFFFFFFF = -1", YES},
    {"x = 2.5 AND x = 25E-1 AND x = .25e+1 AND 7. = i AND 7d = i", YES},
    {"-9223372036854775808 < -9223372036854775807", YES},
    {"s = 'it''s 5%_\xc3\xa9!' AND '' = ''", YES},
    {"\"my-key\" = '7' AND \"AND\" IS NULL", YES},
    {"I IS NULL AND \xc3\xa9t\xc3\xa9 IS NULL AND $_1 IS NULL AND notes IS NULL", YES},
    /* Numbers */
    {"i = 7.0 AND i <> 8 AND i < 8 AND i <= 7 AND i > m AND i >= 7 AND m = -3", YES},
    {"i < 7 OR i > 7 OR i <> 7 OR i <= 6.9 OR i >= 7.1", NO},
    {"max = 9223372036854775807 AND max <> 9223372036854775806", YES},
    {"f = 0.1f AND f <> 0.1 AND 0.0000001 > 0", YES},
    {"nan = nan OR nan < 1 OR nan >= 1", NO},
    {"nan <> nan", YES},
    {"1 + 2 * 3 = i AND (1 + 2) * 3 = 9 AND 10 - 2 - 1 = i AND 28 / 2 / 2 = i", YES},
    {"-i = -7 AND - -i = +i AND i--1 = 8 AND -(i + 1) * 2 = -16 AND 2 * -m = 6", YES},
    {"i / 2 = 3 AND i / 2.0 = 3.5 AND m / 2 = -1 AND i % 4 = 3", YES},
    {"max + 1 < 0 AND (max + 1) / -1 = max + 1 AND (max + 1) % -1 = 0", YES},
    {"i / 0 = 1", UNKNOWN},
    {"i % 0 = 1", UNKNOWN},
    {"x % 2 = 1", UNKNOWN},
    {"x / 0 > max", YES},
    {"s + 1 = 1", UNKNOWN},
    /* Unlike types */
    {"\"my-key\" = 7 OR \"my-key\" <> 7 OR i = '7' OR i <> '7' OR t = 1 OR t = 'true'", NO},
    {"s <= s OR t >= t OR s > 1 OR raw = raw OR raw <> 1", NO},
    {"i LIKE '%' OR i NOT LIKE 'x' OR i IN ('7') OR i NOT IN ('8') OR s NOT BETWEEN 1 "
     "AND 2",
     NO},
    {"s", NO},
    {"t AND t = TRUE AND t <> FALSE AND i > 1 = t AND (t AND FALSE) = FALSE", YES},
    /* NULL */
    {"no", UNKNOWN},
    {"no = 1", UNKNOWN},
    {"no <> 'a'", UNKNOWN},
    {"no = NULL", UNKNOWN},
    {"no + 1 > 0", UNKNOWN},
    {"no IN ('a')", UNKNOWN},
    {"no NOT LIKE 'a'", UNKNOWN},
    {"no BETWEEN 1 AND 2", UNKNOWN},
    {"no AND TRUE", UNKNOWN},
    {"no AND FALSE", NO},
    {"no OR TRUE", YES},
    {"no OR FALSE", UNKNOWN},
    {"no IS NULL AND raw IS NOT NULL AND (no OR no) IS NULL AND no + 1 is null", YES},
    /* Precedence */
    {"TRUE OR TRUE AND FALSE", YES},
    {"NOT FALSE AND FALSE", NO},
    {"NOT i = 8 AND NOT NOT t", YES},
    /* BETWEEN, IN and LIKE */
    {"i BETWEEN 7 AND 7 AND x between 1 + 1 and 3 AND i NOT BETWEEN 8 AND 9", YES},
    {"i BETWEEN 8 AND 6 OR i BETWEEN 1 AND 6 OR i NOT BETWEEN 7 AND 8", NO},
    {"i BETWEEN no AND 6 OR i BETWEEN 8 AND no", NO},
    {"i BETWEEN no AND 8", UNKNOWN},
    {"i BETWEEN 6 AND no", UNKNOWN},
    {"i NOT BETWEEN no AND 6 AND i NOT BETWEEN 8 AND no", YES},
    {"i NOT BETWEEN no AND 8", UNKNOWN},
    {"JMSType IN ('a', 'order') AND JMSType NOT IN ('Order', '')", YES},
    {"s LIKE '%' AND s LIKE 'it%' AND s LIKE '%!' AND s LIKE '%%5%%' AND s LIKE '%!%'", YES},
    {"s LIKE '__________' AND s LIKE '%\xc3\xa9_' AND 'aaab' LIKE '%aab' AND '' LIKE "
     "'%'",
     YES},
    {"s LIKE '___________' OR s LIKE 'IT%' OR s LIKE '' OR s LIKE 'it' OR '' LIKE '_'", NO},
    {"s LIKE '%5!%!__!!' ESCAPE '!' AND 'a%' LIKE 'a\xc3\xa9%' ESCAPE '\xc3\xa9'", YES},
    {"'a%' LIKE 'a%%' ESCAPE '%' AND 'a\\b' LIKE 'a\\_' AND 'a.' NOT LIKE '.*'", YES},
    {"'ab' LIKE 'a\\_' ESCAPE '\\' OR 'ab' LIKE 'a\\%' ESCAPE '\\'", NO},
    /* Header fields */
    {"JMSMessageID = 'ID:1' AND JMSCorrelationID = 'why' AND JMSType = 'order'", YES},
    {"JMSPriority = 7 AND JMSDeliveryMode = 'PERSISTENT' AND JMSTimestamp = 1000", YES},
    {"JMSXGroupID = 'group' AND JMSXGroupSeq = 3 AND JMSXUserID = 'tom'", YES},
    {"JMSExpiration = 0 AND NOT JMSRedelivered AND JMSXDeliveryCount = 1", YES},
};

static const struct {
    const char *selector;
    const char *error;
} INVALID[] = {
    {"a =", "character 4: expected an identifier"},
    {"'\xc3\xa9' = = 1", "character 7: expected an identifier"},
    {"a = 'x", "character 5: the closing quote"},
    {"'x''", "character 1: the closing quote"},
    {"(a = 1", "closing parenthesis"},
    {"a = 1)", "character 6: expected an operator or the end"},
    {"a != 1", "expected an operator"},
    {"a = b = c", "expected an operator"},
    {"and = 1", "expected an identifier"},
    {"1 + 1", "character 1: expected a condition"},
    {"a AND 'x'", "character 7: expected a condition"},
    {"NOT 1", "expected a condition"},
    {"a < 'x'", "character 5: the operator needs a number"},
    {"TRUE > a", "needs a number"},
    {"'x' + 1 = a", "needs a number"},
    {"-'x' = a", "needs a number"},
    {"a BETWEEN 'a' AND 'b'", "needs a number"},
    {"a BETWEEN 1 OR 2", "expected AND"},
    {"1 LIKE 'x'", "needs a string"},
    {"a LIKE b", "expected a string"},
    {"a LIKE 'x' ESCAPE ''", "exactly one character"},
    {"a LIKE 'x' ESCAPE 'ab'", "exactly one character"},
    {"a LIKE 'x!' ESCAPE '!'", "ends with its escape"},
    {"a IN ()", "expected a string"},
    {"a IN (1)", "expected a string"},
    {"a IN ('x' 'y')", "expected a comma"},
    {"a NOT NULL", "after NOT"},
    {"a IS 1", "after IS"},
    {"a = 9223372036854775808", "the number"},
    {"a = 0x10000000000000000", "the number"},
    {"a = 1e999", "the number"},
    {"a = 08", "the number"},
    {"a = 1.2.3", "the number"},
    {"a = 12ab", "the number"},
    {"a = 0xL", "the number"},
    {"a = '\xff'", "UTF-8"},
};

static struct message_source
amqp_message(struct slice sections)
{
    return (struct message_source){.body = sections, .body_type = BODY_AMQP};
}

static struct predicate *
compile(struct slice selector)
{
    struct filter_error error;
    struct predicate *p = predicate_compile(FILTER_JMS_SELECTOR, selector, &error);
    ck_assert_msg(p != NULL, "%.100s: %s", (const char *)selector.data, error.text);
    return p;
}

static bool
selects(struct slice selector, struct message_source message)
{
    struct filter_view view;
    struct predicate *p = compile(selector);
    filter_view_init(&view, message);
    bool is_match = predicate_matches(p, &view);
    ck_assert(!view.is_exhausted);
    filter_view_fini(&view);
    predicate_free(p);
    return is_match;
}

/* Only an unknown condition selects the message neither as it is nor negated. */
static void
check(const char *selector, struct message_source message, enum truth truth)
{
    struct bytes negated = {0};
    bytes_printf(&negated, "NOT (%s)", selector);
    ck_assert_msg(selects(slice_from_text(selector), message) == (truth == YES) &&
                      selects(contents(&negated), message) == (truth == NO),
                  "%s", selector);
    bytes_fini(&negated);
}

static void
check_invalid(struct slice selector, const char *expected)
{
    struct filter_error error = {""};
    ck_assert_msg(predicate_compile(FILTER_JMS_SELECTOR, selector, &error) == NULL &&
                      strstr(error.text, expected) != NULL,
                  "%.*s: %s", selector.size > 80 ? 80 : (int)selector.size,
                  (const char *)selector.data, error.text);
}

START_TEST(expressions_have_their_jms_values)
{
    for (int i = 0; i < COUNT_OF(EXPECTATIONS); i++)
        check(EXPECTATIONS[i].selector, amqp_message(BYTES(MESSAGE)), EXPECTATIONS[i].truth);
}
END_TEST

START_TEST(invalid_selector_is_rejected_with_its_position)
{
    for (int i = 0; i < COUNT_OF(INVALID); i++)
        check_invalid(slice_from_text(INVALID[i].selector), INVALID[i].error);
}
END_TEST

START_TEST(selector_of_white_space_is_empty)
{
    struct predicate *p = compile(BYTES(" \t\r\n\f"));
    ck_assert(predicate_is_empty(p));
    predicate_free(p);
}
END_TEST

START_TEST(missing_sections_give_the_defaults)
{
    check("JMSPriority = 4 AND JMSDeliveryMode = 'NON_PERSISTENT' AND JMSTimestamp = 0 "
          "AND "
          "JMSMessageID IS NULL AND JMSCorrelationID IS NULL AND JMSType IS NULL AND "
          "JMSXGroupID IS NULL AND JMSXGroupSeq IS NULL AND a IS NULL",
          amqp_message(BYTES("\x00\x53\x77\x40")), YES);
    check("JMSPriority = 9", amqp_message(BYTES("\x00\x53\x70\xc0\x04\x02\x42\x50\xc8")), YES);
}
END_TEST

/* Checks a message whose message-id and correlation-id are both the encoded value `id`. */
static void
check_id(struct slice id, const char *message_id, const char *correlation_id)
{
    struct bytes message = {0}, selector = {0};
    bytes_put_slice(&message, BYTES("\x00\x53\x73\xc0"));
    bytes_put_u8(&message, (uint8_t)(5 + 2 * id.size));
    bytes_put_u8(&message, 6);
    bytes_put_slice(&message, id);
    bytes_put_text(&message, "\x40\x40\x40\x40");
    bytes_put_slice(&message, id);
    bytes_printf(&selector, "JMSMessageID = '%s' AND JMSCorrelationID = '%s'", message_id,
                 correlation_id != NULL ? correlation_id : message_id);
    ck_assert_msg(selects(contents(&selector), amqp_message(contents(&message))), "%s", message_id);
    bytes_fini(&message);
    bytes_fini(&selector);
}

START_TEST(ids_have_the_prefixes_of_the_jms_mapping)
{
    check_id(BYTES("\xa1\x04ID:x"), "ID:x", NULL);
    check_id(BYTES("\xa1\x01x"), "ID:AMQP_NO_PREFIX:x", "x");
    check_id(BYTES("\xa1\x00"), "ID:AMQP_NO_PREFIX:", "");
    check_id(BYTES("\xa1\x0eID:AMQP_UUID:x"), "ID:AMQP_STRING:ID:AMQP_UUID:x", NULL);
    check_id(BYTES("\x80\xff\xff\xff\xff\xff\xff\xff\xff"), "ID:AMQP_ULONG:18446744073709551615",
             NULL);
    check_id(BYTES("\xa0\x02\x0a\xf1"), "ID:AMQP_BINARY:0AF1", NULL);
    check_id(BYTES("\x98\xab\x01\x02\x03\x04\x05\x06\x07\x08\x09\x0a\x0b\x0c\x0d\x0e\x0f"),
             "ID:AMQP_UUID:ab010203-0405-0607-0809-0a0b0c0d0e0f", NULL);
}
END_TEST

START_TEST(websocket_message_looks_like_its_conversion)
{
    const struct message_source m = {
        .body_type = BODY_TEXT,
        .attributes = BYTES("{\"a\":\"x\\ny\",\"n\":\"1\",\"topic\":\"own\"}"),
        .attributes_kind = ATTRIBUTES_JSON,
        .kind = BYTES("order"),
        .subject = BYTES("eu/north"),
        .key = BYTES("k"),
        .id = &(struct uuid){{0xab}},
        .received_ms = 5,
        .deliveries = 2,
        .priority = 5,
        .durability = 2,
    };
    check("a = 'x\ny' AND n = '1' AND NOT n = 1 AND kind = 'order' AND topic = 'own'", m, YES);
    check("JMSMessageID = 'ID:AMQP_NO_PREFIX:ab000000-0000-0000-0000-000000000000' AND "
          "JMSType = 'order' AND JMSXGroupID = 'k' AND JMSTimestamp = 5 AND "
          "JMSPriority = 7 AND "
          "JMSDeliveryMode = 'PERSISTENT' AND JMSRedelivered AND JMSXDeliveryCount = 3 "
          "AND "
          "JMSCorrelationID IS NULL",
          m, YES);
}
END_TEST

START_TEST(sqs_and_smq_attributes_keep_their_types)
{
    struct bytes sqs = {0}, smq = {0};
    const struct sqs_block block = {
        .body_md5 = (const uint8_t[16]){0},
        .count = 3,
        .attributes = BYTES("\0\0\0\1i\0\0\0\6Number\1\0\0\0\0209007199254740993"
                            "\0\0\0\1s\0\0\0\6String\1\0\0\0\0017"
                            "\0\0\0\1x\0\0\0\10Number.f\1\0\0\0\0042e-7"),
    };
    sqs_block_put(&block, &sqs);
    struct message_source m = {
        .body_type = BODY_TEXT, .attributes = contents(&sqs), .attributes_kind = ATTRIBUTES_SQS};
    check("i = 9007199254740993 AND i <> 9007199254740992 AND s = '7' AND x = 0.0000002", m, YES);
    smq_block_put(&(struct smq_property){SMQ_TYPE_BOOLEAN, BYTES("t"), BYTES("true")}, &smq);
    smq_block_put(&(struct smq_property){SMQ_TYPE_NUMBER, BYTES("x"), BYTES("1.5")}, &smq);
    smq_block_put(&(struct smq_property){SMQ_TYPE_BINARY, BYTES("raw"), BYTES("a")}, &smq);
    smq_block_put(&(struct smq_property){SMQ_TYPE_SYSTEM, BYTES("x"), BYTES("a")}, &smq);
    m.attributes = contents(&smq);
    m.attributes_kind = ATTRIBUTES_SMQ;
    check("t AND x = 1.5 AND raw IS NOT NULL AND NOT raw = 'a'", m, YES);
    bytes_fini(&sqs);
    bytes_fini(&smq);
}
END_TEST

/* Stores the concatenation of `count` times `before`, `middle`, and `count` times `after`. */
static struct slice
nested(struct bytes *out, const char *before, const char *middle, const char *after, unsigned count)
{
    bytes_clear(out);
    put_repeated(out, before, count);
    bytes_put_text(out, middle);
    put_repeated(out, after, count);
    return contents(out);
}

START_TEST(size_and_depth_are_limited)
{
    struct bytes text = {0};
    const struct message_source m = amqp_message(BYTES(MESSAGE));
    ck_assert(selects(nested(&text, "(", "t", ")", 64), m));
    check_invalid(nested(&text, "(", "t", ")", 65), "64 levels");
    check_invalid(nested(&text, "(", "t", "", 16000), "64 levels");
    check_invalid(nested(&text, "NOT ", "t", "", 4000), "64 levels");
    check_invalid(nested(&text, "-", "i = 7", "", 16000), "64 levels");
    ck_assert(selects(nested(&text, "i = -1# OR ", "t", "", 1000), m));
    ck_assert(selects(nested(&text, "1+", "0 = 4000", "", 4000), m));
    check_invalid(nested(&text, "1+", "0 = 0", "", 4093), "too many");
    ck_assert(selects(nested(&text, " ", "t", "", FILTER_SELECTOR_BYTES - 1), m));
    check_invalid(nested(&text, " ", "t", "", FILTER_SELECTOR_BYTES), "at most 16384");
    bytes_fini(&text);
}
END_TEST

START_TEST(like_with_quadratic_work_reaches_the_limit)
{
    struct bytes text = {0}, selector = {0};
    struct filter_view view;
    struct slice value = nested(&text, "a", "", "", 100000);
    bytes_printf(&selector, "JMSType LIKE '%%%.1000sb'", (const char *)value.data);
    struct predicate *p = compile(contents(&selector));
    filter_view_init(&view, (struct message_source){.body_type = BODY_TEXT, .kind = value});
    ck_assert(predicate_matches(p, &view) && view.is_exhausted);
    ck_assert_uint_lt(view.steps, FILTER_STEPS_MAX + 100);
    filter_view_fini(&view);
    predicate_free(p);
    bytes_fini(&text);
    bytes_fini(&selector);
}
END_TEST

Suite *
selector_suite(void)
{
    Suite *suite = suite_create("selector");
    TCase *tc = tcase_create("selector");
    tcase_add_test(tc, expressions_have_their_jms_values);
    tcase_add_test(tc, invalid_selector_is_rejected_with_its_position);
    tcase_add_test(tc, selector_of_white_space_is_empty);
    tcase_add_test(tc, missing_sections_give_the_defaults);
    tcase_add_test(tc, ids_have_the_prefixes_of_the_jms_mapping);
    tcase_add_test(tc, websocket_message_looks_like_its_conversion);
    tcase_add_test(tc, sqs_and_smq_attributes_keep_their_types);
    tcase_add_test(tc, size_and_depth_are_limited);
    tcase_add_test(tc, like_with_quadratic_work_reaches_the_limit);
    suite_add_tcase(suite, tc);
    return suite;
}
