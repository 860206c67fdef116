/* Declares the test suites of src/filter. */
#ifndef HF_TESTS_UNIT_FILTER_SUITES_H
#define HF_TESTS_UNIT_FILTER_SUITES_H

#include <check.h>

Suite *bindings_suite(void);
Suite *compile_suite(void);
Suite *match_suite(void);
Suite *selector_suite(void);
Suite *work_limit_suite(void);

#endif
