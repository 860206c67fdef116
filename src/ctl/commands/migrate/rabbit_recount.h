/* Counts a quorum queue of RabbitMQ that may only seem empty. */
#ifndef HF_CTL_COMMANDS_MIGRATE_RABBIT_RECOUNT_H
#define HF_CTL_COMMANDS_MIGRATE_RABBIT_RECOUNT_H

#include "ctl/commands/migrate/rabbit_link.h"

/* Returns the real count of a quorum queue for which rabbit_link_count() has found neither messages nor
 * consumers. It receives no message. If the queue gives no real count within 20 seconds, the function
 * prints an error and returns CTL_UNREACHABLE. */
enum ctl_exit
rabbit_recount(struct rabbit_link *l, const char *queue, struct rabbit_count *ret) MUST_USE;

#endif
