/* Derives a queue name from a client's Host header. */
#include "base/limits.h"
#include "base/text/text.h"
#include "protocol/websocket/handshake.h"

#include <string.h>
#include <strings.h>

/* Returns true if the names are equal, ignoring case. */
static bool
is_same_name(struct slice a, const char *b)
{
    return a.size == strlen(b) && strncasecmp((const char *)a.data, b, a.size) == 0;
}

/* Returns true for an IP address, which is in brackets or ends in an all-digit label.
 * No DNS name ends in such a label. */
static bool
is_address(struct slice host)
{
    if (host.size == 0 || host.data[0] == '[')
        return true;
    for (size_t i = host.size; i > 0 && host.data[i - 1] != '.'; i--)
        if (host.data[i - 1] < '0' || host.data[i - 1] > '9')
            return false;
    return true;
}

static unsigned
count_dots(struct slice host)
{
    unsigned dots = 0;
    for (size_t i = 0; i < host.size; i++)
        dots += host.data[i] == '.';
    return dots;
}

/* Returns true if the host's first label, which is label_size bytes long, names a
 * queue. */
static bool
names_queue(struct slice host, size_t label_size, const char *domain)
{
    if (is_same_name(host, domain))
        return false;
    if (count_dots(host) >= 2)
        return true;
    return domain[0] != '\0' && label_size < host.size &&
           is_same_name(slice_after(host, label_size + 1), domain);
}

/* Returns true if c may occur in a queue name. A hyphen may not be the first or last
 * character. */
static bool
is_queue_char(uint8_t c, bool is_inner)
{
    return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || (c == '-' && is_inner);
}

enum status
http_queue_name(struct slice host, const char *domain, char out[64], size_t *ret_size)
{
    if (host.size > 0 && host.data[host.size - 1] == '.')
        host.size--; /* Remove the trailing dot of a fully qualified name. */
    const uint8_t *dot = host.size == 0 ? NULL : memchr(host.data, '.', host.size);
    size_t size = dot == NULL ? host.size : (size_t)(dot - host.data);
    if (is_address(host) || !names_queue(host, size, domain == NULL ? "" : domain)) {
        *ret_size = 0;
        return ST_OK;
    }
    if (size == 0 || size > LIMIT_HOST_LABEL_BYTES)
        return ST_INVALID;
    char name[LIMIT_HOST_LABEL_BYTES];
    for (size_t i = 0; i < size; i++) {
        uint8_t c = ascii_to_lower(host.data[i]);
        if (!is_queue_char(c, i > 0 && i + 1 < size))
            return ST_INVALID;
        name[i] = (char)c;
    }
    memcpy(out, name, size);
    *ret_size = size;
    return ST_OK;
}
