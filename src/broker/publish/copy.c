/* Implements copy mode. Nothing is stored, so a delivery waits for no commit, only for
 * its connection's login reply.
 *
 * A network thread disconnects a subscriber that reads too slowly. If the network
 * thread itself falls behind, the subscriber is closed here, because nothing else
 * limits the output that is queued for that thread. */
#include "broker/publish/copy.h"

#include "broker/core/internal.h"
#include "broker/core/outbox.h"
#include "broker/delivery/dispatch.h"

#include <assert.h>

/* A subscriber is closed when its unsent output exceeds this multiple of
 * max-write-queue-bytes. */
#define BEHIND_MAX 16

static bool
is_far_behind(const struct client *c)
{
    uint64_t max = c->lq->queue->settings[SETTING_MAX_WRITE_QUEUE_BYTES];
    return c->charged > c->sent && c->charged - c->sent > BEHIND_MAX * max;
}

uint64_t
copy_publish(struct broker *b, struct leader_queue *lq, struct publish_fields *publish)
{
    assert(publish->body != NULL && publish->fields.key_size == 0);
    uint64_t count = 0;
    struct message_fields *f = &publish->fields;
    f->body_size = publish->body->size - f->attributes_size;
    f->received_ms = b->clock.time_ms;
    LIST_FOREACH (node, &lq->clients.copy_subscribers) {
        struct client *c = CONTAINER_OF(node, struct client, in_copy);
        if (c->phase != CLIENT_OPEN)
            continue;
        if (is_far_behind(c)) {
            outbox_close(b, c, END_LOST, BATCH_NONE);
            c->phase = CLIENT_ENDING;
            continue;
        }
        client_deliver(b, c, delivery_new(c, publish->body, f), BATCH_NONE);
        count++;
    }
    lq->has_copied = true;
    lq->queue->totals.copy_received++;
    lq->queue->totals.copy_delivered += count;
    return count;
}
