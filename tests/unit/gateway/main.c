/* Runs the unit tests of src/gateway. */
#include "queue/record/record_check.h"
#include "suites.h"

#include <stdlib.h>

int
main(void)
{
    record_decode_always();
    SRunner *runner = srunner_create(encode_request_suite());
    srunner_add_suite(runner, encode_response_suite());
    srunner_add_suite(runner, channel_suite());
    srunner_add_suite(runner, failover_suite());
    srunner_add_suite(runner, gateway_leader_suite());
    srunner_add_suite(runner, undecodable_suite());
    srunner_add_suite(runner, versions_suite());
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
