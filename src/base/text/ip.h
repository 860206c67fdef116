/* Parses, formats and matches IP addresses. An IPv4-mapped IPv6 address is always converted to
 * IPv4, so a client has one address regardless of how a proxy writes it. Thread-safe. */
#ifndef HF_BASE_IP_H
#define HF_BASE_IP_H

#include "base/bytes.h"

#define IP_TEXT_BYTES   64
#define IP_NETWORKS_MAX 32

struct ip_address {
    uint8_t version;   /* 4, 6, or 0 if the address is unknown. */
    uint8_t bytes[16]; /* In network order. An IPv4 address is followed by zeros. */
    uint16_t port;     /* 0 if the port is unknown. */
};

/* A set of networks. A zeroed struct is empty. */
struct ip_networks {
    struct ip_network {
        struct ip_address address;
        uint8_t prefix_bits;
    } items[IP_NETWORKS_MAX];
    size_t count;
};

/* Returns the address that consists of 4 or 16 bytes in network order. */
struct ip_address ip_from_bytes(struct slice bytes, uint16_t port);
/* Parses "192.0.2.1" or "2001:db8::1". Returns false if text is anything else. */
bool ip_parse(struct slice text, struct ip_address *ret_address) MUST_USE;
/* Writes "192.0.2.1:50000", "[2001:db8::1]:50000" or "unknown". */
void ip_format(const struct ip_address *address, char ret_text[IP_TEXT_BYTES]);

/* Adds an address or a network such as "192.0.2.0/24". Returns false if text is malformed, has the
 * prefix length 0, or does not fit in the set. */
bool ip_networks_add(struct ip_networks *set, struct slice text) MUST_USE;
/* Returns true if one of the networks contains the address. */
bool ip_networks_contain(const struct ip_networks *set, const struct ip_address *address);
/* Works like ip_networks_contain() for an address that `proxy` has reported. The loopback address
 * of another host is not this host's, so it is in no network. */
bool ip_networks_contain_reported(const struct ip_networks *set,
                                  const struct ip_address *address,
                                  const struct ip_address *proxy);

#endif
