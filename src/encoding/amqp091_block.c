/* Encodes and decodes AMQP 0-9-1 properties and the block that stores them. */
#include "encoding/amqp091_block.h"

#include "encoding/amqp_sections.h"

#include <assert.h>
#include <string.h>

#define FIRST_FLAG 0x8000u /* The flag of the first property. The others follow downwards. */
#define HAS_COPIES 0x80u   /* In the first byte of a block. */
#define HAS_ID     0x80u   /* In the byte of the reason. */

static const struct {
    uint8_t width; /* Of a number, or 0. */
    const char *attribute;
} properties[AMQP091_PROPERTY_COUNT] = {
    [AMQP091_PROPERTY_CONTENT_TYPE] = {.attribute = AMQP_CONTENT_TYPE_NAME},
    [AMQP091_PROPERTY_CONTENT_ENCODING] = {.attribute = "content-encoding"},
    [AMQP091_PROPERTY_DELIVERY_MODE] = {.width = 1},
    [AMQP091_PROPERTY_PRIORITY] = {.width = 1},
    [AMQP091_PROPERTY_CORRELATION_ID] = {.attribute = AMQP_CORRELATION_ID_NAME},
    [AMQP091_PROPERTY_REPLY_TO] = {.attribute = "reply-to"},
    [AMQP091_PROPERTY_MESSAGE_ID] = {.attribute = "message-id"},
    [AMQP091_PROPERTY_TIMESTAMP] = {.width = 8},
};

/* Every message passes through this function several times, so it does without a struct reader. */
static inline bool
split_properties(struct slice encoded, struct slice values[AMQP091_PROPERTY_COUNT])
{
    if (encoded.size < 2)
        return false;
    const unsigned flags = (unsigned)amqp091_number_of(slice_of(encoded.data, 2));
    struct slice rest = slice_after(encoded, 2);
#pragma GCC unroll 16
    for (unsigned id = 0; id < AMQP091_PROPERTY_COUNT; id++) {
        values[id] = slice_of(NULL, 0);
        if ((flags & FIRST_FLAG >> id) == 0)
            continue;
        size_t prefix = properties[id].width > 0 ? 0 : id == AMQP091_PROPERTY_HEADERS ? 4 : 1;
        if (prefix > rest.size)
            return false;
        size_t size = properties[id].width + amqp091_number_of(slice_of(rest.data, prefix));
        if (size > rest.size - prefix)
            return false;
        values[id] = slice_of(rest.data + prefix, size);
        rest = slice_after(rest, prefix + size);
    }
    return rest.size == 0 && (uint16_t)(flags << AMQP091_PROPERTY_COUNT) == 0;
}

bool
amqp091_properties_read(struct slice encoded, struct amqp091_properties *ret)
{
    if (split_properties(encoded, ret->values))
        return true;
    memset(ret, 0, sizeof *ret);
    return false;
}

uint64_t
amqp091_property_number(const struct amqp091_properties *p, enum amqp091_property id)
{
    assert(properties[id].width > 0);
    return amqp091_number_of(p->values[id]);
}

uint64_t
amqp091_created_ms(const struct amqp091_properties *p, uint64_t fallback_ms)
{
    uint64_t secs = amqp091_property_number(p, AMQP091_PROPERTY_TIMESTAMP);
    return secs > 0 && secs <= AMQP091_TIMESTAMP_MAX_SECS ? secs * 1000 : fallback_ms;
}

static void
put_headers(struct bytes *out, struct slice headers, struct slice new_headers)
{
    struct amqp091_field old;
    struct amqp091_field replacement;
    bytes_put_u32(out, 0);
    size_t begin = out->size;
    while (amqp091_table_next(&headers, &old))
        if (!amqp091_table_find(new_headers, old.name, &replacement))
            bytes_put_slice(out, old.encoded);
    bytes_put_slice(out, new_headers);
    amqp091_end_nested(out, begin);
}

void
amqp091_properties_put(struct bytes *out,
                       const struct amqp091_properties *p,
                       struct slice new_headers)
{
    size_t flags_at = out->size;
    unsigned flags = 0;
    bytes_put_u16(out, 0);
    for (unsigned id = 0; id < AMQP091_PROPERTY_COUNT; id++) {
        struct slice value = p->values[id];
        if (value.data == NULL && (id != AMQP091_PROPERTY_HEADERS || new_headers.size == 0))
            continue;
        flags |= FIRST_FLAG >> id;
        if (id == AMQP091_PROPERTY_HEADERS)
            put_headers(out, value, new_headers);
        else if (properties[id].width > 0)
            bytes_put_slice(out, value);
        else
            amqp091_put_short(out, value);
    }
    amqp091_set_number(out->data + flags_at, 2, flags);
}

struct amqp091_block
amqp091_block_read(struct slice stored)
{
    static const uint8_t no_flags[2];
    struct reader r = reader_of(stored);
    uint8_t first = read_u8(&r);
    uint8_t mark = first & (uint8_t)~HAS_COPIES;
    struct amqp091_block block = {.is_forwarded = mark != 0,
                                  .trail_count = (uint8_t)(mark - (mark != 0))};
    block.exchange = amqp091_read_sized(&r, 1);
    block.routing_key = amqp091_read_sized(&r, 1);
    if (block.is_forwarded) {
        uint8_t reason = read_u8(&r);
        block.reason = reason & (uint8_t)~HAS_ID;
        block.origin = amqp091_read_sized(&r, 1);
        if (reason & HAS_ID)
            block.publisher_id = amqp091_read_sized(&r, 1);
    }
    if (first & HAS_COPIES) {
        block.cc = amqp091_read_sized(&r, 4);
        block.bcc = amqp091_read_sized(&r, 4);
    }
    block.properties = slice_of(r.at, reader_left(&r));
    if (r.bad || block.properties.size < sizeof no_flags)
        return (struct amqp091_block){.properties = slice_of(no_flags, sizeof no_flags)};
    return block;
}

struct amqp091_properties
amqp091_block_properties(struct slice stored)
{
    struct amqp091_properties p;
    (void)amqp091_properties_read(amqp091_block_read(stored).properties, &p);
    return p;
}

struct slice
amqp091_block_headers(struct slice stored)
{
    return amqp091_block_properties(stored).values[AMQP091_PROPERTY_HEADERS];
}

size_t
amqp091_block_size(const struct amqp091_block *block)
{
    return 3 + block->exchange.size + block->routing_key.size + block->properties.size +
           (block->is_forwarded ? 2 + block->origin.size : 0) +
           (block->publisher_id.size > 0 ? 1 + block->publisher_id.size : 0) +
           (amqp091_block_has_copies(block) ? 8 + block->cc.size + block->bcc.size : 0);
}

static uint8_t *
copy(uint8_t *at, struct slice part)
{
    return part.size == 0 ? at : mempcpy(at, part.data, part.size);
}

static uint8_t *
copy_keys(uint8_t *at, struct slice keys)
{
    amqp091_set_number(at, 4, keys.size);
    return copy(at + 4, keys);
}

void
amqp091_block_write(uint8_t *out, const struct amqp091_block *block)
{
    assert(block->exchange.size <= AMQP091_SHORT_BYTES &&
           block->routing_key.size <= AMQP091_SHORT_BYTES &&
           block->origin.size <= AMQP091_SHORT_BYTES);
    bool has_copies = amqp091_block_has_copies(block);
    bool has_id = block->publisher_id.size > 0;
    assert(block->publisher_id.size <= AMQP091_SHORT_BYTES && (block->is_forwarded || !has_id));
    *out++ = (uint8_t)((has_copies ? HAS_COPIES : 0) + block->is_forwarded + block->trail_count);
    *out++ = (uint8_t)block->exchange.size;
    out = copy(out, block->exchange);
    *out++ = (uint8_t)block->routing_key.size;
    out = copy(out, block->routing_key);
    if (block->is_forwarded) {
        *out++ = (uint8_t)(block->reason | (has_id ? HAS_ID : 0));
        *out++ = (uint8_t)block->origin.size;
        out = copy(out, block->origin);
    }
    if (has_id) {
        *out++ = (uint8_t)block->publisher_id.size;
        out = copy(out, block->publisher_id);
    }
    if (has_copies)
        out = copy_keys(copy_keys(out, block->cc), block->bcc);
    (void)copy(out, block->properties);
}

void
amqp091_block_put(struct bytes *out, const struct amqp091_block *block)
{
    amqp091_block_write(bytes_extend(out, amqp091_block_size(block)), block);
}

bool
amqp091_block_next_key(struct amqp091_block *block)
{
    struct slice *keys = block->cc.size > 0 ? &block->cc : &block->bcc;
    if (keys->size == 0 || keys->data[0] >= keys->size)
        return false;
    block->routing_key = slice_of(keys->data + 1, keys->data[0]);
    *keys = slice_after(*keys, 1 + block->routing_key.size);
    return true;
}

const char *
amqp091_attribute_name(enum amqp091_property id)
{
    return properties[id].attribute;
}

struct amqp091_attributes
amqp091_attributes_of(struct slice stored)
{
    return (struct amqp091_attributes){.properties = amqp091_block_properties(stored)};
}

bool
amqp091_attributes_next(struct amqp091_attributes *cursor, struct amqp091_field *ret)
{
    struct slice *values = cursor->properties.values;
    bool is_header = amqp091_table_next(&values[AMQP091_PROPERTY_HEADERS], ret);
    for (unsigned id = 0; id < AMQP091_PROPERTY_COUNT; id++) {
        const char *name = properties[id].attribute;
        if (name == NULL || values[id].size == 0)
            continue;
        if (!is_header) {
            *ret =
                (struct amqp091_field){slice_from_text(name), AMQP091_STRING, .data = values[id]};
            values[id].size = 0;
            return true;
        }
        if (slice_equal_text(ret->name, name))
            values[id].size = 0;
    }
    return is_header;
}
