/* Implements the client side of the AMQP 0-9-1 fixture. */
#include "tests/unit/protocol/amqp091/rig.h"

#include "protocol/amqp/user.h"
#include "protocol/amqp091/amqp091.h"

#include <stdio.h>

void
rig091_init(struct rig *r, bool needs_login)
{
    rig_init(r, needs_login);
    struct amqp_thread_context *context = r->sockets.stream.thread_context;
    context->options.older_version = amqp091_protocol();
    bytes_put_slice(&r->sockets.rest, LITERAL("AMQP\0\0\11\1"));
}

void
rig091_open(struct rig *r, uint16_t heartbeat_secs)
{
    struct bytes table = {0};
    size_t begin = amqp091_begin_table(&table, "capabilities");
    amqp091_put_bool(&table, "connection.blocked", true);
    amqp091_put_bool(&table, "consumer_cancel_notify", true);
    amqp091_end_nested(&table, begin);
    SEND(r, 0, CONNECTION_START_OK, .arguments = slice_of(table.data, table.size),
         .mechanism = LITERAL("PLAIN"), .response = LITERAL("\0id\0secret"));
    SEND(r, 0, CONNECTION_TUNE_OK, .heartbeat_secs = heartbeat_secs);
    SEND(r, 0, CONNECTION_OPEN, .virtual_host = LITERAL("/"));
    SEND(r, 1, CHANNEL_OPEN);
    SEND(r, 2, CHANNEL_OPEN);
    bytes_fini(&table);
    (void)rig091_output(r);
    assert(r->sockets.details.channels == 2);
}

void
rig091_send(struct rig *r, uint16_t channel, const struct amqp091_method *m)
{
    amqp091_put_method(&r->sockets.rest, channel, m);
}

void
rig091_publish(
    struct rig *r, uint16_t channel, const char *exchange, const char *key, const char *body)
{
    SEND(r, channel, BASIC_PUBLISH, .exchange = slice_from_text(exchange),
         .routing_key = slice_from_text(key), .mandatory = true);
    amqp091_put_content(&r->sockets.rest, channel, 4096, LITERAL("\0\0"), slice_from_text(body));
}

static void
describe(struct bytes *out, const struct amqp091_frame *f)
{
    struct amqp091_method m;
    struct amqp091_header header;
    if (f->type == AMQP091_FRAME_HEADER) {
        assert(amqp091_header_read(f->payload, &header));
    } else if (f->type == AMQP091_FRAME_BODY) {
        bytes_printf(out, " '%.*s'", f->payload.size < 32 ? (int)f->payload.size : 0,
                     f->payload.data);
    } else if (f->type == AMQP091_FRAME_HEARTBEAT) {
        bytes_put_text(out, " heartbeat");
    } else {
        bool is_valid = f->type == AMQP091_FRAME_METHOD && amqp091_method_read(f->payload, &m);
        assert(is_valid);
        bytes_printf(out, " %u:%s", f->channel, amqp091_method_info(m.id)->name);
        if (m.reply_code + m.delivery_tag > 0)
            bytes_printf(out, "(%u%s)", (unsigned)(m.reply_code + m.delivery_tag),
                         m.multiple ? "+" : "");
    }
}

static const char *
take_output(struct rig *r)
{
    static char text[4096];
    struct bytes out = {0};
    struct amqp091_frame f;
    for (size_t at = 0; at < r->received.size; at += f.size) {
        enum amqp091_frame_result result =
            amqp091_frame_read(slice_of(r->received.data + at, r->received.size - at), 131072, &f);
        assert(result == AMQP091_FRAME_COMPLETE);
        describe(&out, &f);
    }
    bytes_put_u16(&out, 0);
    (void)snprintf(text, sizeof text, "%s", out.data + 1);
    bytes_fini(&out);
    bytes_clear(&r->received);
    return text;
}

const char *
rig091_output(struct rig *r)
{
    rig_run(r);
    return take_output(r);
}

const char *
rig091_output_after(struct rig *r, unsigned commits)
{
    for (unsigned i = 0; i <= commits; i++) {
        if (i > 0)
            world_commit(&r->world);
        do
            world_tick(&r->world, 0);
        while (rig_step(r));
    }
    return take_output(r);
}
