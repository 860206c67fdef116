/* The test suites of src/protocol. */
#ifndef HF_TESTS_UNIT_PROTOCOL_SUITES_H
#define HF_TESTS_UNIT_PROTOCOL_SUITES_H

#include "tests/unit/helpers.h"

Suite *suite_output(void);

#endif
