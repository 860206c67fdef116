/* Tests how hosts and names become stored names. */
#include "base/limits.h"
#include "base/reserved_name.h"
#include "base/text/virtual_host.h"
#include "tests/unit/base/suites.h"

#include <stdio.h>
#include <stdlib.h>

#define TEXT       slice_from_text
#define PAIRS      20000
#define DLQ_SUFFIX ".dlq"

struct pair {
    char host[VIRTUAL_HOST_BYTES + 1];
    char name[ORIGINAL_NAME_BYTES + 1];
    char stored[STORED_NAME_BYTES + 1];
};

static unsigned seed;

/* Joins a few pieces, so that many texts differ only in where a host could end. */
static void
draw(char *out, size_t max_bytes, bool is_host)
{
    static const char *const pieces[] = {"a", "b", ".", "_",        "-",      "dlq",     DLQ_SUFFIX,
                                         "~", ":", "*", "\xc3\xa4", "_amqp.", "topics/", "/"};
    const size_t choices = is_host ? 7 : sizeof pieces / sizeof pieces[0];
    size_t size = rand_r(&seed) % 4 == 0 ? max_bytes - (size_t)rand_r(&seed) % 8 : 0;
    if (!is_host && rand_r(&seed) % 4 == 0)
        size = LIMIT_QUEUE_NAME_BYTES - (size_t)rand_r(&seed) % 8;
    memset(out, 'a', size);
    out[size] = '\0';
    for (int count = rand_r(&seed) % 4; count > 0; count--)
        (void)snprintf(out + strlen(out), max_bytes + 1 - strlen(out), "%s",
                       pieces[(size_t)rand_r(&seed) % choices]);
}

/* Some names repeat the stored name of an earlier pair, or its part within the host. */
static void
draw_pair(struct pair *p, const struct pair *earlier)
{
    draw(p->host, VIRTUAL_HOST_BYTES, true);
    draw(p->name, ORIGINAL_NAME_BYTES, false);
    if (earlier == NULL || rand_r(&seed) % 2 == 0)
        return;
    struct slice name = name_plain(TEXT(earlier->stored));
    if (rand_r(&seed) % 2 == 0) {
        name = virtual_host_split(name).name;
        memcpy(p->host, earlier->host, sizeof p->host);
    }
    (void)snprintf(p->name, sizeof p->name, "%.*s%s", (int)name.size, (const char *)name.data,
                   rand_r(&seed) % 4 == 0 ? DLQ_SUFFIX : "");
}

static int
compare_stored(const void *a, const void *b)
{
    return strcmp(((const struct pair *)a)->stored, ((const struct pair *)b)->stored);
}

static void
check_pairs(bool is_topic)
{
    static struct pair pairs[PAIRS];
    seed = 1;
    for (size_t i = 0; i < PAIRS; i++) {
        struct pair *p = &pairs[i];
        char dlq[sizeof p->stored + sizeof DLQ_SUFFIX];
        draw_pair(p, i > 0 ? p - 1 : NULL);
        struct slice stored =
            virtual_host_store_name(TEXT(p->host), TEXT(p->name), is_topic, p->stored);
        (void)snprintf(dlq, sizeof dlq, "%s" DLQ_SUFFIX, p->stored);
        bool is_sound = virtual_host_allows_name(stored) && !name_is_reserved(stored) &&
                        name_is_topic(stored) == is_topic &&
                        slice_equal_text(virtual_host_of(p->stored), p->host) &&
                        slice_equal_text(virtual_host_of(dlq), p->host);
        if (!is_sound)
            ck_abort_msg("'%s' in '%s' is stored as '%s'", p->name, p->host, p->stored);
    }
    qsort(pairs, PAIRS, sizeof pairs[0], compare_stored);
    for (const struct pair *p = pairs + 1; p < pairs + PAIRS; p++)
        if (compare_stored(p - 1, p) == 0 &&
            (strcmp(p[-1].host, p->host) != 0 || strcmp(p[-1].name, p->name) != 0))
            ck_abort_msg("'%s' in '%s' and '%s' in '%s' are both stored as '%s'", p[-1].name,
                         p[-1].host, p->name, p->host, p->stored);
}

START_TEST(different_pairs_never_share_a_stored_name)
{
    check_pairs(false);
    check_pairs(true);
}
END_TEST

/* Data, backups and the rules of keys contain these names, so they must never change. */
START_TEST(stored_names_keep_their_form)
{
    static const char *const rows[][3] = {
        {"", "a.b", "a.b"},
        {"shop.eu", "a.b", "shop.eu~a.b"},
        {"shop", "a@b", "shop~a_b-7508d8b5018ea640b8526986d56bd2e6"},
        {"", "reply-0123456789abcdef0123456789abcdef", "reply-0123456789abcdef0123456789abcdef"},
        {"shop", DIRECT_REPLY_NAME ".x~y", "shop~_amqp.temp.x_y"},
    };
    char out[STORED_NAME_BYTES + 1];
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        (void)virtual_host_store_target(TEXT(rows[i][0]), TEXT(rows[i][1]), out);
        ck_assert_str_eq(out, rows[i][2]);
    }
}
END_TEST

START_TEST(only_valid_hosts_and_names_are_accepted)
{
    static const char *const hosts[] = {"a~b", "a b", "//a", "_amqp.x"};
    static const char *const names[] = {"", "~", "~a", "a~", "a~b~c", "_amqp.x~a", "topics/a~"};
    struct slice host;
    ck_assert(virtual_host_parse(TEXT("/a.b"), &host) && slice_equal_text(host, "a.b"));
    for (size_t i = 0; i < sizeof hosts / sizeof hosts[0]; i++)
        ck_assert_msg(!virtual_host_parse(TEXT(hosts[i]), &host), "%s", hosts[i]);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        ck_assert_msg(!virtual_host_allows_name(TEXT(names[i])), "%s", names[i]);
}
END_TEST

Suite *
suite_virtual_host(void)
{
    const TTest *const tests[] = {
        different_pairs_never_share_a_stored_name,
        stored_names_keep_their_form,
        only_valid_hosts_and_names_are_accepted,
    };
    return suite_of("virtual_host", tests, COUNT_OF(tests));
}
