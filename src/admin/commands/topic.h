/* Topics and subscriptions in the answers of commands. For src/admin/commands alone. */
#ifndef HF_ADMIN_COMMANDS_TOPIC_H
#define HF_ADMIN_COMMANDS_TOPIC_H

#include "admin/args.h"

/* What show says of them beside what it says of any queue: members, and lines of text. */
command_put_cb command_show_topic;
command_put_cb command_show_subscription;
/* Fails with FAILURE_RANGE, and says what the topic's archive has. to_ms: 0 for none. */
void command_refuse_range(struct command *command,
                          const struct queue *topic,
                          uint64_t from_ms,
                          uint64_t to_ms);

#endif
