/* Each proxy appends the address of its peer to X-Forwarded-For, either to the last line or as a
 * new line. The entries to the left of an untrusted address are therefore under a client's control. */
#include "protocol/http/forwarded.h"

#include "protocol/http/header.h"

#include <string.h>

/* Parses an entry. Some proxies add brackets or a port, which are ignored. */
static bool
parse_entry(struct slice entry, struct ip_address *ret_address)
{
    struct slice host;
    if (ip_parse(entry, ret_address))
        return true;
    if (entry.size == 0 || !header_split_host(entry, &host))
        return false;
    if (host.size >= 2 && host.data[0] == '[')
        host = slice_of(host.data + 1, host.size - 2);
    return ip_parse(host, ret_address);
}

struct ip_address
forwarded_find_client(struct slice header,
                      const struct ip_networks *proxies,
                      const struct ip_address *sender)
{
    struct ip_address client = {0};
    while (header.size > 0) {
        struct slice name, list;
        if (!header_split_line(header_next_line(&header), &name, &list) ||
            !header_token_equal(name, "x-forwarded-for"))
            continue;
        for (size_t at = 0; at <= list.size;) {
            const uint8_t *comma = memchr(list.data + at, ',', list.size - at);
            size_t end = comma == NULL ? list.size : (size_t)(comma - list.data);
            struct ip_address entry;
            if (!parse_entry(header_trim(slice_of(list.data + at, end - at)), &entry))
                client.version = 0;
            else if (client.version == 0 || !ip_networks_contain_reported(proxies, &entry, sender))
                client = entry;
            at = end + 1;
        }
    }
    return client.version != 0 ? client : *sender;
}

void
forwarded_apply(struct stream *s, struct slice header)
{
    if (s->http_proxies == NULL)
        return;
    struct ip_address client = forwarded_find_client(header, s->http_proxies, &s->sender);
    s->ops->set_client(s, &client);
}
