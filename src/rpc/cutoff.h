/* Defines the reasons for which a node ends a connection, channel or link that its client has not
 * closed. The log, the metrics and the problem "consumers-cut-off" all use this table.
 * holdfast-diagnostics(7) lists the timers and limits behind each reason.
 *
 * The values are part of the peer protocol. */
#ifndef HF_RPC_CUTOFF_H
#define HF_RPC_CUTOFF_H

#include <stdbool.h>

/* Each row has the constant, the name in the log and the metrics, and a description. */
/* clang-format off */
#define CUTOFFS(X) \
    X(CUTOFF_NONE, "none", "") \
    X(CUTOFF_UNREACHABLE, "unreachable", "The client's host stopped acknowledging TCP packets.") \
    X(CUTOFF_HEARTBEAT, "heartbeat", "The client stopped sending heartbeats.") \
    X(CUTOFF_ACK_TIMEOUT, "ack_timeout", "A delivery exceeded ack-timeout-secs (x-consumer-timeout).") \
    X(CUTOFF_SLOW_READER, "slow_reader", "The client did not read its output.") \
    X(CUTOFF_SLOW_WRITER, "slow_writer", "The client did not complete a message in time.") \
    X(CUTOFF_MEMORY, "memory", "The node lacked memory for its clients.") \
    X(CUTOFF_REFUSED, "refused", "The client broke a rule or exceeded a limit of its protocol.") \
    X(CUTOFF_LOGIN, "login", "The client did not log in in time.") \
    X(CUTOFF_ADMIN, "admin", "A command or another client ended the client, its queue or its access.") \
    X(CUTOFF_NODE, "node", "The node is stopping, or the cluster has lost the client's state.")

enum cutoff {
#define X(constant, name, text) constant,
    CUTOFFS(X)
#undef X
    CUTOFF_COUNT
};
/* clang-format on */

/* Returns the static name of a reason. */
static inline const char *
cutoff_name(enum cutoff cutoff)
{
#define X(constant, name, text) name,
    static const char *const names[] = {CUTOFFS(X)};
#undef X
    return names[cutoff];
}

/* Returns a static sentence that describes a reason. */
static inline const char *
cutoff_text(enum cutoff cutoff)
{
#define X(constant, name, text) text,
    static const char *const texts[] = {CUTOFFS(X)};
#undef X
    return texts[cutoff];
}

/* Returns true if the reason is likely to recur when the client reconnects, until somebody changes the
 * client or a setting. */
static inline bool
cutoff_recurs(enum cutoff cutoff)
{
    return cutoff != CUTOFF_NONE && cutoff != CUTOFF_ADMIN && cutoff != CUTOFF_NODE;
}

#endif
