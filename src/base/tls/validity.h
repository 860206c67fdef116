/* Reads the validity period of a certificate, and defines how long before its end a node warns.
 * Any thread. */
#ifndef HF_BASE_TLS_VALIDITY_H
#define HF_BASE_TLS_VALIDITY_H

#include <openssl/types.h>

#include <stdint.h>

/* Both times are in seconds since 1970. A time that is earlier or unreadable is 0. */
struct validity {
    uint64_t begins_secs;
    uint64_t ends_secs;
};

/* Returns the validity period of cert. */
struct validity validity_of(const X509 *cert);

/* Return the time from which the expiry is a warning, or critical. That is 14 or 3 days before the
 * end, but at most a quarter or an eighth of the period, because a short-lived certificate is
 * normally renewed when a third is left. deploy/prometheus/holdfast.rules.yml has the same rule. */
uint64_t validity_warn_at_secs(struct validity v);
uint64_t validity_critical_at_secs(struct validity v);

#endif
