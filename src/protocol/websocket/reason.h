/* Builds the "reason" text of a failure reply. Private to this directory. */
#ifndef HF_PROTOCOL_WEBSOCKET_REASON_H
#define HF_PROTOCOL_WEBSOCKET_REASON_H

#include "rpc/rpc.h"

/* The text of FAILURE_DELAY in extended mode. The base protocol defines a shorter one. */
#define REASON_EXTENDED_DELAY                                                                      \
    "Invalid delay. Must be an integer from 0 to 31536000 seconds (365 days)."

/* Appends the text for the request's failure, including its parameters. The text may
 * contain quotes, so the caller must escape it. */
void reason_put(const struct request *request, struct bytes *out);
/* Returns the name that the base protocol uses for a setting. The id
 * SETTING_BASE_COUNT stands for "messages-memory-used", which getcfg reports
 * although it is not a setting. */
const char *reason_setting_name(enum setting_id id);

#endif
