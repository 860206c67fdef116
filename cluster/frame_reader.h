/* Intake: puts received bytes together into frames, whatever pieces they come in.
 *
 * The body of a frame goes straight into a blob of exactly its size, so that whoever
 * gets the frame can keep parts of it by reference. Nothing is allocated before the
 * head is whole and its size is within the limit. Pure: bytes in, frames out.
 *
 * Use: while bytes are left, frame_reader_feed() them, then frame_reader_next() while it gives
 * frames. When frame_reader_space() is not empty, bytes may be read into it directly instead.
 */
#ifndef HF_CLUSTER_FRAME_READER_H
#define HF_CLUSTER_FRAME_READER_H

#include "base/blob.h"
#include "cluster/frame.h"

struct frame_reader {
    uint32_t max_bytes;   /* of a body; the owner may change it between frames */
    uint32_t header_size; /* how much of head is there */
    uint8_t header[FRAME_HEADER_BYTES];
    struct blob *body; /* of the current frame, once its head is whole */
    uint32_t filled;   /* how much of body is there */
};

void frame_reader_init(struct frame_reader *in, uint32_t max_bytes);
void frame_reader_fini(struct frame_reader *in);

/* Takes what belongs to the current frame off the front of bytes; all that is left in
 * bytes belongs to later frames. ST_INVALID, ST_RANGE: see frame_header_read(); ST_NOMEM:
 * no memory for the body. After a failure the connection is of no more use. */
enum status frame_reader_feed(struct frame_reader *in, struct slice *bytes) MUST_USE;

/* Where the rest of the current body belongs: ret_size 0 when none is under way. */
uint8_t *frame_reader_space(struct frame_reader *in, size_t *ret_size);
void frame_reader_fill(struct frame_reader *in,
                       size_t count); /* so much was read into the room */

/* The current frame, when it is whole: the caller takes the reference of the body,
 * which is never NULL. ST_AGAIN: not whole yet. ST_CORRUPT: its checksum is wrong. */
enum status frame_reader_next(struct frame_reader *in,
                              uint8_t *ret_kind,
                              struct blob **ret_body) MUST_USE;

#endif
