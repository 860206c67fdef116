/* Tests the editing and matching of lists of bindings. */
#include "encoding/amqp091_block.h"
#include "encoding/sqs_block.h"
#include "filter/bindings.h"
#include "filter/predicate.h"
#include "suites.h"

#include <stdio.h>
#include <string.h>

#define TABLE(text) slice_of(text, sizeof(text) - 1)
#define NONE        TABLE("")
#define N_2         "\1nb\2"
#define N_2_WIDE    "\1nI\0\0\0\2"
#define N_TEXT      "\1nS\0\0\0\0012"
#define T_PDF       "\1tS\0\0\0\3pdf"
#define X_1         "\3x-ab\1"
#define ANY         "\7x-matchS\0\0\0\3any"

static struct bytes text, block;
static uint64_t steps;

static struct slice
current(void)
{
    return slice_of(text.data, text.size);
}

/* Adds a binding, or removes it if `match` is 0. */
static enum status
edit(enum binding_match match, const char *key, struct slice arguments)
{
    struct bytes out = {0};
    struct binding binding = {slice_from_text(key), arguments};
    enum status status = match == 0 ? bindings_remove(current(), binding, &out)
                                    : bindings_add(current(), match, binding, &out);
    if (status == ST_OK) {
        bytes_fini(&text);
        text = out;
    }
    return status;
}

static void
bind_only(enum binding_match match, const char *key, struct slice arguments)
{
    bytes_clear(&text);
    ck_assert_int_eq(edit(match, key, arguments), ST_OK);
}

static struct message_source
message(const char *key, struct slice headers)
{
    struct amqp091_properties properties = {.values[AMQP091_PROPERTY_HEADERS] = headers};
    bytes_clear(&block);
    amqp091_block_put(&block, &(struct amqp091_block){.routing_key = slice_from_text(key)});
    amqp091_properties_put(&block, &properties, NONE);
    return (struct message_source){.attributes = {block.data, block.size},
                                   .attributes_kind = ATTRIBUTES_AMQP091,
                                   .body_type = BODY_RAW_TEXT};
}

/* Also checks that the masks hide no match. */
static bool
matches(struct message_source source)
{
    struct filter_view view;
    struct predicate *p = predicate_compile(FILTER_BINDINGS, current(), NULL);
    filter_view_init(&view, source);
    bool is_match = predicate_matches(p, &view);
    steps = view.steps;
    uint64_t mask = bindings_message_mask(&view, text.data[0] == MATCH_PATTERN);
    if (p == NULL || (is_match && (bindings_mask(current()) & mask) == 0))
        ck_abort_msg("the filter is invalid, or its mask hides a match");
    if (predicate_size_bytes(p) > bindings_predicate_bytes(current()))
        ck_abort_msg("the predicate is larger than its bound");
    filter_view_fini(&view);
    predicate_free(p);
    return is_match;
}

static void
teardown(void)
{
    bytes_fini(&text);
    bytes_fini(&block);
}

START_TEST(a_binding_is_identified_by_its_key_and_unordered_arguments)
{
    bind_only(MATCH_KEY, "k", TABLE(N_2 T_PDF));
    ck_assert_int_eq(edit(MATCH_KEY, "k", TABLE(T_PDF N_2)), ST_EXISTS);
    ck_assert_int_eq(edit(0, "k", NONE), ST_NOTFOUND);
    ck_assert_int_eq(edit(MATCH_KEY, "k", NONE), ST_OK);
    ck_assert_int_eq(edit(0, "k", TABLE(T_PDF N_2)), ST_OK);
    ck_assert(matches(message("k", NONE)));
    ck_assert_int_eq(edit(0, "k", NONE), ST_OK);
    ck_assert_uint_eq(text.size, 0);
}
END_TEST

START_TEST(invalid_and_oversized_bindings_are_rejected)
{
    static const uint8_t zeros[BINDINGS_TEXT_BYTES / 2];
    ck_assert_int_eq(edit(MATCH_HEADERS, "", TABLE("\7x-matchS\0\0\0\3one")), ST_INVALID);
    ck_assert_int_eq(edit(MATCH_KEY, "", TABLE(N_2 "\1n?")), ST_INVALID);
    ck_assert_ptr_null(predicate_compile(FILTER_BINDINGS, TABLE("\2\1z\0\0\0\0\1y\0\0\0\0"), NULL));
    ck_assert_ptr_null(predicate_compile(FILTER_BINDINGS, TABLE("\2\1z\0\0\0"), NULL));
    amqp091_put_bytes(&block, "large", slice_of(zeros, sizeof zeros));
    bind_only(MATCH_KEY, "a", slice_of(block.data, block.size));
    ck_assert_int_eq(edit(MATCH_KEY, "b", slice_of(block.data, block.size)), ST_FULL);
}
END_TEST

START_TEST(exact_keys_need_logarithmic_work)
{
    char key[16];
    bind_only(MATCH_KEY, "#", NONE);
    for (int i = 0; i < 400; i++) {
        (void)snprintf(key, sizeof key, "%d", i % 200);
        if (i < 200 && i % 3 != 0)
            ck_assert_int_eq(edit(MATCH_KEY, key, NONE), ST_OK);
        else if (i >= 200)
            ck_assert(matches(message(key, NONE)) == (i % 200 % 3 != 0) && steps < 20);
    }
}
END_TEST

/* The definition of patterns, with one character for each word. */
static bool
model_matches(const char *pattern, const char *key)
{
    if (*pattern == '#')
        return model_matches(pattern + 1, key) || (*key != '\0' && model_matches(pattern, key + 1));
    if (*pattern == '\0' || *key == '\0')
        return *pattern == *key;
    return (*pattern == '*' || *pattern == *key) && model_matches(pattern + 1, key + 1);
}

/* Stores the nth sequence of words in both notations. The letter '_' is the empty word. */
static void
sequence(size_t n, const char *letters, char model[16], char dotted[16])
{
    char *word = model, *at = dotted;
    for (; n > 0; n = (n - 1) / strlen(letters), word++) {
        *word = letters[(n - 1) % strlen(letters)];
        if (word > model)
            *at++ = '.';
        if (*word != '_')
            *at++ = *word;
    }
    *at = '\0';
    *(at == dotted ? model : word) = '\0';
}

START_TEST(all_patterns_of_four_words_agree_with_their_definition)
{
    char pattern[2][16], key[2][16];
    for (size_t i = 0; i < 341; i++) {
        sequence(i, "a_*#", pattern[0], pattern[1]);
        bind_only(MATCH_PATTERN, pattern[1], NONE);
        for (size_t k = 0; k < 63; k++) {
            sequence(k, "a_", key[0], key[1]);
            if (matches(message(key[1], NONE)) != model_matches(pattern[0], key[0]))
                ck_abort_msg("pattern '%s', key '%s'", pattern[1], key[1]);
        }
    }
}
END_TEST

START_TEST(many_wildcards_need_little_work)
{
    char pattern[256] = "", key[256] = "";
    for (int i = 0; i < 255; i++) {
        pattern[i] = "#.a."[i % 4];
        key[i] = "a."[i % 2];
    }
    pattern[254] = 'b';
    bind_only(MATCH_PATTERN, pattern, NONE);
    ck_assert(!matches(message(key, NONE)));
    ck_assert_uint_lt(steps, 1000);
}
END_TEST

START_TEST(headers_are_compared_as_typed_values)
{
    const struct {
        struct slice arguments, headers;
        bool is_match;
    } cases[] = {
        {TABLE(N_2 T_PDF), TABLE(T_PDF N_2_WIDE), true},
        {TABLE(N_2 T_PDF), TABLE(N_2), false},
        {TABLE(N_2 T_PDF ANY), TABLE(N_2), true},
        {TABLE(N_2), TABLE(N_TEXT), false},
        {TABLE("\1nV"), TABLE(N_TEXT), true},
        {TABLE("\1nV"), NONE, false},
        {TABLE(X_1), NONE, true},
        {TABLE(X_1 ANY), TABLE(X_1), false},
        {TABLE(X_1 "\7x-matchS\0\0\0\12all-with-x"), NONE, false},
        {TABLE(X_1 "\7x-matchS\0\0\0\12all-with-x"), TABLE(X_1), true},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        bind_only(MATCH_HEADERS, "ignored", cases[i].arguments);
        ck_assert_msg(matches(message("", cases[i].headers)) == cases[i].is_match, "case %zu", i);
    }
}
END_TEST

START_TEST(short_headers_are_charged_by_their_number)
{
    bind_only(MATCH_HEADERS, "", TABLE(T_PDF));
    ck_assert(!matches(message("", TABLE(N_2 N_2 N_2 N_2 N_2 N_2 N_2 N_2 N_2 N_2))));
    ck_assert_uint_gt(steps, 160);
}
END_TEST

START_TEST(other_protocols_route_by_subject_and_attributes)
{
    static const uint8_t md5[16];
    sqs_block_put(&(struct sqs_block){md5, .region = TABLE("r"), .subject = TABLE("k 1")}, &block);
    struct message_source sns = {.attributes = {block.data, block.size},
                                 .attributes_kind = ATTRIBUTES_SQS};
    struct message_source amqp = {.body = TABLE("\0\x53\x73\xc0\x09\4\x40\x40\x40\xa1\3k 1"),
                                  .body_type = BODY_AMQP};
    struct message_source json = {.attributes = TABLE("{\"t\":\"pdf\"}"),
                                  .attributes_kind = ATTRIBUTES_JSON};
    bind_only(MATCH_KEY, "k 1", NONE);
    ck_assert(matches(sns) && matches(amqp) && !matches(json));
    sns.subject = TABLE("label");
    ck_assert(!matches(sns));
    bind_only(MATCH_HEADERS, "", TABLE(T_PDF));
    ck_assert(matches(json) && !matches(amqp));
}
END_TEST

Suite *
bindings_suite(void)
{
    Suite *s = suite_create("bindings");
    TCase *c = tcase_create("bindings");
    tcase_add_checked_fixture(c, NULL, teardown);
    tcase_add_test(c, a_binding_is_identified_by_its_key_and_unordered_arguments);
    tcase_add_test(c, invalid_and_oversized_bindings_are_rejected);
    tcase_add_test(c, exact_keys_need_logarithmic_work);
    tcase_add_test(c, all_patterns_of_four_words_agree_with_their_definition);
    tcase_add_test(c, many_wildcards_need_little_work);
    tcase_add_test(c, headers_are_compared_as_typed_values);
    tcase_add_test(c, short_headers_are_charged_by_their_number);
    tcase_add_test(c, other_protocols_route_by_subject_and_attributes);
    suite_add_tcase(s, c);
    return s;
}
