/* Verifies server certificates, explains verification failures and resumes sessions. */
#ifndef HF_CLIENT_TLS_H
#define HF_CLIENT_TLS_H

#include "base/bytes.h"

struct ssl_ctx_st;
struct ssl_session_st;
struct ssl_st;
struct x509_store_ctx_st;

/* The details of a certificate verification failure. */
struct client_tls_error {
    long error;       /* An X509_V_ERR_* code, or 0. */
    char signer[128]; /* The issuer's common name. */
    char names[128];  /* The certificate's host names. */
    /* True if the certificate is one that nodes use for their peer links. */
    bool is_of_a_node;
};

/* The server that the client expected, for error messages. */
struct client_tls_target {
    const char *host;
    const char *ca;   /* The file of trusted CAs, or NULL for the system store. */
    const char *port; /* A description of the expected port. */
    /* True if error messages should name holdfastctl flags instead of library
     * options. */
    bool has_flags;
};

/* Creates a client context that trusts the CAs in the file ca, or the system store if
 * ca is NULL. Returns NULL if the CAs cannot be loaded.
 *
 * If pins is not NULL, the context instead accepts exactly the certificates whose fingerprints
 * (base/fingerprint.h) are in that space-separated list, for any host name. The list is borrowed. */
struct ssl_ctx_st *client_tls_new(const char *ca, const char *pins) MUST_USE;
/* Makes ssl accept only a certificate for the given host name or IP address. A
 * verification failure is recorded in fault, which must live as long as ssl. Returns
 * ST_NOMEM on failure. */
enum status client_tls_expect_name(struct ssl_st *ssl,
                                   const char *name,
                                   struct client_tls_error *fault) MUST_USE;
/* Records the result of a verification and the details of its certificate in fault. */
void client_tls_record(struct x509_store_ctx_st *store, struct client_tls_error *fault);
/* Offers the session for resumption, if the certificate that was verified for the session
 * has not expired and is valid for the host name or IP address `name`. The caller keeps the
 * session, which may be NULL. Call this function before the handshake. */
void client_tls_offer_session(struct ssl_st *ssl,
                              const struct ssl_session_st *session,
                              const char *name);
/* Frees *session and replaces it with a copy of the connection's session, or with NULL if
 * memory runs out. Call this function after the server has sent data, because the session
 * ticket precedes that data. */
void client_tls_save_session(const struct ssl_st *ssl, struct ssl_session_st **session);
/* Frees a session from client_tls_save_session(). Accepts NULL. */
void client_tls_free_session(struct ssl_session_st *session);
/* Appends a one-line description of the failure and its fix to out. */
void client_tls_explain(const struct client_tls_error *fault,
                        const struct client_tls_target *wanted,
                        struct bytes *out);

#endif
