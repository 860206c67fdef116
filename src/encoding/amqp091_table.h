/* Reads, writes and compares the field tables of AMQP 0-9-1, with RabbitMQ's type letters.
 *
 * A table or array is passed as a slice of its entries, without the 32-bit size that precedes them
 * on the wire. An empty slice is thus an empty table. Reading an entry takes constant time, does
 * not inspect nested values, and is safe on any input. Slices are borrowed from the input. The
 * readers do not allocate. Any thread. */
#ifndef HF_ENCODING_AMQP091_TABLE_H
#define HF_ENCODING_AMQP091_TABLE_H

#include "encoding/amqp_value.h"

/* The maximum nesting of tables and arrays, including the outermost table. */
#define AMQP091_TABLE_DEPTH 64
#define AMQP091_SHORT_BYTES 255 /* The maximum size of a short string, such as a field name. */

enum amqp091_type {
    AMQP091_VOID,
    AMQP091_BOOLEAN,
    AMQP091_INTEGER,   /* Of any width, signed or unsigned. */
    AMQP091_FLOAT,     /* 4 or 8 bytes. */
    AMQP091_DECIMAL,   /* `number` divided by 10 to the power of data.data[0]. */
    AMQP091_TIMESTAMP, /* Seconds since 1970. */
    AMQP091_STRING,    /* Not validated as UTF-8. */
    AMQP091_BYTES,
    AMQP091_ARRAY,
    AMQP091_TABLE,
};

/* An entry of a table or an item of an array. */
struct amqp091_field {
    struct slice name; /* Empty for an item of an array. */
    enum amqp091_type type;
    uint8_t letter;       /* The type on the wire. */
    int64_t number;       /* The value of a boolean, integer or timestamp. */
    double real;          /* The value of a float or decimal. */
    struct slice data;    /* The bytes after the letter and any size. */
    struct slice encoded; /* The complete entry, including its name. */
};

/* Returns the value of an unsigned big-endian integer of up to 8 bytes. */
static inline uint64_t
amqp091_number_of(struct slice bytes)
{
    uint64_t number = 0;
    for (size_t i = 0; i < bytes.size; i++)
        number = number << 8 | bytes.data[i];
    return number;
}

/* Stores a big-endian integer of `width` bytes. */
static inline void
amqp091_set_number(uint8_t *at, size_t width, uint64_t number)
{
    for (; width > 0; number >>= 8)
        at[--width] = (uint8_t)number;
}

/* Reads an unsigned big-endian integer of up to 8 bytes. */
static inline uint64_t
amqp091_read_number(struct reader *r, size_t width)
{
    return amqp091_number_of(read_slice(r, width));
}

/* Reads bytes that follow their size, which is a big-endian integer of `width` bytes. */
static inline struct slice
amqp091_read_sized(struct reader *r, size_t width)
{
    return read_slice(r, amqp091_read_number(r, width));
}

/* Reads the next entry of a table and advances rest. Returns false at the end or if the entry is
 * malformed. */
bool amqp091_table_next(struct slice *rest, struct amqp091_field *ret);
/* Reads the next item of an array like amqp091_table_next(). */
bool amqp091_array_next(struct slice *rest, struct amqp091_field *ret);
/* Finds the first entry with this name. Returns false and zeroes *ret if there is none. */
bool amqp091_table_find(struct slice table, struct slice name, struct amqp091_field *ret);
/* Returns true if all entries are well-formed at every level, within AMQP091_TABLE_DEPTH. */
bool amqp091_table_is_valid(struct slice table);
/* Returns true if two fields have equal values, as a headers exchange compares them. The width of
 * a number does not matter, and a string equals the same bytes. An integer never equals a float
 * or a string. Tables and arrays are equal if their encodings are. */
bool amqp091_values_equal(const struct amqp091_field *a, const struct amqp091_field *b);
/* Returns the nearest value in the type system of AMQP 1.0, so that one function can interpret the
 * values of both versions. The result has no encoding. A table or array becomes AMQP_OTHER. */
struct amqp_value amqp091_as_value(const struct amqp091_field *f);

/* Appends a short string, truncated to AMQP091_SHORT_BYTES. */
void amqp091_put_short(struct bytes *out, struct slice text);

/* The following functions append a table entry. If name is NULL, they append only the value, which
 * is an item of an array or follows a name from amqp091_put_short(). */

/* Appends a boolean. */
void amqp091_put_bool(struct bytes *out, const char *name, bool value);
/* Appends a signed 64-bit integer. */
void amqp091_put_integer(struct bytes *out, const char *name, int64_t value);
/* Appends a signed 32-bit integer. */
void amqp091_put_int32(struct bytes *out, const char *name, int32_t value);
/* Appends a 64-bit float. */
void amqp091_put_double(struct bytes *out, const char *name, double value);
/* Appends a timestamp. */
void amqp091_put_timestamp(struct bytes *out, const char *name, uint64_t unix_secs);
/* Appends a long string. */
void amqp091_put_string(struct bytes *out, const char *name, struct slice value);
/* Appends a byte array. */
void amqp091_put_bytes(struct bytes *out, const char *name, struct slice value);
/* Begins a nested table. Returns the offset to pass to amqp091_end_nested() after its entries. */
size_t amqp091_begin_table(struct bytes *out, const char *name);
/* Begins an array. Returns the offset to pass to amqp091_end_nested() after its items. */
size_t amqp091_begin_array(struct bytes *out, const char *name);
/* Stores the number of bytes that follow offset `begin` in the four bytes before that offset. */
void amqp091_end_nested(struct bytes *out, size_t begin);

#endif
