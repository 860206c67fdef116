/* Converts a cluster's definitions to a file that RabbitMQ 4.2 imports. */
#ifndef HF_CTL_COMMANDS_DEFINITIONS_EXPORT_RABBITMQ_H
#define HF_CTL_COMMANDS_DEFINITIONS_EXPORT_RABBITMQ_H

#include "ctl/cli/options.h"
#include "ctl/commands/definitions/definitions_file.h"

/* Only RabbitMQ itself creates queues and exchanges with such names. */
#define RABBITMQ_OWN_PREFIX "amq."

/* Prints the file, and a note for everything that it omits. */
enum ctl_exit export_rabbitmq(const struct options *o, const struct definitions *live) MUST_USE;

/* Prints a file in RabbitMQ's format as the command's result, indented unless --json is given. */
enum ctl_exit export_rabbitmq_print(const struct options *o, struct slice json) MUST_USE;

#endif
