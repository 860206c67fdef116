/* Writes text into space that the caller has already reserved. Each put function
 * returns the address after the bytes that it wrote. Private to reply.c and
 * delivery.c. */
#ifndef HF_PROTOCOL_WEBSOCKET_PUT_H
#define HF_PROTOCOL_WEBSOCKET_PUT_H

#include "base/uuid.h"

#include <string.h>

#define DECIMAL_MAX 20 /* The maximum number of digits in a uint64_t. */

/* Writes a string literal without its NUL. */
#define PUT_LITERAL(at, literal)                                                                   \
    ((uint8_t *)memcpy((at), literal, sizeof(literal) - 1) + sizeof(literal) - 1)
#define LITERAL_SIZE(literal) (sizeof(literal) - 1)

/* Writes size bytes of data. */
static inline uint8_t *
put_data(uint8_t *at, const void *data, size_t size)
{
    if (size > 0)
        memcpy(at, data, size);
    return at + size;
}

/* Writes a UUID as UUID_TEXT_SIZE characters. */
static inline uint8_t *
put_id(uint8_t *at, const struct uuid *id)
{
    uuid_format(id, (char *)at);
    return at + UUID_TEXT_SIZE;
}

/* Returns the number of decimal digits in v. */
static inline size_t
decimal_size(uint64_t v)
{
    size_t size = 1;
    for (; v >= 10; v /= 10)
        size++;
    return size;
}

/* Writes v in decimal. */
static inline uint8_t *
put_decimal(uint8_t *at, uint64_t v)
{
    uint8_t *end = at + decimal_size(v);
    uint8_t *p = end;
    do {
        *--p = (uint8_t)('0' + v % 10);
        v /= 10;
    } while (v != 0);
    return end;
}

#endif
