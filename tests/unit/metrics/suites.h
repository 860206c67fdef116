/* The test suites of src/metrics. */
#ifndef HF_TESTS_UNIT_METRICS_SUITES_H
#define HF_TESTS_UNIT_METRICS_SUITES_H

#include "tests/unit/helpers.h"

Suite *metrics_suite(void);
Suite *suite_prometheus(void);
Suite *suite_rows(void);

#endif
