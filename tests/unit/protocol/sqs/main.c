/* Runs the unit tests of src/protocol/sqs. */
#include "tests/unit/protocol/sqs/rig.h"

#include <stdlib.h>

int
main(void)
{
    SRunner *runner = srunner_create(suite_signature());
    srunner_add_suite(runner, suite_requests());
    srunner_add_suite(runner, suite_messages());
    srunner_add_suite(runner, suite_other_protocols());
    srunner_add_suite(runner, suite_queues());
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
