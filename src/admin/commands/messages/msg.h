/* Describes the outcomes of finished messages, and holds. Only for use in src/admin/commands. */
#ifndef HF_ADMIN_COMMANDS_MSG_H
#define HF_ADMIN_COMMANDS_MSG_H

#include "admin/socket.h"
#include "base/json/json.h"
#include "queue/message/outcomes.h"

/* Writes the members of an outcome other than its id, and describes it in the current line. */
void command_put_outcome(struct command *command,
                         struct json_writer *w,
                         const struct message_outcome *o);

/* Writes an outcome as an item of the open JSON array, and as a line of text. `queue` may be NULL. */
void command_put_outcome_line(struct command *command,
                              struct json_writer *w,
                              const char *queue,
                              const struct message_outcome *o);

/* Adds to the reply of a promotion that a snooze holds q, if that is the case. */
void command_put_hold(struct command *command, struct json_writer *w, const struct queue *q);

/* How far back the outcomes of some queues reach. It must be zeroed at first. */
struct horizon {
    uint64_t oldest_ms;
    /* The latest horizon that eviction has caused, or 0, and its queue. */
    uint64_t evicted_ms;
    char evicted_queue[STORED_NAME_BYTES + 1];
    bool may_omit; /* True if messages may have left without an outcome. */
};

struct horizon_text {
    char text[320];
};

/* Includes q in the horizon. */
void horizon_add(struct horizon *horizon, const struct queue *q);

/* Returns the time after which none of the queues has lost an outcome. */
uint64_t horizon_ms(const struct horizon *horizon);

/* Returns the part of a reply that says how far back the outcomes reach. */
struct horizon_text horizon_describe(const struct horizon *horizon);

#endif
