/* Items: their heads. An item is begun as a long one; a short one is moved up at its end. */
#include "rpc/encoding.h"

#include <string.h>

#define LONG             128
#define LONG_HEAD_BYTES  5
#define SHORT_HEAD_BYTES 2

size_t
item_begin(struct bytes *out, uint8_t kind)
{
    *bytes_extend(out, LONG_HEAD_BYTES) = kind;
    return out->size - LONG_HEAD_BYTES;
}

void
item_end(struct bytes *out, size_t begin)
{
    uint8_t *head = out->data + begin;
    size_t size = out->size - begin - LONG_HEAD_BYTES;
    if (size > UINT8_MAX) {
        head[0] |= LONG;
        put_u32(head + 1, (uint32_t)size);
        return;
    }
    head[1] = (uint8_t)size;
    memmove(head + SHORT_HEAD_BYTES, head + LONG_HEAD_BYTES, size);
    out->size -= LONG_HEAD_BYTES - SHORT_HEAD_BYTES;
}

void
item_put_client(struct bytes *out, uint64_t *last_conn, uint64_t conn)
{
    if (*last_conn == conn)
        return;
    *last_conn = conn;
    size_t begin = item_begin(out, ITEM_CLIENT);
    bytes_put_varint(out, conn);
    item_end(out, begin);
}

bool
item_next(struct item_reader *r, struct item *ret_item)
{
    while (!r->in.bad && reader_left(&r->in) > 0) {
        uint8_t kind = read_u8(&r->in);
        struct slice fields =
            read_slice(&r->in, (kind & LONG) != 0 ? read_u32(&r->in) : read_u8(&r->in));
        kind &= LONG - 1;
        if (kind == ITEM_CLIENT) {
            struct reader number = reader_of(fields);
            r->conn = read_varint(&number);
            r->in.bad |= !reader_done(&number);
            continue;
        }
        r->in.bad |= kind > PARCEL_ATTACH || r->conn == ITEM_NO_CLIENT;
        if (r->in.bad)
            break;
        *ret_item = (struct item){(enum parcel_kind)kind, r->conn, fields};
        return true;
    }
    return false;
}

uint32_t
item_number(const struct item *item)
{
    struct reader r = reader_of(item->fields);
    return read_u32(&r);
}

void
code_parcel_number(struct codec *c, struct parcel *parcel)
{
    if (codec_reads(c))
        parcel->number = read_u32(&c->in);
    else
        bytes_put_u32(c->out, parcel->number);
}

void
code_ticket(struct codec *c, struct ticket *ticket)
{
    CODE(c, ticket->queue);
    CODE(c, ticket->login_mark);
}
