/* Converts the users and permissions of RabbitMQ's export to access keys. Each difference in what a
 * user may do becomes an entry of file->skipped, and so does each user that gets no key. */
#ifndef HF_CTL_COMMANDS_DEFINITIONS_USERS_H
#define HF_CTL_COMMANDS_DEFINITIONS_USERS_H

#include "ctl/commands/definitions/definitions_file.h"

/* Writes the section "keys". file->root must still be the export. */
void definitions_put_users(struct definitions *file, struct json_writer *w);

#endif
