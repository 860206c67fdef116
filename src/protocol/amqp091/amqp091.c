/* Splits the input into frames, routes the broker's RPC messages, and runs the connection's timers.
 *
 * connection.close stays in the input buffer until every channel is idle. A client that receives
 * close-ok therefore knows that its publishes and settlements are durable. src/net detects a
 * silent client, because it knows when the node has paused reading. */
#include "protocol/amqp091/amqp091.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "protocol/amqp091/connection.h"
#include "protocol/amqp091/consumer.h"
#include "rpc/api_request.h"

#define HEADER       "AMQP\0\0\11\1"
#define HEADER_0_9   "AMQP\1\1\0\11" /* Some clients of 0-9-1 send this header. */
#define HEADER_BYTES 8
#define PROBE_MS     30000
#define RESUME_TURNS 8     /* The maximum number of turns of a waiting channel in one tick(). */
#define FREE_BYTES   16384 /* Memory up to this size is not reported to src/net. */

/* --- Timers --- */

static uint64_t
heartbeat_deadline_ms(const struct amqp091 *a)
{
    if (a->heartbeat_ms != 0)
        return a->sent_ms + a->heartbeat_ms / 2;
    /* A blocked connection is not read, so only a write reveals that its client is gone. */
    return a->publisher.is_blocked ? a->sent_ms + PROBE_MS : UINT64_MAX;
}

/* The broker's limit on links covers one channel for each link, as in amqp_account(). */
static void
report_memory(const struct amqp091 *a)
{
    struct stream *s = a->stream;
    s->partial.held_bytes = a->partial == NULL ? 0 : a->partial->content.size;
    size_t size = a->accounted_bytes + a->parts_bytes - s->partial.held_bytes +
                  excess_u64(a->channels.count, a->clients.count) * AMQP091_CHANNEL_BYTES;
    s->stored_bytes = size > FREE_BYTES ? size : 0;
}

/* Updates the fields that src/net acts on. Must run after every parse, deliver and tick. */
static void
report(struct amqp091 *a)
{
    struct stream *s = a->stream;
    if (a->awaited != NULL && amqp091_channel_is_idle(a->awaited))
        a->awaited = NULL;
    s->is_busy = a->awaited != NULL || a->publisher.window > 0 || a->phase == AMQP091_PHASE_CLOSING;
    s->is_retrying = a->publisher.is_blocked;
    report_memory(a);
    if (a->sent_position != output_end(&s->out)) {
        a->sent_position = output_end(&s->out);
        a->sent_ms = s->tick->now_ms;
    }
    s->due_ms = a->is_due ? s->tick->now_ms : heartbeat_deadline_ms(a);
    if (a->publisher.retry_ms != 0)
        s->due_ms = min_u64(s->due_ms, a->publisher.retry_ms);
    if (a->resume_ms != 0)
        s->due_ms = min_u64(s->due_ms, a->resume_ms);
}

/* Continues the closing channels, and sends deliveries. Channels share the output space
 * round-robin. */
static void
serve_due(struct amqp091 *a)
{
    struct list_node *last = a->due.head.prev;
    struct list_node *node = list_first(&a->due);
    while (node != NULL && a->stream->ending == ENDING_NONE) {
        struct amqp091_channel *ch = CONTAINER_OF(node, struct amqp091_channel, in_due);
        node = node == last ? NULL : node->next;
        if (ch->phase == AMQP091_CHANNEL_ACTIVE && amqp091_is_output_full(a))
            continue;
        bool has_more = ch->phase == AMQP091_CHANNEL_ACTIVE && ch->consumers != NULL &&
                        !amqp091_consumers_send(ch);
        list_remove(&ch->in_due);
        if (ch->phase == AMQP091_CHANNEL_CLOSING)
            amqp091_channel_finish(ch);
        else if (has_more)
            list_push_back(&a->due, &ch->in_due);
    }
    a->stream->wants_output_space = !list_is_empty(&a->due);
    a->is_due = false;
}

static void
tick(struct stream *s)
{
    struct amqp091 *a = s->state;
    bool has_resumed;
    unsigned turns = 0;
    do {
        amqp091_publisher_flush(a);
        amqp091_consumers_flush(a);
        serve_due(a);
        has_resumed = ++turns < RESUME_TURNS && amqp091_resume(a);
    } while (has_resumed);
    a->resume_ms = turns == RESUME_TURNS ? s->tick->now_ms + 1 : 0;
    if (s->tick->now_ms >= heartbeat_deadline_ms(a)) {
        if (output_unsent_bytes(&s->out) == 0)
            amqp091_put_frame(output_begin(&s->out), AMQP091_FRAME_HEARTBEAT, 0, slice_of(NULL, 0));
        a->sent_ms = s->tick->now_ms;
    }
    report(a);
}

/* --- From the client --- */

static void
free_channels(struct amqp091 *a)
{
    struct tree_node *node;
    while ((node = tree_first(&a->channels)) != NULL)
        amqp091_channel_free(CONTAINER_OF(node, struct amqp091_channel, in_connection.node));
}

static void
confirm_close(struct amqp091 *a)
{
    amqp091_send_connection(a, &(struct amqp091_method){.id = AMQP091_CONNECTION_CLOSE_OK});
    a->stream->ending = ENDING_CLOSE_HANDSHAKE;
    a->stream->ends_with_reset = false;
    /* amqp091-go can report an immediate end of stream as a failure of the connection. */
    a->stream->awaits_client_close = true;
}

static void
on_close(struct amqp091 *a)
{
    bool has_had_links = false;
    amqp091_consumers_flush(a);
    for (struct tree_node *n = tree_first(&a->channels); n != NULL; n = tree_next(n)) {
        struct amqp091_channel *ch = CONTAINER_OF(n, struct amqp091_channel, in_connection.node);
        if (!amqp091_channel_is_idle(ch)) {
            a->awaited = ch;
            return;
        }
        has_had_links |= ch->consumers != NULL && ch->consumers->has_had_links;
    }
    if (!has_had_links && !a->owns_queues) {
        confirm_close(a);
        return;
    }
    free_channels(a);
    a->stream->ops->log_out(a->stream, a->registration);
    a->registration = NULL;
    amqp091_send_barrier(a, 0, false);
    a->phase = AMQP091_PHASE_CLOSING;
    a->stream->is_busy = true;
}

static void
on_frame(struct amqp091 *a, const struct amqp091_frame *f)
{
    struct amqp091_method m;
    bool is_method = f->type == AMQP091_FRAME_METHOD;
    bool is_heartbeat = f->type == AMQP091_FRAME_HEARTBEAT;
    if (is_heartbeat && f->channel == 0)
        return;
    if (!is_heartbeat && (f->type < AMQP091_FRAME_METHOD || f->type > AMQP091_FRAME_BODY))
        amqp091_close(a, AMQP091_NO_METHOD, AMQP091_FRAME_ERROR, "unknown frame type %u", f->type);
    else if (is_method && !amqp091_method_read(f->payload, &m))
        amqp091_close(a, m.id, AMQP091_FRAME_ERROR,
                      "a method is unknown, malformed or nested too deeply");
    else if (f->channel != 0 && a->phase == AMQP091_PHASE_OPEN && !is_heartbeat)
        amqp091_on_channel_frame(a, f, is_method ? &m : NULL);
    else if (f->channel != 0 || !is_method)
        amqp091_close(a, AMQP091_NO_METHOD, AMQP091_UNEXPECTED_FRAME,
                      "unexpected frame of type %u on channel %u", f->type, f->channel);
    else if (m.id == AMQP091_CONNECTION_CLOSE)
        on_close(a);
    else
        amqp091_on_handshake(a, &m);
}

static void
on_header(struct amqp091 *a, const uint8_t *header)
{
    if (memcmp(header, HEADER, HEADER_BYTES) == 0 ||
        memcmp(header, HEADER_0_9, HEADER_BYTES) == 0) {
        amqp091_start(a);
        return;
    }
    bytes_put(output_begin(&a->stream->out), HEADER, HEADER_BYTES);
    a->stream->ending = ENDING_REFUSED;
    a->stream->close_detail = "The client uses neither AMQP 1.0 nor 0-9-1.";
}

/* Decodes the next frame into *f and handles it. Returns false if the frame is incomplete, is
 * invalid or must wait. */
static bool
parse_frame(struct amqp091 *a, struct slice input, struct amqp091_frame *f)
{
    uint32_t max = a->phase == AMQP091_PHASE_OPEN ? a->frame_max : LIMIT_AMQP_FIRST_FRAME_BYTES;
    enum amqp091_frame_result result = amqp091_frame_read(input, max, f);
    if (result == AMQP091_FRAME_COMPLETE)
        on_frame(a, f);
    else if (result == AMQP091_FRAME_TOO_LARGE)
        amqp091_close(a, AMQP091_NO_METHOD, AMQP091_FRAME_ERROR,
                      "a frame of %zu bytes exceeds the limit of %u", f->size, max);
    else if (result == AMQP091_FRAME_BAD_END)
        amqp091_close(a, AMQP091_NO_METHOD, AMQP091_FRAME_ERROR, "a frame has no end marker");
    return result == AMQP091_FRAME_COMPLETE && a->awaited == NULL;
}

/* Tells src/net how much memory the incomplete message needs. That is its size according to its
 * content header, and one frame. frame_bytes is the size of the incomplete frame, or 0. */
static void
report_partial(const struct amqp091 *a, size_t frame_bytes)
{
    const struct amqp091_channel *ch = a->partial;
    size_t size = ch != NULL && ch->body_bytes > 0 ? (size_t)ch->block_bytes + ch->body_bytes : 0;
    a->stream->partial.is_large = size > 0 && ch->body_bytes > LIMIT_TEXT_MESSAGE_BYTES;
    a->stream->partial.max_bytes =
        size > OUTPUT_RECORD_BYTES || frame_bytes > OUTPUT_RECORD_BYTES
            ? size + max_u64(min_u64(size, a->frame_max) + AMQP091_FRAME_EXTRA_BYTES, frame_bytes)
            : 0;
}

static size_t
parse(struct stream *s, uint8_t *data, size_t size)
{
    struct amqp091 *a = s->state;
    struct amqp091_frame f = {0};
    size_t at = 0;
    if (a->phase == AMQP091_PHASE_HEADER) {
        assert(size >= HEADER_BYTES); /* These bytes have selected the protocol. */
        on_header(a, data);
        at = HEADER_BYTES;
    }
    s->partial.continues = a->partial != NULL;
    a->ends_parse = false;
    for (; !a->ends_parse && stream_may_request(s) &&
           parse_frame(a, slice_of(data + at, size - at), &f);
         f.size = 0)
        at += f.size;
    amqp091_publisher_flush(a);
    amqp091_consumers_flush(a);
    report_partial(a, f.size);
    if (a->partial == NULL && at == size)
        s->partial.since_ms = 0;
    else if (s->partial.since_ms == 0 || (at > 0 && !s->partial.continues))
        s->partial.since_ms = s->tick->now_ms;
    report(a);
    return at;
}

static void
check_space(struct stream *s)
{
    struct amqp091 *a = s->state;
    struct amqp091_channel *ch = a->partial;
    /* A channel can have failed since the last parse() call. */
    if (ch == NULL || ch->phase != AMQP091_CHANNEL_ACTIVE || ch->body_bytes == 0)
        return;
    amqp091_check_space(ch);
    a->awaited = ch;
    amqp091_publisher_flush(a);
    report(a);
}

/* --- From the broker --- */

/* Takes ownership of a reply if the leader has skipped its request, and returns true in that case. */
static bool
keep_skipped(struct amqp091_channel *ch, struct rpc_msg *reply)
{
    unsigned code = reply->kind == RPC_API_REQUEST
                        ? CONTAINER_OF(reply, struct api_request, rpc)->code
                        : CONTAINER_OF(reply, struct request, rpc)->reply.code;
    if (code != FAILURE_CHAIN_BROKEN)
        return false;
    assert(ch->skipped == NULL);
    ch->skipped = reply;
    amqp091_wait(ch);
    return true;
}

/* Takes ownership of rpc. */
static void
on_link_rpc(struct amqp091_client *c, struct rpc_msg *rpc)
{
    const struct request *r =
        rpc->kind <= RPC_REFUSED ? CONTAINER_OF(rpc, struct request, rpc) : NULL;
    if (r != NULL && r->reply.code == FAILURE_MOVING) {
        amqp091_close_for_node(c->channel->connection, failure_text(FAILURE_MOVING));
        rpc_free(rpc);
        return;
    }
    if (r != NULL && rpc->kind == RPC_LOGIN)
        c->queue = (uint32_t)r->login->login_token.queue;
    if (r != NULL && rpc->kind == RPC_LOGIN && c->login != NULL)
        c->login->queue = c->queue;
    if (r != NULL) {
        c->pending_requests--;
        amqp091_count_replies(c->channel, 1);
    }
    if (r == NULL || !keep_skipped(c->channel, rpc))
        amqp091_consumers_deliver(c, rpc);
}

static void
deliver(struct stream *s, struct rpc_msg *rpc)
{
    struct amqp091 *a = s->state;
    uint32_t index = rpc_client(rpc->conn);
    struct amqp_entry *link = amqp_index_find(&a->clients, index);
    if (link != NULL) {
        on_link_rpc(CONTAINER_OF(link, struct amqp091_client, in_connection), rpc);
        rpc = NULL;
    } else if (rpc->kind == RPC_TRANSACTION && index == 0) {
        if (a->phase == AMQP091_PHASE_CLOSING)
            confirm_close(a);
        else
            amqp091_publisher_replied(a, CONTAINER_OF(rpc, struct request, rpc));
    } else if (rpc->kind == RPC_TRANSACTION || rpc->kind == RPC_API_REQUEST) {
        struct amqp091_channel *ch = amqp091_channel_find(a, index);
        if (keep_skipped(ch, rpc))
            rpc = NULL;
        else
            amqp091_call_replied(ch, rpc);
    } else if (rpc->kind == RPC_CLOSE && index == 0 && rpc->end_reason == END_OPERATOR) {
        amqp091_close_for_node(a, AMQP_OPERATOR_TEXT);
    } else if (rpc->kind == RPC_CLOSE &&
               (index <= AMQP091_CHANNEL_MAX || index == AMQP091_REGISTRATION)) {
        amqp091_drop(a, AMQP_LOST_TEXT);
    }
    rpc_free(rpc);
    a->is_due |= !list_is_empty(&a->waiting);
    report(a);
}

/* --- Protocol table --- */

static void
drop_cb(struct stream *s)
{
    amqp091_drop(s->state, AMQP_SUSPENDED_TEXT);
}

static void *
open_state(struct stream *s)
{
    struct amqp091 *a = mem_try_calloc(1, sizeof *a);
    if (a == NULL)
        return NULL;
    a->stream = s;
    a->options = &((const struct amqp_thread_context *)s->thread_context)->options;
    amqp_user_init(&a->user, s, drop_cb);
    amqp_index_init(&a->channels);
    amqp_index_init(&a->clients);
    list_init(&a->due);
    list_init(&a->settling);
    list_init(&a->waiting);
    amqp091_publisher_init(&a->publisher);
    return a;
}

static void
close_state(struct stream *s)
{
    struct amqp091 *a = s->state;
    if (s->ending == ENDING_NONE)
        s->ending = ENDING_SILENT;
    amqp091_publisher_fini(&a->publisher);
    free_channels(a);
    mem_free(a);
}

static void
check_access(struct stream *s)
{
    struct amqp091 *a = s->state;
    enum amqp_access access = amqp_user_recheck(&a->user);
    amqp091_publisher_forget_access(&a->publisher);
    if (access == AMQP_ACCESS_SUSPENDED)
        amqp091_drop(a, AMQP_SUSPENDED_TEXT);
    else if (access == AMQP_ACCESS_REFUSED)
        amqp091_close(a, AMQP091_NO_METHOD, AMQP091_CONNECTION_FORCED, AMQP_REVOKED_TEXT);
}

static bool
announce_stop(struct stream *s)
{
    struct amqp091 *a = s->state;
    for (struct tree_node *n = tree_first(&a->channels); n != NULL; n = tree_next(n)) {
        struct amqp091_channel *ch = CONTAINER_OF(n, struct amqp091_channel, in_connection.node);
        if (!amqp091_channel_is_unconfirmed(ch) || ch->consumers != NULL)
            return false;
    }
    if (a->phase == AMQP091_PHASE_CLOSING)
        return false;
    amqp091_send_connection(
        a, &(struct amqp091_method){
               .id = AMQP091_CONNECTION_CLOSE,
               .reply_code = AMQP091_CONNECTION_FORCED,
               .reply_text = slice_from_text("CONNECTION_FORCED - " AMQP_STOPPING_TEXT)});
    return true;
}

/* The notes have a bit for each channel, which is set if its publishes get a confirm or a commit. */
static void
prepare_skip(const struct stream *s, struct bytes *notes)
{
    const struct amqp091 *a = s->state;
    uint8_t bits[AMQP091_CHANNEL_MAX / 8 + 1] = {0};
    for (struct tree_node *n = tree_first(&a->channels); n != NULL; n = tree_next(n)) {
        struct amqp091_channel *ch = CONTAINER_OF(n, struct amqp091_channel, in_connection.node);
        if (!amqp091_channel_is_unconfirmed(ch))
            bits[ch->number / 8] |= (uint8_t)(1u << ch->number % 8);
    }
    bytes_put(notes, bits, sizeof bits);
}

/* A client sends content only after basic.publish. */
static struct skipped_frame
skip(struct slice notes, struct slice input)
{
    struct amqp091_frame f = {0};
    (void)amqp091_frame_read(input, AMQP091_FRAME_MAX_BYTES, &f);
    if (f.size == 0)
        return (struct skipped_frame){0};
    bool is_content = f.type == AMQP091_FRAME_HEADER || f.type == AMQP091_FRAME_BODY;
    bool has_reply =
        f.channel / 8u < notes.size && (notes.data[f.channel / 8] >> f.channel % 8 & 1);
    return (struct skipped_frame){f.size, is_content && !has_reply};
}

static void
end(struct stream *s, enum close_reason reason)
{
    if (reason == CLOSE_REASON_STOPPING)
        amqp091_close_for_node(s->state, AMQP_STOPPING_TEXT);
    else if (reason == CLOSE_REASON_TOO_SLOW)
        amqp091_close(s->state, AMQP091_NO_METHOD, AMQP091_RESOURCE_ERROR, AMQP_TOO_SLOW_TEXT);
    else
        amqp091_close(s->state, AMQP091_NO_METHOD, AMQP091_RESOURCE_ERROR, "Out of memory.");
}

const struct protocol *
amqp091_protocol(void)
{
    static const struct protocol protocol = {
        .name = "amqp091",
        .keeps_deliveries = true,
        /* All messages of a commit can be returned at once. */
        .max_unsent_bytes = 2 * LIMIT_TRANSACTION_BYTES,
        .open = open_state,
        .close = close_state,
        .parse = parse,
        .check_space = check_space,
        .deliver = deliver,
        .tick = tick,
        .check_access = check_access,
        .announce_stop = announce_stop,
        .prepare_skip = prepare_skip,
        .skip = skip,
        .end = end,
    };
    return &protocol;
}
