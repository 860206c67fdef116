/* Settling by handle: a message is done, or its lease ends at another time. A handle
 * whose lease is not the last one of its message does nothing, whoever has it now. */
#include "broker/call.h"

#include "broker/delay.h"
#include "broker/dispatch.h"
#include "broker/inside.h"
#include "broker/lease.h"
#include "broker/settle.h"
#include "queue/waiting.h"

/* A lease that is over holds nobody off, but may still be used while nobody else got
 * the message, where the protocol says so and the queue keeps no order. */
static unsigned
find(const struct broker *b,
     const struct queue *q,
     const struct call *call,
     unsigned i,
     struct message **ret_message)
{
    const struct call_handle *handle = &call->handles[i];
    struct message *m = queue_message(q, &handle->id);
    if (m == NULL || m->place == PLACE_DEAD || message_is_expired(m, b->clock.time_ms))
        return FAILURE_GONE;
    if (m->place == PLACE_HELD || m->given.lease == 0 ||
        m->given.lease != handle->lease)
        return FAILURE_NO_LEASE;
    bool is_over = m->place == PLACE_WAITING || m->until_ms <= b->clock.time_ms;
    bool takes_overdue = (call->flags & CALL_TAKES_OVERDUE) != 0 &&
                         q->settings[SETTING_KEY_MODE] != KEY_MODE_ORDERED;
    if (call->verb == CALL_EXTEND && m->place == PLACE_WAITING)
        takes_overdue = takes_overdue && waiting_may_be_held(m);
    *ret_message = m;
    return is_over && !takes_overdue ? FAILURE_NO_LEASE : 0;
}

static uint64_t
extend(struct broker *b, struct message *m, struct call *call, unsigned i)
{
    uint32_t secs = call->handle_secs[i];
    bool is_renewed = secs > 0 && (call->flags & CALL_RENEWS) != 0;
    call->results[i].until_ms = b->clock.time_ms + (uint64_t)1000 * secs;
    call->results[i].lease = m->given.lease;
    if (secs > 0) {
        uint64_t batch = lease_extend(b, m, secs, is_renewed);
        call->results[i].lease = m->given.lease;
        return batch;
    }
    return m->place == PLACE_LEASED ? return_released(b, m, b->clock.time_ms)
                                    : batch_read_tag(b);
}

/* m may wait: its lease is over. */
static uint64_t
finish(struct broker *b, struct part *part, struct message *m)
{
    delay_message_leaves(part, m);
    return settle_message(b, part, m, true);
}

void
call_settle(struct broker *b, struct part *part, struct call *call)
{
    uint64_t tag = TAG_NONE;
    for (unsigned i = 0; i < call->entries; i++) {
        struct message *m = NULL;
        uint64_t rests_on;
        unsigned code = find(b, part->queue, call, i, &m);
        call->results[i].code = (uint16_t)code;
        if (code != 0)
            rests_on = batch_barrier(b); /* never stale */
        else if (call->verb == CALL_EXTEND)
            rests_on = extend(b, m, call, i);
        else
            rests_on = finish(b, part, m);
        tag = rests_on > tag ? rests_on : tag;
    }
    call_answer(b, call, tag);
    dispatch(b, part);
}

void
call_release(struct broker *b, struct call *call)
{
    const struct queue *q =
        state_queue_by_name(b->state, slice_of(call->queue, call->queue_size));
    for (unsigned i = 0; q != NULL && i < call->entries; i++) {
        struct message *m = queue_message(q, &call->handles[i].id);
        if (m != NULL && m->place == PLACE_LEASED &&
            m->given.lease == call->handles[i].lease)
            (void)return_to_place(b, m); /* this also schedules a dispatch */
    }
    parcel_free(&call->parcel);
}
