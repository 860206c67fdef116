/* Builds, formats and parses UUIDs (RFC 9562 sections 4 and 5.7). */
#include "base/uuid.h"

#include "base/bytes.h"

#include <assert.h>
#include <string.h>

struct uuid
uuid7_make(uint64_t unix_ms, uint16_t rand_a, uint64_t rand_b)
{
    struct uuid id;
    for (int i = 0; i < 6; i++)
        id.b[i] = (uint8_t)(unix_ms >> (40 - 8 * i));
    id.b[6] = (uint8_t)(0x70 | ((rand_a >> 8) & 0x0f));
    id.b[7] = (uint8_t)rand_a;
    id.b[8] = (uint8_t)(0x80 | ((rand_b >> 56) & 0x3f));
    for (int i = 9; i < UUID_SIZE; i++)
        id.b[i] = (uint8_t)(rand_b >> (8 * (15 - i)));
    return id;
}

uint64_t
uuid7_ms(const struct uuid *id)
{
    uint64_t ms = 0;
    for (int i = 0; i < 6; i++)
        ms = ms << 8 | id->b[i];
    return ms;
}

uint64_t
uuid7_sequence(const struct uuid *id)
{
    return uuid7_ms(id) << 12 | (uint64_t)(id->b[6] & 0x0f) << 8 | id->b[7];
}

/* The text offset of each byte. Dashes follow bytes 3, 5, 7 and 9. */
static const uint8_t digit_at[UUID_SIZE] = {0,  2,  4,  6,  9,  11, 14, 16,
                                            19, 21, 24, 26, 28, 30, 32, 34};

/* clang-format off */
#define PAIRS(high) \
    high "0", high "1", high "2", high "3", high "4", high "5", high "6", high "7", \
    high "8", high "9", high "a", high "b", high "c", high "d", high "e", high "f"

/* The two hexadecimal digits of each byte value. */
static const char digit_pairs[256][3] = {
    PAIRS("0"), PAIRS("1"), PAIRS("2"), PAIRS("3"), PAIRS("4"), PAIRS("5"), PAIRS("6"), PAIRS("7"),
    PAIRS("8"), PAIRS("9"), PAIRS("a"), PAIRS("b"), PAIRS("c"), PAIRS("d"), PAIRS("e"), PAIRS("f"),
};
/* clang-format on */

void
uuid_format(const struct uuid *id, char out[UUID_TEXT_SIZE])
{
    /* Unrolling turns the offsets into constants. This function runs for each message. */
#pragma GCC unroll 16
    for (int i = 0; i < UUID_SIZE; i++)
        memcpy(out + digit_at[i], digit_pairs[id->b[i]], 2);
    out[8] = out[13] = out[18] = out[23] = '-';
}

/* clang-format off */
/* The value of each digit plus one, or 0 for other bytes. */
static const uint8_t hex_values[256] = {
    ['0'] = 1, ['1'] = 2, ['2'] = 3, ['3'] = 4, ['4'] = 5, ['5'] = 6, ['6'] = 7, ['7'] = 8,
    ['8'] = 9, ['9'] = 10, ['a'] = 11, ['b'] = 12, ['c'] = 13, ['d'] = 14, ['e'] = 15,
    ['f'] = 16, ['A'] = 11, ['B'] = 12, ['C'] = 13, ['D'] = 14, ['E'] = 15, ['F'] = 16,
};
/* clang-format on */

/* Returns the value of a hexadecimal digit, or a number above 15 if c is not a
 * digit. */
static inline unsigned
hex_value(uint8_t c)
{
    return hex_values[c] - 1u;
}

enum status
uuid_parse(struct slice text, struct uuid *ret_id)
{
    struct uuid id;
    unsigned all = 0;
    if (text.size != UUID_TEXT_SIZE || text.data[8] != '-' || text.data[13] != '-' ||
        text.data[18] != '-' || text.data[23] != '-')
        return ST_INVALID;
#pragma GCC unroll 16
    for (int i = 0; i < UUID_SIZE; i++) {
        unsigned high = hex_value(text.data[digit_at[i]]);
        unsigned low = hex_value(text.data[digit_at[i] + 1]);
        all |= high | low;
        id.b[i] = (uint8_t)(high << 4 | low);
    }
    if (all > 15)
        return ST_INVALID;
    *ret_id = id;
    return ST_OK;
}

int
uuid_compare(const struct uuid *a, const struct uuid *b)
{
    /* A call of memcmp() would take longer than the comparison, which trees of messages repeat often. */
    for (size_t at = 0; at < UUID_SIZE; at += sizeof(uint64_t)) {
        const uint64_t x = __builtin_bswap64(get_u64(a->b + at)),
                       y = __builtin_bswap64(get_u64(b->b + at));
        if (x != y)
            return x < y ? -1 : 1;
    }
    return 0;
}

bool
uuid_is_zero(const struct uuid *id)
{
    static const struct uuid zero;
    return uuid_compare(id, &zero) == 0;
}
