/* Implements the line protocol that line.h describes. This is the smallest example of a
 * struct protocol.
 *
 * parse() converts input lines to requests for the core. deliver() converts the core's
 * replies and deliveries to output lines. tick() writes output that was deferred.
 *
 * This is test code: it logs in with a fixed password and does not validate the
 * argument of END. */
#include "line.h"

#include "base/mem.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define SUBSCRIBERS_MAX 8
#define LINE_MAX        1000

struct line {
    struct login *logins[SUBSCRIBERS_MAX];
    uint32_t count;
    unsigned long blocks; /* The number of GET blocks that remain to be written. */
};

/* Sends a login request for a new subscriber. Each subscriber has its own client id on
 * the connection. */
static void
subscribe(struct stream *s, struct slice queue)
{
    struct line *l = s->state;
    uint64_t number;
    if (l->count == SUBSCRIBERS_MAX || s->ops->find_queue(s, queue, &number) != ST_OK) {
        s->ending = ENDING_REFUSED;
        return;
    }
    struct request *r =
        request_new(RPC_LOGIN, rpc_client_id(s->number, l->count), slice_of(NULL, 0));
    r->login->queue = number;
    r->login->role = ROLE_SUBSCRIBER;
    r->login->password_size = 4;
    memcpy(r->login->password, "good", 4);
    l->logins[l->count++] = s->ops->log_in(s, r);
}

/* Executes one command. line excludes the newline and is longer than 4 bytes. */
static void
on_line(struct stream *s, struct slice line)
{
    struct line *l = s->state;
    struct slice rest = slice_of(line.data + 4, line.size - 4);
    if (memcmp(line.data, "SUB ", 4) == 0) {
        subscribe(s, rest);
    } else if (memcmp(line.data, "PUB ", 4) == 0 || memcmp(line.data, "TRY ", 4) == 0) {
        struct request *r = request_new(RPC_PUBLISH, s->number, slice_of(NULL, 0));
        r->publish.body = blob_copy(rest);
        s->is_busy = true;
        s->is_retrying = line.data[0] == 'T';
        s->unconfirmed = s->is_retrying;
        size_t size = s->is_retrying ? strtoul((const char *)rest.data, NULL, 10) : line.size;
        stream_send_request(s, r, size, 3);
    } else if (memcmp(line.data, "GET ", 4) == 0) {
        l->blocks = strtoul((const char *)rest.data, NULL, 10);
        s->due_ms = s->tick->now_ms;
    } else if (memcmp(line.data, "CPU ", 4) == 0) {
        usleep(1000 * (unsigned)strtoul((const char *)rest.data, NULL, 10));
        bytes_printf(output_begin(&s->out), "%015llu\n", (unsigned long long)s->tick->now_ms);
    } else if (memcmp(line.data, "HBT ", 4) == 0) {
        s->wants_heartbeats = true;
    } else {
        s->ops->log_out(s, l->logins[rest.data[0] - '0']);
    }
}

/* Executes the complete lines in data and returns the number of bytes consumed. */
static size_t
parse(struct stream *s, uint8_t *data, size_t size)
{
    size_t at = 0;
    uint8_t *end = data;
    while (stream_may_request(s) && (end = memchr(data + at, '\n', size - at)) != NULL) {
        struct slice line = slice_of(data + at, (size_t)(end - data) - at);
        if (line.size <= 4)
            s->ending = ENDING_MALFORMED;
        else
            on_line(s, line);
        at += line.size + 1;
        if (slice_begins_with(line, "CPU "))
            break;
    }
    if (end == NULL && size - at > LINE_MAX)
        s->ending = ENDING_TOO_LONG;
    return at;
}

/* Writes the output for a reply or delivery from the core, and frees rpc. */
static void
deliver(struct stream *s, struct rpc_msg *rpc)
{
    const struct line *l = s->state;
    uint32_t client = rpc_client(rpc->conn);
    struct bytes *out = output_begin_delivery(&s->out);
    if (rpc->kind == RPC_DELIVERY) {
        const struct delivery *d = CONTAINER_OF(rpc, const struct delivery, rpc);
        bytes_printf(out, "%u %.*s\n", client, (int)d->fields.body_size, d->body->data);
        output_end_delivery(&s->out, l->logins[client], d->charge_bytes);
    } else if (rpc->kind == RPC_LOGIN) {
        const struct request *r = CONTAINER_OF(rpc, const struct request, rpc);
        bytes_printf(out, "%s %u\n", r->reply.code == 0 ? "ok" : "no", client);
        s->is_authenticated = s->is_authenticated || r->reply.code == 0;
    } else if (rpc->kind == RPC_PUBLISH) {
        s->is_busy = s->is_retrying = false;
        s->unconfirmed = 0;
        /* tick() writes the reply. */
        s->due_ms = s->tick->now_ms;
    }
    rpc_free(rpc);
}

/* Writes the next GET block, or the deferred reply to PUB. */
static void
tick(struct stream *s)
{
    struct line *l = s->state;
    struct bytes *out = output_begin(&s->out);
    if (l->blocks > 0) {
        memset(bytes_extend(out, LINE_BLOCK_BYTES), '.', LINE_BLOCK_BYTES);
        s->wants_output_space = --l->blocks > 0;
    } else {
        bytes_put_text(out, "ok\n");
    }
    s->due_ms = UINT64_MAX;
}

static void
heartbeat(struct stream *s)
{
    bytes_put_text(output_begin(&s->out), "alive\n");
}

static void *
open_state(struct stream *s)
{
    (void)s;
    return mem_calloc(1, sizeof(struct line));
}

static void
close_state(struct stream *s)
{
    mem_free(s->state);
}

static bool
announce_stop(struct stream *s)
{
    (void)s;
    return false;
}

/* Writes a last line if the connection is closed because the server is stopping. */
static void
end(struct stream *s, enum close_reason reason)
{
    if (reason == CLOSE_REASON_STOPPING)
        bytes_put_text(output_begin(&s->out), "bye\n");
}

const struct protocol *
line_protocol(void)
{
    static const struct protocol protocol = {
        .name = "line",
        .tls_header = {(const uint8_t *)LINE_TLS, sizeof(LINE_TLS) - 1},
        .open = open_state,
        .close = close_state,
        .parse = parse,
        .deliver = deliver,
        .tick = tick,
        .heartbeat = heartbeat,
        .announce_stop = announce_stop,
        .end = end,
    };
    return &protocol;
}
