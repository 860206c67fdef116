/* Runs the unit tests of src/metrics. */
#include "suites.h"

#include <stdlib.h>

int
main(void)
{
    SRunner *runner = srunner_create(metrics_suite());
    srunner_add_suite(runner, suite_prometheus());
    srunner_add_suite(runner, suite_rows());
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
