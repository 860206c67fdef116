/* Connect: to whichever node answers first, of all addresses of all URLs.
 *
 * They are tried in turn, each a short while after the one before, so that a node that
 * is silent costs a moment and not the time-out (RFC 8305 does so with the addresses of
 * one name). The first open WebSocket wins; the others are closed. */
#ifndef HF_CLIENT_CONNECT_H
#define HF_CLIENT_CONNECT_H

#include "base/bytes.h"

struct dial_address;
struct ssl_st;
struct wsclient;

struct connect_options {
    const char *urls; /* as in dial.h, with commas or spaces between */
    const char *ca;   /* PEM file; NULL: the system's */
    const char *host; /* of the queue; NULL: that of each URL */
    uint64_t timeout_ms;
    /* The number of the address to begin with, which becomes that of the one that
     * answered, or else was tried last. One more is the next address.
     * NULL: the first. */
    size_t *next_address;
    /* The caller makes its own pauses: once a node has taken a connection and ended it,
     * no more are begun. */
    bool is_one_try;
    bool has_flags; /* advice names holdfastctl's options, not the library's */
    /* Asked at least ten times a second; true ends it like the time. May be NULL. */
    bool (*is_cancelled_cb)(void *context);
    void *context;
};

/* NULL: all are URLs, and of one scheme; else one line: which is not, and why. */
const char *
connect_check_urls(const char *urls, char *ret_reason, size_t size) MUST_USE;
/* While the cluster has no leader it goes round until the time is over. Else it fails
 * as soon as all have; why gets a line for people with the cause of each. ST_NOTLEADER;
 * or of the one that got furthest: a status of handshake_step(), or
 * ST_TIMEOUT. ST_CORRUPT: there is no certificate in the file of ca. */
enum status connect_any(const struct connect_options *options,
                        struct bytes *reason,
                        struct wsclient **ret_client) MUST_USE;
/* The same for https URLs: TLS on a socket that does not block, and that SSL_free()
 * closes. ret_address: the URL that answered. */
enum status connect_any_tls(const struct connect_options *options,
                            struct bytes *reason,
                            struct dial_address *ret_address,
                            struct ssl_st **ret_ssl) MUST_USE;

#endif
