/* The server certificate and TLS configuration for client connections.
 *
 * A reload builds and validates a new context before it replaces the current one.
 * Existing connections continue to use their original context. */
#ifndef HF_NET_TLS_H
#define HF_NET_TLS_H

#include "base/bytes.h"
#include "base/tls/tls_pace.h"
#include "net/tls/tickets.h"

#include <openssl/ssl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

struct net_listener;

struct tls {
    pthread_mutex_t lock; /* Protects context. */
    SSL_CTX *context;
    char *cert_file;
    char *key_file;
    char *ca_file; /* The CA for client certificates, or NULL. */
    char *cluster_token;
    struct tickets tickets;
};

/* Loads the certificate, its private key and the optional CA. Logs the cause and
 * returns ST_INVALID if a file is unusable or the key does not match. An expired
 * certificate is accepted, because the cluster needs the node for replication even if
 * clients reject it. cluster_token is an input to the keys of session tickets. */
enum status tls_init(struct tls *t,
                     const char *cert_file,
                     const char *key_file,
                     const char *ca_file,
                     const char *cluster_token) MUST_USE;

/* Releases the context and the file names. */
void tls_fini(struct tls *t);
/* Reloads the files. Returns ST_INVALID and retains the old context if they are
 * unusable, or if the certificate is expired or not yet valid. Core thread only. */
enum status tls_reload(struct tls *t) MUST_USE;
/* The reason why a certificate, private key or CA cannot be used. */
struct tls_fault {
    const char *file; /* The file that failed, or NULL if memory ran out. */
    /* The check that failed: "certificate", "key", "pair" or "authority". */
    const char *step;
    const char *reason;
    bool is_mismatch; /* True if the certificate and key are valid but do not match. */
};
/* Validates the files like tls_init(), without storing or logging anything. Returns
 * ST_INVALID and fills ret_fault on failure. Any thread. */
enum status tls_check(const char *cert_file,
                      const char *key_file,
                      const char *ca_file,
                      struct tls_fault *ret_fault) MUST_USE;
/* Creates the server side of a TLS connection on fd, which the caller still owns.
 * `pace` is the rate limiter for the client's TLS records that carry no application
 * data (base/tls/tls_pace.h). The listener must live as long as the connection. Returns NULL
 * if memory runs out. May be called on any thread. */
SSL *tls_accept(struct tls *t, int fd, struct tls_pace *pace, const struct net_listener *listener);

/* OpenSSL allocates up to this much as soon as a client has announced the size of its ClientHello. */
#define TLS_HELLO_BUFFER_BYTES (176u << 10)

/* Returns true if the unread input of a new connection announces a ClientHello that fits in the
 * buffer that OpenSSL allocates for every handshake. Returns false if the size has not arrived. */
bool tls_announces_small_hello(int fd);

/* Returns true if a ClientHello has begun, but its remaining records have not arrived. */
static inline bool
tls_is_within_hello(const SSL *ssl)
{
    return SSL_get_state(ssl) == TLS_ST_SR_CLNT_HELLO;
}

/* Erases and frees the ephemeral keys of a completed handshake, which OpenSSL would retain
 * until the connection closes. They occupy about 3 KiB for a curve such as P-384. */
void tls_erase_handshake_keys(SSL *ssl);
/* Returns the common name of the client's verified certificate, borrowed from ssl.
 * Returns an empty slice unless there is exactly one such name. */
struct slice tls_client_name(const SSL *ssl);

#endif
