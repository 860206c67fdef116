/* Reassembles frames from a byte stream, without performing I/O.
 *
 * The caller alternates frame_reader_feed() and frame_reader_next() until its input is
 * consumed. If frame_reader_space() returns a buffer, the caller may instead read
 * directly into that buffer.
 *
 * Each body is stored in a blob of exactly its size, so the receiver can retain ranges
 * of it by reference. Nothing is allocated until the header is complete and the size is
 * within the limit. */
#ifndef HF_CLUSTER_FRAME_READER_H
#define HF_CLUSTER_FRAME_READER_H

#include "base/blob.h"
#include "cluster/frame.h"

struct frame_reader {
    /* The maximum body size. The owner may change it between frames. */
    uint32_t max_bytes;
    uint32_t header_size; /* The number of header bytes received. */
    uint8_t header[FRAME_HEADER_BYTES];
    /* The body of the current frame, or NULL until its header is complete. */
    struct blob *body;
    uint32_t filled; /* The number of body bytes received. */
};

/* Initializes a reader that accepts bodies of at most max_bytes. */
void frame_reader_init(struct frame_reader *in, uint32_t max_bytes);

/* Releases the body of a partly received frame, if there is one. The body is wiped,
 * because it may contain secrets. */
void frame_reader_fini(struct frame_reader *in);

/* Consumes the bytes of the current frame from the front of *bytes, and leaves those of
 * later frames. Returns the errors of frame_header_read(), or ST_NOMEM if the body
 * cannot be allocated. After an error, the connection must be closed. */
enum status frame_reader_feed(struct frame_reader *in, struct slice *bytes) MUST_USE;

/* Returns the buffer into which the caller can read the missing bytes of the current
 * frame's body, and stores their number in *ret_size. That number is 0 if no body is
 * being received. */
uint8_t *frame_reader_space(struct frame_reader *in, size_t *ret_size);

/* Records that the caller has read count bytes into the buffer from
 * frame_reader_space(). */
void frame_reader_fill(struct frame_reader *in, size_t count);

/* Returns the current frame. The caller owns the reference to the body, which is never
 * NULL. Returns ST_AGAIN if the frame is incomplete, and ST_CORRUPT if its checksum is
 * wrong. */
enum status
frame_reader_next(struct frame_reader *in, uint8_t *ret_kind, struct blob **ret_body) MUST_USE;

#endif
