/* Keeps the queues sorted by name, and the messages of a batch in one buffer. */
#include "ctl/commands/migrate/side.h"

#include "base/mem.h"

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
    *item = (struct migrate_item){.queue = q, .offset = batch->data.size};
    moved_message_put(&batch->data, m);
    return item;
}

struct moved_message
migrate_batch_message(const struct migrate_batch *batch, size_t i)
{
    struct moved_message m;
    const struct slice all = slice_of(batch->data.data, batch->data.size);
    struct reader r = reader_of(slice_after(all, batch->items[i].offset));
    const bool is_valid = moved_message_read(&r, &m);
    assert(is_valid);
    return m;
}
