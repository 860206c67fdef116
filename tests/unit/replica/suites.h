/* The suites of tests/unit/test-replica. */
#ifndef HF_TESTS_UNIT_REPLICA_SUITES_H
#define HF_TESTS_UNIT_REPLICA_SUITES_H

#include <check.h>

Suite *agreement_suite(void);
Suite *archiving_suite(void);
Suite *replica_disk_suite(void);
Suite *replica_suite(void);
Suite *timekeeper_suite(void);

#endif
