/* Config: the defaults of what was not said, and keys that contradict each other. */
#include "node/config.h"

#include "base/mem.h"
#include "cluster/address.h"

#include <netinet/in.h>
#include <stdio.h>
#include <string.h>

#define PORT_DIGITS_MAX 5

static void
set_default(char **field, const char *text)
{
    if (*field == NULL)
        *field = config_copy_text(text);
}

/* A port alone is one of this machine. */
static void
complete_http_listen(struct config *c)
{
    uint64_t port;
    char text[32];
    if (c->http_listen == NULL || !config_parse_number(c->http_listen, &port) ||
        strlen(c->http_listen) > PORT_DIGITS_MAX)
        return;
    (void)snprintf(text, sizeof text, "127.0.0.1:%s", c->http_listen);
    mem_free(c->http_listen);
    c->http_listen = config_copy_text(text);
}

/* Two with one address are one node, and the cluster would wait for the other. */
static enum status
check_members(const struct config *c, char *error, size_t error_size)
{
    const struct rlog_members *m = &c->initial_cluster;
    for (uint32_t i = 0; i < m->count; i++)
        for (uint32_t j = i + 1; j < m->count; j++)
            if (strcmp(m->members[i].address, m->members[j].address) == 0) {
                (void)snprintf(error, error_size,
                               "%s: initial-cluster: nodes %llu and %llu have the same "
                               "address %s",
                               c->file, (unsigned long long)m->members[i].id,
                               (unsigned long long)m->members[j].id,
                               m->members[i].address);
                return ST_INVALID;
            }
    return ST_OK;
}

static bool
is_loopback(const char *text)
{
    struct address a;
    struct sockaddr_storage at = {0};
    if (address_parse(text, &a) != ST_OK || address_numeric(&a, &at) != ST_OK)
        return false;
    return at.ss_family == AF_INET
               ? ntohl(((const struct sockaddr_in *)&at)->sin_addr.s_addr) >> 24 == 127
               : IN6_IS_ADDR_LOOPBACK(&((const struct sockaddr_in6 *)&at)->sin6_addr);
}

/* What is said there can be read on the way. */
static enum status
check_plain(const struct config *c, char *error, size_t error_size)
{
    const struct {
        const struct config_listen *listen;
        const char *key;
        const char *instead;
        unsigned port;
    } plain[] = {
        {&c->pull_listen, "pull-listen", "pull-tls-listen", 9503},
        {&c->amqp_listen, "amqp-listen", "amqp-tls-listen", 5672},
        {&c->amqp_login_listen, "amqp-login-listen", "amqp-tls-listen", 5672},
    };
    for (size_t k = 0; k < sizeof plain / sizeof plain[0] && !c->allow_plain; k++) {
        for (size_t i = 0; i < plain[k].listen->count; i++) {
            const char *address = plain[k].listen->addresses[i];
            if (is_loopback(address))
                continue;
            (void)snprintf(error, error_size,
                           "%s: %s: %s: without TLS only an address of this "
                           "machine alone will do, as in 127.0.0.1:%u: use "
                           "%s, or say allow-plain = yes",
                           c->file, plain[k].key, address, plain[k].port,
                           plain[k].instead);
            return ST_INVALID;
        }
    }
    return ST_OK;
}

/* Browsers compare it with the page's own, letter by letter. */
static enum status
check_origin(const struct config *c, char *error, size_t error_size)
{
    const char *origin = c->pull_cors_origin;
    if (origin == NULL || origin[0] == '\0' || strcmp(origin, "*") == 0)
        return ST_OK;
    const char *host = strstr(origin, "://");
    if (host != NULL && host[3] != '\0' && strpbrk(host + 3, "/ \t,*") == NULL)
        return ST_OK;
    (void)snprintf(error, error_size,
                   "%s: pull-cors-origin: bad value '%s': one origin is wanted, as in "
                   "https://app.example.net, or *",
                   c->file, origin);
    return ST_INVALID;
}

enum status
config_complete(struct config *c, char *error, size_t error_size)
{
    if (check_members(c, error, error_size) != ST_OK ||
        check_plain(c, error, error_size) != ST_OK ||
        check_origin(c, error, error_size) != ST_OK)
        return ST_INVALID;
    complete_http_listen(c);
    if (c->http_listen != NULL && !config_is_address(c->http_listen)) {
        (void)snprintf(error, error_size, "%s: http-listen: bad value '%s'", c->file,
                       c->http_listen);
        return ST_INVALID;
    }
    if (c->control_socket == NULL) {
        size_t size = strlen(c->data_dir) + sizeof "/control.sock";
        c->control_socket = mem_alloc(size);
        (void)snprintf(c->control_socket, size, "%s/control.sock", c->data_dir);
    }
    set_default(&c->default_queue, "");
    set_default(&c->queue_domain, "");
    set_default(&c->allowed_origins, "");
    set_default(&c->pull_cors_origin, "");
    set_default(&c->log_file, "");
    set_default(&c->boot_id_file, CONFIG_BOOT_ID_FILE);
    set_default(&c->instance_type, "self-hosted");
    set_default(&c->region, "local");
    if (c->heartbeat_ms * 3 > c->election_ms) {
        (void)snprintf(error, error_size,
                       "%s: election-ms must be at least three times heartbeat-ms",
                       c->file);
        return ST_INVALID;
    }
    return ST_OK;
}
