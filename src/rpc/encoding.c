/* Writes and reads the headers of encoded RPC messages. Each message starts with a long
 * header. If its fields turn out to be short, encoded_end() moves them to follow a
 * short header. */
#include "rpc/encoding.h"

#include <string.h>

#define LONG               128
#define LONG_HEADER_BYTES  5
#define SHORT_HEADER_BYTES 2

_Static_assert(RPC_REATTACH < ENCODED_VERSION, "the kinds of messages must be distinct");

static size_t
begin_kind(struct bytes *out, uint8_t kind)
{
    *bytes_extend(out, LONG_HEADER_BYTES) = kind;
    return out->size - LONG_HEADER_BYTES;
}

size_t
encoded_begin(const struct codec *c, enum rpc_kind kind)
{
    if (c->version > FORMAT_VERSION_FIRST)
        bytes_put(c->out, (const uint8_t[]){ENCODED_VERSION, 1, (uint8_t)c->version}, 3);
    return begin_kind(c->out, (uint8_t)kind);
}

void
encoded_end(struct bytes *out, size_t begin)
{
    uint8_t *header = out->data + begin;
    size_t size = out->size - begin - LONG_HEADER_BYTES;
    if (size > UINT8_MAX) {
        header[0] |= LONG;
        put_u32(header + 1, (uint32_t)size);
        return;
    }
    header[1] = (uint8_t)size;
    memmove(header + SHORT_HEADER_BYTES, header + LONG_HEADER_BYTES, size);
    out->size -= LONG_HEADER_BYTES - SHORT_HEADER_BYTES;
}

void
encode_client(struct bytes *out, uint64_t *last_conn, uint64_t conn)
{
    if (*last_conn == conn)
        return;
    *last_conn = conn;
    size_t begin = begin_kind(out, ENCODED_CLIENT);
    bytes_put_varint(out, conn);
    encoded_end(out, begin);
}

bool
encoded_next(struct encoded_reader *r, struct encoded_msg *ret_item)
{
    uint32_t version = FORMAT_VERSION_FIRST;
    while (!r->in.bad && reader_left(&r->in) > 0) {
        uint8_t kind = read_u8(&r->in);
        struct slice fields =
            read_slice(&r->in, (kind & LONG) != 0 ? read_u32(&r->in) : read_u8(&r->in));
        kind &= LONG - 1;
        if (kind >= ENCODED_VERSION) {
            struct reader number = reader_of(fields);
            if (kind == ENCODED_CLIENT)
                r->conn = read_varint(&number);
            else
                version = read_u8(&number);
            r->in.bad |= !reader_done(&number);
            continue;
        }
        r->in.bad |= r->conn == ENCODED_NO_CLIENT;
        if (r->in.bad)
            break;
        *ret_item = (struct encoded_msg){(enum rpc_kind)kind, r->conn, fields, version};
        return true;
    }
    return false;
}

uint32_t
encoded_seq(const struct encoded_msg *item)
{
    struct reader r = reader_of(item->fields);
    return read_u32(&r);
}

void
code_rpc_seq(struct codec *c, struct rpc_msg *rpc)
{
    if (codec_reads(c))
        rpc->seq = read_u32(&c->in);
    else
        bytes_put_u32(c->out, rpc->seq);
}

void
code_login_token(struct codec *c, struct login_token *login_token)
{
    CODE(c, login_token->queue);
    CODE(c, login_token->key);
    CODE(c, login_token->generation);
    CODE(c, login_token->tenant);
    CODE(c, login_token->producer);
    CODE(c, login_token->producer_generation);
    CODE(c, login_token->has_lifetime);
}
