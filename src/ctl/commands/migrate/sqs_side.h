/* Connects `holdfastctl migrate` to SQS and SNS. Each function takes a broker of the kind FOREIGN_SQS.
 * On failure, it prints an error and returns the exit code. */
#ifndef HF_CTL_COMMANDS_MIGRATE_SQS_SIDE_H
#define HF_CTL_COMMANDS_MIGRATE_SQS_SIDE_H

#include "ctl/commands/migrate/side.h"

/* Creates a source, which its close_cb frees. */
enum ctl_exit sqs_source_open(const struct options *o,
                              const struct foreign_broker *b,
                              struct migrate_source **ret_source) MUST_USE;

/* Creates a target, which its close_cb frees. It takes only messages of the kind MOVED_SQS. */
enum ctl_exit sqs_target_open(const struct options *o,
                              const struct foreign_broker *b,
                              struct migrate_target **ret_target) MUST_USE;

/* Prints the queues, topics and subscriptions as a definitions file, and a note for each object that the
 * file omits. */
enum ctl_exit sqs_print_definitions(const struct options *o, const struct foreign_broker *b);

#endif
