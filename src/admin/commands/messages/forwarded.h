/* Applies the dlq commands to dead letters that a dead-letter exchange has forwarded
 * (broker/delivery/forwarded.h). Only for use in src/admin/commands. */
#ifndef HF_ADMIN_COMMANDS_FORWARDED_H
#define HF_ADMIN_COMMANDS_FORWARDED_H

#include "admin/commands/task.h"

/* Follows the number of forwarded dead letters that a redrive cannot return. */
#define UNRETURNED_TEXT                                                                            \
    "(their origin is gone, the key may not publish to it, or they are corrupt: create the "       \
    "origin again, or use 'msg move --to QUEUE'. If the origin's exchange does not lead to this "  \
    "queue alone, they can be copies, and return only with '--filter origin=ORIGIN')"

/* The forwarded dead letters that a command means. */
struct forwarded_scope {
    const struct queue *holder; /* NULL if the command means the queue's own dead letters. */
    const char *origin;         /* A stored name, or empty for all origins. */
};

/* Decides which dead letters a dlq command on q means, and checks the permissions on their holder.
 * The filter origin= means those that q holds for other queues. Without it, q's own dead letters come
 * first, and the configuration decides where to look after them.
 *
 * If the operator must name the holder, or lacks the permissions, sends an error reply, frees the
 * command and returns false. */
bool command_find_forwarded(struct command *command,
                            const struct queue *q,
                            uint8_t permissions,
                            struct forwarded_scope *ret) MUST_USE;

/* Redrives one dead letter that q has forwarded or holds for another queue. Searches only queues
 * that the caller may manage. Takes ownership of the command. */
void
command_redrive_forwarded(struct command *command, const struct queue *q, const struct uuid *id);

/* Writes the member "dead_letters_in" if q has a visible holder in the ordinary case. Also appends a
 * line to `text`, unless that is NULL or the holder has no dead letters of q. For a shared
 * dead-letter queue, the members are those of report_forwarded(). */
void command_put_holder(const struct command *command,
                        struct json_writer *w,
                        struct bytes *text,
                        const struct queue *q);

/* Adds the member "note" and its text to the reply of a completed redrive, if there are other places
 * to look. q is the queue that it has read, and is_forwarded is true if q was a holder. */
void command_put_redrive_note(struct command *command,
                              struct json_writer *w,
                              const struct queue *q,
                              bool is_forwarded,
                              bool has_found_nothing);

#endif
