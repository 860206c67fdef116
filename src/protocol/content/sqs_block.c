/* SQS block: it comes from disks and peers too, so reading trusts no size in it. */
#include "protocol/content/sqs_block.h"

#define MD5_BYTES 16

void
kept_put(const struct kept *kept, struct bytes *out)
{
    bytes_reserve(out, MD5_BYTES + 5 + kept->sender.size + kept->dedup.size +
                           kept->trace.size + kept->attributes.size);
    bytes_put(out, kept->body_md5, MD5_BYTES);
    bytes_put_u8(out, (uint8_t)kept->sender.size);
    bytes_put_slice(out, kept->sender);
    bytes_put_u8(out, (uint8_t)kept->dedup.size);
    bytes_put_slice(out, kept->dedup);
    bytes_put_u16(out, (uint16_t)kept->trace.size);
    bytes_put_slice(out, kept->trace);
    bytes_put_u8(out, kept->count);
    bytes_put_slice(out, kept->attributes);
}

enum status
kept_read(struct slice block, struct kept *ret_kept)
{
    struct reader r = reader_of(block);
    struct kept kept = {.body_md5 = read_slice(&r, MD5_BYTES).data};
    kept.sender = read_slice(&r, read_u8(&r));
    kept.dedup = read_slice(&r, read_u8(&r));
    kept.trace = read_slice(&r, read_u16(&r));
    kept.count = read_u8(&r);
    kept.attributes = read_slice(&r, reader_left(&r));
    if (r.bad)
        return ST_INVALID;
    *ret_kept = kept;
    return ST_OK;
}

static struct slice
read_sized(struct reader *r)
{
    return read_slice(r, __builtin_bswap32(read_u32(r)));
}

bool
kept_next(struct slice *rest, struct kept_attribute *ret)
{
    struct reader r = reader_of(*rest);
    struct kept_attribute a = {.name = read_sized(&r)};
    a.type = read_sized(&r);
    a.is_binary = read_u8(&r) == KEPT_BINARY;
    a.value = read_sized(&r);
    if (r.bad)
        return false;
    a.whole = slice_of(rest->data, rest->size - reader_left(&r));
    *rest = slice_of(r.at, reader_left(&r));
    *ret = a;
    return true;
}
