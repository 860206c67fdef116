/* The suites of tests/unit/test-gateway. */
#ifndef HF_TESTS_UNIT_GATEWAY_SUITES_H
#define HF_TESTS_UNIT_GATEWAY_SUITES_H

#include <check.h>

Suite *channel_suite(void);
Suite *encode_response_suite(void);
Suite *gateway_leader_suite(void);
Suite *failover_suite(void);
Suite *encode_request_suite(void);
Suite *undecodable_suite(void);
Suite *versions_suite(void);

struct encoded_msg;

/* Checks that a sample message has the bytes that it had when format version 1 was released. */
void expect_version_1(const struct encoded_msg *item);

#endif
