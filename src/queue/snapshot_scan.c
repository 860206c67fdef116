/* Steps through the frames of a snapshot, and decodes only the SNAPSHOT_BACKLOG frames. */
#include "queue/snapshot_scan.h"

#include "queue/backlog_internal.h"
#include "queue/snapshot_format.h"

/* An upper bound for the size of an encoded manifest entry without its bitmap. */
#define FIELDS_MAX_BYTES sizeof(struct backlog_segment)

/* Returns how many bytes from the start of the current frame the scanner must collect. */
static size_t
wanted_bytes(const struct bytes *frame)
{
    if (frame->size < SNAPSHOT_FRAME_HEADER_BYTES || frame->data[0] != SNAPSHOT_BACKLOG)
        return SNAPSHOT_FRAME_HEADER_BYTES;
    size_t size = get_u32(frame->data + 1);
    return SNAPSHOT_FRAME_HEADER_BYTES +
           (size < FIELDS_MAX_BYTES ? size : FIELDS_MAX_BYTES);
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
    /* Each iteration consumes at least one byte of the chunk. */
    while ((at = SNAPSHOT_HEADER_BYTES + scanner->frame_at + frame->size) <
           scanner->offset) {
        size_t size = wanted_bytes(frame) - frame->size;
        if (size > scanner->offset - at)
            size = (size_t)(scanner->offset - at);
        bytes_put(frame, chunk.data + (at - start), size);
        if (frame->size < wanted_bytes(frame))
            continue;
        struct backlog_segment g;
        struct reader r = reader_of(slice_of(frame->data, frame->size));
        uint8_t type = read_u8(&r);
        scanner->frame_at += SNAPSHOT_FRAME_HEADER_BYTES + (uint64_t)read_u32(&r);
        if (type == SNAPSHOT_BACKLOG && snapshot_backlog_get_fields(&r, &g))
            found_cb(ctx, &g);
        bytes_clear(frame);
    }
}

void
snapshot_scanner_fini(struct snapshot_scanner *scanner)
{
    bytes_fini(&scanner->pending);
    *scanner = (struct snapshot_scanner){0};
}
