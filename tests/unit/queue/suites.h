/* The suites of tests/unit/test-queue. */
#ifndef HF_TESTS_QUEUE_SUITES_H
#define HF_TESTS_QUEUE_SUITES_H

#include <check.h>

Suite *suite_access(void);
Suite *suite_settings(void);
Suite *suite_record(void);
Suite *suite_stats_history(void);
Suite *suite_apply(void);
Suite *suite_epoch(void);
Suite *suite_model(void);
Suite *suite_undo_log(void);
Suite *suite_snapshot(void);
Suite *suite_snapshot_invalid(void);
Suite *suite_salvage(void);
Suite *suite_format_version(void);
Suite *suite_early_layout(void);
Suite *suite_msg_history(void);
Suite *suite_outcomes(void);
Suite *suite_bulk(void);
Suite *suite_backlog(void);

#endif
