/* Encodes JSON attributes, and validates and measures them in one pass. */
#include "encoding/json_attributes.h"

#include "base/json/json_walk.h"
#include "base/minmax.h"
#include "base/text/text.h"

/* Attributes are stored as the client wrote them, including white space. Their size for
 * max-message-bytes is at least the size of that JSON text divided by this number, so
 * that padding cannot evade the limit. */
#define ATTRIBUTE_TEXT_PER_BYTE 8

void
json_attributes_put(struct bytes *out, const struct json_attributes *attributes)
{
    bytes_put_slice(out, attributes->object);
    bytes_put_slice(out, attributes->dedup);
    bytes_put_u8(out, (uint8_t)attributes->dedup.size);
    bytes_put_u8(out, 0);
}

bool
json_attributes_measure(struct slice text, size_t *ret_bytes)
{
    struct json_walk walk;
    struct json_item item;
    size_t name_size = 0;
    size_t value_size = 0;
    size_t size = 0;
    json_walk_begin(&walk, text);
    bool is_valid = json_walk_next(&walk, &item) && item.type == JSON_OBJECT;
    while (is_valid && json_walk_next(&walk, &item)) {
        is_valid = item.type == JSON_STRING && item.key.size > 0 &&
                   json_unescaped_size(item.key, &name_size) == ST_OK &&
                   json_unescaped_size(item.raw, &value_size) == ST_OK;
        size += name_size + value_size;
    }
    *ret_bytes = size > 0 ? max_u64(size, text.size / ATTRIBUTE_TEXT_PER_BYTE) : 0;
    return is_valid && json_walk_is_done(&walk);
}
