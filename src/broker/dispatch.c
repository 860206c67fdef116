/* Dispatch: seat->next_emit is where the emission stands: everything after it in the
 * held list is still to be emitted, and a seat that has something to emit has no room
 * for more. */
#include "broker/dispatch.h"

#include "base/mem.h"
#include "broker/api.h"
#include "broker/client.h"
#include "broker/delay.h"
#include "broker/expiry.h"
#include "broker/internal.h"
#include "broker/message_history.h"
#include "broker/outbox.h"
#include "broker/settle.h"
#include "queue/message_history.h"
#include "queue/waiting.h"

#include <assert.h>

struct delivery *
delivery_new(const struct client *c,
             struct blob *body,
             const struct message_fields *fields)
{
    struct delivery *d = mem_alloc(sizeof *d);
    *d = (struct delivery){
        .parcel.conn = c->id,
        .parcel.origin = c->origin,
        .parcel.kind = PARCEL_DELIVERY,
        .body = blob_get(body),
        .fields = *fields,
        .charge_bytes = body->size + DELIVERY_EXTRA_BYTES,
    };
    return d;
}

void
client_deliver(struct broker *b, struct client *c, struct delivery *d, uint64_t tag)
{
    c->delivered++;
    c->charged += d->charge_bytes;
    effect_post(b, c, &d->parcel, tag);
}

static uint64_t
unsent_bytes(const struct client *c)
{
    return c->charged > c->sent ? c->charged - c->sent : 0;
}

static bool
may_emit(const struct client *c)
{
    uint64_t unsent = unsent_bytes(c);
    uint64_t most = c->is_link
                        ? LIMIT_LINK_UNSENT_BYTES
                        : c->part->queue->settings[SETTING_MAX_WRITE_QUEUE_BYTES] / 2;
    return c->phase == CLIENT_OPEN && (unsent == 0 || unsent < most);
}

/* Whether more has happened to it than the manual knows of, where only the end of a
 * session brings a message back: its clients get exactly its fields. */
static bool
counts_deliveries(const struct message *m)
{
    if (m->was_retried || m->given.lease > 0 || m->given.origin != 0 ||
        m->queue->settings[SETTING_MAX_DELIVERIES] > 0)
        return true;
    for (unsigned i = 0; m->trail != NULL && i < m->trail->count; i++) {
        uint8_t kind = m->trail->events[i].kind;
        if (kind == TRAIL_RELEASED || kind == TRAIL_DETACHED)
            return true;
    }
    return false;
}

static struct delivery *
delivery_of(const struct client *c, const struct message *m)
{
    struct delivery *d = delivery_new(c, m->body, &m->fields);
    d->id = m->id;
    d->has_id = true;
    if (c->is_link || (m->deliveries > 1 && counts_deliveries(m)))
        d->deliveries = m->deliveries;
    if (m->given.origin == 0)
        return d;
    struct dead_delivery *dead = mem_realloc(d, sizeof *dead);
    dead->delivery.has_death = true;
    dead->death = story_death(m);
    return &dead->delivery;
}

/* A durable message rests on its ASSIGN, one of durability 0 on its id alone. */
static void
emit(struct broker *b, struct seat *seat, struct message *m)
{
    struct client *c = seat->client;
    client_deliver(b, c, delivery_of(c, m),
                   m->fields.durability > 0 ? seat->assign_tag : b->volatile_tag);
    m->sent_mark = c->delivered;
    m->is_unseen = false;
}

static struct message *
next_held(const struct seat *seat, const struct message *m)
{
    struct list_node *next = m->in_held.next;
    if (next == &seat->session->held.head)
        return NULL;
    return CONTAINER_OF(next, struct message, in_held);
}

static void
emit_all(struct broker *b, struct seat *seat)
{
    while (seat->next_emit != NULL && may_emit(seat->client)) {
        struct message *m = seat->next_emit;
        seat->next_emit = next_held(seat, m);
        if (seat->is_replay || !m->was_sent)
            emit(b, seat, m);
    }
    if (seat->next_emit == NULL)
        seat->is_replay = false;
}

/* Of a seat with a connection: it takes another message once its socket does. */
static bool
wants_more(const struct seat *seat)
{
    const struct session *x = seat->session;
    return x->held_count < x->capacity &&
           (!x->is_link || seat->client->delivered < seat->credit.limit);
}

bool
seat_has_room(const struct seat *seat)
{
    return seat->client != NULL && !seat->client->is_paused &&
           seat->next_emit == NULL && wants_more(seat) && may_emit(seat->client);
}

/* The rest of its credit is void. */
static void
end_drain(struct broker *b, struct seat *seat)
{
    struct drained *drained = mem_calloc(1, sizeof *drained);
    drained->parcel.conn = seat->client->id;
    drained->parcel.kind = PARCEL_DRAINED;
    drained->drain = seat->credit.drain;
    effect_post(b, seat->client, &drained->parcel, batch_read_tag(b));
    seat->credit = (struct credit_fields){0, 0};
    list_remove(&seat->in_draining);
}

void
seat_update(struct broker *b, struct seat *seat)
{
    if (seat->client != NULL)
        emit_all(b, seat);
    if (list_is_linked(&seat->in_draining) && !wants_more(seat))
        end_drain(b, seat);
    bool has_room = seat_has_room(seat);
    if (has_room == tree_is_linked(&seat->in_room))
        return;
    if (has_room)
        tree_insert(&seat->part->room, &seat->in_room);
    else
        tree_remove(&seat->part->room, &seat->in_room);
}

void
seat_message_leaves(struct seat *seat, struct message *m)
{
    assert(m->holder == seat->session);
    if (seat->next_emit == m)
        seat->next_emit = next_held(seat, m);
}

static void
assign(struct broker *b, struct part *part, struct message *m, struct seat *seat)
{
    struct session *x = seat->session;
    delay_message_leaves(part, m);
    if (m->fields.durability > 0) {
        uint64_t stamp_ms = batch_begin(b, false);
        message_assign(b->state, m, x, stamp_ms);
        struct record_message fields = {.id = m->id, .session = x->number};
        batch_add_message(b, part, RECORD_ASSIGN, &fields);
        seat->assign_tag = batch_open_number(b);
    } else {
        message_assign(b->state, m, x, b->clock.time_ms);
        if (!x->has_received) {
            batch_begin(b, false);
            session_received(b->state, x);
            struct record_session fields = {.session = x->number};
            batch_add_session(b, part, RECORD_SESSION_RECEIVED, &fields);
        }
    }
    m->is_unseen = true;
    part->queue->totals.delivered++;
    part->queue->totals.redelivered += m->deliveries > 1;
    assert(seat->next_emit == NULL); /* it had room */
    seat->next_emit = m;
    seat_update(b, seat);
}

/* Given and gone in one step: it leaves when no later leader can give it again. */
static void
take(struct broker *b, struct part *part, struct message *m, struct seat *seat)
{
    struct delivery *d = delivery_of(seat->client, m);
    part->queue->totals.delivered++;
    part->queue->totals.redelivered += d->deliveries++ > 0;
    d->is_taken = true;
    d->parcel.number = (uint32_t)(seat->client->delivered + 1);
    delay_message_leaves(part, m);
    struct deciding outer = receipts_begin(b, &d->parcel, false);
    if (m->fields.durability > 0)
        receipts_note_taken(b, seat->client, d);
    client_deliver(b, seat->client, d, settle_message(b, part, m, true));
    receipts_end(b, outer);
    client_set_taken(b, seat->client, unsent_bytes(seat->client));
    seat_update(b, seat);
}

/* Sessions and polls take turns. */
static void
give_next(struct broker *b, struct part *part, struct message *m)
{
    struct tree_node *room = tree_first(&part->room);
    if (room == NULL || (part->is_polls_turn && !list_is_empty(&part->polls))) {
        part->is_polls_turn = false;
        polls_serve(b, part);
        return;
    }
    part->is_polls_turn = true;
    struct seat *seat = CONTAINER_OF(room, struct seat, in_room);
    if (seat->session->is_link && part->room.count > 1) {
        tree_remove(&part->room, room); /* seat_update() puts it after the others */
        seat->turn = ++part->turns;
    }
    if (seat->is_taking)
        take(b, part, m, seat);
    else
        assign(b, part, m, seat);
}

static void
end_drains(struct broker *b, struct part *part)
{
    LIST_FOREACH_SAFE (node, &part->draining) {
        struct seat *seat = CONTAINER_OF(node, struct seat, in_draining);
        end_drain(b, seat);
        seat_update(b, seat);
    }
}

void
dispatch(struct broker *b, struct part *part)
{
    struct message *m;
    if (expiry_is_due(b, part)) {
        expiry_hurry(b, part);
        return;
    }
    while (part_is_wanted(part) &&
           (m = waiting_ready(part->queue, b->clock.time_ms)) != NULL) {
        if (b->assigns_left == 0 || batch_is_overdue(b)) {
            dispatch_soon(b, part);
            return;
        }
        b->assigns_left--;
        if (message_is_expired(m, b->clock.time_ms))
            expiry_remove(b, part, m);
        else
            give_next(b, part, m);
    }
    if (!list_is_empty(&part->draining) &&
        waiting_ready(part->queue, b->clock.time_ms) == NULL)
        end_drains(b, part);
    if (list_is_linked(&part->in_dirty))
        list_remove(&part->in_dirty);
}

void
dispatch_soon(struct broker *b, struct part *part)
{
    if (!list_is_linked(&part->in_dirty))
        list_push_back(&b->dirty, &part->in_dirty);
}

void
dispatch_dirty(struct broker *b)
{
    struct list_node *node;
    while (b->assigns_left > 0 && (node = list_pop_front(&b->dirty)) != NULL)
        dispatch(b, CONTAINER_OF(node, struct part, in_dirty));
}

void
client_progress(struct broker *b, struct client *c, const struct signal *signal)
{
    if (signal->bytes_sent > c->sent)
        c->sent = signal->bytes_sent;
    if (signal->frames_sent > c->frames_sent)
        c->frames_sent = signal->frames_sent;
    if (c->seat == NULL)
        return;
    if (c->seat->is_taking)
        client_set_taken(b, c, unsent_bytes(c));
    seat_update(b, c->seat);
    dispatch(b, c->part);
}
