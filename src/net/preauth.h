/* Strangers: the memory of those that have not logged in, by address.
 *
 * Much of what a connection holds is the same for all, and bounded by their number
 * (net/admission.h). Here is what the client decides: a head or a message that is not
 * whole, and the body that a login may bring. No address may have more of it than is
 * still free, so one that takes what it can leaves as much for the others, and many
 * that do leave something for whoever comes next (Choudhury and Hahne, "Dynamic queue
 * length thresholds for shared-memory packet switches", 1998). Any thread. */
#ifndef HF_NET_PREAUTH_H
#define HF_NET_PREAUTH_H

#include "base/map.h"
#include "rpc/rpc.h"

#include <pthread.h>

/* Little enough not to be counted. */
#define PREAUTH_FREE_BYTES 4096

struct preauth {
    pthread_mutex_t lock; /* all of it */
    struct map by_address;
    uint64_t held_bytes;
    uint64_t max_bytes;
};

void preauth_init(struct preauth *s, uint64_t max_bytes);
void preauth_fini(struct preauth *s); /* nobody holds anything */
/* A connection from source held *held bytes and now holds size. False: there is no room
 * for more than it had, and that still counts. */
bool preauth_hold(struct preauth *s,
                  const uint8_t source[LOGIN_SOURCE_BYTES],
                  size_t size,
                  size_t *held) MUST_USE;

#endif
