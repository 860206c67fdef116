/* Runs the unit tests of src/net. Set CK_RUN_SUITE to run a single suite.
 *
 * Some suites wait for real timeouts, so the suites run in three parallel processes.
 * Each process prints its own summary. */
#include "suites.h"

#include <signal.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

enum { PROCESSES = 3, SUITES = 8 };

static Suite *(*const suites[PROCESSES][SUITES])(void) = {
    {suite_waiting, suite_flow, suite_windows},
    {suite_metrics_listener, suite_limits, suite_tickets, suite_proxy},
    {suite_admission, suite_line, suite_login, suite_memory, suite_invalid_input, suite_node,
     suite_many},
};

static int
run(Suite *(*const some[SUITES])(void))
{
    SRunner *runner = srunner_create(some[0]());
    for (size_t i = 1; i < SUITES && some[i] != NULL; i++)
        srunner_add_suite(runner, some[i]());
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}

int
main(void)
{
    int code = EXIT_SUCCESS;
    int status = 0;
    signal(SIGPIPE, SIG_IGN);
    for (size_t i = 0; i < PROCESSES; i++) {
        pid_t pid = fork();
        if (pid <= 0)
            exit(pid == 0 ? run(suites[i]) : EXIT_FAILURE);
    }
    while (wait(&status) > 0)
        if (status != 0)
            code = EXIT_FAILURE;
    return code;
}
