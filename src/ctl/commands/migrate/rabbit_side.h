/* Connects `holdfastctl migrate` to a virtual host of RabbitMQ, or of a cluster that speaks its
 * protocol. Each function borrows a broker of the kind FOREIGN_RABBITMQ. On failure, it prints an error
 * and returns the exit code. */
#ifndef HF_CTL_COMMANDS_MIGRATE_RABBIT_SIDE_H
#define HF_CTL_COMMANDS_MIGRATE_RABBIT_SIDE_H

#include "ctl/commands/migrate/side.h"

/* Creates a source, which its close_cb frees. */
enum ctl_exit rabbit_source_open(const struct options *o,
                                 const struct foreign_broker *b,
                                 struct migrate_source **ret_source) MUST_USE;

/* Creates a target, which its close_cb frees. It takes only messages of the kind MOVED_AMQP. */
enum ctl_exit rabbit_target_open(const struct options *o,
                                 const struct foreign_broker *b,
                                 struct migrate_target **ret_target) MUST_USE;

#endif
