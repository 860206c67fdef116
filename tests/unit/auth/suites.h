/* The suites of tests/unit/test-auth. */
#ifndef HF_TESTS_UNIT_AUTH_SUITES_H
#define HF_TESTS_UNIT_AUTH_SUITES_H

#include <check.h>

Suite *auth_suite(void);
Suite *throttle_suite(void);

#endif
