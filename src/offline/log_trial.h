/* Applies a stopped node's snapshot and log as the node would, and finds the records that
 * fail. The data directory is not changed.
 *
 * Applying a bad record ends in a failed assertion, so the entries are applied in a child
 * process. If the child fails, the parent applies the entries before the failure, marks the
 * record as skipped in its own copy of the entry, and starts a new child from there. This
 * also finds the later records that depended on a skipped one. Most of those refer to a
 * missing queue, session or message. Both processes recognize and skip such a record before
 * they apply it, so it needs no new child.
 *
 * The result for an entry depends only on the entries before it. Nodes whose logs have
 * different lengths therefore skip the same records in the entries that they share. */
#ifndef HF_OFFLINE_LOG_TRIAL_H
#define HF_OFFLINE_LOG_TRIAL_H

#include "base/json/json.h"
#include "base/topic_name.h"
#include "queue/state.h"
#include "raft/offline/entries.h"

#define TRIAL_REASON_BYTES 200

struct failed_record {
    uint64_t index; /* The index of the log entry. */
    uint64_t term;
    /* The record's position in the entry, from 1, or 0 if the entry itself is
     * malformed. */
    uint32_t position;
    uint32_t size_bytes;
    const char *type;
    /* The name of the record's queue, "#NUMBER" if only its number is known, or
     * empty. */
    char queue[STORED_NAME_BYTES + 1];
    char id[STORED_NAME_BYTES + 1]; /* A message id, an access key id or empty. */
    char reason[TRIAL_REASON_BYTES];
};

struct log_trial {
    struct failed_record *failures; /* In log order. */
    size_t failure_count;
    /* Copies of the affected entries, with the failed records skipped. */
    struct rlog_entry *replacements;
    size_t replacement_count;
    bool is_snapshot_corrupt; /* The snapshot does not load, so no entry was applied. */
};

/* Loads the snapshot at index from the data directory. The caller frees ret_state.
 * Returns ST_NOTFOUND, ST_CORRUPT, ST_VERSION or ST_IO on failure. */
enum status
log_trial_load_snapshot(const char *dir, uint64_t index, struct state **ret_state) MUST_USE;

/* Applies the log and fills in trial, which the caller releases with log_trial_fini(), also
 * on failure. Forks, so the process must have only one thread. If shows_progress is
 * true and the trial needs many children, it prints its progress to stderr.
 *
 * Returns ST_OK if the trial was completed, whether or not records failed. Otherwise
 * ret_error has the reason: ST_CORRUPT if the snapshot does not load, ST_VERSION if the
 * data needs a newer program, or ST_IO if a read failed or the child ended for a reason
 * that does not implicate a record, such as a lack of memory. */
enum status log_trial_run(struct log_trial *trial,
                          const char *dir,
                          struct disk_entries *entries,
                          bool shows_progress,
                          struct disk_error *ret_error) MUST_USE;

/* Frees the results of a trial. */
void log_trial_fini(struct log_trial *trial);

/* Appends one line of text for each failed record. */
void log_trial_format(const struct log_trial *trial, struct bytes *out);
/* Writes the failed records as a JSON array with the given key. */
void log_trial_put_json(const struct log_trial *trial, struct json_writer *w, const char *key);

#endif
