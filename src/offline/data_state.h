/* Loads the state at the end of a stopped node's log, with the segments that belong to it. */
#ifndef HF_OFFLINE_DATA_STATE_H
#define HF_OFFLINE_DATA_STATE_H

#include "backup/data_files.h"
#include "raft/offline/entries.h"

struct data_state {
    struct state *state;
    struct data_files files;
    struct disk_entries *entries; /* Keeps the directory locked. */
    uint64_t term;                /* The term of the last entry that was applied. */
    /* The cluster time of the last entry that is known to be committed, or 0. */
    uint64_t committed_ms;
    /* The first entry with a record that cannot be applied, or 0. The state omits such records. */
    uint64_t failed_index;
};

/* Loads the snapshot of disk->dir, and applies the entire log, whether or not it is committed.
 * Changes no file. Forks, so the process must have only one thread. The caller releases `d` with
 * data_state_fini(), also on failure. Returns the errors of disk_entries_open() and
 * log_trial_run(), with their text in ret_error. */
enum status data_state_load(struct data_state *d,
                            const struct disk_options *disk,
                            struct disk_error *ret_error) MUST_USE;

/* Frees the state and unlocks the directory. */
void data_state_fini(struct data_state *d);

#endif
