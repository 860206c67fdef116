/* Finds the client of a request that an HTTP proxy has forwarded. */
#ifndef HF_PROTOCOL_HTTP_FORWARDED_H
#define HF_PROTOCOL_HTTP_FORWARDED_H

#include "protocol/stream.h"

/* Returns the rightmost address of X-Forwarded-For that is not in `proxies`, or the leftmost if
 * all are. Ignores a malformed entry and everything to its left. Returns *sender if no address
 * remains. header is a header section that meets the conditions of header_next_line(). */
struct ip_address forwarded_find_client(struct slice header,
                                        const struct ip_networks *proxies,
                                        const struct ip_address *sender);

/* If the stream comes from a trusted HTTP proxy, attributes it to the client of the request with
 * this header section. Call it for every request, because clients share a proxy's connections. */
void forwarded_apply(struct stream *s, struct slice header);

#endif
