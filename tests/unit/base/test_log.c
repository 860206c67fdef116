/* Tests the logger by reading its output from a pipe. */
#include "base/log.h"

#include "base/log_limit.h"
#include "base/log_relay.h"

#include "suites.h"

#include <fcntl.h>
#include <pthread.h>
#include <regex.h>
#include <stdio.h>
#include <unistd.h>

static int ends[2];

static void
set_up(void)
{
    ck_assert_int_eq(pipe(ends), 0);
    log_init(ends[1], 7, LOG_INFO);
}

static void
tear_down(void)
{
    log_init(STDERR_FILENO, 0, LOG_INFO);
    log_set_format(LOG_LOGFMT);
    close(ends[0]);
    close(ends[1]);
}

/* Returns the line that was logged, including its newline, or "" if nothing was
 * logged. */
static const char *
logged(void)
{
    static char text[8192];
    /* This byte keeps read() from blocking if nothing was logged. */
    (void)!write(ends[1], "|", 1);
    ssize_t size = read(ends[0], text, sizeof(text) - 1);
    ck_assert_int_ge(size, 1);
    ck_assert_int_eq(text[size - 1], '|');
    text[size - 1] = '\0';
    return text;
}

static void
check_matches(const char *text, const char *pattern)
{
    regex_t regex;
    ck_assert_int_eq(regcomp(&regex, pattern, REG_EXTENDED | REG_NOSUB), 0);
    ck_assert_msg(regexec(&regex, text, 0, NULL, 0) == 0, "\"%s\" does not match \"%s\"", text,
                  pattern);
    regfree(&regex);
}

#define TIME_PATTERN                                                                               \
    "^ts=20[0-9]{2}-[01][0-9]-[0-3][0-9]T[0-2][0-9]:[0-5][0-9]:[0-6][0-9]\\.[0-9]{3}"              \
    "Z "

START_TEST(a_line_has_the_documented_fields)
{
    log_event(LOG_INFO, "leader.elected", "term=%d peer=%s", 7, log_quote("a b"));
    check_matches(logged(),
                  TIME_PATTERN "level=info node=7 event=leader.elected term=7 peer=\"a b\"\n$");
    log_event(LOG_ERROR, "log.failed", "%s", "");
    check_matches(logged(), TIME_PATTERN "level=error node=7 event=log.failed\n$");
}
END_TEST

START_TEST(a_line_can_be_json)
{
    log_set_format(LOG_JSON);
    log_event(LOG_INFO, "leader.elected", "term=%d peer=%s", 7, log_quote("a \"b\""));
    check_matches(logged(), "^\\{\"ts\":\"20[^\"]+Z\",\"level\":\"info\",\"node\":7,\"event\":"
                            "\"leader\\.elected\",\"term\":7,\"peer\":\"a \\\\\"b\\\\\"\"\\}\n$");
    log_init(ends[1], 0, LOG_INFO);
    log_event(LOG_WARN, "node.started", "");
    check_matches(logged(), "\"level\":\"warn\",\"event\":\"node\\.started\"\\}\n$");
}
END_TEST

START_TEST(format_names_are_read_back)
{
    enum log_format format = LOG_LOGFMT;
    ck_assert_int_eq(log_format_parse("json", &format), ST_OK);
    ck_assert_int_eq(format, LOG_JSON);
    ck_assert_int_eq(log_format_parse("logfmt", &format), ST_OK);
    ck_assert_int_eq(format, LOG_LOGFMT);
    ck_assert_int_eq(log_format_parse("xml", &format), ST_INVALID);
}
END_TEST

START_TEST(empty_fields_and_node_id_are_omitted)
{
    log_init(ends[1], 0, LOG_INFO);
    log_event(LOG_WARN, "node.started", "");
    check_matches(logged(), TIME_PATTERN "level=warn event=node.started\n$");
}
END_TEST

START_TEST(log_level_suppresses_less_severe_events)
{
    log_event(LOG_DEBUG, "a.b", "x=1");
    ck_assert_str_eq(logged(), "");
    ck_assert(!log_enabled(LOG_DEBUG));
    log_set_level(LOG_DEBUG);
    ck_assert(log_enabled(LOG_DEBUG));
    log_event(LOG_DEBUG, "a.b", "x=1");
    check_matches(logged(), " level=debug ");
    log_set_level(LOG_ERROR);
    ck_assert(!log_enabled(LOG_WARN));
    log_event(LOG_WARN, "a.b", "x=1");
    ck_assert_str_eq(logged(), "");
}
END_TEST

START_TEST(level_names_are_read_back)
{
    for (int i = LOG_ERROR; i <= LOG_DEBUG; i++) {
        enum log_level level = LOG_ERROR;
        ck_assert_int_eq(log_level_parse(log_level_name((enum log_level)i), &level), ST_OK);
        ck_assert_int_eq((int)level, i);
    }
    enum log_level level = LOG_WARN;
    ck_assert_int_eq(log_level_parse("INFO", &level), ST_INVALID);
    ck_assert_int_eq(log_level_parse("", &level), ST_INVALID);
    ck_assert_int_eq(level, LOG_WARN);
}
END_TEST

START_TEST(a_newline_cannot_forge_a_line)
{
    log_event(LOG_INFO, "a.b", "x=%s", "1\nts=2026 level=error\r\t\x7f");
    check_matches(logged(), " x=1 ts_=2026 level_=error\n$");
}
END_TEST

START_TEST(long_line_is_truncated)
{
    char text[6000];
    memset(text, 'x', sizeof(text) - 1);
    text[sizeof(text) - 1] = '\0';
    log_event(LOG_INFO, "a.b", "x=%s", text);
    const char *line = logged();
    ck_assert_uint_le(strlen(line), 4096);
    check_matches(line, " x=\"x+\\.\\.\\.\" truncated=true\n$");
    log_set_format(LOG_JSON);
    log_event(LOG_INFO, "a.b", "x=%s", text);
    line = logged();
    ck_assert_uint_le(strlen(line), 4096);
    check_matches(line, "\"x\":\"x+\\.\\.\\.\",\"truncated\":\"true\"\\}\n$");
}
END_TEST

START_TEST(values_are_quoted_only_if_necessary)
{
    ck_assert_str_eq(log_quote("plain-word_1:2/3"), "plain-word_1:2/3");
    ck_assert_str_eq(log_quote(""), "\"\"");
    ck_assert_str_eq(log_quote("a=b"), "\"a=b\"");
    ck_assert_str_eq(log_quote("say \"hi\"\\"), "\"say \\\"hi\\\"\\\\\"");
    ck_assert_str_eq(log_quote("a\nb\x01\x7f"), "\"a\\u000ab\\u0001\\u007f\"");
    ck_assert_str_eq(log_quote("\xc3\xa9\xf0\x9f\x98\x80"), "\"\xc3\xa9\xf0\x9f\x98\x80\"");
    ck_assert_str_eq(log_quote("\xff\xc3"), "\"\\ufffd\\ufffd\"");
}
END_TEST

START_TEST(long_value_is_truncated_at_a_character_boundary)
{
    char text[2000];
    for (size_t shift = 0; shift < 4; shift++) {
        memset(text, 'x', shift);
        for (size_t i = shift; i + 2 < sizeof(text); i += 2)
            memcpy(text + i, "\xc3\xa9", 3);
        const char *quoted = log_quote(text);
        size_t size = strlen(quoted);
        ck_assert_uint_lt(size, 512);
        ck_assert_uint_gt(size, 500);
        ck_assert_str_eq(quoted + size - 4, "...\"");
        ck_assert_uint_eq((size - 5 - shift) % 2, 0);
    }
    memset(text, 'x', sizeof(text));
    text[511] = '\0'; /* This is the longest value that is not truncated. */
    ck_assert_str_eq(log_quote(text), text);
    text[511] = 'x';
    text[512] = '\0';
    ck_assert_uint_eq(strlen(log_quote(text)), 511);
}
END_TEST

START_TEST(eight_quoted_values_are_valid_simultaneously)
{
    const char *quotes[8];
    char text[2] = "a";
    for (int i = 0; i < 8; i++, text[0]++)
        quotes[i] = log_quote(text);
    for (int i = 0; i < 8; i++)
        ck_assert_int_eq(quotes[i][0], 'a' + i);
}
END_TEST

static void *
log_much(void *arg)
{
    (void)arg;
    for (int i = 0; i < 50; i++) {
        log_event(LOG_INFO, "a.b", "x=%s", log_quote("some words"));
        log_set_level(LOG_INFO);
    }
    return NULL;
}

START_TEST(threads_do_not_mix_lines)
{
    pthread_t threads[4];
    for (int i = 0; i < 4; i++)
        ck_assert_int_eq(pthread_create(&threads[i], NULL, log_much, NULL), 0);
    for (int i = 0; i < 4; i++)
        ck_assert_int_eq(pthread_join(threads[i], NULL), 0);
    close(ends[1]);
    FILE *in = fdopen(ends[0], "r");
    char line[1000];
    int count = 0;
    for (; fgets(line, sizeof(line), in) != NULL; count++)
        check_matches(line, TIME_PATTERN "level=info node=7 event=a.b x=\"some words\"\n$");
    ck_assert_int_eq(count, 200);
    (void)fclose(in);
}
END_TEST

START_TEST(rate_limited_event_is_logged_once_in_ten_seconds)
{
    struct log_limit l = {0};
    uint64_t suppressed = 0;
    ck_assert(log_limit_allow(&l, 1000, "e", "a", &suppressed));
    ck_assert(log_limit_allow(&l, 1000, "e", "b", &suppressed));
    ck_assert(log_limit_allow(&l, 1000, "f", "a", &suppressed));
    ck_assert(!log_limit_allow(&l, 10999, "e", "a", &suppressed));
    ck_assert(!log_limit_allow(&l, 10999, "e", "b", &suppressed));
    ck_assert(log_limit_allow(&l, 11000, "f", "a", &suppressed));
    ck_assert_uint_eq(suppressed, 0);
    ck_assert(log_limit_allow(&l, 11000, "e", "a", &suppressed));
    ck_assert_uint_eq(suppressed, 2);
    unsigned count = 0;
    for (int i = 0; i < 1000; i++) {
        char text[16];
        (void)snprintf(text, sizeof text, "x%d", i);
        count += log_limit_allow(&l, 11001, "e", text, &suppressed);
    }
    ck_assert_uint_eq(count, LOG_LIMIT_LINES - 1);
    /* A flood of one event does not suppress other events. */
    ck_assert(log_limit_allow(&l, 11001, "f", "b", &suppressed));
}
END_TEST

START_TEST(flood_logs_one_line_and_a_suppressed_count)
{
    for (int i = 0; i < 1000; i++)
        log_limited(LOG_WARN, "peer.lost", "peer=%d", 7);
    check_matches(logged(), TIME_PATTERN "level=warn node=7 event=peer.lost peer=7\n$");
    log_limited(LOG_WARN, "peer.lost", "peer=%d", 8);
    check_matches(logged(), "event=peer.lost suppressed=999 peer=8\n$");
    log_set_format(LOG_JSON);
    log_limited(LOG_WARN, "peer.lost", "peer=%d", 8);
    log_limited(LOG_WARN, "peer.lost", "");
    check_matches(logged(), "\"event\":\"peer.lost\",\"suppressed\":1\\}\n$");
}
END_TEST

/* The lines have an odd size, so that one of them wraps around the end of the ring. */
START_TEST(a_relay_drops_and_counts_lines_while_the_log_hangs)
{
    static char text[1 << 16];
    const unsigned kept = LOG_RELAY_BYTES / 11;
    char line[256];
    char wanted[16];
    FILE *log = fdopen(dup(ends[0]), "r");
    ck_assert_int_eq(fcntl(ends[1], F_SETPIPE_SZ, (int)sizeof text), sizeof text);
    ck_assert_int_eq(fcntl(ends[1], F_SETFL, _i == 0 ? 0 : O_NONBLOCK), 0);
    ck_assert_int_eq(log_relay_start(ends[1], NULL), 0);
    for (unsigned round = 1; round <= 2; round++) {
        ck_assert_int_eq(write(ends[1], text, sizeof text), sizeof text);
        for (unsigned i = 0; i < kept + 7; i++)
            ck_assert(log_relay_write(slice_of(line, (size_t)snprintf(line, 16, "%010u\n", i))));
        ck_assert_uint_eq(log_relay_dropped(), 7ull * round);
        ck_assert_uint_eq(fread(text, 1, sizeof text, log), sizeof text);
        for (unsigned i = 0; i < kept; i++) {
            (void)snprintf(wanted, sizeof wanted, "%010u\n", i);
            if (fgets(line, sizeof line, log) == NULL || strcmp(line, wanted) != 0)
                ck_abort_msg("expected %s", wanted);
        }
        check_matches(fgets(line, sizeof line, log), " event=log.dropped lines=7\n$");
        log_relay_flush();
    }
    (void)fclose(log);
}
END_TEST

Suite *
suite_log(void)
{
    const TTest *const tests[] = {
        a_line_has_the_documented_fields,
        a_line_can_be_json,
        format_names_are_read_back,
        empty_fields_and_node_id_are_omitted,
        log_level_suppresses_less_severe_events,
        level_names_are_read_back,
        a_newline_cannot_forge_a_line,
        long_line_is_truncated,
        values_are_quoted_only_if_necessary,
        long_value_is_truncated_at_a_character_boundary,
        eight_quoted_values_are_valid_simultaneously,
        threads_do_not_mix_lines,
        rate_limited_event_is_logged_once_in_ten_seconds,
        flood_logs_one_line_and_a_suppressed_count,
    };
    Suite *suite = suite_create("log");
    TCase *tcase = tcase_create("log");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    for (size_t i = 0; i < COUNT_OF(tests); i++)
        tcase_add_test(tcase, tests[i]);
    tcase_add_loop_test(tcase, a_relay_drops_and_counts_lines_while_the_log_hangs, 0, 2);
    suite_add_tcase(suite, tcase);
    return suite;
}
