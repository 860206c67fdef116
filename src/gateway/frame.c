/* Frames: the head stands after the payload, which is written before its count is known. */
#include "gateway/frame.h"

#include "rpc/codec.h"

#define NUMBER_MOST (UINT64_C(1) << 62) /* sums of two do not wrap */

static void
code_head(struct codec *c, struct gateway_head *h)
{
    uint64_t *const numbers[] = {
        &h->reign,  &h->serial, &h->round,      &h->first,    &h->count,   &h->offset,
        &h->taken,  &h->again,  &h->again_from, &h->attaches, &h->applied, &h->term,
        &h->commit, &h->spoken, &h->awaited,    &h->clock_ms, &h->echo_ms,
    };
    CODE_UP_TO(c, h->type, GATEWAY_USAGE);
    CODE(c, h->nonce);
    CODE(c, h->wants_bodies);
    CODE_UP_TO(c, h->total_bytes, GATEWAY_PAYLOAD_BYTES);
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
        CODE_UP_TO(c, *numbers[i], NUMBER_MOST);
}

void
gateway_frame_send(const struct gateway_sender *sender,
                   uint64_t peer,
                   const struct gateway_head *head,
                   struct bytes *payload)
{
    struct bytes bare = {0};
    struct gateway_head fields = *head;
    struct codec c = {.out = payload != NULL ? payload : &bare};
    size_t before = c.out->size;
    code_head(&c, &fields);
    bytes_put_u8(c.out, (uint8_t)(c.out->size - before));
    const struct rlog_frame frame = {.kind = GATEWAY_FRAME,
                                     .head = {c.out->data, c.out->size}};
    sender->send_cb(sender->ctx, peer, &frame);
    bytes_fini(&bare);
}

enum status
gateway_frame_read(struct slice frame, struct gateway_head *ret_head)
{
    if (frame.size == 0 || frame.data[frame.size - 1] >= frame.size)
        return ST_INVALID;
    size_t head_bytes = frame.data[frame.size - 1];
    struct slice payload = slice_of(frame.data, frame.size - 1 - head_bytes);
    struct codec c = {.in = reader_of(slice_of(frame.data + payload.size, head_bytes))};
    struct gateway_head head = {.payload = payload};
    code_head(&c, &head);
    if (!reader_done(&c.in))
        return ST_INVALID;
    *ret_head = head;
    return ST_OK;
}
