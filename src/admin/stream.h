/* Control stream: many bytes that follow the answer to a command.
 *
 * One piece is made at a time, on a thread of libuv's pool, and only when it is asked for:
 * so a reader that is slow costs no memory. */
#ifndef HF_ADMIN_STREAM_H
#define HF_ADMIN_STREAM_H

#include "base/bytes.h"

#include <uv.h>

struct control_stream;

struct control_stream_source {
    uint64_t total_bytes;
    /* Appends the next bytes, none at the end. On a thread of the pool, one call at a
     * time. */
    enum status (*fill_cb)(void *ctx, struct bytes *out);
    void (*free_cb)(void *ctx); /* once, on the loop's thread */
    void *ctx;
    /* After each fill, on the loop's thread: may change the bytes. Or NULL. */
    void (*amend_cb)(void *ctx, struct bytes *chunk);
};

/* Takes the piece. ST_AGAIN: more will follow. ST_OK: it is the last one, the line that says
 * that the stream was whole. Else the stream has failed, and the piece is empty. */
typedef void control_chunk_cb(void *ctx, enum status st, struct bytes *chunk);

struct control_stream *control_stream_new(uv_loop_t *loop,
                                          const struct control_stream_source *source);
/* At any time: chunk_cb is not called any more. NULL is fine. */
void control_stream_free(struct control_stream *s);
uint64_t control_stream_bytes(const struct control_stream *s);
/* Makes the next piece. chunk_cb is called once, later, and may free the stream. */
void
control_stream_next(struct control_stream *s, control_chunk_cb *chunk_cb, void *ctx);

#endif
