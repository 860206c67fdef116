/* Reassembles frames from a byte stream.
 *
 * Invariants of struct frame_reader: `body` is set if and only if the header is
 * complete. `filled` never exceeds body->size, and body->size was at most max_bytes
 * when the body was allocated. */
#include "cluster/frame_reader.h"

#include <assert.h>
#include <string.h>

void
frame_reader_init(struct frame_reader *in, uint32_t max_bytes)
{
    *in = (struct frame_reader){.max_bytes = max_bytes};
}

void
frame_reader_fini(struct frame_reader *in)
{
    blob_put_secret(in->body);
    in->body = NULL;
    in->header_size = 0;
}

/* Moves at most want bytes from the front of *bytes to out, and returns their
 * number. */
static uint32_t
move(struct slice *bytes, uint8_t *out, uint32_t want)
{
    uint32_t count = bytes->size < want ? (uint32_t)bytes->size : want;
    if (count > 0)
        memcpy(out, bytes->data, count);
    bytes->data += count;
    bytes->size -= count;
    return count;
}

enum status
frame_reader_feed(struct frame_reader *in, struct slice *bytes)
{
    if (in->body == NULL) {
        uint32_t missing = FRAME_HEADER_BYTES - in->header_size;
        in->header_size += move(bytes, in->header + in->header_size, missing);
        if (in->header_size < FRAME_HEADER_BYTES)
            return ST_OK;
        struct frame_header header;
        enum status status = frame_header_read(in->header, in->max_bytes, &header);
        if (status != ST_OK)
            return status;
        in->body = blob_try_new(header.size);
        if (in->body == NULL)
            return ST_NOMEM;
        in->filled = 0;
    }
    in->filled += move(bytes, in->body->data + in->filled, in->body->size - in->filled);
    return ST_OK;
}

uint8_t *
frame_reader_space(struct frame_reader *in, size_t *ret_size)
{
    if (in->body == NULL) {
        *ret_size = 0;
        return NULL;
    }
    *ret_size = in->body->size - in->filled;
    return in->body->data + in->filled;
}

void
frame_reader_fill(struct frame_reader *in, size_t count)
{
    assert(in->body != NULL && count <= in->body->size - in->filled);
    in->filled += (uint32_t)count;
}

enum status
frame_reader_next(struct frame_reader *in, uint8_t *ret_kind, struct blob **ret_body)
{
    if (in->body == NULL || in->filled < in->body->size)
        return ST_AGAIN;
    enum status status = frame_check(in->header, blob_slice(in->body));
    if (status != ST_OK)
        return status;
    *ret_kind = in->header[4];
    *ret_body = in->body;
    in->body = NULL;
    in->header_size = 0;
    return ST_OK;
}
