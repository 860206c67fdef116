/* Holdfast's WebSocket protocol for the load generator. PEER_HOLDFAST sends one JSON request in each
 * frame. PEER_HOLDFAST_BATCHES sends what the client libraries send: batches with sequence numbers.
 *
 * The arguments publisher=JSON and subscriber=JSON are the login requests, and durability=N applies
 * to each publish. */
#include "tests/bench/peers/generator.h"

#include "client/batch.h"

#include <string.h>

#define FRAME_TEXT   0x81
#define FRAME_BINARY 0x82
#define FRAME_PING   0x89
#define FRAME_PONG   0x8a
#define FRAME_MASKED 0x80
#define SIZE_16_BITS 126
#define SIZE_64_BITS 127
/* The mask repeats this byte. It is not 0, so that the server has to unmask each frame. */
#define MASK_BYTE    0x5a

/* Turns the output from `start` onwards into a masked frame. */
static void
end_frame(struct bytes *out, size_t start, uint8_t type)
{
    size_t size = out->size - start;
    size_t header = size < SIZE_16_BITS ? 6 : size <= UINT16_MAX ? 8 : 14;
    (void)bytes_extend(out, header);
    bytes_reserve(out, sizeof(uint64_t)); /* The last word can extend beyond the payload. */
    uint8_t *frame = out->data + start;
    uint8_t *payload = memmove(frame + header, frame, size);
    frame[0] = type;
    frame[1] = (uint8_t)(FRAME_MASKED | (size < SIZE_16_BITS ? size : SIZE_16_BITS));
    frame[2] = (uint8_t)(size >> 8);
    frame[3] = (uint8_t)size;
    if (size > UINT16_MAX) {
        frame[1] = FRAME_MASKED | SIZE_64_BITS;
        put_u64(frame + 2, __builtin_bswap64(size));
    }
    memset(payload - 4, MASK_BYTE, 4);
    for (size_t i = 0; i < size; i += sizeof(uint64_t))
        put_u64(payload + i, get_u64(payload + i) ^ MASK_BYTE * UINT64_C(0x0101010101010101));
}

static void
send_frame(struct peer_client *c, uint8_t type, struct slice payload)
{
    bytes_put_slice(&c->out, payload);
    end_frame(&c->out, c->out.size - payload.size, type);
}

static void
send_upgrade(struct peer_client *c)
{
    c->durability = load_number_option(c->options, "durability", 2);
    bytes_printf(&c->out,
                 "GET /%s HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\n"
                 "Connection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"
                 "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n",
                 c->queue);
}

static size_t
parse_upgrade(struct peer_client *c, struct slice input)
{
    const uint8_t *end = memmem(input.data, input.size, "\r\n\r\n", 4);
    if (end == NULL)
        return 0;
    require(slice_begins_with(input, "HTTP/1.1 101"), "the upgrade failed", input);
    c->is_upgraded = true;
    const char *role = c->role == PEER_PUBLISHER ? "publisher" : "subscriber";
    send_frame(c, FRAME_TEXT, slice_from_text(load_option(c->options, role)));
    return (size_t)(end + 4 - input.data);
}

/* Returns the JSON string that follows prefix, or an empty slice. */
static struct slice
string_after(struct slice text, const char *prefix)
{
    const uint8_t *at = load_after(text, prefix);
    const uint8_t *end = at == NULL ? NULL : memchr(at, '"', (size_t)(slice_end(text) - at));
    return slice_of(at, end == NULL ? 0 : (size_t)(end - at));
}

static void
handle_text(struct peer_client *c, struct slice text)
{
    struct slice body = string_after(text, "\"body\":\"");
    if (body.size > 0) {
        generator_deliver(c, body);
        size_t start = c->out.size;
        bytes_put_text(&c->out, "{\"id\":\"");
        bytes_put_slice(&c->out, string_after(text, "\"id\":\""));
        bytes_put_text(&c->out, "\",\"ack\":1}");
        end_frame(&c->out, start, FRAME_TEXT);
        c->pending_acks++;
        return;
    }
    require(load_after(text, "\"Success.\"") != NULL, "a request was rejected", text);
    if (!c->is_ready)
        c->is_ready = true;
    else if (c->role == PEER_PUBLISHER)
        generator_confirm(c, 1);
    else
        c->pending_acks--;
}

static void
ack_deliveries(struct peer_client *c, struct reader *entries, uint16_t count)
{
    size_t start = c->out.size;
    bytes_put_u8(&c->out, LOAD_ACKS);
    bytes_put_u16(&c->out, count);
    for (uint16_t i = 0; i < count; i++)
        generator_deliver(c, load_ack_delivery(entries, &c->out));
    end_frame(&c->out, start, FRAME_BINARY);
    c->pending_acks += count;
}

static void
handle_batch(struct peer_client *c, struct slice batch)
{
    struct reader r = reader_of(batch);
    uint8_t kind = read_u8(&r);
    uint16_t count = read_u16(&r);
    if (kind == LOAD_DELIVERIES)
        ack_deliveries(c, &r, count);
    else
        load_check_results(&r, kind, count);
    require(reader_done(&r), "a batch is malformed", batch);
    if (kind == LOAD_CONFIRMS)
        generator_confirm(c, count);
    else if (kind == LOAD_ACK_RESULTS)
        c->pending_acks -= count;
}

static size_t
parse(struct peer_client *c, struct slice input)
{
    if (!c->is_upgraded)
        return parse_upgrade(c, input);
    struct reader r = reader_of(input);
    uint8_t type = read_u8(&r);
    size_t size = read_u8(&r);
    require(size <= SIZE_64_BITS, "a frame is masked", input);
    if (size == SIZE_16_BITS)
        size = __builtin_bswap16(read_u16(&r));
    else if (size == SIZE_64_BITS)
        size = __builtin_bswap64(read_u64(&r));
    struct slice payload = read_slice(&r, size);
    if (r.bad)
        return 0;
    if (type == FRAME_TEXT)
        handle_text(c, payload);
    else if (type == FRAME_BINARY)
        handle_batch(c, payload);
    else if (type == FRAME_PING)
        send_frame(c, FRAME_PONG, payload);
    else
        require(type == FRAME_PONG, "unexpected frame", payload);
    return input.size - reader_left(&r);
}

static void
publish(struct peer_client *c)
{
    size_t start = c->out.size;
    bytes_put_text(&c->out, "{\"body\":\"");
    generator_put_body(c, &c->out);
    bytes_put_text(&c->out, "\",\"durability\":");
    bytes_put_decimal(&c->out, c->durability);
    bytes_put_text(&c->out, ",\"context\":");
    bytes_put_decimal(&c->out, c->published);
    bytes_put_text(&c->out, "}");
    end_frame(&c->out, start, FRAME_TEXT);
}

static void
flush_batch(struct peer_client *c)
{
    if (c->batch.size > 0)
        send_frame(c, FRAME_BINARY, slice_of(c->batch.data, c->batch.size));
    c->batch.size = 0;
}

static void
publish_in_batch(struct peer_client *c)
{
    if (c->batch.size == 0) {
        client_batch_begin(&c->batch, CLIENT_BATCH_PUBLISHES);
        bytes_put_u64(&c->batch, c->confirmed);
    }
    client_batch_set_count(&c->batch, get_u16(c->batch.data + 1) + 1u);
    bytes_put_u16(&c->batch, LOAD_HAS_SEQ | LOAD_HAS_DURABILITY);
    bytes_put_u32(&c->batch, (uint32_t)c->body_bytes);
    bytes_put_u64(&c->batch, c->published + 1);
    bytes_put_u8(&c->batch, (uint8_t)c->durability);
    generator_put_body(c, &c->batch);
    if (c->batch.size >= CLIENT_BATCH_BYTES)
        flush_batch(c);
}

const struct peer_protocol PEER_HOLDFAST_BATCHES = {
    .name = "holdfast-batches",
    .open = send_upgrade,
    .parse = parse,
    .publish = publish_in_batch,
    .flush = flush_batch,
};

const struct peer_protocol PEER_HOLDFAST = {
    .name = "holdfast",
    .open = send_upgrade,
    .parse = parse,
    .publish = publish,
};
