#ifndef HF_TESTS_STORE_SUITES_H
#define HF_TESTS_STORE_SUITES_H

#include <check.h>

Suite *store_suite(void);
Suite *backlog_store_suite(void);
Suite *archive_disk_suite(void);
Suite *complete_dir_suite(void);

#endif
