/* The suites of tests/unit/test-wire. */
#ifndef HF_TESTS_UNIT_WIRE_SUITES_H
#define HF_TESTS_UNIT_WIRE_SUITES_H

#include "tests/unit/wire/help.h"

Suite *suite_extensions(void);
Suite *suite_http(void);
Suite *suite_http_host(void);
Suite *suite_output(void);
Suite *suite_prometheus(void);

#endif
