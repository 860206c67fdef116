/* Creates ECDSA P-256 certificates with OpenSSL, for installations without their own
 * CA.
 *
 * A node certificate has the SAN DNS:node-<id>.holdfast.internal and both extended key
 * usages, as cluster/tls.h requires. This module works in memory, and its callers
 * write the files. */
#ifndef HF_BASE_CERT_H
#define HF_BASE_CERT_H

#include "base/bytes.h"

#define CERT_NAMES_MAX    32
#define CERT_REASON_MAX   256
#define CERT_CA_DAYS      3650 /* The default validity of a CA. */
#define CERT_NODE_DAYS    365
#define CERT_DAYS_MAX     36500
#define CERT_NODE_ID_MAX  INT64_MAX
#define CERT_COMMON_BYTES 64 /* The maximum length of a common name in X.520. */

enum cert_kind {
    CERT_CA,
    CERT_NODE,   /* For peer links, with serverAuth and clientAuth. */
    CERT_SERVER, /* For client listeners, with serverAuth. */
};

/* Describes the certificate to create. The strings are borrowed. */
struct cert_request {
    enum cert_kind kind;
    uint64_t node_id;   /* Used only for CERT_NODE. */
    const char *common; /* The common name, or NULL for the default. */
    /* The comment of a node or server certificate, or NULL for the default. */
    const char *comment;
    /* Additional SANs: host names or IP addresses. */
    const char *names[CERT_NAMES_MAX];
    size_t name_count;
    /* The validity, or 0 for the default. It is capped at the CA's expiry. */
    uint64_t days;
};

/* A certificate and its private key as NUL-terminated PEM. */
struct cert_pair {
    char *cert_pem;
    char *key_pem;
};

/* Creates a key and a certificate signed by the given CA. For CERT_CA, both CA
 * arguments are NULL and the certificate is self-signed. Returns ST_RANGE for an
 * invalid request, or ST_INVALID for an unusable CA or an OpenSSL failure, with a
 * message in reason. The caller releases ret_pair with cert_pair_fini(). */
enum status cert_make(const struct cert_request *request,
                      const char *ca_cert_pem,
                      const char *ca_key_pem,
                      char reason[CERT_REASON_MAX],
                      struct cert_pair *ret_pair) MUST_USE;
/* Creates a node certificate like cert_make(), but reads the CA from files. Also
 * returns ST_IO if a file cannot be read. */
enum status cert_make_node(uint64_t id,
                           const char *ca_cert_file,
                           const char *ca_key_file,
                           char reason[CERT_REASON_MAX],
                           struct cert_pair *ret_pair) MUST_USE;

/* Wipes the private key and frees both strings. */
void cert_pair_fini(struct cert_pair *pair);

/* Returns true if any certificate in trusted_pem has the same subject and public key as
 * ca_cert_pem, so that certificates signed by that CA are trusted. */
bool cert_is_trusted(const char *ca_cert_pem, const char *trusted_pem);

/* Reads a file of at most 1 MiB into a NUL-terminated string, which the caller frees
 * with mem_free(). Returns ST_IO with a message in reason on failure. */
enum status
cert_read_file(const char *path, char reason[CERT_REASON_MAX], char **ret_text) MUST_USE;

/* A password callback for OpenSSL that makes an encrypted key fail to load instead of prompting on
 * the terminal. */
int cert_no_password_cb(char *out, int size, int is_write, void *ctx);

#endif
