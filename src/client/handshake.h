/* One non-blocking attempt to open a WebSocket to one address:
 *
 *     HANDSHAKE_DIAL -> HANDSHAKE_TLS -> HANDSHAKE_UPGRADE -> a wsclient
 *
 * connect.h runs several attempts concurrently. */
#ifndef HF_CLIENT_HANDSHAKE_H
#define HF_CLIENT_HANDSHAKE_H

#include "base/bytes.h"

#include <sys/socket.h>

/* The steps of opening a connection, in order. */
enum handshake_stage {
    HANDSHAKE_DIAL,
    HANDSHAKE_TLS,
    HANDSHAKE_UPGRADE,
};

struct handshake;
struct ssl_ctx_st;
struct ssl_session_st;
struct wsclient;

struct handshake_target {
    const struct sockaddr *address;
    socklen_t address_size;
    const char *host;       /* The name for certificate verification and the Host header. */
    const char *queue;      /* The URL path without its leading slash. */
    const char *ca;         /* The CA file, or NULL for the system store. */
    struct ssl_ctx_st *tls; /* A context from client_tls_new(). */
    /* The TLS session to resume, as in connect_options, or NULL. */
    struct ssl_session_st **session;
    /* True if error messages should name holdfastctl flags instead of library
     * options. */
    bool has_flags;
};

/* Starts connecting. The strings in target must outlive the handshake. handshake_step()
 * reports any error. */
struct handshake *handshake_new(const struct handshake_target *target);

/* Closes the socket and frees the handshake. Accepts NULL. */
void handshake_free(struct handshake *o);
/* Returns the socket to poll before the next step, or -1 if connecting failed
 * immediately. */
int handshake_fd(const struct handshake *o);

/* Returns the poll() events that the next step waits for. */
short handshake_events(const struct handshake *o);
/* Returns the current stage. */
enum handshake_stage handshake_stage(const struct handshake *o);

/* Returns true if the server has sent any data. */
bool handshake_has_received(const struct handshake *o);
/* Advances the handshake. Returns ST_OK when the connection is open, or ST_AGAIN to
 * wait for the socket. The following errors end the attempt and append a message to
 * reason:
 * - ST_NOTLEADER: the node accepted the connection and closed it without sending data.
 * - ST_CLOSED: the connection failed or was lost.
 * - ST_INVALID: the TLS handshake or certificate verification failed.
 * - ST_NOTFOUND: the queue does not exist.
 * - ST_DENIED: the server sent a response other than a valid upgrade. */
enum status handshake_step(struct handshake *o, struct bytes *reason) MUST_USE;
/* Returns the open WebSocket, which the caller then owns. The caller must still free
 * o. */
struct wsclient *handshake_take(struct handshake *o);

/* Checks the header of a 101 response against the request's Sec-WebSocket-Key, which has 24
 * characters (RFC 6455, section 4.1). Returns NULL if the header is valid, or else the name of a
 * field that is missing or wrong. */
const char *handshake_check_fields(struct slice header, const char *key) MUST_USE;

#endif
