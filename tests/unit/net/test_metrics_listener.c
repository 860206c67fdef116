/* Tests the metrics listener (metrics/http) over real sockets. The test's own thread
 * acts as the core. */
#include "metrics/http.h"

#include "base/limits.h"
#include "base/mem.h"
#include "rig.h"
#include "suites.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define BIG_BYTES (4u << 20)

struct number {
    uint64_t value;
};

static struct metrics_http *listener;
static _Atomic bool is_up;
static _Atomic int snapshot_requests;
static _Atomic int live; /* The number of allocated snapshots. */

static int
number_cb(void *ctx, const void *snapshot, struct bytes *out)
{
    (void)ctx;
    if (snapshot == NULL) {
        bytes_put_text(out, "none\n");
        return 503;
    }
    const struct number *n = snapshot;
    bytes_printf(out, "%llu\n", (unsigned long long)n->value);
    return 200;
}

static int
plain_cb(void *ctx, const void *snapshot, struct bytes *out)
{
    (void)ctx;
    ck_assert_ptr_null(snapshot);
    bytes_put_text(out, "plain\n");
    return 200;
}

static int
big_cb(void *ctx, const void *snapshot, struct bytes *out)
{
    (void)ctx;
    (void)snapshot;
    memset(bytes_extend(out, BIG_BYTES), 'x', BIG_BYTES);
    return 200;
}

static const struct metrics_http_page PAGES[] = {
    {"/number", "text/plain", METRICS_NEED_QUEUES, number_cb},
    {"/plain", "text/plain", METRICS_NEED_NOTHING, plain_cb},
    {"/big", "text/plain", METRICS_NEED_NOTHING, big_cb},
};

static bool
request_cb(void *ctx)
{
    (void)ctx;
    snapshot_requests++;
    return is_up;
}

static void
free_cb(void *snapshot)
{
    live--;
    mem_free(snapshot);
}

static void
set_up(void)
{
    const struct metrics_http_options options = {
        .address = "127.0.0.1:0",
        .pages = PAGES,
        .page_count = sizeof PAGES / sizeof PAGES[0],
        .request_cb = request_cb,
        .free_cb = free_cb,
    };
    is_up = true;
    ck_assert_int_eq(metrics_http_open(&options, &listener), ST_OK);
}

static void
tear_down(void)
{
    metrics_http_close(listener);
    ck_assert_int_eq(live, 0);
}

static int
dial(void)
{
    struct sockaddr_in to = {.sin_family = AF_INET,
                             .sin_port = htons(metrics_http_port(listener)),
                             .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(connect(fd, (struct sockaddr *)&to, sizeof to), 0);
    return fd;
}

static void
send_text(int fd, const char *text)
{
    ck_assert_int_eq(send(fd, text, strlen(text), MSG_NOSIGNAL), (ssize_t)strlen(text));
}

static int
begin(const char *request_line)
{
    char text[512];
    int fd = dial();
    (void)snprintf(text, sizeof text, "%s HTTP/1.1\r\nHost: x\r\n\r\n", request_line);
    send_text(fd, text);
    return fd;
}

/* Reads the response until the server closes the connection. If is_core_answering is
 * true, it also supplies each requested snapshot, with a new value each time. */
static const char *
finish(int fd, bool is_core_answering)
{
    static char text[1024];
    static uint64_t value;
    size_t size = 0;
    uint64_t until = test_now_ms() + RIG_WAIT_MS;
    for (;;) {
        struct pollfd p = {.fd = fd, .events = POLLIN};
        ck_assert_msg(test_now_ms() < until, "timed out waiting for the response to end");
        if (is_core_answering && metrics_http_wants_snapshot(listener, METRICS_NEED_QUEUES)) {
            struct number *n = mem_calloc(1, sizeof *n);
            n->value = ++value;
            live++;
            metrics_http_reply(listener, METRICS_NEED_QUEUES, n);
        }
        if (poll(&p, 1, 1) != 1)
            continue;
        ssize_t got = recv(fd, text + size, sizeof text - 1 - size, 0);
        if (got <= 0)
            break;
        size += (size_t)got;
        if (size == sizeof text - 1)
            break;
    }
    text[size] = '\0';
    (void)close(fd);
    return text;
}

static int
code_of(const char *reply)
{
    int code = 0;
    return sscanf(reply, "HTTP/1.%*d %d", &code) == 1 ? code : 0;
}

static const char *
body_of(const char *reply)
{
    const char *end = strstr(reply, "\r\n\r\n");
    return end == NULL ? "" : end + 4;
}

START_TEST(pages_are_answered_by_path)
{
    const char *reply = finish(begin("GET /plain"), true);
    ck_assert_int_eq(code_of(reply), 200);
    ck_assert_ptr_nonnull(strstr(reply, "Content-Type: text/plain\r\n"));
    ck_assert_str_eq(body_of(reply), "plain\n");
    ck_assert_int_eq(snapshot_requests, 0);
    reply = finish(begin("GET /number?x=1"), true);
    ck_assert_int_eq(code_of(reply), 200);
    ck_assert_str_eq(body_of(reply), "1\n");
}
END_TEST

START_TEST(head_returns_the_size_and_no_body)
{
    const char *reply = finish(begin("HEAD /plain"), true);
    ck_assert_int_eq(code_of(reply), 200);
    ck_assert_ptr_nonnull(strstr(reply, "Content-Length: 6\r\n"));
    ck_assert_str_eq(body_of(reply), "");
}
END_TEST

START_TEST(head_that_waits_for_a_snapshot_returns_no_body)
{
    const char *reply = finish(begin("HEAD /number"), true);
    ck_assert_int_eq(code_of(reply), 200);
    ck_assert_str_eq(body_of(reply), "");
}
END_TEST

START_TEST(client_that_stops_sending_still_gets_its_response)
{
    int fd = dial();
    send_text(fd, "GET /number HTTP/1.0\r\n\r\n");
    ck_assert_int_eq(shutdown(fd, SHUT_WR), 0);
    ck_assert_int_eq(code_of(finish(fd, true)), 200);
}
END_TEST

START_TEST(other_paths_and_methods_are_refused)
{
    static const char *const paths[] = {"GET /",        "GET /plain/",       "GET /../plain",
                                        "GET /%70lain", "GET /Plain",        "GET /plain;$(id)`x`'",
                                        "GET //plain",  "GET http://x/plain"};
    static const char *const methods[] = {"POST /plain", "DELETE /plain", "OPTIONS *",
                                          "TRACE /plain", "PATCH /plain"};
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++)
        ck_assert_msg(code_of(finish(begin(paths[i]), true)) == 404, "%s", paths[i]);
    for (size_t i = 0; i < sizeof methods / sizeof methods[0]; i++)
        ck_assert_msg(code_of(finish(begin(methods[i]), true)) == 405, "%s", methods[i]);
    ck_assert_int_eq(code_of(finish(begin("GET ?"), true)), 400);
    ck_assert_int_eq(code_of(finish(begin("CONNECT x:1"), true)), 400);
    int code = code_of(finish(begin("BREW /plain"), true));
    ck_assert_msg(code >= 400, "%d", code);
}
END_TEST

START_TEST(concurrent_requests_share_a_snapshot)
{
    int fds[10];
    for (int i = 0; i < 10; i++)
        fds[i] = begin("GET /number");
    AWAIT(snapshot_requests == 1);
    /* The listener has read all ten requests when it answers a later one. */
    ck_assert_int_eq(code_of(finish(begin("GET /missing"), false)), 404);
    ck_assert_int_eq(code_of(finish(fds[0], true)), 200);
    for (int i = 1; i < 10; i++)
        ck_assert_int_eq(code_of(finish(fds[i], true)), 200);
    /* Requests that arrive while a snapshot is pending share the next snapshot. */
    ck_assert_int_le(snapshot_requests, 4);
}
END_TEST

START_TEST(unresponsive_core_yields_503_after_a_timeout)
{
    uint64_t from = test_now_ms();
    const char *reply = finish(begin("GET /number"), false);
    ck_assert_int_eq(code_of(reply), 503);
    ck_assert_str_eq(body_of(reply), "none\n");
    ck_assert_uint_lt(test_now_ms() - from, 5 * LIMIT_METRICS_CORE_MS);
    ck_assert_int_eq(code_of(finish(begin("GET /plain"), false)), 200);
    /* The listener recovers when the core responds again. */
    ck_assert_int_eq(code_of(finish(begin("GET /number"), true)), 200);
}
END_TEST

START_TEST(a_core_that_is_not_up_is_not_waited_for)
{
    is_up = false;
    uint64_t from = test_now_ms();
    ck_assert_int_eq(code_of(finish(begin("GET /number"), false)), 503);
    ck_assert_uint_lt(test_now_ms() - from, LIMIT_METRICS_CORE_MS);
    is_up = true;
    ck_assert_int_eq(code_of(finish(begin("GET /number"), true)), 200);
}
END_TEST

START_TEST(disconnected_clients_are_cleaned_up)
{
    for (int i = 0; i < 20; i++)
        (void)close(begin("GET /number"));
    ck_assert_int_eq(code_of(finish(begin("GET /number"), true)), 200);
}
END_TEST

START_TEST(idle_connections_are_evicted_at_the_limit)
{
    int fds[3 * LIMIT_METRICS_CONNECTIONS];
    for (size_t i = 0; i < sizeof fds / sizeof fds[0]; i++) {
        fds[i] = dial();
        (void)send(fds[i], "GET /pla", 8, MSG_NOSIGNAL);
    }
    ck_assert_int_eq(code_of(finish(begin("GET /plain"), true)), 200);
    size_t open = 0;
    for (size_t i = 0; i < sizeof fds / sizeof fds[0]; i++) {
        char c;
        open += recv(fds[i], &c, 1, MSG_DONTWAIT) < 0;
        (void)close(fds[i]);
    }
    ck_assert_uint_le(open, LIMIT_METRICS_CONNECTIONS);
}
END_TEST

START_TEST(slow_sender_is_disconnected)
{
    int fd = dial();
    uint64_t from = test_now_ms();
    while (send(fd, "G", 1, MSG_NOSIGNAL) == 1) {
        struct pollfd p = {.fd = fd, .events = POLLIN};
        ck_assert_uint_lt(test_now_ms() - from, 3 * LIMIT_METRICS_LIFE_MS);
        if (poll(&p, 1, 500) == 1)
            break;
    }
    (void)close(fd);
    ck_assert_uint_ge(test_now_ms() - from, LIMIT_METRICS_LIFE_MS / 2);
}
END_TEST

static int
count_fds(void)
{
    int count = 0;
    for (int fd = 0; fd < 1024; fd++)
        count += fcntl(fd, F_GETFD) >= 0;
    return count;
}

/* Both ends of the connection are in this process, so it uses two descriptors. */
START_TEST(client_that_does_not_read_is_disconnected)
{
    int before = count_fds();
    int fd = begin("GET /big");
    uint64_t from = test_now_ms();
    /* A sanitizer may briefly open additional descriptors. */
    AWAIT(count_fds() >= before + 2);
    while (count_fds() >= before + 2) {
        ck_assert_uint_lt(test_now_ms() - from, 3 * LIMIT_METRICS_LIFE_MS);
        test_nap();
    }
    (void)close(fd);
    ck_assert_uint_ge(test_now_ms() - from, 1000 * LIMIT_METRICS_IDLE_SECS / 2);
}
END_TEST

START_TEST(headers_and_bodies_are_bounded)
{
    static char header[64 << 10];
    memset(header, 'y', sizeof header);
    int fd = dial();
    send_text(fd, "GET /plain HTTP/1.1\r\nX: ");
    (void)send(fd, header, sizeof header, MSG_NOSIGNAL);
    ck_assert_int_ne(code_of(finish(fd, true)), 200);
    fd = dial();
    send_text(fd, "POST /plain HTTP/1.1\r\nHost: x\r\nContent-Length: 1073741824\r\n\r\n");
    ck_assert_int_eq(code_of(finish(fd, true)), 413);
    fd = dial();
    send_text(fd, "POST /plain HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n"
                  "40000000\r\n");
    (void)send(fd, header, sizeof header, MSG_NOSIGNAL);
    ck_assert_int_ne(code_of(finish(fd, true)), 200);
    ck_assert_int_eq(code_of(finish(begin("GET /plain"), true)), 200);
}
END_TEST

START_TEST(closing_the_listener_ends_waiting_requests)
{
    int fd = begin("GET /number");
    AWAIT(snapshot_requests == 1);
    metrics_http_close(listener);
    listener = NULL;
    /* The connection must end. The response depends on how much had been sent. */
    (void)finish(fd, false);
}
END_TEST

START_TEST(port_in_use_and_invalid_address_are_reported)
{
    char address[32];
    struct metrics_http *other = NULL;
    struct metrics_http_options options = {.address = address, .pages = PAGES, .page_count = 1};
    (void)snprintf(address, sizeof address, "127.0.0.1:%u", metrics_http_port(listener));
    ck_assert_int_eq(metrics_http_open(&options, &other), ST_EXISTS);
    options.address = "nonsense";
    ck_assert_int_eq(metrics_http_open(&options, &other), ST_INVALID);
    ck_assert_ptr_null(other);
}
END_TEST

Suite *
suite_metrics_listener(void)
{
    Suite *s = suite_create("metrics_listener");
    TCase *c = tcase_create("metrics_listener");
    tcase_set_timeout(c, 120);
    tcase_add_checked_fixture(c, set_up, tear_down);
    tcase_add_test(c, pages_are_answered_by_path);
    tcase_add_test(c, head_returns_the_size_and_no_body);
    tcase_add_test(c, head_that_waits_for_a_snapshot_returns_no_body);
    tcase_add_test(c, client_that_stops_sending_still_gets_its_response);
    tcase_add_test(c, other_paths_and_methods_are_refused);
    tcase_add_test(c, concurrent_requests_share_a_snapshot);
    tcase_add_test(c, unresponsive_core_yields_503_after_a_timeout);
    tcase_add_test(c, a_core_that_is_not_up_is_not_waited_for);
    tcase_add_test(c, disconnected_clients_are_cleaned_up);
    tcase_add_test(c, idle_connections_are_evicted_at_the_limit);
    tcase_add_test(c, slow_sender_is_disconnected);
    tcase_add_test(c, client_that_does_not_read_is_disconnected);
    tcase_add_test(c, headers_and_bodies_are_bounded);
    tcase_add_test(c, closing_the_listener_ends_waiting_requests);
    tcase_add_test(c, port_in_use_and_invalid_address_are_reported);
    suite_add_tcase(s, c);
    return s;
}
