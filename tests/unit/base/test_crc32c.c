/* Tests CRC-32C against published vectors and a reference implementation. */
#include "base/crc32c.h"

#include "suites.h"

#include <sys/mman.h>
#include <unistd.h>

/* Computes the CRC bit by bit, as the reference for the tests. */
static uint32_t
plain_crc32c(uint32_t crc, const uint8_t *p, size_t size)
{
    crc = ~crc;
    for (size_t i = 0; i < size; i++) {
        crc ^= p[i];
        for (int bit = 0; bit < 8; bit++)
            crc = crc >> 1 ^ (0x82f63b78u & (0 - (crc & 1)));
    }
    return ~crc;
}

static void
check_both(const void *data, size_t size, uint32_t expected)
{
    ck_assert_uint_eq(crc32c(0, data, size), expected);
}

START_TEST(rfc_3720_vectors_match)
{
    uint8_t data[32];
    check_both("123456789", 9, 0xe3069283u);
    check_both("", 0, 0);
    memset(data, 0, 32);
    check_both(data, 32, 0x8a9136aau);
    memset(data, 0xff, 32);
    check_both(data, 32, 0x62a8ab43u);
    for (int i = 0; i < 32; i++)
        data[i] = (uint8_t)i;
    check_both(data, 32, 0x46dd794eu);
    for (int i = 0; i < 32; i++)
        data[i] = (uint8_t)(31 - i);
    check_both(data, 32, 0x113fdb5cu);
}
END_TEST

START_TEST(every_size_and_alignment_matches_the_reference)
{
    static uint8_t data[8000];
    uint64_t seed = 5;
    for (size_t i = 0; i < sizeof(data); i++)
        data[i] = (uint8_t)random_next(&seed);
    for (size_t i = 0; i < 3000; i++) {
        size_t size = i < 800 ? i : random_below(&seed, sizeof(data) - 16);
        const uint8_t *p = data + i % 16;
        uint32_t crc = (uint32_t)random_next(&seed);
        uint32_t expected = plain_crc32c(crc, p, size);
        ck_assert_uint_eq(crc32c(crc, p, size), expected);
    }
}
END_TEST

START_TEST(incremental_crc_equals_single_pass_crc)
{
    static uint8_t data[5000];
    uint64_t seed = 6;
    for (size_t i = 0; i < sizeof(data); i++)
        data[i] = (uint8_t)random_next(&seed);
    uint32_t complete = crc32c(0, data, sizeof(data));
    for (size_t cut = 0; cut <= sizeof(data); cut += 97)
        ck_assert_uint_eq(crc32c(crc32c(0, data, cut), data + cut, sizeof(data) - cut), complete);
}
END_TEST

START_TEST(joined_crcs_equal_the_crc_of_the_concatenation)
{
    static uint8_t data[5000];
    uint64_t seed = 7;
    for (size_t i = 0; i < sizeof(data); i++)
        data[i] = (uint8_t)random_next(&seed);
    uint32_t complete = crc32c(0, data, sizeof(data));
    for (size_t cut = 0; cut <= sizeof(data); cut += 61)
        ck_assert_uint_eq(crc32c_join(crc32c(0, data, cut),
                                      crc32c(0, data + cut, sizeof(data) - cut),
                                      sizeof(data) - cut),
                          complete);
}
END_TEST

START_TEST(no_byte_outside_the_buffer_is_read)
{
    size_t page = (size_t)sysconf(_SC_PAGESIZE);
    uint8_t *map = mmap(NULL, 3 * page, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    ck_assert(map != MAP_FAILED && mprotect(map + page, page, PROT_READ) == 0);
    for (size_t size = 0; size <= 4096; size++)
        ck_assert_uint_eq(crc32c(7, map + page, size), crc32c(7, map + 2 * page - size, size));
    ck_assert_uint_eq(crc32c(7, NULL, 0), 7);
    munmap(map, 3 * page);
}
END_TEST

Suite *
suite_crc32c(void)
{
    const TTest *const tests[] = {
        rfc_3720_vectors_match,
        every_size_and_alignment_matches_the_reference,
        incremental_crc_equals_single_pass_crc,
        no_byte_outside_the_buffer_is_read,
        joined_crcs_equal_the_crc_of_the_concatenation,
    };
    return suite_of("crc32c", tests, COUNT_OF(tests));
}
