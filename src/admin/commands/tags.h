/* Shows the tags and stored attributes of queues and topics in the replies to admin commands.
 * Only for use in src/admin/commands. */
#ifndef HF_ADMIN_COMMANDS_TAGS_H
#define HF_ADMIN_COMMANDS_TAGS_H

#include "admin/args.h"

/* Writes the members "tags", "attributes" and "attributes_without_effect" of q. */
void command_put_metadata(struct json_writer *w, const struct queue *q);

/* Appends a line for each tag and stored attribute of q to the command's text. If an attribute has
 * no effect, a further line says so. Each line begins with a newline. */
void command_describe_metadata(struct command *command, const struct queue *q);

/* Writes the member "attributes_without_effect" of q. */
void command_put_without_effect(struct json_writer *w, const struct queue *q);

/* If q has attributes without an effect, appends `before` and a sentence that names them. */
void command_describe_without_effect(struct bytes *text, const char *before, const struct queue *q);

#endif
