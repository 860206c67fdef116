/* Chooses the exchange through which `migrate to` publishes a message to RabbitMQ.
 *
 * A worker such as Celery's publishes a retry to the exchange and the routing key of its delivery, and
 * drops the job if RabbitMQ refuses that. Each user who may read the queue and write to the message's
 * own exchange must therefore be allowed to write to the chosen one. */
#ifndef HF_CTL_COMMANDS_MIGRATE_RABBIT_RETRIES_H
#define HF_CTL_COMMANDS_MIGRATE_RABBIT_RETRIES_H

#include "ctl/transport/foreign_broker.h"
#include "encoding/moved_message.h"

struct rabbit_retries;

/* Returns an object that reads the permissions of the broker's users when it needs them. */
struct rabbit_retries *rabbit_retries_new(const struct options *o, const struct foreign_broker *b);
void rabbit_retries_free(struct rabbit_retries *r);

/* Chooses the default exchange, or else `fanout`, which is bound only to `queue`. If neither is safe or
 * the management API fails, returns the exit code. Call it under ctl_silence(), which
 * also hides a refusal of the permissions. */
enum ctl_exit rabbit_retries_choose(struct rabbit_retries *r,
                                    const char *queue,
                                    const char *fanout,
                                    const struct moved_message *m,
                                    bool *ret_is_default) MUST_USE;

#endif
