/* The suites of tests/unit/test-smq. */
#ifndef HF_TESTS_UNIT_PROTOCOL_SMQ_SUITES_H
#define HF_TESTS_UNIT_PROTOCOL_SMQ_SUITES_H

#include "tests/unit/helpers.h"

Suite *suite_clients(void);
Suite *suite_message(void);
Suite *suite_properties(void);
Suite *suite_queue(void);
Suite *suite_signature(void);

#endif
