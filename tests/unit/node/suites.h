/* The test suites of src/node. */
#ifndef HF_TESTS_UNIT_NODE_SUITES_H
#define HF_TESTS_UNIT_NODE_SUITES_H

#include <check.h>

Suite *http_endpoints_suite(void);
Suite *notify_suite(void);
Suite *queue_cache_suite(void);
Suite *stop_suite(void);

#endif
