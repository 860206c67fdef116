/* Tests the editing, indexing and matching of lists of bindings. */
#include "encoding/amqp091_block.h"
#include "encoding/sqs_block.h"
#include "filter/binding_index.h"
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

static bool
count_cb(void *ctx, const struct slice *owner)
{
    (void)owner;
    ++*(unsigned *)ctx;
    return true;
}

/* Returns the number of owners that the index reports, and sets `steps`. */
static unsigned
search(struct binding_index *index, struct message_source source)
{
    struct filter_view view;
    unsigned count = 0;
    filter_view_init(&view, source);
    binding_index_search(index, &view, count_cb, &count);
    steps = view.steps;
    filter_view_fini(&view);
    return count;
}

/* Checks that the index and the plain matcher agree, and returns their result. */
static bool
matches(struct message_source source)
{
    const struct slice owner = TABLE("q");
    struct binding_index *index = NULL;
    struct filter_view view;
    binding_index_add(&index, &owner, bindings_all(current()));
    bool is_match = search(index, source) > 0;
    binding_index_remove(&index, &owner, bindings_all(current()));
    filter_view_init(&view, source);
    if (!bindings_are_valid(current()) || index != NULL ||
        bindings_match(current(), &view) != is_match)
        ck_abort_msg("the bindings are invalid, or the index is wrong");
    filter_view_fini(&view);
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
    ck_assert(!bindings_are_valid(TABLE("\2\1z\0\0\0\0\1y\0\0\0\0")));
    ck_assert(!bindings_are_valid(TABLE("\2\1z\0\0\0")));
    amqp091_put_bytes(&block, "large", slice_of(zeros, sizeof zeros));
    bind_only(MATCH_KEY, "a", slice_of(block.data, block.size));
    ck_assert_int_eq(edit(MATCH_KEY, "b", slice_of(block.data, block.size)), ST_FULL);
}
END_TEST

START_TEST(exact_keys_need_constant_work)
{
    char key[16];
    bind_only(MATCH_KEY, "#", NONE);
    for (int i = 0; i < 400; i++) {
        (void)snprintf(key, sizeof key, "%d", i % 200);
        if (i < 200 && i % 3 != 0)
            ck_assert_int_eq(edit(MATCH_KEY, key, NONE), ST_OK);
        else if (i >= 200)
            ck_assert(matches(message(key, NONE)) == (i % 200 % 3 != 0) && steps < 30);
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
    ck_assert_uint_lt(steps, 128 * 25); /* The work is linear in the 128 words. */
}
END_TEST

/* Adds or removes the binding of one user, whose number stands between `before` and `after`. */
static void
index_user(struct binding_index **index, int user, const char *const form[2], bool is_added)
{
    static const struct slice owner = {(const uint8_t *)"q", 1};
    struct bytes arguments = {0};
    char key[32];
    if (form[0] == NULL) {
        amqp091_put_string(&arguments, "t", TABLE("pdf"));
        amqp091_put_integer(&arguments, "user", user);
        bind_only(MATCH_HEADERS, "", slice_of(arguments.data, arguments.size));
    } else {
        (void)snprintf(key, sizeof key, "%s%d%s", form[0], user, form[1]);
        bind_only(MATCH_PATTERN, key, NONE);
    }
    (is_added ? binding_index_add : binding_index_remove)(index, &owner, bindings_all(current()));
    bytes_fini(&arguments);
}

START_TEST(bindings_that_do_not_match_add_no_work)
{
    static const char *const forms[][2] = {{"a.", ".b"}, {"a.", ".*"}, {"*.", ".b"},
                                           {"#.", ".b"}, {"#.", ".#"}, {"#.*.#.", ".#"},
                                           {NULL, NULL}};
    struct binding_index *index = NULL;
    const struct message_source source = message("a.0.b", TABLE("\4userb\0" T_PDF));
    index_user(&index, 0, forms[_i], true);
    index_user(&index, 1, forms[_i], true);
    ck_assert_uint_eq(search(index, source), 1);
    const uint64_t few_steps = steps;
    for (int user = 2; user < 500; user++)
        index_user(&index, user, forms[_i], true);
    ck_assert_uint_eq(search(index, source), 1);
    ck_assert_uint_eq(steps, few_steps);
    for (int user = 0; user < 500; user++)
        index_user(&index, user, forms[_i], false);
    ck_assert_ptr_null(index);
}
END_TEST

START_TEST(a_change_consists_of_the_binding_that_differs)
{
    const struct slice old = TABLE("\2\2aa\0\0\0\0\2ac\0\0\0\0");
    const struct slice now = TABLE("\2\2aa\0\0\0\0\2ab\0\0\0\0\2ac\0\0\0\0");
    struct binding_change change = bindings_compare(old, now);
    ck_assert(change.removed.list.size == 0 &&
              slice_equal(change.added.list, TABLE("\2ab\0\0\0\0")));
    change = bindings_compare(now, old);
    ck_assert(change.added.list.size == 0 &&
              slice_equal(change.removed.list, TABLE("\2ab\0\0\0\0")));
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
    tcase_add_test(c, exact_keys_need_constant_work);
    tcase_add_test(c, all_patterns_of_four_words_agree_with_their_definition);
    tcase_add_test(c, many_wildcards_need_little_work);
    tcase_add_loop_test(c, bindings_that_do_not_match_add_no_work, 0, 7);
    tcase_add_test(c, a_change_consists_of_the_binding_that_differs);
    tcase_add_test(c, headers_are_compared_as_typed_values);
    tcase_add_test(c, short_headers_are_charged_by_their_number);
    tcase_add_test(c, other_protocols_route_by_subject_and_attributes);
    suite_add_tcase(s, c);
    return s;
}
