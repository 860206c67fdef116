/* Calls: may the caller, which file does it, and how the answer leaves. */
#include "broker/api.h"

#include "broker/access.h"
#include "broker/dispatch.h"
#include "broker/expiry.h"
#include "broker/internal.h"
#include "broker/lease.h"
#include "broker/outbox.h"
#include "queue/leased.h"
#include "queue/subscription.h"

void
call_answer(struct broker *b, struct call *call, uint64_t tag)
{
    effect_post(b, NULL, &call->parcel, tag);
}

void
call_refuse(struct broker *b, struct call *call, unsigned code)
{
    b->refusals[code - FAILURE_FIRST]++;
    call->code = (uint16_t)code;
    call_answer(b, call, batch_barrier(b));
}

/* A lease of no time ends here. Leases that ended before this millisecond and are still
 * there were more than a turn's share, and are left to their timer. */
void
call_catch_up(struct broker *b, struct part *part)
{
    const struct message *first = leased_first(part->queue);
    if (first != NULL && first->until_ms == b->clock.time_ms) {
        leases_expire(b, part);
        dispatch(b, part);
    }
    if (expiry_is_due(b, part))
        expiry_step(b, part);
}

static bool
may_browse(const struct broker *b, const struct queue *q, const struct call *call)
{
    return call->verb == CALL_RECEIVE && call->verdict.may_browse && q != NULL &&
           subscription_of_dlq(b->state, q) != NULL;
}

void
call_handle(struct broker *b, struct call *call)
{
    const struct queue *q =
        state_queue_by_name(b->state, slice_of(call->queue, call->queue_size));
    if (access_denies(b->state, q, &call->verdict)) {
        if (!may_browse(b, q, call)) {
            call_refuse(b, call, FAILURE_DLQ_RIGHT);
            return;
        }
        call->flags |= CALL_BROWSES;
    }
    if (call->verb >= CALL_QUEUE_CREATE && call->verb <= CALL_QUEUE_SOURCES) {
        call_queue(b, call);
        return;
    }
    if (q == NULL || (q->topic != NULL && call->verb != CALL_SEND)) {
        call_refuse(b, call, q == NULL ? FAILURE_NO_QUEUE : FAILURE_IS_TOPIC);
        return;
    }
    part_of(q)->used_ms = b->clock.time_ms;
    switch (call->verb) {
    case CALL_SEND:
        call_send(b, part_of(q), call);
        return;
    case CALL_RECEIVE:
    case CALL_PEEK:
        call_receive(b, part_of(q), call);
        return;
    case CALL_DELETE:
    case CALL_EXTEND:
        call_settle(b, part_of(q), call);
        return;
    case CALL_PURGE:
        call_purge(b, part_of(q), call);
        return;
    case CALL_MOVE_START:
    case CALL_MOVE_LIST:
    case CALL_MOVE_CANCEL:
        call_move(b, part_of(q), call);
        return;
    case CALL_QUEUE_CREATE:
    case CALL_QUEUE_SET:
    case CALL_QUEUE_GET:
    case CALL_QUEUE_DELETE:
    case CALL_QUEUE_LIST:
    case CALL_QUEUE_SOURCES:
        break;
    }
    call_refuse(b, call, FAILURE_COMMAND);
}
