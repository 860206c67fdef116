/* Converts the broker's RPC messages to WebSocket frames.
 *
 * A long body is in memory only once, regardless of the number of subscribers. If each
 * output held a copy, a message of 1 MiB would occupy 1 GiB for a thousand subscribers
 * that do not read. The output therefore contains only the start and end of the frame,
 * and borrows the rest from the body. The copied start fills its TLS record, so
 * borrowing needs no more records than copying.
 *
 * Compressed payloads are shared in the same way. The subscribers of a copy queue
 * receive identical text, which is compressed only once. */
#include "protocol/websocket/internal.h"

#include <assert.h>

#define DEFLATE_MIN_BYTES 1024
#define HEADER_BYTES_MAX  10
/* A body of at least this size is borrowed instead of copied. */
#define LONG_BYTES        (3 * OUTPUT_RECORD_BYTES)
/* The maximum size of a frame up to its body, including the header. */
#define BEFORE_BODY_MAX   512

/* Completes the text frame at offset begin, compressing it if it is large enough and
 * compression was negotiated. */
static void
end_frame(struct stream *s, size_t begin)
{
    const struct websocket *ws = s->state;
    const struct websocket_thread_context *context = s->thread_context;
    struct bytes *out = &s->out.data;
    if (ws->window_bits != 0 &&
        out->size - begin >= DEFLATE_MIN_BYTES + HEADER_BYTES_MAX)
        ws_encode_end_deflate(out, begin, WS_TEXT, context->codec, ws->window_bits);
    else
        ws_encode_end(out, begin, WS_TEXT);
}

/* --- Replies --- */

/* Applies the connection limits of the extended mode. The consumer timeout is the one in
 * the login reply, from which the client derives its heartbeat interval. A later change
 * of the setting therefore does not affect this connection. */
static void
begin_extended_mode(struct stream *s, const struct login_fields *login)
{
    struct websocket *ws = s->state;
    if (login->role == ROLE_SUBSCRIBER)
        s->consumer_timeout_secs = login->settings.consumer_timeout_secs;
    ws->has_extended_limit = true;
    s->input_expands = ws->decoder.may_compress;
}

static void
open_protocol(struct stream *s, const struct request *r)
{
    struct websocket *ws = s->state;
    if (r->rpc.kind == RPC_LOGIN && r->login->is_extended)
        begin_extended_mode(s, r->login);
    ws->phase = WEBSOCKET_OPEN;
    ws->decoder.pending.is_secret = ws->decoder.message.is_secret = false;
    s->is_authenticated = true;
    s->due_ms = s->tick->now_ms; /* Start the ping timer. */
    /* Send the reply in its own TLS record. A client that starts listening for messages
     * only after the login reply would miss deliveries that arrive in the same read. */
    output_end_record(&s->out);
}

static void
after_reply(struct stream *s, const struct request *r)
{
    const struct websocket *ws = s->state;
    switch (r->reply.after) {
    case AFTER_NOTHING:
        if (ws->phase == WEBSOCKET_LOGIN_WAIT) /* The login failed. */
            s->ending = ENDING_SILENT;
        break;
    case AFTER_CLOSE:
        s->ending = ENDING_SILENT;
        break;
    case AFTER_LOGOUT:
        websocket_close(s, WS_CODE_LOGOUT, ENDING_LOGOUT);
        break;
    }
}

static void
reply(struct stream *s, const struct request *r)
{
    const struct websocket *ws = s->state;
    const struct websocket_thread_context *context = s->thread_context;
    struct bytes *out = output_begin(&s->out);
    size_t begin = ws_encode_begin(out);
    reply_format(r, &context->options.names, out);
    end_frame(s, begin);
    if (ws->phase == WEBSOCKET_LOGIN_WAIT && r->reply.code == 0)
        open_protocol(s, r);
    if (request_is_remote(r))
        s->is_busy = false;
    after_reply(s, r);
    if (s->ending == ENDING_NONE && ws->closing_code != 0 && s->pending_requests == 0)
        websocket_close(s, ws->closing_code, ENDING_CLOSE_HANDSHAKE);
}

/* --- Deliveries --- */

static void
put_plain(struct stream *s, const struct delivery *d)
{
    struct bytes *out = &s->out.data;
    size_t filled =
        (output_unsent_bytes(&s->out) + BEFORE_BODY_MAX) % OUTPUT_RECORD_BYTES;
    struct body_gap gap = {.from = OUTPUT_RECORD_BYTES - filled};
    gap.size =
        (d->fields.body_size - gap.from) / OUTPUT_RECORD_BYTES * OUTPUT_RECORD_BYTES;
    size_t begin = ws_encode_begin(out);
    size_t tail = delivery_format_around(d, gap, out);
    ws_encode_end_around(out, begin, WS_TEXT, false, gap.size);
    output_borrow(&s->out, d->body, gap.from, gap.size, tail);
}

/* Returns the delivery's compressed JSON, borrowed from the thread context. Returns
 * NULL if compression does not make it smaller. */
static struct blob *
pack(struct stream *s, const struct delivery *d)
{
    const struct websocket *ws = s->state;
    struct websocket_thread_context *context = s->thread_context;
    struct packed_body *last = &context->packed;
    if (!d->has_id && last->body == d->body && last->window_bits == ws->window_bits &&
        last->received_ms == d->fields.received_ms)
        return last->frame;
    struct bytes text = {0};
    delivery_format(d, &text);
    blob_put(last->body);
    blob_put(last->frame);
    *last = (struct packed_body){
        .body = d->has_id ? NULL : blob_get(d->body),
        .frame = ws_compress_payload(context->codec, ws->window_bits,
                                     slice_of(text.data, text.size)),
        .received_ms = d->fields.received_ms,
        .window_bits = ws->window_bits,
    };
    bytes_fini(&text);
    return last->frame;
}

static void
put_packed(struct stream *s, struct blob *frame)
{
    struct bytes *out = &s->out.data;
    /* Copy the last byte, because output_borrow() requires bytes after the borrowed
     * range. */
    size_t max = frame->size - 1;
    size_t begin = ws_encode_begin(out);
    bytes_put_u8(out, frame->data[max]);
    ws_encode_end_around(out, begin, WS_TEXT, true, max);
    output_borrow(&s->out, frame, 0, max, 1);
}

static void
put_long(struct stream *s, const struct delivery *d)
{
    const struct websocket *ws = s->state;
    struct blob *packed = ws->window_bits != 0 ? pack(s, d) : NULL;
    if (packed != NULL)
        put_packed(s, packed);
    else
        put_plain(s, d);
}

static void
deliver(struct stream *s, const struct delivery *d)
{
    const struct websocket *ws = s->state;
    struct bytes *out = output_begin_delivery(&s->out);
    if (out == NULL) {
        s->ending = ENDING_NO_MEMORY;
        return;
    }
    if (d->fields.body_size < LONG_BYTES || s->out.borrowed.blob != NULL ||
        d->fields.type == BODY_AMQP || d->fields.form == FORM_SNS) {
        size_t begin = ws_encode_begin(out);
        delivery_format(d, out);
        end_frame(s, begin);
    } else {
        put_long(s, d);
    }
    output_end_delivery(&s->out, ws->login, d->charge_bytes);
}

/* --- Dispatch --- */

static void
send_push(struct stream *s, const struct rpc_msg *rpc)
{
    const struct websocket *ws = s->state;
    /* The base protocol has no frame for an ack timeout. */
    if (rpc->kind == RPC_REVOCATION && !ws->source.is_extended &&
        CONTAINER_OF(rpc, const struct revocation, rpc)->cause == REVOKED_TIMED_OUT)
        return;
    struct bytes *out = output_begin(&s->out);
    size_t begin = ws_encode_begin(out);
    if (rpc->kind == RPC_REVOCATION)
        revocation_format(CONTAINER_OF(rpc, const struct revocation, rpc), out);
    else
        push_format(CONTAINER_OF(rpc, const struct push, rpc), out);
    end_frame(s, begin);
}

void
websocket_deliver(struct stream *s, struct rpc_msg *rpc)
{
    switch (rpc->kind) {
    case RPC_LOGIN:
    case RPC_PUBLISH:
    case RPC_SETTLE:
    case RPC_CAPACITY:
    case RPC_LOGOUT:
    case RPC_ADMIN:
    case RPC_TRANSACTION:
    case RPC_REFUSED:
        reply(s, CONTAINER_OF(rpc, const struct request, rpc));
        break;
    case RPC_DELIVERY:
        deliver(s, CONTAINER_OF(rpc, const struct delivery, rpc));
        break;
    case RPC_REVOCATION:
    case RPC_PUSH:
        send_push(s, rpc);
        break;
    case RPC_PROBE:
        websocket_put(s, WS_PING, slice_of(NULL, 0));
        break;
    case RPC_CLOSE:
        s->is_revoked = rpc->is_revoked;
        s->ending = ENDING_SILENT;
        break;
    case RPC_ADMIN_REQUEST:
        control_conn_deliver(s, rpc);
        return;
    case RPC_REATTACH:
    case RPC_API_REQUEST:
    case RPC_DRAINED:
    case RPC_CLOSED:
    case RPC_PROGRESS:
        assert(false && "unexpected RPC message kind for a WebSocket client");
    }
    rpc_free(rpc);
}
