/* Runs the unit tests of src/queue. Set CK_RUN_SUITE to run one suite. */
#include "queue/record/record_check.h"
#include "suites.h"

#include <stdlib.h>

int
main(void)
{
    record_decode_always();
    SRunner *runner = srunner_create(suite_settings());
    srunner_add_suite(runner, suite_access());
    srunner_add_suite(runner, suite_record());
    srunner_add_suite(runner, suite_stats_history());
    srunner_add_suite(runner, suite_apply());
    srunner_add_suite(runner, suite_backlog());
    srunner_add_suite(runner, suite_epoch());
    srunner_add_suite(runner, suite_model());
    srunner_add_suite(runner, suite_undo_log());
    srunner_add_suite(runner, suite_snapshot());
    srunner_add_suite(runner, suite_snapshot_invalid());
    srunner_add_suite(runner, suite_salvage());
    srunner_add_suite(runner, suite_format_version());
    srunner_add_suite(runner, suite_early_layout());
    srunner_add_suite(runner, suite_msg_history());
    srunner_add_suite(runner, suite_outcomes());
    srunner_add_suite(runner, suite_bulk());
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
