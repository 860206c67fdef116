/* The test suites of src/backup. */
#ifndef HF_TESTS_UNIT_BACKUP_SUITES_H
#define HF_TESTS_UNIT_BACKUP_SUITES_H

#include <check.h>

Suite *backup_file_suite(void);

#endif
