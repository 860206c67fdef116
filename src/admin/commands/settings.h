/* Settings on a command line: NAME=VALUE words. For src/admin/commands alone. */
#ifndef HF_ADMIN_COMMANDS_SETTINGS_H
#define HF_ADMIN_COMMANDS_SETTINGS_H

#include "admin/args.h"

/* Whether the setting means anything for that kind. */
bool command_has_setting(enum queue_kind kind, enum setting_id id);
/* Changing a setting that q has needs one of these rights on that name. */
struct setting_permission {
    uint8_t permissions;
    const char *name;
};
struct setting_permission command_setting_permission(const struct queue *q,
                                                     enum setting_id id);
/* Those of args: each one of that kind, at most once and in its range. False: the command
 * has failed and is gone. */
bool command_read_settings(struct command *command,
                           const struct command_args *args,
                           enum queue_kind kind,
                           struct record_settings_set *ret_set) MUST_USE;
/* Changes what --kinds and --prefix give. False: the same. */
bool command_read_filter(struct command *command,
                         const struct command_args *args,
                         struct filter *filter) MUST_USE;
/* A value as people write it: a word, a number, or the queue of dead-letter-queue ("": they
 * stay). */
#define COMMAND_SETTING_BYTES (LIMIT_QUEUE_NAME_BYTES + 1)
void command_format_setting(const struct state *s,
                            enum setting_id id,
                            uint64_t value,
                            char ret_text[COMMAND_SETTING_BYTES]);
/* The same as a member of an object. */
void command_put_setting(struct json_writer *w,
                         const struct state *s,
                         enum setting_id id,
                         uint64_t value);

#endif
