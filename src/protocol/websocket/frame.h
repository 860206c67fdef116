/* Encodes and decodes the server side of WebSocket frames (RFC 6455) with
 * permessage-deflate (RFC 7692).
 *
 * The decoder works in place on the input and buffers only incomplete data. Each
 * violation gives the close code that the base protocol specifies: 1002 for a protocol
 * error, 1007 for invalid UTF-8, 1009 for an oversized message (also after
 * decompression), and 1011 if decompression fails. The decoder has no clock. The caller
 * enforces message-timeout-secs with ws_is_within_message(). */
#ifndef HF_PROTOCOL_WEBSOCKET_FRAME_H
#define HF_PROTOCOL_WEBSOCKET_FRAME_H

#include "base/blob.h"
#include "base/limits.h"

enum ws_opcode {
    WS_CONTINUATION = 0,
    WS_TEXT = 1,
    WS_BINARY = 2,
    WS_CLOSE = 8,
    WS_PING = 9,
    WS_PONG = 10,
};

/* Close codes. */
enum ws_code {
    WS_CODE_LOGOUT = 1000,
    WS_CODE_PROTOCOL = 1002,
    WS_CODE_NONE = 1005, /* Represents a close frame without a code. */
    WS_CODE_NOT_UTF8 = 1007,
    WS_CODE_TOO_SLOW = 1008,
    WS_CODE_TOO_BIG = 1009,
    WS_CODE_INTERNAL_ERROR = 1011,
};

/* The compression and decompression streams that all connections of a network thread
 * share. Sharing is possible because context takeover is disabled. */
struct ws_codec;

/* Creates a codec, whose streams are allocated on first use. Aborts if out of
 * memory. */
struct ws_codec *ws_codec_new(void);

/* Frees a codec. c may be NULL. */
void ws_codec_free(struct ws_codec *c);
/* Wipes the last decompressed message and the decompression window. Call it after a
 * message that may contain a password. */
void ws_codec_wipe(struct ws_codec *c);

#define WS_COMPRESS_MIN_BYTES 256

struct ws_decoder {
    struct bytes pending; /* An incomplete frame. */
    struct bytes message; /* The fragments of the current message. */
    uint8_t opcode;       /* The opcode of the fragmented message, or 0 if there is none. */
    bool is_compressed;   /* True if the fragmented message is compressed. */
    bool may_compress;    /* True if the handshake negotiated permessage-deflate. */
    /* True if the last event points into the buffer `pending`. The next ws_decode()
     * call then clears that buffer. */
    bool drop_pending;
    bool drop_message;
    /* True after a close frame or an error. Further input is discarded. */
    bool is_over;
    uint32_t fragments;
    uint32_t utf8_state;
};

struct ws_event {
    enum {
        WS_EVENT_NONE, /* More input is needed. */
        /* A complete message. The event has `payload`, and `opcode` is WS_TEXT (valid
         * UTF-8) or WS_BINARY. */
        WS_EVENT_MESSAGE,
        WS_EVENT_PING, /* A ping, whose data is in `payload`. */
        WS_EVENT_PONG,
        /* A close frame. close_code is its code, or WS_CODE_NONE if it had none. */
        WS_EVENT_CLOSE,
        /* Decoding failed. close_code is the code to send to the client. */
        WS_EVENT_ERROR,
    } kind;
    enum ws_opcode opcode;
    /* Valid until the input changes or the thread calls ws_decode() again for any
     * connection. */
    struct slice payload;
    uint16_t close_code;
};

/* Initializes a decoder. may_compress is true if permessage-deflate was negotiated. */
void ws_decoder_init(struct ws_decoder *d, bool may_compress);

/* Frees the decoder's buffers. */
void ws_decoder_fini(struct ws_decoder *d);
/* Clears the buffers that the last event borrowed, as the next ws_decode() would. */
void ws_decoder_release(struct ws_decoder *d);
/* Decodes the next event from data, which it may unmask in place. Sets *ret_used to the
 * number of bytes consumed. max_message_bytes is the current limit on a message.
 *
 * Call it again with the remaining input until it returns WS_EVENT_NONE, which means
 * that all input is consumed. Do so even if no input remains, because that call
 * releases the buffers that the previous event borrowed. After WS_EVENT_CLOSE or
 * WS_EVENT_ERROR, all input is discarded. Running out of memory gives WS_EVENT_ERROR
 * with code 1011. */
struct ws_event ws_decode(struct ws_decoder *d,
                          struct ws_codec *codec,
                          uint8_t *data,
                          size_t size,
                          size_t max_message_bytes,
                          size_t *ret_used);
/* Returns true if a message or control frame is incomplete, so that
 * message-timeout-secs applies. */
bool ws_is_within_message(const struct ws_decoder *d);
/* Returns true if a text or binary message has begun and is incomplete. */
bool ws_has_begun_message(const struct ws_decoder *d);
/* Returns the maximum size of the incomplete message. This is the exact frame size for
 * a single uncompressed frame whose header has arrived, and otherwise
 * max_message_bytes. */
size_t ws_message_max_bytes(const struct ws_decoder *d, size_t max_message_bytes);

/* Returns the memory allocated for the decoder's buffers. */
size_t ws_decoder_memory_bytes(const struct ws_decoder *d);

/* Appends a complete server frame. */
void ws_encode(struct bytes *out, enum ws_opcode opcode, struct slice payload);
/* Begins a frame by reserving space for its header. Returns the offset to pass to
 * ws_encode_end() after the payload has been appended. */
size_t ws_encode_begin(struct bytes *out);

/* Completes the frame at offset begin by filling in its header. Moves the payload if it
 * is shorter than 126 or longer than 65535 bytes, because the header then has a
 * different size. */
void ws_encode_end(struct bytes *out, size_t begin, enum ws_opcode opcode);
/* Reverses ws_encode_end() for the last frame in out, which starts at offset `begin` and has a
 * payload of at most 65535 bytes. The caller can then extend the payload and complete the frame
 * again. Returns the offset of the payload. */
size_t ws_encode_reopen(struct bytes *out, size_t begin);
/* Completes a frame like ws_encode_end() when part of its payload is sent from another
 * buffer. The parameter `elsewhere` is the size of that part in bytes. Pass is_packed
 * as true if the payload was compressed with ws_compress_payload(). */
void ws_encode_end_around(
    struct bytes *out, size_t begin, enum ws_opcode opcode, bool is_packed, size_t elsewhere);
/* Completes a frame like ws_encode_end(), but compresses the payload if that makes it
 * smaller. window_bits is 9 to 15. Payloads shorter than WS_COMPRESS_MIN_BYTES are never
 * compressed. */
void ws_encode_end_deflate(struct bytes *out,
                           size_t begin,
                           enum ws_opcode opcode,
                           struct ws_codec *codec,
                           uint8_t window_bits);
/* Compresses a payload into a new blob that can be sent several times. The caller owns
 * the blob. Returns NULL if compression does not make the payload smaller or if out of
 * memory. */
struct blob *
ws_compress_payload(struct ws_codec *codec, uint8_t window_bits, struct slice payload) MUST_USE;

/* Appends a close frame with the given code, or without a code for WS_CODE_NONE. */
void ws_encode_close(struct bytes *out, uint16_t code);

#endif
