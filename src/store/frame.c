/* Encodes and decodes the frames that segment stores exchange. */
#include "store/frame.h"

#include "queue/number.h"

struct blob *
store_frame_encode(const struct store_frame *frame)
{
    struct bytes out = {0};
    bytes_put_u8(&out, (uint8_t)frame->type);
    if (frame->type == STORE_FRAME_REPORT) {
        bytes_put_u64(&out, frame->report.file_bytes);
        bytes_put_u64(&out, frame->report.capacity_bytes);
        bytes_put_u64(&out, frame->report.suspect);
        bytes_put_u64(&out, frame->report.missing);
        bytes_put_u64(&out, frame->report.lost);
        bytes_put_u64(&out, frame->report.index);
        bytes_put_u64(&out, frame->report.free_bytes);
        bytes_put_u64(&out, frame->report.margin_bytes);
    } else {
        queue_number_put(&out, frame->segment.name.queue);
        bytes_put_u64(&out, frame->segment.name.id);
        bytes_put_u32(&out, frame->segment.size_bytes);
        bytes_put_u32(&out, frame->segment.crc);
        bytes_put_u32(&out, frame->offset);
        if (frame->type == STORE_FRAME_GONE)
            bytes_put_u64(&out, frame->index);
        bytes_put_slice(&out, frame->chunk);
    }
    struct blob *body = blob_copy(slice_of(out.data, out.size));
    bytes_fini(&out);
    return body;
}

static void
get_report(struct reader *r, struct store_report *report)
{
    report->file_bytes = read_u64(r);
    report->capacity_bytes = read_u64(r);
    report->suspect = read_u64(r);
    report->missing = read_u64(r);
    report->lost = read_u64(r);
    report->index = read_u64(r);
    report->free_bytes = read_u64(r);
    report->margin_bytes = read_u64(r);
}

static void
get_chunk(struct reader *r, struct store_frame *f)
{
    f->segment.name.queue = queue_number_read(r);
    f->segment.name.id = read_u64(r);
    f->segment.size_bytes = read_u32(r);
    f->segment.crc = read_u32(r);
    f->offset = read_u32(r);
    if (f->type == STORE_FRAME_GONE)
        f->index = read_u64(r);
    f->chunk = read_slice(r, reader_left(r));
    if (f->offset >= f->segment.size_bytes || f->chunk.size > STORE_CHUNK_BYTES ||
        f->chunk.size > f->segment.size_bytes - f->offset ||
        (f->chunk.size > 0) != (f->type == STORE_FRAME_CHUNK))
        r->bad = true;
}

enum status
store_frame_decode(struct slice body, struct store_frame *ret_frame)
{
    struct reader r = reader_of(body);
    uint8_t type = read_u8(&r);
    if (type < STORE_FRAME_REPORT || type > STORE_FRAME_NO_COPY)
        return ST_INVALID;
    struct store_frame frame = {.type = (enum store_frame_type)type};
    if (type == STORE_FRAME_REPORT)
        get_report(&r, &frame.report);
    else
        get_chunk(&r, &frame);
    if (!reader_done(&r))
        return ST_INVALID;
    *ret_frame = frame;
    return ST_OK;
}
