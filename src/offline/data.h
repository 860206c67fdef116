/* Implements the `holdfastctl data` commands for the data directory of a stopped node.
 * raft/offline/check.h examines the files, and this module presents the results as text
 * or JSON. */
#ifndef HF_OFFLINE_DATA_H
#define HF_OFFLINE_DATA_H

#include "config/config.h"
#include "raft/disk/disk.h"

struct data_options {
    const char *dir;
    const struct config *config; /* NULL if no configuration file was specified. */
    bool is_json;
    bool is_confirmed; /* --yes: skip the confirmation prompt. */
    uint64_t index;    /* For skip-record: the log entry that fails. */
    /* For skip-record --rejoin. If set, and the node's snapshot already includes entry
     * `index`, the node's data is quarantined so that it fetches all data from the
     * other nodes. */
    bool is_rejoin;
    const char *backup_file; /* The new file that data_backup() writes. */
    bool is_forced;          /* If true, data_backup() omits what it cannot read. */
};

/* Checks the data directory and prints the findings. Returns the exit code: 0 if it is
 * intact, 1 if it is corrupt or cannot be examined, 4 if it contains no data, and 5 if
 * a running node has it open. */
int data_check(const struct data_options *options);
/* Prints a repair plan, prompts for confirmation and repairs the data directory.
 * Returns the exit code: 0 if it was repaired or needs no repair, 1 if the repair is
 * impossible or fails, 2 if it was not confirmed, and 4 or 5 as for data_check(). */
int data_repair(const struct data_options *options);
/* Marks the log records that cannot be applied as skipped, starting at entry
 * options->index. options->config must be set. Returns the exit code: 0 if it is done
 * or not needed, 1 on failure, 2 if it was not confirmed, 4 or 5 as for data_check(),
 * and 7 if that entry cannot be skipped on this node. */
int data_skip_record(const struct data_options *options);
/* Writes a backup of the data directory, and changes nothing in it. Returns the exit code: 0 if it
 * is done, 1 if the data is corrupt or incomplete, and 4 or 5 as for data_check(). */
int data_backup(const struct data_options *options);

/* Returns the options for opening the data directory o->dir. Stores the machine's boot
 * id in boot_id, a buffer of DISK_BOOT_ID_MAX + 1 bytes to which the options point. If
 * the boot id cannot be read, it is left empty. A process that was killed is then
 * treated as if its machine had crashed. */
struct disk_options data_disk_options(const struct data_options *o, char *boot_id);

/* Prints the error to stderr and returns the exit code that corresponds to st. */
int data_fail(enum status st, const struct disk_error *e);
/* Returns true if is_confirmed is set or the user confirms at a prompt. Returns false
 * without prompting if stdin is not a terminal. */
bool data_is_confirmed(bool is_confirmed);

#endif
