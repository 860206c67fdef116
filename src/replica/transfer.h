/* Handover: leadership that moves on purpose.
 *
 *        begin             all is submitted           another node leads
 *  NONE ───────► PASSING_ON ────────────────► MOVING ────────────────────► NONE
 *   ▲                │ refused                  │ did not come about
 *   └────────────────┴──────────────────────────┘ the broker keeps what it has
 *
 * Invariant: in PASSING_ON and MOVING no event reaches the broker. What it passes on
 * (broker_begin_transfer()) is what it was when it was proposed, and nothing is said about it
 * after that by this leader. */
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
    uint64_t target; /* 0 = the best */
};

/* For a leader that serves. What rlog_transfer() says; ret_dropped: messages of
 * durability 0 that are too many to be passed on. */
enum status transfer_begin(struct transfer *h,
                           struct rlog *rlog,
                           struct broker *b,
                           uint64_t target,
                           uint64_t *ret_dropped) MUST_USE;
/* The end of a turn. is_submitted: nothing that was decided waits for the log. */
void transfer_advance(struct transfer *h,
                      struct rlog *rlog,
                      struct broker *b,
                      bool is_submitted,
                      uint64_t now_ms);

#endif
