/* Fuzzes protocol/websocket/websocket with one connection, a stub broker and a stub dispatcher
 * for the commands of a control connection.
 *
 * The first byte selects the valid HTTP upgrade and login that precede the input (PREFIXES). The
 * second byte is the chunk size minus 1. After each chunk, time passes and all requests get
 * their replies. No request may then be counted as pending. */
#include "protocol/websocket/websocket.h"

#include "protocol/websocket/combine.h"
#include "rpc/admin_request.h"
#include "tests/fuzz/fuzz.h"
#include "tests/unit/protocol/sockets.h"

#include <string.h>

#define CHUNK_MS 100
#define KEY      "\"username\":\"key\",\"password\":\"secret\""
#define EXTENDED KEY ",\"queuetype\":\"distribute\",\"extended\":true"

static const struct {
    const char *path;  /* The path of the upgrade, or NULL for no upgrade. */
    const char *login; /* At most 125 bytes, or NULL for no login. */
} PREFIXES[] = {
    {NULL, NULL},
    {"/", NULL},
    {"/$control", NULL},
    {"/$control", "{" KEY "}"},
    {"/", "{" EXTENDED ",\"role\":\"publisher\"}"},
    {"/", "{" EXTENDED ",\"role\":\"subscriber\",\"capacity\":0}"},
};

/* --- The control connection's services --- */

struct dispatcher {
    struct sockets *sockets;
    struct admin_request *command; /* The command that awaits its reply, or NULL. */
    unsigned replies;
};

static uint64_t
wall_ms_cb(void *context)
{
    (void)context;
    return 0;
}

static struct access_keys *
keys_cb(void *context)
{
    struct access_keys *keys = access_keys_new(1);
    (void)context;
    keys->keys[0] =
        (struct access_key){.id_size = 3, .id = "key", .secret_size = {6}, .secret = {"secret"}};
    return keys;
}

/* Checks that only a client with the right key runs commands, and only one at a time. */
static void
put_cb(void *context, struct mail_list *rpcs)
{
    struct dispatcher *d = context;
    require(d->command == NULL && rpcs->first == rpcs->last);
    d->command = CONTAINER_OF(rpcs->first, struct admin_request, rpc.mail);
    require(d->sockets->stream.is_authenticated);
    require(d->command->form == ADMIN_REQUEST_CONTROL);
    require(strcmp(d->command->login.secret, "secret") == 0);
}

/* Replies to the pending command. The outcomes take turns, and include both that cause a retry. */
static void
reply_to_command(struct dispatcher *d)
{
    static const uint16_t codes[] = {0, FAILURE_UNKNOWN, FAILURE_DENIED, FAILURE_LOGINS,
                                     0, FAILURE_LOGIN};
    struct admin_request *q = d->command;
    d->command = NULL;
    q->code = codes[d->replies++ % (sizeof codes / sizeof codes[0])];
    /* An error text can quote any part of the request. */
    bytes_put_slice(&q->reply, q->code == 0 ? slice_from_text("{}")
                                            : slice_of(q->text.data, q->text.size / 2));
    sockets_deliver(d->sockets, &q->rpc);
}

/* --- The connection --- */

static void
reply_all(struct sockets *s)
{
    struct request *r;
    while ((r = sockets_next(s)) != NULL) {
        require(r->rpc.conn == s->stream.number);
        r->reply.code = r->code;
        if (r->rpc.kind == RPC_LOGOUT && r->code == 0)
            r->reply.after = AFTER_LOGOUT;
        else if (r->ends)
            r->reply.after = AFTER_CLOSE;
        /* The protocol counts the other entries, but gets no replies after it has ended. */
        if (ws_is_combined(r) && s->stream.ending != ENDING_NONE)
            s->stream.pending_requests -= r->batch->count - 1;
        sockets_deliver(s, &r->rpc);
    }
}

/* Feeds a chunk and completes its requests. Returns false if the connection has ended. */
static bool
feed(struct dispatcher *d, struct slice chunk)
{
    struct sockets *s = d->sockets;
    struct stream *stream = &s->stream;
    struct bytes out = {0};
    (void)sockets_feed(s, chunk);
    reply_all(s);
    do { /* bound: every second reply to a command is final */
        if (d->command != NULL)
            reply_to_command(d);
        s->tick.now_ms += CHUNK_MS;
        if (stream->ending == ENDING_NONE && stream->due_ms <= s->tick.now_ms)
            s->protocol->tick(stream);
    } while (stream->ending == ENDING_NONE && stream->is_busy);
    require(stream->pending_requests == 0);
    require(stream->pending_bytes == 0 || stream->ending != ENDING_NONE);
    sockets_read(s, &out);
    bytes_fini(&out);
    return stream->ending == ENDING_NONE;
}

static void
send_prefix(struct dispatcher *d, const char *path, const char *login)
{
    struct bytes text = {0};
    if (path == NULL)
        return;
    bytes_printf(&text,
                 "GET %s HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\n"
                 "Connection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"
                 "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"
                 "Sec-WebSocket-Extensions: permessage-deflate\r\n\r\n",
                 path);
    if (login != NULL) {
        /* A text frame whose mask is zero. */
        const uint8_t header[6] = {0x81, (uint8_t)(0x80 | strlen(login))};
        bytes_put(&text, header, sizeof header);
        bytes_put_text(&text, login);
    }
    require(feed(d, slice_of(text.data, text.size)));
    require(d->sockets->stream.is_authenticated == (login != NULL));
    bytes_fini(&text);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 2)
        return 0;
    struct sockets s;
    struct dispatcher d = {.sockets = &s};
    const struct websocket_options options = {
        "demo",
        "",
        "",
        NULL,
        {"", ""},
        {.wall_ms_cb = wall_ms_cb, .keys_cb = keys_cb, .put_cb = put_cb, .put_context = &d}};
    size_t prefix = data[0] % (sizeof PREFIXES / sizeof PREFIXES[0]);
    size_t step = data[1] + 1u;
    bool continues = true;
    sockets_open(&s, websocket_protocol(), &options);
    send_prefix(&d, PREFIXES[prefix].path, PREFIXES[prefix].login);
    for (size_t at = 2; at < size && continues; at += step)
        continues = feed(&d, slice_of(data + at, size - at < step ? size - at : step));
    require(d.command == NULL);
    sockets_close(&s);
    return 0;
}
