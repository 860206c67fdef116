/* Computes the digits with 128-bit integers. printf() uses big integers instead, which takes up to
 * 2 microseconds for each call, and the headers of one message can contain 14,000 numbers.
 *
 * The relative error is below 2^-110, which is too small to change the value that 17 digits are
 * parsed to. There is no error if the number is halfway between two such texts. */
#include "base/text/float_text.h"

#include <math.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LOG10_OF_2 0.30102999566398120

__extension__ typedef unsigned __int128 wide;

/* The number bits * 2^exponent. The highest bit is set. */
struct binary {
    wide bits;
    int exponent;
};

/* The number digits * 10^exponent. */
struct decimal {
    uint64_t digits;
    int exponent;
    bool is_truncated; /* True if further digits follow that are not all 0. */
};

static struct binary
multiply(struct binary a, struct binary b)
{
    wide a_high = a.bits >> 64, b_high = b.bits >> 64;
    wide bits =
        a_high * b_high + (a_high * (uint64_t)b.bits >> 64) + (b_high * (uint64_t)a.bits >> 64);
    int zeros = __builtin_clzll((uint64_t)(bits >> 64));
    return (struct binary){bits << zeros, a.exponent + b.exponent + 128 - zeros};
}

/* Returns the first 18 or 19 digits of a positive, finite number. */
static struct decimal
decimal_of(double number)
{
    static const struct binary ten = {(wide)10 << 124, -124}, tenth = {~(wide)0 / 5 * 4, -131};
    int twos;
    uint64_t mantissa = (uint64_t)(frexp(number, &twos) * 0x1p53);
    /* The bias makes the conversion to int round down. */
    int exponent = (int)((twos - 1) * LOG10_OF_2 + 400) - 400 - 17;
    struct binary x = {(wide)mantissa << 75, twos - 128};
    struct binary power = exponent < 0 ? ten : tenth;
    for (int left = abs(exponent); left > 0; left /= 2, power = multiply(power, power))
        if (left % 2 == 1)
            x = multiply(x, power);
    return (struct decimal){(uint64_t)(x.bits >> -x.exponent), exponent,
                            x.bits << (128 + x.exponent) != 0};
}

/* Rounds half to even, and removes the trailing zeros. */
static struct decimal
round_to(struct decimal d, int precision)
{
    int dropped = (d.digits < UINT64_C(1000000000000000000) ? 18 : 19) - precision;
    uint64_t unit = 1;
    for (int i = 0; i < dropped; i++)
        unit *= 10;
    uint64_t rest = d.digits % unit;
    d.digits /= unit;
    d.digits += rest + (d.is_truncated || d.digits % 2 == 1) > unit / 2;
    for (d.exponent += dropped; d.digits % 10 == 0; d.exponent++)
        d.digits /= 10;
    return d;
}

/* Writes at least min_count digits of a number so that they end at `end`. Returns their start. */
static char *
put_digits_before(char *end, uint64_t number, int min_count)
{
    for (; number > 0 || min_count > 0; number /= 10, min_count--)
        *--end = (char)('0' + number % 10);
    return end;
}

/* Writes the result of round_to() in the notation of "%.*g". */
static void
format_decimal(struct decimal d, int precision, char *out)
{
    char text[FLOAT_TEXT_BYTES];
    char *end = text + sizeof text;
    int count = (int)(end - put_digits_before(end, d.digits, 1));
    int exponent = d.exponent + count - 1;
    bool is_plain = exponent >= -4 && exponent < precision;
    int decimals = is_plain ? -d.exponent : count - 1;
    char *at = put_digits_before(end - count, 0, decimals + 1 - count);
    size_t whole = (size_t)(end - at - (decimals > 0 ? decimals : 0));
    out = mempcpy(out, at, whole);
    if (decimals > 0) {
        *out++ = '.';
        out = mempcpy(out, at + whole, (size_t)decimals);
    }
    for (; decimals < 0; decimals++)
        *out++ = '0';
    if (!is_plain) {
        at = put_digits_before(end, (uint64_t)abs(exponent), 2);
        *out++ = 'e';
        *out++ = exponent < 0 ? '-' : '+';
        out = mempcpy(out, at, (size_t)(end - at));
    }
    *out = '\0';
}

bool
float_text_format(double number, bool is_single, char out[FLOAT_TEXT_BYTES])
{
    if (number == 0 || !isfinite(number)) {
        (void)snprintf(out, FLOAT_TEXT_BYTES, "%g", number);
        return number == 0;
    }
    if (number < 0) {
        *out++ = '-';
        number = -number;
    }
    const struct decimal d = decimal_of(number);
    int precision = is_single ? 6 : 15;
    format_decimal(round_to(d, precision), precision, out);
    if ((is_single ? (double)strtof(out, NULL) : strtod(out, NULL)) != number) {
        precision = is_single ? 9 : 17;
        format_decimal(round_to(d, precision), precision, out);
    }
    return true;
}
