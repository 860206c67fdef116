/* Implements the growable buffer and the reader.
 *
 * Invariants: size <= capacity. data is NULL exactly when capacity is 0. After a short
 * read, the reader is positioned at its end. */
#include "base/bytes.h"

#include "base/mem.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define CAPACITY_FIRST 64
#define VARINT_MAX     10

struct slice
slice_from_text(const char *text)
{
    return slice_of(text, strlen(text));
}

bool
slice_equal(struct slice a, struct slice b)
{
    return a.size == b.size && (a.size == 0 || memcmp(a.data, b.data, a.size) == 0);
}

bool
slice_equal_text(struct slice s, const char *text)
{
    return slice_equal(s, slice_from_text(text));
}

int
slice_compare(struct slice a, struct slice b)
{
    size_t size = a.size < b.size ? a.size : b.size;
    int order = size == 0 ? 0 : memcmp(a.data, b.data, size);
    return order != 0 ? order : (a.size > b.size) - (a.size < b.size);
}

bool
slice_contains(struct slice s, struct slice part)
{
    return s.size >= part.size && memmem(s.data, s.size, part.data, part.size) != NULL;
}

bool
slice_begins_with(struct slice s, const char *text)
{
    size_t size = strlen(text);
    return s.size >= size && (size == 0 || memcmp(s.data, text, size) == 0);
}

bool
slice_skip_prefix(struct slice *s, const char *text)
{
    if (!slice_begins_with(*s, text))
        return false;
    *s = slice_after(*s, strlen(text));
    return true;
}

void
bytes_fini(struct bytes *b)
{
    if (b->is_secret)
        mem_free_secret(b->data);
    else
        mem_free(b->data);
    *b = (struct bytes){0};
}

void
bytes_clear(struct bytes *b)
{
    b->size = 0;
}

/* Not inlined, because this path is rare. */
static void __attribute__((noinline)) grow(struct bytes *b, size_t more)
{
    assert(more <= SIZE_MAX / 2 - b->size);
    size_t capacity = b->capacity < CAPACITY_FIRST ? CAPACITY_FIRST : b->capacity * 2;
    if (capacity < b->size + more)
        capacity = b->size + more;
    if (b->is_secret) {
        struct bytes old = *b;
        b->data = mem_alloc(capacity);
        if (old.size > 0)
            memcpy(b->data, old.data, old.size);
        bytes_fini(&old);
    } else {
        b->data = mem_realloc(b->data, capacity);
    }
    b->capacity = capacity;
}

void
bytes_reserve(struct bytes *b, size_t more)
{
    if (more > b->capacity - b->size)
        grow(b, more);
}

static uint8_t *
take_reserved(struct bytes *b, size_t count)
{
    uint8_t *at = b->data + b->size;
    b->size += count;
    return at;
}

/* Not inlined, so that bytes_extend() needs no stack frame. */
static __attribute__((noinline)) uint8_t *
reserve_and_take(struct bytes *b, size_t count)
{
    /* Never return NULL, even if count is 0. */
    bytes_reserve(b, count == 0 ? 1 : count);
    return take_reserved(b, count);
}

uint8_t *
bytes_extend(struct bytes *b, size_t count)
{
    return count < b->capacity - b->size ? take_reserved(b, count) : reserve_and_take(b, count);
}

void
bytes_put(struct bytes *b, const void *data, size_t size)
{
    if (size != 0)
        memcpy(bytes_extend(b, size), data, size);
}

void
bytes_put_slice(struct bytes *b, struct slice s)
{
    bytes_put(b, s.data, s.size);
}

void
bytes_put_text(struct bytes *b, const char *text)
{
    bytes_put(b, text, strlen(text));
}

void
bytes_printf(struct bytes *b, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    va_list again;
    va_copy(again, args);
    bytes_reserve(b, CAPACITY_FIRST);
    size_t available = b->capacity - b->size;
    int length = vsnprintf((char *)b->data + b->size, available, format, args);
    va_end(args);
    assert(length >= 0);
    if ((size_t)length >= available) {
        bytes_reserve(b, (size_t)length + 1);
        length = vsnprintf((char *)b->data + b->size, (size_t)length + 1, format, again);
    }
    va_end(again);
    b->size += (size_t)length;
}

void
bytes_put_u8(struct bytes *b, uint8_t v)
{
    *bytes_extend(b, 1) = v;
}

void
bytes_put_u16(struct bytes *b, uint16_t v)
{
    put_u16(bytes_extend(b, 2), v);
}

void
bytes_put_u32(struct bytes *b, uint32_t v)
{
    put_u32(bytes_extend(b, 4), v);
}

void
bytes_put_u64(struct bytes *b, uint64_t v)
{
    put_u64(bytes_extend(b, 8), v);
}

void
bytes_put_u16be(struct bytes *b, uint16_t v)
{
    put_u16(bytes_extend(b, 2), __builtin_bswap16(v));
}

void
bytes_put_u32be(struct bytes *b, uint32_t v)
{
    put_u32(bytes_extend(b, 4), __builtin_bswap32(v));
}

void
bytes_put_u64be(struct bytes *b, uint64_t v)
{
    put_u64(bytes_extend(b, 8), __builtin_bswap64(v));
}

void
bytes_put_varint(struct bytes *b, uint64_t v)
{
    bytes_reserve(b, VARINT_MAX);
    while (v >= 128) {
        b->data[b->size++] = (uint8_t)(v | 128);
        v >>= 7;
    }
    b->data[b->size++] = (uint8_t)v;
}

void
bytes_put_block(struct bytes *b, struct slice s)
{
    assert(s.size <= UINT32_MAX);
    bytes_put_u32(b, (uint32_t)s.size);
    bytes_put_slice(b, s);
}

void
bytes_put_decimal(struct bytes *b, uint64_t v)
{
    uint8_t digits[20];
    size_t at = sizeof(digits);
    do {
        digits[--at] = (uint8_t)('0' + v % 10);
        v /= 10;
    } while (v != 0);
    bytes_put(b, digits + at, sizeof(digits) - at);
}

struct reader
reader_of(struct slice s)
{
    /* Avoid pointer arithmetic on NULL for an empty slice. */
    static const uint8_t nothing;
    const uint8_t *data = s.data == NULL ? &nothing : s.data;
    return (struct reader){.at = data, .end = data + s.size};
}

size_t
reader_left(const struct reader *r)
{
    return (size_t)(r->end - r->at);
}

/* Consumes size bytes and returns their address. Sets bad and returns NULL if too few
 * remain. */
static const uint8_t *
advance(struct reader *r, size_t size)
{
    if (r->bad || size > reader_left(r)) {
        r->bad = true;
        r->at = r->end;
        return NULL;
    }
    const uint8_t *at = r->at;
    r->at += size;
    return at;
}

uint8_t
read_u8(struct reader *r)
{
    const uint8_t *at = advance(r, 1);
    return at == NULL ? 0 : *at;
}

uint16_t
read_u16(struct reader *r)
{
    const uint8_t *at = advance(r, 2);
    return at == NULL ? 0 : get_u16(at);
}

uint32_t
read_u32(struct reader *r)
{
    const uint8_t *at = advance(r, 4);
    return at == NULL ? 0 : get_u32(at);
}

uint64_t
read_u64(struct reader *r)
{
    const uint8_t *at = advance(r, 8);
    return at == NULL ? 0 : get_u64(at);
}

uint64_t
read_varint(struct reader *r)
{
    uint64_t value = 0;
    for (unsigned i = 0; i < VARINT_MAX; i++) {
        const uint8_t *at = advance(r, 1);
        if (at == NULL)
            return 0;
        value |= (uint64_t)(*at & 127) << (7 * i);
        if (*at >= 128)
            continue;
        /* A final zero byte is redundant, and the tenth byte can contribute only one
         * bit. */
        if ((*at == 0 && i > 0) || (i == VARINT_MAX - 1 && *at > 1))
            break;
        return value;
    }
    r->bad = true;
    r->at = r->end;
    return 0;
}

struct slice
read_slice(struct reader *r, size_t size)
{
    const uint8_t *at = advance(r, size);
    return at == NULL ? slice_of(r->end, 0) : slice_of(at, size);
}

struct slice
read_block(struct reader *r, size_t max)
{
    size_t size = read_u32(r);
    if (size > max)
        /* With this flag set, read_slice() below fails and skips the rest of the
         * input. */
        r->bad = true;
    return read_slice(r, size);
}

void
read_copy(struct reader *r, void *out, size_t size)
{
    if (size == 0)
        return;
    const uint8_t *at = advance(r, size);
    if (at == NULL)
        memset(out, 0, size);
    else
        memcpy(out, at, size);
}

bool
reader_done(const struct reader *r)
{
    return !r->bad && r->at == r->end;
}
