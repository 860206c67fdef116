/* Runs a planned leadership transfer.
 *
 *         begin             all is submitted           another node leads
 *   NONE ───────► FORWARDING ────────────────► MOVING ────────────────────► NONE
 *    ▲                │ rejected                 │ failed
 *    └────────────────┴──────────────────────────┘ the broker keeps its messages
 *
 * Invariant: no event reaches the broker in FORWARDING or MOVING. The messages that
 * broker_begin_transfer() forwards therefore do not change after they are proposed, and
 * this leader produces no further output about them. */
#ifndef HF_REPLICA_TRANSFER_H
#define HF_REPLICA_TRANSFER_H

#include "broker/broker.h"
#include "raft/rlog.h"

enum transfer_step {
    TRANSFER_NONE,
    TRANSFER_FORWARDING,
    TRANSFER_MOVING,
};

struct transfer {
    enum transfer_step step;
    /* The id of the node that should become the leader, or 0 to select the best
     * peer. */
    uint64_t target;
};

/* Starts a leadership transfer on a serving leader. Stores in ret_dropped the number of
 * durability-0 messages that exceed the transfer limit and are not transferred. Returns
 * ST_AGAIN if a transfer is in progress, or the errors of rlog_can_transfer(). */
enum status transfer_begin(struct transfer *h,
                           struct rlog *rlog,
                           struct broker *b,
                           uint64_t target,
                           uint64_t *ret_dropped) MUST_USE;
/* Advances the transfer at the end of an iteration, and aborts it if Raft rejects or
 * abandons it. is_submitted is true if all of the broker's batches are submitted. */
void transfer_advance(struct transfer *h,
                      struct rlog *rlog,
                      struct broker *b,
                      bool is_submitted,
                      uint64_t now_ms);

#endif
