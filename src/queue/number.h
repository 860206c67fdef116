/* Defines the range and the encoding of queue numbers. Any thread may call the functions.
 *
 * A number is never reused, because files, dead letters, events and logins refer to queues that may
 * have been deleted. The range lasts for 88 years at 100,000 new queues per second.
 *
 * Every record has a queue number, so a number below 2^31 takes only 4 bytes. A higher number has
 * the top bit of those bytes set, and 4 more bytes with the number divided by 2^31. */
#ifndef HF_QUEUE_NUMBER_H
#define HF_QUEUE_NUMBER_H

#include "base/bytes.h"

/* All queue numbers are below this value. */
#define QUEUE_NUMBER_LIMIT ((UINT64_C(1) << 48) - 1)
/* The numbers from this one on belong to the bins of the trash (queue/trash/trash.h). */
#define BIN_FIRST_NUMBER   ((UINT64_C(1) << 48) - (UINT64_C(1) << 40))
#define QUEUE_NUMBER_WIDE  (UINT32_C(1) << 31)

/* Returns by how many bytes the encoding of the number exceeds 4 bytes. */
static inline size_t
queue_number_extra_bytes(uint64_t number)
{
    return number < QUEUE_NUMBER_WIDE ? 0 : sizeof(uint32_t);
}

/* Stores the number in the 4 bytes at `last`, which must end `out`, and appends any further
 * bytes. */
static inline void
queue_number_put_at(struct bytes *out, uint8_t *last, uint64_t number)
{
    if (number < QUEUE_NUMBER_WIDE) {
        put_u32(last, (uint32_t)number);
        return;
    }
    put_u32(last, (uint32_t)number | QUEUE_NUMBER_WIDE);
    bytes_put_u32(out, (uint32_t)(number / QUEUE_NUMBER_WIDE));
}

/* Appends a number of at most QUEUE_NUMBER_LIMIT. */
static inline void
queue_number_put(struct bytes *out, uint64_t number)
{
    queue_number_put_at(out, bytes_extend(out, sizeof(uint32_t)), number);
}

/* Reads a number. Marks the reader as bad if queue_number_put() cannot have written the bytes. */
static inline uint64_t
queue_number_read(struct reader *r)
{
    uint64_t number = read_u32(r);
    if (number < QUEUE_NUMBER_WIDE)
        return number;
    number = number % QUEUE_NUMBER_WIDE + (uint64_t)read_u32(r) * QUEUE_NUMBER_WIDE;
    if (number < QUEUE_NUMBER_WIDE || number > QUEUE_NUMBER_LIMIT)
        r->bad = true;
    return number;
}

/* Returns the number at the start of a record's fields, or 0 if there is none. */
static inline uint64_t
queue_number_of(struct slice fields)
{
    struct reader r = reader_of(fields);
    uint64_t number = queue_number_read(&r);
    return r.bad ? 0 : number;
}

#endif
