/* Tests the rules and the reported differences for each kind of RabbitMQ's permission patterns. */
#include "ctl/commands/definitions/definitions_file.h"
#include "suites.h"

#define HASH "kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR"
#define FULL ":publish,consume,manage,admin"

/* clang-format off */
static const struct {
    const char *configure, *write, *read, *rules, *difference;
} ACCEPTED[] = {
    {".*", ".*", ".*", "s~*" FULL, "change the vhost"},
    {"^.*$", "^.*", "^", "s~*" FULL, "change the vhost"},
    {"", "^$", "^a$", "s~a:consume", "creates nothing"},
    {"^b", "^b.*", "^b.*$", "s~b*" FULL, "publish directly"},
    {"^a$", "^(a|b)$", "^(?:a|c.*)$", "s~a" FULL " s~b:publish s~c*:consume", "may also declare"},
    {"^ab", ".*", "^a", "s~ab*" FULL " s~*:publish s~a*:publish,consume", "settings and passwords"},
    {"^x", "^a$|^ab|^a", "", "s~a*:publish queues/s~*:publish", "declares only"},
    {"", "^amq\\.default$", "", "s~amq.default:publish queues/s~*:publish", "bind all queues"},
    {"", "", "^a\\.(b|c(d|e))$", "s~a.b:consume s~a.cd:consume s~a.ce:consume", "purges"},
    {"", "", "^a.b", "s~a.b*:consume", "unescaped period"},
    {"", "", "^a\\-b_", "s~a-b_*:consume", "'_' in a prefix"},
    {"", "", ".*", "s~*:consume", "may also reply to temporary queues"},
    {"^b$", "^b$", "^b$", "s~b" FULL, "may also create temporary queues"},
    {"", ".*", ".*", "s~*:publish,consume", "cannot consume from amq.rabbitmq.reply-to"},
};

static const char *const REFUSED[] = {
    "a", "a.*", "a$", "$", ".*a", "^a.*b", "^a.+", "^ab*", "^ab?", "^a{2}", "^[ab]", "^a\\d", "^a\\.*",
    "^(a.)*$", "^a.(*)", "^(a|b)+", "^(a|b)?c", "^a|b", "^a|", "^(?!a)", "(?i)^a", "^(a", "^a)", "^a\\",
    "^a\\(b\\)", "^a\\|^b", "^a$b", "^a:", "^a~b", "^a b", "^(a|b)(a|b)(a|b)(a|b)(a|b)(a|b)$",
};
/* clang-format on */

/* Converts a user whose earlier permission for everything is replaced by these patterns. */
static struct definitions
convert(const char *configure, const char *write, const char *read)
{
    struct definitions file = {};
    struct json_tree_error error;
    struct bytes text = {};
    struct json_writer w;
    bytes_put_text(&text, "{\"users\":[{\"name\":\"u\",\"password_hash\":\"" HASH "\"}],"
                          "\"permissions\":[{\"user\":\"u\",\"vhost\":\"s\",\"configure\":\".*\","
                          "\"write\":\".*\",\"read\":\".*\"},");
    json_write_begin(&w, &text);
    json_object_begin(&w, nullptr);
    json_put_string(&w, "user", "u");
    json_put_string(&w, "vhost", "s");
    json_put_string(&w, "configure", configure);
    json_put_string(&w, "write", write);
    json_put_string(&w, "read", read);
    json_object_end(&w);
    bytes_put_text(&text, "]}");
    ck_assert(definitions_parse(slice_of(text.data, text.size), &file, &error));
    bytes_fini(&text);
    return file;
}

static bool
reports(const struct definitions *file, const char *text)
{
    return slice_contains(slice_of(file->skipped.data, file->skipped.size), slice_from_text(text));
}

START_TEST(an_accepted_pattern_becomes_rules_and_a_list_of_differences)
{
    struct definitions file =
        convert(ACCEPTED[_i].configure, ACCEPTED[_i].write, ACCEPTED[_i].read);
    ck_assert_uint_eq(file.count, 1);
    ck_assert_str_eq(json_tree_get(file.items[0].node, "allow")->text, ACCEPTED[_i].rules);
    ck_assert(json_tree_has(file.items[0].node, "quotas") == (ACCEPTED[_i].configure[0] == '\0'));
    ck_assert(reports(&file, ACCEPTED[_i].difference));
    definitions_fini(&file);
}
END_TEST

START_TEST(any_other_pattern_skips_the_user)
{
    struct definitions file = convert(".*", ".*", REFUSED[_i]);
    ck_assert_msg(file.count == 0, "%s was accepted", REFUSED[_i]);
    ck_assert(reports(&file, "no rule equals its read pattern"));
    definitions_fini(&file);
}
END_TEST

Suite *
users_suite(void)
{
    Suite *suite = suite_create("users");
    TCase *tc = tcase_create("users");
    tcase_add_loop_test(tc, an_accepted_pattern_becomes_rules_and_a_list_of_differences, 0,
                        sizeof ACCEPTED / sizeof ACCEPTED[0]);
    tcase_add_loop_test(tc, any_other_pattern_skips_the_user, 0,
                        sizeof REFUSED / sizeof REFUSED[0]);
    suite_add_tcase(suite, tc);
    return suite;
}
