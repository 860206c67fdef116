/* Encodes and decodes SMQ blocks. Blocks also come from disk and from other nodes, so the decoder
 * checks every size. */
#include "encoding/smq_block.h"

void
smq_block_put(const struct smq_property *property, struct bytes *out)
{
    bytes_put_u8(out, (uint8_t)property->type);
    bytes_put_block(out, property->name);
    bytes_put_block(out, property->value);
}

bool
smq_block_next(struct slice *rest, struct smq_property *ret)
{
    if (rest->size == 0)
        return false;
    struct reader r = reader_of(*rest);
    uint8_t type = read_u8(&r);
    struct slice name = read_block(&r, rest->size);
    struct slice value = read_block(&r, rest->size);
    if (r.bad || type >= SMQ_TYPE_COUNT)
        return false;
    *rest = slice_of(r.at, reader_left(&r));
    *ret = (struct smq_property){(enum smq_type)type, name, value};
    return true;
}
