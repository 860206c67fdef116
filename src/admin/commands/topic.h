/* Formats topics in the replies of admin commands. Only for use in
 * src/admin/commands. */
#ifndef HF_ADMIN_COMMANDS_TOPIC_H
#define HF_ADMIN_COMMANDS_TOPIC_H

#include "admin/args.h"

/* Appends the JSON members and text lines that the show command adds for a topic. */
void command_show_topic(struct command *command, struct json_writer *w, const struct queue *q);
/* Fails and frees the command with FAILURE_RANGE. The message gives the time range of
 * the topic's archive. to_ms is 0 if the requested range has no end. */
void command_refuse_range(struct command *command,
                          const struct queue *topic,
                          uint64_t from_ms,
                          uint64_t to_ms);

#endif
