/* The entry point of holdfastctl, the administration tool. */
#include "base/process/crash_log.h"
#include "ctl/run.h"

int
main(int argc, char **argv)
{
    crash_log_init();
    return ctl_run(argc, argv);
}
