/* Parses the query parameters, numbers and receipt handles of SMQ requests. */
#include "protocol/smq/internal.h"

#include "base/text/text.h"
#include "base/uuid.h"
#include "protocol/http/header.h"

#define NUMBER_DIGITS 10

static struct slice *
item_of(struct smq_query *query, struct slice name)
{
    if (header_token_equal(name, "peekonly"))
        return &query->peekonly;
    if (header_token_equal(name, "waitseconds"))
        return &query->waitseconds;
    if (header_token_equal(name, "numofmessages"))
        return &query->count;
    if (header_token_equal(name, "receipthandle"))
        return &query->handle;
    if (header_token_equal(name, "visibilitytimeout"))
        return &query->timeout;
    if (header_token_equal(name, "metaoverride"))
        return &query->metaoverride;
    return NULL;
}

enum smq_code
smq_query_read(struct slice query, struct bytes *text, struct smq_query *ret)
{
    struct smq_query read = {0};
    struct slice name;
    struct slice value;
    bytes_clear(text);
    /* Reserve all the space first, because a reallocation would invalidate the slices
     * that point into `text`. */
    bytes_reserve(text, query.size + 1);
    while (http_next_item(&query, &name, &value)) {
        struct slice *item = item_of(&read, name);
        size_t begin = text->size;
        if (item == NULL || item->data != NULL || http_decode(value, false, text) != ST_OK)
            return SMQ_QUERY;
        *item = slice_of(text->data + begin, text->size - begin);
    }
    *ret = read;
    return SMQ_NONE;
}

static bool
is_blank(uint8_t c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

static bool
read_digits(struct slice text, uint64_t *ret_value)
{
    while (text.size > 0 && is_blank(text.data[0]))
        text = slice_after(text, 1);
    while (text.size > 0 && is_blank(text.data[text.size - 1]))
        text.size--;
    return text.size <= NUMBER_DIGITS && decimal_parse(text, UINT64_MAX, ret_value);
}

bool
smq_read_number(struct slice text,
                const struct smq_range *range,
                uint32_t *ret_value,
                struct smq_fault *ret_fault)
{
    uint64_t value;
    if (!read_digits(text, &value) || value < range->min || value > range->max) {
        *ret_fault = smq_fault_range(range);
        return false;
    }
    *ret_value = (uint32_t)value;
    return true;
}

void
smq_handle_put(const struct api_receipt_handle *handle, struct bytes *out)
{
    char id[UUID_TEXT_SIZE];
    uuid_format(&handle->id, id);
    bytes_put(out, id, sizeof(id));
    bytes_put_u8(out, '-');
    bytes_put_decimal(out, handle->lease);
}

enum status
smq_handle_read(struct slice text, struct api_receipt_handle *ret)
{
    struct api_receipt_handle handle;
    uint64_t lease;
    size_t size = UUID_TEXT_SIZE;
    if (text.size < size + 2 || text.data[size] != '-' || is_blank(text.data[size + 1]) ||
        is_blank(text.data[text.size - 1]) ||
        uuid_parse(slice_of(text.data, size), &handle.id) != ST_OK ||
        !read_digits(slice_after(text, size + 1), &lease) || lease > UINT32_MAX)
        return ST_INVALID;
    handle.lease = (uint32_t)lease;
    *ret = handle;
    return ST_OK;
}
