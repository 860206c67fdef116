/* Creates, parses and serializes admin commands for the transports. Command handlers
 * need only socket.h. Core thread only. */
#ifndef HF_ADMIN_COMMAND_H
#define HF_ADMIN_COMMAND_H

#include "admin/socket.h"

/* Allocates an empty command with a deadline of CONTROL_DEADLINE_MS from now.
 * command_done() calls done_cb once and then frees the command. */
struct command *
command_new(struct node *n, void (*done_cb)(void *ctx, struct command *command), void *done_ctx);
/* Attaches a copy of an access key's id and secret. The command then runs with that
 * key's permissions on whichever node executes it. */
void command_set_login(struct command *command, const struct access_login *login);
/* Sets the error code of a completed command from its JSON reply, because a forwarded
 * command returns its code only there. Also marks the command "admin request" as failed
 * if the base protocol's reply inside that JSON is an error. */
void command_find_failure(struct command *command);
/* Parses {"argv":["noun","verb",...]} into the command's arguments. If another node
 * forwarded the command, also sets its actor (the requester, for the audit log) from
 * the "user" or "key" field. Returns ST_INVALID if the line is malformed. */
enum status command_read(struct command *command, struct slice line) MUST_USE;
/* Appends the command in the format of command_read(), without a newline. The output
 * includes the access key's secret. */
void command_write(const struct command *command, struct bytes *out);
/* Returns true if the command needs --request-id to be idempotent, and does not have it. The
 * command must have a definition. */
bool command_lacks_request_id(const struct command *command);
/* Appends a progress line of the control protocol (socket.h), including the newline. */
void command_write_progress(struct slice json, struct bytes *out);

/* Appends the command's reply line (socket.h), including the newline. */
void command_write_reply(const struct command *command, struct bytes *out);
/* Returns the reply's JSON object, or "{}" if there is none. The result is borrowed
 * from the command. */
struct slice command_json(const struct command *command);

#endif
