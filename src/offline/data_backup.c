/* Writes a backup of a stopped node's data directory, of a quarantine, or of the complete copy that
 * a standby has kept. The backup has the state at the end of the log, and the entire archives. */
#include "backup/load.h"
#include "base/text/plural.h"
#include "base/version.h"
#include "offline/data.h"
#include "offline/data_state.h"
#include "queue/backlog/backlog.h"
#include "queue/record/early_layout.h"
#include "store/listing.h"

#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

struct omitter {
    struct data_state *data;
    bool reads_files; /* If false, a file of the right size counts as intact. */
    struct bytes scratch;
};

static bool
is_usable(struct omitter *m, enum store_kind kind, struct listed_segment s)
{
    return m->reads_files ? data_files_read(&m->data->files, kind, &s, &m->scratch)
                          : data_files_has(&m->data->files, kind, &s);
}

/* Removes the unusable backlog segments of q from the state, and returns their messages' number. */
static uint64_t
omit_backlog(struct omitter *m, struct queue *q)
{
    uint8_t id[sizeof(uint64_t)];
    uint64_t messages = 0;
    const struct backlog_segment *g;
    for (uint64_t after = 0; (g = backlog_file_after(q, after)) != nullptr;) {
        after = g->id;
        if (is_usable(m, STORE_BACKLOG, backlog_listed(g)))
            continue;
        messages += backlog_message_count(g);
        put_u64(id, g->id);
        backlog_drop(m->data->state, q, slice_of(id, sizeof id), REMOVED_LOST);
    }
    return messages;
}

/* Works like omit_backlog(). An archive has no gaps, so the older segments go too. */
static uint64_t
omit_archive(struct omitter *m, struct queue *q)
{
    uint64_t messages = 0;
    uint32_t count = q->topic->count;
    while (count > 0 &&
           is_usable(m, STORE_ARCHIVE, archive_listed(q, &q->topic->segments[count - 1])))
        count--;
    for (uint32_t i = 0; i < count; i++)
        messages += q->topic->segments[i].count;
    if (count > 0)
        topic_trim(m->data->state, q, count);
    return messages;
}

/* Removes the segments that cannot be copied from the state, and prints their queues and topics.
 * Returns true if they had messages. */
static bool
omit_missing(struct data_state *data, bool reads_files)
{
    struct omitter m = {.data = data, .reads_files = reads_files};
    bool is_incomplete = false;
    LIST_FOREACH (node, &data->state->queues) {
        struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        uint64_t messages = omit_backlog(&m, q) + (q->topic != nullptr ? omit_archive(&m, q) : 0);
        if (messages > 0)
            (void)fprintf(stderr,
                          "holdfastd: %s %s: missing or corrupt files cost %" PRIu64 " message%s\n",
                          q->topic != nullptr ? "topic" : "queue", name_plain_text(q->name),
                          messages, plural(messages));
        is_incomplete |= messages > 0;
    }
    bytes_fini(&m.scratch);
    return is_incomplete;
}

/* A quarantine has no segments of its own, unless `data repair` has linked them. Returns the data
 * directory that contains `dir` in ret_parent, or NULL if `dir` is not a quarantine. */
static const char *
find_parent(const char *dir, char ret_parent[PATH_MAX])
{
    char *name = realpath(dir, ret_parent) != nullptr ? strrchr(ret_parent, '/') : nullptr;
    if (name == nullptr || !slice_begins_with(slice_from_text(name), "/quarantine-"))
        return nullptr;
    name[1] = '\0';
    return ret_parent;
}

static int
write_backup(const struct backup_options *o, struct data_state *data, bool is_forced)
{
    const struct disk_entries_info *log = disk_entries_info(data->entries);
    struct state *s = data->state;
    struct loaded_backup l = {
        .info = {.node_id = log->node_id,
                 .index = s->applied,
                 .term = data->term,
                 .time_ms = s->timestamp_ms,
                 .has_archives = true},
        .state = s,
        .files = &data->files,
    };
    memcpy(l.info.cluster_id, log->cluster_id, sizeof l.info.cluster_id);
    (void)snprintf(l.info.version, sizeof l.info.version, "%s", version_text());
    if (s->epoch_leader == 0)
        return backup_fail(o, EXIT_NOT_FOUND, "%s: the node has never received any data", o->file);
    if (data->failed_index != 0)
        (void)fprintf(stderr,
                      "holdfastd: log entry %" PRIu64 " has a record that cannot be applied: "
                      "'holdfastctl data check' lists the lost changes\n",
                      data->failed_index);
    early_layout_convert(s);
    backup_drop_bin_segments(s);
    if ((omit_missing(data, is_forced) || data->failed_index != 0) && !is_forced)
        return backup_fail(o, EXIT_FAILED,
                           "%s is incomplete: use another node's disk, or back up the rest with "
                           "--force",
                           o->file);
    return backup_write(o, &l);
}

int
data_backup(const struct data_options *o)
{
    char boot_id[DISK_BOOT_ID_MAX + 1];
    char parent[PATH_MAX];
    const struct disk_options disk = data_disk_options(o, boot_id);
    const struct backup_options backup = {.file = o->dir, .to = o->backup_file};
    struct data_state data;
    struct disk_error error;
    enum status st = data_state_load(&data, &disk, &error);
    data.files.spare_dir = find_parent(o->dir, parent);
    int code = st == ST_OK ? write_backup(&backup, &data, o->is_forced) : data_fail(st, &error);
    data_state_fini(&data);
    return code;
}
