/* Filters the HTTP and WebSocket requests of `holdfastd --dev`. It rejects those that a web page
 * could have sent, and answers the health checks of ElasticMQ and LocalStack.
 *
 * A key such as test:test is no secret, so any page in the developer's browser can sign requests.
 * If the page uses the node's address, the browser reveals that in Origin or Sec-Fetch-Site. If the
 * page makes its own name resolve to the node (DNS rebinding), that name appears in Host.
 *
 * This code runs on several threads. Of the fields that it reads, only is_ready changes. */
#include "server/dev_internal.h"

#include "base/mem.h"
#include "protocol/http/header.h"
#include "protocol/http/response.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

/* The names that nobody can register in the public DNS, and that refer to this machine. */
#define LOCAL_NAMES                                                                                \
    "localhost *.localhost host.docker.internal host.containers.internal "                         \
    "host.testcontainers.internal"
#define LOOPBACK_NAMES "localhost 127.0.0.1 [::1]"

/* Health checks search these documents with grep, so the spaces matter. LocalStack calls a service
 * "available" before its first use and "running" afterwards, and scripts wait for either word. */
#define HEALTH                                                                                     \
    "{\"services\": {\"sns\": \"running\", \"sqs\": \"running\"}, "                                \
    "\"startup\": {\"sns\": \"available\", \"sqs\": \"available\"}, "                              \
    "\"features\": {\"initScripts\": \"initialized\"}, \"edition\": \"holdfast\"}"

static const struct {
    const char *path;
    const char *document; /* NULL if the listener responds once the node is ready. */
} HEALTH_PATHS[] = {
    {"/health", HEALTH},
    {"/_localstack/health", HEALTH},
    {"/_localstack/init", "{\"completed\": {\"BOOT\": true, \"START\": true, \"READY\": true, "
                          "\"SHUTDOWN\": false}, \"scripts\": []}"},
    {"/_localstack/init/ready", "{\"completed\": true, \"scripts\": []}"},
    {"/readyz", NULL},
};

/* --- web pages --- */

static bool
is_same_name(struct slice a, struct slice b)
{
    return a.size == b.size && strncasecmp((const char *)a.data, (const char *)b.data, a.size) == 0;
}

/* Returns true if a pattern in the list matches text. Spaces or commas separate the patterns, and
 * a '*' at the start of one matches any prefix. */
static bool
is_listed(const char *list, struct slice text)
{
    while (*(list += strspn(list, ", \t")) != '\0') {
        struct slice pattern = slice_of(list, strcspn(list, ", \t"));
        list += pattern.size;
        if (pattern.data[pattern.size - 1] == '/' && pattern.size > text.size)
            pattern.size--;
        bool is_suffix = slice_skip_prefix(&pattern, "*") && text.size >= pattern.size;
        if (is_same_name(pattern, is_suffix ? slice_after(text, text.size - pattern.size) : text))
            return true;
    }
    return false;
}

static bool
is_address(struct slice name)
{
    char text[DEV_HOST_BYTES];
    struct in_addr address;
    (void)snprintf(text, sizeof text, "%.*s", (int)name.size, (const char *)name.data);
    return text[0] == '[' || inet_pton(AF_INET, text, &address) == 1;
}

static bool
is_host_allowed(const struct dev *d, struct slice name)
{
    for (size_t i = 0; i < d->hosts.count; i++)
        if (is_listed(d->hosts.items[i], name))
            return true;
    /* Containers address each other by names without a dot, which no public site can have. */
    return is_address(name) || is_listed(LOCAL_NAMES, name) ||
           (d->listen_option != NULL && memchr(name.data, '.', name.size) == NULL);
}

/* Returns true if origin names the listener itself. `host` is the Host header. Many WebSocket
 * libraries derive an Origin from the URL, with various schemes and sometimes without the port. */
static bool
is_own_origin(struct slice origin, struct slice host, bool may_omit_port)
{
    struct slice name, host_name;
    const uint8_t *separator = memmem(origin.data, origin.size, "://", 3);
    if (separator != NULL)
        origin = slice_after(origin, (size_t)(separator - origin.data) + 3);
    if (origin.size > 0 && origin.data[origin.size - 1] == '/')
        origin.size--;
    if (!header_split_host(origin, &name) || !header_split_host(host, &host_name))
        return false;
    struct slice port = slice_after(origin, name.size);
    return (is_same_name(name, host_name) || is_listed(LOOPBACK_NAMES, name)) &&
           (slice_equal(port, slice_after(host, host_name.size)) ||
            (may_omit_port && port.size == 0));
}

static bool
is_websocket(const struct http_request *r)
{
    return http_header(r, "sec-websocket-key").data != NULL;
}

static bool
is_cross_site(const struct http_request *r)
{
    struct slice site = http_header(r, "sec-fetch-site");
    struct slice origin = http_header(r, "origin");
    if (site.data != NULL && !slice_equal_text(site, "same-origin") &&
        !slice_equal_text(site, "none"))
        return true;
    /* A browser omits the port only for a page on port 80 or 443. */
    bool is_browser = slice_begins_with(http_header(r, "user-agent"), "Mozilla/");
    if (origin.data != NULL)
        return !is_own_origin(origin, http_header(r, "host"), is_websocket(r) && !is_browser);
    /* A browser sends neither header for an image at a URL such as http://0.0.0.0:9503/?..., whose
     * query can hold a signed request. The page cannot change the User-Agent of such a request. */
    return site.data == NULL && r->query.size > 0 && is_browser;
}

static bool
reject_web_page(const struct dev *d, const struct http_request *r, struct http_response *response)
{
    struct slice origin = http_header(r, "origin");
    struct slice name;
    if (header_split_host(http_header(r, "host"), &name) && !is_host_allowed(d, name)) {
        http_response_plain(response, 403);
        bytes_printf(&response->body,
                     "holdfastd --dev rejects the foreign Host '%.*s': allow it with --host NAME\n",
                     (int)name.size, (const char *)name.data);
        return true;
    }
    if (origin.data == NULL)
        origin = slice_from_text("unknown");
    if (!is_cross_site(r) || is_listed((const char *)d->origins.data, origin))
        return false;
    http_response_plain(response, 403);
    bytes_printf(&response->body,
                 "holdfastd --dev rejects a cross-site request (origin: %.*s): allow it with "
                 "--allow-origin ORIGIN, or enter the URL in the address bar\n",
                 (int)origin.size, (const char *)origin.data);
    return true;
}

/* --- health checks --- */

static bool
answer_health(const struct dev *d, const struct http_request *r, struct http_response *response)
{
    /* The path of a WebSocket or SQS request names a queue, which may be called "health". */
    if ((!slice_equal_text(r->method, "GET") && !slice_equal_text(r->method, "HEAD")) ||
        is_websocket(r) || memmem(r->target.data, r->target.size, "Action=", 7) != NULL)
        return false;
    for (size_t i = 0; i < sizeof HEALTH_PATHS / sizeof HEALTH_PATHS[0]; i++) {
        if (!slice_equal_text(r->path, HEALTH_PATHS[i].path))
            continue;
        if (!d->is_ready) {
            http_response_plain(response, 503);
        } else if (HEALTH_PATHS[i].document != NULL) {
            response->status = 200;
            bytes_put_text(&response->headers, "Content-Type: application/json\r\n");
            bytes_printf(&response->body, "%s\n", HEALTH_PATHS[i].document);
        }
    }
    return response->status != 0;
}

static bool
respond_cb(void *ctx, const struct http_request *r, struct http_response *response)
{
    return reject_web_page(ctx, r, response) || answer_health(ctx, r, response);
}

void
dev_install_filter(struct dev *d)
{
    struct config *c = d->config;
    bytes_printf(&d->origins, "%s %s", c->allowed_origins, c->sqs_cors_origin);
    for (size_t i = 0; i < d->origin_options.count; i++)
        bytes_printf(&d->origins, " %s", d->origin_options.items[i]);
    bytes_put_u8(&d->origins, '\0');
    /* The filter alone decides about origins, so the listeners accept all that it passes on. */
    c->allowed_origins[0] = '\0';
    if (d->origin_options.count > 0) {
        mem_free(c->sqs_cors_origin);
        c->sqs_cors_origin = mem_copy_text("*");
    }
    d->filter = (struct http_filter){respond_cb, d, DEV_REGION};
    c->http_filter = &d->filter;
}
