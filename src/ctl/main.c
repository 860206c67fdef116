/* The entry point of holdfastctl, the administration tool. */
#include "ctl/run.h"

int
main(int argc, char **argv)
{
    return ctl_run(argc, argv);
}
