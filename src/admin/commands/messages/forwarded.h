/* Applies the dlq commands to dead letters that a dead-letter exchange has forwarded
 * (broker/delivery/forwarded.h). Only for use in src/admin/commands. */
#ifndef HF_ADMIN_COMMANDS_FORWARDED_H
#define HF_ADMIN_COMMANDS_FORWARDED_H

#include "admin/commands/task.h"

/* Follows the number of forwarded dead letters that a redrive cannot return. */
#define UNRETURNED_TEXT                                                                            \
    "(their origin is gone, the key may not publish to it, or they are corrupt: create the "       \
    "origin again, or use 'msg move --to QUEUE'. In a work queue, expired ones can be due "        \
    "work from a delay queue, and return only with '--filter reason=expired')"

/* The forwarded dead letters that a command means. */
struct forwarded_scope {
    const struct queue *holder; /* NULL if the command means the queue's own dead letters. */
    const char *origin;         /* A stored name, or empty for all origins. */
};

/* Decides which dead letters a dlq command on q means, and checks the permissions on their holder.
 * Without the filter origin=, the first of these that exists is chosen: those in q's own list or
 * dead-letter queue, those that q has forwarded, and those that q holds for other queues.
 *
 * Returns false if it has taken ownership of the command. It has then either sent an error reply,
 * or waits and runs the command again. The search is kept in command->context, which the caller
 * must free if it replaces it. */
bool command_find_forwarded(struct command *command,
                            const struct queue *q,
                            uint8_t permissions,
                            struct forwarded_scope *ret) MUST_USE;

/* Redrives one dead letter that q has forwarded or holds for another queue. Searches only queues
 * that the caller may manage. Takes ownership of the command. */
void
command_redrive_forwarded(struct command *command, const struct queue *q, const struct uuid *id);

/* Writes the member "dead_letters_in", with the visible queues that hold dead letters of q. Also
 * appends a line for each to `text`, unless that is NULL. */
void command_put_holders(const struct command *command,
                         struct json_writer *w,
                         struct bytes *text,
                         const struct queue *q);

#endif
