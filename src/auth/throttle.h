/* Counts failed logins by key (a source address or a username) and computes how long to
 * delay the reply. It never locks a client out.
 *
 * Each counter is a leaky bucket that drains one failure every THROTTLE_LEAK_MS. The
 * first THROTTLE_FREE failures cause no delay. Further replies are paced at the drain
 * rate, with a delay of at most THROTTLE_MAX_MS. The module is deterministic and not
 * thread-safe. */
#ifndef HF_AUTH_THROTTLE_H
#define HF_AUTH_THROTTLE_H

#include <stdbool.h>
#include <stdint.h>

#define THROTTLE_LEAK_MS 100
#define THROTTLE_FREE    50
#define THROTTLE_MAX_MS  2000
#define THROTTLE_SLOTS   4096 /* Must be a power of two. */

/* Keys that share a slot are counted together. This only delays their failures slightly
 * more, and the table needs no maintenance. A zeroed throttle has no recorded failures. */
struct throttle {
    uint64_t empty_ms[THROTTLE_SLOTS]; /* The time at which the bucket is empty. */
};

/* Records a failed login and returns the delay of its reply in ms, measured from the
 * arrival of the request. key is a keyed hash of the address or username. now_ms is
 * monotonic and greater than 0. */
uint64_t throttle_failed(struct throttle *t, uint64_t key, uint64_t now_ms);

#endif
