/* Chunks: a body that comes in pieces, each with its size (RFC 9112 section 7.1). Pure.
 * Extensions and trailers are checked and dropped. */
#ifndef HF_PROTOCOL_HTTP_CHUNKS_H
#define HF_PROTOCOL_HTTP_CHUNKS_H

#include "base/bytes.h"

/* All zero: nothing has come yet. */
struct http_chunks {
    uint8_t state;
    uint8_t digits;   /* of the size that is being read */
    uint32_t left;    /* of the chunk */
    uint32_t ignored; /* bytes of extensions and trailers so far */
};

/* Takes the body's bytes from the start of *data, and appends what they stand for.
 * ST_OK: the body is whole, *data is what comes after it. ST_AGAIN: it goes on.
 * ST_RANGE: more than most bytes, or than anybody needs of the rest; ST_INVALID. */
enum status http_chunks_parse(struct http_chunks *c,
                              struct slice *data,
                              size_t max,
                              struct bytes *out) MUST_USE;

#endif
