/* The suites of tests/unit/test-http. */
#ifndef HF_TESTS_UNIT_PROTOCOL_HTTP_SUITES_H
#define HF_TESTS_UNIT_PROTOCOL_HTTP_SUITES_H

#include "tests/unit/helpers.h"

Suite *suite_admin(void);
Suite *suite_chunks(void);
Suite *suite_date(void);
Suite *suite_protocol(void);
Suite *suite_exchange(void);
Suite *suite_refusals(void);
Suite *suite_server(void);
Suite *suite_xml(void);

#endif
