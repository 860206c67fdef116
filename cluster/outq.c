/* Implements the send queue as a ring of chunks, each of which is a range of a blob.
 * Before a write, small chunks move from the ring into one buffer, the gather buffer.
 *
 * Invariants:
 * - The field `bytes` is the total size of all chunks and of the unconsumed part of the
 *   gather buffer.
 * - No chunk is empty.
 * - The bytes in the gather buffer are sent before the first chunk.
 *
 * Only a payload larger than OUTQ_COPY_MAX gets its own chunk, so the ring needs at
 * most about two slots per 2 KiB of limit_bytes. */
#include "cluster/outq.h"

#include "base/crc32c.h"
#include "base/limits.h"
#include "base/mem.h"
#include "cluster/frame.h"

#include <assert.h>
#include <string.h>

void
outq_init(struct outq *q, size_t limit_bytes)
{
    *q = (struct outq){.limit_bytes = limit_bytes};
}

static struct outq_chunk *
chunk_at(const struct outq *q, size_t position)
{
    return &q->chunks[(q->first + position) & (q->capacity - 1)];
}

static void
end_chunk(const struct outq_chunk *chunk)
{
    if (chunk->is_secret)
        blob_put_secret(chunk->blob);
    else
        blob_put(chunk->blob);
}

static void
wipe_gathered(struct outq *q)
{
    if (q->is_gather_secret)
        explicit_bzero(q->gather, q->gather_size);
    q->is_gather_secret = false;
}

void
outq_fini(struct outq *q)
{
    for (size_t i = 0; i < q->count; i++)
        end_chunk(chunk_at(q, i));
    wipe_gathered(q);
    mem_free(q->chunks);
    mem_free(q->gather);
    blob_put(q->chunk);
    *q = (struct outq){0};
}

bool
outq_has_capacity(const struct outq *q, size_t frame_bytes)
{
    return q->bytes == 0 || q->bytes + frame_bytes <= q->limit_bytes;
}

/* Doubles the ring and moves its first chunk to slot 0. */
static void
grow(struct outq *q)
{
    size_t capacity = q->capacity == 0 ? 16 : q->capacity * 2;
    struct outq_chunk *chunks = mem_alloc(capacity * sizeof *chunks);
    for (size_t i = 0; i < q->count; i++)
        chunks[i] = *chunk_at(q, i);
    mem_free(q->chunks);
    q->chunks = chunks;
    q->capacity = capacity;
    q->first = 0;
}

/* Appends a chunk and takes ownership of the caller's reference to blob. */
static void
push(struct outq *q, struct blob *blob, uint32_t offset, uint32_t size)
{
    if (q->count == q->capacity)
        grow(q);
    *chunk_at(q, q->count) = (struct outq_chunk){blob, offset, size, false};
    q->count++;
}

/* Ensures that q->chunk has free space. Reuses the buffer if it has no other
 * references, and replaces it if it is full. */
static void
need_chunk(struct outq *q)
{
    if (q->chunk != NULL && q->count == 0 &&
        atomic_load_explicit(&q->chunk->refs, memory_order_acquire) == 1)
        q->chunk_used = 0;
    if (q->chunk != NULL && q->chunk_used < q->chunk->size)
        return;
    blob_put(q->chunk);
    q->chunk = blob_new(OUTQ_GATHER_BYTES);
    q->chunk_used = 0;
}

void
outq_put(struct outq *q, struct slice bytes)
{
    q->bytes += bytes.size;
    while (bytes.size > 0) {
        need_chunk(q);
        uint32_t available = q->chunk->size - q->chunk_used;
        uint32_t count = bytes.size < available ? (uint32_t)bytes.size : available;
        memcpy(q->chunk->data + q->chunk_used, bytes.data, count);
        struct outq_chunk *last = q->count == 0 ? NULL : chunk_at(q, q->count - 1);
        if (last != NULL && last->blob == q->chunk && last->offset + last->size == q->chunk_used)
            last->size += count;
        else
            push(q, blob_get(q->chunk), q->chunk_used, count);
        q->chunk_used += count;
        bytes = slice_of(bytes.data + count, bytes.size - count);
    }
}

void
outq_put_secret(struct outq *q, struct slice bytes)
{
    if (bytes.size == 0)
        return;
    push(q, blob_copy(bytes), 0, (uint32_t)bytes.size);
    chunk_at(q, q->count - 1)->is_secret = true;
    q->bytes += bytes.size;
}

void
outq_put_blob(struct outq *q, struct blob *blob, uint32_t offset, uint32_t size)
{
    if (size == 0)
        return;
    assert(offset <= blob->size && size <= blob->size - offset);
    if (size <= OUTQ_COPY_MAX) {
        outq_put(q, slice_of(blob->data + offset, size));
        return;
    }
    push(q, blob_get(blob), offset, size);
    q->bytes += size;
}

/* Removes count bytes from the first chunk. */
static void
shrink_first(struct outq *q, uint32_t count)
{
    struct outq_chunk *chunk = chunk_at(q, 0);
    assert(count <= chunk->size);
    chunk->offset += count;
    chunk->size -= count;
    if (chunk->size > 0)
        return;
    end_chunk(chunk);
    q->first = (q->first + 1) & (q->capacity - 1);
    q->count--;
}

/* Moves bytes from the front of the queue into q->gather, so that one write can send
 * many small chunks. If a chunk does not fit completely, its remainder stays in the
 * queue. */
static void
gather(struct outq *q)
{
    if (q->gather == NULL)
        q->gather = mem_alloc(OUTQ_GATHER_BYTES);
    q->gather_size = q->gather_done = 0;
    while (q->count > 0 && q->gather_size < OUTQ_GATHER_BYTES) {
        const struct outq_chunk *chunk = chunk_at(q, 0);
        uint32_t available = OUTQ_GATHER_BYTES - q->gather_size;
        uint32_t count = chunk->size < available ? chunk->size : available;
        memcpy(q->gather + q->gather_size, chunk->blob->data + chunk->offset, count);
        q->gather_size += count;
        q->is_gather_secret |= chunk->is_secret;
        shrink_first(q, count);
    }
}

struct slice
outq_front(struct outq *q)
{
    if (q->gather_done == q->gather_size && q->count > 0) {
        const struct outq_chunk *chunk = chunk_at(q, 0);
        if (q->count == 1 || chunk->size >= OUTQ_GATHER_BYTES)
            return slice_of(chunk->blob->data + chunk->offset, chunk->size);
        gather(q);
    }
    return slice_of(q->gather == NULL ? (const uint8_t *)"" : q->gather + q->gather_done,
                    q->gather_size - q->gather_done);
}

void
outq_consume(struct outq *q, size_t count)
{
    assert(count <= q->bytes);
    q->bytes -= count;
    if (q->gather_done < q->gather_size) {
        assert(count <= q->gather_size - q->gather_done);
        q->gather_done += (uint32_t)count;
        if (q->gather_done == q->gather_size)
            wipe_gathered(q);
    } else if (count > 0) {
        shrink_first(q, (uint32_t)count);
    }
}

static size_t
body_size(const struct rlog_frame *frame)
{
    size_t size = frame->header.size;
    for (uint32_t i = 0; i < frame->count; i++)
        size += frame->entries[i].size;
    return size;
}

enum status
outq_put_frame(struct outq *q, const struct rlog_frame *frame)
{
    size_t size = body_size(frame);
    assert(size <= LIMIT_FRAME_BYTES);
    if (!outq_has_capacity(q, FRAME_HEADER_BYTES + size))
        return ST_AGAIN;

    uint8_t header[FRAME_HEADER_BYTES];
    uint32_t crc = frame_header_begin(header, frame->kind, (uint32_t)size);
    crc = crc32c(crc, frame->header.data, frame->header.size);
    for (uint32_t i = 0; i < frame->count; i++) {
        struct slice payload = rlog_payload(&frame->entries[i]);
        crc = crc32c(crc, payload.data, payload.size);
    }
    frame_header_end(header, crc);
    outq_put(q, slice_of(header, sizeof header));
    if (frame_is_secret(frame->kind))
        outq_put_secret(q, frame->header);
    else
        outq_put(q, frame->header);
    for (uint32_t i = 0; i < frame->count; i++) {
        const struct rlog_entry *e = &frame->entries[i];
        outq_put_blob(q, e->blob, e->offset, e->size);
    }
    return ST_OK;
}

void
outq_put_own_frame(struct outq *q, uint8_t kind, struct slice body)
{
    uint8_t header[FRAME_HEADER_BYTES];
    uint32_t crc = frame_header_begin(header, kind, (uint32_t)body.size);
    frame_header_end(header, crc32c(crc, body.data, body.size));
    outq_put(q, slice_of(header, sizeof header));
    outq_put(q, body);
}
