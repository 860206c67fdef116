/* Reads the definitions of one virtual host from RabbitMQ's management API. */
#ifndef HF_CTL_COMMANDS_MIGRATE_RABBITMQ_DEFINITIONS_H
#define HF_CTL_COMMANDS_MIGRATE_RABBITMQ_DEFINITIONS_H

#include "ctl/transport/foreign_broker.h"

/* Prints the definitions in RabbitMQ's own format. On failure, prints an error and returns
 * the exit code. */
enum ctl_exit rabbitmq_print_definitions(const struct options *o,
                                         const struct foreign_broker *b) MUST_USE;

#endif
