/* Decodes a client's WebSocket frames. handshake.c handles the handshake, deflate.c the
 * compression, and frame_write.c the encoding. The caller enforces
 * message-timeout-secs.
 *            FIN=0 text, binary              continuation FIN=1
 *   BETWEEN ────────────────────► FRAGMENTS ────────────────────► BETWEEN + MESSAGE
 *     │ FIN=1 text, binary           │ continuation FIN=0
 *     └──► BETWEEN + MESSAGE         └──► FRAGMENTS
 *
 * Control frames may arrive in either state and do not change it. A close frame or an
 * error leads to the state OVER, in which all input is discarded.
 *
 * A frame that is complete in the input is unmasked in place and returned without a
 * copy. An incomplete frame accumulates in d->pending, and the fragments of a message
 * accumulate in d->message. Both buffers grow with the bytes received, not with the
 * length that a header announces. They are released as soon as no event borrows them.
 *
 * Invariants:
 * - opcode is 0 exactly between messages. message is then empty or borrowed by an
 *   event.
 * - pending never holds more than one frame.
 * - Every error that a header reveals is reported without waiting for the payload. */
#include "protocol/websocket/frame.h"

#include "base/mem.h"
#include "base/text/text.h"
#include "protocol/websocket/deflate.h"
#include "protocol/websocket/reserve.h"

#include <assert.h>
#include <string.h>

#define HEADER_START      2
#define HEADER_MAX        14
#define MASK_BYTES        4
#define STORED_IDLE_BYTES 4096 /* An empty buffer larger than this is freed. */
#define PENDING_FIRST     64

/* The number of bytes by which a compressed message may exceed the size limit `max`,
 * because poor compression can enlarge data. Deflate may use nine bits for a literal
 * byte, which adds one eighth. The rest is for block headers. */
#define PACKED_SLACK_BYTES(max) ((max) / 8 + 1024)

struct header {
    uint8_t opcode;
    bool is_final;
    bool is_packed; /* True if the RSV1 bit is set, which marks a compressed message. */
    /* True if the entire header was available. The other fields are valid only then. */
    bool is_complete;
    uint8_t size;
    uint64_t length;
    uint8_t mask[MASK_BYTES];
};

/* The arguments and progress of one ws_decode() call. */
struct input {
    struct ws_codec *codec;
    uint8_t *data;
    size_t size;
    size_t used;
    size_t max_bytes;
};

static bool
is_control(uint8_t opcode)
{
    return opcode >= WS_CLOSE;
}

void
ws_decoder_init(struct ws_decoder *d, bool may_compress)
{
    *d = (struct ws_decoder){
        .may_compress = may_compress, .pending.is_secret = true, .message.is_secret = true};
}

void
ws_decoder_fini(struct ws_decoder *d)
{
    bytes_fini(&d->pending);
    bytes_fini(&d->message);
}

bool
ws_is_within_message(const struct ws_decoder *d)
{
    if (d->is_over)
        return false;
    return d->opcode != 0 || (d->pending.size > 0 && !d->drop_pending);
}

bool
ws_has_begun_message(const struct ws_decoder *d)
{
    bool is_frame_open = d->pending.size > 0 && !d->drop_pending;
    return !d->is_over &&
           (d->opcode != 0 || (is_frame_open && !is_control(d->pending.data[0] & 0x0f)));
}

size_t
ws_decoder_memory_bytes(const struct ws_decoder *d)
{
    return d->pending.capacity + d->message.capacity;
}

static void
empty_buffer(struct bytes *b)
{
    if (b->capacity > STORED_IDLE_BYTES)
        bytes_fini(b);
    else
        bytes_clear(b);
}

void
ws_decoder_release(struct ws_decoder *d)
{
    if (d->drop_pending)
        empty_buffer(&d->pending);
    if (d->drop_message)
        empty_buffer(&d->message);
    d->drop_pending = d->drop_message = false;
}

static struct ws_event
no_event(void)
{
    return (struct ws_event){.kind = WS_EVENT_NONE};
}

/* Stops decoding. The next ws_decode() call clears the buffers. */
static void
end(struct ws_decoder *d)
{
    d->is_over = d->drop_pending = d->drop_message = true;
}

static struct ws_event
fail(struct ws_decoder *d, uint16_t close_code)
{
    end(d);
    return (struct ws_event){.kind = WS_EVENT_ERROR, .close_code = close_code};
}

/* Returns the size of a frame header, given its first two bytes. */
static size_t
header_size(const uint8_t *p)
{
    uint8_t length = p[1] & 0x7f;
    return HEADER_START + MASK_BYTES + (length < 126 ? 0u : length == 126 ? 2u : 8u);
}

/* Validates the first two bytes of a frame (RFC 6455 section 5.2). Returns a close
 * code, or 0 if they are valid. */
static uint16_t
check_start(const struct ws_decoder *d, const uint8_t *p)
{
    uint8_t opcode = p[0] & 0x0f;
    bool is_final = (p[0] & 0x80) != 0;
    bool is_packed = (p[0] & 0x40) != 0;
    bool begins = opcode == WS_TEXT || opcode == WS_BINARY;
    if ((p[0] & 0x30) != 0 || (p[1] & 0x80) == 0)
        return WS_CODE_PROTOCOL;
    if (is_packed && !(d->may_compress && begins))
        return WS_CODE_PROTOCOL;
    if ((opcode > WS_BINARY && opcode < WS_CLOSE) || opcode > WS_PONG)
        return WS_CODE_PROTOCOL;
    if (is_control(opcode))
        return is_final && (p[1] & 0x7f) <= LIMIT_CONTROL_FRAME_BYTES ? 0 : WS_CODE_PROTOCOL;
    return begins == (d->opcode == 0) ? 0 : WS_CODE_PROTOCOL;
}

/* Validates the payload length and returns a close code or 0. A length that is not in
 * its shortest form or has its top bit set violates the protocol. An oversized message
 * is rejected before its payload arrives. */
static uint16_t
check_length(const struct ws_decoder *d, const struct header *h, size_t max_bytes)
{
    if ((h->size == HEADER_START + MASK_BYTES + 2 && h->length < 126) ||
        (h->size == HEADER_MAX && (h->length <= 0xffff || h->length >> 63 != 0)))
        return WS_CODE_PROTOCOL;
    if (is_control(h->opcode))
        return 0;
    bool is_packed = h->opcode == WS_CONTINUATION ? d->is_compressed : h->is_packed;
    uint64_t limit = max_bytes;
    if (is_packed)
        limit += PACKED_SLACK_BYTES(max_bytes);
    uint64_t have = h->opcode == WS_CONTINUATION ? d->message.size : 0;
    return have > limit || h->length > limit - have ? WS_CODE_TOO_BIG : 0;
}

/* Parses as much of a header as is available. Returns a close code if the header is
 * already known to be invalid, and otherwise 0. */
static uint16_t
read_header(const struct ws_decoder *d,
            const uint8_t *p,
            size_t size,
            size_t max_bytes,
            struct header *ret_header)
{
    struct header h = {.is_complete = false};
    uint16_t code = 0;
    if (size >= HEADER_START)
        code = check_start(d, p);
    if (code == 0 && size >= HEADER_START && size >= header_size(p)) {
        h.opcode = p[0] & 0x0f;
        h.is_final = (p[0] & 0x80) != 0;
        h.is_packed = (p[0] & 0x40) != 0;
        h.is_complete = true;
        h.size = (uint8_t)header_size(p);
        h.length = p[1] & 0x7f;
        if (h.length >= 126) {
            size_t count = h.length == 126 ? 2 : 8;
            h.length = 0;
            for (size_t i = 0; i < count; i++)
                h.length = h.length << 8 | p[HEADER_START + i];
        }
        memcpy(h.mask, p + h.size - MASK_BYTES, MASK_BYTES);
        code = check_length(d, &h, max_bytes);
    }
    *ret_header = h;
    return code;
}

size_t
ws_message_max_bytes(const struct ws_decoder *d, size_t max_message_bytes)
{
    struct header h = {.is_complete = false};
    if (d->opcode == 0 &&
        read_header(d, d->pending.data, d->pending.size, max_message_bytes, &h) == 0 &&
        h.is_complete && h.is_final && !h.is_packed)
        return h.size + (size_t)h.length;
    return max_message_bytes;
}

typedef uint8_t byte_vector __attribute__((vector_size(16)));

/* Unmasks 16 bytes at a time, which works because the mask's length divides 16. */
static void
unmask(uint8_t *p, size_t size, const uint8_t mask[MASK_BYTES])
{
    byte_vector m, v;
    for (size_t i = 0; i < sizeof(m); i += MASK_BYTES)
        memcpy((uint8_t *)&m + i, mask, MASK_BYTES);
    size_t at = 0;
#pragma GCC unroll 4
    for (; at < size / sizeof(v) * sizeof(v); at += sizeof(v)) {
        memcpy(&v, p + at, sizeof(v));
        v ^= m;
        memcpy(p + at, &v, sizeof(v));
    }
    for (; size - at >= MASK_BYTES; at += MASK_BYTES)
        put_u32(p + at, get_u32(p + at) ^ get_u32(mask));
    for (; at < size; at++)
        p[at] ^= mask[at % MASK_BYTES];
}

/* Returns true if a client may send the close code (RFC 6455 section 7.4 and the IANA
 * registry). */
static bool
is_close_code(uint16_t code)
{
    return (code >= 1000 && code <= 1003) || (code >= 1007 && code <= 1014) ||
           (code >= 3000 && code <= 4999);
}

static struct ws_event
close_event(struct ws_decoder *d, struct slice payload)
{
    uint16_t code = WS_CODE_NONE;
    if (payload.size == 1)
        return fail(d, WS_CODE_PROTOCOL);
    if (payload.size >= 2) {
        code = (uint16_t)(payload.data[0] << 8 | payload.data[1]);
        if (!is_close_code(code))
            return fail(d, WS_CODE_PROTOCOL);
        if (!utf8_is_valid(slice_after(payload, 2)))
            return fail(d, WS_CODE_NOT_UTF8);
    }
    end(d);
    return (struct ws_event){
        .kind = WS_EVENT_CLOSE, .opcode = WS_CLOSE, .payload = payload, .close_code = code};
}

static struct ws_event
control_event(struct ws_decoder *d, uint8_t opcode, struct slice payload)
{
    if (opcode == WS_CLOSE)
        return close_event(d, payload);
    return (struct ws_event){
        .kind = opcode == WS_PING ? WS_EVENT_PING : WS_EVENT_PONG,
        .opcode = opcode == WS_PING ? WS_PING : WS_PONG,
        .payload = payload,
    };
}

/* Returns the event for a complete message, after decompression and UTF-8 validation.
 * Uncompressed fragments were already validated as they arrived. */
static struct ws_event
message_event(
    struct ws_decoder *d, struct input *in, uint8_t opcode, bool is_packed, struct slice payload)
{
    bool is_checked = opcode != WS_TEXT || (d->fragments > 0 && !is_packed);
    if (is_packed) {
        enum status status = ws_decompress(in->codec, payload, in->max_bytes, &payload);
        if (status != ST_OK)
            return fail(d, status == ST_RANGE ? WS_CODE_TOO_BIG : WS_CODE_INTERNAL_ERROR);
    }
    if (!is_checked && !utf8_is_valid(payload))
        return fail(d, WS_CODE_NOT_UTF8);
    d->fragments = 0;
    return (struct ws_event){
        .kind = WS_EVENT_MESSAGE,
        .opcode = opcode == WS_TEXT ? WS_TEXT : WS_BINARY,
        .payload = payload,
    };
}

/* Appends a fragment to d->message. Returns false if out of memory. */
static bool
append_fragment(struct ws_decoder *d, struct slice payload)
{
    size_t size = d->message.size + payload.size;
    size_t doubled = d->message.capacity * 2;
    if (size > d->message.capacity &&
        !bytes_try_reserve(&d->message, size > doubled ? size : doubled))
        return false;
    bytes_put_slice(&d->message, payload);
    return true;
}

/* Handles one frame of a fragmented message. */
static struct ws_event
fragment_event(struct ws_decoder *d, struct input *in, const struct header *h, struct slice payload)
{
    if (h->opcode != WS_CONTINUATION) {
        d->opcode = h->opcode;
        d->is_compressed = h->is_packed;
        d->fragments = 0;
        d->utf8_state = 0;
    }
    if (++d->fragments > LIMIT_MESSAGE_FRAGMENTS)
        return fail(d, WS_CODE_TOO_BIG);
    if (!append_fragment(d, payload))
        return fail(d, WS_CODE_INTERNAL_ERROR);
    bool is_plain_text = d->opcode == WS_TEXT && !d->is_compressed;
    if (is_plain_text && !utf8_check(&d->utf8_state, payload))
        return fail(d, WS_CODE_NOT_UTF8);
    if (!h->is_final)
        return no_event();
    if (is_plain_text && d->utf8_state != 0)
        return fail(d, WS_CODE_NOT_UTF8);
    uint8_t opcode = d->opcode;
    d->opcode = 0;
    d->drop_message = true;
    return message_event(d, in, opcode, d->is_compressed,
                         slice_of(d->message.data, d->message.size));
}

/* Unmasks and handles a complete frame. Returns WS_EVENT_NONE for a fragment that does
 * not complete its message. */
static struct ws_event
frame_event(struct ws_decoder *d, struct input *in, const struct header *h, uint8_t *frame)
{
    uint8_t *payload = frame + h->size;
    size_t size = (size_t)h->length;
    unmask(payload, size, h->mask);
    if (is_control(h->opcode))
        return control_event(d, h->opcode, slice_of(payload, size));
    if (h->is_final && h->opcode != WS_CONTINUATION)
        return message_event(d, in, h->opcode, h->is_packed, slice_of(payload, size));
    return fragment_event(d, in, h, slice_of(payload, size));
}

/* Moves input to d->pending until that buffer holds `want` bytes. `frame` is the size
 * of the entire frame, and the buffer does not grow beyond it. Returns ST_AGAIN if the
 * input runs out first, and ST_NOMEM if out of memory. */
static enum status
fill_pending(struct ws_decoder *d, struct input *in, size_t want, size_t frame)
{
    struct bytes *b = &d->pending;
    if (b->size >= want)
        return ST_OK;
    size_t left = in->size - in->used;
    size_t count = want - b->size < left ? want - b->size : left;
    size_t capacity = b->capacity * 2 < PENDING_FIRST ? PENDING_FIRST : b->capacity * 2;
    if (capacity > frame)
        capacity = frame;
    if (capacity < b->size + count)
        capacity = b->size + count;
    if (b->size + count > b->capacity && !bytes_try_reserve(b, capacity))
        return ST_NOMEM;
    bytes_put(b, in->data + in->used, count);
    in->used += count;
    return b->size >= want ? ST_OK : ST_AGAIN;
}

/* Starts or continues buffering a frame in d->pending, and handles the frame once it is
 * complete. */
static struct ws_event
pending_event(struct ws_decoder *d, struct input *in)
{
    struct bytes *b = &d->pending;
    struct header h = {.is_complete = false};
    enum status status = fill_pending(d, in, HEADER_START, PENDING_FIRST);
    uint16_t code = read_header(d, b->data, b->size, in->max_bytes, &h);
    if (status == ST_OK && code == 0 && !h.is_complete) {
        status = fill_pending(d, in, header_size(b->data), PENDING_FIRST);
        code = read_header(d, b->data, b->size, in->max_bytes, &h);
    }
    if (status == ST_OK && code == 0) {
        assert(h.is_complete);
        size_t frame = h.size + (size_t)h.length;
        status = fill_pending(d, in, frame, frame);
    }
    if (code != 0)
        return fail(d, code);
    if (status == ST_NOMEM)
        return fail(d, WS_CODE_INTERNAL_ERROR);
    if (status == ST_AGAIN)
        return no_event();
    d->drop_pending = true;
    return frame_event(d, in, &h, b->data);
}

/* Handles the next frame, without copying if it is complete in the input. */
static struct ws_event
next_event(struct ws_decoder *d, struct input *in)
{
    uint8_t *at = in->data + in->used;
    size_t left = in->size - in->used;
    struct header h;
    if (d->pending.size > 0)
        return pending_event(d, in);
    uint16_t code = read_header(d, at, left, in->max_bytes, &h);
    if (code != 0)
        return fail(d, code);
    if (!h.is_complete || h.length > left - h.size)
        return pending_event(d, in);
    in->used += h.size + (size_t)h.length;
    return frame_event(d, in, &h, at);
}

struct ws_event
ws_decode(struct ws_decoder *d,
          struct ws_codec *codec,
          uint8_t *data,
          size_t size,
          size_t max_message_bytes,
          size_t *ret_used)
{
    struct input in = {.codec = codec, .data = data, .size = size, .max_bytes = max_message_bytes};
    struct ws_event event = no_event();
    ws_decoder_release(d);
    while (!d->is_over && event.kind == WS_EVENT_NONE && in.used < size) {
        event = next_event(d, &in);
        if (event.kind == WS_EVENT_NONE)
            ws_decoder_release(d); /* A fragment has already been copied to d->message. */
    }
    if (d->is_over && event.kind != WS_EVENT_CLOSE)
        in.used = size;
    *ret_used = in.used;
    return event;
}
