/* Decodes AMQP values. The high four bits of the constructor determine the length of
 * the value:
 *
 *   4 to 9   0, 1, 2, 4, 8 or 16 bytes
 *   a, b     a size of 1 or 4 bytes, followed by that many bytes
 *   c to f   like a and b, but the data begins with a count of 1 or 4 bytes */
#include "encoding/amqp_value.h"

/* The array `types` maps each constructor byte to its enum value plus one. An entry of
 * 0 means that the standard does not define the constructor. */
#define IS(type) (AMQP_##type + 1)
static const uint8_t types[256] = {
    [0x40] = IS(NULL),     [0x41] = IS(BOOLEAN),  [0x42] = IS(BOOLEAN),  [0x43] = IS(UNSIGNED),
    [0x44] = IS(UNSIGNED), [0x45] = IS(LIST),     [0x50] = IS(UNSIGNED), [0x51] = IS(SIGNED),
    [0x52] = IS(UNSIGNED), [0x53] = IS(UNSIGNED), [0x54] = IS(SIGNED),   [0x55] = IS(SIGNED),
    [0x56] = IS(BOOLEAN),  [0x60] = IS(UNSIGNED), [0x61] = IS(SIGNED),   [0x70] = IS(UNSIGNED),
    [0x71] = IS(SIGNED),   [0x72] = IS(FLOAT),    [0x73] = IS(OTHER),    [0x74] = IS(OTHER),
    [0x80] = IS(UNSIGNED), [0x81] = IS(SIGNED),   [0x82] = IS(FLOAT),    [0x83] = IS(SIGNED),
    [0x84] = IS(OTHER),    [0x94] = IS(OTHER),    [0x98] = IS(UUID),     [0xa0] = IS(BINARY),
    [0xa1] = IS(STRING),   [0xa3] = IS(SYMBOL),   [0xb0] = IS(BINARY),   [0xb1] = IS(STRING),
    [0xb3] = IS(SYMBOL),   [0xc0] = IS(LIST),     [0xc1] = IS(MAP),      [0xd0] = IS(LIST),
    [0xd1] = IS(MAP),      [0xe0] = IS(OTHER),    [0xf0] = IS(OTHER),
};

#define CODE_DESCRIBED 0x00
#define CODE_TRUE      0x41
#define FIRST_SIZED    0xa0
#define FIRST_COUNTED  0xc0

static inline uint64_t
get_big_endian(const uint8_t *at, size_t size, bool is_signed)
{
    uint64_t number = is_signed && at[0] >= 0x80 ? UINT64_MAX : 0;
    for (size_t i = 0; i < size; i++)
        number = number << 8 | at[i];
    return number;
}

/* Decodes the type, number and data of a value without a descriptor. */
static inline bool
read_primitive(struct slice *rest, struct amqp_value *v)
{
    static const uint8_t widths[16] = {[5] = 1, 2, 4, 8, 16, 1, 4, 1, 4, 1, 4};
    if (rest->size == 0)
        return false;
    uint8_t code = rest->data[0];
    size_t width = widths[code >> 4];
    if (types[code] == 0 || rest->size <= width)
        return false;
    v->type = (enum amqp_type)(types[code] - 1);
    v->data = slice_of(rest->data + 1, width);
    v->number = code == CODE_TRUE ? 1 : get_big_endian(v->data.data, width, v->type == AMQP_SIGNED);
    *rest = slice_after(*rest, 1 + width);
    if (code < FIRST_SIZED)
        return true;
    if (v->number > rest->size)
        return false;
    v->data = slice_of(rest->data, (size_t)v->number);
    *rest = slice_after(*rest, v->data.size);
    if (code < FIRST_COUNTED)
        return true;
    if (v->data.size < width)
        return false;
    v->number = get_big_endian(v->data.data, width, false);
    v->data = slice_after(v->data, width);
    /* Each item of a list or map occupies at least one byte, so the count cannot exceed
     * the size. This does not hold for an array. */
    return v->type == AMQP_OTHER ||
           (v->number <= v->data.size && (v->type == AMQP_LIST || v->number % 2 == 0));
}

bool
amqp_is_text(const struct amqp_value *value, const char *text)
{
    return (value->type == AMQP_STRING || value->type == AMQP_SYMBOL) &&
           slice_equal(value->data, slice_from_text(text));
}

static uint8_t
descriptor_code(const struct amqp_value *descriptor)
{
    if (descriptor->type == AMQP_UNSIGNED)
        return descriptor->number > 0 && descriptor->number < AMQP_UNKNOWN
                   ? (uint8_t)descriptor->number
                   : AMQP_UNKNOWN;
#define MATCH(name, code, symbol)                                                                  \
    if (amqp_is_text(descriptor, "amqp:" symbol))                                                  \
        return code;
    AMQP_DESCRIPTORS(MATCH)
    return AMQP_UNKNOWN;
}

bool
amqp_read(struct slice *rest, struct amqp_value *ret_value)
{
    struct slice in = *rest;
    size_t descriptors = 0;
    ret_value->descriptor = AMQP_UNDESCRIBED;
    while (in.size > 0 && in.data[0] == CODE_DESCRIBED) {
        in = slice_after(in, 1);
        if (!read_primitive(&in, ret_value))
            return false;
        if (descriptors++ == 0)
            ret_value->descriptor = descriptor_code(ret_value);
    }
    if (!read_primitive(&in, ret_value))
        return false;
    if (descriptors > 1)
        ret_value->type = AMQP_OTHER;
    ret_value->encoded = slice_of(rest->data, rest->size - in.size);
    *rest = in;
    return true;
}

struct amqp_fields
amqp_fields_of(const struct amqp_value *value)
{
    if (value->type == AMQP_LIST || value->type == AMQP_MAP)
        return (struct amqp_fields){.rest = value->data, .left = value->number};
    return (struct amqp_fields){.is_bad = value->type != AMQP_NULL};
}

/* Reads the next field. Returns false at the end or if the field is malformed. */
static inline bool
read_field(struct amqp_fields *f, struct amqp_value *v)
{
    if (f->left == 0)
        return false;
    f->left--;
    if (amqp_read(&f->rest, v))
        return true;
    *f = (struct amqp_fields){.is_bad = true};
    return false;
}

/* Reads the next field. Returns false if the field is missing, null or of another
 * type. */
static inline bool
read_field_of(struct amqp_fields *f, enum amqp_type type, struct amqp_value *v)
{
    if (!read_field(f, v) || v->type == AMQP_NULL)
        return false;
    f->is_bad = f->is_bad || v->type != type;
    return v->type == type;
}

struct amqp_value
amqp_next(struct amqp_fields *f)
{
    struct amqp_value v;
    return read_field(f, &v) ? v : (struct amqp_value){0};
}

struct amqp_value
amqp_next_of(struct amqp_fields *f, enum amqp_type type)
{
    struct amqp_value v;
    return read_field_of(f, type, &v) ? v : (struct amqp_value){0};
}

struct amqp_value
amqp_find(const struct amqp_value *map, const char *key)
{
    for (struct amqp_fields f = amqp_fields_of(map); f.left > 0;) {
        struct amqp_value name = amqp_next(&f);
        struct amqp_value value = amqp_next(&f);
        if (value.type != AMQP_NULL && amqp_is_text(&name, key))
            return value;
    }
    return (struct amqp_value){.type = AMQP_NULL};
}

void
amqp_skip(struct amqp_fields *f, unsigned count)
{
    struct amqp_value v;
    while (count > 0 && read_field(f, &v))
        count--;
}

bool
amqp_next_bool(struct amqp_fields *f)
{
    struct amqp_value v;
    return read_field_of(f, AMQP_BOOLEAN, &v) && v.number != 0;
}

uint32_t
amqp_next_uint(struct amqp_fields *f, uint32_t if_null)
{
    struct amqp_value v;
    if (!read_field_of(f, AMQP_UNSIGNED, &v))
        return if_null;
    f->is_bad = f->is_bad || v.number > UINT32_MAX;
    return (uint32_t)v.number;
}

uint32_t
amqp_need_uint(struct amqp_fields *f)
{
    struct amqp_value v;
    if (read_field_of(f, AMQP_UNSIGNED, &v) && v.number <= UINT32_MAX)
        return (uint32_t)v.number;
    f->is_bad = true;
    return 0;
}
