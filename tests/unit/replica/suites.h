/* The suites of tests/unit/test-replica. */
#ifndef HF_TESTS_UNIT_REPLICA_SUITES_H
#define HF_TESTS_UNIT_REPLICA_SUITES_H

#include <check.h>

Suite *consistency_suite(void);
Suite *archiving_suite(void);
Suite *catch_up_suite(void);
Suite *digest_suite(void);
Suite *paging_suite(void);
Suite *replica_disk_suite(void);
Suite *replica_suite(void);
Suite *cluster_clock_suite(void);

#endif
