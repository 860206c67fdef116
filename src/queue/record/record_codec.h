/* Lets one function both encode and decode a stored struct, so the two directions cannot diverge.
 * Such a function names each field once, with its stored width:
 *
 *   CODE_U32(c, lease->lease);                  appends the field, or reads and assigns it
 *   CODE_SINCE(c, 2, CODE_U32, lease->extra);   does so in format version 2 and later
 *
 * Encoding never writes to the struct, so an encoder may cast away const. Decoding reports
 * malformed input in reader.bad, which the caller checks once at the end.
 *
 * The codec is passed by value. In a CODEC_INLINE function the direction is then a constant, and
 * the compiler removes the other direction. rpc/codec.h is the counterpart for RPC messages, whose
 * numbers have no fixed width. Internal to src/queue. */
#ifndef HF_QUEUE_RECORD_CODEC_H
#define HF_QUEUE_RECORD_CODEC_H

#include "queue/record/format_version.h"
#include "queue/record/record.h"

#include <assert.h>
#include <string.h>

#define CODEC_INLINE inline __attribute__((always_inline))

struct record_codec {
    bool is_decoding;
    union {
        struct bytes *out;
        struct reader *in;
    };
};

#define ENCODER(bytes)  ((struct record_codec){.is_decoding = false, .out = (bytes)})
#define DECODER(reader) ((struct record_codec){.is_decoding = true, .in = (reader)})

/* Codes a field with put(out, value) or with get(in), which returns the value. */
#define CODE_VALUE(c, field, type, put, get)                                                       \
    ((c).is_decoding ? (void)((field) = (__typeof__(field))get((c).in))                            \
                     : put((c).out, (type)(field)))
#define CODE_U8(c, field)     CODE_VALUE(c, field, uint8_t, bytes_put_u8, read_u8)
#define CODE_U16(c, field)    CODE_VALUE(c, field, uint16_t, bytes_put_u16, read_u16)
#define CODE_U32(c, field)    CODE_VALUE(c, field, uint32_t, bytes_put_u32, read_u32)
#define CODE_U64(c, field)    CODE_VALUE(c, field, uint64_t, bytes_put_u64, read_u64)
#define CODE_VARINT(c, field) CODE_VALUE(c, field, uint64_t, bytes_put_varint, read_varint)
#define CODE_QUEUE_NUMBER(c, field)                                                                \
    CODE_VALUE(c, field, uint64_t, queue_number_put, queue_number_read)

/* Returns true if an addition of the format version `since` must be coded
 * (queue/record/format_version.h). Only an encoder evaluates is_used. */
#define CODE_HAS(c, since, is_used)                                                                \
    ((c).is_decoding ? format_has((c).in->version, since) : format_puts((c).out, since, is_used))

/* Codes a number with CODE_NUMBER, such as CODE_U32. An older version decodes as 0. */
#define CODE_SINCE(c, since, CODE_NUMBER, field)                                                   \
    (CODE_HAS(c, since, (field) != 0) ? CODE_NUMBER(c, field)                                      \
     : (c).is_decoding                ? (void)((field) = 0)                                        \
                                      : (void)0)

/* Codes a struct of another module with encode(out, ...) or decode(in, ...). */
#define CODE_WITH(c, encode, decode, ...)                                                          \
    ((c).is_decoding ? decode((c).in, __VA_ARGS__) : encode((c).out, __VA_ARGS__))

/* Returns is_valid. If it is false, a decoder marks its input as malformed, and an encoder
 * aborts. */
static CODEC_INLINE bool
code_require(struct record_codec c, bool is_valid)
{
    assert(is_valid || c.is_decoding);
    if (!is_valid)
        c.in->bad = true;
    return is_valid;
}

/* Declares that the value that was just coded, such as an id from a table, exists only from the
 * format version `since` on. Returns false if a decoder's input is older. */
static CODEC_INLINE bool
code_require_version(struct record_codec c, unsigned since)
{
    return code_require(c, CODE_HAS(c, since, true));
}

/* Codes one byte that must be 0 or 1. */
static CODEC_INLINE void
code_bool(struct record_codec c, bool *field)
{
    uint8_t byte = !c.is_decoding && *field;
    CODE_U8(c, byte);
    code_require(c, byte <= 1);
    if (c.is_decoding)
        *field = byte == 1;
}

/* Codes the first size_bytes bytes of an array. */
static CODEC_INLINE void
code_raw(struct record_codec c, void *array, size_t size_bytes)
{
    if (c.is_decoding)
        read_copy(c.in, array, size_bytes);
    else
        memcpy(bytes_extend(c.out, size_bytes), array, size_bytes);
}

static CODEC_INLINE void
code_uuid(struct record_codec c, struct uuid *id)
{
    code_raw(c, id->b, UUID_SIZE);
}

/* Codes the bytes of a slice whose size has already been coded. A decoded slice borrows from the
 * input. */
static CODEC_INLINE void
code_slice_data(struct record_codec c, struct slice *s)
{
    if (c.is_decoding)
        *s = read_slice(c.in, s->size);
    else
        bytes_put_slice(c.out, *s);
}

/* Codes the size of a slice with CODE_SIZE, such as CODE_U8, and then its bytes. */
#define CODE_SLICE(c, field, CODE_SIZE) (CODE_SIZE(c, (field).size), code_slice_data(c, &(field)))

/* Codes a slice that extends to the end of the input. */
static CODEC_INLINE void
code_rest(struct record_codec c, struct slice *s)
{
    if (c.is_decoding)
        s->size = reader_left(c.in);
    code_slice_data(c, s);
}

static CODEC_INLINE void
code_credential(struct record_codec c, struct credential *credential)
{
    if (c.is_decoding)
        *credential = credential_unpack(read_u64(c.in));
    else
        bytes_put_u64(c.out, credential_pack(*credential));
}

static CODEC_INLINE void
code_cursor(struct record_codec c, struct cursor *cursor)
{
    if (c.is_decoding)
        *cursor = cursor_decode(c.in);
    else
        cursor_encode(c.out, *cursor);
}

#endif
