/* Describes the outcomes of finished messages. Only for use in src/admin/commands. */
#ifndef HF_ADMIN_COMMANDS_MSG_H
#define HF_ADMIN_COMMANDS_MSG_H

#include "admin/socket.h"
#include "base/json/json.h"
#include "queue/message/outcomes.h"

/* Writes the members of an outcome other than its id, and describes it in the current line. */
void command_put_outcome(struct command *command,
                         struct json_writer *w,
                         const struct message_outcome *o);

struct horizon_text {
    char text[160];
};

/* Returns the part of an error message that says how far back the outcomes of q reach. */
struct horizon_text command_describe_horizon(const struct queue *q);

#endif
