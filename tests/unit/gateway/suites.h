/* The suites of tests/unit/test-gateway. */
#ifndef HF_TESTS_UNIT_GATEWAY_SUITES_H
#define HF_TESTS_UNIT_GATEWAY_SUITES_H

#include <check.h>

Suite *channel_suite(void);
Suite *encode_response_suite(void);
Suite *gateway_leader_suite(void);
Suite *failover_suite(void);
Suite *encode_request_suite(void);

#endif
