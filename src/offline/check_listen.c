/* Compares the listen addresses with each other, and briefly binds each address to test
 * that it belongs to this machine. Ports that other processes use are ignored. */
#include "offline/check_listen.h"

#include "cluster/address.h"
#include "net/socket.h"

#include <errno.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define BINDINGS_MAX (LISTENER_COUNT * CONFIG_LISTEN_MAX + 2 * RESOLVED_MAX)
#define RESOLVED_MAX 8

/* A socket that the node would open. */
struct binding {
    const char *key;
    const char *text;
    struct socket_address at;
    bool is_dual; /* True for an IPv6 socket that also accepts IPv4. */
};

struct bindings {
    struct binding items[BINDINGS_MAX];
    size_t count;
    enum listen_check extent;
    struct bytes *errors;
};

static void
report_error(struct bindings *p, const char *key, const char *text, const char *what)
{
    bytes_printf(p->errors, "%s%s: %s: %s", p->errors->size > 0 ? "; " : "", key, text, what);
}

/* Resolves host and adds a binding for each of its addresses. If is_numeric is true,
 * host must be an IP address. */
static void
add(struct bindings *p, struct binding binding, const char *host, const char *port, bool is_numeric)
{
    struct socket_address found[RESOLVED_MAX];
    size_t count = 0;
    if (socket_resolve(host, port, is_numeric, found, RESOLVED_MAX, &count) != ST_OK) {
        report_error(p, binding.key, binding.text,
                     is_numeric ? "expected an IP address and a port, such as 0.0.0.0:9443"
                                : "the host name does not resolve");
        return;
    }
    for (size_t i = 0; i < count && p->count < BINDINGS_MAX; i++) {
        binding.at = found[i];
        p->items[p->count++] = binding;
    }
}

/* Adds a listener that follows the rules of src/net: the host is an IP address, and an
 * IPv6 socket does not accept IPv4. */
static void
add_plain(struct bindings *p, const char *key, const char *text)
{
    struct address a;
    if (text != NULL && text[0] != '\0' && address_parse(text, &a) == ST_OK)
        add(p, (struct binding){.key = key, .text = text}, a.host, a.port, true);
}

/* Adds the peer listener, which follows the rules of cluster/. The host can be a name,
 * an empty host means all addresses, and a single IPv6 socket also accepts IPv4. */
static void
add_cluster(struct bindings *p, const char *text)
{
    struct binding binding = {.key = "cluster-listen", .text = text};
    struct address a;
    size_t first = p->count;
    if (address_parse(text, &a) != ST_OK)
        return;
    if (a.host[0] == '\0') {
        add(p, binding, "0.0.0.0", a.port, true);
        add(p, binding, "::", a.port, true);
        return;
    }
    struct sockaddr_storage numeric;
    /* A name may resolve only on the node's machine. */
    if (p->extent == LISTEN_CHECK_VALUES && address_numeric(&a, &numeric) != ST_OK)
        return;
    add(p, binding, a.host, a.port, false);
    if (p->count == first + 1)
        p->items[first].is_dual = p->items[first].at.storage.ss_family == AF_INET6;
}

/* --- port conflicts --- */

static in_port_t
port_of(const struct sockaddr_storage *at)
{
    return at->ss_family == AF_INET ? ((const struct sockaddr_in *)at)->sin_port
                                    : ((const struct sockaddr_in6 *)at)->sin6_port;
}

static bool
is_any(const struct sockaddr_storage *at)
{
    return at->ss_family == AF_INET
               ? ((const struct sockaddr_in *)at)->sin_addr.s_addr == htonl(INADDR_ANY)
               : IN6_IS_ADDR_UNSPECIFIED(&((const struct sockaddr_in6 *)at)->sin6_addr);
}

static bool
conflicts_with(const struct binding *a, const struct binding *b)
{
    const struct sockaddr_storage *at_a = &a->at.storage;
    const struct sockaddr_storage *at_b = &b->at.storage;
    if (port_of(at_a) != port_of(at_b) || port_of(at_a) == 0)
        return false;
    if (at_a->ss_family != at_b->ss_family)
        return (a->is_dual && is_any(at_a)) || (b->is_dual && is_any(at_b));
    return is_any(at_a) || is_any(at_b) || address_equal(at_a, at_b);
}

static void
check_ports(struct bindings *p)
{
    char what[256];
    for (size_t i = 0; i < p->count; i++)
        for (size_t k = 0; k < i; k++) {
            const struct binding *a = &p->items[i];
            const struct binding *b = &p->items[k];
            if (a->text == b->text || !conflicts_with(a, b))
                continue;
            (void)snprintf(what, sizeof what, "the port is already used by %s = %s", b->key,
                           b->text);
            report_error(p, a->key, a->text, what);
            break;
        }
}

/* --- local addresses --- */

/* Returns an errno value if this machine lacks the address or its address family.
 * Returns 0 otherwise, even if the port is in use or privileged. */
static int
try_bind(const struct binding *p)
{
    int on = 1;
    int error = 0;
    int fd = socket(p->at.storage.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return errno;
    (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (p->at.storage.ss_family == AF_INET6)
        (void)setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &on, sizeof on);
    if (bind(fd, (const struct sockaddr *)&p->at.storage, p->at.size) != 0 &&
        errno == EADDRNOTAVAIL)
        error = errno;
    (void)close(fd);
    return error;
}

/* Checks that each configured address can be bound. If it resolves to several
 * addresses, one is sufficient, because the machine may have only IPv4. */
static void
check_machine(struct bindings *p)
{
    size_t i = 0;
    while (i < p->count) {
        const struct binding *first = &p->items[i];
        int error = 0;
        bool is_any_bound = false;
        for (; i < p->count && p->items[i].text == first->text; i++) {
            int one = try_bind(&p->items[i]);
            is_any_bound = is_any_bound || one == 0;
            error = one != 0 ? one : error;
        }
        if (!is_any_bound)
            report_error(p, first->key, first->text, strerror(error));
    }
}

bool
config_listen_check(const struct config *c, enum listen_check extent, struct bytes *errors)
{
    struct bindings p = {.extent = extent, .errors = errors};
    for (size_t id = 0; id < LISTENER_COUNT; id++)
        for (size_t i = 0; i < c->listen[id].count; i++)
            add_plain(&p, LISTENER_INFO[id].key, c->listen[id].addresses[i]);
    add_cluster(&p, c->cluster_listen);
    add_plain(&p, "metrics-listen", c->metrics_listen);
    check_ports(&p);
    if (extent == LISTEN_CHECK_MACHINE)
        check_machine(&p);
    return errors->size == 0;
}
