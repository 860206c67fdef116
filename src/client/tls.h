/* Trust: whose certificate a client believes, and in words why it does not. */
#ifndef HF_CLIENT_TLS_H
#define HF_CLIENT_TLS_H

#include "base/bytes.h"

struct ssl_ctx_st;
struct ssl_st;

/* What was wrong with a server's certificate. */
struct client_tls_error {
    long error;        /* X509_V_...; 0: nothing */
    char signer[128];  /* the name of who signed it */
    char names[128];   /* whom it is for */
    bool is_of_a_node; /* it is that of a cluster port */
};

/* Whom the client looked for, and how advice is worded. */
struct client_tls_target {
    const char *host;
    const char *ca;   /* as in client_tls_new() */
    const char *port; /* its kind, in words */
    bool has_flags;   /* advice names holdfastctl's options, not the library's */
};

/* TLS as a client, with the authorities of the file ca, or the system's when it is
 * NULL. NULL: there are none in it. */
struct ssl_ctx_st *client_tls_new(const char *ca) MUST_USE;
/* Has ssl believe a server of that name only. fault is filled when it is another one,
 * and lives as long as ssl. */
enum status client_tls_expect_name(struct ssl_st *ssl,
                                   const char *name,
                                   struct client_tls_error *fault) MUST_USE;
/* One line: what is wrong, and what helps. */
void client_tls_explain(const struct client_tls_error *fault,
                        const struct client_tls_target *wanted,
                        struct bytes *out);

#endif
