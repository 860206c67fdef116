/* Parses chunks of a segment file and decides which read comes next. */
#include "broker/backlog/backlog_reader.h"

#include "base/minmax.h"
#include "broker/core/internal.h"

#include <assert.h>

/* The start of a stored message, which contains its size and its offset. */
#define PREFIX_BYTES    8
#define CHUNK_MIN_BYTES 256
#define REPAIR_MIN_MS   100
#define RETRY_MAX_MS    500
/* The delay before the reader rereads a message header that is corrupt on all nodes.
 * The delay is long because each retry makes the store verify the whole file. */
#define RETRY_LOST_MS   10000

void
backlog_reader_init(struct backlog_reader *reader, enum read_class class, struct timer *timer)
{
    *reader = (struct backlog_reader){.read = {.class = class, .timer = timer}};
    reader->next = reader->read;
}

void
backlog_reader_release(struct broker *b, struct backlog_reader *reader)
{
    read_release(b, &reader->read);
    read_release(b, &reader->next);
}

static bool
includes(const struct read *read, uint64_t segment, uint32_t offset)
{
    return read->state != READ_IDLE && read->request.segment == segment &&
           offset >= read->request.offset &&
           offset - read->request.offset < read->request.size_bytes;
}

void
backlog_reader_seek(struct broker *b,
                    struct backlog_reader *reader,
                    const struct backlog_segment *g,
                    uint32_t offset,
                    uint32_t chunk_bytes)
{
    reader->chunk_bytes = chunk_bytes;
    if (reader->segment == g->id && reader->offset == offset)
        return;
    if (!includes(&reader->read, g->id, offset))
        read_release(b, &reader->read);
    reader->segment = g->id;
    reader->offset = offset;
    reader->is_suspect = reader->is_lost = false;
    reader->need_bytes = 0;
    reader->failing_ms = reader->retry_ms = 0;
}

static void
start_read(struct broker *b,
           struct read *read,
           const struct backlog_segment *g,
           struct segment_read part)
{
    part.store = STORE_BACKLOG;
    part.queue = backlog_file_queue(g);
    part.segment = g->id;
    part.size_bytes = (uint32_t)min_u64(part.size_bytes, g->size_bytes - part.offset);
    read->batch = g->leader.append_batch;
    read->request = part;
    read_start(b, read);
}

static void
request_chunk(struct broker *b, struct backlog_reader *reader, const struct backlog_segment *g)
{
    /* Read a little beyond a large message, to learn the size of the next message. */
    uint32_t size_bytes =
        (uint32_t)max_u64(reader->need_bytes + CHUNK_MIN_BYTES, reader->chunk_bytes);
    reader->started_ms = b->clock.mono_ms;
    if (reader->is_suspect || !includes(&reader->next, g->id, reader->offset)) {
        read_release(b, &reader->next);
        start_read(b, &reader->read, g,
                   (struct segment_read){.offset = reader->offset,
                                         .size_bytes = size_bytes,
                                         .is_suspect = reader->is_suspect});
    } else if (reader->next.state == READ_DONE) {
        reader->read = reader->next;
        reader->next = (struct read){.class = reader->read.class, .timer = reader->read.timer};
        timer_set_due(b, reader->read.timer);
    }
}

void
backlog_reader_read_ahead(struct broker *b,
                          struct backlog_reader *reader,
                          const struct backlog_segment *g,
                          uint32_t chunk_bytes)
{
    const struct blob *chunk = reader->read.bytes;
    uint32_t at = reader->offset - reader->read.request.offset;
    if (chunk == NULL || reader->next.state != READ_IDLE || at < chunk->size / 4 ||
        reader->read.request.offset + chunk->size == g->size_bytes)
        return;
    /* The read begins with the message that the end of the chunk cuts off. */
    while (at + PREFIX_BYTES <= chunk->size && get_u32(chunk->data + at) >= PREFIX_BYTES &&
           get_u32(chunk->data + at) <= chunk->size - at)
        at += get_u32(chunk->data + at);
    at += reader->read.request.offset;
    start_read(b, &reader->next, g, (struct segment_read){.offset = at, .size_bytes = chunk_bytes});
}

bool
backlog_reader_fails_at(struct broker *b, struct backlog_reader *reader, uint64_t deadline_ms)
{
    uint64_t end_ms = max_u64(deadline_ms, reader->failing_ms + REPAIR_MIN_MS);
    if (reader->failing_ms == 0 || reader->read.bytes != NULL || b->clock.mono_ms < end_ms)
        return false;
    if (reader->failed_ms >= end_ms)
        return true;
    /* The segment may have been repaired since the last read. */
    if (reader->retry_ms > b->clock.time_ms) {
        reader->retry_ms = b->clock.time_ms;
        timer_advance(b, reader->read.timer, reader->retry_ms);
    }
    return false;
}

/* Starts to read the next chunk unless a read is pending. If a failed read may not be
 * retried yet, sets the owner's timer to the time of the retry instead. */
static enum reader_result
await_chunk(struct broker *b, struct backlog_reader *reader, const struct backlog_segment *g)
{
    uint64_t now_ms = b->clock.time_ms;
    if (reader->read.state == READ_DONE)
        read_release(b, &reader->read);
    if (reader->offset >= g->size_bytes)
        return READER_END;
    if (now_ms < reader->retry_ms)
        timer_advance(b, reader->read.timer, reader->retry_ms);
    else if (reader->read.state == READ_IDLE)
        request_chunk(b, reader, g);
    bool is_unavailable =
        reader->failing_ms != 0 && b->clock.mono_ms >= reader->failing_ms + READER_UNAVAILABLE_MS;
    return reader->is_lost || is_unavailable ? READER_UNREADABLE : READER_WAIT;
}

static void
on_unavailable(const struct broker *b, struct backlog_reader *reader)
{
    reader->failed_ms = reader->started_ms;
    if (reader->failing_ms == 0)
        reader->failing_ms = b->clock.mono_ms;
    uint64_t pause_ms = 1 + (b->clock.mono_ms - reader->failing_ms) / 2;
    reader->retry_ms = b->clock.time_ms + min_u64(pause_ms, RETRY_MAX_MS);
}

/* Decodes the message at the reader's offset. `rest` is the part of the chunk from that
 * offset on. Returns ST_AGAIN if the message continues in the file after `rest`. */
static enum status
decode(struct backlog_reader *reader,
       const struct backlog_segment *g,
       struct slice rest,
       struct stored_message *ret_stored)
{
    uint32_t file_bytes = g->size_bytes - reader->offset;
    reader->need_bytes = 0;
    if (rest.size < PREFIX_BYTES)
        return rest.size == file_bytes ? ST_CORRUPT : ST_AGAIN;
    uint32_t size_bytes = get_u32(rest.data);
    if (size_bytes > file_bytes || get_u32(rest.data + 4) != reader->offset)
        return ST_CORRUPT;
    enum status status = stored_message_next(&rest, g->id, ret_stored);
    if (status == ST_AGAIN)
        reader->need_bytes = size_bytes;
    if (status == ST_OK &&
        (ret_stored->queue != backlog_file_queue(g) || ret_stored->number >= g->count))
        return ST_CORRUPT;
    ret_stored->queue = g->queue;
    return status;
}

/* Advances the reader from a corrupt header to the next possible header. Every header
 * contains its own file offset, so the function searches for such a value. Stops near
 * the end of `rest` if it finds none. */
static void
skip_corrupt(struct backlog_reader *reader, struct slice rest)
{
    uint32_t at = 1;
    while (at + PREFIX_BYTES <= rest.size && get_u32(rest.data + at + 4) != reader->offset + at)
        at++;
    reader->offset += at;
}

enum reader_result
backlog_reader_next(struct broker *b,
                    struct backlog_reader *reader,
                    const struct backlog_segment *g,
                    struct stored_message *ret_stored)
{
    const struct read *read = &reader->read;
    assert(g->id == reader->segment);
    if (read->state == READ_DONE && read->bytes == NULL)
        on_unavailable(b, reader);
    /* The loop ends because each iteration skips at least one byte of the chunk. */
    while (read->bytes != NULL && reader->offset < g->size_bytes) {
        uint32_t used = reader->offset - read->request.offset;
        struct slice rest = slice_of(read->bytes->data + used, read->bytes->size - used);
        enum status status = decode(reader, g, rest, ret_stored);
        reader->failing_ms = 0;
        if (status == ST_AGAIN)
            break;
        bool is_intact = status == ST_OK && (!backlog_has_message(g, ret_stored->number) ||
                                             stored_message_is_intact(ret_stored));
        reader->is_suspect = !is_intact && !read->request.is_suspect;
        if (reader->is_suspect)
            break;
        if (status == ST_OK) {
            reader->is_lost = false;
            /* The checksum is the only pass over the body. */
            work_charge(b, 2 * WORK_VISIT_STEPS + ret_stored->encoded.size / (8 * WORK_STEP_BYTES));
            reader->offset += (uint32_t)ret_stored->encoded.size;
            return READER_MESSAGE;
        }
        if (!reader->skips_corrupt) {
            reader->is_suspect = reader->is_lost = true;
            reader->retry_ms = b->clock.time_ms + RETRY_LOST_MS;
            break;
        }
        skip_corrupt(reader, rest);
    }
    return await_chunk(b, reader, g);
}
