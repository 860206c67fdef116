/* Runs the unit tests of src/protocol/smq. */
#include "tests/unit/protocol/smq/suites.h"

#include <stdlib.h>

int
main(void)
{
    SRunner *runner = srunner_create(suite_clients());
    srunner_add_suite(runner, suite_signature());
    srunner_add_suite(runner, suite_message());
    srunner_add_suite(runner, suite_properties());
    srunner_add_suite(runner, suite_queue());
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
