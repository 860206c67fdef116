/* The test suites of src/server. */
#ifndef HF_TESTS_UNIT_SERVER_SUITES_H
#define HF_TESTS_UNIT_SERVER_SUITES_H

#include <check.h>

Suite *rejoin_suite(void);

#endif
