/* Runs a planned leadership transfer. In the step SUBMITTING, the leader submits its last batches
 * to the log. In the step MOVING, Raft transfers the leadership.
 *
 *         begin             all is submitted           another node leads
 *   NONE ───────► SUBMITTING ────────────────► MOVING ────────────────────► NONE
 *    ▲                │ rejected                 │ failed
 *    └────────────────┴──────────────────────────┘
 *
 * Invariant: no request or tick reaches the broker in SUBMITTING or MOVING. */
#ifndef HF_REPLICA_TRANSFER_H
#define HF_REPLICA_TRANSFER_H

#include "broker/broker.h"
#include "raft/rlog.h"

enum transfer_step {
    TRANSFER_NONE,
    TRANSFER_SUBMITTING,
    TRANSFER_MOVING,
};

struct transfer {
    enum transfer_step step;
    /* The id of the node that should become the leader, or 0 to select the best
     * peer. */
    uint64_t target;
};

/* Starts a leadership transfer on a serving leader. ret_dropped receives the number of
 * durability-0 messages, which are lost if the transfer succeeds. Returns ST_AGAIN if a
 * transfer is in progress, or the errors of rlog_can_transfer(). */
enum status transfer_begin(struct transfer *h,
                           struct rlog *rlog,
                           struct broker *b,
                           uint64_t target,
                           uint64_t *ret_dropped) MUST_USE;
/* Advances the transfer at the end of an iteration, and aborts it if Raft rejects or
 * abandons it. is_submitted is true if all of the broker's batches are submitted. */
void transfer_advance(
    struct transfer *h, struct rlog *rlog, struct broker *b, bool is_submitted, uint64_t now_ms);

#endif
