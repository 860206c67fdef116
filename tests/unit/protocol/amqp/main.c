/* Runs the unit tests of src/protocol/amqp. Set CK_RUN_SUITE to run a single suite. */
#include "tests/unit/protocol/amqp/client.h"

#include <stdlib.h>

int
main(void)
{
    SRunner *runner = srunner_create(suite_content());
    srunner_add_suite(runner, suite_connection());
    srunner_add_suite(runner, suite_producer());
    srunner_add_suite(runner, suite_relay());
    srunner_add_suite(runner, suite_transactions());
    srunner_add_suite(runner, suite_consumer());
    srunner_add_suite(runner, suite_detach());
    srunner_add_suite(runner, suite_standard());
    srunner_add_suite(runner, suite_topics());
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
