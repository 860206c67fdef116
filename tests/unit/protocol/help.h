/* What the tests of wire and protocol share. */
#ifndef HF_TESTS_UNIT_PROTOCOL_HELP_H
#define HF_TESTS_UNIT_PROTOCOL_HELP_H

#include "base/bytes.h"
#include "base/limits.h"
#include "base/mem.h"

#include <check.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* A suite of one case that holds all tests of a list. */
static inline Suite *
suite_of(const char *name, const TTest *const *tests, size_t count)
{
    Suite *suite = suite_create(name);
    TCase *tcase = tcase_create(name);
    tcase_set_timeout(tcase, 120); /* the sanitizers are slow */
    for (size_t i = 0; i < count; i++)
        tcase_add_test(tcase, tests[i]);
    suite_add_tcase(suite, tcase);
    return suite;
}

#define COUNT_OF(array) (sizeof(array) / sizeof((array)[0]))

/* Text with NUL bytes inside, from a literal. */
#define LITERAL(text) slice_of((text), sizeof(text) - 1)

#define ck_assert_slice_eq(actual, expected)                                           \
    do {                                                                               \
        struct slice actual_ = (actual);                                               \
        struct slice expected_ = (expected);                                           \
        ck_assert_msg(slice_equal(actual_, expected_),                                 \
                      "got \"%.*s\", expected \"%.*s\"", (int)actual_.size,            \
                      (const char *)actual_.data, (int)expected_.size,                 \
                      (const char *)expected_.data);                                   \
    } while (0)

/* The bytes written so far, as a C string. */
static inline const char *
text_of(struct bytes *b)
{
    *bytes_extend(b, 1) = 0;
    b->size--;
    return (const char *)b->data;
}

/* SplitMix64: the same numbers from the same seed everywhere. */
static inline uint64_t
random_next(uint64_t *state)
{
    uint64_t z = (*state += 0x9e3779b97f4a7c15u);
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9u;
    z = (z ^ (z >> 27)) * 0x94d049bb133111ebu;
    return z ^ (z >> 31);
}

/* A text of count times what. The caller frees it. */
static inline char *
repeat(const char *what, size_t count)
{
    size_t size = strlen(what);
    char *text = mem_alloc(size * count + 1);
    for (size_t i = 0; i < count; i++)
        memcpy(text + i * size, what, size);
    text[size * count] = 0;
    return text;
}

#endif
