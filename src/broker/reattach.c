/* Attaching: clients of the term before go on where they stood; and the end of all clients of
 * a gateway that is gone.
 *
 * The gateway has given a client all answers that the log has, before it attaches it. So what
 * it names as sent and not settled, and the session does not hold, was taken away; and what
 * the session holds, and it does not name, has never arrived. */
#include "broker/gateways.h"

#include "base/mem.h"
#include "broker/admin.h"
#include "broker/api.h"
#include "broker/authz.h"
#include "broker/client.h"
#include "broker/dispatch.h"
#include "broker/internal.h"
#include "broker/lease.h"
#include "broker/outbox.h"
#include "broker/session.h"

#include <string.h>

static bool
has_session(const struct standing *s)
{
    return s->role == ROLE_SUBSCRIBER && s->type == QUEUE_DISTRIBUTE;
}

/* Who could not log in again does not stay: the word that it is to go may have been lost. */
static bool
is_still_good(const struct broker *b, struct client *c, const struct attach *a)
{
    const struct queue *q = c->part->queue;
    const struct kept_login *kept = &q->kept_logins[c->role];
    uint64_t mark = a->standing.ticket.login_mark;
    if (c->is_link)
        return true;
    if (mark != 0)
        return mark == rights_mark(&q->logins[c->role]) ||
               (kept->until_ms > b->clock.time_ms && mark == rights_mark(&kept->login));
    struct login_fields login = {.role = c->role,
                                 .username_size = (uint8_t)strlen(a->key.id),
                                 .password_size = (uint8_t)strlen(a->key.secret)};
    memcpy(login.username, a->key.id, login.username_size);
    memcpy(login.password, a->key.secret, login.password_size);
    bool is_good = rights_take_key(b, c, &login);
    explicit_bzero(&login, sizeof login);
    return is_good;
}

/* NULL: it has ended, or its client has resumed it on another connection. */
static struct seat *
find_seat(const struct queue *q, const struct standing *s)
{
    const struct session *x = queue_session(q, &s->session);
    bool is_there = x != NULL && x->is_saved && x->is_link == s->is_link &&
                    uuid_compare(&x->id, &s->session) == 0;
    return is_there ? seat_of(x) : NULL;
}

/* One that an administrator has moved is a dead letter, or was redriven since. */
static void
tell_taken_away(struct broker *b, struct client *c, const struct uuid *id)
{
    const struct queue *q = c->part->queue;
    const struct queue *target = queue_dead_target(b->state, q);
    bool is_moved = queue_message(q, id) != NULL ||
                    (target != NULL && queue_message(target, id) != NULL);
    admin_notify(b, c, id, is_moved, TAG_NONE);
}

static void
mark_sent(struct broker *b, struct client *c, const struct attach *a)
{
    for (uint32_t i = 0; i < a->sent_count; i++) {
        struct message *m = queue_message(c->part->queue, &a->sent[i].id);
        if (m == NULL || m->place != PLACE_HELD || m->holder != c->seat->session) {
            tell_taken_away(b, c, &a->sent[i].id);
            continue;
        }
        m->sent_mark = a->sent[i].number;
        m->was_sent = true;
    }
}

/* What a link has not got goes back, for its credit may be another by now. A session is sent
 * it. Marks must grow along what is held (B3), which what a leader has passed on does not. */
static void
go_on_emitting(struct broker *b, struct seat *seat)
{
    uint64_t last_mark = 0;
    LIST_FOREACH_SAFE (node, &seat->session->held) {
        struct message *m = CONTAINER_OF(node, struct message, in_held);
        if (!m->was_sent && seat->session->is_link)
            (void)return_to_place(b, m);
        else if (!m->was_sent && seat->next_emit == NULL)
            seat->next_emit = m;
        else if (seat->next_emit != NULL || m->sent_mark <= last_mark)
            m->sent_mark = 0;
        else
            last_mark = m->sent_mark;
    }
}

static void
attach_session(struct broker *b,
               struct client *c,
               struct seat *seat,
               const struct attach *a)
{
    session_attach(b, c, seat);
    if (c->is_link) {
        seat->is_taking = a->standing.is_taking;
        seat->turn = ++c->part->turns;
        seat->credit = a->standing.credit;
        if (seat->credit.drain != 0)
            list_push_back(&c->part->draining, &seat->in_draining);
    }
    mark_sent(b, c, a);
    go_on_emitting(b, seat);
    seat_update(b, seat);
    dispatch_soon(b, c->part); /* when those before it in the line are back too */
}

static bool
take_back(struct broker *b, struct part *part, const struct attach *a)
{
    const struct standing *s = &a->standing;
    struct seat *seat = has_session(s) ? find_seat(part->queue, s) : NULL;
    /* Only the end of its connection tells a subscriber that it has missed copies. */
    bool has_missed =
        s->role == ROLE_SUBSCRIBER && s->type == QUEUE_COPY && part->has_copied;
    if (has_missed || (has_session(s) && seat == NULL))
        return false;
    struct client *c = client_new(b, part, &a->parcel, s);
    bool is_listening = c->role == ROLE_ADMIN && s->is_listening;
    if (!is_still_good(b, c, a) || (is_listening && !events_may_listen(b, c))) {
        client_free(b, c);
        return false;
    }
    client_open(c);
    if (seat != NULL)
        attach_session(b, c, seat, a);
    if (c->role == ROLE_ADMIN && s->push_secs > 0)
        admin_subscribe(b, c, s->push_secs);
    if (is_listening)
        events_listen_again(b, c, s->last_event);
    return true;
}

void
broker_attach(struct broker *b, struct attach *attach)
{
    struct parcel *parcel = &attach->parcel;
    const struct queue *q = state_queue(b->state, attach->standing.ticket.queue);
    if (q == NULL || client_find(b, parcel->origin, parcel->conn) != NULL ||
        !take_back(b, part_of(q), attach))
        effect_close_unknown(b, parcel, batch_read_tag(b));
    parcel_free(parcel);
}

void
broker_await_gateways(struct broker *b, bool is_awaiting)
{
    LIST_FOREACH (node, &b->state->queues)
        sessions_await(b, part_of(CONTAINER_OF(node, struct queue, in_state)),
                       is_awaiting);
}

/* Nobody is given a message before all of them have gone. What a link holds counts as seen. */
void
broker_close_origin(struct broker *b, uint16_t origin)
{
    receipts_close_origin(b, origin);
    LIST_FOREACH (in_state, &b->state->queues) {
        struct part *part = part_of(CONTAINER_OF(in_state, struct queue, in_state));
        polls_forget_origin(b, part, origin);
        LIST_FOREACH_SAFE (node, &part->clients) {
            struct client *c = CONTAINER_OF(node, struct client, in_part);
            if (c->origin != origin)
                continue;
            client_gone(b, c, c->is_link ? c->delivered : c->frames_sent);
            dispatch_soon(b, part);
        }
    }
}

void
broker_pause_origin(struct broker *b, uint16_t origin, bool is_paused)
{
    origin_set_paused(b, origin, is_paused);
    LIST_FOREACH (in_state, &b->state->queues) {
        struct part *part = part_of(CONTAINER_OF(in_state, struct queue, in_state));
        polls_pause_origin(part, origin, is_paused);
        LIST_FOREACH (node, &part->clients) {
            struct client *c = CONTAINER_OF(node, struct client, in_part);
            if (c->origin != origin)
                continue;
            c->is_paused = is_paused;
            if (c->seat != NULL)
                seat_update(b, c->seat);
        }
        if (!is_paused && part_is_wanted(part))
            dispatch_soon(b, part);
    }
}

/* A WebSocket session is left alone, because it may have received the same message on an earlier
 * connection. */
void
broker_mark_undelivered(struct broker *b, const struct delivery *d)
{
    const struct client *c = client_find(b, d->parcel.origin, d->parcel.conn);
    if (c == NULL || !c->is_link || c->seat == NULL || d->is_taken)
        return;
    struct message *m = queue_message(c->part->queue, &d->id);
    if (m != NULL && m->place == PLACE_HELD && m->holder == c->seat->session)
        m->is_unseen = true;
}
