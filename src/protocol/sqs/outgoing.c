/* Builds the stored form of a message.
 *
 * A body is stored in JSON-escaped form. The body of a JSON request is therefore copied
 * only once, from the request into the blob that the queue stores. The body of a query
 * protocol request is escaped first if necessary. */
#include "protocol/sqs/outgoing.h"

#include "base/text/text.h"
#include "protocol/content/description.h"

/* Returns the body in JSON-escaped form, which may be borrowed from `scratch`. */
static struct slice
wire_of(const struct outgoing *m, struct bytes *scratch)
{
    if (m->wire.data != NULL)
        return m->wire;
    if (json_plain_size(m->body) == m->body.size)
        return m->body;
    bytes_clear(scratch);
    json_escape(scratch, m->body);
    return slice_of(scratch->data, scratch->size);
}

bool
outgoing_fill(const struct outgoing *m,
              const struct outgoing_tools *tools,
              struct api_send *send,
              uint8_t ret_body_md5[MD5_BYTES],
              uint8_t *ret_attributes_md5)
{
    struct sqs_block block = m->block;
    uint8_t digest[SHA256_BYTES];
    uint8_t hex[2 * SHA256_BYTES];
    uint8_t task_id[PUBLISHER_ID_BYTES];
    /* A deduplication id that is derived from the body is not known to the publisher. */
    block.publisher_id = description_task_id(m->body, task_id);
    if (block.publisher_id.size == 0)
        block.publisher_id = block.dedup;
    send->is_body_dedup = block.dedup.data == NULL && m->is_fifo;
    if (send->is_body_dedup) {
        hash_sha256(tools->hasher, m->body, digest);
        hash_write_hex(slice_of(digest, sizeof digest), hex);
        block.dedup = slice_of(hex, sizeof hex);
    }
    hash_md5(tools->hasher, m->body, ret_body_md5);
    block.body_md5 = ret_body_md5;
    block.attributes = slice_of(NULL, 0);
    if (block.count > 0) {
        bytes_clear(tools->scratch);
        attributes_put(m->attributes, block.count, tools->scratch);
        block.attributes = slice_of(tools->scratch->data, tools->scratch->size);
        if (ret_attributes_md5 != NULL)
            hash_md5(tools->hasher, block.attributes, ret_attributes_md5);
    }
    bytes_clear(tools->block);
    sqs_block_put(&block, tools->block);
    const struct publish_parts parts = {
        .body = wire_of(m, tools->scratch),
        .key = m->group,
        .attributes = slice_of(tools->block->data, tools->block->size),
        .dedup = block.dedup,
        .labels = m->labels,
    };
    if (!publish_set_parts(&send->publish, &parts))
        return false;
    send->publish.fields.type = BODY_TEXT;
    send->publish.fields.attributes_kind = ATTRIBUTES_SQS;
    return true;
}
