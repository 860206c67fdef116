/* Declares the offline operations on a backup file that holdfastd performs for the
 * holdfastctl commands backup, backup verify and restore.
 *
 * Each operation loads the entire state, so it needs as much memory as a running node.
 * Messages in backlog segments are not loaded.
 * A running node creates backups in admin/commands/backup.c. */
#ifndef HF_BACKUP_VERIFY_H
#define HF_BACKUP_VERIFY_H

#include "config/config.h"

struct backup_options {
    const char *file;
    const char *name;  /* The name to use in messages, or NULL to use file. */
    const char *queue; /* The only queue to keep, or NULL for all queues. */
    const char *to;    /* The output file of backup_extract(). */
    /* The queue's name in the output of backup_export(), or NULL to keep its name. */
    const char *new_name;
    uint64_t
        since_ms; /* backup_export() omits the messages that were published before this time. */
    /* If true, backup_extract() omits the secrets of access keys. */
    bool has_no_secrets;
    /* The configuration of the node for backup_restore(). */
    const struct config *config;
    /* ID:SECRET or NULL. backup_check() reports whether the backup accepts this admin key, and
     * backup_restore() adds the key if it is missing. */
    const char *admin_key;
    bool is_json;
};

/* These functions print their errors and return the exit codes of holdfastctl: 0 for
 * success, 1 for a corrupt backup or another failure, 4 if the file or queue does not
 * exist, and 5 if the destination already exists. */

/* Reads the entire backup, validates its state and prints a summary. */
int backup_check(const struct backup_options *options);
/* Writes a new backup to options->to that contains only one queue, or no access key
 * secrets, or both. Backlog segments are copied, but archive segments are not. */
int backup_extract(const struct backup_options *options);
/* Creates this node's data directory from the backup, as the initial state of a new
 * cluster. */
int backup_restore(const struct backup_options *options);

#endif
