/* Decides whether the origin in a message's attributes still applies. */
#include "queue/message/origin.h"

static struct dead_origin
stored_origin(const struct message *m)
{
    if (!attributes_have_exchange(m->fields.attributes_kind))
        return (struct dead_origin){.reason = 0};
    const struct dead_origin origin = dead_origin_read(message_attributes(m));
    /* The bytes of an imported message are not validated. */
    bool is_valid = origin.name.size <= LIMIT_QUEUE_NAME_BYTES && origin.reason < DEAD_REASONS;
    return is_valid ? origin : (struct dead_origin){.reason = 0};
}

struct dead_origin
origin_of(const struct message *m)
{
    const struct dead_origin origin = stored_origin(m);
    if (origin.name.size == 0 || m->state == MESSAGE_DEAD || m->delivery.source_queue != 0 ||
        slice_equal_text(origin.name, m->queue->name))
        return (struct dead_origin){.reason = 0};
    return origin;
}

bool
origin_matches(const struct message *m, struct slice name)
{
    const struct dead_origin origin = origin_of(m);
    return origin.name.size > 0 && (name.size == 0 || slice_equal(origin.name, name));
}

struct queue *
origin_queue(const struct message *m)
{
    const struct dead_origin origin = origin_of(m);
    struct queue *q =
        origin.name.size == 0 ? NULL : state_queue_by_name(m->queue->state, origin.name);
    return q == NULL || q->topic != NULL || q->fence.phase == FENCE_MOVED ? NULL : q;
}

/* A message can also reach its origin without an operator. If a dead-letter exchange has routed it
 * there, it was never renewed. If the origin is the dead-letter queue of another queue, it has a
 * source. */
bool
origin_is_returned(const struct message *m)
{
    return m->delivery.renewed_secs != 0 && m->delivery.source_queue == 0 &&
           slice_equal_text(stored_origin(m).name, m->queue->name);
}
