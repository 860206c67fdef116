/* Door: a stream (protocol/stream.h) around a connection of the server.
 *
 * While an exchange waits the socket is read on, so that a client that hangs up is seen.
 * The socket is left alone until the answer only when a request has come after it, or
 * when the call or its reply is long: its memory has to count, though its client hangs up. */
#include "protocol/http/http.h"

#include "base/mem.h"
#include "protocol/http/server.h"

struct tools {
    struct http_options options;
    struct http_site site;
    struct mail_chain parcels; /* for options.put_cb */
};

static void *
thread_new(const void *options)
{
    struct tools *t = mem_try_calloc(1, sizeof(*t));
    if (t == NULL)
        return NULL;
    t->options = *(const struct http_options *)options;
    http_site_init(&t->site, t->options.doors, t->options.door_count,
                   t->options.cors_origin, t->options.random_cb(t->options.context));
    return t;
}

static void
thread_free(void *tools)
{
    struct tools *t = tools;
    if (t == NULL)
        return;
    http_site_fini(&t->site);
    mem_free(t);
}

static struct mail_chain *
to_core(struct stream *s)
{
    struct tools *t = s->tools;
    return t->options.put_cb != NULL ? &t->parcels : &s->turn->to_core;
}

static void
put_parcels(struct tools *t)
{
    if (t->parcels.first != NULL)
        t->options.put_cb(t->options.put_context, &t->parcels);
}

static struct http_io
begin(struct stream *s, struct access_keys **ret_keys)
{
    const struct tools *t = s->tools;
    *ret_keys = t->options.keys_cb(t->options.context);
    return (struct http_io){
        .now_ms = s->turn->now_ms,
        .wall_ms = t->options.wall_ms_cb(t->options.context),
        .keys = *ret_keys,
        .unsent = stream_may_ask(s) ? 0 : SIZE_MAX / 2,
        .out = output_begin(&s->out),
        .to_core = to_core(s),
    };
}

static void
tell_memory(struct stream *s)
{
    struct http_memory memory = http_conn_memory(s->state);
    s->unanswered_bytes = memory.asked_bytes;
    s->is_busy = memory.asked_bytes > 0;
    s->partial.held_bytes = memory.held_bytes;
    s->partial.most_bytes = memory.most_bytes;
    if (memory.most_bytes == 0)
        s->partial.since_ms = 0;
    else if (s->partial.since_ms == 0)
        s->partial.since_ms = s->turn->now_ms;
}

/* has_rest: something was left. */
static void
finish(struct stream *s, struct access_keys *keys, bool has_rest)
{
    const struct http_conn *c = s->state;
    bool is_waiting = http_conn_is_waiting(c);
    access_keys_put(keys);
    put_parcels(s->tools);
    /* Only who signed well can make the core do something. */
    s->is_known = http_conn_has_called(c);
    s->wants_room = http_conn_wants_room(c);
    s->unanswered_requests = !is_waiting ? 0 : has_rest ? LIMIT_UNANSWERED_REQUESTS : 1;
    tell_memory(s);
    s->due_ms = http_conn_deadline(c);
    if (http_conn_is_over(c) && s->ending == ENDING_NONE)
        s->ending = ENDING_ANSWERED;
}

static void *
open_state(struct stream *s)
{
    struct tools *t = s->tools;
    struct http_conn *c =
        http_conn_new(&t->site, s->number, t->options.has_tls, s->turn->now_ms);
    if (c != NULL)
        s->due_ms = http_conn_deadline(c);
    return c;
}

static void
close_state(struct stream *s)
{
    struct http_io io = {.now_ms = s->turn->now_ms, .to_core = to_core(s)};
    http_conn_close(s->state, &io);
    put_parcels(s->tools);
}

/* Estimates the size of a large reply in bytes, or returns 0 for any other reply.
 *
 * A receive reserves nothing, because thousands of long polls may wait at once. Its reply
 * only refers to the bodies, until the connection converts them to output. */
static size_t
large_reply_bytes(const struct parcel *parcel)
{
    if (parcel->kind != PARCEL_CALL)
        return 0;
    const struct call *call = CONTAINER_OF(parcel, const struct call, parcel);
    if (call->verb == CALL_QUEUE_LIST || call->verb == CALL_QUEUE_SOURCES)
        return sizeof(*call) + (size_t)call->count * (1 + CALL_NAME_BYTES);
    return call->verb == CALL_PEEK ? LIMIT_RECEIVE_BYTES : 0;
}

static size_t
take(struct stream *s, uint8_t *data, size_t size)
{
    struct access_keys *keys;
    struct mail_chain asked = {NULL, NULL};
    struct http_io io = begin(s, &keys);
    io.to_core = &asked;
    size_t used = http_conn_take(s->state, slice_of(data, size), &io);
    if (asked.first != NULL) {
        assert(asked.first == asked.last); /* The connection now waits for the reply. */
        struct parcel *request = CONTAINER_OF(asked.first, struct parcel, mail);
        size_t reply_bytes = large_reply_bytes(request);
        if (reply_bytes > 0)
            stream_ask_large(s, request, reply_bytes);
        else
            mail_chain_add(to_core(s), &request->mail);
    }
    finish(s, keys, used < size);
    return used;
}

static void
give(struct stream *s, struct parcel *parcel)
{
    struct access_keys *keys;
    struct http_io io = begin(s, &keys);
    if (parcel->kind == PARCEL_CALL)
        s->large_reply_bytes = 0;
    http_conn_deliver(s->state, parcel, &io);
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
turn(struct stream *s)
{
    struct access_keys *keys;
    struct http_io io = begin(s, &keys);
    http_conn_turn(s->state, output_unsent_bytes(&s->out) <= LIMIT_HTTP_UNSENT_BYTES,
                   &io);
    finish(s, keys, false);
}

static void
end(struct stream *s, enum farewell why)
{
    switch (why) {
    case FAREWELL_STOPPING:
    case FAREWELL_NO_ROOM:
        end_with(s, 503);
        break;
    case FAREWELL_TOO_SLOW:
        end_with(s, 408);
        break;
    case FAREWELL_NO_TLS:
        bytes_put_text(output_begin(&s->out),
                       "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\n"
                       "Connection: close\r\nContent-Length: 26\r\n\r\n"
                       "This port wants https://.\n");
        break;
    }
}

const struct protocol *
http_protocol(void)
{
    static const struct protocol protocol = {
        .name = "http",
        .thread_new = thread_new,
        .thread_free = thread_free,
        .open = open_state,
        .close = close_state,
        .take = take,
        .give = give,
        .turn = turn,
        .end = end,
    };
    return &protocol;
}
