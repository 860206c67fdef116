/* Reloads the node's server and cluster certificates on SIGHUP, and warns before they
 * expire. Core thread only. */
#ifndef HF_NODE_CERTIFICATES_H
#define HF_NODE_CERTIFICATES_H

#include "base/fingerprint.h"

#include <stdbool.h>
#include <stdint.h>

struct node;

/* Reloads both certificates from their files and schedules an immediate expiry check.
 * If a certificate fails to load, its previous version stays in use. */
void certificates_reload(struct node *n);
/* Logs each certificate that has expired or expires soon (base/tls/validity.h). Call
 * it in every event loop iteration. The check runs at startup, after a reload and once
 * a day. */
void certificates_tick(struct node *n, uint64_t now_ms);
/* Returns the fingerprint of the certificate that the client listeners present. */
struct fingerprint certificates_server_fingerprint(const struct node *n);

/* Returns the number of days from now_s to ends_s, rounded down. Both are UNIX times.
 * The result is negative from the first second after ends_s. */
int64_t certificate_days(int64_t ends_s, int64_t now_s);

#endif
