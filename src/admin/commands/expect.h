/* Handles the option expect, with which a change states the values that it is meant to replace. Only
 * for use in src/admin/commands. */
#ifndef HF_ADMIN_COMMANDS_EXPECT_H
#define HF_ADMIN_COMMANDS_EXPECT_H

#include "admin/socket.h"

/* Appends the current text of the value `name` of an object to `out`. Appends `expected` instead if
 * that is another spelling of it. Returns false if there is no such value, or the caller may not
 * read it. */
typedef bool expect_value_cb(const struct command *command,
                             const void *object,
                             struct slice name,
                             const char *expected,
                             struct bytes *out);

/* Returns true if the command has no option expect, or all of its values are current. Otherwise
 * replies with the values that differ, frees the command and returns false. Call it after the
 * permission checks, and in the same turn as the change. */
bool command_meets_expectation(struct command *command,
                               expect_value_cb *value_cb,
                               const void *object) MUST_USE;

/* Appends a time in milliseconds since 1970 for an expect_value_cb. The text of 0 is "never". */
void expect_put_time(struct bytes *out, uint64_t ms);

#endif
