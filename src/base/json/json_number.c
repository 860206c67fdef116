/* Finds the end of a JSON number and converts it to an exact integer.
 *
 * Floating point would round 9007199254740993, and 1e0 must be accepted as an integer.
 * The conversion therefore works on the digits, in linear time regardless of the size
 * of the exponent. */
#include "base/json/json.h"

#include "base/text/text.h"

/* Returns the address after the digits at p. */
static const uint8_t *
skip_digits(const uint8_t *p, const uint8_t *end)
{
    while (p < end && ascii_is_digit(*p))
        p++;
    return p;
}

size_t
json_number_size(struct slice s)
{
    const uint8_t *p = s.data;
    const uint8_t *end = slice_end(s);
    if (p < end && *p == '-')
        p++;
    const uint8_t *digits = p;
    p = p < end && *p == '0' ? p + 1 : skip_digits(p, end);
    if (p == digits)
        return 0;
    if (p < end && *p == '.') {
        digits = ++p;
        p = skip_digits(p, end);
        if (p == digits)
            return 0;
    }
    if (p < end && (*p | 0x20) == 'e') {
        p++;
        if (p < end && (*p == '+' || *p == '-'))
            p++;
        digits = p;
        p = skip_digits(p, end);
        if (p == digits)
            return 0;
    }
    return (size_t)(p - s.data);
}

/* Larger than the size of any text, but small enough that adding a digit count cannot
 * overflow. */
#define EXPONENT_MAX ((int64_t)1 << 50)

/* Parses the exponent at p, which follows the "e" or equals end. Clamps its magnitude
 * to EXPONENT_MAX. */
static int64_t
read_exponent(const uint8_t *p, const uint8_t *end)
{
    bool is_negative = p < end && *p == '-';
    int64_t value = 0;
    for (; p < end; p++) {
        if (!ascii_is_digit(*p))
            continue; /* Skip the sign. */
        value = value * 10 + (*p - '0');
        if (value > EXPONENT_MAX)
            value = EXPONENT_MAX;
    }
    return is_negative ? -value : value;
}

/* A number in the form digits * 10^exponent, where digits has no leading or trailing
 * zeros. */
struct decimal {
    uint64_t digits; /* Valid only if count <= DIGITS_MAX. */
    int64_t count;   /* The number of digits, or 0 for the value zero. */
    int64_t exponent;
    bool is_negative;
};

#define DIGITS_MAX 19 /* 10^19 - 1 fits in a uint64_t and exceeds INT64_MAX. */

static struct decimal
read_decimal(struct slice text)
{
    struct decimal d = {.is_negative = text.data[0] == '-'};
    const uint8_t *end = text.data + text.size;
    const uint8_t *p = text.data + (d.is_negative ? 1 : 0);
    int64_t zeros = 0; /* The zeros since the last nonzero digit. */
    int64_t fraction_digits = 0;
    bool is_fraction = false;
    for (; p < end && *p != 'e' && *p != 'E'; p++) {
        if (*p == '.') {
            is_fraction = true;
            continue;
        }
        fraction_digits += is_fraction;
        if (*p == '0') {
            zeros++;
            continue;
        }
        /* The zeros before this digit are significant unless they are leading zeros. */
        int64_t more = d.count > 0 ? zeros + 1 : 1;
        d.count += more;
        zeros = 0;
        if (d.count <= DIGITS_MAX) {
            for (int64_t i = 0; i < more; i++)
                d.digits *= 10;
            d.digits += (uint64_t)(*p - '0');
        }
    }
    d.exponent = read_exponent(p < end ? p + 1 : end, end) - fraction_digits + zeros;
    return d;
}

enum status
json_integer(struct slice number_text, int64_t *ret_value)
{
    size_t size = number_text.size;
    if (size == 1 && ascii_is_digit(number_text.data[0])) { /* Such as "ack" and "durability". */
        *ret_value = number_text.data[0] - '0';
        return ST_OK;
    }
    if (size == 0 || json_number_size(number_text) != size)
        return ST_INVALID;
    struct decimal d = read_decimal(number_text);
    if (d.count == 0) {
        *ret_value = 0;
        return ST_OK;
    }
    if (d.exponent < 0)
        return ST_INVALID;
    if (d.count + d.exponent > DIGITS_MAX)
        return ST_RANGE;
    uint64_t value = d.digits;
    for (int64_t i = 0; i < d.exponent; i++)
        value *= 10;
    if (value > (uint64_t)INT64_MAX + (d.is_negative ? 1 : 0))
        return ST_RANGE;
    *ret_value = (int64_t)(d.is_negative ? 0 - value : value);
    return ST_OK;
}

enum status
json_plain_integer(struct slice number_text, int64_t *ret_value)
{
    for (size_t i = 0; i < number_text.size; i++)
        if (!ascii_is_digit(number_text.data[i]) && number_text.data[i] != '-')
            return ST_INVALID;
    return json_integer(number_text, ret_value);
}
