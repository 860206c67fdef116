/* Parses and formats network addresses of the form "host:port" and "[v6]:port". No
 * function performs I/O or resolves a name. */
#ifndef HF_CLUSTER_ADDRESS_H
#define HF_CLUSTER_ADDRESS_H

#include "base/status.h"

#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

#define ADDRESS_TEXT_MAX 128

struct address {
    /* The host without brackets, or "" if it was empty or "*". */
    char host[ADDRESS_TEXT_MAX];
    char port[6]; /* The port in decimal, from 0 to 65535. */
};

/* Splits text into host and port. Returns ST_INVALID if the port is missing or out of
 * range, the host is too long, or an IPv6 address lacks matching brackets. */
enum status address_parse(const char *text, struct address *ret_address) MUST_USE;

/* Converts an address whose host is an IP literal to a socket address. Returns
 * ST_NOTFOUND if the host is a name. */
enum status address_numeric(const struct address *address,
                            struct sockaddr_storage *ret_addr) MUST_USE;

/* Returns true if a and b have the same family, IP address and port. */
bool address_equal(const struct sockaddr_storage *a, const struct sockaddr_storage *b);
/* Writes the IP address of addr, without the port, to out. Writes "unknown" for other
 * address families. */
void address_format_ip(const struct sockaddr_storage *addr, char out[64]);

/* Returns the length of addr in bytes, as bind() and connect() expect it. */
socklen_t address_size(const struct sockaddr_storage *addr);

#endif
