/* Implements the parsers and comparisons for scalar values. They avoid the C library where they
 * can, because its results depend on the locale and its number parser is too slow for a body with
 * 500,000 numbers. */
#include "filter/scalar.h"

#include "base/text/ip.h"

#include <stdlib.h>
#include <string.h>

#define NUMBER_MAX     1e30
#define DECIMAL_PLACES 5
/* Larger exponents are reduced to this one. It exceeds the size of any text, so the
 * reduction does not change the result. */
#define EXPONENT_MAX   INT32_MAX

static bool
accept_byte(struct reader *r, uint8_t c)
{
    if (r->at == r->end || *r->at != c)
        return false;
    r->at++;
    return true;
}

static struct slice
take_digits(struct reader *r)
{
    const uint8_t *begin = r->at;
    while (r->at < r->end && *r->at >= '0' && *r->at <= '9')
        r->at++;
    return slice_of(begin, (size_t)(r->at - begin));
}

/* --- Numbers --- */

/* Consumes an optional sign, and returns true if it is a minus sign. */
static bool
take_sign(struct reader *r)
{
    return !accept_byte(r, '+') && accept_byte(r, '-');
}

static bool
take_exponent(struct reader *r, int64_t *ret_exponent)
{
    *ret_exponent = 0;
    if (!accept_byte(r, 'e') && !accept_byte(r, 'E'))
        return true;
    bool is_negative = take_sign(r);
    struct slice digits = take_digits(r);
    for (size_t i = 0; i < digits.size && *ret_exponent < EXPONENT_MAX; i++)
        *ret_exponent = *ret_exponent * 10 + (digits.data[i] - '0');
    if (is_negative)
        *ret_exponent = -*ret_exponent;
    return digits.size > 0;
}

/* Returns the digit at index in the concatenation of a and b, or 0 if the index is
 * outside both. */
static int
digit_at(struct slice a, struct slice b, int64_t index)
{
    if (index < 0 || (size_t)index >= a.size + b.size)
        return 0;
    return ((size_t)index < a.size ? a.data[index] : b.data[(size_t)index - a.size]) - '0';
}

bool
scalar_parse_number(struct slice text, double *ret_number)
{
    struct reader r = reader_of(text);
    bool is_negative = take_sign(&r);
    struct slice before = take_digits(&r);
    struct slice after = accept_byte(&r, '.') ? take_digits(&r) : slice_of(NULL, 0);
    int64_t count = (int64_t)(before.size + after.size);
    int64_t exponent;
    if (count == 0 || !take_exponent(&r, &exponent) || r.at != r.end)
        return false;
    int64_t point = (int64_t)before.size + exponent; /* The index of the first decimal. */
    double number = 0;
    /* A huge exponent cannot make this loop long. Once the digits are used up, each iteration
     * multiplies the number by 10, so it reaches NUMBER_MAX within 30 iterations. */
    for (int64_t i = 0; i < point && number < NUMBER_MAX && (i < count || number > 0); i++)
        number = number * 10 + digit_at(before, after, i);
    if (point < count) {
        int decimals = 0;
        for (int64_t i = point; i < point + DECIMAL_PLACES; i++)
            decimals = decimals * 10 + digit_at(before, after, i);
        number += decimals / 1e5;
    }
    if (number > NUMBER_MAX)
        number = NUMBER_MAX;
    *ret_number = is_negative ? -number : number;
    return true;
}

/* Correct rounding needs strtod(). Holdfast never changes the locale, so the decimal separator
 * is a period. */
bool
scalar_parse_double(struct slice text, double *ret_number)
{
    char copy[128] = "";
    if (text.size >= sizeof copy || !scalar_parse_number(text, ret_number))
        return false;
    memcpy(copy, text.data, text.size);
    *ret_number = strtod(copy, NULL);
    return true;
}

/* --- IP addresses --- */

/* Parses all of r as an IPv4 address, and stores its four bytes in out. */
static bool
parse_ipv4(struct reader r, uint8_t *out)
{
    for (size_t i = 0; i < 4; i++) {
        if (i > 0 && !accept_byte(&r, '.'))
            return false;
        struct slice digits = take_digits(&r);
        if (digits.size == 0 || digits.size > 3)
            return false;
        int value = 0;
        for (size_t k = 0; k < digits.size; k++)
            value = value * 10 + (digits.data[k] - '0');
        if (value > UINT8_MAX)
            return false;
        out[i] = (uint8_t)value;
    }
    return r.at == r.end;
}

/* Parses text as an IPv6 address. An IPv4-mapped address stays an IPv6 address. */
static bool
parse_ipv6(struct slice text, uint8_t out[16])
{
    struct ip_address address;
    if (!ip_parse(text, &address))
        return false;
    const uint8_t *b = address.bytes;
    const uint8_t mapped[16] = {[10] = 0xff, 0xff, b[0], b[1], b[2], b[3]};
    memcpy(out, address.version == 4 ? mapped : b, sizeof mapped);
    return true;
}

struct scalar_address
scalar_parse_address(struct slice text)
{
    struct scalar_address address = {0};
    if (text.size > SCALAR_ADDRESS_TEXT_BYTES)
        return address;
    if (parse_ipv4(reader_of(text), address.bytes))
        address.size = 4;
    else if (parse_ipv6(text, address.bytes))
        address.size = 16;
    return address;
}

/* --- Letter case --- */

/* Returns the lowercase form of a code point that UTF-8 encodes in two bytes. */
static unsigned
lowercase(unsigned c)
{
    if ((c >= 0xc0 && c <= 0xde && c != 0xd7) || (c >= 0x391 && c <= 0x3ab) ||
        (c >= 0x410 && c <= 0x42f))
        return c + 0x20;
    if (c >= 0x400 && c <= 0x40f)
        return c + 0x50;
    /* In Latin Extended-A, each lowercase letter follows its uppercase letter. */
    if ((c >= 0x100 && c <= 0x12f) || (c >= 0x132 && c <= 0x137) || (c >= 0x14a && c <= 0x177))
        return c | 1;
    if ((c >= 0x139 && c <= 0x148) || (c >= 0x179 && c <= 0x17e))
        return c + (c & 1);
    if (c == 0x178)
        return 0xff;
    return c == 0x3c2 ? 0x3c3 : c; /* The final sigma equals the ordinary sigma. */
}

/* Consumes a two-byte character or a single byte, and returns a number that is the same
 * for both cases of a letter. */
static unsigned
take_folded(struct reader *r)
{
    unsigned c = *r->at++;
    if ((c & 0xe0) == 0xc0 && r->at < r->end)
        return 0x100 + lowercase((c & 0x1f) << 6 | (*r->at++ & 0x3fu));
    return c >= 'A' && c <= 'Z' ? c + 0x20 : c;
}

bool
scalar_equal_any_case(struct slice a, struct slice b)
{
    if (a.size != b.size)
        return false;
    struct reader x = reader_of(a);
    struct reader y = reader_of(b);
    /* Characters that take_folded() treats as equal have the same size in bytes, so both readers
     * reach their ends together. */
    while (x.at < x.end)
        if (take_folded(&x) != take_folded(&y))
            return false;
    return true;
}
