/* Steps through the frames of a snapshot, and decodes only those that concern segments. */
#include "queue/snapshot/snapshot_scan.h"

#include "base/mem.h"
#include "queue/backlog/backlog_internal.h"
#include "queue/snapshot/snapshot_format.h"
#include "queue/task.h"
#include "queue/topic/subscription.h"

#include <string.h>

/* Returns an upper bound for the size of the fields that the scanner decodes in a frame. */
static size_t
fields_max_bytes(uint8_t type)
{
    switch (type) {
    case SNAPSHOT_BACKLOG:
    case SNAPSHOT_QUEUE:
        return SNAPSHOT_FRAME_BYTES_MAX;
    case SNAPSHOT_SEGMENT:
        return sizeof(struct archive_segment);
    case SNAPSHOT_SUBSCRIPTION:
        return sizeof(struct subscription_fields) + STORED_NAME_BYTES;
    case SNAPSHOT_TASK:
        return sizeof(struct queue_task);
    default:
        return 0;
    }
}

/* Returns how many bytes from the start of the current frame the scanner must collect. */
static size_t
wanted_bytes(const struct bytes *frame)
{
    if (frame->size < SNAPSHOT_FRAME_HEADER_BYTES)
        return SNAPSHOT_FRAME_HEADER_BYTES;
    return SNAPSHOT_FRAME_HEADER_BYTES +
           (size_t)min_u64(get_u32(frame->data + 1), fields_max_bytes(frame->data[0]));
}

/* Reads a queue frame up to its settings. */
static void
scan_queue(struct snapshot_scanner *scanner, struct reader *r)
{
    uint64_t settings[SETTING_COUNT] = {};
    scanner->queue = queue_number_read(r);
    uint8_t tier = read_u8(r);
    (void)read_slice(r, read_varint(r));       /* The name. */
    (void)read_slice(r, 4 * sizeof(uint64_t)); /* Two times and two counters. */
    if (tier <= TIER_DEV && settings_get(r, (enum queue_tier)tier, settings) == ST_OK &&
        settings[SETTING_KEY_MODE] == KEY_MODE_ORDERED)
        bytes_put_u64(&scanner->ordered, scanner->queue);
}

/* Works like backlog_is_delay_stream(). */
static bool
has_key_table(const struct snapshot_scanner *scanner, const struct backlog_segment *g)
{
    if (g->stream.kind != BACKLOG_WAITING || g->stream.key_size > 0)
        return false;
    for (size_t at = 0; at < scanner->ordered.size; at += sizeof(uint64_t))
        if (get_u64(scanner->ordered.data + at) == g->queue)
            return true;
    return false;
}

/* Returns the entry in a backlog frame, which the caller frees, or NULL if it is malformed. */
static struct backlog_segment *
read_entry(const struct snapshot_scanner *scanner, struct reader *r)
{
    struct backlog_segment fields;
    if (!snapshot_backlog_get_fields(r, &fields))
        return NULL;
    mem_free(charges_decode(r, fields.size_bytes));
    if (reader_left(r) > 0 && has_key_table(scanner, &fields))
        (void)read_slice(r, read_u32(r));
    if (r->bad)
        return NULL;
    fields.gone_bytes = (uint32_t)reader_left(r);
    struct backlog_segment *g = mem_alloc(sizeof *g + fields.gone_bytes);
    memcpy(g, &fields, sizeof fields);
    read_copy(r, g->gone, g->gone_bytes);
    return g;
}

/* The readers are those that topic_needed_from() considers. */
static void
scan_archive_frame(struct snapshot_scanner *scanner, uint8_t type, struct reader *r, void *ctx)
{
    if (type == SNAPSHOT_SEGMENT) {
        struct archive_segment segment = snapshot_segment_get_fields(r);
        if (!r->bad)
            scanner->archive->segment_cb(ctx, scanner->queue, &segment);
    } else if (type == SNAPSHOT_SUBSCRIPTION) {
        struct subscription_fields fields;
        uint64_t topic = queue_number_read(r);
        subscription_decode(r, RECORD_SUBSCRIPTION_SEEK, &fields);
        if (!r->bad && fields.position.is_behind)
            scanner->archive->reader_cb(ctx, topic, fields.position.cursor.position);
    } else if (type == SNAPSHOT_TASK) {
        struct queue_task task;
        task_decode(r, &task);
        if (!r->bad && task.kind == TASK_REPLAY && task.state == TASK_RUNNING)
            scanner->archive->reader_cb(ctx, task.topic, task.cursor.position);
    }
}

void
snapshot_scanner_feed(struct snapshot_scanner *scanner,
                      struct slice chunk,
                      void (*found_cb)(void *ctx, const struct backlog_segment *g),
                      void *ctx)
{
    struct bytes *frame = &scanner->pending;
    uint64_t start = scanner->offset;
    uint64_t at;
    scanner->offset += chunk.size;
    if (start <= SNAPSHOT_MAGIC_BYTES && SNAPSHOT_MAGIC_BYTES < scanner->offset)
        scanner->format_version = chunk.data[SNAPSHOT_MAGIC_BYTES - start];
    /* Each iteration consumes at least one byte of the chunk. */
    while ((at = SNAPSHOT_HEADER_BYTES + scanner->frame_at + frame->size) < scanner->offset) {
        size_t size = wanted_bytes(frame) - frame->size;
        if (size > scanner->offset - at)
            size = (size_t)(scanner->offset - at);
        bytes_put(frame, chunk.data + (at - start), size);
        if (frame->size < wanted_bytes(frame))
            continue;
        struct reader r = reader_of(slice_of(frame->data, frame->size));
        r.version = scanner->format_version;
        uint8_t type = read_u8(&r);
        scanner->frame_at += SNAPSHOT_FRAME_HEADER_BYTES + (uint64_t)read_u32(&r);
        struct backlog_segment *g = type == SNAPSHOT_BACKLOG ? read_entry(scanner, &r) : NULL;
        if (g != NULL)
            found_cb(ctx, g);
        else if (type == SNAPSHOT_QUEUE)
            scan_queue(scanner, &r);
        else if (scanner->archive != NULL)
            scan_archive_frame(scanner, type, &r, ctx);
        mem_free(g);
        bytes_clear(frame);
    }
}

void
snapshot_scanner_fini(struct snapshot_scanner *scanner)
{
    bytes_fini(&scanner->pending);
    bytes_fini(&scanner->ordered);
    *scanner = (struct snapshot_scanner){0};
}
