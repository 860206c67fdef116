/* Posts requests to one HTTP endpoint from many threads, and keeps the connections open.
 *
 * Redirects are not followed, and certificates are always verified. Any thread may call
 * endpoint_post(). */
#ifndef HF_CTL_TRANSPORT_ENDPOINT_H
#define HF_CTL_TRANSPORT_ENDPOINT_H

#include "base/limits.h"
#include "ctl/transport/outgoing.h"

/* The descriptors that libcurl needs for one request, while it resolves a name and connects. */
#define ENDPOINT_DESCRIPTORS 5

struct endpoint;

/* All members are borrowed. */
struct endpoint_request {
    struct slice headers; /* Lines of the form "Name: value", each followed by a NUL. */
    struct slice body;
    uint32_t connect_timeout_ms; /* The limit for DNS, connecting and TLS together. */
    /* Called at least once a second. If it returns true, the connection is closed. */
    bool (*is_cancelled_cb)(const void *context);
    const void *context;
};

struct endpoint_response {
    unsigned status; /* The HTTP status from 200, or 0 if there was no response. */
    bool is_sent;    /* False if the request cannot have reached the endpoint. */
    /* The header Retry-After, or 0 if it is absent, invalid or in the past. */
    uint64_t retry_after_secs;
    /* Unless the status is 2xx, "HTTP STATUS: " and the start of the body, or the cause of the
     * failure. It begins with "HTTP ", and has no control character and no part of a secret. */
    char reason[LIMIT_REASON_BYTES + 1];
};

/* Creates an endpoint with at most `concurrency` simultaneous requests. to->url must satisfy
 * outgoing_is_webhook_url(). Reasons contain no part of the URL or of `secrets`. The strings are
 * borrowed until endpoint_free(). Call it before any other thread starts. */
struct endpoint *endpoint_new(const struct outgoing *to,
                              struct slice secrets,
                              uint32_t concurrency,
                              uint32_t timeout_secs) MUST_USE;
/* Closes the connections. No request may be running. */
void endpoint_free(struct endpoint *e);

/* Sends a POST request, and blocks until it has ended. */
void endpoint_post(struct endpoint *e,
                   const struct endpoint_request *request,
                   struct endpoint_response *ret_response);

/* Returns true if the file has a certificate in PEM. */
bool endpoint_is_ca_file(const char *path);

#endif
