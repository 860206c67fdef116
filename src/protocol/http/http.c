/* Adapts a connection of the HTTP server (server.h) to the stream interface
 * (protocol/stream.h).
 *
 * While an exchange waits for its reply, the socket is still read, so that a client's
 * disconnect is detected. Reading pauses until the reply arrives in only two cases: a
 * pipelined request has arrived, or the API request or its reply is large. The memory
 * of a large request must remain accounted for even if its client disconnects. */
#include "protocol/http/http.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "protocol/http/server.h"

struct http_thread_context {
    struct http_options options;
    struct http_context context;
    /* The RPC messages for the core thread that wait to be passed to options.put_cb. */
    struct mail_list rpcs;
};

static void *
thread_new(const void *options)
{
    struct http_thread_context *t = mem_try_calloc(1, sizeof(*t));
    if (t == NULL)
        return NULL;
    t->options = *(const struct http_options *)options;
    http_context_init(&t->context, t->options.handlers, t->options.handler_count,
                      t->options.cors_origin, t->options.random_cb(t->options.context));
    t->context.filter = t->options.filter;
    t->context.handler_options = t->options.handler_options;
    if (t->options.max_header_bytes != 0)
        t->context.max_header_bytes = t->options.max_header_bytes;
    return t;
}

static void
thread_free(void *state)
{
    struct http_thread_context *t = state;
    if (t == NULL)
        return;
    http_context_fini(&t->context);
    mem_free(t);
}

static struct mail_list *
to_core(struct stream *s)
{
    struct http_thread_context *t = s->thread_context;
    return t->options.put_cb != NULL ? &t->rpcs : &s->tick->to_core;
}

static void
put_rpcs(struct http_thread_context *t)
{
    if (t->rpcs.first != NULL)
        t->options.put_cb(t->options.put_context, &t->rpcs);
}

/* Implements http_io.admit_cb. src/net limits a tenant's pending bytes by pausing its
 * authenticated connections. That cannot stop the first request of a new connection, so
 * this function also checks the limit. */
static unsigned
admit_cb(void *ctx, uint32_t key, size_t large_bytes)
{
    struct stream *s = ctx;
    const struct http_thread_context *t = s->thread_context;
    if (!s->ops->admit(s, key))
        return 429;
    if (large_bytes == 0)
        return 0;
    uint64_t used = min_u64(t->context.pending_bytes, LIMIT_HTTP_PENDING_BYTES);
    return quota_allows(QUOTA_AUTO, s->ops->tenant_pending_bytes(s), large_bytes,
                        LIMIT_HTTP_PENDING_BYTES - used)
               ? 0
               : 503;
}

static struct http_io
begin(struct stream *s, struct access_keys **ret_keys)
{
    const struct http_thread_context *t = s->thread_context;
    *ret_keys = t->options.keys_cb(t->options.context);
    return (struct http_io){
        .now_ms = s->tick->now_ms,
        .wall_ms = t->options.wall_ms_cb(t->options.context),
        .keys = *ret_keys,
        .peer_address = s->peer_address,
        .stream = s,
        .unsent = stream_may_request(s) ? 0 : SIZE_MAX / 2,
        .out = output_begin(&s->out),
        .to_core = to_core(s),
        .admit_cb = admit_cb,
        .admit_ctx = s,
    };
}

static void
report_memory(struct stream *s)
{
    struct http_memory memory = http_conn_memory(s->state);
    s->pending_bytes = memory.pending_bytes;
    s->is_busy = memory.pending_bytes > 0;
    s->partial.held_bytes = memory.held_bytes;
    s->partial.max_bytes = memory.max_bytes;
    if (memory.max_bytes == 0)
        s->partial.since_ms = 0;
    else if (s->partial.since_ms == 0)
        s->partial.since_ms = s->tick->now_ms;
}

/* Copies the connection's state to the stream at the end of a callback. has_rest is
 * true if some input was not consumed. */
static void
finish(struct stream *s, struct access_keys *keys, bool has_rest)
{
    const struct http_conn *c = s->state;
    bool is_waiting = http_conn_is_waiting(c);
    access_keys_put(keys);
    put_rpcs(s->thread_context);
    /* The connection counts as authenticated once a request has gone to the core
     * thread, because a handler sends only correctly signed requests there. */
    s->is_authenticated = http_conn_has_requested(c);
    s->wants_output_space = http_conn_wants_output_space(c);
    s->pending_requests = !is_waiting ? 0 : has_rest ? LIMIT_PENDING_REQUESTS : 1;
    report_memory(s);
    s->due_ms = http_conn_deadline(c);
    if (http_conn_has_ended(c) && s->ending == ENDING_NONE) {
        s->is_revoked = http_conn_is_revoked(c);
        s->ending = ENDING_CLOSE_HANDSHAKE;
    }
}

static void *
open_state(struct stream *s)
{
    struct http_thread_context *t = s->thread_context;
    struct http_conn *c =
        http_conn_new(&t->context, s->number, t->options.has_tls, s->tick->now_ms);
    if (c != NULL)
        s->due_ms = http_conn_deadline(c);
    return c;
}

static void
close_state(struct stream *s)
{
    struct http_io io = {.now_ms = s->tick->now_ms, .to_core = to_core(s)};
    http_conn_close(s->state, &io);
    put_rpcs(s->thread_context);
}

/* The estimated size of one topic or subscription in a reply that lists them. */
#define SUBSCRIPTION_ROW_BYTES 1024

/* Returns the estimated size in bytes of the reply to `rpc` if that reply is large
 * enough to need a reservation in the output budget. Returns 0 otherwise.
 *
 * A request that receives messages reserves nothing, because thousands of long polls
 * may wait at once. Its reply holds only references to the message bodies until the
 * connection converts them to output. */
static size_t
large_reply_bytes(const struct rpc_msg *rpc)
{
    if (rpc->kind != RPC_API_REQUEST)
        return 0;
    const struct api_request *api_request = CONTAINER_OF(rpc, const struct api_request, rpc);
    if (api_request->operation == API_QUEUE_LIST || api_request->operation == API_QUEUE_SOURCES)
        return sizeof(*api_request) +
               (size_t)api_request->count *
                   (1 + API_NAME_BYTES +
                    (api_request->wants_metadata ? sizeof(struct api_queue) : 0));
    if (api_request->operation == API_TOPIC_LIST || api_request->operation == API_SUBSCRIPTION_LIST)
        return (size_t)API_TOPIC_PAGE * SUBSCRIPTION_ROW_BYTES;
    return api_request->operation == API_PEEK ? LIMIT_RECEIVE_BYTES : 0;
}

static size_t
parse(struct stream *s, uint8_t *data, size_t size)
{
    if (s->awaits_leader && !http_may_be_readiness_check(slice_of(data, size))) {
        s->is_busy = true;
        return 0;
    }
    struct access_keys *keys;
    struct mail_list pending = {NULL, NULL};
    struct http_io io = begin(s, &keys);
    io.to_core = &pending;
    size_t used = http_conn_parse(s->state, slice_of(data, size), &io);
    if (pending.first != NULL) {
        assert(pending.first == pending.last); /* The connection now waits for the reply. */
        struct rpc_msg *request = CONTAINER_OF(pending.first, struct rpc_msg, mail);
        size_t reply_bytes = large_reply_bytes(request);
        if (reply_bytes > 0)
            stream_send_large_request(s, request, reply_bytes);
        else
            mail_list_add(to_core(s), &request->mail);
    }
    finish(s, keys, used < size);
    return used;
}

static void
deliver(struct stream *s, struct rpc_msg *rpc)
{
    struct access_keys *keys;
    struct http_io io = begin(s, &keys);
    if (rpc->kind == RPC_API_REQUEST)
        s->large_reply_bytes = 0;
    http_conn_deliver(s->state, rpc, &io);
    finish(s, keys, false);
}

static void
end_with(struct stream *s, unsigned status)
{
    struct access_keys *keys;
    struct http_io io = begin(s, &keys);
    http_conn_end(s->state, status, &io);
    finish(s, keys, false);
}

static void
stop(struct stream *s)
{
    struct access_keys *keys;
    struct http_io io = begin(s, &keys);
    http_conn_stop(s->state, &io);
    finish(s, keys, false);
}

static void
tick(struct stream *s)
{
    struct access_keys *keys;
    struct http_io io = begin(s, &keys);
    bool is_receiving = s->partial.max_bytes > 0;
    bool is_drained = output_unsent_bytes(&s->out) <= LIMIT_HTTP_UNSENT_BYTES;
    http_conn_tick(s->state, is_drained, &io);
    if (http_conn_has_ended(s->state) && (is_receiving || !is_drained))
        s->cutoff = is_receiving ? CUTOFF_SLOW_WRITER : CUTOFF_SLOW_READER;
    finish(s, keys, false);
}

static void
check_access(struct stream *s)
{
    struct access_keys *keys;
    struct http_io io = begin(s, &keys);
    http_conn_check_access(s->state, &io);
    /* Input stays paused if a pipelined request waits behind the current one. */
    finish(s, keys, s->pending_requests > 1);
}

static bool
stop_reuse(struct stream *s)
{
    return http_conn_stop_reuse(s->state);
}

static void
end(struct stream *s, enum close_reason reason)
{
    switch (reason) {
    case CLOSE_REASON_STOPPING:
        stop(s);
        break;
    case CLOSE_REASON_NO_MEMORY:
        end_with(s, 503);
        break;
    case CLOSE_REASON_TOO_SLOW:
        end_with(s, 408);
        break;
    case CLOSE_REASON_NO_TLS:
        bytes_put_text(output_begin(&s->out),
                       "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\n"
                       "Connection: close\r\nContent-Length: 29\r\n\r\n"
                       "This port requires https://.\n");
        break;
    }
}

const struct protocol *
http_protocol(void)
{
    static const struct protocol protocol = {
        .name = "http",
        .reports_readiness = true,
        .thread_new = thread_new,
        .thread_free = thread_free,
        .open = open_state,
        .close = close_state,
        .parse = parse,
        .deliver = deliver,
        .tick = tick,
        .check_access = check_access,
        .stop_reuse = stop_reuse,
        .end = end,
    };
    return &protocol;
}
