/* Room: growing a buffer whose size a client decides, so it may fail. Private to the
 * WebSocket codec. */
#ifndef HF_PROTOCOL_WEBSOCKET_ROOM_H
#define HF_PROTOCOL_WEBSOCKET_ROOM_H

#include "base/bytes.h"
#include "base/mem.h"

#include <string.h>

/* Makes b's capacity at least capacity. False when out of memory; b is as it was. */
static inline bool MUST_USE
bytes_try_reserve(struct bytes *b, size_t capacity)
{
    if (capacity <= b->capacity)
        return true;
    uint8_t *data =
        b->is_secret ? mem_try_alloc(capacity) : mem_try_realloc(b->data, capacity);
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
