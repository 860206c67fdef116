/* Validates virtual hosts and computes stored names. */
#include "base/text/virtual_host.h"

#include "base/limits.h"
#include "base/minmax.h"
#include "base/reserved_name.h"

#include <assert.h>
#include <openssl/sha.h>

#define HASH_DIGITS  32
#define RESERVED_DOT (sizeof RESERVED_PREFIX - 2) /* The offset of the dot in that prefix. */

bool
virtual_host_parse(struct slice text, struct slice *ret_host)
{
    if (slice_begins_with(text, "/"))
        text = slice_of(text.data + 1, text.size - 1);
    for (size_t i = 0; i < text.size; i++)
        if (!name_allows_byte(text.data[i]) || text.data[i] == '.')
            return false;
    *ret_host = text;
    /* The host "amq" could create and delete the standard exchanges of the default host. */
    return text.size <= VIRTUAL_HOST_BYTES && !slice_equal(text, slice_from_text("amq")) &&
           !slice_equal(text, slice_of(RESERVED_PREFIX, RESERVED_DOT));
}

/* Writes a valid name of at most max_bytes that stands for `full`, and returns its size. */
static size_t
put_hashed(struct slice full, size_t max_bytes, char *out)
{
    uint8_t hash[SHA256_DIGEST_LENGTH] = {0};
    size_t size = min_u64(full.size, max_bytes - 1 - HASH_DIGITS);
    (void)SHA256(full.data, full.size, hash);
    for (size_t i = 0; i < size; i++)
        out[i] = (char)(name_allows_byte(full.data[i]) ? full.data[i] : '_');
    if (name_is_reserved(slice_of(out, size)))
        out[RESERVED_DOT] = '_';
    out[size++] = '-';
    for (size_t i = 0; i < HASH_DIGITS; i++)
        out[size++] = "0123456789abcdef"[hash[i / 2] >> (i % 2 == 0 ? 4 : 0) & 15];
    return size;
}

struct slice
virtual_host_store_name(struct slice host,
                        struct slice name,
                        bool is_topic,
                        char out[STORED_NAME_BYTES + 1])
{
    uint8_t full[VIRTUAL_HOST_BYTES + 1 + ORIGINAL_NAME_BYTES] = {0};
    size_t max_bytes = is_topic ? TOPIC_NAME_BYTES : LIMIT_QUEUE_NAME_BYTES;
    size_t start = is_topic ? TOPIC_NAME_PREFIX_BYTES : 0;
    size_t size = host.size;
    bool is_valid = true;
    assert(host.size <= VIRTUAL_HOST_BYTES && name.size <= ORIGINAL_NAME_BYTES);
    if (size > 0) {
        memcpy(full, host.data, size);
        full[size++] = '.';
    }
    for (size_t i = 0; i < name.size; i++) {
        is_valid &= name_allows_byte(name.data[i]);
        full[size++] = name.data[i];
    }
    memcpy(out, TOPIC_NAME_PREFIX, start);
    if (is_valid && size > 0 && size <= max_bytes && !name_is_reserved(slice_of(full, size)))
        memcpy(out + start, full, size);
    else
        size = put_hashed(slice_of(full, size), max_bytes, out + start);
    out[start + size] = '\0';
    return slice_of(out, start + size);
}

struct slice
virtual_host_store_target(struct slice host, struct slice name, char out[STORED_NAME_BYTES + 1])
{
    size_t size = sizeof TEMPORARY_QUEUE_PREFIX - 1;
    if (!slice_begins_with(name, DIRECT_REPLY_NAME "."))
        return virtual_host_store_name(host, name, false, out);
    memcpy(out, TEMPORARY_QUEUE_PREFIX, size);
    for (size_t i = sizeof DIRECT_REPLY_NAME; i < name.size && size < LIMIT_QUEUE_NAME_BYTES; i++)
        out[size++] = (char)(name_allows_byte(name.data[i]) ? name.data[i] : '_');
    out[size] = '\0';
    return slice_of(out, size);
}
