/* Describes a failed authentication, which the node counts and logs. This header contains only
 * plain data and inline functions, so any thread may use it. */
#ifndef HF_RPC_AUTH_FAILURE_H
#define HF_RPC_AUTH_FAILURE_H

#include "base/bytes.h"

enum auth_protocol {
    AUTH_WEBSOCKET,
    AUTH_CONTROL, /* A WebSocket control connection. */
    AUTH_SQS,
    AUTH_SMQ,
    AUTH_AMQP,
    AUTH_AMQP091,
    AUTH_ADMIN,
    AUTH_PROTOCOLS
};

struct auth_failure {
    enum auth_protocol protocol;
    /* The access key id or the username exactly as the client sent it, or an empty slice. It is
     * borrowed during the call that reports the failure. */
    struct slice id;
    const char *reason; /* A static text for the log. */
};

#define AUTH_WRONG_CREDENTIALS "unknown id or wrong secret"
#define AUTH_MALFORMED         "malformed credentials"

/* Returns the static name of a protocol for the log and the metrics. */
static inline const char *
auth_protocol_name(enum auth_protocol protocol)
{
    static const char *const names[AUTH_PROTOCOLS] = {"websocket", "control", "sqs",  "smq",
                                                      "amqp",      "amqp091", "admin"};
    return names[protocol];
}

#endif
