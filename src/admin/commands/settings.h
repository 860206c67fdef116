/* Parses and formats the NAME=VALUE settings of admin commands. Only for use in
 * src/admin/commands. */
#ifndef HF_ADMIN_COMMANDS_SETTINGS_H
#define HF_ADMIN_COMMANDS_SETTINGS_H

#include "admin/args.h"
#include "queue/topic/subscription.h"

/* The permissions needed to change a setting. The caller must have one of `permissions`
 * on the queue or topic `name`. */
struct setting_permission {
    uint8_t permissions;
    const char *name;
};

/* Returns the permissions that a caller needs to change the setting `id` of q, and the
 * name of the queue or topic on which they are needed. The setting must be one that q
 * has. The name is borrowed from q or from a topic to which q is bound. */
struct setting_permission command_setting_permission(const struct command *command,
                                                     const struct queue *q,
                                                     enum setting_id id);

/* Stores in ret_values the SETTING_COUNT values that a create or declare command on this node
 * gives to an object for which it specifies no settings. */
void command_default_settings(const struct command *command,
                              const char *name,
                              enum queue_kind kind,
                              enum queue_tier tier,
                              uint64_t *ret_values);

enum settings_use {
    SETTINGS_TO_APPLY,
    /* The values are only compared with those of an existing queue. The target of
     * dead-letter-queue therefore does not have to exist, and the caller needs no
     * permission on it. */
    SETTINGS_TO_COMPARE,
};

/* Parses the arguments after the name into ret_set. Each setting must apply to the
 * kind, appear at most once and be in range. On failure, sends an error reply, frees
 * the command and returns false. */
bool command_read_settings(struct command *command,
                           enum queue_kind kind,
                           enum settings_use use,
                           struct record_settings_set *ret_set) MUST_USE;
/* Checks that the queue args[0] may have the dead-letter-queue `name`, which is the NAME.dlq of an
 * existing or planned dedicated queue. On failure, works like command_read_target(). */
bool command_admit_dedicated_dlq(struct command *command, const char *name) MUST_USE;
/* Resolves the value of dead-letter-queue to a queue number, or to 0 if name is empty.
 * args[0] names the queue being configured. On failure, sends an error reply, frees the
 * command and returns false. */
bool command_read_target(struct command *command, const char *name, uint64_t *ret_number) MUST_USE;
/* Turns off the automatic deletion of a plain queue that gets a limit. If `set`
 * includes a limit but not delete-unused-secs, adds delete-unused-secs=0 to it.
 * Otherwise a client could wait until the queue is deleted, and have AMQP create it
 * again without the limit. delete_unused_secs is the value that would apply without
 * this call. */
void command_protect_limits(struct record_settings_set *set, uint64_t delete_unused_secs);
/* Works like deletion_warning() for new options of a subscription. */
const char *command_filter_warning(const struct subscription *sub,
                                   const struct subscription_options *options);
/* Formats a setting's value as a keyword, a number or a queue name. For
 * dead-letter-queue, an empty string means that dead letters stay in their own
 * queue. */
struct value_text command_format_setting(const struct state *s, enum setting_id id, uint64_t value);
/* Writes a setting as a member of a JSON object. */
void command_put_setting(struct json_writer *w,
                         const struct state *s,
                         enum setting_id id,
                         uint64_t value);

#endif
