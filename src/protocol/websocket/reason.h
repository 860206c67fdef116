/* Builds the "reason" text of a failure reply. Private to reply.c. */
#ifndef HF_PROTOCOL_WEBSOCKET_REASON_H
#define HF_PROTOCOL_WEBSOCKET_REASON_H

#include "rpc/rpc.h"

/* Appends the text for the request's failure, including its parameters. The text may
 * contain quotes, so the caller must escape it. */
void reason_put(const struct request *request, struct bytes *out);
/* Returns the name that the base protocol uses for a setting. The id
 * SETTING_BASE_COUNT stands for "messages-memory-used", which getcfg reports
 * although it is not a setting. */
const char *reason_setting_name(enum setting_id id);

#endif
