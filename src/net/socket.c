/* Implements the socket helpers.
 *
 * A host that has vanished sends no reset, so only its silence reveals it. The kernel of a live host
 * acknowledges our data, keepalives and window probes, even while its application is busy. A client is
 * therefore unreachable if none of its packets has arrived for too long.
 *
 * TCP_USER_TIMEOUT cannot be used for this. Linux also applies it to a live peer whose receive window
 * is closed, which is the normal state of a worker that runs a job while it has prefetched messages. */
#include "net/socket.h"

#include "base/log.h"
#include "base/minmax.h"
#include "base/now.h"

#include <arpa/inet.h>
#include <errno.h>
#include <linux/sockios.h>
#include <linux/tcp.h>
#include <netdb.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#define BACKLOG              4096
/* Keepalives make an idle client's host answer. Their count is so high that the kernel never ends a
 * connection before socket_reach_left_ms() does, which would leave the end without a reason. */
#define KEEPALIVE_IDLE_SECS  30
#define KEEPALIVE_EVERY_SECS 10
#define KEEPALIVE_COUNT      30
/* The kernel probes a closed window as rarely as every 120 s. This limit allows one lost probe. */
#define CLOSED_REACH_MS      270000
/* The limit on unsent data in a socket's kernel buffer. Further output waits in the
 * process. The kernel would otherwise buffer megabytes for a client that does not
 * read. */
#define UNSENT_MAX_BYTES     (256 << 10)

static void
set_option(int fd, int level, int option, int value)
{
    /* An unsupported option is no reason to reject a client. */
    (void)setsockopt(fd, level, option, &value, sizeof(value));
}

void
socket_tune(int fd)
{
    set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1);
    set_option(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
    set_option(fd, IPPROTO_TCP, TCP_KEEPIDLE, KEEPALIVE_IDLE_SECS);
    set_option(fd, IPPROTO_TCP, TCP_KEEPINTVL, KEEPALIVE_EVERY_SECS);
    set_option(fd, IPPROTO_TCP, TCP_KEEPCNT, KEEPALIVE_COUNT);
    set_option(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, UNSENT_MAX_BYTES);
}

void
socket_cork(int fd, bool is_corked)
{
    set_option(fd, IPPROTO_TCP, TCP_CORK, is_corked);
}

enum status
socket_split(const char *text, char ret_host[128], char ret_port[8])
{
    const char *host = text;
    const char *colon = strrchr(text, ':');
    if (colon == NULL || strlen(colon + 1) == 0 || strlen(colon + 1) > 5)
        return ST_INVALID;
    size_t host_size = (size_t)(colon - text);
    if (text[0] == '[') {
        if (host_size < 3 || colon[-1] != ']')
            return ST_INVALID;
        host++;
        host_size -= 2;
    }
    if (host_size == 0 || host_size > 127)
        return ST_INVALID;
    memcpy(ret_host, host, host_size);
    ret_host[host_size] = '\0';
    memcpy(ret_port, colon + 1, strlen(colon + 1) + 1);
    return ST_OK;
}

enum status
socket_resolve(const char *host,
               const char *port,
               bool is_numeric,
               struct socket_address *ret_addresses,
               size_t max,
               size_t *ret_count)
{
    struct addrinfo hints = {
        .ai_family = AF_UNSPEC,
        .ai_socktype = SOCK_STREAM,
        .ai_flags = AI_NUMERICSERV | (is_numeric ? AI_NUMERICHOST : 0),
    };
    struct addrinfo *found = NULL;
    if (getaddrinfo(host, port, &hints, &found) != 0)
        return ST_NOTFOUND;
    size_t count = 0;
    for (const struct addrinfo *a = found; a != NULL && count < max; a = a->ai_next) {
        if (a->ai_addrlen > sizeof(ret_addresses->storage))
            continue;
        memset(&ret_addresses[count], 0, sizeof(ret_addresses[count]));
        memcpy(&ret_addresses[count].storage, a->ai_addr, a->ai_addrlen);
        ret_addresses[count++].size = a->ai_addrlen;
    }
    freeaddrinfo(found);
    if (count == 0)
        return ST_NOTFOUND;
    *ret_count = count;
    return ST_OK;
}

static int
try_listen(const struct socket_address *address)
{
    int fd = socket(address->storage.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return -1;
    /* SO_REUSEPORT is not set, because a second node on the same port must fail. */
    set_option(fd, SOL_SOCKET, SO_REUSEADDR, 1);
    if (address->storage.ss_family == AF_INET6)
        set_option(fd, IPPROTO_IPV6, IPV6_V6ONLY, 1);
    if (bind(fd, (const struct sockaddr *)&address->storage, address->size) == 0 &&
        listen(fd, BACKLOG) == 0)
        return fd;
    int error = errno;
    (void)close(fd);
    errno = error;
    return -1;
}

enum status
socket_listen(const char *text, int *ret_fd)
{
    char host[128];
    char port[8];
    struct socket_address address;
    size_t count;
    if (socket_split(text, host, port) != ST_OK ||
        socket_resolve(host, port, true, &address, 1, &count) != ST_OK) {
        log_event(LOG_ERROR, "listen.failed", "address=%s reason=%s", log_quote(text),
                  "\"not an address and port\"");
        return ST_INVALID;
    }
    int fd = try_listen(&address);
    if (fd < 0) {
        int error = errno;
        log_event(LOG_ERROR, "listen.failed", "address=%s reason=%s", log_quote(text),
                  log_quote(strerror(error)));
        return error == EADDRINUSE ? ST_EXISTS : ST_IO;
    }
    *ret_fd = fd;
    return ST_OK;
}

/* Returns the kernel's state of a connection. The fields that the kernel does not provide are 0. */
static struct tcp_info
info_of(int fd)
{
    struct tcp_info info = {0};
    socklen_t size = sizeof(info);
    return getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) == 0 ? info : (struct tcp_info){0};
}

uint64_t
socket_last_received_ms(int fd)
{
    uint32_t silent_ms = info_of(fd).tcpi_last_data_recv;
    /* Read the clock after getsockopt(). A delay between the two then makes the client
     * appear more recently active, never less. */
    return now_monotonic_ms() - silent_ms;
}

uint64_t
socket_reach_left_ms(int fd)
{
    struct tcp_info info = info_of(fd);
    /* Before Linux 5.4, the window is not reported, and the longer limit always applies. */
    return excess_u64(info.tcpi_snd_wnd == 0 ? CLOSED_REACH_MS : SOCKET_REACH_MS,
                      min_u64(info.tcpi_last_ack_recv, info.tcpi_last_data_recv));
}

static size_t
queued_bytes(int fd, unsigned queue)
{
    int size = 0;
    return ioctl(fd, queue, &size) == 0 ? (size_t)size : 0;
}

size_t
socket_unread_bytes(int fd)
{
    return queued_bytes(fd, SIOCINQ);
}

size_t
socket_unsent_bytes(int fd)
{
    return queued_bytes(fd, SIOCOUTQNSD);
}

size_t
socket_unacked_bytes(int fd)
{
    return queued_bytes(fd, SIOCOUTQ);
}

void
socket_set_reset(int fd, bool resets)
{
    const struct linger linger = {.l_onoff = resets, .l_linger = 0};
    (void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &linger, sizeof linger);
}

void
socket_reset(int fd)
{
    /* connect(2) documents this way to dissolve a connection. */
    const struct sockaddr none = {.sa_family = AF_UNSPEC};
    (void)connect(fd, &none, sizeof none);
}

struct ip_address
socket_ip(const struct sockaddr_storage *address)
{
    const struct sockaddr_in *v4 = (const struct sockaddr_in *)address;
    const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *)address;
    if (address->ss_family == AF_INET)
        return ip_from_bytes(slice_of(&v4->sin_addr, sizeof v4->sin_addr), ntohs(v4->sin_port));
    if (address->ss_family == AF_INET6)
        return ip_from_bytes(slice_of(&v6->sin6_addr, sizeof v6->sin6_addr), ntohs(v6->sin6_port));
    return (struct ip_address){0};
}

uint16_t
socket_port(int fd)
{
    struct sockaddr_storage address = {0};
    socklen_t size = sizeof(address);
    if (getsockname(fd, (struct sockaddr *)&address, &size) != 0)
        return 0;
    return socket_ip(&address).port;
}

bool
socket_listen_again(int fd)
{
    struct sockaddr_storage address = {0};
    socklen_t size = sizeof(address);
    /* shutdown() releases the port only if the kernel chose it. Otherwise bind() reports EINVAL,
     * or EACCES for a privileged port. */
    return getsockname(fd, (struct sockaddr *)&address, &size) == 0 &&
           (bind(fd, (struct sockaddr *)&address, size) == 0 || errno != EADDRINUSE) &&
           listen(fd, BACKLOG) == 0;
}
