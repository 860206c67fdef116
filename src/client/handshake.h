/* Opening: one try to open a WebSocket at one address, in steps that never block:
 *
 *     OPENING_DIAL -> OPENING_TLS -> OPENING_UPGRADE -> a wsclient
 *
 * For an admin port it ends after TLS. connect.h has as many of them at a time as it needs. */
#ifndef HF_CLIENT_HANDSHAKE_H
#define HF_CLIENT_HANDSHAKE_H

#include "base/bytes.h"

#include <sys/socket.h>

enum opening_stage {
    OPENING_DIAL,
    OPENING_TLS,
    OPENING_UPGRADE,
};

struct opening;
struct ssl_ctx_st;
struct ssl_st;
struct wsclient;

struct opening_target {
    const struct sockaddr *address;
    socklen_t address_size;
    const char *host;       /* in the certificate and in the Host header */
    const char *queue;      /* the path, without its slash */
    const char *ca;         /* of trust; NULL: the system's */
    struct ssl_ctx_st *tls; /* trust_new() */
    bool is_https;          /* an admin port: no upgrade */
    bool has_flags;         /* as in struct trust_wanted */
};

/* Texts are borrowed until the end. */
struct opening *opening_new(const struct opening_target *target);
void opening_free(struct opening *o); /* closes; NULL is fine */
/* What to poll() for before the next step. */
int opening_fd(const struct opening *o);
short opening_events(const struct opening *o);
enum opening_stage opening_stage(const struct opening *o);
bool opening_has_heard(const struct opening *o); /* a byte of the server */
/* ST_AGAIN: it goes on when the socket is ready. ST_OK: it is open, opening_take() has
 * it. Else it is over, and why gets one line for people. ST_NOTLEADER: taken and ended
 * before a word was said; ST_CLOSED: no connection, or it broke; ST_INVALID: what
 * answers is not what was looked for; ST_NOTFOUND: no such queue;
 * ST_DENIED: another answer that is no upgrade. */
enum status opening_step(struct opening *o, struct bytes *why) MUST_USE;
/* The open connection, the caller's from now on; o is still to be freed. */
struct wsclient *opening_take(struct opening *o);
/* The same of an admin port; SSL_free() closes the socket too. */
struct ssl_st *opening_take_tls(struct opening *o);

#endif
