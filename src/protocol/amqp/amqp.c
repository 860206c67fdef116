/* Door: from bytes to protocol headers and frames (sections 2.2 and 2.3), from parcels
 * to links, and what happens when time passes.
 *
 * A frame that is not whole stays with the sockets. So does a detach, end or close until
 * the broker has answered all that came before it: whoever has our answer to one of these
 * knows that its outcomes are committed, and no answer finds its link gone. */
#include "protocol/amqp/amqp.h"

#include "base/mem.h"
#include "protocol/amqp/internal.h"

#include <string.h>

#define HEADER_AMQP "AMQP\0\1\0\0"
#define HEADER_TLS  "AMQP\2\1\0\0"
#define HEADER_SASL "AMQP\3\1\0\0"
#define EMPTY_FRAME "\0\0\0\10\2\0\0\0"

#define PAUSES_IN_A_ROW 8

static void
send_header(struct stream *s, const char *header)
{
    bytes_put(output_begin(&s->out), header, AMQP_FRAME_HEADER_BYTES);
}

/* --- Time --- */

/* Twice what the client was told, as section 2.4.5 advises. */
static uint64_t
idle_deadline_ms(const struct amqp *a)
{
    return a->received_ms + 2 * (uint64_t)a->context->options.idle_ms;
}

static uint64_t
heartbeat_deadline_ms(const struct amqp *a)
{
    return a->heartbeat_ms == 0 ? UINT64_MAX : a->sent_ms + a->heartbeat_ms;
}

/* After each call of the sockets. */
static void
set_due(struct amqp *a)
{
    struct stream *s = a->stream;
    if (a->sent_position != output_end(&s->out)) {
        a->sent_position = output_end(&s->out);
        a->sent_ms = s->tick->now_ms;
    }
    if (a->is_due) {
        s->due_ms = s->tick->now_ms;
    } else if (a->phase == AMQP_PHASE_OPEN) {
        uint64_t idle_ms = idle_deadline_ms(a), beat_ms = heartbeat_deadline_ms(a);
        s->due_ms = idle_ms < beat_ms ? idle_ms : beat_ms;
    }
}

static void
keep_alive(struct amqp *a)
{
    struct stream *s = a->stream;
    uint64_t now_ms = s->tick->now_ms;
    if (!stream_may_request(s) || s->partial.max_bytes > 0)
        a->received_ms = now_ms; /* it may be waiting for us; the sockets have limits */
    if (now_ms >= idle_deadline_ms(a)) {
        amqp_close(a, ENDING_REFUSED,
                   AMQP_ERROR_OF("resource-limit-exceeded",
                                 "Nothing came for twice the idle-time-out."));
    } else if (now_ms >= heartbeat_deadline_ms(a)) {
        if (output_unsent_bytes(&s->out) == 0)
            send_header(s, EMPTY_FRAME);
        a->sent_ms = now_ms;
    }
}

/* While a detach waits nothing is sent: it would count as a delivery that nobody has
 * looked at. But where links come and go all the time, one always waits. */
static bool
is_paused(const struct amqp *a)
{
    return a->is_leaving && a->leavings <= PAUSES_IN_A_ROW;
}

/* Sessions take turns at the room in the output. */
static void
send_due(struct amqp *a)
{
    size_t count = 0;
    LIST_FOREACH (node, &a->due) {
        amqp_send_settled(a, CONTAINER_OF(node, struct amqp_session, in_due));
        count++;
    }
    for (; count > 0 && !is_paused(a) && !amqp_is_output_full(a); count--) {
        struct list_node *node = list_first(&a->due);
        bool is_done = amqp_send(a, CONTAINER_OF(node, struct amqp_session, in_due));
        list_remove(node);
        if (!is_done)
            list_push_back(&a->due, node);
    }
    a->stream->wants_output_space = !is_paused(a) && !list_is_empty(&a->due);
    a->is_due = false;
}

static void
tick(struct stream *s)
{
    struct amqp *a = s->state;
    amqp_check_login(a);
    send_due(a);
    keep_alive(a);
    amqp_account(a);
    set_due(a);
}

/* --- From the client --- */

/* A header that we do not take is answered with one that we would. */
static void
on_header(struct amqp *a, const uint8_t *header)
{
    bool is_sasl =
        !a->is_logged_in && (a->context->options.needs_login ||
                             memcmp(header, HEADER_SASL, AMQP_FRAME_HEADER_BYTES) == 0);
    const char *ours = is_sasl ? HEADER_SASL : HEADER_AMQP;
    send_header(a->stream, ours);
    if (memcmp(header, ours, AMQP_FRAME_HEADER_BYTES) != 0) {
        bool is_amqp = memcmp(header, HEADER_AMQP, AMQP_FRAME_HEADER_BYTES) == 0;
        amqp_close(
            a, ENDING_REFUSED,
            AMQP_ERROR_OF("not-allowed", is_amqp ? "This listener wants a login."
                                                 : "The client does not speak AMQP 1.0 "
                                                   "(0-9-1 is another protocol)."));
        return;
    }
    a->phase = is_sasl ? AMQP_PHASE_SASL : AMQP_PHASE_OPENING;
    if (is_sasl)
        amqp_offer_mechanisms(a);
}

static uint32_t
frame_size(const uint8_t *header)
{
    return __builtin_bswap32(get_u32(header));
}

static bool
is_valid_header(const struct amqp *a, const uint8_t *header)
{
    uint32_t max = a->phase == AMQP_PHASE_OPEN ? LIMIT_AMQP_FRAME_BYTES
                                               : LIMIT_AMQP_FIRST_FRAME_BYTES;
    uint32_t offset = 4u * header[4];
    return frame_size(header) <= max && offset >= AMQP_FRAME_HEADER_BYTES &&
           offset <= frame_size(header) && header[5] == (a->phase == AMQP_PHASE_SASL);
}

/* False: it has to wait, and comes again. */
static bool
on_frame(struct amqp *a, const uint8_t *frame)
{
    struct slice body =
        slice_of(frame + 4u * frame[4], frame_size(frame) - 4u * frame[4]);
    struct amqp_value performative;
    if (body.size == 0)
        return true; /* a heartbeat */
    if (!amqp_read(&body, &performative) || performative.type != AMQP_LIST) {
        amqp_close(a, ENDING_MALFORMED,
                   AMQP_ERROR_OF("decode-error",
                                 "A frame does not begin with a performative."));
        return true;
    }
    uint8_t kind = performative.descriptor;
    if (kind == AMQP_DETACH || kind == AMQP_END || kind == AMQP_CLOSE) {
        a->is_leaving = a->stream->is_busy = a->stream->pending_requests > 0;
        if (a->is_leaving)
            return false;
        a->is_due = !list_is_empty(&a->due); /* the others go on */
    }
    if (a->phase == AMQP_PHASE_SASL)
        amqp_on_sasl(a, &performative);
    else
        amqp_on_performative(a, (uint16_t)(frame[6] << 8 | frame[7]), &performative,
                             body);
    return a->settling_end == 0;
}

/* Takes a header or a frame, and gives its size; 0: not now. */
static size_t
take_one(struct amqp *a, struct slice data)
{
    if (data.size < AMQP_FRAME_HEADER_BYTES)
        return 0;
    if (a->phase == AMQP_PHASE_HEADER) {
        on_header(a, data.data);
        return AMQP_FRAME_HEADER_BYTES;
    }
    if (!is_valid_header(a, data.data)) {
        amqp_close(a, ENDING_MALFORMED,
                   AMQP_ERROR_OF("connection:framing-error",
                                 "A frame has a bad size, offset or type."));
        return 0;
    }
    size_t size = frame_size(data.data);
    return size <= data.size && on_frame(a, data.data) ? size : 0;
}

/* Tells the sockets of a frame or a message that is not whole. rest: what was left. */
static void
note_partial(struct amqp *a, struct slice rest, bool took_any)
{
    struct stream *s = a->stream;
    bool is_long = a->partial != NULL || (rest.size >= AMQP_FRAME_HEADER_BYTES &&
                                          frame_size(rest.data) > OUTPUT_RECORD_BYTES);
    s->partial.held_bytes = a->partial == NULL ? 0 : a->partial->parts.size;
    s->partial.max_bytes =
        is_long ? LIMIT_AMQP_MESSAGE_BYTES + LIMIT_AMQP_FRAME_BYTES : 0;
    if (a->partial == NULL && rest.size == 0)
        s->partial.since_ms = 0;
    else if (s->partial.since_ms == 0 || (took_any && !s->partial.continues))
        s->partial.since_ms = s->tick->now_ms;
}

static size_t
take(struct stream *s, uint8_t *data, size_t size)
{
    struct amqp *a = s->state;
    size_t at = 0;
    size_t used;
    a->received_ms = s->tick->now_ms;
    s->partial.continues = a->partial != NULL;
    amqp_check_login(a);
    while (stream_may_request(s) &&
           (used = take_one(a, slice_of(data + at, size - at))) > 0)
        at += used;
    a->leavings = a->is_leaving ? a->leavings + 1 : 0;
    note_partial(a, slice_of(data + at, size - at), at > 0);
    amqp_account(a);
    set_due(a);
    return at;
}

/* --- From the broker --- */

static void
on_reply(struct amqp *a, struct amqp_link *link, const struct request *r)
{
    link->pending_requests--;
    if (r->rpc.kind == RPC_PUBLISH)
        amqp_publish_replied(a, link, r);
    else if (r->rpc.kind == RPC_SETTLE)
        amqp_settle_replied(a, link, r);
    else if (r->rpc.kind == RPC_LOGIN)
        amqp_attach_replied(a, link, &r->reply);
    if (amqp_link_has_failed(link))
        amqp_link_fail(a, link, link->error); /* this may have been the last */
    if (r->rpc.kind == RPC_LOGIN || amqp_link_has_failed(link))
        amqp_account(a);
    if (a->stream->pending_requests == 0)
        a->stream->is_busy = false;
}

/* What it did not ask for. */
static void
on_news(struct amqp *a, struct amqp_link *link, const struct rpc_msg *rpc)
{
    if (rpc->kind == RPC_DRAINED)
        amqp_drained(a, link, CONTAINER_OF(rpc, struct drained, rpc)->drain);
    else if (rpc->kind == RPC_REVOCATION)
        amqp_withdraw(a, link, &CONTAINER_OF(rpc, struct revocation, rpc)->id);
    else if (rpc->kind == RPC_CLOSE)
        amqp_link_fail(
            a, link,
            AMQP_ERROR_OF(
                "link:detach-forced",
                "The queue was deleted, or an operator has ended this link."));
    amqp_account(a);
}

/* A probe is for no link, and AMQP has no question that all clients answer. */
static void
give(struct stream *s, struct rpc_msg *rpc)
{
    struct amqp *a = s->state;
    struct amqp_entry *entry = amqp_index_find(&a->links, rpc_client(rpc->conn));
    struct amqp_link *link =
        entry == NULL ? NULL : CONTAINER_OF(entry, struct amqp_link, in_connection);
    bool is_attached = link != NULL && !amqp_link_has_failed(link);
    if (is_attached && rpc->kind == RPC_DELIVERY) {
        amqp_deliver(a, link, CONTAINER_OF(rpc, struct delivery, rpc));
        rpc = NULL;
    } else if (link != NULL && rpc->kind <= RPC_REFUSED) {
        on_reply(a, link, CONTAINER_OF(rpc, struct request, rpc));
    } else if (is_attached) {
        on_news(a, link, rpc);
    } else if (rpc->kind == RPC_CLOSE && rpc_client(rpc->conn) == 0) {
        s->ending = ENDING_SILENT; /* answers that it waits for will never come */
    }
    rpc_free(rpc);
    set_due(a);
}

/* --- The table --- */

static void *
thread_new(const void *options)
{
    struct amqp_thread_context *t = mem_try_calloc(1, sizeof *t);
    if (t != NULL)
        t->options = *(const struct amqp_options *)options;
    return t;
}

static void
thread_free(void *context)
{
    struct amqp_thread_context *t = context;
    if (t != NULL)
        access_keys_put(t->keys);
    mem_free(t);
}

static void *
open_state(struct stream *s)
{
    struct amqp *a = mem_try_calloc(1, sizeof *a);
    if (a == NULL)
        return NULL;
    a->stream = s;
    a->context = s->thread_context;
    amqp_index_init(&a->sessions);
    amqp_index_init(&a->links);
    list_init(&a->due);
    return a;
}

static void
close_state(struct stream *s)
{
    struct amqp *a = s->state;
    struct tree_node *node;
    if (s->ending == ENDING_NONE)
        s->ending = ENDING_SILENT;
    while ((node = tree_first(&a->sessions)) != NULL)
        amqp_session_free(a,
                          CONTAINER_OF(node, struct amqp_session, in_connection.node));
    mem_free_secret(a);
}

static void
end(struct stream *s, enum close_reason reason)
{
    struct amqp *a = s->state;
    switch (reason) {
    case CLOSE_REASON_STOPPING:
        amqp_close(a, ENDING_SILENT,
                   AMQP_ERROR_OF("connection:forced",
                                 "This node stops. Connect again, to any node."));
        break;
    case CLOSE_REASON_TOO_SLOW:
        amqp_close(a, ENDING_REFUSED,
                   AMQP_ERROR_OF("resource-limit-exceeded",
                                 "A frame or a message was not whole in time."));
        break;
    case CLOSE_REASON_NO_MEMORY:
        amqp_close(a, ENDING_FAILED, amqp_error_of(FAILURE_NO_MEMORY));
        break;
    case CLOSE_REASON_NO_TLS:
        send_header(s, HEADER_TLS);
        s->close_detail = "This listener wants TLS.";
        break;
    }
}

const struct protocol *
amqp_protocol(void)
{
    static const struct protocol protocol = {
        .name = "amqp",
        .tls_header = {(const uint8_t *)HEADER_TLS, AMQP_FRAME_HEADER_BYTES},
        .keeps_deliveries = true,
        .thread_new = thread_new,
        .thread_free = thread_free,
        .open = open_state,
        .close = close_state,
        .parse = take,
        .deliver = give,
        .tick = tick,
        .end = end,
    };
    return &protocol;
}
