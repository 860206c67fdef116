/* Defines the reasons for which the cluster ends a client (RPC_CLOSE). Each protocol maps them in
 * one table.
 *
 * Client libraries recover from a closed connection, but most treat a cancelled consumer or a
 * detached link as final. A protocol must therefore close the whole connection for a reason that
 * nobody has asked for, which is END_LOST or END_MOVING.
 *
 * The values are part of the peer protocol. */
#ifndef HF_RPC_END_REASON_H
#define HF_RPC_END_REASON_H

#include "rpc/cutoff.h"

enum end_reason {
    /* The cluster no longer has the client's state, or something that its connection owns, or does
     * not know the outcome of its requests. This is also the reason in any case of doubt. */
    END_LOST,
    END_MOVING,     /* The client's queue is frozen (broker/operator/fence.h). */
    END_DELETED,    /* The client's queue was deleted. */
    END_OPERATOR,   /* An operator has ended the consumer and requeued its messages. */
    END_REVOKED,    /* The client's credential no longer permits its activity. */
    END_TAKEN_OVER, /* Another connection has taken the client's id, producer or subscriber. */
    END_TIMED_OUT,  /* A delivery has reached its ack timeout, and all messages were requeued. */
    END_REASON_COUNT
};

/* Returns the reason under which a node reports such an end. */
static inline enum cutoff
cutoff_of_end(enum end_reason reason)
{
    return reason == END_LOST        ? CUTOFF_NODE
           : reason == END_TIMED_OUT ? CUTOFF_ACK_TIMEOUT
                                     : CUTOFF_ADMIN;
}

#endif
