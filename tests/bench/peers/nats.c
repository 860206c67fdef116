/* NATS JetStream for the load generator. The stream and its pull consumer "c" must exist. */
#include "tests/bench/peers/generator.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void
send_connect(struct peer_client *c)
{
    bytes_put_text(&c->out, "CONNECT {\"verbose\":false,\"tls_required\":true,\"headers\":true,"
                            "\"no_responders\":true,\"protocol\":1}\r\n");
    if (c->role != PEER_IDLE)
        bytes_printf(&c->out, "SUB _INBOX.%s%zu.* 1\r\n", c->queue, c->number);
    bytes_put_text(&c->out, "PING\r\n");
}

/* Requests more messages when half of the prefetch has arrived. */
static void
pull(struct peer_client *c)
{
    if (c->role != PEER_CONSUMER || c->requested > PEER_PREFETCH / 2)
        return;
    char request[48];
    int size =
        snprintf(request, sizeof request, "{\"batch\":%" PRIu64 "}", PEER_PREFETCH - c->requested);
    bytes_printf(&c->out, "PUB $JS.API.CONSUMER.MSG.NEXT.%s.c _INBOX.%s%zu.0 %d\r\n%s\r\n",
                 c->queue, c->queue, c->number, size, request);
    c->requested = PEER_PREFETCH;
}

/* Parses "MSG SUBJECT SID [REPLY] SIZE", which has line_size bytes, and the payload after it. */
static size_t
parse_message(struct peer_client *c, struct slice input, size_t line_size)
{
    const char *line = (const char *)input.data;
    const char *last = memrchr(line, ' ', line_size);
    struct slice payload = slice_of(line + line_size, strtoul(last, NULL, 10));
    size_t size = line_size + payload.size + 2;
    if (input.size < size)
        return 0;
    if (c->role == PEER_PUBLISHER) {
        require(load_after(payload, "\"error\"") == NULL, "a publish was rejected", payload);
        generator_confirm(c, 1);
    } else {
        const char *reply = memrchr(line, ' ', (size_t)(last - line));
        generator_deliver(c, payload);
        bytes_printf(&c->out, "PUB%.*s 4\r\n+ACK\r\n", (int)(last - reply), reply);
        c->requested--;
        pull(c);
    }
    return size;
}

static size_t
parse(struct peer_client *c, struct slice input)
{
    const uint8_t *end = memchr(input.data, '\n', input.size);
    if (end == NULL)
        return 0;
    size_t line_size = (size_t)(end + 1 - input.data);
    if (slice_begins_with(input, "MSG "))
        return parse_message(c, input, line_size);
    if (slice_begins_with(input, "PING")) {
        bytes_put_text(&c->out, "PONG\r\n");
    } else if (slice_begins_with(input, "PONG")) {
        c->is_ready = true;
        pull(c);
    } else {
        require(slice_begins_with(input, "INFO"), "the server reported an error", input);
    }
    return line_size;
}

static void
publish(struct peer_client *c)
{
    bytes_printf(&c->out, "PUB s.%s _INBOX.%s%zu.%" PRIu64 " %zu\r\n", c->queue, c->queue,
                 c->number, c->published, c->body_bytes);
    generator_put_body(c, &c->out);
    bytes_put_text(&c->out, "\r\n");
}

const struct peer_protocol PEER_NATS = {
    .name = "nats",
    .has_greeting = true,
    .open = send_connect,
    .parse = parse,
    .publish = publish,
};
