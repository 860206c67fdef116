/* Settling: an ack is as durable as its message was: synced for durability 2, without a
 * record for durability 0 (which rests on what such a message itself rests on). */
#include "broker/settle.h"

#include "broker/client.h"
#include "broker/dispatch.h"
#include "broker/internal.h"
#include "broker/lease.h"
#include "broker/outbox.h"
#include "broker/session.h"
#include "queue/message_history.h"

#include <assert.h>

/* 0, or the lowest code: that there is no such message comes before a bad ack, which
 * the parser may have found. */
static unsigned
check(const struct client *c, const struct request *r, struct message **ret_message)
{
    if (r->code != 0 && r->code < FAILURE_NO_MESSAGE)
        return r->code;
    struct message *m =
        r->settle.has_id ? queue_message(c->part->queue, &r->settle.id) : NULL;
    if (m == NULL || m->place != PLACE_HELD || m->holder != c->seat->session)
        return FAILURE_NO_MESSAGE;
    if (r->code != 0)
        return r->code;
    if (r->settle.outcome == OUTCOME_REJECT && m->fields.durability == 0 && !c->is_link)
        return FAILURE_NACK;
    *ret_message = m;
    return 0;
}

/* Of one that waits an ack is a delete: its lease is over. */
static enum record_type
type_of(const struct message *m, bool is_ack)
{
    if (!is_ack)
        return RECORD_NACK;
    return m->place == PLACE_WAITING ? RECORD_DELETE : RECORD_ACK;
}

uint64_t
settle_message(struct broker *b, struct part *part, struct message *m, bool is_ack)
{
    struct queue_totals *totals = &part->queue->totals;
    totals->acked += is_ack;
    totals->nacked += !is_ack;
    totals->dead_for[DEAD_NACK] += !is_ack;
    if (m->fields.durability == 0) {
        message_remove(b->state, m);
        return b->volatile_tag;
    }
    uint64_t stamp_ms = batch_begin(b, m->fields.durability == 2);
    struct record_message fields = {.id = m->id};
    enum record_type type = type_of(m, is_ack);
    if (is_ack) {
        message_remove(b->state, m);
    } else {
        struct returning how = returns_begin(b, part->queue, stamp_ms);
        fields.dead_order = how.dead_order;
        message_die(b->state, m, DEAD_NACK, &how);
    }
    batch_add_message(b, part, type, &fields);
    return batch_open_number(b);
}

/* Gives what the outcome rests on. */
static uint64_t
carry_out(struct broker *b, struct message *m, const struct settle_fields *settle)
{
    if (settle->outcome == OUTCOME_UNSEEN)
        return return_to_place(b, m);
    if (settle->outcome == OUTCOME_RELEASE)
        return return_released(
            b, m, settle->has_retry ? b->clock.time_ms + settle->retry_ms : 0);
    return settle_message(b, part_of(m->queue), m, settle->outcome == OUTCOME_ACK);
}

/* Keeps the reason with the message, wherever that is now. False: it is not kept,
 * because the message is gone or has no trail. */
static bool
keep_reason(struct broker *b, const struct queue *q, const struct settle_fields *settle)
{
    const struct queue *target = queue_dead_target(b->state, q);
    struct message *m = queue_message(q, &settle->id);
    struct slice text = blob_slice(settle->reason);
    if (m == NULL && target != NULL)
        m = queue_message(target, &settle->id);
    if (m == NULL || m->trail == NULL || !trail_is_text(text))
        return false;
    struct record record;
    record.type = RECORD_REASON;
    record.queue = m->queue->number;
    record.reason = (struct record_reason){m->id, text};
    batch_begin(b, false);
    trail_set_text(b->state, m, text);
    batch_add(b, part_of(m->queue), &record);
    return true;
}

void
settle_handle(struct broker *b, struct client *c, struct request *r)
{
    struct message *m = NULL;
    unsigned code = check(c, r, &m);
    if (code != 0) {
        reply_refuse(b, c, r, code, batch_read_tag(b));
        seat_update(b, c->seat);
        return;
    }
    seat_message_leaves(c->seat, m);
    uint64_t tag = carry_out(b, m, &r->settle);
    if (r->settle.reason != NULL && keep_reason(b, c->part->queue, &r->settle))
        tag = batch_open_number(b);
    reply_id(b, c, r, &r->settle.id, tag);
    seat_update(b, c->seat);
    dispatch(b, c->part);
}

void
capacity_handle(struct broker *b, struct client *c, struct request *r)
{
    struct session *x = c->seat->session;
    if (r->capacity < 1 || r->capacity > session_most_capacity(x->queue)) {
        reply_refuse(b, c, r, FAILURE_CAPACITY, batch_read_tag(b));
        return;
    }
    batch_begin(b, false);
    session_set_capacity(b->state, x, r->capacity);
    struct record_session fields = {.session = x->number, .capacity = r->capacity};
    batch_add_session(b, c->part, RECORD_SESSION_CAPACITY, &fields);
    reply_ok(b, c, r, REPLY_STATUS, batch_open_number(b));
    seat_update(b, c->seat);
    dispatch(b, c->part);
}

void
logout_handle(struct broker *b, struct client *c, struct request *r)
{
    struct part *part = c->part;
    session_logout(b, c);
    r->reply.after = AFTER_LOGOUT;
    reply_ok(b, c, r, REPLY_LOGOUT, batch_open_number(b));
    client_free(b, c);
    dispatch(b, part);
}
