/* Runs the unit tests of src/broker. Set CK_RUN_SUITE to run one suite. The behaviour
 * that clients observe is tested in tests/trace. */
#include "queue/record/record_check.h"
#include "tests/unit/broker/suites.h"

#include <stdlib.h>

int
main(void)
{
    record_decode_always();
    SRunner *runner = srunner_create(suite_rpc());
    srunner_add_suite(runner, suite_access());
    srunner_add_suite(runner, suite_validation());
    srunner_add_suite(runner, suite_audit());
    srunner_add_suite(runner, suite_api());
    srunner_add_suite(runner, suite_clock());
    srunner_add_suite(runner, suite_batch());
    srunner_add_suite(runner, suite_disk_space());
    srunner_add_suite(runner, suite_entry_size());
    srunner_add_suite(runner, suite_ids());
    srunner_add_suite(runner, suite_login());
    srunner_add_suite(runner, suite_bounds());
    srunner_add_suite(runner, suite_bulk());
    srunner_add_suite(runner, suite_description());
    srunner_add_suite(runner, suite_paging());
    srunner_add_suite(runner, suite_paging_keys());
    srunner_add_suite(runner, suite_corrupt());
    srunner_add_suite(runner, suite_metadata());
    srunner_add_suite(runner, suite_queues());
    srunner_add_suite(runner, suite_admission());
    srunner_add_suite(runner, suite_memory());
    srunner_add_suite(runner, suite_work());
    srunner_add_suite(runner, suite_storage_quota());
    srunner_add_suite(runner, suite_stats());
    srunner_add_suite(runner, suite_tasks());
    srunner_add_suite(runner, suite_scan());
    srunner_add_suite(runner, suite_browser());
    srunner_add_suite(runner, suite_schedules());
    srunner_add_suite(runner, suite_admin_ops());
    srunner_add_suite(runner, suite_keys());
    srunner_add_suite(runner, suite_forward());
    srunner_add_suite(runner, suite_throttle());
    srunner_add_suite(runner, suite_roles());
    srunner_add_suite(runner, suite_trim());
    srunner_add_suite(runner, suite_deadlines());
    srunner_add_suite(runner, suite_link());
    srunner_add_suite(runner, suite_nodes());
    srunner_add_suite(runner, suite_declare());
    srunner_add_suite(runner, suite_policies());
    srunner_add_suite(runner, suite_churn());
    srunner_add_suite(runner, suite_selective());
    srunner_add_suite(runner, suite_dispatch());
    srunner_add_suite(runner, suite_retry());
    srunner_add_suite(runner, suite_late_delete());
    srunner_add_suite(runner, suite_receive());
    srunner_add_suite(runner, suite_lease());
    srunner_add_suite(runner, suite_send());
    srunner_add_suite(runner, suite_producer());
    srunner_add_suite(runner, suite_job_ids());
    srunner_add_suite(runner, suite_filter_work());
    srunner_add_suite(runner, suite_publish_rate());
    srunner_add_suite(runner, suite_topics());
    srunner_add_suite(runner, suite_lag());
    srunner_add_suite(runner, suite_trash());
    srunner_add_suite(runner, suite_exchanges());
    srunner_add_suite(runner, suite_large_exchanges());
    srunner_add_suite(runner, suite_bindings());
    srunner_add_suite(runner, suite_route());
    srunner_add_suite(runner, suite_transaction());
    srunner_add_suite(runner, suite_client_batch());
    srunner_add_suite(runner, suite_replay());
    srunner_add_suite(runner, suite_fence());
    srunner_add_suite(runner, suite_import());
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
