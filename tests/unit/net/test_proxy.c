/* Tests the PROXY protocol, X-Forwarded-For and readiness checks. */
#include "client.h"
#include "rig.h"
#include "suites.h"

#include "protocol/http/forwarded.h"
#include "protocol/http/http.h"
#include "protocol/proxy_header.h"

#include <string.h>

#define V1(source)   "PROXY TCP4 " source " 10.0.0.1 258 443\r\n"
#define V2           "\r\n\r\n\0\r\nQUIT\n"
#define V2_IPV4      "\xc0\0\2\1\12\0\0\1\1\2\1\xbb"
#define V2_IPV6      "\x20\1\xd\xb8\0\0\0\0\0\0\0\0\0\0\0\1"
#define XFF(list)    "X-Forwarded-For: " list "\r\n"
#define SIZED(text)  text, sizeof text - 1
#define COUNT(array) ((int)(sizeof array / sizeof array[0]))

static struct rig rig;

static struct ip_networks
networks(const char *text)
{
    struct ip_networks set = {0};
    ck_assert(text == NULL || ip_networks_add(&set, slice_from_text(text)));
    return set;
}

static struct ip_address
ip(const char *text)
{
    struct ip_address address;
    ck_assert(ip_parse(slice_from_text(text), &address));
    return address;
}

static void
expect_address(struct ip_address address, const char *expected)
{
    char text[IP_TEXT_BYTES];
    ip_format(&address, text);
    ck_assert_str_eq(text, expected);
}

static bool
contains(const char *network, const char *text, const char *reporter)
{
    struct ip_networks set = networks(network);
    struct ip_address address = ip(text), proxy = ip(reporter);
    return ip_networks_contain_reported(&set, &address, &proxy);
}

START_TEST(networks_match_by_prefix_and_exclude_the_loopback_of_another_host)
{
    static const char *const invalid[] = {"", "lb", "10.0.0", "10.0.0.0/", "10.0.0.0/33", "::/0"};
    for (int i = 0; i < COUNT(invalid); i++)
        ck_assert(!ip_networks_add(&(struct ip_networks){0}, slice_from_text(invalid[i])));
    ck_assert(contains("10.0.0.0/9", "10.127.0.1", "::1"));
    ck_assert(!contains("10.0.0.0/9", "10.128.0.1", "::1"));
    ck_assert(!contains("10.0.0.0/9", "a00::", "::1"));
    ck_assert(contains("::1", "::1", "127.0.0.1"));
    ck_assert(!contains("::1", "::1", "10.0.0.1"));
    ck_assert(!contains("127.0.0.1", "::ffff:127.0.0.1", "10.0.0.1"));
}
END_TEST

static const struct {
    const char *data;
    size_t size;
    const char *client; /* NULL if the header is invalid. */
} headers[] = {
    {SIZED(V1("192.0.2.1")), "192.0.2.1:258"},
    {SIZED("PROXY TCP6 2001:db8::1 ::1 65535 1\r\n"), "[2001:db8::1]:65535"},
    {SIZED("PROXY TCP6 ::ffff:192.0.2.1 ::1 1 1\r\n"), "192.0.2.1:1"},
    {SIZED("PROXY UNKNOWN ::1 ::1 1 1\r\n"), "unknown"},
    {SIZED(V2 "\x21\x11\0\14" V2_IPV4), "192.0.2.1:258"},
    {SIZED(V2 "\x21\x11\0\20" V2_IPV4 "\4\0\1x"), "192.0.2.1:258"},
    {SIZED(V2 "\x21\x21\0\44" V2_IPV6 V2_IPV6 "\1\2\0\1"), "[2001:db8::1]:258"},
    {SIZED(V2 "\x20\x11\0\14" V2_IPV4), "unknown"},
    {SIZED(V2 "\x21\0\0\0"), "unknown"},
    {SIZED("\x16"), NULL},
    {SIZED(V1("::1")), NULL},
    {SIZED(V1("192.0.2.1\0")), NULL},
    {SIZED("PROXY TCP4 192.0.2.1 10.0.0.1 65536 1\r\n"), NULL},
    {SIZED("PROXY TCP4 192.0.2.1 10.0.0.1 1\r\n"), NULL},
    {SIZED(V2 "\x21\x21\0\14" V2_IPV4), NULL},
    {SIZED(V2 "\x22\x11\0\14" V2_IPV4), NULL},
    {SIZED(V2 "\x21\x41\0\0"), NULL},
    {SIZED(V2 "\x21\x11\x10\0"), NULL},
};

START_TEST(proxy_headers_are_parsed_strictly)
{
    struct proxy_header h;
    enum status status = proxy_header_parse(slice_of(headers[_i].data, headers[_i].size), &h);
    ck_assert_int_eq(status, headers[_i].client != NULL ? ST_OK : ST_INVALID);
    if (status == ST_OK) {
        ck_assert_uint_eq(h.size_bytes, headers[_i].size);
        expect_address(h.client, headers[_i].client);
    }
}
END_TEST

static const char *const lists[][2] = {
    {"Host: a\r\n", "10.0.0.1:0"},
    {XFF(""), "10.0.0.1:0"},
    {XFF("192.0.2.6, 192.0.2.1 ,10.0.0.2"), "192.0.2.1:0"},
    {XFF("192.0.2.6") XFF("192.0.2.1:80") XFF("10.0.0.2"), "192.0.2.1:0"},
    {XFF("junk,, [2001:db8::1]:80"), "[2001:db8::1]:0"},
    {XFF("10.0.0.3, 10.0.0.2"), "10.0.0.3:0"},
    {XFF("192.0.2.6, unknown"), "10.0.0.1:0"},
    {XFF("192.0.2.6, unknown, 10.0.0.2"), "10.0.0.2:0"},
};

START_TEST(the_client_is_the_rightmost_untrusted_address)
{
    struct ip_networks proxies = networks("10.0.0.0/8");
    struct ip_address sender = ip("10.0.0.1");
    expect_address(forwarded_find_client(slice_from_text(lists[_i][0]), &proxies, &sender),
                   lists[_i][1]);
}
END_TEST

/* Connects and sends text one byte at a time. */
static void
connect_with(struct client *c, uint16_t port, const char *text)
{
    uint64_t received = rig_counts(&rig).received_bytes_total;
    client_connect(c, port);
    for (size_t i = 0; text[i] != '\0'; i++) {
        client_send_raw(c, text + i, 1);
        AWAIT(rig_counts(&rig).received_bytes_total > received + i);
    }
}

static void
log_in(struct client *c)
{
    client_upgrade(c, "localhost", XFF("192.0.2.6"));
    client_send_login(c, "publisher", "good");
    client_expect(c, LOGIN_OK);
    client_free(c);
}

static const struct {
    const char *tcp_proxy, *http_proxy, *header, *source;
} routes[] = {
    {"10.0.0.1", "10.0.0.1", "", "127.0.0.1"},
    {NULL, "127.0.0.1", "", "192.0.2.6"},
    {"127.0.0.1", "127.0.0.1", V1("192.0.2.1"), "192.0.2.1"},
    {"127.0.0.1", "127.0.0.1", "PROXY UNKNOWN\r\n", "127.0.0.1"},
    {"127.0.0.1", "192.0.2.1", V1("192.0.2.1"), "192.0.2.6"},
};

START_TEST(logins_are_throttled_by_the_address_from_a_trusted_proxy)
{
    struct client c;
    struct ip_address source = ip(routes[_i].source);
    rig_open(&rig, &(struct rig_options){.tcp_proxies = networks(routes[_i].tcp_proxy),
                                         .http_proxies = networks(routes[_i].http_proxy)});
    connect_with(&c, rig.port, routes[_i].header);
    log_in(&c);
    rig_await_logins(&rig, 1);
    ck_assert_mem_eq(rig.last_source + 1, source.bytes, 8);
    rig_close(&rig);
}
END_TEST

START_TEST(a_flood_through_a_proxy_evicts_only_its_own_connections)
{
    struct client oldest, flood[3];
    char byte;
    rig_open(&rig, &(struct rig_options){.tcp_proxies = networks("127.0.0.1"),
                                         .max_sockets = 3,
                                         .is_waiting = _i == 1});
    connect_with(&oldest, rig.port, V1("192.0.2.1"));
    for (int i = 0; i < COUNT(flood); i++)
        connect_with(&flood[i], rig.port, V1("192.0.2.6"));
    rig_set_serving(&rig, true);
    log_in(&oldest);
    ck_assert_uint_eq(client_read_plain(&flood[0], &byte, 1), 0);
    for (int i = 0; i < COUNT(flood); i++)
        client_free(&flood[i]);
    rig_close(&rig);
}
END_TEST

START_TEST(an_incomplete_proxy_header_times_out)
{
    struct client c;
    rig_open(&rig, &(struct rig_options){.tcp_proxies = networks("127.0.0.1"),
                                         .queue.login_timeout_secs = 1});
    connect_with(&c, rig.port, "P");
    AWAIT(rig_counts(&rig).open_clients == 0);
    client_free(&c);
    rig_close(&rig);
}
END_TEST

static bool
is_for(const struct http_request *r)
{
    (void)r;
    return false;
}

static uint64_t
zero_cb(void *context)
{
    (void)context;
    return 0;
}

static struct access_keys *
keys_cb(void *context)
{
    (void)context;
    return NULL;
}

/* Reads until the server closes the connection, and returns true if the response contains text. */
static bool
receives(struct client *c, const char *text)
{
    char response[512] = "";
    (void)client_read_plain(c, response, sizeof response - 1);
    client_free(c);
    return strstr(response, text) != NULL;
}

static bool
check_receives(const char *text)
{
    struct client c;
    connect_with(&c, rig.line_port, "GET /readyz HTTP/1.1\r\nHost: a\r\n\r\n");
    return receives(&c, text);
}

START_TEST(only_a_readiness_check_is_answered_without_a_leader)
{
    const struct http_handler *handler = &(struct http_handler){.is_for = is_for};
    const struct http_options options = {.handlers = &handler,
                                         .handler_count = 1,
                                         .wall_ms_cb = zero_cb,
                                         .random_cb = zero_cb,
                                         .keys_cb = keys_cb};
    const char *address = "127.0.0.1:0";
    const struct net_listener listener = {.name = "http",
                                          .protocol = http_protocol(),
                                          .options = &options,
                                          .is_plain = true,
                                          .listen_addresses = &address,
                                          .listen_count = 1};
    struct client waiting;
    rig_open(&rig, &(struct rig_options){
                       .is_waiting = true, .listener = &listener, .memory.preauth_bytes = 1});
    client_connect(&waiting, rig.line_port);
    /* The request exceeds the memory for unauthenticated clients, so it must wait in the socket. */
    static const char request[8192] = "PUT /other HTTP/1.0\r\nContent-Length: 8000\r\n\r\n";
    client_send_raw(&waiting, request, strlen(request) + 8000);
    AWAIT(rig_counts(&rig).received_bytes_total > 0);
    ck_assert_uint_eq(rig_counts(&rig).sent_bytes_total, 0);
    ck_assert(check_receives(" 503 "));
    rig_set_serving(&rig, true);
    ck_assert(receives(&waiting, " 404 "));

    net_set_ready(rig.net, true);
    ck_assert(check_receives(" 503 ")); /* The core thread is overdue. */
    AWAIT((net_report_alive(rig.net), check_receives(" 200 ")));
    rig_close(&rig);
}
END_TEST

Suite *
suite_proxy(void)
{
    Suite *s = suite_create("proxy");
    TCase *t = tcase_create("proxy");
    tcase_set_timeout(t, 60);
    tcase_add_test(t, networks_match_by_prefix_and_exclude_the_loopback_of_another_host);
    tcase_add_loop_test(t, proxy_headers_are_parsed_strictly, 0, COUNT(headers));
    tcase_add_loop_test(t, the_client_is_the_rightmost_untrusted_address, 0, COUNT(lists));
    tcase_add_loop_test(t, logins_are_throttled_by_the_address_from_a_trusted_proxy, 0,
                        COUNT(routes));
    tcase_add_loop_test(t, a_flood_through_a_proxy_evicts_only_its_own_connections, 0, 2);
    tcase_add_test(t, an_incomplete_proxy_header_times_out);
    tcase_add_test(t, only_a_readiness_check_is_answered_without_a_leader);
    suite_add_tcase(s, t);
    return s;
}
