/* Reads and writes AMQP 0-9-1 field tables. One table gives the layout of each type letter. */
#include "encoding/amqp091_table.h"

#include "base/minmax.h"

#include <string.h>

struct layout {
    enum { UNKNOWN, UNSIGNED, SIGNED, SIZED } form;
    uint8_t type;
    uint8_t width; /* Of the value, or of its size if the form is SIZED. */
};

static const struct layout layouts[UINT8_MAX + 1] = {
    ['V'] = {UNSIGNED, AMQP091_VOID, 0},    ['t'] = {UNSIGNED, AMQP091_BOOLEAN, 1},
    ['b'] = {SIGNED, AMQP091_INTEGER, 1},   ['B'] = {UNSIGNED, AMQP091_INTEGER, 1},
    ['s'] = {SIGNED, AMQP091_INTEGER, 2},   ['u'] = {UNSIGNED, AMQP091_INTEGER, 2},
    ['I'] = {SIGNED, AMQP091_INTEGER, 4},   ['i'] = {UNSIGNED, AMQP091_INTEGER, 4},
    ['l'] = {SIGNED, AMQP091_INTEGER, 8},   ['L'] = {SIGNED, AMQP091_INTEGER, 8},
    ['f'] = {UNSIGNED, AMQP091_FLOAT, 4},   ['d'] = {UNSIGNED, AMQP091_FLOAT, 8},
    ['D'] = {UNSIGNED, AMQP091_DECIMAL, 5}, ['T'] = {UNSIGNED, AMQP091_TIMESTAMP, 8},
    ['S'] = {SIZED, AMQP091_STRING, 4},     ['x'] = {SIZED, AMQP091_BYTES, 4},
    ['A'] = {SIZED, AMQP091_ARRAY, 4},      ['F'] = {SIZED, AMQP091_TABLE, 4},
};

/* Sets the numbers of a field from its data. */
static void
decode_number(struct amqp091_field *f, bool is_signed)
{
    uint64_t bits = amqp091_number_of(f->data);
    if (is_signed && f->data.size < sizeof bits && f->data.data[0] > INT8_MAX)
        bits |= UINT64_MAX << (8 * f->data.size);
    f->number = f->type == AMQP091_BOOLEAN ? bits != 0 : (int64_t)bits;
    uint32_t low_bits = (uint32_t)bits;
    if (f->letter == 'd') {
        memcpy(&f->real, &bits, sizeof f->real);
    } else if (f->letter == 'f') {
        float single;
        memcpy(&single, &low_bits, sizeof single);
        f->real = (double)single;
    } else if (f->letter == 'D') {
        f->number = (int32_t)low_bits;
        f->real = (double)f->number / __builtin_powi(10, f->data.data[0]);
    }
}

static bool
read_field(struct slice *rest, bool has_name, struct amqp091_field *ret)
{
    if (rest->size == 0)
        return false;
    struct reader r = reader_of(*rest);
    *ret = (struct amqp091_field){.name = amqp091_read_sized(&r, has_name ? 1 : 0)};
    ret->letter = read_u8(&r);
    const struct layout *layout = &layouts[ret->letter];
    ret->type = layout->type;
    ret->data = layout->form == SIZED ? amqp091_read_sized(&r, layout->width)
                                      : read_slice(&r, layout->width);
    if (r.bad || layout->form == UNKNOWN)
        return false;
    if (layout->form != SIZED)
        decode_number(ret, layout->form == SIGNED);
    ret->encoded = slice_of(rest->data, (size_t)(r.at - rest->data));
    *rest = slice_after(*rest, ret->encoded.size);
    return true;
}

bool
amqp091_table_next(struct slice *rest, struct amqp091_field *ret)
{
    return read_field(rest, true, ret);
}

bool
amqp091_array_next(struct slice *rest, struct amqp091_field *ret)
{
    return read_field(rest, false, ret);
}

bool
amqp091_table_find(struct slice table, struct slice name, struct amqp091_field *ret)
{
    while (amqp091_table_next(&table, ret))
        if (slice_equal(ret->name, name))
            return true;
    *ret = (struct amqp091_field){.type = AMQP091_VOID};
    return false;
}

static bool
fields_are_valid(struct slice rest, bool has_names, unsigned depth)
{
    struct amqp091_field f;
    if (depth > AMQP091_TABLE_DEPTH)
        return false;
    while (read_field(&rest, has_names, &f))
        if ((f.type == AMQP091_TABLE || f.type == AMQP091_ARRAY) &&
            !fields_are_valid(f.data, f.type == AMQP091_TABLE, depth + 1))
            return false;
    return rest.size == 0;
}

bool
amqp091_table_is_valid(struct slice table)
{
    return fields_are_valid(table, true, 1);
}

static enum amqp091_type
compared_type(enum amqp091_type type)
{
    return type == AMQP091_BYTES ? AMQP091_STRING : type;
}

bool
amqp091_values_equal(const struct amqp091_field *a, const struct amqp091_field *b)
{
    if (compared_type(a->type) != compared_type(b->type))
        return false;
    if (a->type == AMQP091_INTEGER || a->type == AMQP091_BOOLEAN)
        return a->number == b->number;
    return slice_equal(a->data, b->data) || (a->type == AMQP091_FLOAT && a->real == b->real);
}

struct amqp_value
amqp091_as_value(const struct amqp091_field *f)
{
    static const enum amqp_type types[] = {
        [AMQP091_VOID] = AMQP_NULL,      [AMQP091_BOOLEAN] = AMQP_BOOLEAN,
        [AMQP091_INTEGER] = AMQP_SIGNED, [AMQP091_FLOAT] = AMQP_FLOAT,
        [AMQP091_DECIMAL] = AMQP_FLOAT,  [AMQP091_TIMESTAMP] = AMQP_SIGNED,
        [AMQP091_STRING] = AMQP_STRING,  [AMQP091_BYTES] = AMQP_BINARY,
        [AMQP091_ARRAY] = AMQP_OTHER,    [AMQP091_TABLE] = AMQP_OTHER,
    };
    struct amqp_value value = {types[f->type], .number = (uint64_t)f->number, .data = f->data};
    if (f->type == AMQP091_DECIMAL)
        memcpy(&value.number, &f->real, sizeof value.number);
    if (f->letter == 'i')
        value.type = AMQP_UNSIGNED;
    return value;
}

void
amqp091_put_short(struct bytes *out, struct slice text)
{
    text.size = min_u64(text.size, AMQP091_SHORT_BYTES);
    bytes_put_u8(out, (uint8_t)text.size);
    bytes_put_slice(out, text);
}

/* Appends the name, the letter, and a number that is the value or its size. */
static void
put_field(struct bytes *out, const char *name, uint8_t letter, uint64_t number)
{
    if (name != NULL)
        amqp091_put_short(out, slice_from_text(name));
    bytes_put_u8(out, letter);
    amqp091_set_number(bytes_extend(out, layouts[letter].width), layouts[letter].width, number);
}

void
amqp091_put_bool(struct bytes *out, const char *name, bool value)
{
    put_field(out, name, 't', value);
}

void
amqp091_put_integer(struct bytes *out, const char *name, int64_t value)
{
    put_field(out, name, 'l', (uint64_t)value);
}

void
amqp091_put_int32(struct bytes *out, const char *name, int32_t value)
{
    put_field(out, name, 'I', (uint32_t)value);
}

void
amqp091_put_double(struct bytes *out, const char *name, double value)
{
    uint64_t bits;
    memcpy(&bits, &value, sizeof bits);
    put_field(out, name, 'd', bits);
}

void
amqp091_put_timestamp(struct bytes *out, const char *name, uint64_t unix_secs)
{
    put_field(out, name, 'T', unix_secs);
}

void
amqp091_put_string(struct bytes *out, const char *name, struct slice value)
{
    put_field(out, name, 'S', value.size);
    bytes_put_slice(out, value);
}

void
amqp091_put_bytes(struct bytes *out, const char *name, struct slice value)
{
    put_field(out, name, 'x', value.size);
    bytes_put_slice(out, value);
}

size_t
amqp091_begin_table(struct bytes *out, const char *name)
{
    put_field(out, name, 'F', 0);
    return out->size;
}

size_t
amqp091_begin_array(struct bytes *out, const char *name)
{
    put_field(out, name, 'A', 0);
    return out->size;
}

void
amqp091_end_nested(struct bytes *out, size_t begin)
{
    amqp091_set_number(out->data + begin - 4, 4, out->size - begin);
}
