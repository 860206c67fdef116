/* Byte slices, a growable buffer for encoding, and a reader for decoding.
 *
 * Integers are little-endian unless the function name ends in "be". The reader never
 * reads past its end. The first short read sets reader.bad, and all later reads return
 * zero, so a decoder needs only one check at the end. */
#ifndef HF_BASE_BYTES_H
#define HF_BASE_BYTES_H

#include "base/status.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A borrowed range of bytes. The function that returns a slice defines its lifetime. */
struct slice {
    const uint8_t *data;
    size_t size;
};

/* Returns a slice that refers to data. */
static inline struct slice
slice_of(const void *data, size_t size)
{
    return (struct slice){(const uint8_t *)data, size};
}

/* Returns the address after the last byte. Handles the empty slice {NULL, 0}, for which
 * NULL + 0 would be undefined. */
static inline const uint8_t *
slice_end(struct slice s)
{
    return s.size == 0 ? s.data : s.data + s.size;
}

/* Returns s without its first `count` bytes. count must not exceed s.size. */
static inline struct slice
slice_after(struct slice s, size_t count)
{
    return slice_of(s.data + count, s.size - count);
}

/* Returns a slice of text without the terminating NUL. */
struct slice slice_from_text(const char *text);

/* Returns true if a and b have the same bytes. */
bool slice_equal(struct slice a, struct slice b);
/* Returns true if s has the same bytes as text without its NUL. */
bool slice_equal_text(struct slice s, const char *text);
/* Compares a and b like memcmp(). A prefix sorts before the longer slice. */
int slice_compare(struct slice a, struct slice b);

/* Returns true if part occurs in s. part must not be empty. */
bool slice_contains(struct slice s, struct slice part);
/* Returns true if text is a prefix of s. */
bool slice_begins_with(struct slice s, const char *text);
/* If text is a prefix of *s, removes it from *s and returns true. */
bool slice_skip_prefix(struct slice *s, const char *text);

/* A growable buffer. A zeroed struct is an empty buffer. Growing aborts if memory runs
 * out, so callers must limit the amount that they append. */
struct bytes {
    uint8_t *data;
    size_t size;
    size_t capacity;
    /* If true, memory is wiped before it is freed. Use this for passwords. */
    bool is_secret;
    /* For stored data, the format version in which to write, and whether a value has needed a
     * higher one (queue/record/format_version.h). bytes_clear() retains both. */
    uint8_t version;
    bool exceeds_version;
};

void bytes_fini(struct bytes *b);  /* Frees the memory and zeroes the struct. */
void bytes_clear(struct bytes *b); /* Sets the size to 0 and retains the memory. */

/* Ensures capacity for `more` additional bytes. */
void bytes_reserve(struct bytes *b, size_t more);

/* Appends count uninitialized bytes and returns their address. */
uint8_t *bytes_extend(struct bytes *b, size_t count);

/* Appends size bytes. */
void bytes_put(struct bytes *b, const void *data, size_t size);

/* Appends the bytes of s. */
void bytes_put_slice(struct bytes *b, struct slice s);

/* Appends text without its NUL. */
void bytes_put_text(struct bytes *b, const char *text);

/* Appends formatted text. The size does not include the NUL. */
void bytes_printf(struct bytes *b, const char *format, ...) PRINTF_LIKE(2, 3);

/* Appends one byte. */
void bytes_put_u8(struct bytes *b, uint8_t v);

/* Appends a little-endian 16-bit integer. */
void bytes_put_u16(struct bytes *b, uint16_t v);

/* Appends a little-endian 32-bit integer. */
void bytes_put_u32(struct bytes *b, uint32_t v);

/* Appends a little-endian 64-bit integer. */
void bytes_put_u64(struct bytes *b, uint64_t v);

/* Appends a big-endian 16-bit integer. */
void bytes_put_u16be(struct bytes *b, uint16_t v);

/* Appends a big-endian 32-bit integer. */
void bytes_put_u32be(struct bytes *b, uint32_t v);

/* Appends a big-endian 64-bit integer. */
void bytes_put_u64be(struct bytes *b, uint64_t v);
/* Appends v in LEB128 encoding, which needs at most ten bytes. */
void bytes_put_varint(struct bytes *b, uint64_t v);
/* Appends the size of s as a u32, followed by its bytes. */
void bytes_put_block(struct bytes *b, struct slice s);
/* Appends v as decimal digits without padding. */
void bytes_put_decimal(struct bytes *b, uint64_t v);

/* The put_uN() and get_uN() functions store and load a little-endian integer at any
 * alignment. Compilers reduce each of them to one instruction. */
static inline void
put_u16(uint8_t *at, uint16_t v)
{
    at[0] = (uint8_t)v;
    at[1] = (uint8_t)(v >> 8);
}

static inline void
put_u32(uint8_t *at, uint32_t v)
{
    at[0] = (uint8_t)v;
    at[1] = (uint8_t)(v >> 8);
    at[2] = (uint8_t)(v >> 16);
    at[3] = (uint8_t)(v >> 24);
}

static inline void
put_u64(uint8_t *at, uint64_t v)
{
    put_u32(at, (uint32_t)v);
    put_u32(at + 4, (uint32_t)(v >> 32));
}

static inline uint16_t
get_u16(const uint8_t *at)
{
    return (uint16_t)(at[0] | at[1] << 8);
}

static inline uint32_t
get_u32(const uint8_t *at)
{
    return (uint32_t)at[0] | (uint32_t)at[1] << 8 | (uint32_t)at[2] << 16 | (uint32_t)at[3] << 24;
}

static inline uint64_t
get_u64(const uint8_t *at)
{
    return get_u32(at) | (uint64_t)get_u32(at + 4) << 32;
}

struct reader {
    const uint8_t *at;
    const uint8_t *end;
    bool bad;        /* True after a read past the end or a read of an invalid value. */
    uint8_t version; /* For stored data, its format version (queue/record/format_version.h). */
};

/* Returns a reader at the start of s. The reader borrows s. */
struct reader reader_of(struct slice s);

/* Returns the number of unread bytes. */
size_t reader_left(const struct reader *r);

/* Reads one byte. */
uint8_t read_u8(struct reader *r);

/* Reads a little-endian 16-bit integer. */
uint16_t read_u16(struct reader *r);

/* Reads a little-endian 32-bit integer. */
uint32_t read_u32(struct reader *r);

/* Reads a little-endian 64-bit integer. */
uint64_t read_u64(struct reader *r);
/* Reads a variable-length (LEB128) integer. Sets r->bad if the encoding is not the
 * shortest possible. */
uint64_t read_varint(struct reader *r);
/* Returns the next size bytes without copying them, or an empty slice on failure. */
struct slice read_slice(struct reader *r, size_t size);
/* Reads a u32 length and returns that many bytes. Sets r->bad if the length exceeds
 * `max`. */
struct slice read_block(struct reader *r, size_t max);
/* Copies the next `size` bytes to `out`. Fills `out` with zeros on failure. */
void read_copy(struct reader *r, void *out, size_t size);
/* Returns true if all input has been read without an error. */
bool reader_done(const struct reader *r);

#endif
