/* Tests the parsing of queue URLs and URL lists. */
#include "client/dial.h"

#include "suites.h"

static const struct {
    const char *url;
    const char *host; /* NULL if the URL must be refused. */
    const char *port;
} URLS[] = {
    {"wss://h", "h", "443"},
    {"wss://h/", "h", "443"},
    {"wss://orders.q.example.net:9443/", "orders.q.example.net", "9443"},
    {"wss://127.0.0.1:65535/", "127.0.0.1", "65535"},
    {"wss://[::1]/", "::1", "443"},
    {"wss://[2001:db8::7]:7/", "2001:db8::7", "7"},
    {"", NULL, NULL},
    {"h", NULL, NULL},
    {"ws://h/", NULL, NULL},
    {"https://h:7/", "h", "7"},
    {"https://h/x", NULL, NULL},
    {"http://h/", NULL, NULL},
    {"wss://", NULL, NULL},
    {"wss:///x", NULL, NULL},
    {"wss://h/Orders.fifo", "h", "443"},
    {"wss://h/x/y", NULL, NULL},
    {"wss://h/?y", NULL, NULL},
    {"wss://h?y", NULL, NULL},
    {"wss://me:secret@h/", NULL, NULL},
    {"wss://:443/", NULL, NULL},
    {"wss://h:/", NULL, NULL},
    {"wss://h:x/", NULL, NULL},
    {"wss://h:0/", NULL, NULL},
    {"wss://h:65536/", NULL, NULL},
    {"wss://h:99999999999/", NULL, NULL},
    {"wss://[::1/", NULL, NULL},
    {"wss://[::1]x/", NULL, NULL},
};

START_TEST(a_url_has_a_host_and_a_port_or_is_refused)
{
    struct dial_address address = {.host = ""};
    const char *fault = dial_parse(slice_from_text(URLS[_i].url), &address);
    ck_assert_msg((fault == NULL) == (URLS[_i].host != NULL), "%s", URLS[_i].url);
    if (URLS[_i].host != NULL) {
        ck_assert_str_eq(address.host, URLS[_i].host);
        ck_assert_str_eq(address.port, URLS[_i].port);
    }
}
END_TEST

START_TEST(url_list_is_split_at_commas_and_spaces)
{
    const char *at = " wss://a/,wss://b/ ,, wss://c/\n";
    struct slice url;
    static const char *const urls[] = {"wss://a/", "wss://b/", "wss://c/"};
    for (size_t i = 0; i < sizeof urls / sizeof urls[0]; i++) {
        ck_assert(dial_next_url(&at, &url));
        ck_assert(slice_equal(url, slice_from_text(urls[i])));
    }
    ck_assert(!dial_next_url(&at, &url));
}
END_TEST

Suite *
dial_suite(void)
{
    Suite *s = suite_create("dial");
    TCase *c = tcase_create("dial");
    tcase_add_loop_test(c, a_url_has_a_host_and_a_port_or_is_refused, 0,
                        sizeof URLS / sizeof URLS[0]);
    tcase_add_test(c, url_list_is_split_at_commas_and_spaces);
    suite_add_tcase(s, c);
    return s;
}
