/* Parses the header of the PROXY protocol, versions 1 and 2, with which a TCP proxy reports its
 * client's address. The specification is HAProxy's doc/proxy-protocol.txt. */
#ifndef HF_PROTOCOL_PROXY_HEADER_H
#define HF_PROTOCOL_PROXY_HEADER_H

#include "base/text/ip.h"

#define PROXY_HEADER_MAX_BYTES 4096

struct proxy_header {
    size_t size_bytes;
    /* The version is 0 if the header names no TCP client, as in a proxy's health check. */
    struct ip_address client;
};

/* Parses the header at the start of data. Returns ST_INVALID if it is malformed or too long.
 * Returns ST_AGAIN if it is incomplete, in which case all of data belongs to the header and is
 * shorter than PROXY_HEADER_MAX_BYTES. */
enum status proxy_header_parse(struct slice data, struct proxy_header *ret_header) MUST_USE;

#endif
