/* Implements IP addresses and networks with inet_pton() and inet_ntop(). */
#include "base/text/ip.h"

#include "base/text/text.h"

#include <arpa/inet.h>
#include <assert.h>
#include <stdio.h>
#include <string.h>

struct ip_address
ip_from_bytes(struct slice bytes, uint16_t port)
{
    static const uint8_t mapped[12] = {[10] = 0xff, [11] = 0xff};
    assert(bytes.size == 4 || bytes.size == 16);
    if (bytes.size == 16 && memcmp(bytes.data, mapped, sizeof mapped) == 0)
        bytes = slice_of(bytes.data + sizeof mapped, 4);
    struct ip_address address = {.version = bytes.size == 4 ? 4 : 6, .port = port};
    memcpy(address.bytes, bytes.data, bytes.size);
    return address;
}

bool
ip_parse(struct slice text, struct ip_address *ret_address)
{
    char copy[INET6_ADDRSTRLEN] = "";
    uint8_t bytes[16];
    if (text.size == 0 || text.size >= sizeof copy || memchr(text.data, 0, text.size) != NULL)
        return false;
    memcpy(copy, text.data, text.size);
    bool is_v6 = strchr(copy, ':') != NULL;
    if (inet_pton(is_v6 ? AF_INET6 : AF_INET, copy, bytes) != 1)
        return false;
    *ret_address = ip_from_bytes(slice_of(bytes, is_v6 ? 16 : 4), 0);
    return true;
}

void
ip_format(const struct ip_address *address, char ret_text[IP_TEXT_BYTES])
{
    char host[INET6_ADDRSTRLEN];
    bool is_v6 = address->version == 6;
    if (address->version == 0 ||
        inet_ntop(is_v6 ? AF_INET6 : AF_INET, address->bytes, host, sizeof host) == NULL)
        (void)snprintf(ret_text, IP_TEXT_BYTES, "unknown");
    else
        (void)snprintf(ret_text, IP_TEXT_BYTES, is_v6 ? "[%s]:%u" : "%s:%u", host,
                       (unsigned)address->port);
}

bool
ip_networks_add(struct ip_networks *set, struct slice text)
{
    struct ip_address address;
    const uint8_t *slash = text.size == 0 ? NULL : memchr(text.data, '/', text.size);
    size_t size = slash == NULL ? text.size : (size_t)(slash - text.data);
    if (set->count == IP_NETWORKS_MAX || !ip_parse(slice_of(text.data, size), &address))
        return false;
    uint64_t bits = address.version == 4 ? 32 : 128;
    if (slash != NULL &&
        (!decimal_parse(slice_of(slash + 1, text.size - size - 1), bits, &bits) || bits == 0))
        return false;
    set->items[set->count++] = (struct ip_network){address, (uint8_t)bits};
    return true;
}

static bool
is_in_network(const struct ip_network *network, const struct ip_address *address)
{
    const uint8_t *prefix = network->address.bytes;
    unsigned whole = network->prefix_bits / 8u;
    unsigned bits = network->prefix_bits % 8u;
    return network->address.version == address->version &&
           memcmp(prefix, address->bytes, whole) == 0 &&
           (bits == 0 || (prefix[whole] ^ address->bytes[whole]) >> (8 - bits) == 0);
}

bool
ip_networks_contain(const struct ip_networks *set, const struct ip_address *address)
{
    for (size_t i = 0; i < set->count; i++)
        if (is_in_network(&set->items[i], address))
            return true;
    return false;
}

static bool
is_loopback(const struct ip_address *address)
{
    static const struct ip_network v4 = {{.version = 4, .bytes = {127}}, 8};
    static const struct ip_network v6 = {{.version = 6, .bytes = {[15] = 1}}, 128};
    return is_in_network(&v4, address) || is_in_network(&v6, address);
}

bool
ip_networks_contain_reported(const struct ip_networks *set,
                             const struct ip_address *address,
                             const struct ip_address *proxy)
{
    return ip_networks_contain(set, address) && (!is_loopback(address) || is_loopback(proxy));
}
