/* Runs the unit tests of src/replica. */
#include "queue/record/record_check.h"
#include "suites.h"

#include <stdlib.h>

int
main(void)
{
    record_decode_always();
    SRunner *runner = srunner_create(replica_suite());
    srunner_add_suite(runner, replica_disk_suite());
    srunner_add_suite(runner, consistency_suite());
    srunner_add_suite(runner, cluster_clock_suite());
    srunner_add_suite(runner, archiving_suite());
    srunner_add_suite(runner, digest_suite());
    srunner_add_suite(runner, paging_suite());
    srunner_add_suite(runner, catch_up_suite());
    srunner_run_all(runner, CK_NORMAL);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
