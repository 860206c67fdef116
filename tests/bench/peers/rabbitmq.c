/* AMQP 0-9-1 for the load generator. Each reply of the handshake triggers the next request. A
 * consumer declares the quorum queue, so the node of the first consumer becomes its leader. */
#include "tests/bench/peers/generator.h"

#include <stdarg.h>
#include <string.h>

#define FRAME_METHOD      1
#define FRAME_HEADER      2
#define FRAME_BODY        3
#define FRAME_END         0xce
#define FRAME_MAX_BYTES   131072
#define CHANNEL_MAX       16
#define QUEUE_DURABLE     2
#define HAS_DELIVERY_MODE 0x1000
#define PERSISTENT        2

/* A method is its class in the high 16 bits, and its number. Its reply has the next number. */
#define OK(method) ((method) + 1)
enum {
    CONNECTION_START = 10 << 16 | 10,
    CONNECTION_TUNE = 10 << 16 | 30,
    CONNECTION_OPEN = 10 << 16 | 40,
    CHANNEL_OPEN = 20 << 16 | 10,
    QUEUE_DECLARE = 50 << 16 | 10,
    BASIC = 60 << 16,
    BASIC_QOS = BASIC | 10,
    BASIC_CONSUME = BASIC | 20,
    BASIC_PUBLISH = BASIC | 40,
    BASIC_DELIVER = BASIC | 60,
    BASIC_ACK = BASIC | 80,
    CONFIRM_SELECT = 85 << 16 | 10,
};

/* Appends the start of a frame, and returns the offset of its payload for end_frame(). */
static size_t
begin_frame(struct bytes *out, uint8_t type, uint16_t channel)
{
    bytes_put_u8(out, type);
    bytes_put_u16be(out, channel);
    bytes_put_u32be(out, 0);
    return out->size;
}

static void
end_frame(struct bytes *out, size_t start)
{
    put_u32(out->data + start - 4, __builtin_bswap32((uint32_t)(out->size - start)));
    bytes_put_u8(out, FRAME_END);
}

/* Appends a method. Each character of `types` describes an argument: 1, 2 and 4 are an int of that
 * many bytes, 8 is a uint64_t, s is a short string, and L is a slice with a long string or table. */
static void
send_method(struct bytes *out, uint32_t method, const char *types, ...)
{
    size_t start = begin_frame(out, FRAME_METHOD, method < CHANNEL_OPEN ? 0 : 1);
    bytes_put_u32be(out, method);
    va_list arguments;
    va_start(arguments, types);
    for (; *types != '\0'; types++) {
        if (*types == 's') {
            const char *text = va_arg(arguments, const char *);
            bytes_put_u8(out, (uint8_t)strlen(text));
            bytes_put_text(out, text);
        } else if (*types == 'L') {
            struct slice text = va_arg(arguments, struct slice);
            bytes_put_u32be(out, (uint32_t)text.size);
            bytes_put_slice(out, text);
        } else if (*types == '8') {
            bytes_put_u64be(out, va_arg(arguments, uint64_t));
        } else {
            int value = va_arg(arguments, int);
            for (int i = *types - '0'; i-- > 0;)
                bytes_put_u8(out, (uint8_t)(value >> 8 * i));
        }
    }
    va_end(arguments);
    end_frame(out, start);
}

static void
continue_handshake(struct peer_client *c, uint32_t method, struct slice payload)
{
    static const char login[] = "\0guest\0guest";
    static const char quorum[] = "\14x-queue-typeS\0\0\0\6quorum";
    switch (method) {
    case CONNECTION_START:
        send_method(&c->out, OK(method), "4sLs", 0, "PLAIN", slice_of(login, sizeof login - 1),
                    "en_US");
        break;
    case CONNECTION_TUNE:
        send_method(&c->out, OK(method), "242", CHANNEL_MAX, FRAME_MAX_BYTES, 0);
        send_method(&c->out, CONNECTION_OPEN, "ss1", "/", "", 0);
        break;
    case OK(CONNECTION_OPEN):
        send_method(&c->out, CHANNEL_OPEN, "s", "");
        break;
    case OK(CHANNEL_OPEN):
        if (c->role == PEER_PUBLISHER)
            send_method(&c->out, CONFIRM_SELECT, "1", 0);
        else if (c->role == PEER_CONSUMER)
            send_method(&c->out, QUEUE_DECLARE, "2s1L", 0, c->queue, QUEUE_DURABLE,
                        slice_of(quorum, sizeof quorum - 1));
        else
            c->is_ready = true;
        break;
    case OK(QUEUE_DECLARE):
        send_method(&c->out, BASIC_QOS, "421", 0, PEER_PREFETCH, 0);
        break;
    case OK(BASIC_QOS):
        send_method(&c->out, BASIC_CONSUME, "2ss14", 0, c->queue, "", 0, 0);
        break;
    case OK(BASIC_CONSUME):
    case OK(CONFIRM_SELECT):
        c->is_ready = true;
        break;
    default:
        require(false, "the server rejected a request", payload);
    }
}

static void
handle_method(struct peer_client *c, struct slice payload)
{
    struct reader r = reader_of(payload);
    uint32_t method = __builtin_bswap32(read_u32(&r));
    if (method == BASIC_DELIVER) {
        (void)read_slice(&r, read_u8(&r)); /* The consumer tag. */
        c->delivery_tag = __builtin_bswap64(read_u64(&r));
    } else if (method == BASIC_ACK) {
        /* One quorum queue confirms the publishes of a channel in order. */
        generator_confirm(c, __builtin_bswap64(read_u64(&r)) - c->confirmed);
    } else {
        continue_handshake(c, method, payload);
    }
}

static void
send_version(struct peer_client *c)
{
    bytes_put(&c->out, "AMQP\0\0\11\1", 8);
}

static size_t
parse(struct peer_client *c, struct slice input)
{
    struct reader r = reader_of(input);
    uint8_t type = read_u8(&r);
    (void)read_u16(&r); /* The channel. */
    struct slice payload = read_slice(&r, __builtin_bswap32(read_u32(&r)));
    (void)read_u8(&r); /* FRAME_END. */
    if (r.bad)
        return 0;
    if (type == FRAME_METHOD) {
        handle_method(c, payload);
    } else if (type == FRAME_BODY) {
        generator_deliver(c, payload);
        send_method(&c->out, BASIC_ACK, "81", c->delivery_tag, 0);
    }
    return input.size - reader_left(&r);
}

static void
publish(struct peer_client *c)
{
    send_method(&c->out, BASIC_PUBLISH, "2ss1", 0, "", c->queue, 0);
    size_t start = begin_frame(&c->out, FRAME_HEADER, 1);
    bytes_put_u32be(&c->out, BASIC);
    bytes_put_u64be(&c->out, PEER_BODY_BYTES);
    bytes_put_u16be(&c->out, HAS_DELIVERY_MODE);
    bytes_put_u8(&c->out, PERSISTENT);
    end_frame(&c->out, start);
    start = begin_frame(&c->out, FRAME_BODY, 1);
    generator_put_body(c);
    end_frame(&c->out, start);
}

const struct peer_protocol PEER_RABBITMQ = {
    .name = "rabbitmq",
    .open = send_version,
    .parse = parse,
    .publish = publish,
};
