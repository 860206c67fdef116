/* The suites of this program. */
#ifndef HF_TESTS_UNIT_CLIENT_SUITES_H
#define HF_TESTS_UNIT_CLIENT_SUITES_H

#include <check.h>

Suite *dial_suite(void);
Suite *held_suite(void);

#endif
