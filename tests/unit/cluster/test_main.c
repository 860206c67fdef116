/* Runs the unit tests of cluster/. */
#include "test_cluster.h"

#include <stdlib.h>

int
main(void)
{
    SRunner *runner = srunner_create(frame_suite());
    srunner_add_suite(runner, components_suite());
    srunner_add_suite(runner, links_suite());
    srunner_add_suite(runner, members_suite());
    srunner_add_suite(runner, relay_suite());
    srunner_add_suite(runner, trust_suite());
    srunner_add_suite(runner, abuse_suite());
    srunner_add_suite(runner, crash_suite());
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
