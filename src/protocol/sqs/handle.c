/* Encodes a receipt handle's 24 bytes as 32 characters of URL-safe base64, and a task handle as
 * JSON in standard base64. */
#include "protocol/sqs/handle.h"

#include "base/crc32c.h"
#include "base/json/json_walk.h"
#include "base/text/text.h"
#include "protocol/sqs/internal.h"

#include <string.h>

#define HANDLE_BYTES    (UUID_SIZE + 4 + 4)
#define TASK_TEXT_BYTES 1024 /* The longest task handle that is parsed. */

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
task_format(const struct uuid *id, struct slice source_arn, struct bytes *out)
{
    char text[UUID_TEXT_SIZE];
    struct bytes json = {0};
    uuid_format(id, text);
    bytes_printf(&json, "{\"taskId\":\"%.*s\",\"sourceArn\":\"", UUID_TEXT_SIZE, text);
    json_escape(&json, source_arn);
    bytes_put_text(&json, "\"}");
    base64_put(out, slice_of(json.data, json.size));
    bytes_fini(&json);
}

enum status
task_parse(struct slice text, struct task_handle *ret)
{
    uint8_t decoded[TASK_TEXT_BYTES];
    struct bytes json = {.data = decoded, .capacity = sizeof(decoded)};
    struct slice id = {NULL, 0}, queue = {NULL, 0};
    struct json_walk walk;
    struct json_item item;
    if (text.size == 0 || text.size > TASK_TEXT_BYTES || base64_decode(text, &json) != ST_OK)
        return ST_INVALID;
    json_walk_begin(&walk, slice_of(json.data, json.size));
    if (!json_walk_next(&walk, &item) || item.type != JSON_OBJECT)
        return ST_INVALID;
    while (json_walk_next(&walk, &item)) {
        if (item.type != JSON_STRING)
            return ST_INVALID;
        if (slice_equal_text(item.key, "taskId"))
            id = item.raw;
        else if (slice_equal_text(item.key, "sourceArn"))
            queue = sqs_arn_queue(item.raw);
    }
    if (!json_walk_is_done(&walk) || queue.size == 0 || queue.size > API_NAME_BYTES)
        return ST_INVALID;
    ret->queue_size = (uint8_t)queue.size;
    memcpy(ret->queue, queue.data, queue.size);
    return uuid_parse(id, &ret->id);
}
