/* Detects an unresponsive peer on an open link. The caller supplies the time and
 * performs the I/O.
 *
 * The dialling side sends a keepalive frame every two seconds, and the accepting side
 * echoes it. Ten seconds of silence therefore mean that the other process hangs.
 * TCP_USER_TIMEOUT detects a dead machine or a broken network sooner.
 *
 * Silence does not count while the dialling side's own data is still in transit, or
 * while this process was suspended. */
#ifndef HF_CLUSTER_KEEPALIVE_H
#define HF_CLUSTER_KEEPALIVE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The interval at which keepalive_tick() must be called. */
#define KEEPALIVE_TICK_MS     1000
#define KEEPALIVE_INTERVAL_MS 2000
#define KEEPALIVE_DEAD_MS     10000

enum keepalive_verdict {
    KEEPALIVE_OK,
    KEEPALIVE_SEND, /* The dialling side must send a keepalive now. */
    KEEPALIVE_DEAD,
};

struct keepalive {
    uint64_t heard_ms;
    uint64_t sent_ms;
    uint64_t ticked_ms;
    bool is_dialler;
    /* True if the link has sent queued data since the last keepalive_tick(). The link
     * sets this flag, and the tick clears it. */
    bool is_moving;
};

/* The outgoing bytes of a link that may not have reached the peer yet. They are either
 * in the link's send queue, or in the kernel and not yet acknowledged by TCP. */
struct keepalive_backlog {
    size_t queued_bytes;
    size_t unacknowledged_bytes;
};

/* Initializes the state for a link that has just opened. */
void keepalive_init(struct keepalive *p, bool is_dialler, uint64_t now_ms);

/* Checks whether a keepalive frame is due or the peer has been silent for too long, and
 * returns the action that the caller must take. now_ms is monotonic time. */
enum keepalive_verdict
keepalive_tick(struct keepalive *p, struct keepalive_backlog backlog, uint64_t now_ms);

/* Returns true if the keepalive of a peer that was last heard at heard_ms is overdue. The time
 * before resumed_ms, when this process last returned from a suspension, does not count. */
bool keepalive_is_overdue(uint64_t heard_ms, uint64_t resumed_ms, uint64_t now_ms);

#endif
