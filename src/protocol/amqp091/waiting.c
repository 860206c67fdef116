/* Keeps the frames of a channel that must wait, so that the other channels continue.
 *
 * The frames count in stream.pending_bytes, so src/net stops reading at the connection's limit. They
 * are handled in tick(), even while the connection is not read. */
#include "protocol/amqp091/connection.h"

#include "base/mem.h"
#include "base/minmax.h"

#include <string.h>

struct held_frame {
    struct list_node in_held;
    enum amqp091_method_id id; /* AMQP091_NO_METHOD for content. */
    uint8_t type;
    uint32_t size;
    uint8_t payload[];
};

static size_t
memory_of(const struct held_frame *h)
{
    return 2 * sizeof *h + h->size; /* The factor covers the overhead of the allocator. */
}

void
amqp091_wait(struct amqp091_channel *ch)
{
    if (!list_is_linked(&ch->in_waiting))
        list_push_back(&ch->connection->waiting, &ch->in_waiting);
}

void
amqp091_hold(struct amqp091_channel *ch, const struct amqp091_frame *f, enum amqp091_method_id id)
{
    struct amqp091 *a = ch->connection;
    struct held_frame *h = mem_try_alloc(sizeof *h + f->payload.size);
    if (h == NULL) {
        a->stream->ending = ENDING_NO_MEMORY;
        return;
    }
    *h = (struct held_frame){.id = id, .type = f->type, .size = (uint32_t)f->payload.size};
    memcpy(h->payload, f->payload.data, h->size);
    list_push_back(&ch->held, &h->in_held);
    a->held_bytes += memory_of(h);
    a->stream->pending_bytes += memory_of(h);
    a->stream->unconfirmed += id != AMQP091_NO_METHOD;
    amqp091_wait(ch);
}

static struct held_frame *
first_held(const struct amqp091_channel *ch)
{
    struct list_node *node = list_first(&ch->held);
    return node == NULL ? NULL : CONTAINER_OF(node, struct held_frame, in_held);
}

static void
unlink_held(struct amqp091 *a, struct held_frame *h)
{
    list_remove(&h->in_held);
    a->held_bytes -= memory_of(h);
    a->stream->pending_bytes -= memory_of(h);
    a->stream->unconfirmed -= h->id != AMQP091_NO_METHOD;
}

void
amqp091_stop_waiting(struct amqp091_channel *ch)
{
    for (struct held_frame *h; (h = first_held(ch)) != NULL; mem_free(h))
        unlink_held(ch->connection, h);
    if (list_is_linked(&ch->in_waiting))
        list_remove(&ch->in_waiting);
    rpc_free(ch->skipped);
    ch->skipped = NULL;
}

/* A request needs more memory than its frames. The limits leave out the held frames, so that only
 * requests can delay them, and the replies to those end the delay. */
static bool
may_handle(const struct amqp091_channel *ch, const struct held_frame *h)
{
    const struct amqp091 *a = ch->connection;
    const struct stream *s = a->stream;
    bool has_space = s->pending_requests < LIMIT_PENDING_REQUESTS &&
                     s->pending_bytes - a->held_bytes < max_u64(s->pending_bytes_max, 1);
    return s->ending == ENDING_NONE && (has_space || h->id == AMQP091_NO_METHOD) &&
           !amqp091_channel_must_wait(ch, h->id);
}

/* Handles the first held frame. Returns false if it was the last, and ch may then be freed. */
static bool
handle_first(struct amqp091_channel *ch)
{
    struct amqp091 *a = ch->connection;
    struct held_frame *h = first_held(ch);
    const struct amqp091_frame f = {
        .type = h->type, .channel = ch->number, .payload = slice_of(h->payload, h->size)};
    struct amqp091_method m;
    bool is_method = h->id != AMQP091_NO_METHOD && amqp091_method_read(f.payload, &m);
    bool had_partial = a->partial != NULL;
    unlink_held(a, h);
    bool has_more = !list_is_empty(&ch->held);
    if (!has_more)
        list_remove(&ch->in_waiting);
    amqp091_channel_handle(a, ch, &f, is_method ? &m : NULL);
    if (!had_partial)
        a->partial = NULL; /* Only parse() can make src/net reserve memory for a message. */
    mem_free(h);
    return has_more;
}

/* Returns true if the channel has made progress. May free ch. */
static bool
resume(struct amqp091_channel *ch)
{
    struct amqp091 *a = ch->connection;
    bool has_progressed = ch->skipped != NULL && ch->chained == 0;
    if (has_progressed)
        amqp091_repeat(ch);
    if (list_is_empty(&ch->held)) {
        if (ch->skipped == NULL)
            list_remove(&ch->in_waiting);
        return has_progressed;
    }
    for (a->ends_parse = false; !a->ends_parse && may_handle(ch, first_held(ch));) {
        has_progressed = true;
        if (!handle_first(ch))
            break;
    }
    return has_progressed;
}

bool
amqp091_resume(struct amqp091 *a)
{
    bool has_progressed = false;
    LIST_FOREACH_SAFE (node, &a->waiting)
        if (a->stream->ending == ENDING_NONE)
            has_progressed |= resume(CONTAINER_OF(node, struct amqp091_channel, in_waiting));
    return has_progressed;
}
