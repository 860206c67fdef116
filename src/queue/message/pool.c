/* Allocates struct message from chunks of 1,000 with a free list.
 *
 * The pool calls malloc once per chunk, so publishing and acknowledging normally use
 * the allocator only for bodies. Chunks are freed only with the state, because a queue
 * that was full once is likely to fill again. With AddressSanitizer, each message is a
 * separate allocation so that a use after free is detected. */
#include "queue/index.h"

#include "base/mem.h"
#include "base/prefetch.h"
#include "queue/message/message_history.h"
#include "queue/topic/shared.h"

#include <assert.h>
#include <string.h>

#ifndef CHUNK_MESSAGES /* The model test lowers it. */
#define CHUNK_MESSAGES 1000
#endif

#if defined(__SANITIZE_ADDRESS__)
#define POOL_IS_PLAIN 1
#elif defined(__has_feature)
#if __has_feature(address_sanitizer)
#define POOL_IS_PLAIN 1
#endif
#endif
#ifndef POOL_IS_PLAIN
#define POOL_IS_PLAIN 0
#endif

struct message_chunk {
    struct message_chunk *next;
    struct message messages[CHUNK_MESSAGES];
};

static void
refill(struct message_pool *pool)
{
    struct message_chunk *chunk = mem_alloc(sizeof *chunk);
    chunk->next = pool->chunks;
    pool->chunks = chunk;
    for (size_t i = CHUNK_MESSAGES; i > 0; i--) {
        struct map_node *node = &chunk->messages[i - 1].in_by_id;
        node->next = pool->free;
        pool->free = node;
    }
}

struct message *
message_new_unpooled(void)
{
    struct message *m = mem_calloc(1, sizeof *m);
    m->is_unpooled = true;
    return m;
}

struct message *
message_new(struct state *s)
{
    if (POOL_IS_PLAIN)
        return message_new_unpooled();
    if (s->pool.free == NULL)
        refill(&s->pool);
    struct message *m = CONTAINER_OF(s->pool.free, struct message, in_by_id);
    s->pool.free = s->pool.free->next;
    prefetch_at(s->pool.free, -(ptrdiff_t)offsetof(struct message, in_by_id), sizeof *m);
    memset(m, 0, sizeof *m);
    return m;
}

void
message_free(struct state *s, struct message *m)
{
    assert(m->state == MESSAGE_NONE);
    message_drop_blob(s, m);
    if (m->history != NULL)
        blob_put(m->history->text);
    mem_free(m->history);
    m->history = NULL;
    if (POOL_IS_PLAIN || m->is_unpooled) {
        mem_free(m);
        return;
    }
    m->in_by_id.next = s->pool.free;
    s->pool.free = &m->in_by_id;
}

void
message_pool_fini(struct message_pool *pool)
{
    while (pool->chunks != NULL) {
        struct message_chunk *chunk = pool->chunks;
        pool->chunks = chunk->next;
        mem_free(chunk);
    }
    pool->free = NULL;
}
