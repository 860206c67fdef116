/* Data: what holdfastctl data check and data repair ask of a stopped node's directory.
 * Words and JSON around raft/offline/check.h. */
#ifndef HF_OFFLINE_DATA_H
#define HF_OFFLINE_DATA_H

#include "config/config.h"
#include "raft/disk/disk.h"

struct data_options {
    const char *dir;
    const struct config *config; /* NULL: none was named */
    bool is_json;
    bool is_confirmed; /* --yes: do not ask */
    uint64_t index;    /* skip-record: the log entry that fails */
    bool
        is_rejoin; /* skip-record: quarantine the data if its snapshot has that entry */
};

/* What to exit with: 0 good, 1 damage (or it could not be examined), 4 no data there, 5
 * a node has it open. */
int data_check(const struct data_options *options);
/* 0 done, or nothing to do; 1 not possible, or it failed; 2 not confirmed; 4, 5. */
int data_repair(const struct data_options *options);
/* Skips the failing records of the log from entry options->index on. options->config must
 * be set. Returns the exit code: 0 if it is done or not needed, 1 on failure, 2 if it was not
 * confirmed, 4 and 5 as above, and 7 if that entry cannot be skipped on this node. */
int data_skip_record(const struct data_options *options);

/* Returns the options for opening o->dir. They refer to boot_id, a buffer of
 * DISK_BOOT_ID_MAX + 1 bytes that is filled in. If the machine's boot id cannot be read, it
 * is empty, and a process that was killed counts as a machine that crashed. */
struct disk_options data_disk_options(const struct data_options *o, char *boot_id);

/* Before root writes into a node's directory, or makes it: goes on as the user whose it
 * is, as whom the node runs, or it could not open what was written. EXIT_FAILED: said.
 */
int data_become_owner(const char *dir) MUST_USE;
/* Gives a file that root has made elsewhere to that user. */
int data_chown_file(const char *path, const char *dir) MUST_USE;
/* Says what is wrong with it; the exit code for that status. */
int data_fail(enum status st, const struct disk_error *e);
/* Asks the person at the terminal, unless sure already; without a terminal: no. */
bool data_is_confirmed(bool is_confirmed);

#endif
