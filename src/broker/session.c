/* Sessions: times in records are stamps, so what takes its time from one begins a batch
 * of this turn (batch_begin_now): messages that are given back go after all that were
 * published before, and a time limit is not shortened. */
#include "broker/session.h"

#include "base/mem.h"
#include "broker/internal.h"
#include "broker/lease.h"
#include "broker/outbox.h"
#include "broker/timer.h"

#include <assert.h>

static struct seat *
seat_new(struct part *part, struct session *x)
{
    assert(x->leader == NULL && x->queue == part->queue);
    struct seat *seat = mem_calloc(1, sizeof *seat);
    seat->session = x;
    seat->part = part;
    x->leader = seat;
    return seat;
}

void
seat_new_saved(struct part *part, struct session *x)
{
    assert(x->is_saved); /* the EPOCH record saved or ended every session */
    struct seat *seat = seat_new(part, x);
    seat->has_no_time = x->is_link || (x->held_count == 0 && !x->has_received);
    tree_insert(&part->saved, &seat->in_saved);
}

/* A start value may be above what a session can hold. */
uint64_t
session_most_capacity(const struct queue *q)
{
    uint64_t most = q->settings[SETTING_MAX_SUBSCRIBER_CAPACITY];
    return most < LIMIT_CAPACITY ? most : LIMIT_CAPACITY;
}

void
session_begin(struct broker *b, struct client *c, uint32_t capacity)
{
    struct part *part = c->part;
    batch_begin(b, false);
    struct record_session fields = {
        .session = part->queue->next_session,
        .id = clock_session_id(&b->clock),
        .capacity = capacity,
    };
    struct session *x = session_open(b->state, part->queue, &fields, c->is_link);
    batch_add_session(b, part, c->is_link ? RECORD_LINK_OPEN : RECORD_SESSION_OPEN,
                      &fields);
    struct seat *seat = seat_new(part, x);
    seat->client = c;
    seat->assign_tag = batch_open_number(b);
    c->seat = seat;
}

uint64_t
session_deadline_ms(const struct session *x)
{
    if (x->is_link || (seat_of(x) != NULL && seat_of(x)->has_no_time))
        return x->saved_ms;
    return x->saved_ms + 1000 * x->queue->settings[SETTING_SAVED_SESSION_TIMEOUT_SECS];
}

void
sessions_schedule(struct broker *b, struct part *part)
{
    struct tree_node *first = tree_first(&part->saved);
    if (first == NULL) {
        timer_cancel(b, &part->timers[TIMER_SAVED]);
        return;
    }
    const struct session *x = CONTAINER_OF(first, struct seat, in_saved)->session;
    timer_set(b, &part->timers[TIMER_SAVED], session_deadline_ms(x));
}

struct seat *
session_find_saved(struct broker *b, struct part *part, const struct uuid *id)
{
    struct session *x = queue_session(part->queue, id);
    if (x == NULL || !x->is_saved || session_deadline_ms(x) <= b->clock.time_ms)
        return NULL;
    struct seat *seat = seat_of(x);
    /* The id before the last resume: only when its new id may have been lost. */
    if (uuid_compare(&x->id, id) != 0 && seat->is_resumed_here)
        return NULL;
    return seat;
}

/* Whoever knows the last id is the same subscriber. It comes back because its
 * connection is dead, and a network that failed has told us nothing. */
void
session_doubt(struct broker *b, struct part *part, const struct uuid *id)
{
    const struct session *x = queue_session(part->queue, id);
    if (x != NULL && !x->is_saved && uuid_compare(&x->id, id) == 0)
        effect_probe(b, seat_of(x)->client);
}

void
session_continue(struct broker *b,
                 struct client *c,
                 struct seat *seat,
                 uint32_t capacity,
                 bool is_replay)
{
    struct session *x = seat->session;
    assert(seat->client == NULL && x->is_saved);
    tree_remove(&seat->part->saved, &seat->in_saved);
    sessions_schedule(b, seat->part);
    batch_begin(b, false);
    struct record_session fields = {
        .session = x->number,
        .id = clock_session_id(&b->clock),
        .capacity = capacity > 0 ? capacity : x->capacity,
    };
    session_resume(b->state, x, &fields.id, fields.capacity);
    batch_add_session(b, seat->part, RECORD_SESSION_RESUME, &fields);
    seat->assign_tag = batch_open_number(b);
    seat->is_resumed_here = true;
    seat->is_replay = is_replay;
    seat->client = c;
    c->seat = seat;
    struct list_node *first = list_first(&x->held);
    seat->next_emit =
        first == NULL ? NULL : CONTAINER_OF(first, struct message, in_held);
    LIST_FOREACH (node, &x->held)
        CONTAINER_OF(node, struct message, in_held)->sent_mark = 0;
}

void
session_attach(struct broker *b, struct client *c, struct seat *seat)
{
    struct record_session fields = {.session = seat->session->number};
    assert(seat->client == NULL);
    if (tree_is_linked(&seat->in_saved))
        tree_remove(&seat->part->saved, &seat->in_saved);
    sessions_schedule(b, seat->part);
    batch_begin(b, false);
    session_connect(b->state, seat->session);
    batch_add_session(b, seat->part, RECORD_SESSION_ATTACH, &fields);
    seat->assign_tag = batch_open_number(b);
    seat->has_no_time = seat->is_awaited = false;
    seat->client = c;
    c->seat = seat;
}

void
sessions_await(struct broker *b, struct part *part, bool is_awaiting)
{
    for (struct tree_node *n = tree_first(&part->queue->line); n != NULL;
         n = tree_next(n)) {
        struct seat *seat = seat_of(CONTAINER_OF(n, struct session, in_line));
        if (!seat->has_no_time || seat->is_awaited == is_awaiting)
            continue;
        seat->is_awaited = is_awaiting;
        if (is_awaiting)
            tree_remove(&part->saved, &seat->in_saved);
        else
            tree_insert(&part->saved, &seat->in_saved);
    }
    sessions_schedule(b, part);
}

/* Out of the line of those with room, and away from its connection. */
static void
seat_leave(struct seat *seat)
{
    if (tree_is_linked(&seat->in_room))
        tree_remove(&seat->part->room, &seat->in_room);
    if (list_is_linked(&seat->in_draining))
        list_remove(&seat->in_draining);
    seat->next_emit = NULL;
    seat->is_replay = false;
    if (seat->client != NULL)
        seat->client->seat = NULL;
    seat->client = NULL;
}

static bool
holds_volatile(const struct session *x)
{
    LIST_FOREACH (node, &x->held) {
        if (CONTAINER_OF(node, struct message, in_held)->fields.durability == 0)
            return true;
    }
    return false;
}

/* The end of a session causes at most one RETURN record for each unacked message. */
BATCH_ASSERT_BOUNDED(LIMIT_CAPACITY, 0);

/* What was sent to nobody goes back first: a link's to where it was, else with the orders
 * that it would get in its place among the others. */
static void
return_all_unseen(struct broker *b, const struct session *x)
{
    if (!x->is_link && x->queue->settings[SETTING_MAX_DELIVERIES] == 0)
        return;
    uint64_t order = x->queue->next_order + x->held_count;
    LIST_FOREACH_SAFE (node, &x->held) {
        struct message *m = CONTAINER_OF(node, struct message, in_held);
        if (m->is_unseen && x->is_link)
            return_to_place(b, m);
        else if (m->is_unseen)
            return_unseen(b, m, order++);
    }
}

/* Its time among the waiting ones is the stamp, so nothing of it is delayed. Messages
 * of durability 0 rest on nothing, but here a delivery to this session may still be on
 * its way, and nobody else is to acknowledge one before that: they wait for the record.
 */
static void
seat_end(struct broker *b, struct seat *seat, enum record_type type)
{
    struct session *x = seat->session;
    struct part *part = seat->part;
    assert(!tree_is_linked(&seat->in_room) && !tree_is_linked(&seat->in_saved));
    uint64_t stamp_ms = batch_begin_now(b, false);
    struct returning how = returns_begin(b, part->queue, stamp_ms);
    b->released += 1 + x->held_count;
    return_all_unseen(b, x);
    part->queue->totals.returned += x->held_count;
    struct record_session fields = {
        .session = x->number,
        .order = how.order,
        .dead_order = how.dead_order,
    };
    if (holds_volatile(x))
        b->volatile_tag = batch_open_number(b);
    x->leader = NULL;
    mem_free(seat);
    if (type == RECORD_SESSION_CLOSE)
        session_close(b->state, x, &how);
    else
        session_end(b->state, x, &how);
    returns_end(part->queue, &how);
    batch_add_session(b, part, type, &fields);
}

void
session_finish(struct broker *b, struct seat *seat)
{
    struct part *part = seat->part;
    if (tree_is_linked(&seat->in_saved))
        tree_remove(&part->saved, &seat->in_saved);
    seat_leave(seat);
    seat_end(b, seat, RECORD_SESSION_CLOSE);
    sessions_schedule(b, part);
}

void
session_logout(struct broker *b, struct client *c)
{
    struct seat *seat = c->seat;
    seat_leave(seat);
    seat_end(b, seat, RECORD_SESSION_END);
}

/* Which of its messages the subscriber has whole. */
static void
note_sent(const struct session *x, uint64_t frames_sent)
{
    LIST_FOREACH (node, &x->held) {
        struct message *m = CONTAINER_OF(node, struct message, in_held);
        if (m->sent_mark != 0 && m->sent_mark <= frames_sent)
            m->was_sent = true;
    }
}

static void
seat_save(struct broker *b, struct seat *seat)
{
    uint64_t stamp_ms = batch_begin_now(b, false);
    session_save(b->state, seat->session, stamp_ms);
    struct record_session fields = {.session = seat->session->number};
    batch_add_session(b, seat->part, RECORD_SESSION_SAVE, &fields);
    seat->has_no_time = seat->session->is_link;
    tree_insert(&seat->part->saved, &seat->in_saved);
    sessions_schedule(b, seat->part);
}

void
session_end_link(struct broker *b, struct client *c)
{
    struct seat *seat = c->seat;
    seat_leave(seat);
    if (b->released < TURN_RELEASE || seat->session->held_count == 0)
        seat_end(b, seat, RECORD_SESSION_END);
    else
        seat_save(b, seat);
}

void
session_drop(struct broker *b, struct client *c)
{
    struct seat *seat = c->seat;
    struct session *x = seat->session;
    const struct queue *q = x->queue;
    note_sent(x, c->frames_sent);
    seat_leave(seat);
    bool has_room = q->counts.saved_sessions < q->settings[SETTING_MAX_TASKS];
    if (x->held_count == 0 && !(x->has_received && has_room))
        seat_end(b, seat, RECORD_SESSION_END);
    else
        seat_save(b, seat);
}

void
sessions_expire(struct broker *b, struct part *part)
{
    struct tree_node *first;
    while (b->released < TURN_RELEASE && (first = tree_first(&part->saved)) != NULL) {
        struct seat *seat = CONTAINER_OF(first, struct seat, in_saved);
        if (session_deadline_ms(seat->session) > b->clock.time_ms)
            break;
        tree_remove(&part->saved, first);
        seat_end(b, seat, RECORD_SESSION_END);
    }
    sessions_schedule(b, part);
}
