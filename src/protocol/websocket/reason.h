/* Builds the "reason" text of a failure reply. Private to reply.c. */
#ifndef HF_PROTOCOL_WEBSOCKET_REASON_H
#define HF_PROTOCOL_WEBSOCKET_REASON_H

#include "rpc/rpc.h"

/* Appends the text for the request's failure, including its parameters. The text may
 * contain quotes, so the caller must escape it. */
void reason_put(const struct request *request, struct bytes *out);
/* Returns the name of a setting of the base protocol, or "messages-memory-used" for
 * SETTING_BASE_COUNT. */
const char *reason_setting_name(enum setting_id id);

#endif
