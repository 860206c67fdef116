/* Redrives or purges many messages, one log record at a time. Only for use in
 * src/admin/commands. */
#ifndef HF_ADMIN_COMMANDS_BULK_H
#define HF_ADMIN_COMMANDS_BULK_H

#include "admin/commands/task.h"
#include "broker/operator/operate.h"

/* Storage for a parsed --filter. The message key and the failure text in struct bulk
 * point into it. */
struct filter_storage {
    char terms[128 + 2 * LIMIT_KEY_BYTES + LIMIT_REASON_BYTES + 4 * LIMIT_MATCH_BYTES];
    struct slice text;
};

/* Parses the command's options --filter and --match, if it has them, and stores the conditions in
 * `bulk`. The caller must set bulk->operation and bulk->states first. If the filter is invalid,
 * sends an error reply, frees the command and returns false. */
bool command_read_bulk_filter(struct command *command,
                              struct bulk *bulk,
                              struct filter_storage *storage) MUST_USE;
/* Returns true if --filter has the term origin=. That term is accepted
 * only if the caller of command_read_bulk_filter() has chosen BULK_REDRIVE_FORWARDED. */
bool command_filters_origin(const struct command *command);
/* Redrives or purges the messages that match the options. Takes ownership of the
 * command. Each record is committed before the next is proposed, and other work runs in
 * between. The reply follows the last record. states is a mask of the BULK_STATE_
 * values in queue/message/bulk.h. */
void command_bulk(struct command *command, enum bulk_operation operation, uint8_t states);
/* Counts the messages that a move to the queue --to would take. Takes ownership of the command. */
void command_bulk_dry_move(struct command *command);
/* Starts a redrive, move or promotion as a background task, using --queue, --filter, --count,
 * --rate and --to. Takes ownership of the command and replies with the new task. With
 * --dry-run, which only a promotion may have, counts the messages instead. */
void command_bulk_task(struct command *command, enum task_kind kind);
/* Starts or, with --dry-run, counts a redrive of forwarded dead letters. Takes ownership of the
 * command. `origin` is empty for all origins, and the filter origin= replaces it. Unless that filter
 * names a queue, only FORWARDED_FAILURES return. */
void
command_bulk_forwarded(struct command *command, const struct queue *holder, const char *origin);

#endif
