/* Measures the cost of each processing stage of a message, in one thread without TLS or
 * system calls.
 *
 *   bench-message [--batch] [COUNT [WAITING]]
 *
 * COUNT messages (default 200000) of 1 KiB are published and acknowledged in groups of
 * GROUP, as in the event loop of a busy node. WAITING (default 0) other messages form a
 * constant backlog. Prints the name, nanoseconds and share of each stage. Each stage is
 * a separate function named stage_NAME that is never inlined, so that
 * tests/bench/instructions can count its instructions.
 *
 * With --batch, the publishes and the acks of a group are each one binary message of the batch
 * extension.
 *
 * The broker runs as the leader. The apply stages are the work of each follower. */
#include "base/crc32c.h"
#include "base/mem.h"
#include "protocol/stream.h"
#include "protocol/websocket/batch.h"
#include "protocol/websocket/combine.h"
#include "protocol/websocket/frame.h"
#include "protocol/websocket/reply.h"
#include "protocol/websocket/request.h"
#include "tests/unit/broker/support/world.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define GROUP      64
#define BODY       1024
#define PUBLISHER  1
#define SUBSCRIBER 2
#define STAGE      __attribute__((noinline)) static void

enum stage {
    STAGE_PUBLISH_FRAME,
    STAGE_PUBLISH_PARSE,
    STAGE_PUBLISH_DECIDE,
    STAGE_PUBLISH_ENTRY,
    STAGE_PUBLISH_SUM,
    STAGE_PUBLISH_APPLY,
    STAGE_PUBLISH_COMMIT,
    STAGE_CONFIRM_WRITE,
    STAGE_DELIVERY_WRITE,
    STAGE_ACK_FRAME,
    STAGE_ACK_PARSE,
    STAGE_ACK_DECIDE,
    STAGE_ACK_ENTRY,
    STAGE_ACK_SUM,
    STAGE_ACK_APPLY,
    STAGE_ACK_COMMIT,
    STAGE_ACK_WRITE,
    STAGE_COUNT,
};

static const char *const stage_names[STAGE_COUNT] = {
    "publish: frame", "publish: parse",  "publish: decide", "publish: entry",  "publish: sum",
    "publish: apply", "publish: commit", "confirm: write",  "delivery: write", "ack: frame",
    "ack: parse",     "ack: decide",     "ack: entry",      "ack: sum",        "ack: apply",
    "ack: commit",    "ack: write",
};

struct bench {
    bool uses_batches;
    struct world world;
    struct request_parser *parser;
    struct ws_codec *codec;
    struct ws_decoder decoders[3]; /* Indexed by connection. */
    struct bytes in;               /* Masked frames, as read from a socket. */
    struct slice payloads[GROUP];
    struct mail_list requests;
    struct bytes batch; /* The batch that the client is building. */
    struct blob *entries[GROUP];
    size_t entry_count;
    struct mail_list out;
    struct bytes written; /* The encoded output that a real node would pass to TLS. */
    char publish[BODY + 64];
    struct uuid ids[GROUP]; /* The ids of the delivered messages. */
    size_t id_count;
    /* Accumulates results, so that the compiler cannot optimize the measured work
     * away. */
    uint64_t sum;
    uint64_t ns[STAGE_COUNT];
};

static uint64_t
now_ns(void)
{
    struct timespec t;
    (void)clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000000000 + (uint64_t)t.tv_nsec;
}

static void
fail(const char *what)
{
    (void)fprintf(stderr, "bench-message: %s\n", what);
    exit(1);
}

/* --- Client input, which is not measured --- */

static void
put_masked(struct bytes *out, enum ws_opcode opcode, struct slice text)
{
    static const uint8_t mask[4] = {0x3a, 0x91, 0xc4, 0x57};
    bytes_put_u8(out, (uint8_t)(0x80 | opcode));
    if (text.size < 126) {
        bytes_put_u8(out, (uint8_t)(0x80 | text.size));
    } else if (text.size > UINT16_MAX) {
        bytes_put_u8(out, 0x80 | 127);
        bytes_put_u64be(out, text.size);
    } else {
        bytes_put_u8(out, 0x80 | 126);
        bytes_put_u8(out, (uint8_t)(text.size >> 8));
        bytes_put_u8(out, (uint8_t)text.size);
    }
    bytes_put(out, mask, 4);
    uint8_t *at = bytes_extend(out, text.size);
    for (size_t i = 0; i < text.size; i++)
        at[i] = (uint8_t)(text.data[i] ^ mask[i % 4]);
}

static void
make_batch(struct bench *b, enum ws_batch_kind kind)
{
    ws_batch_begin(&b->batch, kind);
    ws_batch_count(b->batch.data, GROUP);
    if (kind == WS_BATCH_ACKS)
        bytes_put(&b->batch, b->ids, sizeof b->ids);
    else
        bytes_put_u64(&b->batch, 0);
    for (int i = 0; kind == WS_BATCH_PUBLISHES && i < GROUP; i++) {
        bytes_put_u16(&b->batch, WS_BATCH_DURABILITY);
        bytes_put_u32(&b->batch, BODY);
        bytes_put_u8(&b->batch, 1);
        memset(bytes_extend(&b->batch, BODY), 'x', BODY);
    }
    put_masked(&b->in, WS_BINARY, slice_of(b->batch.data, b->batch.size));
    bytes_clear(&b->batch);
}

static void
make_publishes(struct bench *b)
{
    bytes_clear(&b->in);
    if (b->uses_batches) {
        make_batch(b, WS_BATCH_PUBLISHES);
        return;
    }
    for (int i = 0; i < GROUP; i++)
        put_masked(&b->in, WS_TEXT, slice_from_text(b->publish));
}

static void
make_acks(struct bench *b)
{
    bytes_clear(&b->in);
    if (b->uses_batches) {
        make_batch(b, WS_BATCH_ACKS);
        return;
    }
    for (size_t i = 0; i < b->id_count; i++) {
        char id[UUID_TEXT_SIZE + 1] = "";
        char text[UUID_TEXT_SIZE + 32];
        uuid_format(&b->ids[i], id);
        (void)snprintf(text, sizeof text, "{\"id\":\"%s\",\"ack\":1}", id);
        put_masked(&b->in, WS_TEXT, slice_from_text(text));
    }
}

/* --- The stages, once for publishes and once for acknowledgements --- */

static inline void
unframe(struct bench *b, int conn)
{
    size_t at = 0;
    for (int i = 0; at < b->in.size; i++) {
        size_t used;
        struct ws_event e = ws_decode(&b->decoders[conn], b->codec, b->in.data + at,
                                      b->in.size - at, 1 << 20, &used);
        if (e.kind != WS_EVENT_MESSAGE)
            fail("a frame is incomplete");
        b->payloads[i] = e.payload;
        at += used;
    }
}

static inline void
parse(struct bench *b, uint64_t conn, enum login_role role)
{
    const struct request_source speaker = {conn, .role = role, .type = QUEUE_DISTRIBUTE};
    if (b->uses_batches && !ws_batch_parse(&speaker, b->payloads[0], &b->requests))
        fail("out of memory");
    struct mail_list singles = {NULL, NULL};
    for (int i = 0; !b->uses_batches && i < GROUP; i++) {
        struct request *r = request_parse(b->parser, &speaker, true, b->payloads[i]);
        if (r == NULL || r->code != 0)
            fail("a request was refused");
        r->charged_bytes = (uint32_t)(b->payloads[i].size + sizeof *r + STREAM_REQUEST_BYTES);
        mail_list_add(&singles, &r->rpc.mail);
    }
    ws_combine(singles.first, &b->requests);
}

static inline void
decide(struct bench *b)
{
    for (struct mail *mail = b->requests.first, *next; mail != NULL; mail = next) {
        next = mail->next;
        broker_handle(b->world.b, CONTAINER_OF(mail, struct rpc_msg, mail));
    }
    b->requests = (struct mail_list){NULL, NULL};
}

static inline void
close_entries(struct bench *b)
{
    struct batch batch;
    b->entry_count = 0;
    while (broker_take_batch(b->world.b, UINT64_MAX, &batch)) {
        b->entries[b->entry_count++] = batch.entry;
        broker_submitted(b->world.b, batch.number, ++b->world.index);
    }
}

static inline void
add_up(struct bench *b)
{
    for (size_t i = 0; i < b->entry_count; i++)
        b->sum += crc32c(0, b->entries[i]->data, b->entries[i]->size);
}

static inline void
apply(struct bench *b)
{
    for (size_t i = 0; i < b->entry_count; i++)
        state_apply(b->world.other, b->world.index - b->entry_count + i + 1,
                    blob_slice(b->entries[i]));
}

static inline void
commit(struct bench *b)
{
    for (size_t i = 0; i < b->entry_count; i++)
        broker_committed(b->world.b, b->world.index - b->entry_count + i + 1);
    broker_take_rpcs(b->world.b, &b->out);
    for (size_t i = 0; i < b->entry_count; i++)
        blob_put(b->entries[i]);
}

static void
write_reply(void *out, const struct request *r)
{
    static const struct reply_names names = {.instance_type = "self-hosted", .region = "local"};
    size_t begin = ws_encode_begin(out);
    reply_format(r, &names, out);
    ws_encode_end(out, begin, WS_TEXT);
}

static inline void
write_json(struct bench *b, const struct rpc_msg *rpc)
{
    if (rpc->kind == RPC_DELIVERY) {
        size_t begin = ws_encode_begin(&b->written);
        delivery_format(CONTAINER_OF(rpc, const struct delivery, rpc), &b->written);
        ws_encode_end(&b->written, begin, WS_TEXT);
    } else if (rpc->kind == RPC_BATCH) {
        ws_split_reply(CONTAINER_OF(rpc, const struct request, rpc), write_reply, &b->written);
    } else {
        write_reply(&b->written, CONTAINER_OF(rpc, const struct request, rpc));
    }
}

/* Appends a delivery or the results of a request, without the header of its frame. */
static inline void
write_entries(struct bench *b, const struct rpc_msg *rpc)
{
    if (rpc->kind == RPC_DELIVERY)
        ws_batch_put_delivery(CONTAINER_OF(rpc, const struct delivery, rpc), NULL, &b->written);
    else
        ws_batch_add_results(CONTAINER_OF(rpc, const struct request, rpc), true, &b->written);
}

/* Removes either the deliveries or the replies from b->out, and encodes them. */
static inline void
write_out(struct bench *b, bool is_delivery)
{
    struct mail_list rest = {NULL, NULL};
    struct rpc_msg *rpc;
    bytes_clear(&b->written);
    while ((rpc = (struct rpc_msg *)(void *)b->out.first) != NULL) {
        b->out.first = rpc->mail.next;
        rpc->mail.next = NULL;
        if ((rpc->kind == RPC_DELIVERY) != is_delivery) {
            struct mail_list one = {&rpc->mail, &rpc->mail};
            rpc_list_move(&rest, &one);
            continue;
        }
        if (is_delivery)
            b->ids[b->id_count++] = CONTAINER_OF(rpc, struct delivery, rpc)->id;
        if (b->uses_batches)
            write_entries(b, rpc);
        else
            write_json(b, rpc);
        rpc_free(rpc);
    }
    b->out = rest;
    b->sum += b->written.size;
}

#define STAGE_OF(name, call)                                                                       \
    STAGE stage_##name(struct bench *b)                                                            \
    {                                                                                              \
        call;                                                                                      \
    }
STAGE_OF(publish_frame, unframe(b, PUBLISHER))
STAGE_OF(publish_parse, parse(b, PUBLISHER, ROLE_PUBLISHER))
STAGE_OF(publish_decide, decide(b))
STAGE_OF(publish_entry, close_entries(b))
STAGE_OF(publish_sum, add_up(b))
STAGE_OF(publish_apply, apply(b))
STAGE_OF(publish_commit, commit(b))
STAGE_OF(confirm_write, write_out(b, false))
STAGE_OF(delivery_write, write_out(b, true))
STAGE_OF(ack_frame, unframe(b, SUBSCRIBER))
STAGE_OF(ack_parse, parse(b, SUBSCRIBER, ROLE_SUBSCRIBER))
STAGE_OF(ack_decide, decide(b))
STAGE_OF(ack_entry, close_entries(b))
STAGE_OF(ack_sum, add_up(b))
STAGE_OF(ack_apply, apply(b))
STAGE_OF(ack_commit, commit(b))
STAGE_OF(ack_write, write_out(b, false))

static void
measure(struct bench *b, enum stage stage, void (*task)(struct bench *b))
{
    uint64_t begin = now_ns();
    task(b);
    b->ns[stage] += now_ns() - begin;
}

static void
iterate(struct bench *b)
{
    world_tick(&b->world, 1);
    b->id_count = 0;
    make_publishes(b);
    measure(b, STAGE_PUBLISH_FRAME, stage_publish_frame);
    measure(b, STAGE_PUBLISH_PARSE, stage_publish_parse);
    measure(b, STAGE_PUBLISH_DECIDE, stage_publish_decide);
    measure(b, STAGE_PUBLISH_ENTRY, stage_publish_entry);
    measure(b, STAGE_PUBLISH_SUM, stage_publish_sum);
    measure(b, STAGE_PUBLISH_APPLY, stage_publish_apply);
    measure(b, STAGE_PUBLISH_COMMIT, stage_publish_commit);
    measure(b, STAGE_CONFIRM_WRITE, stage_confirm_write);
    measure(b, STAGE_DELIVERY_WRITE, stage_delivery_write);
    if (b->id_count != GROUP)
        fail("not each message was delivered");
    struct signal *taken = world_signal(RPC_PROGRESS, SUBSCRIBER);
    struct world_conn *c = &b->world.conns[SUBSCRIBER];
    c->frames += GROUP;
    c->bytes += GROUP * (uint64_t)(BODY + 128);
    taken->frames_sent = c->frames;
    taken->bytes_sent = c->bytes;
    broker_handle(b->world.b, &taken->rpc);
    make_acks(b);
    measure(b, STAGE_ACK_FRAME, stage_ack_frame);
    measure(b, STAGE_ACK_PARSE, stage_ack_parse);
    measure(b, STAGE_ACK_DECIDE, stage_ack_decide);
    measure(b, STAGE_ACK_ENTRY, stage_ack_entry);
    measure(b, STAGE_ACK_SUM, stage_ack_sum);
    measure(b, STAGE_ACK_APPLY, stage_ack_apply);
    measure(b, STAGE_ACK_COMMIT, stage_ack_commit);
    measure(b, STAGE_ACK_WRITE, stage_ack_write);
}

static void
fill(struct bench *b, uint64_t waiting)
{
    for (uint64_t i = 0; i < waiting; i++) {
        struct request *r = world_request(RPC_PUBLISH, PUBLISHER);
        r->publish.body = blob_new(BODY);
        memset(r->publish.body->data, 'x', BODY);
        r->publish.fields = message_fields_default();
        world_send(&b->world, r);
        if (i % GROUP == GROUP - 1) {
            world_tick(&b->world, 1);
            world_commit(&b->world);
        }
    }
    world_commit(&b->world);
}

/* Sets up the queue and the clients, with a backlog of `waiting` messages. If there is
 * a backlog, the subscriber's login triggers the deliveries of the benchmark's first
 * iteration, and the acks of each iteration trigger the deliveries of the next. */
static void
begin(struct bench *b, uint64_t waiting)
{
    struct queue_spec spec;
    world_init(&b->world, 1);
    world_lead(&b->world);
    world_spec(&spec, "demo");
    spec.settings[SETTING_MAX_MESSAGES] = waiting + 4 * GROUP;
    spec.settings[SETTING_MAX_MESSAGES_MEMORY] = UINT64_C(1) << 40;
    world_create(&b->world, &spec);
    struct request *r = world_login(&b->world, PUBLISHER, ROLE_PUBLISHER);
    world_log_in(&b->world, r, true);
    fill(b, waiting);
    (void)world_drain(&b->world);
    r = world_login(&b->world, SUBSCRIBER, ROLE_SUBSCRIBER);
    r->login->has_capacity = true;
    r->login->capacity = waiting > 0 ? GROUP : 4 * GROUP;
    world_log_in(&b->world, r, true);
    world_commit(&b->world);
    broker_take_rpcs(b->world.b, &b->out);
    b->parser = request_parser_new();
    b->codec = ws_codec_new();
    for (int i = 0; i < 3; i++)
        ws_decoder_init(&b->decoders[i], false);
    char *at = b->publish + snprintf(b->publish, 16, "{\"body\":\"");
    for (int i = 0; i < BODY; i++)
        *at++ = (char)('a' + i % 26);
    (void)snprintf(at, 32, "\",\"durability\":1}");
}

static void
end(struct bench *b)
{
    const char *fault = world_check(&b->world);
    if (fault != NULL)
        fail(fault);
    for (int i = 0; i < 3; i++)
        ws_decoder_fini(&b->decoders[i]);
    ws_codec_free(b->codec);
    request_parser_free(b->parser);
    bytes_fini(&b->in);
    bytes_fini(&b->batch);
    bytes_fini(&b->written);
    world_fini(&b->world);
}

int
main(int argc, char **argv)
{
    struct bench *b = mem_calloc(1, sizeof *b);
    b->uses_batches = argc > 1 && strcmp(argv[1], "--batch") == 0;
    argc -= b->uses_batches;
    argv += b->uses_batches;
    uint64_t count = argc > 1 ? strtoull(argv[1], NULL, 10) : 200000;
    uint64_t iterations = (count + GROUP - 1) / GROUP;
    uint64_t total = 0;
    begin(b, argc > 2 ? strtoull(argv[2], NULL, 10) : 0);
    for (uint64_t i = 0; i < iterations; i++)
        iterate(b);
    end(b);
    for (int i = 0; i < STAGE_COUNT; i++)
        total += b->ns[i];
    if (total == 0)
        fail("no messages");
    for (int i = 0; i < STAGE_COUNT; i++)
        printf("%-18s %7.0f ns %5.1f %%\n", stage_names[i],
               (double)b->ns[i] / (double)(iterations * GROUP),
               100.0 * (double)b->ns[i] / (double)total);
    printf("%-18s %7.0f ns\n", "all", (double)total / (double)(iterations * GROUP));
    mem_free(b);
    return 0;
}
