/* Decodes the chunked transfer coding (RFC 9112 section 7.1). Chunk extensions and
 * trailers are validated and discarded. */
#ifndef HF_PROTOCOL_HTTP_CHUNKS_H
#define HF_PROTOCOL_HTTP_CHUNKS_H

#include "base/bytes.h"

/* The state of the decoder. A zeroed struct is the initial state. */
struct http_chunks {
    uint8_t state;
    uint8_t digits;   /* The number of digits read of the current chunk size. */
    uint32_t left;    /* The remaining bytes of the current chunk. */
    uint32_t ignored; /* The total bytes of extensions and trailers so far. */
};

/* Consumes encoded bytes from the front of *data and appends the decoded bytes to out.
 * Returns:
 * - ST_OK if the body is complete. *data then holds the bytes after the body.
 * - ST_AGAIN if more input is needed.
 * - ST_RANGE if this call would append more than max bytes, or if extensions and
 *   trailers exceed LIMIT_HTTP_HEADER_BYTES.
 * - ST_INVALID if the encoding is malformed. */
enum status http_chunks_parse(struct http_chunks *c,
                              struct slice *data,
                              size_t max,
                              struct bytes *out) MUST_USE;

#endif
