/* Verifies and restores a backup for the setup commands, by running holdfastd. `key` is the admin
 * key as ID:SECRET. Each function prints an error if it fails. */
#ifndef HF_CTL_COMMANDS_SETUP_BACKUP_H
#define HF_CTL_COMMANDS_SETUP_BACKUP_H

#include "ctl/commands/setup/setup_system.h"

#include <stdio.h>

#define SETUP_BACKUP_ID_BYTES 128

struct setup_backup {
    char id[SETUP_BACKUP_ID_BYTES]; /* Distinguishes the backup from every other one. */
    uint64_t time_ms;
    uint64_t messages;
    bool accepts_key;
    bool gets_new_key; /* True if it does not accept the admin key, and has room for another. */
};

/* Reads and verifies the backup of an entire cluster. The path "-" is the standard input. */
enum ctl_exit setup_backup_verify(const struct options *o,
                                  const char *path,
                                  const char *key,
                                  struct setup_backup *ret_backup) MUST_USE;

/* Copies the rest of `from` to a file without a name, which becomes the standard input, and checks
 * that it is the bundle's backup. The file is in $TMPDIR, or else on the file system of dir. */
enum ctl_exit setup_backup_receive(const struct options *o,
                                   const struct bundle *b,
                                   FILE *from,
                                   const char *dir) MUST_USE;

/* Creates the data directory that the file `config` names from the received backup. */
enum ctl_exit
setup_backup_restore(const struct options *o, const char *config, const char *key) MUST_USE;

#endif
