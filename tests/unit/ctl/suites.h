/* The test suites of src/ctl. */
#ifndef HF_TESTS_UNIT_CTL_SUITES_H
#define HF_TESTS_UNIT_CTL_SUITES_H

#include <check.h>

Suite *aws_suite(void);
Suite *reply_suite(void);
Suite *exit_suite(void);
Suite *login_suite(void);
Suite *notices_suite(void);
Suite *options_suite(void);
Suite *policies_suite(void);
Suite *users_suite(void);
Suite *progress_suite(void);
Suite *table_suite(void);
Suite *tally_suite(void);
Suite *terminal_suite(void);

#endif
