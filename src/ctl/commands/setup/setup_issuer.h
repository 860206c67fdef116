/* Decides whether a renewal may replace a certificate file of a node.
 *
 * An operator can install a certificate without `setup`, for example from a Certbot hook. Nobody
 * else has a copy of its key, so only a certificate that the operator supplies may replace it.
 * The decision needs no state besides the two files, so it survives a lost setup directory. */
#ifndef HF_CTL_COMMANDS_SETUP_ISSUER_H
#define HF_CTL_COMMANDS_SETUP_ISSUER_H

#include <stdbool.h>

/* The comment in each certificate that `setup` issues. */
#define SETUP_ISSUER_COMMENT "holdfastctl setup"

/* Returns true if the certificate and key in new_pem may replace those in installed_pem. That is
 * the case if `setup` has issued the installed certificate, or if the operator has supplied the new
 * one and the installed one is not its successor. */
bool setup_may_replace_certificate(const char *installed_pem, const char *new_pem);

/* Returns true if the CAs in new_pem may replace those in installed_pem. That is the case unless
 * only the installed file has a CA that `setup` did not generate. */
bool setup_may_replace_cas(const char *installed_pem, const char *new_pem);

#endif
