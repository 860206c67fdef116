/* Keeps the queues sorted by name, and the messages of a batch in one buffer. */
#include "ctl/commands/migrate/side.h"

#include "base/mem.h"
#include "base/text/printable.h"
#include "base/topic_name.h"
#include "encoding/amqp091_block.h"

#include <assert.h>
#include <string.h>

struct migrate_queue *
migrate_queues_get(struct migrate_queues *queues, const char *name)
{
    size_t at = queues->count;
    for (size_t low = 0; low < at;) {
        const size_t middle = (low + at) / 2;
        const int order = strcmp(queues->items[middle]->name, name);
        if (order == 0)
            return queues->items[middle];
        if (order < 0)
            low = middle + 1;
        else
            at = middle;
    }
    struct migrate_queue *q = mem_alloc(sizeof *q);
    *q = (struct migrate_queue){.capacity = UINT64_MAX};
    (void)snprintf(q->name, sizeof q->name, "%s", name);
    queues->items = mem_realloc(queues->items, (queues->count + 1) * sizeof *queues->items);
    memmove(queues->items + at + 1, queues->items + at,
            (queues->count++ - at) * sizeof *queues->items);
    return queues->items[at] = q;
}

struct migrate_queues
migrate_queues_select(const struct migrate_queues *queues,
                      bool (*keeps_cb)(const struct migrate_queue *q))
{
    struct migrate_queues kept = {.items = mem_calloc(queues->count + 1, sizeof *kept.items)};
    for (size_t i = 0; i < queues->count; i++)
        if (keeps_cb(queues->items[i]))
            kept.items[kept.count++] = queues->items[i];
    return kept;
}

bool
migrate_queue_may_delay(const struct migrate_queue *q)
{
    return q->has_dead_letter_exchange && !q->has_target_consumer && !q->is_named;
}

void
migrate_queues_fini(struct migrate_queues *queues)
{
    for (size_t i = 0; i < queues->count; i++) {
        mem_free(queues->items[i]->source_data);
        mem_free(queues->items[i]->target_data);
        mem_free(queues->items[i]);
    }
    mem_free(queues->items);
    *queues = (struct migrate_queues){};
}

bool
migrate_batch_is_full(const struct migrate_batch *batch)
{
    return batch->count == MIGRATE_UNACKED_MAX || batch->data.size >= MIGRATE_BATCH_BYTES;
}

struct migrate_item *
migrate_batch_add(struct migrate_batch *batch,
                  struct migrate_queue *q,
                  const struct moved_message *m)
{
    assert(batch->count < MIGRATE_UNACKED_MAX);
    struct migrate_item *item = &batch->items[batch->count++];
    *item =
        (struct migrate_item){.queue = q, .offset = batch->data.size, .body_bytes = m->body.size};
    moved_message_put(&batch->data, m);
    return item;
}

struct moved_message
migrate_batch_message(const struct migrate_batch *batch, size_t i)
{
    struct moved_message m;
    struct reader r = reader_of(migrate_batch_encoded(batch, i));
    const bool is_valid = moved_message_read(&r, &m);
    assert(is_valid);
    return m;
}

struct slice
migrate_batch_encoded(const struct migrate_batch *batch, size_t i)
{
    const size_t end = i + 1 < batch->count ? batch->items[i + 1].offset : batch->data.size;
    return slice_of(batch->data.data + batch->items[i].offset, end - batch->items[i].offset);
}

/* Refuses the unsent items that follow item i in its FIFO group, so that none passes it. */
static void
refuse_rest_of_group(struct migrate_batch *batch, size_t i, struct slice group)
{
    for (size_t later = i + 1; later < batch->count; later++) {
        struct migrate_item *item = &batch->items[later];
        if (item->outcome == ITEM_UNSENT && item->queue == batch->items[i].queue &&
            slice_equal(migrate_batch_message(batch, later).group, group))
            item->outcome = ITEM_REFUSED;
    }
}

void
migrate_batch_refuse(const struct options *o,
                     struct migrate_batch *batch,
                     size_t i,
                     const char *reason)
{
    const struct moved_message m = migrate_batch_message(batch, i);
    const bool was_silenced = o->state->is_silenced;
    struct amqp091_properties p;
    struct bytes name = {};
    (void)amqp091_properties_read(m.properties, &p);
    const struct slice id =
        m.kind == MOVED_SQS ? m.publisher_id : p.values[AMQP091_PROPERTY_MESSAGE_ID];
    bytes_put_text(&name, id.size > 0 ? "id '" : "routing key '");
    printable_put_inline(&name, id.size > 0 ? id : m.routing_key);
    bytes_put_text(&name, "' stays in the source's queue '");
    printable_put_inline(&name, slice_from_text(batch->items[i].queue->name));
    batch->items[i].outcome = ITEM_REFUSED;
    const bool is_ordered =
        m.kind == MOVED_SQS && name_is_fifo(slice_from_text(batch->items[i].queue->name));
    if (is_ordered)
        refuse_rest_of_group(batch, i, m.group);
    o->state->is_silenced = false;
    ctl_note(o, "the message of %llu bytes with the %.*s'%s: %s",
             (unsigned long long)batch->items[i].body_bytes, (int)name.size,
             (const char *)name.data, is_ordered ? ", with the rest of its group" : "", reason);
    o->state->is_silenced = was_silenced;
    bytes_fini(&name);
}

void
migrate_batch_take(struct migrate_batch *batch, struct migrate_batch *from)
{
    assert(batch->count + from->count <= MIGRATE_UNACKED_MAX);
    for (size_t i = 0; i < from->count; i++) {
        batch->items[batch->count] = from->items[i];
        batch->items[batch->count++].offset += batch->data.size;
    }
    bytes_put(&batch->data, from->data.data, from->data.size);
    from->count = 0;
    bytes_fini(&from->data);
}

void
migrate_batch_clear(struct migrate_batch *batch)
{
    batch->count = 0;
    bytes_clear(&batch->data);
}
