/* Implements `migrate definitions`, which prints another broker's definitions as a file for
 * `definitions apply`. */
#include "ctl/cli/handlers.h"
#include "ctl/transport/foreign_broker.h"

enum ctl_exit
ctl_migrate_definitions(const struct options *o, char **argv)
{
    struct foreign_broker broker;
    enum ctl_exit code = foreign_broker_parse(o, argv[0], &broker);
    if (code == CTL_DONE)
        code = ctl_fail(o, CTL_FAILED, "this build cannot read the definitions of %s", broker.url);
    foreign_broker_fini(&broker);
    return code;
}
