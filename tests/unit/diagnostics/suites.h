/* The test suites of src/diagnostics. */
#ifndef HF_TESTS_UNIT_DIAGNOSTICS_SUITES_H
#define HF_TESTS_UNIT_DIAGNOSTICS_SUITES_H

#include <check.h>

Suite *suite_problems(void);
Suite *suite_monitor(void);

#endif
