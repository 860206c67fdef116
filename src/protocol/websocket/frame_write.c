/* Encodes the server's WebSocket frames, which are unfragmented and unmasked (RFC 6455
 * section 5.1). frame.c decodes the client's frames. */
#include "protocol/websocket/deflate.h"
#include "protocol/websocket/frame.h"

#include <assert.h>
#include <string.h>

#define FINAL           0x80
#define PACKED          0x40 /* The RSV1 bit, which marks a compressed message. */
#define HEADER_RESERVED 4    /* The header size for a payload of 126 to 65535 bytes. */
#define HEADER_MAX      10

static size_t
header_size(size_t payload_size)
{
    return payload_size < 126 ? 2 : payload_size <= 0xffff ? 4 : HEADER_MAX;
}

static void
write_header(uint8_t *at, uint8_t first, size_t payload_size)
{
    at[0] = first;
    if (payload_size < 126) {
        at[1] = (uint8_t)payload_size;
        return;
    }
    size_t count = payload_size <= 0xffff ? 2 : 8;
    at[1] = count == 2 ? 126 : 127;
    for (size_t i = 0; i < count; i++)
        at[2 + i] = (uint8_t)((uint64_t)payload_size >> 8 * (count - 1 - i));
}

static void
put_frame(struct bytes *out, uint8_t first, struct slice payload)
{
    size_t header = header_size(payload.size);
    uint8_t *at = bytes_extend(out, header + payload.size);
    write_header(at, first, payload.size);
    if (payload.size > 0)
        memcpy(at + header, payload.data, payload.size);
}

void
ws_encode(struct bytes *out, enum ws_opcode opcode, struct slice payload)
{
    put_frame(out, (uint8_t)(FINAL | opcode), payload);
}

size_t
ws_encode_begin(struct bytes *out)
{
    size_t begin = out->size;
    (void)bytes_extend(out, HEADER_RESERVED);
    return begin;
}

static inline void
end_frame(struct bytes *out, size_t begin, uint8_t first, size_t elsewhere)
{
    assert(out->size >= begin + HEADER_RESERVED);
    size_t size = out->size - begin - HEADER_RESERVED;
    size_t header = header_size(size + elsewhere);
    if (header != HEADER_RESERVED) {
        bytes_reserve(out, HEADER_MAX);
        memmove(out->data + begin + header, out->data + begin + HEADER_RESERVED, size);
        out->size = begin + header + size;
    }
    write_header(out->data + begin, first, size + elsewhere);
}

void
ws_encode_end(struct bytes *out, size_t begin, enum ws_opcode opcode)
{
    end_frame(out, begin, (uint8_t)(FINAL | opcode), 0);
}

size_t
ws_encode_reopen(struct bytes *out, size_t begin)
{
    size_t length = out->data[begin + 1];
    assert(length <= 126);
    if (length < 126) {
        size_t header = header_size(length);
        (void)bytes_extend(out, HEADER_RESERVED - header);
        memmove(out->data + begin + HEADER_RESERVED, out->data + begin + header, length);
    }
    return begin + HEADER_RESERVED;
}

void
ws_encode_end_around(
    struct bytes *out, size_t begin, enum ws_opcode opcode, bool is_packed, size_t elsewhere)
{
    end_frame(out, begin, (uint8_t)(FINAL | (is_packed ? PACKED : 0) | opcode), elsewhere);
}

void
ws_encode_end_deflate(struct bytes *out,
                      size_t begin,
                      enum ws_opcode opcode,
                      struct ws_codec *codec,
                      uint8_t window_bits)
{
    assert(out->size >= begin + HEADER_RESERVED);
    struct slice payload =
        slice_of(out->data + begin + HEADER_RESERVED, out->size - begin - HEADER_RESERVED);
    struct slice packed;
    if (payload.size < WS_COMPRESS_MIN_BYTES ||
        !ws_compress(codec, window_bits, payload, &packed)) {
        ws_encode_end(out, begin, opcode);
        return;
    }
    out->size = begin;
    put_frame(out, (uint8_t)(FINAL | PACKED | opcode), packed);
}

struct blob *
ws_compress_payload(struct ws_codec *codec, uint8_t window_bits, struct slice payload)
{
    struct slice packed;
    if (!ws_compress(codec, window_bits, payload, &packed))
        return NULL;
    struct blob *b = blob_try_new(packed.size);
    if (b != NULL)
        memcpy(b->data, packed.data, packed.size);
    return b;
}

void
ws_encode_close(struct bytes *out, uint16_t code)
{
    uint8_t payload[2] = {(uint8_t)(code >> 8), (uint8_t)code};
    ws_encode(out, WS_CLOSE, slice_of(payload, code == WS_CODE_NONE ? 0 : sizeof(payload)));
}
