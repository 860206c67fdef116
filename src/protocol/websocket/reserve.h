/* Grows a buffer without aborting if memory runs out, for sizes that a client controls.
 * Private to src/protocol/websocket. */
#ifndef HF_PROTOCOL_WEBSOCKET_RESERVE_H
#define HF_PROTOCOL_WEBSOCKET_RESERVE_H

#include "base/bytes.h"
#include "base/mem.h"

#include <string.h>

/* Grows b to at least the given capacity. Returns false and leaves b unchanged if out
 * of memory. */
static inline bool MUST_USE
bytes_try_reserve(struct bytes *b, size_t capacity)
{
    if (capacity <= b->capacity)
        return true;
    uint8_t *data = b->is_secret ? mem_try_alloc(capacity) : mem_try_realloc(b->data, capacity);
    if (data == NULL)
        return false;
    if (b->is_secret && b->size > 0)
        memcpy(data, b->data, b->size);
    if (b->is_secret)
        mem_free_secret(b->data);
    b->data = data;
    b->capacity = capacity;
    return true;
}

#endif
