/* Command: its life, for the ways it comes by. Who runs one needs socket.h only. */
#ifndef HF_ADMIN_COMMAND_H
#define HF_ADMIN_COMMAND_H

#include "admin/socket.h"

struct command *command_new(struct node *n,
                            void (*done_cb)(void *ctx, struct command *command),
                            void *done_ctx);
/* It is given by whoever has this access key, and has that key's rights on any node. */
void command_set_login(struct command *command, const struct access_login *login);
/* Of one that is done: sets its code, which another node tells only in the JSON, and makes a
 * failure of "admin ask" whose reply is a refusal. */
void command_find_failure(struct command *command);
/* Its words out of {"argv":["noun","verb",...]}. ST_INVALID.
 * One that has no actor yet, as it comes from another node, takes that from "user" or "key". */
enum status command_read(struct command *command, struct slice line) MUST_USE;
/* Appends such a line, without its end. */
void command_write(const struct command *command, struct bytes *out);
/* Append the lines that a client of the control socket gets (socket.h), with their ends. */
void command_write_progress(struct slice json, struct bytes *out);
void command_write_reply(const struct command *command, struct bytes *out);
/* The object that it answers with; borrowed. */
struct slice command_json(const struct command *command);

#endif
