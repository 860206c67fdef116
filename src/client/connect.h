/* Connects to the first node that responds, among all addresses of all URLs.
 *
 * The attempts start one after another at short intervals, as in RFC 8305. An
 * unresponsive node therefore causes only a short delay instead of a full timeout. The
 * first attempt that succeeds is used, and the others are closed. */
#ifndef HF_CLIENT_CONNECT_H
#define HF_CLIENT_CONNECT_H

#include "base/bytes.h"

#define CONNECT_ATTEMPTS_MAX 32  /* Further addresses are ignored. */
#define CONNECT_NEXT_MS      250 /* The interval between the starts of attempts. */

struct ssl_session_st;
struct wsclient;

struct connect_options {
    const char *urls;  /* URLs as in dial.h, separated by commas or spaces. */
    const char *ca;    /* A PEM file of trusted CAs, or NULL for the system store. */
    const char *pins;  /* Replaces ca unless it is NULL. See client_tls_new(). */
    const char *host;  /* The queue's host name, or NULL to use the host of each URL. */
    const char *queue; /* Replaces the path of each URL, unless it is NULL. */
    uint64_t timeout_ms;
    /* On input, the index of the address to try first. On output, the index of the
     * address that succeeded or was tried last. If NULL, the first address is tried
     * first. */
    size_t *next_address;
    /* The caller's variable for TLS session resumption, or NULL to disable resumption.
     * The variable holds the session to resume, or NULL before the first connection. On
     * success, connect_any() replaces that session with the new one, which the caller
     * frees with client_tls_free_session(). */
    struct ssl_session_st **session;
    /* True if the caller handles retries itself. No further attempt starts after a node
     * has accepted and then closed a connection. */
    bool is_one_try;
    /* True if error messages should name holdfastctl flags instead of library
     * options. */
    bool has_flags;
    /* Polled at least ten times per second. Returning true ends the attempts like a
     * timeout. May be NULL. */
    bool (*is_cancelled_cb)(void *context);
    void *context;
};

/* Checks that all URLs are valid and have the same scheme. Returns NULL if they do, or
 * else a one-line error message, which may be stored in ret_reason. */
const char *connect_check_urls(const char *urls, char *ret_reason, size_t size) MUST_USE;
/* Opens a WebSocket to any node. Retries until the timeout while the cluster has no
 * leader, and otherwise fails as soon as all addresses have failed.
 *
 * On failure, appends the cause for each address to reason. Returns the status of the
 * attempt that progressed furthest, which is ST_TIMEOUT or an error of
 * handshake_step(). Returns ST_CORRUPT if the CA file contains no certificate. */
enum status connect_any(const struct connect_options *options,
                        struct bytes *reason,
                        struct wsclient **ret_client) MUST_USE;

#endif
