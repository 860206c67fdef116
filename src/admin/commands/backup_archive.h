/* Streams the topic archives of a running node as a section of a backup. */
#ifndef HF_ADMIN_COMMANDS_BACKUP_ARCHIVE_H
#define HF_ADMIN_COMMANDS_BACKUP_ARCHIVE_H

struct command;

/* Runs `backup archive [--queue NAME]`, whose reply is followed by the archive
 * section as a stream. Takes ownership of the command. Fails if this node is missing
 * segments. */
void backup_archive_run(struct command *command);

#endif
