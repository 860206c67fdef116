/* Determines the address of a connection's client, which a trusted proxy can report.
 *
 * A peer in proxy-protocol-from must begin with exactly one PROXY header. If the header were
 * optional, a client could supply its own through a proxy that sends none. Such a peer passes on its
 * client's bytes, so X-Forwarded-For counts only if that client is itself a trusted HTTP proxy.
 *
 * The address selects limits and appears in logs. It never grants a permission. */
#include "net/conn/conn_steps.h"

#include "base/log.h"
#include "protocol/proxy_header.h"

#include <errno.h>
#include <string.h>

_Static_assert(PROXY_HEADER_MAX_BYTES <= PREAUTH_FREE_BYTES, "a header needs no memory accounting");

void
conn_set_peer(struct conn *c, const struct ip_address *peer)
{
    const struct net_shared *shared = c->worker->shared;
    c->stream.sender = *peer;
    ip_format(peer, c->stream.peer_address);
    c->needs_proxy_header = ip_networks_contain(&shared->tcp_proxies, peer);
    if (!c->needs_proxy_header && ip_networks_contain(&shared->http_proxies, peer))
        c->stream.http_proxies = &shared->http_proxies;
}

void
conn_set_client(struct conn *c, const struct ip_address *client)
{
    ip_format(client, c->stream.peer_address);
    if (c->admission == NULL)
        return;
    /* conn_check_preauth() charges the memory to the new address. */
    (void)!conn_charge_preauth(c, 0);
    admission_set_source(c->pool, c->admission, client);
}

static void
use_header(struct conn *c, const struct ip_address *client)
{
    const struct ip_networks *http_proxies = &c->worker->shared->http_proxies;
    bytes_fini(&c->rest);
    c->needs_proxy_header = false;
    if (client->version == 0)
        return;
    if (ip_networks_contain_reported(http_proxies, client, &c->stream.sender))
        c->stream.http_proxies = http_proxies;
    c->stream.sender = *client;
    conn_set_client(c, client);
}

static void
reject_header(struct conn *c)
{
    /* Omit the port, so that the rate limit recognizes repeated lines. */
    struct slice host = stream_peer_host(&c->stream);
    log_limited(LOG_WARN, "proxy.rejected", "address=%.*s protocol=%s reason=%s", (int)host.size,
                (const char *)host.data, log_quote(c->listener->name),
                log_quote("the address is in proxy-protocol-from but sent no valid PROXY header"));
    conn_drop(c, "invalid PROXY header");
}

bool
conn_read_proxy_header(struct conn *c)
{
    /* Peek first, because the bytes after the header must stay in the socket for OpenSSL. */
    uint8_t *data = c->worker->buffer;
    size_t saved = c->rest.size;
    ssize_t got = recv(c->fd, data + saved, PROXY_HEADER_MAX_BYTES - saved, MSG_PEEK);
    if (got <= 0) {
        if (got == 0 || (errno != EAGAIN && errno != EINTR))
            conn_drop(c, "closed before the end of the PROXY header");
        return false;
    }
    if (saved > 0)
        memcpy(data, c->rest.data, saved);
    struct proxy_header header;
    enum status status = proxy_header_parse(slice_of(data, saved + (size_t)got), &header);
    explicit_bzero(data + saved, (size_t)got); /* A password may follow the header. */
    if (status == ST_INVALID) {
        reject_header(c);
        return false;
    }
    size_t size = status == ST_OK ? header.size_bytes - saved : (size_t)got;
    if (recv(c->fd, data, size, 0) != (ssize_t)size) {
        conn_drop(c, "read failed");
        return false;
    }
    c->worker->counts.received_bytes_total += size;
    if (status == ST_OK)
        use_header(c, &header.client);
    else
        bytes_put(&c->rest, data, size);
    return status == ST_OK;
}
