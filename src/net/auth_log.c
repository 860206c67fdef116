/* Formats the event auth.failed. The line omits the client's port, so the rate limit treats the
 * repeated failures of one client as one line and leaves space for those of other clients. */
#include "net/auth_log.h"

#include "base/log.h"
#include "rpc/identity.h"

#include <string.h>

/* The length and the alphabet of a generated secret (auth_make_password()). */
#define SECRET_BYTES    32
#define SECRET_ALPHABET "abcdefghijkmnpqrstuvwxyz23456789"
#define SHOWN_BYTES     4

/* Truncates an id that looks like a generated secret. A client may have swapped its id
 * and its secret, and the log must not reveal the secret. */
static void
hide_secret(char *id)
{
    if (strlen(id) == SECRET_BYTES && strspn(id, SECRET_ALPHABET) == SECRET_BYTES)
        memcpy(id + SHOWN_BYTES, "...", sizeof "...");
}

void
auth_log_failure(const struct auth_failure *failure, const char *peer_address)
{
    char id[LIMIT_USERNAME_BYTES + 1];
    const char *port = strrchr(peer_address, ':');
    size_t size = port != NULL ? (size_t)(port - peer_address) : strlen(peer_address);
    char address[IDENTITY_ADDRESS_BYTES + 1];
    IDENTITY_SET(address, slice_of(peer_address, size));
    IDENTITY_SET(id, failure->id);
    hide_secret(id);
    log_limited(LOG_WARN, "auth.failed", "protocol=%s address=%s key=%s reason=%s",
                auth_protocol_name(failure->protocol), log_quote(address), log_quote(id),
                log_quote(failure->reason));
}
