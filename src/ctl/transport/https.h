/* Sends control socket commands over HTTPS. The request line is posted to /v1/control
 * on a node's admin port, and the response body contains the bytes that the socket
 * would send. See holdfast-admin(7).
 *
 * By default, each request uses a new connection. A reused connection could close just as a
 * command is sent, and the client could not know whether a retry is safe. */
#ifndef HF_CTL_TRANSPORT_HTTPS_H
#define HF_CTL_TRANSPORT_HTTPS_H

#include "ctl/transport/access_key.h"

#define HTTPS_NAME_BYTES   272
#define HTTPS_STATE_BYTES  320
#define HTTPS_STATES_BYTES 4096
#define HTTPS_SEPARATOR    "; "
#define HTTPS_NO_NODE      "no node can serve" /* The start of that error message. */

/* The admin ports and the access key for this invocation. The strings are borrowed. */
struct https_target {
    const char *urls;
    const char *ca;   /* The CA file, or NULL for the system's CAs. */
    const char *host; /* The name to verify, or NULL to use each URL's host. */
    struct admin_key key;
    /* The address to try first, which is the last one that responded. */
    size_t next_address;
    char name[HTTPS_NAME_BYTES]; /* That address as "HOST:PORT". */
    /* The IP address and port of the last node that was ready, and when it must be probed again. */
    char ready[HTTPS_NAME_BYTES];
    uint64_t ready_until_ms;
    /* If the last request found nodes, but none that can serve, this lists each address with its
     * reason, separated by HTTPS_SEPARATOR. Otherwise it is empty. */
    char states[HTTPS_STATES_BYTES];
    void *connections; /* libcurl's store of open connections, or NULL if none are reused. */
};

struct https;

/* Posts the line to a node in o->state->https that can serve, and reads the response header. Returns
 * CTL_DONE if the node accepted the command, and the caller then frees *ret_https. On
 * failure, prints an error and returns the exit code. */
enum ctl_exit
https_post(const struct options *o, struct slice line, struct https **ret_https) MUST_USE;
/* Appends at least one byte of the response body to out. Returns ST_TIMEOUT on a
 * timeout, or ST_CLOSED if the body or the connection has ended. */
enum status https_read(struct https *h, uint64_t timeout_ms, struct bytes *out) MUST_USE;
void https_free(struct https *h); /* Closes the connection and frees h. Accepts NULL. */

/* Keeps connections open for further requests until https_reuse_end(), which saves their TLS
 * handshakes. The caller must be able to repeat any request that fails with CTL_UNREACHABLE. Both
 * functions accept NULL, and no request may be in progress. */
void https_reuse_begin(struct https_target *target);
void https_reuse_end(struct https_target *target);

/* Returns true if host is a loopback address without brackets, or is or ends in "localhost". */
bool https_is_loopback(const char *host);

#endif
