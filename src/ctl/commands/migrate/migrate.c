/* Implements `migrate from` and `migrate to`, which choose the two sides of the copy loop. */
#include "ctl/cli/handlers.h"
#include "ctl/commands/migrate/side.h"

static enum ctl_exit
run(const struct options *o, const char *text)
{
    struct foreign_broker broker;
    enum ctl_exit code = foreign_broker_parse(o, text, &broker);
    if (code == CTL_DONE)
        code = ctl_fail(o, CTL_FAILED, "this build cannot move the messages of %s", broker.url);
    foreign_broker_fini(&broker);
    return code;
}

enum ctl_exit
ctl_migrate_from(const struct options *o, char **argv)
{
    return run(o, argv[0]);
}

enum ctl_exit
ctl_migrate_to(const struct options *o, char **argv)
{
    return run(o, argv[0]);
}
