/* Runs the unit tests of src/store. */
#include "suites.h"

#include <stdlib.h>

int
main(void)
{
    SRunner *runner = srunner_create(store_suite());
    srunner_add_suite(runner, backlog_store_suite());
    srunner_add_suite(runner, archive_disk_suite());
    srunner_add_suite(runner, complete_dir_suite());
    srunner_run_all(runner, CK_NORMAL);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
