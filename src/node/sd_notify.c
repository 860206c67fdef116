/* Implements sd_notify(3) on a non-blocking datagram socket, including the watchdog
 * timer. */
#include "node/sd_notify.h"
#include "base/now.h"
#include "base/text/text.h"

#include <errno.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define TEXT_MAX 256

static uint64_t
read_number(const char *name)
{
    const char *text = getenv(name);
    uint64_t number;
    return text != NULL && decimal_parse(slice_from_text(text), UINT64_MAX, &number) ? number : 0;
}

static void
open_watchdog(struct notify *n)
{
    uint64_t pid = read_number("WATCHDOG_PID");
    if (pid == 0 || pid == (uint64_t)getpid())
        n->watchdog_ms = read_number("WATCHDOG_USEC") / 1000;
}

void
notify_open(struct notify *n)
{
    const char *name = getenv("NOTIFY_SOCKET");
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    *n = (struct notify){.fd = -1};
    if (name == NULL || (name[0] != '/' && name[0] != '@'))
        return;
    size_t size = strlen(name);
    if (size < 2 || size > sizeof address.sun_path - 1)
        return;
    memcpy(address.sun_path, name, size);
    if (name[0] == '@')
        /* An abstract name is delimited by the address length. */
        address.sun_path[0] = '\0';
    socklen_t length =
        (socklen_t)(offsetof(struct sockaddr_un, sun_path) + size + (name[0] == '/'));
    n->fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (n->fd >= 0 && connect(n->fd, (struct sockaddr *)&address, length) != 0)
        notify_close(n);
    else
        open_watchdog(n);
}

void
notify_close(struct notify *n)
{
    if (n->fd >= 0)
        close(n->fd);
    n->fd = -1;
    n->watchdog_ms = 0;
}

static void
send_text(struct notify *n, const char *text)
{
    if (n->fd >= 0)
        (void)send(n->fd, text, strlen(text), MSG_NOSIGNAL | MSG_DONTWAIT);
}

void
notify_ready(struct notify *n)
{
    send_text(n, "READY=1\nSTATUS=Running\n");
}

void
notify_reloading(struct notify *n)
{
    char text[TEXT_MAX];
    (void)snprintf(text, sizeof text, "RELOADING=1\nMONOTONIC_USEC=%llu\nSTATUS=Reloading\n",
                   (unsigned long long)now_monotonic_us());
    send_text(n, text);
}

void
notify_stopping(struct notify *n)
{
    send_text(n, "STOPPING=1\nSTATUS=Stopping\n");
}

void
notify_extend(struct notify *n, uint64_t extend_ms, const char *status)
{
    char text[TEXT_MAX];
    (void)snprintf(text, sizeof text, "EXTEND_TIMEOUT_USEC=%llu\nSTATUS=%s\n",
                   (unsigned long long)extend_ms * 1000, status);
    send_text(n, text);
}

void
notify_tick(struct notify *n, uint64_t now_ms)
{
    if (n->fd < 0 || n->watchdog_ms == 0 || now_ms < n->next_ms)
        return;
    n->next_ms = now_ms + n->watchdog_ms / 2;
    send_text(n, "WATCHDOG=1\n");
}

uint64_t
notify_deadline(const struct notify *n)
{
    return n->fd < 0 || n->watchdog_ms == 0 ? UINT64_MAX : n->next_ms;
}
