/* Sends control socket commands over HTTPS. The request line is posted to /v1/control
 * on a node's admin port, and the response body contains the bytes that the socket
 * would send. See holdfast-admin(7).
 *
 * Each request uses a new connection. A reused connection could close just as a command
 * is sent, and the client could not know whether a retry is safe. */
#ifndef HF_CTL_TRANSPORT_HTTPS_H
#define HF_CTL_TRANSPORT_HTTPS_H

#include "ctl/transport/access_key.h"

#define HTTPS_NAME_BYTES 272

/* The admin ports and the access key for this invocation. The strings are borrowed. */
struct https_target {
    const char *urls;
    const char *ca;   /* The CA file, or NULL for the system's CAs. */
    const char *host; /* The name to verify, or NULL to use each URL's host. */
    struct admin_key key;
    /* The address to try first, which is the last one that responded. */
    size_t next_address;
    char name[HTTPS_NAME_BYTES]; /* That address as "HOST:PORT". */
};

struct https;

/* Connects to o->state->https, posts the line and reads the response header. Returns
 * CTL_DONE if the node accepted the command, and the caller then frees *ret_https. On
 * failure, prints an error and returns the exit code. */
enum ctl_exit
https_post(const struct options *o, struct slice line, struct https **ret_https) MUST_USE;
/* Appends at least one byte of the response body to out. Returns ST_TIMEOUT on a
 * timeout, or ST_CLOSED if the body or the connection has ended. */
enum status https_read(struct https *h, uint64_t timeout_ms, struct bytes *out) MUST_USE;
void https_free(struct https *h); /* Closes the connection and frees h. Accepts NULL. */

/* Returns true if host is a loopback address without brackets, or is or ends in "localhost". */
bool https_is_loopback(const char *host);

#endif
