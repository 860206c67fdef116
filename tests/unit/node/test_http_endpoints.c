/* Tests the HTTP health endpoints while the core is loading, running and stalled. */
#include "node/http_endpoints.h"

#include "base/limits.h"
#include "node/node.h"
#include "suites.h"

#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static struct node node;
static struct config config;
static char address[32];
static struct sockaddr_in to;

static void
wakeup_cb(uv_async_t *wakeup)
{
    (void)wakeup;
}

/* Selects a free loopback port. Returns a socket that reserves it for a listener. */
static int
reserve_port(void)
{
    socklen_t size = sizeof to;
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    to = (struct sockaddr_in){.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    ck_assert_int_eq(bind(fd, (struct sockaddr *)&to, sizeof to), 0);
    ck_assert_int_eq(getsockname(fd, (struct sockaddr *)&to, &size), 0);
    ck_assert_int_eq(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)), 0);
    (void)snprintf(address, sizeof address, "127.0.0.1:%u", ntohs(to.sin_port));
    return fd;
}

static void
set_up(void)
{
    memset(&node, 0, sizeof node);
    int reservation = reserve_port();
    config.metrics_listen = address;
    node.config = &config;
    ck_assert_int_eq(uv_loop_init(&node.loop), 0);
    ck_assert_int_eq(uv_async_init(&node.loop, &node.wakeup, wakeup_cb), 0);
    ck_assert_int_eq(endpoints_open(&node, &node.endpoints), ST_OK);
    (void)close(reservation);
}

static void
tear_down(void)
{
    endpoints_close(node.endpoints);
    uv_close((uv_handle_t *)&node.wakeup, NULL);
    (void)uv_run(&node.loop, UV_RUN_DEFAULT);
    (void)uv_loop_close(&node.loop);
}

static char last_body[512]; /* The body of the latest response. */

static int
get(const char *path)
{
    char text[1024];
    size_t size = 0;
    ssize_t got;
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    ck_assert_int_eq(connect(fd, (struct sockaddr *)&to, sizeof to), 0);
    int count = snprintf(text, sizeof text, "GET %s HTTP/1.1\r\nHost: x\r\n\r\n", path);
    ck_assert_int_eq(send(fd, text, (size_t)count, MSG_NOSIGNAL), count);
    while ((got = recv(fd, text + size, sizeof text - 1 - size, 0)) > 0)
        size += (size_t)got;
    (void)close(fd);
    text[size] = '\0';
    const char *body = strstr(text, "\r\n\r\n");
    ck_assert_ptr_nonnull(body);
    (void)snprintf(last_body, sizeof last_body, "%s", body + 4);
    int code = 0;
    ck_assert_int_eq(sscanf(text, "HTTP/1.1 %d", &code), 1);
    return code;
}

START_TEST(loading_node_is_live_but_not_started)
{
    ck_assert_int_eq(get("/livez"), 200);
    endpoints_progress(node.endpoints, "snapshot", 5, 9);
    ck_assert_int_eq(get("/startupz"), 503);
    ck_assert_str_eq(last_body, "loading: snapshot, 5 of 9\n");
    /* While the node is loading, /readyz fails immediately, without a request to the
     * core thread. */
    ck_assert_int_eq(get("/readyz"), 503);
    ck_assert_str_eq(last_body, "loading: snapshot, 5 of 9\n");
    ck_assert_int_eq(get("/metrics"), 503);
    ck_assert_int_eq(get("/status"), 503);
    ck_assert_str_eq(last_body, "{\"ready\":false,\"not_ready\":\"loading\"}\n");
}
END_TEST

START_TEST(running_core_is_live)
{
    endpoints_started(node.endpoints);
    ck_assert_int_eq(get("/startupz"), 200);
    ck_assert_int_eq(get("/livez"), 200);
    endpoints_tick(node.endpoints, node_now_ms());
    ck_assert_int_eq(get("/livez"), 200);
    ck_assert_str_eq(last_body, "ok\n");
}
END_TEST

START_TEST(stalled_core_is_reported)
{
    endpoints_started(node.endpoints);
    endpoints_tick(node.endpoints, node_now_ms() - LIMIT_CORE_SILENT_MS - 1500);
    ck_assert_int_eq(get("/livez"), 503);
    ck_assert_str_eq(last_body, "the core event loop has been stalled for 11 s\n");
    ck_assert_int_eq(get("/readyz"), 503); /* The request to the core times out. */
    ck_assert_str_eq(last_body, "the core thread is not responding\n");
    ck_assert_int_eq(get("/startupz"), 200);
}
END_TEST

START_TEST(endpoints_are_disabled_without_an_address)
{
    struct endpoints *none = NULL;
    config.metrics_listen = NULL;
    ck_assert_int_eq(endpoints_open(&node, &none), ST_OK);
    ck_assert_ptr_null(none);
    endpoints_tick(none, 1);
    endpoints_started(none);
    endpoints_close(none);
}
END_TEST

Suite *
http_endpoints_suite(void)
{
    Suite *s = suite_create("http_endpoints");
    TCase *c = tcase_create("http_endpoints");
    tcase_set_timeout(c, 60);
    tcase_add_checked_fixture(c, set_up, tear_down);
    tcase_add_test(c, loading_node_is_live_but_not_started);
    tcase_add_test(c, running_core_is_live);
    tcase_add_test(c, stalled_core_is_reported);
    tcase_add_test(c, endpoints_are_disabled_without_an_address);
    suite_add_tcase(s, c);
    return s;
}
