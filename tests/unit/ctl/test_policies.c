/* Tests how the policies of RabbitMQ's export become overrides. RabbitMQ 4.2 gives the same results. */
#include "base/text/pattern.h"
#include "ctl/commands/definitions/definitions_file.h"
#include "suites.h"

#define COUNT_OF(array) ((int)(sizeof(array) / sizeof((array)[0])))

/* clang-format off */
static const struct {
    const char *pattern, *matches, *differs;
} PATTERNS[] = {
    {"der", "orders", "ord"},
    {"^a.c$", "a-c\n", "a\nc"},
    {"^(?!amq\\.).*", "amq-x", "amq.x"},
    {"^((?!dlq).)*$", "a.dl", "a.dlq.b"},
    {"(?<!\\.dead)$", "a.dea", "a.dead"},
    {"^(a|bc)+?\\d{2,3}\\z", "abca123", "abca1234"},
    {"^(a)\\1[[:alpha:]]++$", "aab", "abb"},
    {"^[^]a-c\\d][\\w-]$", "d-", "]-"},
    {"(?i)\\bJob\\b", "a.jOB", "a_job"},
    {"^..$", "\xc3\xa4", "a"},
};

#define POLICY(members, keys) "{'pattern':'q'," members "'definition':{" keys "}}"
#define POLICIES(list)        "'policies':[" list "]"
#define ONE(keys)             POLICIES(POLICY("", keys))
#define OPERATOR(keys)        "'parameters':[{'component':'operator_policy','value':" POLICY("", keys) "}]"
#define QUORUM                "'x-queue-type':'quorum'"

static const struct {
    const char *arguments, *lists, *overrides;
    size_t serious_skips;
} FILES[] = {
    {"", POLICIES(POLICY("", "'expires':1") "," POLICY("'priority':2,", "'max-length':2") ","
         POLICY("'priority':2,", "'max-length':3")), "{'x-max-length':2}", 0},
    {"", POLICIES(POLICY("'vhost':'other',", "'expires':1") "," POLICY("'apply-to':'exchanges',", "'expires':1")
         "," POLICY("'apply-to':'quorum_queues',", "'expires':1")), "{}", 0},
    {"'x-max-length':5,'x-message-ttl':5,'x-dead-letter-exchange':'a'",
     ONE("'max-length':9,'message-ttl':1,'dead-letter-exchange':'b','dead-letter-routing-key':'k'"),
     "{'x-dead-letter-routing-key':'k','x-message-ttl':1}", 0},
    {"", ONE("'dead-letter-routing-key':'k','alternate-exchange':'x','ha-mode':'all'"), "{}", 0},
    {"", ONE("'delivery-limit':3,'expires':1"), "{}", 0},
    {QUORUM, ONE("'queue-mode':'lazy','expires':1"), "{" QUORUM "}", 0},
    {QUORUM ",'x-delivery-limit':-1", ONE("'delivery-limit':3"), "{'x-delivery-limit':3," QUORUM "}", 0},
    {"'x-overflow':'drop-head'", ONE("'overflow':'reject-publish'"), "{}", 0},
    {QUORUM ",'x-overflow':'drop-head'", ONE("'overflow':'reject-publish'"),
     "{'x-overflow':'reject-publish'," QUORUM "}", 0},
    {"", ONE("'expires':1,'max-length':9,'overflow':'drop-head'") ","
         OPERATOR("'expires':2,'max-length':3,'overflow':'reject-publish'"),
     "{'x-expires':1,'x-max-length':3,'x-overflow':'reject-publish'}", 0},
    {"", ONE("'delivery-limit':3") ",'vhosts':[{'name':'/','metadata':{'default_queue_type':'quorum'}}]",
     "{'x-delivery-limit':3," QUORUM "}", 0},
    {"", ONE("'overflow':'reject-publish-dlx'"), "{'x-overflow':'reject-publish'}", 1},
    {"", ONE("'federation-upstream':'u','expires':1"), "{'x-expires':1}", 1},
    {"", POLICIES("{'pattern':'q(','definition':{'expires':1}}"), "{}", 1},
    {"", "'parameters':[{'component':'shovel'},{'component':'vhost-limits'}],'users':[{}]", "{}", 1},
};
/* clang-format on */

static enum pattern_result
search(const char *text, const char *name)
{
    struct pattern *pattern = pattern_new(text);
    ck_assert_ptr_nonnull(pattern);
    enum pattern_result result = pattern_search(pattern, slice_from_text(name), NULL);
    pattern_free(pattern);
    return result;
}

START_TEST(a_pattern_matches_anywhere_in_a_name)
{
    ck_assert_int_eq(search(PATTERNS[_i].pattern, PATTERNS[_i].matches), PATTERN_MATCHES);
    ck_assert_int_eq(search(PATTERNS[_i].pattern, PATTERNS[_i].differs), PATTERN_DIFFERS);
}
END_TEST

START_TEST(an_uncertain_pattern_has_no_answer)
{
    ck_assert_ptr_null(pattern_new("(a"));
    ck_assert_int_eq(search("\\w", "\xc3\xa4"), PATTERN_UNKNOWN);
    /* This search ends within the library's default limit, but not within ours. */
    ck_assert_int_eq(search("^(a+)+$", "aaaaaaaaaaaaaaaaaab"), PATTERN_UNKNOWN);
}
END_TEST

START_TEST(only_a_pattern_that_expands_too_far_is_rejected)
{
    char name[256] = "";
    memset(name, 'a', sizeof name - 1);
    ck_assert_ptr_null(pattern_new("(?:(?1)(?2)){900}()()"));
    ck_assert_int_eq(search("^((?!dlq).)*$", name), PATTERN_MATCHES);
    ck_assert_int_eq(search("^(\\w+\\.){0,20}[a-f]{255}$", name), PATTERN_MATCHES);
    ck_assert_int_eq(search(name, name), PATTERN_MATCHES);
}
END_TEST

static void
replace(struct bytes *text, uint8_t from, uint8_t to)
{
    for (size_t i = 0; i < text->size; i++)
        text->data[i] = text->data[i] == from ? to : text->data[i];
}

START_TEST(a_queue_gets_the_values_that_it_had_in_rabbitmq)
{
    struct definitions file = {.count = 0};
    struct json_tree_error error;
    struct bytes text = {0};
    bytes_printf(&text, "{'queues':[{'vhost':'/','name':'a.q','arguments':{%s}}],%s}",
                 FILES[_i].arguments, FILES[_i].lists);
    replace(&text, '\'', '"');
    ck_assert(definitions_parse(slice_of(text.data, text.size), &file, &error));
    bytes_clear(&text);
    json_tree_print(json_tree_get(json_tree_get(file.items[0].node, "declaration"), "overrides"),
                    false, &text);
    replace(&text, '"', '\'');
    bytes_put_u8(&text, 0);
    ck_assert_str_eq((const char *)text.data, FILES[_i].overrides);
    ck_assert_uint_eq(file.serious_skips, FILES[_i].serious_skips);
    definitions_fini(&file);
    bytes_fini(&text);
}
END_TEST

Suite *
policies_suite(void)
{
    Suite *s = suite_create("policies");
    TCase *c = tcase_create("policies");
    tcase_add_test(c, only_a_pattern_that_expands_too_far_is_rejected);
    tcase_add_loop_test(c, a_pattern_matches_anywhere_in_a_name, 0, COUNT_OF(PATTERNS));
    tcase_add_test(c, an_uncertain_pattern_has_no_answer);
    tcase_add_loop_test(c, a_queue_gets_the_values_that_it_had_in_rabbitmq, 0, COUNT_OF(FILES));
    suite_add_tcase(s, c);
    return s;
}
