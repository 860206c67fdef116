/* Implements the state machine of an HTTP connection.
 *
 *           header complete     body complete            immediate response
 *   HEADER ───────────────► BODY ───────────► dispatch() ────────────► HEADER
 *     │  ▲                   │                    │ request to the core
 *     │  └────── reply ──────┼────────────────────┴──► WAITING ◄──► DELAYED
 *     ▼                      ▼
 *   OVER ◄───────────────────┘
 *
 * A request that arrives complete is parsed in place. Only a request whose body arrives
 * later or in chunks is copied. If an error leaves unread input, the server responds
 * immediately and parses nothing further, because the start of the next request would
 * be ambiguous. */
#include "protocol/http/server.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "protocol/http/chunks.h"
#include "protocol/http/forwarded.h"
#include "protocol/http/header.h"
#include "protocol/http/request.h"
#include "protocol/http/response.h"

#include <assert.h>
#include <string.h>

#define SAVED_STATE_RETAINED_BYTES 256
/* A large response uses up more of an unauthenticated connection's allowance of
 * requests (LIMIT_HTTP_PREAUTH_REQUESTS). It counts as one extra request for every this
 * many bytes of its body. */
#define PREAUTH_UNIT_BYTES         1024
#define NO_HANDLER                 HTTP_HANDLERS
#define READINESS_PATH             "/readyz"
/* The values of x-amz-retry-after. An AWS SDK tries a request three times, and by itself waits for
 * at most 50 ms after the first. That suits a retry at another node, but a shortage lasts longer. */
#define RETRY_ELSEWHERE_MS         50
#define RETRY_LATER_MS             3000

enum conn_state {
    CONN_HEADER,
    CONN_BODY,
    CONN_WAITING, /* A request is with the core thread. */
    CONN_DELAYED, /* An admin request is delayed. See http_handler.step(). */
    CONN_OVER,
};

struct http_conn {
    /* Must be first, because the core thread frees the connection through this RPC
     * message. */
    struct signal closed;
    struct http_context *context;
    size_t handler; /* The index of the current exchange's handler, or NO_HANDLER. */
    enum conn_state state;
    bool is_tls;
    bool has_begun; /* True once the first byte of a request has arrived. */
    bool has_requested;
    bool is_head; /* True if the current request has the method HEAD. */
    /* True if the core thread may still have state for this connection. */
    bool needs_close_signal;
    bool is_revoked;
    /* True if the connection ends for a reason that need not affect a new one to the cluster. */
    bool may_retry_at_once;
    bool is_long_poll; /* True if the latest API request may wait for messages. */
    /* The number of the access key whose max-connections counts this connection, or
     * KEY_NONE. It differs from credential.key if the latest request used another key
     * and was rejected. */
    uint32_t charged_key;
    struct credential credential; /* The credential of the latest authenticated request. */
    bool is_open;                 /* True once a streamed response has begun. */
    /* The delay before the handler's next step. The special value LIMIT_STREAM_STUCK_MS
     * means that the step runs as soon as the client has read its output, and the
     * connection times out if it does not. */
    uint32_t delay_ms;
    struct admin_request *delayed;
    struct http_framing framing;
    struct http_chunks chunks;
    size_t scanned_bytes; /* The checked part of an incomplete header section. */
    size_t header_size;   /* The size of the header section in the buffer `partial`. */
    /* The size of the pending request if it is large, otherwise 0. */
    size_t pending_bytes;
    /* The number of responses sent so far. Until one of its requests has gone to the
     * core thread (has_requested), the connection counts as unauthenticated and this
     * number is limited to LIMIT_HTTP_PREAUTH_REQUESTS. */
    unsigned preauth_requests;
    uint64_t begun_ms;    /* The time at which the current request or state began. */
    struct bytes partial; /* The header section and the body received so far. */
    struct bytes saved_state;
};

struct http_conn *
http_conn_new(struct http_context *context, uint64_t number, bool is_tls, uint64_t now_ms)
{
    struct http_conn *c = mem_try_calloc(1, sizeof *c);
    if (c == NULL)
        return NULL;
    c->closed.rpc = (struct rpc_msg){.kind = RPC_CLOSED, .conn = number};
    c->context = context;
    c->handler = NO_HANDLER;
    c->is_tls = is_tls;
    c->begun_ms = now_ms;
    return c;
}

static void
set_state(struct http_conn *c, enum conn_state state, const struct http_io *io)
{
    if (state != CONN_BODY) {
        bytes_fini(&c->partial);
        c->context->pending_bytes -= c->pending_bytes;
        c->pending_bytes = 0;
        c->begun_ms = io->now_ms;
        c->has_begun = false;
    }
    c->state = state;
}

/* --- Exchanges --- */

/* Prepares an exchange for a handler call. request is NULL if it could not be parsed or
 * is no longer available. */
static struct http_exchange
exchange_of(struct http_conn *c, const struct http_request *request, struct http_io *io)
{
    if (request != NULL) {
        c->handler = http_context_find(c->context, request);
        c->is_head = slice_equal_text(request->method, "HEAD");
    }
    struct http_exchange x = {
        .request = request,
        .keys = io->keys,
        .now_ms = io->wall_ms,
        .local_region = c->context->filter != NULL ? c->context->filter->local_region : NULL,
        .conn = c->closed.rpc.conn,
        .stream = io->stream,
        .random = http_context_random(c->context),
        .state = c->handler == NO_HANDLER ? NULL : c->context->state[c->handler],
        .options = c->context->handler_options,
        .credential = c->credential,
        .saved_state = c->saved_state,
    };
    c->saved_state = (struct bytes){0};
    return x;
}

/* Inserts the large message body into the response that was just written. */
static void
put_large(const struct http_response *r, struct http_io *io)
{
    if (io->stream != NULL)
        output_borrow(&io->stream->out, r->large, r->body.size - r->large_at);
    else
        output_body_insert(io->out, r->large, r->body.size - r->large_at);
}

/* Tells an AWS SDK how long to wait after status 503. Without a complete header section, the request
 * belongs to the last handler, which accepts all others. */
static void
put_retry_after(const struct http_conn *c, struct http_response *r)
{
    size_t handler = c->handler != NO_HANDLER ? c->handler : c->context->handler_count - 1;
    if (c->context->handlers[handler]->serves_aws)
        bytes_printf(&r->headers, "x-amz-retry-after: %d\r\n",
                     c->may_retry_at_once ? RETRY_ELSEWHERE_MS : RETRY_LATER_MS);
}

/* Writes the exchange's response to the output. If the handler has delayed its next
 * step, writes only one chunk, because more will follow. Moves the saved_state buffer
 * from the exchange back to the connection. */
static void
finish(struct http_conn *c, struct http_exchange *x, struct http_io *io)
{
    struct http_response_style style = {
        .is_http_1_0 = c->framing.is_http_1_0,
        .keeps_alive = c->framing.keeps_alive,
        .is_head_request = c->is_head,
        .cors_origin = c->context->cors_origin,
        .date = http_context_date(c->context, io->wall_ms),
    };
    bool is_last = c->delayed == NULL;
    style.is_streamed = c->is_open || x->is_chunked || !is_last;
    if (style.is_streamed && style.is_http_1_0)
        style.keeps_alive = c->framing.keeps_alive = false;
    if (x->response.status == 503)
        put_retry_after(c, &x->response);
    if (!c->is_open)
        http_response_write(&x->response, &style, io->out);
    if (x->response.large.blob != NULL)
        put_large(&x->response, io);
    if (style.is_streamed)
        http_response_write_chunk(slice_of(x->response.body.data, x->response.body.size), is_last,
                                  style.is_http_1_0, io->out);
    c->is_open = !is_last;
    c->is_head = false;
    bytes_fini(&x->response.headers);
    bytes_fini(&x->response.body);
    if (x->saved_state.capacity > SAVED_STATE_RETAINED_BYTES)
        bytes_fini(&x->saved_state);
    bytes_clear(&x->saved_state);
    c->saved_state = x->saved_state;
}

/* Replaces the response with an error in the format of the connection's handler. */
static void
put_refusal(const struct http_conn *c, struct http_exchange *x, unsigned status)
{
    http_response_plain(&x->response, status);
    if (c->handler != NO_HANDLER && c->context->handlers[c->handler]->refuse != NULL) {
        bytes_clear(&x->response.headers);
        bytes_clear(&x->response.body);
        c->context->handlers[c->handler]->refuse(x);
    }
}

/* Sends an error response and ends the connection. request is NULL if it could not be
 * parsed or is no longer available. */
static void
refuse(struct http_conn *c, const struct http_request *request, unsigned status, struct http_io *io)
{
    struct http_exchange x = exchange_of(c, request, io);
    put_refusal(c, &x, status);
    c->framing.keeps_alive = false;
    finish(c, &x, io);
    c->handler = NO_HANDLER;
    set_state(c, CONN_OVER, io);
}

static void
reply_now(struct http_conn *c, struct http_exchange *x, struct http_io *io)
{
    c->preauth_requests += 1 + (unsigned)(x->response.body.size / PREAUTH_UNIT_BYTES);
    if (!c->has_requested && c->preauth_requests >= LIMIT_HTTP_PREAUTH_REQUESTS)
        c->framing.keeps_alive = false;
    finish(c, x, io);
    c->handler = NO_HANDLER;
    set_state(c, c->framing.keeps_alive ? CONN_HEADER : CONN_OVER, io);
}

/* Responds to OPTIONS and HEAD, and returns false for other methods. HEAD serves only
 * as a liveness check, because it must not have the side effects of GET. */
static bool
reply_by_server(const struct http_context *context, struct http_exchange *x)
{
    const struct http_request *r = x->request;
    if (slice_equal_text(r->method, "OPTIONS"))
        http_response_options(&x->response, r, context->cors_origin != NULL);
    else if (slice_equal_text(r->method, "HEAD"))
        http_response_plain(&x->response, slice_equal_text(r->path, "/") ? 200 : 405);
    else
        return false;
    return true;
}

bool
http_may_be_readiness_check(struct slice data)
{
    const char *line =
        slice_begins_with(data, "H") ? "HEAD " READINESS_PATH " " : "GET " READINESS_PATH " ";
    return data.size == 0 || memcmp(data.data, line, min_u64(data.size, strlen(line))) == 0;
}

/* Responds to a readiness check, and returns false for other requests. The check needs no
 * credential, so the response gives no reason and ends the connection. The target must have no
 * query, because SQS could then be addressing a queue with that name. */
static bool
reply_readiness(struct http_conn *c, struct http_exchange *x, struct http_io *io)
{
    const struct http_request *r = x->request;
    if (io->stream == NULL || !slice_equal_text(r->target, READINESS_PATH) ||
        !(c->is_head || slice_equal_text(r->method, "GET")))
        return false;
    bool is_ready = io->stream->ops->is_ready(io->stream);
    x->response.status = is_ready ? 200 : 503;
    bytes_put_text(&x->response.headers, "Content-Type: text/plain\r\nCache-Control: no-store\r\n");
    bytes_put_text(&x->response.body, is_ready ? "ok\n" : "not ready\n");
    c->framing.keeps_alive = false;
    reply_now(c, x, io);
    return true;
}

/* Returns the memory that a large API request occupies until its reply, or 0 for a
 * small request. A request that receives messages never counts as large, because it
 * may be a long poll, and other requests would have to wait for its memory all that
 * time. */
static size_t
large_request_bytes(const struct api_request *api_request, const struct bytes *saved_state)
{
    size_t size = saved_state->size + api_request->changes.size + api_request->subscription.size;
    for (unsigned i = 0; api_request->send != NULL && i < api_request->entries; i++)
        size += api_request->send[i].publish.body->size;
    return size > LIMIT_HTTP_SMALL_BYTES && api_request->operation != API_RECEIVE ? size : 0;
}

static void
send_to_core(struct http_conn *c, struct rpc_msg *rpc, size_t large_bytes, struct http_io *io)
{
    set_state(c, CONN_WAITING, io);
    c->has_requested = true;
    c->pending_bytes = large_bytes;
    c->context->pending_bytes += c->pending_bytes;
    mail_list_add(io->to_core, &rpc->mail);
}

static unsigned
admit(struct http_conn *c, const struct http_io *io, uint32_t key, size_t large_bytes)
{
    unsigned status = io->admit_cb == NULL ? 0 : io->admit_cb(io->admit_ctx, key, large_bytes);
    if (status == 0)
        c->charged_key = key;
    return status;
}

/* Sends an authenticated admin request to the core thread, or rejects it and ends the connection.
 * Takes ownership of q. */
static void
send_admin_request(struct http_conn *c, struct admin_request *q, struct http_io *io)
{
    size_t large_bytes = q->text.size > LIMIT_HTTP_SMALL_BYTES ? q->text.size : 0;
    /* Skip admission for the later steps of a streamed response, which was admitted
     * before its first chunk. Also skip it on the metrics listener, which has no access
     * keys. */
    const struct access_key *key = c->is_open || io->keys == NULL
                                       ? NULL
                                       : access_key_find(io->keys, slice_from_text(q->login.id));
    unsigned status = key == NULL ? 0 : admit(c, io, key->number, large_bytes);
    if (status != 0) {
        rpc_free(&q->rpc);
        refuse(c, NULL, status, io);
        return;
    }
    if (io->stream != NULL)
        q->address = actor_address_of(stream_peer_host(io->stream));
    c->needs_close_signal = true;
    send_to_core(c, &q->rpc, large_bytes, io);
}

/* Sends an authenticated API request to the core thread, or rejects it. Takes ownership of
 * api_request and of the buffers in x. */
static void
send_api_request(struct http_conn *c,
                 struct http_exchange *x,
                 struct api_request *api_request,
                 struct http_io *io)
{
    size_t large_bytes = large_request_bytes(api_request, &x->saved_state);
    unsigned status = admit(c, io, api_request->key, large_bytes);
    bytes_fini(&x->response.headers);
    bytes_fini(&x->response.body);
    c->saved_state = x->saved_state;
    if (status == 0) {
        c->is_long_poll = api_request->operation == API_RECEIVE &&
                          (!api_request->has_wait || api_request->wait_secs > 0);
        send_to_core(c, &api_request->rpc, large_bytes, io);
        return;
    }
    if (status == 429) {
        /* Send the protocol's quota error, as if the core thread had rejected the
         * request. The connection stays open only if an earlier request was admitted,
         * because it then counts against that request's access key. */
        struct http_exchange rejected = exchange_of(c, NULL, io);
        api_request->code = FAILURE_QUOTA_CONNECTIONS;
        c->context->handlers[c->handler]->build_response(&rejected, api_request);
        c->framing.keeps_alive = c->framing.keeps_alive && c->has_requested;
        reply_now(c, &rejected, io);
    } else {
        refuse(c, NULL, status, io);
    }
    rpc_free(&api_request->rpc);
}

/* Calls the handler's step() and acts on the result. Takes ownership of q. */
static void
step_handler(struct http_conn *c,
             struct http_exchange *x,
             struct admin_request *q,
             struct http_io *io)
{
    c->delayed = NULL;
    q = c->context->handlers[c->handler]->step(x, q);
    c->credential = x->credential;
    if (q == NULL) {
        c->framing.keeps_alive = c->framing.keeps_alive && !x->closes;
        reply_now(c, x, io);
    } else if (x->is_delayed) {
        c->delayed = q;
        c->delay_ms = x->delay_ms;
        if (c->is_open || x->response.status != 0)
            finish(c, x, io);
        set_state(c, CONN_DELAYED, io);
    } else {
        send_admin_request(c, q, io);
    }
}

/* Adds the client's address and User-Agent to its identity. The port is omitted, because one
 * consumer uses many connections. */
static void
identify(struct client_identity *identity, const struct http_request *request, const char *address)
{
    const char *port = address != NULL ? strrchr(address, ':') : NULL;
    if (port != NULL)
        IDENTITY_SET(identity->address, slice_of(address, (size_t)(port - address)));
    identity_read_user_agent(identity, http_header(request, "user-agent"));
}

/* Passes a complete request to its handler. */
static void
dispatch(struct http_conn *c, const struct http_request *request, struct http_io *io)
{
    if (http_filter_respond(c->context->filter, request, io->out)) {
        set_state(c, CONN_OVER, io);
        return;
    }
    /* Reject a large request before it is parsed if too many bytes are pending. Each tenant has a
     * lower limit, which http_io.admit_cb checks. */
    if (c->context->pending_bytes >= LIMIT_HTTP_PENDING_BYTES &&
        request->body.size > LIMIT_HTTP_SMALL_BYTES) {
        refuse(c, request, 503, io);
        return;
    }
    struct http_exchange x = exchange_of(c, request, io);
    if (reply_readiness(c, &x, io))
        return;
    if (c->handler != NO_HANDLER && c->context->handlers[c->handler]->step != NULL) {
        step_handler(c, &x, NULL, io);
        return;
    }
    struct api_request *api_request = NULL;
    bool is_replied = reply_by_server(c->context, &x);
    if (!is_replied && c->handler != NO_HANDLER && io->keys != NULL && io->keys->is_suspended) {
        /* The node accepts no access key while it is out of contact with the leader.
         * Send 503, because clients retry after that status but not after an error for
         * an unknown key. */
        bytes_fini(&x.saved_state);
        c->may_retry_at_once = true;
        refuse(c, request, 503, io);
        return;
    }
    if (!is_replied && c->handler != NO_HANDLER)
        api_request = c->context->handlers[c->handler]->build_request(&x);
    else if (!is_replied)
        http_response_plain(&x.response, 404);
    c->credential = x.credential;
    if (api_request == NULL && x.response.status == 403 && io->keys != NULL && io->keys->may_be_old)
        put_refusal(c, &x, 503); /* The leader may have the key or the permission. */
    if (api_request == NULL) {
        reply_now(c, &x, io);
        return;
    }
    if (api_has_identity(api_request))
        identify(&api_request->identity, request, io->peer_address);
    else if (api_request->actor.kind == ACTOR_KEY && io->stream != NULL)
        api_request->actor.address = actor_address_of(stream_peer_host(io->stream));
    api_request->generation = c->credential.generation;
    send_api_request(c, &x, api_request, io);
}

/* --- Parsing --- */

/* Returns true if the client uses TLS, including when a trusted proxy terminates it. */
static bool
has_tls(const struct http_conn *c, const struct http_request *r, const struct stream *s)
{
    return c->is_tls || (s != NULL && s->http_proxies != NULL &&
                         header_token_equal(http_header(r, "x-forwarded-proto"), "https"));
}

static void
skip(struct slice *data, size_t size)
{
    /* Avoid pointer arithmetic on an empty slice, whose pointer may be NULL. */
    if (size > 0)
        *data = slice_after(*data, size);
}

/* Copies the header section of a request whose body is incomplete or chunked. The body
 * is later appended to the copy. */
static void
begin_body(struct http_conn *c, struct slice header, bool is_first, struct http_io *io)
{
    bytes_put_slice(&c->partial, header);
    c->header_size = header.size;
    c->chunks = (struct http_chunks){0};
    if (c->framing.expects_continue && !c->framing.is_http_1_0 && is_first)
        bytes_put_text(io->out, "HTTP/1.1 100 Continue\r\n\r\n");
    set_state(c, CONN_BODY, io);
}

/* Processes a complete header section. header includes the CR LF of its last line, and
 * data is the input after the empty line. */
static void
use_header(struct http_conn *c, struct slice header, struct slice *data, struct http_io *io)
{
    struct http_request request;
    unsigned status = http_request_read(header, &request, &c->framing);
    request.is_tls = has_tls(c, &request, io->stream);
    if (io->stream != NULL)
        forwarded_apply(io->stream, header);
    if (status == 0 && !c->framing.is_chunked && c->framing.length > c->context->max_body_bytes)
        status = 413;
    if (status != 0) {
        bool is_readable = status != 400 && status != 431 && status != 505;
        refuse(c, is_readable ? &request : NULL, status, io);
    } else if (c->framing.is_chunked || c->framing.length > data->size) {
        begin_body(c, header, data->size == 0, io);
    } else {
        request.body = slice_of(data->data, (size_t)c->framing.length);
        skip(data, request.body.size);
        dispatch(c, &request, io);
    }
}

/* Returns the first CR LF CR LF in text, or NULL. For a typical header section, a search for each
 * line feed is several times faster than memmem(). */
static const uint8_t *
find_header_end(struct slice text)
{
    for (size_t at = 3; at < text.size; at++) {
        const uint8_t *lf = memchr(text.data + at, '\n', text.size - at);
        if (lf == NULL)
            break;
        if (memcmp(lf - 3, "\r\n\r", 3) == 0)
            return lf - 3;
        at = (size_t)(lf - text.data);
    }
    return NULL;
}

/* Parses a header section. Returns false if it must wait for more input or for output
 * space. */
static bool
step_header(struct http_conn *c, struct slice *data, struct http_io *io)
{
    if (io->unsent + io->out->size - io->begin > LIMIT_HTTP_UNSENT_BYTES)
        return false;
    while (data->size >= 2 && memcmp(data->data, "\r\n", 2) == 0)
        skip(data, 2); /* Old clients send an extra CR LF after a body. */
    if (data->size == 0 || (data->size == 1 && data->data[0] == '\r'))
        return false;
    if (!c->has_begun) {
        c->has_begun = true;
        c->begun_ms = io->now_ms;
    }
    size_t seen = min_u64(data->size, c->context->max_header_bytes);
    /* Do not scan a slowly sent section again. Its end can begin in the last three old bytes. */
    size_t from = excess_u64(min_u64(c->scanned_bytes, seen), 3);
    const uint8_t *end = find_header_end(slice_of(data->data + from, seen - from));
    c->scanned_bytes = end == NULL ? seen : 0;
    size_t size = end == NULL ? seen : (size_t)(end - data->data) + 2;
    struct slice header = slice_of(data->data, size);
    if (header_is_invalid_after(header, from)) {
        refuse(c, NULL, 400, io);
    } else if (end != NULL) {
        skip(data, size + 2);
        use_header(c, header, data, io);
    } else if (seen == c->context->max_header_bytes) {
        refuse(c, NULL, memmem(header.data, size, "\r\n", 2) == NULL ? 414 : 431, io);
    } else {
        return false;
    }
    return true;
}

/* Dispatches the buffered request if status is 0, and otherwise rejects it with that
 * status. */
static void
use_partial(struct http_conn *c, unsigned status, struct http_io *io)
{
    /* Take over the buffer, because the request points into it and set_state() would
     * free it. */
    struct bytes partial = c->partial;
    struct slice header = slice_of(partial.data, c->header_size);
    struct http_request request;
    struct http_framing framing;
    unsigned before = http_request_read(header, &request, &framing);
    assert(before == 0); /* The same header section was parsed successfully before. */
    request.is_tls = has_tls(c, &request, io->stream);
    request.body = slice_of(slice_end(header), partial.size - header.size);
    c->partial = (struct bytes){0};
    if (status == 0)
        dispatch(c, &request, io);
    else
        refuse(c, &request, status, io);
    bytes_fini(&partial);
}

static enum status
parse_body(struct http_conn *c, struct slice *data)
{
    size_t have = c->partial.size - c->header_size;
    if (c->framing.is_chunked)
        return http_chunks_parse(&c->chunks, data, c->context->max_body_bytes - have, &c->partial);
    size_t left = (size_t)c->framing.length - have;
    size_t size = data->size < left ? data->size : left;
    bytes_put(&c->partial, data->data, size);
    skip(data, size);
    return size == left ? ST_OK : ST_AGAIN;
}

static bool
step_body(struct http_conn *c, struct slice *data, struct http_io *io)
{
    enum status status = parse_body(c, data);
    if (status == ST_AGAIN)
        return false;
    use_partial(c, status == ST_OK ? 0 : status == ST_RANGE ? 413 : 400, io);
    return true;
}

static bool
step(struct http_conn *c, struct slice *data, struct http_io *io)
{
    switch (c->state) {
    case CONN_HEADER:
        return step_header(c, data, io);
    case CONN_BODY:
        return step_body(c, data, io);
    case CONN_WAITING:
    case CONN_DELAYED:
        return false;
    case CONN_OVER:
        skip(data, data->size);
        return false;
    }
    return false;
}

size_t
http_conn_parse(struct http_conn *c, struct slice data, struct http_io *io)
{
    size_t size = data.size;
    io->begin = io->out->size;
    while (step(c, &data, io))
        ;
    return size - data.size;
}

static void
drop_delayed(struct http_conn *c)
{
    if (c->delayed != NULL)
        rpc_free(&c->delayed->rpc);
    c->delayed = NULL;
}

bool
http_conn_stop_reuse(struct http_conn *c)
{
    if (c->state == CONN_HEADER)
        return false;
    c->framing.keeps_alive = false;
    return true;
}

/* A streamed response ends without its terminating chunk, so the client can detect that
 * it is incomplete. */
void
http_conn_end(struct http_conn *c, unsigned status, struct http_io *io)
{
    c->needs_close_signal = c->needs_close_signal || c->state == CONN_WAITING;
    drop_delayed(c);
    if (c->state == CONN_BODY)
        use_partial(c, status, io);
    else if ((http_conn_is_waiting(c) && !c->is_open) || (c->state == CONN_HEADER && c->has_begun))
        refuse(c, NULL, status, io);
    set_state(c, CONN_OVER, io);
}

/* An SDK counts an error against its few attempts, which the restarts of three nodes can use up during
 * one long poll. After an empty reply, the application simply polls again. */
void
http_conn_stop(struct http_conn *c, struct http_io *io)
{
    struct api_request *empty =
        c->state == CONN_WAITING && c->is_long_poll
            ? api_request_new(API_RECEIVE, c->closed.rpc.conn, slice_of(NULL, 0), 1)
            : NULL;
    c->may_retry_at_once = true;
    if (empty == NULL) {
        http_conn_end(c, 503, io);
        return;
    }
    c->needs_close_signal = true; /* The core thread still has the real request. */
    c->framing.keeps_alive = false;
    http_conn_deliver(c, &empty->rpc, io);
}

/* Ends a connection whose credential was revoked. If a streamed response is in
 * progress, its handler runs once more, finds the key invalid and completes the
 * response. A partly received request may use another credential, so it gets status
 * 503, after which clients retry. */
static void
end_revoked(struct http_conn *c, struct http_io *io)
{
    if (c->state == CONN_DELAYED && c->is_open) {
        struct http_exchange x = exchange_of(c, NULL, io);
        step_handler(c, &x, c->delayed, io);
    }
    c->may_retry_at_once = true;
    http_conn_end(c, 503, io);
}

void
http_conn_deliver(struct http_conn *c, struct rpc_msg *rpc, struct http_io *io)
{
    if (rpc->kind == RPC_ADMIN_REQUEST && c->state == CONN_WAITING) {
        struct http_exchange x = exchange_of(c, NULL, io);
        step_handler(c, &x, CONTAINER_OF(rpc, struct admin_request, rpc), io);
        if (c->is_revoked)
            end_revoked(c, io);
        return;
    }
    if (rpc->kind == RPC_API_REQUEST && c->state == CONN_WAITING) {
        struct http_exchange x = exchange_of(c, NULL, io);
        c->context->handlers[c->handler]->build_response(&x, (struct api_request *)(void *)rpc);
        /* If the queue is moving to another cluster, close the connection after the reply.
         * The client then resolves the host name again and can reach that cluster. */
        if (CONTAINER_OF(rpc, struct api_request, rpc)->code == FAILURE_MOVING)
            c->framing.keeps_alive = false;
        reply_now(c, &x, io);
    } else if (rpc->kind == RPC_CLOSE) {
        c->is_revoked = c->is_revoked || rpc->end_reason == END_REVOKED;
        c->may_retry_at_once = true;
        http_conn_end(c, rpc->end_reason == END_REVOKED ? 403 : 503, io);
    }
    rpc_free(rpc);
}

void
http_conn_check_access(struct http_conn *c, struct http_io *io)
{
    if (c->credential.key == KEY_NONE)
        return;
    if (access_key_of(io->keys, c->credential) == NULL ||
        (c->charged_key != KEY_NONE && access_key_by_number(io->keys, c->charged_key) == NULL)) {
        c->is_revoked = true;
        c->framing.keeps_alive = false;
        if (c->state != CONN_WAITING)
            end_revoked(c, io);
    } else if (c->state == CONN_DELAYED && c->is_open && !http_conn_wants_output_space(c)) {
        /* Resume the streamed response now, so that its handler checks the key's
         * permissions. */
        c->delay_ms = 0;
    }
}

bool
http_conn_is_revoked(const struct http_conn *c)
{
    return c->is_revoked;
}

void
http_conn_tick(struct http_conn *c, bool has_capacity, struct http_io *io)
{
    bool is_due = io->now_ms >= http_conn_deadline(c);
    bool wanted_space = http_conn_wants_output_space(c);
    if (c->state == CONN_DELAYED && has_capacity && (is_due || wanted_space)) {
        struct http_exchange x = exchange_of(c, NULL, io);
        step_handler(c, &x, c->delayed, io);
    } else if (c->state == CONN_DELAYED && is_due && !wanted_space) {
        c->delay_ms = LIMIT_STREAM_STUCK_MS;
    } else if (is_due) {
        http_conn_end(c, 408, io);
    }
}

bool
http_conn_wants_output_space(const struct http_conn *c)
{
    return c->state == CONN_DELAYED && c->delay_ms == LIMIT_STREAM_STUCK_MS;
}

uint64_t
http_conn_deadline(const struct http_conn *c)
{
    switch (c->state) {
    case CONN_HEADER:
        return c->begun_ms + (c->has_begun ? LIMIT_HTTP_HEADER_MS : LIMIT_HTTP_IDLE_MS);
    case CONN_BODY:
        return c->begun_ms + LIMIT_HTTP_REQUEST_MS;
    case CONN_DELAYED:
        return c->begun_ms + c->delay_ms;
    case CONN_WAITING:
    case CONN_OVER:
        break;
    }
    return UINT64_MAX;
}

bool
http_conn_is_waiting(const struct http_conn *c)
{
    return c->state == CONN_WAITING || c->state == CONN_DELAYED;
}

bool
http_conn_has_requested(const struct http_conn *c)
{
    return c->has_requested;
}

struct http_memory
http_conn_memory(const struct http_conn *c)
{
    size_t body_size =
        c->framing.is_chunked ? c->context->max_body_bytes : (size_t)c->framing.length;
    return (struct http_memory){
        .held_bytes = c->delayed != NULL ? c->delayed->text.capacity : c->partial.capacity,
        .max_bytes = c->state == CONN_BODY ? c->header_size + body_size : 0,
        .pending_bytes = c->pending_bytes,
    };
}

bool
http_conn_has_ended(const struct http_conn *c)
{
    return c->state == CONN_OVER;
}

void
http_conn_close(struct http_conn *c, struct http_io *io)
{
    bool is_with_core = c->state == CONN_WAITING || c->needs_close_signal;
    set_state(c, CONN_OVER, io);
    drop_delayed(c);
    bytes_fini(&c->saved_state);
    if (is_with_core)
        mail_list_add(io->to_core, &c->closed.rpc.mail);
    else
        mem_free(c);
}
