/* Logs failed authentications for all protocols. */
#ifndef HF_NET_AUTH_LOG_H
#define HF_NET_AUTH_LOG_H

#include "rpc/auth_failure.h"

/* Logs the event auth.failed with a rate limit. peer_address has the format of
 * stream.peer_address. is_known_id states whether failure->id names an existing key or user. Any
 * other id is not logged, because a client may have swapped its id and its secret. Any thread may
 * call this function. */
void
auth_log_failure(const struct auth_failure *failure, bool is_known_id, const char *peer_address);

#endif
