/* Declares the suites of tests/unit/test-base and their shared helpers. */
#ifndef HF_TESTS_BASE_SUITES_H
#define HF_TESTS_BASE_SUITES_H

#include "tests/unit/helpers.h"

Suite *suite_blob(void);
Suite *suite_bytes(void);
Suite *suite_calendar(void);
Suite *suite_crash_log(void);
Suite *suite_crc32c(void);
Suite *suite_cron(void);
Suite *suite_file(void);
Suite *suite_heap(void);
Suite *suite_histogram(void);
Suite *suite_io_watch(void);
Suite *suite_json(void);
Suite *suite_json_differential(void);
Suite *suite_json_number(void);
Suite *suite_json_values(void);
Suite *suite_json_write(void);
Suite *suite_list(void);
Suite *suite_log(void);
Suite *suite_log_fields(void);
Suite *suite_mailbox(void);
Suite *suite_map(void);
Suite *suite_mem(void);
Suite *suite_status(void);
Suite *suite_mask(void);
Suite *suite_printable(void);
Suite *suite_quantity(void);
Suite *suite_text(void);
Suite *suite_text_json(void);
Suite *suite_tree(void);
Suite *suite_uuid(void);
Suite *suite_virtual_host(void);

/* Returns a pseudo-random number from 0 to bound - 1. */
static inline size_t
random_below(uint64_t *state, size_t bound)
{
    return (size_t)(random_next(state) % bound);
}

/* Returns the current contents of a buffer. */
static inline struct slice
bytes_slice(const struct bytes *b)
{
    return slice_of(b->data, b->size);
}

#endif
