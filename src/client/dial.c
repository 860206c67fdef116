/* Parses URLs and opens non-blocking sockets. */
#include "client/dial.h"

#include "base/now.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define WSS        "wss://"
#define HTTPS      "https://"
#define SEPARATORS ", \t\n"

/* Parses an optional ":PORT" that extends to end. Returns NULL or an error message. */
static const char *
parse_port(const char *at, const char *end, char *out, size_t out_size)
{
    size_t size = (size_t)(end - at);
    if (size == 0) {
        (void)snprintf(out, out_size, "443");
        return NULL;
    }
    if (*at != ':' || size == 1 || size > out_size || strspn(at + 1, "0123456789") < size - 1)
        return "the port is not a number";
    (void)snprintf(out, out_size, "%.*s", (int)size - 1, at + 1);
    long number = strtol(out, NULL, 10);
    return number > 0 && number <= 65535 ? NULL : "the port must be from 1 to 65535";
}

const char *
dial_parse(struct slice url, struct dial_address *ret_address)
{
    char text[DIAL_URLS_MAX];
    if (url.size >= sizeof text)
        return "the URL is too long";
    (void)snprintf(text, sizeof text, "%.*s", (int)url.size, (const char *)url.data);
    ret_address->is_https = slice_begins_with(url, HTTPS);
    if (!ret_address->is_https && !slice_begins_with(url, WSS))
        return "the scheme must be wss:// or https://";
    const char *host = text + strlen(ret_address->is_https ? HTTPS : WSS);
    const char *end = host + strcspn(host, "/?#");
    const char *bracket = *host == '[' ? memchr(host, ']', (size_t)(end - host)) : NULL;
    const char *colon = memchr(host, ':', (size_t)(end - host));
    const char *port = bracket != NULL ? bracket + 1 : colon != NULL ? colon : end;
    host += bracket != NULL;
    size_t size = (size_t)((bracket != NULL ? bracket : port) - host);
    if (size == 0 || size >= sizeof ret_address->host || *host == '[')
        return "the host is missing or invalid";
    if (memchr(host, '@', (size_t)(end - host)) != NULL)
        return "a URL must not contain credentials";
    const char *queue = end + (*end == '/');
    if (ret_address->is_https && queue[0] != '\0')
        return "an https URL must not have a path";
    const char *plain = name_plain_text(queue);
    if (strpbrk(plain, "/?#\r\n") != NULL || strlen(plain) > TOPIC_NAME_BYTES)
        return "the path is not the name of a queue or topic";
    memcpy(ret_address->queue, queue, strlen(queue) + 1);
    memcpy(ret_address->host, host, size);
    ret_address->host[size] = '\0';
    return parse_port(port, end, ret_address->port, sizeof ret_address->port);
}

bool
dial_next_url(const char **at, struct slice *ret_url)
{
    const char *begin = *at + strspn(*at, SEPARATORS);
    size_t size = strcspn(begin, SEPARATORS);
    *at = begin + size;
    *ret_url = slice_of(begin, size);
    return size > 0;
}

bool
dial_is_https(const char *urls)
{
    struct slice url;
    return dial_next_url(&urls, &url) && slice_begins_with(url, HTTPS);
}

bool
dial_wait(int fd, short events, uint64_t deadline_ms)
{
    struct pollfd p = {.fd = fd, .events = events};
    for (;;) { /* Bounded by the deadline. */
        uint64_t now = now_monotonic_ms();
        if (now >= deadline_ms)
            return false;
        int n = poll(&p, 1, (int)(deadline_ms - now));
        if (n > 0)
            return true;
        if (n < 0 && errno != EINTR)
            return false;
    }
}

int
dial_begin(const struct sockaddr *address, socklen_t size)
{
    int one = 1;
    int fd = socket(address->sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return -1;
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
    if (connect(fd, address, size) == 0 || errno == EINPROGRESS)
        return fd;
    int error = errno;
    (void)close(fd);
    errno = error;
    return -1;
}
