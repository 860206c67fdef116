/* Runs the unit tests of src/filter. */
#include "suites.h"

#include <stdlib.h>

int
main(void)
{
    SRunner *runner = srunner_create(compile_suite());
    srunner_add_suite(runner, bindings_suite());
    srunner_add_suite(runner, match_suite());
    srunner_add_suite(runner, selector_suite());
    srunner_add_suite(runner, work_limit_suite());
    srunner_run_all(runner, CK_NORMAL);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
