/* Produces stream chunks on the libuv thread pool, so that the core thread does not
 * block. */
#include "admin/stream.h"

#include "base/exit_code.h"
#include "base/json/json.h"
#include "base/mem.h"
#include "base/process/crash_log.h"

#include <assert.h>
#include <string.h>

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
    crash_log_prepare_thread();
    s->filled = s->source.fill_cb(s->source.ctx, &s->chunk);
}

/* Replaces the chunk with an error reply on a line of its own. The client expects
 * total_bytes of data and then a final status line. If the connection closes earlier,
 * the client looks for an error reply at the end of the data that it has received. If
 * the reply is too long to end before total_bytes, this function pads the data with
 * zeros and sends the reply as the final status line. */
static void
put_error(struct control_stream *s, const char *text)
{
    struct bytes line = {0};
    struct json_writer w;
    json_write_begin(&w, &line);
    json_object_begin(&w, NULL);
    json_put_u64(&w, "exit", EXIT_FAILED);
    json_put_string(&w, "text", text);
    json_object_end(&w);
    bytes_put_u8(&line, '\n');
    uint64_t left = s->source.total_bytes - s->made_bytes;
    bytes_clear(&s->chunk);
    if (left > line.size + 1)
        bytes_put_u8(&s->chunk, '\n');
    else if (left > 0)
        memset(bytes_extend(&s->chunk, (size_t)left), 0, (size_t)left);
    bytes_put(&s->chunk, line.data, line.size);
    bytes_fini(&line);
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
    const char *error =
        s->source.amend_cb == NULL ? NULL : s->source.amend_cb(s->source.ctx, &s->chunk);
    if (error != NULL)
        put_error(s, error);
    struct bytes chunk = s->chunk;
    enum status st = ST_AGAIN;
    s->chunk = (struct bytes){0};
    s->made_bytes += chunk.size;
    if (error != NULL) {
        st = ST_IO;
    } else if (cancelled != 0 || s->filled != ST_OK ||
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
