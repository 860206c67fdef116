/* Runs the unit tests of src/node. */
#include "suites.h"

#include <stdlib.h>

int
main(void)
{
    SRunner *runner = srunner_create(http_endpoints_suite());
    srunner_add_suite(runner, notify_suite());
    srunner_add_suite(runner, queue_cache_suite());
    srunner_add_suite(runner, stop_suite());
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
