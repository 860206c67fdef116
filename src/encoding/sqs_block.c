/* Encodes and decodes SQS blocks. Blocks also come from disk and from other nodes, so
 * the decoder checks every size. */
#include "encoding/sqs_block.h"

#define MD5_BYTES        16
#define HAS_SNS_FIELDS   0x8000u
#define HAS_PUBLISHER_ID 0x4000u

void
sqs_block_put(const struct sqs_block *sqs_block, struct bytes *out)
{
    bytes_reserve(out, MD5_BYTES + 5 + sqs_block->sender.size + sqs_block->dedup.size +
                           sqs_block->trace.size + sqs_block->attributes.size);
    bytes_put(out, sqs_block->body_md5, MD5_BYTES);
    bytes_put_u8(out, (uint8_t)sqs_block->sender.size);
    bytes_put_slice(out, sqs_block->sender);
    bytes_put_u8(out, (uint8_t)sqs_block->dedup.size);
    bytes_put_slice(out, sqs_block->dedup);
    bool has_sns_fields = sqs_block->region.size > 0;
    bool has_id = sqs_block->publisher_id.size > 0;
    bytes_put_u16(out, (uint16_t)(sqs_block->trace.size | (has_sns_fields ? HAS_SNS_FIELDS : 0) |
                                  (has_id ? HAS_PUBLISHER_ID : 0)));
    bytes_put_slice(out, sqs_block->trace);
    if (has_id) {
        bytes_put_u8(out, (uint8_t)sqs_block->publisher_id.size);
        bytes_put_slice(out, sqs_block->publisher_id);
    }
    if (has_sns_fields) {
        bytes_put_u8(out, (uint8_t)sqs_block->region.size);
        bytes_put_slice(out, sqs_block->region);
        bytes_put_u16(out, (uint16_t)sqs_block->subject.size);
        bytes_put_slice(out, sqs_block->subject);
    }
    bytes_put_u8(out, sqs_block->count);
    bytes_put_slice(out, sqs_block->attributes);
}

enum status
sqs_block_read(struct slice block, struct sqs_block *ret_sqs_block)
{
    struct reader r = reader_of(block);
    struct sqs_block sqs_block = {.body_md5 = read_slice(&r, MD5_BYTES).data};
    sqs_block.sender = read_slice(&r, read_u8(&r));
    sqs_block.dedup = read_slice(&r, read_u8(&r));
    unsigned trace_size = read_u16(&r);
    sqs_block.trace = read_slice(&r, trace_size & ~(HAS_SNS_FIELDS | HAS_PUBLISHER_ID));
    if ((trace_size & HAS_PUBLISHER_ID) != 0)
        sqs_block.publisher_id = read_slice(&r, read_u8(&r));
    if ((trace_size & HAS_SNS_FIELDS) != 0) {
        sqs_block.region = read_slice(&r, read_u8(&r));
        sqs_block.subject = read_slice(&r, read_u16(&r));
    }
    sqs_block.count = read_u8(&r);
    sqs_block.attributes = read_slice(&r, reader_left(&r));
    if (r.bad)
        return ST_INVALID;
    *ret_sqs_block = sqs_block;
    return ST_OK;
}

static struct slice
read_sized(struct reader *r)
{
    return read_slice(r, __builtin_bswap32(read_u32(r)));
}

bool
sqs_block_next(struct slice *rest, struct sqs_block_attribute *ret)
{
    struct reader r = reader_of(*rest);
    struct sqs_block_attribute a = {.name = read_sized(&r)};
    a.type = read_sized(&r);
    a.is_binary = read_u8(&r) == SQS_BLOCK_BINARY;
    a.value = read_sized(&r);
    if (r.bad)
        return false;
    a.encoded = slice_of(rest->data, rest->size - reader_left(&r));
    *rest = slice_of(r.at, reader_left(&r));
    *ret = a;
    return true;
}
