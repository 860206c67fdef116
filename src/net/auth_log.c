/* Formats the event auth.failed. The line omits the client's port, so the rate limit treats the
 * repeated failures of one client as one line and leaves space for those of other clients. */
#include "net/auth_log.h"

#include "base/log.h"
#include "rpc/identity.h"

#include <string.h>

#define UNKNOWN_ID "(unknown)"

void
auth_log_failure(const struct auth_failure *failure, bool is_known_id, const char *peer_address)
{
    char id[LIMIT_USERNAME_BYTES + 1];
    const char *port = strrchr(peer_address, ':');
    size_t size = port != NULL ? (size_t)(port - peer_address) : strlen(peer_address);
    char address[IDENTITY_ADDRESS_BYTES + 1];
    IDENTITY_SET(address, slice_of(peer_address, size));
    IDENTITY_SET(id,
                 is_known_id || failure->id.size == 0 ? failure->id : slice_from_text(UNKNOWN_ID));
    log_limited(LOG_WARN, "auth.failed", "protocol=%s address=%s key=%s reason=%s",
                auth_protocol_name(failure->protocol), log_quote(address), log_quote(id),
                log_quote(failure->reason));
}
