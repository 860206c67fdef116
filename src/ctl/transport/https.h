/* HTTPS: the control socket from afar. The line that the socket would get is posted to
 * /v1/control of a node's admin port, and the body of the response is what the socket
 * would send (holdfast-admin(7)).
 *
 * Each request has a connection of its own. One that was kept open could end just as a
 * command is sent, and nobody would know whether that may be repeated. */
#ifndef HF_CTL_TRANSPORT_HTTPS_H
#define HF_CTL_TRANSPORT_HTTPS_H

#include "ctl/transport/access_key.h"

/* Whom a run asks, and with which key. The texts are borrowed. */
struct https_target {
    const char *urls;
    const char *ca;   /* NULL: the system's authorities */
    const char *host; /* in the certificate; NULL: that of each URL */
    struct admin_key key;
    size_t next_address; /* the node that answered last is asked first */
    char name[272];      /* its "HOST:PORT" */
};

struct https;

/* Connects to o->state->https, posts the line and reads the head of the response.
 * CTL_DONE: the node has taken the command. Anything else was said. */
enum ctl_exit https_post(const struct options *o,
                         struct slice line,
                         struct https **ret_https) MUST_USE;
/* Appends at least one more byte of the body. ST_TIMEOUT; ST_CLOSED: no more will come. */
enum status
https_read(struct https *h, uint64_t timeout_ms, struct bytes *out) MUST_USE;
void https_free(struct https *h); /* closes; NULL is fine */

#endif
