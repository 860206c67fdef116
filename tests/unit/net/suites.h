/* The suites of tests/unit/test-net. */
#ifndef TEST_NET_SUITES_H
#define TEST_NET_SUITES_H

#include <check.h>

Suite *suite_admission(void);
Suite *suite_line(void);
Suite *suite_login(void);
Suite *suite_limits(void);
Suite *suite_flow(void);
Suite *suite_windows(void);
Suite *suite_memory(void);
Suite *suite_waiting(void);
Suite *suite_tickets(void);
Suite *suite_proxy(void);
Suite *suite_invalid_input(void);
Suite *suite_node(void);
Suite *suite_many(void);
Suite *suite_metrics_listener(void);

#endif
