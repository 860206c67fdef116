/* Helpers that several unit test programs share. */
#ifndef HF_TESTS_UNIT_HELPERS_H
#define HF_TESTS_UNIT_HELPERS_H

#include "base/bytes.h"
#include "base/limits.h"
#include "base/mem.h"

#include <check.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Creates a suite with a single test case that contains the given tests. */
static inline Suite *
suite_of(const char *name, const TTest *const *tests, size_t count)
{
    Suite *suite = suite_create(name);
    TCase *tcase = tcase_create(name);
    tcase_set_timeout(tcase, 120); /* Sanitizer builds are slow. */
    for (size_t i = 0; i < count; i++)
        tcase_add_test(tcase, tests[i]);
    suite_add_tcase(suite, tcase);
    return suite;
}

#define COUNT_OF(array) (sizeof(array) / sizeof((array)[0]))

/* Converts a string literal, which may contain NUL bytes, to a slice. */
#define LITERAL(text) slice_of((text), sizeof(text) - 1)

#define ck_assert_slice_eq(actual, expected)                                                       \
    do {                                                                                           \
        struct slice actual_ = (actual);                                                           \
        struct slice expected_ = (expected);                                                       \
        ck_assert_msg(slice_equal(actual_, expected_), "got \"%.*s\", expected \"%.*s\"",          \
                      (int)actual_.size, (const char *)actual_.data, (int)expected_.size,          \
                      (const char *)expected_.data);                                               \
    } while (0)

/* Returns the contents of a buffer as a NUL-terminated string. */
static inline const char *
text_of(struct bytes *b)
{
    *bytes_extend(b, 1) = 0;
    b->size--;
    return (const char *)b->data;
}

/* Returns the next SplitMix64 number. A seed produces the same sequence on every
 * platform. */
static inline uint64_t
random_next(uint64_t *state)
{
    uint64_t z = (*state += 0x9e3779b97f4a7c15u);
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9u;
    z = (z ^ (z >> 27)) * 0x94d049bb133111ebu;
    return z ^ (z >> 31);
}

/* Returns a string of count copies of unit, which the caller frees with mem_free(). */
static inline char *
repeat(const char *unit, size_t count)
{
    size_t size = strlen(unit);
    char *text = mem_alloc(size * count + 1);
    for (size_t i = 0; i < count; i++)
        memcpy(text + i * size, unit, size);
    text[size * count] = 0;
    return text;
}

#endif
