/* Implements `migrate definitions`, which prints another broker's definitions as a file for
 * `definitions apply`. */
#include "ctl/cli/handlers.h"
#include "ctl/commands/migrate/rabbitmq_definitions.h"
#include "ctl/commands/migrate/sqs_side.h"

enum ctl_exit
ctl_migrate_definitions(const struct options *o, char **argv)
{
    struct foreign_broker broker;
    enum ctl_exit code = foreign_broker_parse(o, argv[0], &broker);
    if (code == CTL_DONE)
        code = broker.kind == FOREIGN_SQS ? sqs_print_definitions(o, &broker)
                                          : rabbitmq_print_definitions(o, &broker);
    foreign_broker_fini(&broker);
    return code;
}
