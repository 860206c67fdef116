/* A bad record would end the process, so a trial finds those first. The entries are then applied
 * with the trial's replacements. */
#include "offline/data_state.h"

#include "offline/log_trial.h"

#include <inttypes.h>
#include <stdio.h>

static enum status
apply_log(struct data_state *d, const struct log_trial *trial)
{
    const struct disk_entries_info *info = disk_entries_info(d->entries);
    size_t replaced = 0;
    for (uint64_t index = info->snapshot_index + 1; index <= info->last_index; index++) {
        struct rlog_entry entry;
        enum status st = disk_entries_read(d->entries, index, &entry);
        if (st != ST_OK)
            return st;
        bool is_replaced =
            replaced < trial->replacement_count && trial->replacements[replaced].index == index;
        if (entry.type == RLOG_COMMAND)
            data_files_apply(&d->files, d->state, index,
                             rlog_payload(is_replaced ? &trial->replacements[replaced++] : &entry));
        else
            state_skip(d->state, index);
        d->term = entry.term;
        if (index <= info->commit_index)
            d->committed_ms = d->state->timestamp_ms;
        blob_put(entry.blob);
    }
    return ST_OK;
}

static enum status
load(struct data_state *d, const struct log_trial *trial, struct disk_error *error)
{
    const struct disk_entries_info *info = disk_entries_info(d->entries);
    enum status st = ST_OK;
    d->term = info->snapshot_term;
    if (info->snapshot_index == 0)
        d->state = state_new();
    else
        st = log_trial_load_snapshot(d->files.dir, info->snapshot_index, &d->state);
    if (st == ST_OK) {
        state_skip(d->state, info->snapshot_index);
        d->committed_ms = d->state->timestamp_ms;
        st = apply_log(d, trial);
    }
    if (st != ST_OK)
        (void)snprintf(error->text, sizeof error->text,
                       "%s: cannot read the snapshot and the log: %s", d->files.dir,
                       status_name(st));
    return st;
}

enum status
data_state_load(struct data_state *d, const struct disk_options *disk, struct disk_error *ret_error)
{
    struct log_trial trial;
    *d = (struct data_state){};
    data_files_init(&d->files, disk->dir);
    enum status st = disk_entries_open(disk, false, &d->entries, ret_error);
    if (st != ST_OK)
        return st;
    st = log_trial_run(&trial, disk->dir, d->entries, false, ret_error);
    if (st == ST_OK && trial.failure_count > 0)
        d->failed_index = trial.failures[0].index;
    if (st == ST_OK)
        st = load(d, &trial, ret_error);
    log_trial_fini(&trial);
    return st;
}

void
data_state_fini(struct data_state *d)
{
    state_free(d->state);
    data_files_fini(&d->files);
    disk_entries_close(d->entries);
}
