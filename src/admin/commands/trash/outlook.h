/* Tells the caller of a purge or deletion what can be restored. Only for use in src/admin/commands. */
#ifndef HF_ADMIN_COMMANDS_TRASH_OUTLOOK_H
#define HF_ADMIN_COMMANDS_TRASH_OUTLOOK_H

#include "admin/socket.h"
#include "queue/state.h"

/* A purge or deletion, which may have freed its queue. */
struct removal {
    uint64_t sources[2];    /* The numbers of the queue and of the queue with its dead letters. */
    enum trash_cause cause; /* TRASH_FINAL if no message enters the trash. */
    uint64_t started_ms;
    uint64_t next_bin;   /* The bins from this number on are newer than the start. */
    bool has_volatile;   /* True if the queue has messages of durability 0. */
    bool has_definition; /* True if the trash keeps the queue's definition, once it keeps any. */
    bool is_topic;
    bool is_dedicated;
    bool has_unarchived_topic; /* True if the queue subscribes to a topic without an archive. */
    /* The part of the queue's lag that no bin can keep. For a topic, the size of its archive. */
    uint64_t unkept;
    struct queue_counts counts; /* The sums of both queues before the removal. */
    uint64_t segments;
    bool is_callers; /* True if the caller could restore the messages. */
    /* A static text that names further messages which cannot be restored, or NULL. */
    const char *exception;
};

/* Describes a removal of all messages of q that begins now. The cause is TRASH_PURGED, TRASH_DELETED
 * or TRASH_FINAL. */
struct removal
command_plan_removal(const struct command *command, const struct queue *q, enum trash_cause cause);

/* Adds to the reply of a dry run whether the messages could be restored, or to the reply of the
 * finished removal which bins have them. `count` is the number of the messages in the queue, and `lag`
 * the number of those that it had yet to read from an archive. */
void command_put_outlook(struct command *command,
                         struct json_writer *w,
                         const struct removal *removal,
                         uint64_t count,
                         uint64_t lag);

/* Names the older bins of the same source that the caller may restore, with the command that restores
 * all of them in order. Each line in `text` begins with a line end. Adds nothing if there are none. */
void command_put_earlier_bins(struct command *command,
                              struct json_writer *w,
                              const struct queue *bin,
                              struct bytes *text);

/* Writes the member trash_note and returns its text if the cluster's format version has no trash.
 * Otherwise returns an empty text. The text is static. */
const char *command_put_missing_trash(const struct command *command, struct json_writer *w);

#endif
