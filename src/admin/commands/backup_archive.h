/* Streams the topic archives of a running node as a section of a backup. */
#ifndef HF_ADMIN_COMMANDS_BACKUP_ARCHIVE_H
#define HF_ADMIN_COMMANDS_BACKUP_ARCHIVE_H

struct command;

/* The command `backup archive [--queue NAME]`: answers with that part as a stream. */
void backup_archive_run(struct command *command);

#endif
