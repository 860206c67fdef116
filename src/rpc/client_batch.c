/* Creates, copies and frees client batches. One allocation contains the struct, its entries and its
 * publishes, in that order. */
#include "rpc/client_batch.h"

#include "base/mem.h"

#include <assert.h>
#include <stdalign.h>
#include <sys/param.h>

static size_t
publishes_offset(uint32_t count)
{
    size_t end = sizeof(struct client_batch) + count * sizeof(struct client_batch_entry);
    return roundup(end, alignof(struct publish_fields));
}

static size_t
size_of(bool has_publishes, uint32_t count)
{
    return publishes_offset(count) + (has_publishes ? count * sizeof(struct publish_fields) : 0);
}

static void
locate_publishes(struct client_batch *batch)
{
    batch->publishes = (void *)((uint8_t *)batch + publishes_offset(batch->count));
}

struct client_batch *
client_batch_new(bool has_publishes, uint32_t count)
{
    assert(count <= CLIENT_BATCH_ENTRIES);
    struct client_batch *batch = mem_try_calloc(1, size_of(has_publishes, count));
    if (batch == NULL)
        return NULL;
    batch->count = count;
    batch->outcome = OUTCOME_ACK;
    if (has_publishes)
        locate_publishes(batch);
    return batch;
}

void
client_batch_free(struct client_batch *batch)
{
    if (batch == NULL)
        return;
    for (uint32_t i = 0; batch->publishes != NULL && i < batch->count; i++)
        blob_put(batch->publishes[i].body);
    mem_free(batch);
}

size_t
client_batch_bytes(const struct client_batch *batch)
{
    return size_of(batch->publishes != NULL, batch->count);
}

struct client_batch *
client_batch_copy(const struct client_batch *batch)
{
    struct client_batch *copy = mem_copy(batch, client_batch_bytes(batch));
    if (batch->publishes == NULL)
        return copy;
    locate_publishes(copy);
    for (uint32_t i = 0; i < copy->count; i++)
        if (copy->publishes[i].body != NULL)
            (void)blob_get(copy->publishes[i].body);
    return copy;
}

struct request *
client_batch_request_new(uint64_t conn, bool has_publishes, uint32_t count)
{
    struct request *r = request_new(RPC_BATCH, conn, slice_of(NULL, 0));
    if (r == NULL)
        return NULL;
    r->batch = client_batch_new(has_publishes, count);
    if (r->batch != NULL)
        return r;
    rpc_free(&r->rpc);
    return NULL;
}
