/* Fuzz target of what nodes say to each other about clients: items of both ways, frames of a
 * channel, and loans.
 *
 *   0  u8   modulo 4: 0 items to the leader; 1 items from it; 2 frames for a gateway, each
 *           behind a byte with its size; 3 a frame with loans
 *           the rest of it: the verb of the call that an answer is for
 *   1  ...  those bytes
 *
 * Besides not crashing and not leaking: what the leader has read travels again; a delivery has
 * the bytes that its fields speak of; a gateway answers no request twice. */
#include "gateway/body_ref.h"
#include "rpc/api_request.h"
#include "tests/fuzz/fuzz.h"
#include "tests/unit/gateway/travel.h"

#define LEADER  2
#define CLIENTS 4 /* from 1 on, each with the request of that number */

static void
check_up(struct slice items)
{
    struct item_reader reader = item_reader_of(items);
    struct item item;
    while (item_next(&reader, &item)) {
        struct parcel *parcel = item_get_up(&item);
        require(parcel == NULL || travels_up(parcel));
        parcel_free(parcel);
    }
}

static struct codec_message
find_cb(void *ctx, const struct uuid *id)
{
    static const struct message_fields fields = {.body_size = 4};
    return (struct codec_message){id->b[0] % 2 == 0 ? ctx : NULL, &fields};
}

static struct parcel *
asked_new(enum parcel_kind kind, uint64_t conn, enum call_verb verb)
{
    if (kind != PARCEL_CALL)
        return &request_new(kind, conn, slice_of(NULL, 0))->parcel;
    return &call_new(verb, conn, slice_from_text("demo"), 2)->parcel;
}

static void
check_down(struct slice items, enum call_verb verb)
{
    struct codec_words words = {0};
    struct blob *body = blob_copy(slice_from_text("body"));
    struct codec c = {.words = &words, .find_cb = find_cb, .ctx = body};
    struct item_reader reader = item_reader_of(items);
    struct item item;
    while (item_next(&reader, &item)) {
        struct parcel *parcel = NULL;
        if (parcel_is_asked(item.kind)) {
            parcel = asked_new(item.kind, item.conn, verb);
            enum status st = item_get_answer(&c, &item, parcel);
            require(item_get_answer(&c, &item, parcel) == st);
        } else if (item_get_news(&c, &item, &parcel) == ST_OK &&
                   item.kind == PARCEL_DELIVERY) {
            const struct delivery *d = CONTAINER_OF(parcel, struct delivery, parcel);
            require(d->body->size >= message_fields_blob_bytes(&d->fields));
        }
        parcel_free(parcel);
    }
    blob_put(c.last_body);
    blob_put(body);
}

static void
send_cb(void *ctx, uint64_t peer, const struct rlog_frame *frame)
{
    struct gateway_head head;
    (void)ctx;
    require(peer == LEADER && gateway_frame_read(frame->head, &head) == ST_OK);
}

static void
event_cb(void *ctx, const char *event, const char *fields)
{
    (void)ctx;
    (void)event;
    (void)fields;
}

/* Welcomed in reign 1 with serial number 1. Clients 1 to 3 log in, the first with a message;
 * the last one calls. */
static struct gateway *
gateway_with_clients(struct state *state)
{
    const struct gateway_options options = {1, 1, 1000, {send_cb, event_cb, NULL}};
    const struct gateway_head welcome = {GATEWAY_WELCOME, 1, 1,
                                         .nonce = options.id + 2};
    const struct gateway_view view = {.leader = LEADER};
    state->epoch_floor_ms = 1;
    state->epoch_leader = LEADER;
    struct gateway *g = gateway_new(&options, state);
    gateway_turn(g, view, 1);
    require(gateway_receive(g, LEADER, &welcome, NULL, 1) == ST_OK);
    gateway_turn(g, view, 1);
    for (uint64_t conn = 1; conn <= CLIENTS; conn++) {
        struct parcel *parcel =
            asked_new(conn < CLIENTS ? PARCEL_LOGIN : PARCEL_CALL, conn, CALL_RECEIVE);
        if (conn == 1)
            CONTAINER_OF(parcel, struct request, parcel)->login->publish.body =
                blob_copy(slice_from_text("a body that is lent"));
        gateway_handle(g, parcel);
    }
    require(gateway_status(g)->unanswered == CLIENTS);
    return g;
}

static void
turn(struct gateway *g, uint64_t now_ms, unsigned answers[CLIENTS + 1])
{
    struct mail_chain out = {NULL, NULL};
    gateway_turn(g, (struct gateway_view){.leader = LEADER}, now_ms);
    gateway_flush(g, now_ms, &out);
    for (const struct mail *mail = out.first; mail != NULL; mail = mail->next) {
        const struct parcel *parcel = (const void *)mail;
        require(parcel->conn <= CLIENTS);
        require(!parcel_is_asked(parcel->kind) || ++answers[parcel->conn] == 1);
    }
    parcel_chain_free(&out);
}

static void
check_frames(struct gateway *g, struct state *state, struct slice frames)
{
    unsigned answers[CLIENTS + 1] = {0};
    struct reader r = reader_of(frames);
    uint64_t now_ms = 1;
    while (!r.bad && reader_left(&r) > 0) {
        struct blob *frame = blob_copy(read_slice(&r, read_u8(&r)));
        struct gateway_head head;
        if (gateway_frame_read(blob_slice(frame), &head) == ST_OK &&
            gateway_receive(g, LEADER, &head, frame, now_ms) == ST_OK)
            turn(g, now_ms += 20, answers);
        blob_put(frame);
    }
    state->epoch_floor_ms++;
    turn(g, now_ms, answers);
}

static void
check_loans(struct gateway *g, struct slice frame)
{
    struct blob *whole = NULL;
    uint8_t kind = 0;
    enum status st = loans_fill(g, frame, &kind, &whole);
    require(st == ST_OK || st == ST_NOTFOUND || st == ST_INVALID);
    require((whole != NULL) == (st == ST_OK));
    blob_put(whole);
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
        check_down(rest, (enum call_verb)(data[0] / 4 % (CALL_MOVE_CANCEL + 1)));
    } else {
        struct state *state = state_new();
        struct gateway *g = gateway_with_clients(state);
        if (data[0] % 4 == 2)
            check_frames(g, state, rest);
        else
            check_loans(g, rest);
        gateway_free(g);
        state_free(state);
    }
    return 0;
}
