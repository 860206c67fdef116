/* Computes CRC-32C with ISA-L, which selects the fastest code for the processor.
 *
 * The checksum detects corruption but does not protect against attackers. The polynomial is
 * 0x1edc6f41 (0x82f63b78 reflected). The CRC is inverted before and after the computation, which
 * ISA-L leaves to its caller. */
#include "base/crc32c.h"

#include <isa-l/crc.h>

#define PART_MAX (1u << 30) /* crc32_iscsi() takes its length as an int. */

uint32_t
crc32c(uint32_t crc, const void *data, size_t size)
{
    unsigned char *at = (unsigned char *)data; /* ISA-L only reads the buffer. */
    if (size == 0)
        return crc;
    /* The sanitizers cannot see into ISA-L. This read shows them an overrun or a freed buffer. */
    (void)*(volatile unsigned char *)(at + size - 1);
    for (crc = ~crc; size > PART_MAX; at += PART_MAX, size -= PART_MAX)
        crc = crc32_iscsi(at, PART_MAX, crc);
    return ~crc32_iscsi(at, (int)size, crc);
}

/* Polynomials are stored reflected, so bit 31 is x^0. */
#define POLYNOMIAL 0x82f63b78u
#define ONE        0x80000000u

static uint32_t
times_x(uint32_t a)
{
    return a >> 1 ^ (POLYNOMIAL & (0u - (a & 1u)));
}

/* Returns a times b modulo the CRC polynomial. */
static uint32_t
product(uint32_t a, uint32_t b)
{
    uint32_t sum = 0;
    for (uint32_t bit = ONE; bit != 0; bit >>= 1) {
        if ((b & bit) != 0)
            sum ^= a;
        a = times_x(a);
    }
    return sum;
}

uint32_t
crc32c_join(uint32_t first, uint32_t second, size_t second_size)
{
    /* Advancing a value over one byte multiplies it by x^8. The final inversion of the
     * first checksum and the initial inversion of the second cancel out. */
    uint32_t over = ONE;
    uint32_t power = ONE >> 8;
    for (size_t n = second_size; n > 0; n >>= 1) {
        if ((n & 1) != 0)
            over = product(over, power);
        power = product(power, power);
    }
    return product(first, over) ^ second;
}
