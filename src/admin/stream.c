/* Produces stream chunks on the libuv thread pool, so that the core thread does not
 * block. */
#include "admin/stream.h"

#include "base/mem.h"

#include <assert.h>

#define LAST_LINE "{\"exit\":0,\"json\":{\"complete\":true},\"text\":\"\"}\n"

struct control_stream {
    uv_loop_t *loop;
    struct control_stream_source source;
    uv_work_t work;
    control_chunk_cb *chunk_cb;
    void *ctx;
    struct bytes chunk;
    enum status filled; /* The result of fill_cb, set by the pool thread. */
    uint64_t made_bytes;
    bool is_working;
    bool is_freed; /* True if the stream must be freed when its pending work ends. */
};

struct control_stream *
control_stream_new(uv_loop_t *loop, const struct control_stream_source *source)
{
    struct control_stream *s = mem_calloc(1, sizeof *s);
    s->loop = loop;
    s->source = *source;
    return s;
}

void
control_stream_free(struct control_stream *s)
{
    if (s == NULL)
        return;
    s->is_freed = true;
    if (s->is_working)
        return;
    s->source.free_cb(s->source.ctx);
    bytes_fini(&s->chunk);
    mem_free(s);
}

uint64_t
control_stream_bytes(const struct control_stream *s)
{
    return s->source.total_bytes;
}

static void
work_cb(uv_work_t *work)
{
    struct control_stream *s = work->data;
    s->filled = s->source.fill_cb(s->source.ctx, &s->chunk);
}

static void
worked_cb(uv_work_t *work, int cancelled)
{
    struct control_stream *s = work->data;
    s->is_working = false;
    if (s->is_freed) {
        control_stream_free(s);
        return;
    }
    if (s->source.amend_cb != NULL)
        s->source.amend_cb(s->source.ctx, &s->chunk);
    struct bytes chunk = s->chunk;
    enum status st = ST_AGAIN;
    s->chunk = (struct bytes){0};
    s->made_bytes += chunk.size;
    if (cancelled != 0 || s->filled != ST_OK ||
        (chunk.size == 0 && s->made_bytes != s->source.total_bytes)) {
        st = ST_IO;
        bytes_fini(&chunk);
    } else if (chunk.size == 0) {
        st = ST_OK;
        bytes_put_text(&chunk, LAST_LINE);
    }
    s->chunk_cb(s->ctx, st, &chunk);
}

void
control_stream_next(struct control_stream *s, control_chunk_cb *chunk_cb, void *ctx)
{
    assert(!s->is_working && !s->is_freed);
    s->chunk_cb = chunk_cb;
    s->ctx = ctx;
    s->work.data = s;
    s->is_working = true;
    (void)uv_queue_work(s->loop, &s->work, work_cb, worked_cb);
}
