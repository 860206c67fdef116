/* Streams bulk data after the reply to an admin command.
 *
 * Chunks are produced on demand, one at a time, on the libuv thread pool. A slow reader
 * therefore causes no buffering. Call all functions on the event loop's thread. */
#ifndef HF_ADMIN_STREAM_H
#define HF_ADMIN_STREAM_H

#include "base/bytes.h"

#include <uv.h>

struct control_stream;

struct control_stream_source {
    uint64_t total_bytes;
    /* Appends the next bytes to out, or nothing at the end of the stream. Runs on a
     * pool thread, never concurrently with itself. */
    enum status (*fill_cb)(void *ctx, struct bytes *out);
    void (*free_cb)(void *ctx); /* Called once, on the event loop's thread. */
    void *ctx;
    /* Called on the event loop's thread after each fill_cb, and may modify the chunk.
     * Returns NULL to continue, or the borrowed text of an error that aborts the stream.
     * May be NULL. */
    const char *(*amend_cb)(void *ctx, struct bytes *chunk);
};

/* Receives a chunk and takes ownership of it. st is ST_AGAIN if more chunks follow, or
 * ST_OK if the chunk is the final line that marks the stream as complete. Any other
 * status means that the stream has failed. The chunk is then empty or ends with an error
 * reply, and the receiver must send it and close the connection. */
typedef void control_chunk_cb(void *ctx, enum status st, struct bytes *chunk);

/* Allocates a stream with a copy of source. The stream releases source->ctx with
 * free_cb. */
struct control_stream *control_stream_new(uv_loop_t *loop,
                                          const struct control_stream_source *source);
/* Frees the stream, even while a chunk is being produced. chunk_cb is not called
 * afterwards. Accepts NULL. */
void control_stream_free(struct control_stream *s);

/* Returns the stream's total size in bytes, excluding the final line. */
uint64_t control_stream_bytes(const struct control_stream *s);
/* Starts producing the next chunk. chunk_cb is called once, asynchronously, and may
 * free the stream. Only one chunk may be pending. */
void control_stream_next(struct control_stream *s, control_chunk_cb *chunk_cb, void *ctx);

#endif
