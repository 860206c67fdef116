/* Converts between a gateway's connection numbers and cluster-wide connection ids. Any thread.
 *
 * An id is unique because a gateway's id is random and the gateway never reuses a number.
 * Multiplying by an odd constant spreads the numbers over all 64 bits and keeps them distinct. */
#ifndef HF_RPC_CONNECTION_ID_H
#define HF_RPC_CONNECTION_ID_H

#include "rpc/rpc.h"

#define CONNECTION_ID_FACTOR  UINT64_C(0x9e3779b97f4a7c15)
#define CONNECTION_ID_INVERSE UINT64_C(0xf1de83e19937733d)
_Static_assert(1 == CONNECTION_ID_FACTOR * CONNECTION_ID_INVERSE, "the conversions must match");

/* Returns the id of the connection that has the client `conn`. */
static inline uint64_t
connection_id_of(uint64_t gateway, uint64_t conn)
{
    return gateway + rpc_connection(conn) * CONNECTION_ID_FACTOR;
}

/* Stores the number that an id has on this gateway. Returns false if it cannot have one. */
static inline bool
connection_id_to_number(uint64_t gateway, uint64_t id, uint64_t *ret_number)
{
    *ret_number = (id - gateway) * CONNECTION_ID_INVERSE;
    return *ret_number == rpc_connection(*ret_number);
}

#endif
