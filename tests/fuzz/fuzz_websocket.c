/* Fuzzes protocol/websocket/websocket with one connection and a stub broker that
 * replies immediately.
 *
 * If the first byte is 1, a valid HTTP upgrade precedes the input. The second byte is
 * the chunk size minus 1. After the replies, no request may be counted as pending. */
#include "protocol/websocket/websocket.h"
#include "tests/fuzz/fuzz.h"
#include "tests/unit/protocol/sockets.h"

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
        sockets_deliver(s, &r->rpc);
    }
    require(s->stream.pending_requests == 0 && s->stream.pending_bytes == 0);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct websocket_options options = {"demo", "", "", {"", ""}, {0}};
    if (size < 2)
        return 0;
    struct sockets s;
    struct bytes out = {0};
    sockets_open(&s, websocket_protocol(), &options);
    bool continues = true;
    if (data[0] == 1)
        continues = sockets_feed(
            &s,
            slice_from_text("GET / HTTP/1.1\r\nHost: localhost\r\nUpgrade: "
                            "websocket\r\nConnection: Upgrade\r\n"
                            "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: "
                            "dGhlIHNhbXBsZSBub25jZQ==\r\n"
                            "Sec-WebSocket-Extensions: permessage-deflate\r\n\r\n"));
    require(continues);
    size_t step = data[1] + 1u;
    for (size_t at = 2; at < size && continues; at += step) {
        continues =
            sockets_feed(&s, slice_of(data + at, size - at < step ? size - at : step));
        reply_all(&s);
        bytes_clear(&out);
        sockets_read(&s, &out);
    }
    bytes_fini(&out);
    sockets_close(&s);
    return 0;
}
