/* The test suites of src/config. */
#ifndef HF_TESTS_UNIT_CONFIG_SUITES_H
#define HF_TESTS_UNIT_CONFIG_SUITES_H

#include <check.h>

Suite *config_suite(void);
Suite *memory_suite(void);

#endif
