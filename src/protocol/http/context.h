/* Site: what the connections of one network thread share. Pure. */
#ifndef HF_PROTOCOL_HTTP_CONTEXT_H
#define HF_PROTOCOL_HTTP_CONTEXT_H

#include "protocol/http/exchange.h"

#define HTTP_DOORS 4

struct http_site {
    const struct http_door *doors[HTTP_DOORS];
    void *tools[HTTP_DOORS]; /* of each door */
    size_t door_count;
    size_t max_body_bytes;
    const char *cors_origin; /* NULL: off; else a page's origin, or "*" */
    uint64_t random;         /* ids of requests follow from it */
    size_t asked_bytes;      /* in long calls that are with the core */
    struct bytes date;       /* as responses have it, of this second: */
    uint64_t date_secs;
};

/* The doors, 1 to HTTP_DOORS, are asked in order whether a request is theirs. random:
 * any number, another one for each site. cors_origin is borrowed. */
void http_site_init(struct http_site *site,
                    const struct http_door *const *doors,
                    size_t door_count,
                    const char *cors_origin,
                    uint64_t random);
void http_site_fini(struct http_site *site); /* when its connections are closed */

/* The next number for an exchange. */
uint64_t http_site_random(struct http_site *site);
/* "Sun, 06 Nov 1994 08:49:37 GMT". Borrowed until the next call. */
struct slice http_site_date(struct http_site *site, uint64_t wall_ms);
/* Its place among the doors; HTTP_DOORS: it is nobody's. */
size_t http_site_find(const struct http_site *site, const struct http_request *request);

#endif
