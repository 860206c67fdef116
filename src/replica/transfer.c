/* Runs a leadership transfer, with one step at the end of each iteration. */
#include "replica/transfer.h"

#include <assert.h>

enum status
transfer_begin(
    struct transfer *h, struct rlog *rlog, struct broker *b, uint64_t target, uint64_t *ret_dropped)
{
    if (h->step != TRANSFER_NONE)
        return ST_AGAIN;
    enum status st = rlog_can_transfer(rlog, target);
    if (st != ST_OK)
        return st;
    h->step = TRANSFER_SUBMITTING;
    h->target = target;
    *ret_dropped = broker_begin_transfer(b);
    return ST_OK;
}

static void
abort_transfer(struct transfer *h, struct broker *b)
{
    h->step = TRANSFER_NONE;
    broker_abort_transfer(b);
}

void
transfer_advance(
    struct transfer *h, struct rlog *rlog, struct broker *b, bool is_submitted, uint64_t now_ms)
{
    struct rlog_status status;
    assert(broker_is_leading(b));
    if (h->step == TRANSFER_SUBMITTING && is_submitted) {
        if (rlog_transfer(rlog, h->target, now_ms) == ST_OK)
            h->step = TRANSFER_MOVING;
        else
            abort_transfer(h, b);
        return;
    }
    if (h->step != TRANSFER_MOVING)
        return;
    rlog_get_status(rlog, &status);
    if (!status.is_transferring)
        abort_transfer(h, b);
}
