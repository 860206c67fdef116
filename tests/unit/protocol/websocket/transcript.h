/* Runs the frame decoder on test input and returns its events as one line of text. */
#ifndef HF_TESTS_UNIT_PROTOCOL_WEBSOCKET_TRANSCRIPT_H
#define HF_TESTS_UNIT_PROTOCOL_WEBSOCKET_TRANSCRIPT_H

#include "base/bytes.h"

struct transcript_options {
    bool may_compress;
    size_t max_bytes; /* The message size limit. 0 selects 65536. */
    size_t first;     /* The size of the first chunk, or 0 to use chunk. */
    size_t chunk;     /* The size of each chunk, or 0 for no limit. */
};

/* Decodes input and returns its events as text that is valid until the next call:
 *
 *   text:hello binary:3 ping:mid pong: close:1000 error:1002 | within
 *
 * A payload is shown if it is short printable text, and otherwise its size is shown. A
 * trailing "| within" means that the input ended inside a message. */
const char *transcript(struct slice input, struct transcript_options options);

#endif
