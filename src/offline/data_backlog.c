/* Lists the segments of the snapshot, applies the log to learn which of them remain, and compares
 * those with their files. */
#include "offline/data_backlog.h"

#include "base/text/plural.h"
#include "offline/data_archive.h"
#include "offline/log_trial.h"
#include "queue/backlog/backlog.h"
#include "queue/trash/trash.h"
#include "store/disk/dir.h"
#include "store/listing.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static enum status
apply_log(struct state *state, struct disk_entries *entries)
{
    const struct disk_entries_info *info = disk_entries_info(entries);
    for (uint64_t index = info->snapshot_index + 1; index <= info->last_index; index++) {
        struct rlog_entry entry;
        enum status st = disk_entries_read(entries, index, &entry);
        if (st != ST_OK)
            return st;
        if (entry.type == RLOG_COMMAND)
            state_apply(state, index, rlog_payload(&entry));
        else
            state_skip(state, index);
        blob_put(entry.blob);
    }
    return ST_OK;
}

static void
report_file(const struct backlog_check *check,
            const struct queue *q,
            const struct backlog_segment *g,
            const char *fault)
{
    struct disk_finding f = {.kind = DISK_FILE_BACKLOG, .is_damaged = true};
    char file[SEGMENT_FILE_BYTES];
    segment_name_format(backlog_listed(g).name, file);
    (void)snprintf(f.file, sizeof f.file, "backlog/%s", file);
    if (backlog_is_stats(g))
        (void)snprintf(f.detail, sizeof f.detail, "%s; it holds statistics of queue '%s'", fault,
                       q->name);
    else
        (void)snprintf(f.detail, sizeof f.detail, "%s; it holds %u message%s %s '%s'", fault,
                       backlog_message_count(g), plural(backlog_message_count(g)),
                       q->bin == NULL ? "of queue" : "in the trash of",
                       q->bin == NULL ? q->name : q->bin->source_name);
    check->found_cb(check->ctx, &f);
}

static uint32_t
check_files(const struct backlog_check *check,
            const struct state *state,
            const struct store_listing *listing)
{
    const struct store_files files = store_dir(check->dir, STORE_BACKLOG);
    struct disk_finding summary = {.kind = DISK_FILE_BACKLOG, .file = "backlog"};
    unsigned long long messages = 0;
    uint32_t intact = 0;
    uint32_t damaged = 0;
    for (size_t i = 0; i < listing->segment_count; i++) {
        const struct listed_segment *s = &listing->segments[i];
        const struct backlog_segment *g = backlog_find_file(state, s->name.queue, s->name.id);
        const struct queue *q = g == NULL ? NULL : state_queue(state, g->queue);
        if (g == NULL || (check->entries == NULL && data_segment_is_absent(&files, s)))
            continue;
        const char *fault = data_segment_fault(&files, s);
        if (fault == NULL) {
            intact++;
            continue;
        }
        report_file(check, q, g, fault);
        damaged++;
        messages += backlog_message_count(g);
    }
    int size = snprintf(
        summary.detail, sizeof summary.detail, "%u segments of the snapshot are intact, and %zu %s",
        intact, listing->segment_count - intact - damaged,
        check->entries != NULL ? "are no longer needed" : "are absent and may no longer be needed");
    if (damaged > 0)
        (void)snprintf(summary.detail + size, sizeof summary.detail - (size_t)size,
                       "; once started, the node fetches the other %u (%llu message%s) from a peer "
                       "that has a copy",
                       damaged, messages, plural(messages));
    check->found_cb(check->ctx, &summary);
    return damaged;
}

uint32_t
data_check_backlog(const struct backlog_check *check)
{
    struct state *state = NULL;
    struct store_listing listing = {0};
    uint32_t damaged = 0;
    if (check->snapshot_index == 0)
        return 0;
    /* If the snapshot does not load, the separate check of the log records reports the
     * error. */
    if (log_trial_load_snapshot(check->dir, check->snapshot_index, &state) != ST_OK)
        return 0;
    backlog_listing_make(state, &listing);
    struct backlog_check rest = *check;
    if (listing.segment_count > 0 && rest.entries != NULL &&
        apply_log(state, rest.entries) != ST_OK)
        rest.entries = NULL;
    if (listing.segment_count > 0)
        damaged = check_files(&rest, state, &listing);
    store_listing_fini(&listing);
    state_free(state);
    return damaged;
}

static bool
link_files(DIR *from, int to_fd)
{
    const struct dirent *entry;
    struct segment_name name;
    while ((entry = readdir(from)) != NULL)
        if (segment_name_parse(entry->d_name, &name) &&
            linkat(dirfd(from), entry->d_name, to_fd, entry->d_name, 0) != 0)
            return false;
    return fsync(to_fd) == 0;
}

bool
data_preserve_backlog(const char *dir, const char *quarantine)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/backlog", dir);
    DIR *from = opendir(path);
    if (from == NULL && errno == ENOENT)
        return true;
    (void)snprintf(path, sizeof path, "%s/%s/backlog", dir, quarantine);
    int to_fd = from == NULL || mkdir(path, 0700) != 0
                    ? -1
                    : open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool is_done = to_fd >= 0 && link_files(from, to_fd);
    if (!is_done)
        (void)fprintf(stderr,
                      "holdfastd: cannot link the backlog files into %s: %s. Copy them before "
                      "you "
                      "start the node, because it deletes those that only the lost entries "
                      "listed\n",
                      path, strerror(errno));
    if (to_fd >= 0)
        (void)close(to_fd);
    if (from != NULL)
        (void)closedir(from);
    return is_done;
}
