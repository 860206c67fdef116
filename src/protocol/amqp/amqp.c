/* Splits the input into protocol headers and frames (sections 2.2 and 2.3), routes the
 * broker's RPC messages to links, and runs the connection's timers.
 *
 * An incomplete frame stays in the input buffer of src/net. So does a close, until the broker has
 * replied to all earlier requests. A client that receives the reply therefore knows that its
 * outcomes are committed. session.c has the rules for a detach and an end. */
#include "protocol/amqp/amqp.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "protocol/amqp/transaction.h"

#include <string.h>

#define HEADER_AMQP "AMQP\0\1\0\0"
#define HEADER_TLS  "AMQP\2\1\0\0"
#define HEADER_SASL "AMQP\3\1\0\0"
#define EMPTY_FRAME "\0\0\0\10\2\0\0\0"

#define PAUSES_IN_A_ROW 8
/* The start of a frame that skip() examines. It holds any header, and a transfer without its payload. */
#define SKIP_BYTES      2048
/* A tick that is later than this shows that the node itself was not running. */
#define LATE_TICK_MS    500

static void
send_header(struct stream *s, const char *header)
{
    bytes_put(output_begin(&s->out), header, AMQP_FRAME_HEADER_BYTES);
}

/* --- Timers --- */

/* Returns the time at which a silent connection is closed. The timeout is twice the
 * advertised idle-time-out, as section 2.4.5 advises. */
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

/* Schedules the next tick(). Must run after every parse, deliver and tick callback. */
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
        s->due_ms = min_u64(idle_deadline_ms(a), heartbeat_deadline_ms(a));
        if (a->credit_due_ms != 0)
            s->due_ms = min_u64(s->due_ms, a->credit_due_ms);
    }
}

static void
keep_alive(struct amqp *a)
{
    struct stream *s = a->stream;
    uint64_t now_ms = s->tick->now_ms;
    bool was_suspended = now_ms > idle_deadline_ms(a) + LATE_TICK_MS;
    if (was_suspended || !stream_may_request(s) || s->is_stalled)
        /* The server may not have read the client's frames. src/net has its own timeouts for a
         * pause in reading. */
        a->received_ms = now_ms;
    if (now_ms >= idle_deadline_ms(a)) {
        s->cutoff = CUTOFF_HEARTBEAT;
        amqp_close(a, ENDING_REFUSED,
                   AMQP_ERROR_OF("resource-limit-exceeded",
                                 "No frame arrived for twice the idle-time-out. Send heartbeats."));
    } else if (now_ms >= heartbeat_deadline_ms(a)) {
        if (output_unsent_bytes(&s->out) == 0)
            send_header(s, EMPTY_FRAME);
        a->sent_ms = now_ms;
    }
}

/* Returns true if transfers are paused because a frame is waiting that may end links. A
 * message sent now would count as delivered although the client never processes it. The
 * number of consecutive pauses is limited, because a client that constantly opens and
 * closes links can always have such a frame waiting. */
static bool
is_paused(const struct amqp *a)
{
    return a->is_detach_waiting && a->detach_wait_count <= PAUSES_IN_A_ROW;
}

/* Sends pending dispositions and transfers. Sessions share the output space
 * round-robin. */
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
    amqp_resume_credit(a);
    send_due(a);
    keep_alive(a);
    amqp_account(a);
    set_due(a);
}

/* --- From the client --- */

/* Handles a protocol header. If the header is not acceptable, replies with an
 * acceptable header and closes the connection. */
static void
on_header(struct amqp *a, const uint8_t *header)
{
    bool is_sasl = !a->is_logged_in && (a->context->options.needs_login ||
                                        memcmp(header, HEADER_SASL, AMQP_FRAME_HEADER_BYTES) == 0);
    const char *ours = is_sasl ? HEADER_SASL : HEADER_AMQP;
    send_header(a->stream, ours);
    if (memcmp(header, ours, AMQP_FRAME_HEADER_BYTES) != 0) {
        bool is_amqp = memcmp(header, HEADER_AMQP, AMQP_FRAME_HEADER_BYTES) == 0;
        amqp_close(
            a, ENDING_REFUSED,
            AMQP_ERROR_OF("not-allowed", is_amqp ? "This listener requires SASL authentication."
                                                 : "The client uses neither AMQP 1.0 nor 0-9-1."));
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
    uint32_t max =
        a->phase == AMQP_PHASE_OPEN ? LIMIT_AMQP_FRAME_BYTES : LIMIT_AMQP_FIRST_FRAME_BYTES;
    uint32_t offset = 4u * header[4];
    return frame_size(header) <= max && offset >= AMQP_FRAME_HEADER_BYTES &&
           offset <= frame_size(header) && header[5] == (a->phase == AMQP_PHASE_SASL);
}

/* Handles a complete frame. Returns false if the frame must wait and be parsed again
 * later. */
static bool
on_frame(struct amqp *a, const uint8_t *frame)
{
    struct slice body = slice_of(frame + 4u * frame[4], frame_size(frame) - 4u * frame[4]);
    struct amqp_value performative;
    if (body.size == 0)
        return true; /* An empty frame is a heartbeat. */
    if (!amqp_read(&body, &performative) || performative.type != AMQP_LIST) {
        amqp_close(a, ENDING_MALFORMED,
                   AMQP_ERROR_OF("decode-error", "A frame does not begin with a performative."));
        return true;
    }
    if (performative.descriptor == AMQP_CLOSE || a->is_detach_waiting) {
        if (amqp_must_await_replies(a))
            return false;
        /* The broker's replies that this frame was waiting for have arrived. Resume the
         * outgoing transfers that were paused during the wait. */
        a->is_due = !list_is_empty(&a->due);
    }
    if (a->phase == AMQP_PHASE_SASL)
        amqp_on_sasl(a, &performative);
    else
        amqp_on_performative(a, (uint16_t)(frame[6] << 8 | frame[7]), &performative, body);
    return a->settling_end == 0 && !a->is_detach_waiting;
}

/* Handles one protocol header or frame and returns its size. Returns 0 if the frame is
 * incomplete, is invalid or must wait. */
static size_t
parse_one(struct amqp *a, struct slice data)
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
                                 "A frame has an invalid size, offset or type."));
        return 0;
    }
    size_t size = frame_size(data.data);
    return size <= data.size && on_frame(a, data.data) ? size : 0;
}

/* Reports an incomplete frame or message to src/net. rest is the unconsumed input. A transfer does
 * not state the size of its message. */
static void
report_partial(struct amqp *a, struct slice rest, bool consumed_any)
{
    struct stream *s = a->stream;
    bool is_long = a->partial != NULL || (rest.size >= AMQP_FRAME_HEADER_BYTES &&
                                          frame_size(rest.data) > OUTPUT_RECORD_BYTES);
    s->partial.held_bytes = a->partial == NULL ? 0 : a->partial->parts.size;
    s->partial.max_bytes = is_long ? LIMIT_TEXT_MESSAGE_BYTES + LIMIT_AMQP_FRAME_BYTES : 0;
    s->partial.is_large = s->partial.held_bytes > LIMIT_TEXT_MESSAGE_BYTES;
    if (a->partial == NULL && rest.size == 0)
        s->partial.since_ms = 0;
    else if (s->partial.since_ms == 0 || (consumed_any && !s->partial.continues))
        s->partial.since_ms = s->tick->now_ms;
}

/* Returns true if the connection begins with the header of a version before 1.0. */
static bool
is_older_version(const struct amqp *a, struct slice data)
{
    return a->phase == AMQP_PHASE_HEADER && !a->is_logged_in &&
           data.size >= AMQP_FRAME_HEADER_BYTES && a->context->options.older_version != NULL &&
           (memcmp(data.data, "AMQP\0\0", 6) == 0 || memcmp(data.data, "AMQP\1\1", 6) == 0);
}

/* Passes the connection and its input to the protocol of that version, and frees a. */
static size_t
change_version(struct amqp *a, uint8_t *data, size_t size)
{
    struct stream *s = a->stream;
    s->protocol = a->context->options.older_version;
    mem_free(a);
    s->state = s->protocol->open(s);
    if (s->state != NULL)
        return s->protocol->parse(s, data, size);
    s->ending = ENDING_NO_MEMORY;
    return 0;
}

static size_t
parse(struct stream *s, uint8_t *data, size_t size)
{
    struct amqp *a = s->state;
    size_t at = 0;
    size_t used;
    if (is_older_version(a, slice_of(data, size)))
        return change_version(a, data, size);
    a->received_ms = s->tick->now_ms;
    s->partial.continues = a->partial != NULL;
    /* The cost of a rollback grows with its deliveries, and the client can repeat it at once. */
    a->has_ended_transaction = false;
    while (stream_may_request(s) && !a->has_ended_transaction &&
           (used = parse_one(a, slice_of(data + at, size - at))) > 0)
        at += used;
    if (a->is_detach_waiting || !a->has_ended_transaction)
        a->detach_wait_count = a->is_detach_waiting ? a->detach_wait_count + 1 : 0;
    report_partial(a, slice_of(data + at, size - at), at > 0);
    amqp_account(a);
    set_due(a);
    return at;
}

/* --- From the broker --- */

static void
on_reply(struct amqp *a, struct amqp_link *link, const struct request *r)
{
    link->pending_requests--;
    link->session->pending_requests--;
    if (r->rpc.kind == RPC_LOGIN)
        link->queue = (uint32_t)r->login->login_token.queue;
    if (r->rpc.kind == RPC_LOGIN && link->login != NULL)
        link->login->queue = link->queue;
    if (r->rpc.kind == RPC_TRANSACTION && link->is_coordinator)
        amqp_commit_replied(a, link, r);
    else if (r->rpc.kind == RPC_PUBLISH || (r->rpc.kind == RPC_TRANSACTION && link->is_producer))
        amqp_publish_replied(a, link, r);
    else if (r->rpc.kind == RPC_SETTLE)
        amqp_settle_replied(a, link, r);
    else if (r->rpc.kind == RPC_LOGIN)
        amqp_attach_replied(a, link, r);
    else if (r->rpc.kind == RPC_LOGOUT && r->reply.code == FAILURE_SUBSCRIBER_ACTIVE)
        amqp_link_fail(a, link, amqp_error_of(r->reply.code));
    if (amqp_link_has_failed(link))
        /* A failed link is detached only when the broker has replied to all its
         * requests, so check again after each reply. */
        amqp_link_fail(a, link, link->error);
    if (r->rpc.kind == RPC_LOGIN || link->is_coordinator || amqp_link_has_failed(link))
        amqp_account(a);
    if (a->stream->pending_requests == 0)
        a->stream->is_busy = false;
}

/* Handles an RPC message from the broker that is not a reply, a delivery or a close. */
static void
on_broker_event(struct amqp *a, struct amqp_link *link, const struct rpc_msg *rpc)
{
    if (rpc->kind == RPC_DRAINED)
        amqp_drained(a, link, CONTAINER_OF(rpc, struct drained, rpc));
    else if (rpc->kind == RPC_REVOCATION)
        amqp_revoke(a, link, &CONTAINER_OF(rpc, struct revocation, rpc)->id);
    amqp_account(a);
}

/* Maps the reason for which the cluster has ended a link. */
static void
end_link(struct amqp *a, struct amqp_link *link, enum end_reason reason)
{
    struct amqp_error error = AMQP_NO_ERROR;
    switch (reason) {
    case END_LOST:
    case END_REASON_COUNT:
        amqp_drop(a, AMQP_LOST_TEXT);
        return;
    case END_TIMED_OUT:
        amqp_drop(a, NULL);
        return;
    case END_MOVING:
        amqp_close_for_node(a, failure_text(FAILURE_MOVING));
        return;
    case END_DELETED:
        error = AMQP_ERROR_OF("link:detach-forced", "The queue was deleted.");
        break;
    case END_OPERATOR:
        error = AMQP_ERROR_OF("link:detach-forced", "An operator has ended this link.");
        break;
    case END_REVOKED:
        error = amqp_link_denial(link);
        break;
    case END_TAKEN_OVER:
        error = AMQP_ERROR_OF("link:stolen", "Another connection has attached to this subscriber.");
        break;
    }
    if (!amqp_link_has_failed(link))
        amqp_link_cut_off(a, link, cutoff_of_end(reason), error);
    amqp_account(a);
}

/* Handles RPC_CLOSE. link is NULL if rpc is for the connection itself, or for a link that is gone. */
static void
on_close(struct amqp *a, struct amqp_link *link, const struct rpc_msg *rpc)
{
    uint32_t client = rpc_client(rpc->conn);
    if (link != NULL) {
        /* A link that deletes its queue when it closes causes its own end. */
        bool is_expected =
            link->is_closing && (rpc->end_reason == END_DELETED || link->pending_requests == 0);
        if (link->login != NULL && !is_expected)
            end_link(a, link, rpc->end_reason);
    } else if (client == AMQP_REGISTRATION_CLIENT && rpc->end_reason == END_TAKEN_OVER) {
        amqp_close(a, ENDING_REFUSED,
                   AMQP_ERROR_OF("resource-locked",
                                 "Another connection has taken over this container id."));
    } else if (client == 0 && rpc->end_reason == END_OPERATOR) {
        amqp_close_for_node(a, AMQP_OPERATOR_TEXT);
    } else if (client == AMQP_REGISTRATION_CLIENT || client == 0) {
        amqp_drop(a, AMQP_LOST_TEXT);
    }
}

/* Returns the client id of the link to which rpc belongs. */
static uint32_t
client_of(const struct rpc_msg *rpc)
{
    struct amqp_origin origin;
    if (rpc->kind != RPC_TRANSACTION)
        return rpc_client(rpc->conn);
    memcpy(&origin, CONTAINER_OF(rpc, const struct request, rpc)->context, sizeof origin);
    return origin.client;
}

/* Returns true if rpc is the reply to a presettled publish outside a transaction. */
static bool
is_unconfirmed(const struct rpc_msg *rpc)
{
    struct amqp_origin origin = {0};
    if (rpc->kind != RPC_PUBLISH && rpc->kind != RPC_TRANSACTION)
        return false;
    const struct request *r = CONTAINER_OF(rpc, const struct request, rpc);
    if (rpc->kind == RPC_PUBLISH)
        memcpy(&origin.transfer, r->context, sizeof origin.transfer);
    else if (r->transaction->is_plain_publish && r->transaction->send_count > 0)
        memcpy(&origin, r->context, sizeof origin);
    return origin.transfer.is_settled;
}

/* Routes an RPC message to its link. RPC_PROBE is ignored, because AMQP has no ping
 * that all clients reply to. */
static void
deliver(struct stream *s, struct rpc_msg *rpc)
{
    struct amqp *a = s->state;
    struct amqp_entry *entry = amqp_index_find(&a->links, client_of(rpc));
    struct amqp_link *link =
        entry == NULL ? NULL : CONTAINER_OF(entry, struct amqp_link, in_connection);
    bool is_attached = link != NULL && !amqp_link_has_failed(link);
    s->unconfirmed -= is_unconfirmed(rpc);
    if (rpc->kind == RPC_CLOSE) {
        on_close(a, link, rpc);
    } else if (rpc->kind <= RPC_REFUSED &&
               CONTAINER_OF(rpc, const struct request, rpc)->reply.code == FAILURE_MOVING) {
        amqp_close_for_node(a, failure_text(FAILURE_MOVING));
    } else if (is_attached && rpc->kind == RPC_DELIVERY) {
        amqp_deliver(a, link, CONTAINER_OF(rpc, struct delivery, rpc));
        rpc = NULL;
    } else if (link != NULL && rpc->kind <= RPC_REFUSED) {
        on_reply(a, link, CONTAINER_OF(rpc, struct request, rpc));
    } else if (is_attached) {
        on_broker_event(a, link, rpc);
    } else if (rpc_client(rpc->conn) == AMQP_REGISTRATION_CLIENT) {
        amqp_on_registration(a, rpc);
    }
    if (link != NULL && link->session == &a->held) {
        amqp_link_free_if_unused(a, link);
        amqp_account(a);
    } else if (link != NULL && link->is_leaving) {
        amqp_continue_leaving(a, link);
        amqp_account(a);
    }
    rpc_free(rpc);
    set_due(a);
}

/* --- Protocol table --- */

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

static void
drop_cb(struct stream *s)
{
    amqp_drop(s->state, AMQP_SUSPENDED_TEXT);
}

static void *
open_state(struct stream *s)
{
    struct amqp *a = mem_try_calloc(1, sizeof *a);
    if (a == NULL)
        return NULL;
    a->stream = s;
    a->context = s->thread_context;
    amqp_user_init(&a->user, s, drop_cb);
    amqp_index_init(&a->sessions);
    amqp_index_init(&a->links);
    list_init(&a->due);
    amqp_index_init(&a->transactions);
    amqp_session_init(&a->held);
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
        amqp_session_free(a, CONTAINER_OF(node, struct amqp_session, in_connection.node));
    while ((node = tree_first(&a->held.links)) != NULL)
        amqp_link_free(a, CONTAINER_OF(node, struct amqp_link, in_session.node));
    amqp_transactions_free(a);
    mem_free_secret(a);
}

static void
check_access(struct stream *s)
{
    amqp_check_access(s->state);
}

/* A stopping node sends no close frame (decision "lost clients"), so there is nothing to write. */
static bool
announce_stop(struct stream *s)
{
    const struct amqp *a = s->state;
    for (struct tree_node *n = tree_first(&a->links); n != NULL; n = tree_next(n))
        if (!CONTAINER_OF(n, struct amqp_link, in_connection.node)->is_producer)
            return false;
    return s->pending_requests == s->unconfirmed && !a->is_due;
}

static struct skipped_frame
skip(struct slice notes, struct slice input)
{
    (void)notes;
    if (input.size < AMQP_FRAME_HEADER_BYTES)
        return (struct skipped_frame){0};
    size_t size = max_u64(frame_size(input.data), AMQP_FRAME_HEADER_BYTES);
    size_t examined = min_u64(size, SKIP_BYTES);
    if (input.size < examined)
        return (struct skipped_frame){0};
    size_t offset = min_u64(4u * input.data[4], examined);
    struct slice body = slice_of(input.data + offset, examined - offset);
    struct amqp_value performative;
    if (!amqp_read(&body, &performative) || performative.descriptor != AMQP_TRANSFER)
        return (struct skipped_frame){size, false};
    struct amqp_fields f = amqp_fields_of(&performative);
    amqp_skip(&f, 4); /* handle, delivery-id, delivery-tag and message-format */
    bool is_settled = amqp_next_bool(&f);
    amqp_skip(&f, 2); /* more and rcv-settle-mode */
    struct amqp_value state = amqp_next(&f);
    return (struct skipped_frame){size, is_settled && state.descriptor != AMQP_TRANSACTIONAL_STATE};
}

static void
end(struct stream *s, enum close_reason reason)
{
    struct amqp *a = s->state;
    switch (reason) {
    case CLOSE_REASON_STOPPING:
        amqp_drop(a, NULL);
        break;
    case CLOSE_REASON_TOO_SLOW:
        amqp_close(a, ENDING_REFUSED, AMQP_ERROR_OF("resource-limit-exceeded", AMQP_TOO_SLOW_TEXT));
        break;
    case CLOSE_REASON_NO_MEMORY:
        amqp_close(a, ENDING_FAILED, amqp_error_of(FAILURE_NO_MEMORY));
        break;
    case CLOSE_REASON_NO_TLS:
        send_header(s, HEADER_TLS);
        s->close_detail = "This listener requires TLS.";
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
        .parse = parse,
        .deliver = deliver,
        .tick = tick,
        .check_access = check_access,
        .announce_stop = announce_stop,
        .skip = skip,
        .end = end,
    };
    return &protocol;
}
