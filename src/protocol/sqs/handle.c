/* Encodes a receipt handle's 24 bytes as 32 characters of URL-safe base64. */
#include "protocol/sqs/handle.h"

#include "base/crc32c.h"
#include "base/text.h"

#include <string.h>

#define HANDLE_BYTES (UUID_SIZE + 4 + 4)

_Static_assert(HANDLE_BYTES / 3 * 4 == HANDLE_TEXT_BYTES, "no padding");

static uint32_t
check_of(const uint8_t *bytes, struct slice queue)
{
    uint32_t crc = crc32c(0, bytes, UUID_SIZE + 4);
    return crc32c(crc, queue.data, queue.size);
}

void
handle_format(const struct api_receipt_handle *handle,
              struct slice queue,
              uint8_t out[HANDLE_TEXT_BYTES])
{
    uint8_t bytes[HANDLE_BYTES];
    memcpy(bytes, handle->id.b, UUID_SIZE);
    put_u32(bytes + UUID_SIZE, handle->lease);
    put_u32(bytes + UUID_SIZE + 4, check_of(bytes, queue));
    base64_encode(slice_of(bytes, sizeof(bytes)), out);
    for (int i = 0; i < HANDLE_TEXT_BYTES; i++)
        out[i] = out[i] == '+' ? '-' : out[i] == '/' ? '_' : out[i];
}

enum status
handle_parse(struct slice text, struct slice queue, struct api_receipt_handle *ret)
{
    uint8_t plain[HANDLE_TEXT_BYTES];
    uint8_t decoded[HANDLE_BYTES];
    struct bytes bytes = {.data = decoded, .capacity = sizeof(decoded)};
    if (text.size != HANDLE_TEXT_BYTES)
        return ST_INVALID;
    for (int i = 0; i < HANDLE_TEXT_BYTES; i++) {
        uint8_t c = text.data[i];
        if (c == '=' || c == '+' || c == '/')
            return ST_INVALID;
        plain[i] = c == '-' ? '+' : c == '_' ? '/' : c;
    }
    if (base64_decode(slice_of(plain, sizeof(plain)), &bytes) != ST_OK ||
        get_u32(decoded + UUID_SIZE + 4) != check_of(decoded, queue))
        return ST_INVALID;
    memcpy(ret->id.b, decoded, UUID_SIZE);
    ret->lease = get_u32(decoded + UUID_SIZE);
    return ST_OK;
}

void
task_format(const struct uuid *id, const char *queue, struct bytes *out)
{
    char text[UUID_TEXT_SIZE];
    uuid_format(id, text);
    bytes_put(out, text, sizeof(text));
    bytes_put_u8(out, ':');
    bytes_put_text(out, queue);
}

enum status
task_parse(struct slice text, struct uuid *ret_id, struct slice *ret_queue)
{
    if (text.size <= UUID_TEXT_SIZE + 1 || text.data[UUID_TEXT_SIZE] != ':')
        return ST_INVALID;
    *ret_queue =
        slice_of(text.data + UUID_TEXT_SIZE + 1, text.size - UUID_TEXT_SIZE - 1);
    return uuid_parse(slice_of(text.data, UUID_TEXT_SIZE), ret_id);
}
