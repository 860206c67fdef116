/* Declares the suites that test-amqp091 runs besides that of test_connection.c. */
#ifndef HF_TESTS_UNIT_PROTOCOL_AMQP091_SUITES_H
#define HF_TESTS_UNIT_PROTOCOL_AMQP091_SUITES_H

#include <check.h>

Suite *suite_consumers(void);
Suite *suite_order(void);

#endif
