/* Opening: one try to open a WebSocket at one address, in steps that never block:
 *
 *     HANDSHAKE_DIAL -> HANDSHAKE_TLS -> HANDSHAKE_UPGRADE -> a wsclient
 *
 * For an admin port it ends after TLS. connect.h has as many of them at a time as it needs. */
#ifndef HF_CLIENT_HANDSHAKE_H
#define HF_CLIENT_HANDSHAKE_H

#include "base/bytes.h"

#include <sys/socket.h>

enum handshake_stage {
    HANDSHAKE_DIAL,
    HANDSHAKE_TLS,
    HANDSHAKE_UPGRADE,
};

struct handshake;
struct ssl_ctx_st;
struct ssl_st;
struct wsclient;

struct handshake_target {
    const struct sockaddr *address;
    socklen_t address_size;
    const char *host;       /* in the certificate and in the Host header */
    const char *queue;      /* the path, without its slash */
    const char *ca;         /* of trust; NULL: the system's */
    struct ssl_ctx_st *tls; /* client_tls_new() */
    bool is_https;          /* an admin port: no upgrade */
    bool has_flags;         /* as in struct client_tls_target */
};

/* Texts are borrowed until the end. */
struct handshake *handshake_new(const struct handshake_target *target);
void handshake_free(struct handshake *o); /* closes; NULL is fine */
/* What to poll() for before the next step. */
int handshake_fd(const struct handshake *o);
short handshake_events(const struct handshake *o);
enum handshake_stage handshake_stage(const struct handshake *o);
bool handshake_has_received(const struct handshake *o); /* a byte of the server */
/* ST_AGAIN: it goes on when the socket is ready. ST_OK: it is open, handshake_take() has
 * it. Else it is over, and why gets one line for people. ST_NOTLEADER: taken and ended
 * before a word was said; ST_CLOSED: no connection, or it broke; ST_INVALID: what
 * answers is not what was looked for; ST_NOTFOUND: no such queue;
 * ST_DENIED: another answer that is no upgrade. */
enum status handshake_step(struct handshake *o, struct bytes *reason) MUST_USE;
/* The open connection, the caller's from now on; o is still to be freed. */
struct wsclient *handshake_take(struct handshake *o);
/* The same of an admin port; SSL_free() closes the socket too. */
struct ssl_st *handshake_take_tls(struct handshake *o);

#endif
