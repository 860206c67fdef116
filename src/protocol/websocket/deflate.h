/* Compresses and decompresses complete messages for permessage-deflate (RFC 7692
 * section 7.2), always without context takeover. Private to frame.c and frame_write.c.
 * frame.h declares the functions that create and free a struct ws_codec. */
#ifndef HF_PROTOCOL_WEBSOCKET_DEFLATE_H
#define HF_PROTOCOL_WEBSOCKET_DEFLATE_H

#include "base/bytes.h"

struct ws_codec;

/* Decompresses a message. *ret_message is borrowed from the codec until the next
 * ws_decompress(). Returns ST_RANGE as soon as the output exceeds max_bytes, ST_CORRUPT if
 * the input is invalid or truncated, and ST_NOMEM if out of memory. */
enum status ws_decompress(struct ws_codec *c,
                          struct slice packed,
                          size_t max_bytes,
                          struct slice *ret_message) MUST_USE;
/* Compresses a message with window_bits from 9 to 15. *ret_packed is borrowed from the
 * codec until the next ws_compress(). Returns false if compression does not make the
 * message smaller or if out of memory. */
bool ws_compress(struct ws_codec *c,
                 uint8_t window_bits,
                 struct slice message,
                 struct slice *ret_packed) MUST_USE;

#endif
