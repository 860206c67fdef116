/* Implements permessage-deflate with one set of raw zlib streams per network thread.
 *
 * Without context takeover, every message starts with an empty window. The connections
 * of a thread can therefore share its streams, and an idle connection needs no
 * compression memory. A stream is created on first use and reset for each message.
 *
 * On the wire, a message is a raw deflate stream that ends with an empty stored block.
 * The last four bytes of that block, 00 00 ff ff, are omitted (RFC 7692 section 7.2.1),
 * and decompression appends them again. */
#include "protocol/websocket/deflate.h"

#include "base/mem.h"
#include "protocol/websocket/frame.h"
#include "protocol/websocket/reserve.h"

#include <assert.h>
#include <limits.h>
#include <string.h>
#include <zlib.h>

#define WINDOW_BITS_MIN 9
#define WINDOW_BITS_MAX 15
#define PACK_LEVEL      1
#define PACK_MEM_LEVEL  8
#define TAIL_BYTES      4
#define UNPACK_FIRST    4096 /* The initial size of the decompression buffer. */
/* The flag in z_stream.data_type that indicates a block boundary. */
#define AT_BLOCK_END    128

static const uint8_t tail[TAIL_BYTES] = {0x00, 0x00, 0xff, 0xff};

struct ws_codec {
    z_stream unpack;
    /* One compression stream for each window size, indexed by the number of window
     * bits. */
    z_stream pack[WINDOW_BITS_MAX + 1];
    bool has_unpack;
    bool has_pack[WINDOW_BITS_MAX + 1];
    struct bytes unpacked;
    struct bytes packed;
};

static void *
zlib_alloc(void *ctx, unsigned count, unsigned size)
{
    (void)ctx;
    return mem_try_calloc(count, size);
}

/* Wipes the memory, because zlib's window may still contain a password. */
static void
zlib_free(void *ctx, void *p)
{
    (void)ctx;
    mem_free_secret(p);
}

struct ws_codec *
ws_codec_new(void)
{
    struct ws_codec *c = mem_calloc(1, sizeof *c);
    c->unpacked.is_secret = true;
    return c;
}

void
ws_codec_wipe(struct ws_codec *c)
{
    if (c->has_unpack)
        (void)inflateEnd(&c->unpack);
    c->has_unpack = false;
    if (c->unpacked.size > 0)
        explicit_bzero(c->unpacked.data, c->unpacked.size);
}

void
ws_codec_free(struct ws_codec *c)
{
    if (c == NULL)
        return;
    ws_codec_wipe(c);
    for (int bits = WINDOW_BITS_MIN; bits <= WINDOW_BITS_MAX; bits++)
        if (c->has_pack[bits])
            (void)deflateEnd(&c->pack[bits]);
    bytes_fini(&c->unpacked);
    bytes_fini(&c->packed);
    mem_free(c);
}

/* Returns the reset decompression stream, or NULL if out of memory. */
static z_stream *
begin_unpack(struct ws_codec *c)
{
    z_stream *z = &c->unpack;
    if (c->has_unpack)
        return inflateReset(z) == Z_OK ? z : NULL;
    *z = (z_stream){.zalloc = zlib_alloc, .zfree = zlib_free};
    if (inflateInit2(z, -WINDOW_BITS_MAX) != Z_OK)
        return NULL;
    c->has_unpack = true;
    return z;
}

/* Provides output space for decompression by growing the buffer to twice its contents,
 * up to limit. Returns false if out of memory. */
static bool
grow_output(struct ws_codec *c, z_stream *z, size_t limit)
{
    struct bytes *out = &c->unpacked;
    size_t capacity = out->size < UNPACK_FIRST / 2 ? UNPACK_FIRST : out->size * 2;
    if (capacity < out->capacity)
        capacity = out->capacity;
    if (capacity > limit)
        capacity = limit;
    if (!bytes_try_reserve(out, capacity))
        return false;
    z->next_out = out->data + out->size;
    z->avail_out = (uInt)(capacity - out->size);
    return true;
}

/* Decompresses all of in and appends the result to c->unpacked. limit is one byte more
 * than the maximum size. Sets *ended if in ends with a final (BFINAL) block. */
static enum status
unpack_part(struct ws_codec *c, z_stream *z, struct slice in, size_t limit, bool *ended)
{
    z->next_in = (Bytef *)(uintptr_t)in.data;
    z->avail_in = (uInt)in.size;
    *ended = false;
    /* Each iteration fills the output space, exhausts the input or ends a stream. */
    for (;;) {
        if (!grow_output(c, z, limit))
            return ST_NOMEM;
        int result = inflate(z, Z_SYNC_FLUSH);
        c->unpacked.size = (size_t)(z->next_out - c->unpacked.data);
        if (c->unpacked.size >= limit)
            return ST_RANGE;
        if (result == Z_MEM_ERROR)
            return ST_NOMEM;
        if (result == Z_STREAM_END) {
            /* Another stream may follow a BFINAL block (section 7.2.3.4). */
            *ended = z->avail_in == 0;
            if (*ended)
                return ST_OK;
            if (inflateReset(z) != Z_OK)
                return ST_CORRUPT;
        } else if (result != Z_OK && result != Z_BUF_ERROR) {
            return ST_CORRUPT;
        } else if (z->avail_out > 0) {
            return z->avail_in == 0 ? ST_OK : ST_CORRUPT;
        }
    }
}

enum status
ws_decompress(struct ws_codec *c, struct slice packed, size_t max_bytes, struct slice *ret_message)
{
    if (packed.size > UINT_MAX / 2 || max_bytes > UINT_MAX / 2)
        return ST_RANGE;
    bytes_clear(&c->unpacked);
    /* Some clients send an empty message as a compressed payload of zero bytes. */
    if (packed.size == 0) {
        *ret_message = slice_of(c->unpacked.data, 0);
        return ST_OK;
    }
    z_stream *z = begin_unpack(c);
    if (z == NULL)
        return ST_NOMEM;
    bool ended;
    enum status status = unpack_part(c, z, packed, max_bytes + 1, &ended);
    if (status == ST_OK && !ended)
        status = unpack_part(c, z, slice_of(tail, TAIL_BYTES), max_bytes + 1, &ended);
    if (status == ST_OK && !ended && (z->data_type & AT_BLOCK_END) == 0)
        status = ST_CORRUPT;
    if (status == ST_OK)
        *ret_message = slice_of(c->unpacked.data, c->unpacked.size);
    return status;
}

static z_stream *
begin_pack(struct ws_codec *c, uint8_t bits)
{
    z_stream *z = &c->pack[bits];
    if (c->has_pack[bits])
        return deflateReset(z) == Z_OK ? z : NULL;
    *z = (z_stream){.zalloc = zlib_alloc, .zfree = zlib_free};
    if (deflateInit2(z, PACK_LEVEL, Z_DEFLATED, -bits, PACK_MEM_LEVEL, Z_DEFAULT_STRATEGY) != Z_OK)
        return NULL;
    c->has_pack[bits] = true;
    return z;
}

bool
ws_compress(struct ws_codec *c, uint8_t window_bits, struct slice message, struct slice *ret_packed)
{
    assert(window_bits >= WINDOW_BITS_MIN && window_bits <= WINDOW_BITS_MAX);
    if (message.size == 0 || message.size > UINT_MAX / 2)
        return false;
    /* Compression is used only if the result, without the final 00 00 ff ff that is not
     * sent, is shorter than the message. A larger buffer is therefore not needed. */
    size_t capacity = message.size - 1 + TAIL_BYTES;
    z_stream *z = begin_pack(c, window_bits);
    if (z == NULL || !bytes_try_reserve(&c->packed, capacity))
        return false;
    z->next_in = (Bytef *)(uintptr_t)message.data;
    z->avail_in = (uInt)message.size;
    z->next_out = c->packed.data;
    z->avail_out = (uInt)capacity;
    int result = deflate(z, Z_SYNC_FLUSH);
    /* A full buffer may mean that the output is incomplete. */
    if (result != Z_OK || z->avail_in > 0 || z->avail_out == 0)
        return false;
    size_t size = (size_t)(z->next_out - c->packed.data);
    if (size <= TAIL_BYTES || memcmp(c->packed.data + size - TAIL_BYTES, tail, TAIL_BYTES) != 0)
        return false;
    *ret_packed = slice_of(c->packed.data, size - TAIL_BYTES);
    return true;
}
