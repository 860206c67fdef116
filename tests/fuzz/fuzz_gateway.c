/* Fuzzes the decoders of the traffic between the leader and the gateways, which forward
 * the requests of a node's clients to the leader.
 *
 * The first input byte, modulo 4, selects how the remaining input is decoded:
 *
 *   0  As encoded RPC messages to the leader.
 *   1  As encoded RPC messages from the leader.
 *   2  As gateway frames, each preceded by a size byte.
 *   3  As a frame in which references replace message bodies (gateway/body_ref.h).
 *
 * The first byte, divided by 4, selects the API operation that a reply belongs to.
 *
 * A decoded request must survive a round trip, a delivery must contain the bytes that
 * its fields describe, and a gateway must not reply to a request twice. */
#include "gateway/body_ref.h"
#include "rpc/api_request.h"
#include "rpc/client_batch.h"
#include "rpc/transaction.h"
#include "tests/fuzz/fuzz.h"
#include "tests/unit/gateway/round_trip.h"

#define LEADER  2
/* The number of clients. Their ids start at 1, and each has one pending request. */
#define CLIENTS 5

bool fuzz_has_accepted;

static void
check_up(struct slice items)
{
    struct encoded_reader reader = encoded_reader_of(items);
    struct encoded_msg item;
    while (encoded_next(&reader, &item)) {
        struct rpc_msg *rpc = decode_request(&item);
        require(rpc == NULL || request_round_trips(rpc));
        rpc_free(rpc);
    }
}

static struct codec_message
find_cb(void *ctx, const struct uuid *id)
{
    static const struct message_fields fields = {.body_size = 4};
    return (struct codec_message){id->b[0] % 2 == 0 ? ctx : NULL, &fields};
}

/* Creates a transaction that sends two messages and settles a delivery of the client `conn`. */
static struct request *
pending_transaction_new(uint64_t conn)
{
    static const struct transaction_target target = {.name_size = 4, .name = "demo"};
    struct transaction *t = transaction_new();
    t->credential.key = KEY_ANONYMOUS;
    for (int i = 0; i < 2; i++) {
        struct publish_fields publish = {.body = blob_copy(slice_from_text("a body"))};
        require(transaction_add_send(t, &target, &publish) == 0);
    }
    require(transaction_add_settlement(t, 0, &(struct settle_fields){.has_id = true}) == 0);
    return transaction_request_new(t, conn, slice_of(NULL, 0));
}

static struct rpc_msg *
pending_request_new(enum rpc_kind kind, uint64_t conn, enum api_operation verb)
{
    if (kind == RPC_TRANSACTION)
        return &pending_transaction_new(conn)->rpc;
    if (kind == RPC_BATCH)
        return &client_batch_request_new(conn, false, 2)->rpc;
    if (kind != RPC_API_REQUEST)
        return &request_new(kind, conn, slice_of(NULL, 0))->rpc;
    return &api_request_new(verb, conn, slice_from_text("demo"), 2)->rpc;
}

static void
check_down(struct slice items, enum api_operation verb)
{
    struct codec_words words = {0};
    struct blob *body = blob_copy(slice_from_text("body"));
    struct codec c = {.words = &words, .find_cb = find_cb, .ctx = body};
    struct encoded_reader reader = encoded_reader_of(items);
    struct encoded_msg item;
    while (encoded_next(&reader, &item)) {
        struct rpc_msg *rpc = NULL;
        if (rpc_is_request(item.kind)) {
            rpc = pending_request_new(item.kind, item.conn, verb);
            enum status st = decode_reply(&c, &item, rpc);
            require(decode_reply(&c, &item, rpc) == st);
        } else if (decode_push(&c, &item, &rpc) == ST_OK && item.kind == RPC_DELIVERY) {
            const struct delivery *d = CONTAINER_OF(rpc, struct delivery, rpc);
            require(d->body->size >= message_fields_blob_bytes(&d->fields));
        }
        rpc_free(rpc);
    }
    blob_put(c.last_body);
    blob_put(body);
}

static void
send_cb(void *ctx, uint64_t peer, const struct rlog_frame *frame)
{
    struct gateway_header header;
    (void)ctx;
    require(peer == LEADER && gateway_frame_read(frame->header, &header) == ST_OK);
}

static void
event_cb(void *ctx, const char *event, const char *fields)
{
    (void)ctx;
    (void)event;
    (void)fields;
}

/* Creates a gateway with five clients, each of which has a pending request. Clients 1
 * to 3 have sent logins, and the first login includes a message. Client 4 has sent an
 * API request, and client 5 a transaction.
 *
 * The leader has accepted the gateway in leader epoch 1, on the channel with the serial
 * number 1. */
static struct gateway *
gateway_with_clients(struct state *state)
{
    const struct gateway_options options = {1, 1, 1000, {send_cb, event_cb, NULL}};
    const struct gateway_header welcome = {GATEWAY_WELCOME, 1, 1, .nonce = options.id + 2};
    const struct gateway_view view = {.leader = LEADER};
    state->epoch_floor_ms = 1;
    state->epoch_leader = LEADER;
    struct gateway *g = gateway_new(&options, state);
    gateway_tick(g, view, 1);
    require(gateway_receive(g, LEADER, &welcome, NULL, 1) == ST_OK);
    gateway_tick(g, view, 1);
    for (uint64_t conn = 1; conn <= CLIENTS; conn++) {
        enum rpc_kind kind = conn <= 3 ? RPC_LOGIN : conn == 4 ? RPC_API_REQUEST : RPC_TRANSACTION;
        struct rpc_msg *rpc = pending_request_new(kind, conn, API_RECEIVE);
        if (conn == 1)
            CONTAINER_OF(rpc, struct request, rpc)->login->publish.body =
                blob_copy(slice_from_text("a body that is lent"));
        gateway_handle(g, rpc);
    }
    require(gateway_status(g)->pending_requests == CLIENTS);
    return g;
}

static void
iterate(struct gateway *g, uint64_t now_ms, unsigned replies[CLIENTS + 1])
{
    struct mail_list out = {NULL, NULL};
    gateway_tick(g, (struct gateway_view){.leader = LEADER}, now_ms);
    gateway_flush(g, now_ms, &out);
    for (const struct mail *mail = out.first; mail != NULL; mail = mail->next) {
        const struct rpc_msg *rpc = (const void *)mail;
        require(rpc->conn <= CLIENTS);
        require(!rpc_is_request(rpc->kind) || ++replies[rpc->conn] == 1);
        fuzz_has_accepted |= rpc->kind == RPC_LOGIN;
    }
    rpc_list_free(&out);
}

static void
check_frames(struct gateway *g, struct state *state, struct slice frames)
{
    unsigned replies[CLIENTS + 1] = {0};
    struct reader r = reader_of(frames);
    uint64_t now_ms = 1;
    while (!r.bad && reader_left(&r) > 0) {
        struct blob *frame = blob_copy(read_slice(&r, read_u8(&r)));
        struct gateway_header header;
        if (gateway_frame_read(blob_slice(frame), &header) == ST_OK &&
            gateway_receive(g, LEADER, &header, frame, now_ms) == ST_OK)
            iterate(g, now_ms += 20, replies);
        blob_put(frame);
    }
    state->epoch_floor_ms++;
    iterate(g, now_ms, replies);
}

static void
check_body_refs(struct gateway *g, struct slice frame)
{
    struct blob *complete = NULL;
    uint8_t kind = 0;
    enum status st = body_refs_fill(g, frame, &kind, &complete);
    require(st == ST_OK || st == ST_NOTFOUND || st == ST_INVALID);
    require((complete != NULL) == (st == ST_OK));
    blob_put(complete);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        return 0;
    struct slice rest = slice_of(data + 1, size - 1);
    if (data[0] % 4 == 0) {
        check_up(rest);
    } else if (data[0] % 4 == 1) {
        check_down(rest, (enum api_operation)(data[0] / 4 % (API_UNBIND + 1)));
    } else {
        struct state *state = state_new();
        struct gateway *g = gateway_with_clients(state);
        if (data[0] % 4 == 2)
            check_frames(g, state, rest);
        else
            check_body_refs(g, rest);
        gateway_free(g);
        state_free(state);
    }
    return 0;
}
