/* Rounds in extended precision instead of calling printf() and strtod(). Those compute with big
 * integers, which takes up to 5 microseconds, and one message can contain 14,000 numbers. */
#include "base/text/float_text.h"

#include <float.h>
#include <math.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The number d.ddd * 10^exponent, whose digits d have no trailing zeros. */
struct decimal {
    uint64_t digits;
    int count;
    int exponent;
};

/* Rounds a positive, finite number to `count` digits. The arithmetic has a relative error below
 * 2^-60, so 17 digits still identify a double. */
static struct decimal
round_to(long double number, int count)
{
    _Static_assert(LDBL_MANT_DIG >= 64, "the error bound needs 64 bits");
    static const long double powers[] = {1e1L,  1e2L,  1e4L,   1e8L,  1e16L,
                                         1e32L, 1e64L, 1e128L, 1e256L};
    struct decimal d = {.count = count};
    uint64_t unit = 1;
    for (int i = sizeof powers / sizeof powers[0] - 1; i >= 0; i--) {
        if (number >= powers[i]) {
            number /= powers[i];
            d.exponent += 1 << i;
        } else if (number * powers[i] < 10) {
            number *= powers[i];
            d.exponent -= 1 << i;
        }
    }
    for (int i = 1; i < count; i++)
        unit *= 10;
    d.digits = (uint64_t)(number * unit + 0.5L);
    if (d.digits == 10 * unit)
        return (struct decimal){1, 1, d.exponent + 1};
    for (; d.digits % 10 == 0; d.count--)
        d.digits /= 10;
    return d;
}

/* Returns the double that is nearest to d, which has at most 15 digits. Returns 0 if that needs a
 * power of ten above 10^22, which a double cannot hold exactly. */
static double
value_of(struct decimal d)
{
    int shift = d.exponent - (d.count - 1);
    double factor = 1;
    if (abs(shift) > 22)
        return 0;
    for (int i = 0; i < abs(shift); i++)
        factor *= 10;
    return shift < 0 ? (double)d.digits / factor : (double)d.digits * factor;
}

/* Writes d in the notation of "%.*g". */
static void
format_decimal(struct decimal d, int precision, char *out)
{
    char text[FLOAT_TEXT_BYTES] = "";
    char *at = &text[FLOAT_TEXT_BYTES - 1];
    bool is_plain = d.exponent >= -4 && d.exponent < precision;
    int decimals = d.count - 1 - (is_plain ? d.exponent : 0);
    for (; decimals < 0; decimals++)
        *--at = '0';
    for (int i = 0; i <= decimals || d.digits > 0; i++, d.digits /= 10) {
        if (i == decimals && i > 0)
            *--at = '.';
        *--at = (char)('0' + d.digits % 10);
    }
    size_t size = strlen(at);
    memcpy(out, at, size + 1);
    if (!is_plain)
        (void)snprintf(out + size, sizeof "e-2147483648", "e%+03d", d.exponent);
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
    int precision = is_single ? 6 : 15;
    struct decimal d = round_to(number, precision);
    if ((is_single ? (double)(float)value_of(d) : value_of(d)) != number) {
        precision = is_single ? 9 : 17;
        d = round_to(number, precision);
    }
    format_decimal(d, precision, out);
    return true;
}
