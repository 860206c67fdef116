/* AMQP 0-9-1 for the load generator. Each client declares the quorum queue, and uses channel 1. */
#include "tests/bench/peers/generator.h"

#define FRAME_METHOD 1
#define FRAME_HEADER 2
#define FRAME_BODY   3
#define FRAME_END    0xce

/* The high half of a method's number is its class. */
enum method {
    CONNECTION_START = 10 << 16 | 10,
    CONNECTION_START_OK = 10 << 16 | 11,
    CONNECTION_TUNE = 10 << 16 | 30,
    CONNECTION_TUNE_OK = 10 << 16 | 31,
    CONNECTION_OPEN = 10 << 16 | 40,
    CONNECTION_OPEN_OK = 10 << 16 | 41,
    CHANNEL_OPEN = 20 << 16 | 10,
    CHANNEL_OPEN_OK = 20 << 16 | 11,
    QUEUE_DECLARE = 50 << 16 | 10,
    QUEUE_DECLARE_OK = 50 << 16 | 11,
    BASIC_QOS = 60 << 16 | 10,
    BASIC_QOS_OK = 60 << 16 | 11,
    BASIC_CONSUME = 60 << 16 | 20,
    BASIC_CONSUME_OK = 60 << 16 | 21,
    BASIC_PUBLISH = 60 << 16 | 40,
    BASIC_DELIVER = 60 << 16 | 60,
    BASIC_ACK = 60 << 16 | 80,
    CONFIRM_SELECT = 85 << 16 | 10,
    CONFIRM_SELECT_OK = 85 << 16 | 11,
};

#define CLASS_CONNECTION       10
#define CLASS_BASIC            60
#define PROPERTY_DELIVERY_MODE 0x1000
#define PERSISTENT             2

/* Appends a number of `size` bytes in network byte order. */
static void
put_number(struct bytes *out, uint64_t number, size_t size)
{
    while (size-- > 0)
        bytes_put_u8(out, (uint8_t)(number >> (8 * size)));
}

static uint64_t
read_number(struct reader *r, size_t size)
{
    uint64_t number = 0;
    while (size-- > 0)
        number = number << 8 | read_u8(r);
    return number;
}

/* Appends a string after its length, which has size_bytes bytes. */
static void
put_string(struct bytes *out, struct slice text, size_t size_bytes)
{
    put_number(out, text.size, size_bytes);
    bytes_put_slice(out, text);
}

/* Returns the offset of the frame's payload, for end_frame(). */
static size_t
begin_frame(struct bytes *out, uint8_t type, uint16_t channel)
{
    bytes_put_u8(out, type);
    put_number(out, channel, 2);
    put_number(out, 0, 4);
    return out->size;
}

static size_t
begin_method(struct bytes *out, enum method method)
{
    size_t start = begin_frame(out, FRAME_METHOD, method >> 16 != CLASS_CONNECTION);
    put_number(out, method, 4);
    return start;
}

static void
end_frame(struct bytes *out, size_t start)
{
    put_u32(out->data + start - 4, __builtin_bswap32((uint32_t)(out->size - start)));
    bytes_put_u8(out, FRAME_END);
}

static void
send_method(struct peer_client *c, enum method method, struct slice arguments)
{
    size_t start = begin_method(&c->out, method);
    bytes_put_slice(&c->out, arguments);
    end_frame(&c->out, start);
}

/* The bytes of a string literal, which may contain NULs. */
#define LITERAL(text) slice_of(text, sizeof(text) - 1)

static void
send_header(struct peer_client *c)
{
    bytes_put_slice(&c->out, LITERAL("AMQP\0\0\11\1"));
}

/* Sends a method whose arguments are a reserved field, the queue's name, and `rest`. */
static void
send_queue_method(struct peer_client *c, enum method method, struct slice rest)
{
    size_t start = begin_method(&c->out, method);
    put_number(&c->out, 0, 2);
    put_string(&c->out, slice_from_text(c->queue), 1);
    bytes_put_slice(&c->out, rest);
    end_frame(&c->out, start);
}

/* Sends the request that follows a reply of the handshake. Returns false for any other method. */
static bool
continue_handshake(struct peer_client *c, uint64_t method)
{
    switch (method) {
    case CONNECTION_START:
        send_method(c, CONNECTION_START_OK,
                    LITERAL("\0\0\0\0\5PLAIN\0\0\0\14\0guest\0guest\5en_US"));
        return true;
    case CONNECTION_TUNE: /* One channel, frames of 128 KiB, and no heartbeats. */
        send_method(c, CONNECTION_TUNE_OK, LITERAL("\0\1\0\2\0\0\0\0"));
        send_method(c, CONNECTION_OPEN, LITERAL("\1/\0\0"));
        return true;
    case CONNECTION_OPEN_OK:
        send_method(c, CHANNEL_OPEN, LITERAL("\0"));
        return true;
    case CHANNEL_OPEN_OK: /* The first byte makes the queue durable. */
        send_queue_method(c, QUEUE_DECLARE, LITERAL("\2\0\0\0\30\14x-queue-typeS\0\0\0\6quorum"));
        return true;
    case QUEUE_DECLARE_OK:
        if (c->role == PEER_CONSUMER)
            send_method(c, BASIC_QOS,
                        slice_of((uint8_t[7]){[4] = PEER_PREFETCH >> 8, PEER_PREFETCH & 0xff}, 7));
        else
            send_method(c, CONFIRM_SELECT, LITERAL("\0"));
        return true;
    case BASIC_QOS_OK:
        send_queue_method(c, BASIC_CONSUME, LITERAL("\0\0\0\0\0\0"));
        return true;
    case BASIC_CONSUME_OK:
    case CONFIRM_SELECT_OK:
        c->is_ready = true;
        return true;
    default:
        return false;
    }
}

static void
handle_method(struct peer_client *c, struct slice payload)
{
    struct reader r = reader_of(payload);
    uint64_t method = read_number(&r, 4);
    if (method == BASIC_ACK) {
        uint64_t tag = read_number(&r, 8);
        generator_confirm(c, read_u8(&r) != 0 ? tag - c->confirmed : 1);
    } else if (method == BASIC_DELIVER) {
        (void)read_slice(&r, read_u8(&r)); /* This skips the consumer's tag. */
        c->delivery_tag = read_number(&r, 8);
    } else {
        require(continue_handshake(c, method), "the server sent an unexpected method", payload);
    }
}

static size_t
parse(struct peer_client *c, struct slice input)
{
    struct reader r = reader_of(input);
    uint8_t type = read_u8(&r);
    (void)read_number(&r, 2);
    struct slice payload = read_slice(&r, read_number(&r, 4));
    (void)read_u8(&r);
    if (r.bad)
        return 0;
    if (type == FRAME_METHOD) {
        handle_method(c, payload);
    } else if (type == FRAME_BODY) {
        generator_deliver(c, payload);
        size_t start = begin_method(&c->out, BASIC_ACK);
        put_number(&c->out, c->delivery_tag, 8);
        bytes_put_u8(&c->out, 0);
        end_frame(&c->out, start);
    }
    return input.size - reader_left(&r);
}

static void
publish(struct peer_client *c)
{
    size_t start = begin_method(&c->out, BASIC_PUBLISH);
    put_number(&c->out, 0, 3); /* These bytes are a reserved field and the default exchange. */
    put_string(&c->out, slice_from_text(c->queue), 1);
    bytes_put_u8(&c->out, 0);
    end_frame(&c->out, start);

    start = begin_frame(&c->out, FRAME_HEADER, 1);
    put_number(&c->out, CLASS_BASIC, 2);
    put_number(&c->out, 0, 2);
    put_number(&c->out, c->body_bytes, 8);
    put_number(&c->out, PROPERTY_DELIVERY_MODE, 2);
    bytes_put_u8(&c->out, PERSISTENT);
    end_frame(&c->out, start);

    start = begin_frame(&c->out, FRAME_BODY, 1);
    generator_put_body(c, &c->out);
    end_frame(&c->out, start);
}

const struct peer_protocol PEER_AMQP = {
    .name = "amqp",
    .open = send_header,
    .parse = parse,
    .publish = publish,
};
