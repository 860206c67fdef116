/* Imports a queue or topic from a backup file into the cluster that the options select. Both
 * functions are idempotent and retry through failovers. They print progress, notes and errors, but
 * no result. */
#ifndef HF_CTL_COMMANDS_IMPORT_H
#define HF_CTL_COMMANDS_IMPORT_H

#include "base/topic_name.h"
#include "base/uuid.h"
#include "ctl/cli/options.h"

struct import_result {
    char task[UUID_TEXT_SIZE + 1];
    char name[STORED_NAME_BYTES + 1]; /* The stored name in the target cluster. */
    uint64_t messages;   /* The imported messages, including dead letters and archives. */
    uint64_t remaining;  /* The unread messages of topics that the queue could not be bound to. */
    uint64_t size_bytes; /* The imported bytes of the stream. */
    bool is_finished;    /* True if clients can use the queue. */
};

/* Sends the queue or topic `name` from the backup to the cluster, under new_name unless that is
 * NULL. Continues an earlier import of the same file, and sends nothing if that import has
 * finished. Clients cannot use the queue before import_finish(). Returns CTL_NOT_FOUND if the
 * backup has no such queue. If another queue has the name, returns CTL_EXISTS and leaves the error
 * message to the caller. `move` is the id of the move to which the import belongs, or NULL. */
enum ctl_exit import_send(const struct options *o,
                          const char *file,
                          const char *name,
                          const char *new_name,
                          const char *move,
                          struct import_result *ret_result) MUST_USE;

/* Appends the headers of all queues in the backup to `headers`. Reads the backup only once. */
enum ctl_exit
import_read_headers(const struct options *o, const char *file, struct bytes *headers) MUST_USE;

/* Creates the queue `name` for a move from the result of import_read_headers(). import_send()
 * continues the import. Returns CTL_EXISTS in the same way as that function. */
enum ctl_exit import_create(const struct options *o,
                            const struct bytes *headers,
                            const char *name,
                            const char *move) MUST_USE;

/* Opens the queue of a successful import_send() to clients, and updates *result. Fails unless the
 * cluster has accepted exactly the number of messages that the backup contains. */
enum ctl_exit import_finish(const struct options *o, struct import_result *result) MUST_USE;

#endif
