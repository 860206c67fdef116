/* Runs the unit tests of src/protocol/http. */
#include "tests/unit/protocol/http/suites.h"

#include <stdlib.h>

int
main(void)
{
    SRunner *runner = srunner_create(suite_server());
    srunner_add_suite(runner, suite_protocol());
    srunner_add_suite(runner, suite_admin());
    srunner_add_suite(runner, suite_refusals());
    srunner_add_suite(runner, suite_chunks());
    srunner_add_suite(runner, suite_date());
    srunner_add_suite(runner, suite_exchange());
    srunner_add_suite(runner, suite_xml());
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
