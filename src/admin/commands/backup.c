/* Implements the backup commands, which stream a snapshot of this node and its
 * segments to holdfastctl.
 *
 * 1. BACKUP_REQUESTING: The leader records the backup in the audit log, and returns a log
 *    index that covers that event and all confirmed changes.
 * 2. BACKUP_APPLYING: This node waits until it has applied that index.
 * 3. BACKUP_SNAPSHOTTING: This node takes a snapshot, unless its newest one includes the
 *    index.
 * 4. BACKUP_LISTING: A pool thread finds the backlog segments that the snapshot lists, and
 *    the archive segments that its subscriptions have yet to read (all with --with-archive).
 * 5. The node streams the snapshot in the format of backup/format.h, and then the segments.
 *
 * A standby skips steps 1 and 2 for a user of its control socket, so that a rehearsal needs nothing
 * from the first site.
 *
 * The open snapshot file stays readable even if it is deleted. Before step 1, the node
 * pins the segment files, which postpones their deletion (replica/backlog_pins.h). The
 * snapshot's state is newer than the pin, so every segment that the snapshot lists
 * still exists.
 *
 * A backup therefore costs one snapshot, and a slow reader costs only the disk space of the
 * files that are not sent yet. Only one backup at a time can be in steps 1 to 4. */
#include "admin/args.h"
#include "admin/authz.h"
#include "admin/commands/backup_section.h"
#include "admin/commands/table.h"
#include "admin/stream.h"
#include "backup/load.h"
#include "base/json/json.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "base/process/crash_log.h"
#include "base/text/quantity.h"
#include "base/version.h"
#include "broker/core/audit.h"
#include "broker/core/backup_status.h"
#include "broker/core/internal.h"
#include "diagnostics/report.h"
#include "node/members.h"
#include "queue/snapshot/snapshot_scan.h"
#include "queue/topic/topic.h"
#include "raft/disk/snapshot_read.h"
#include "replica/backlog_pins.h"
#include "replica/storage.h"
#include "store/disk/dir.h"
#include "store/listing.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define APPLY_MS     30000
#define SNAPSHOT_MS  60000 /* The timeout if a snapshot makes no progress. */
#define PROGRESS_MS  500
#define CHUNK_CHUNKS 4

/* The default allows a daily backup to take half a day. */
#define DEFAULT_AGE_SECS (UINT64_C(36) * 3600)
#define AGE_MAX_SECS     (UINT64_C(366) * 86400)

static const char REVOKED[] =
    "the backup was aborted, because this node's disk is full and it had to delete "
    "segments that were kept for the backup: free some space, or use another node";

enum backup_stage {
    BACKUP_REQUESTING,
    BACKUP_APPLYING,
    BACKUP_SNAPSHOTTING,
    BACKUP_LISTING,
};

struct backup_source {
    struct node *node;
    struct disk_snapshot_reader *snapshot_reader;
    struct backup_writer writer;
    struct backup_info info;
    bool has_header;
    bool has_end;
    struct backup_section sections[STORE_KINDS];
    struct backlog_pin pins[STORE_KINDS];
    enum store_kind kind; /* The store whose section is being sent. */
    char error[256];
};

struct backup {
    struct node *node;
    /* The command that requested the backup. If the node stops during BACKUP_LISTING,
     * the command fails and this field becomes NULL. */
    struct command *command;
    struct backup_source *source; /* NULL once the stream owns it. */
    enum backup_stage stage;
    bool is_local;        /* True if a standby backs up its own state without the leader. */
    uint64_t index;       /* The backup must include this log entry. */
    uint64_t time_ms;     /* The time of the request. */
    uint64_t deadline_ms; /* The deadline of the current stage. */
    uint64_t reported_ms; /* The time of the last progress report. */
    /* The count of failed snapshots before this backup requested one. */
    uint64_t failed;
    uint64_t bytes; /* The snapshot's size at the last check. */
    /* The remaining fields belong to the pool thread during BACKUP_LISTING. */
    uv_work_t work;
    /* True for a backup of a single queue. `queues` then has the sorted numbers of that queue and
     * its related queues and topics (backup_includes()), and the backup omits all other
     * segments. */
    bool is_filtered;
    struct bytes queues;
    bool has_archives; /* True for --with-archive. */
    /* An array of struct listed_segment. Each name is the topic and position of a reader. */
    struct bytes readers;
    enum status listed; /* The result of reading the snapshot. */
    /* For each store, the number of listed segments whose files are too short, and one of them. */
    uint64_t lacking[STORE_KINDS];
    struct segment_name lacking_name[STORE_KINDS];
};

/* --- the stream --- */

/* Returns the size of a store's section, or 0 if the backup has none. */
static uint64_t
section_bytes(const struct backup_source *s, enum store_kind kind)
{
    bool is_present =
        s->sections[kind].segments.size > 0 || (kind == STORE_ARCHIVE && s->info.has_archives);
    return is_present ? backup_section_bytes(&s->sections[kind]) : 0;
}

static enum status
fill_cb(void *ctx, struct bytes *out)
{
    struct backup_source *s = ctx;
    struct slice chunk;
    if (s->has_end) {
        size_t count;
        (void)backup_section_segments(&s->sections[STORE_BACKLOG], &count);
        s->kind = s->sections[STORE_BACKLOG].at < count ? STORE_BACKLOG : STORE_ARCHIVE;
        if (s->sections[s->kind].has_header || section_bytes(s, s->kind) > 0)
            backup_section_fill(&s->sections[s->kind], out);
        return ST_OK;
    }
    if (!s->has_header)
        backup_put_header(&s->writer, &s->info, out);
    s->has_header = true;
    for (int i = 0; i < CHUNK_CHUNKS; i++) {
        enum status st = disk_snapshot_reader_next(s->snapshot_reader, &chunk);
        if (st != ST_OK)
            return st;
        if (chunk.size == 0) {
            backup_put_end(&s->writer, out);
            s->has_end = true;
            return ST_OK;
        }
        backup_put_chunk(&s->writer, chunk, out);
    }
    return ST_OK;
}

/* Unpins the segment files that the backup has already read, so that the node may
 * delete them. Aborts the backup if the file that was read last is missing or corrupt,
 * or if the node has deleted files that the backup still needs. */
static const char *
amend_cb(void *ctx, struct bytes *chunk)
{
    struct backup_source *s = ctx;
    const struct backup_section *section = &s->sections[s->kind];
    char file[SEGMENT_FILE_BYTES];
    size_t count;
    const struct listed_segment *segments = backup_section_segments(section, &count);
    (void)chunk;
    if (section->at > 0)
        backlog_pin_narrow(&s->pins[s->kind], segments + section->at, count - section->at);
    if (!section->is_damaged)
        return NULL;
    struct segment_name name = segments[section->at - 1].name;
    segment_name_format(name, file);
    if (s->pins[s->kind].is_revoked) {
        (void)snprintf(s->error, sizeof s->error, "%s", REVOKED);
    } else {
        (void)snprintf(s->error, sizeof s->error,
                       "the backup was aborted, because %s/%s is missing or corrupt on this "
                       "node: try again when the node has repaired it, or use another node",
                       store_kind_name(s->kind), file);
        if (s->node->replica != NULL)
            storage_mark_suspect(s->node->replica, s->kind, name);
    }
    log_event(LOG_WARN, "backup.aborted", "detail=%s", log_quote(s->error));
    return s->error;
}

static void
free_cb(void *ctx)
{
    struct backup_source *s = ctx;
    if (s == NULL)
        return;
    for (enum store_kind kind = 0; kind < STORE_KINDS; kind++) {
        backlog_pin_release(&s->pins[kind]);
        backup_section_fini(&s->sections[kind]);
    }
    disk_snapshot_reader_close(s->snapshot_reader);
    mem_free(s);
}

/* Creates the stream, which takes ownership of b->source. */
static struct control_stream *
stream_of(struct backup *b)
{
    struct backup_source *s = b->source;
    const struct rlog_snapshot_meta *meta = disk_snapshot_reader_meta(s->snapshot_reader);
    b->source = NULL;
    s->info = (struct backup_info){
        .node_id = b->node->config->node_id,
        .index = meta->index,
        .term = meta->term,
        .applied_hash = meta->applied_hash,
        .time_ms = b->time_ms,
        .snapshot_bytes = meta->size_bytes,
        .snapshot_crc = meta->crc,
        .has_archives = b->has_archives,
    };
    config_cluster_id(b->node->config, s->info.cluster_id);
    (void)snprintf(s->info.version, sizeof s->info.version, "%s", version_text());
    const struct control_stream_source source = {
        .total_bytes = backup_file_bytes(meta->size_bytes) + section_bytes(s, STORE_BACKLOG) +
                       section_bytes(s, STORE_ARCHIVE),
        .fill_cb = fill_cb,
        .free_cb = free_cb,
        .ctx = s,
        .amend_cb = amend_cb,
    };
    return control_stream_new(&b->node->loop, &source);
}

/* --- the stages --- */

/* Frees the backup and returns its command, which the caller must complete. */
static struct command *
end(struct backup *b)
{
    struct command *command = b->command;
    b->node->backup = NULL;
    free_cb(b->source);
    bytes_fini(&b->queues);
    bytes_fini(&b->readers);
    mem_free(b);
    return command;
}

static void
begin_stream(struct backup *b)
{
    const struct rlog_snapshot_meta *meta = disk_snapshot_reader_meta(b->source->snapshot_reader);
    for (enum store_kind kind = 0; kind < STORE_KINDS; kind++) {
        size_t count;
        const struct listed_segment *segments =
            backup_section_segments(&b->source->sections[kind], &count);
        backlog_pin_narrow(&b->source->pins[kind], segments, count);
    }
    b->command->stream = stream_of(b);
    log_event(LOG_INFO, "backup.begun", "index=%llu bytes=%llu", (unsigned long long)meta->index,
              (unsigned long long)control_stream_bytes(b->command->stream));
    struct json_writer w = command_begin_json(b->command);
    json_put_u64(&w, "node", b->node->config->node_id);
    json_put_u64(&w, "index", meta->index);
    json_put_u64(&w, "term", meta->term);
    json_put_u64(&w, "time_ms", b->time_ms);
    if (b->is_local)
        json_put_bool(&w, "standby", true);
    json_object_end(&w);
    command_done(end(b));
}

static int
compare_numbers(const void *x, const void *y)
{
    return compare_u64(*(const uint64_t *)x, *(const uint64_t *)y);
}

static void
add_segment(struct backup *b, enum store_kind kind, struct listed_segment listed)
{
    uint64_t queue = listed.name.queue;
    size_t count = b->queues.size / sizeof queue;
    if (!b->is_filtered || (count > 0 && bsearch(&queue, b->queues.data, count, sizeof queue,
                                                 compare_numbers) != NULL))
        bytes_put(&b->source->sections[kind].segments, &listed, sizeof listed);
}

static void
found_cb(void *ctx, const struct backlog_segment *g)
{
    struct backup *b = ctx;
    if (g->queue >= BIN_FIRST_NUMBER) /* A backup omits the files of the trash. */
        return;
    add_segment(b, STORE_BACKLOG, backlog_listed(g));
    backup_section_note_departed(&b->source->sections[STORE_BACKLOG], g);
}

static void
segment_cb(void *ctx, uint64_t topic, const struct archive_segment *segment)
{
    add_segment(ctx, STORE_ARCHIVE,
                (struct listed_segment){.name = {topic, segment->start.position},
                                        .size_bytes = segment->size_bytes,
                                        .crc = segment->crc});
}

static void
reader_cb(void *ctx, uint64_t topic, uint64_t position)
{
    struct backup *b = ctx;
    const struct listed_segment reader = {.name = {topic, position}};
    bytes_put(&b->readers, &reader, sizeof reader);
}

/* Removes the sorted archive segments that every reader has passed, and returns how many remain. */
static size_t
keep_unread(struct backup *b, struct listed_segment *segments, size_t count)
{
    struct listed_segment *readers = (void *)b->readers.data;
    size_t reader_count = b->readers.size / sizeof *readers;
    size_t kept = 0;
    listed_segments_sort(readers, reader_count);
    for (size_t i = 0, at = 0; i < count; i++) {
        struct segment_name name = segments[i].name;
        while (at < reader_count && readers[at].name.queue < name.queue)
            at++;
        if (at < reader_count && readers[at].name.queue == name.queue &&
            readers[at].name.id < name.id + segments[i].size_bytes)
            segments[kept++] = segments[i];
    }
    return kept;
}

/* Sorts and selects the segments of a section, and checks the sizes of their files. */
static void
prepare_section(struct backup *b, struct backup_section *section)
{
    size_t count;
    struct listed_segment *segments = backup_section_segments(section, &count);
    backup_section_sort(section);
    if (section->kind == STORE_ARCHIVE && !b->has_archives)
        count = keep_unread(b, segments, count);
    section->segments.size = count * sizeof *segments;
    for (size_t i = 0; i < count; i++)
        if (section->files.size(section->files.ctx, segments[i].name) < segments[i].size_bytes) {
            b->lacking[section->kind]++;
            b->lacking_name[section->kind] = segments[i].name;
        }
}

/* Lists the segments of the backup. Runs on a pool thread. */
static void
list_cb(uv_work_t *work)
{
    static const struct snapshot_archive_callbacks archive = {segment_cb, reader_cb};
    struct backup *b = work->data;
    struct snapshot_scanner scanner = {.archive = &archive};
    crash_log_prepare_thread();
    struct slice chunk;
    while ((b->listed = disk_snapshot_reader_next(b->source->snapshot_reader, &chunk)) == ST_OK &&
           chunk.size > 0)
        snapshot_scanner_feed(&scanner, chunk, found_cb, b);
    snapshot_scanner_fini(&scanner);
    disk_snapshot_reader_rewind(b->source->snapshot_reader);
    for (enum store_kind kind = 0; kind < STORE_KINDS; kind++)
        prepare_section(b, &b->source->sections[kind]);
}

static void
listed_cb(uv_work_t *work, int cancelled)
{
    struct backup *b = work->data;
    enum store_kind kind = b->lacking[STORE_BACKLOG] > 0 ? STORE_BACKLOG : STORE_ARCHIVE;
    unsigned long long lacking = b->lacking[kind];
    enum status st = b->listed;
    (void)cancelled; /* The work is never cancelled. */
    if (b->command != NULL && lacking > 0)
        storage_mark_suspect(b->node->replica, kind, b->lacking_name[kind]);
    if (b->command == NULL)
        (void)end(b);
    else if (st != ST_OK)
        command_fail(end(b), EXIT_FAILED, "cannot read the snapshot: %s", status_name(st));
    else if (lacking > 0 && b->source->pins[kind].is_revoked)
        command_fail(end(b), EXIT_FAILED, "%s", REVOKED);
    else if (lacking > 0)
        command_fail(end(b), EXIT_REFUSED,
                     "this node is missing %llu %s segments: see '%s status', and try "
                     "again later or on another node",
                     lacking, store_kind_name(kind), store_kind_name(kind));
    else
        begin_stream(b);
}

/* Selects the queues and topics whose segments are sent in a backup of the queue `name`.
 * If that queue does not exist, no queue is selected, and holdfastctl reports the error
 * after the download. */
static void
select_queues(struct backup *b, const char *name)
{
    const struct state *s = replica_state(b->node->replica);
    const struct queue *kept = state_queue_or_topic(s, slice_from_text(name));
    b->is_filtered = true;
    LIST_FOREACH (node, &s->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        if (kept != NULL && backup_includes(s, q, kept))
            bytes_put(&b->queues, &q->number, sizeof q->number);
    }
}

static void
begin_listing(struct backup *b, uint64_t index)
{
    enum status st =
        disk_snapshot_reader_open(b->node->config->data_dir, index, &b->source->snapshot_reader);
    if (st != ST_OK) {
        command_fail(end(b), EXIT_FAILED, "cannot open the snapshot at entry %llu: %s",
                     (unsigned long long)index, status_name(st));
        return;
    }
    if (b->command->options.queue != NULL)
        select_queues(b, b->command->options.queue);
    b->stage = BACKUP_LISTING;
    b->work.data = b;
    (void)uv_queue_work(&b->node->loop, &b->work, list_cb, listed_cb);
}

static void
report_progress(struct backup *b, uint64_t now_ms)
{
    struct bytes json = {0};
    struct json_writer w;
    struct command *command = b->command;
    if (command->progress_cb == NULL || now_ms - b->reported_ms < PROGRESS_MS)
        return;
    b->reported_ms = now_ms;
    json_write_begin(&w, &json);
    json_object_begin(&w, NULL);
    json_put_string(&w, "stage", b->stage >= BACKUP_SNAPSHOTTING ? "snapshot" : "waiting");
    json_put_u64(&w, "bytes", b->bytes);
    json_object_end(&w);
    (void)command->progress_cb(command->done_ctx, slice_of(json.data, json.size));
    bytes_fini(&json);
}

static void
continue_applying(struct backup *b, const struct replica_status *s, uint64_t now_ms)
{
    if (s->log.applied_index >= b->index) {
        b->stage = BACKUP_SNAPSHOTTING;
        b->failed = s->snapshots_failed;
        b->deadline_ms = now_ms + SNAPSHOT_MS;
        replica_request_snapshot(b->node->replica, b->index);
    } else if (now_ms >= b->deadline_ms) {
        command_fail(end(b), EXIT_NO_LEADER,
                     "this node has not caught up: the backup needs entry %llu, but "
                     "the node has applied only %llu",
                     (unsigned long long)b->index, (unsigned long long)s->log.applied_index);
    }
}

static void
continue_snapshotting(struct backup *b, const struct replica_status *s, uint64_t now_ms)
{
    if (s->snapshot_bytes != b->bytes)
        b->deadline_ms = now_ms + SNAPSHOT_MS;
    b->bytes = s->snapshot_bytes;
    if (s->log.snapshot_index >= b->index)
        begin_listing(b, s->log.snapshot_index);
    else if (s->snapshots_failed != b->failed)
        command_fail(end(b), EXIT_FAILED,
                     "cannot take a snapshot: this node does not have enough disk space");
    else if (now_ms >= b->deadline_ms)
        command_fail(end(b), EXIT_FAILED, "cannot take a snapshot: no progress for %d s",
                     SNAPSHOT_MS / 1000);
}

void
backup_tick(struct node *n, uint64_t now_ms)
{
    struct replica_status status;
    struct backup *b = n->backup;
    if (b == NULL || b->command == NULL)
        return;
    report_progress(b, now_ms);
    replica_get_status(n->replica, &status);
    switch (b->stage) {
    case BACKUP_REQUESTING: /* The request to the leader has its own deadline. */
    case BACKUP_LISTING:
        break;
    case BACKUP_APPLYING:
        continue_applying(b, &status, now_ms);
        break;
    case BACKUP_SNAPSHOTTING:
        continue_snapshotting(b, &status, now_ms);
        break;
    }
}

void
backup_stop(struct node *n)
{
    struct backup *b = n->backup;
    if (b == NULL || b->command == NULL || b->stage == BACKUP_REQUESTING)
        return;
    struct command *command = b->command;
    b->command = NULL;
    if (b->stage != BACKUP_LISTING)
        (void)end(b);
    command_fail(command, EXIT_NO_LEADER, "the node is stopping");
}

static enum status
read_index(const struct command *reply, uint64_t *ret_index)
{
    struct json_object o;
    enum status st = ST_INVALID;
    int64_t index = 0;
    json_object_init(&o);
    if (json_parse(&o, slice_of(reply->json.data, reply->json.size)) == JSON_IS_OBJECT) {
        const struct json_member *m = json_find(&o, "index");
        if (m != NULL && json_integer(m->value, &index) == ST_OK && index > 0)
            st = ST_OK;
    }
    json_object_fini(&o);
    *ret_index = (uint64_t)index;
    return st;
}

static void
position_reply_cb(void *ctx, struct command *reply)
{
    struct backup *b = ctx;
    if (reply->exit != EXIT_DONE) {
        command_fail(end(b), reply->exit, "%.*s", (int)reply->text.size,
                     (const char *)reply->text.data);
    } else if (read_index(reply, &b->index) != ST_OK) {
        command_fail(end(b), EXIT_FAILED, "cannot parse the leader's reply");
    } else {
        b->stage = BACKUP_APPLYING;
        b->deadline_ms = node_now_ms() + APPLY_MS;
    }
}

/* Has the leader record the backup in the audit log and check the caller's access key again. */
static void
announce(struct backup *b)
{
    char node[24];
    const char *queue = b->command->options.queue;
    const char *part = b->has_archives ? "archive" : "state";
    (void)snprintf(node, sizeof node, "%llu", (unsigned long long)b->node->config->node_id);
    const char *const argv[] = {"backup", "position", part, node, queue != NULL ? "--queue" : NULL,
                                queue,    NULL};
    command_request_leader(b->command, argv, position_reply_cb, b);
}

/* A standby may be far behind, so its backup has the time of its state. */
static void
begin_local(struct backup *b)
{
    const struct state *s = replica_state(b->node->replica);
    const char *dir = b->node->config->data_dir;
    if (s->epoch_leader == 0 || b->node->startup.is_replaying) {
        command_fail(end(b), EXIT_NO_LEADER,
                     "this standby has not caught up with a leader since it started: try again "
                     "later, or stop it and run 'holdfastctl data backup %s FILE'",
                     dir);
        return;
    }
    b->is_local = true;
    b->index = s->applied;
    b->time_ms = s->timestamp_ms;
    b->stage = BACKUP_APPLYING;
    b->deadline_ms = node_now_ms() + APPLY_MS;
}

void
handle_backup_stream(struct command *command)
{
    struct node *n = command->node;
    if (n->backup != NULL) {
        command_fail(command, EXIT_EXISTS,
                     "a backup is already in progress on this node: try again later or "
                     "on another node");
        return;
    }
    struct backup *b = mem_calloc(1, sizeof *b);
    b->node = n;
    b->command = command;
    b->time_ms = node_wall_ms();
    b->source = mem_calloc(1, sizeof *b->source);
    b->source->node = n;
    b->has_archives = command->options.has_archive;
    for (enum store_kind kind = 0; kind < STORE_KINDS; kind++)
        b->source->sections[kind] =
            (struct backup_section){.kind = kind, .files = store_dir(n->config->data_dir, kind)};
    backlog_pin_all(n->replica, &b->source->pins[STORE_BACKLOG]);
    archive_pin_all(n->replica, &b->source->pins[STORE_ARCHIVE]);
    n->backup = b;
    /* Only the leader knows whether an access key is still valid. */
    if (command->login == NULL && rlog_is_standby(replica_rlog(n->replica)))
        begin_local(b);
    else
        announce(b);
}

/* --- The audit event --- */

static void
reply_position_cb(struct command *command)
{
    struct json_writer w = command_begin_json(command);
    json_put_u64(&w, "index", command_state(command)->applied);
    json_object_end(&w);
    command_done(command);
}

/* Records the start of a backup or archive download in the audit log, and replies with
 * a log index that covers all changes confirmed so far. The reply waits until the audit
 * event is committed, which also proves that this node is still the leader. */
void
handle_backup_position(struct command *command)
{
    struct broker *broker = command_broker(command);
    struct node_event event = {
        .action = EVENT_BACKUP,
        .node = command_integer(command->args[1]),
        .queue = command->options.queue,
    };
    uint64_t batch = broker_audit_node(broker, &event);
    event.action = EVENT_ARCHIVE_DOWNLOAD;
    if (strcmp(command->args[0], "archive") == 0)
        batch = broker_audit_node(broker, &event);
    command->then_cb = reply_position_cb;
    command_wait_batch(command, batch);
}

/* --- The age of the last good backup --- */

/* Parses the first argument. On failure, sends an error reply and returns false. */
static bool
read_age(struct command *command, uint64_t min_secs, uint64_t *ret_secs)
{
    if (quantity_parse(slice_from_text(command->args[0]), UNIT_SECS, ret_secs) &&
        *ret_secs >= min_secs && *ret_secs <= AGE_MAX_SECS)
        return true;
    command_fail(command, EXIT_USAGE, "the age '%s' must be %s", command->args[0],
                 quantity_describe(min_secs, AGE_MAX_SECS, UNIT_SECS).text);
    return false;
}

static void
reply_status(struct command *command)
{
    struct replica *r = command->node->replica;
    struct json_writer w = command_begin_json(command);
    report_backup(&w, &replica_state(r)->backup, broker_cluster_time_ms(replica_broker(r)));
    json_object_end(&w);
    command_reply(command);
}

void
handle_backup_expect(struct command *command)
{
    uint64_t secs = command_state(command)->backup.max_age_ms / 1000;
    /* The key of a backup job may turn the alert on, but must not delay it or turn it off. */
    if (command->arg_count > 0 && !caller_require(command, ACCESS_ADMIN, ALL_NAMES))
        return;
    if (command->arg_count == 0)
        secs = secs != 0 ? secs : DEFAULT_AGE_SECS;
    else if (strcmp(command->args[0], "off") == 0)
        secs = 0;
    else if (!read_age(command, 1, &secs))
        return;
    broker_expect_backups(command_broker(command), secs * 1000);
    if (secs == 0)
        bytes_put_text(&command->text, "no backups are expected until a scheduled one runs");
    else
        bytes_printf(&command->text, "a backup is overdue after %s",
                     quantity_format(secs, UNIT_SECS).text);
    reply_status(command);
}

void
handle_backup_record(struct command *command)
{
    uint64_t secs = 0;
    if (!read_age(command, 0, &secs))
        return;
    broker_record_backup(command_broker(command), secs * 1000);
    bytes_put_text(&command->text, "the backup is recorded as good");
    reply_status(command);
}
