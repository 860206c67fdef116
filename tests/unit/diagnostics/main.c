/* Runs the unit tests of src/diagnostics. Set CK_RUN_SUITE to run a single suite. */
#include "tests/unit/diagnostics/suites.h"

#include <stdlib.h>

int
main(void)
{
    SRunner *runner = srunner_create(suite_problems());
    srunner_add_suite(runner, suite_monitor());
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
