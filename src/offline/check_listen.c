/* Config listen: the addresses are compared with each other, and bound for a moment to
 * see whether this machine has them. Who else has a port just now does not matter. */
#include "offline/check_listen.h"

#include "cluster/address.h"
#include "net/socket.h"

#include <errno.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define PLACES_MAX      (6 * CONFIG_LISTEN_MAX + 2 * OF_ONE_NAME_MAX)
#define OF_ONE_NAME_MAX 8

/* One socket that a start would open. */
struct place {
    const char *key;
    const char *text;
    struct socket_address at;
    bool is_dual; /* an IPv6 socket that takes IPv4 as well */
};

struct places {
    const struct config *config;
    struct place items[PLACES_MAX];
    size_t count;
    bool is_valid;
};

static void
complain(struct places *p, const char *key, const char *text, const char *what)
{
    (void)fprintf(stderr, "holdfastd: %s: %s: %s: %s\n", p->config->file, key, text,
                  what);
    p->is_valid = false;
}

/* The addresses of host; is_numeric: it may not be a name. */
static void
add(struct places *p,
    struct place place,
    const char *host,
    const char *port,
    bool is_numeric)
{
    struct socket_address found[OF_ONE_NAME_MAX];
    size_t count = 0;
    if (socket_resolve(host, port, is_numeric, found, OF_ONE_NAME_MAX, &count) !=
        ST_OK) {
        complain(p, place.key, place.text,
                 is_numeric ? "an IP address and a port are wanted, as in 0.0.0.0:9443"
                            : "the name has no address");
        return;
    }
    for (size_t i = 0; i < count && p->count < PLACES_MAX; i++) {
        place.at = found[i];
        p->items[p->count++] = place;
    }
}

/* As src/net listens: at an address, and IPv6 apart from IPv4. */
static void
add_plain(struct places *p, const char *key, const char *text)
{
    struct address a;
    if (text != NULL && text[0] != '\0' && address_parse(text, &a) == ST_OK)
        add(p, (struct place){.key = key, .text = text}, a.host, a.port, true);
}

static void
add_all(struct places *p, const char *key, const struct config_listen *l)
{
    for (size_t i = 0; i < l->count; i++)
        add_plain(p, key, l->addresses[i]);
}

/* As src/cluster does: a name is good, without one all addresses are meant, and a lone
 * IPv6 socket takes IPv4 as well. */
static void
add_cluster(struct places *p, const char *text)
{
    struct place place = {.key = "cluster-listen", .text = text};
    struct address a;
    size_t first = p->count;
    if (address_parse(text, &a) != ST_OK)
        return;
    if (a.host[0] == '\0') {
        add(p, place, "0.0.0.0", a.port, true);
        add(p, place, "::", a.port, true);
        return;
    }
    add(p, place, a.host, a.port, false);
    if (p->count == first + 1)
        p->items[first].is_dual = p->items[first].at.storage.ss_family == AF_INET6;
}

/* --- two at one port --- */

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
is_taken_by(const struct place *a, const struct place *b)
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
check_ports(struct places *p)
{
    char what[256];
    for (size_t i = 0; i < p->count; i++)
        for (size_t k = 0; k < i; k++) {
            const struct place *a = &p->items[i];
            const struct place *b = &p->items[k];
            if (a->text == b->text || !is_taken_by(a, b))
                continue;
            (void)snprintf(what, sizeof what, "%s = %s has that port already", b->key,
                           b->text);
            complain(p, a->key, a->text, what);
            break;
        }
}

/* --- what the machine says --- */

/* errno of a bind that a start would fail at whoever runs, or 0. */
static int
try_bind(const struct place *p)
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

/* Of one text any address will do: the machine may have only IPv4. */
static void
check_machine(struct places *p)
{
    size_t i = 0;
    while (i < p->count) { /* bound: each once */
        const struct place *first = &p->items[i];
        int error = 0;
        bool is_some = false;
        for (; i < p->count && p->items[i].text == first->text; i++) {
            int one = try_bind(&p->items[i]);
            is_some = is_some || one == 0;
            error = one != 0 ? one : error;
        }
        if (!is_some)
            complain(p, first->key, first->text, strerror(error));
    }
}

bool
config_listen_check(const struct config *c)
{
    struct places p = {.config = c, .is_valid = true};
    add_all(&p, "websocket-listen", &c->websocket_listen);
    add_all(&p, "sqs-listen", &c->sqs_listen);
    add_all(&p, "sqs-tls-listen", &c->sqs_tls_listen);
    add_all(&p, "amqp-anonymous-listen", &c->amqp_anonymous_listen);
    add_all(&p, "amqp-listen", &c->amqp_listen);
    add_all(&p, "amqp-tls-listen", &c->amqp_tls_listen);
    add_all(&p, "admin-listen", &c->admin_listen);
    add_cluster(&p, c->cluster_listen);
    add_plain(&p, "metrics-listen", c->metrics_listen);
    check_ports(&p);
    check_machine(&p);
    return p.is_valid;
}
