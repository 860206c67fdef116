/* Provides mutual TLS 1.3 between nodes, and trusts only the cluster's CA.
 *
 * A certificate is accepted only if it meets three conditions:
 * - It chains to the CA file.
 * - It explicitly has the extended key usage of its side: serverAuth for the dialled
 *   node and clientAuth for the dialling node.
 * - It has the SAN DNS:node-<id>.holdfast.internal. The common name and wildcards are
 *   ignored.
 *
 * Session tickets, resumption and early data are disabled. Every connection verifies
 * its certificate, so a replaced CA applies to all new connections.
 *
 * A certificate that is not yet valid is accepted. That error means that the local
 * clock is behind, and a wrong clock must not disconnect a node from its cluster. An
 * expired certificate is rejected.
 *
 * The OpenSSL error queue is cleared before each operation, because SSL_get_error()
 * would also see errors from unrelated code. Core thread only. */
#ifndef HF_CLUSTER_TLS_H
#define HF_CLUSTER_TLS_H

#include "base/bytes.h"
#include "base/tls/tls_pace.h"
#include "base/tls/validity.h"

#include <openssl/ssl.h>

struct cluster_tls;

struct cluster_tls_options {
    uint64_t id; /* This node's id, which its certificate must name. */
    const char *ca_file;
    /* This node's certificate, followed by its intermediate certificates. */
    const char *cert_file;
    const char *key_file;
};

#define TLS_NAME_MAX   64
#define TLS_REASON_MAX 160

/* Loads and verifies the CA, certificate and key files. On failure, returns ST_INVALID
 * and writes the file name and the cause to reason. */
enum status cluster_tls_open(const struct cluster_tls_options *options,
                             char reason[TLS_REASON_MAX],
                             struct cluster_tls **ret_tls) MUST_USE;

/* Frees t, which may be NULL. Existing TLS sessions remain usable. */
void cluster_tls_free(struct cluster_tls *t);
/* Reloads the files. On failure, returns ST_INVALID with the cause in reason and leaves
 * t unchanged. */
enum status cluster_tls_reload(struct cluster_tls *t, char reason[TLS_REASON_MAX]) MUST_USE;
/* Returns the validity period of this node's certificate. */
struct validity cluster_tls_validity(const struct cluster_tls *t);

/* Creates a TLS session on fd, which is borrowed. `pace` limits the rate of the peer's
 * handshake and other non-data records (base/tls/tls_pace.h). The caller frees the session
 * with SSL_free(). Returns ST_NOMEM on failure. */
enum status cluster_tls_session(const struct cluster_tls *t,
                                int fd,
                                bool is_client,
                                struct tls_pace *pace,
                                SSL **ret_ssl) MUST_USE;

/* Continues the handshake and returns one of these results:
 * - ST_OK if it is complete.
 * - ST_AGAIN if it must wait for the socket. cluster_tls_wants_write() gives the
 *   direction.
 * - ST_CLOSED if the peer closed or reset the connection.
 * - ST_INVALID if TLS failed. cluster_tls_error() gives the cause. */
enum status cluster_tls_handshake(SSL *ssl) MUST_USE;

/* Reads at most size bytes and stores their number in ret_size. Returns the same errors
 * as cluster_tls_handshake(). */
enum status cluster_tls_read(SSL *ssl, uint8_t *out, size_t size, size_t *ret_size) MUST_USE;
/* Returns true if OpenSSL has buffered input that has not been returned yet. */
bool cluster_tls_has_more(const SSL *ssl);

/* Writes some or all of the given bytes, and stores the number written in ret_size.
 * Returns the same errors as cluster_tls_handshake(). */
enum status cluster_tls_write(SSL *ssl, struct slice bytes, size_t *ret_size) MUST_USE;

/* Returns true if the operation that returned ST_AGAIN needs a writable socket. */
bool cluster_tls_wants_write(const SSL *ssl);
/* Makes the TLS session switch to a new sending key before its next write. Do not call
 * it while a write is waiting to be retried. */
void cluster_tls_rekey(SSL *ssl);

/* Sends close_notify if that is possible without blocking. */
void cluster_tls_shutdown(SSL *ssl);
/* Writes to `out` a description of the TLS failure for which a function on this thread
 * last returned ST_INVALID. */
void cluster_tls_error(const SSL *ssl, char out[TLS_REASON_MAX]);

/* Verifies after the handshake that the peer's certificate belongs to node id. Returns
 * ST_DENIED if it does not. */
enum status cluster_tls_check_peer(const SSL *ssl, uint64_t id) MUST_USE;

#endif
