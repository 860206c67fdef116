/* The test suites of src/client. */
#ifndef HF_TESTS_UNIT_CLIENT_SUITES_H
#define HF_TESTS_UNIT_CLIENT_SUITES_H

#include <check.h>

Suite *dial_suite(void);
Suite *tls_suite(void);
Suite *unacked_suite(void);

#endif
