/* Validates, encodes and decodes attributes of the kind ATTRIBUTES_JSON.
 *
 * They are a JSON object as the client wrote it. If the message has a deduplication id, that id, its
 * size (u8) and a zero byte follow, and the object may be absent. Any thread. */
#ifndef HF_ENCODING_JSON_ATTRIBUTES_H
#define HF_ENCODING_JSON_ATTRIBUTES_H

#include "base/bytes.h"

struct json_attributes {
    struct slice object;
    struct slice dedup;
};

/* Splits stored attributes. Both parts are borrowed, and may be empty. */
static inline struct json_attributes
json_attributes_read(struct slice stored)
{
    if (stored.size < 2 || slice_end(stored)[-1] != 0 || slice_end(stored)[-2] > stored.size - 2)
        return (struct json_attributes){.object = stored};
    size_t dedup_size = slice_end(stored)[-2];
    size_t object_size = stored.size - 2 - dedup_size;
    return (struct json_attributes){slice_of(stored.data, object_size),
                                    slice_of(stored.data + object_size, dedup_size)};
}

/* Appends the stored form of attributes whose deduplication id has 1 to 255 bytes. */
void json_attributes_put(struct bytes *out, const struct json_attributes *attributes);

/* Returns true if the text, which must be UTF-8, is a JSON object of strings with non-empty names.
 * Stores the size that counts towards max-message-bytes, which is 0 for an empty object. */
bool json_attributes_measure(struct slice text, size_t *ret_bytes);

#endif
