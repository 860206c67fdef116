/* Limits the memory of unauthenticated connections per source address.
 *
 * The fixed memory of each connection is bounded by the connection limit
 * (net/admission.h). This module counts the memory that the client controls: an
 * incomplete ClientHello, header or message, and the body in a login request.
 *
 * All addresses share one total limit, and an address may not use more memory than is
 * still free under that limit. One greedy address therefore leaves half for the others,
 * and several greedy addresses still leave some for the next client (Choudhury and
 * Hahne, "Dynamic queue length thresholds for shared-memory packet switches", 1998).
 *
 * All functions are thread-safe. */
#ifndef HF_NET_PREAUTH_H
#define HF_NET_PREAUTH_H

#include "base/container/map.h"
#include "rpc/rpc.h"

#include <pthread.h>

/* The memory of a connection that uses at most this many bytes does not count against
 * the limit. */
#define PREAUTH_FREE_BYTES 4096

struct preauth {
    pthread_mutex_t lock; /* Protects all fields. */
    struct map by_address;
    uint64_t held_bytes;
    uint64_t max_bytes;
};

/* Initializes the accounting with a total limit of max_bytes. */
void preauth_init(struct preauth *s, uint64_t max_bytes);

/* Frees the resources of s. All counted memory must have been released. */
void preauth_fini(struct preauth *s);
/* Changes the counted memory of a connection from *held to size bytes, and updates
 * *held. Returns false without a change if an increase exceeds the limit. A decrease
 * always succeeds. */
bool preauth_charge(struct preauth *s,
                    const uint8_t source[LOGIN_SOURCE_BYTES],
                    size_t size,
                    size_t *held) MUST_USE;

#endif
