/* Command: its life, for the ways it comes by. Who runs one needs control.h only. */
#ifndef HF_CONTROL_COMMAND_H
#define HF_CONTROL_COMMAND_H

#include "control/control.h"

struct command *command_new(struct node *n,
                            void (*done_cb)(void *ctx, struct command *command),
                            void *done_ctx);
/* Its words out of {"argv":["noun","verb",...]}. ST_INVALID.
 * One that has no actor yet, as it comes from another node, takes that from "user". */
enum status command_read(struct command *command, struct slice line) MUST_USE;
/* Appends such a line, without its end. */
void command_write(const struct command *command, struct bytes *out);
/* Append the lines that a client of the control socket gets (control.h), with their ends. */
void command_write_progress(struct slice json, struct bytes *out);
void command_write_answer(const struct command *command, struct bytes *out);
/* The object that it answers with; borrowed. */
struct slice command_json(const struct command *command);

#endif
