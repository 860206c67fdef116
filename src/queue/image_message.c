/* Loading a message. What is read may be anything: nothing here asserts on it. */
#include "queue/image_message.h"

#include "base/crc32c.h"
#include "base/limits.h"
#include "queue/leased.h"
#include "queue/shared.h"
#include "queue/waiting.h"

static bool
held_is_free(const struct session *x, const struct message_spot *spot)
{
    if (spot->since == 0 || spot->since >= x->next_held ||
        x->held_count >= LIMIT_CAPACITY)
        return false;
    const struct list_node *node = held_last_until(x, spot->since);
    return node == &x->held.head ||
           CONTAINER_OF(node, struct message, in_held)->held_order < spot->since;
}

/* Completes the spot. */
static bool
spot_is_good(const struct queue *q,
             const struct message *m,
             uint8_t place,
             uint64_t holder,
             struct message_spot *spot)
{
    spot->place = (enum place)place;
    if (spot->order >= q->next_order)
        return false;
    if (spot->place != PLACE_HELD && holder != 0)
        return false;
    if (spot->place != PLACE_DEAD && spot->dead_reason != 0)
        return false;
    if (spot->place == PLACE_WAITING)
        return spot->since == 0 && !waiting_is_taken(q, m);
    if (spot->place == PLACE_HELD) {
        spot->holder = queue_session_by_number(q, holder);
        return spot->holder != NULL && held_is_free(spot->holder, spot);
    }
    if (spot->place == PLACE_LEASED)
        return spot->since < RECORD_TIME_LIMIT &&
               !leased_is_taken(q, spot->since, spot->order);
    return spot->since < RECORD_TIME_LIMIT && spot->dead_reason >= DEAD_NACK &&
           spot->dead_reason < DEAD_REASONS;
}

static enum status
take_blob(struct state *s, const struct image_message *in, struct message *m)
{
    const struct record_publish parts = {.body = in->body_and_key,
                                         .attributes = in->attributes,
                                         .envelope = in->envelope};
    if (!m->is_damaged &&
        crc32c(0, parts.body.data, m->fields.body_size) != m->fields.body_crc)
        return ST_CORRUPT;
    struct blob *blob = message_blob_new(&parts, true);
    if (blob == NULL)
        return ST_NOMEM;
    message_hold_blob(s, m, blob);
    return ST_OK;
}

/* With the message of the same id in that queue. */
static enum status
share_blob(struct state *s, const struct queue *q, struct message *m)
{
    const struct message *first = q == NULL ? NULL : queue_message(q, &m->id);
    if (first == NULL || share_of(first) == NULL || first->is_damaged != m->is_damaged)
        return ST_CORRUPT;
    m->fields = first->fields;
    message_hold_blob(s, m, blob_get(first->body));
    return ST_OK;
}

enum status
image_message_load(struct state *s, struct reader *r, bool is_copy, struct message *m)
{
    struct image_message in;
    struct message_spot spot = {0};
    const struct queue *of_first = is_copy ? state_queue(s, read_u32(r)) : NULL;
    enum status status = image_message_get(r, m, &spot, &in);
    if (status == ST_OK)
        status = is_copy ? share_blob(s, of_first, m) : take_blob(s, &in, m);
    if (status != ST_OK)
        return status;
    m->order = spot.order;
    m->ready_ms = spot.ready_ms;
    struct queue *q = state_queue(s, in.queue);
    if (q == NULL || q->topic != NULL || !queue_id_is_free(q, &m->id) ||
        !spot_is_good(q, m, in.place, in.holder, &spot))
        return ST_CORRUPT;
    m->queue = spot.queue = q;
    if (m->is_damaged)
        s->has_damaged = true;
    place_message(m, &spot);
    return ST_OK;
}
