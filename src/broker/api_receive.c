/* Receiving: messages with a lease each, and seeing them without one. Who finds none may
 * wait: such a call is a poll, and stands in its queue's line until there is a message,
 * its time is up, or whoever asked has gone. While a poll's origin is paused, the poll waits in
 * a second list that dispatch ignores. */
#include "broker/api.h"

#include "base/mem.h"
#include "broker/expiry.h"
#include "broker/internal.h"
#include "broker/lease.h"
#include "broker/message_history.h"
#include "broker/timer.h"
#include "queue/waiting.h"

#include <assert.h>
#include <string.h>

/* The first requests of a node that has just come back arrive while it is still paused. A short
 * poll waits this long for the pause to end, instead of reporting an empty queue. */
#define PAUSED_WAIT_SECS 1

struct poll {
    struct map_node in_polls; /* by whose it is */
    struct list_node in_part;
    struct part *part;
    struct call *call;
    struct timer timer;
};

static void
describe(const struct broker *b, const struct message *m, struct call_message *out)
{
    const struct queue *origin =
        m->given.origin == 0 ? NULL : state_queue(b->state, m->given.origin);
    *out = (struct call_message){
        .handle = {m->id, m->given.lease},
        .body = blob_get(m->body),
        .fields = m->fields,
        .deliveries = m->deliveries,
        .sequence = uuid7_sequence(&m->id),
        .first_ms = m->given.first_ms,
        .until_ms = m->place == PLACE_LEASED ? m->until_ms : 0,
        .death = story_death(m),
    };
    if (origin != NULL)
        memcpy(out->origin, origin->name, strlen(origin->name));
}

static uint64_t
lease_secs(const struct queue *q, const struct call *call)
{
    return call->has_lease ? call->lease_secs : q->settings[SETTING_LEASE_SECS];
}

/* A door writes its whole answer at once, and escaping can make it six times as long. */
static bool
takes_more(const struct call *call)
{
    return call->message_count < call->entries &&
           call_received_bytes(call) < LIMIT_RECEIVE_BYTES;
}

static uint64_t
give(struct broker *b, const struct queue *q, struct call *call)
{
    uint64_t secs = lease_secs(q, call);
    uint64_t tag = TAG_NONE;
    struct message *m = NULL;
    while (takes_more(call)) {
        m = expiry_next_ready(b, part_of(q), m);
        if (m == NULL)
            break;
        uint64_t rests_on = lease_begin(b, m, secs);
        tag = rests_on > tag ? rests_on : tag;
        describe(b, m, &call->messages[call->message_count++]);
    }
    return tag;
}

static uint64_t
show(struct broker *b, const struct queue *q, struct call *call)
{
    const struct message *m = NULL;
    unsigned left = LIMIT_SWEEP_MESSAGES;
    while (takes_more(call) && left-- > 0 &&
           (m = waiting_ripe(q, m, b->clock.time_ms)) != NULL)
        if (!message_is_expired(m, b->clock.time_ms))
            describe(b, m, &call->messages[call->message_count++]);
    return batch_barrier(b);
}

/* SQS has neither a peek nor pages, so each call goes on after the last, in a circle. */
static uint64_t
browse(struct broker *b, const struct queue *q, struct call *call)
{
    struct uuid *last = &part_of(q)->browsed;
    struct tree_node *node = message_ids_lower(&q->messages, last, true);
    if (node == NULL)
        node = tree_first(&q->messages);
    for (unsigned left = LIMIT_SWEEP_MESSAGES;
         node != NULL && takes_more(call) && left > 0; left--, node = tree_next(node)) {
        const struct message *m = CONTAINER_OF(node, struct message, in_ids);
        *last = m->id;
        if (message_is_expired(m, b->clock.time_ms))
            continue;
        describe(b, m, &call->messages[call->message_count]);
        call->messages[call->message_count++].handle.lease = 0;
    }
    return batch_barrier(b);
}

/* A message is ready: as many as there are and it wants. */
static void
serve(struct broker *b, const struct queue *q, struct call *call)
{
    call->messages = mem_try_calloc(call->entries, sizeof *call->messages);
    if (call->messages == NULL) {
        call_refuse(b, call, FAILURE_NO_MEMORY);
        return;
    }
    if ((call->flags & CALL_BROWSES) != 0)
        call_answer(b, call, browse(b, q, call));
    else
        call_answer(b, call,
                    call->verb == CALL_PEEK ? show(b, q, call) : give(b, q, call));
}

/* --- Waiting --- */

static struct poll *
poll_of(struct map_node *node)
{
    return CONTAINER_OF(node, struct poll, in_polls);
}

static bool
is_of_conn(const void *key, const struct map_node *node)
{
    const struct parcel *own = &CONTAINER_OF(node, struct poll, in_polls)->call->parcel;
    const struct parcel *other = key;
    return own->conn == other->conn && own->origin == other->origin;
}

static void
poll_begin(struct broker *b, struct part *part, struct call *call, uint64_t secs)
{
    struct poll *poll = mem_calloc(1, sizeof *poll);
    poll->call = call;
    poll->part = part;
    poll->timer.kind = TIMER_POLL;
    poll->timer.owner = poll;
    map_insert(&b->polls, &poll->in_polls, map_hash_u64(call->parcel.conn));
    list_push_back(origin_is_paused(b, call->parcel.origin) ? &part->paused_polls
                                                            : &part->polls,
                   &poll->in_part);
    part->poll_count++;
    uint64_t wait_ms = (b->clock.is_slowed ? 500 : 1000) * secs;
    timer_set(b, &poll->timer, b->clock.time_ms + wait_ms);
}

/* Its call is the caller's again. */
static struct call *
poll_take(struct broker *b, struct poll *poll)
{
    struct call *call = poll->call;
    timer_cancel(b, &poll->timer);
    list_remove(&poll->in_part);
    poll->part->poll_count--;
    map_remove(&b->polls, &poll->in_polls);
    mem_free(poll);
    return call;
}

/* Returns a paused poll only if there is no other. */
static struct poll *
first_poll(const struct part *part)
{
    struct list_node *node = list_first(&part->polls);
    if (node == NULL)
        node = list_first(&part->paused_polls);
    return node == NULL ? NULL : CONTAINER_OF(node, struct poll, in_part);
}

void
polls_serve(struct broker *b, struct part *part)
{
    struct call *call = poll_take(b, first_poll(part));
    struct deciding outer = receipts_begin(b, &call->parcel, false);
    serve(b, part->queue, call);
    receipts_end(b, outer);
}

void
poll_end(struct broker *b, struct poll *poll)
{
    call_answer(b, poll_take(b, poll), batch_read_tag(b));
}

void
poll_forget(struct broker *b, const struct parcel *closed)
{
    struct map_node *node;
    while ((node = map_find(&b->polls, map_hash_u64(closed->conn), closed,
                            is_of_conn)) != NULL)
        parcel_free(&poll_take(b, poll_of(node))->parcel);
}

/* Resumed polls go to the front, because they have missed their turns. */
void
polls_pause_origin(struct part *part, uint16_t origin, bool is_paused)
{
    struct list *from = is_paused ? &part->polls : &part->paused_polls;
    struct list_node *before =
        is_paused ? &part->paused_polls.head : part->polls.head.next;
    LIST_FOREACH_SAFE (node, from) {
        if (CONTAINER_OF(node, struct poll, in_part)->call->parcel.origin != origin)
            continue;
        list_remove(node);
        list_insert_before(before, node);
    }
}

void
polls_forget_origin(struct broker *b, struct part *part, uint16_t origin)
{
    polls_pause_origin(part, origin, true);
    LIST_FOREACH_SAFE (node, &part->paused_polls) {
        struct poll *poll = CONTAINER_OF(node, struct poll, in_part);
        if (poll->call->parcel.origin == origin)
            parcel_free(&poll_take(b, poll)->parcel);
    }
}

void
polls_refuse(struct broker *b, struct part *part, unsigned code)
{
    struct poll *poll;
    while ((poll = first_poll(part)) != NULL)
        call_refuse(b, poll_take(b, poll), code);
}

void
polls_drop(struct broker *b, struct part *part)
{
    struct poll *poll;
    while ((poll = first_poll(part)) != NULL)
        parcel_free(&poll_take(b, poll)->parcel);
}

/* Also what its key holds back may be seen. */
static bool
has_any(struct broker *b, const struct queue *q, const struct call *call)
{
    uint64_t now_ms = b->clock.time_ms;
    if ((call->flags & CALL_BROWSES) != 0)
        return q->messages.count > 0;
    return (call->verb == CALL_PEEK ? waiting_ripe(q, NULL, now_ms)
                                    : expiry_next_ready(b, part_of(q), NULL)) != NULL;
}

void
call_receive(struct broker *b, struct part *part, struct call *call)
{
    const struct queue *q = part->queue;
    uint64_t wait_secs =
        call->has_wait ? call->wait_secs : q->settings[SETTING_WAIT_SECS];
    if (wait_secs > LIMIT_WAIT_SECS)
        wait_secs = LIMIT_WAIT_SECS;
    call_catch_up(b, part);
    bool has_messages = !expiry_is_due(b, part) && has_any(b, q, call);
    if (has_messages && !origin_is_paused(b, call->parcel.origin))
        serve(b, q, call);
    else if (has_messages && wait_secs == 0)
        poll_begin(b, part, call, PAUSED_WAIT_SECS);
    else if (wait_secs == 0)
        call_answer(b, call, batch_read_tag(b));
    else
        poll_begin(b, part, call, wait_secs);
}
